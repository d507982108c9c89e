// AddOffsetsToTxn, v0-4
// v2 PRODUCER_FENCED; v3 flexible; v4 TRANSACTION_ABORTABLE
import { COORDINATOR_NOT_AVAILABLE } from '../../wire/errors.ts'
import { request, response } from '../../wire/messages/25-add-offsets-to-txn.ts'
import { defineApi } from './define.ts'

export type * from '../../wire/messages/25-add-offsets-to-txn.ts'

export const addOffsetsToTxn = defineApi({
  key: 25,
  name: 'AddOffsetsToTxn',
  versions: [0, 4],
  flexibleSince: 3,
  request,
  response,
  requiredAcls: {
    whole: [
      { to: 'write', on: 'transactionalId', name: ({ transactionalId }) => transactionalId },
      { to: 'read', on: 'group', name: ({ groupId }) => groupId },
    ],
  },
  handle: async (context, request) => ({
    errorCode: await context.broker.transactions.addOffsets(context, request),
  }),
  // Returned if the offsets topic could not be created.
  unavailableCode: COORDINATOR_NOT_AVAILABLE,
  errorResponse: (_context, _request, { errorCode }) => ({ errorCode }),
})
