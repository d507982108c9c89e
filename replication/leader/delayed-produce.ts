/**
 * The produce purgatory: delayed requests that wait for their records to be written or replicated.
 * They form a linked list, which touches less memory than arrays for each partition would. Offsets
 * are added in ascending order, except for duplicates of earlier batches, which complete after the
 * entries ahead of them.
 */
import { assert } from '../../base/assert.ts'

export interface AckWaiter {
  /** `error` is 0 on success. */
  onAck(slot: number, error: number): void
}

interface Waiting {
  readonly lastOffset: number
  readonly deadlineMs: number
  readonly waiter: AckWaiter
  readonly slot: number
  next: Waiting | undefined
}

export class AckWaiters {
  #first: Waiting | undefined = undefined
  #last: Waiting | undefined = undefined
  #size = 0

  get size(): number {
    return this.#size
  }

  add(lastOffset: number, deadlineMs: number, waiter: AckWaiter, slot: number): void {
    this.#push({ lastOffset, deadlineMs, waiter, slot, next: undefined })
  }

  /** Completes waiters in order, for as long as their last offset is below `limit`. */
  release(limit: number): void {
    while (this.#first !== undefined && this.#first.lastOffset < limit) {
      const { waiter, slot } = this.#shift()
      waiter.onAck(slot, 0)
    }
  }

  /** Fails all waiters with `error`. */
  failAll(error: number): void {
    this.#fail(error, () => true)
  }

  /** Fails the waiters at or above `offset` with `error`, and keeps the others in order. */
  failFrom(offset: number, error: number): void {
    this.#fail(error, ({ lastOffset }) => lastOffset >= offset)
  }

  /** Fails the waiters whose deadline has passed with `error`. */
  expire(monotonicMs: number, error: number): void {
    this.#fail(error, ({ deadlineMs }) => deadlineMs <= monotonicMs)
  }

  /** Fails all waiters that have a deadline with `error`. */
  failTimed(error: number): void {
    this.#fail(error, ({ deadlineMs }) => deadlineMs !== Number.POSITIVE_INFINITY)
  }

  #fail(error: number, fails: (waiting: Waiting) => boolean): void {
    assert(error !== 0, 'a failure has an error code')
    for (let left = this.#size; left > 0; left--) {
      const waiting = this.#shift()
      if (fails(waiting)) waiting.waiter.onAck(waiting.slot, error)
      else this.#push(waiting)
    }
  }

  #push(waiting: Waiting): void {
    if (this.#last === undefined) this.#first = waiting
    else this.#last.next = waiting
    this.#last = waiting
    this.#size++
  }

  #shift(): Waiting {
    const first = this.#first
    assert(first !== undefined, 'a request is waiting')
    this.#first = first.next
    if (first.next === undefined) this.#last = undefined
    first.next = undefined
    this.#size--
    return first
  }
}
