/**
 * Defines and generates the operator actions of a plan. Each action carries all of its parameters,
 * so that plans can be read, shrunk and written by hand.
 */
import type { SimRandom } from '../../../base/sim/random.ts'
import type { Topic } from '../runner/topics.ts'

export interface TopicPartition {
  readonly topic: string
  readonly partition: number
}

/** Reassigns a partition. The first replica is the preferred leader. */
interface Move extends TopicPartition {
  readonly name: 'move'
  readonly replicas: readonly number[]
}

/** Cancels the reassignment that is in progress. */
interface Cancel extends TopicPartition {
  readonly name: 'cancel'
}

interface Prefer extends TopicPartition {
  readonly name: 'prefer'
}

/** Runs an unclean leader election. Used only on topics that may lose records. */
interface ForceLeader extends TopicPartition {
  readonly name: 'force-leader'
}

/** Starts a rebalance, or cancels one. If `nodes` has any, they are emptied instead. */
export interface Rebalance {
  readonly name: 'rebalance' | 'cancel-rebalance'
  readonly nodes: readonly number[]
  readonly throttleBytesPerSecond: number
}

/** Increases a topic's partition count to `count`. */
export interface Grow {
  readonly name: 'grow'
  readonly topic: string
  readonly count: number
}

/** Removes a node from the voters of the metadata quorum. */
interface RemoveVoter {
  readonly name: 'remove-voter'
  readonly node: number
}

interface AddVoter {
  readonly name: 'add-voter'
  readonly node: number
}

/** Takes nodes down together for a while, by killing them or stopping them gracefully. */
export interface Outage {
  readonly nodes: readonly number[]
  readonly forMs: number
  readonly isKilled: boolean
}

interface Away extends Outage {
  readonly name: 'away'
}

/** Unregisters the first node while it is down. The node then returns with its data intact. */
interface Unregister extends Outage {
  readonly name: 'unregister'
}

/**
 * Kills all nodes and erases the disks of `nodes`. The action is skipped if the quorum would
 * survive the loss of those disks.
 */
export interface LoseQuorum extends Outage {
  readonly name: 'lose-quorum'
}

/** Adds a directory to each of the nodes. */
interface AddDisk extends Outage {
  readonly name: 'add-disk' | 'add-metadata-disk'
  readonly isInFront: boolean
}

/** Acts on one directory of the first node. `disk` is its zero-based index. */
export interface OfDisk extends Outage {
  /**
   * `swap-disk` replaces the disk with an empty one. `miss-disk` leaves it unmounted for `runsMs`.
   * `repair-disk` removes it from the settings for `runsMs`, then adds it back.
   */
  readonly name: 'swap-disk' | 'miss-disk' | 'repair-disk'
  readonly disk: number
  readonly runsMs: number
  readonly isInFront: boolean
}

/**
 * Restores a backup taken at `ofMs` on the first node. `what` selects the whole node, one disk or
 * one partition.
 */
export interface Restore extends Outage, TopicPartition {
  readonly name: 'restore'
  readonly what: 'node' | 'disk' | 'partition'
  readonly disk: number
  readonly ofMs: number
}

/** Deletes or truncates a file or directory of the first node. */
export interface Lose extends Outage, TopicPartition {
  readonly name: 'lose'
  readonly what: 'partition' | 'segment' | 'checkpoint' | 'identity'
  readonly isShorter: boolean
  /** A random number from 0 to 1 that selects the file. */
  readonly draw: number
}

/** The wall clock of a node is wrong for a while. */
export interface SetClock {
  readonly name: 'set-clock'
  readonly node: number
  readonly offsetMs: number
  readonly forMs: number
}

export type DiskAct = AddDisk | OfDisk | Restore | Lose
export type Act =
  | Move
  | Cancel
  | Prefer
  | ForceLeader
  | Rebalance
  | Grow
  | RemoveVoter
  | AddVoter
  | Away
  | Unregister
  | LoseQuorum
  | DiskAct
  | SetClock
