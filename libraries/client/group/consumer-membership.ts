/**
 * Membership of a group under the consumer protocol (KIP-848). The coordinator computes the
 * assignment and sends it in heartbeat responses, and the member reports what it owns.
 *
 * Invariant: a partition is reported as owned until the holder has released it.
 */

import type { Timer } from '../../../base/clock.ts'
import {
  FENCED_MEMBER_EPOCH,
  GROUP_ID_NOT_FOUND,
  STALE_MEMBER_EPOCH,
  UNKNOWN_MEMBER_ID,
  UNRELEASED_INSTANCE_ID,
  UNSUPPORTED_VERSION,
} from '../../../base/wire/errors.ts'
import { consumerGroupHeartbeat } from '../../../base/wire/messages/68-consumer-group-heartbeat.ts'
import { readConfigs } from '../admin/configs.ts'
import { once, remoteRequests } from '../admin/requests.ts'
import type { Assigned } from '../assignor.ts'
import type { Cluster } from '../cluster.ts'
import { CoordinatorLink } from '../coordinator.ts'
import { ClientError, hasCode, KafkaError } from '../errors.ts'
import { delayMs, isTransient, persist } from '../retry.ts'
import { Lease } from './lease.ts'
import {
  type Holder,
  isAmong,
  type MemberIdentity,
  type Membership,
  type MembershipOptions,
} from './membership.ts'
import {
  byTopic,
  type Commit,
  type CommittedPosition,
  commitOnce,
  committedOnce,
  isCoordinatorElsewhere,
} from './offsets.ts'

type Assignment = readonly { readonly topicId: string; readonly partitions: readonly number[] }[]

/** A partition, with the ID that its topic had when it was assigned. */
type Owned = Assigned & { readonly topicId: string }

const JOINING = 0
const LEAVING = -1
/** A static member that leaves with this epoch keeps its assignment for its session timeout. */
const LEAVING_BRIEFLY = -2
/** Version 0 was a preview in Kafka 3.x. */
const VERSION_MIN = 1
const LEAVE_TIMEOUT_MS = 2000
/** After a change, more usually follow, so heartbeats start fast and slow down to the interval. */
const HEARTBEAT_MS_MIN = 50
const HEARTBEAT_PART = 1 / 4
const COMMIT_ATTEMPTS = 3
/** How long to wait for an instance ID. By default, a session has at most 60 s. */
const INSTANCE_ID_MS = 90_000
const SESSION_SETTING = 'consumer.session.timeout.ms'
const SESSION_READ_EVERY_MS = 60_000
/** If the setting cannot be read, a session is taken to last this many heartbeat intervals. */
const SESSION_HEARTBEATS = 3

/** Returns true if `start` failed because the broker or the group needs the classic protocol. */
export function needsClassicProtocol(error: unknown): boolean {
  if (error instanceof ClientError) return error.code === 'unsupported'
  return hasCode(error, [UNSUPPORTED_VERSION, GROUP_ID_NOT_FOUND])
}

export class ConsumerMembership implements Membership {
  readonly protocol = 'consumer'
  readonly lease: Lease
  readonly #cluster: Cluster
  readonly #options: MembershipOptions
  readonly #holder: Holder
  readonly #coordinator: CoordinatorLink
  readonly #memberId: string
  #ownEpoch = JOINING
  #owned: readonly Owned[] = []
  /** The coordinator's latest assignment, until reconciliation begins with it. */
  #target: Assignment | undefined
  #isReconciling = false
  #isRevoking = false
  #lossCount = 0
  #state: 'member' | 'stopped' | 'left' = 'member'
  #intervalMs = HEARTBEAT_MS_MIN
  /** No heartbeat response has the session timeout, so it is read from the group's settings. */
  #sessionMs: number | undefined
  #readSessionAtMs = 0
  #changedMs = 0
  #failures = 0
  #timer: Timer | undefined
  #beating: Promise<void> | undefined

