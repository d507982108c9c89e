/** Kafka's error codes, with their names and whether a client retries them. */
import * as codes from './error-codes.ts'

export * from './error-codes.ts'

const NAMES = new Map<number, string>(Object.entries(codes).map(([name, code]) => [code, name]))

const RETRIABLE = new Set([
  codes.CORRUPT_MESSAGE,
  codes.UNKNOWN_TOPIC_OR_PARTITION,
  codes.LEADER_NOT_AVAILABLE,
  codes.NOT_LEADER_OR_FOLLOWER,
  codes.REQUEST_TIMED_OUT,
  codes.REPLICA_NOT_AVAILABLE,
  codes.NETWORK_EXCEPTION,
  codes.COORDINATOR_LOAD_IN_PROGRESS,
  codes.COORDINATOR_NOT_AVAILABLE,
  codes.NOT_COORDINATOR,
  codes.NOT_ENOUGH_REPLICAS,
  codes.NOT_ENOUGH_REPLICAS_AFTER_APPEND,
  codes.NOT_CONTROLLER,
  codes.CONCURRENT_TRANSACTIONS,
  codes.KAFKA_STORAGE_ERROR,
  codes.FETCH_SESSION_ID_NOT_FOUND,
  codes.INVALID_FETCH_SESSION_EPOCH,
  codes.LISTENER_NOT_FOUND,
  codes.FENCED_LEADER_EPOCH,
  codes.UNKNOWN_LEADER_EPOCH,
  codes.OFFSET_NOT_AVAILABLE,
  codes.PREFERRED_LEADER_NOT_AVAILABLE,
  codes.ELIGIBLE_LEADERS_NOT_AVAILABLE,
  codes.ELECTION_NOT_NEEDED,
  codes.UNSTABLE_OFFSET_COMMIT,
  codes.THROTTLING_QUOTA_EXCEEDED,
  codes.UNKNOWN_TOPIC_ID,
  codes.INCONSISTENT_TOPIC_ID,
  codes.FETCH_SESSION_TOPIC_ID_ERROR,
  codes.SHARE_SESSION_NOT_FOUND,
  codes.INVALID_SHARE_SESSION_EPOCH,
  codes.SHARE_SESSION_LIMIT_REACHED,
])

export const isRetriableCode = (code: number): boolean => RETRIABLE.has(code)

/** Returns the name of a code for logs and messages, or its number if the code is unknown. */
export function errorName(code: number): string {
  return NAMES.get(code) ?? `error ${code}`
}
