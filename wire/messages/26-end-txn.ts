/** The request and response schemas of EndTxn. */
import { bool, type Infer, int16, int32, int64, string, struct, type Written } from '../schema.ts'

export const request = struct({
  transactionalId: string(),
  producerId: int64(),
  producerEpoch: int16(),
  committed: bool(),
})

export const response = struct({
  throttleTimeMs: int32({ default: 0 }),
  errorCode: int16(),
  producerId: int64({ since: 5, default: -1, ignorable: true }),
  producerEpoch: int16({ since: 5, default: -1, ignorable: true }),
})

export type EndTxnRequest = Infer<typeof request>
export type EndTxnResponse = Written<typeof response>
