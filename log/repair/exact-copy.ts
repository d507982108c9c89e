/**
 * Extracts from a donor's copy exactly the batches that a hole used to hold. Restoring those is
 * safe however differently the two replicas have been compacted.
 */
import { baseOffsetAt, batchSizeAt, lastOffsetAt, recordCountAt } from '../format/batch-layout.ts'
import type { Segment } from '../segment/segment.ts'
import type { Stretch } from '../segment/stretches.ts'
import type { Donation } from './donation.ts'

/** Undefined unless it is certain what the hole held from `fromOffset` on, and the copy has it. */
export function exactCopy(
  segment: Segment,
  hole: Stretch,
  copy: Donation,
  fromOffset: number,
): Donation | undefined {
  if (segment.isMissing) return undefined
  const batches: Buffer[] = []
  for (let at = 0; at < copy.records.length; at += batchSizeAt(copy.records, at)) {
    const batch = copy.records.subarray(at, at + batchSizeAt(copy.records, at))
    if (lastOffsetAt(batch, 0) < hole.toOffset) batches.push(batch)
  }
  const nextOffset = Math.min(copy.nextOffset, hole.toOffset)
  const kept = segment.hasGaps
    ? indexedBatches(segment, hole, batches, { fromOffset, nextOffset })
    : uncompactedBatches(batches, { fromOffset, nextOffset })
  return kept && { records: Buffer.concat(kept), nextOffset }
}

interface Span {
  readonly fromOffset: number
  readonly nextOffset: number
}

/** A segment that was never compacted held a record for every offset. */
function uncompactedBatches(batches: Buffer[], span: Span): Buffer[] | undefined {
  let expected = span.fromOffset
  for (const batch of batches) {
    if (baseOffsetAt(batch, 0) !== expected) return undefined
    expected += recordCountAt(batch, 0)
    if (expected !== lastOffsetAt(batch, 0) + 1) return undefined
  }
  return expected === span.nextOffset ? batches : undefined
}

/** The index of a compacted segment has the last offset and the position of every batch. */
function indexedBatches(
  segment: Segment,
  hole: Stretch,
  batches: Buffer[],
  span: Span,
): Buffer[] | undefined {
  segment.load()
  const index = segment.index!
  const first = index.floorOfPosition(hole.fromPosition)
  const isFromFile = segment.saved.logBytes === segment.writtenBytes
  if (!isFromFile || first < 0 || index.positionAt(first) !== hole.fromPosition) return undefined
  const byLastOffset = new Map(batches.map((batch) => [lastOffsetAt(batch, 0), batch]))
  const kept: Buffer[] = []
  for (let i = first; i < index.count && index.positionAt(i) < hole.toPosition; i++) {
    const lastOffset = segment.baseOffset + index.offsetAt(i)
    if (lastOffset < span.fromOffset || lastOffset >= span.nextOffset) continue
    const end = i + 1 < index.count ? index.positionAt(i + 1) : segment.writtenBytes
    const batch = byLastOffset.get(lastOffset)
    if (batch?.length !== end - index.positionAt(i)) return undefined
    kept.push(batch)
  }
  // With an index that lacks some batches, the sizes above do not match.
  return kept.length > 0 ? kept : undefined
}
