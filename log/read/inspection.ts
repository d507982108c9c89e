/** Queries that need no record reads: producers, aborted transactions and the recovery point. */

import { CorruptionError } from '../../base/errors.ts'
import type { AbortedRange, LastOfProducer } from '../compaction/batch-cleaner.ts'
import type { Segment } from '../segment/segment.ts'
import type { LogState } from '../state/log-state.ts'

export interface AbortedTransaction {
  readonly producerId: number
  readonly firstOffset: number
}

export interface ActiveProducer {
  readonly producerId: number
  readonly producerEpoch: number
  readonly lastSequence: number
  readonly lastTimestampMs: number
  readonly coordinatorEpoch: number
  /** -1 when no transaction is open. */
  readonly currentTransactionStartOffset: number
}

export function activeProducersOf(state: LogState): ActiveProducer[] {
  return Array.from(state.producers.values(), (producer) => ({
    producerId: producer.producerId,
    producerEpoch: producer.epoch,
    lastSequence: producer.lastSequence,
    lastTimestampMs: producer.lastTimestampMs,
    coordinatorEpoch: producer.coordinatorEpoch,
    currentTransactionStartOffset: producer.transactionStart,
  }))
}

/** Identifies each producer's last batch, which compaction must preserve. */
export function lastOfProducersOf(state: LogState): ReadonlyMap<number, LastOfProducer> {
  const result = new Map<number, LastOfProducer>()
  for (const producer of state.producers.values()) {
    const lastDataOffset = producer.last?.lastOffset ?? -1
    result.set(producer.producerId, { producerEpoch: producer.epoch, lastDataOffset })
  }
  return result
}

/**
 * Returns the aborted transactions that overlap [fromOffset, toOffset). If a transaction index is
 * corrupt, marks it for rebuilding and throws CorruptionError.
 */
export function abortedRangesOf(
  state: LogState,
  fromOffset: number,
  toOffset: number,
): AbortedRange[] {
  if (state.integrity.hasUndecided(fromOffset, toOffset)) {
    throw new CorruptionError(state.directory, 'a transaction marker may be in a corrupt range')
  }
  const ranges: AbortedRange[] = []
  let segment: Segment | undefined = state.segmentAt(fromOffset)
  for (; segment !== undefined; segment = segment.next) {
    if (segment.indexes.aborted === undefined) segment.load()
    if (segment.indexes.aborted === undefined) {
      segment.indexes.needsRebuild = true
      throw new CorruptionError(segment.stem, 'the transaction index is corrupt')
    }
    for (const entry of segment.indexes.aborted) {
      if (entry.lastOffset >= fromOffset && entry.firstOffset < toOffset) ranges.push(entry)
      if (entry.lastStableOffset >= toOffset) return ranges
    }
  }
  return ranges
}

/** The offset below which the records, leader epochs and closed segments' indexes are durable. */
export function recoveryPointOf(state: LogState): number {
  const { epochs, syncedOffset } = state
  const point = Math.min(syncedOffset, epochs.unsavedFrom ?? syncedOffset)
  let segment = state.first
  while (segment.next !== undefined && segment.indexes.isDurable) segment = segment.next
  return segment.next === undefined ? point : Math.min(point, segment.baseOffset)
}
