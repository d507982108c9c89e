/** Plans a rebalance, or the emptying of nodes, for a metadata image. */

import { commandOf } from '../../../base/shell-command.ts'
import type { RebalancePlan, RebalancePlanRequest } from '../../../base/wire/messages/rebalance.ts'
import type { Settings } from '../../config/settings.ts'
import { demotedNodes } from '../image/demoted-nodes.ts'
import { leaderOf, type MetadataImage, type PartitionImage } from '../image/image.ts'
import { settledReplicas, wantedReplicas } from '../partitions/partition-change.ts'
import { placementNodes } from '../placement/cluster-layout.ts'
import type { PlacementNode } from '../placement/layout.ts'
import { type ExistingTopic, planMoves } from '../placement/planner.ts'
import type { Steps } from '../placement/spread.ts'
import {
  isReassigning,
  isSameList,
  leavingNodes,
  moveKey,
  stateOf,
  storedPlan,
} from './stored-plan.ts'

/** Keeps a plan within one request and one metadata batch. */
export const MOVES_MAX = 20_000
/** A plan must leave this share of a node's free disk space unused. */
const FREE_SHARE_MIN = 0.1
const SLOW_PARTS = { disk: 'disk', link: 'network', cpu: 'CPU' } as const
const MIB = 1024 * 1024

export interface PlanningContext {
  readonly image: MetadataImage
  readonly settings: Settings
  /** The configured replication factor of an internal topic. Undefined for other topics. */
  internalReplicas(topic: string): number | undefined
}

export type ClusterPlan = RebalancePlan & {
  /** The number of partitions that break the rack rule although they need not. */
  readonly crowdedCount: number
}

export const NO_PLAN: ClusterPlan = {
  isSupported: true,
  obstacle: '',
  moves: [],
  omittedCount: 0,
  stuck: [],
  nodes: [],
  crowdedCount: 0,
}

export function* planCluster(
  context: PlanningContext,
  request: RebalancePlanRequest,
): Steps<ClusterPlan> {
  const { image, settings } = context
  const isEmptying = request.goal === 'empty'
  const leaving = [...leavingNodes(image), ...request.leavingNodes].filter(
    (id) => !request.joiningNodes.includes(id),
  )
  const registered = placementNodes(image, settings, leaving)
  const obstacle = obstacleOf(image, registered, request)
  if (obstacle !== undefined) return { ...NO_PLAN, obstacle }
  const topics = yield* existingTopics(context, request)
  const nodes = yield* withEmptiedNodes(registered, image, topics, request.joiningNodes)
  const plan = yield* planMoves({ nodes, topics, scope: isEmptying ? 'leaving' : 'all' })
  const summary = new Summary(image, nodes)
  for (const [at, { name, partitions }] of topics.entries()) {
    for (const partition of image.topics.get(name)!.partitions) {
      const { index } = partition
      if (index % 20 === 0) yield
      summary.add(name, partition, partitions[index]!, plan.replicas[at]![index]!, isEmptying)
    }
  }
  const { moves, stuck, loads } = summary
  // Partitions that lack replicas are the most urgent.
  moves.sort((a, b) => b.to.length - b.from.length - (a.to.length - a.from.length))
  const result = {
    ...NO_PLAN,
    moves: moves.slice(0, MOVES_MAX),
    omittedCount: Math.max(0, moves.length - MOVES_MAX),
    stuck: [...stuck].map(([topic, partitions]) => ({ topic, partitions })),
    nodes: [...loads.values()],
    crowdedCount: plan.crowdedCount,
  }
  return { ...result, obstacle: lackOfSpace(result, request) ?? '' }
}

function obstacleOf(
  image: MetadataImage,
  nodes: readonly PlacementNode[],
  request: RebalancePlanRequest,
): string | undefined {
  if (request.goal === 'empty') return undefined
  if (request.goal !== 'rebalance') return `'${request.goal.slice(0, 50)}' is not a known goal`
  const down = nodes.find(({ state }) => state === 'down')?.id
  const demotion = down === undefined ? undefined : demotedNodes(image).get(down)
  if (demotion !== undefined) {
    const { cause, failure, probationMs } = demotion
    const reason = failure ? 'one of its links has failed' : `its ${SLOW_PARTS[cause]} was slow`
    return (
      `node ${down} is demoted because ${reason}, so the result would not be even; try again ` +
      `once it has been well for ${probationMs / 1000} s, or see \`odradek cluster health\``
    )
  }
  if (down !== undefined) {
    return (
      `node ${down} is down or drained, so the result would not be even; restart it, or ` +
      `run \`${commandOf('odradek node remove', [down])}\` if it is gone`
    )
  }
  const count = nodes.filter(({ state }) => state === 'available').length
  if (request.replicationFactor <= count) return undefined
  return `a replication factor of ${request.replicationFactor} needs more than ${count} nodes`
}

