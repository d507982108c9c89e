/** Restores the state stores of a task. */
import { bytesOf } from '../../base/byte-text.ts'
import { UserError } from '../../base/errors.ts'
import type { Log } from '../client/observe/log.ts'
import type { Definition } from './graph/definition.ts'
import type { Backfill, LoadedStore, Node, Source } from './graph/graph.ts'
import type { Position } from './partition.ts'
import type { CommittedStore, StoredValue, StoreSource } from './state/committed-store.ts'
import { isRowCodec, topicSourceOf } from './stores/foreign-records.ts'
import { RowSample, type Verdict } from './stores/row-sample.ts'
import { notReadyIn, type SchemaWaiter } from './stores/schema-codecs.ts'
import { canHaveSpellings, Spellings, spellingsIn } from './stores/spellings.ts'
import type { Store } from './stores/store.ts'
import { sourceOf } from './stores/store-form.ts'
import { loadStore } from './tasks/load.ts'
import { builtKeyOf, followerIn, type Topology, topologyTopicOf } from './topology.ts'

/** The samples are noted in the metadata of an offset, which is limited to 4 KiB. */
const SAMPLES_MAX = 12
/** A smaller store is scanned for spellings at each start, which is quick. */
const NOTED_KEYS_MIN = 10_000

export interface StoreAccess {
  /** Restores a store up to the changelog offset `end`, or to the end of the changelog. */
  open(source: StoreSource, partition: number, end?: number): Promise<CommittedStore>
  /** Returns the changelog of a table that cannot be restored from its own topic. */
  backupOf(store: Store): string | undefined
  isCompacted(topic: string): boolean
  isEmpty(source: StoreSource, partition: number): Promise<boolean>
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
      if (compareSample(sample, position) === 'other results') {
        const fields = { event: 'streams.state_reused', operator: probe.name }
        access.log(otherResults(sample, position), fields)
      }
      samples.push(sample)
    }
    return [store!.name, { ...own, samples, ...(backfill && { backfill }) }] as const
  })
  const stores = new Map<string, LoadedStore>(await Promise.all(loaded))
  const byOwner = new Map<string, Store[]>()
  for (const { store } of storesWith(app, position.topic)) {
    const isLogged = store!.isCopy && access.backupOf(store!) !== undefined
    const owner = isLogged ? store!.name : store!.handler
    if (owner === undefined || !canHaveSpellings(store!)) continue
    byOwner.set(owner, [...(byOwner.get(owner) ?? []), store!])
  }
  for (const owned of byOwner.values()) await findSpellings(access, app, position, owned, stores)
  return stores
}

/**
 * Scans the stores of a handler, or the changelog of a table, for keys that version 0.2 has stored
 * as they were written. Adds the result to `loaded`.
 */
async function findSpellings(
  access: StoreAccess,
  app: Definition,
  { topic, partition, withOwnKeys = [] }: Position,
  stores: readonly Store[],
  loaded: Map<string, LoadedStore>,
): Promise<void> {
  const all = stores.map(({ name }) => loaded.get(name)!.committed)
  const scan = { keyCount: 0 }
  const isKnown = stores.every(({ name }) => withOwnKeys.includes(name))
  let spellings: Spellings | undefined
  let duplicate: string | undefined
  for (const [at, store] of isKnown ? [] : stores.entries()) {
    for await (const { id, stored } of spellingsIn(store, all[at]!, scan)) {
      if (store.isCopy) return warnOfDuplicate(access, store, partition, stored)
      // Restoring up to offset 0 gives an empty store.
      const index = { name: `${store.handler}+keys`, changelog: store.changelog, isRebuilt: true }
      spellings ??= new Spellings(store, await access.open(index, partition, 0))
      if (!(await spellings.add(id, stored, all))) duplicate ??= stored
    }
  }
  if (duplicate !== undefined) warnOfDuplicate(access, stores[0]!, partition, duplicate)
  // Version 0.2 removes the note only from the offsets that it commits.
  const isOnlyInput = app.parts.some(({ sources }) => {
    return sources.every(({ source }) => source!.topic.name === topic)
  })
  const isNoted = (isKnown || scan.keyCount >= NOTED_KEYS_MIN) && (stores[0]!.isCopy || isOnlyInput)
  for (const { name } of stores) {
    const one = loaded.get(name)!
    if (spellings !== undefined) {
      loaded.set(name, { ...one, spellings, committed: spellings.viewOf(one.committed) })
    } else if (isNoted) loaded.set(name, { ...one, hasOwnKeys: true })
  }
}

