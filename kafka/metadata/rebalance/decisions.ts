/**
 * Starts, advances and cancels a rebalance. Each move is an ordinary reassignment, so it removes no
 * replica before all the new ones are in sync. The plan only decides when a move starts.
 */

import { NONE } from '../../../base/wire/errors.ts'
import type { AlterPartitionReassignmentsResponse } from '../../../base/wire/messages/45-alter-partition-reassignments.ts'
import type { RebalanceChange, RebalanceStatus } from '../../../base/wire/messages/rebalance.ts'
import type { Decision, View } from '../controller/decision.ts'
import { demotedNodes } from '../image/demoted-nodes.ts'
import { isActive, leaderOf, type MetadataImage, type PartitionImage } from '../image/image.ts'
import { ClusterRules } from '../partitions/cluster-rules.ts'
import {
  changePartition,
  type PartitionTarget,
  wantedReplicas,
} from '../partitions/partition-change.ts'
import { cancellation, validateAssignment } from '../partitions/reassignments.ts'
import { dedicatedNodes } from '../placement/cluster-layout.ts'
import { MOVES_MAX } from './planning.ts'
import {
  isReassigning,
  isSameList,
  leavingNodes,
  leavingRecords,
  type Move,
  moveKey,
  partitionOf,
  planRecords,
  stateOf,
  storedPlan,
} from './stored-plan.ts'

/** How many partitions a node sends or receives concurrently. */
export const COPIES_PER_NODE_MAX = 5
/** Clients must find a partition's leader again after each change, so few happen together. */
const CHANGES_PER_STEP_MAX = 20

/** The result is the number of queued moves, or an error message. */
export function decideStart(
  { image, settings }: View,
  change: RebalanceChange,
): Decision<number | string> {
  const rejected = (message: string) => ({ records: [], result: message })
  if (change.throttleBytesPerSecond < 1) return rejected('The throttle must be positive.')
  if (change.moves.length > MOVES_MAX) return rejected(`A plan can have ${MOVES_MAX} moves.`)
  // Moves that have started stay throttled, and still end with the election of their leader.
  const started = unfinishedMoves(image).filter(({ state }) => state !== 'queued')
  const moves = new Map(started.map(({ move }) => [moveKey(move.topicId, move.index), move]))
  const dedicated = dedicatedNodes(image, settings)
  for (const { topic: name, partition: index, from, earlierTo, to: given } of change.moves) {
    // A move ends when its first replica leads, which a dedicated controller would never do.
    const to = [...given].sort((a, b) => Number(dedicated.has(a)) - Number(dedicated.has(b)))
    const topic = image.topics.get(name)
    const partition = topic?.partitions[index]
    if (topic === undefined || partition === undefined) continue
    const hasAdvanced = isSameList(wantedReplicas(partition), earlierTo)
    const move = { topicId: topic.id, index, from: hasAdvanced ? earlierTo : from, to }
    if (stateOf(move, partition) === 'obsolete') continue
    if (to.length < move.from.length) return rejected('A rebalance cannot remove replicas.')
    const invalid = validateAssignment(to, partition, image, true)
    if (invalid !== undefined) return rejected(invalid.message)
    moves.set(moveKey(topic.id, index), move)
  }
  const added = change.leavingNodes.filter((id) => image.brokers.has(id))
  const leaving = [...new Set([...leavingNodes(image), ...added])].filter(
    (id) => !change.joiningNodes.includes(id),
  )
  const records = [
    ...planRecords(image, moves.values(), change.throttleBytesPerSecond),
    ...leavingRecords(image, leaving),
  ]
  return { records, result: moves.size }
}

/**
 * Finished moves stay, and copies in progress are reverted where that loses no records. A node that
 * is not yet empty stays in the cluster. The result is the number of cancelled moves.
 */
export function decideCancel({ image, settings }: View): Decision<number> {
  const rules = new ClusterRules(image, settings)
  const unfinished = unfinishedMoves(image)
  const records = unfinished.flatMap(({ move, partition }) => {
    if (!isReassigning(partition)) return []
    const ofTopic = rules.of(image.topicNames.get(move.topicId)!)
    const target = cancellation(partition, ofTopic)
    return 'error' in target
      ? []
      : (changePartition(move.topicId, partition, target, ofTopic) ?? [])
  })
  const removed = leavingNodes(image).filter((id) => !hasReplicas(image, id))
  return {
    records: [...records, ...planRecords(image, [], 0), ...leavingRecords(image, removed)],
    result: unfinished.length,
  }
}

/** Extends a decision on manual reassignments, which take their partitions out of the plan. */
export function overridingPlan(
  { image }: View,
  decision: Decision<AlterPartitionReassignmentsResponse>,
): Decision<AlterPartitionReassignmentsResponse> {
  const plan = storedPlan(image)
  if (plan === undefined) return decision
  const left = new Map(plan.moves)
  for (const { name, partitions } of decision.result.responses) {
    const topicId = image.topics.get(name)?.id ?? ''
    for (const { partitionIndex, errorCode } of partitions) {
      if (errorCode === NONE) left.delete(moveKey(topicId, partitionIndex))
    }
  }
  const changes = planRecords(image, left.values(), plan.throttleBytesPerSecond)
  return { ...decision, records: [...decision.records, ...changes] }
}

