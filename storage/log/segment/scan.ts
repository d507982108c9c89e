/**
 * Scans a segment in large chunks on the thread pool, validating each batch as crash recovery
 * requires: its format, CRC, offsets and leader epoch.
 */
import {
  baseOffsetAt,
  batchSizeAt,
  isCrcValid,
  lastOffsetDeltaAt,
  leaderEpochAt,
  MAGIC,
  MAGIC_AT,
  RECORDS_AT,
} from '../../../base/wire/batch/batch-layout.ts'
import { resync } from './resync.ts'
import { PREFETCH_BYTES_MAX, RELATIVE_OFFSET_MAX, type Segment } from './segment.ts'

/** A lookup starts with a small read, because it usually ends after a few batches. */
export const FIRST_CHUNK_BYTES = 65_536
const CHUNK_BYTES = 1_048_576
/** Holds the cached bytes at the start of a scan, which are visited without an `await`. */
let cachedChunk: Buffer | undefined

export interface ScanStart {
  readonly position: number
  /** Base offset of the batch at `position`, or its minimum if gaps are allowed. */
  readonly offset: number
  /** The minimum leader epoch, since epochs never decrease within a log. */
  readonly epoch: number
  readonly allowsGaps: boolean
  /** If set, the scan ends after one read of this size, or after one batch if that is larger. */
  readonly pieceBytes?: number
  /** The size of the first read, from which later ones grow. */
  readonly firstBytes?: number
  /** This many bytes are in the page cache, and are read on the event loop. */
  readonly cachedBytes?: number
  /** Reads what the device holds, instead of the page cache. */
  readonly isFromDevice?: boolean
}

export interface ScanEnd {
  /** The position after the last valid batch. */
  readonly position: number
  /** The offset after the last valid batch, or `ScanStart.offset` if there was none. */
  readonly offset: number
  readonly epoch: number
  /** The scan stopped at bytes that are not a valid next batch. */
  readonly isCorrupt: boolean
}

/** Receives the batch in buffer[at, end), valid only during the call. Return true to stop. */
export type VisitBatch = (
  buffer: Buffer,
  at: number,
  end: number,
  position: number,
  baseOffset: number,
  lastOffset: number,
) => boolean | undefined

/** Visits batches up to the first invalid one. Throws StorageError. */
export async function scanSegment(
  segment: Segment,
  start: ScanStart,
  visit: VisitBatch,
): Promise<ScanEnd> {
  const total = segment.acceptedBytes
  const lastMax = Math.min(segment.nextOffset - 1, segment.baseOffset + RELATIVE_OFFSET_MAX)
  let { position, offset, epoch } = start
  const chunkBytes = start.pieceBytes ?? start.firstBytes ?? CHUNK_BYTES
  const cachedBytes = Math.min(start.cachedBytes ?? 0, total - position)
  let isCached = cachedBytes >= RECORDS_AT
  const firstChunk = () =>
    Buffer.allocUnsafe(Math.min(chunkBytes, Math.max(RECORDS_AT, total - position)))
  let chunk = isCached ? borrowCachedChunk(cachedBytes) : firstChunk()
  const end = (isCorrupt: boolean): ScanEnd => ({ position, offset, epoch, isCorrupt })
  while (position < total) {
    const length = isCached
      ? segment.file.read(chunk, 0, chunk.length, position)
      : await (start.isFromDevice
          ? segment.readFromDevice(chunk, position)
          : segment.readAsync(chunk, 0, chunk.length, position))
    if (length < RECORDS_AT) return end(true)
    let at = 0
    while (at + RECORDS_AT <= length) {
      const size = batchSizeAt(chunk, at)
      if (size < RECORDS_AT || position + size > total) return end(true)
      if (at + size > length) break
      if (!isGood(chunk, at, size, offset, epoch, start.allowsGaps)) return end(true)
      const baseOffset = baseOffsetAt(chunk, at)
      const lastOffset = baseOffset + lastOffsetDeltaAt(chunk, at)
      if (lastOffset > lastMax) return end(true)
      epoch = leaderEpochAt(chunk, at)
      const isEnough = visit(chunk, at, at + size, position, baseOffset, lastOffset)
      offset = lastOffset + 1
      at += size
      position += size
      if (isEnough === true) return end(false)
    }
    if (at > 0 && start.pieceBytes !== undefined) return end(false)
    if (isCached) {
      isCached = false
      chunk = firstChunk()
    } else if (at === 0) {
      const size = batchSizeAt(chunk, 0)
      if (size <= chunk.length) return end(true)
      chunk = Buffer.allocUnsafe(size) // `size` was checked against the rest of the file.
    } else if (chunk.length < Math.min(CHUNK_BYTES, total - position)) {
      chunk = Buffer.allocUnsafe(Math.min(4 * chunk.length, CHUNK_BYTES))
    }
  }
  return end(false)
}

function borrowCachedChunk(sizeBytes: number): Buffer {
  cachedChunk ??= Buffer.allocUnsafeSlow(PREFETCH_BYTES_MAX)
  return cachedChunk.subarray(0, sizeBytes)
}

function isGood(
  chunk: Buffer,
  at: number,
  size: number,
  expected: number,
  epoch: number,
  allowsGaps: boolean,
): boolean {
  if (chunk[at + MAGIC_AT] !== MAGIC) return false
  const baseOffset = baseOffsetAt(chunk, at)
  if (!Number.isSafeInteger(baseOffset)) return false
  if (allowsGaps ? baseOffset < expected : baseOffset !== expected) return false
  if (lastOffsetDeltaAt(chunk, at) < 0 || leaderEpochAt(chunk, at) < epoch) return false
  return isCrcValid(chunk, at, size)
}

/**
 * Visits every intact batch from a batch boundary on. Skips corrupt bytes and returns their count.
 * With `offset`, the first batch must start there, and a batch that does not follow the one
 * directly before it is skipped too, because the CRC does not cover its base offset.
 */
export async function scanIntact(
  segment: Segment,
  position: number,
  visit: VisitBatch,
  offset?: number,
): Promise<number> {
  const allowsGaps = offset === undefined
  let damagedBytes = 0
  for (let from = { position, offset: offset ?? segment.baseOffset }; ;) {
    const start = { ...from, epoch: -1, allowsGaps, firstBytes: FIRST_CHUNK_BYTES }
    const end = await scanSegment(segment, start, visit)
    if (!end.isCorrupt || segment.state === 'gone') return damagedBytes
    // The batch may only look wrong because the leader epoch of the one before it is corrupt.
    if (end.position > from.position) {
      from = end
      continue
    }
    const next = resync(segment, end.position + 1, end.offset)
    damagedBytes += (next?.position ?? segment.acceptedBytes) - end.position
    if (next === undefined) return damagedBytes
    from = { position: next.position, offset: next.baseOffset }
  }
}
