/**
 * A task's write-back cache of decoded store entries, including uncommitted changes, in front of
 * the committed store.
 *
 * Invariant: an entry is evicted only when the committed store holds the same value. After each
 * commit, the cache is within the store's memory budget.
 */

import { bytesOf } from '../../../base/byte-text.ts'
import { messageOf } from '../../../base/errors.ts'
import { type Codec, decodeText, encodeText, string } from '../../client/topics/codec.ts'
import { UnreadableState } from '../record-error.ts'
import type { CommittedStore, StoredValue } from '../state/committed-store.ts'
import { timeAt, timeText } from '../state/layout.ts'
import type { Store } from './store.ts'
import type { Undoable, UndoLog } from './undo.ts'

/** The estimated heap usage of an entry without its value, and of an empty group. */
const CELL_BYTES = 260
const GROUP_BYTES = 300
/** A decoded value takes about this many times the size of its encoding. */
const DECODED_FACTOR = 2
/** The estimated heap usage of a change on its way to the changelog, without its value. */
export const CHANGE_BYTES = 500
/** Values are encoded only at a commit, so their size is sampled at this interval of updates. */
const UPDATES_PER_SAMPLE = 61
const SAMPLE_WEIGHT = 1 / 4
/** A large sample postpones the next one, which limits the cost to this many bytes per update. */
const SAMPLED_BYTES_PER_UPDATE = 64
/** Eviction continues until the cache is at this fraction of its budget. */
const KEPT_FRACTION = 0.8
const NOT_ASCII = /[\u0080-\uffff]/

/** An aggregation function. */
export interface Fold {
  /** Returns the initial aggregate, or undefined if `add` handles the first record itself. */
  readonly init: () => unknown
  /** Returning null or undefined deletes the aggregate, so the next record starts a new one. */
  readonly add: (sum: unknown, value: unknown, key: unknown) => unknown
}

/** A cached entry. Its `value` is undefined if the key does not exist. */
export class CacheEntry implements Undoable {
  readonly key: unknown
  readonly storeKey: string
  value: unknown
  timestampMs: number
  /** Whether the entry is dirty: it has changed since it was last taken for a commit. */
  isChanged = false
  /** The length of the value in the committed store, or -1 if it is not there. */
  storedBytes = -1
  #serial = -1
  #valueBefore: unknown
  #timestampBeforeMs = 0
  #wasChanged = false

  constructor(storeKey: string, key: unknown, value: unknown, timestampMs: number) {
    this.storeKey = storeKey
    this.key = key
    this.value = value
    this.timestampMs = timestampMs
  }

  /** Saves the entry in the undo log before the current record first changes it. */
  keep(log: UndoLog): void {
    if (this.#serial === log.serial) return
    this.#serial = log.serial
    this.#valueBefore = this.value
    this.#timestampBeforeMs = this.timestampMs
    this.#wasChanged = this.isChanged
    log.add(this)
  }

  undo(): void {
    this.value = this.#valueBefore
    this.timestampMs = this.#timestampBeforeMs
    this.isChanged = this.#wasChanged
  }
}

/** The cached entries that share a key prefix, by the rest of their store key. */
interface Group {
  readonly prefix: string
  readonly cells: Map<string, CacheEntry>
  /** Whether all of the group's entries are cached, so that a miss needs no read. */
  isWhole: boolean
}

/** A change to one entry that is waiting to be committed. */
export interface Change {
  readonly key: unknown
  /** Undefined if the entry was deleted. */
  readonly value: unknown
  readonly timestampMs: number
  readonly storeKey: string
  readonly kept: StoredValue | null
  /** The entry's value while the other changes of the commit are only partly written. */
  readonly interim?: () => StoredValue
}

export class StoreCache {
  readonly #store: Store
  readonly #committed: CommittedStore
  readonly #log: UndoLog
  readonly #isText: boolean
  /** Time windows are grouped by their start, so that a hit does not have to build a store key. */
  readonly #windows = new Map<number, Group>()
  readonly #others: Group = { prefix: '', cells: new Map(), isWhole: false }
  #changed: CacheEntry[] = []
  #bytes = 0
  /** The size of the entries that were added to the cache since the last `take`. */
  #loadedBytes = 0
  /** The moving average of the sampled sizes of encoded values. */
  #valueBytes: number | undefined
  #updatesToSample = 1

