/**
 * Timestamp lookups for ListOffsets (KIP-79, KIP-734). The time index gives a position at or before
 * the result, and the records are scanned from there.
 */

import { StorageError } from '../../../base/errors.ts'
import { Slices } from '../../../base/slices.ts'
import {
  attributesAt,
  baseOffsetAt,
  baseTimestampAt,
  CODEC_MASK,
  isLogAppendTimeAt,
  leaderEpochAt,
  maxTimestampAt,
  RECORDS_AT,
  safeTimestamp,
} from '../../../base/wire/batch/batch-layout.ts'
import { CODECS, DecompressionError, decompress } from '../../../base/wire/batch/compression.ts'
import { RecordCursor } from '../../../base/wire/batch/record-cursor.ts'
import { FIRST_CHUNK_BYTES, scanSegment, type VisitBatch } from '../segment/scan.ts'
import { type Found, PREFETCH_BYTES_MAX, type Segment } from '../segment/segment.ts'
import { TIME_ENTRY_OFFSET } from '../segment/time-index.ts'
import type { LogState } from '../state/log-state.ts'
import type { LogReader } from './reader.ts'

/** A batch that decompresses to more than this is treated as a single record. */
const DECOMPRESSED_BYTES_MAX = 268_435_456

/** A search scans this far rather than verify the time index. */
const SCAN_BYTES = 131_072

/**
 * A lookup starts up to three index entries before its batch. One trip to the thread pool reads
 * this many intervals, so that the scan rarely needs another.
 */
const PREFETCHED_INTERVALS = 4.5

/** The segment's start or a verified batch, and the end of the bytes that are cached. */
type Start = Readonly<Record<'position' | 'cachedTo', number>>
const SEGMENT_START: Start = { position: 0, cachedTo: 0 }

export interface SearchedLog {
  readonly state: LogState
  readonly reader: Pick<LogReader, 'isColdAt'>
}

export interface FoundOffset {
  readonly offset: number
  readonly timestampMs: number
  readonly leaderEpoch: number
}

/** Finds the first record below `upTo` whose timestamp is at least `timestampMs`. */
export async function searchTime(
  log: SearchedLog,
  timestampMs: number,
  upTo: number,
): Promise<FoundOffset | undefined> {
  const { state } = log
  const limit = Math.min(upTo, state.offsets.accepted)
  const least = state.offsets.start
  for (const segment of state.segmentsFrom(least)) {
    if (segment.baseOffset >= limit) return undefined
    if (segment.isEmpty || segment.maxTimestampMs < timestampMs) continue
    let found: FoundOffset | undefined
    const start = await startOf(log, segment, timestampMs, least)
    await scan(state, segment, start, (buffer, at, end, _position, baseOffset, lastOffset) => {
      if (baseOffset >= limit) return true
      if (lastOffset < least || maxTimestampAt(buffer, at) < timestampMs) return false
      found = firstInBatch(buffer, at, end, timestampMs, least)
      return found !== undefined
    })
    if (found !== undefined) return found.offset < limit ? found : undefined
    if (wasReplaced(state, segment)) return searchTime(log, timestampMs, upTo)
  }
  return undefined
}

/**
 * Visits the batches from a start on. Throws StorageError at a corrupt one, because a result after
 * it could make a consumer skip its records.
 */
async function scan(
  state: LogState,
  segment: Segment,
  { position, cachedTo }: Start,
  visit: VisitBatch,
): Promise<void> {
  const isGone = () => segment.state === 'gone'
  if (isGone()) return
  const { cuts, hasGaps: allowsGaps } = segment
  const offset = (position > 0 && segment.batchAt(position)?.baseOffset) || segment.baseOffset
  const sizes = { firstBytes: FIRST_CHUNK_BYTES, cachedBytes: cachedTo - position }
  const start = { position, offset, epoch: -1, allowsGaps, ...sizes }
  let isMisplaced = false
  const end = await scanSegment(segment, start, (buffer, at, next, from, base, last) => {
    isMisplaced = !isGone() && segment.contradictsIndex(from, last)
    return isMisplaced || visit(buffer, at, next, from, base, last)
  })
  if (isGone() || !(end.isCorrupt || isMisplaced)) return
  if (segment.cuts === cuts) state.integrity.suspect(segment)
  segment.checkReadable(position)
  throw new StorageError(
    'UNKNOWN',
    segment.path,
    { text: 'search' },
    { reason: 'a batch is corrupt' },
  )
}

