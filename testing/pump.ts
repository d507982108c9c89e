/**
 * Runs a simulation in real time. Its clock follows the real one, and it sleeps until an event is
 * due.
 *
 * Invariant: while the pump runs, virtual time is never ahead of real time.
 */
import { assert } from '../base/assert.ts'
import type { Clock, Timer } from '../base/clock.ts'
import type { Scheduler } from '../base/sim/scheduler.ts'

/** After a longer pause, such as a laptop's sleep, the simulation does not catch up. */
const LATE_MAX_MS = 500
const REAL_STEP_MS = 10

export class Pump {
  readonly #scheduler: Scheduler
  readonly #clock: Clock
  /** Virtual minus real time. */
  #offsetMs = 0
  #isClosed = false
  /** The number of real operations that the simulation is waiting for. */
  #pending = 0
  #wake: (() => void) | undefined
  #ended: Promise<void> | undefined

  constructor(scheduler: Scheduler, clock: Clock) {
    this.#scheduler = scheduler
    this.#clock = clock
    scheduler.onOutsideEvent = () => this.#wake?.()
  }

  /**
   * Runs the simulation as fast as possible until `work` settles, before the pump is started. While
   * a real operation is pending, time passes at its real speed. Returns false after `limitMs`.
   */
  async runAhead(work: Promise<unknown>, limitMs: number): Promise<boolean> {
    const scheduler = this.#scheduler
    let state: 'running' | 'settled' | 'late' = 'running'
    const settle = () => {
      state = 'settled'
    }
    work.then(settle, settle)
    const limit = scheduler.after(limitMs * 1000, 'limit', () => {
      state = 'late'
    })
    while (state === 'running') {
      await scheduler.runUntil(() => state !== 'running' || this.#pending > 0, limitMs)
      if (this.#pending === 0) continue
      const fromMs = this.#clock.monotonicMs()
      await this.#sleep(REAL_STEP_MS)
      await scheduler.runFor(Math.min(this.#clock.monotonicMs() - fromMs, LATE_MAX_MS))
    }
    limit.cancel()
    return state === 'settled'
  }

  /** Keeps virtual time from running ahead of a real operation. */
  waitFor<T>(work: Promise<T>): Promise<T> {
    this.#pending++
    return work.finally(() => {
      this.#pending--
      this.#wake?.()
    })
  }

  start(): void {
    assert(this.#ended === undefined, 'the pump must be started only once')
    this.#offsetMs = this.#scheduler.nowMs - this.#clock.monotonicMs()
    this.#ended = this.#loop()
  }

  async close(): Promise<void> {
    this.#isClosed = true
    this.#wake?.()
    await this.#ended
  }

  async #loop(): Promise<void> {
    while (!this.#isClosed) {
      const late = this.#targetMs() - this.#scheduler.nowMs
      if (late > LATE_MAX_MS) this.#offsetMs -= late - LATE_MAX_MS
      await this.#scheduler.run(this.#targetMs())
      const waitMs = this.#scheduler.nextAtMs - this.#targetMs()
      if (!this.#isClosed && waitMs > 0) await this.#sleep(waitMs)
    }
  }

  #targetMs(): number {
    return this.#clock.monotonicMs() + this.#offsetMs
  }

  /** Sleeps for `waitMs`, or until something happens outside the simulation. */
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
