// AlterPartitionReassignments, v0-1 (KIP-455)
// v1 may reject a change of the replication factor (KIP-860)
// The tagged fields are Odradek extensions; see messages/rebalance.ts.

import { rebalanceChange, rebalanceOutcome } from '../../wire/messages/rebalance.ts'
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
} from '../../wire/schema.ts'
import { type Api, defineApi } from './define.ts'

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

export const alterPartitionReassignments: Api<typeof request, typeof response> = defineApi({
  key: 45,
  name: 'AlterPartitionReassignments',
  versions: [0, 1],
  flexibleSince: 0,
  request,
  response,
  requiredAcls: { whole: [{ to: 'alter', on: 'cluster' }] },
  names: ({ topics }) => topics.map(({ name }) => name),
  async handle(context, request) {
    const { allowReplicationFactorChange } = request
    const answer = await context.broker.controller.ask(
      alterPartitionReassignments,
      request,
      context,
    )
    return { ...answer, allowReplicationFactorChange }
  },
  errorResponse: (_context, { topics }, { errorCode, message: errorMessage }) => ({
    errorCode,
    errorMessage,
    responses: topics.map(({ name, partitions }) => ({
      name,
      partitions: partitions.map(({ partitionIndex }) => ({
        partitionIndex,
        errorCode,
        errorMessage,
      })),
    })),
  }),
})
