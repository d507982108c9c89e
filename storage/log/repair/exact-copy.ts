/**
 * Extracts from a donor's copy exactly the batches that a hole used to hold. Restoring those is
 * safe however differently the two replicas have been compacted.
 */
import {
  ATTRIBUTES_AT,
  baseOffsetAt,
  batchSizeAt,
  crcAt,
  lastOffsetAt,
  recordCountAt,
} from '../../../base/wire/batch/batch-layout.ts'
import type { Stretch } from '../segment/corrupt-ranges.ts'
import type { Segment } from '../segment/segment.ts'
import type { Donation } from './range-messages.ts'

/** Larger holes are not compared with a copy, since a response could not cover them anyway. */
const COMPARED_BYTES_MAX = 16 * 1024 * 1024

/**
 * Returns the batches that the hole held from `fromOffset` on. Returns undefined if they cannot be
 * identified with certainty, or if the copy lacks any of them.
 */
export function exactCopy(
  segment: Segment,
  hole: Stretch,
  copy: Donation,
  fromOffset: number,
): Donation | undefined {
  if (segment.state === 'missing') return undefined
  const batches: Buffer[] = []
  for (let at = 0; at < copy.records.length; at += batchSizeAt(copy.records, at)) {
    const batch = copy.records.subarray(at, at + batchSizeAt(copy.records, at))
    if (lastOffsetAt(batch, 0) < hole.toOffset) batches.push(batch)
  }
  const nextOffset = Math.min(copy.nextOffset, hole.toOffset)
  const span = { fromOffset, nextOffset }
  const kept = segment.hasGaps
    ? (indexedBatches(segment, hole, batches, span) ??
      recognizedBatches(segment, hole, batches, span))
    : uncompactedBatches(batches, span)
  return kept && { records: Buffer.concat(kept), nextOffset }
}

/** The first batches of the copy, for as long as they have a record for every offset. */
export function completePrefix({ records }: Donation, fromOffset: number): Donation | undefined {
  let nextOffset = fromOffset
  let at = 0
  for (; at < records.length; at += batchSizeAt(records, at)) {
    const endOffset = lastOffsetAt(records, at) + 1
    if (baseOffsetAt(records, at) !== nextOffset) break
    if (nextOffset + recordCountAt(records, at) !== endOffset) break
    nextOffset = endOffset
  }
  return at === 0 ? undefined : { records: records.subarray(0, at), nextOffset }
}

interface Span {
  readonly fromOffset: number
  readonly nextOffset: number
}

/** Selects the batches for an uncompacted segment, which had a record for every offset. */
function uncompactedBatches(batches: Buffer[], span: Span): Buffer[] | undefined {
  let expected = span.fromOffset
  for (const batch of batches) {
    if (baseOffsetAt(batch, 0) !== expected) return undefined
    expected += recordCountAt(batch, 0)
    if (expected !== lastOffsetAt(batch, 0) + 1) return undefined
  }
  return expected === span.nextOffset ? batches : undefined
}

/**
 * Selects the batches by using the index of a compacted segment, which has the last offset and the
 * position of every batch.
 */
function indexedBatches(
  segment: Segment,
  hole: Stretch,
  batches: Buffer[],
  span: Span,
): Buffer[] | undefined {
  segment.verifyIndexes()
  const index = segment.indexes.offsets
  const first = index.floorOfPosition(hole.fromPosition)
  const isFromFile = segment.indexes.coverFile
  if (!isFromFile || first < 0 || index.positionAt(first) !== hole.fromPosition) return undefined
  const byLastOffset = new Map(batches.map((batch) => [lastOffsetAt(batch, 0), batch]))
  const kept: Buffer[] = []
  for (let i = first; i < index.count && index.positionAt(i) < hole.toPosition; i++) {
    const lastOffset = segment.baseOffset + index.offsetAt(i)
    if (lastOffset < span.fromOffset || lastOffset >= span.nextOffset) continue
    const end = i + 1 < index.count ? index.positionAt(i + 1) : segment.acceptedBytes
    const batch = byLastOffset.get(lastOffset)
    if (batch?.length !== end - index.positionAt(i)) return undefined
    kept.push(batch)
  }
  // If the index were sparse, an entry would span several batches and fail the size check above, so
  // no batch can have been left out.
  return kept.length > 0 ? kept : undefined
}

/**
 * Selects the batches by comparing them with the corrupt bytes, for a segment without a usable
 * index. A flipped bit leaves either the CRC field or the rest of a batch unchanged, which is
 * enough to recognize it. The batches must account for every byte of the hole.
 */
function recognizedBatches(
  segment: Segment,
  hole: Stretch,
  batches: Buffer[],
  span: Span,
): Buffer[] | undefined {
  const sizeBytes = hole.toPosition - hole.fromPosition
  if (sizeBytes === 0 || sizeBytes > COMPARED_BYTES_MAX) return undefined
  if (span.nextOffset < hole.toOffset) return undefined
  // The hole may also have held batches that were truncated from the end of the file.
  const isAtEnd = hole.toPosition === segment.acceptedBytes
  if (isAtEnd && segment.indexes.storedSums()?.logBytes !== segment.acceptedBytes) return undefined
  // An uncompacted copy with exactly the size of the hole must be what the hole held.
  const copyBytes = batches.reduce((sum, { length }) => sum + length, 0)
  const isWholeHole = span.fromOffset <= hole.fromOffset
  if (isWholeHole && copyBytes === sizeBytes && uncompactedBatches(batches, span)) return batches
  const bytes = Buffer.alloc(sizeBytes)
  segment.file.read(bytes, 0, sizeBytes, hole.fromPosition)
  let at = 0
  const kept = batches.filter((batch) => {
    if (!isRemnantOf(batch, bytes.subarray(at, at + batch.length))) return false
    at += batch.length
    return true
  })
  return at === sizeBytes ? kept : undefined
}

function isRemnantOf(batch: Buffer, bytes: Buffer): boolean {
  if (bytes.length !== batch.length) return false
  if (crcAt(bytes, 0) === crcAt(batch, 0)) return true
  const hasSameOffset = baseOffsetAt(bytes, 0) === baseOffsetAt(batch, 0)
  return hasSameOffset && bytes.subarray(ATTRIBUTES_AT).equals(batch.subarray(ATTRIBUTES_AT))
}
