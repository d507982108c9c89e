/**
 * A segment's index files (`.index`, `.timeindex`, `.txnindex`). They are appended incrementally
 * and searched in place. Kafka's index files have no checksum, yet a corrupt time or transaction
 * index causes wrong results. An additional `.sums` file therefore stores the length and CRC-32C of
 * each index, and has a CRC of its own.
 *
 * Invariant: an index that fails its checksum is rebuilt from the records. The checksums are
 * verified by the scrubber, before a truncation or a repair, and when an entry contradicts a batch.
 */

import { assert } from '../../../base/assert.ts'
import { crc32c } from '../../../base/crc32c.ts'
import type { Disk } from '../../../base/disk.ts'
import {
  readInt32,
  readInt64,
  readUint32,
  safeTimestamp,
  writeInt32,
  writeInt64,
} from '../../../base/wire/batch/batch-layout.ts'
import type { LogShared } from '../files/shared-resources.ts'
import { readOrGarbage, writeAround } from '../files/unreadable.ts'
import { ABORTED_INDEX, AbortedIndex } from './aborted-index.ts'
import type { IndexFile, IndexOwner } from './index-file.ts'
import { OFFSET_INDEX, OffsetIndex } from './offset-index.ts'
import { TIME_ENTRY_OFFSET, TIME_INDEX, TimeIndex } from './time-index.ts'

export const RELATIVE_OFFSET_MAX = 2_147_483_647
export const SUMS_SUFFIX = '.sums'
export const INDEX_SUFFIXES = [
  OFFSET_INDEX.suffix,
  TIME_INDEX.suffix,
  ABORTED_INDEX.suffix,
  SUMS_SUFFIX,
]
/** A `.sums` file that covers no bytes and records only that the segment may have gaps. */
const SUMS_OF_NOTHING: Sums = {
  logBytes: 0,
  nextOffset: 0,
  maxTimestampMs: -1,
  maxTimestampOffset: -1,
  gaps: 1,
  indexBytes: 0,
  indexCrc: 0,
  timeIndexBytes: 0,
  timeIndexCrc: 0,
  abortedBytes: 0,
  abortedCrc: 0,
}
/** The segment that the indexes describe. Its members are documented in `Segment`. */
interface Indexed {
  readonly baseOffset: number
  readonly stem: string
  readonly acceptedBytes: number
  readonly nextOffset: number
  hasGaps: boolean
}

interface IndexDeps {
  readonly disk: Disk
  readonly shared: LogShared
}

export class SegmentIndexes implements IndexOwner {
  /** The lengths of the indexes and the largest timestamp are known. */
  isLoaded = false
  /** Follows each file name. It is `.cleaned` for a replacement that is still being written. */
  suffix = ''
  /** Max timestamp of the first batch, or undefined if it has not been read. */
  firstTimestampMs: number | undefined = undefined
  maxTimestampMs = -1
  /** Last offset of the first batch that has `maxTimestampMs`. */
  maxTimestampOffset = -1
  bytesSinceEntry = 0
  /**
   * How far the `.sums` file records that the segment has gaps. Recovery needs that record, or it
   * would mistake a compaction gap for a torn write.
   */
  gapsRecord: 'absent' | 'written' | 'durable' = 'absent'
  /** The files of a closed segment's indexes have been fsynced. */
  isDurable = false
  /** An index is invalid or missing, and maintenance will rebuild it. */
  needsRebuild = false
  /** The reason for `needsRebuild` is not corruption, but a sparse index of a segment with gaps. */
  isSparse = false
  /** The transaction index may be incomplete, because it was rebuilt across a corrupt range. */
  mayLackAborts = false
  /** The number of calls of `adopt`. */
  rebuilds = 0
  /** Segment bytes that the `.sums` file covers, or -1 if that is not known. */
  #savedBytes = -1
  /** Each index is created on first use, from the fields after it. See `shrink`. */
  #offsets: OffsetIndex | undefined = undefined
  #indexBytes = 0
  #indexCrc = 0
  #times: TimeIndex | undefined = undefined
  #timeIndexBytes = 0
  #timeIndexCrc = 0
  #aborted: AbortedIndex | undefined = undefined
  #hasNoAborts = false
  readonly #segment: Indexed
  readonly #deps: IndexDeps

