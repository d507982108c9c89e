/** The handler and required ACLs of DescribeTransactions. */
import { describeTransactions as schema } from '../../base/wire/messages/65-describe-transactions.ts'
import { defineApi } from './define.ts'
import { excessRepeats } from './request-limits.ts'

export const describeTransactions = defineApi(schema, {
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
  excess: ({ transactionalIds }) => excessRepeats('transactional IDs', transactionalIds),
  portions: { list: 'transactionalIds', results: 'transactionStates', duplicates: 'limited' },
  errorResponse: (_context, { transactionalIds }, { errorCode }) => ({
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
