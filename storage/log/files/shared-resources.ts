/**
 * Resources that all logs of a node share, so that thousands of idle logs are cheap: a bounded
 * cache of open files, the ring buffer of recent batches, and buffers for headers and indexes.
 *
 * Invariant: a file with unsynced bytes or an operation in flight is never evicted.
 */

import { assert } from '../../../base/assert.ts'
import type { Clock } from '../../../base/clock.ts'
import type { Disk, DiskFile } from '../../../base/disk.ts'
import { isUnreadable, StorageError } from '../../../base/errors.ts'
import type { Slices } from '../../../base/slices.ts'
import { RECORDS_AT } from '../../../base/wire/batch/batch-layout.ts'
import { BatchVerdict } from '../../../base/wire/batch/batch-validation.ts'
import { Slots } from '../concurrency.ts'
import type { LogProbe } from '../probe.ts'
import type { FlushSchedule } from './flush-schedule.ts'
import { IndexPages } from './index-pages.ts'
import { RecentMemory } from './recent-memory.ts'
import { type OnUnreadable, readAround, readBlocks } from './unreadable.ts'

export const OPEN_FILES_MAX = 2000
/**
 * If no file can be evicted, the next attempt waits until the number of open files has grown by
 * this fraction of the limit.
 */
const EVICT_AGAIN_AFTER = 1 / 32
const WINDOW_BYTES = 16_384
const WINDOW_READ_BYTES = 8192

/** A log writes its batches before this many bytes of them are only in memory. */
export const WRITE_BYTES_MAX = 262_144
/** The size of the ring buffer for a log that is not in a store. */
const RECENT_BYTES = 1_048_576

/** The end of a file whose write has been deferred. See `RecentBatches`. */
export interface DeferredBytes {
  /** The file has the bytes below this position. */
  readonly storedBytes: number
  copyBytes(target: Uint8Array, start: number, length: number, position: number): number
  /** Writes the bytes to the file. Throws StorageError. */
  store(): void
}

/** A segment computes these on demand, so that an idle one needs little memory. */
export interface FileOwner {
  readonly path: string
  /** If set, a block that cannot be read yields garbage and is reported here. */
  readonly onUnreadable?: OnUnreadable | undefined
}

export class LogFile {
  /** 'write' creates the file if it is missing. */
  readonly mode: 'read' | 'write'
  /** The file has bytes that have not been fsynced. */
  isDirty = false
  isRecent = false
  pins = 0
  isClosing = false
  open: DiskFile | undefined = undefined
  deferred: DeferredBytes | undefined = undefined
  readonly #cache: FileCache
  readonly #owner: FileOwner

  constructor(cache: FileCache, owner: FileOwner, mode: 'read' | 'write') {
    this.#cache = cache
    this.#owner = owner
    this.mode = mode
  }

  get path(): string {
    return this.#owner.path
  }

  /** Returns the open file, after writing any deferred bytes to it. Throws StorageError. */
  use(): DiskFile {
    // Mutation test: fsync-without-deferred-records
    this.deferred?.store()
    return this.opened()
  }

  /** Returns the open file, which may lack deferred bytes. Throws StorageError. */
  opened(): DiskFile {
    this.isRecent = true
    return this.open ?? this.#cache.openFile(this)
  }

  /** Keeps the file open until `unpin`, for an asynchronous operation. */
  pin(): DiskFile {
    const file = this.use()
    this.pins++
    return file
  }

  unpin(): void {
    assert(this.pins > 0, 'the file is pinned')
    this.pins--
    if (this.pins === 0 && this.isClosing) this.close()
  }

  /** Like `DiskFile.read`, but see `onUnreadable` and `deferred`. */
  read(target: Uint8Array, start: number, length: number, position: number): number {
    const stored = this.#storedPart(length, position)
    const count = stored === 0 ? 0 : this.#read(target, start, stored, position)
    return count < stored ? count : count + this.#copyDeferred(target, start, length, position)
  }

