// ShareAcknowledge, v1-2
// KIP-932; v2 lock renewal (KIP-1222)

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
  string,
  struct,
  uuid,
  type Written,
} from '../schema.ts'

const request = struct({
  groupId: nullableString({ default: null }),
  memberId: nullableString(),
  shareSessionEpoch: int32(),
  isRenewAck: bool({ since: 2 }),
  topics: array({
    topicId: uuid(),
    partitions: array({
      partitionIndex: int32(),
      acknowledgementBatches: array({
        firstOffset: int64(),
        lastOffset: int64(),
        acknowledgeTypes: array(int8()),
        /** Odradek's own: the wait after a release, instead of the group's backoff. */
        releaseDelayMs: int32({ tag: 10_000, default: -1 }),
        /** Odradek's own: a release after which the delivery does not count. */
        isPostponed: bool({ tag: 10_001, default: false }),
        /** Odradek's own: a release of those records in the range that the member holds, if any. */
        isDisowned: bool({ tag: 10_002, default: false }),
        /** Odradek's own: accepts failed records whose dead letters the member has written. */
        isFailed: bool({ tag: 10_003, default: false }),
      }),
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
  nodeEndpoints: array({
    nodeId: int32(),
    host: string(),
    port: int32(),
    rack: nullableString({ default: null }),
  }),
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