  /** `memberId` is a random UUID, which the client chooses (KIP-1082). */
  constructor(cluster: Cluster, memberId: string, options: MembershipOptions, holder: Holder) {
    this.#cluster = cluster
    this.#memberId = memberId
    this.#options = options
    this.#holder = holder
    this.#coordinator = new CoordinatorLink(cluster, options.group)
    const onLease = (isHeld: boolean) => holder.onLease(isHeld)
    this.lease = new Lease(cluster, { keeper: options.keeper, onLease })
  }

  /** Adopts an epoch that the keep-alive thread has received, which outdates the assignment. */
  get #epoch(): number {
    const epoch = this.#options.keeper?.activity.epoch ?? JOINING
    if (this.#ownEpoch === JOINING || epoch <= this.#ownEpoch) return this.#ownEpoch
    this.#target = undefined
    this.#ownEpoch = epoch
    return epoch
  }

  set #epoch(epoch: number) {
    const { keeper } = this.#options
    this.#ownEpoch = epoch
    if (keeper !== undefined) keeper.activity.epoch = epoch
  }

  get heartbeatMs(): number {
    return this.#intervalMs
  }

  get identity(): MemberIdentity {
    return { memberId: this.#memberId, generation: this.#epoch }
  }

  get isRebalancing(): boolean {
    return this.#isReconciling || this.#epoch === JOINING
  }

  async start(): Promise<void> {
    await this.#readSession()
    await this.#join()
    this.#changedMs = this.#cluster.clock.monotonicMs()
    this.#schedule(HEARTBEAT_MS_MIN)
    await this.#reconcile()
  }

  /** After a crash, the coordinator holds the instance ID until the old session has expired. */
  async #join(): Promise<void> {
    const deadlineMs = this.#cluster.clock.monotonicMs() + INSTANCE_ID_MS
    for (let failures = 1; ; failures++) {
      try {
        return await this.#retried(() => this.#heartbeat())
      } catch (error) {
        const isOver = this.#cluster.clock.monotonicMs() >= deadlineMs
        if (isOver || !hasCode(error, [UNRELEASED_INSTANCE_ID])) throw error
        this.#options.onOutage?.(error)
        await this.#cluster.pause(delayMs(failures))
      }
    }
  }

  committed(places: readonly Assigned[]): Promise<CommittedPosition[]> {
    const options = { requireStable: true, timeoutMs: this.#cluster.options.timeoutMs }
    return this.#retried(() =>
      committedOnce(this.#coordinator, this.#options.group, places, options),
    )
  }

  async commit(positions: readonly Commit[]): Promise<boolean> {
    const lossCount = this.#lossCount
    for (let attempt = 1; attempt <= COMMIT_ATTEMPTS; attempt++) {
      try {
        return await this.#retried(() => this.#commitOnce(positions, lossCount))
      } catch (error) {
        if (!hasCode(error, [STALE_MEMBER_EPOCH, FENCED_MEMBER_EPOCH, UNKNOWN_MEMBER_ID]))
          throw error
        // A heartbeat brings the new epoch, or shows that the partitions are lost.
        await this.#beat()
      }
    }
    return false
  }

  /** The coordinator notices added partitions, but only the member notices a new timeout. */
  checkPartitions(): Promise<void> {
    return this.#readSession()
  }

  async #readSession(): Promise<void> {
    const nowMs = this.#cluster.clock.monotonicMs()
    if (nowMs < this.#readSessionAtMs) return
    try {
      const { group } = this.#options
      const configs = await readConfigs(once(remoteRequests(this.#cluster)), { group })
      this.#sessionMs = Number(configs.get(SESSION_SETTING)?.value) || undefined
      this.#readSessionAtMs = nowMs + SESSION_READ_EVERY_MS
    } catch (error) {
      // The member may lack the ACL DescribeConfigs.
      if (!isTransient(error)) this.#readSessionAtMs = Number.POSITIVE_INFINITY
    }
  }

  stop(): void {
    if (this.#state === 'member') this.#state = 'stopped'
  }

  /** Never rejects, because the coordinator also removes a member whose session times out. */
  async leave(): Promise<void> {
    this.#state = 'left'
    this.#timer?.cancel()
    const { group: groupId, instanceId = null } = this.#options
    const memberEpoch = instanceId === null ? LEAVING : LEAVING_BRIEFLY
    const body = { groupId, memberId: this.#memberId, memberEpoch, instanceId }
    const connection = this.#coordinator.openConnection
    await connection?.request(consumerGroupHeartbeat, body, LEAVE_TIMEOUT_MS).catch(() => {})
  }

  #retried<T>(attempt: () => Promise<T>): Promise<T> {
    const { clock, options } = this.#cluster
    return persist(this.#cluster, clock.monotonicMs() + options.timeoutMs, attempt)
  }

  async #commitOnce(positions: readonly Commit[], lossCount: number): Promise<boolean> {
    // Other members may have consumed the partitions and committed since.
    if (lossCount !== this.#lossCount || this.#epoch === JOINING) return false
    const { group, instanceId = null } = this.#options
    const committer = {
      groupId: group,
      memberId: this.#memberId,
      generationIdOrMemberEpoch: this.#epoch,
      groupInstanceId: instanceId,
    }
    const { timeoutMs } = this.#cluster.options
    const [code] = await commitOnce(this.#coordinator, committer, positions, timeoutMs)
    if (code === undefined) return true
    if (isCoordinatorElsewhere(code)) this.#coordinator.forget()
    throw new KafkaError(code, `commit of group ${group}`)
  }

  #schedule(afterMs: number): void {
    this.#timer?.cancel()
    if (this.#state === 'left' || this.#cluster.isClosed) return
    this.#timer = this.#cluster.clock.after(afterMs, () => void this.#beat())
  }

  /** Sends a heartbeat unless one is in flight, and schedules the next. Never rejects. */
  #beat(): Promise<void> {
    this.#beating ??= this.#heartbeat().then(
      () => {
        this.#beating = undefined
        this.#failures = 0
        const sinceMs = this.#cluster.clock.monotonicMs() - this.#changedMs
        this.#schedule(
          Math.min(this.#intervalMs, Math.max(HEARTBEAT_MS_MIN, sinceMs * HEARTBEAT_PART)),
        )
        this.#reconcile().catch((error) => this.#onError(error))
      },
      (error: unknown) => {
        this.#beating = undefined
        this.#schedule(delayMs(++this.#failures))
        this.#onError(error)
      },
    )
    return this.#beating
  }

  #onError(error: unknown): void {
    if (this.#state !== 'member') return
    // After this member was fenced, its former self may hold the instance ID for a moment.
    if (!isTransient(error) && !hasCode(error, [UNRELEASED_INSTANCE_ID])) this.#holder.fail(error)
    else if (delayMs(this.#failures) >= delayMs(Infinity)) this.#options.onOutage?.(error)
  }

  async #heartbeat(): Promise<void> {
    const { group, rebalanceTimeoutMs } = this.#options
    const connection = await this.#coordinator.connection()
    if (connection.version(consumerGroupHeartbeat as never) < VERSION_MIN) {
      throw new ClientError('unsupported', 'the broker does not support the consumer protocol')
    }
    if (this.#state === 'left' || (this.#state === 'stopped' && this.#epoch === JOINING)) return
    const [body, owned] = [this.#heartbeatBody, this.#owned]
    const sentMs = this.#cluster.clock.monotonicMs()
    const { timeoutMs } = this.#cluster.options
    const response = await this.#coordinator.ask(consumerGroupHeartbeat, () => body, { timeoutMs })
    const { errorCode, errorMessage, assignment } = response
    const isFenced = [UNKNOWN_MEMBER_ID, FENCED_MEMBER_EPOCH, GROUP_ID_NOT_FOUND].includes(
      errorCode,
    )
    if (isFenced && this.#epoch !== JOINING) {
      this.#lose()
      return this.#heartbeat()
    }
    if (errorCode !== 0) {
      if (isCoordinatorElsewhere(errorCode)) this.#coordinator.forget()
      throw new KafkaError(errorCode, errorMessage || `group ${group}`)
    }
    // The thread's heartbeats have overtaken this one.
    if (this.#epoch !== body.memberEpoch && response.memberEpoch < this.#epoch) return
    if (response.memberEpoch !== this.#epoch) this.#changedMs = this.#cluster.clock.monotonicMs()
    this.#epoch = response.memberEpoch
    this.#intervalMs = response.heartbeatIntervalMs
    if (assignment !== null) this.#target = assignment.topicPartitions
    // The coordinator fences a member that has not reported a revocation in the rebalance timeout.
    const isReported = this.#target === undefined || !isAnyOutside(owned, this.#target)
    if (isReported && !this.#isRevoking && owned === this.#owned) this.lease.limitMs = Infinity
    else {
      const sinceMs = this.lease.isHeld() ? this.lease.renewedMs : sentMs
      this.lease.limitMs = Math.min(this.lease.limitMs, sinceMs + rebalanceTimeoutMs)
    }
    const sessionMs = this.#sessionMs ?? SESSION_HEARTBEATS * this.#intervalMs
    this.lease.renew(sentMs, Math.min(sessionMs, rebalanceTimeoutMs))
    this.#options.keeper?.set({ kind: 'consumer', body: this.#heartbeatBody })
  }

  /** Every request has all fields, so the coordinator repeats an assignment that was lost. */
  get #heartbeatBody() {
    const { group, topics, instanceId = null, rack = null, rebalanceTimeoutMs } = this.#options
    return {
      groupId: group,
      memberId: this.#memberId,
      memberEpoch: this.#epoch,
      instanceId,
      rackId: rack,
      rebalanceTimeoutMs,
      subscribedTopicNames: topics,
      topicPartitions: byTopic(this.#owned).map(([, row]) => {
        return { topicId: row[0]!.topicId, partitions: row.map(({ partition }) => partition) }
      }),
    }
  }

  #lose(): void {
    this.#lossCount++
    this.#epoch = JOINING
    this.#owned = []
    this.#target = undefined
    this.#holder.lose()
    this.lease.end()
  }

  /** Brings the holder to the latest assignment. Heartbeats continue meanwhile. */
  async #reconcile(): Promise<void> {
    if (this.#isReconciling) return
    this.#isReconciling = true
    try {
      while (this.#target !== undefined && this.#state === 'member') await this.#step(this.#target)
    } finally {
      this.#isReconciling = false
    }
  }

  async #step(target: Assignment): Promise<void> {
    const epoch = this.#epoch
    const wanted = await this.#named(target)
    if (epoch !== this.#epoch || target !== this.#target) return
    this.#target = undefined
    const isIn = (all: readonly Owned[], one: Owned) => {
      return isAmong(all, one) && all.some(({ topicId }) => topicId === one.topicId)
    }
    const revoked = this.#owned.filter((one) => !isIn(wanted, one))
    const added = wanted.filter((one) => !isIn(this.#owned, one))
    if (revoked.length + added.length === 0) return
    const lossCount = this.#lossCount
    this.#isRevoking = revoked.length > 0
    if (this.#isRevoking) await this.#holder.release(revoked)
    this.#isRevoking = false
    if (lossCount !== this.#lossCount) return
    // In a later epoch, another member may have the added partitions.
    const taken = epoch === this.#epoch ? added : []
    this.#owned = wanted.filter((one) => !added.includes(one)).concat(taken)
    this.#options.keeper?.set({ kind: 'consumer', body: this.#heartbeatBody })
    this.#holder.take(taken)
    this.#changedMs = this.#cluster.clock.monotonicMs()
    this.#schedule(0)
  }

  /** Leaves out topic IDs that are not known yet. The next heartbeat response has them again. */
  async #named(target: Assignment): Promise<Owned[]> {
    const { topics } = this.#options
    const nameOf = (id: string) => topics.find((topic) => this.#cluster.known(topic)?.id === id)
    if (target.some(({ topicId }) => nameOf(topicId) === undefined)) {
      await this.#cluster.metadata(topics)
    }
    return target.flatMap(({ topicId, partitions }) => {
      const topic = nameOf(topicId)
      return topic === undefined
        ? []
        : [...partitions].map((partition) => ({ topic, topicId, partition }))
    })
  }
}

function isAnyOutside(owned: readonly Owned[], target: Assignment): boolean {
  const wanted = new Map(target.map(({ topicId, partitions }) => [topicId, new Set(partitions)]))
  return owned.some(({ topicId, partition }) => wanted.get(topicId)?.has(partition) !== true)
}
