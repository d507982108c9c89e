/**
 * Committed state in an on-disk key-value store, with an in-memory cache of recently used keys and
 * a write buffer.
 *
 * Invariant: the disk holds exactly the changelog's changes before some offset. It may lag behind
 * what `get` returns; after a crash, the remainder is restored from the changelog.
 */

import { bytesOf, textOf } from '../../../base/byte-text.ts'
import { readInt64, writeInt64 } from '../../../base/bytes.ts'
import type { Clock, Timer } from '../../../base/clock.ts'
import { StorageError } from '../../../base/errors.ts'
import type { Kv, KvWrite } from '../../../base/kv.ts'
import {
  type CommittedStore,
  type KeyRange,
  type StoredChange,
  type StoredValue,
  UNCOMMITTED,
} from './committed-store.ts'
import { bytesOfEntry, HotKeys } from './hot-keys.ts'

/** The checkpoint that records which changes are on disk. */
export interface DiskPosition {
  /** The ID of the changelog. */
  readonly changelog: string
  /** All changes before this offset are on disk. */
  readonly offset: number
  /** The wall-clock time at which the store was known to be up to date. */
  readonly atMs: number
}

export interface DiskStoreDeps {
  readonly kv: Kv
  readonly clock: Clock
  /** Returns the store's share of the application's memory budget. */
  readonly memoryBytes: () => number
  /** Called on an I/O error or corruption, after which the store's contents cannot be trusted. */
  readonly onLost: (error: unknown) => void
  readonly onClosed: () => void
}

/** The on-disk format version. Stores with any other version are not read. */
const FORMAT = 1
const POSITION_KEY = Uint8Array.of(0)
/** The prefix of entry keys, which sorts them after the checkpoint. */
const ENTRY = '\x01'
const AFTER_ENTRIES = '\x02'
const TIME_BYTES = 8
/** How often an unchanged store refreshes its checkpoint to show that it is up to date. */
const TOUCH_MS = 3_600_000
/**
 * After a write of many keys, the next write is delayed so that a key that changes at every commit
 * is written only once. The delay is limited by time and by the bytes to restore after a crash.
 */
const REST_MS = 1000
const REST_BYTES_MAX = 4 * 1024 * 1024
const MANY_KEYS = 200

/** Reads the checkpoint. Returns undefined if it is missing or has an unknown format. */
export async function readPosition(kv: Kv): Promise<DiskPosition | undefined> {
  const bytes = await kv.get(POSITION_KEY)
  if (bytes === undefined) return undefined
  const { format, ...position } = JSON.parse(bytes.toString())
  return format === FORMAT ? position : undefined
}

export class DiskStore implements CommittedStore {
  droppedTo: string | undefined
  readonly #deps: DiskStoreDeps
  readonly #changelog: string
  readonly #hot: HotKeys
  /** The changes not yet written to disk. Null marks a deletion. */
  #waiting = new Map<string, StoredValue | null>()
  #waitingBytes = 0
  /** All changes before this changelog offset are in the store. */
  #offset: number
  #mustWrite = false
  /** The changes that are being written to disk. */
  #leaving = new Map<string, StoredValue | null>()
  /** Keys before this one, on disk or in `#leaving`, have expired and await deletion. */
  #dropTo: string | undefined
  #writing: Promise<void> | undefined
  readonly #writableWaiters: (() => void)[] = []
  #isLost = false
  #isClosing = false
  #rest: Timer | undefined
  #touch: Timer | undefined
  #closing: Promise<void> | undefined

  constructor(deps: DiskStoreDeps, { changelog, offset }: Omit<DiskPosition, 'atMs'>) {
    this.#deps = deps
    this.#changelog = changelog
    this.#offset = offset
    this.#hot = new HotKeys(deps.memoryBytes)
    this.#scheduleTouch()
  }

  get cacheBytes(): number {
    return this.#deps.memoryBytes()
  }

  get isLost(): boolean {
    return this.#isLost
  }

