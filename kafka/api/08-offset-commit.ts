/** The handler and required ACLs of OffsetCommit. */
import {
  INVALID_REQUEST,
  NONE,
  UNKNOWN_SERVER_ERROR,
  UNKNOWN_TOPIC_ID,
  UNKNOWN_TOPIC_OR_PARTITION,
} from '../../base/wire/errors.ts'
import {
  type OffsetCommitRequest,
  type OffsetCommitResponse,
  offsetCommit as schema,
} from '../../base/wire/messages/08-offset-commit.ts'
import { isReplayGroup } from '../../base/wire/queue/replay-groups.ts'
import { ZERO_UUID } from '../../base/wire/schema.ts'
import type { DataPort } from '../broker.ts'
import type { ClientPermissions } from '../client-permissions.ts'
import { outcomeOf } from '../gate.ts'
import { defineApi } from './define.ts'
import { topicName } from './required-acls.ts'

export const offsetCommit = defineApi(schema, {
  requiredAcls: {
    whole: [{ to: 'read', on: 'group', name: ({ groupId }) => groupId }],
    parts: [
      {
        list: 'topics',
        answers: 'topics',
        needs: [{ to: 'read', on: 'topic', name: topicName }],
      },
    ],
  },
  handle: (context, request) =>
    commitExisting(context.broker.data, request, async (topics) => {
      const response = await context.broker.groups.offsetCommit(context, { ...request, topics })
      if (request.memberId === '')
        auditReplay(context.permissions, request.groupId, topics, response)
      return response
    }),
  errorResponse: (_context, request, { errorCode }) => failAll(request, errorCode),
})

type Commit = Pick<OffsetCommitRequest, 'topics'>

/** Passes the partitions that exist to `commit`, and responds for all that were requested. */
export async function commitExisting(
  data: DataPort,
  request: Commit,
  commit: (topics: RequestedTopic[]) => Promise<OffsetCommitResponse>,
): Promise<OffsetCommitResponse> {
  const screened = request.topics.map((asked) => screen(data, asked))
  const topics = screened.flatMap(({ accepted }) => accepted ?? [])
  const response = topics.length === 0 ? undefined : await commit(topics)
  const committed = new Map(response?.topics.map((topic) => [topic.name, topic.partitions]))
  return {
    ...response,
    topics: screened.map((topic) => answer(topic, committed.get(topic.accepted?.name))),
  }
}

export function failAll({ topics }: Commit, errorCode: number): OffsetCommitResponse {
  return {
    topics: topics.map(({ name, topicId, partitions }) => ({
      name,
      topicId,
      partitions: partitions.map(({ partitionIndex }) => ({ partitionIndex, errorCode })),
    })),
  }
}

type RequestedTopic = OffsetCommitRequest['topics'][number]
type ResponseTopic = OffsetCommitResponse['topics'][number]

interface ScreenedTopic {
  readonly asked: RequestedTopic
  /** One error code per requested partition; NONE if it is passed to the coordinator. */
  readonly errors: readonly number[]
  /** The part that is passed to the coordinator, with the topic's name resolved. */
  readonly accepted: RequestedTopic | undefined
}

/** A replay or a discard removes dead letters by committing the offsets of a replay group. */
function auditReplay(
  permissions: ClientPermissions,
  groupId: string,
  topics: readonly RequestedTopic[],
  response: OffsetCommitResponse,
): void {
  const names = topics.map(({ name }) => name)
  const group = { groupId, protocolType: '', hasOffsetsOf: () => false }
  if (!isReplayGroup(group, permissions.hasTopic)) return
  permissions.noteChange({
    request: schema.name,
    names: [groupId, ...names],
    ...outcomeOf(response),
  })
}

/** Filters out partitions that do not exist and offsets beyond 2^53. */
function screen(data: DataPort, asked: RequestedTopic): ScreenedTopic {
  const isById = asked.topicId !== ZERO_UUID
  const topic = isById ? data.topicById(asked.topicId) : data.topic(asked.name)
  const errors = asked.partitions.map(({ partitionIndex, committedOffset }) => {
    if (topic === undefined) return isById ? UNKNOWN_TOPIC_ID : UNKNOWN_TOPIC_OR_PARTITION
    if (partitionIndex < 0 || partitionIndex >= topic.partitionCount) {
      return UNKNOWN_TOPIC_OR_PARTITION
    }
    // Larger offsets were clamped during decoding.
    return committedOffset < Number.MAX_SAFE_INTEGER ? NONE : INVALID_REQUEST
  })
  const partitions = asked.partitions.filter((_, index) => errors[index] === NONE)
  const accepted =
    topic === undefined || partitions.length === 0
      ? undefined
      : { name: topic.name, topicId: topic.id, partitions }
  return { asked, errors, accepted }
}

/** Builds the topic's response, with partitions in request order. */
function answer(
  { asked, errors }: ScreenedTopic,
  committed: ResponseTopic['partitions'] = [],
): ResponseTopic {
  const byIndex = new Map(committed.map((entry) => [entry.partitionIndex, entry.errorCode]))
  return {
    name: asked.name,
    topicId: asked.topicId,
    partitions: asked.partitions.map(({ partitionIndex }, place) => ({
      partitionIndex,
      errorCode:
        errors[place] === NONE
          ? (byIndex.get(partitionIndex) ?? UNKNOWN_SERVER_ERROR)
          : errors[place]!,
    })),
  }
}
