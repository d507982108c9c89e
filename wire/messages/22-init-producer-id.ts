/** The request and response schemas of InitProducerId. */
import { type Infer, int16, int32, int64, nullableString, struct, type Written } from '../schema.ts'

export const request = struct({
  transactionalId: nullableString(),
  transactionTimeoutMs: int32(),
  producerId: int64({ since: 3, default: -1 }),
  producerEpoch: int16({ since: 3, default: -1 }),
})

export const response = struct({
  throttleTimeMs: int32({ default: 0, ignorable: true }),
  errorCode: int16(),
  producerId: int64({ default: -1 }),
  producerEpoch: int16(),
})

export type InitProducerIdRequest = Infer<typeof request>
export type InitProducerIdResponse = Written<typeof response>
