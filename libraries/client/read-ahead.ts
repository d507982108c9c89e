/**
 * Limits how many records may wait for the handler of their key, in consumers and applications.
 *
 * Reading past a busy key finds work for idle handlers. But offsets are committed as a prefix, so
 * a rebalance or `close()` must first drain the records that were passed, or else the next owner
 * repeats the later ones. The limit is therefore the time that the handler needs for them.
 */

/** The assumed duration of a key's calls until one of them has ended. */
const UNMEASURED_MS = 1500
/** A key that is busy for longer is hot, and limits the throughput however far the reading goes. */
const HOT_KEY_MS = 1000
/** The weight of an earlier duration in an estimate falls by this factor with each call. */
export const ESTIMATE_DECAY = 0.9

/** The calls of a key that have ended since it was last idle. */
export interface KeyPace {
  readonly callMs: number
  readonly count: number
}

export function nextPace(pace: KeyPace | undefined, tookMs: number): KeyPace {
  return { callMs: nextEstimateMs(pace?.callMs, tookMs), count: (pace?.count ?? 0) + 1 }
}

/** Updates the estimate of a call's duration, which rises immediately and falls slowly. */
export function nextEstimateMs(estimateMs: number | undefined, tookMs: number): number {
  return Math.max(tookMs, (estimateMs ?? 0) * ESTIMATE_DECAY)
}

/**
 * Returns how many records of a key may wait, if a drain may take `drainMs`. They are a burst if
 * all its records since it was last idle are consecutive in their partition, so that other keys are
 * found only after the last one. `handlerMs` is the estimate for the calls of all keys.
 */
export function waitingMaxOf(
  pace: KeyPace | undefined,
  handlerMs: number | undefined,
  isBurst: boolean,
  concurrency: number,
  drainMs: number,
): number {
  const unmeasured = drainMs / UNMEASURED_MS
  // If each burst had to be measured first, those shorter than this would leave handlers idle.
  const burst = isBurst && handlerMs !== undefined ? Math.min(concurrency, drainMs / handlerMs) : 0
  if (pace === undefined) return Math.max(unmeasured, burst)
  const untilHot = Math.max(unmeasured, HOT_KEY_MS / pace.callMs - pace.count)
  return Math.min(drainMs / pace.callMs, isBurst ? Infinity : untilHot)
}
