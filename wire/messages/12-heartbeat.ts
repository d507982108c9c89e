/** The request and response schemas of Heartbeat. */
import {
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
})

export const response = struct({
  throttleTimeMs: int32({ since: 1, default: 0, ignorable: true }),
  errorCode: int16(),
})

export type HeartbeatRequest = Infer<typeof request>
export type HeartbeatResponse = Written<typeof response>
