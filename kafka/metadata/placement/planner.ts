/**
 * Decides where replicas go. Topic creation, emptying a node and rebalancing all follow the same
 * steps: give each partition its replicas under the rack rule (layout.ts), then even out the
 * replicas, the bytes and the leaders. They differ only in what is allowed to move.
 */
import { assert } from '../../../base/assert.ts'
import type { Random } from '../../../base/random.ts'
import { evenOutBytes } from './disk-usage.ts'
import {
  Layout,
  NO_NODE,
  type PartitionLayout,
  type PlacementNode,
  type TopicLayout,
} from './layout.ts'
import { leaderRole, onlyPlanned, replicaRole, type Steps, spread } from './spread.ts'

/** Only a safeguard: generated clusters settle within three rounds. */
const ROUNDS_MAX = 20

export interface PlacementRequest {
  /** The number of new partitions. */
  readonly count: number
  readonly replicationFactor: number
  /** The replicas of the topic's existing partitions, which the layout's totals already include. */
  readonly existing: readonly (readonly number[])[]
  /** Breaks ties, so that the load of a failed node spreads over all the others. */
  readonly random: Random
}

/**
 * Adds new partitions to the layout. Returns the replicas of each, with an available leader first,
 * or an error message.
 */
export function placePartitions(layout: Layout, request: PlacementRequest): number[][] | string {
  const { count, replicationFactor, random } = request
  assert(count > 0 && replicationFactor > 0, 'the counts must be positive')
  const tiers = [layout.available, layout.nodesIn('down'), layout.nodesIn('dedicated')]
  const prefix = `Unable to replicate the partition ${replicationFactor} time(s): `
  if (replicationFactor > tiers.flat().length) {
    return (
      `${prefix}The target replication factor of ${replicationFactor} cannot be reached ` +
      `because only ${tiers.flat().length} broker(s) are registered.`
    )
  }
  if (layout.available.length === 0) return `${prefix}All brokers are currently fenced.`
  const topic = layout.newTopic()
  for (const ids of request.existing) layout.count(topic, ids)
  for (let index = 0; index < count; index++) {
    const partition = layout.load(topic, [], 0)
    topic.partitions.push(partition)
    for (const nodes of tiers) fill(layout, partition, replicationFactor, nodes, random)
  }
  finish(spread(layout, [topic], replicaRole(layout)))
  finish(spread(layout, [topic], leaderRole(layout)))
  return topic.partitions.map(({ replicas }) => layout.idsOf(replicas))
}

export interface ExistingPartition {
  readonly replicas: readonly number[]
  readonly sizeBytes: number
  /** A pinned partition changes only if it has too few replicas, or one on a leaving node. */
  readonly isPinned: boolean
}

export interface ExistingTopic {
  readonly name: string
  readonly partitions: readonly ExistingPartition[]
  /** Partitions with fewer replicas get more, as far as there are available nodes. */
  readonly replicationFactor: number
}

export interface PlanRequest {
  /** Must include every node that has a replica. */
  readonly nodes: readonly PlacementNode[]
  readonly topics: readonly ExistingTopic[]
  /** `leaving` moves nothing but the replicas of nodes that are leaving. */
  readonly scope: 'all' | 'leaving'
}

export interface Plan {
  /** The replicas of every partition, in the order of the request. */
  readonly replicas: readonly (readonly (readonly number[])[])[]
  /** The number of partitions that broke the rack rule although they need not. */
  readonly crowdedCount: number
}

