// AddOffsetsToTxn, v0-4
// v2 PRODUCER_FENCED; v3 flexible; v4 TRANSACTION_ABORTABLE
import { COORDINATOR_NOT_AVAILABLE } from '../../wire/errors.ts'
import { type Infer, int16, int32, int64, string, struct } from '../../wire/schema.ts'
import { defineApi } from './define.ts'

const request = struct({
  transactionalId: string(),
  producerId: int64(),
  producerEpoch: int16(),
  groupId: string(),
})

const response = struct({
  throttleTimeMs: int32({ default: 0 }),
  errorCode: int16(),
})

export type AddOffsetsToTxnRequest = Infer<typeof request>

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
  refuse: (_context, _request, { errorCode }) => ({ errorCode }),
})
