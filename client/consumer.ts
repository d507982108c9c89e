/**
 * A consumer that reads assigned partitions in order, with one in-flight Fetch per leader, and
 * tracks its own positions. Partition assignment and offset commits are left to the caller or to
 * `GroupMember`.
 *
 * Leader changes and node failures only cause delays: a position advances only together with the
 * records that are returned.
 */
import { assert } from '../base/assert.ts'
import { fetch } from '../kafka/api/01-fetch.ts'
import { listOffsets } from '../kafka/api/02-list-offsets.ts'
import { offsetForLeaderEpoch } from '../kafka/api/23-offset-for-leader-epoch.ts'
import {
  baseOffsetAt,
  batchSizeAt,
  lastOffsetAt,
  leaderEpochAt,
  RECORDS_AT,
} from '../wire/batch/batch-layout.ts'
import { OFFSET_OUT_OF_RANGE } from '../wire/errors.ts'
import type { Infer } from '../wire/schema.ts'
import { ZERO_UUID } from '../wire/schema.ts'
import { type Cluster, check, KafkaError } from './cluster.ts'
import type { BrokerConnection } from './connection.ts'
import {
  type Budget,
  type ConsumedRecord,
  committedBatches,
  type FetchedBatches,
  recordsWithin,
  verified,
} from './fetched-batches.ts'
import { type EpochEnd, ReadEpochs } from './read-epochs.ts'
import { delayMs, isTransient, persist } from './retry.ts'

export type { ConsumedRecord } from './fetched-batches.ts'

export type StartAt = 'earliest' | 'latest'

export interface ConsumerOptions {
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
   * Selects a separate set of connections, because a waiting fetch blocks other requests on its
   * connection. Defaults to the client's shared connections.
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
  /** Called when a fetch has reported a partition's end offset and its high watermark. */
  readonly onEndOffset?: (topic: string, partition: number, end: number, high: number) => void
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

interface Position {
  readonly topic: string
  readonly partition: number
  offset: number
  endOffset: number
  epochs: ReadEpochs
  /** The leader epoch in which the position was last validated. */
  checkedEpoch: number
  /** The preferred read replica, or -1 to fetch from the leader. */
  nearId: number
  /** Monotonic time at which the consumer returns to the leader. */
  nearUntilMs: number
}

/** The result of fetching from one node. */
interface Fetched<T> {
  readonly records: T[]
  /** The last partition-level or top-level error. */
  failure: unknown
  isAnswered: boolean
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

type FetchResult = Infer<typeof fetch.response>
type PartitionResult = FetchResult['responses'][number]['partitions'][number]

const POLL_BYTES = 32 * 1024 * 1024
const PARTITION_BYTES_MAX = 1024 * 1024
const PAUSE_MS = 100
/** How long a preferred read replica is used. Matches the metadata lifetime of other clients. */
const NEAR_MS = 300_000
/** Delay before asking other nodes whether an unresponsive leader is still the leader. */
const FIRST_CHECK_MS = 250
/** The last Fetch version that uses topic names rather than IDs. */
const BY_NAME = 12
/** From this Fetch version, the leader checks for diverging epochs itself. */
const EPOCHS_SINCE = 12
/** The replica ID that identifies a consumer. */
const CONSUMER = -1

export class Consumer {
  readonly #cluster: Cluster
  readonly #options: ConsumerOptions
  #positions: Position[] = []
  /**
   * The number of the fetch since which a partition has had records but received none, by
   * `topic/partition`. A broker fills its response in request order, so these partitions go first.
   */
  readonly #starvedSince = new Map<string, number>()
  #fetchCount = 0

  constructor(cluster: Cluster, options: ConsumerOptions) {
    this.#cluster = cluster
    this.#options = options
  }

  /** Replaces the assignment. Partitions without an `offset` start at `startAt`. */
  async assign(
    partitions: readonly {
      topic: string
      partition: number
      offset?: number | undefined
      /** The leader epoch of the record before `offset`, or -1 if unknown. */
      epoch?: number | undefined
    }[],
  ): Promise<void> {
    this.#positions = await Promise.all(
      partitions.map(async ({ topic, partition, offset, epoch = -1 }) => {
        const at = offset ?? (await this.offset(topic, partition, this.#options.startAt))
        const epochs = new ReadEpochs(offset === undefined ? -1 : epoch, at)
        const near = { nearId: -1, nearUntilMs: 0 }
        return { topic, partition, offset: at, endOffset: 0, epochs, checkedEpoch: -1, ...near }
      }),
    )
    const assigned = new Set(this.#positions.map(nameOf))
    for (const name of this.#starvedSince.keys()) {
      if (!assigned.has(name)) this.#starvedSince.delete(name)
    }
  }

  /** Returns the next offsets to read, for committing. */
  positions(): readonly ReadProgress[] {
    return this.#positions.map(({ topic, partition, offset, endOffset, epochs }) => {
      return { topic, partition, offset, endOffset, epoch: epochs.last }
    })
  }

