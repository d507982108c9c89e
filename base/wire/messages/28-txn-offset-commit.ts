// TxnOffsetCommit, v0-6
// v2 leader epoch; v3 flexible, group member (KIP-447); v4 TRANSACTION_ABORTABLE; v5 implicitly
// adds the group to the transaction (KIP-890); v6 topic IDs (KIP-1319)

import { defineApiSchema } from '../api-schema.ts'
import {
  array,
  type Infer,
  int16,
  int32,
  int64,
  nullableString,
  string,
  struct,
  uuid,
  type Written,
} from '../schema.ts'

const request = struct({
  transactionalId: string(),
  groupId: string(),
  producerId: int64(),
  producerEpoch: int16(),
  generationIdOrMemberEpoch: int32({ since: 3, default: -1 }),
  memberId: string({ since: 3 }),
  groupInstanceId: nullableString({ since: 3, default: null }),
  topics: array({
    name: string({ until: 5, ignorable: true }),
    topicId: uuid({ since: 6, ignorable: true }),
    partitions: array({
      partitionIndex: int32(),
      committedOffset: int64({ saturates: true }),
      committedLeaderEpoch: int32({ since: 2, default: -1, ignorable: true }),
      committedMetadata: nullableString(),
    }),
  }),
})

const response = struct({
  throttleTimeMs: int32({ default: 0 }),
  topics: array({
    name: string({ until: 5, ignorable: true }),
    topicId: uuid({ since: 6, ignorable: true }),
    partitions: array({ partitionIndex: int32(), errorCode: int16() }),
  }),
})

export type TxnOffsetCommitRequest = Infer<typeof request>
export type TxnOffsetCommitResponse = Written<typeof response>

export const txnOffsetCommit = defineApiSchema({
  key: 28,
  name: 'TxnOffsetCommit',
  versions: [0, 6],
  flexibleSince: 3,
  request,
  response,
})
