// Produce, v3-13
// v3 record batches v2; v5 log start offset; v7 zstd; v8 record errors (KIP-467); v9 flexible; v10
// leader hints (KIP-951); v11 and v12 transaction version 2 (KIP-890); v13 topic IDs (KIP-516)

import { defineApiSchema } from '../api-schema.ts'
import {
  array,
  int16,
  int32,
  int64,
  nullableString,
  records,
  string,
  struct,
  uuid,
  type Written,
} from '../schema.ts'
import { nodeEndpoint } from './shared-fields.ts'

const request = struct({
  transactionalId: nullableString({ default: null }),
  acks: int16(),
  timeoutMs: int32(),
  topicData: array({
    name: string({ until: 12, ignorable: true }),
    topicId: uuid({ since: 13, ignorable: true }),
    partitionData: array({
      index: int32(),
      records: records({ nullable: true }),
    }),
  }),
})

const response = struct({
  responses: array({
    name: string({ until: 12, ignorable: true }),
    topicId: uuid({ since: 13, ignorable: true }),
    partitionResponses: array({
      index: int32(),
      errorCode: int16(),
      baseOffset: int64(),
      logAppendTimeMs: int64({ default: -1, ignorable: true }),
      logStartOffset: int64({ since: 5, default: -1, ignorable: true }),
      recordErrors: array(
        {
          batchIndex: int32(),
          batchIndexErrorMessage: nullableString({ default: null }),
        },
        { since: 8, ignorable: true },
      ),
      errorMessage: nullableString({ since: 8, default: null, ignorable: true }),
      currentLeader: struct(
        {
          leaderId: int32({ default: -1 }),
          leaderEpoch: int32({ default: -1 }),
        },
        { since: 10, tag: 0 },
      ),
    }),
  }),
  throttleTimeMs: int32({ default: 0, ignorable: true }),
  nodeEndpoints: array(nodeEndpoint, { since: 10, tag: 0 }),
})

export type ProduceResponse = Written<typeof response>

export const produce = defineApiSchema({
  key: 0,
  name: 'Produce',
  versions: [3, 13],
  // Older librdkafka needs v0 to v2 to be advertised, though they are rejected (KAFKA-18659).
  advertised: [0, 13],
  flexibleSince: 9,
  request,
  response,
})