/** A plan starts from the result of the plan in progress, so that no earlier goal is dropped. */
function* existingTopics(
  { image, internalReplicas }: PlanningContext,
  request: RebalancePlanRequest,
): Steps<ExistingTopic[]> {
  const sizes = new Map(request.sizes.map(({ topic, sizesBytes }) => [topic, sizesBytes]))
  const queued = storedPlan(image)?.moves
  const topics: ExistingTopic[] = []
  for (const { name, id, partitions } of image.topics.values()) {
    yield
    const sizesBytes = sizes.get(name)
    topics.push({
      name,
      replicationFactor: Math.max(request.replicationFactor, internalReplicas(name) ?? 0),
      partitions: partitions.map((partition) => {
        const move = queued?.get(moveKey(id, partition.index))
        const isQueued = move !== undefined && stateOf(move, partition) === 'queued'
        return {
          replicas: isQueued ? move.to : wantedReplicas(partition),
          sizeBytes: Math.max(0, sizesBytes?.[partition.index] ?? 0),
          // A move of the plan may be redirected, but not one that an operator has started by hand.
          isPinned: isReassigning(partition) && move === undefined,
        }
      }),
    })
  }
  // The order of the image depends on how it was loaded, and a plan must not.
  return topics.sort((one, other) => (one.name < other.name ? -1 : 1))
}

/**
 * Adds the unregistered nodes that still have replicas, as leaving. A node that the plan in
 * progress is emptying counts as leaving too.
 */
function* withEmptiedNodes(
  registered: readonly PlacementNode[],
  image: MetadataImage,
  topics: readonly ExistingTopic[],
  joiningNodes: readonly number[],
): Steps<PlacementNode[]> {
  const [present, future] = [new Set<number>(), new Set<number>()]
  for (const { name, partitions } of topics) {
    yield
    for (const { replicas } of partitions) for (const id of replicas) future.add(id)
    for (const one of image.topics.get(name)!.partitions)
      for (const id of one.replicas) present.add(id)
  }
  const isEmptied = (id: number) => present.has(id) && !future.has(id) && !joiningNodes.includes(id)
  const gone = [...new Set([...present, ...future])].filter((id) => !image.brokers.has(id))
  return [
    ...registered.map(
      (node): PlacementNode => (isEmptied(node.id) ? { ...node, state: 'leaving' } : node),
    ),
    ...gone.map((id): PlacementNode => ({ id, rack: null, host: null, state: 'leaving' })),
  ]
}

interface Load {
  replicas: number
  leaders: number
  sizeBytes: number
}

type NodeLoads = RebalancePlan['nodes'][number] & { readonly before: Load; readonly after: Load }

/** Collects the moves of a plan, and the load of each node before and after it. */
class Summary {
  readonly moves: RebalancePlan['moves'][number][] = []
  readonly stuck = new Map<string, number[]>()
  readonly loads = new Map<number, NodeLoads>()
  readonly #image: MetadataImage

  constructor(image: MetadataImage, nodes: readonly PlacementNode[]) {
    this.#image = image
    const none = (): Load => ({ replicas: 0, leaders: 0, sizeBytes: 0 })
    for (const { id, rack, host, state } of nodes) {
      const place = { rack: rack ?? '', host: host ?? '' }
      this.loads.set(id, { nodeId: id, ...place, state, before: none(), after: none() })
    }
  }

  add(
    topic: string,
    partition: PartitionImage,
    { replicas: earlierTo, sizeBytes }: ExistingTopic['partitions'][number],
    to: readonly number[],
    isEmptying: boolean,
  ): void {
    const from = wantedReplicas(partition)
    const leader = leaderOf(this.#image, partition)
    const needsElection = !isEmptying && leader !== to[0] && partition.isr.includes(to[0]!)
    // A queued move that this plan drops may start before it is replaced, and must then be undone.
    const isMoved = !isSameList(from, to) || !isSameList(earlierTo, to) || needsElection
    if (isMoved)
      this.moves.push({ topic, partition: partition.index, from, earlierTo, to, sizeBytes })
    if (to.some((id) => this.loads.get(id)!.state === 'leaving')) {
      this.stuck.getOrInsert(topic, []).push(partition.index)
    }
    this.#count('before', settledReplicas(partition), leader, sizeBytes)
    this.#count('after', to, isMoved || !to.includes(leader) ? to[0]! : leader, sizeBytes)
  }

  #count(when: 'before' | 'after', ids: readonly number[], leader: number, bytes: number): void {
    for (const id of ids) {
      const load = this.loads.get(id)![when]
      load.replicas++
      load.sizeBytes += bytes
      if (id === leader) load.leaders++
    }
  }
}

function lackOfSpace(
  { nodes }: RebalancePlan,
  { disks }: RebalancePlanRequest,
): string | undefined {
  for (const { nodeId, before, after } of nodes) {
    const freeBytes = disks.find((disk) => disk.nodeId === nodeId)?.freeBytes
    const neededBytes = after.sizeBytes - before.sizeBytes
    if (freeBytes === undefined || neededBytes <= freeBytes * (1 - FREE_SHARE_MIN)) continue
    return (
      `node ${nodeId} would grow by ${Math.ceil(neededBytes / MIB)} MiB, but has only ` +
      `${Math.floor(freeBytes / MIB)} MiB free; enlarge its disk, or add a node`
    )
  }
  return undefined
}
