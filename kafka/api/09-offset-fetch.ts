/** The handler and required ACLs of OffsetFetch. */
import { NONE, TOPIC_AUTHORIZATION_FAILED, UNKNOWN_TOPIC_ID } from '../../base/wire/errors.ts'
import {
  type OffsetFetchRequest,
  type OffsetFetchResponse,
  offsetFetch as schema,
} from '../../base/wire/messages/09-offset-fetch.ts'
import { ZERO_UUID } from '../../base/wire/schema.ts'
import type { DataPort } from '../broker.ts'
import { ALLOW_ALL } from '../client-permissions.ts'
import { defineApi, type HandlerContext } from './define.ts'
import { excessRepeats, partitionKeys } from './request-limits.ts'

export const offsetFetch = defineApi(schema, {
  requiredAcls: {
    // Up to v7, a request has a single group.
    whole: [
      {
        to: 'describe',
        on: 'group',
        name: ({ groupId }, { apiVersion }) => (apiVersion < 8 ? groupId : undefined),
      },
    ],
    parts: [
      {
        list: 'groups',
        answers: 'groups',
        needs: [{ to: 'describe', on: 'group', name: ({ groupId }) => groupId }],
      },
    ],
    within: [{ to: 'describe', on: 'topic' }],
  },
  async handle(context, request) {
    const { data } = context.broker
    if (context.apiVersion < 8) {
      const { groupId, topics, requireStable } = request
      const group = { groupId, memberId: null, memberEpoch: -1, topics: topics && byName(topics) }
      const response = await offsetsOf(context, {
        ...request,
        groups: [group],
        requireStable,
      })
      return singleGroupResponse(context.apiVersion, request, response)
    }
    if (context.apiVersion < 10) return offsetsOf(context, request)
    const asked = request.groups.map((group) => ({
      ...group,
      topics: group.topics?.flatMap((topic) => named(data, topic)) ?? null,
    }))
    const response = await offsetsOf(context, { ...request, groups: asked })
    return {
      ...response,
      groups: (response.groups ?? []).map((group, index) =>
        withTopicIds(data, group, request.groups[index]?.topics ?? []),
      ),
    }
  },
  excess: ({ groups, topics }) =>
    excessRepeats('groups or partitions', [
      ...partitionKeys(topics ?? []),
      ...groups.flatMap(({ groupId, topics }) =>
        topics === null ? [`/${groupId}`] : partitionKeys(topics, groupId),
      ),
    ]),
  portions: { list: 'groups', results: 'groups', duplicates: 'limited' },
  errorResponse: ({ apiVersion }, request, { errorCode }) => {
    if (apiVersion < 8)
      return singleGroupResponse(apiVersion, request, {
        groups: [{ groupId: '', topics: [], errorCode }],
      })
    return { groups: request.groups.map(({ groupId }) => ({ groupId, topics: [], errorCode })) }
  },
})

/** Fetches the offsets of the topics that the client is authorized to describe. */
async function offsetsOf(
  context: HandlerContext,
  request: OffsetFetchRequest,
): Promise<OffsetFetchResponse> {
  const { permissions, broker } = context
  if (permissions === ALLOW_ALL) return broker.groups.offsetFetch(context, request)
  const groups = request.groups.map((group) => ({
    ...group,
    topics:
      group.topics?.filter(({ name }) => permissions.check('describe', 'topic', name)) ?? null,
  }))
  const answer = await broker.groups.offsetFetch(context, { ...request, groups })
  const isHidden = (topic: { readonly name?: string | undefined }) =>
    !permissions.allows('describe', 'topic', topic.name ?? '')
  return {
    ...answer,
    groups: (answer.groups ?? []).map((group, index) => {
      if (group.errorCode !== NONE) return group
      const hidden = request.groups[index]?.topics?.filter(isHidden) ?? []
      const refused = hidden.map(({ name, partitionIndexes }) => ({
        name,
        partitions: partitionIndexes.map((at) => errorResult(at, TOPIC_AUTHORIZATION_FAILED)),
      }))
      return { ...group, topics: [...group.topics.filter((one) => !isHidden(one)), ...refused] }
    }),
  }
}

type RequestedTopic = NonNullable<OffsetFetchRequest['groups'][number]['topics']>[number]
type GroupResult = NonNullable<OffsetFetchResponse['groups']>[number]
type OldTopics = NonNullable<OffsetFetchRequest['topics']>

function byName(topics: OldTopics): RequestedTopic[] {
  return topics.map((topic) => ({ ...topic, topicId: ZERO_UUID }))
}

/** Up to v7 there is a single group. v1 can report the group's error only per partition. */
function singleGroupResponse(
  version: number,
  request: OffsetFetchRequest,
  response: OffsetFetchResponse,
): OffsetFetchResponse {
  const { throttleTimeMs, groups = [] } = response
  const { topics = [], errorCode = NONE } = groups[0] ?? {}
  if (version > 1 || errorCode === NONE) {
    const named = topics.map(({ name = '', partitions }) => ({ name, partitions }))
    return { throttleTimeMs, errorCode, topics: named }
  }
  return {
    topics: (request.topics ?? []).map(({ name, partitionIndexes }) => ({
      name,
      partitions: partitionIndexes.map((index) => errorResult(index, errorCode)),
    })),
  }
}

function errorResult(partitionIndex: number, errorCode: number) {
  return { partitionIndex, committedOffset: -1, metadata: '', errorCode }
}

/** Resolves a topic ID to the name that the coordinator uses. Unknown IDs are dropped. */
function named(data: DataPort, asked: RequestedTopic): RequestedTopic[] {
  const topic = data.topicById(asked.topicId)
  return topic === undefined ? [] : [{ ...asked, name: topic.name }]
}

function withTopicIds(
  data: DataPort,
  group: GroupResult,
  asked: readonly RequestedTopic[],
): GroupResult {
  // Offsets of deleted topics are omitted, since there is no topic ID to return them under.
  const known = group.topics.flatMap((topic) => {
    const topicId = data.topic(topic.name ?? '')?.id
    return topicId === undefined ? [] : [{ ...topic, topicId }]
  })
  if (group.errorCode !== NONE) return group
  const unknown = asked
    .filter(({ topicId }) => data.topicById(topicId) === undefined)
    .map(({ topicId, partitionIndexes }) => ({
      topicId,
      partitions: partitionIndexes.map((index) => errorResult(index, UNKNOWN_TOPIC_ID)),
    }))
  return { ...group, topics: [...known, ...unknown] }
}
