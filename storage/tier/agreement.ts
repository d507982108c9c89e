/** Compares a local log with a stored range by their leader epochs, as replicas do (KIP-101). */
import type { PartitionLog } from '../log/partition-log.ts'
import type { StoredRange, TierPointer } from './format.ts'

/** The first offset that clients can read. The local log decides while the tier has nothing. */
export function earliestOffsetOf(pointer: TierPointer | undefined, log: PartitionLog): number {
  if (pointer === undefined) return log.logStartOffset
  const { earliestOffset, range } = pointer
  return range.manifest === '' ? Math.max(earliestOffset, log.logStartOffset) : earliestOffset
}

/** Whether the log continues the range: it reaches the range's end, with the same epoch. */
export function continues(log: PartitionLog, { endOffset, epochs }: StoredRange): boolean {
  if (log.logEndOffset < endOffset) return false
  if (endOffset <= log.logStartOffset || epochs.length === 0) return true
  return log.epochForOffset(endOffset - 1) === epochs.at(-1)!.epoch
}

/** The offset up to which the log is known to have the same records as the range. */
export function agreedOffset(log: PartitionLog, range: StoredRange): number {
  let epochEnd = range.endOffset
  for (const { epoch, startOffset } of range.epochs.toReversed()) {
    const offset = Math.min(log.endOffsetForEpoch(epoch).endOffset, epochEnd)
    if (offset > log.logStartOffset && log.epochForOffset(offset - 1) === epoch) return offset
    epochEnd = startOffset
  }
  return log.logStartOffset
}
