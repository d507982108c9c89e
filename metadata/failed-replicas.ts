/**
 * Replicas that their brokers report as failed, one by one or by the directory. A failed disk: the
 * replica is out of service until its broker registers again, or its leader says that it has caught
 * up. Damaged bytes: a leader gives up leadership to a replica that is in sync, and is repaired
 * from it; when there is none, it goes on with what it has.
 */
import {
  FENCED_LEADER_EPOCH,
  NONE,
  NOT_CONTROLLER,
  STALE_BROKER_EPOCH,
  UNKNOWN_TOPIC_ID,
  UNKNOWN_TOPIC_OR_PARTITION,
} from '../wire/errors.ts'
import { ClusterRules, LOST_DIRECTORY } from './cluster-rules.ts'
import type { Decision, View } from './decision.ts'
import { type PartitionImage, topicById } from './image.ts'
import { CHANGES_PER_BATCH } from './leadership.ts'
import { changedPartition, changePartition, type PartitionRules } from './partition-change.ts'
import type { MetadataRecord, RecordOf } from './records.ts'
import type { FailedReplica } from './replica-apis.ts'

/** The replica has heard of no leader yet. */
const ANY_EPOCH = -1

export function decideFailedReplica(view: View, report: FailedReplica): Decision<number> {
  const { image } = view
  const nothing = (error: number) => ({ records: [], answer: error })
  if (image.brokers.get(report.brokerId)?.epoch !== report.brokerEpoch) {
    return nothing(STALE_BROKER_EPOCH)
  }
  const topic = topicById(image, report.topicId)
  if (topic === undefined) return nothing(UNKNOWN_TOPIC_ID)
  const partition = topic.partitions[report.partitionIndex]
  if (partition?.replicas.includes(report.brokerId) !== true) {
    return nothing(UNKNOWN_TOPIC_OR_PARTITION)
  }
  if (report.leaderEpoch !== ANY_EPOCH) {
    if (report.leaderEpoch < partition.leaderEpoch) return nothing(FENCED_LEADER_EPOCH)
    if (report.leaderEpoch > partition.leaderEpoch) return nothing(NOT_CONTROLLER)
  }
  const rules = new ClusterRules(image, view.settings).of(topic.name)
  // Without a leader it could not catch up, and so come back into service, when there is room.
  if (report.isFull && isLastActive(partition, report.brokerId, rules)) return nothing(NONE)
  const afterBadBytes = report.isDropping ? afterLoss : afterDamage
  const decide = report.isDamaged ? afterBadBytes : afterStorageFailure
  const record = decide(topic.id, partition, report.brokerId, rules)
  return { records: record === undefined ? [] : [record], answer: NONE }
}

/** The replicas in directories that their broker can't use any more (KIP-858). */
export function offlineRecords(
  { image, settings }: View,
  brokerId: number,
  offline: readonly string[],
): MetadataRecord[] {
  const records: MetadataRecord[] = []
  const rules = new ClusterRules(image, settings)
  for (const topic of image.topics.values()) {
    for (const partition of topic.partitions) {
      const directory = partition.directories[partition.replicas.indexOf(brokerId)]
      if (directory === undefined || !offline.includes(directory)) continue
      const record = afterStorageFailure(topic.id, partition, brokerId, rules.of(topic.name))
      if (record !== undefined) records.push(record)
      if (records.length >= CHANGES_PER_BATCH) return records
    }
  }
  return records
}

type Change = RecordOf<'PartitionChangeRecord'> | undefined

/**
 * With its directory lost it is not active, and leaves the ISR. With `flush=group` it has durably
 * all that counted on it, whatever failed then, so it stays eligible where the ISR gets too small
 * for acknowledgements: else one failure after the other leaves no replica to lead. So does the
 * last one: a repaired disk may bring it back with all it had.
 */
function afterStorageFailure(
  topicId: string,
  partition: PartitionImage,
  brokerId: number,
  rules: PartitionRules,
): Change {
  // Which directory it waits for is not to be forgotten.
  if (!rules.isKept(partition, brokerId)) return undefined
  const directories = new Map([[brokerId, LOST_DIRECTORY]])
  const isLast = isLastActive(partition, brokerId, rules)
  const uncertain = new Set(isLast || rules.isDurable ? [] : [brokerId])
  return changePartition(topicId, partition, { directories, uncertain }, rules)
}

function isLastActive(partition: PartitionImage, brokerId: number, rules: PartitionRules): boolean {
  return partition.isr.every((id) => id === brokerId || !rules.isActive(partition, id))
}

/** It follows a leader, so another replica has everything. */
function afterLoss(
  topicId: string,
  partition: PartitionImage,
  brokerId: number,
  rules: PartitionRules,
): Change {
  const others = [...partition.isr, ...partition.eligibleLeaderReplicas]
  if (!others.some((id) => id !== brokerId)) return undefined
  return changePartition(topicId, partition, { lost: new Set([brokerId]) }, rules)
}

/**
 * Without a leader, one that has everything is waited for, if there is one. Until another replica
 * may acknowledge, this one stays the last resort.
 */
export function afterDamage(
  topicId: string,
  partition: PartitionImage,
  brokerId: number,
  rules: PartitionRules,
): Change {
  const clean = { ...rules, isUncleanAllowed: false }
  const change = changePartition(topicId, partition, { suspect: new Set([brokerId]) }, clean)
  if (change === undefined) return undefined
  const after = changedPartition(partition, change)
  const isLed = partition.leader !== -1 && after.leader === -1
  const others = [...after.isr, ...after.eligibleLeaderReplicas]
  const isWorse = isLed || others.length === 0 || others.includes(brokerId)
  return isWorse ? undefined : change
}