  /** Throws if the disk fails, in which case the store is lost. */
  get(key: string): StoredValue | undefined {
    const hot = this.#hot.get(key)
    if (hot !== undefined) return hot
    const waiting = this.#waiting.get(key)
    if (waiting !== undefined) return waiting ?? undefined
    if (this.#isDropped(key)) return undefined
    const leaving = this.#leaving.get(key)
    if (leaving !== undefined) return leaving ?? undefined
    const kept = this.#read(key)
    if (kept !== undefined) this.#hot.set(key, kept)
    return kept
  }

  #read(key: string): StoredValue | undefined {
    try {
      const stored = this.#deps.kv.getSync(bytesOf(ENTRY + key))
      return stored === undefined ? undefined : unpack(stored)
    } catch (error) {
      this.#lose(error)
      throw error
    }
  }

  /** Iterates over a snapshot taken when iteration starts. */
  async *entries(range: KeyRange = {}): AsyncGenerator<readonly [string, StoredValue]> {
    const fresh = this.#fresh(range)
    const keys = [...fresh.keys()].sort()
    let at = 0
    for await (const entry of this.#stored(range, fresh)) {
      while (at < keys.length && keys[at]! < entry[0]) yield* entryOf(fresh, keys[at++]!)
      yield entry
    }
    while (at < keys.length) yield* entryOf(fresh, keys[at++]!)
  }

  async last(before?: string): Promise<readonly [string, StoredValue] | undefined> {
    const range = before === undefined ? {} : { to: before }
    const fresh = this.#fresh(range)
    let last: readonly [string, StoredValue] | undefined
    for (const [key, kept] of fresh) {
      if (kept !== null && (last === undefined || key > last[0])) last = [key, kept]
    }
    for await (const entry of this.#stored(range, fresh, true)) {
      return last === undefined || entry[0] > last[0] ? entry : last
    }
    return last
  }

  /** Returns the changes in a range that are not yet known to be on disk. */
  #fresh({ from = '', to }: KeyRange = {}): Map<string, StoredValue | null> {
    const isWithin = (key: string) => key >= from && (to === undefined || key < to)
    const leaving = [...this.#leaving].filter(([key]) => !this.#isDropped(key) && isWithin(key))
    const fresh = new Map(leaving)
    for (const [key, kept] of this.#waiting) if (isWithin(key)) fresh.set(key, kept)
    return fresh
  }

  /** Iterates over the entries on disk that are neither expired nor superseded. */
  async *#stored(
    { from = '', to }: KeyRange,
    fresh: ReadonlyMap<string, unknown>,
    isReversed = false,
  ): AsyncGenerator<readonly [string, StoredValue]> {
    const dropTo = this.#dropTo ?? ''
    const range = {
      from: bytesOf(ENTRY + (from > dropTo ? from : dropTo)),
      to: to === undefined ? bytesOf(AFTER_ENTRIES) : bytesOf(ENTRY + to),
      isReversed,
    }
    try {
      for await (const [storedKey, stored] of this.#deps.kv.entries(range)) {
        const key = textOf(storedKey.subarray(ENTRY.length))
        if (!fresh.has(key)) yield [key, unpack(stored)]
      }
    } catch (error) {
      this.#lose(error)
      throw error
    }
  }

