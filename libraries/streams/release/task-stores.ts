/** Restores the state stores of a task. */

import { bytesOf } from '../../../base/byte-text.ts'
import type { Log } from '../../client/observe/log.ts'
import { isPlainJson } from '../../client/topics/codec.ts'
import { operatorOf, type Reason, stopFor } from '../doubts.ts'
import type { Definition } from '../graph/definition.ts'
import type { Backfill, LoadedStore, Node } from '../graph/graph.ts'
import type { Position } from '../partition.ts'
import {
  type CommittedStore,
  type StoredValue,
  type StoreSource,
  UNCOMMITTED,
} from '../state/committed-store.ts'
import { keysSourceOf, topicSourceOf } from '../stores/foreign-records.ts'
import { KeyCodecCheck } from '../stores/key-codec-check.ts'
import { type Probe, RowSample, type Verdict } from '../stores/row-sample.ts'
import type { SchemaWaiter } from '../stores/schema-codecs.ts'
import { canHaveSpellings, Spellings, spellingsIn } from '../stores/spellings.ts'
import type { Store } from '../stores/store.ts'
import { sourceOf } from '../stores/store-form.ts'
import { lastKeysSourceOf, needsLastKeys } from '../tasks/first-backlog.ts'
import { loadStore } from '../tasks/load.ts'
import { builtKeyOf, followerIn, type Topology, topologyTopicOf } from './topology.ts'

/** The samples are noted in the metadata of an offset, which is limited to 4 KiB. */
const SAMPLES_MAX = 12

export interface StoreAccess {
  /** Restores a store up to the changelog offset `end`, or to the end of the changelog. */
  open(source: StoreSource, partition: number, end?: number): Promise<CommittedStore>
  /** Returns the changelog of a table that cannot be restored from its own topic. */
  backupOf(store: Store): string | undefined
  isCompacted(topic: string): boolean
  isEmpty(source: StoreSource, partition: number): Promise<boolean>
  /** Whether compaction may have removed tombstones after a position, but no live row. */
  mayLackTombstones?(source: StoreSource, position: Position): Promise<boolean>
  readonly rowBytesMax?: number
  readonly topology: Topology
  readonly log: Log
  readonly waiter: SchemaWaiter
  /** Returns the keys of the committed records in the topic of the topology. */
  topologyKeys(): Promise<{ has(key: string): boolean }>
  /** Called for an added operator that has already received the rows of its table. */
  onBuilt?(name: string): void
}

/** Restores the state stores for an input partition. */
export async function loadStores(
  access: StoreAccess,
  app: Definition,
  position: Position,
): Promise<ReadonlyMap<string, LoadedStore>> {
  const probes = probesOf(app, position.topic)
  const loaded = storesWith(app, position.topic).map(async ({ store }) => {
    const own = store!.isCopy
      ? await loadTable(access, app, store!, position)
      : await loadStore(store!, await access.open(sourceOf(store!), position.partition))
    const backfill = await backfillOf(access, app, store!, own.committed, position.partition)
    const samples: RowSample[] = []
    for (const { table, probe } of probes) {
      if (table !== store) continue
      const sample = await RowSample.load(table, probe, own.committed.entries(), access.waiter)
      if (compareSample(sample, position) === 'other results')
        stopFor(app, [changedFunction(sample)])
      samples.push(sample)
    }
    const keyCheck = await checkKeyCodec(app, store!, own.committed, position)
    return [store!.name, { ...own, samples, keyCheck, ...(backfill && { backfill }) }] as const
  })
  const stores = new Map<string, LoadedStore>(await Promise.all(loaded))
  for (const table of storesWith(app, position.topic)) {
    if (!needsLastKeys(app, table, position)) continue
    const source = lastKeysSourceOf(topicSourceOf(table.store!, access.waiter))
    const lastKeys = await access.open(source, position.partition)
    stores.set(table.name!, { ...stores.get(table.name!)!, lastKeys })
  }
  // Plain JSON always encodes a key in the same way, so its stores need no scan.
  const scanned = storesWith(app, position.topic)
    .map(({ store }) => store!)
    .filter((one) => (one.isCopy ? access.backupOf(one) : one.handler) !== undefined)
    .filter(
      (one) => canHaveSpellings(one) && (!isPlainJson(one.key) || hasEqualKeys(position, one)),
    )
  for (const owned of Map.groupBy(scanned, ({ handler, name }) => handler ?? name).values()) {
    await findSpellings(access, app, position, owned, stores)
  }
  return stores
}

