/** The handler and required ACLs of ConsumerGroupHeartbeat. */
import { TOPIC_AUTHORIZATION_FAILED } from '../../base/wire/errors.ts'
import { consumerGroupHeartbeat as schema } from '../../base/wire/messages/68-consumer-group-heartbeat.ts'
import type { ClientPermissions } from '../client-permissions.ts'
import { defineApi, type Failure } from './define.ts'

export const consumerGroupHeartbeat = defineApi(schema, {
  requiredAcls: {
    whole: [{ to: 'read', on: 'group', name: ({ groupId }) => groupId }],
    within: [{ to: 'describe', on: 'topic' }],
  },
  handle(context, request) {
    const { permissions, broker } = context
    const hidden = request.subscribedTopicNames?.find(
      (name) => !permissions.check('describe', 'topic', name),
    )
    if (hidden !== undefined) {
      const message = `Not authorized to describe topic ${hidden.slice(0, 255)}.`
      return failed({ errorCode: TOPIC_AUTHORIZATION_FAILED, message })
    }
    return broker.groups.consumerGroupHeartbeat(context, request, describeCheck(permissions))
  },
  errorResponse: (_context, _request, failure) => failed(failure),
})

/** The coordinator keeps this function, so it must not be a closure over the request. */
function describeCheck(permissions: ClientPermissions): (topic: string) => boolean {
  return (topic) => permissions.allows('describe', 'topic', topic)
}

function failed({ errorCode, message }: Failure) {
  return { errorCode, errorMessage: message, memberEpoch: 0, heartbeatIntervalMs: 0 }
}
