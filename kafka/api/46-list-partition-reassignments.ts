// ListPartitionReassignments, v0 (KIP-455)
// The tagged fields are Odradek extensions; see messages/rebalance.ts.

import {
  includeRebalance,
  planRequest,
  planResponse,
  rebalanceStatus,
} from '../../wire/messages/rebalance.ts'
import {
  array,
  type Infer,
  int16,
  int32,
  nullableString,
  string,
  struct,
  type Written,
} from '../../wire/schema.ts'
import { type Api, defineApi } from './define.ts'
import { excessRepeats } from './request-limits.ts'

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

export const listPartitionReassignments: Api<typeof request, typeof response> = defineApi({
  key: 46,
  name: 'ListPartitionReassignments',
  versions: [0, 0],
  flexibleSince: 0,
  request,
  response,
  requiredAcls: { whole: [{ to: 'describe', on: 'cluster' }] },
  handle: (context, request) =>
    context.broker.controller.ask(listPartitionReassignments, request, context),
  excess: ({ topics }) => excessRepeats('topics', topics?.map(({ name }) => name) ?? []),
  errorResponse: (_context, _request, { errorCode, message: errorMessage }) => ({
    errorCode,
    errorMessage,
    topics: [],
  }),
})