/** Throws UserError if records would no longer find their entries in a store. */
async function checkKeyCodec(
  app: Definition,
  store: Store,
  rows: CommittedStore,
  { keyDefaults = {} }: Position,
) {
  const noted = Object.hasOwn(keyDefaults, store.name) ? keyDefaults[store.name] : undefined
  const check = await KeyCodecCheck.load(store, rows, noted)
  const difference = check?.differenceFrom(noted)
  if (difference === undefined) return check
  const name = operatorOf(store)
  const advice = store.isCopy ? ', or give the table a new name' : ''
  const text = `${name} has state for keys whose codec now ${difference}; revert that${advice}`
  stopFor(app, [{ text, doubt: [name, 'key defaults'], needsInput: !store.isCopy }])
  return check
}

const hasEqualKeys = ({ withEqualKeys = [] }: Position, { handler = '' }: Store): boolean =>
  withEqualKeys.includes(handler)

/** Scans the stores of a handler, or the changelog of a table, and adds the result to `loaded`. */
async function findSpellings(
  access: StoreAccess,
  app: Definition,
  position: Position,
  stores: readonly Store[],
  loaded: Map<string, LoadedStore>,
): Promise<void> {
  const { partition } = position
  const all = stores.map(({ name }) => loaded.get(name)!.committed)
  let spellings: Spellings | undefined
  let duplicate: string | undefined
  for (const [at, store] of stores.entries()) {
    for await (const { id, stored } of spellingsIn(store, all[at]!)) {
      if (store.isCopy) return rejectDuplicate(app, store, partition, stored)
      // Restoring up to offset 0 gives an empty store.
      const index = { name: `${store.handler}+keys`, changelog: store.changelog, isRebuilt: true }
      spellings ??= new Spellings(store, await access.open(index, partition, 0))
      if (!(await spellings.add(id, stored, all))) duplicate ??= stored
    }
  }
  if (spellings === undefined) return
  if (duplicate !== undefined && !hasEqualKeys(position, stores[0]!)) {
    rejectDuplicate(app, stores[0]!, partition, duplicate)
  }
  for (const { name } of stores) {
    const one = loaded.get(name)!
    loaded.set(name, { ...one, spellings, committed: spellings.viewOf(one.committed) })
  }
}

/** Throws UserError for a stored key that cannot be treated as the key that it equals. */
export function rejectDuplicate(
  app: Definition,
  store: Store,
  partition: number,
  stored: string,
): void {
  const key = bytesOf(stored).toString()
  const name = operatorOf(store)
  const text = store.isCopy
    ? `table ${name} has stored key ${key} in partition ${partition} in another encoding, ` +
      'which no lookup or update finds; give the table a new name, so that it is read again'
    : `${name} has separate state or timers for key ${key} and an equal key in partition ` +
      `${partition}, and possibly for others`
  stopFor(app, [{ text, doubt: [name, 'equal keys'], needsInput: !store.isCopy }])
}

/** A task's stores are loaded with its first topic, and a table's store with its source topic. */
export function storesWith({ parts }: Definition, topic: string): Node[] {
  return parts.flatMap(({ sources, stores }) => {
    const first = sources[0]!.source!.topic.name
    return stores.filter(({ store }) => topic === (store!.isCopy ? store!.changelog : first))
  })
}

/** Returns the functions whose samples are noted with a topic. Those for keys matter most. */
export function probesOf(app: Definition, topic: string) {
  const tables = storesWith(app, topic)
  const all = app.flow.nodes.flatMap(({ inputs: [input], probes = [] }) => {
    if (input === undefined || !tables.includes(input.node)) return []
    return probes.map((probe) => ({ table: input.node.store!, probe }))
  })
  const rankOf = ({ isKey, operator }: Probe) => (isKey ? 0 : operator === undefined ? 1 : 2)
  return all.sort((a, b) => rankOf(a.probe) - rankOf(b.probe)).slice(0, SAMPLES_MAX)
}

/** Compares a sample with that of the last commit. */
export function compareSample(sample: RowSample, { samples = {} }: Position): Verdict {
  const { name } = sample.probe
  return Object.hasOwn(samples, name) ? sample.compare(samples[name]!) : 'other rows'
}

export function changedFunction({ probe, table }: RowSample): Reason {
  const { name, isKey, operator = name } = probe
  const text =
    `the function of ${operator} now has other results for the rows of ${table.name}, but its ` +
    'state has the earlier ones; give it a new name, and also its groupBy or its aggregations, ' +
    'so that they are built from the current rows'
  return isKey ? { text } : { text, doubt: [operator, 'function'] }
}

