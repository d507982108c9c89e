/**
 * Handles AlterPartition (KIP-497), with which a partition leader proposes a new ISR. A proposal is
 * accepted only if it comes from the current leader, carries the current leader and partition
 * epochs, and lists only eligible replicas.
 */

import {
  FENCED_LEADER_EPOCH,
  INELIGIBLE_REPLICA,
  INVALID_REQUEST,
  INVALID_UPDATE_VERSION,
  NEW_LEADER_ELECTED,
  NONE,
  NOT_CONTROLLER,
  STALE_BROKER_EPOCH,
  UNKNOWN_TOPIC_ID,
  UNKNOWN_TOPIC_OR_PARTITION,
} from '../../../base/wire/errors.ts'
import type {
  AlterPartitionRequest,
  AlterPartitionResponse,
} from '../../../base/wire/messages/56-alter-partition.ts'
import type { Decision, View } from '../controller/decision.ts'
import { isActive, type MetadataImage, type PartitionImage, topicById } from '../image/image.ts'
import type { MetadataRecord } from '../image/records.ts'
import { ClusterRules } from './cluster-rules.ts'
import {
  changedPartition,
  changePartition,
  type PartitionRules,
  RECOVERED,
  RECOVERING,
} from './partition-change.ts'

type Proposal = AlterPartitionRequest['topics'][number]['partitions'][number]
type PartitionResult = AlterPartitionResponse['topics'][number]['partitions'][number]

export function decideAlterPartition(
  view: View,
  request: AlterPartitionRequest,
): Decision<AlterPartitionResponse> {
  const { image } = view
  const broker = image.brokers.get(request.brokerId)
  if (broker === undefined || broker.epoch !== request.brokerEpoch) {
    return { records: [], result: { errorCode: STALE_BROKER_EPOCH, topics: [] } }
  }
  const rules = new ClusterRules(image, view.settings)
  const records: MetadataRecord[] = []
  const seen = new Set<string>()
  const topics = [...request.topics].map(({ topicId, partitions }) => {
    const topic = topicById(image, topicId)
    return {
      topicId,
      partitions: [...partitions].map((proposal) => {
        const { partitionIndex } = proposal
        const key = `${topicId}/${partitionIndex}`
        if (seen.has(key)) return rejected(partitionIndex, INVALID_REQUEST)
        seen.add(key)
        if (topic === undefined) return rejected(partitionIndex, UNKNOWN_TOPIC_ID)
        const before = topic.partitions[partitionIndex]
        if (before === undefined) return rejected(partitionIndex, UNKNOWN_TOPIC_OR_PARTITION)
        const ofTopic = rules.of(topic.name)
        const error = validateProposal(image, before, request.brokerId, proposal)
        if (error !== NONE) return rejected(partitionIndex, error)
        return accept({ topicId, before, proposal, rules: ofTopic }, records)
      }),
    }
  })
  return { records, result: { errorCode: NONE, topics } }
}

/**
 * Returns the proposed ISR with broker epochs, which are -1 where the leader does not know them.
 */
function proposedIsr(proposal: Proposal): { brokerId: number; brokerEpoch: number }[] {
  if (proposal.newIsrWithEpochs.length > 0) return [...proposal.newIsrWithEpochs]
  return [...proposal.newIsr].map((brokerId) => ({ brokerId, brokerEpoch: -1 }))
}

function validateProposal(
  image: MetadataImage,
  partition: PartitionImage,
  brokerId: number,
  proposal: Proposal,
): number {
  const { leaderEpoch, partitionEpoch, leader } = partition
  // The leader has newer metadata, so another node must have become the controller.
  if (proposal.leaderEpoch > leaderEpoch || proposal.partitionEpoch > partitionEpoch) {
    return NOT_CONTROLLER
  }
  if (proposal.leaderEpoch < leaderEpoch) return FENCED_LEADER_EPOCH
  if (leader !== brokerId) return INVALID_REQUEST
  if (proposal.partitionEpoch < partitionEpoch) return INVALID_UPDATE_VERSION
  const isr = proposedIsr(proposal)
  const ids = new Set(isr.map((one) => one.brokerId))
  if (ids.size !== isr.length || !ids.has(leader)) return INVALID_REQUEST
  if (![...ids].every((id) => partition.replicas.includes(id))) return INVALID_REQUEST
  if (proposal.leaderRecoveryState === RECOVERING) {
    if (ids.size > 1 || partition.leaderRecoveryState === RECOVERED) return INVALID_REQUEST
  }
  for (const { brokerId: id, brokerEpoch } of isr) {
    if (id === leader) continue
    if (brokerEpoch !== -1 && image.brokers.get(id)?.epoch !== brokerEpoch)
      return INELIGIBLE_REPLICA
    // A broker in controlled shutdown may stay in the ISR, but may not join it.
    if (partition.isr.includes(id) && image.brokers.get(id)?.isFenced === false) continue
    // Ignore the directory here: a replica whose disk failed is healthy once it has caught up.
    if (!isActive(image, id)) return INELIGIBLE_REPLICA
  }
  return NONE
}

function accept(
  change: {
    topicId: string
    before: PartitionImage
    proposal: Proposal
    rules: PartitionRules
  },
  records: MetadataRecord[],
): PartitionResult {
  const { topicId, before, proposal, rules } = change
  const isr = proposedIsr(proposal).map(({ brokerId }) => brokerId)
  const directories = new Map<number, string>()
  for (const id of isr) {
    if (!rules.isKept(before, id)) directories.set(id, rules.directoryOf(id))
  }
  const target = { isr, directories, leaderRecoveryState: proposal.leaderRecoveryState }
  const record = changePartition(topicId, before, target, rules)
  if (record === undefined) {
    // The only new member is demoted, and the ISR does not need it.
    const isExpansion = isr.some((id) => !before.isr.includes(id) && rules.isDemoted(id))
    return isExpansion ? rejected(before.index, INELIGIBLE_REPLICA) : described(before, NONE)
  }
  records.push(record)
  const after = changedPartition(before, record)
  if (after.leader === before.leader && after.leaderEpoch === before.leaderEpoch) {
    return described(after, NONE)
  }
  // The change completed a reassignment or a controlled shutdown, and bumped the leader epoch.
  const error = after.leader === before.leader ? FENCED_LEADER_EPOCH : NEW_LEADER_ELECTED
  return rejected(before.index, error)
}

function described(partition: PartitionImage, errorCode: number): PartitionResult {
  return {
    partitionIndex: partition.index,
    errorCode,
    leaderId: partition.leader,
    leaderEpoch: partition.leaderEpoch,
    isr: partition.isr,
    leaderRecoveryState: partition.leaderRecoveryState,
    partitionEpoch: partition.partitionEpoch,
  }
}

function rejected(partitionIndex: number, errorCode: number): PartitionResult {
  return {
    partitionIndex,
    errorCode,
    leaderId: 0,
    leaderEpoch: 0,
    isr: [],
    leaderRecoveryState: RECOVERED,
    partitionEpoch: 0,
  }
}
