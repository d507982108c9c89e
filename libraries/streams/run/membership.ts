/**
 * Manages an instance's consumer group membership and assignment, while the rest of the application
 * continues to fetch, process and commit.
 */

import { ClassicMembership, type ClassicOptions } from '../../client/group/classic-membership.ts'
import type { Holder } from '../../client/group/membership.ts'
import type { GroupMember } from '../../client/group-member.ts'
import type { KeepAlive } from '../../client/keep-alive/keep-alive.ts'
import { blockMessage } from '../../client/keep-alive/monitor.ts'
import { type Definition, inputsOf } from '../graph/definition.ts'
import { topicsOf } from '../graph/graph.ts'
import type { TopicPartition } from '../partition.ts'
import { Fence } from './fence.ts'
import { Identity } from './identity.ts'
import { OUTAGE_MS_MAX, type RunContext } from './run-context.ts'
import { isPassing, processIdOf, TaskAssignor } from './task-assignor.ts'

/** Heartbeats are frequent because their responses tell an instance that a rebalance has begun. */
const HEARTBEATS_A_SESSION = 20
const HEARTBEAT_MS_MAX = 200
const LONG_JOIN_MS = 2000

export class Membership {
  /** Exposed for committing offsets. */
  readonly member: GroupMember
  readonly fence: Fence
  readonly identity: Identity
  readonly keeper: KeepAlive | undefined
  readonly #run: RunContext
  readonly #group: ClassicMembership
  /** Whether a member is revoking partitions that another will receive in the next generation. */
  #isPassing = false
  #onAssignment: (() => void) | undefined
  #logged = ''

  constructor(run: RunContext, holder: Holder) {
    const { cluster, app, options } = run
    this.#run = run
    this.identity = new Identity({ ...options.disk, app: app.name })
    this.keeper = keeperOf(run)
    const groupOptions: ClassicOptions = {
      group: app.name,
      topics: inputsOf(app),
      sessionTimeoutMs: options.sessionTimeoutMs,
      heartbeatMs: Math.min(options.sessionTimeoutMs / HEARTBEATS_A_SESSION, HEARTBEAT_MS_MAX),
      retryTimeoutMs: OUTAGE_MS_MAX,
      assignor: new TaskAssignor({
        processId: this.identity.id,
        had: this.identity.had,
        together: togetherIn(app),
      }),
      keeper: this.keeper,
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

  /** Whether this instance has dropped out of the group, so that others may own its partitions. */
  get isLost(): boolean {
    return this.#group.identity === undefined
  }

  /** Joins the group and resolves with the first assignment. Throws KafkaError and ClientError. */
  async start(): Promise<void> {
    const line = this.#run.cluster.clock.after(LONG_JOIN_MS, () => {
      const seconds = this.#run.options.sessionTimeoutMs / 1000
      this.#run.options.log(
        `${this.#run.app.name} is waiting for its assignment: other instances must finish their ` +
          `work first, and a crashed instance times out after ${seconds} s`,
        { event: 'streams.waiting_for_assignment' },
      )
    })
    try {
      await this.#removePreviousMember()
      await this.#group.start()
      while (this.#isPassing && !this.#run.isClosed) {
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
    const { id } = this.identity
    const members = await this.member.members()
    const former = members.filter(({ metadata }) => processIdOf(metadata) === id)
    for (const { memberId } of former) await this.member.dismiss(memberId)
  }

  /** Stops rebalancing once the run is closed. The coordinator is not told until `leave`. */
  stop(): void {
    this.#group.stop()
    this.#onAssignment?.()
  }

  async leave(): Promise<void> {
    this.stop()
    await this.member.close()
  }

  #onJoined(assigned: readonly TopicPartition[]): void {
    this.#run.stats.rebalances++
    this.#isPassing = isPassing(this.member.userData)
    if (this.#isPassing) return
    this.#logAssignment()
    void this.identity.keep(assigned)
  }

  #logAssignment(): void {
    const names = this.assignment.map(({ topic, partition }) => `${topic}-${partition}`)
    const line = `${this.#run.app.name} reads ${names.join(', ') || 'no partitions (standing by)'}`
    if (line !== this.#logged) {
      this.#run.options.log(line, { event: 'streams.assigned', partitions: names })
    }
    this.#logged = line
  }
}

function keeperOf({ app: { name }, options, tasks, stats }: RunContext): KeepAlive | undefined {
  const { keepAlive, sessionTimeoutMs, log } = options
  return keepAlive?.({
    name,
    sessionTimeoutMs,
    activity: tasks.activity,
    onBlock: (block) => {
      stats.lastBlock = block
      const fields = { event: 'streams.event_loop_blocked', durationMs: block.forMs }
      log(blockMessage(name, block), fields)
    },
    onFailure: (error) =>
      log(
        `${name} could not start its heartbeat thread (${String(error)}); it will lose its ` +
          'partitions if a handler blocks for longer than sessionTimeout',
        { event: 'streams.heartbeat_thread_failed', error: String(error) },
      ),
  })
}

function togetherIn({ parts }: Definition): string[][] {
  return parts.map(topicsOf).filter(({ length }) => length > 1)
}
