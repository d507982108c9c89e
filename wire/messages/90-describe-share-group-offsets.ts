/** The request and response schemas of DescribeShareGroupOffsets. */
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

export const request = struct({
  groups: array({
    groupId: string(),
    topics: array(
      {
        topicName: string(),
        partitions: array(int32()),
      },
      { nullable: true },
    ),
  }),
})

export const response = struct({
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
