/** The clock and timer interfaces, which have real and simulated implementations. */

export interface Timer {
  /** Cancels the timer, so that its callback never runs. Idempotent. */
  cancel(): void
}

export interface Clock {
  /**
   * Wall-clock time in whole milliseconds since 1970. It may jump, so never use it for durations.
   */
  nowMs(): number
  /** Monotonic time in fractional milliseconds, for measuring durations. */
  monotonicMs(): number
  /** Runs once, not before `delayMs` of monotonic time. Never runs synchronously. */
  after(delayMs: number, run: () => void): Timer
  /**
   * Runs a callback at the end of this event loop turn, after the pending events. Callbacks run in
   * the order in which they were scheduled, without any delay.
   */
  soon(run: () => void): void
}

/** Resolves after `delayMs`. For I/O code only, because the synchronous core uses no promises. */
export function delay(clock: Clock, delayMs: number): Promise<void> {
  return new Promise((resolve) => {
    clock.after(delayMs, resolve)
  })
}

/** Settles like `work`, or resolves with undefined after `limitMs`. The work then continues. */
export function unlessLate<T>(
  clock: Clock,
  limitMs: number,
  work: Promise<T>,
): Promise<T | undefined> {
  return new Promise((resolve, reject) => {
    const timer = clock.after(limitMs, () => resolve(undefined))
    void work.then(resolve, reject).finally(() => timer.cancel())
  })
}
