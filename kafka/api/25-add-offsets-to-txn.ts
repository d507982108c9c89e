/** The handler and required ACLs of AddOffsetsToTxn. */
import { COORDINATOR_NOT_AVAILABLE } from '../../base/wire/errors.ts'
import { addOffsetsToTxn as schema } from '../../base/wire/messages/25-add-offsets-to-txn.ts'
import { defineApi } from './define.ts'

export const addOffsetsToTxn = defineApi(schema, {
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
