/** Polling, for tests of real processes and sockets. */
import { type Clock, delay } from '../clock.ts'
import { realClock } from '../real/clock.ts'

export interface UntilOptions {
  /** Defaults to two minutes. */
  readonly timeoutMs?: number
  /**
   * A fixed pause between checks, for measurements. By default the pause is twice as long as the
   * last check took, which leaves CPU time for the process that is being checked.
   */
  readonly intervalMs?: number
  /** Defaults to the real clock. Something else must advance a simulated one. */
  readonly clock?: Clock
}

const DEFAULT_TIMEOUT_MS = 120_000
const INTERVAL_MIN_MS = 20

/**
 * Polls until `condition` is true. `description` names the condition in the timeout error; pass a
 * function to include output that was collected while waiting.
 */
export async function until(
  description: string | (() => string),
  condition: () => boolean | Promise<boolean>,
  { timeoutMs = DEFAULT_TIMEOUT_MS, intervalMs, clock = realClock }: UntilOptions = {},
): Promise<void> {
  const deadlineMs = clock.monotonicMs() + timeoutMs
  for (;;) {
    const startMs = clock.monotonicMs()
    if (await condition()) return
    const nowMs = clock.monotonicMs()
    if (nowMs > deadlineMs) {
      const text = typeof description === 'string' ? description : description()
      throw new Error(`Timed out after ${timeoutMs} ms waiting until ${text}`)
    }
    const pauseMs = intervalMs ?? Math.max(INTERVAL_MIN_MS, 2 * (nowMs - startMs))
    await delay(clock, pauseMs)
  }
}
