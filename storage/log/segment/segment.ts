/**
 * One log segment: its `.log` file, its indexes, and the lookup of batches by offset. A "gap" is a
 * range of offsets that compaction has removed. A "hole" is a range that is corrupt or lost.
 *
 * Invariants: `acceptedBytes` is at a batch boundary. The indexes cover exactly those bytes, plus
 * the buffered batches of the active segment. A batch header is used only if it follows the
 * previous batch, and no part of a batch is served before its CRC has been verified.
 */

import { assert } from '../../../base/assert.ts'
import type { Disk } from '../../../base/disk.ts'
import { isShortage, isUnreadable, StorageError } from '../../../base/errors.ts'
import {
  baseOffsetAt,
  batchSizeAt,
  lastOffsetAt,
  lastOffsetDeltaAt,
  leaderEpochAt,
  MAGIC,
  MAGIC_AT,
  maxTimestampAt,
  RECORDS_AT,
} from '../../../base/wire/batch/batch-layout.ts'
import { type FileOwner, LogFile, type LogShared } from '../files/shared-resources.ts'
import { NO_RECORDS, type OnUnreadable, UnreadableLogError } from '../files/unreadable.ts'
import type { LogProbe } from '../probe.ts'
import type { Stretch, Verification } from './corrupt-ranges.ts'
import { resync } from './resync.ts'
import { RELATIVE_OFFSET_MAX, SegmentIndexes } from './segment-indexes.ts'

export { RELATIVE_OFFSET_MAX }
export const LOG_SUFFIX = '.log'
/** Index interval for rebuilt indexes, whose original interval is unknown. */
const REBUILD_INTERVAL_BYTES = 4096
/** A segment up to this size, such as any of the metadata log, needs no index to be read. */
const WALK_BYTES_MAX = 134_217_728
const REBUILD_STEP_BYTES = 1_048_576

export function segmentName(baseOffset: number): string {
  return String(baseOffset).padStart(20, '0')
}

/** A log tail up to this size is read synchronously, which is cheaper than the thread pool. */
const SMALL_BYTES = 16_384

export const PREFETCH_BYTES_MAX = 131_072
/** Receives the bytes that are read only to bring them into the page cache. */
const PREFETCHED = Buffer.allocUnsafeSlow(PREFETCH_BYTES_MAX)

/** The result of an offset lookup. The object is reused. */
export class Found {
  /**
   * 'beyond': all batches of the segment end below the offset. 'damaged': the offset is in a
   * corrupt range.
   */
  outcome: 'batch' | 'beyond' | 'damaged' = 'beyond'
  /** Where the batch or the corrupt range starts, or else the end of the segment. */
  position = 0
  sizeBytes = 0
  baseOffset = -1
  lastOffset = -1
  maxTimestampMs = -1
  /** The offset after this segment's last batch that ends below the requested offset. */
  endBefore = -1
}

type BatchStart = Record<'position' | 'offset', number>
type BatchHeader = Record<'baseOffset' | 'lastOffset' | 'leaderEpoch' | 'sizeBytes', number>

const NONE: readonly never[] = []

/**
 * The life cycle of a segment:
 * - `active`: accepts appends. Only this state has batches that are not written to the file yet.
 * - `sealed`: is closed. A truncation can make it active again.
 * - `missing`: has no file, and stands for lost offsets until a repair replaces it.
 * - `gone`: has left the log, so readers must repeat their lookup. This state is final.
 */
export type SegmentState = 'active' | 'sealed' | 'missing' | 'gone'

const NEXT_STATES: Readonly<Record<SegmentState, readonly SegmentState[]>> = {
  active: ['sealed', 'missing', 'gone'],
  sealed: ['active', 'gone'],
  missing: ['active', 'gone'],
  gone: [],
}

export interface SegmentDeps {
  readonly disk: Disk
  readonly probe: LogProbe
  readonly shared: LogShared
  readonly log: {
    readonly directory: string
    readonly mayHaveGaps: boolean
    readonly dropsUnreadableFrom: number
    readonly rewrites: { readonly swappedOut: readonly Segment[] }
    readonly integrity: {
      suspect(segment: Segment, isUnsound: boolean): void
      isUnsound(segment: Segment): boolean
    }
  }
}

