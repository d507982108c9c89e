// DescribeTransactions, v0 (KIP-664)
import {
  array,
  type Infer,
  int16,
  int32,
  int64,
  string,
  struct,
  type Written,
} from '../../wire/schema.ts'
import { defineApi } from './define.ts'

const request = struct({
  transactionalIds: array(string()),
})

const response = struct({
  throttleTimeMs: int32({ default: 0 }),
  transactionStates: array({
    errorCode: int16(),
    transactionalId: string(),
    transactionState: string(),
    transactionTimeoutMs: int32(),
    transactionStartTimeMs: int64(),
    producerId: int64(),
    producerEpoch: int16(),
    topics: array({ topic: string(), partitions: array(int32()) }),
  }),
})

export type DescribeTransactionsRequest = Infer<typeof request>
export type DescribeTransactionsResponse = Written<typeof response>

export const describeTransactions = defineApi({
  key: 65,
  name: 'DescribeTransactions',
  versions: [0, 0],
  flexibleSince: 0,
  request,
  response,
  requiredAcls: {
    parts: [
      {
        list: 'transactionalIds',
        answers: 'transactionStates',
        needs: [{ to: 'describe', on: 'transactionalId', name: (id) => id }],
      },
    ],
    within: [{ to: 'describe', on: 'topic' }],
  },
  async handle(context, request) {
    const answer = await context.broker.transactions.describe(context, request)
    return {
      ...answer,
      transactionStates: answer.transactionStates.map((state) => ({
        ...state,
        topics: state.topics.filter(({ topic }) => {
          return context.permissions.allows('describe', 'topic', topic)
        }),
      })),
    }
  },
  refuse: (_context, { transactionalIds }, { errorCode }) => ({
    transactionStates: transactionalIds.map((transactionalId) => ({
      errorCode,
      transactionalId,
      transactionState: '',
      transactionTimeoutMs: 0,
      transactionStartTimeMs: 0,
      producerId: 0,
      producerEpoch: 0,
      topics: [],
    })),
  }),
})
