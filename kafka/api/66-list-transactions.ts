// ListTransactions, v0-2 (KIP-664)
// v1 duration filter; v2 transactional ID pattern (KIP-1152)
import {
  array,
  type Infer,
  int16,
  int32,
  int64,
  nullableString,
  string,
  struct,
  type Written,
} from '../../wire/schema.ts'
import { defineApi } from './define.ts'

const request = struct({
  stateFilters: array(string()),
  producerIdFilters: array(int64()),
  durationFilter: int64({ since: 1, default: -1 }),
  transactionalIdPattern: nullableString({ since: 2, default: null }),
})

const response = struct({
  throttleTimeMs: int32({ default: 0 }),
  errorCode: int16(),
  unknownStateFilters: array(string()),
  transactionStates: array({
    transactionalId: string(),
    producerId: int64(),
    transactionState: string(),
  }),
})

export type ListTransactionsRequest = Infer<typeof request>
export type ListTransactionsResponse = Written<typeof response>

export const listTransactions = defineApi({
  key: 66,
  name: 'ListTransactions',
  versions: [0, 2],
  flexibleSince: 0,
  request,
  response,
  requiredAcls: { within: [{ to: 'describe', on: 'transactionalId' }] },
  async handle(context, request) {
    const answer = await context.broker.transactions.list(context, request)
    const transactionStates = answer.transactionStates.filter(({ transactionalId }) => {
      return context.permissions.allows('describe', 'transactionalId', transactionalId)
    })
    return { ...answer, transactionStates }
  },
})