export class Segment implements FileOwner {
  readonly baseOffset: number
  readonly file: LogFile
  indexes: SegmentIndexes
  /** The neighbours in the log, which `LogState` maintains. */
  previous: Segment | undefined = undefined
  next: Segment | undefined = undefined
  /** Where the segment would start if the log were one file. `LogState` maintains it. */
  logPosition = 0
  /** The bytes of all batches, including those that are buffered but not yet written. */
  sizeBytes = 0
  /** The bytes that can be read: written to the page cache, or deferred (see `RecentBatches`). */
  acceptedBytes = 0
  syncedBytes = 0
  /** Some of the synced bytes are durable only in the journal. */
  isJournaled = false
  /** The first offset after the segment, including buffered batches. */
  nextOffset: number
  /** Offsets may be missing between batches, because this replica or the leader compacted them. */
  hasGaps = false
  createdMs = -1
  /** Number of times the segment has been truncated. */
  cuts = 0
  /** Monotonic time at which the whole segment was last read without an error. */
  scrubbedMs = Number.NEGATIVE_INFINITY
  /** The result of the last verification, while `Integrity` lists the segment as damaged. */
  verification: Verification | undefined = undefined
  /** The end of the last block that could not be read, or 0. */
  unreadableTo = 0
  #state: SegmentState = 'active'
  #modifiedMs: number | undefined = undefined
  readonly #deps: SegmentDeps

  constructor(baseOffset: number, deps: SegmentDeps, file?: LogFile) {
    assert(Number.isSafeInteger(baseOffset) && baseOffset >= 0, 'an offset is a safe integer')
    this.baseOffset = baseOffset
    this.nextOffset = baseOffset
    this.#deps = deps
    this.file = file ?? new LogFile(deps.shared.files, this, 'write')
    this.indexes = new SegmentIndexes(this, deps)
  }

  /** The final path of the `.log` file. */
  get path(): string {
    return this.stem + LOG_SUFFIX
  }

  get onUnreadable(): OnUnreadable | undefined {
    const deps = this.#deps
    // Only a replica can be repaired. Any other log, which has no checkpoints, gets the error.
    if (deps.shared.checkpoints === undefined) return undefined
    return (from, to) => {
      this.unreadableTo = Math.max(this.unreadableTo, to)
      const isKnown = this.holes.some((hole) => hole.fromPosition < to && hole.toPosition > from)
      if (!isKnown) deps.log.integrity.suspect(this, true)
    }
  }

  /** The path of the segment's files, without a suffix. */
  get stem(): string {
    return `${this.#deps.log.directory}/${segmentName(this.baseOffset)}`
  }

  /**
   * Throws StorageError if a block past `position` could not be read. A read error can be
   * temporary, so such bytes must not be dropped or passed over as if they were known to be wrong.
   */
  checkReadable(position: number, part = NO_RECORDS): void {
    const mayDrop = part.fromOffset >= this.#deps.log.dropsUnreadableFrom
    if (this.unreadableTo > position && !mayDrop) throw new UnreadableLogError(this.file.path, part)
  }

  /**
   * Reports an open file that was removed, replaced or shortened. Its readers and writers may never
   * notice, and the records of a removed file can be saved only for as long as it is open.
   */
  checkFile(): void {
    const { integrity, rewrites } = this.#deps.log
    const { open } = this.file
    if (open === undefined || this.acceptedBytes === 0 || rewrites.swappedOut.includes(this)) return
    if (!integrity.isUnsound(this) && !open.isAtPath(this.storedBytes)) {
      integrity.suspect(this, true)
    }
  }

  /** Reads the last unreadable block again, and returns true if that succeeds now. */
  async hasRecovered(): Promise<boolean> {
    const end = this.unreadableTo
    this.unreadableTo = 0
    return (
      end > 0 && (await this.readAsync(Buffer.alloc(1), 0, 1, end - 1)) === 1 && !this.unreadableTo
    )
  }

  /** The part of `acceptedBytes` that the file has. */
  get storedBytes(): number {
    return this.file.deferred?.storedBytes ?? this.acceptedBytes
  }

  get state(): SegmentState {
    return this.#state
  }

