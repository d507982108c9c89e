// AddOffsetsToTxn, v0-4
// v2 PRODUCER_FENCED; v3 flexible; v4 TRANSACTION_ABORTABLE

import { defineApiSchema } from '../api-schema.ts'
import { type Infer, int16, int32, int64, string, struct } from '../schema.ts'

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

export const addOffsetsToTxn = defineApiSchema({
  key: 25,
  name: 'AddOffsetsToTxn',
  versions: [0, 4],
  flexibleSince: 3,
  request,
  response,
})
