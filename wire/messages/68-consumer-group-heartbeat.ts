/** The request and response schemas of ConsumerGroupHeartbeat. */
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

const topicPartitions = { topicId: uuid(), partitions: array(int32()) }

export const request = struct({
  groupId: string(),
  memberId: string(),
  memberEpoch: int32(),
  instanceId: nullableString({ default: null }),
  rackId: nullableString({ default: null }),
  rebalanceTimeoutMs: int32({ default: -1 }),
  subscribedTopicNames: array(string(), { nullable: true, default: null }),
  subscribedTopicRegex: nullableString({ since: 1, default: null }),
  serverAssignor: nullableString({ default: null }),
  topicPartitions: array(topicPartitions, { nullable: true, default: null }),
})

export const response = struct({
  throttleTimeMs: int32({ default: 0 }),
  errorCode: int16(),
  errorMessage: nullableString({ default: null }),
  memberId: nullableString({ default: null }),
  memberEpoch: int32(),
  heartbeatIntervalMs: int32(),
  assignment: struct(
    { topicPartitions: array(topicPartitions) },
    { nullable: true, default: null },
  ),
})

export type ConsumerGroupHeartbeatRequest = Infer<typeof request>
export type ConsumerGroupHeartbeatResponse = Written<typeof response>
