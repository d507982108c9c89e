/**
 * Empty batches that stand in for records that were given up, like those that compaction leaves.
 * Being batches, they reach every replica and survive a rebuild of the producer state.
 */

import { Slices } from '../../../base/slices.ts'
import { NO_TIMESTAMP } from '../../../base/wire/batch/batch-layout.ts'
import { placeholderBatch } from '../../../base/wire/batch/empty-batch.ts'
import type { BatchOptions } from '../../../base/wire/batch/records.ts'
import type { Producer } from '../producers/producer.ts'
import { Producers } from '../producers/producer-state.ts'
import type { CorruptRange } from '../segment/corrupt-ranges.ts'
import type { Segment } from '../segment/segment.ts'
import type { LogState } from '../state/log-state.ts'
import { loadSnapshot } from '../state/segment-files.ts'

type Header = BatchOptions & { readonly timestampMs: number }

/** Returns an empty batch that occupies `baseOffset`. By default it has no producer. */
export function placeholderAt(
  state: LogState,
  baseOffset: number,
  { timestampMs, ...producer }: Header = { timestampMs: NO_TIMESTAMP },
): Buffer {
  const options = { ...producer, baseOffset, leaderEpoch: state.epochs.at(baseOffset) }
  return placeholderBatch(timestampMs, options)
}

/**
 * Returns the batches to write for a skipped range of `segment`. Recreated transaction markers
 * occupy the range's offsets below `freeOffset`. Rejects with StorageError.
 */
export async function placeholders(
  state: LogState,
  segment: Segment,
  { fromOffset, toOffset }: CorruptRange,
  freeOffset: number,
): Promise<Buffer> {
  // Without its last sequence number, a producer's next batch would be out of order.
  const atEnd = new Producers()
  const isLoaded = await loadSnapshot(state, segment.nextOffset, atEnd)
  const producers = isLoaded ? atEnd : state.producers.copy()
  const affected: Producer[] = []
  await new Slices(state.deps.clock).each(producers.values(), (producer) => {
    const { last } = producer
    if (last && last.lastOffset >= fromOffset && last.lastOffset < toOffset) affected.push(producer)
  })
  affected.sort((one, other) => one.last!.lastOffset - other.last!.lastOffset)
  const batches: Buffer[] = []
  let nextOffset = freeOffset
  for (const { producerId, epoch, last, transactionStart } of affected) {
    const offset = Math.max(nextOffset, last!.lastOffset)
    if (offset >= toOffset) break
    const header = {
      producerId,
      producerEpoch: epoch,
      baseSequence: last!.lastSequence,
      isTransactional: transactionStart >= 0 && transactionStart < toOffset,
      timestampMs: last!.timestampMs,
    }
    batches.push(placeholderAt(state, offset, header))
    nextOffset = offset + 1
  }
  // A fetch advances only by receiving a batch, so it could not cross a gap that ends at the log
  // end offset or at the last stable offset.
  if (nextOffset < toOffset) batches.push(placeholderAt(state, toOffset - 1))
  return Buffer.concat(batches)
}
