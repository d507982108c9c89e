// ElectLeaders, v0-2
// v1 election type, top-level error (KIP-460); v2 flexible

import { defineApiSchema } from '../api-schema.ts'
import {
  array,
  type Infer,
  int8,
  int16,
  int32,
  nullableString,
  string,
  struct,
  type Written,
} from '../schema.ts'

const request = struct({
  electionType: int8({ since: 1 }),
  topicPartitions: array({ topic: string(), partitions: array(int32()) }, { nullable: true }),
  timeoutMs: int32({ default: 60_000 }),
})

const response = struct({
  throttleTimeMs: int32({ default: 0 }),
  errorCode: int16({ since: 1 }),
  replicaElectionResults: array({
    topic: string(),
    partitionResult: array({
      partitionId: int32(),
      errorCode: int16(),
      errorMessage: nullableString(),
    }),
  }),
})

export type ElectLeadersRequest = Infer<typeof request>
export type ElectLeadersResponse = Written<typeof response>

/** Election types. */
export const PREFERRED_ELECTION = 0
export const UNCLEAN_ELECTION = 1

export const electLeaders = defineApiSchema({
  key: 43,
  name: 'ElectLeaders',
  versions: [0, 2],
  flexibleSince: 2,
  request,
  response,
})