  constructor(store: Store, committed: CommittedStore, log: UndoLog) {
    this.#store = store
    this.#committed = committed
    this.#log = log
    this.#isText = store.key === string
  }

  /** A changed value is held both decoded and encoded while it is being committed. */
  get uncommittedBytes(): number {
    const changeBytes = CHANGE_BYTES + (DECODED_FACTOR + 1) * (this.#valueBytes ?? 0)
    return this.#loadedBytes + this.#changed.length * changeBytes
  }

  textOf(key: unknown): string {
    return keyTextOf(this.#store.key, key)
  }

  /** Returns the row of a table. */
  get(key: unknown): CacheEntry {
    return this.#in(this.#others, key)
  }

  /** Returns a key's entry in a time window. `isNew` means that the window has no entries yet. */
  inWindow(startMs: number, key: unknown, isNew: boolean): CacheEntry {
    let group = this.#windows.get(startMs)
    if (group === undefined) {
      group = { prefix: timeText(startMs), cells: new Map(), isWhole: isNew }
      this.#windows.set(startMs, group)
      this.#bytes += GROUP_BYTES
      this.#loadedBytes += GROUP_BYTES
    }
    return this.#in(group, key)
  }

  /** Returns the entry with a store key. With `isNew`, it does not exist unless it is cached. */
  at(storeKey: string, key: unknown, isNew: boolean): CacheEntry {
    return this.#others.cells.get(storeKey) ?? this.#load(this.#others, storeKey, key, isNew)
  }

  /** Reads an entry without caching it. `keyText` is the record key within `storeKey`. */
  peek(
    storeKey: string,
    keyText: string,
  ): Pick<CacheEntry, 'key' | 'value' | 'timestampMs'> | undefined {
    const cell =
      this.#store.kind === 'window'
        ? this.#windows.get(timeAt(storeKey, 0))?.cells.get(keyText)
        : this.#others.cells.get(storeKey)
    if (cell !== undefined) return cell.value === undefined ? undefined : cell
    const kept = this.#committed.get(storeKey)
    if (kept === undefined) return undefined
    const key = this.#store.key.decode(bytesOf(keyText))
    return { key, value: decoded(this.#store, kept.value), timestampMs: kept.timestampMs }
  }

  set(cell: CacheEntry, value: unknown, timestampMs: number): void {
    cell.keep(this.#log)
    cell.value = value
    cell.timestampMs = timestampMs
    if (value !== undefined && --this.#updatesToSample <= 0) this.#sample(value)
    if (cell.isChanged) return
    cell.isChanged = true
    this.#changed.push(cell)
  }

  #sample(value: unknown): void {
    this.#updatesToSample = UPDATES_PER_SAMPLE
    try {
      const { length } = this.#store.value.encode(value)
      const averageBytes = this.#valueBytes ?? length
      this.#valueBytes = averageBytes + (length - averageBytes) * SAMPLE_WEIGHT
      this.#updatesToSample += length / SAMPLED_BYTES_PER_UPDATE
    } catch {
      // The commit reports a value that cannot be encoded.
    }
  }

  /** Adds a record to an aggregate, whose timestamp is the highest among its records. */
  add(cell: CacheEntry, fold: Fold, value: unknown, timestampMs: number): void {
    const isFirst = cell.value === undefined
    const sum = fold.add(isFirst ? fold.init() : cell.value, value, cell.key)
    const latestMs = isFirst ? timestampMs : Math.max(cell.timestampMs, timestampMs)
    this.set(cell, sum ?? undefined, latestMs)
  }

  /**
   * Returns the entries changed since the last call, in order of first change. `keyOf` returns the
   * key that downstream operators see.
   */
  take(keyOf: (cell: CacheEntry) => unknown): Change[] {
    const taken: Change[] = []
    const isTransient = this.#store.kind === 'session' || this.#store.kind === 'pending'
    for (const cell of this.#changed) {
      if (!cell.isChanged) continue
      cell.isChanged = false
      const { value, timestampMs, storeKey } = cell
      // Most sessions and pending records are gone again before they reach the store.
      if (isTransient && value === undefined && cell.storedBytes === -1) {
        this.#evict(this.#others, storeKey, cell)
        continue
      }
      const kept =
        value === undefined ? null : { value: encodeText(this.#store.value, value), timestampMs }
      this.#setStored(cell, kept)
      taken.push({ key: keyOf(cell), value, timestampMs, storeKey, kept })
    }
    this.#changed = []
    this.#loadedBytes = 0
    return taken
  }

  /**
   * Evicts the windows before `closedMs`, and the oldest entries if the cache is over its budget.
   * Everything taken must have been committed.
   */
  trim(closedMs = 0): void {
    for (const [startMs, group] of this.#windows) {
      if (startMs >= closedMs || !this.#shrink(group, 0)) break
      this.#forget(startMs)
    }
    if (closedMs > 0) {
      for (const [storeKey, cell] of this.#others.cells) {
        if (cell.isChanged || timeAt(storeKey, 0) >= closedMs) break
        this.#evict(this.#others, storeKey, cell)
      }
    }
    const { cacheBytes } = this.#committed
    if (this.#bytes <= cacheBytes) return
    const keptBytes = cacheBytes * KEPT_FRACTION
    this.#shrink(this.#others, keptBytes)
    for (const [startMs, group] of this.#windows) {
      if (this.#bytes <= keptBytes) return
      if (this.#shrink(group, keptBytes)) this.#forget(startMs)
    }
  }

  /** Evicts clean entries until the cache has `toBytes`. Returns whether the group is empty. */
  #shrink(group: Group, toBytes: number): boolean {
    for (const [id, cell] of group.cells) {
      if (this.#bytes <= toBytes) break
      if (!cell.isChanged) this.#evict(group, id, cell)
    }
    return group.cells.size === 0
  }

  #evict(group: Group, id: string, cell: CacheEntry): void {
    group.cells.delete(id)
    group.isWhole = false
    this.#bytes -= bytesOfCell(cell)
  }

  #forget(startMs: number): void {
    this.#windows.delete(startMs)
    this.#bytes -= GROUP_BYTES
  }

  #setStored(cell: CacheEntry, kept: StoredValue | null | undefined): void {
    const storedBytes = kept?.value.length ?? -1
    this.#bytes += DECODED_FACTOR * (storedBytes - cell.storedBytes)
    cell.storedBytes = storedBytes
  }

  #in(group: Group, key: unknown): CacheEntry {
    // An ASCII string is its own encoding.
    const found = this.#isText ? group.cells.get(key as string) : undefined
    if (found !== undefined && found.key === key) return found
    const id = this.textOf(key)
    return group.cells.get(id) ?? this.#load(group, id, key, group.isWhole)
  }

  #load(group: Group, id: string, key: unknown, isNew: boolean): CacheEntry {
    const storeKey = group.prefix + id
    const kept = isNew ? undefined : this.#committed.get(storeKey)
    const value = kept === undefined ? undefined : decoded(this.#store, kept.value)
    const cell = new CacheEntry(storeKey, key, value, kept?.timestampMs ?? -1)
    group.cells.set(id, cell)
    this.#bytes += bytesOfCell(cell)
    this.#setStored(cell, kept)
    this.#loadedBytes += bytesOfCell(cell)
    return cell
  }
}

/** Encodes a record key, with one character per byte. An ASCII string is its own encoding. */
export function keyTextOf(codec: Codec<unknown>, key: unknown): string {
  if (codec === string && typeof key === 'string' && !NOT_ASCII.test(key)) return key
  return encodeText(codec, key)
}

function bytesOfCell({ storeKey, storedBytes }: CacheEntry): number {
  return CELL_BYTES + DECODED_FACTOR * (storeKey.length + storedBytes)
}

export function decoded(store: { name: string; value: Codec<unknown> }, text: string): unknown {
  try {
    return decodeText(store.value, text)
  } catch (error) {
    const reason = messageOf(error)
    throw new UnreadableState(
      `the state in store ${store.name} is not valid ${store.value.name} (${reason}); ` +
        'if you changed its codec, give the store a new name',
      1,
      { cause: error },
    )
  }
}