function warnOfDuplicate(access: StoreAccess, store: Store, partition: number, stored: string) {
  const key = bytesOf(stored).toString()
  const name = store.handler ?? store.name
  access.log(
    store.isCopy
      ? `table ${name} has stored key ${key} in partition ${partition} in a producer's encoding, ` +
          'which no lookup or update finds; give the table a new name, so that it is read again'
      : `${name} has separate state or timers for key ${key} and an equal key in partition ` +
          `${partition}, and possibly for others; they stay separate until the handler deletes ` +
          'one, or until you give it a new name and process its input again',
    { event: 'streams.key_duplicated', store: name, partition, key },
  )
}

/** A task's stores are loaded with its first topic, and a table's store with its source topic. */
function storesWith({ parts }: Definition, topic: string): Node[] {
  return parts.flatMap(({ sources, stores }) => {
    const first = sources[0]!.source!.topic.name
    return stores.filter(({ store }) => topic === (store!.isCopy ? store!.changelog : first))
  })
}

/** Returns the functions whose samples are noted with a topic. Those for keys matter most. */
export function probesOf(app: Definition, topic: string) {
  const tables = storesWith(app, topic)
  const all = app.parts.flatMap(({ nodes }) => {
    return nodes.flatMap(({ inputs: [input], probes = [] }) => {
      if (input === undefined || !tables.includes(input.node)) return []
      return probes.map((probe) => ({ table: input.node.store!, probe }))
    })
  })
  return all.sort((a, b) => Number(b.probe.isKey) - Number(a.probe.isKey)).slice(0, SAMPLES_MAX)
}

/** Compares a sample with that of the last commit. Throws UserError for a changed key function. */
export function compareSample(sample: RowSample, position: Position): Verdict {
  const { name, isKey } = sample.probe
  const { samples = {} } = position
  const verdict = Object.hasOwn(samples, name) ? sample.compare(samples[name]!) : 'other rows'
  if (isKey && verdict === 'other results')
    throw new UserError(otherResults(sample, position), 1, { code: 'conflict' })
  return verdict
}

function otherResults({ probe, table }: RowSample, { partition }: Position): string {
  return (
    `the function of ${probe.name} now has other results for the rows of ${table.name} in ` +
    `partition ${partition}, but its state has the earlier ones; give it and its aggregations ` +
    'new names, so that they are built from the current rows'
  )
}

/** Finds the operators that were added to a table, and have not yet received its rows. */
async function backfillOf(
  access: StoreAccess,
  app: Definition,
  store: Store,
  committed: CommittedStore,
  partition: number,
): Promise<Backfill | undefined> {
  const added = app.parts.flatMap(({ nodes }) => {
    return nodes.flatMap((node) => {
      const state = followerIn(access.topology, node)
      if (!state?.addedCount || !node.inputs.some((edge) => edge.node.store === store)) return []
      return [{ node, key: builtKeyOf(`${node.follows!.name} ${store.name}`, state, partition) }]
    })
  })
  if (added.length === 0) return undefined
  const built = await access.topologyKeys()
  const takers = added.flatMap(({ node, key }) => {
    if (built.has(key)) access.onBuilt?.(node.follows!.name)
    const record = { key: Buffer.from(key), value: Buffer.alloc(0), partition: 0 }
    return built.has(key) ? [] : [{ node, note: { topic: topologyTopicOf(app.name), record } }]
  })
  if (takers.length === 0) return undefined
  const rows: Backfill['rows'] = []
  for await (const entry of committed.entries()) rows.push(entry)
  return { rows, takers }
}

/** Restores a table as of its committed offset, from its changelog or else from its topic. */
async function loadTable(access: StoreAccess, app: Definition, store: Store, position: Position) {
  const { topic, partition, offset, loggedAs } = position
  const changelog = access.backupOf(store)
  const source = topicSourceOf(store, access.waiter)
  if (changelog === undefined) return { committed: await access.open(source, partition, offset) }
  const backup = { name: store.name, changelog }
  if (offset === 0) return loadUnreadTable(access, source, backup, partition)
  // Every release keeps the changelog of a table whose topic is not compacted up to date.
  const isCurrent =
    loggedAs === store.name ||
    (loggedAs === undefined &&
      !access.isCompacted(topic) &&
      !(await access.isEmpty(backup, partition)))
  const isWhole = position.hasWholeRows === true || !isRowCodec(store.value)
  if (isCurrent && isWhole) return { committed: await access.open(backup, partition) }
  const rows = new Map<string, StoredValue | null>()
  const onGap = () => isCurrent || warnOfLostRows(access, app, store, position)
  const copy = await access.open({ ...source, onGap }, partition, offset)
  for await (const [key, kept] of copy.entries()) rows.set(key, kept)
  await copy.close()
  const committed = await access.open(backup, partition)
  const changes = isCurrent ? await wholeRowsOf(access, app, store, committed, rows) : rows
  if (!isCurrent) {
    for await (const [key] of committed.entries()) if (!rows.has(key)) rows.set(key, null)
  }
  committed.write(changes, 0)
  const seed = Array.from(changes, ([storeKey, kept]) => {
    return { storeKey, kept, timestampMs: kept?.timestampMs ?? 0 }
  })
  return { committed, seed }
}

