/** The handler and required ACLs of DeleteShareGroupOffsets. */
import { NONE, TOPIC_AUTHORIZATION_FAILED } from '../../base/wire/errors.ts'
import { deleteShareGroupOffsets as schema } from '../../base/wire/messages/92-delete-share-group-offsets.ts'
import { ZERO_UUID } from '../../base/wire/schema.ts'
import { isFailure } from '../share-ports.ts'
import { defineApi, type Failure } from './define.ts'
import { checkGroup } from './share-requests.ts'

export const deleteShareGroupOffsets = defineApi(schema, {
  requiredAcls: {
    whole: [{ to: 'delete', on: 'group', name: ({ groupId }) => groupId }],
    parts: [
      {
        list: 'topics',
        answers: 'responses',
        needs: [{ to: 'read', on: 'topic', name: ({ topicName }) => topicName }],
      },
    ],
  },
  async handle(context, request) {
    const result =
      checkGroup(context, request.groupId) ??
      (await context.broker.shareGroups.deleteOffsets(request))
    return isFailure(result) ? failed(result) : result
  },
  errorResponse(_context, { topics }, failure) {
    const { errorCode, message: errorMessage } = failure
    if (errorCode !== TOPIC_AUTHORIZATION_FAILED) return failed(failure)
    const responses = topics.map(({ topicName }) => {
      return { topicName, topicId: ZERO_UUID, errorCode, errorMessage }
    })
    return { errorCode: NONE, responses }
  },
})

function failed({ errorCode, message }: Failure) {
  return { errorCode, errorMessage: message, responses: [] }
}
