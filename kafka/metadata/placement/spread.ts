/**
 * Evens out the numbers of replicas or of leaders over the available nodes: first within each
 * topic, then overall by moves that leave each topic as even as it is.
 *
 * One step takes a partition from a node that has at least two more than another. If the rack rule
 * or the replica lists allow no direct move between them, it goes through a chain of other nodes,
 * whose counts stay the same. Every step makes the spread more even, so the search ends.
 */
import {
  type Counts,
  type Layout,
  NO_NODE,
  type PartitionLayout,
  type TopicLayout,
} from './layout.ts'

/** Work that yields regularly, so that the caller can spread it over turns of the event loop. */
export type Steps<T = void> = Generator<void, T>

/** What a node can be for a partition: one of its replicas, or its leader. */
export interface Role {
  readonly name: keyof Counts
  holders(partition: PartitionLayout): readonly number[]
  /** Whether the node had the role before planning. */
  isOriginal(partition: PartitionLayout, node: number): boolean
  canMove(partition: PartitionLayout, from: number, to: number): boolean
  move(partition: PartitionLayout, from: number, to: number): void
}

export const replicaRole = (layout: Layout): Role => ({
  name: 'replicas',
  holders: ({ replicas }) => replicas,
  isOriginal: ({ original }, node) => original.includes(node),
  canMove: (partition, from, to) => layout.canMoveReplica(partition, from, to),
  move: (partition, from, to) => layout.moveReplica(partition, from, to),
})

export const leaderRole = (layout: Layout): Role => ({
  name: 'leaders',
  holders: ({ replicas }) => replicas.slice(0, 1),
  isOriginal: ({ original }, node) => original[0] === node,
  canMove: ({ replicas }, _from, to) => replicas.includes(to),
  move: (partition, _from, to) => layout.moveLeader(partition, to),
})

/** Restricts a role to revising the choices of the current plan, so that nothing else moves. */
export const onlyPlanned = (role: Role): Role => ({
  ...role,
  holders: (partition) => role.holders(partition).filter((one) => !role.isOriginal(partition, one)),
})

export function* spread(layout: Layout, topics: readonly TopicLayout[], role: Role): Steps {
  const totals = layout.totals[role.name]
  const all = topics.flatMap(({ partitions }) => partitions)
  for (const { partitions, [role.name]: counts } of topics) {
    yield* evenOut({ layout, role, partitions, counts })
  }
  const keepsEven = (topic: Counts, from: number, to: number) =>
    topic[role.name][from]! > topic[role.name][to]!
  const acrossTopics: Role = {
    ...role,
    canMove: (one, from, to) => keepsEven(one.topic, from, to) && role.canMove(one, from, to),
  }
  for (let hasMoved = true; hasMoved;) {
    yield* evenOut({ layout, role: acrossTopics, partitions: all, counts: totals })
    hasMoved = false
    // Only the replicas of a partition can lead it, so leaders often need a chain within a topic.
    for (const topic of role.name === 'leaders' ? topics : []) {
      const { partitions } = topic
      if (partitions.length < 2) continue
      const mayEnd = (from: number, to: number) => keepsEven(topic, from, to)
      if (yield* evenOut({ layout, role, partitions, counts: totals, mayEnd })) hasMoved = true
    }
  }
}

interface Task {
  readonly layout: Layout
  readonly role: Role
  readonly partitions: readonly PartitionLayout[]
  /** The numbers to even out: those of a topic, or the totals. */
  readonly counts: Int32Array
  /** Restricts the two ends of a chain. */
  mayEnd?(from: number, to: number): boolean
}

/** Returns true if anything has moved. */
function* evenOut(task: Task): Steps<boolean> {
  const { layout, counts } = task
  const isEven = () => {
    const values = layout.available.map((node) => counts[node]!)
    return Math.max(...values) - Math.min(...values) <= 1
  }
  yield
  let hasMoved = false
  // A pass remembers which moves were impossible, so another one checks if that has changed.
  while (!isEven() && (yield* new Pass(task).run())) hasMoved = true
  return hasMoved
}

/** How many possible moves are compared before the best one is taken. */
const CANDIDATES = 32

