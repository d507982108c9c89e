// ShareGroupHeartbeat, v1
// KIP-932

import { defineApiSchema } from '../api-schema.ts'
import {
  array,
  type Infer,
  int16,
  int32,
  nullableString,
  string,
  struct,
  uuid,
  type Written,
} from '../schema.ts'

const request = struct({
  groupId: string(),
  memberId: string(),
  memberEpoch: int32(),
  rackId: nullableString({ default: null }),
  subscribedTopicNames: array(string(), { nullable: true, default: null }),
})

const response = struct({
  throttleTimeMs: int32({ default: 0 }),
  errorCode: int16(),
  errorMessage: nullableString({ default: null }),
  memberId: nullableString({ default: null }),
  memberEpoch: int32(),
  heartbeatIntervalMs: int32(),
  assignment: struct(
    {
      topicPartitions: array({
        topicId: uuid(),
        partitions: array(int32()),
      }),
    },
    { nullable: true, default: null },
  ),
})

export type ShareGroupHeartbeatRequest = Infer<typeof request>
export type ShareGroupHeartbeatResponse = Written<typeof response>

export const shareGroupHeartbeat = defineApiSchema({
  key: 76,
  name: 'ShareGroupHeartbeat',
  versions: [1, 1],
  flexibleSince: 1,
  request,
  response,
})
