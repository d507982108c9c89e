/** The handler and required ACLs of EndTxn. */
import { endTxn as schema } from '../../base/wire/messages/26-end-txn.ts'
import { defineApi } from './define.ts'

export const endTxn = defineApi(schema, {
  requiredAcls: {
    whole: [{ to: 'write', on: 'transactionalId', name: ({ transactionalId }) => transactionalId }],
  },
  handle: (context, request) => context.broker.transactions.endTxn(context, request),
  errorResponse: (_context, _request, { errorCode }) => ({ errorCode }),
})
