/** The handler and required ACLs of ShareGroupHeartbeat. */
import { TOPIC_AUTHORIZATION_FAILED } from '../../base/wire/errors.ts'
import {
  type ShareGroupHeartbeatRequest,
  shareGroupHeartbeat as schema,
} from '../../base/wire/messages/76-share-group-heartbeat.ts'
import { isFailure } from '../share-ports.ts'
import { defineApi, type Failure, type HandlerContext } from './define.ts'
import { checkMember, invalid } from './share-requests.ts'

/** Each heartbeat compares a member's topics with those of all other members. */
const TOPICS_MAX = 1000

export const shareGroupHeartbeat = defineApi(schema, {
  requiredAcls: {
    whole: [{ to: 'read', on: 'group', name: ({ groupId }) => groupId }],
    within: [{ to: 'describe', on: 'topic' }],
  },
  async handle(context, request) {
    const result =
      checkMember(context, request) ??
      check(context, request) ??
      (await context.broker.shareGroups.heartbeat(context, request))
    return isFailure(result) ? failed(result) : result
  },
  errorResponse: (_context, _request, failure) => failed(failure),
})

function check(
  { permissions }: HandlerContext,
  { memberEpoch, rackId, subscribedTopicNames }: ShareGroupHeartbeatRequest,
): Failure | undefined {
  const names = subscribedTopicNames ?? []
  if (rackId?.trim() === '') return invalid('The rack ID must not be empty.')
  if (memberEpoch < -1) return invalid(`The member epoch ${memberEpoch} is invalid.`)
  if (memberEpoch === 0 && names.length === 0) {
    return invalid('The first heartbeat must name the subscribed topics.')
  }
  if (names.length > TOPICS_MAX) {
    return invalid(`A member can subscribe to at most ${TOPICS_MAX} topics.`)
  }
  const denied = names.find((name) => !permissions.check('describe', 'topic', name))
  if (denied === undefined) return undefined
  return { errorCode: TOPIC_AUTHORIZATION_FAILED, message: `Not authorized to describe ${denied}.` }
}

function failed({ errorCode, message }: Failure) {
  return { errorCode, errorMessage: message, memberEpoch: 0, heartbeatIntervalMs: 0 }
}
