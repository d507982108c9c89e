/**
 * A share consumer (KIP-932) for one topic. It pushes records to its owner, renews their locks
 * until they are acknowledged, and follows leader changes.
 *
 * Invariant: the fetches in flight ask for no more records in total than the owner had capacity
 * for. A record that waited here would be locked while another member could be processing it.
 */
import type { Timer } from '../../../base/clock.ts'
import type { Random } from '../../../base/random.ts'
import {
  GROUP_AUTHORIZATION_FAILED,
  GROUP_ID_NOT_FOUND,
  INVALID_REQUEST,
  TOPIC_AUTHORIZATION_FAILED,
  UNSUPPORTED_VERSION,
} from '../../../base/wire/errors.ts'
import type { Cluster } from '../cluster.ts'
import { KafkaError } from '../errors.ts'
import type { Keeper } from '../keep-alive/beats.ts'
import { delayMs, isTransient } from '../retry.ts'
import { type Delivery, PartitionLocks } from './locks.ts'
import { type ShareAssignment, ShareMember } from './member.ts'
import {
  laneOf,
  type SessionPartition,
  type SessionResult,
  type SharePartitionId,
  ShareSession,
} from './session.ts'

export interface ShareConsumerOptions {
  readonly group: string
  readonly topic: string
  readonly random: Random
  readonly keeper?: Keeper | undefined
  /** Returns how many more records the owner can take. Call `wake` when the number grows. */
  readonly capacity: () => number
  readonly onDeliveries: (deliveries: readonly Delivery[]) => void
  /** Reports an error after which the consumer keeps trying. */
  readonly onRetry: (error: unknown) => void
  /** Reports an error that retrying cannot fix. The owner should close the consumer. */
  readonly onFailure: (error: unknown) => void
}

/** A session and what the consumer knows about its broker. */
interface Source {
  readonly session: ShareSession
  /** The request in flight. */
  request: Promise<void> | undefined
  /** True if the last fetch returned records, so that the next one probably will too. */
  hasBacklog: boolean
  fetchedAtMs: number
  failures: number
  retryAtMs: number
}

/** How long a fetch waits if the broker had a backlog, or if another broker has one. */
const BACKLOG_WAIT_MS = 10
/** How long a fetch waits if acknowledgements or other brokers may be waiting for it. */
const BUSY_WAIT_MS = 50
const IDLE_WAIT_MS = 500
/** The interval of lock checks and retries, and of fetches from idle brokers during a backlog. */
const TICK_MS = 100
const CLOSE_TIMEOUT_MS = 2000
const FATAL = [
  GROUP_AUTHORIZATION_FAILED,
  TOPIC_AUTHORIZATION_FAILED,
  GROUP_ID_NOT_FOUND,
  UNSUPPORTED_VERSION,
  INVALID_REQUEST,
]

export class ShareConsumer {
  readonly memberId: string
  readonly #cluster: Cluster
  readonly #options: ShareConsumerOptions
  readonly #member: ShareMember
  /** Keyed by node ID. */
  readonly #sources = new Map<number, Source>()
  /** Keyed by `topicId/partition`. */
  readonly #locks = new Map<string, PartitionLocks>()
  #tickedAtMs = 0
  #assignment: ShareAssignment = []
  /** The number of records that the fetches in flight ask for. */
  #requested = 0
  #areLeadersStale = false
  #isLocating = false
  #isAwake = false
  #isFetching = true
  #isClosed = false
  #ticker: Timer | undefined

