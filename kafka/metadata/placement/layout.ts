/**
 * The planner's model of a cluster: which nodes hold and lead each partition, and the resulting
 * load of each node. Nodes are identified by their position in `Layout.nodes`.
 *
 * The rack rule is defined here. A partition has one replica in every rack before it has a second
 * in any, and the same holds for the hosts within a rack, since a machine may run several nodes.
 */
import { assert } from '../../../base/assert.ts'

/**
 * - `available`: receives replicas and leaders.
 * - `down` (or demoted), `dedicated` (a controller that serves no clients): keep their replicas,
 *   and receive those of a new partition only if there are too few other nodes.
 * - `cordoned`: keeps its replicas, and receives none.
 * - `leaving`: gives up its replicas.
 */
export type PlacementState = 'available' | 'down' | 'dedicated' | 'cordoned' | 'leaving'

export interface PlacementNode {
  readonly id: number
  readonly rack: string | null
  /** Null if unknown. Hosts in different racks are treated as distinct. */
  readonly host: string | null
  readonly state: PlacementState
}

/** Numbers of replicas and of preferred leaders, by node. */
export interface Counts {
  readonly replicas: Int32Array
  readonly leaders: Int32Array
}

export interface TopicLayout extends Counts {
  /** The partitions that the planner may change. */
  readonly partitions: PartitionLayout[]
}

export interface PartitionLayout {
  readonly topic: TopicLayout
  readonly sizeBytes: number
  /** The replicas before planning. Empty for a new partition. */
  readonly original: readonly number[]
  /** The first replica is the preferred leader. */
  readonly replicas: number[]
}

export const NO_NODE = -1
/** Sharing a rack is worse than sharing a host with any number of replicas. */
const RACK_WEIGHT = 100_000

export class Layout {
  readonly nodes: readonly PlacementNode[]
  /** The nodes whose state is `available`. */
  readonly available: readonly number[]
  readonly totals: Counts
  readonly bytes: Float64Array
  /** The number of replicas and leaders that have been moved. */
  moveCount = 0
  readonly #positions: ReadonlyMap<number, number>
  readonly #racks: readonly number[]
  readonly #hosts: readonly number[]

  constructor(nodes: readonly PlacementNode[]) {
    this.nodes = nodes
    this.available = this.nodesIn('available')
    this.totals = this.newTopic()
    this.bytes = new Float64Array(nodes.length)
    this.#positions = new Map(nodes.map(({ id }, node) => [id, node]))
    this.#racks = numbered(nodes.map(({ rack }) => rack ?? ''))
    this.#hosts = numbered(nodes.map(({ rack, host }) => JSON.stringify([rack ?? '', host ?? ''])))
  }

  nodesIn(...states: PlacementState[]): number[] {
    return this.nodes.flatMap(({ state }, node) => (states.includes(state) ? [node] : []))
  }

  isAvailable(node: number): boolean {
    return this.nodes[node]!.state === 'available'
  }

  positionOf(id: number): number {
    return this.#positions.get(id) ?? NO_NODE
  }

  idsOf(nodes: readonly number[]): number[] {
    return nodes.map((node) => this.nodes[node]!.id)
  }

  newTopic(): TopicLayout {
    const { length } = this.nodes
    return { replicas: new Int32Array(length), leaders: new Int32Array(length), partitions: [] }
  }

  /** Adds a partition to `counts`. Replicas on unknown nodes are ignored. */
  count(counts: Counts, ids: readonly number[]): void {
    for (let at = 0; at < ids.length; at++) {
      const node = this.positionOf(ids[at]!)
      if (node === NO_NODE) continue
      counts.replicas[node]!++
      if (at === 0) counts.leaders[node]!++
    }
  }

  /** Adds the load of a partition. The planner changes it only if it is added to the topic. */
  load(topic: TopicLayout, ids: readonly number[], sizeBytes: number): PartitionLayout {
    const original = ids.map((id) => this.positionOf(id))
    assert(!original.includes(NO_NODE), 'every replica must be on a known node')
    const partition = { topic, sizeBytes, original, replicas: [] }
    for (const node of original) this.addReplica(partition, node)
    return partition
  }

  /**
   * Measures how much `node` has in common with a partition's replicas other than `except`. The
   * rack rule holds if no replica could be moved to a node with a lower value.
   */
  crowding({ replicas }: PartitionLayout, node: number, except = NO_NODE): number {
    let crowding = 0
    for (const other of replicas) {
      if (other === except || this.#racks[other] !== this.#racks[node]) continue
      crowding += RACK_WEIGHT + (this.#hosts[other] === this.#hosts[node] ? 1 : 0)
    }
    return crowding
  }

  /** Whether a replica can move without making the partition less safe. */
  canMoveReplica(partition: PartitionLayout, from: number, to: number): boolean {
    if (partition.replicas.includes(to)) return false
    return this.crowding(partition, to, from) <= this.crowding(partition, from, from)
  }

  addReplica(partition: PartitionLayout, node: number): void {
    this.#change(partition, node, 1, partition.replicas.length === 0)
    partition.replicas.push(node)
  }

  /** The new replica takes the position of the old one, and so its leadership. */
  moveReplica(partition: PartitionLayout, from: number, to: number): void {
    const at = partition.replicas.indexOf(from)
    assert(at >= 0 && !partition.replicas.includes(to), 'replicas must be on different nodes')
    this.#change(partition, from, -1, at === 0)
    this.#change(partition, to, 1, at === 0)
    partition.replicas[at] = to
    this.moveCount++
  }

  moveLeader({ topic, replicas }: PartitionLayout, to: number): void {
    const from = replicas[0]!
    assert(replicas.includes(to), 'the leader must be a replica')
    replicas[replicas.indexOf(to)] = from
    replicas[0] = to
    this.moveCount++
    for (const { leaders } of [topic, this.totals]) {
      leaders[from]!--
      leaders[to]!++
    }
  }

  #change(partition: PartitionLayout, node: number, by: number, isLeader: boolean): void {
    const { topic, sizeBytes } = partition
    topic.replicas[node]! += by
    this.totals.replicas[node]! += by
    this.bytes[node]! += by * sizeBytes
    if (!isLeader) return
    topic.leaders[node]! += by
    this.totals.leaders[node]! += by
  }
}

/** Gives equal names equal numbers. */
function numbered(names: readonly string[]): number[] {
  return names.map((name) => names.indexOf(name))
}