/** A position before which no record from `least` on has reached `timestampMs`. */
async function startOf(
  log: SearchedLog,
  segment: Segment,
  timestampMs: number,
  least: number,
): Promise<Start> {
  const { baseOffset, nextOffset, sizeBytes, indexes } = segment
  const { times, rebuilds } = indexes
  await times.prefetch(timestampMs)
  const floor = times.floor(timestampMs)
  // The index is not verified, so use two entries, either of which would be a valid start.
  const entry = floor - 1
  const offset = Math.max(least, baseOffset + (entry < 0 ? 0 : times.offsetAt(entry)))
  const entryMs = entry < 0 ? -1 : times.timestampAt(entry)
  const isInOrder =
    entry >= 0 && entryMs < timestampMs && offset < baseOffset + times.offsetAt(floor)
  // Equal or older timestamps add no entries, so the entry that reaches the time can be far ahead.
  const reaching = times.floor(timestampMs - 1) + 1
  const reachedAt =
    reaching < times.count ? baseOffset + times.offsetAt(reaching) : indexes.maxTimestampOffset
  const distanceBytes = (sizeBytes * (reachedAt - offset)) / (nextOffset - baseOffset)
  if (distanceBytes > Math.max(SCAN_BYTES, times.savedBytes) && (await times.verifyAsync())) {
    // Each entry of the offset index is written with one for any larger timestamp before it.
    const found = await find(log, segment, reachedAt)
    const start = found && { ...segment.startOf(reachedAt), cachedTo: found.cachedTo }
    const isRebuilt = segment.indexes !== indexes || indexes.rebuilds > rebuilds
    if (start !== undefined && !isRebuilt) return start
  }
  const found = await find(log, segment, offset)
  const isConfirmed = isInOrder && found?.lastOffset === offset && found.maxTimestampMs === entryMs
  if (isConfirmed || entry < 0 || offset === least) return found ?? SEGMENT_START
  return (await segment.checkIndexes()) ? SEGMENT_START : startOf(log, segment, timestampMs, least)
}

async function find(
  { state, reader }: SearchedLog,
  segment: Segment,
  offset: number,
): Promise<(Found & Start) | undefined> {
  const intervalBytes = segment.sizeBytes / (segment.indexes.offsets.count + 1)
  const sizeBytes = Math.min(Math.ceil(PREFETCHED_INTERVALS * intervalBytes), PREFETCH_BYTES_MAX)
  const isCold = reader.isColdAt(segment, offset)
  // One request can search thousands of partitions.
  state.shared.searchSlices ??= new Slices(state.deps.clock)
  if (!isCold && state.shared.searchSlices.isOver()) await state.shared.searchSlices.rest()
  const cachedTo = sizeBytes + (await segment.prefetch(offset, isCold ? sizeBytes : 0))
  const found = segment.state === 'gone' ? undefined : segment.find(offset)
  return found?.outcome === 'batch' ? Object.assign(found, { cachedTo }) : undefined
}

/** Finds the first record with the largest timestamp below `upTo`. */
export async function searchMaxTimestamp(
  log: SearchedLog,
  upTo: number,
): Promise<FoundOffset | undefined> {
  const { state } = log
  const limit = Math.min(upTo, state.offsets.accepted)
  const least = state.offsets.start
  const segments = state
    .segmentsFrom(least)
    .filter((one) => one.baseOffset < limit && !one.isEmpty)
    .sort((a, b) => b.maxTimestampMs - a.maxTimestampMs)
  let best: FoundOffset | undefined
  const isBetter = (timestampMs: number, offset: number) =>
    best === undefined || (timestampMs - best.timestampMs || best.offset - offset) > 0
  for (const segment of segments) {
    if (segment.maxTimestampMs < 0 || !isBetter(segment.maxTimestampMs, segment.baseOffset))
      continue
    const { maxTimestampOffset } = segment.indexes
    const isWithin = maxTimestampOffset >= least && maxTimestampOffset < limit
    const found =
      (isWithin ? await atOffset(log, segment, maxTimestampOffset, least) : undefined) ??
      (await youngest(log, segment, least, limit))
    if (wasReplaced(state, segment)) return searchMaxTimestamp(log, upTo)
    if (found !== undefined && isBetter(found.timestampMs, found.offset)) best = found
  }
  return best
}

