/** Tracks callers that wait, with a timeout, for an offset to be applied or for a read index. */
import { assert } from '../base/assert.ts'
import type { Clock, Timer } from '../base/clock.ts'
import { NotLeaderError, QuorumTimeoutError } from './errors.ts'

interface Wait<T> {
  readonly timer: Timer
  resolve(value: T): void
  reject(error: unknown): void
}

interface AppliedWait extends Wait<void> {
  readonly endOffset: number
}

export class Waits {
  readonly #clock: Clock
  readonly #reads = new Map<number, Wait<number>>()
  readonly #applied = new Set<AppliedWait>()
  #nextContext = 1

  constructor(clock: Clock) {
    this.#clock = clock
  }

  read(timeoutMs: number): { context: number; promise: Promise<number> } {
    assert(timeoutMs > 0, 'the timeout is positive')
    const context = this.#nextContext++
    const promise = new Promise<number>((resolve, reject) => {
      const timer = this.#clock.after(timeoutMs, () => {
        this.#reads.delete(context)
        reject(new QuorumTimeoutError('timed out waiting for the quorum leader to confirm a read'))
      })
      this.#reads.set(context, { timer, resolve, reject })
    })
    return { context, promise }
  }

  resolveRead(context: number, offset: number): void {
    const wait = this.#reads.get(context)
    if (wait === undefined) return
    this.#reads.delete(context)
    wait.timer.cancel()
    if (offset >= 0) wait.resolve(offset)
    else wait.reject(new NotLeaderError('no leader is known'))
  }

  applied(current: number, endOffset: number, timeoutMs: number): Promise<void> {
    assert(endOffset >= 0 && timeoutMs >= 0, 'the offset and the timeout are not negative')
    if (current >= endOffset) return Promise.resolve()
    return new Promise((resolve, reject) => {
      const timer = this.#clock.after(timeoutMs, () => {
        this.#applied.delete(wait)
        reject(new QuorumTimeoutError(`offset ${endOffset} was not applied in time`))
      })
      const wait: AppliedWait = { endOffset, timer, resolve, reject }
      this.#applied.add(wait)
    })
  }

  appliedTo(endOffset: number): void {
    for (const wait of this.#applied) {
      if (wait.endOffset > endOffset) continue
      this.#applied.delete(wait)
      wait.timer.cancel()
      wait.resolve()
    }
  }

  fail(error: unknown): void {
    for (const wait of [...this.#reads.values(), ...this.#applied]) {
      wait.timer.cancel()
      wait.reject(error)
    }
    this.#reads.clear()
    this.#applied.clear()
  }
}
