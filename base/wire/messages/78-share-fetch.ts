// ShareFetch, v1-2
// KIP-932; v2 strict record limit (KIP-1206), lock renewal (KIP-1222)

import { defineApiSchema } from '../api-schema.ts'
import {
  array,
  bool,
  type Infer,
  int8,
  int16,
  int32,
  int64,
  nullableString,
  records,
  struct,
  uuid,
  type Written,
} from '../schema.ts'
import { acknowledgementBatch, cancelledJobs, nodeEndpoint } from './shared-fields.ts'

const request = struct({
  groupId: nullableString({ default: null }),
  memberId: nullableString(),
  shareSessionEpoch: int32(),
  maxWaitMs: int32(),
  minBytes: int32(),
  maxBytes: int32({ default: 2147483647 }),
  maxRecords: int32(),
  batchSize: int32(),
  shareAcquireMode: int8({ since: 2, ignorable: true }),
  isRenewAck: bool({ since: 2 }),
  topics: array({
    topicId: uuid(),
    partitions: array({
      partitionIndex: int32(),
      acknowledgementBatches: array(acknowledgementBatch),
    }),
  }),
  forgottenTopicsData: array({
    topicId: uuid(),
    partitions: array(int32()),
  }),
  /** Odradek's own: asks that the session's locks outlast its connection and the leader. */
  keepsLocks: bool({ tag: 10_000, default: false }),
})

const response = struct({
  throttleTimeMs: int32({ default: 0 }),
  errorCode: int16(),
  errorMessage: nullableString({ default: null }),
  acquisitionLockTimeoutMs: int32(),
  responses: array({
    topicId: uuid(),
    partitions: array({
      partitionIndex: int32(),
      errorCode: int16(),
      errorMessage: nullableString({ default: null }),
      acknowledgeErrorCode: int16(),
      acknowledgeErrorMessage: nullableString({ default: null }),
      currentLeader: struct({
        leaderId: int32(),
        leaderEpoch: int32(),
      }),
      records: records(),
      acquiredRecords: array({
        firstOffset: int64(),
        lastOffset: int64(),
        deliveryCount: int16(),
        /** Odradek's own, with `keepsLocks`: the previous holder disappeared. */
        wasAbandoned: bool({ tag: 10_000, default: false }),
      }),
    }),
  }),
  nodeEndpoints: array(nodeEndpoint),
  /** Odradek's own: confirms `keepsLocks`, and that the broker knows all the other tags. */
  keepsLocks: bool({ tag: 10_000, default: false }),
  cancelledJobs,
})

export type ShareFetchRequest = Infer<typeof request>
export type ShareFetchResponse = Written<typeof response>

export const shareFetch = defineApiSchema({
  key: 78,
  name: 'ShareFetch',
  versions: [1, 2],
  flexibleSince: 1,
  request,
  response,
})
