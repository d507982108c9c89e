/**
 * A segment's index files (`.index`, `.timeindex`, `.txnindex`). They are appended incrementally
 * and loaded on first use. Kafka's index files have no checksum, yet a corrupt time or transaction
 * index causes wrong results. An additional `.sums` file therefore stores the length and CRC-32C of
 * each index, and has a CRC of its own.
 *
 * Invariant: an index that fails its checksum is rebuilt from the records.
 */
import { assert } from '../../base/assert.ts'
import { crc32c } from '../../base/crc32c.ts'
import type { Disk } from '../../base/disk.ts'
import {
  baseOffsetAt,
  batchSizeAt,
  lastOffsetDeltaAt,
  maxTimestampAt,
  readInt32,
  readInt64,
  readUint32,
  writeInt32,
  writeInt64,
} from '../../wire/batch/batch-layout.ts'
import { readIfThere } from '../files/checkpoints.ts'
import {
  ABORTED_ENTRY_BYTES,
  decodeAborted,
  encodeAborted,
} from '../producers/transaction-index.ts'
import type { IndexedSegment, SegmentDeps } from './indexed-segment.ts'
import { OFFSET_ENTRY_BYTES, OffsetIndex } from './offset-index.ts'
import { resync } from './resync.ts'
import { TIME_ENTRY_BYTES, TimeIndex } from './time-index.ts'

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
/** Index interval for rebuilt indexes, whose original interval is unknown. */
const REBUILD_INTERVAL_BYTES = 4096

/** Appends the unsaved index entries and writes `.sums`, without an fsync. Throws StorageError. */
export function saveIndexes(segment: IndexedSegment, disk: Disk, suffix: string): void {
  const { index, timeIndex, saved } = segment
  assert(index !== undefined && timeIndex !== undefined, 'only loaded indexes are saved')
  const isSaved =
    saved.logBytes === segment.writtenBytes &&
    saved.index === index.count &&
    saved.time === timeIndex.count &&
    saved.aborted === (segment.aborted?.length ?? 0)
  if (isSaved && suffix === '') return
  const indexTail = index.encode(saved.index)
  const timeTail = timeIndex.encode(saved.time)
  // Kafka's tools need both files next to a segment, even if they are empty.
  writeTail(disk, segment.stem + INDEX_SUFFIX + suffix, indexTail, saved.index * OFFSET_ENTRY_BYTES)
  writeTail(
    disk,
    segment.stem + TIME_INDEX_SUFFIX + suffix,
    timeTail,
    saved.time * TIME_ENTRY_BYTES,
  )
  saved.indexCrc = crc32c(indexTail, 0, indexTail.length, saved.indexCrc)
  saved.index = index.count
  saved.timeCrc = crc32c(timeTail, 0, timeTail.length, saved.timeCrc)
  saved.time = timeIndex.count
  const aborted = segment.aborted ?? []
  if (aborted.length > saved.aborted) {
    const tail = encodeAborted(aborted.slice(saved.aborted))
    writeTail(
      disk,
      segment.stem + ABORTED_SUFFIX + suffix,
      tail,
      saved.aborted * ABORTED_ENTRY_BYTES,
    )
    saved.abortedCrc = crc32c(tail, 0, tail.length, saved.abortedCrc)
    saved.aborted = aborted.length
  }
  writeSums(segment, disk, sumsOf(segment), suffix)
  saved.logBytes = segment.writtenBytes
}

function writeSums(segment: IndexedSegment, disk: Disk, sums: Sums, suffix = ''): void {
  const file = disk.open(segment.stem + SUMS_SUFFIX + suffix, 'write')
  const bytes = encodeSums(sums)
  try {
    file.write(bytes, 0, bytes.length, 0)
  } finally {
    file.close()
  }
  segment.areGapsSaved = sums.gaps === 1
}

