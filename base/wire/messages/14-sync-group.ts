// SyncGroup, v0-5
// v3 static members (KIP-345); v4 flexible; v5 protocol type and name

import { defineApiSchema } from '../api-schema.ts'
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

const request = struct({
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

const response = struct({
  throttleTimeMs: int32({ since: 1, default: 0, ignorable: true }),
  errorCode: int16(),
  protocolType: nullableString({ since: 5, default: null, ignorable: true }),
  protocolName: nullableString({ since: 5, default: null, ignorable: true }),
  assignment: bytes(),
})

export type SyncGroupRequest = Infer<typeof request>
export type SyncGroupResponse = Written<typeof response>

export const syncGroup = defineApiSchema({
  key: 14,
  name: 'SyncGroup',
  versions: [0, 5],
  flexibleSince: 4,
  request,
  response,
})
