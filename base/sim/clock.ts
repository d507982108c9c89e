/**
 * A node's simulated clock. The wall clock may be offset, drift and jump, while monotonic time and
 * timers follow the scheduler. The timers of a dead process never fire.
 */
import type { Clock, Timer } from '../clock.ts'
import type { Scheduler, SimEvent } from './scheduler.ts'

/** Wall clock at the start of each simulation: 2026-01-01T00:00:00Z. */
export const SIM_EPOCH_MS = 1_767_225_600_000

/** Ties callbacks to the lifetime of a simulated process. */
export interface Life {
  /** Runs `act` now, defers it if the process is frozen, or drops it if the process has exited. */
  run(act: () => void): void
}

const ALWAYS_ALIVE: Life = { run: (act) => act() }

export class SimClock implements Clock {
  /** Added to the wall clock; may be changed at any time, as an operator or NTP would. */
  offsetMs = 0
  /** The drift of the wall clock, in milliseconds per second of virtual time. */
  skewMsPerSecond = 0
  /** Added to the monotonic clock. A test raises it to stand for work that takes time. */
  busyMs = 0
  /** The number of timers that have neither fired nor been cancelled. */
  pendingTimers = 0
  readonly #scheduler: Scheduler
  readonly #life: Life
  readonly #timerLabel: string
  readonly #soonLabel: string

  constructor(scheduler: Scheduler, life: Life = ALWAYS_ALIVE, label = 'clock') {
    this.#scheduler = scheduler
    this.#life = life
    this.#timerLabel = `${label} timer`
    this.#soonLabel = `${label} soon`
  }

  nowMs(): number {
    const elapsedMs = this.#scheduler.nowUs / 1000
    const skewMs = (elapsedMs / 1000) * this.skewMsPerSecond
    return Math.floor(SIM_EPOCH_MS + this.offsetMs + elapsedMs + skewMs)
  }

  monotonicMs(): number {
    return this.#scheduler.nowUs / 1000 + this.busyMs
  }

  after(delayMs: number, run: () => void): Timer {
    this.pendingTimers++
    const timer = new SimTimer(run, () => {
      this.pendingTimers--
    })
    timer.event = this.#scheduler.after(delayMs * 1000, this.#timerLabel, () => {
      this.#life.run(() => timer.fire())
    })
    return timer
  }

  soon(run: () => void): void {
    this.#scheduler.after(0, this.#soonLabel, () => this.#life.run(run))
  }
}

/** A timer that can still be cancelled if it became due while its process was frozen. */
class SimTimer implements Timer {
  event: SimEvent | undefined
  #run: (() => void) | undefined
  readonly #settled: () => void

  constructor(run: () => void, settled: () => void) {
    this.#run = run
    this.#settled = settled
  }

  fire(): void {
    const run = this.#run
    if (run === undefined) return
    this.#run = undefined
    this.#settled()
    run()
  }

  cancel(): void {
    if (this.#run === undefined) return
    this.#run = undefined
    this.#settled()
    this.event?.cancel()
  }
}
