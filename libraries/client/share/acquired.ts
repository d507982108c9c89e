/** Extracts the acquired records from a ShareFetch response, which contains whole batches. */
import {
  baseOffsetAt,
  batchSizeAt,
  lastOffsetAt,
  RECORDS_AT,
} from '../../../base/wire/batch/batch-layout.ts'
import { decodeBatches, type LogRecord } from '../../../base/wire/batch/records.ts'
import { RECORDS_BYTES_MAX } from '../fetched-batches.ts'

export interface AcquiredRange {
  readonly firstOffset: number
  readonly lastOffset: number
  readonly deliveryCount: number
  readonly wasAbandoned: boolean
}

export interface AcquiredVisitor {
  onRecord(record: LogRecord, range: AcquiredRange): void
  /** Receives acquired offsets that have no record, because of compaction or a marker. */
  onGap(firstOffset: number, lastOffset: number): void
  /** Receives acquired offsets past the last complete batch, about which nothing is known. */
  onMissing(offset: number, range: AcquiredRange): void
}

/** Visits every acquired offset in ascending order. Throws CorruptionError. */
export function visitAcquired(
  bytes: Buffer,
  acquired: readonly AcquiredRange[],
  visitor: AcquiredVisitor,
): void {
  const ranges = [...acquired].sort((a, b) => a.firstOffset - b.firstOffset)
  const { records, endOffset } = decodeOverlapping(bytes, ranges)
  let at = 0
  for (const range of ranges) {
    const { firstOffset, lastOffset } = range
    let next = firstOffset
    for (; at < records.length && records[at]!.offset <= lastOffset; at++) {
      const record = records[at]!
      if (record.offset < next) continue
      if (record.offset > next) visitor.onGap(next, record.offset - 1)
      visitor.onRecord(record, range)
      next = record.offset + 1
    }
    const lastKnown = Math.min(lastOffset, endOffset - 1)
    if (next <= lastKnown) visitor.onGap(next, lastKnown)
    for (let offset = Math.max(next, endOffset); offset <= lastOffset; offset++) {
      visitor.onMissing(offset, range)
    }
  }
}

/** Decodes the batches that have acquired offsets. `endOffset` follows the last complete batch. */
function decodeOverlapping(bytes: Buffer, ranges: readonly AcquiredRange[]) {
  const records: LogRecord[] = []
  let endOffset = 0
  let range = 0
  for (let start = 0; start + RECORDS_AT <= bytes.length;) {
    const end = start + Math.max(RECORDS_AT, batchSizeAt(bytes, start))
    if (end > bytes.length) break
    endOffset = lastOffsetAt(bytes, start) + 1
    while (range < ranges.length && ranges[range]!.lastOffset < baseOffsetAt(bytes, start)) range++
    if (range < ranges.length && ranges[range]!.firstOffset < endOffset) {
      for (const record of decodeBatches(bytes, start, end, RECORDS_BYTES_MAX)) records.push(record)
    }
    start = end
  }
  return { records, endOffset }
}