  constructor(cluster: Cluster, options: ShareConsumerOptions) {
    this.#cluster = cluster
    this.#options = options
    this.memberId = options.random.bytes(16).toString('base64url')
    this.#member = new ShareMember(cluster, {
      group: options.group,
      topic: options.topic,
      memberId: this.memberId,
      onAssignment: (assignment) => {
        this.#assignment = assignment
        void this.#locate()
      },
      onError: (error) => this.#report(error),
    })
  }

  /** Joins the group and starts fetching. Throws KafkaError or ClientError. */
  async start(): Promise<void> {
    await this.#member.join()
    this.#tickedAtMs = this.#cluster.clock.monotonicMs()
    this.#tick()
  }

  /** How long a quota will still delay acknowledgements. */
  get throttleMs(): number {
    return Math.max(0, ...Array.from(this.#sources.values(), ({ session }) => session.throttleMs))
  }

  /** Sends requests after this turn of the event loop, so that acknowledgements are batched. */
  wake(): void {
    if (this.#isAwake || this.#isClosed) return
    this.#isAwake = true
    this.#cluster.clock.soon(() => {
      this.#isAwake = false
      if (!this.#isClosed) this.#sendRequests()
    })
  }

  /** Resolves when the fetches in flight have delivered their records. Locks are still renewed. */
  async stopFetching(): Promise<void> {
    this.#isFetching = false
    await this.untilFetched()
  }

  /** Resolves when the requests that are in flight now have ended. */
  async untilFetched(): Promise<void> {
    await Promise.all([...this.#sources.values()].map(({ request }) => request))
  }

  /**
   * Tells the leader that the one record held of this partition is processed alone from now on
   * (`share.spare.delivery.count`). The owner's capacity must be 0. Never rejects.
   */
  async declareAlone(partition: number): Promise<void> {
    for (const source of this.#sources.values()) {
      const { session } = source
      while (session.holds(partition) && source.request !== undefined) await source.request
      if (this.#isClosed || !session.holds(partition)) continue
      source.request = session.forget(partition).then((result) => this.#onResult(source, result))
      await source.request
    }
  }

  /** Releases the records that are still held and leaves the group. Never rejects. */
  async close(): Promise<void> {
    this.#isClosed = true
    this.#ticker?.cancel()
    const closed = [...this.#sources.values()].map(({ session, request }) => {
      return request === undefined ? session.close(CLOSE_TIMEOUT_MS) : session.end()
    })
    await Promise.all(closed)
    for (const locks of this.#locks.values()) locks.loseAll()
    await Promise.all([this.#member.leave(), this.#cluster.closeLane(laneOf(this.memberId))])
  }

  #tick(): void {
    if (this.#isClosed) return
    this.#ticker = this.#cluster.clock.after(TICK_MS, () => this.#tick())
    const elapsedMs = this.#cluster.clock.monotonicMs() - this.#tickedAtMs
    this.#tickedAtMs += elapsedMs
    const blockedMs = Math.max(0, elapsedMs - 2 * TICK_MS)
    const extendedMs = this.#options.keeper?.acceptedMs ?? Number.NEGATIVE_INFINITY
    for (const { session } of this.#sources.values())
      session.checkLocks(elapsedMs, blockedMs, extendedMs)
    if (this.#areLeadersStale) void this.#locate()
    this.wake()
  }

  /** Gives each partition that is assigned, or has locks, to the session of its leader. */
  async #locate(): Promise<void> {
    this.#areLeadersStale = true
    if (this.#isLocating) return
    this.#isLocating = true
    this.#areLeadersStale = false
    const { topic } = this.#options
    try {
      const { id, partitions } = await this.#cluster.refresh(topic)
      const byLeader = new Map<number, SessionPartition[]>()
      const assigned = new Set<number>()
      for (const { topicId, partitions: indexes } of this.#assignment) {
        for (const index of indexes) {
          if (topicId === id && index < partitions.length) assigned.add(index)
          else this.#areLeadersStale = true
        }
      }
      for (const [partition, { leaderId }] of partitions.entries()) {
        const isAssigned = assigned.has(partition)
        if (!isAssigned && this.#locks.get(`${id}/${partition}`)?.isEmpty !== false) continue
        const place = { topic, topicId: id, partition, isAssigned }
        if (leaderId < 0) this.#areLeadersStale = true
        else if (byLeader.has(leaderId)) byLeader.get(leaderId)!.push(place)
        else byLeader.set(leaderId, [place])
      }
      for (const nodeId of byLeader.keys()) this.#addSource(nodeId)
      for (const [nodeId, { session }] of this.#sources) session.lead(byLeader.get(nodeId) ?? [])
      this.wake()
    } catch (error) {
      this.#areLeadersStale ||= this.#assignment.length > 0
      this.#report(error)
    }
    if (this.#areLeadersStale) this.#cluster.suspect(topic)
    this.#isLocating = false
  }

  #addSource(nodeId: number): void {
    if (this.#sources.has(nodeId)) return
    const { group } = this.#options
    const locksOf = ({ topicId, partition }: SharePartitionId) => {
      const key = `${topicId}/${partition}`
      if (!this.#locks.has(key)) this.#locks.set(key, new PartitionLocks(() => this.wake()))
      return this.#locks.get(key)!
    }
    const options = { group, memberId: this.memberId, nodeId, locksOf }
    this.#sources.set(nodeId, {
      session: new ShareSession(this.#cluster, options),
      request: undefined,
      hasBacklog: false,
      fetchedAtMs: Number.NEGATIVE_INFINITY,
      failures: 0,
      retryAtMs: 0,
    })
  }

  /**
   * Divides the capacity among the brokers. One with a backlog gets an equal share. Any other is
   * asked for a single record, so that a waiting fetch ties up as little capacity as possible.
   */
  #sendRequests(): void {
    const nowMs = this.#cluster.clock.monotonicMs()
    // The broker that has waited longest goes first, in case there is not enough for all.
    const sources = [...this.#sources.values()].sort((a, b) => a.fetchedAtMs - b.fetchedAtMs || 0)
    const active = sources.filter(({ session }) => session.wantsRecords)
    const backlogs = active.filter(({ hasBacklog }) => hasBacklog).length
    const capacity = this.#isFetching ? this.#options.capacity() : 0
    for (const source of sources) {
      const { session, hasBacklog, fetchedAtMs, retryAtMs } = source
      if (source.request !== undefined) continue
      const isDue =
        nowMs >= retryAtMs && (hasBacklog || backlogs === 0 || nowMs >= fetchedAtMs + TICK_MS)
      const share = hasBacklog ? Math.ceil(capacity / backlogs) : 1
      const count = Math.min(share, capacity - this.#requested)
      if (isDue && count > 0 && session.wantsRecords && !session.mustAcknowledge) {
        const isBusy = session.holdsRecords || capacity < active.length
        this.#fetch(
          source,
          count,
          backlogs > 0 ? BACKLOG_WAIT_MS : isBusy ? BUSY_WAIT_MS : IDLE_WAIT_MS,
        )
      } else if ((session.hasAcknowledgements || session.isCheckDue) && nowMs >= retryAtMs) {
        source.request = session.acknowledge().then((result) => this.#onResult(source, result))
      }
    }
  }

  #fetch(source: Source, count: number, waitMs: number): void {
    this.#requested += count
    source.request = source.session.fetch(count, waitMs).then((result) => {
      this.#requested -= count
      source.hasBacklog = result.deliveries.length > 0
      source.fetchedAtMs = this.#cluster.clock.monotonicMs()
      this.#onResult(source, result)
    })
  }

  #onResult(source: Source, { deliveries, errors }: SessionResult): void {
    source.request = undefined
    if (this.#isClosed) return
    if (deliveries.length > 0) this.#options.onDeliveries(deliveries)
    if (errors.length === 0) source.failures = 0
    else {
      this.#cluster.suspect(this.#options.topic)
      this.#areLeadersStale = true
      // One failed partition must not slow down the others on the same broker.
      if (deliveries.length === 0) {
        source.retryAtMs = this.#cluster.clock.monotonicMs() + delayMs(++source.failures)
      }
      for (const error of errors) this.#report(error)
    }
    this.wake()
  }

  #report(error: unknown): void {
    if (this.#isClosed) return
    const isFatal = error instanceof KafkaError ? FATAL.includes(error.code) : !isTransient(error)
    if (isFatal) this.#options.onFailure(error)
    else this.#options.onRetry(error)
  }
}