/**
 * Whether the segment has left the log during a search, which then has to start again. Throws
 * StorageError if the log has been closed, because the search has then skipped records.
 */
function wasReplaced(state: LogState, segment: Segment): boolean {
  if (segment.state !== 'gone') return false
  if (state.segmentAt(segment.baseOffset) !== segment) return true
  throw new StorageError(
    'ENOENT',
    state.directory,
    { text: 'search' },
    { reason: 'the log was closed' },
  )
}

/** Returns undefined if the record with the batch's largest timestamp is below `least`. */
async function atOffset(
  log: SearchedLog,
  segment: Segment,
  offset: number,
  least: number,
): Promise<FoundOffset | undefined> {
  const found = await find(log, segment, offset)
  if (found === undefined) return undefined
  let result: FoundOffset | undefined
  await scan(log.state, segment, found, (buffer, at, end) => {
    result = firstInBatch(buffer, at, end, maxTimestampAt(buffer, at), least)
    return true
  })
  return result
}

async function youngest(
  log: SearchedLog,
  segment: Segment,
  least: number,
  limit: number,
): Promise<FoundOffset | undefined> {
  // The time index knows a timestamp that was reached below the limit.
  const { times } = segment.indexes
  const entry = times.floor(limit - 1 - segment.baseOffset, TIME_ENTRY_OFFSET) - 1
  const reachedMs =
    entry < 0 ? -1 : Math.min(times.timestampAt(entry), times.timestampAt(entry + 1))
  let best: FoundOffset | undefined
  await scan(
    log.state,
    segment,
    await startOf(log, segment, reachedMs, least),
    (buffer, at, end, _position, baseOffset, lastOffset) => {
      if (baseOffset >= limit) return true
      const maxTimestampMs = maxTimestampAt(buffer, at)
      if (lastOffset < least || maxTimestampMs < 0) return false
      if (best !== undefined && maxTimestampMs <= best.timestampMs) return false
      eachRecord(buffer, at, end, (offset, timestampMs) => {
        if (offset < least || (best !== undefined && timestampMs <= best.timestampMs)) return false
        best = { offset, timestampMs, leaderEpoch: leaderEpochAt(buffer, at) }
        return false
      })
      return false
    },
  )
  return best
}

/** Finds the first record of a batch from `least` on whose timestamp is at least `timestampMs`. */
export function firstInBatch(
  buffer: Buffer,
  at: number,
  end: number,
  timestampMs: number,
  least: number,
) {
  let result: FoundOffset | undefined
  eachRecord(buffer, at, end, (offset, recordMs) => {
    if (offset < least || recordMs < timestampMs) return false
    result = { offset, timestampMs: recordMs, leaderEpoch: leaderEpochAt(buffer, at) }
    return true
  })
  return result
}

/** `visit` returns true to stop. */
export function eachRecord(
  buffer: Buffer,
  at: number,
  end: number,
  visit: (offset: number, timestampMs: number) => boolean,
): void {
  const baseOffset = baseOffsetAt(buffer, at)
  const maxTimestampMs = maxTimestampAt(buffer, at)
  const records = recordsOf(buffer, at, end)
  if (records === undefined) {
    visit(baseOffset, maxTimestampMs)
    return
  }
  const baseTimestampMs = baseTimestampAt(buffer, at)
  const isAppendTime = isLogAppendTimeAt(buffer, at)
  const cursor = new RecordCursor()
  cursor.reset(records, 0, records.length)
  while (!cursor.isAtEnd() && cursor.next()) {
    const timestampMs = isAppendTime ? maxTimestampMs : baseTimestampMs + cursor.timestampDelta
    if (visit(baseOffset + cursor.offsetDelta, safeTimestamp(timestampMs))) return
  }
}

function recordsOf(buffer: Buffer, at: number, end: number): Buffer | undefined {
  const codec = CODECS[attributesAt(buffer, at) & CODEC_MASK]
  if (codec === undefined) return undefined
  try {
    return decompress(codec, buffer.subarray(at + RECORDS_AT, end), DECOMPRESSED_BYTES_MAX)
  } catch (error) {
    if (error instanceof DecompressionError) return undefined
    throw error
  }
}
