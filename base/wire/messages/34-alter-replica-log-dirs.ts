// AlterReplicaLogDirs, v1-2 (KIP-113)
// v2 flexible

import { defineApiSchema } from '../api-schema.ts'
import { array, int16, int32, string, struct } from '../schema.ts'

const request = struct({
  dirs: array({
    path: string(),
    topics: array({ name: string(), partitions: array(int32()) }),
  }),
})

const response = struct({
  throttleTimeMs: int32({ default: 0 }),
  results: array({
    topicName: string(),
    partitions: array({ partitionIndex: int32(), errorCode: int16() }),
  }),
})

export const alterReplicaLogDirs = defineApiSchema({
  key: 34,
  name: 'AlterReplicaLogDirs',
  versions: [1, 2],
  flexibleSince: 2,
  request,
  response,
})