  /** `isRestored` keeps the changes out of the cache, which must then be empty. */
  write(changes: Iterable<StoredChange>, changelogOffset: number, isRestored = false): void {
    if (this.#isLost) return
    // A broker does not always return the offset of a duplicate batch.
    this.#offset =
      changelogOffset === UNCOMMITTED ? UNCOMMITTED : Math.max(this.#offset, changelogOffset)
    this.#mustWrite = true
    for (const [key, kept] of changes) {
      this.#waiting.set(key, kept)
      this.#waitingBytes += bytesOfEntry(key, kept)
      if (isRestored) continue
      if (kept === null) this.#hot.delete(key)
      else this.#hot.set(key, kept)
    }
    this.#start()
  }

  dropBefore(key: string): void {
    this.droppedTo = key
    this.#hot.dropBefore(key)
    for (const waiting of this.#waiting.keys()) if (waiting < key) this.#waiting.delete(waiting)
    if (!this.#isDropped(key)) this.#dropTo = key
    this.#start()
  }

  whenWritable(): Promise<void> {
    if (this.#isWritable) return Promise.resolve()
    return new Promise((resolve) => this.#writableWaiters.push(resolve))
  }

  /** Flushes and closes. Never rejects, because unwritten changes are still in the changelog. */
  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  async #close(): Promise<void> {
    this.#touch?.cancel()
    this.#isClosing = true
    this.#start()
    while (this.#writing !== undefined) await this.#writing
    this.#rest?.cancel()
    this.#isLost = true
    try {
      await this.#deps.kv.close()
    } catch (error) {
      if (!(error instanceof StorageError)) throw error
    } finally {
      this.#deps.onClosed()
    }
  }

  #scheduleTouch(): void {
    this.#touch = this.#deps.clock.after(TOUCH_MS, () => {
      this.#mustWrite = true
      this.#start()
      this.#scheduleTouch()
    })
  }

  get #isWritable(): boolean {
    return this.#isLost || this.#waitingBytes <= this.#deps.memoryBytes()
  }

  /** Whether a key is in the expired range that has not yet been deleted from disk. */
  #isDropped(key: string): boolean {
    return this.#dropTo !== undefined && key < this.#dropTo
  }

  get #isDue(): boolean {
    if (this.#isLost) return false
    if (this.#dropTo !== undefined) return true
    const mayWait = !this.#isClosing && this.#isWritable && this.#waitingBytes < REST_BYTES_MAX
    return this.#mustWrite && (this.#rest === undefined || !mayWait)
  }

  #beginRest(): void {
    this.#rest?.cancel()
    this.#rest = this.#deps.clock.after(REST_MS, () => {
      this.#rest = undefined
      this.#start()
    })
  }

  #start(): void {
    if (!this.#isDue) return
    this.#writing ??= this.#writeAll().finally(() => {
      this.#writing = undefined
      this.#start()
    })
  }

  /** Flushes changes, coalescing by key those that arrive during a write. Never rejects. */
  async #writeAll(): Promise<void> {
    try {
      while (this.#isDue) {
        if (this.#dropTo !== undefined) await this.#drop(this.#dropTo)
        else await this.#writeWaiting()
      }
    } catch (error) {
      this.#lose(error)
    }
  }

  async #drop(before: string): Promise<void> {
    await this.#deps.kv.clear({ from: bytesOf(ENTRY), to: bytesOf(ENTRY + before) })
    if (this.#dropTo === before) this.#dropTo = undefined
  }

  async #writeWaiting(): Promise<void> {
    this.#mustWrite = false
    if (this.#waiting.size >= MANY_KEYS) this.#beginRest()
    this.#leaving = this.#waiting
    this.#waiting = new Map()
    this.#waitingBytes = 0
    const atMs = this.#deps.clock.nowMs()
    const position = { changelog: this.#changelog, offset: this.#offset, atMs }
    const value = Buffer.from(JSON.stringify({ format: FORMAT, ...position }))
    await this.#deps.kv.batch(writesOf(this.#leaving, value))
    this.#leaving = new Map()
    this.#notifyWritable()
  }

  #notifyWritable(): void {
    if (!this.#isWritable) return
    for (const resolve of this.#writableWaiters.splice(0)) resolve()
  }

  #lose(error: unknown): void {
    if (this.#isLost) return
    this.#isLost = true
    this.#notifyWritable()
    this.#deps.onLost(error)
  }
}

/** Encodes each change only when the batch takes it, so that its buffers are short-lived. */
function* writesOf(changes: Iterable<StoredChange>, position: Buffer): Generator<KvWrite> {
  for (const [key, kept] of changes) {
    const stored = bytesOf(ENTRY + key)
    if (kept === null) yield { type: 'delete', key: stored }
    else yield { type: 'put', key: stored, value: pack(kept) }
  }
  yield { type: 'put', key: POSITION_KEY, value: position }
}

function* entryOf(fresh: ReadonlyMap<string, StoredValue | null>, key: string) {
  const kept = fresh.get(key)
  if (kept != null) yield [key, kept] as const
}

function pack({ value, timestampMs }: StoredValue): Buffer {
  const stored = Buffer.allocUnsafe(TIME_BYTES + value.length)
  writeInt64(stored, timestampMs, 0)
  stored.write(value, TIME_BYTES, 'latin1')
  return stored
}

function unpack(stored: Buffer): StoredValue {
  return { value: textOf(stored.subarray(TIME_BYTES)), timestampMs: readInt64(stored, 0) }
}
