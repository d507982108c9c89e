/**
 * A segment's index files (`.index`, `.timeindex`, `.txnindex`). They are appended incrementally
 * and loaded on first use. Kafka's index files have no checksum, yet a corrupt time or transaction
 * index causes wrong results. An additional `.sums` file therefore stores the length and CRC-32C of
 * each index, and has a CRC of its own.
 *
 * Invariant: an index that fails its checksum is rebuilt from the records.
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
import { readAround, readOrGarbage, writeAround } from '../files/unreadable.ts'
import {
  ABORTED_ENTRY_BYTES,
  type AbortedEntry,
  decodeAborted,
  encodeAborted,
} from '../producers/transaction-index.ts'
import { OFFSET_ENTRY_BYTES, OffsetIndex } from './offset-index.ts'
import { TIME_ENTRY_BYTES, TimeIndex } from './time-index.ts'

export const RELATIVE_OFFSET_MAX = 2_147_483_647
const INDEX_SUFFIX = '.index'
const TIME_INDEX_SUFFIX = '.timeindex'
const ABORTED_SUFFIX = '.txnindex'
export const SUMS_SUFFIX = '.sums'
export const INDEX_SUFFIXES = [INDEX_SUFFIX, TIME_INDEX_SUFFIX, ABORTED_SUFFIX, SUMS_SUFFIX]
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
  readonly writtenBytes: number
  readonly nextOffset: number
  hasGaps: boolean
}

/** The part of an index that has been written to its file. */
interface Saved {
  readonly count: number
  readonly crc: number
}

const UNSAVED: Saved = { count: 0, crc: 0 }

export class SegmentIndexes {
  /** The offset and time indexes are loaded and unloaded together. */
  offsets: OffsetIndex | undefined = undefined
  times: TimeIndex | undefined = undefined
  /** The aborted transaction index. Undefined if it is not loaded, or corrupt and not rebuilt. */
  aborted: AbortedEntry[] | undefined = undefined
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
  /** The transaction index may be incomplete, because it was rebuilt across a corrupt range. */
  mayLackAborts = false
  #savedOffsets = UNSAVED
  #savedTimes = UNSAVED
  #savedAborted = UNSAVED
  /** Segment bytes that the `.sums` file covers, or -1 if that is not known. */
  #savedBytes = -1
  readonly #segment: Indexed
  readonly #disk: Disk

  constructor(segment: Indexed, disk: Disk) {
    this.#segment = segment
    this.#disk = disk
  }

  get isLoaded(): boolean {
    return this.offsets !== undefined
  }

  /** Whether the indexes in memory were saved or loaded at the segment's present size. */
  get coverFile(): boolean {
    return this.#savedBytes === this.#segment.writtenBytes
  }

  get unsavedEntries(): number {
    return this.offsets!.count - this.#savedOffsets.count
  }

  get memoryBytes(): number {
    return (this.offsets?.memoryBytes ?? 0) + (this.times?.memoryBytes ?? 0)
  }

  /** Empties the offset and time indexes. */
  clear(): void {
    this.offsets = new OffsetIndex()
    this.times = new TimeIndex()
    this.maxTimestampMs = this.maxTimestampOffset = -1
    this.bytesSinceEntry = 0
    this.#savedOffsets = this.#savedTimes = UNSAVED
    this.#savedBytes = -1
  }

  /** Marks all indexes as unsaved, because their files are gone or invalid. */
  forgetSaved(): void {
    this.#savedOffsets = this.#savedTimes = this.#savedAborted = UNSAVED
    this.#savedBytes = -1
    this.isDurable = false
    this.gapsRecord = 'absent'
  }

