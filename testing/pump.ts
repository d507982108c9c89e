/**
 * Runs a simulation in real time. Its clock follows the real one, and it sleeps until an event is
 * due or `wake` is called.
 *
 * Invariant: while the pump runs, virtual time is never ahead of real time.
 */
import { assert } from '../base/assert.ts'
import type { Clock, Timer } from '../base/clock.ts'
import type { Scheduler } from '../base/sim/scheduler.ts'

/** After a longer pause, such as a laptop's sleep, the simulation does not catch up. */
const LATE_MAX_MS = 500

export class Pump {
  readonly #scheduler: Scheduler
  readonly #clock: Clock
  /** Virtual minus real time. */
  #offsetMs = 0
  #isClosed = false
  #isAwake = false
  #wake: (() => void) | undefined
  #ended: Promise<void> | undefined

  constructor(scheduler: Scheduler, clock: Clock) {
    this.#scheduler = scheduler
    this.#clock = clock
  }

  start(): void {
    assert(this.#ended === undefined, 'the pump must be started only once')
    this.#offsetMs = this.#scheduler.nowMs - this.#clock.monotonicMs()
    this.#ended = this.#loop()
  }

  /** Call when an external event has arrived. */
  wake(): void {
    this.#isAwake = true
    this.#wake?.()
  }

  async close(): Promise<void> {
    this.#isClosed = true
    this.wake()
    await this.#ended
  }

  async #loop(): Promise<void> {
    while (!this.#isClosed) {
      this.#isAwake = false
      const late = this.#targetMs() - this.#scheduler.nowMs
      if (late > LATE_MAX_MS) this.#offsetMs -= late - LATE_MAX_MS
      await this.#scheduler.run(this.#targetMs())
      const waitMs = this.#scheduler.nextAtMs - this.#targetMs()
      if (!this.#isAwake && waitMs > 0) await this.#sleep(waitMs)
    }
  }

  #targetMs(): number {
    return this.#clock.monotonicMs() + this.#offsetMs
  }

  /** Sleeps for `waitMs`, or until `wake` is called. */
  #sleep(waitMs: number): Promise<void> {
    return new Promise((resolve) => {
      let timer: Timer | undefined
      this.#wake = () => {
        this.#wake = undefined
        timer?.cancel()
        resolve()
      }
      if (Number.isFinite(waitMs)) timer = this.#clock.after(waitMs, this.#wake)
    })
  }
}
