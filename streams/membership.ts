/**
 * Manages an instance's consumer group membership and assignment, while the rest of the application
 * continues to fetch, process and commit.
 *
 * Invariant: a partition is released before another instance can receive it, and a partition that
 * another instance may have owned in the meantime is reopened from its committed offset.
 */

import type { Cluster } from '../client/cluster.ts'
import { GroupMember } from '../client/group-member.ts'
import { RANGE } from '../client/range-assignor.ts'
import { type Definition, inputsOf } from './definition.ts'
import { Fence } from './fence.ts'
import { topicsOf } from './flow/graph.ts'
import type { Identity } from './identity.ts'
import type { Log } from './log.ts'
import type { Place } from './partition.ts'
import { canReadWatermarks, isPassing, processIdOf, TaskAssignor } from './task-assignor.ts'

export interface MembershipOptions {
  readonly identity: Identity
  readonly sessionTimeoutMs: number
  readonly retryTimeoutMs: number
  readonly log: Log
  readonly onJoined: () => void
}

/** Callbacks for assignment changes, like Kafka's ConsumerRebalanceListener. */
export interface Holder {
  /** Called when partitions are assigned to this instance. */
  take(places: readonly Place[]): void
  /** Called when partitions are revoked. Finishes and commits their work, then drops them. */
  release(places: readonly Place[]): Promise<void>
  /** Called when all partitions are lost. Their uncommitted results must be discarded. */
  lose(): void
  fail(error: unknown): void
}

/** Heartbeats are frequent because their responses tell an instance that a rebalance has begun. */
const HEARTBEATS_A_SESSION = 20
const HEARTBEAT_MS_MAX = 200
const LONG_JOIN_MS = 2000

export class Membership {
  /** Exposed for committing offsets. */
  readonly member: GroupMember
  readonly fence: Fence
  readonly #cluster: Cluster
  readonly #app: Definition
  readonly #options: MembershipOptions
  readonly #holder: Holder
  #assignment: readonly Place[] = []
  #lossCount = 0
  /** Whether a member is revoking partitions that another will receive in the next generation. */
  #isPassing = false
  #isFollowing = false
  #isClosed = false
  #onAssignment: (() => void) | undefined
  #logged = ''

  constructor(cluster: Cluster, app: Definition, options: MembershipOptions, holder: Holder) {
    this.#cluster = cluster
    this.#app = app
    this.#options = options
    this.#holder = holder
    this.member = new GroupMember(cluster, {
      group: app.name,
      topics: inputsOf(app),
      sessionTimeoutMs: options.sessionTimeoutMs,
      heartbeatMs: Math.min(options.sessionTimeoutMs / HEARTBEATS_A_SESSION, HEARTBEAT_MS_MAX),
      retryTimeoutMs: options.retryTimeoutMs,
      assignor: new TaskAssignor({
        processId: options.identity.id,
        had: options.identity.had,
        together: togetherIn(app),
      }),
      earlierAssignor: RANGE,
      onUnstable: (committers) => this.fence.onHeldUp(committers),
      onChange: () => this.#follow(),
    })
    this.fence = new Fence(cluster, this.member, `${app.name}-`)
  }

  /** The partitions assigned to this instance. */
  get assignment(): readonly Place[] {
    return this.#assignment
  }

  /** Whether every member runs a version of the library that knows watermark records. */
  get canReadWatermarks(): boolean {
    return canReadWatermarks(this.member.userData)
  }

  /** Whether this instance has dropped out of the group, so that others may own its partitions. */
  get isLost(): boolean {
    return this.#lossCount !== this.member.lossCount
  }

  /** Joins the group and resolves with the first assignment. Throws KafkaError and ClientError. */
  async start(): Promise<void> {
    const line = this.#cluster.clock.after(LONG_JOIN_MS, () => {
      const seconds = this.#options.sessionTimeoutMs / 1000
      this.#options.log(
        `${this.#app.name} is waiting for its assignment: other instances must finish their ` +
          `work first, and a crashed instance times out after ${seconds} s`,
        { event: 'streams.waiting_for_assignment' },
      )
    })
    try {
      this.#isFollowing = true
      await this.#removePreviousMember()
      await this.#joinAll()
      while (this.#isPassing && !this.#isClosed) {
        await new Promise<void>((resolve) => {
          this.#onAssignment = resolve
        })
      }
    } finally {
      line.cancel()
    }
  }

  /**
   * Removes the member that this instance was before it crashed, so that the group does not wait
   * for its session timeout. During a rebalance the members cannot be listed, and the group waits.
   */
  async #removePreviousMember(): Promise<void> {
    const { id } = this.#options.identity
    const members = await this.member.members()
    const former = members.filter(({ metadata }) => processIdOf(metadata) === id)
    for (const { memberId } of former) await this.member.dismiss(memberId)
  }

  /** Stops taking part in rebalances. The coordinator is not told until `leave` is called. */
  stop(): void {
    this.#isClosed = true
    this.#onAssignment?.()
  }

  async leave(): Promise<void> {
    this.stop()
    await this.member.close()
  }

  #follow(): void {
    if (this.#isFollowing || this.#isClosed) return
    this.#isFollowing = true
    this.#joinAll().catch((error) => {
      if (!this.#isClosed) this.#holder.fail(error)
    })
  }

  async #joinAll(): Promise<void> {
    while (this.member.mustRejoin && !this.#isClosed) await this.#join()
    this.#isFollowing = false
    this.#onAssignment?.()
  }

  /** Joins the next generation of the group. */
  async #join(): Promise<void> {
    if (this.isLost) this.#lose()
    if (!this.member.isCooperative) {
      const all = this.#assignment
      this.#assignment = []
      await this.#holder.release(all)
    }
    const assigned = await this.member.joinOnly()
    this.#options.onJoined()
    if (this.isLost) this.#lose()
    const before = this.#assignment
    this.#assignment = assigned
    this.#isPassing = isPassing(this.member.userData)
    this.#holder.take(assigned.filter((one) => !isAmong(before, one)))
    if (!this.#isPassing) this.#logAssignment()
    if (!this.#isPassing) void this.#options.identity.keep(assigned)
    const lost = before.filter((one) => !isAmong(assigned, one))
    if (lost.length > 0) await this.#holder.release(lost)
  }

  #lose(): void {
    this.#lossCount = this.member.lossCount
    this.#assignment = []
    this.#holder.lose()
  }

  #logAssignment(): void {
    const names = this.#assignment.map(({ topic, partition }) => `${topic}-${partition}`)
    const line = `${this.#app.name} reads ${names.join(', ') || 'no partitions (standing by)'}`
    if (line !== this.#logged) {
      this.#options.log(line, { event: 'streams.assigned', partitions: names })
    }
    this.#logged = line
  }
}

function togetherIn({ parts }: Definition): string[][] {
  return parts.map(topicsOf).filter(({ length }) => length > 1)
}

function isAmong(places: readonly Place[], { topic, partition }: Place): boolean {
  return places.some((one) => one.topic === topic && one.partition === partition)
}
