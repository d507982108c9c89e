// TxnOffsetCommit, v0-5
// v2 leader epoch; v3 flexible, group member (KIP-447); v4 TRANSACTION_ABORTABLE; v5 implicitly
// adds the group to the transaction (KIP-890)
import { INVALID_GROUP_ID } from '../../wire/errors.ts'
import {
  request,
  response,
  type TxnOffsetCommitRequest,
} from '../../wire/messages/28-txn-offset-commit.ts'
import { ZERO_UUID } from '../../wire/schema.ts'
import { answer, screen } from './08-offset-commit.ts'
import { defineApi } from './define.ts'

export type * from '../../wire/messages/28-txn-offset-commit.ts'

export const txnOffsetCommit = defineApi({
  key: 28,
  name: 'TxnOffsetCommit',
  versions: [0, 5],
  flexibleSince: 3,
  request,
  response,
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
