/** Puts a deadline on a wait. */
import type { Clock } from '../../base/clock.ts'
import { unlessLate } from '../../base/clock.ts'

/** Resolves when `work` has resolved or `limitMs` has passed, and rejects if `work` fails first. */
export async function within(clock: Clock, limitMs: number, work: Promise<unknown>): Promise<void> {
  await (limitMs < Infinity ? unlessLate(clock, limitMs, work) : work)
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
