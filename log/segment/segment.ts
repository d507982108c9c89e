/**
 * One log segment: its `.log` file, its indexes, and the lookup of batches by offset. A "gap" is a
 * range of offsets that compaction has removed. A "hole" is a range that is corrupt or lost.
 *
 * Invariants: `writtenBytes` is at a batch boundary. The indexes cover exactly those bytes, plus
 * the buffered batches of the active segment. A batch header is used only if it follows the
 * previous batch, and no part of a batch is served before its CRC has been verified.
 */

import { assert } from '../../base/assert.ts'
import {
  baseOffsetAt,
  batchSizeAt,
  lastOffsetDeltaAt,
  MAGIC,
  MAGIC_AT,
  maxTimestampAt,
  RECORDS_AT,
} from '../../wire/batch/batch-layout.ts'
import type { LogFile } from '../files/shared-resources.ts'
import type { AbortedEntry } from '../producers/transaction-index.ts'
import type { CorruptRange, Stretch, Verification } from './corrupt-ranges.ts'
import type { IndexedSegment, SegmentDeps } from './indexed-segment.ts'
import { OffsetIndex } from './offset-index.ts'
import { resync } from './resync.ts'
import { loadIndexes, readSums, saveIndexes } from './segment-indexes.ts'
import { TimeIndex } from './time-index.ts'

export const LOG_SUFFIX = '.log'
export const RELATIVE_OFFSET_MAX = 2_147_483_647

export function segmentName(baseOffset: number): string {
  return String(baseOffset).padStart(20, '0')
}

/** A file tail up to this size is read synchronously, which is cheaper than the thread pool. */
const SMALL_BYTES = 16_384

/** The result of an offset lookup. The object is reused. */
export class Found {
  /**
   * 'beyond': all batches of the segment end below the offset. 'damaged': the offset is in a
   * corrupt range.
   */
  outcome: 'batch' | 'beyond' | 'damaged' = 'beyond'
  position = 0
  sizeBytes = 0
  baseOffset = -1
  lastOffset = -1
  maxTimestampMs = -1
  /** The offset after this segment's last batch that ends below the requested offset. */
  endBefore = -1
}

const NONE: readonly never[] = []

export class Segment implements IndexedSegment {
  readonly baseOffset: number
  /** The path of the segment's files, without a suffix. */
  readonly stem: string
  readonly file: LogFile
  /** Bytes written to the page cache. */
  writtenBytes = 0
  /** `writtenBytes` plus the batches that are buffered but not yet written to the file. */
  sizeBytes = 0
  syncedBytes = 0
  /** Some of the synced bytes are durable only in the journal. */
  isJournaled = false
  /**
   * The first offset after the segment, including batches that are buffered but not yet written to
   * the file.
   */
  nextOffset: number
  maxTimestampMs = -1
  /** Last offset of the first batch that has `maxTimestampMs`. */
  maxTimestampOffset = -1
  bytesSinceIndexEntry = 0
  createdMs: number
  /** Offsets may be missing between batches, because this replica or the leader compacted them. */
  hasGaps = false
  /**
   * True if the `.sums` file records `hasGaps`, so that recovery does not mistake a compaction gap
   * for a torn write.
   */
  areGapsSaved = false
  areGapsDurable = false
  /** The segment is closed and accepts no more appends. */
  isSealed = false
  /** The segment was removed from the log, so readers must repeat their lookup. */
  isGone = false
  /** The index files and the `.sums` file of this closed segment have been fsynced. */
  areIndexesDurable = false
  /** Number of times the segment has been truncated. */
  cuts = 0
  /** Monotonic time at which the whole segment was last read without an error. */
  scrubbedMs = Number.NEGATIVE_INFINITY
  index: OffsetIndex | undefined = undefined
  timeIndex: TimeIndex | undefined = undefined
  /** The aborted transaction index. Undefined if it is not loaded, or corrupt and not rebuilt. */
  aborted: AbortedEntry[] | undefined = undefined
  /** An index is invalid or missing, and maintenance will rebuild it. */
  needsRebuild = false
  /** The file is lost, and this object is only a placeholder for its offsets. */
  isMissing = false
  /** The result of the last verification, if it found corrupt or missing ranges. */
  verification: Verification | undefined = undefined
  /** A reader has found corruption that the last verification does not cover. */
  needsVerification = false
  /** The transaction index may be incomplete, because it was rebuilt across a corrupt range. */
  mayLackAborts = false
  /** The offset ranges of transactions whose commit or abort marker may be in a corrupt range. */
  undecided: readonly CorruptRange[] = NONE
  /** The length and CRC of the part of each index that has been written to its file. */
  readonly saved = {
    index: 0,
    indexCrc: 0,
    time: 0,
    timeCrc: 0,
    aborted: 0,
    abortedCrc: 0,
    /** Segment bytes that the `.sums` file covers, or -1 if there is no such file. */
    logBytes: -1,
  }
  #firstTimestampMs: number | undefined = undefined
  #modifiedMs: number | undefined = undefined
  #areTimestampsKnown = false
  readonly #deps: SegmentDeps