/**
 * Restores a table whose topic is read from offset 0. Its changelog can still have the rows of an
 * earlier topic of that name, because brokers delete only the committed offsets with a topic.
 */
async function loadUnreadTable(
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
 * Version 0.2 stored only what its codec had decoded. Returns the rows of the topic that replace
 * such rows. The operators that follow the table keep what they have received.
 */
async function wholeRowsOf(
  access: StoreAccess,
  app: Definition,
  store: Store,
  committed: CommittedStore,
  inTopic: ReadonlyMap<string, StoredValue | null>,
): Promise<Map<string, StoredValue>> {
  const nodes = app.parts.flatMap((part) => part.nodes)
  const { time } = nodes.find((node) => node.store === store)!.source!
  const whole = new Map<string, StoredValue>()
  for await (const [key, { value, timestampMs }] of committed.entries()) {
    const row = inTopic.get(key)
    if (!row || row.value === value || row.value.length > (access.rowBytesMax ?? Infinity)) continue
    const isSame = () => isSameRow(store, time, key, { value, timestampMs }, row)
    if (!(await access.waiter.run(isSame))) continue
    whole.set(key, { value: row.value, timestampMs })
  }
  const followers = nodes.filter(({ follows, inputs }) => {
    return follows !== undefined && inputs.some((edge) => edge.node.store === store)
  })
  for (const { follows } of whole.size === 0 ? [] : followers) {
    access.log(
      `${follows!.name} has the rows of ${store.name} without the fields that their schema ` +
        'lacked; give both new names when the program needs those fields',
      { event: 'streams.state_reused', operator: follows!.name },
    )
  }
  // These operators refer to each row by a hash of its stored bytes.
  return followers.some(({ kind }) => kind === 'subscribe' || kind === 'groupBy')
    ? new Map()
    : whole
}

/** Whether a stored row came from a record, which may instead have been dead-lettered. */
function isSameRow(
  store: Store,
  time: Source['time'],
  key: string,
  stored: StoredValue,
  record: StoredValue,
): boolean {
  try {
    const row = store.value.decode(bytesOf(record.value))
    const info = { timestampMs: record.timestampMs, headers: [] }
    const timeMs = time?.(row, store.key.decode(bytesOf(key)), info) ?? record.timestampMs
    if (Math.floor(timeMs) !== stored.timestampMs) return false
    if (store.value.name !== 'json') return true
    // Objects can lack fields, and a schema can have added defaults.
    const [kept, written] = [stored, record].map(({ value }) => JSON.parse(value))
    return Object.entries(kept).every(([name, one]) => {
      return typeof one === 'object' || (written[name] ?? one) === one
    })
  } catch (error) {
    if (notReadyIn(error) !== undefined) throw error
    return false
  }
}

/**
 * Version 0.1 kept no changelog for a compacted table. Without its local state, the rows that other
 * operators have last seen can be lost, and an operator then cannot retract them.
 */
function warnOfLostRows(access: StoreAccess, app: Definition, store: Store, position: Position) {
  const { topic, partition } = position
  for (const node of app.parts.flatMap(({ nodes }) => nodes)) {
    if (node.follows === undefined || followerIn(access.topology, node)?.addedCount) continue
    if (!node.inputs.some((edge) => edge.node.store === store)) continue
    const operator = node.follows.name
    access.log(
      `table ${store.name} has neither local state nor a changelog for ${topic}-${partition}, ` +
        `and compaction may have removed rows that ${operator} has yet to retract; give it and ` +
        'its aggregations new names, so that they are built from the current rows',
      { event: 'streams.rows_lost', store: store.name, operator, topic, partition },
    )
  }
}
