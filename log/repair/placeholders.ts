/**
 * Empty batches that stand in for records that were given up, like those that compaction leaves.
 * Being batches, they reach every replica and survive a rebuild of the producer state.
 */
import { emptyBatch } from '../compaction/batch-cleaner.ts'
import { NO_TIMESTAMP } from '../format/batch-layout.ts'
import { type BatchOptions, encodeBatch } from '../format/records.ts'
import type { LogState } from '../log-state.ts'
import { Producers } from '../producers/producer-state.ts'
import type { CorruptRange } from '../segment/corrupt-ranges.ts'
import type { Segment } from '../segment/segment.ts'
import { loadSnapshot } from '../segment/segment-files.ts'

/** Returns the batches to write for a skipped range of `segment`. Throws StorageError. */
export function placeholders(state: LogState, segment: Segment, range: CorruptRange): Buffer {
  const { fromOffset, toOffset } = range
  const byOffset = new Map<number, BatchOptions & { readonly timestampMs: number }>()
  // A fetch advances only by receiving a batch, so it could never cross a gap at the log's end.
  if (toOffset === segment.nextOffset && toOffset > fromOffset) {
    byOffset.set(toOffset - 1, { timestampMs: NO_TIMESTAMP })
  }
  // Without its last sequence number, a producer's next batch would be out of order.
  const atEnd = new Producers()
  loadSnapshot(state, segment.nextOffset, atEnd)
  for (const { producerId, epoch, last, transactionStart } of atEnd.values()) {
    if (last === undefined || last.lastOffset < fromOffset || last.lastOffset >= toOffset) continue
    byOffset.set(last.lastOffset, {
      producerId,
      producerEpoch: epoch,
      baseSequence: last.lastSequence,
      isTransactional: transactionStart >= 0,
      timestampMs: last.timestampMs,
    })
  }
  const batches = [...byOffset]
    .sort(([one], [other]) => one - other)
    .map(([baseOffset, { timestampMs, ...producer }]) => {
      const options = { ...producer, baseOffset, leaderEpoch: state.epochs.at(baseOffset) }
      return emptyBatch(encodeBatch([{ timestampMs, key: null, value: null }], options), 0)
    })
  return Buffer.concat(batches)
}
