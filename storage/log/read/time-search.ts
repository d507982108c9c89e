/**
 * Timestamp lookups for ListOffsets (KIP-79, KIP-734). The time index gives a position at or before
 * the result, and the records are scanned from there.
 */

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
import { scanIntact, type VisitBatch } from '../segment/scan.ts'
import type { Segment } from '../segment/segment.ts'
import type { LogState } from '../state/log-state.ts'

/** A batch that decompresses to more than this is treated as a single record. */
const DECOMPRESSED_BYTES_MAX = 268_435_456

export interface FoundOffset {
  readonly offset: number
  readonly timestampMs: number
  readonly leaderEpoch: number
}

/** Finds the first record below `upTo` whose timestamp is at least `timestampMs`. */
export async function searchTime(
  state: LogState,
  timestampMs: number,
  upTo: number,
): Promise<FoundOffset | undefined> {
  const limit = Math.min(upTo, state.writtenOffset)
  const least = state.logStartOffset
  for (const segment of state.segmentsFrom(least)) {
    if (segment.baseOffset >= limit) return undefined
    if (segment.isEmpty || segment.state === 'gone') continue
    segment.load()
    if (segment.maxTimestampMs < timestampMs) continue
    let found: FoundOffset | undefined
    const start = startOf(segment, timestampMs)
    await scan(segment, start, (buffer, at, end, _position, baseOffset, lastOffset) => {
      if (baseOffset >= limit) return true
      if (lastOffset < least || maxTimestampAt(buffer, at) < timestampMs) return false
      found = firstInBatch(buffer, at, end, timestampMs, least)
      return found !== undefined
    })
    if (found !== undefined) return found.offset < limit ? found : undefined
  }
  return undefined
}

async function scan(segment: Segment, position: number, visit: VisitBatch): Promise<void> {
  if ((await scanIntact(segment, position, visit)) > 0) segment.checkReadable(position)
}

/** Position of the batch of the last time index entry at or before `timestampMs`, or 0. */
function startOf(segment: Segment, timestampMs: number): number {
  const time = segment.indexes.times!
  const entry = time.floor(timestampMs)
  if (entry < 0) return 0
  const found = segment.find(segment.baseOffset + time.offsetAt(entry))
  return found.outcome === 'batch' ? found.position : 0
}

/** Finds the first record with the largest timestamp below `upTo`. */
export async function searchMaxTimestamp(
  state: LogState,
  upTo: number,
): Promise<FoundOffset | undefined> {
  const limit = Math.min(upTo, state.writtenOffset)
  const least = state.logStartOffset
  let best: FoundOffset | undefined
  for (const segment of state.segmentsFrom(least)) {
    if (segment.baseOffset >= limit || segment.isEmpty || segment.state === 'gone') continue
    segment.load()
    if (best !== undefined && segment.maxTimestampMs <= best.timestampMs) continue
    const { maxTimestampOffset } = segment.indexes
    const isWithin = maxTimestampOffset >= least && maxTimestampOffset < limit
    const candidate = isWithin
      ? await atOffset(segment, maxTimestampOffset, least)
      : await youngest(segment, least, limit)
    if (candidate === undefined) continue
    if (best === undefined || candidate.timestampMs > best.timestampMs) best = candidate
  }
  return best
}

async function atOffset(
  segment: Segment,
  offset: number,
  least: number,
): Promise<FoundOffset | undefined> {
  const found = segment.find(offset)
  if (found.outcome !== 'batch') return youngest(segment, least, segment.nextOffset)
  let result: FoundOffset | undefined
  await scan(segment, found.position, (buffer, at, end) => {
    result = firstInBatch(buffer, at, end, maxTimestampAt(buffer, at), least)
    return true
  })
  // The record with the largest timestamp may be below the log start offset. Scan the rest then.
  return result ?? youngest(segment, least, segment.nextOffset)
}

async function youngest(
  segment: Segment,
  least: number,
  limit: number,
): Promise<FoundOffset | undefined> {
  let best: FoundOffset | undefined
  await scan(segment, 0, (buffer, at, end, _position, baseOffset, lastOffset) => {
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
  })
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