  constructor(directory: string, baseOffset: number, deps: SegmentDeps, file?: LogFile) {
    assert(Number.isSafeInteger(baseOffset) && baseOffset >= 0, 'an offset is a safe integer')
    this.baseOffset = baseOffset
    this.nextOffset = baseOffset
    this.stem = `${directory}/${segmentName(baseOffset)}`
    this.createdMs = -1
    this.#deps = deps
    this.file = file ?? deps.shared.files.file(this.stem + LOG_SUFFIX, 'write')
  }

  /** Initializes a new segment with empty indexes. No files are created yet. */
  startEmpty(nowMs: number): void {
    this.index = new OffsetIndex()
    this.timeIndex = new TimeIndex()
    this.aborted = []
    this.createdMs = nowMs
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
    if (this.#firstTimestampMs === undefined) {
      if (this.writtenBytes < RECORDS_AT) return -1
      const { window } = this.#deps.shared
      window.reset(this.file.use())
      const at = window.headerAt(0, this.writtenBytes)
      this.#firstTimestampMs = at < 0 ? -1 : maxTimestampAt(window.buffer, at)
    }
    return this.#firstTimestampMs
  }

  /** The timestamp for retention: the largest record timestamp, or else the file's mtime. */
  largestTimestampMs(): number {
    this.knowTimestamps()
    if (this.maxTimestampMs >= 0) return this.maxTimestampMs
    if (this.#modifiedMs === undefined || !this.isSealed) {
      const { disk } = this.#deps
      this.#modifiedMs = disk.exists(this.file.path)
        ? disk.modifiedMs(this.file.path)
        : this.createdMs
    }
    return this.#modifiedMs
  }