/** The actions that a pace chooses from. A plan that may move partitions may also rebalance. */
export type ActName = Exclude<Act['name'], Rebalance['name']>

/** An action and its time, measured from the creation of the topics. */
export type ActStep = Act & { readonly atMs: number }

/** The relative frequency of each action. */
const WEIGHTS: Readonly<Record<ActName, number>> = {
  move: 10,
  cancel: 2,
  prefer: 1,
  'force-leader': 3,
  grow: 1,
  'remove-voter': 2,
  'add-voter': 3,
  away: 7,
  unregister: 2,
  'lose-quorum': 2,
  'add-disk': 1,
  'add-metadata-disk': 1,
  'swap-disk': 2,
  'miss-disk': 2,
  'repair-disk': 2,
  restore: 3,
  lose: 3,
  'set-clock': 1,
}

export const ACT_NAMES = Object.keys(WEIGHTS) as ActName[]

export interface Site {
  readonly nodes: number
  readonly topics: readonly Topic[]
  readonly safetyMs: number
  /** The actions to choose from. */
  readonly names: readonly ActName[]
}

const REPLICAS_MAX = 3
const KINDS_MAX = 5
const DAY_MS = 86_400_000

/**
 * Generates a plan's actions. It uses a few kinds and aims most of them at one partition, because
 * overlapping actions find the most bugs.
 */
export function makeActs(random: SimRandom, site: Site): ActStep[] {
  const { topics, names, safetyMs } = site
  const steps: ActStep[] = []
  const gapMs = random.pick([500, 1000, 2500])
  const places = topics.flatMap(({ name: topic, partitions }) => {
    return Array.from({ length: partitions }, (_, partition) => ({ topic, partition }))
  })
  const expendable = places.filter(({ topic }) => {
    return topics.some(({ name, mayLose }) => name === topic && mayLose === true)
  })
  const kinds = names.filter((name) => name !== 'force-leader' || expendable.length > 0)
  while (kinds.length > KINDS_MAX) kinds.splice(random.below(kinds.length), 1)
  const favourite = random.pick(kinds.includes('force-leader') ? expendable : places)
  const deck = kinds.flatMap((name) => Array<ActName>(WEIGHTS[name]).fill(name))
  const generator = new ActGenerator(random, site.nodes)
  for (let atMs = 0; ;) {
    atMs += Math.ceil(-Math.log(1 - random.unit()) * gapMs)
    if (atMs >= safetyMs) break
    const name = random.pick(deck)
    const isFavourite = name === 'force-leader' || random.chance(0.8)
    const place = isFavourite ? favourite : random.pick(places)
    steps.push({ ...generator.draw(name, { place, atMs }), atMs })
  }
  if (names.includes('move')) steps.push(...makeRebalances(random.split('rebalance'), site))
  return steps.sort((one, other) => one.atMs - other.atMs)
}

/** Half of the plans rebalance. Emptying a node gives the next rebalance something to do. */
function makeRebalances(random: SimRandom, { nodes, safetyMs }: Site): ActStep[] {
  const count = random.chance(0.5) ? 1 + random.below(5) : 0
  return Array.from({ length: count }, () => ({
    name: random.chance(0.2) ? 'cancel-rebalance' : 'rebalance',
    nodes: random.chance(0.4) ? [1 + random.below(nodes)] : [],
    throttleBytesPerSecond: random.pick([200_000, 20_000_000]),
    atMs: random.below(safetyMs),
  }))
}

class ActGenerator {
  readonly #random: SimRandom
  readonly #nodes: number
  /**
   * The target replicas of the last reassignment. Taking these nodes down is the most likely to
   * expose a bug.
   */
  #named: readonly number[] = [1]

  constructor(random: SimRandom, nodes: number) {
    this.#random = random
    this.#nodes = nodes
  }

