/**
 * Identifies the batches of aborted transactions, which a read_committed consumer skips. A Fetch
 * response lists these transactions by producer ID and first offset, and each ends at its marker.
 */
import {
  isControlAt,
  isTransactionalAt,
  lastOffsetAt,
  producerIdAt,
} from '../../base/wire/batch/batch-layout.ts'

export interface AbortedTransaction {
  readonly producerId: number
  readonly firstOffset: number
}

export class AbortedBatches {
  /** Aborted transactions not reached yet, in descending order of first offset. */
  readonly #later: AbortedTransaction[]
  readonly #open = new Set<number>()

  constructor(aborted: readonly AbortedTransaction[]) {
    this.#later = [...aborted].sort((one, other) => other.firstOffset - one.firstOffset)
  }

  /** Returns true if the batch is aborted. Must be called for every batch, in order. */
  has(source: Buffer, at: number): boolean {
    const lastOffset = lastOffsetAt(source, at)
    while (this.#later.length > 0 && this.#later.at(-1)!.firstOffset <= lastOffset) {
      this.#open.add(this.#later.pop()!.producerId)
    }
    if (!isTransactionalAt(source, at)) return false
    const producerId = producerIdAt(source, at)
    if (!this.#open.has(producerId)) return false
    // The marker ends the transaction. The producer's later batches belong to another.
    if (isControlAt(source, at)) this.#open.delete(producerId)
    return true
  }
}
