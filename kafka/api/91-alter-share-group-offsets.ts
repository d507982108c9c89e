/** The handler and required ACLs of AlterShareGroupOffsets. */
import { NONE, TOPIC_AUTHORIZATION_FAILED } from '../../base/wire/errors.ts'
import { alterShareGroupOffsets as schema } from '../../base/wire/messages/91-alter-share-group-offsets.ts'
import { ZERO_UUID } from '../../base/wire/schema.ts'
import { isFailure } from '../share-ports.ts'
import { defineApi, type Failure } from './define.ts'
import { excessRepeats, partitionKeys } from './request-limits.ts'
import { checkGroup } from './share-requests.ts'

export const alterShareGroupOffsets = defineApi(schema, {
  requiredAcls: {
    whole: [{ to: 'read', on: 'group', name: ({ groupId }) => groupId }],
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
      (await context.broker.shareGroups.alterOffsets(request, context))
    return isFailure(result) ? failed(result) : result
  },
  excess({ topics }) {
    const named = topics.map(({ topicName: name, partitions }) => {
      return { name, partitionIndexes: partitions.map(({ partitionIndex }) => partitionIndex) }
    })
    return excessRepeats('partitions', partitionKeys(named))
  },
  errorResponse(_context, { topics }, failure) {
    const { errorCode, message: errorMessage } = failure
    if (errorCode !== TOPIC_AUTHORIZATION_FAILED) return failed(failure)
    const responses = topics.map(({ topicName, partitions }) => ({
      topicName,
      topicId: ZERO_UUID,
      partitions: partitions.map(({ partitionIndex }) => ({
        partitionIndex,
        errorCode,
        errorMessage,
      })),
    }))
    return { errorCode: NONE, responses }
  },
})

function failed({ errorCode, message }: Failure) {
  return { errorCode, errorMessage: message, responses: [] }
}
