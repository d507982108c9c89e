/**
 * A share session with one broker (KIP-932). It has its own connection and one request in flight.
 * After any failure it closes the connection and starts again. Kafka then releases the session's
 * records, whereas Odradek keeps the locks for a renewal, also on the partition's next leader.
 */

import {
  COORDINATOR_LOAD_IN_PROGRESS,
  COORDINATOR_NOT_AVAILABLE,
  FENCED_LEADER_EPOCH,
  INVALID_RECORD_STATE,
  NOT_LEADER_OR_FOLLOWER,
  UNKNOWN_SERVER_ERROR,
  UNKNOWN_TOPIC_ID,
  UNKNOWN_TOPIC_OR_PARTITION,
} from '../../../base/wire/errors.ts'
import { shareFetch } from '../../../base/wire/messages/78-share-fetch.ts'
import { shareAcknowledge } from '../../../base/wire/messages/79-share-acknowledge.ts'
import type { CancelledJobs } from '../../../base/wire/messages/shared-fields.ts'
import type { Infer } from '../../../base/wire/schema.ts'
import type { Cluster } from '../cluster.ts'
import type { BrokerConnection } from '../connection.ts'
import { ClientError, check, KafkaError } from '../errors.ts'
import { type AcquiredRange, visitAcquired } from './acquired.ts'
import { type Acknowledgement, batchesOf, type Delivery, type PartitionLocks } from './locks.ts'

export interface SharePartitionId {
  readonly topic: string
  readonly topicId: string
  readonly partition: number
}

export interface SessionPartition extends SharePartitionId {
  readonly isAssigned: boolean
}

export interface SessionOptions {
  readonly group: string
  readonly memberId: string
  readonly nodeId: number
  /** Returns the locks of a partition, which all sessions of the member share. */
  locksOf(place: SharePartitionId): PartitionLocks
}

export interface SessionResult {
  readonly deliveries: Delivery[]
  /** The errors of single partitions, or the one that ended the session. */
  readonly errors: unknown[]
}

interface Partition extends SharePartitionId {
  readonly locks: PartitionLocks
  /** The acknowledgements of the request in flight. */
  sent: readonly Acknowledgement[]
  isWanted: boolean
  /** True if the node was the partition's leader at the last lookup. */
  isLed: boolean
  /** True if the broker has the partition in the session, and fetches it until it is forgotten. */
  isInSession: boolean
}

type FetchedPartition = Infer<typeof shareFetch.response>['responses'][number]['partitions'][number]

const OPENING = 0
const CLOSING = -1
const EPOCH_MAX = 0x7fff_ffff
/** Version 2 (Kafka 4.2) added lock renewal and the strict record limit. */
const VERSION_MIN = 2
const RECORD_LIMIT = 1
const FETCH_BYTES = 4 * 1024 * 1024
/** Delay before asking other nodes whether an unresponsive leader is still the leader. */
const FIRST_CHECK_MS = 1000
/** Only a response can name a cancelled job, so a member that holds locks asks this often. */
const CANCEL_CHECK_MS = 400
const DELETED = [UNKNOWN_TOPIC_ID, UNKNOWN_TOPIC_OR_PARTITION]
const MOVED = [NOT_LEADER_OR_FOLLOWER, FENCED_LEADER_EPOCH]
/** After these errors, a broker that keeps locks can still take the acknowledgements. */
const UNDECIDED = [...MOVED, COORDINATOR_LOAD_IN_PROGRESS, COORDINATOR_NOT_AVAILABLE]
const NO_RECORDS = { maxWaitMs: 0, minBytes: 0, maxBytes: 0, maxRecords: 0, batchSize: 0 }

export class ShareSession {
  readonly #cluster: Cluster
  readonly #options: SessionOptions
  /** Keyed by `topicId/partition`. */
  readonly #partitions = new Map<string, Partition>()
  #connection: BrokerConnection | undefined
  #epoch = OPENING
  #lockMs = Number.POSITIVE_INFINITY
  #keepsLocks = false
  #throttledUntilMs = 0
  #answeredAtMs = 0

  constructor(cluster: Cluster, options: SessionOptions) {
    this.#cluster = cluster
    this.#options = options
  }

  get wantsRecords(): boolean {
    return this.#some(({ isWanted }) => isWanted)
  }

