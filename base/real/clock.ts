/** The system's clocks and timers. */
import type { Clock, Timer } from '../clock.ts'

/** Node's maximum timer delay. A longer one would overflow and fire immediately. */
const TIMER_MS_MAX = 2 ** 31 - 1
/** Timers of at least this length get 1 ms extra, because firing early costs a second wakeup. */
const COARSE_FROM_MS = 50

class RealTimer implements Timer {
  readonly #dueMs: number
  readonly #run: () => void
  #timeout: NodeJS.Timeout | undefined

  constructor(delayMs: number, run: () => void) {
    this.#dueMs = performance.now() + delayMs
    this.#run = run
    this.#arm(delayMs >= COARSE_FROM_MS ? delayMs + 1 : delayMs)
  }

  cancel(): void {
    clearTimeout(this.#timeout)
    this.#timeout = undefined
  }

  #arm(delayMs: number): void {
    this.#timeout = setTimeout(() => this.#fired(), Math.min(Math.ceil(delayMs), TIMER_MS_MAX))
  }

  /** Node's timers have millisecond resolution and may fire up to 1 ms early. */
  #fired(): void {
    const restMs = this.#dueMs - performance.now()
    if (restMs > 0) {
      this.#arm(restMs)
      return
    }
    this.#timeout = undefined
    this.#run()
  }
}

export const realClock: Clock = {
  nowMs: () => Date.now(),
  monotonicMs: () => performance.now(),
  after: (delayMs, run) => new RealTimer(Math.max(0, delayMs), run),
  soon(run) {
    setImmediate(run)
  },
}

/**
 * Returns the date that a test in this process sees, and that its clients put on their records. It
 * may be fake, whereas a plain `Date` in the program's bundle is the real one.
 */
export const testDateMs = (): number => globalThis.Date.now()