  /** Loads a closed segment's largest timestamp, from its `.sums` file if possible. */
  knowTimestamps(): void {
    if (this.isIndexLoaded() || this.#areTimestampsKnown) return
    const sums = readSums(this, this.#deps.disk)
    if (sums === undefined || sums.logBytes !== this.writtenBytes) {
      this.load()
      return
    }
    this.maxTimestampMs = sums.maxTimestampMs
    this.maxTimestampOffset = sums.maxTimestampOffset
    this.#areTimestampsKnown = true
  }

  /** Indexes a batch that was appended at `position`. The caller updates the sizes. */
  note(
    position: number,
    batchBytes: number,
    lastOffset: number,
    maxTimestampMs: number,
    indexIntervalBytes: number,
  ): void {
    assert(lastOffset - this.baseOffset <= RELATIVE_OFFSET_MAX, 'offsets fit the index')
    if (position === 0) this.#firstTimestampMs = maxTimestampMs
    if (maxTimestampMs > this.maxTimestampMs) {
      this.maxTimestampMs = maxTimestampMs
      this.maxTimestampOffset = lastOffset
    }
    if (this.bytesSinceIndexEntry > indexIntervalBytes) {
      this.index!.append(lastOffset - this.baseOffset, position)
      this.#noteTime()
      this.bytesSinceIndexEntry = 0
    }
    this.bytesSinceIndexEntry += batchBytes
    this.nextOffset = lastOffset + 1
  }

  #noteTime(): void {
    if (this.maxTimestampMs < 0) return
    this.timeIndex!.appendIfLater(this.maxTimestampMs, this.maxTimestampOffset - this.baseOffset)
  }

  /** Saves the indexes of a closing segment, ending the time index with the largest timestamp. */
  saveSealed(): void {
    this.load()
    this.#noteTime()
    this.saveIndexes()
  }

  /** `suffix` is `.cleaned` for a replacement segment that is still being written. */
  saveIndexes(suffix = ''): void {
    assert(this.sizeBytes === this.writtenBytes, 'indexes are saved for what is written')
    saveIndexes(this, this.#deps.disk, suffix)
  }

  /** Ends the time index with the largest timestamp, for a segment that is no longer written. */
  noteTimeAtClose(): void {
    this.#noteTime()
  }

  /** Recomputes the largest timestamp after a truncation, from the indexes and the last batches. */
  recountFromIndex(): void {
    const time = this.timeIndex!
    const index = this.index!
    const isTimed = time.count > 0
    this.maxTimestampMs = isTimed ? time.timestampAt(time.count - 1) : -1
    this.maxTimestampOffset = isTimed ? this.baseOffset + time.offsetAt(time.count - 1) : -1
    const last = index.count === 0 ? 0 : index.positionAt(index.count - 1)
    this.countSinceLastEntry()
    if (this.writtenBytes === 0) this.#firstTimestampMs = undefined
    const { window } = this.#deps.shared
    window.reset(this.file.use())
    // Scan the batches from the last index entry on.
    for (let position = last; position < this.writtenBytes; ) {
      const at = window.headerAt(position, this.writtenBytes)
      if (at < 0 || !this.isPlausible(window.buffer, at, position)) return
      const maxTimestampMs = maxTimestampAt(window.buffer, at)
      if (maxTimestampMs > this.maxTimestampMs) {
        this.maxTimestampMs = maxTimestampMs
        this.maxTimestampOffset =
          baseOffsetAt(window.buffer, at) + lastOffsetDeltaAt(window.buffer, at)
      }
      position += batchSizeAt(window.buffer, at)
    }
  }

  isIndexLoaded(): boolean {
    return this.index !== undefined
  }

  /** Restores `bytesSinceIndexEntry` after the index was loaded from its file. */
  countSinceLastEntry(): void {
    const index = this.index!
    const last = index.count === 0 ? 0 : index.positionAt(index.count - 1)
    this.bytesSinceIndexEntry = this.writtenBytes - last
  }

  indexBytes(): number {
    return (this.index?.memoryBytes ?? 0) + (this.timeIndex?.memoryBytes ?? 0)
  }

  unloadIndexes(): void {
    if (!this.isSealed || this.needsRebuild || this.isMissing) return
    this.index = undefined
    this.timeIndex = undefined
  }

  /** Loads the indexes. Any that fail their checksum are rebuilt from the batch headers. */
  load(): void {
    if (this.isIndexLoaded()) return
    loadIndexes(this, this.#deps)
    if (this.isSealed) this.#deps.shared.indexes.admit(this)
    assert(this.index !== undefined && this.timeIndex !== undefined, 'indexes are loaded')
  }

  /**
   * Finds the batch that contains `offset`, or the next one. Reads only a few batch headers, unless
   * the index is corrupt.
   */
  find(offset: number, found: Found): void {
    this.load()
    const { window } = this.#deps.shared
    found.outcome = 'beyond'
    found.endBefore = this.baseOffset
    if (this.writtenBytes < RECORDS_AT) return
    window.reset(this.file.use())
    const start = this.#startOf(offset)
    // Start after any corrupt range that precedes the offset, because the batch lengths in that
    // range cannot be trusted.
    const hole = this.holes.findLast(({ toOffset }) => toOffset <= offset)
    if (hole !== undefined && hole.toPosition > start.position) {
      this.walk(hole.toPosition, hole.toOffset, offset, found)
    } else this.walk(start.position, start.offset, offset, found)
  }

  /** Returns the last index entry below `offset` that matches the batch it points to. */
  #startOf(offset: number): { position: number; offset: number } {
    const index = this.index!
    const { window } = this.#deps.shared
    let entry = index.floor(Math.min(offset - 1 - this.baseOffset, RELATIVE_OFFSET_MAX))
    for (let step = 1; entry >= 0; entry -= step, step *= 2) {
      const position = index.positionAt(entry)
      if (position >= this.writtenBytes) continue // gathered, not written yet
      const at = window.headerAt(position, this.writtenBytes)
      if (at >= 0 && this.isPlausible(window.buffer, at, position)) {
        const base = baseOffsetAt(window.buffer, at)
        const last = base + lastOffsetDeltaAt(window.buffer, at)
        if (last - this.baseOffset === index.offsetAt(entry)) return { position, offset: base }
      }
      this.#deps.probe.distrustedIndexEntries++
      this.needsRebuild = true
    }
    return { position: 0, offset: this.baseOffset }
  }

  /** Returns the offsets of the batch at `position`, or undefined if its header is implausible. */
  batchAt(position: number): { baseOffset: number; lastOffset: number } | undefined {
    const { window } = this.#deps.shared
    window.reset(this.file.use())
    const at = window.headerAt(position, this.writtenBytes)
    if (at < 0 || !this.isPlausible(window.buffer, at, position)) return undefined
    const baseOffset = baseOffsetAt(window.buffer, at)
    return { baseOffset, lastOffset: baseOffset + lastOffsetDeltaAt(window.buffer, at) }
  }

  /**
   * Scans headers for `offset`, from a batch boundary whose base offset is at least `startOffset`.
   */
  walk(start: number, startOffset: number, offset: number, found: Found): void {
    const { window } = this.#deps.shared
    let position = start
    let expected = startOffset
    found.outcome = 'beyond'
    found.endBefore = startOffset
    while (position < this.writtenBytes) {
      const at = window.headerAt(position, this.writtenBytes)
      if (at < 0 || !this.continues(window.buffer, at, position, expected)) {
        const next = resync(this, this.file.use(), position + 1, expected)
        const nextOffset = next?.baseOffset ?? this.nextOffset
        if (offset < nextOffset) {
          found.outcome = 'damaged'
          found.position = position
          return
        }
        if (next === undefined) return
        window.reset(this.file.use())
        position = next.position
        expected = next.baseOffset
        continue
      }
      const base = baseOffsetAt(window.buffer, at)
      const last = base + lastOffsetDeltaAt(window.buffer, at)
      const size = batchSizeAt(window.buffer, at)
      if (last >= offset) {
        found.outcome = 'batch'
        found.position = position
        found.sizeBytes = size
        found.baseOffset = base
        found.lastOffset = last
        found.maxTimestampMs = maxTimestampAt(window.buffer, at)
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
    if (size < RECORDS_AT || position + size > this.writtenBytes) return false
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
    if (position >= this.writtenBytes && this.nextOffset <= upTo) return this.writtenBytes
    this.load()
    const index = this.index!
    const entry = Math.min(
      index.floorOfPosition(position),
      index.floor(Math.min(upTo - 1 - this.baseOffset, RELATIVE_OFFSET_MAX)),
    )
    return entry < 0 ? 0 : index.positionAt(entry)
  }

  /** False if the index has an entry for `position` and the batch does not end at its offset. */
  agreesWithIndex(position: number, lastOffset: number): boolean {
    return this.needsRebuild || !this.contradictsIndex(position, lastOffset)
  }

  /**
   * Whether the index gives a different last offset for the batch at `position`. Checked only in
   * segments with compaction gaps, where the previous batch does not determine the offset.
   */
  contradictsIndex(position: number, lastOffset: number): boolean {
    if (!this.hasGaps || this.index === undefined) return false
    const entry = this.index.floorOfPosition(position)
    if (entry < 0 || this.index.positionAt(entry) !== position) return false
    return this.index.offsetAt(entry) !== lastOffset - this.baseOffset
  }

  /** See `CleanableSegment.isInPlace`. */
  isInPlace(source: Uint8Array, at: number, position: number, expected: number): boolean {
    if (this.isGone) return true // A removed segment is not read again.
    this.load() // Loads `hasGaps`.
    const lastOffset = baseOffsetAt(source, at) + lastOffsetDeltaAt(source, at)
    return (
      this.continues(source, at, position, expected) && this.agreesWithIndex(position, lastOffset)
    )
  }

  /** See `CleanableSegment.readAsync`. */
  async readAsync(
    target: Uint8Array,
    targetStart: number,
    length: number,
    position: number,
  ): Promise<number> {
    const room = Math.max(0, Math.min(length, this.writtenBytes - position))
    if (room === 0 || this.isGone) return 0
    if (room <= SMALL_BYTES && room === this.writtenBytes - position) {
      return this.file.use().read(target, targetStart, room, position)
    }
    const file = this.file.pin()
    try {
      return await file.readAsync(target, targetStart, room, position)
    } finally {
      this.file.unpin()
    }
  }
}
