/** Classifies errors, and retries the temporary ones with a backoff. */
import { isError } from '../../base/errors.ts'
import {
  CONCURRENT_TRANSACTIONS,
  CORRUPT_MESSAGE,
  FENCED_MEMBER_EPOCH,
  ILLEGAL_GENERATION,
  INVALID_PRODUCER_EPOCH,
  INVALID_PRODUCER_ID_MAPPING,
  INVALID_RECORD,
  INVALID_TIMESTAMP,
  INVALID_TOPIC_EXCEPTION,
  isRetriableCode,
  MESSAGE_TOO_LARGE,
  NOT_ENOUGH_REPLICAS,
  OUT_OF_ORDER_SEQUENCE_NUMBER,
  PRODUCER_FENCED,
  RECORD_LIST_TOO_LARGE,
  STALE_MEMBER_EPOCH,
  TOPIC_AUTHORIZATION_FAILED,
  TRANSACTION_ABORTABLE,
  UNKNOWN_MEMBER_ID,
  UNKNOWN_PRODUCER_ID,
  UNKNOWN_TOPIC_ID,
  UNKNOWN_TOPIC_OR_PARTITION,
  UNSUPPORTED_COMPRESSION_TYPE,
} from '../../base/wire/errors.ts'
import { ClientError, type ClientErrorCode, hasCode, KafkaError, SendError } from './errors.ts'

/** The part of `Cluster` that a retry needs. */
interface Retrier {
  readonly clock: { monotonicMs(): number }
  readonly isClosed: boolean
  readonly wasReached: boolean
  pause(delayMs: number): Promise<void>
}

/** Retry quickly at first, as a failed leader is usually replaced in a few hundred milliseconds. */
const QUICK_MS = 20
const QUICK_TRIES = 10
/** Then each delay grows by a tenth, which keeps it near a tenth of the total time waited. */
const GROWTH = 1.1
const SLOW_MS_MAX = 500
/** Retrying rejected credentials would only lock the account and hide the reason. */
const PERMANENT: readonly ClientErrorCode[] = ['unsupported', 'malformed', 'denied']
/** The errors with which a broker rejects a whole batch because of one record. */
const OF_RECORD = [MESSAGE_TOO_LARGE, RECORD_LIST_TOO_LARGE, INVALID_RECORD, INVALID_TIMESTAMP]
/** After any other error, such as a change of leader, the batch may be in the log. */
const BEFORE_APPEND = [
  ...OF_RECORD,
  CONCURRENT_TRANSACTIONS,
  CORRUPT_MESSAGE,
  INVALID_TOPIC_EXCEPTION,
  NOT_ENOUGH_REPLICAS,
  OUT_OF_ORDER_SEQUENCE_NUMBER,
  TOPIC_AUTHORIZATION_FAILED,
  UNKNOWN_PRODUCER_ID,
  UNKNOWN_TOPIC_ID,
  UNKNOWN_TOPIC_OR_PARTITION,
  UNSUPPORTED_COMPRESSION_TYPE,
]

/** The errors of a commit that was overtaken by a rebalance. */
const OF_REBALANCE = [
  FENCED_MEMBER_EPOCH,
  ILLEGAL_GENERATION,
  STALE_MEMBER_EPOCH,
  UNKNOWN_MEMBER_ID,
]
/** The errors of a transactional producer whose ID, epoch or sequences the brokers do not have. */
const OF_PRODUCER_STATE = [
  INVALID_PRODUCER_EPOCH,
  INVALID_PRODUCER_ID_MAPPING,
  OUT_OF_ORDER_SEQUENCE_NUMBER,
  PRODUCER_FENCED,
  TRANSACTION_ABORTABLE,
  UNKNOWN_PRODUCER_ID,
]
const CAUSES_MAX = 10

/**
 * Decides what made a handler fail. An error of the client, also as the cause of another error, is
 * not the fault of the handler's record, unless a broker has rejected the contents of a record.
 */
export function faultOf(thrown: unknown): 'record' | 'outage' | 'client' {
  let error = thrown
  for (let depth = 0; depth < CAUSES_MAX && isError(error); depth++, error = error.cause) {
    if (isOfRecord(error)) break
    if (isTransient(error) || hasCode(error, OF_REBALANCE)) return 'outage'
    if (error instanceof KafkaError || error instanceof ClientError) return 'client'
  }
  return 'record'
}

export function isOfRecord(error: unknown): boolean {
  return hasCode(error, OF_RECORD)
}

/** Returns true if a new epoch overcomes this error, unless another producer has taken the ID. */
export function needsNewEpoch(error: unknown): boolean {
  return hasCode(error instanceof SendError ? error.cause : error, OF_PRODUCER_STATE)
}

/** Returns true if this error in a Produce response proves that the batch was not appended. */
export function isBeforeAppend(code: number): boolean {
  return BEFORE_APPEND.includes(code)
}

/** Returns true if a retry, later or on another node, could succeed. */
export function isTransient(error: unknown): boolean {
  if (error instanceof KafkaError) {
    return !error.isFinal && isRetriableCode(error.code)
  }
  return error instanceof ClientError && !error.isFinal && !PERMANENT.includes(error.code)
}

/** Returns the backoff after `failures` failed attempts. */
export function delayMs(failures: number): number {
  return Math.min(QUICK_MS * GROWTH ** Math.max(0, failures - QUICK_TRIES), SLOW_MS_MAX)
}

/** Returns the backoff after a handler of the application has failed `attempts` times. */
export function attemptDelayMs(attempts: number): number {
  return Math.min(100 * 2 ** (attempts - 1), 30_000)
}

/**
 * Retries `attempt` until it succeeds. Throws the last error if it is not retriable, the monotonic
 * deadline has passed, the client is closed, or no node has ever responded (the addresses may be
 * wrong). `onRetry` receives each error after which another attempt is made.
 */
export async function persist<T>(
  cluster: Retrier,
  deadlineMs: number,
  attempt: () => Promise<T>,
  onRetry?: (error: unknown) => void,
): Promise<T> {
  for (let failures = 1; ; failures++) {
    try {
      return await attempt()
    } catch (error) {
      const leftMs = deadlineMs - cluster.clock.monotonicMs()
      const isOver = leftMs <= 0 || cluster.isClosed || !cluster.wasReached
      if (isOver || !isTransient(error)) throw error
      onRetry?.(error)
      await cluster.pause(Math.min(delayMs(failures), leftMs))
    }
  }
}