  /** How long the broker will still delay this session's requests because of a quota. */
  get throttleMs(): number {
    return Math.max(0, this.#throttledUntilMs - this.#cluster.clock.monotonicMs())
  }

  get holdsRecords(): boolean {
    return this.#some(({ locks }) => !locks.isEmpty)
  }

  get hasAcknowledgements(): boolean {
    return this.#some(hasAcknowledgements)
  }

  /** True if `acknowledge` should be called even without acknowledgements. */
  get isCheckDue(): boolean {
    const isOpen = this.#keepsLocks && this.#epoch !== OPENING
    const quietMs = this.#cluster.clock.monotonicMs() - this.#answeredAtMs
    return isOpen && quietMs >= CANCEL_CHECK_MS && this.holdsRecords
  }

  /**
   * True if there are acknowledgements that a fetch cannot carry: renewals, or those of a partition
   * that is no longer assigned, which a fetch would add to the session again.
   */
  get mustAcknowledge(): boolean {
    return this.#some((one) => one.locks.mayRenew || (!one.isWanted && hasAcknowledgements(one)))
  }

  holds(index: number): boolean {
    return this.#some(({ partition, locks }) => partition === index && !locks.isEmpty)
  }

  /** Takes over the locks of the partitions that the node leads, and fetches the assigned ones. */
  lead(places: readonly SessionPartition[]): void {
    for (const partition of this.#partitions.values()) {
      partition.isWanted = false
      partition.isLed = false
    }
    for (const { isAssigned, ...place } of places) {
      const partition = this.#partitionAt(place)
      partition.isWanted = isAssigned
      partition.isLed = true
      if (!this.#owns(partition)) partition.locks.interrupt()
      if (!this.#owns(partition)) partition.locks.onLeaderGone()
      partition.locks.nodeId = this.#options.nodeId
    }
    for (const { locks, isLed } of this.#owned()) if (!isLed) locks.onLeaderGone()
  }

  /** Notices lost and expired locks, and those that are due for renewal. */
  checkLocks(elapsedMs: number, blockedMs: number, extendedMs: number): void {
    if (this.#connection?.isOpen === false) this.end()
    const nowMs = this.#cluster.clock.monotonicMs()
    const isThrottled = this.throttleMs > 0
    const excusedMs = isThrottled ? elapsedMs : blockedMs
    for (const { locks } of this.#owned())
      locks.check(nowMs, excusedMs, { isThrottled, extendedMs })
  }

  /** Sends the acknowledgements and acquires up to `maxRecords` records. Never rejects. */
  fetch(maxRecords: number, maxWaitMs: number): Promise<SessionResult> {
    return this.#exchange(async (connection, result) => {
      const all = [...this.#partitions.values()]
      const wanted = all.filter(({ isWanted }) => isWanted)
      const forgotten = all.filter(({ isWanted, isInSession }) => isInSession && !isWanted)
      for (const one of wanted) {
        const canCarry = !one.locks.mayRenew && this.#epoch !== OPENING
        one.sent = canCarry ? one.locks.take(this.#keepsLocks) : []
        one.locks.onFetch()
      }
      const listed = wanted.filter(({ isInSession, sent }) => !isInSession || sent.length > 0)
      for (const one of all) one.isInSession = one.isWanted
      const disownments = new Map(all.map((one) => [one, one.locks.disownments]))
      const sentAtMs = this.#cluster.clock.monotonicMs()
      // A response can be delayed for longer than its locks last, so they count from the request.
      const grantedMs = sentAtMs + this.throttleMs
      const body = {
        ...this.#header(),
        maxWaitMs,
        minBytes: 1,
        maxBytes: FETCH_BYTES,
        maxRecords,
        batchSize: maxRecords,
        shareAcquireMode: RECORD_LIMIT,
        isRenewAck: false,
        keepsLocks: true,
        topics: byTopic(listed, acknowledged),
        forgottenTopicsData: byTopic(forgotten, ({ partition }) => partition),
      }
      const asked = connection.request(shareFetch, body, maxWaitMs + this.#timeoutMs)
      const response = await this.#watch(connection, asked, wanted, maxWaitMs)
      this.#lockMs = response.acquisitionLockTimeoutMs || this.#lockMs
      this.#keepsLocks = response.keepsLocks
      for (const [partition, answer] of this.#paired(response.responses)) {
        this.#settle(partition, answer.acknowledgeErrorCode, sentAtMs, result)
        const isDisowned = partition.locks.disownments !== disownments.get(partition)
        if (answer.errorCode !== 0) this.#onError(partition, answer.errorCode, result)
        else if (!isDisowned) this.#acquire(partition, answer, grantedMs, result)
      }
      this.#onCancelled(response.cancelledJobs)
    })
  }

  /** Sends the acknowledgements without fetching. Never rejects. */
  acknowledge(): Promise<SessionResult> {
    return this.#exchange(async (connection, result) => {
      // Only a fetch without acknowledgements can open a session.
      if (this.#epoch === OPENING) await this.#fetchNothing(connection, [])
      for (const one of this.#owned().filter(hasAcknowledgements))
        one.sent = one.locks.take(this.#keepsLocks)
      const named = this.#owned().filter(({ sent }) => sent.length > 0)
      if (named.length === 0 && !this.isCheckDue) return
      const sentAtMs = this.#cluster.clock.monotonicMs()
      const isRenewAck = named.some(({ sent }) => sent.some(({ type }) => type === 'renew'))
      const body = { ...this.#header(), isRenewAck, topics: byTopic(named, acknowledged) }
      const asked = connection.request(shareAcknowledge, body, this.#timeoutMs)
      const response = await this.#watch(connection, asked, named.length ? named : this.#owned(), 0)
      if (isRenewAck) this.#lockMs = response.acquisitionLockTimeoutMs || this.#lockMs
      for (const [partition, { errorCode }] of this.#paired(response.responses)) {
        this.#settle(partition, errorCode, sentAtMs, result)
      }
      this.#onCancelled(response.cancelledJobs)
    })
  }

  #onCancelled(cancelled: CancelledJobs): void {
    for (const { topicId, partition, offsets } of cancelled) {
      const locks = this.#partitions.get(`${topicId}/${partition}`)?.locks
      for (const offset of offsets) locks?.onCancelled(offset)
    }
  }

  /** Removes a partition from the broker's session until the next fetch. Never rejects. */
  forget(index: number): Promise<SessionResult> {
    return this.#exchange(async (connection) => {
      const forgotten = [...this.#partitions.values()].filter(
        ({ partition }) => partition === index,
      )
      for (const one of forgotten) one.isInSession = false
      await this.#fetchNothing(connection, forgotten)
    })
  }

  async #fetchNothing(
    connection: BrokerConnection,
    forgotten: readonly Partition[],
  ): Promise<void> {
    const forgottenTopicsData = byTopic(forgotten, ({ partition }) => partition)
    const body = {
      ...this.#header(),
      ...NO_RECORDS,
      keepsLocks: true,
      topics: [],
      forgottenTopicsData,
    }
    const asked = connection.request(shareFetch, body, this.#timeoutMs)
    this.#keepsLocks = (await this.#watch(connection, asked, this.#owned(), 0)).keepsLocks
  }

  /** Closes the session, which releases the records that it still holds. Never rejects. */
  async close(timeoutMs: number): Promise<void> {
    if (this.#epoch !== OPENING) {
      const body = { ...this.#header(), shareSessionEpoch: CLOSING, isRenewAck: false, topics: [] }
      await this.#connection?.request(shareAcknowledge, body, timeoutMs).catch(() => {})
    }
    this.end()
  }

  /** Drops the connection, and the locks that the broker does not keep. */
  end(): void {
    const nowMs = this.#cluster.clock.monotonicMs()
    for (const { locks, isLed } of this.#connection === undefined ? [] : this.#owned()) {
      if (isLed) locks.onDisconnected(nowMs)
    }
    this.#connection?.abort(new ClientError('closed', 'the share session has ended'))
    this.#connection = undefined
    this.#epoch = OPENING
    this.#throttledUntilMs = 0
    for (const partition of this.#partitions.values()) {
      partition.isInSession = false
      if (this.#owns(partition) || partition.sent.length > 0)
        partition.locks.interrupt(partition.sent)
      partition.sent = []
    }
  }

  get #timeoutMs(): number {
    return this.#cluster.options.timeoutMs
  }

  async #exchange(
    send: (connection: BrokerConnection, result: SessionResult) => Promise<void>,
  ): Promise<SessionResult> {
    const result: SessionResult = { deliveries: [], errors: [] }
    try {
      await send(await this.#connect(), result)
    } catch (error) {
      this.end()
      return { deliveries: [], errors: [error] }
    }
    for (const [key, partition] of this.#partitions) {
      // Acknowledgements that the response does not mention are unconfirmed.
      this.#settle(partition, UNKNOWN_SERVER_ERROR, 0, result)
      const { isWanted, isInSession, locks } = partition
      const isNeeded = isWanted || isInSession || (this.#owns(partition) && !locks.isEmpty)
      if (!isNeeded) this.#partitions.delete(key)
    }
    return result
  }

  async #connect(): Promise<BrokerConnection> {
    if (this.#connection?.isOpen === true) return this.#connection
    this.end()
    const { nodeId, memberId } = this.#options
    const connection = await this.#cluster.leaderNode(nodeId, this.#owned(), laneOf(memberId))
    this.#connection = connection
    if (connection.version(shareFetch as never) >= VERSION_MIN) return connection
    throw new ClientError('unsupported', `the broker does not support ShareFetch v${VERSION_MIN}`)
  }

  #header() {
    const { group: groupId, memberId } = this.#options
    return { groupId, memberId, shareSessionEpoch: this.#epoch }
  }

  /** Waits for a response and advances the session epoch. Throws on a top-level error. */
  async #watch<
    T extends { errorCode: number; errorMessage: string | null; throttleTimeMs: number },
  >(
    connection: BrokerConnection,
    asked: Promise<T>,
    places: readonly SharePartitionId[],
    waitMs: number,
  ): Promise<T> {
    const { nodeId, group } = this.#options
    const response = await this.#cluster.waitFor(connection, asked, {
      firstLookMs: waitMs + FIRST_CHECK_MS,
      looks: 1,
      isElsewhere: () => this.#cluster.isLedElsewhere(nodeId, places),
    })
    if (connection !== this.#connection) {
      throw new ClientError('closed', 'the share session has ended')
    }
    this.#answeredAtMs = this.#cluster.clock.monotonicMs()
    this.#throttledUntilMs = this.#answeredAtMs + response.throttleTimeMs
    check(response.errorCode, response.errorMessage || `share group ${group} on node ${nodeId}`)
    this.#epoch = (this.#epoch % EPOCH_MAX) + 1
    return response
  }

  *#paired<T extends { partitionIndex: number }>(
    responses: readonly { topicId: string; partitions: readonly T[] }[],
  ): Generator<[Partition, T]> {
    for (const { topicId, partitions } of responses) {
      for (const answer of partitions) {
        const partition = this.#partitions.get(`${topicId}/${answer.partitionIndex}`)
        if (partition !== undefined) yield [partition, answer]
      }
    }
  }

  #settle(partition: Partition, code: number, sentAtMs: number, result: SessionResult): void {
    const { sent, locks } = partition
    if (sent.length === 0) return
    partition.sent = []
    if (UNDECIDED.includes(code) && sent.some(({ lock }) => lock?.isKept)) locks.interrupt(sent)
    else locks.settle(sent, code, { sinceMs: sentAtMs, durationMs: this.#lockMs })
    if (code !== 0 && code !== INVALID_RECORD_STATE) this.#onError(partition, code, result)
  }

  #onError(failed: Partition, code: number, result: SessionResult): void {
    const { topic, partition, locks } = failed
    if (this.#owns(failed) && DELETED.includes(code)) locks.loseAll()
    if (this.#owns(failed) && MOVED.includes(code)) locks.interrupt()
    result.errors.push(new KafkaError(code, `${topic}-${partition}`))
  }

  #acquire(
    place: Partition,
    answer: FetchedPartition,
    sinceMs: number,
    { deliveries }: SessionResult,
  ): void {
    const { topic, topicId, partition, locks } = place
    const lease = { sinceMs, durationMs: this.#lockMs }
    const acquire = (offset: number, { deliveryCount, wasAbandoned }: AcquiredRange) =>
      locks.acquire(offset, { deliveryCount, wasAbandoned, isKept: this.#keepsLocks }, lease)
    visitAcquired(answer.records ?? Buffer.alloc(0), answer.acquiredRecords, {
      onRecord: (record, range) => {
        const lock = acquire(record.offset, range)
        deliveries.push({ record: { topic, partition, ...record }, topicId, lock })
      },
      onGap: (firstOffset, lastOffset) => locks.addGap(firstOffset, lastOffset),
      // Reporting these as a gap would archive records that may exist.
      onMissing: (offset, range) => void acquire(offset, range).acknowledge('release'),
    })
  }

  #partitionAt(place: SharePartitionId): Partition {
    const key = `${place.topicId}/${place.partition}`
    let partition = this.#partitions.get(key)
    if (partition === undefined) {
      const locks = this.#options.locksOf(place)
      // With a spread, V8 gives each object its own hidden class, which slows down every scan.
      partition = {
        topic: place.topic,
        topicId: place.topicId,
        partition: place.partition,
        locks,
        sent: [],
        isWanted: false,
        isLed: false,
        isInSession: false,
      }
      this.#partitions.set(key, partition)
    }
    return partition
  }

  #some(test: (partition: Partition) => boolean): boolean {
    for (const one of this.#partitions.values()) if (this.#owns(one) && test(one)) return true
    return false
  }

  #owns({ locks }: Partition): boolean {
    return locks.nodeId === this.#options.nodeId
  }

  #owned(): Partition[] {
    return [...this.#partitions.values()].filter((one) => this.#owns(one))
  }
}

/** A member's fetches wait on the broker, so it cannot share their connections. */
export const laneOf = (memberId: string): string => `share ${memberId}`

/** Disowning waits while a partition has no leader, so that it does not hold up the others. */
function hasAcknowledgements({ locks, isLed }: Partition): boolean {
  return locks.hasAcknowledgements || (isLed && locks.mustDisown)
}

function acknowledged({ partition, sent }: Partition) {
  return { partitionIndex: partition, acknowledgementBatches: batchesOf(sent) }
}

function byTopic<T>(partitions: readonly Partition[], entryOf: (partition: Partition) => T) {
  const topics = Map.groupBy(partitions, ({ topicId }) => topicId)
  return [...topics].map(([topicId, own]) => ({ topicId, partitions: own.map(entryOf) }))
}
