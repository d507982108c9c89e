// InitProducerId, v0-5
// v2 flexible; v3 epoch bump (KIP-360); v4 PRODUCER_FENCED; v5 transaction version 2

import { defineApiSchema } from '../api-schema.ts'
import { type Infer, int16, int32, int64, nullableString, struct, type Written } from '../schema.ts'
import { isAdministrative } from './shared-fields.ts'

const request = struct({
  transactionalId: nullableString(),
  transactionTimeoutMs: int32(),
  producerId: int64({ since: 3, default: -1 }),
  producerEpoch: int16({ since: 3, default: -1 }),
  isAdministrative,
})

const response = struct({
  throttleTimeMs: int32({ default: 0, ignorable: true }),
  errorCode: int16(),
  producerId: int64({ default: -1 }),
  producerEpoch: int16(),
})

export type InitProducerIdRequest = Omit<Infer<typeof request>, 'isAdministrative'>
export type InitProducerIdResponse = Written<typeof response>

export const initProducerId = defineApiSchema({
  key: 22,
  name: 'InitProducerId',
  versions: [0, 5],
  flexibleSince: 2,
  request,
  response,
})