export interface UnfinishedMove {
  readonly move: Move
  readonly partition: PartitionImage
  /** A move that is `copied` waits for the election of its leader. */
  readonly state: 'queued' | 'copying' | 'copied'
}

function unfinishedMoves(image: MetadataImage): UnfinishedMove[] {
  const unfinished: UnfinishedMove[] = []
  for (const move of storedPlan(image)?.moves.values() ?? []) {
    const partition = partitionOf(image, move)
    const state = stateOf(move, partition)
    if (partition === undefined || state === 'obsolete') continue
    if (state === 'queued' && !move.to.every((id) => image.brokers.has(id))) continue
    const leader = move.to[0]!
    const canLead =
      partition.isr.includes(leader) && isActive(image, leader) && !demotedNodes(image).has(leader)
    if (state === 'copied' && (partition.leader === leader || !canLead)) continue
    unfinished.push({ move, partition, state })
  }
  return unfinished
}

export function statusOf(image: MetadataImage): RebalanceStatus {
  const plan = storedPlan(image)
  return {
    isSupported: true,
    throttleBytesPerSecond: plan?.throttleBytesPerSecond ?? 0,
    moveCount: plan?.moves.size ?? 0,
    moves: unfinishedMoves(image).map(({ move: { topicId, index, from, to }, state }) => {
      const topic = image.topicNames.get(topicId)!
      return { topic, partition: index, from, to, hasStarted: state !== 'queued' }
    }),
    leavingNodes: leavingNodes(image),
  }
}

/** Returns the moves to start or to finish now, or undefined if the plan is complete. */
export function nextMoves(image: MetadataImage): UnfinishedMove[] | undefined {
  const unfinished = unfinishedMoves(image)
  if (unfinished.length === 0) return undefined
  const copies = new Map<number, number>()
  const occupy = (nodes: readonly number[]) => {
    for (const id of nodes) copies.set(id, (copies.get(id) ?? 0) + 1)
  }
  for (const one of unfinished) if (one.state === 'copying') occupy(copyingNodes(image, one))
  const next: UnfinishedMove[] = []
  for (const one of unfinished) {
    if (one.state === 'copying') continue
    if (one.state === 'queued') {
      const nodes = copyingNodes(image, one)
      const isReady = (id: number) => one.move.from.includes(id) || isActive(image, id)
      const isFree = (id: number) => (copies.get(id) ?? 0) < COPIES_PER_NODE_MAX
      if (!one.move.to.every(isReady) || !nodes.every(isFree)) continue
      occupy(nodes)
    }
    if (next.push(one) === CHANGES_PER_STEP_MAX) break
  }
  return next
}

/** A move that waits for a node that is down copies nothing, and must not hold up the others. */
function copyingNodes(image: MetadataImage, { move, partition }: UnfinishedMove): number[] {
  const { replicas, addingReplicas, isr } = partition
  const leader = leaderOf(image, partition)
  const isNew = (id: number) => !replicas.includes(id) || addingReplicas.includes(id)
  const receivers = move.to.filter((id) => isNew(id) && !isr.includes(id) && isActive(image, id))
  return leader < 0 || receivers.length === 0 ? [] : [leader, ...receivers]
}

/**
 * Makes those of the next moves that are among `confirmed`, or deletes a complete plan. The result
 * is true in the latter case.
 */
export function decideStep(view: View, confirmed: ReadonlySet<Move>): Decision<boolean> {
  const { image } = view
  const next = nextMoves(image)
  if (next === undefined) {
    const records = planRecords(image, [], 0)
    return { records, result: records.length > 0 }
  }
  const rules = new ClusterRules(image, view.settings)
  const records = next.flatMap(({ move, partition, state }) => {
    if (!confirmed.has(move)) return []
    // A leader hands over while it still follows. The successor of a leader that has been removed
    // must wait for its lease to expire (decision 4).
    const target: PartitionTarget =
      state === 'queued' ? { wanted: move.to, election: 'staying' } : { election: 'preferred' }
    const ofTopic = rules.of(image.topicNames.get(move.topicId)!)
    return changePartition(move.topicId, partition, target, ofTopic) ?? []
  })
  return { records, result: false }
}

export function hasReplicas({ topics }: MetadataImage, id: number): boolean {
  for (const { partitions } of topics.values()) {
    if (partitions.some(({ replicas }) => replicas.includes(id))) return true
  }
  return false
}

/** Whether a rebalance is copying the partition to this node, which the throttle then limits. */
export function isRebalancedTo(
  image: MetadataImage,
  topicId: string,
  partition: PartitionImage,
  nodeId: number,
): boolean {
  if (!partition.addingReplicas.includes(nodeId)) return false
  return storedPlan(image)?.moves.has(moveKey(topicId, partition.index)) === true
}
