/** The handler and required ACLs of ListTransactions. */
import { listTransactions as schema } from '../../base/wire/messages/66-list-transactions.ts'
import { defineApi } from './define.ts'

export const listTransactions = defineApi(schema, {
  requiredAcls: { within: [{ to: 'describe', on: 'transactionalId' }] },
  handle(context, request) {
    return context.broker.transactions.list(context, request, (transactionalId) => {
      return context.permissions.allows('describe', 'transactionalId', transactionalId)
    })
  },
})
