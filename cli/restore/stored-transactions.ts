/**
 * Determines the outcome of the transactions in a log directory from its batches alone. A batch
 * belongs to the transaction that its producer's next marker ends, unless data is missing between
 * the two: the missing data may have held an abort marker, so the outcome is then undecided.
 */

import { readBatchHeader } from '../../base/wire/batch/records.ts'
import { readMarker } from '../../storage/log/producers/transaction-index.ts'

/** An undecided transaction was still open at the end of the log, or its marker may be lost. */
export type Outcome = 'committed' | 'aborted' | 'undecided'

export interface StoredBatch {
  readonly bytes: Buffer
  /** Base offset in the file name, if this is the first intact batch of a segment. */
  readonly segmentOffset: number | undefined
  /** Corrupt bytes were skipped between the previous batch and this one. */
  readonly followsCorruption: boolean
}

interface Transaction {
  readonly producerEpoch: number
  /** Position of its last data batch among all batches. */
  lastIndex: number
  outcome: Outcome
}

/** Reads the batches three times, and yields each data batch with its outcome. */
export function* withOutcomes(
  batches: () => Iterable<StoredBatch>,
): Generator<{ bytes: Buffer; outcome: Outcome }> {
  const byProducer = findTransactions(batches(), isCompacted(batches()))
  for (const transactions of byProducer.values()) transactions.reverse()
  let index = 0
  for (const { bytes } of batches()) {
    index++
    const { isControl, isTransactional, producerId } = readBatchHeader(bytes, 0)
    if (isControl) continue
    const remaining = isTransactional ? (byProducer.get(producerId) ?? []) : undefined
    const transaction = remaining?.at(-1)
    if (transaction?.lastIndex === index) remaining?.pop()
    yield { bytes, outcome: isTransactional ? (transaction?.outcome ?? 'undecided') : 'committed' }
  }
}

function findTransactions(
  batches: Iterable<StoredBatch>,
  allowsGaps: boolean,
): Map<number, Transaction[]> {
  const byProducer = new Map<number, Transaction[]>()
  const open = new Map<number, Transaction>()
  let index = 0
  let nextOffset = 0
  for (const { bytes, followsCorruption } of batches) {
    index++
    const header = readBatchHeader(bytes, 0)
    const { producerId, producerEpoch } = header
    if (followsCorruption || (!allowsGaps && header.baseOffset > nextOffset)) open.clear()
    nextOffset = header.lastOffset + 1
    if (!header.isTransactional) continue
    let transaction = open.get(producerId)
    if (header.isControl) {
      const marker = readMarker(bytes, 0, bytes.length)
      if (marker === undefined || transaction === undefined) continue
      transaction.outcome = marker.isAbort ? 'aborted' : 'committed'
      open.delete(producerId)
      continue
    }
    // All records of a transaction have the same producer epoch.
    if (transaction?.producerEpoch !== producerEpoch) {
      transaction = { producerEpoch, lastIndex: index, outcome: 'undecided' }
      open.set(producerId, transaction)
      const transactions = byProducer.get(producerId) ?? []
      transactions.push(transaction)
      byProducer.set(producerId, transactions)
    }
    transaction.lastIndex = index
  }
  return byProducer
}

/**
 * Only compaction leaves gaps inside a segment. It never removes the marker of a record that it
 * keeps, so the gaps of a compacted log are harmless. In other logs a gap is a missing segment.
 */
function isCompacted(batches: Iterable<StoredBatch>): boolean {
  let nextOffset = 0
  for (const { bytes, segmentOffset, followsCorruption } of batches) {
    const { baseOffset, lastOffset, recordCount } = readBatchHeader(bytes, 0)
    if (recordCount <= lastOffset - baseOffset) return true
    if (!followsCorruption && baseOffset > (segmentOffset ?? nextOffset)) return true
    nextOffset = lastOffset + 1
  }
  return false
}
