/** The request and response schemas of SyncGroup. */
import {
  array,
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
  groupId: string(),
  generationId: int32(),
  memberId: string(),
  groupInstanceId: nullableString({ since: 3, default: null }),
  protocolType: nullableString({ since: 5, default: null, ignorable: true }),
  protocolName: nullableString({ since: 5, default: null, ignorable: true }),
  assignments: array({
    memberId: string(),
    assignment: bytes(),
  }),
})

export const response = struct({
  throttleTimeMs: int32({ since: 1, default: 0, ignorable: true }),
  errorCode: int16(),
  protocolType: nullableString({ since: 5, default: null, ignorable: true }),
  protocolName: nullableString({ since: 5, default: null, ignorable: true }),
  assignment: bytes(),
})

export type SyncGroupRequest = Infer<typeof request>
export type SyncGroupResponse = Written<typeof response>
