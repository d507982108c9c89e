/** The handler and required ACLs of DescribeShareGroupOffsets. */
import { NONE, TOPIC_AUTHORIZATION_FAILED } from '../../base/wire/errors.ts'
import { describeShareGroupOffsets as schema } from '../../base/wire/messages/90-describe-share-group-offsets.ts'
import { ZERO_UUID } from '../../base/wire/schema.ts'
import { isFailure, SHARE_GROUPS_DISABLED, type ShareOffsetsQuery } from '../share-ports.ts'
import { defineApi, type Failure, type HandlerContext } from './define.ts'
import { excessRepeats, partitionKeys } from './request-limits.ts'

export const describeShareGroupOffsets = defineApi(schema, {
  requiredAcls: {
    parts: [
      {
        list: 'groups',
        answers: 'groups',
        needs: [{ to: 'describe', on: 'group', name: ({ groupId }) => groupId }],
      },
    ],
    within: [{ to: 'describe', on: 'topic' }],
  },
  async handle(context, { groups }) {
    return { groups: await Promise.all(groups.map((query) => describe(context, query))) }
  },
  excess({ groups }) {
    const keys = groups.flatMap(({ groupId, topics }) => {
      const named = topics?.map((one) => ({
        name: one.topicName,
        partitionIndexes: one.partitions,
      }))
      return named === undefined ? [groupId] : partitionKeys(named, groupId)
    })
    return excessRepeats('groups or partitions', keys)
  },
  portions: { list: 'groups', results: 'groups', duplicates: 'limited' },
  errorResponse: (_context, { groups }, failure) => ({
    groups: groups.map(({ groupId }) => failed(groupId, failure)),
  }),
})

/** A topic that the client may not describe gets an error if it was named, and is else left out. */
async function describe({ broker, permissions }: HandlerContext, query: ShareOffsetsQuery) {
  const { groupId } = query
  if (!broker.shareGroups.isEnabled) return failed(groupId, SHARE_GROUPS_DISABLED)
  const isVisible = ({ topicName }: { topicName: string }) =>
    permissions.allows('describe', 'topic', topicName)
  const topics = query.topics?.filter(isVisible) ?? null
  const described = await broker.shareGroups.describeOffsets({ groupId, topics })
  if (isFailure(described)) return failed(groupId, described)
  const denied = (query.topics ?? [])
    .filter(({ topicName }) => !permissions.check('describe', 'topic', topicName))
    .map(({ topicName, partitions }) => ({
      topicName,
      topicId: ZERO_UUID,
      partitions: partitions.map((partitionIndex) => {
        const errorCode = TOPIC_AUTHORIZATION_FAILED
        return { partitionIndex, startOffset: -1, leaderEpoch: 0, errorCode }
      }),
    }))
  return { groupId, topics: [...described.filter(isVisible), ...denied], errorCode: NONE }
}

function failed(groupId: string, { errorCode, message }: Failure) {
  return { groupId, topics: [], errorCode, errorMessage: message }
}
