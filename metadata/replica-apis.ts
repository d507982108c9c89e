/**
 * What brokers tell the controller of replicas, where Kafka has no API for it. Declared as Kafka's
 * are, with keys far beyond them, and answered with one of its error codes. No client can ask them.
 */
import { defineApi } from '../kafka/api/define.ts'
import {
  array,
  bool,
  type Field,
  type Infer,
  int16,
  int32,
  int64,
  string,
  struct,
  uuid,
} from '../wire/schema.ts'

export type ReplicaState = 'whole' | 'cut' | 'short' | 'missing'

/** A replica, and the broker that has it. */
const replica = {
  brokerId: int32(),
  brokerEpoch: int64(),
  topicId: uuid(),
  partitionIndex: int32(),
  /** As the broker knows it; one from an older epoch is answered with FENCED_LEADER_EPOCH. */
  leaderEpoch: int32(),
}

const betweenNodes = { versions: [0, 0], flexibleSince: 0 } as const
const response = struct({ errorCode: int16() })
export type ErrorAnswer = typeof response

/**
 * A replica that can't go on. Leader epoch -1: any. By itself: out of service until its broker
 * registers again. `isDamaged`: bytes are wrong, and it will be repaired from another leader, if there
 * can be one. `isDropping` too: it is about to drop records that it has, to fetch them again, and is no
 * last resort until it is in sync. `isFull`: a leader's disk has no room for now, which counts only while
 * another replica can lead. NONE also when there was nothing to do.
 */
export const reportFailedReplica = defineApi({
  ...betweenNodes,
  key: 10_001,
  name: 'ReportFailedReplica',
  request: struct({ ...replica, isDamaged: bool(), isDropping: bool(), isFull: bool() }),
  response,
  rights: 'nodes',
})
export type FailedReplica = Infer<typeof reportFailedReplica.request>

/** Where replicas lie, and which lack what they had: see replica-reports.ts. */
export const reportReplicas = defineApi({
  ...betweenNodes,
  key: 10_004,
  name: 'ReportReplicas',
  request: struct({
    brokerId: int32(),
    brokerEpoch: int64(),
    groups: array({
      topicId: uuid(),
      partitionIndexes: array(int32()),
      state: string() as Field<ReplicaState, ReplicaState, false>,
      /** Of the log directory where they lie; of one that is gone, where they lay; '' not known. */
      directoryId: string(),
    }),
  }),
  response,
  rights: 'nodes',
})
export type ReplicaReport = Infer<typeof reportReplicas.request>
/** Replicas of one topic that are alike. */
export type ReplicaGroup = ReplicaReport['groups'][number]

/** How far the disks of a broker have come: see run-marks.ts. */
export const noteDiskGeneration = defineApi({
  ...betweenNodes,
  key: 10_005,
  name: 'NoteDiskGeneration',
  request: struct({ brokerId: int32(), brokerEpoch: int64(), diskGeneration: int32() }),
  response,
  rights: 'nodes',
})
export type DiskGeneration = Infer<typeof noteDiskGeneration.request>

/** A follower's word that the leader of an epoch lacks records that were committed. */
export const objectToLeader = defineApi({
  ...betweenNodes,
  key: 10_002,
  name: 'ObjectToLeader',
  request: struct(replica),
  response,
  rights: 'nodes',
})
export type LeaderObjection = Infer<typeof objectToLeader.request>

/** A leader that gives way to a replica that has all it has itself, and more. */
export const yieldLeadership = defineApi({
  ...betweenNodes,
  key: 10_003,
  name: 'YieldLeadership',
  // `isLacking`: the successor knows that records were committed which the leader lacks.
  request: struct({ ...replica, successorId: int32(), isLacking: bool() }),
  response,
  rights: 'nodes',
})
export type LeaderYield = Infer<typeof yieldLeadership.request>
