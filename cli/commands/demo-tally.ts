/**
 * Tracks the outcome of each order in a demo. An order should be acknowledged once and consumed
 * once. Lost and duplicated orders are faults of the cluster. An order is read again when its
 * consumer is interrupted between consuming and committing.
 */
import { assert } from '../../base/assert.ts'

export interface Place {
  readonly partition: number
  readonly offset: number
}

export class Tally {
  acked = 0
  consumed = 0
  /** The number of times that an order was found at a second position in the log. */
  duplicated = 0
  /** The number of times that the same position was consumed again. */
  readAgain = 0
  /** The position at which each order was first consumed, by order number. */
  readonly #read: (Place | undefined)[] = []
  /** The orders that were acknowledged but have not been consumed yet. */
  readonly #missing = new Map<number, Place>()
  /** For each partition, the offset before which the group has consumed everything. */
  readonly #readTo = new Map<number, number>()

  get lag(): number {
    return this.#missing.size
  }

  /** The number of acknowledged orders that consumers have passed without receiving them. */
  get lost(): number {
    let count = 0
    for (const { partition, offset } of this.#missing.values()) {
      if (offset < (this.#readTo.get(partition) ?? 0)) count++
    }
    return count
  }

  ack(order: number, place: Place): void {
    assert(place.offset >= 0, 'an acknowledged order must have an offset')
    this.acked++
    if (this.#read[order] === undefined) this.#missing.set(order, place)
  }

  read(order: number, { partition, offset }: Place): void {
    const before = this.#read[order]
    if (before === undefined) {
      this.#read[order] = { partition, offset }
      this.consumed++
    } else if (before.partition === partition && before.offset === offset) this.readAgain++
    else this.duplicated++
    this.#missing.delete(order)
  }

  /** Tracks the progress of a consumer that resumed from the group's committed offset. */
  passed(partition: number, offset: number): void {
    this.#readTo.set(partition, Math.max(this.#readTo.get(partition) ?? 0, offset))
  }
}