  /**
   * Looks up the earliest or latest offset, or the offset for a timestamp (-1 if there is none).
   * Throws KafkaError or ClientError.
   */
  offset(topic: string, partition: number, at: StartAt | number): Promise<number> {
    const timestamp = at === 'earliest' ? -2 : at === 'latest' ? -1 : at
    return persist(this.#cluster, this.#deadlineMs(), async () => {
      try {
        return await this.#askOffset(topic, partition, timestamp)
      } catch (error) {
        this.#cluster.suspect(topic)
        throw error
      }
    })
  }

  async #askOffset(topic: string, partition: number, timestamp: number): Promise<number> {
    const { leaderId } = await this.#cluster.leader(topic, partition)
    const connection = await this.#cluster.leaderNode(leaderId, [{ topic, partition }])
    const asked = connection.request(
      listOffsets,
      {
        replicaId: CONSUMER,
        isolationLevel: this.#isolationLevel,
        topics: [{ name: topic, partitions: [{ partitionIndex: partition, timestamp }] }],
      },
      this.#cluster.options.timeoutMs,
    )
    const answer = await this.#fromLeader(connection, asked, leaderId, [{ topic, partition }])
    const found = answer.topics[0]?.partitions[0]
    check(found?.errorCode ?? -1, `${topic}-${partition}`)
    return found!.offset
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
      isElsewhere: () => this.#cluster.isLedElsewhere(leaderId, places),
    })
  }

  #deadlineMs(): number {
    const { retryTimeoutMs = this.#cluster.options.timeoutMs } = this.#options
    return this.#cluster.clock.monotonicMs() + retryTimeoutMs
  }

  get #isolationLevel(): number {
    return this.#options.isolation === 'committed' ? 1 : 0
  }

  /**
   * Returns the available records. Returns an empty list after `maxWaitMs`, or immediately when
   * redirected to a preferred read replica. Waits while no leader is reachable. Throws KafkaError
   * or ClientError, in which case no position has advanced.
   */
  poll(): Promise<ConsumedRecord[]> {
    return this.#poll(recordsWithin)
  }

  /** Like `poll`, but returns undecoded batches for use with `BatchReader`. */
  pollBatches(): Promise<FetchedBatches[]> {
    return this.#poll((batches) => ({ results: [verified(batches)] }))
  }

  async #poll<T>(read: Read<T>): Promise<T[]> {
    if (this.#positions.length === 0) {
      await this.#cluster.pause(PAUSE_MS)
      return []
    }
    const deadlineMs = this.#deadlineMs()
    for (let failures = 1; ; failures++) {
      const found = await this.#fetchAll(read)
      const records = found.flatMap((one) => one.records)
      // Do not lose one leader's records because another leader failed.
      if (records.length > 0) return records
      const failed = found.filter(({ failure }) => failure !== undefined)
      const fatal = failed.find(({ failure }) => !isTransient(failure))
      if (fatal !== undefined) throw fatal.failure
      if (found.some(({ isAnswered }) => isAnswered)) return []
      const isOver = this.#cluster.isClosed || this.#cluster.clock.monotonicMs() >= deadlineMs
      if (isOver || !this.#cluster.wasReached) {
        // There may be neither records nor a failure if the topic was recreated and the response
        // was for the old one.
        if (failed.length === 0) return []
        throw failed[0]!.failure
      }
      await this.#cluster.pause(delayMs(failures))
    }
  }

  async #fetchAll<T>(read: Read<T>): Promise<Fetched<T>[]> {
    const byNode = new Map<number, Position[]>()
    const found: Fetched<T>[] = []
    const ordered = this.#inFetchOrder()
    const leaders = await Promise.all(ordered.map((position) => this.#leaderOf(position)))
    ordered.forEach((position, i) => {
      const { leaderId, failure } = leaders[i]!
      if (leaderId === -1) {
        found.push({ records: [], failure, isAnswered: false })
        return
      }
      const nodeId = this.#isNear(position) ? position.nearId : leaderId
      const row = byNode.get(nodeId)
      if (row === undefined) byNode.set(nodeId, [position])
      else row.push(position)
    })
    const maxBytes = Math.ceil((this.#options.pollBytes ?? POLL_BYTES) / byNode.size)
    const asked = [...byNode].map(([nodeId, positions]) => {
      return this.#fetch(nodeId, positions, maxBytes, read)
    })
    return [...found, ...(await Promise.all(asked))]
  }

  /** Returns the positions, beginning with the partition that has been starved longest. */
  #inFetchOrder(): readonly Position[] {
    const now = ++this.#fetchCount
    if (this.#starvedSince.size === 0) return this.#positions
    const since = (position: Position) => this.#starvedSince.get(nameOf(position)) ?? now
    return [...this.#positions].sort((a, b) => since(a) - since(b))
  }

  /** Records whether a partition that was fetched at `fromOffset` has been left waiting. */
  #noteProgress(position: Position, fromOffset: number): void {
    const isStarved = position.offset === fromOffset && fromOffset < position.endOffset
    if (!isStarved && this.#starvedSince.size === 0) return
    const name = nameOf(position)
    if (!isStarved) this.#starvedSince.delete(name)
    else if (!this.#starvedSince.has(name)) this.#starvedSince.set(name, this.#fetchCount)
  }

  #isNear({ nearId, nearUntilMs }: Position): boolean {
    return nearId !== -1 && this.#cluster.clock.monotonicMs() < nearUntilMs
  }

  /** Returns the leader after validating the position against it, or -1 and the failure. */
  async #leaderOf(position: Position): Promise<{ leaderId: number; failure?: unknown }> {
    const { topic, partition, epochs } = position
    try {
      const { leaderId, leaderEpoch } = await this.#cluster.leader(topic, partition)
      if (epochs.last >= 0 && leaderEpoch > position.checkedEpoch) {
        await this.#compare(position, leaderId, leaderEpoch)
      }
      position.checkedEpoch = leaderEpoch
      return { leaderId }
    } catch (failure) {
      if (failure instanceof KafkaError) this.#cluster.suspect(topic)
      return { leaderId: -1, failure }
    }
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
    if (epochs.hasParted(end, position.offset)) this.#rewind(position, end)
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

  async #fetch<T>(
    nodeId: number,
    positions: readonly Position[],
    maxBytes: number,
    read: Read<T>,
  ): Promise<Fetched<T>> {
    const found: Fetched<T> = { records: [], failure: undefined, isAnswered: false }
    try {
      const answer = await this.#ask(nodeId, positions, maxBytes)
      check(answer.errorCode, 'fetch')
      const budget = { leftBytes: maxBytes }
      const results = new Map<string, PartitionResult>()
      for (const { topic, topicId, partitions } of answer.responses) {
        for (const one of partitions) results.set(`${topic || topicId}/${one.partitionIndex}`, one)
      }
      for (const position of positions) {
        const { partition, offset } = position
        const result =
          results.get(`${this.#idOf(position)}/${partition}`) ?? results.get(nameOf(position))
        if (result === undefined) continue
        await this.#take(position, result, answer, {
          found,
          read: (batches) => read(batches, budget),
        })
        this.#noteProgress(position, offset)
      }
    } catch (error) {
      found.failure = error
      for (const position of positions) {
        position.nearId = -1
        this.#cluster.suspect(position.topic)
      }
    }
    return found
  }

  #idOf({ topic }: Position): string {
    return this.#cluster.known(topic)?.id ?? ZERO_UUID
  }

  async #ask(
    nodeId: number,
    positions: readonly Position[],
    maxBytes: number,
  ): Promise<FetchResult> {
    const led = positions.filter(({ nearId }) => nearId !== nodeId)
    const connection = await this.#cluster.leaderNode(nodeId, led, this.#options.lane)
    const newest = connection.version(fetch as never)
    const hasIds = positions.every((position) => this.#idOf(position) !== ZERO_UUID)
    const version = hasIds ? newest : Math.min(newest, BY_NAME)
    const maxWaitMs = this.#options.maxWaitMs ?? 500
    const asked = connection.request(
      fetch,
      {
        ...(version < 15 && { replicaId: CONSUMER }),
        maxWaitMs,
        minBytes: 1,
        maxBytes,
        isolationLevel: this.#isolationLevel,
        sessionId: 0,
        sessionEpoch: -1,
        topics: this.#topicsOf(positions, version),
        forgottenTopicsData: [],
        rackId: this.#options.rack ?? '',
      },
      maxWaitMs + this.#cluster.options.timeoutMs,
      version,
    )
    return this.#fromLeader(connection, asked, nodeId, led, maxWaitMs)
  }

  #topicsOf(positions: readonly Position[], version: number) {
    const isById = version > BY_NAME
    const topics = new Map<string, Position[]>()
    for (const position of positions) {
      const row = topics.get(position.topic)
      if (row === undefined) topics.set(position.topic, [position])
      else row.push(position)
    }
    return [...topics].map(([topic, row]) => ({
      ...(isById ? { topicId: this.#cluster.known(topic)!.id } : { topic }),
      partitions: row.map(({ partition, offset, epochs }) => ({
        partition,
        // Fences a former leader that does not know yet that it was replaced (KIP-320).
        currentLeaderEpoch: this.#cluster.known(topic)?.partitions[partition]?.leaderEpoch ?? -1,
        fetchOffset: offset,
        ...(version >= EPOCHS_SINCE && { lastFetchedEpoch: epochs.last }),
        logStartOffset: -1,
        partitionMaxBytes: this.#options.partitionBytes ?? PARTITION_BYTES_MAX,
      })),
    }))
  }

  async #take<T>(
    position: Position,
    answer: PartitionResult,
    { nodeEndpoints }: FetchResult,
    { found, read }: { found: Fetched<T>; read: (batches: FetchedBatches) => ReturnType<Read<T>> },
  ): Promise<void> {
    const { topic, partition } = position
    const wasNear = position.nearId !== -1
    if (answer.errorCode !== 0) position.nearId = -1
    if (answer.errorCode === OFFSET_OUT_OF_RANGE) {
      found.isAnswered = true
      if (wasNear) return // the leader may have the offset even though this follower does not
      const fromOffset = position.offset
      position.offset = await this.offset(topic, partition, this.#options.startAt)
      this.#options.onReset?.({ topic, partition, fromOffset, toOffset: position.offset })
      position.epochs = new ReadEpochs(-1, position.offset)
      return
    }
    if (answer.errorCode !== 0) {
      found.failure = new KafkaError(answer.errorCode, `${topic}-${partition}`)
      if (!this.#cluster.learnLeader(position, answer.currentLeader, nodeEndpoints)) {
        this.#cluster.suspect(topic)
      }
      return
    }
    found.isAnswered = true
    const { divergingEpoch, preferredReadReplica, records: bytes } = answer
    position.endOffset =
      this.#options.isolation === 'committed' ? answer.lastStableOffset : answer.highWatermark
    this.#options.onEndOffset?.(topic, partition, position.endOffset, answer.highWatermark)
    if (preferredReadReplica !== -1) {
      position.nearId = preferredReadReplica
      position.nearUntilMs = this.#cluster.clock.monotonicMs() + NEAR_MS
      return
    }
    if (divergingEpoch.endOffset >= 0) {
      this.#rewind(position, divergingEpoch)
      return
    }
    if (bytes === null || bytes.length === 0) return
    const whole = { topic, partition, source: bytes, start: 0, end: bytes.length }
    const batches = { ...whole, fromOffset: position.offset }
    let takenBytes = bytes.length
    for (const part of committedBatches(batches, answer.abortedTransactions ?? [])) {
      const { results, end } = read(part)
      for (const one of results) found.records.push(one)
      if (end === undefined) continue
      takenBytes = end
      break
    }
    const next = advance(position.epochs, bytes.subarray(0, takenBytes))
    // The broker may cut off a partition's first batch when the response is full.
    if (next === undefined) return
    assert(next >= position.offset, 'a fetch moves forward')
    position.offset = next
  }
}

function nameOf({ topic, partition }: Position): string {
  return `${topic}/${partition}`
}

/**
 * Records the leader epochs of the complete batches. Returns the offset after the last batch, even
 * if compaction has left that batch empty, or undefined if no batch is complete.
 */
function advance(epochs: ReadEpochs, bytes: Buffer): number | undefined {
  let next: number | undefined
  for (let at = 0; at + RECORDS_AT <= bytes.length; ) {
    const sizeBytes = batchSizeAt(bytes, at)
    if (at + sizeBytes > bytes.length) break
    epochs.onRead(leaderEpochAt(bytes, at), baseOffsetAt(bytes, at))
    next = lastOffsetAt(bytes, at) + 1
    at += sizeBytes
  }
  return next
}
