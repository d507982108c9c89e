// ListPartitionReassignments, v0 (KIP-455)
// The tagged fields are Odradek extensions; see messages/rebalance.ts.

import { defineApiSchema } from '../api-schema.ts'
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
import { includeRebalance, planRequest, planResponse, rebalanceStatus } from './rebalance.ts'

const request = struct({
  timeoutMs: int32({ default: 60_000 }),
  // Null means all.
  topics: array(
    { name: string(), partitionIndexes: array(int32()) },
    { nullable: true, default: null },
  ),
  includeRebalance,
  plan: planRequest,
})

const response = struct({
  throttleTimeMs: int32({ default: 0 }),
  errorCode: int16(),
  errorMessage: nullableString(),
  topics: array({
    name: string(),
    partitions: array({
      partitionIndex: int32(),
      replicas: array(int32()),
      addingReplicas: array(int32()),
      removingReplicas: array(int32()),
    }),
  }),
  rebalance: rebalanceStatus,
  plan: planResponse,
})

export type ListPartitionReassignmentsRequest = Infer<typeof request>
export type ListPartitionReassignmentsResponse = Written<typeof response>

export const listPartitionReassignments = defineApiSchema({
  key: 46,
  name: 'ListPartitionReassignments',
  versions: [0, 0],
  flexibleSince: 0,
  request,
  response,
})
