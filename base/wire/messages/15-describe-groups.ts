// DescribeGroups, v0-6
// v3 authorized operations (KIP-430); v4 static members; v5 flexible; v6 error message, and
// GROUP_ID_NOT_FOUND for a group that does not exist (KIP-1043)

import { defineApiSchema } from '../api-schema.ts'
import { ELEMENTS_MAX } from '../reader.ts'
import {
  array,
  bool,
  bytes,
  type Infer,
  int16,
  int32,
  nullableString,
  string,
  struct,
  type Written,
} from '../schema.ts'

const request = struct({
  groups: array(string(), { lengthMax: ELEMENTS_MAX }),
  includeAuthorizedOperations: bool({ since: 3 }),
})

const response = struct({
  throttleTimeMs: int32({ since: 1, default: 0, ignorable: true }),
  groups: array({
    errorCode: int16(),
    errorMessage: nullableString({ since: 6, default: null }),
    groupId: string(),
    groupState: string(),
    protocolType: string(),
    protocolData: string(),
    members: array({
      memberId: string(),
      groupInstanceId: nullableString({ since: 4, default: null, ignorable: true }),
      clientId: string(),
      clientHost: string(),
      memberMetadata: bytes(),
      memberAssignment: bytes(),
    }),
    authorizedOperations: int32({ since: 3, default: -2147483648 }),
  }),
})

export type DescribeGroupsRequest = Infer<typeof request>
export type DescribeGroupsResponse = Written<typeof response>

export const describeGroups = defineApiSchema({
  key: 15,
  name: 'DescribeGroups',
  versions: [0, 6],
  flexibleSince: 5,
  request,
  response,
})
