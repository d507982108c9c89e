/**
 * What a task keeps for a stage that is behind: the records that wait on an edge, and the earlier
 * rows of a table. Both are stores whose keys sort by stamp.
 */

import type { Codec } from '../../client/topics/codec.ts'
import { IndexedStore } from '../flow/indexed-store.ts'
import type { LoadedStore, Row } from '../graph/graph.ts'
import { TOMBSTONE_MS } from '../state/changelog.ts'
import { indexPrefix, TIME_BYTES, timeAt, UINT32_BYTES, uint32At } from '../state/layout.ts'
import { SortedKeys } from '../state/sorted-keys.ts'
import { KeyIndex } from '../stores/key-index.ts'
import type { Entry } from '../stores/pending.ts'
import type { Store } from '../stores/store.ts'
import { keyTextOf } from '../stores/store-cache.ts'
import type { UndoLog } from '../stores/undo.ts'
import {
  after,
  END,
  type EventMs,
  isBefore,
  LAST_TIE,
  Moment,
  type Stamp,
  stampText,
  type WallMs,
} from '../time/stamp.ts'

/** Precedes the key under which a deletion is noted. */
const DELETED = '\xff\0deleted'

const stampAt = (text: string, at: number): Stamp => {
  return { ms: timeAt(text, at), tie: text.slice(at + TIME_BYTES) }
}

abstract class PendingStore extends IndexedStore {
  /** Does nothing and returns false if the key exists. */
  protected put(storeKey: string, entry: Entry): boolean {
    if (!this.index.add(storeKey)) return false
    this.cells.set(this.cells.at(storeKey, undefined, true), entry, Math.max(0, entry.timestampMs))
    return true
  }

  protected read(storeKey: string): Entry {
    return this.cells.at(storeKey, undefined, false).value as Entry
  }

  protected remove(storeKey: string): void {
    const cell = this.cells.at(storeKey, undefined, false)
    this.index.delete(storeKey)
    this.cells.set(cell, undefined, cell.timestampMs)
  }
}

/** The records of an edge that leads to a later lane, by their stamp. */
export class Waiting extends PendingStore {
  readonly waitMs = 0
  /** Receives each record when its turn has come. */
  onRecord: (entry: Entry) => void = () => {}
  /** Whether a record has to wait until the wall clock reaches its stamp. */
  isEarly: (stamp: Stamp) => boolean = () => false
  #first: { readonly storeKey: string; readonly moment: Moment } | undefined

  /** The stamp of the earliest record. */
  get moment(): Moment | undefined {
    const storeKey = this.index.keys.first()
    if (storeKey === undefined) return undefined
    if (storeKey !== this.#first?.storeKey) {
      const { ms, tie } = stampAt(storeKey, 0)
      this.#first = { storeKey, moment: new Moment(ms, tie, this.read(storeKey).seenMs) }
    }
    return this.#first.moment
  }

  add(stamp: Stamp, entry: Entry): void {
    // Repartitioned records that have no stamp header can have equal stamps.
    for (let at = stamp; !this.put(stampText(at), entry);) at = after(at)
  }

  /** Returns the records in the order in which they will be delivered. */
  *entries(): Generator<Entry> {
    for (const storeKey of this.index.keys.between('', LAST_TIE)) yield this.read(storeKey)
  }

  deliver(): void {
    const storeKey = this.index.keys.first()!
    const entry = this.read(storeKey)
    this.remove(storeKey)
    this.onRecord(entry)
  }
}

/** The rows that a table had before its recent changes, by `length key stamp` of the change. */
export class History extends PendingStore {
  readonly #key: Codec<unknown>
  /** Holds the time of each change followed by its store key. */
  readonly #byTime: KeyIndex

  constructor(store: Store, loaded: LoadedStore, undo: UndoLog) {
    super(store, loaded, undo)
    this.#key = store.key
    const byTime = new SortedKeys()
    for (const storeKey of loaded.index!) byTime.add(timeKeyOf(storeKey))
    this.#byTime = new KeyIndex(undo, byTime)
  }

  /**
   * Records a change. It takes effect at `stamp`, but not before the key's earlier changes. Returns
   * the millisecond in which it does.
   */
  add(stamp: Stamp, seenMs: WallMs, key: unknown, { value, timestampMs }: Row, mark = '') {
    const prefix = indexPrefix(mark + keyTextOf(this.#key, key))
    const last = this.index.keys.before(prefix + LAST_TIE)
    const ms = Math.max(stamp.ms, last?.startsWith(prefix) ? timeAt(last, prefix.length) : -1)
    const own = prefix + stampText({ ms, tie: stamp.tie })
    if (last?.startsWith(prefix) && last > own) return ms
    if (this.put(own, { key: undefined, value, timestampMs, headers: [], seenMs }))
      this.#byTime.add(timeKeyOf(own))
    return ms
  }

  /** Remembers a deletion for as long as a topic does, because its key has to be erased too. */
  addDeletion(timestampMs: EventMs, seenMs: WallMs, key: unknown): void {
    const stamp = { ms: timestampMs + TOMBSTONE_MS, tie: '' }
    this.add(stamp, seenMs + TOMBSTONE_MS, key, { value: undefined, timestampMs }, DELETED)
  }

  hasDeletion(key: unknown): boolean {
    const prefix = indexPrefix(DELETED + keyTextOf(this.#key, key))
    return this.index.keys.before(prefix + LAST_TIE)?.startsWith(prefix) === true
  }

  /** Returns the row as of a stamp, or undefined if that is the current one. */
  find(key: unknown, stamp: Stamp): Row | undefined {
    const prefix = indexPrefix(keyTextOf(this.#key, key))
    const [found] = this.index.keys.between(keyAfter(prefix, stamp), prefix + LAST_TIE, 1)
    return found === undefined ? undefined : this.read(found)
  }

  /** Returns the stamps of a key's changes after one stamp and up to another. */
  changesOf(key: unknown, from: Stamp, to: Stamp): Stamp[] {
    const prefix = indexPrefix(keyTextOf(this.#key, key))
    const found = this.index.keys.between(keyAfter(prefix, from), keyAfter(prefix, to))
    return found.map((storeKey) => stampAt(storeKey, prefix.length))
  }

  /** Forgets all changes of a history that has no changelog. */
  clear(): void {
    this.trim(() => END)
    this.take()
    this.onCommitted()
  }

  /** Forgets the changes that the readers have passed. */
  trim(boundOf: (seenMs: WallMs) => Stamp): void {
    let known: { readonly seenMs: WallMs; readonly bound: Stamp } | undefined
    for (let first = this.#byTime.keys.first(); first !== undefined;) {
      const storeKey = first.slice(TIME_BYTES)
      const { seenMs } = this.read(storeKey)
      if (known?.seenMs !== seenMs) known = { seenMs, bound: boundOf(seenMs) }
      if (!isBefore(stampAt(storeKey, stampStart(storeKey)), known.bound)) return
      this.remove(storeKey)
      this.#byTime.delete(first)
      first = this.#byTime.keys.first()
    }
  }
}

const keyAfter = (prefix: string, stamp: Stamp): string => `${prefix}${stampText(stamp)}\0`
const stampStart = (storeKey: string): number => UINT32_BYTES + uint32At(storeKey, 0)

function timeKeyOf(storeKey: string): string {
  const at = stampStart(storeKey)
  return storeKey.slice(at, at + TIME_BYTES) + storeKey
}