  /** Returns how many bytes of the range are not deferred. */
  #storedPart(length: number, position: number): number {
    if (this.deferred === undefined) return length
    return Math.max(0, Math.min(length, this.deferred.storedBytes - position))
  }

  #copyDeferred(target: Uint8Array, start: number, length: number, position: number): number {
    const stored = this.#storedPart(length, position)
    if (stored === length) return 0
    return this.deferred!.copyBytes(target, start + stored, length - stored, position + stored)
  }

  #read(target: Uint8Array, start: number, length: number, position: number): number {
    const file = this.opened()
    try {
      return file.read(target, start, length, position)
    } catch (error) {
      const { onUnreadable } = this.#owner
      if (onUnreadable === undefined || !isUnreadable(error)) throw error
      return readAround(file, target.subarray(start, start + length), position, onUnreadable)
    }
  }

  /** Like `DiskFile.readAsync`, but see `onUnreadable` and `deferred`. */
  async readAsync(
    target: Uint8Array,
    start: number,
    length: number,
    position: number,
  ): Promise<number> {
    const stored = this.#storedPart(length, position)
    const deferredCount = this.#copyDeferred(target, start, length, position)
    const count = stored === 0 ? 0 : await this.#readAsync(target, start, stored, position)
    return count < stored ? count : count + deferredCount
  }

  async #readAsync(
    target: Uint8Array,
    start: number,
    length: number,
    position: number,
  ): Promise<number> {
    const file = this.opened()
    this.pins++
    try {
      return await file.readAsync(target, start, length, position)
    } catch (error) {
      const { onUnreadable } = this.#owner
      if (onUnreadable === undefined || !isUnreadable(error)) throw error
      return await readBlocks(file, target.subarray(start, start + length), position, onUnreadable)
    } finally {
      this.unpin()
    }
  }

  /** Fsyncs the file. With `sizeBytes`, truncates it first. Rejects with StorageError. */
  async sync(sizeBytes?: number): Promise<void> {
    const file = this.pin()
    try {
      if (sizeBytes !== undefined) await file.truncate(sizeBytes)
      await file.sync()
    } finally {
      this.unpin()
    }
  }

  /** Closes the file, even if it has unsynced bytes. */
  release(): void {
    this.isDirty = false
    this.close()
  }

  /** Closes the file now, or when its last pin is released. */
  close(): void {
    this.isClosing = this.pins > 0
    if (this.open === undefined || this.isClosing) return
    this.#cache.closeFile(this)
  }
}

export class FileCache {
  readonly #disk: Disk
  readonly #probe: LogProbe
  readonly #limit: number
  readonly #open: LogFile[] = []
  #hand = 0
  /** Eviction is not attempted while fewer files than this are open. */
  #evictFrom = 0

  constructor(disk: Disk, probe: LogProbe, limit = OPEN_FILES_MAX) {
    assert(limit > 0)
    this.#disk = disk
    this.#probe = probe
    this.#limit = limit
  }

  file(path: string, mode: 'read' | 'write'): LogFile {
    return new LogFile(this, { path }, mode)
  }

  openFile(file: LogFile): DiskFile {
    if (this.#open.length >= Math.max(this.#limit, this.#evictFrom)) {
      this.#evictFrom = this.#evict()
        ? 0
        : this.#open.length + Math.floor(this.#limit * EVICT_AGAIN_AFTER)
    }
    const opened = this.openUncached(file.path, file.mode)
    file.open = opened
    this.#open.push(file)
    this.#probe.openFiles++
    return opened
  }

