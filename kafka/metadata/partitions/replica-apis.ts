/**
 * Internal APIs with which brokers report replica state that Kafka has no API for. They are
 * declared like Kafka's APIs, use keys far above Kafka's range, and return a Kafka error code.
 * Clients cannot call them.
 */

import { type ApiLayout, defineApiSchema } from '../../../base/wire/api-schema.ts'
import {
  array,
  bool,
  type Field,
  type Infer,
  int16,
  int32,
  int64,
  type Struct,
  string,
  struct,
  uuid,
} from '../../../base/wire/schema.ts'
import { type Api, defineApi } from '../../api/define.ts'

export type ReplicaState = 'whole' | 'cut' | 'short' | 'missing'

/** Identifies a replica and its broker. */
const replica = {
  brokerId: int32(),
  brokerEpoch: int64(),
  topicId: uuid(),
  partitionIndex: int32(),
  /** The broker's view of the leader epoch. A stale one gets FENCED_LEADER_EPOCH. */
  leaderEpoch: int32(),
}

export function defineNodeApi<Q extends Struct, S extends Struct>(
  layout: Pick<ApiLayout<Q, S>, 'key' | 'name' | 'request' | 'response'>,
): Api<Q, S> {
  const schema = defineApiSchema<Q, S>({ ...layout, versions: [0, 0], flexibleSince: 0 })
  return defineApi(schema, { requiredAcls: 'nodes' })
}

const response = struct({ errorCode: int16() })
export type ErrorOutcome = typeof response

/**
 * Reports a failed replica. A leader epoch of -1 matches any epoch. The response is NONE even if
 * nothing had to change. With no flag set, the replica is offline until its broker registers again.
 *
 * - `isCorrupt`: the log is corrupt. If another replica can be elected leader, this one is repaired
 *   from it.
 * - `isDropping` (with `isCorrupt`): the replica is about to drop records and fetch them again, so
 *   it must not be elected, even as a last resort, until it is back in sync.
 * - `isFull`: the leader's disk is temporarily full. Applies only if another replica can lead.
 */
export const reportFailedReplica = defineNodeApi({
  key: 10_001,
  name: 'ReportFailedReplica',
  request: struct({ ...replica, isCorrupt: bool(), isDropping: bool(), isFull: bool() }),
  response,
})
export type FailedReplica = Infer<typeof reportFailedReplica.request>

/** Reports each replica's directory and whether it lost records; see replica-reports.ts. */
export const reportReplicas = defineNodeApi({
  key: 10_004,
  name: 'ReportReplicas',
  request: struct({
    brokerId: int32(),
    brokerEpoch: int64(),
    groups: array({
      topicId: uuid(),
      partitionIndexes: array(int32()),
      state: string() as Field<ReplicaState, ReplicaState, false>,
      /** The log directory that holds, or last held, the replicas. Empty if unknown. */
      directoryId: string(),
    }),
  }),
  response,
})
export type ReplicaReport = Infer<typeof reportReplicas.request>
/** Replicas of one topic that share a state and a directory. */
export type ReplicaGroup = ReplicaReport['groups'][number]

/** Reports a broker's disk generation; see run-marks.ts. */
export const noteDiskGeneration = defineNodeApi({
  key: 10_005,
  name: 'NoteDiskGeneration',
  request: struct({ brokerId: int32(), brokerEpoch: int64(), diskGeneration: int32() }),
  response,
})
export type DiskGeneration = Infer<typeof noteDiskGeneration.request>

/** Sent by a follower to report that the leader of an epoch is missing committed records. */
export const objectToLeader = defineNodeApi({
  key: 10_002,
  name: 'ObjectToLeader',
  request: struct(replica),
  response,
})
export type LeaderObjection = Infer<typeof objectToLeader.request>

/** Sent by a leader to hand over to a replica that has all of the leader's records and more. */
export const yieldLeadership = defineNodeApi({
  key: 10_003,
  name: 'YieldLeadership',
  // `isLacking` is true if the successor knows that the leader is missing committed records.
  request: struct({ ...replica, successorId: int32(), isLacking: bool() }),
  response,
})
export type LeaderYield = Infer<typeof yieldLeadership.request>
