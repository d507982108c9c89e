/** The request and response schemas of DescribeGroups. */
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

export const request = struct({
  groups: array(string()),
  includeAuthorizedOperations: bool({ since: 3 }),
})

export const response = struct({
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
