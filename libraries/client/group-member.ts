/**
 * A consumer group member that uses the classic protocol. It joins, receives its assignment, sends
 * heartbeats, commits offsets and rejoins on a rebalance. If the coordinator moves or fails, the
 * member finds the new one and keeps its member ID, so no rebalance is needed.
 *
 * With a cooperative assignor (KIP-429), it keeps its partitions and can commit while rejoining.
 */

import type { Timer } from '../../base/clock.ts'
import { assignedUserData } from '../../base/wire/consumer-protocol.ts'
import {
  GROUP_ID_NOT_FOUND,
  ILLEGAL_GENERATION,
  MEMBER_ID_REQUIRED,
  REBALANCE_IN_PROGRESS,
  TOPIC_AUTHORIZATION_FAILED,
  UNKNOWN_MEMBER_ID,
  UNKNOWN_TOPIC_OR_PARTITION,
  UNSTABLE_OFFSET_COMMIT,
} from '../../base/wire/errors.ts'
import { joinGroup } from '../../base/wire/messages/11-join-group.ts'
import { heartbeat } from '../../base/wire/messages/12-heartbeat.ts'
import { leaveGroup } from '../../base/wire/messages/13-leave-group.ts'
import { syncGroup } from '../../base/wire/messages/14-sync-group.ts'
import { describeGroups } from '../../base/wire/messages/15-describe-groups.ts'
import {
  type Assigned,
  type Assignor,
  decodeAssignment,
  decodeSubscription,
  encodeAssignment,
  type JoinedMember,
} from './assignor.ts'
import type { Cluster } from './cluster.ts'
import type { BrokerConnection } from './connection.ts'
import { CoordinatorLink, GROUP_KEY } from './coordinator.ts'
import { ClientError, check, hasCode, KafkaError } from './errors.ts'
import { Lease, type LeaseOptions } from './group/lease.ts'
import { isAmong } from './group/membership.ts'
import {
  type Commit,
  type CommittedPosition,
  commitOnce,
  committedOnce,
  isCoordinatorElsewhere,
} from './group/offsets.ts'
import { RANGE } from './range-assignor.ts'
import { isTransient, persist } from './retry.ts'

export interface GroupOptions extends LeaseOptions {
  readonly group: string
  readonly topics: readonly string[]
  readonly sessionTimeoutMs?: number
  /** How long the group waits for this member to rejoin. */
  readonly rebalanceTimeoutMs?: number
  readonly heartbeatMs?: number
  /** How long to retry while there is no coordinator. Defaults to the client's timeout. */
  readonly retryTimeoutMs?: number
  /** Makes this a static member (KIP-345), which keeps its assignment across a restart. */
  readonly instanceId?: string | undefined
  /** Default: `range`. */
  readonly assignor?: Assignor
  /** Further assignors, used while the group has members that do not support the first. */
  readonly otherAssignors?: readonly Assignor[]
  /**
   * Called when the member must rejoin, because of a rebalance, because it was removed, or so that
   * the join reports a permanent error. With this callback, heartbeats continue until it rejoins.
   */
  readonly onChange?: () => void
  /**
   * Called on each retry while offsets of the assigned partitions are pending in open transactions.
   * It receives the metadata of the last committed offsets, and may end those transactions.
   */
  readonly onUnstable?: (metadata: readonly string[]) => Promise<void>
}

const RETRY_MS = 50
const LEAVE_TIMEOUT_MS = 1000
const HEARTBEAT_TIMEOUT_MS_MIN = 1000
const REBALANCE_TIMEOUT_MS = 60_000
/** Heartbeat interval of a cooperative member just after a rebalance. */
const HEARTBEAT_MS_MIN = 25
/** The interval then grows as this fraction of the time since the rebalance. */
const HEARTBEAT_PART = 1 / 4
/** Joins use their own connection, because they block the requests after them. */
const JOIN_LANE = 'join'
/** From this version, LeaveGroup takes a list of members. */
const MANY_MEMBERS_SINCE = 3

