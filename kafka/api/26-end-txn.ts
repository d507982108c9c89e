// EndTxn, v0-5
// v2 PRODUCER_FENCED; v3 flexible; v4 TRANSACTION_ABORTABLE; v5 epoch bump on every commit or abort
// (KIP-890)

import { request, response } from '../../wire/messages/26-end-txn.ts'
import { defineApi } from './define.ts'

export type * from '../../wire/messages/26-end-txn.ts'

export const endTxn = defineApi({
  key: 26,
  name: 'EndTxn',
  versions: [0, 5],
  flexibleSince: 3,
  request,
  response,
  requiredAcls: {
    whole: [{ to: 'write', on: 'transactionalId', name: ({ transactionalId }) => transactionalId }],
  },
  handle: (context, request) => context.broker.transactions.endTxn(context, request),
  errorResponse: (_context, _request, { errorCode }) => ({ errorCode }),
})
