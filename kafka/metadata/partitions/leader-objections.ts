/**
 * Replaces a leader that is missing committed records, because its disk is corrupt or was restored
 * from an old copy. Either a follower or the leader itself reports this. These are the controller's
 * decisions; replication/follower/objection.ts explains the whole mechanism.
 *
 * A replica that is in the ISR, or was in it when it fell below the minimum, has all acknowledged
 * records, so its report is accepted and another leader is elected. Reports from other replicas are
 * rejected, because their extra records may have been discarded by an unclean election, or replaced
 * while the replica was out of sync.
 *
 * Invariant: each accepted report removes one replica from those known to be complete, and it can
 * return only by catching up. Leadership therefore cannot alternate forever.
 */
import {
  ELECTION_NOT_NEEDED,
  ELIGIBLE_LEADERS_NOT_AVAILABLE,
  FENCED_LEADER_EPOCH,
  INELIGIBLE_REPLICA,
  NONE,
  NOT_CONTROLLER,
  STALE_BROKER_EPOCH,
  UNKNOWN_TOPIC_ID,
  UNKNOWN_TOPIC_OR_PARTITION,
} from '../../../base/wire/errors.ts'
import type { Decision, View } from '../controller/decision.ts'
import { type MetadataImage, type PartitionImage, topicById } from '../image/image.ts'
import { NO_LEADER } from '../image/records.ts'
import { ClusterRules } from './cluster-rules.ts'
import {
  changedPartition,
  changePartition,
  type PartitionRules,
  requiredIsr,
} from './partition-change.ts'
import type { LeaderObjection, LeaderYield } from './replica-apis.ts'

/**
 * Decides a follower's report that its leader is missing committed records. Responds with NONE if
 * the leader was removed, ELECTION_NOT_NEEDED if the leader stays, or
 * ELIGIBLE_LEADERS_NOT_AVAILABLE if the partition must wait for a complete replica.
 */
export function decideObjection(view: View, objection: LeaderObjection): Decision<number> {
  const found = find(view, objection)
  if (typeof found === 'number') return unchanged(found)
  const { partition, rules, clean } = found
  const { brokerId, topicId } = objection
  const { leader } = partition
  if (leader === NO_LEADER || leader === brokerId) return unchanged(FENCED_LEADER_EPOCH)
  const error = objectionError(view.image, partition, brokerId, rules)
  // Mutation test: trust-stale-objection
  if (error !== NONE) return unchanged(error)
  const record = changePartition(topicId, partition, { lost: new Set([leader]) }, clean)
  const isLed = record !== undefined && changedPartition(partition, record).leader !== NO_LEADER
  if (record === undefined || (rules.isUncleanAllowed && !isLed)) {
    return unchanged(ELIGIBLE_LEADERS_NOT_AVAILABLE)
  }
  return { records: [record], result: NONE }
}

/**
 * Hands leadership to a successor, in the ISR or not, that has everything the leader may have
 * acknowledged. Responds with INELIGIBLE_REPLICA if the successor cannot lead now, or with
 * ELIGIBLE_LEADERS_NOT_AVAILABLE if the leader has lost records and a replica that has more of them
 * than the successor may return.
 */
export function decideYield(view: View, request: LeaderYield): Decision<number> {
  const found = find(view, request)
  if (typeof found === 'number') return unchanged(found)
  const { partition, rules, clean } = found
  const { brokerId, topicId, successorId, isLacking } = request
  if (partition.leader !== brokerId) return unchanged(FENCED_LEADER_EPOCH)
  const error = objectionError(view.image, partition, successorId, rules)
  if (isLacking && error === ELIGIBLE_LEADERS_NOT_AVAILABLE) return unchanged(error)
  const canLead = partition.replicas.includes(successorId) && clean.isActive(partition, successorId)
  if (!canLead) return unchanged(INELIGIBLE_REPLICA)
  const record = changePartition(topicId, partition, { isr: [successorId] }, clean)
  if (record?.leader !== successorId) return unchanged(INELIGIBLE_REPLICA)
  return { records: [record], result: NONE }
}

const unchanged = (error: number) => ({ records: [], result: error })

interface Found {
  readonly partition: PartitionImage
  readonly rules: PartitionRules
  /** The same rules with unclean elections disabled, regardless of the topic's setting. */
  readonly clean: PartitionRules
}

/** Returns the reported partition, or an error code if it is unknown or an epoch does not match. */
function find({ image, settings }: View, request: LeaderObjection): Found | number {
  const { brokerId, brokerEpoch, topicId, partitionIndex, leaderEpoch } = request
  if (image.brokers.get(brokerId)?.epoch !== brokerEpoch) return STALE_BROKER_EPOCH
  const topic = topicById(image, topicId)
  if (topic === undefined) return UNKNOWN_TOPIC_ID
  const partition = topic.partitions[partitionIndex]
  if (partition?.replicas.includes(brokerId) !== true) return UNKNOWN_TOPIC_OR_PARTITION
  if (leaderEpoch > partition.leaderEpoch) return NOT_CONTROLLER
  if (leaderEpoch < partition.leaderEpoch) return FENCED_LEADER_EPOCH
  const rules = new ClusterRules(image, settings).of(topic.name)
  return { partition, rules, clean: { ...rules, isUncleanAllowed: false } }
}

function objectionError(
  image: MetadataImage,
  partition: PartitionImage,
  brokerId: number,
  rules: PartitionRules,
): number {
  const { isr, eligibleLeaderReplicas, lastKnownElr, leader } = partition
  const outside = [...eligibleLeaderReplicas, ...lastKnownElr].filter((id) => {
    return id !== leader && image.brokers.has(id)
  })
  if (isr.includes(brokerId) || outside.includes(brokerId)) return NONE
  // Below the minimum ISR, no write is acknowledged until a replica in `outside` returns. That
  // replica may report the leader too, so the follower is told to wait.
  const hasMinIsr = isr.length >= requiredIsr(rules.minInsyncReplicas, partition)
  const isAwaited = !hasMinIsr && outside.length > 0 && !rules.isUncleanAllowed
  return isAwaited ? ELIGIBLE_LEADERS_NOT_AVAILABLE : ELECTION_NOT_NEEDED
}
