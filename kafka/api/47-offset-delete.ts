/** The handler and required ACLs of OffsetDelete. */
import {
  NONE,
  TOPIC_AUTHORIZATION_FAILED,
  UNKNOWN_TOPIC_OR_PARTITION,
} from '../../base/wire/errors.ts'
import { offsetDelete as schema } from '../../base/wire/messages/47-offset-delete.ts'
import { defineApi } from './define.ts'

export const offsetDelete = defineApi(schema, {
  requiredAcls: {
    whole: [{ to: 'delete', on: 'group', name: ({ groupId }) => groupId }],
    parts: [
      {
        list: 'topics',
        answers: 'topics',
        needs: [{ to: 'read', on: 'topic', name: ({ name }) => name }],
      },
    ],
  },
  async handle(context, request) {
    const { data, groups } = context.broker
    const exists = (name: string, index: number): boolean => {
      const topic = data.topic(name)
      return topic !== undefined && index >= 0 && index < topic.partitionCount
    }
    const topics = request.topics
      .map(({ name, partitions }) => ({
        name,
        partitions: partitions.filter(({ partitionIndex }) => exists(name, partitionIndex)),
      }))
      .filter(({ partitions }) => partitions.length > 0)
    // Ask the coordinator even if no partition is left, to find out whether the group exists.
    const response = await groups.offsetDelete(context, { ...request, topics })
    if (response.errorCode !== NONE) return response
    const answers = new Map(
      response.topics.flatMap(({ name, partitions }) =>
        partitions.map((answer) => [`${name}/${answer.partitionIndex}`, answer] as const),
      ),
    )
    return {
      ...response,
      topics: request.topics.map(({ name, partitions }) => ({
        name,
        partitions: partitions.map(({ partitionIndex }) =>
          exists(name, partitionIndex)
            ? answers.get(`${name}/${partitionIndex}`)!
            : { partitionIndex, errorCode: UNKNOWN_TOPIC_OR_PARTITION },
        ),
      })),
    }
  },
  errorResponse(_context, { topics }, { errorCode }) {
    if (errorCode !== TOPIC_AUTHORIZATION_FAILED) return { errorCode, topics: [] }
    return {
      errorCode: NONE,
      topics: topics.map(({ name, partitions }) => ({
        name,
        partitions: partitions.map(({ partitionIndex }) => ({ partitionIndex, errorCode })),
      })),
    }
  },
})