  /**
   * Changes the state. Does nothing to a segment that is gone, because an operation may still be in
   * flight when its log is deleted.
   */
  become(state: SegmentState): void {
    if (this.#state === 'gone' || this.#state === state) return
    assert(NEXT_STATES[this.#state].includes(state), 'the segment may enter this state')
    this.#state = state
    this.#modifiedMs = undefined
    this.scrubbedMs = Number.NEGATIVE_INFINITY
    if (state === 'gone') this.file.release()
    else this.check()
  }

  check(): void {
    const { sizeBytes, acceptedBytes, state } = this
    assert(this.syncedBytes <= acceptedBytes && acceptedBytes <= sizeBytes, 'sizes are in order')
    assert(this.nextOffset >= this.baseOffset, 'a segment does not end before it starts')
    if (state === 'sealed') assert(acceptedBytes === sizeBytes, 'a closed segment is written')
    if (state === 'missing') assert(sizeBytes === 0, 'a missing segment has no bytes')
  }

  /** Initializes a new segment with empty indexes. No files are created yet. */
  startEmpty(nowMs: number): void {
    this.indexes.clear()
    this.indexes.aborted.reset()
    this.createdMs = nowMs
  }

  /** Sets the size of a segment whose file has been found, recovered or installed. */
  setDurableSize(bytes: number): void {
    this.sizeBytes = this.acceptedBytes = this.syncedBytes = bytes
  }

  /** The known corrupt or missing ranges, in order. */
  get holes(): readonly Stretch[] {
    return this.verification?.cuts === this.cuts ? this.verification.holes : NONE
  }

  get isEmpty(): boolean {
    return this.sizeBytes === 0
  }

  /** Max timestamp of the first batch, used for time-based rolling, or -1 if there is none. */
  get firstTimestampMs(): number {
    if (this.indexes.firstTimestampMs === undefined) {
      if (this.acceptedBytes < RECORDS_AT) return -1
      const { window } = this.#deps.shared
      window.reset(this.file)
      const at = window.headerAt(0, this.acceptedBytes)
      this.indexes.firstTimestampMs = at < 0 ? -1 : maxTimestampAt(window.buffer, at)
    }
    return this.indexes.firstTimestampMs
  }

  get maxTimestampMs(): number {
    this.load()
    return this.indexes.maxTimestampMs
  }

  /** The time of the last write to the file. Throws StorageError. */
  modifiedMs(): number {
    if (this.#modifiedMs !== undefined) return this.#modifiedMs
    const { disk } = this.#deps
    const { path } = this.file
    const modifiedMs = disk.exists(path) ? disk.modifiedMs(path) : this.createdMs
    if (this.#state !== 'active') this.#modifiedMs = modifiedMs
    return modifiedMs
  }

  /** Saves the indexes of a closing segment, ending the time index with the largest timestamp. */
  saveSealed(): void {
    assert(this.sizeBytes === this.acceptedBytes, 'indexes are saved for what is written')
    this.load()
    this.indexes.save()
  }

  /** Updates the segment after its indexes were rewound and its file was truncated. */
  shorten(position: number, endOffset: number): void {
    const { indexes } = this
    this.acceptedBytes = this.sizeBytes = position
    this.syncedBytes = Math.min(this.syncedBytes, position)
    this.unreadableTo = Math.min(this.unreadableTo, position)
    this.nextOffset = endOffset
    this.cuts++
    if (position === 0) indexes.firstTimestampMs = undefined
    this.check()
  }

  /** Raises the largest timestamp to that of the batches from the last index entry on. */
  recountTimestamp(): void {
    const { indexes } = this
    const { window } = this.#deps.shared
    window.reset(this.file)
    for (let position = this.acceptedBytes - indexes.bytesSinceEntry; ;) {
      const at = window.headerAt(position, this.acceptedBytes)
      if (at < 0 || !this.isPlausible(window.buffer, at, position)) return
      if (maxTimestampAt(window.buffer, at) > indexes.maxTimestampMs) {
        indexes.maxTimestampMs = maxTimestampAt(window.buffer, at)
        indexes.maxTimestampOffset = lastOffsetAt(window.buffer, at)
      }
      position += batchSizeAt(window.buffer, at)
    }
  }

  /** Reads the `.sums` file. Without a valid one, indexes the batch headers, which is slow. */
  load(): void {
    if (this.indexes.isLoaded) return
    const sums = this.indexes.storedSums()
    if (sums?.logBytes === this.acceptedBytes) this.indexes.load(sums)
    else {
      this.hasGaps = sums === undefined ? this.#deps.log.mayHaveGaps : sums.gaps === 1
      Array.from(this.#indexHeaders())
    }
  }

  /**
   * Verifies the offset and time indexes, and rebuilds them from the batch headers if either is
   * corrupt. Returns true if they were intact. Throws StorageError.
   */
  verifyIndexes(): boolean {
    this.load()
    if (this.#areIndexesIntact()) return true
    Array.from(this.#indexHeaders())
    return false
  }

  #areIndexesIntact(): boolean {
    return this.#state === 'gone' || (this.indexes.offsets.verify() && this.indexes.times.verify())
  }

  /** Like `verifyIndexes`, but reads on the thread pool, and includes the transaction index. */
  async checkIndexes(): Promise<boolean> {
    this.load()
    const { offsets, times, aborted } = this.indexes
    if (!(await aborted.verifyAsync()) && this.#state !== 'gone') aborted.verify()
    this.indexes.needsRebuild ||= this.indexes.aborted.isLost
    const isVerified = (await offsets.verifyAsync()) && (await times.verifyAsync())
    if (isVerified || this.#areIndexesIntact()) return true
    const step = Buffer.allocUnsafe(REBUILD_STEP_BYTES)
    for (const position of this.#indexHeaders())
      await this.readAsync(step, 0, step.length, position)
    return false
  }

  /**
   * Rebuilds the offset and time indexes from the batch headers, skipping corrupt ranges. Yields
   * the position of each step before it reads there, and stops if another rebuild finishes first.
   */
  *#indexHeaders(): Generator<number> {
    const { indexes } = this
    const { rebuilds } = indexes
    const rebuilt = new SegmentIndexes(this, this.#deps)
    const found = new Found()
    for (let position = 0, stepEnd = 0, offset = this.baseOffset; position < this.acceptedBytes;) {
      if (position >= stepEnd) {
        yield position
        if (this.#state === 'gone' || this.indexes !== indexes || indexes.rebuilds > rebuilds)
          return
        this.#deps.shared.window.reset(this.file)
        stepEnd = position + REBUILD_STEP_BYTES
      }
      this.walk(position, offset, offset, found, false)
      if (found.outcome === 'batch') {
        const { sizeBytes, lastOffset, maxTimestampMs } = found
        rebuilt.note(found.position, sizeBytes, lastOffset, maxTimestampMs, REBUILD_INTERVAL_BYTES)
        position = found.position + sizeBytes
        offset = lastOffset + 1
        continue
      }
      const next = resync(this, position + 1, offset)
      if (next === undefined) break
      position = next.position
      offset = next.baseOffset
    }
    this.#deps.probe.rebuiltIndexes++
    indexes.needsRebuild ||= this.#state !== 'active'
    indexes.adopt(rebuilt)
  }

  /**
   * Finds the batch that contains `offset`, or the next one. Reads only a few batch headers, unless
   * the index is corrupt.
   */
  find(offset: number, found = new Found()): Found {
    this.load()
    if (this.acceptedBytes < RECORDS_AT) {
      this.walk(this.acceptedBytes, this.baseOffset, offset, found)
      return found
    }
    const start = this.startOf(offset)
    // Start after any corrupt range that precedes the offset, because the batch lengths in that
    // range cannot be trusted.
    const hole = this.holes.findLast(({ toOffset }) => toOffset <= offset)
    if (hole !== undefined && hole.toPosition > start.position) {
      this.walk(hole.toPosition, hole.toOffset, offset, found)
    } else this.walk(start.position, start.offset, offset, found)
    return found
  }

  /**
   * Reads on the thread pool the index pages that `find(offset)` needs, and `sizeBytes` of the log
   * from the position at which it will start. Returns that position. Rejects with StorageError.
   */
  async prefetch(offset: number, sizeBytes = 32_768): Promise<number> {
    const { offsets } = this.indexes
    const key = offset - 1 - this.baseOffset
    if (key >= 0) await offsets.prefetch(key)
    if (this.#state === 'gone') return 0
    const entry = key < 0 ? -1 : offsets.floor(key)
    const position = entry < 0 ? 0 : Math.max(0, offsets.positionAt(entry))
    // A read that passes the end of the file would take a second trip.
    const length = Math.min(sizeBytes, this.acceptedBytes - position)
    if (length > 0) await this.file.readAsync(PREFETCHED, 0, length, position)
    const isIndexed = entry >= 0 && entry < this.indexes.offsets.savedCount && this.state !== 'gone'
    if (isIndexed && this.#confirm(entry) === undefined) await this.checkIndexes()
    return position
  }

  /** Returns the last index entry below `offset` that matches the batch it points to. */
  startOf(offset: number): BatchStart {
    try {
      const start = this.#searchIndex(offset)
      if (start !== undefined) return start
    } catch (error) {
      // The index only saves time, so an open segment stays readable without a descriptor for it.
      if (!isShortage(error) || this.acceptedBytes > WALK_BYTES_MAX) throw error
    }
    this.#deps.shared.window.reset(this.file)
    return { position: 0, offset: this.baseOffset }
  }

  #searchIndex(offset: number): BatchStart | undefined {
    const index = this.indexes.offsets
    let isVerified = false
    let entry = offset <= this.baseOffset ? -1 : index.floor(offset - 1 - this.baseOffset)
    for (let step = 1; entry >= 0; entry -= step, step *= 2) {
      const position = index.positionAt(entry)
      if (position >= this.acceptedBytes && position < this.sizeBytes) continue // not written yet
      const start = this.#confirm(entry)
      if (start !== undefined) return start
      this.#deps.probe.distrustedIndexEntries++
      if (!isVerified && !this.verifyIndexes()) return this.startOf(offset)
      isVerified = true
      this.indexes.needsRebuild = true
    }
    return undefined
  }

  /** Returns the batch of an index entry, or undefined if the two do not match. */
  #confirm(entry: number): BatchStart | undefined {
    const { offsets } = this.indexes
    const position = offsets.positionAt(entry)
    // Entries point to different batches, which also exposes a page of zeros.
    const batch = position < entry * RECORDS_AT ? undefined : this.batchAt(position)
    if (batch?.lastOffset !== this.baseOffset + offsets.offsetAt(entry)) return undefined
    return { position, offset: batch.baseOffset }
  }

  /** Returns the offsets of the batch at `position`, or undefined if its header is implausible. */
  batchAt(position: number): BatchHeader | undefined {
    const { window } = this.#deps.shared
    window.reset(this.file)
    const at = window.headerAt(position, this.acceptedBytes)
    if (at < 0 || !this.isPlausible(window.buffer, at, position)) return undefined
    const baseOffset = baseOffsetAt(window.buffer, at)
    return {
      baseOffset,
      lastOffset: baseOffset + lastOffsetDeltaAt(window.buffer, at),
      leaderEpoch: leaderEpochAt(window.buffer, at),
      sizeBytes: batchSizeAt(window.buffer, at),
    }
  }

  /**
   * Scans headers for `offset`, from a batch boundary whose base offset is at least `startOffset`.
   * The batches that it passes are verified too, or a corrupt offset could hide the wanted one.
   */
  walk(start: number, startOffset: number, offset: number, found: Found, usesIndex = true): void {
    const { window } = this.#deps.shared
    let position = start
    let expected = startOffset
    found.outcome = 'beyond'
    found.position = this.acceptedBytes
    found.endBefore = startOffset
    while (position < this.acceptedBytes) {
      const at = window.headerAt(position, this.acceptedBytes)
      const isNext = at >= 0 && this.continues(window.buffer, at, position, expected)
      // The check of the index may move the window, so the header is read first.
      const base = isNext ? baseOffsetAt(window.buffer, at) : -1
      const last = isNext ? base + lastOffsetDeltaAt(window.buffer, at) : -1
      const size = isNext ? batchSizeAt(window.buffer, at) : 0
      const maxTimestampMs = isNext && last >= offset ? maxTimestampAt(window.buffer, at) : -1
      if (!isNext || (usesIndex && this.contradictsIndex(position, last))) {
        const next = resync(this, position + 1, expected)
        const nextOffset = next?.baseOffset ?? this.nextOffset
        if (offset < nextOffset) {
          found.outcome = 'damaged'
          found.position = position
          return
        }
        if (next === undefined) return
        position = next.position
        expected = next.baseOffset
        continue
      }
      if (last >= offset) {
        found.outcome = 'batch'
        found.position = position
        found.sizeBytes = size
        found.baseOffset = base
        found.lastOffset = last
        found.maxTimestampMs = maxTimestampMs
        return
      }
      expected = last + 1
      found.endBefore = expected
      position += size
    }
  }

  /** Whether the header could belong to a batch of this segment. Does not verify the CRC. */
  isPlausible(source: Uint8Array, at: number, position: number): boolean {
    const size = batchSizeAt(source, at)
    if (size < RECORDS_AT || position + size > this.acceptedBytes) return false
    if (source[at + MAGIC_AT] !== MAGIC) return false
    const delta = lastOffsetDeltaAt(source, at)
    const base = baseOffsetAt(source, at)
    if (base + delta - this.baseOffset > RELATIVE_OFFSET_MAX) return false
    return delta >= 0 && base >= this.baseOffset && base + delta < this.nextOffset
  }

  /** Whether the header is plausible and follows a batch that ends just before `expected`. */
  continues(source: Uint8Array, at: number, position: number, expected: number): boolean {
    if (!this.isPlausible(source, at, position)) return false
    const base = baseOffsetAt(source, at)
    return this.hasGaps ? base >= expected : base === expected
  }

  /** The last batch boundary that the index knows at or before `position` and below `upTo`. */
  boundaryBefore(position: number, upTo: number): number {
    if (position >= this.acceptedBytes && this.nextOffset <= upTo) return this.acceptedBytes
    this.load()
    const index = this.indexes.offsets
    const lastOffset = upTo - 1 - this.baseOffset
    let entry = index.floorOfPosition(position)
    if (entry >= 0 && index.offsetAt(entry) > lastOffset) entry = index.floor(lastOffset)
    return entry < 0 ? 0 : Math.min(position, index.positionAt(entry))
  }

  /**
   * Whether the index gives a different last offset for the batch at `position`. Checked only in
   * segments with compaction gaps, where the previous batch does not determine the offset.
   */
  contradictsIndex(position: number, lastOffset: number): boolean {
    if (!this.hasGaps) return false
    const { offsets } = this.indexes
    const entry = offsets.floorOfPosition(position)
    if (entry < 0 || offsets.positionAt(entry) !== position) return false
    return offsets.offsetAt(entry) !== lastOffset - this.baseOffset && this.verifyIndexes()
  }

  /** See `CleanableSegment.isInPlace`. */
  isInPlace(source: Uint8Array, at: number, position: number, expected: number): boolean {
    if (this.#state === 'gone') return true // A removed segment is not read again.
    this.load() // Loads `hasGaps`.
    const lastOffset = baseOffsetAt(source, at) + lastOffsetDeltaAt(source, at)
    return (
      this.continues(source, at, position, expected) && !this.contradictsIndex(position, lastOffset)
    )
  }

  /** See `CleanableSegment.readAsync`. */
  async readAsync(
    target: Uint8Array,
    targetStart: number,
    length: number,
    position: number,
  ): Promise<number> {
    const room = Math.max(0, Math.min(length, this.acceptedBytes - position))
    if (room === 0 || this.#state === 'gone') return 0
    const isSmallTail = room <= SMALL_BYTES && room === this.acceptedBytes - position
    if (isSmallTail && this.#state === 'active')
      return this.file.read(target, targetStart, room, position)
    return await this.file.readAsync(target, targetStart, room, position)
  }

  /** Reads past the page cache. The read is empty if the file is gone or a block is unreadable. */
  async readFromDevice(target: Uint8Array, position: number): Promise<number> {
    const part = target.subarray(0, Math.max(0, this.acceptedBytes - position))
    if (position + part.length > this.storedBytes) this.file.deferred?.store()
    const { disk, log } = this.#deps
    const count = await disk
      .readFromDevice(this.file.path, part, position)
      .catch((error: unknown) => {
        if (isUnreadable(error) || (error instanceof StorageError && error.code === 'ENOENT'))
          return 0
        throw error
      })
    // During a swap, the path names no file or the new one. Only the descriptor has this segment.
    // Mutation test: read-swapped-path
    if (log.rewrites.swappedOut.includes(this))
      return this.readAsync(part, 0, part.length, position)
    return count
  }
}
