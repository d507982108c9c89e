// ListTransactions, v0-2 (KIP-664)
// v1 duration filter; v2 transactional ID pattern (KIP-1152)

import { request, response } from '../../wire/messages/66-list-transactions.ts'
import { defineApi } from './define.ts'

export type * from '../../wire/messages/66-list-transactions.ts'

export const listTransactions = defineApi({
  key: 66,
  name: 'ListTransactions',
  versions: [0, 2],
  flexibleSince: 0,
  request,
  response,
  requiredAcls: { within: [{ to: 'describe', on: 'transactionalId' }] },
  handle(context, request) {
    return context.broker.transactions.list(context, request, (transactionalId) => {
      return context.permissions.allows('describe', 'transactionalId', transactionalId)
    })
  },
})
