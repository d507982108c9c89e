/**
 * Handles replicas that their brokers report as failed.
 *
 * After a disk failure, the replica is offline until its broker registers again or its leader
 * reports that it has caught up. A leader whose log is corrupt hands leadership to an in-sync
 * replica and is repaired from that replica. If there is none, the leader continues with the data
 * it has.
 */
import {
  FENCED_LEADER_EPOCH,
  NONE,
  NOT_CONTROLLER,
  STALE_BROKER_EPOCH,
  UNKNOWN_TOPIC_ID,
  UNKNOWN_TOPIC_OR_PARTITION,
} from '../../../base/wire/errors.ts'
import type { Decision, View } from '../controller/decision.ts'
import { type PartitionImage, topicById } from '../image/image.ts'
import type { RecordOf } from '../image/records.ts'
import { ClusterRules, LOST_DIRECTORY } from './cluster-rules.ts'
import {
  changedPartition,
  changePartition,
  isCounted,
  type PartitionRules,
} from './partition-change.ts'
import type { FailedReplica } from './replica-apis.ts'

/** Leader epoch reported by a replica that does not know of any leader yet. */
const ANY_EPOCH = -1

export function decideFailedReplica(view: View, report: FailedReplica): Decision<number> {
  const { image } = view
  const unchanged = (error: number) => ({ records: [], result: error })
  if (image.brokers.get(report.brokerId)?.epoch !== report.brokerEpoch) {
    return unchanged(STALE_BROKER_EPOCH)
  }
  const topic = topicById(image, report.topicId)
  if (topic === undefined) return unchanged(UNKNOWN_TOPIC_ID)
  const partition = topic.partitions[report.partitionIndex]
  if (partition?.replicas.includes(report.brokerId) !== true) {
    return unchanged(UNKNOWN_TOPIC_OR_PARTITION)
  }
  if (report.leaderEpoch !== ANY_EPOCH) {
    if (report.leaderEpoch < partition.leaderEpoch) return unchanged(FENCED_LEADER_EPOCH)
    if (report.leaderEpoch > partition.leaderEpoch) return unchanged(NOT_CONTROLLER)
  }
  const rules = new ClusterRules(image, view.settings).of(topic.name)
  // Keep the last active replica online even though its disk is full. If it went offline, there
  // would be no leader to catch up with once space is freed, so it could not rejoin the ISR.
  // Mutation test: full-last-replica-offline
  if (report.isFull && isLastActive(partition, report.brokerId, rules)) return unchanged(NONE)
  const afterBadData = report.isDropping ? afterLoss : afterCorruption
  const decide = report.isCorrupt ? afterBadData : afterStorageFailure
  const record = decide(topic.id, partition, report.brokerId, rules)
  return { records: record === undefined ? [] : [record], result: NONE }
}

type Change = RecordOf<'PartitionChangeRecord'> | undefined

/**
 * Marks the replica's directory as lost, which removes the replica from the ISR.
 *
 * With `flush=group`, everything the replica acknowledged is durable, so it stays in the ELR if the
 * ISR falls below the minimum. Otherwise successive failures would leave no replica to elect. The
 * last active replica also stays eligible, since a repaired disk may restore all of its data.
 */
function afterStorageFailure(
  topicId: string,
  partition: PartitionImage,
  brokerId: number,
  rules: PartitionRules,
): Change {
  // The replica is already offline. Do not overwrite the directory ID that it is waiting for.
  if (!rules.isKept(partition, brokerId)) return undefined
  const directories = new Map([[brokerId, LOST_DIRECTORY]])
  const isLast = isLastActive(partition, brokerId, rules)
  const uncertain = new Set(isLast || rules.isDurable ? [] : [brokerId])
  return changePartition(topicId, partition, { directories, uncertain }, rules)
}

function isLastActive(partition: PartitionImage, brokerId: number, rules: PartitionRules): boolean {
  return partition.isr.every((id) => id === brokerId || !rules.isActive(partition, id))
}

/**
 * Removes a replica from the ISR and both ELRs, because it is about to drop records and fetch them
 * again.
 */
function afterLoss(
  topicId: string,
  partition: PartitionImage,
  brokerId: number,
  rules: PartitionRules,
): Change {
  const isOther = (id: number) => id !== brokerId && isCounted(partition, id)
  if (!partition.replicas.some(isOther)) return undefined
  return changePartition(topicId, partition, { lost: new Set([brokerId]), isCovered: true }, rules)
}

/**
 * Removes a corrupt replica from the ISR and ELR, unless that would leave the partition without its
 * leader or without any other eligible replica. The corrupt replica can still be elected as a last
 * resort until the other replicas can acknowledge writes.
 */
export function afterCorruption(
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
