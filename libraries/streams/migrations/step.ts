/** A step of the migration stage, and its means to read stores and write their changelogs. */

import { bytesOf } from '../../../base/byte-text.ts'
import { isPlainJson } from '../../client/topics/codec.ts'
import type { Definition } from '../graph/definition.ts'
import { keyOf, type Output, type Position } from '../partition.ts'
import type { StoreAccess } from '../release/task-stores.ts'
import type { CommittedStore, StoredValue, StoreSource } from '../state/committed-store.ts'
import { topicSourceOf } from '../stores/foreign-records.ts'
import { spellingsIn as allSpellingsIn } from '../stores/spellings.ts'
import type { Store } from '../stores/store.ts'
import { CHANGE_BYTES } from '../stores/store-cache.ts'
import type { MigrationNotes } from './notes.ts'

export interface MigrationAccess extends StoreAccess {
  /** Commits records. Returns the offset after the last one of each `topic/partition`. */
  commit(outputs: readonly Output[]): Promise<ReadonlyMap<string, number>>
}

export interface Step {
  /** Names the entries that the step converts, for the log. */
  readonly subject: string
  appliesTo(store: Store, access: StoreAccess): boolean
  run(migration: Migration, stores: readonly Store[]): Promise<MigrationNotes>
}

/** The size of the records in one commit. */
const BATCH_BYTES = 4 * 1024 * 1024

/** A store with the changes that have not been committed. They reach its files only afterwards. */
export class OpenStore {
  readonly changelog: string
  readonly committed: CommittedStore
  changes = new Map<string, StoredValue | null>()

  constructor(changelog: string, committed: CommittedStore) {
    this.changelog = changelog
    this.committed = committed
  }

  get(key: string): StoredValue | undefined {
    const changed = this.changes.get(key)
    return changed === undefined ? this.committed.get(key) : (changed ?? undefined)
  }
}

/** One run of a step for one partition. */
export class Migration {
  readonly access: MigrationAccess
  readonly app: Definition
  readonly position: Position
  /** The number of entries that the step has converted. */
  count = 0
  readonly #stores: OpenStore[] = []
  readonly #copies = new Map<StoreSource, CommittedStore>()
  #outputs: Output[] = []
  #sizeBytes = 0

  constructor(access: MigrationAccess, app: Definition, position: Position) {
    this.access = access
    this.app = app
    this.position = position
  }

  async open(source: StoreSource): Promise<OpenStore> {
    const committed = await this.access.open(source, this.position.partition)
    const store = new OpenStore(source.changelog, committed)
    this.#stores.push(store)
    return store
  }

  /** Returns the rows of a table's own topic as of the committed offset. */
  async readTopic(table: Store): Promise<CommittedStore> {
    const { partition, offset } = this.position
    const name = `${table.name}+topic`
    const source = { ...topicSourceOf(table, this.access.waiter), name, isRebuilt: true }
    const copy = await this.access.open(source, partition, offset)
    this.#copies.set(source, copy)
    return copy
  }

  set(store: OpenStore, key: string, kept: StoredValue): void {
    this.count++
    this.#write(store, key, kept, kept.timestampMs)
  }

  /**
   * Moves an entry to another key. The first record keeps the entry if a crash follows the second.
   * The third is for queries, which treat both keys as one and would end with the tombstone.
   */
  move(store: OpenStore, from: string, to: string): void {
    const kept = store.get(from)
    if (kept === undefined) return
    this.set(store, to, kept)
    this.#write(store, from, null, kept.timestampMs)
    this.#write(store, to, kept, kept.timestampMs)
  }

  #write(store: OpenStore, key: string, kept: StoredValue | null, timestampMs: number): void {
    const { partition } = this.position
    const record = { key: bytesOf(key), value: kept && bytesOf(kept.value), partition, timestampMs }
    this.#outputs.push({ topic: store.changelog, record, isOrdered: true })
    this.#sizeBytes += CHANGE_BYTES + key.length + (kept?.value.length ?? 0)
    store.changes.set(key, kept)
  }

  /** Call this between keys, so that a transaction has either all changes of a key or none. */
  async commitIfFull(): Promise<void> {
    if (this.#sizeBytes >= BATCH_BYTES) await this.commit()
  }

  async commit(): Promise<void> {
    if (this.#outputs.length === 0) return
    const ends = await this.access.commit(this.#outputs)
    this.#outputs = []
    this.#sizeBytes = 0
    for (const store of this.#stores) {
      const end = ends.get(keyOf({ topic: store.changelog, partition: this.position.partition }))
      if (store.changes.size > 0) store.committed.write(store.changes, end ?? 0)
      store.changes = new Map()
      await store.committed.whenWritable()
    }
  }

  async close(): Promise<void> {
    await Promise.all(this.#stores.map(({ committed }) => committed.close()))
    for (const [source, copy] of this.#copies) {
      await copy.close()
      // Rebuilding the copy up to offset 0 frees its disk space.
      await (await this.access.open(source, this.position.partition, 0)).close()
    }
  }
}

/** Any other codec can change a key itself, so a stored key does not show how it was written. */
export const canBeMoved = ({ key }: Store): boolean => isPlainJson(key)

/** Yields each key that is stored in a producer's encoding, together with the store's own. */
export async function* spellingsIn(
  store: Store,
  rows: OpenStore,
): AsyncGenerator<{ readonly stored: string; readonly own: string }> {
  for await (const { id: own, stored } of allSpellingsIn(store, rows.committed)) {
    if (rows.get(stored) !== undefined) yield { stored, own }
  }
}

/** Whether a move would overwrite another entry. An equal one is left from an interrupted move. */
export function isTaken(rows: OpenStore, stored: string, own: string): boolean {
  const [from, to] = [rows.get(stored), rows.get(own)]
  if (from === undefined || to === undefined) return false
  return from.value !== to.value || from.timestampMs !== to.timestampMs
}
