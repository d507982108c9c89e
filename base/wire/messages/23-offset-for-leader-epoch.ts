// OffsetForLeaderEpoch, v2-4
// v2 current leader epoch (KIP-320); v3 replica id; v4 flexible

import { defineApiSchema } from '../api-schema.ts'
import { array, int16, int32, int64, string, struct } from '../schema.ts'

const request = struct({
  replicaId: int32({ since: 3, default: -2, ignorable: true }),
  topics: array({
    topic: string(),
    partitions: array({
      partition: int32(),
      currentLeaderEpoch: int32({ default: -1, ignorable: true }),
      leaderEpoch: int32(),
    }),
  }),
})

const response = struct({
  throttleTimeMs: int32({ default: 0, ignorable: true }),
  topics: array({
    topic: string(),
    partitions: array({
      errorCode: int16(),
      partition: int32(),
      leaderEpoch: int32({ default: -1, ignorable: true }),
      endOffset: int64({ default: -1 }),
    }),
  }),
})

export const offsetForLeaderEpoch = defineApiSchema({
  key: 23,
  name: 'OffsetForLeaderEpoch',
  versions: [2, 4],
  flexibleSince: 4,
  request,
  response,
})
