/** Tells the errors that fail a client from those that are an ordinary part of the protocol. */
import * as codes from '../../base/wire/error-codes.ts'

const ORDINARY: ReadonlySet<number> = new Set([
  codes.NONE,
  // Redirections, and requests to wait. An outage that causes them has findings of its own.
  codes.NOT_LEADER_OR_FOLLOWER,
  codes.LEADER_NOT_AVAILABLE,
  codes.REPLICA_NOT_AVAILABLE,
  codes.FENCED_LEADER_EPOCH,
  codes.UNKNOWN_LEADER_EPOCH,
  codes.OFFSET_NOT_AVAILABLE,
  codes.NOT_CONTROLLER,
  codes.NOT_COORDINATOR,
  codes.COORDINATOR_NOT_AVAILABLE,
  codes.COORDINATOR_LOAD_IN_PROGRESS,
  codes.CONCURRENT_TRANSACTIONS,
  codes.UNSTABLE_OFFSET_COMMIT,
  codes.REBOOTSTRAP_REQUIRED,
  // Requests to reset a position, to join a group or to open a session again.
  codes.OFFSET_OUT_OF_RANGE,
  codes.MEMBER_ID_REQUIRED,
  codes.REBALANCE_IN_PROGRESS,
  codes.ILLEGAL_GENERATION,
  codes.FENCED_MEMBER_EPOCH,
  codes.STALE_MEMBER_EPOCH,
  codes.FETCH_SESSION_ID_NOT_FOUND,
  codes.INVALID_FETCH_SESSION_EPOCH,
  codes.FETCH_SESSION_TOPIC_ID_ERROR,
  codes.SHARE_SESSION_NOT_FOUND,
  codes.INVALID_SHARE_SESSION_EPOCH,
  codes.UNKNOWN_SUBSCRIPTION_ID,
  // Answers to a question, and changes that were already made.
  codes.GROUP_ID_NOT_FOUND,
  codes.TRANSACTIONAL_ID_NOT_FOUND,
  codes.RESOURCE_NOT_FOUND,
  codes.SECURITY_DISABLED,
  codes.DELEGATION_TOKEN_AUTH_DISABLED,
  codes.TOPIC_ALREADY_EXISTS,
  codes.ELECTION_NOT_NEEDED,
  codes.NO_REASSIGNMENT_IN_PROGRESS,
  codes.DUPLICATE_SEQUENCE_NUMBER,
])

export const isMissingTopic = (error: number): boolean =>
  error === codes.UNKNOWN_TOPIC_OR_PARTITION || error === codes.UNKNOWN_TOPIC_ID

/** For these APIs, a missing topic answers a question, or has already been deleted. */
const NEEDS_NO_TOPIC = /Describe|Delete|List|Metadata|OffsetFetch|OffsetForLeaderEpoch/

export const isOrdinary = (error: number): boolean => ORDINARY.has(error)

/** `api` is the API's name in the protocol. */
export function isRejection(error: number, api: string): boolean {
  if (error === codes.UNSUPPORTED_VERSION) return api !== 'ApiVersions'
  if (error === codes.UNKNOWN_MEMBER_ID) return api.endsWith('OffsetCommit')
  if (isMissingTopic(error)) return !NEEDS_NO_TOPIC.test(api)
  return !ORDINARY.has(error)
}

/** A longer list may be encoded already, and decoding all of it would block the event loop. */
const SEARCHED_ELEMENTS_MAX = 1000

type Struct = Readonly<Record<string, unknown>>

const isErrorField = (field: string) => field === 'errorCode' || field.endsWith('ErrorCode')
const isStruct = (value: unknown): value is Struct => typeof value === 'object' && value !== null

/** Visits the errors at any depth of a response, each with the topic that encloses it. */
export function eachError(
  response: Struct,
  visit: (error: number, topic: string | undefined) => void,
  topic?: string,
): void {
  for (const field in response) {
    const value = response[field]
    if (typeof value === 'number') {
      if (value !== codes.NONE && isErrorField(field)) visit(value, topic)
    } else if (Array.isArray(value) && mayHaveErrors(value[0])) {
      const isOfTopics = /topic/i.test(field)
      for (let at = 0; at < Math.min(value.length, SEARCHED_ELEMENTS_MAX); at++) {
        const part = value[at] as Struct
        const name = part['topicName'] ?? part['topic'] ?? (isOfTopics && part['name'])
        eachError(part, visit, typeof name === 'string' ? name : topic)
      }
    }
  }
}

/** Spares a long listing from being searched. */
const mayHaveErrors = (first: unknown) =>
  isStruct(first) &&
  Object.keys(first).some((one) => isErrorField(one) || Array.isArray(first[one]))
