/** Polling on the real clock, for tests of real processes and sockets. */

export interface UntilOptions {
  /** Defaults to two minutes. */
  readonly timeoutMs?: number
  /**
   * A fixed pause between checks, for measurements. By default the pause is twice as long as the
   * last check took, which leaves CPU time for the process that is being checked.
   */
  readonly intervalMs?: number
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
  { timeoutMs = DEFAULT_TIMEOUT_MS, intervalMs }: UntilOptions = {},
): Promise<void> {
  const deadlineMs = performance.now() + timeoutMs
  for (;;) {
    const startMs = performance.now()
    if (await condition()) return
    const nowMs = performance.now()
    if (nowMs > deadlineMs) {
      const text = typeof description === 'string' ? description : description()
      throw new Error(`Timed out after ${timeoutMs} ms waiting until ${text}`)
    }
    const pauseMs = intervalMs ?? Math.max(INTERVAL_MIN_MS, 2 * (nowMs - startMs))
    await new Promise((resolve) => setTimeout(resolve, pauseMs))
  }
}
