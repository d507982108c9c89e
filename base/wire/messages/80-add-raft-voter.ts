// AddRaftVoter, v0-1 (KIP-853)
// v1 may respond before the change is committed

import { defineApiSchema } from '../api-schema.ts'
import {
  array,
  bool,
  type Infer,
  int16,
  int32,
  nullableString,
  string,
  struct,
  uint16,
  uuid,
  type Written,
} from '../schema.ts'

const request = struct({
  clusterId: nullableString(),
  timeoutMs: int32(),
  voterId: int32(),
  voterDirectoryId: uuid(),
  listeners: array({ name: string(), host: string(), port: uint16() }),
  ackWhenCommitted: bool({ since: 1, default: true }),
})

const response = struct({
  throttleTimeMs: int32({ default: 0 }),
  errorCode: int16(),
  errorMessage: nullableString({ ignorable: true }),
})

export type AddRaftVoterRequest = Infer<typeof request>
export type AddRaftVoterResponse = Written<typeof response>

export const addRaftVoter = defineApiSchema({
  key: 80,
  name: 'AddRaftVoter',
  versions: [0, 1],
  flexibleSince: 0,
  request,
  response,
})