/** Finds the operators that were added to a table, and have not yet received its rows. */
async function backfillOf(
  access: StoreAccess,
  app: Definition,
  store: Store,
  committed: CommittedStore,
  partition: number,
): Promise<Backfill | undefined> {
  const added = app.flow.followersOf(store).flatMap((node) => {
    const state = followerIn(access.topology, node)
    if (!state?.addedCount) return []
    return { node, key: builtKeyOf(`${node.follows!.name} ${store.name}`, state, partition) }
  })
  if (added.length === 0) return undefined
  const built = await access.topologyKeys()
  const takers = added.flatMap(({ node, key }) => {
    if (built.has(key)) access.onBuilt?.(node.follows!.name)
    const record = { key: Buffer.from(key), value: Buffer.alloc(0), partition: 0 }
    return built.has(key) ? [] : [{ node, note: { topic: topologyTopicOf(app.name), record } }]
  })
  if (takers.length === 0) return undefined
  return { rows: await Array.fromAsync(committed.entries()), takers }
}

/** Restores a table as of its committed position, from its changelog or else from its topic. */
async function loadTable(access: StoreAccess, app: Definition, store: Store, position: Position) {
  // The task skips the records that it has processed ahead of the committed offset.
  const { partition, processed } = position
  const offset = processed?.toOffset ?? position.offset
  const changelog = access.backupOf(store)
  const source = topicSourceOf(store, access.waiter)
  if (changelog === undefined) return { committed: await access.open(source, partition, offset) }
  const backup = { name: store.name, changelog }
  // The changelog can have the rows of an earlier topic of this name, whose offsets are gone.
  if (position.offset === 0 && (offset === 0 || position.loggedAs === store.name))
    return loadWithStaleRows(access, source, backup, partition)
  if (await hasCurrentChangelog(access, store, position)) {
    if (!(await access.mayLackTombstones?.(source, position)))
      return { committed: await access.open(backup, partition) }
    return loadWithStaleRows(access, keysSourceOf(source, 'all'), backup, partition)
  }
  const rows = new Map<string, StoredValue | null>()
  const onGap = () => rejectLostRows(access, app, store, position)
  const copy = await access.open({ ...source, onGap }, partition, offset)
  for await (const [key, kept] of copy.entries()) rows.set(key, kept)
  await copy.close()
  const committed = await access.open(backup, partition)
  for await (const [key] of committed.entries()) if (!rows.has(key)) rows.set(key, null)
  committed.write(rows, UNCOMMITTED)
  const seed = Array.from(rows, ([storeKey, kept]) => {
    return { storeKey, kept, timestampMs: kept?.timestampMs ?? 0 }
  })
  return { committed, seed }
}

/**
 * Whether a table's changelog has its rows as of a position. An offset that a tool has set does not
 * tell, but the changelog of a table whose topic is not compacted is always kept up to date.
 */
export async function hasCurrentChangelog(
  access: StoreAccess,
  store: Store,
  { topic, partition, offset, loggedAs }: Position,
): Promise<boolean> {
  if (offset === 0) return false
  if (loggedAs !== undefined) return loggedAs === store.name
  const backup = { name: store.name, changelog: access.backupOf(store)! }
  return !access.isCompacted(topic) && !(await access.isEmpty(backup, partition))
}

/** Restores a table from its changelog, and finds the rows whose keys `source` lacks. */
async function loadWithStaleRows(
  access: StoreAccess,
  source: StoreSource,
  backup: StoreSource,
  partition: number,
): Promise<LoadedStore> {
  const committed = await access.open(backup, partition)
  const stale = new Map<string, number>()
  for await (const [key, { timestampMs }] of committed.entries()) stale.set(key, timestampMs)
  if (stale.size === 0) return { committed }
  await committed.close()
  const copy = await access.open(source, partition)
  for await (const [key] of copy.entries()) stale.delete(key)
  await copy.close()
  return { committed: await access.open(backup, partition), staleRows: [...stale] }
}

/**
 * A table that is restored from its compacted topic can lack the rows that other operators have
 * last seen, and an operator then cannot retract them.
 */
function rejectLostRows(access: StoreAccess, app: Definition, store: Store, position: Position) {
  const { topic, partition } = position
  for (const node of app.flow.followersOf(store)) {
    if (followerIn(access.topology, node)?.addedCount) continue
    const { name } = node.follows!
    const text =
      `table ${store.name} has neither local state nor a changelog for ${topic}-${partition}, ` +
      `and compaction may have removed rows that ${name} has yet to retract; give it and ` +
      'its aggregations new names, so that they are built from the current rows'
    stopFor(app, [{ text, doubt: [name, 'compacted rows'] }])
  }
}
