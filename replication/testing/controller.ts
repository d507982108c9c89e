/**
 * A fake controller for replication tests. It chooses the leaders and ISRs of one topic by Kafka's
 * rules, and notifies each node in order after a random delay. A replica that leaves an ISR below
 * the minimum stays eligible for election (KIP-966).
 */
import { assert } from '../../base/assert.ts'
import type { SimWorld } from '../../base/sim/world.ts'
import {
  FENCED_LEADER_EPOCH,
  INELIGIBLE_REPLICA,
  INVALID_UPDATE_VERSION,
  REQUEST_TIMED_OUT,
} from '../../base/wire/errors.ts'
import type { IsrChange, IsrVerdict } from '../leader/isr.ts'
import type { Leadership } from '../role.ts'

const ASK_AGAIN_MS = 200
/** The same timeout that a real node uses. */
const YIELD_WITHIN_MS = 10_000

export interface ControllerNode {
  readonly nodeId: number
  /** Incremented for each process of this node. */
  readonly boots: number
  readonly isRunning: boolean
  apply(index: number, leadership: Leadership): void
}

interface Broker {
  epoch: number
  isFenced: boolean
}

export class TestController {
  readonly partitions: Leadership[] = []
  readonly brokers = new Map<number, Broker>()
  /** The maximum delay of a metadata update or a response. */
  delayMs = 2
  isReachable = true
  /** Requests that are applied, but whose response is lost. */
  losesAnswers = false
  /** Nodes that receive no updates. */
  readonly deaf = new Set<number>()
  proposals: IsrChange[] = []
  /** How often a follower reported that its leader lacks committed records. */
  objections = 0
  /** Prevents leaders from yielding to a follower with a longer log. */
  refusesYields = false
  /** How often a leader yielded to a follower with a longer log. */
  yields = 0
  readonly #world: SimWorld
  readonly #minInsyncReplicas: number
  /**
   * The eligible leader replicas of each partition: outside the ISR, with all acknowledged records.
   */
  readonly #eligible: number[][] = []
  readonly #nodes = new Map<number, ControllerNode>()
  /** The virtual time at which the last update reaches a node. */
  readonly #toldUs = new Map<number, number>()
  #epochs = 0

  constructor(world: SimWorld, minInsyncReplicas = 1) {
    this.#world = world
    this.#minInsyncReplicas = minInsyncReplicas
  }

  join(node: ControllerNode): void {
    this.#nodes.set(node.nodeId, node)
  }

  create(replicas: readonly number[], state: Partial<Leadership> = {}): void {
    const leaderId = replicas[0]!
    const first = { leaderId, leaderEpoch: 0, partitionEpoch: 0, replicas, isr: replicas }
    this.partitions.push({ ...first, ...state })
    this.#eligible.push([])
    this.#tell(this.partitions.length - 1)
  }

