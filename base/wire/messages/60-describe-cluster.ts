// DescribeCluster, v0-2
// v1 endpoint type (KIP-919); v2 fenced brokers (KIP-1073)
// Tags from 10000 are Odradek extensions for health checks. Kafka ignores them.

import { defineApiSchema } from '../api-schema.ts'
import {
  array,
  bool,
  int8,
  int16,
  int32,
  int64,
  nullableString,
  string,
  struct,
} from '../schema.ts'

const HEALTH_TAG = 10_000
const UNLISTED_TAG = 10_001
const WARNINGS_TAG = 10_002
const HISTORY_TAG = 10_003
const DRAINED_TAG = 10_004

const request = struct({
  includeClusterAuthorizedOperations: bool(),
  endpointType: int8({ since: 1, default: 1 }),
  includeFencedBrokers: bool({ since: 2 }),
  includeHealth: bool({ tag: HEALTH_TAG }),
  includeUnlistedNodes: bool({ tag: UNLISTED_TAG }),
})

const response = struct({
  throttleTimeMs: int32({ default: 0 }),
  errorCode: int16(),
  errorMessage: nullableString({ default: null }),
  endpointType: int8({ since: 1, default: 1 }),
  clusterId: string(),
  controllerId: int32({ default: -1 }),
  brokers: array({
    brokerId: int32(),
    host: string(),
    port: int32(),
    rack: nullableString({ default: null }),
    isFenced: bool({ since: 2 }),
  }),
  clusterAuthorizedOperations: int32({ default: -2147483648 }),
  health: struct(
    {
      nodeId: int32({ default: -1 }),
      errorCode: int16({ default: 0 }),
      findingCount: int32({ default: 0 }),
      findings: array({
        kind: string(),
        resource: string(),
        durationMs: int64(),
        offsets: string(),
        evidence: string(),
        action: string(),
      }),
    },
    { tag: HEALTH_TAG },
  ),
  /** Registered nodes that are missing from `brokers` because they do not have this listener. */
  unlistedNodes: array({ nodeId: int32(), isFenced: bool() }, { tag: UNLISTED_TAG }),
  warnings: array(
    {
      kind: string(),
      resource: string(),
      evidence: string(),
      action: string(),
      /** What too few replicas put at risk: `records` or `availability`. */
      risk: string({ tag: 0 }),
    },
    { tag: WARNINGS_TAG },
  ),
  /** Identifies the last forced recovery in the node's metadata. Sent with `unlistedNodes`. */
  history: string({ tag: HISTORY_TAG }),
  /** The ID of the responding node, if it has been drained. Sent with `unlistedNodes`. */
  drainedNodeId: int32({ tag: DRAINED_TAG, default: -1 }),
})

export const describeCluster = defineApiSchema({
  key: 60,
  name: 'DescribeCluster',
  versions: [0, 2],
  flexibleSince: 0,
  request,
  response,
})
