// AlterShareGroupOffsets, v0
// KIP-932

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
  groupId: string(),
  topics: array({
    topicName: string(),
    partitions: array({
      partitionIndex: int32(),
      startOffset: int64(),
    }),
  }),
})

const response = struct({
  throttleTimeMs: int32({ default: 0 }),
  errorCode: int16(),
  errorMessage: nullableString({ default: null }),
  responses: array({
    topicName: string(),
    topicId: uuid(),
    partitions: array({
      partitionIndex: int32(),
      errorCode: int16(),
      errorMessage: nullableString({ default: null }),
    }),
  }),
})

export type AlterShareGroupOffsetsRequest = Infer<typeof request>
export type AlterShareGroupOffsetsResponse = Written<typeof response>

export const alterShareGroupOffsets = defineApiSchema({
  key: 91,
  name: 'AlterShareGroupOffsets',
  versions: [0, 0],
  flexibleSince: 0,
  request,
  response,
})