export class GroupMember {
  readonly lease: Lease
  readonly #keeper: GroupOptions['keeper']
  readonly #cluster: Cluster
  readonly #options: Required<
    Pick<
      GroupOptions,
      | 'group'
      | 'topics'
      | 'sessionTimeoutMs'
      | 'rebalanceTimeoutMs'
      | 'heartbeatMs'
      | 'retryTimeoutMs'
    >
  >
  /** In order of preference. */
  readonly #assignors: readonly Assignor[]
  /** The assignor of the latest generation. */
  #assignor: Assignor
  readonly #onUnstable: GroupOptions['onUnstable']
  readonly #onChange: GroupOptions['onChange']
  readonly #instanceId: string | null
  readonly #coordinator: CoordinatorLink
  /** A link to the same coordinator for JoinGroup and SyncGroup, which may block. */
  readonly #joins: CoordinatorLink
  #memberId = ''
  #generation = -1
  #mustRejoin = true
  /** The current assignment. Cleared when the member is removed from the group. */
  #owned: readonly Assigned[] = []
  #userData: Buffer | null = null
  #lossCount = 0
  #isJoining = false
  #isLeader = false
  /** The topics and the partition counts with which this member last computed an assignment. */
  #assigned:
    | { readonly topics: ReadonlySet<string>; readonly counts: ReadonlyMap<string, number> }
    | undefined
  /** Monotonic time of the last assignment. */
  #joinedMs = 0
  /** When the SyncGroup request for that assignment was sent. */
  #syncedMs = 0
  #heartbeat: Timer | undefined
  #isClosed = false