  /** Opens a file that the caller closes. Evicts others if the process is out of descriptors. */
  openUncached(path: string, mode: 'read' | 'write'): DiskFile {
    try {
      return this.#disk.open(path, mode)
    } catch (error) {
      if (!(error instanceof StorageError) || error.code !== 'EMFILE') throw error
      // The users of an unlimited cache rely on open files staying open, so evict nothing.
      if (this.#limit === Number.POSITIVE_INFINITY) throw error
      for (let i = (this.#open.length + 1) >> 1; i > 0 && this.#evict(); i--);
      return this.#disk.open(path, mode)
    }
  }

  /** Drops all handles without closing them, after a simulated process crash. */
  forgetAll(): void {
    for (const file of this.#open.splice(0)) file.open = undefined
  }

  closeFile(file: LogFile): void {
    const at = this.#open.indexOf(file)
    assert(at >= 0 && file.open !== undefined, 'an open file is in the cache')
    this.#closeAt(at)
  }

  /**
   * Closes one file, chosen by the clock (second chance) algorithm. Returns false if all files are
   * dirty or pinned, in which case the cache exceeds its limit.
   */
  #evict(): boolean {
    let first = -1
    for (let steps = this.#open.length; steps > 0; steps--, this.#hand++) {
      if (this.#hand >= this.#open.length) this.#hand = 0
      const file = this.#open[this.#hand]!
      if (file.isDirty || file.pins > 0) continue
      if (!file.isRecent) {
        this.#closeAt(this.#hand)
        return true
      }
      file.isRecent = false
      if (first === -1) first = this.#hand
    }
    if (first === -1) return false
    this.#hand = first
    this.#closeAt(first)
    return true
  }

  #closeAt(at: number): void {
    const file = this.#open[at]!
    this.#open[at] = this.#open[this.#open.length - 1]!
    this.#open.pop()
    file.open!.close()
    file.open = undefined
    this.#probe.openFiles--
  }
}

/** A read buffer for batch headers. Each lookup starts with `reset`, because files change. */
class HeaderWindow {
  readonly buffer = Buffer.allocUnsafeSlow(WINDOW_BYTES)
  #file: LogFile | undefined
  #start = 0
  #length = 0
  #readBytes = WINDOW_READ_BYTES

  /** `firstBytes` is the size of the first read. It can be small if one header is enough. */
  reset(file: LogFile, firstBytes = WINDOW_READ_BYTES): void {
    this.#file = file
    this.#readBytes = firstBytes
    this.#start = 0
    this.#length = 0
  }

  /** Returns the index in `buffer` of the header at `position`, or -1 if it is incomplete. */
  headerAt(position: number, limitBytes: number): number {
    assert(this.#file !== undefined && position >= 0)
    if (position + RECORDS_AT > limitBytes) return -1
    const at = position - this.#start
    if (at >= 0 && at + RECORDS_AT <= this.#length) return at
    const wanted = Math.min(this.#readBytes, limitBytes - position)
    this.#readBytes = WINDOW_READ_BYTES
    this.#length = this.#file.read(this.buffer, 0, wanted, position)
    this.#start = position
    return this.#length < RECORDS_AT ? -1 : 0
  }
}

/** Updates a log's checkpoints, which must stay consistent with truncations. */
export interface CheckpointKeeper {
  /**
   * Resolves when the log's durable recovery point and log start offset are at most `offset`.
   * Otherwise a crash after truncating there would look like corruption.
   */
  lower(directory: string, offset: number): Promise<void>
  /** Durably records that the log must be compacted again from `offset`. */
  markDirty(directory: string, offset: number): Promise<void>
  /** Makes the log start offset durable. Returns false if it was lowered meanwhile. */
  saveStart(directory: string, offset: number): Promise<boolean>
  /** Durably records that the log was emptied and now starts at `offset`. */
  restart(directory: string, offset: number): Promise<void>
}

export interface SharedOptions {
  readonly openFilesMax?: number
  readonly checkpoints?: CheckpointKeeper
  readonly flushes?: FlushSchedule
  readonly snapshotBytes?: number
  /** The size of the ring buffer of recent batches. */
  readonly recentBytes?: number
  /** See `World.sizeDivisor`. */
  readonly sizeDivisor?: number | undefined
}

/** Bytes between snapshots of the active segment, which bounds the scan in crash recovery. */
const SNAPSHOT_BYTES = 16_777_216
/** Maximum concurrent maintenance fsyncs: half of the thread pool's 16 threads. */
const MAINTENANCE_SYNCS = 8
/** Maximum concurrent first fsyncs of logs. High enough for many to share one device flush. */
const FIRST_SYNCS = 64
/** With more logs than this being fsynced, the thread pool has no capacity for maintenance. */
const CROWDED_SYNCS = 16
const COLD_LOOKUPS = 4

export class LogShared {
  readonly files: FileCache
  readonly recent: RecentMemory
  readonly window = new HeaderWindow()
  readonly verdict = new BatchVerdict()
  /** Limits the maintenance fsyncs, which no request waits for. */
  readonly upkeepSyncs = new Slots(MAINTENANCE_SYNCS)
  /** Limits each log's first fsync, so that thousands of new logs do not delay active ones. */
  readonly firstSyncs = new Slots(FIRST_SYNCS)
  /** Number of logs with an fsync queued or in flight. */
  syncingLogs = 0
  /** Serializes file deletions, because concurrent ones would delay record fsyncs. */
  readonly unlinks = new Slots(1)
  /** The same for the backlog of retention and compaction, which no operation may wait for. */
  readonly delayedUnlinks = new Slots(1)
  /** Closing logs remove `.deleted` files until this monotonic time. Only a shutdown sets it. */
  removalDeadlineMs = Number.NEGATIVE_INFINITY
  /** Limits the lookups in old segments, so that one request cannot fill the thread pool. */
  readonly coldLookups = new Slots(COLD_LOOKUPS)
  /** Limits the searches by time separately, because one may have to scan a segment. */
  readonly searches = new Slots(COLD_LOOKUPS)
  /** Times the searches that need no thread pool. The first one creates it. */
  searchSlices: Slices | undefined = undefined
  readonly indexPages: IndexPages
  readonly sizeDivisor: number
  /** Returns the time up to which idle producers have expired. */
  producersExpiredToMs = (): number => Number.NEGATIVE_INFINITY
  /** Dates appended records in place of the local clock. */
  appendClock: Pick<Clock, 'nowMs'> | undefined = undefined
  /** A log with more segments postpones its rolls. */
  segmentsMax = Number.POSITIVE_INFINITY
  readonly checkpoints: CheckpointKeeper | undefined
  readonly flushes: FlushSchedule | undefined
  /** Bytes written to a log between checkpoints that save its producer state and indexes. */
  readonly snapshotBytes: number
  #writeBuffer: Buffer | undefined = undefined

  constructor(disk: Disk, probe: LogProbe, options: SharedOptions = {}) {
    this.files = new FileCache(disk, probe, options.openFilesMax)
    this.recent = new RecentMemory(options.recentBytes ?? RECENT_BYTES)
    this.sizeDivisor = options.sizeDivisor ?? 1
    this.indexPages = new IndexPages(this.sizeDivisor)
    this.checkpoints = options.checkpoints
    this.flushes = options.flushes
    this.snapshotBytes = options.snapshotBytes ?? SNAPSHOT_BYTES / this.sizeDivisor
  }

  /** Joins the batches of one write. */
  get writeBuffer(): Buffer {
    this.#writeBuffer ??= Buffer.allocUnsafeSlow(WRITE_BYTES_MAX)
    return this.#writeBuffer
  }

  get isCrowded(): boolean {
    return this.syncingLogs > CROWDED_SYNCS
  }
}
