// AlterPartitionReassignments, v0-1 (KIP-455)
// v1 may reject a change of the replication factor (KIP-860)
// The tagged fields are Odradek extensions; see messages/rebalance.ts.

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
  type Written,
} from '../schema.ts'
import { rebalanceChange, rebalanceOutcome } from './rebalance.ts'

const request = struct({
  timeoutMs: int32({ default: 60_000 }),
  allowReplicationFactorChange: bool({ since: 1, default: true }),
  topics: array({
    name: string(),
    partitions: array({
      partitionIndex: int32(),
      // Null cancels a reassignment in progress.
      replicas: array(int32(), { nullable: true, default: null }),
    }),
  }),
  rebalance: rebalanceChange,
})

const response = struct({
  throttleTimeMs: int32({ default: 0 }),
  allowReplicationFactorChange: bool({ since: 1, default: true, ignorable: true }),
  errorCode: int16(),
  errorMessage: nullableString(),
  responses: array({
    name: string(),
    partitions: array({
      partitionIndex: int32(),
      errorCode: int16(),
      errorMessage: nullableString(),
    }),
  }),
  rebalance: rebalanceOutcome,
})

export type AlterPartitionReassignmentsRequest = Infer<typeof request>
export type AlterPartitionReassignmentsResponse = Written<typeof response>

export const alterPartitionReassignments = defineApiSchema({
  key: 45,
  name: 'AlterPartitionReassignments',
  versions: [0, 1],
  flexibleSince: 0,
  request,
  response,
})
