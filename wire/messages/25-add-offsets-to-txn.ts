/** The request and response schemas of AddOffsetsToTxn. */
import { type Infer, int16, int32, int64, string, struct } from '../schema.ts'

export const request = struct({
  transactionalId: string(),
  producerId: int64(),
  producerEpoch: int16(),
  groupId: string(),
})

export const response = struct({
  throttleTimeMs: int32({ default: 0 }),
  errorCode: int16(),
})

export type AddOffsetsToTxnRequest = Infer<typeof request>
