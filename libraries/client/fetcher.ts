/**
 * The fetcher. It reads assigned partitions in order and tracks its own positions, and leaves
 * assignment and offset commits to the caller. Each broker has one Fetch in flight, independently
 * of the others: a poll returns the first records that arrive, and leaves the others pending.
 *
 * Leader changes and node failures only cause delays: a position advances only inside a poll,
 * together with the records that are returned.
 *
 * An idle partition is parked in its broker's fetch session, where it costs a poll nothing. It
 * becomes active again when a response names it, when the session ends, and every `SWEEP_MS`.
 */

import type { Timer } from '../../base/clock.ts'
import { OFFSET_OUT_OF_RANGE, UNKNOWN_TOPIC_ID } from '../../base/wire/errors.ts'
import { fetch } from '../../base/wire/messages/01-fetch.ts'
import { listOffsets } from '../../base/wire/messages/02-list-offsets.ts'
import { offsetForLeaderEpoch } from '../../base/wire/messages/23-offset-for-leader-epoch.ts'
import { ZERO_UUID } from '../../base/wire/schema.ts'
import { listedOffsets, listOffsetsBody } from './admin/offset-lookup.ts'
import type { Cluster } from './cluster.ts'
import type { BrokerConnection } from './connection.ts'
import { ClientError, check, KafkaError } from './errors.ts'
import { advancePast, isIdle, newPosition, type Position } from './fetch-position.ts'
import {
  type FetchResult,
  FetchSession,
  type PartitionRequest,
  type PartitionResult,
} from './fetch-session.ts'
import {
  type Budget,
  type ConsumedRecord,
  type FetchedBatches,
  recordsWithin,
  verified,
} from './fetched-batches.ts'
import { FETCH_CHANNEL } from './observe/channels.ts'
import { type EpochEnd, ReadEpochs } from './read-epochs.ts'
import { delayMs, isTransient, persist } from './retry.ts'

export type { ConsumedRecord } from './fetched-batches.ts'

export type StartAt = 'earliest' | 'latest'

export interface FetcherOptions {
  readonly startAt: StartAt
  readonly isolation?: 'uncommitted' | 'committed'
  readonly maxWaitMs?: number
  /** How long to retry while no leader responds. Defaults to the client's timeout. */
  readonly retryTimeoutMs?: number
  /** Fetch size per partition. A larger batch is still returned whole. Defaults to 1 MB. */
  readonly partitionBytes?: number
  /**
   * The limit on what one poll fetches from all brokers together, and on what `poll` returns after
   * decompression. Each may be exceeded by one batch per broker. Defaults to 32 MB.
   */
  readonly pollBytes?: number
  /**
   * Selects the connections for fetching, since a waiting fetch blocks the other requests on its
   * connection. Consumers of one client that poll concurrently need different lanes.
   */
  readonly lane?: string
  /** The consumer's rack. Leaders may redirect it to a replica in that rack (KIP-392). */
  readonly rack?: string
  /**
   * Called when records that were already consumed have been truncated from the log (KIP-320). The
   * leader's log diverges at `toOffset`, where consumption resumes.
   */
  readonly onTruncation?: (truncation: Truncation) => void
  /** Called when a position is out of range, as after retention, and moves to `startAt`. */
  readonly onReset?: (reset: Truncation) => void
  /** Called when a fetch has reported where a partition ends. */
  readonly onEndOffset?: (topic: string, partition: number, end: PartitionEnd) => void
  /** Called when a partition has failed for `retryTimeoutMs`, even if others can be read. */
  readonly onStalled?: (error: unknown) => void
  /** Called for each failure of a partition, before a permanent one rejects a poll. */
  readonly onFailure?: (topic: string, partition: number, error: unknown) => void
  /** Backpressure: a partition is not fetched while this returns true. Call `wake` afterwards. */
  readonly isFull?: (place: Pick<Position, 'topic' | 'partition' | 'name'>) => boolean
}

export interface PartitionEnd {
  /** The last stable offset under read_committed, and otherwise the high watermark. */
  readonly endOffset: number
  readonly highWatermark: number
  readonly logStartOffset: number
  /** The monotonic time at which the fetch was sent. */
  readonly sentMs: number
  /** The connection to the broker that has responded. */
  readonly connection: BrokerConnection
}