  constructor(segment: Indexed, deps: IndexDeps) {
    this.#segment = segment
    this.#deps = deps
  }

  get disk(): Disk {
    return this.#deps.disk
  }

  get shared(): LogShared {
    return this.#deps.shared
  }

  pathOf(suffix: string): string {
    return this.#segment.stem + suffix + this.suffix
  }

  get offsets(): OffsetIndex {
    if (this.#offsets !== undefined) return this.#offsets
    this.#offsets = new OffsetIndex(this, OFFSET_INDEX)
    this.#offsets.reset(this.#indexBytes, this.#indexCrc >>> 0)
    return this.#offsets
  }

  get times(): TimeIndex {
    if (this.#times !== undefined) return this.#times
    this.#times = new TimeIndex(this, TIME_INDEX)
    this.#times.reset(this.#timeIndexBytes, this.#timeIndexCrc >>> 0, this.maxTimestampMs)
    return this.#times
  }

  get aborted(): AbortedIndex {
    if (this.#aborted !== undefined) return this.#aborted
    this.#aborted = new AbortedIndex(this, ABORTED_INDEX)
    if (this.#hasNoAborts) this.#aborted.reset()
    return this.#aborted
  }

  get mayHaveAborts(): boolean {
    const aborted = this.#aborted
    return aborted === undefined ? !this.#hasNoAborts : aborted.count > 0 || aborted.isLost
  }

  /**
   * Reduces the saved indexes of a closed segment to their lengths and checksums, because a node
   * may have 100,000 segments. V8 stores signed 32-bit integers without an allocation.
   */
  shrink(): void {
    if (this.#offsets?.isIdle) {
      this.#indexBytes = this.#offsets.savedBytes | 0
      this.#indexCrc = this.#offsets.savedCrc | 0
      this.#offsets = undefined
    }
    if (this.#times?.isIdle && this.#times.keyMax === this.maxTimestampMs) {
      this.#timeIndexBytes = this.#times.savedBytes | 0
      this.#timeIndexCrc = this.#times.savedCrc | 0
      this.#times = undefined
    }
    this.#hasNoAborts = !this.mayHaveAborts
    if (this.#hasNoAborts) this.#aborted = undefined
  }

  get files(): readonly IndexFile[] {
    return [this.offsets, this.times, this.aborted]
  }

  /** Whether the indexes were saved or loaded at the segment's present size. */
  get coverFile(): boolean {
    return this.#savedBytes === this.#segment.acceptedBytes
  }

  /** Empties the offset and time indexes. */
  clear(): void {
    this.offsets.reset()
    this.times.reset()
    this.isLoaded = true
    this.maxTimestampMs = this.maxTimestampOffset = -1
    this.bytesSinceEntry = 0
    this.#savedBytes = -1
  }

  /** Takes the offset and time indexes that have been rebuilt for the same segment. */
  adopt(rebuilt: SegmentIndexes): void {
    this.rebuilds++
    this.offsets.unpin()
    this.times.unpin()
    this.#offsets = rebuilt.offsets
    this.#times = rebuilt.times
    this.bytesSinceEntry = rebuilt.bytesSinceEntry
    this.#savedBytes = -1
    // A known largest timestamp may belong to a batch that is not written yet.
    if (this.isLoaded) return
    this.isLoaded = true
    this.maxTimestampMs = rebuilt.maxTimestampMs
    this.maxTimestampOffset = rebuilt.maxTimestampOffset
  }

  /** Records that the `.sums` file is gone or invalid. */
  forgetSums(): void {
    this.#savedBytes = -1
    this.isDurable = false
    this.gapsRecord = 'absent'
  }

  /**
   * Indexes the batch at `position`. In a segment with gaps, every batch gets an entry, because
   * nothing else can verify its base offset.
   */
  note(
    position: number,
    batchBytes: number,
    lastOffset: number,
    maxTimestampMs: number,
    intervalBytes: number,
  ): void {
    const relativeOffset = lastOffset - this.#segment.baseOffset
    assert(relativeOffset <= RELATIVE_OFFSET_MAX, 'offsets fit the index')
    if (position === 0) this.firstTimestampMs = maxTimestampMs
    if (maxTimestampMs > this.maxTimestampMs) {
      this.maxTimestampMs = maxTimestampMs
      this.maxTimestampOffset = lastOffset
    }
    if (this.bytesSinceEntry > intervalBytes || this.#segment.hasGaps) {
      this.offsets.append(relativeOffset, position)
      this.#noteTime()
      this.bytesSinceEntry = 0
    }
    this.bytesSinceEntry += batchBytes
  }

  /** Adds the largest timestamp to the time index, which a saved one must end with. */
  #noteTime(): void {
    const relativeOffset = this.maxTimestampOffset - this.#segment.baseOffset
    this.times.appendIfLater(this.maxTimestampMs, relativeOffset)
  }

  /**
   * Keeps the entries of the batches before `position`, and the aborted transactions below
   * `abortedTo`. The time index is kept up to `lastOffset`, and gives the largest timestamp. The
   * caller has verified the offset and time indexes. After a StorageError, it can be repeated.
   */
  rewind(position: number, lastOffset: number, abortedTo: number): void {
    const { baseOffset } = this.#segment
    const { offsets, times, aborted } = this
    this.forgetSums()
    offsets.truncate(offsets.floorOfPosition(position - 1) + 1)
    times.truncate(times.floor(lastOffset - baseOffset, TIME_ENTRY_OFFSET) + 1)
    if (abortedTo <= baseOffset) aborted.reset()
    else if (aborted.verify()) aborted.truncate(aborted.firstFrom(abortedTo))
    const last = times.count - 1
    this.maxTimestampMs = last < 0 ? -1 : times.timestampAt(last)
    this.maxTimestampOffset = last < 0 ? -1 : baseOffset + times.offsetAt(last)
    this.bytesSinceEntry = position - (offsets.count && offsets.positionAt(offsets.count - 1))
  }

  /** Drops the entries of the batches from `offset` on, which were never written. */
  dropUnwritten(offset: number): void {
    const relativeOffset = offset - 1 - this.#segment.baseOffset
    this.offsets.dropUnsavedAbove(relativeOffset)
    this.times.dropUnsavedAbove(relativeOffset, TIME_ENTRY_OFFSET)
    this.aborted.dropUnsavedAbove(offset - 1)
  }

  /** Moves the unsaved entries to their files, and leaves `.sums` as it is. Throws StorageError. */
  saveEntries(): void {
    this.#savedBytes = -1
    // Kafka's tools need both files next to a segment, even if they are empty.
    this.offsets.save()
    this.times.save()
    if (this.aborted.unsavedCount > 0) this.aborted.save()
  }

  /** Appends the unsaved entries and writes `.sums`, without an fsync. Throws StorageError. */
  save(): void {
    assert(this.isLoaded, 'only loaded indexes are saved')
    this.#noteTime()
    if (this.coverFile && this.files.every(({ unsavedCount }) => unsavedCount === 0)) return
    this.saveEntries()
    this.#writeSums(this.currentSums())
    this.#savedBytes = this.#segment.acceptedBytes
  }

  /** Sets the gaps flag in the `.sums` file, keeping its other fields. Does not fsync. */
  saveGaps(): void {
    if (this.gapsRecord !== 'absent') return
    const sums = this.usableSums()
    if (sums === undefined) this.invalidateSums()
    else this.#writeSums({ ...sums, gaps: 1 })
  }

  /**
   * Makes the `.sums` file cover no index and allow gaps. An empty file, which a full disk leaves
   * behind, already does both, and writing to it would need space.
   */
  invalidateSums(): void {
    if (this.#readSums()?.length !== 0) this.#writeSums(SUMS_OF_NOTHING)
    else if (this.gapsRecord === 'absent') this.gapsRecord = 'written'
  }

  #writeSums(sums: Sums): void {
    writeAround(this.disk, this.pathOf(SUMS_SUFFIX), encodeSums(sums), 0)
    if (sums.gaps === 0) this.gapsRecord = 'absent'
    else if (this.gapsRecord === 'absent') this.gapsRecord = 'written'
  }

  /** The contents of the `.sums` file for the saved entries. */
  currentSums(): Sums {
    const { acceptedBytes, nextOffset, hasGaps } = this.#segment
    const { offsets, times, aborted } = this
    return {
      logBytes: acceptedBytes,
      nextOffset,
      maxTimestampMs: this.maxTimestampMs,
      maxTimestampOffset: this.maxTimestampOffset,
      gaps: hasGaps ? 1 : 0,
      indexBytes: offsets.savedBytes,
      indexCrc: offsets.savedCrc,
      timeIndexBytes: times.savedBytes,
      timeIndexCrc: times.savedCrc,
      // If the transaction index may be incomplete, store a wrong length on purpose, so that it
      // fails verification at the next startup.
      abortedBytes: aborted.savedBytes + (this.mayLackAborts || aborted.isLost ? 1 : 0),
      abortedCrc: aborted.savedCrc,
    }
  }

  #readSums(): Buffer | undefined {
    return readOrGarbage(this.disk, this.pathOf(SUMS_SUFFIX))
  }

  /** Whether the `.sums` file allows offset gaps, so that recovery must not truncate at one. */
  allowsGaps(): boolean {
    const bytes = this.#readSums()
    return bytes !== undefined && decodeSums(bytes)?.gaps !== 0
  }

  /** The contents of the `.sums` file, even if the segment has since become shorter. */
  storedSums(): Sums | undefined {
    const bytes = this.#readSums()
    return bytes && decodeSums(bytes)
  }

  /** The contents of the `.sums` file, if the segment has all the bytes that it covers. */
  usableSums(): Sums | undefined {
    const sums = this.storedSums()
    return sums !== undefined && sums.logBytes <= this.#segment.acceptedBytes ? sums : undefined
  }

  /**
   * Adopts the parts of the index files that `sums` covers, which may be only the start of the
   * segment. Reads none of them.
   */
  load(sums: Sums): void {
    this.offsets.reset(sums.indexBytes, sums.indexCrc)
    this.times.reset(sums.timeIndexBytes, sums.timeIndexCrc, sums.maxTimestampMs)
    this.aborted.reset(sums.abortedBytes, sums.abortedCrc, sums.nextOffset - 1)
    this.isLoaded = true
    this.#savedBytes = sums.logBytes
    this.maxTimestampMs = safeTimestamp(sums.maxTimestampMs)
    this.maxTimestampOffset = sums.maxTimestampOffset
    this.#segment.hasGaps = sums.gaps === 1
    // This is an upper bound, so the next entry may come early.
    this.bytesSinceEntry = sums.logBytes
  }
}

const MARK = 0x6f647261
const VERSION = 1
const FIELDS_AT = 12
const FIELD_NAMES = [
  'logBytes',
  'nextOffset',
  'maxTimestampMs',
  'maxTimestampOffset',
  'gaps',
  'indexBytes',
  'indexCrc',
  'timeIndexBytes',
  'timeIndexCrc',
  'abortedBytes',
  'abortedCrc',
] as const
const SUMS_BYTES = FIELDS_AT + FIELD_NAMES.length * 8

/**
 * The `.sums` file. It covers the first `logBytes` of the segment, which end before `nextOffset`.
 * `gaps` is 1 if offsets may be missing.
 */
export type Sums = Record<(typeof FIELD_NAMES)[number], number>

function encodeSums(sums: Sums): Buffer {
  const bytes = Buffer.alloc(SUMS_BYTES)
  writeInt32(bytes, 0, MARK)
  writeInt32(bytes, 4, VERSION)
  FIELD_NAMES.forEach((name, i) => {
    writeInt64(bytes, FIELDS_AT + i * 8, sums[name])
  })
  writeInt32(bytes, 8, crc32c(bytes.subarray(FIELDS_AT)))
  return bytes
}

/** Returns undefined if the bytes are malformed or fail their CRC. */
function decodeSums(bytes: Buffer): Sums | undefined {
  if (bytes.length !== SUMS_BYTES || readInt32(bytes, 0) !== MARK) return undefined
  if (readInt32(bytes, 4) !== VERSION) return undefined
  if (readUint32(bytes, 8) !== crc32c(bytes.subarray(FIELDS_AT))) return undefined
  const sums = { ...SUMS_OF_NOTHING }
  for (const [i, name] of FIELD_NAMES.entries()) sums[name] = readInt64(bytes, FIELDS_AT + i * 8)
  return sums
}
