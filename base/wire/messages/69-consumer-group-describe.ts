// ConsumerGroupDescribe, v0-1 (KIP-848)
// v1 member type (KIP-1099)

import { defineApiSchema } from '../api-schema.ts'
import { ELEMENTS_MAX } from '../reader.ts'
import {
  array,
  bool,
  type Infer,
  int8,
  int16,
  int32,
  nullableString,
  string,
  struct,
  uuid,
  type Written,
} from '../schema.ts'

const assignment = struct({
  topicPartitions: array({ topicId: uuid(), topicName: string(), partitions: array(int32()) }),
})

const request = struct({
  groupIds: array(string(), { lengthMax: ELEMENTS_MAX }),
  includeAuthorizedOperations: bool(),
})

const response = struct({
  throttleTimeMs: int32({ default: 0 }),
  groups: array({
    errorCode: int16(),
    errorMessage: nullableString({ default: null }),
    groupId: string(),
    groupState: string(),
    groupEpoch: int32(),
    assignmentEpoch: int32(),
    assignorName: string(),
    members: array({
      memberId: string(),
      instanceId: nullableString({ default: null }),
      rackId: nullableString({ default: null }),
      memberEpoch: int32(),
      clientId: string(),
      clientHost: string(),
      subscribedTopicNames: array(string()),
      subscribedTopicRegex: nullableString({ default: null }),
      assignment,
      targetAssignment: assignment,
      memberType: int8({ since: 1, default: -1, ignorable: true }),
    }),
    authorizedOperations: int32({ default: -2147483648 }),
  }),
})

export type ConsumerGroupDescribeRequest = Infer<typeof request>
export type ConsumerGroupDescribeResponse = Written<typeof response>

export const consumerGroupDescribe = defineApiSchema({
  key: 69,
  name: 'ConsumerGroupDescribe',
  versions: [0, 1],
  flexibleSince: 0,
  request,
  response,
})
