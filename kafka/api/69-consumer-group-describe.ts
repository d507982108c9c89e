/** The handler and required ACLs of ConsumerGroupDescribe. */
import { NONE, TOPIC_AUTHORIZATION_FAILED } from '../../base/wire/errors.ts'
import { consumerGroupDescribe as schema } from '../../base/wire/messages/69-consumer-group-describe.ts'
import { operationsOn } from './authorized-operations.ts'
import { defineApi, type Failure } from './define.ts'
import { excessRepeats } from './request-limits.ts'

export const consumerGroupDescribe = defineApi(schema, {
  requiredAcls: {
    parts: [
      {
        list: 'groupIds',
        answers: 'groups',
        needs: [{ to: 'describe', on: 'group', name: (group) => group }],
      },
    ],
    within: [{ to: 'describe', on: 'topic' }],
  },
  async handle(context, request) {
    const { permissions, broker } = context
    const { groups } = await broker.groups.consumerGroupDescribe(context, request)
    const isHidden = ({ topicName }: { readonly topicName: string }) =>
      !permissions.allows('describe', 'topic', topicName)
    return {
      groups: groups.map((group) => {
        const { groupId, errorCode, members } = group
        const revealsTopic = members.some(({ assignment, targetAssignment }) =>
          [assignment, targetAssignment].some((one) => one.topicPartitions.some(isHidden)),
        )
        if (revealsTopic) {
          const message = 'The group is assigned topics that the client may not describe.'
          return failed(groupId, { errorCode: TOPIC_AUTHORIZATION_FAILED, message })
        }
        if (errorCode !== NONE || !request.includeAuthorizedOperations) return group
        return { ...group, authorizedOperations: operationsOn(permissions, 'group', groupId) }
      }),
    }
  },
  excess: ({ groupIds }) => excessRepeats('groups', groupIds),
  portions: { list: 'groupIds', results: 'groups', duplicates: 'limited' },
  errorResponse: (_context, { groupIds }, failure) => ({
    groups: groupIds.map((groupId) => failed(groupId, failure)),
  }),
})

function failed(groupId: string, { errorCode, message }: Failure) {
  const state = { groupState: '', groupEpoch: 0, assignmentEpoch: 0, assignorName: '' }
  return { errorCode, errorMessage: message, groupId, ...state, members: [] }
}