export interface Truncation {
  readonly topic: string
  readonly partition: number
  /** The position before the truncation was detected. */
  readonly fromOffset: number
  readonly toOffset: number
}

/** A position to commit: the next offset and the leader epoch of the last record read (or -1). */
export interface ReadPosition {
  readonly topic: string
  readonly partition: number
  readonly offset: number
  readonly epoch: number
  /** A string to commit with the offset. */
  readonly metadata?: string
}

/** `endOffset` is the partition's readable end offset as of the last fetch. */
export type ReadProgress = ReadPosition & { readonly endOffset: number }

type Session = FetchSession<Position>

/** A Fetch request to one node. */
interface Fetch {
  readonly nodeId: number
  readonly session: Session
  readonly positions: readonly Position[]
  readonly maxBytes: number
  readonly sentMs: number
  /** Set before the request is sent. */
  connection?: BrokerConnection
  outcome: { readonly response: FetchResult } | { readonly error: unknown } | undefined
}

/** A partition's leader, or -1 and the failure of its lookup. */
interface Leader {
  readonly leaderId: number
  readonly failure?: unknown
}

/** What one poll has found so far. */
interface Fetched<T> {
  readonly records: T[]
  /** The last temporary error. */
  failure: unknown
  isAnswered: boolean
  /** The partitions that have neither responded nor failed. */
  readonly unheard: Set<Position>
}

/**
 * Converts fetched batches into poll results. `end` is the position after the last batch that was
 * converted, if the poll became full before the end. Throws CorruptionError.
 */
type Read<T> = (
  batches: FetchedBatches,
  budget: Budget,
) => {
  readonly results: readonly T[]
  readonly end?: number
}

interface Taking<T> {
  readonly found: Fetched<T>
  readonly sentMs: number
  readonly connection: BrokerConnection
  readonly read: (batches: FetchedBatches) => ReturnType<Read<T>>
}

const POLL_BYTES = 32 * 1024 * 1024
const PARTITION_BYTES_MAX = 1024 * 1024
const PAUSE_MS = 100
const MAX_WAIT_MS = 500
/** The wait of a fetch that leaves out partitions of its node, which may need the next one soon. */
const SHORT_WAIT_MS = 25
/** How long a preferred read replica is used. Matches the metadata lifetime of other clients. */
const NEAR_MS = 300_000
/** Delay before asking other nodes whether an unresponsive leader is still the leader. */
const FIRST_CHECK_MS = 250
/** The last Fetch version that uses topic names rather than IDs. */
const BY_NAME = 12
const SESSIONS_SINCE = 7
/** From this Fetch version, the leader checks for diverging epochs itself. */
const EPOCHS_SINCE = 12
/** A broker has few session slots, so a fetch takes one only with this many idle partitions. */
const SESSION_IDLE_MIN = 16
const SWEEP_MS = 1000
/** The replica ID that identifies a consumer. */
const CONSUMER = -1

export class Fetcher {
  readonly #cluster: Cluster
  readonly #options: FetcherOptions
  /** By `topic/partition`. */
  #positions = new Map<string, Position>()
  /** The fetches whose responses no poll has taken yet, by node ID. */
  readonly #fetches = new Map<number, Fetch>()
  /** By node ID. */
  readonly #sessions = new Map<number, Session>()
  /** The assigned positions that are not parked. */
  #active = new Set<Position>()
  /** When the parked positions of each node are next checked against the metadata. */
  readonly #sweepAtMs = new Map<number, number>()
  /**
   * The number of the fetch since which a partition has had records but received none, by
   * `topic/partition`. A broker fills its response in request order, so these partitions go first.
   */
  readonly #starvedSince = new Map<string, number>()
  #fetchCount = 0
  /** A permanent error, which is thrown once the records that came with it have been returned. */
  #fatal: { readonly error: unknown } | undefined
  #isWoken = false
  /** Ends the wait of the poll in progress. */
  #onEvent: (() => void) | undefined

  constructor(cluster: Cluster, options: FetcherOptions) {
    this.#cluster = cluster
    this.#options = options
  }

