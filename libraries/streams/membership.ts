/**
 * Manages an instance's consumer group membership and assignment, while the rest of the application
 * continues to fetch, process and commit.
 */

import type { Cluster } from '../client/cluster.ts'
import { ClassicMembership, type ClassicOptions } from '../client/group/classic-membership.ts'
import type { Holder } from '../client/group/membership.ts'
import type { GroupMember } from '../client/group-member.ts'
import type { Log } from '../client/observe/log.ts'
import { RANGE } from '../client/range-assignor.ts'
import { Fence } from './fence.ts'
import { type Definition, inputsOf } from './graph/definition.ts'
import { topicsOf } from './graph/graph.ts'
import type { Identity } from './identity.ts'
import type { TopicPartition } from './partition.ts'
import { groupReportsIn, isPassing, processIdOf, TaskAssignor } from './task-assignor.ts'
import type { GroupReports } from './tasks/task-time.ts'

export interface MembershipOptions {
  readonly identity: Identity
  readonly sessionTimeoutMs: number
  readonly retryTimeoutMs: number
  readonly log: Log
  readonly keeper: ClassicOptions['keeper']
  readonly onJoined: () => void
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
  readonly #group: ClassicMembership
  /** Whether a member is revoking partitions that another will receive in the next generation. */
  #isPassing = false
  #isClosed = false
  #onAssignment: (() => void) | undefined
  #logged = ''

  constructor(cluster: Cluster, app: Definition, options: MembershipOptions, holder: Holder) {
    this.#cluster = cluster
    this.#app = app
    this.#options = options
    const groupOptions: ClassicOptions = {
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
      otherAssignors: [RANGE],
      keeper: options.keeper,
      onUnstable: (committers) => this.fence.onHeldUp(committers),
      onJoined: (assigned) => this.#onJoined(assigned),
      onSettled: () => this.#onAssignment?.(),
    }
    this.#group = new ClassicMembership(cluster, groupOptions, holder)
    this.member = this.#group.member
    this.fence = new Fence(cluster, this.member, `${app.name}-`)
  }

  /** The partitions assigned to this instance. */
  get assignment(): readonly TopicPartition[] {
    return this.#group.assignment
  }

  /** Which watermark records the oldest version of the library among the members writes. */
  get groupReports(): GroupReports {
    return groupReportsIn(this.member.userData)
  }

  /** Whether this instance has dropped out of the group, so that others may own its partitions. */
  get isLost(): boolean {
    return this.#group.identity === undefined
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
      await this.#removePreviousMember()
      await this.#group.start()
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
    this.#group.stop()
    this.#onAssignment?.()
  }

  async leave(): Promise<void> {
    this.stop()
    await this.member.close()
  }

  #onJoined(assigned: readonly TopicPartition[]): void {
    this.#options.onJoined()
    this.#isPassing = isPassing(this.member.userData)
    if (this.#isPassing) return
    this.#logAssignment()
    void this.#options.identity.keep(assigned)
  }

  #logAssignment(): void {
    const names = this.assignment.map(({ topic, partition }) => `${topic}-${partition}`)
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