/** A replica stays on a leaving node if every available node already has one. */
export function* planMoves({ nodes, topics: existing, scope }: PlanRequest): Steps<Plan> {
  const layout = new Layout(nodes)
  const leaving = layout.nodesIn('leaving')
  const topics: TopicLayout[] = []
  const all: PartitionLayout[][] = []
  for (const { partitions, replicationFactor } of existing) {
    const topic = layout.newTopic()
    const loaded: PartitionLayout[] = []
    for (const { replicas, sizeBytes, isPinned } of partitions) {
      const partition = layout.load(topic, replicas, sizeBytes)
      const mustMove = partition.replicas.some((node) => leaving.includes(node))
      const mayMove = !isPinned || replicas.length < replicationFactor
      if (mustMove || (scope === 'all' && mayMove)) topic.partitions.push(partition)
      if (loaded.push(partition) % 20 === 1) yield
    }
    topics.push(topic)
    all.push(loaded)
  }
  let crowdedCount = 0
  for (const [at, { partitions }] of topics.entries()) {
    for (const partition of partitions) {
      yield
      for (const node of leaving) replace(layout, partition, node)
      if (scope === 'leaving') continue
      fill(layout, partition, existing[at]!.replicationFactor, layout.available)
      if (separate(layout, partition)) crowdedCount++
    }
  }
  const limited = scope === 'all' ? <T>(role: T) => role : onlyPlanned
  yield* untilSettled(layout, function* () {
    yield* spread(layout, topics, limited(replicaRole(layout)))
    if (scope === 'all') yield* evenOutBytes(layout, topics)
  })
  for (const { partitions } of topics) {
    yield
    for (const partition of partitions) keepLeader(layout, partition)
  }
  yield* untilSettled(layout, () => spread(layout, topics, limited(leaderRole(layout))))
  const replicas: number[][][] = []
  for (const partitions of all) {
    yield
    replicas.push(partitions.map((one) => layout.idsOf(one.replicas)))
  }
  return { replicas, crowdedCount }
}

/** A later step can allow a move that an earlier one could not make, and a second plan would. */
function* untilSettled(layout: Layout, round: () => Steps): Steps {
  for (let rounds = 0, before = -1; layout.moveCount !== before && rounds < ROUNDS_MAX; rounds++) {
    before = layout.moveCount
    yield* round()
  }
}

/** Runs all the steps without a pause. */
export function finish<T>(steps: Steps<T>): T {
  for (;;) {
    const step = steps.next()
    if (step.done === true) return step.value
  }
}

/** Adds replicas on some of `nodes` until the partition has `count`, or all of them have one. */
function fill(
  layout: Layout,
  partition: PartitionLayout,
  count: number,
  nodes: readonly number[],
  random?: Random,
): void {
  while (partition.replicas.length < count) {
    const best = bestNodes(layout, partition, nodes)
    if (best.length === 0) return
    layout.addReplica(partition, best[random?.below(best.length) ?? 0]!)
  }
}

function replace(layout: Layout, partition: PartitionLayout, from: number): void {
  if (!partition.replicas.includes(from)) return
  const [to] = bestNodes(layout, partition, layout.available, from)
  if (to !== undefined) layout.moveReplica(partition, from, to)
}

/** Moves replicas until the rack rule holds. Returns true if any had to move. */
function separate(layout: Layout, partition: PartitionLayout): boolean {
  const { replicas, topic } = partition
  const crowding = (node: number) => layout.crowding(partition, node, node)
  const crowded = replicas
    .filter((node) => layout.isAvailable(node) && crowding(node) > 0)
    .sort((a, b) => crowding(b) - crowding(a) || topic.replicas[b]! - topic.replicas[a]!)
  for (const from of crowded) {
    const [to] = bestNodes(layout, partition, layout.available, from)
    if (to === undefined || layout.crowding(partition, to, from) >= crowding(from)) continue
    layout.moveReplica(partition, from, to)
    separate(layout, partition)
    return true
  }
  return false
}

/** Returns the leadership to the original leader, if the plan has left it a replica. */
function keepLeader(layout: Layout, partition: PartitionLayout): void {
  const { original, replicas } = partition
  const leader = [original[0]!, ...replicas].find(
    (node) => replicas.includes(node) && layout.isAvailable(node),
  )
  if (leader !== undefined && leader !== replicas[0]) layout.moveLeader(partition, leader)
}

/**
 * Returns the equally good nodes for another replica, which replaces the one on `except` if that is
 * given. The rack rule comes first, then the node's share of the topic, then its total load.
 */
function bestNodes(
  layout: Layout,
  partition: PartitionLayout,
  nodes: readonly number[],
  except = NO_NODE,
): number[] {
  const role = partition.replicas.length === 0 ? 'leaders' : 'replicas'
  const ofTopic = partition.topic[role]
  const totals = layout.totals[role]
  let best: number[] = []
  let bestCrowding = Number.POSITIVE_INFINITY
  for (const node of nodes) {
    if (partition.replicas.includes(node)) continue
    const crowding = layout.crowding(partition, node, except)
    const [other = node] = best
    const order =
      crowding - bestCrowding || ofTopic[node]! - ofTopic[other]! || totals[node]! - totals[other]!
    if (order === 0) best.push(node)
    else if (order < 0) {
      best = [node]
      bestCrowding = crowding
    }
  }
  return best
}
