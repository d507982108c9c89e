// ShareGroupDescribe, v1
// KIP-932

import { defineApiSchema } from '../api-schema.ts'
import { ELEMENTS_MAX } from '../reader.ts'
import {
  array,
  bool,
  int16,
  int32,
  nullableString,
  string,
  struct,
  uuid,
  type Written,
} from '../schema.ts'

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
      rackId: nullableString({ default: null }),
      memberEpoch: int32(),
      clientId: string(),
      clientHost: string(),
      subscribedTopicNames: array(string()),
      assignment: struct({
        topicPartitions: array({
          topicId: uuid(),
          topicName: string(),
          partitions: array(int32()),
        }),
      }),
    }),
    authorizedOperations: int32({ default: -2147483648 }),
  }),
})

export type ShareGroupDescribeResponse = Written<typeof response>

export const shareGroupDescribe = defineApiSchema({
  key: 77,
  name: 'ShareGroupDescribe',
  versions: [1, 1],
  flexibleSince: 1,
  request,
  response,
})
