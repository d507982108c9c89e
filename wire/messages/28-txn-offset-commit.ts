/** The request and response schemas of TxnOffsetCommit. */
import {
  array,
  type Infer,
  int16,
  int32,
  int64,
  nullableString,
  string,
  struct,
  type Written,
} from '../schema.ts'

export const request = struct({
  transactionalId: string(),
  groupId: string(),
  producerId: int64(),
  producerEpoch: int16(),
  generationId: int32({ since: 3, default: -1 }),
  memberId: string({ since: 3 }),
  groupInstanceId: nullableString({ since: 3, default: null }),
  topics: array({
    name: string(),
    partitions: array({
      partitionIndex: int32(),
      committedOffset: int64({ saturates: true }),
      committedLeaderEpoch: int32({ since: 2, default: -1, ignorable: true }),
      committedMetadata: nullableString(),
    }),
  }),
})

export const response = struct({
  throttleTimeMs: int32({ default: 0 }),
  topics: array({
    name: string(),
    partitions: array({ partitionIndex: int32(), errorCode: int16() }),
  }),
})

export type TxnOffsetCommitRequest = Infer<typeof request>
export type TxnOffsetCommitResponse = Written<typeof response>