  draw(
    name: ActName,
    { place, atMs }: { readonly place: TopicPartition; readonly atMs: number },
  ): Act {
    const random = this.#random
    switch (name) {
      case 'move':
        this.#named = this.#pickNodes(1 + random.below(Math.min(REPLICAS_MAX, this.#nodes)))
        return { name, ...place, replicas: this.#named }
      case 'cancel':
      case 'prefer':
      case 'force-leader':
        return { name, ...place }
      case 'grow': {
        const topic = random.chance(0.5) ? '__consumer_offsets' : place.topic
        return { name, topic, count: 2 + random.below(5) }
      }
      case 'remove-voter':
      case 'add-voter':
        return { name, node: 1 + random.below(this.#nodes) }
      case 'away':
      case 'unregister':
        return { name, ...this.#outage(0.2) }
      case 'lose-quorum': {
        const nodes = this.#pickNodes(Math.min(2, this.#nodes - 1))
        return { name, nodes, forMs: this.#duration([1000]), isKilled: true }
      }
      case 'add-disk':
      case 'add-metadata-disk':
        return { name, ...this.#outage(0.5), isInFront: random.chance(0.7) }
      case 'swap-disk':
      case 'miss-disk':
      case 'repair-disk': {
        const runsMs = this.#duration([1000, 5000])
        const isInFront = random.chance(0.5)
        return { name, ...this.#outage(0.3), disk: random.below(3), runsMs, isInFront }
      }
      case 'restore': {
        const what = random.pick(['node', 'disk', 'partition'] as const)
        const ofMs = Math.max(0, atMs - this.#duration([500, 5000]))
        return { name, what, ...place, ...this.#outage(0.5), disk: random.below(3), ofMs }
      }
      case 'lose': {
        const what = random.pick([
          ...(['partition', 'partition', 'segment', 'checkpoint', 'identity'] as const),
        ])
        const isShorter = random.chance(0.4)
        return { name, what, ...place, ...this.#outage(0.5), isShorter, draw: random.unit() }
      }
      case 'set-clock': {
        const offsetMs = random.pick([31, -31, 3650, -3650]) * DAY_MS
        const node = 1 + random.below(this.#nodes)
        return { name, node, offsetMs, forMs: this.#duration([2000, 10_000]) }
      }
    }
  }

  /**
   * Generates an outage. With probability `allChance` it takes down all nodes. Otherwise it takes
   * down one node, or sometimes two.
   */
  #outage(allChance: number): Outage {
    const random = this.#random
    const first = random.chance(0.7) ? random.pick(this.#named) : 1 + random.below(this.#nodes)
    const others = this.#pickNodes(this.#nodes).filter((id) => id !== first)
    const count = random.chance(allChance) ? others.length : random.pick([0, 0, 0, 1])
    const forMs = this.#duration([300, 1000, 5000])
    return { nodes: [first, ...others.slice(0, count)], forMs, isKilled: random.chance(0.7) }
  }

  #duration(meansMs: readonly number[]): number {
    return Math.ceil(-Math.log(1 - this.#random.unit()) * this.#random.pick(meansMs))
  }

  #pickNodes(count: number): number[] {
    const left = Array.from({ length: this.#nodes }, (_, index) => index + 1)
    return Array.from({ length: count }, () => {
      return left.splice(this.#random.below(left.length), 1)[0]!
    })
  }
}

/** Drops or trims the actions that involve nodes with an ID above `nodes`. */
export function withinNodes(steps: readonly ActStep[], nodes: number): ActStep[] {
  const isThere = (id: number) => id <= nodes
  return steps.flatMap((step): ActStep[] => {
    if (step.name === 'move') {
      const replicas = step.replicas.filter(isThere)
      return replicas.length > 0 ? [{ ...step, replicas }] : []
    }
    if ('node' in step) return isThere(step.node) ? [step] : []
    if (!('nodes' in step) || step.nodes.length === 0) return [step]
    return isThere(step.nodes[0]!) ? [{ ...step, nodes: step.nodes.filter(isThere) }] : []
  })
}
