// ShareAcknowledge, v1-2
// KIP-932; v2 lock renewal (KIP-1222)

import { defineApiSchema } from '../api-schema.ts'
import {
  array,
  bool,
  type Infer,
  int16,
  int32,
  nullableString,
  struct,
  uuid,
  type Written,
} from '../schema.ts'
import { acknowledgementBatch, cancelledJobs, nodeEndpoint } from './shared-fields.ts'

const request = struct({
  groupId: nullableString({ default: null }),
  memberId: nullableString(),
  shareSessionEpoch: int32(),
  isRenewAck: bool({ since: 2 }),
  topics: array({
    topicId: uuid(),
    partitions: array({
      partitionIndex: int32(),
      acknowledgementBatches: array(acknowledgementBatch),
    }),
  }),
  /** Odradek's own: only renews all locks, and leaves the session's epoch alone. */
  extendsLocks: bool({ tag: 10_000, default: false }),
})

const response = struct({
  throttleTimeMs: int32({ default: 0 }),
  errorCode: int16(),
  errorMessage: nullableString({ default: null }),
  acquisitionLockTimeoutMs: int32({ since: 2, ignorable: true }),
  responses: array({
    topicId: uuid(),
    partitions: array({
      partitionIndex: int32(),
      errorCode: int16(),
      errorMessage: nullableString({ default: null }),
      currentLeader: struct({
        leaderId: int32(),
        leaderEpoch: int32(),
      }),
    }),
  }),
  nodeEndpoints: array(nodeEndpoint),
  cancelledJobs,
})

export type ShareAcknowledgeRequest = Infer<typeof request>
export type ShareAcknowledgeResponse = Written<typeof response>

export const shareAcknowledge = defineApiSchema({
  key: 79,
  name: 'ShareAcknowledge',
  versions: [1, 2],
  flexibleSince: 1,
  request,
  response,
})