/** Sets the gaps flag in the `.sums` file, keeping its other fields. Does not fsync. */
export function saveGaps(segment: IndexedSegment, disk: Disk): void {
  if (segment.areGapsSaved) return
  const before = readSums(segment, disk)
  writeSums(segment, disk, before === undefined ? SUMS_OF_NOTHING : { ...before, gaps: 1 })
}

/** Invalidates the saved indexes by overwriting the `.sums` file. */
export function forgetSums(segment: IndexedSegment, disk: Disk): void {
  writeSums(segment, disk, SUMS_OF_NOTHING)
}

/** Whether the `.sums` file allows offset gaps, so that recovery must not truncate at one. */
export function mayHaveGaps(segment: IndexedSegment, disk: Disk): boolean {
  const bytes = readIfThere(disk, segment.stem + SUMS_SUFFIX)
  return bytes !== undefined && decodeSums(bytes)?.gaps !== 0
}

function writeTail(disk: Disk, path: string, tail: Buffer, position: number): void {
  const file = disk.open(path, 'write')
  try {
    if (tail.length > 0) file.write(tail, 0, tail.length, position)
  } finally {
    file.close()
  }
}

function sumsOf(segment: IndexedSegment): Sums {
  const { saved } = segment
  return {
    logBytes: segment.writtenBytes,
    nextOffset: segment.nextOffset,
    maxTimestampMs: segment.maxTimestampMs,
    maxTimestampOffset: segment.maxTimestampOffset,
    gaps: segment.hasGaps ? 1 : 0,
    indexBytes: saved.index * OFFSET_ENTRY_BYTES,
    indexCrc: saved.indexCrc,
    timeIndexBytes: saved.time * TIME_ENTRY_BYTES,
    timeIndexCrc: saved.timeCrc,
    // If the transaction index may be incomplete, store a wrong length on purpose, so that it fails
    // verification at the next startup.
    abortedBytes: saved.aborted * ABORTED_ENTRY_BYTES + (segment.mayLackAborts ? 1 : 0),
    abortedCrc: saved.abortedCrc,
  }
}

/** Reads the first `bytes` bytes of a file. Returns undefined if they do not match `crc`. */
function prefix(disk: Disk, path: string, bytes: number, crc: number): Buffer | undefined {
  if (bytes === 0) return Buffer.alloc(0)
  const content = readIfThere(disk, path)
  if (content === undefined || content.length < bytes) return undefined
  return crc32c(content, 0, bytes) === crc ? content.subarray(0, bytes) : undefined
}

/** The contents of the `.sums` file, even if the segment has since become shorter. */
export function storedSums(segment: IndexedSegment, disk: Disk): Sums | undefined {
  const bytes = readIfThere(disk, segment.stem + SUMS_SUFFIX)
  return bytes === undefined ? undefined : decodeSums(bytes)
}

export function readSums(segment: IndexedSegment, disk: Disk): Sums | undefined {
  const sums = storedSums(segment, disk)
  if (sums === undefined || sums.logBytes > segment.writtenBytes) return undefined
  return sums
}

/**
 * Loads the parts of the indexes that the `.sums` file covers, which may be only the start of the
 * segment. Returns undefined without loading the offset and time indexes in two cases: they fail
 * their checksums, or they cover only part of the segment and `isPartWanted` is false.
 */
