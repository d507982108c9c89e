/** The handler and required ACLs of ShareGroupDescribe. */
import { TOPIC_AUTHORIZATION_FAILED } from '../../base/wire/errors.ts'
import { shareGroupDescribe as schema } from '../../base/wire/messages/77-share-group-describe.ts'
import { type DescribedShareGroup, isFailure, SHARE_GROUPS_DISABLED } from '../share-ports.ts'
import { operationsOn } from './authorized-operations.ts'
import { defineApi, type Failure } from './define.ts'
import { excessRepeats } from './request-limits.ts'

const HIDDEN_TOPICS: Failure = {
  errorCode: TOPIC_AUTHORIZATION_FAILED,
  message: 'The group uses topics that the client is not authorized to describe.',
}

export const shareGroupDescribe = defineApi(schema, {
  requiredAcls: {
    parts: [
      {
        list: 'groupIds',
        answers: 'groups',
        needs: [{ to: 'describe', on: 'group', name: (groupId) => groupId }],
      },
    ],
    within: [{ to: 'describe', on: 'topic' }],
  },
  async handle({ broker: { shareGroups }, permissions }, request) {
    const groups = request.groupIds.map(async (groupId) => {
      const group = shareGroups.isEnabled
        ? await shareGroups.describe(groupId)
        : SHARE_GROUPS_DISABLED
      if (isFailure(group)) return failed(groupId, group)
      const topics = group.members.flatMap(({ assignment }) => assignment.topicPartitions)
      if (topics.some(({ topicName }) => !permissions.allows('describe', 'topic', topicName))) {
        return failed(groupId, HIDDEN_TOPICS)
      }
      if (!request.includeAuthorizedOperations) return group
      return { ...group, authorizedOperations: operationsOn(permissions, 'group', groupId) }
    })
    return { groups: await Promise.all(groups) }
  },
  excess: ({ groupIds }) => excessRepeats('groups', groupIds),
  portions: { list: 'groupIds', results: 'groups', duplicates: 'limited' },
  errorResponse: (_context, { groupIds }, failure) => ({
    groups: groupIds.map((groupId) => failed(groupId, failure)),
  }),
})

function failed(groupId: string, { errorCode, message }: Failure): DescribedShareGroup {
  const empty = { groupState: '', groupEpoch: 0, assignmentEpoch: 0, assignorName: '', members: [] }
  return { errorCode, errorMessage: message, groupId, ...empty }
}
