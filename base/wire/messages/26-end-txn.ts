// EndTxn, v0-5
// v2 PRODUCER_FENCED; v3 flexible; v4 TRANSACTION_ABORTABLE; v5 epoch bump on every commit or abort
// (KIP-890)

import { defineApiSchema } from '../api-schema.ts'
import { bool, type Infer, int16, int32, int64, string, struct, type Written } from '../schema.ts'

const request = struct({
  transactionalId: string(),
  producerId: int64(),
  producerEpoch: int16(),
  committed: bool(),
})

const response = struct({
  throttleTimeMs: int32({ default: 0 }),
  errorCode: int16(),
  producerId: int64({ since: 5, default: -1, ignorable: true }),
  producerEpoch: int16({ since: 5, default: -1, ignorable: true }),
})

export type EndTxnRequest = Infer<typeof request>
export type EndTxnResponse = Written<typeof response>

export const endTxn = defineApiSchema({
  key: 26,
  name: 'EndTxn',
  versions: [0, 5],
  flexibleSince: 3,
  request,
  response,
})
