/**
 * Recreates the transaction markers that were in a range dropped with `skip-corrupt`. Without its
 * marker, a transaction would merge with the producer's next transaction and share its outcome.
 */
import {
  BASE_OFFSET_AT,
  baseSequenceAt,
  isControlAt,
  LEADER_EPOCH_AT,
  producerEpochAt,
  producerIdAt,
  writeInt32,
  writeInt64,
} from '../../../base/wire/batch/batch-layout.ts'
import type { Producer } from '../producers/producer.ts'
import { Producers } from '../producers/producer-state.ts'
import { type AbortedEntry, encodeMarker, readMarker } from '../producers/transaction-index.ts'
import type { CorruptRange } from '../segment/corrupt-ranges.ts'
import { scanIntact } from '../segment/scan.ts'
import type { Segment } from '../segment/segment.ts'
import type { LogState } from '../state/log-state.ts'
import { loadSnapshot } from '../state/segment-files.ts'

/**
 * The marker batches to write at the start of `range`, which is in `segment`. `before` is the
 * producer state at that point. Rejects with StorageError.
 */
export async function lostMarkers(
  state: LogState,
  segment: Segment,
  range: CorruptRange,
  before: Producers,
): Promise<Buffer> {
  const open = before.allInTransaction()
  if (open.length === 0) return Buffer.alloc(0)
  const later = state.segmentsFrom(segment.baseOffset)
  const committing = await committedNext(later, range.toOffset, open)
  const atEnd = new Producers()
  await loadSnapshot(state, segment.nextOffset, atEnd)
  const markers: { producer: Producer; isAbort: boolean }[] = []
  for (const producer of open.sort((a, b) => a.producerId - b.producerId)) {
    const { producerId, transactionStart } = producer
    const aborted = abortOf(later, producer)
    // The snapshot's transaction start can be lower than the replayed one, because compaction may
    // have removed the transaction's first records.
    const startAtEnd = atEnd.get(producerId)?.transactionStart ?? -1
    if (aborted !== undefined) {
      if (aborted.lastOffset < range.toOffset) markers.push({ producer, isAbort: true })
    } else if (startAtEnd < 0 || startAtEnd > transactionStart) {
      // If the transaction index was lost too, the outcome is unknown, and aborting is safer.
      const isAbort = segment.indexes.mayLackAborts
      const isLost = isAbort
        ? !(await heldOnlyData(segment, range, producer))
        : !committing.has(producerId)
      if (isLost) markers.push({ producer, isAbort })
    }
  }
  const batches = markers.slice(0, range.toOffset - range.fromOffset).map((one, i) => {
    const { producerId, epoch: producerEpoch, coordinatorEpoch, lastTimestampMs } = one.producer
    const identity = { producerId, producerEpoch, coordinatorEpoch }
    const batch = encodeMarker({ ...identity, timestampMs: lastTimestampMs, isAbort: one.isAbort })
    writeInt64(batch, BASE_OFFSET_AT, range.fromOffset + i)
    writeInt32(batch, LEADER_EPOCH_AT, state.epochs.at(range.fromOffset + i))
    return batch
  })
  return Buffer.concat(batches)
}

/** True if the producer's sequence numbers account for every offset of the range. */
async function heldOnlyData(
  segment: Segment,
  { fromOffset, toOffset }: CorruptRange,
  producer: Producer,
): Promise<boolean> {
  let isData = false
  await scanIntact(segment, 0, (buffer, at, _end, _position, baseOffset) => {
    if (baseOffset < toOffset || producerIdAt(buffer, at) !== producer.producerId) return false
    const missing = baseSequenceAt(buffer, at) - producer.lastSequence - 1
    const isSameEpoch = producerEpochAt(buffer, at) === producer.epoch
    isData = isSameEpoch && !isControlAt(buffer, at) && missing === toOffset - fromOffset
    return true
  })
  return isData
}

/** Returns the aborted transaction index entry for the producer's open transaction, if any. */
function abortOf(segments: readonly Segment[], producer: Producer): AbortedEntry | undefined {
  const { producerId, transactionStart } = producer
  for (const segment of segments) {
    segment.load()
    const entry = segment.indexes.aborted.all()?.find((one) => {
      const covers = one.firstOffset <= transactionStart && transactionStart < one.lastOffset
      return one.producerId === producerId && covers
    })
    if (entry !== undefined) return entry
  }
  return undefined
}

/** The producers whose first marker from `offset` on is a commit. */
async function committedNext(
  segments: readonly Segment[],
  offset: number,
  producers: readonly Producer[],
): Promise<Set<number>> {
  const awaited = new Set(producers.map(({ producerId }) => producerId))
  const committing = new Set<number>()
  for (const segment of segments) {
    if (awaited.size === 0) break
    await scanIntact(segment, 0, (buffer, at, end, _position, baseOffset) => {
      if (baseOffset < offset || !isControlAt(buffer, at)) return false
      const producerId = producerIdAt(buffer, at)
      const isCommit = awaited.delete(producerId) && readMarker(buffer, at, end)?.isAbort === false
      if (isCommit && !abortsWithin(segments, producerId, offset, baseOffset)) {
        committing.add(producerId)
      }
      return awaited.size === 0
    })
  }
  return committing
}

/**
 * Whether the transaction indexes list an abort marker of the producer in the range. This also
 * finds markers that a scan misses because they are in a later hole.
 */
function abortsWithin(
  segments: readonly Segment[],
  producerId: number,
  fromOffset: number,
  toOffset: number,
): boolean {
  return segments.some((segment) => {
    if (segment.baseOffset >= toOffset) return false
    segment.load()
    return segment.indexes.aborted.all()?.some((entry) => {
      const isWithin = entry.lastOffset >= fromOffset && entry.lastOffset < toOffset
      return isWithin && entry.producerId === producerId
    })
  })
}