class Pass {
  readonly #task: Task
  readonly #layout: Layout
  readonly #role: Role
  readonly #counts: Int32Array
  /** The partitions that each node could give up. Those that the plan put there come last. */
  readonly #held = new Map<number, PartitionLayout[]>()
  /** For each node, the nodes to which it can give nothing. */
  readonly #blocked = new Map<number, Set<number>>()

  constructor(task: Task) {
    this.#task = task
    this.#layout = task.layout
    this.#role = task.role
    this.#counts = task.counts
    for (const node of task.layout.available) {
      this.#held.set(node, [])
      this.#blocked.set(node, new Set())
    }
  }

  *#collect(): Steps {
    const { role, partitions } = this.#task
    for (const isOriginal of [true, false]) {
      for (const [at, partition] of partitions.entries()) {
        if (at % 100 === 99) yield
        for (const node of role.holders(partition)) {
          if (role.isOriginal(partition, node) === isOriginal) this.#held.get(node)?.push(partition)
        }
      }
    }
  }

  /** Returns true if the spread has become more even. */
  *run(): Steps<boolean> {
    yield* this.#collect()
    const counts = this.#counts
    const totals = this.#layout.totals[this.#role.name]
    const { bytes } = this.#layout
    const order = [...this.#layout.available]
    const exhausted = new Set<number>()
    let hasMoved = false
    for (;;) {
      yield
      order.sort(
        (a, b) => counts[a]! - counts[b]! || totals[a]! - totals[b]! || bytes[a]! - bytes[b]!,
      )
      const from = order.findLast((node) => !exhausted.has(node))
      if (from === undefined || counts[from]! - counts[order[0]!]! < 2) return hasMoved
      if (this.#unload(from, order)) hasMoved = true
      else exhausted.add(from)
    }
  }

  /** Searches breadth-first for the shortest chain from `source` to a node with fewer. */
  #unload(source: number, leastFirst: readonly number[]): boolean {
    const previous = new Map([[source, NO_NODE]])
    for (const from of previous.keys()) {
      for (const to of leastFirst) {
        if (previous.has(to) || this.#choose(from, to) < 0) continue
        previous.set(to, from)
        const isGain = this.#counts[source]! - this.#counts[to]! >= 2
        if (isGain && this.#task.mayEnd?.(source, to) !== false) return this.#shift(to, previous)
      }
    }
    return false
  }

  #shift(end: number, previous: ReadonlyMap<number, number>): boolean {
    for (let to = end; previous.get(to) !== NO_NODE; to = previous.get(to)!) {
      const from = previous.get(to)!
      const at = this.#choose(from, to)
      // Two links of a chain can depend on the same partition.
      if (at < 0) return false
      const [partition] = this.#held.get(from)!.splice(at, 1)
      this.#role.move(partition!, from, to)
      this.#held.get(to)!.push(partition!)
      this.#blocked.get(to)!.clear()
    }
    return true
  }

  /**
   * Returns the position of the best partition to move, or -1. It adds the fewest moves to the
   * plan, and among those it brings the disk usage of the two nodes closest together.
   */
  #choose(from: number, to: number): number {
    const blocked = this.#blocked.get(from)!
    if (blocked.has(to)) return -1
    const role = this.#role
    const held = this.#held.get(from)!
    const { bytes, totals } = this.#layout
    const surplus = Math.max(2, totals.replicas[from]! - totals.replicas[to]!)
    const idealBytes = (bytes[from]! - bytes[to]!) / surplus
    let best = -1
    let bestCost = Number.POSITIVE_INFINITY
    let bestMiss = 0
    for (let at = held.length - 1, seen = 0; at >= 0 && seen < CANDIDATES; at--) {
      const partition = held[at]!
      if (!role.canMove(partition, from, to)) continue
      seen++
      const cost = Number(role.isOriginal(partition, from)) - Number(role.isOriginal(partition, to))
      const miss = Math.abs(partition.sizeBytes - idealBytes)
      if (cost > bestCost || (cost === bestCost && miss >= bestMiss)) continue
      best = at
      bestCost = cost
      bestMiss = miss
    }
    if (best < 0) blocked.add(to)
    return best
  }
}