  /** Indexes the batch at `position`. */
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
    if (this.bytesSinceEntry > intervalBytes) {
      this.offsets!.append(relativeOffset, position)
      this.noteTime()
      this.bytesSinceEntry = 0
    }
    this.bytesSinceEntry += batchBytes
  }

  /** Adds the largest timestamp to the time index, which a closed segment's must end with. */
  noteTime(): void {
    const relativeOffset = this.maxTimestampOffset - this.#segment.baseOffset
    this.times!.appendIfLater(this.maxTimestampMs, relativeOffset)
  }

  /**
   * Keeps `count` entries of the offset index, and the time index up to `lastOffset`. The largest
   * timestamp becomes that of the time index.
   */
  rewind(count: number, lastOffset: number): void {
    const { baseOffset } = this.#segment
    const times = this.times!
    this.offsets!.truncate(count)
    times.truncateAbove(lastOffset - baseOffset)
    const last = times.count - 1
    this.maxTimestampMs = last < 0 ? -1 : times.timestampAt(last)
    this.maxTimestampOffset = last < 0 ? -1 : baseOffset + times.offsetAt(last)
    this.countSinceLastEntry()
    this.forgetSaved()
  }

  countSinceLastEntry(): void {
    const offsets = this.offsets!
    const last = offsets.count === 0 ? 0 : offsets.positionAt(offsets.count - 1)
    this.bytesSinceEntry = this.#segment.writtenBytes - last
  }

  /**
   * Appends the unsaved entries and writes `.sums`, without an fsync. `suffix` is `.cleaned` for a
   * replacement that is still being written. Throws StorageError.
   */
  save(suffix = ''): void {
    const { offsets, times, aborted = [] } = this
    assert(offsets !== undefined && times !== undefined, 'only loaded indexes are saved')
    const isSaved =
      this.coverFile &&
      this.#savedOffsets.count === offsets.count &&
      this.#savedTimes.count === times.count &&
      this.#savedAborted.count === aborted.length
    if (isSaved && suffix === '') return
    const append = (kind: string, entryBytes: number, { count, crc }: Saved, tail: Buffer) => {
      this.#write(kind + suffix, tail, count * entryBytes)
      return { count: count + tail.length / entryBytes, crc: crc32c(tail, 0, tail.length, crc) }
    }
    // Kafka's tools need both files next to a segment, even if they are empty.
    const offsetsTail = offsets.encode(this.#savedOffsets.count)
    this.#savedOffsets = append(INDEX_SUFFIX, OFFSET_ENTRY_BYTES, this.#savedOffsets, offsetsTail)
    const timesTail = times.encode(this.#savedTimes.count)
    this.#savedTimes = append(TIME_INDEX_SUFFIX, TIME_ENTRY_BYTES, this.#savedTimes, timesTail)
    if (aborted.length > this.#savedAborted.count) {
      const tail = encodeAborted(aborted.slice(this.#savedAborted.count))
      this.#savedAborted = append(ABORTED_SUFFIX, ABORTED_ENTRY_BYTES, this.#savedAborted, tail)
    }
    this.#writeSums(this.#currentSums(), suffix)
    this.#savedBytes = this.#segment.writtenBytes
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
    if (this.#read(SUMS_SUFFIX)?.length !== 0) this.#writeSums(SUMS_OF_NOTHING)
    else if (this.gapsRecord === 'absent') this.gapsRecord = 'written'
  }

  #writeSums(sums: Sums, suffix = ''): void {
    this.#write(SUMS_SUFFIX + suffix, encodeSums(sums), 0)
    if (sums.gaps === 0) this.gapsRecord = 'absent'
    else if (this.gapsRecord === 'absent') this.gapsRecord = 'written'
  }

  #write(suffix: string, bytes: Buffer, position: number): void {
    writeAround(this.#disk, this.#segment.stem + suffix, bytes, position)
  }

  #currentSums(): Sums {
    const { writtenBytes, nextOffset, hasGaps } = this.#segment
    return {
      logBytes: writtenBytes,
      nextOffset,
      maxTimestampMs: this.maxTimestampMs,
      maxTimestampOffset: this.maxTimestampOffset,
      gaps: hasGaps ? 1 : 0,
      indexBytes: this.#savedOffsets.count * OFFSET_ENTRY_BYTES,
      indexCrc: this.#savedOffsets.crc,
      timeIndexBytes: this.#savedTimes.count * TIME_ENTRY_BYTES,
      timeIndexCrc: this.#savedTimes.crc,
      // If the transaction index may be incomplete, store a wrong length on purpose, so that it
      // fails verification at the next startup.
      abortedBytes: this.#savedAborted.count * ABORTED_ENTRY_BYTES + (this.mayLackAborts ? 1 : 0),
      abortedCrc: this.#savedAborted.crc,
    }
  }

  #read(suffix: string): Buffer | undefined {
    return readOrGarbage(this.#disk, this.#segment.stem + suffix)
  }

  /** The position of the last batch in the offset index's file, unverified, or 0. */
  lastSavedPosition(): number {
    const path = this.#segment.stem + INDEX_SUFFIX
    if (!this.#disk.exists(path)) return 0
    const file = this.#disk.open(path, 'read')
    try {
      const entry = Buffer.alloc(OFFSET_ENTRY_BYTES)
      readAround(file, entry, Math.max(0, file.size() - OFFSET_ENTRY_BYTES))
      const position = entry.readUInt32BE(4)
      return position < this.#segment.writtenBytes ? position : 0
    } finally {
      file.close()
    }
  }

  /** Whether the `.sums` file allows offset gaps, so that recovery must not truncate at one. */
  allowsGaps(): boolean {
    const bytes = this.#read(SUMS_SUFFIX)
    return bytes !== undefined && decodeSums(bytes)?.gaps !== 0
  }

  /** The contents of the `.sums` file, even if the segment has since become shorter. */
  storedSums(): Sums | undefined {
    const bytes = this.#read(SUMS_SUFFIX)
    return bytes && decodeSums(bytes)
  }

  /** The contents of the `.sums` file, if the segment has all the bytes that it covers. */
  usableSums(): Sums | undefined {
    const sums = this.storedSums()
    return sums !== undefined && sums.logBytes <= this.#segment.writtenBytes ? sums : undefined
  }

  /** Takes the largest timestamp and the gaps flag from `sums`, without loading an index. */
  adopt(sums: Sums): void {
    this.maxTimestampMs = safeTimestamp(sums.maxTimestampMs)
    this.maxTimestampOffset = sums.maxTimestampOffset
    this.#segment.hasGaps = sums.gaps === 1
  }

  /**
   * Loads the parts of the indexes that `sums` covers, which may be only the start of the segment.
   * Returns false if the offset or time index fails its checksum.
   */
  load(sums: Sums): boolean {
    if (this.aborted === undefined) {
      const bytes = this.#prefix(ABORTED_SUFFIX, sums.abortedBytes, sums.abortedCrc)
      this.aborted = bytes && decodeAborted(bytes)
      if (this.aborted === undefined) this.needsRebuild = true
      else this.#savedAborted = { count: this.aborted.length, crc: sums.abortedCrc }
    }
    const offsets = this.#prefix(INDEX_SUFFIX, sums.indexBytes, sums.indexCrc)
    const times = this.#prefix(TIME_INDEX_SUFFIX, sums.timeIndexBytes, sums.timeIndexCrc)
    if (offsets === undefined || times === undefined) return false
    this.offsets = OffsetIndex.decode(offsets, this.#segment.writtenBytes)
    this.times = TimeIndex.decode(times)
    this.#savedOffsets = { count: this.offsets.count, crc: sums.indexCrc }
    this.#savedTimes = { count: this.times.count, crc: sums.timeIndexCrc }
    this.#savedBytes = sums.logBytes
    this.adopt(sums)
    this.countSinceLastEntry()
    return true
  }

  /** Reads the first `bytes` bytes of an index. Returns undefined if they do not match `crc`. */
  #prefix(suffix: string, bytes: number, crc: number): Buffer | undefined {
    const content = bytes === 0 ? Buffer.alloc(0) : this.#read(suffix)
    if (content === undefined || content.length < bytes) return undefined
    return bytes === 0 || crc32c(content, 0, bytes) === crc ? content.subarray(0, bytes) : undefined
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
  const entries = FIELD_NAMES.map((name, i) => [name, readInt64(bytes, FIELDS_AT + i * 8)] as const)
  return Object.fromEntries(entries) as Sums
}
