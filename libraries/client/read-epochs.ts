/**
 * Log truncation detection for consumers (KIP-320). Tracks the leader epochs of the records read
 * from a partition, to detect that the log has lost some (after an unclean election or a wiped
 * disk) and to find where it diverged.
 *
 * Invariant: epochs and their start offsets increase.
 */
import { assert } from '../../base/assert.ts'

/** A leader's largest epoch that is not above the requested one, and that epoch's end offset. */
export interface EpochEnd {
  readonly epoch: number
  readonly endOffset: number
}

interface ReadEpoch {
  readonly epoch: number
  readonly startOffset: number
}

/**
 * Maximum number of epochs to remember. More would be needed only after this many leader elections
 * that each lost records.
 */
const EPOCHS_MAX = 64

export class ReadEpochs {
  readonly #epochs: ReadEpoch[] = []

  /** `epoch` is -1 if unknown. Epochs before `offset` are always unknown. */
  constructor(epoch: number, offset: number) {
    if (epoch >= 0) this.#epochs.push({ epoch, startOffset: offset })
  }

  /** The epoch of the last batch read, or -1 if unknown. */
  get last(): number {
    return this.#epochs.at(-1)?.epoch ?? -1
  }

  /** Records a batch's epoch. A missing or lower epoch clears the history. */
  onRead(epoch: number, baseOffset: number): void {
    if (epoch < this.last) this.#epochs.length = 0
    if (epoch < 0 || epoch === this.last) return
    this.#epochs.push({ epoch, startOffset: baseOffset })
    if (this.#epochs.length > EPOCHS_MAX) this.#epochs.shift()
  }

  /** Returns true if the leader's log diverges before the consumer's position `offset`. */
  hasParted({ epoch, endOffset }: EpochEnd, offset: number): boolean {
    return epoch < this.last || endOffset < offset
  }

  /** Forgets the epochs that the leader does not have, and returns the offset to resume from. */
  rewind({ epoch, endOffset }: EpochEnd, offset: number): number {
    assert(epoch >= 0 && endOffset >= 0, 'the leader reported a valid diverging epoch')
    let next = Math.min(offset, endOffset)
    for (;;) {
      const last = this.#epochs.at(-1)
      if (last === undefined || (last.epoch <= epoch && last.startOffset < endOffset)) break
      next = Math.min(next, last.startOffset)
      this.#epochs.pop()
    }
    // As far as is known, both logs are identical before `next`.
    if (this.last === -1) this.#epochs.push({ epoch, startOffset: next })
    return next
  }
}