  /** Registers a new process and re-elects the partitions of its predecessor. Returns its epoch. */
  register(nodeId: number): number {
    this.fence(nodeId)
    const epoch = ++this.#epochs
    this.brokers.set(nodeId, { epoch, isFenced: false })
    this.partitions.forEach((partition, index) => {
      const isMember = partition.isr.includes(nodeId)
      if (partition.leaderId < 0 && (isMember || this.#eligible[index]!.includes(nodeId))) {
        this.#change(index, { leaderId: nodeId, isr: isMember ? partition.isr : [nodeId] })
      } else this.#tellOne(nodeId, index)
    })
    return epoch
  }

  isActive(nodeId: number): boolean {
    return this.brokers.get(nodeId)?.isFenced === false
  }

  /**
   * Fences a node: its leaderships move to other in-sync replicas, and it leaves every ISR of which
   * it is not the last member.
   */
  fence(nodeId: number): void {
    const broker = this.brokers.get(nodeId)
    if (broker !== undefined) broker.isFenced = true
    this.partitions.forEach(({ isr, leaderId }, index) => {
      const others = isr.filter((id) => id !== nodeId)
      const living = others.filter((id) => this.isActive(id))
      if (!isr.includes(nodeId)) return
      if (leaderId === nodeId) {
        const next = living[0] ?? -1
        this.#change(index, { leaderId: next, ...(next < 0 ? {} : { isr: others }) })
      } else if (others.length > 0) this.#change(index, { isr: others })
    })
  }

  /** Moves the leadership, as a preferred election or a controlled shutdown does. */
  move(index: number, leaderId: number): void {
    assert(this.partitions[index]!.isr.includes(leaderId), 'leaders come from the ISR')
    this.#change(index, { leaderId })
  }

  /** Runs an unclean election, which loses the records that the new leader lacks. */
  moveUnclean(index: number, leaderId: number): void {
    this.#change(index, { leaderId, isr: [leaderId] })
    this.#eligible[index] = []
  }

  /** Sets the state regardless of the election rules. */
  decree(index: number, state: Partial<Leadership>): void {
    this.#change(index, state)
  }

  /**
   * Handles a replica that reports corruption or a full disk: the rest of the ISR continues without
   * it.
   */
  impaired(index: number, nodeId: number, leaderEpoch: number): Promise<boolean> {
    return new Promise((resolve) => {
      this.#later(() => {
        const isHeard = this.isReachable && this.#impair(index, nodeId, leaderEpoch)
        this.#later(() => resolve(isHeard && !this.losesAnswers))
      })
    })
  }

  #impair(index: number, nodeId: number, leaderEpoch: number): boolean {
    const { isr, leaderId, leaderEpoch: epoch } = this.partitions[index]!
    if (epoch !== leaderEpoch) return false
    const others = isr.filter((id) => id !== nodeId)
    const next = others.find((id) => this.isActive(id))
    if (next !== undefined && isr.includes(nodeId)) {
      this.#change(index, leaderId === nodeId ? { leaderId: next, isr: others } : { isr: others })
    }
    if ([...isr, ...this.#eligible[index]!].some((id) => id !== nodeId)) this.#disown(index, nodeId)
    return true
  }

  /**
   * Handles a leader's report that this follower has a longer log. Returns false if the follower
   * cannot lead, or if a replica with all committed records is awaited.
   */
  yielded(
    index: number,
    nodeId: number,
    leaderEpoch: number,
    isLacking: boolean,
  ): Promise<boolean> {
    const untilMs = this.#world.scheduler.nowMs + YIELD_WITHIN_MS
    return new Promise((resolve) => {
      const ask = () => {
        const isOver = this.partitions[index]!.leaderEpoch !== leaderEpoch
        const isRefused = this.refusesYields || (isLacking && this.#isAwaited(index, nodeId))
        const isDone = this.isReachable && !isOver && !isRefused && this.isActive(nodeId)
        if (isDone) this.#change(index, { leaderId: nodeId, isr: [nodeId] })
        if (isDone) this.yields++
        const isAnswered = this.isReachable && !this.losesAnswers && (isOver || isRefused || isDone)
        if (isAnswered || this.#world.scheduler.nowMs > untilMs) {
          this.#later(() => resolve(isAnswered && !isRefused))
        } else this.#world.scheduler.after(ASK_AGAIN_MS * 1000, 'controller', ask)
      }
      this.#later(ask)
    })
  }

  /**
   * For a replica that may lack acknowledged records: whether other replicas are known to have
   * them.
   */
  #isAwaited(index: number, nodeId: number): boolean {
    const { isr, replicas } = this.partitions[index]!
    const eligible = this.#eligible[index]!
    const isEnough = isr.length >= Math.min(this.#minInsyncReplicas, replicas.length)
    const isMember = isr.includes(nodeId) || eligible.includes(nodeId)
    return !isMember && !isEnough && eligible.length > 0
  }

  /** Records that the replica may lack acknowledged records. */
  #disown(index: number, nodeId: number): void {
    this.#eligible[index] = this.#eligible[index]!.filter((id) => id !== nodeId)
  }

  /**
   * Handles a follower's report that its leader lacks committed records. Another leader is elected
   * if the follower had all of them when it was last in sync. Returns true if the leader stays.
   */
  objected(index: number, nodeId: number, leaderEpoch: number): Promise<boolean> {
    const node = this.#nodes.get(nodeId)!
    const { boots } = node
    return new Promise((resolve) => {
      const ask = () => {
        if (!node.isRunning || node.boots !== boots) return
        const isKept = this.isReachable ? this.#judge(index, nodeId, leaderEpoch) : undefined
        if (isKept !== undefined && !this.losesAnswers) this.#later(() => resolve(isKept))
        else this.#world.scheduler.after(ASK_AGAIN_MS * 1000, 'controller', ask)
      }
      this.#later(ask)
    })
  }

  /** Returns undefined while a replica that is certain to have the records is awaited. */
  #judge(index: number, nodeId: number, leaderEpoch: number): boolean | undefined {
    const { isr, leaderId, leaderEpoch: epoch } = this.partitions[index]!
    if (epoch !== leaderEpoch || leaderId < 0) return false
    this.objections++
    const members = isr.filter((id) => id !== leaderId)
    const eligible = this.#eligible[index]!
    if (this.#isAwaited(index, nodeId)) return undefined
    if (!members.includes(nodeId) && !eligible.includes(nodeId)) return true
    const next = [...members, ...eligible].find((id) => this.isActive(id)) ?? nodeId
    this.#change(index, { leaderId: next, isr: members.includes(next) ? members : [next] })
    this.#disown(index, leaderId)
    return false
  }

  reassign(index: number, replicas: readonly number[]): void {
    const { isr } = this.partitions[index]!
    this.#change(index, { replicas, isr: isr.filter((id) => replicas.includes(id)) })
  }

  /** Completes a reassignment to a single node, which becomes the leader and only replica. */
  finishMove(index: number, nodeId: number): void {
    assert(this.partitions[index]!.isr.includes(nodeId), 'who takes over has all')
    this.#change(index, { leaderId: nodeId, replicas: [nodeId], isr: [nodeId] })
  }

  alterPartition(change: IsrChange): Promise<IsrVerdict> {
    return new Promise((resolve) => {
      this.#later(() => {
        const verdict = this.isReachable ? this.#decide(change) : refused(REQUEST_TIMED_OUT)
        const response = this.losesAnswers ? refused(REQUEST_TIMED_OUT) : verdict
        this.#later(() => resolve(response))
      })
    })
  }

  #decide(change: IsrChange): IsrVerdict {
    this.proposals.push(change)
    const partition = this.partitions[change.index]!
    if (change.leaderEpoch !== partition.leaderEpoch) return refused(FENCED_LEADER_EPOCH)
    if (change.partitionEpoch !== partition.partitionEpoch) return refused(INVALID_UPDATE_VERSION)
    for (const { nodeId, brokerEpoch } of change.isr) {
      if (nodeId === partition.leaderId) continue
      const isKnown = brokerEpoch === -1 || this.brokers.get(nodeId)?.epoch === brokerEpoch
      if (!this.isActive(nodeId) || !isKnown) return refused(INELIGIBLE_REPLICA)
    }
    const isr = change.isr.map(({ nodeId }) => nodeId)
    assert(isr.includes(partition.leaderId), 'a leader proposes itself too')
    const next = this.#change(change.index, { isr })
    return { error: 0, leaderEpoch: next.leaderEpoch, partitionEpoch: next.partitionEpoch, isr }
  }

  #change(index: number, target: Partial<Leadership>): Leadership {
    const before = this.partitions[index]!
    const isElection = target.leaderId !== undefined
    const next: Leadership = {
      ...before,
      ...target,
      leaderEpoch: before.leaderEpoch + (isElection ? 1 : 0),
      partitionEpoch: before.partitionEpoch + 1,
    }
    assert(next.leaderId < 0 || next.isr.includes(next.leaderId), 'a leader is in its ISR')
    this.partitions[index] = next
    const isEnough = next.isr.length >= Math.min(this.#minInsyncReplicas, next.replicas.length)
    const known = new Set([...this.#eligible[index]!, ...before.isr])
    this.#eligible[index] = isEnough
      ? []
      : [...known].filter((id) => next.replicas.includes(id) && !next.isr.includes(id))
    this.#tell(index)
    return next
  }

  /** Sends the current state to a node that has missed updates. */
  hear(nodeId: number): void {
    this.deaf.delete(nodeId)
    this.partitions.forEach((_, index) => {
      this.#tellOne(nodeId, index)
    })
  }

  #tell(index: number): void {
    for (const nodeId of this.#nodes.keys()) this.#tellOne(nodeId, index)
  }

  /** Delivers updates to each node in order. */
  #tellOne(nodeId: number, index: number): void {
    if (this.deaf.has(nodeId)) return
    const node = this.#nodes.get(nodeId)!
    const leadership = { ...this.partitions[index]!, eligible: this.#eligible[index]! }
    const { boots } = node
    const { scheduler } = this.#world
    const atUs = Math.max(this.#toldUs.get(nodeId) ?? 0, scheduler.nowUs + this.#delayUs())
    this.#toldUs.set(nodeId, atUs)
    scheduler.at(atUs, 'image', () => {
      if (node.isRunning && node.boots === boots) node.apply(index, leadership)
    })
  }

  #later(run: () => void): void {
    this.#world.scheduler.after(this.#delayUs(), 'controller', run)
  }

  #delayUs(): number {
    return this.#world.links.random.below(this.delayMs * 1000 + 1)
  }
}

function refused(error: number): IsrVerdict {
  return { error, leaderEpoch: -1, partitionEpoch: -1, isr: [] }
}
