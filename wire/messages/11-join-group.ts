/** The request and response schemas of JoinGroup. */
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
  groupId: string(),
  sessionTimeoutMs: int32(),
  rebalanceTimeoutMs: int32({ since: 1, default: -1, ignorable: true }),
  memberId: string(),
  groupInstanceId: nullableString({ since: 5, default: null }),
  protocolType: string(),
  protocols: array({
    name: string(),
    metadata: bytes(),
  }),
  reason: nullableString({ since: 8, default: null, ignorable: true }),
})

export const response = struct({
  throttleTimeMs: int32({ since: 2, default: 0, ignorable: true }),
  errorCode: int16(),
  generationId: int32({ default: -1 }),
  protocolType: nullableString({ since: 7, default: null, ignorable: true }),
  protocolName: string({ nullableSince: 7 }),
  leader: string(),
  skipAssignment: bool({ since: 9 }),
  memberId: string(),
  members: array({
    memberId: string(),
    groupInstanceId: nullableString({ since: 5, default: null, ignorable: true }),
    metadata: bytes(),
  }),
})

export type JoinGroupRequest = Infer<typeof request>
export type JoinGroupResponse = Written<typeof response>