  constructor(cluster: Cluster, options: GroupOptions) {
    this.#cluster = cluster
    const { instanceId = null, assignor = RANGE, otherAssignors = [] } = options
    this.lease = new Lease(cluster, options)
    this.#keeper = options.keeper
    this.#onUnstable = options.onUnstable
    this.#onChange = options.onChange
    this.#instanceId = instanceId
    this.#assignor = assignor
    this.#assignors = [assignor, ...otherAssignors]
    this.#options = {
      group: options.group,
      topics: options.topics,
      sessionTimeoutMs: options.sessionTimeoutMs ?? 45_000,
      rebalanceTimeoutMs: options.rebalanceTimeoutMs ?? REBALANCE_TIMEOUT_MS,
      heartbeatMs: options.heartbeatMs ?? 3000,
      retryTimeoutMs: options.retryTimeoutMs ?? cluster.options.timeoutMs,
    }
    this.#coordinator = new CoordinatorLink(cluster, options.group)
    this.#joins = assignor.isCooperative
      ? new CoordinatorLink(cluster, options.group, GROUP_KEY, JOIN_LANE)
      : this.#coordinator
  }

  /** True if `join` must be called before consuming further. */
  get mustRejoin(): boolean {
    return this.#mustRejoin
  }

  get heartbeatMs(): number {
    return this.#options.heartbeatMs
  }

  /** The member ID and generation, which are '' and -1 before the first join. */
  get identity(): { readonly memberId: string; readonly generation: number } {
    return { memberId: this.#memberId, generation: this.#generation }
  }

  /** Number of times that this member has lost its partitions, which others may now own. */
  get lossCount(): number {
    return this.#lossCount
  }

  /** The assignor's user data from this member's assignment. */
  get userData(): Buffer | null {
    return this.#userData
  }

  /**
   * True if the member keeps its partitions while rejoining, which requires all members to support
   * a cooperative assignor. Otherwise it must revoke all of them first.
   */
  get isCooperative(): boolean {
    return this.#assignor.isCooperative
  }

  /**
   * Joins the group and returns the assignment. With a cooperative assignor, the caller keeps
   * consuming and committing meanwhile, then revokes the partitions that are not in the result;
   * `mustRejoin` tells whether others are waiting for them. Throws KafkaError or ClientError.
   */
  async join(): Promise<readonly Assigned[]> {
    this.#isJoining = true
    try {
      for (;;) {
        const assigned = await persist(this.#cluster, this.#deadlineMs(), () => this.#joinOnce())
        if (assigned !== undefined) {
          this.#take(assigned)
          this.#joinedMs = this.#cluster.clock.monotonicMs()
          this.#scheduleHeartbeat(this.#heartbeatMs)
          return assigned
        }
        await this.#cluster.pause(RETRY_MS)
      }
    } finally {
      this.#isJoining = false
    }
  }

  /**
   * Returns the committed offsets of those partitions that this member still owns. Throws
   * KafkaError or ClientError.
   */
  committed(places: readonly Assigned[]): Promise<CommittedPosition[]> {
    return persist(this.#cluster, this.#deadlineMs(), async () => {
      const own = places.filter((one) => isAmong(this.#owned, one))
      return own.length === 0 ? [] : this.#committed(own)
    })
  }

  /** Stores a new assignment. Revoking partitions takes another rebalance. */
  #take(assigned: readonly Assigned[]): void {
    this.#mustRejoin = this.isCooperative && this.#owned.some((one) => !isAmong(assigned, one))
    this.#owned = assigned
  }

  /** Called when the topics' partitions change. The group leader then triggers a rebalance. */
  onPartitions(): void {
    if (!this.#isLeader || this.#isJoining) return
    this.#mustRejoin = true
    this.#onChange?.()
  }

  /** On the group leader, calls `onPartitions` if the last assignment lacks partitions. */
  async checkPartitions(): Promise<void> {
    const assigned = this.#assigned
    if (!this.#isLeader || assigned === undefined) return
    const counts = [...(await this.#countsOf(assigned.topics))]
    const hasGrown = counts.some(([topic, count]) => count > (assigned.counts.get(topic) ?? 0))
    if (hasGrown && assigned === this.#assigned) this.onPartitions()
  }

  /** Returns the group's members, or an empty list during a rebalance. */
  members(): Promise<JoinedMember[]> {
    const { group } = this.#options
    const body = { groups: [group], includeAuthorizedOperations: false }
    const options = { timeoutMs: this.#cluster.options.timeoutMs }
    return persist(this.#cluster, this.#deadlineMs(), async () => {
      const { groups } = await this.#coordinator.ask(describeGroups, () => body, options)
      const { errorCode, groupState, members } = groups[0]!
      if (isCoordinatorElsewhere(errorCode)) this.#forget()
      if (errorCode === GROUP_ID_NOT_FOUND) return []
      check(errorCode, `group ${group}`)
      if (groupState !== 'Stable') return []
      return members.map(({ memberId, memberMetadata: metadata }) => ({ memberId, metadata }))
    })
  }

  #deadlineMs(): number {
    return this.#cluster.clock.monotonicMs() + this.#options.retryTimeoutMs
  }

  /**
   * Commits offsets. Returns false if a rebalance prevented it. Waits for a coordinator that is
   * moving, and throws KafkaError or ClientError for other failures. `lossCount` is the value from
   * when the caller started consuming these partitions.
   */
  async commit(
    positions: readonly Commit[],
    lossCount: number = this.#lossCount,
  ): Promise<boolean> {
    if (positions.length === 0) return true
    if (this.#generation === -1) return false
    return persist(this.#cluster, this.#deadlineMs(), async () => {
      // The partitions were lost, and other members may have consumed or committed since.
      // Mutation test: commit-lost-assignment
      if (lossCount !== this.#lossCount) return false
      const generation = this.#generation
      const errors = await this.#commitOnce(positions)
      // Errors from an older generation do not affect the current one.
      if (generation !== this.#generation) return errors.length === 0
      // The join response will resolve these errors, and the caller can commit again afterwards.
      if (this.isCooperative && errors.every((error) => this.#isOfJoin(error))) {
        return errors.length === 0
      }
      for (const error of errors) this.#handleError(error, `commit of group ${this.#options.group}`)
      return errors.length === 0
    })
  }

  /** Returns true if the error is caused by a rebalance in which this member takes part. */
  #isOfJoin(error: number): boolean {
    if (error === REBALANCE_IN_PROGRESS) return true
    return this.#isJoining && (error === ILLEGAL_GENERATION || error === UNKNOWN_MEMBER_ID)
  }

  /** Returns the error codes of the partitions that were not committed. */
  #commitOnce(positions: readonly Commit[]): Promise<number[]> {
    const committer = {
      groupId: this.#options.group,
      generationIdOrMemberEpoch: this.#generation,
      memberId: this.#memberId,
      groupInstanceId: this.#instanceId,
    }
    return commitOnce(this.#coordinator, committer, positions, this.#cluster.options.timeoutMs)
  }

  /** Leaves the group, so that others need not wait for a session timeout. Static members stay. */
  async close(): Promise<void> {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#heartbeat?.cancel()
    const connection = this.#coordinator.openConnection
    if (this.#memberId === '' || connection === undefined || this.#instanceId !== null) return
    try {
      await this.#sendLeave(connection, this.#memberId)
    } catch (error) {
      // If the request fails, the session expires on its own.
      if (!(error instanceof ClientError)) throw error
    }
  }

  /** Removes another member that is known to be dead, without waiting for its session timeout. */
  async dismiss(memberId: string): Promise<void> {
    await this.#sendLeave(await this.#coordinator.connection(), memberId)
  }

  async #sendLeave(connection: BrokerConnection, memberId: string): Promise<void> {
    const isMany = connection.version(leaveGroup as never) >= MANY_MEMBERS_SINCE
    const who = isMany ? { members: [{ memberId, groupInstanceId: null }] } : { memberId }
    const body = { groupId: this.#options.group, ...who }
    await connection.request(leaveGroup, body, LEAVE_TIMEOUT_MS)
  }

  async #joinOnce(): Promise<Assigned[] | undefined> {
    // Open the main connection first, so that the member can leave while its join is pending.
    if (this.#joins !== this.#coordinator) await this.#coordinator.connection()
    if (this.#isClosed)
      throw new KafkaError(UNKNOWN_MEMBER_ID, 'the member has left its group', true)
    const response = await this.#joins.ask(
      joinGroup,
      () => ({
        groupId: this.#options.group,
        sessionTimeoutMs: this.#options.sessionTimeoutMs,
        rebalanceTimeoutMs: this.#options.rebalanceTimeoutMs,
        memberId: this.#memberId,
        groupInstanceId: this.#instanceId,
        protocolType: 'consumer',
        protocols: this.#assignors.map((assignor) => {
          return { name: assignor.name, metadata: this.#subscription(assignor) }
        }),
        reason: null,
      }),
      { timeoutMs: this.#options.rebalanceTimeoutMs + this.#cluster.options.timeoutMs },
    )
    if (response.errorCode === MEMBER_ID_REQUIRED) this.#memberId = response.memberId
    if (response.errorCode !== 0) {
      this.#handleError(response.errorCode, `group ${this.#options.group}`)
      return undefined
    }
    this.#memberId = response.memberId
    this.#generation = response.generationId
    this.#keeper?.set({ kind: 'classic', body: this.#heartbeatBody })
    this.#use(this.#assignors.find(({ name }) => name === response.protocolName))
    this.#isLeader = response.leader === response.memberId
    const assignments = this.#isLeader ? await this.#assignments(response.members) : []
    return this.#sync(response.skipAssignment ? [] : assignments)
  }

  /** Switches to the assignor that the coordinator selected. */
  #use(assignor: Assignor = this.#assignors[0]!): void {
    if (assignor === this.#assignor) return
    // Treat the partitions as lost: an eager protocol assumes that they were already revoked.
    if (this.isCooperative && this.#owned.length > 0) this.#lossCount++
    this.#owned = []
    this.#assignor = assignor
  }

  async #sync(
    assignments: { memberId: string; assignment: Buffer }[],
  ): Promise<Assigned[] | undefined> {
    const sentMs = this.#cluster.clock.monotonicMs()
    const response = await this.#joins.ask(
      syncGroup,
      () => ({
        groupId: this.#options.group,
        generationId: this.#generation,
        memberId: this.#memberId,
        groupInstanceId: this.#instanceId,
        protocolType: 'consumer',
        protocolName: this.#assignor.name,
        assignments,
      }),
      { timeoutMs: this.#options.rebalanceTimeoutMs + this.#cluster.options.timeoutMs },
    )
    if (response.errorCode === 0) {
      this.#syncedMs = sentMs
      this.#userData = assignedUserData(response.assignment)
      return decodeAssignment(response.assignment)
    }
    this.#handleError(response.errorCode, `group ${this.#options.group}`)
    return undefined
  }

  #subscription(assignor: Assignor): Buffer {
    const owned = assignor === this.#assignor ? this.#owned : []
    return assignor.subscribe(this.#options.topics, owned, this.#generation)
  }

  async #assignments(members: readonly JoinedMember[]) {
    const wanted = members.flatMap(({ metadata }) => decodeSubscription(metadata).topics)
    this.#assigned = { topics: new Set(wanted), counts: await this.#countsOf(new Set(wanted)) }
    const { counts } = this.#assigned
    return this.#assignor.assign(members, counts).map(({ memberId, assigned, userData }) => ({
      memberId,
      assignment: encodeAssignment(assigned, userData),
    }))
  }

  /** Leaves out the topics of other members that do not exist or that this one may not describe. */
  async #countsOf(topics: ReadonlySet<string>): Promise<Map<string, number>> {
    const counts = new Map<string, number>()
    for (const topic of topics) {
      try {
        counts.set(topic, (await this.#cluster.refresh(topic)).partitions.length)
      } catch (error) {
        const isHidden = hasCode(error, [UNKNOWN_TOPIC_OR_PARTITION, TOPIC_AUTHORIZATION_FAILED])
        if (!isHidden || this.#options.topics.includes(topic)) throw error
      }
    }
    return counts
  }

  async #committed(assigned: readonly Assigned[]): Promise<CommittedPosition[]> {
    const { timeoutMs } = this.#cluster.options
    const fetch = (requireStable: boolean) => {
      return committedOnce(this.#coordinator, this.#options.group, assigned, {
        requireStable,
        timeoutMs,
      })
    }
    try {
      return await fetch(true)
    } catch (error) {
      if (this.#onUnstable !== undefined && hasCode(error, [UNSTABLE_OFFSET_COMMIT])) {
        await this.#onUnstable([...new Set((await fetch(false)).map((one) => one.metadata ?? ''))])
      }
      throw error
    }
  }

  #scheduleHeartbeat(delayMs: number): void {
    this.#heartbeat?.cancel()
    if (this.#cluster.isClosed) return
    this.#heartbeat = this.#cluster.clock.after(delayMs, () => {
      void this.#beat()
    })
  }

  /**
   * The heartbeat interval. It is shorter just after a cooperative rebalance, because revoking
   * partitions usually triggers a second rebalance.
   */
  get #heartbeatMs(): number {
    const { heartbeatMs } = this.#options
    if (!this.isCooperative) return heartbeatMs
    const sinceMs = this.#cluster.clock.monotonicMs() - this.#joinedMs
    return Math.min(heartbeatMs, Math.max(HEARTBEAT_MS_MIN, sinceMs * HEARTBEAT_PART))
  }

  /** True if heartbeats should stop, so that a member which never rejoins times out. */
  get #isSilent(): boolean {
    const willRejoin = this.isCooperative || this.#onChange !== undefined
    // A pending join does not show that the coordinator can be reached, so heartbeats continue.
    const isBlocked = this.#joins === this.#coordinator || this.#generation === -1
    return this.#isClosed || (this.#isJoining && isBlocked) || (this.#mustRejoin && !willRejoin)
  }

  get #heartbeatBody() {
    return {
      groupId: this.#options.group,
      generationId: this.#generation,
      memberId: this.#memberId,
      groupInstanceId: this.#instanceId,
    }
  }

  /** A rebalance can also remove a silent member. */
  #renew(sentMs: number): void {
    const { sessionTimeoutMs, rebalanceTimeoutMs } = this.#options
    this.lease.renew(sentMs, Math.min(sessionTimeoutMs, rebalanceTimeoutMs))
  }

  /** Starts the lease of a new assignment. Call it after giving up the partitions that are lost. */
  confirmAssignment(): void {
    this.#renew(this.#syncedMs)
  }

  async #beat(): Promise<void> {
    if (this.#isSilent) return
    const { sessionTimeoutMs } = this.#options
    const body = this.#heartbeatBody
    const sentMs = this.#cluster.clock.monotonicMs()
    const timeoutMs = Math.max(sessionTimeoutMs / 3, HEARTBEAT_TIMEOUT_MS_MIN)
    let isMissed = false
    try {
      const { errorCode } = await this.#coordinator.ask(heartbeat, () => body, {
        timeoutMs: Math.min(timeoutMs, this.#cluster.options.timeoutMs),
      })
      // A response for an older generation is ignored.
      if (body.generationId === this.#generation) this.#onHeartbeat(errorCode, sentMs)
    } catch (error) {
      // Retry soon if the coordinator failed or moved. A join or commit reports other errors.
      isMissed = isTransient(error)
      if (!isMissed && this.#onChange !== undefined && !this.#isSilent && !this.#isJoining) {
        this.#mustRejoin = true
        this.#onChange()
      }
    }
    const delayMs = this.#heartbeatMs
    if (!this.#isSilent) this.#scheduleHeartbeat(isMissed ? Math.min(RETRY_MS, delayMs) : delayMs)
  }

  #onHeartbeat(errorCode: number, sentMs: number): void {
    if (errorCode === 0 || errorCode === REBALANCE_IN_PROGRESS) this.#renew(sentMs)
    // A join's response supersedes this one.
    if (!this.#isJoining) this.#handleError(errorCode, 'heartbeat')
    else if (errorCode === UNKNOWN_MEMBER_ID) this.lease.end()
    else if (isCoordinatorElsewhere(errorCode)) this.#coordinator.forget()
  }

  /**
   * Handles a group error code. Returns if rejoining will fix it, and otherwise throws KafkaError,
   * which is retriable if the coordinator has moved or is still loading.
   */
  #handleError(error: number, context: string): void {
    switch (error) {
      case 0:
        return
      case MEMBER_ID_REQUIRED:
      case REBALANCE_IN_PROGRESS:
        break
      case ILLEGAL_GENERATION:
        this.#markEvicted()
        break
      case UNKNOWN_MEMBER_ID:
        this.#memberId = ''
        this.#markEvicted()
        break
      default:
        if (isCoordinatorElsewhere(error)) this.#forget()
        throw new KafkaError(error, context)
    }
    this.#mustRejoin = true
    if (!this.#isJoining) this.#onChange?.()
  }

  #forget(): void {
    this.#coordinator.forget()
    this.#joins.forget()
  }

  /** Records that this member was evicted, so other members may now own its partitions. */
  #markEvicted(): void {
    this.lease.end()
    this.#lossCount++
    this.#generation = -1
    this.#owned = []
  }
}
