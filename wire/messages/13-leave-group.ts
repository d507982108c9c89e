/** The request and response schemas of LeaveGroup. */
import {
  array,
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
  memberId: string({ until: 2 }),
  members: array(
    {
      memberId: string(),
      groupInstanceId: nullableString({ default: null }),
      reason: nullableString({ since: 5, default: null, ignorable: true }),
    },
    { since: 3 },
  ),
})

export const response = struct({
  throttleTimeMs: int32({ since: 1, default: 0, ignorable: true }),
  errorCode: int16(),
  members: array(
    {
      memberId: string(),
      groupInstanceId: nullableString(),
      errorCode: int16(),
    },
    { since: 3 },
  ),
})

export type LeaveGroupRequest = Infer<typeof request>
export type LeaveGroupResponse = Written<typeof response>