  /**
   * Replaces the assignment. Partitions without an `offset` start at `startAt`. If all have one,
   * the change takes effect before this function returns, even during a poll.
   */
  async assign(
    partitions: readonly {
      topic: string
      partition: number
      offset?: number | undefined
      /** The leader epoch of the record before `offset`, or -1 if unknown. */
      epoch?: number | undefined
    }[],
  ): Promise<void> {
    const { startAt } = this.#options
    const offsets = partitions.every(({ offset }) => offset !== undefined)
      ? partitions.map(({ offset }) => offset!)
      : await Promise.all(
          partitions.map(({ topic, partition, offset }) => {
            return offset ?? this.offset(topic, partition, startAt)
          }),
        )
    const before = this.#positions
    this.#positions = new Map()
    partitions.forEach(({ topic, partition, offset: given, epoch: givenEpoch = -1 }, at) => {
      const name = `${topic}/${partition}`
      const [offset, epoch] = [offsets[at]!, given === undefined ? -1 : givenEpoch]
      const known = before.get(name)
      // A partition that stays where it is keeps its pending fetch.
      const isSame = known?.offset === offset && known.epochs.last === epoch
      this.#positions.set(name, isSame ? known : newPosition(topic, partition, offset, epoch))
    })
    const isActive = (one: Position) => this.#active.has(one) || before.get(one.name) !== one
    this.#active = new Set([...this.#positions.values()].filter(isActive))
    this.#sweepAtMs.clear()
    for (const name of this.#starvedSince.keys()) {
      if (!this.#positions.has(name)) this.#starvedSince.delete(name)
    }
    if (this.#onEvent !== undefined) this.wake()
  }

  /** Returns the next offsets to read, for committing. */
  positions(): readonly ReadProgress[] {
    return Array.from(this.#positions.values(), progressOf)
  }

  /** Like `positions`, but may omit those that the last poll has not moved. */
  activePositions(): readonly ReadProgress[] {
    return Array.from(this.#active, progressOf)
  }

  /**
   * Returns the monotonic time at which a partition's last records were requested, which can be
   * before the poll that returned them. Infinity if no fetch has succeeded.
   */
  fetchedMs(topic: string, partition: number): number {
    return this.#positions.get(`${topic}/${partition}`)?.fetchedMs ?? Number.POSITIVE_INFINITY
  }

  /** Names the partitions whose fetches have been failing since this monotonic time or longer. */
  failingSince(timeMs: number): string[] {
    return [...this.#positions.values()].flatMap(({ topic, partition, backoff }) =>
      backoff !== undefined && backoff.sinceMs <= timeMs ? `${topic}-${partition}` : [],
    )
  }

  /** Makes the poll in progress, or else the next one, return without waiting. */
  wake(): void {
    this.#isWoken = true
    this.#onEvent?.()
  }

  /**
   * Looks up the earliest or latest offset, or the offset for a timestamp (-1 if there is none).
   * Throws KafkaError or ClientError.
   */
  async offset(topic: string, partition: number, at: StartAt | number): Promise<number> {
    return (await this.offsets(topic, [partition], at))[0]!
  }

  /** Like `offset`, with one request for each leader. */
  offsets(topic: string, partitions: readonly number[], at: StartAt | number): Promise<number[]> {
    return persist(this.#cluster, this.#deadlineMs(), async () => {
      try {
        const leaders = await Promise.all(partitions.map((one) => this.#cluster.leader(topic, one)))
        const byLeader = Map.groupBy(partitions, (_, index) => leaders[index]!.leaderId)
        const asked = [...byLeader].map(([id, led]) => this.#askOffsets(id, topic, led, at))
        const found = new Map((await Promise.all(asked)).flat())
        return partitions.map((partition) => found.get(partition)!)
      } catch (error) {
        this.#cluster.suspect(topic)
        throw error
      }
    })
  }

  async #askOffsets(
    leaderId: number,
    topic: string,
    partitions: readonly number[],
    at: StartAt | number,
  ): Promise<[partition: number, offset: number][]> {
    const places = partitions.map((partition) => ({ topic, partition }))
    const connection = await this.#cluster.leaderNode(leaderId, places)
    const lookup = { topic, partitions, at, isReadCommitted: this.#isolationLevel === 1 }
    const { timeoutMs } = this.#cluster.options
    const asked = connection.request(listOffsets, listOffsetsBody(lookup), timeoutMs)
    const response = await this.#fromLeader(connection, asked, leaderId, places)
    return listedOffsets(lookup, response).map((found, index) => {
      if (typeof found === 'number') return [partitions[index]!, found]
      throw found
    })
  }

  /** Waits for a leader's response, giving up if leadership has moved. */
  #fromLeader<T>(
    connection: BrokerConnection,
    asked: Promise<T>,
    leaderId: number,
    places: readonly { readonly topic: string; readonly partition: number }[],
    waitMs = 0,
  ): Promise<T> {
    return this.#cluster.waitFor(connection, asked, {
      firstLookMs: waitMs + FIRST_CHECK_MS,
      looks: 1,
      isElsewhere: () => {
        const parked = [...(this.#sessions.get(leaderId)?.parked.values() ?? [])]
        const led = parked.filter(({ nearId }) => nearId !== leaderId)
        return this.#cluster.isLedElsewhere(leaderId, [...places, ...led])
      },
    })
  }

  #deadlineMs(): number {
    return this.#cluster.clock.monotonicMs() + this.#retryTimeoutMs
  }

  get #retryTimeoutMs(): number {
    return this.#options.retryTimeoutMs ?? this.#cluster.options.timeoutMs
  }

  get #isolationLevel(): number {
    return this.#options.isolation === 'committed' ? 1 : 0
  }

  /**
   * Returns the first records that arrive. Returns an empty list once every partition has responded
   * without any, which takes up to `maxWaitMs`. Waits while no leader is reachable. Throws
   * KafkaError or ClientError, in which case no position has passed a record.
   */
  poll(): Promise<ConsumedRecord[]> {
    return this.#poll(recordsWithin)
  }

  /** Like `poll`, but returns undecoded batches for use with `BatchReader`. */
  pollBatches(): Promise<FetchedBatches[]> {
    return this.#poll((batches) => ({ results: [verified(batches)] }))
  }

  async #poll<T>(read: Read<T>): Promise<T[]> {
    const { clock } = this.#cluster
    const deadlineMs = this.#deadlineMs()
    for (const position of this.#active) position.polledOffset = position.offset
    const unheard = new Set([...this.#active].filter((one) => !this.#isFull(one)))
    const found: Fetched<T> = { records: [], failure: undefined, isAnswered: false, unheard }
    const idleUntilMs = unheard.size === 0 ? clock.monotonicMs() + PAUSE_MS : Infinity
    for (;;) {
      for (const fetch of [...this.#fetches.values()]) {
        if (fetch.outcome !== undefined) await this.#receive(fetch, found, read)
      }
      // One leader's records are not lost because another leader has failed.
      if (found.records.length > 0) return found.records
      const fatal = this.#fatal
      this.#fatal = undefined
      if (fatal !== undefined) throw fatal.error
      const nowMs = clock.monotonicMs()
      if (this.#isWoken || nowMs >= idleUntilMs || (unheard.size === 0 && found.isAnswered)) break
      const isOver = this.#cluster.isClosed || nowMs >= deadlineMs || !this.#cluster.wasReached
      if (isOver && unheard.size === 0 && found.failure !== undefined) throw found.failure
      if (this.#cluster.isClosed && this.#fetches.size === 0) {
        throw found.failure ?? new ClientError('closed', 'the client is closed')
      }
      await this.#startFetches(found)
      const isDecided = this.#fatal !== undefined || (unheard.size === 0 && found.isAnswered)
      if (!isDecided) await this.#nextEvent(idleUntilMs)
    }
    this.#isWoken = false
    return []
  }

  /** Waits for a response, for the end of a backoff, for `wake`, or until `untilMs`. */
  async #nextEvent(untilMs: number): Promise<void> {
    if (this.#isWoken || this.#fetches.values().some(({ outcome }) => outcome)) return
    const { clock } = this.#cluster
    const nowMs = clock.monotonicMs()
    let dueMs = this.#fetches.size === 0 ? Math.min(untilMs, nowMs + PAUSE_MS) : untilMs
    for (const { backoff } of this.#active) {
      if (backoff !== undefined && backoff.untilMs > nowMs) dueMs = Math.min(dueMs, backoff.untilMs)
    }
    let timer: Timer | undefined
    await new Promise<void>((resolve) => {
      this.#onEvent = resolve
      if (dueMs < Infinity) timer = clock.after(Math.max(0, dueMs - nowMs), resolve)
    })
    timer?.cancel()
    this.#onEvent = undefined
  }

  /** Sends a fetch to each node that has none pending and has partitions to read. */
  async #startFetches(found: Fetched<unknown>): Promise<void> {
    const nowMs = this.#cluster.clock.monotonicMs()
    for (const [nodeId, session] of this.#sessions) {
      if (this.#fetches.has(nodeId)) continue
      if (session.isOpen && nowMs < (this.#sweepAtMs.get(nodeId) ?? 0)) continue
      this.#sweepAtMs.set(nodeId, nowMs + SWEEP_MS)
      this.#activate(session)
    }
    const due = this.#inFetchOrder().filter((position) => {
      if (position.isFetching) return false
      const isDue = !this.#isFull(position) && (position.backoff?.untilMs ?? 0) <= nowMs
      if (!isDue && (position.backoff === undefined || found.isAnswered)) {
        found.unheard.delete(position)
      }
      return isDue
    })
    const leaders = due.map((position) => this.#checkedLeaderOf(position))
    await Promise.all(
      [...leaders.keys()]
        .filter((at) => leaders[at] === undefined)
        .map(async (at) => {
          leaders[at] = await this.#leaderOf(due[at]!)
        }),
    )
    const byNode = new Map<number, Position[]>()
    due.forEach((position, at) => {
      const { leaderId, failure } = leaders[at]!
      const nodeId = this.#isNear(position) ? position.nearId : leaderId
      if (leaderId === -1) this.#onFailure(position, failure, found)
      else if (byNode.has(nodeId)) byNode.get(nodeId)!.push(position)
      else if (!this.#fetches.has(nodeId)) byNode.set(nodeId, [position])
    })
    const nodeCount = byNode.size + this.#fetches.size
    const maxBytes = Math.ceil((this.#options.pollBytes ?? POLL_BYTES) / nodeCount)
    const sentMs = this.#cluster.clock.monotonicMs()
    for (const [nodeId, positions] of byNode) {
      const session = this.#sessions.get(nodeId) ?? new FetchSession()
      this.#sessions.set(nodeId, session)
      const fetch: Fetch = { nodeId, session, positions, maxBytes, sentMs, outcome: undefined }
      this.#fetches.set(nodeId, fetch)
      for (const position of positions) position.isFetching = true
      const settle = (outcome: Fetch['outcome']) => {
        fetch.outcome = outcome
        this.#onEvent?.()
      }
      this.#ask(fetch).then(
        (response) => settle({ response }),
        (error: unknown) => settle({ error }),
      )
    }
    // Parked partitions are fetched only together with an active one.
    const stranded = [...this.#sessions].filter(
      ([id, { parked }]) => parked.size > 0 && !this.#fetches.has(id),
    )
    for (const [, session] of stranded) this.#activate(session)
    if (stranded.length > 0) await this.#startFetches(found)
  }

  #activate({ parked }: Session, positions: Iterable<Position> = parked.values()): void {
    for (const position of positions) {
      parked.delete(position.name)
      if (this.#isAssigned(position)) this.#active.add(position)
    }
  }

  /** Parks the idle positions but one, unless each partition's end offset must be reported. */
  #park({ parked, isOpen }: Session, positions: readonly Position[]): void {
    if (!isOpen || this.#options.onEndOffset !== undefined || FETCH_CHANNEL.hasSubscribers) return
    const idle = positions.filter((one) => isIdle(one) && one.offset === one.polledOffset)
    for (const one of idle.slice(1)) if (this.#active.delete(one)) parked.set(one.name, one)
  }

  #isFull(position: Position): boolean {
    return this.#options.isFull?.(position) ?? false
  }

  #isAssigned(position: Position): boolean {
    return this.#positions.get(position.name) === position
  }

  #onFailure(position: Position, error: unknown, found: Fetched<unknown>): void {
    found.unheard.delete(position)
    if (!this.#isAssigned(position)) return
    this.#options.onFailure?.(position.topic, position.partition, error)
    if (!isTransient(error)) {
      this.#fatal ??= { error }
      return
    }
    found.failure = error
    const nowMs = this.#cluster.clock.monotonicMs()
    const { failures = 0, sinceMs = nowMs } = position.backoff ?? {}
    position.backoff = { failures: failures + 1, sinceMs, untilMs: nowMs + delayMs(failures + 1) }
    if (nowMs - sinceMs >= this.#retryTimeoutMs) this.#options.onStalled?.(error)
  }

  /** Returns the positions, beginning with the partition that has been starved longest. */
  #inFetchOrder(): readonly Position[] {
    const now = ++this.#fetchCount
    const positions = [...this.#active]
    if (this.#starvedSince.size === 0) return positions
    const since = ({ name }: Position) => this.#starvedSince.get(name) ?? now
    return positions.sort((a, b) => since(a) - since(b))
  }

  /** Records whether a partition that was fetched at `fromOffset` has been left waiting. */
  #noteProgress({ name, offset, endOffset }: Position, fromOffset: number): void {
    const isStarved = offset === fromOffset && fromOffset < endOffset
    if (!isStarved) this.#starvedSince.delete(name)
    else if (!this.#starvedSince.has(name)) this.#starvedSince.set(name, this.#fetchCount)
  }

  #isNear({ nearId, nearUntilMs }: Position): boolean {
    return nearId !== -1 && this.#cluster.clock.monotonicMs() < nearUntilMs
  }

  /** Returns the cached leader, if the position has been validated against it. */
  #checkedLeaderOf({ topic, topicId, partition, checkedEpoch }: Position): Leader | undefined {
    const view = this.#cluster.current(topic)
    const leader = view?.id === topicId ? view.partitions[partition] : undefined
    return leader?.leaderEpoch === checkedEpoch && leader.leaderId >= 0 ? leader : undefined
  }

  /** Returns the leader after validating the position against it. */
  async #leaderOf(position: Position): Promise<Leader> {
    const { topic, partition } = position
    try {
      const { leaderId, leaderEpoch } = await this.#cluster.leader(topic, partition)
      this.#followTopic(position)
      if (position.epochs.last >= 0 && leaderEpoch > position.checkedEpoch) {
        await this.#compare(position, leaderId, leaderEpoch)
      }
      position.checkedEpoch = leaderEpoch
      return { leaderId }
    } catch (failure) {
      if (failure instanceof KafkaError) this.#cluster.suspect(topic)
      return { leaderId: -1, failure }
    }
  }

  /** Moves the position to the start if its topic has been recreated. */
  #followTopic(position: Position): void {
    const { topic, partition, topicId, offset: fromOffset } = position
    const id = this.#cluster.known(topic)?.id ?? ZERO_UUID
    if (id === ZERO_UUID) return
    position.topicId = id
    if (topicId === ZERO_UUID || topicId === id) return
    position.offset = 0
    position.epochs = new ReadEpochs(-1, 0)
    if (fromOffset > 0) this.#options.onTruncation?.({ topic, partition, fromOffset, toOffset: 0 })
  }

  /** Validates the position against a new leader with OffsetForLeaderEpoch. */
  async #compare(position: Position, leaderId: number, leaderEpoch: number): Promise<void> {
    const { topic, partition, epochs } = position
    const connection = await this.#cluster.leaderNode(leaderId, [position])
    if (!connection.knows(offsetForLeaderEpoch.key)) return
    const asked = connection.request(
      offsetForLeaderEpoch,
      {
        replicaId: CONSUMER,
        topics: [
          {
            topic,
            partitions: [{ partition, currentLeaderEpoch: leaderEpoch, leaderEpoch: epochs.last }],
          },
        ],
      },
      this.#cluster.options.timeoutMs,
    )
    const answer = await this.#fromLeader(connection, asked, leaderId, [position])
    const found = answer.topics[0]?.partitions[0]
    check(found?.errorCode ?? -1, `${topic}-${partition}`)
    const end = { epoch: found!.leaderEpoch, endOffset: found!.endOffset }
    // The epoch is older than any that the leader knows. The next fetch validates the offset.
    if (end.epoch === -1 || end.endOffset === -1) return
    if (this.#isAssigned(position) && epochs.hasParted(end, position.offset)) {
      this.#rewind(position, end)
    }
  }

  #rewind(position: Position, end: EpochEnd): void {
    const { topic, partition, offset } = position
    position.offset = position.epochs.rewind(end, offset)
    this.#options.onTruncation?.({
      topic,
      partition,
      fromOffset: offset,
      toOffset: position.offset,
    })
  }

  /** Takes the outcome of a fetch, and advances the positions that are still assigned. */
  async #receive<T>(fetch: Fetch, found: Fetched<T>, read: Read<T>): Promise<void> {
    const { nodeId, session, maxBytes, sentMs } = fetch
    const outcome = fetch.outcome!
    const named = 'response' in outcome ? session.parkedIn(outcome.response) : []
    this.#activate(session, named)
    const positions = [...fetch.positions, ...named]
    this.#fetches.delete(nodeId)
    const budget = { leftBytes: maxBytes }
    const connection = fetch.connection!
    const taking = {
      found,
      sentMs,
      connection,
      read: (batches: FetchedBatches) => read(batches, budget),
    }
    // Kafka enforces a quota with an empty response. The next fetch is delayed (KIP-219).
    const isThrottled =
      'response' in outcome &&
      outcome.response.throttleTimeMs > 0 &&
      outcome.response.responses.length === 0
    for (const position of positions) {
      const { topic, partition, offset } = position
      const result = session.take(position)
      position.isFetching = false
      if (isThrottled && this.#isAssigned(position)) continue
      found.unheard.delete(position)
      if (!this.#isAssigned(position)) continue
      try {
        if ('error' in outcome) throw outcome.error
        // The topic was recreated, and the response is for the old one.
        if (result === undefined) throw new KafkaError(UNKNOWN_TOPIC_ID, `${topic}-${partition}`)
        if (result.errorCode === OFFSET_OUT_OF_RANGE) await this.#onOutOfRange(position, found)
        else this.#take(position, result, outcome.response, taking)
        this.#noteProgress(position, offset)
      } catch (error) {
        position.nearId = -1
        this.#cluster.suspect(topic)
        this.#onFailure(position, error, found)
      }
    }
    if ('error' in outcome) this.#activate(session)
    else if (!isThrottled) this.#park(session, positions)
  }

  async #ask(pending: Fetch): Promise<FetchResult> {
    const { nodeId, session, positions, maxBytes } = pending
    const led = positions.filter(({ nearId }) => nearId !== nodeId)
    const connection = await this.#cluster.leaderNode(nodeId, led, this.#options.lane ?? 'fetch')
    pending.connection = connection
    const newest = connection.version(fetch as never)
    const hasIds = positions.every(({ topicId }) => topicId !== ZERO_UUID)
    const version = hasIds ? newest : Math.min(newest, BY_NAME)
    const request = session.request(
      positions.map((position) => this.#requestOf(position)),
      version >= SESSIONS_SINCE && this.#isWorthSession(pending),
    )
    if (request.sessionEpoch <= 0) this.#activate(session)
    const maxWaitMs = this.#maxWaitMs(nodeId)
    const asked = connection.request(
      fetch,
      {
        ...(version < 15 && { replicaId: CONSUMER }),
        maxWaitMs,
        minBytes: 1,
        maxBytes,
        isolationLevel: this.#isolationLevel,
        sessionId: request.sessionId,
        sessionEpoch: request.sessionEpoch,
        topics: byTopic(request.listed, version, (one) => ({
          partition: one.partition,
          currentLeaderEpoch: one.currentLeaderEpoch,
          fetchOffset: one.fetchOffset,
          ...(version >= EPOCHS_SINCE && { lastFetchedEpoch: one.lastFetchedEpoch }),
          logStartOffset: -1,
          partitionMaxBytes: this.#options.partitionBytes ?? PARTITION_BYTES_MAX,
        })),
        forgottenTopicsData: byTopic(request.forgotten, version, ({ partition }) => partition),
        rackId: this.#options.rack ?? '',
      },
      maxWaitMs + this.#cluster.options.timeoutMs,
      version,
    )
    const response = await this.#fromLeader(connection, asked, nodeId, led, maxWaitMs)
    session.onResponse(request, response)
    // The broker has evicted the session, or has restarted.
    if (response.errorCode !== 0 && request.sessionEpoch > 0) return this.#ask(pending)
    check(response.errorCode, 'fetch')
    return response
  }

  #maxWaitMs(nodeId: number): number {
    const { maxWaitMs = MAX_WAIT_MS } = this.#options
    for (const { topic, partition, isFetching } of this.#active) {
      if (isFetching) continue
      const { leaderId = -1 } = this.#cluster.known(topic)?.partitions[partition] ?? {}
      if (leaderId === nodeId) return Math.min(maxWaitMs, SHORT_WAIT_MS)
    }
    return maxWaitMs
  }

  /** Only a fetch without a session can put the starved partitions first. */
  #isWorthSession({ positions, session }: Fetch): boolean {
    if (this.#starvedSince.has(positions[0]!.name)) return false
    return session.parked.size + positions.filter(isIdle).length >= SESSION_IDLE_MIN
  }

  #requestOf({ name, topic, topicId, partition, offset, epochs }: Position): PartitionRequest {
    return {
      name,
      topic,
      topicId,
      partition,
      fetchOffset: offset,
      // Fences a former leader that does not know yet that it was replaced (KIP-320).
      currentLeaderEpoch: this.#cluster.known(topic)?.partitions[partition]?.leaderEpoch ?? -1,
      lastFetchedEpoch: epochs.last,
    }
  }

  async #onOutOfRange(position: Position, found: Fetched<unknown>): Promise<void> {
    const { topic, partition, nearId, offset: fromOffset } = position
    position.nearId = -1
    found.isAnswered = true
    if (nearId !== -1) return // the leader may have the offset even though this follower does not
    const toOffset = await this.offset(topic, partition, this.#options.startAt)
    if (!this.#isAssigned(position)) return
    position.offset = toOffset
    position.epochs = new ReadEpochs(-1, toOffset)
    this.#options.onReset?.({ topic, partition, fromOffset, toOffset })
  }

  #take<T>(
    position: Position,
    answer: PartitionResult,
    { nodeEndpoints }: FetchResult,
    { found, sentMs, connection, read }: Taking<T>,
  ): void {
    const { topic, partition } = position
    if (answer.errorCode !== 0) {
      position.nearId = -1
      this.#onFailure(position, new KafkaError(answer.errorCode, `${topic}-${partition}`), found)
      if (!this.#cluster.learnLeader(position, answer.currentLeader, nodeEndpoints)) {
        this.#cluster.suspect(topic)
      }
      return
    }
    found.isAnswered = true
    position.backoff = undefined
    const { divergingEpoch, preferredReadReplica, highWatermark, records: bytes } = answer
    const endOffset =
      this.#options.isolation === 'committed' ? answer.lastStableOffset : highWatermark
    position.endOffset = endOffset
    position.fetchedMs = sentMs
    const end = {
      endOffset,
      highWatermark,
      logStartOffset: answer.logStartOffset,
      sentMs,
      connection,
    }
    this.#options.onEndOffset?.(topic, partition, end)
    if (preferredReadReplica !== -1) {
      position.nearId = preferredReadReplica
      position.nearUntilMs = this.#cluster.clock.monotonicMs() + NEAR_MS
      return
    }
    if (divergingEpoch.endOffset >= 0) {
      this.#rewind(position, divergingEpoch)
      return
    }
    if (bytes !== null && bytes.length > 0) {
      for (const one of advancePast(position, bytes, answer, read)) found.records.push(one)
    }
    if (!FETCH_CHANNEL.hasSubscribers) return
    const { clientId } = this.#cluster.options
    const progress = { sizeBytes: bytes?.length ?? 0, offset: position.offset, endOffset }
    FETCH_CHANNEL.publish({ clientId, topic, partition, ...progress })
  }
}

function byTopic<T>(
  all: readonly PartitionRequest[],
  version: number,
  entryOf: (one: PartitionRequest) => T,
) {
  return [...Map.groupBy(all, ({ topic }) => topic)].map(([topic, row]) => ({
    ...(version > BY_NAME ? { topicId: row[0]!.topicId } : { topic }),
    partitions: row.map(entryOf),
  }))
}

function progressOf({ topic, partition, offset, endOffset, epochs }: Position): ReadProgress {
  return { topic, partition, offset, endOffset, epoch: epochs.last }
}
