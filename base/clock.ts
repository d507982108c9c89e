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

/** Settles like `work`, or rejects with the result of `onLate` once `limitMs` has passed. */
export function inTime<T>(
  clock: Clock,
  limitMs: number,
  work: Promise<T>,
  onLate: () => unknown,
): Promise<T> {
  if (limitMs === Infinity) return work
  return new Promise((resolve, reject) => {
    const timer = clock.after(Math.max(0, limitMs), () => reject(onLate()))
    const cancel = () => timer.cancel()
    work.then(resolve, reject)
    work.then(cancel, cancel)
  })
}

/** Resolves when `work` has resolved or `limitMs` has passed, and rejects if `work` fails first. */
export async function within(clock: Clock, limitMs: number, work: Promise<unknown>): Promise<void> {
  await (limitMs < Infinity ? unlessLate(clock, limitMs, work) : work)
}
