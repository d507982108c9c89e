// DescribeShareGroupOffsets, v0-1
// KIP-932; v1 lag (KIP-1226)

import { defineApiSchema } from '../api-schema.ts'
import { ELEMENTS_MAX } from '../reader.ts'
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
  groups: array(
    {
      groupId: string(),
      topics: array(
        {
          topicName: string(),
          partitions: array(int32()),
        },
        { nullable: true },
      ),
    },
    { lengthMax: ELEMENTS_MAX },
  ),
})

const response = struct({
  throttleTimeMs: int32({ default: 0 }),
  groups: array({
    groupId: string(),
    topics: array({
      topicName: string(),
      topicId: uuid(),
      partitions: array({
        partitionIndex: int32(),
        startOffset: int64(),
        leaderEpoch: int32(),
        lag: int64({ since: 1, default: -1, ignorable: true }),
        errorCode: int16(),
        errorMessage: nullableString({ default: null }),
      }),
    }),
    errorCode: int16(),
    errorMessage: nullableString({ default: null }),
  }),
})

export type DescribeShareGroupOffsetsRequest = Infer<typeof request>
export type DescribeShareGroupOffsetsResponse = Written<typeof response>

export const describeShareGroupOffsets = defineApiSchema({
  key: 90,
  name: 'DescribeShareGroupOffsets',
  versions: [0, 1],
  flexibleSince: 0,
  request,
  response,
})
