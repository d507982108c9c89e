/** Classifies retriable errors and implements the retry backoff. */
import { errorOf } from '../wire/errors.ts'
import { type Cluster, KafkaError } from './cluster.ts'
import { ClientError, type ClientErrorCode } from './connection.ts'

/** Retry quickly at first, as a failed leader is usually replaced in a few hundred milliseconds. */
const QUICK_MS = 20
const QUICK_TRIES = 10
/** Then each delay grows by a tenth, which keeps it near a tenth of the total time waited. */
const GROWTH = 1.1
const SLOW_MS_MAX = 500
/** Retrying rejected credentials would only lock the account and hide the reason. */
const PERMANENT: readonly ClientErrorCode[] = ['unsupported', 'malformed', 'denied']

/** Returns true if a retry, later or on another node, could succeed. */
export function isTransient(error: unknown): boolean {
  if (error instanceof KafkaError) {
    return !error.isFinal && errorOf(error.code)?.isRetriable === true
  }
  return error instanceof ClientError && !PERMANENT.includes(error.code)
}

/** Returns the backoff after `failures` failed attempts. */
export function delayMs(failures: number): number {
  return Math.min(QUICK_MS * GROWTH ** Math.max(0, failures - QUICK_TRIES), SLOW_MS_MAX)
}

/**
 * Retries `attempt` until it succeeds. Throws the last error if it is not retriable, the monotonic
 * deadline has passed, the client is closed, or no node has ever responded (the addresses may be
 * wrong).
 */
export async function persist<T>(
  cluster: Cluster,
  deadlineMs: number,
  attempt: () => Promise<T>,
): Promise<T> {
  for (let failures = 1; ; failures++) {
    try {
      return await attempt()
    } catch (error) {
      const leftMs = deadlineMs - cluster.clock.monotonicMs()
      const isOver = leftMs <= 0 || cluster.isClosed || !cluster.wasReached
      if (isOver || !isTransient(error)) throw error
      await cluster.pause(Math.min(delayMs(failures), leftMs))
    }
  }
}