export function loadSaved(
  segment: IndexedSegment,
  disk: Disk,
  isPartWanted = true,
): Sums | undefined {
  const sums = readSums(segment, disk)
  if (sums === undefined) return undefined
  if (!isPartWanted && sums.logBytes !== segment.writtenBytes) return undefined
  const { stem, saved } = segment
  const aborted = loadAborted(segment, disk, sums)
  const index = prefix(disk, stem + INDEX_SUFFIX, sums.indexBytes, sums.indexCrc)
  const time = prefix(disk, stem + TIME_INDEX_SUFFIX, sums.timeIndexBytes, sums.timeIndexCrc)
  if (index === undefined || time === undefined) return undefined
  segment.index = OffsetIndex.decode(index, segment.writtenBytes)
  segment.timeIndex = TimeIndex.decode(time)
  segment.maxTimestampMs = sums.maxTimestampMs
  segment.maxTimestampOffset = sums.maxTimestampOffset
  segment.hasGaps = sums.gaps === 1
  saved.index = segment.index.count
  saved.indexCrc = sums.indexCrc
  saved.time = segment.timeIndex.count
  saved.timeCrc = sums.timeIndexCrc
  saved.logBytes = sums.logBytes
  if (aborted) {
    saved.aborted = segment.aborted?.length ?? 0
    saved.abortedCrc = sums.abortedCrc
  }
  return sums
}

function loadAborted(segment: IndexedSegment, disk: Disk, sums: Sums): boolean {
  if (segment.aborted !== undefined) return false
  const path = segment.stem + ABORTED_SUFFIX
  const bytes = prefix(disk, path, sums.abortedBytes, sums.abortedCrc)
  segment.aborted = bytes === undefined ? undefined : decodeAborted(bytes)
  if (segment.aborted === undefined) segment.needsRebuild = true
  return segment.aborted !== undefined
}

/** Loads the indexes from their files, or else rebuilds them from the batch headers (slow). */
export function loadIndexes(segment: IndexedSegment, deps: SegmentDeps): void {
  if (loadSaved(segment, deps.disk, false) !== undefined) {
    segment.countSinceLastEntry()
    return
  }
  deps.probe.rebuiltIndexes++
  segment.needsRebuild = segment.needsRebuild || segment.isSealed
  rebuildFromHeaders(segment, deps)
}

/** Rebuilds the offset and time indexes from the batch headers, skipping corrupt ranges. */
function rebuildFromHeaders(segment: IndexedSegment, deps: SegmentDeps): void {
  const { window } = deps.shared
  const end = segment.nextOffset
  forgetIndexes(segment)
  const sums = storedSums(segment, deps.disk)
  segment.hasGaps = sums === undefined ? deps.log.mayHaveGaps : sums.gaps === 1
  if (segment.writtenBytes === 0) return
  window.reset(segment.file.use())
  let position = 0
  let expected = segment.baseOffset
  while (position < segment.writtenBytes) {
    const at = window.headerAt(position, segment.writtenBytes)
    if (at < 0 || !segment.continues(window.buffer, at, position, expected)) {
      const next = resync(segment, segment.file.use(), position + 1, expected)
      if (next === undefined) break
      window.reset(segment.file.use())
      position = next.position
      expected = next.baseOffset
      continue
    }
    const last = baseOffsetAt(window.buffer, at) + lastOffsetDeltaAt(window.buffer, at)
    const size = batchSizeAt(window.buffer, at)
    const maxTimestampMs = maxTimestampAt(window.buffer, at)
    segment.note(position, size, last, maxTimestampMs, REBUILD_INTERVAL_BYTES)
    segment.nextOffset = end
    position += size
    expected = last + 1
  }
}

export function forgetIndexes(segment: IndexedSegment): void {
  const { saved } = segment
  segment.index = new OffsetIndex()
  segment.timeIndex = new TimeIndex()
  segment.maxTimestampMs = -1
  segment.maxTimestampOffset = -1
  segment.bytesSinceIndexEntry = 0
  saved.index = saved.indexCrc = saved.time = saved.timeCrc = 0
  saved.logBytes = -1
}

/** Marks all indexes as unsaved, because their files are gone or invalid. */
export function forgetSaved(segment: IndexedSegment): void {
  const { saved } = segment
  saved.index = saved.time = saved.aborted = 0
  saved.indexCrc = saved.timeCrc = saved.abortedCrc = 0
  saved.logBytes = -1
  segment.areIndexesDurable = false
  segment.areGapsSaved = segment.areGapsDurable = false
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
