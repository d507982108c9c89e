/** The handler and required ACLs of TxnOffsetCommit. */
import { INVALID_GROUP_ID } from '../../base/wire/errors.ts'
import {
  txnOffsetCommit as schema,
  type TxnOffsetCommitRequest,
} from '../../base/wire/messages/28-txn-offset-commit.ts'
import { ZERO_UUID } from '../../base/wire/schema.ts'
import { answer, screen } from './08-offset-commit.ts'
import { defineApi } from './define.ts'

export const txnOffsetCommit = defineApi(schema, {
  requiredAcls: {
    whole: [
      { to: 'write', on: 'transactionalId', name: ({ transactionalId }) => transactionalId },
      { to: 'read', on: 'group', name: ({ groupId }) => groupId },
    ],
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
    if (request.groupId === '') return failAll(request, INVALID_GROUP_ID)
    const screened = request.topics.map((asked) => screen(data, { ...asked, topicId: ZERO_UUID }))
    const topics = screened.flatMap(({ accepted }) => (accepted === undefined ? [] : [accepted]))
    const response =
      topics.length === 0
        ? undefined
        : await groups.txnOffsetCommit(context, { ...request, topics })
    const committed = new Map(response?.topics.map((topic) => [topic.name, topic.partitions]))
    return {
      topics: screened.map((topic) => {
        const { partitions } = answer(topic, committed.get(topic.asked.name))
        return { name: topic.asked.name, partitions }
      }),
    }
  },
  errorResponse: (_context, request, { errorCode }) => failAll(request, errorCode),
})

function failAll({ topics }: TxnOffsetCommitRequest, errorCode: number) {
  return {
    topics: topics.map(({ name, partitions }) => ({
      name,
      partitions: partitions.map(({ partitionIndex }) => ({ partitionIndex, errorCode })),
    })),
  }
}
