/**
 * Limits how many records may wait for the handler of their key, in consumers and applications.
 *
 * Reading past a busy key finds work for idle handlers. But a rebalance or `close()` first drains
 * the records that were passed. A handler can slow down at any time, so the reading passes only
 * about ten records of a key, or a short burst (decision 36).
 */

/** The part of a drain's timeout that the waiting records may need. */
export const DRAIN_PART = 0.5
/** A burst is short if the handler needs at most this long for it. */
const BURST_MS_MAX = 1000
/** A burst of few records may take longer, because a slowdown delays its drain less. */
const FEW_RECORDS = 64
const FEW_RECORDS_MS_MAX = 4000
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
 * Returns how many records of a key may wait as a burst, or 0. `burstLength` is the number of
 * consecutive records that the key has received, of which `depth` are waiting. If it has had others
 * since it was last idle, it is a hot key, and reading further would not raise the throughput.
 * `handlerMs` is the estimate for the calls of all keys.
 */
export function burstMaxOf(
  { depth, burstLength, pace }: { depth: number; burstLength: number; pace: KeyPace | undefined },
  handlerMs: number | undefined,
  concurrency: number,
  drainTimeoutMs: number,
): number {
  if (burstLength < depth + (pace?.count ?? 0)) return 0
  const callMs = pace?.callMs ?? handlerMs ?? Infinity
  const burstMs = burstLength <= FEW_RECORDS ? FEW_RECORDS_MS_MAX : BURST_MS_MAX
  const lengthMax = Math.min(burstMs, drainTimeoutMs * DRAIN_PART) / callMs
  if (pace !== undefined) return lengthMax - pace.count
  // If each burst had to be measured first, those shorter than this would leave handlers idle.
  return Math.min(concurrency, lengthMax)
}
