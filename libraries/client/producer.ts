/**
 * An idempotent producer with a record accumulator. Each partition has one batch in flight, which
 * preserves order, and the records of all calls that arrive meanwhile form the next batches. There
 * is no linger timer: an idle partition sends at the end of the event loop turn.
 *
 * Invariant: a call fails only for a reason that concerns its own records or its partition.
 */
import { inTime } from '../../base/clock.ts'
import { nextTurn } from '../../base/slices.ts'
import {
  MESSAGE_TOO_LARGE,
  RECORD_LIST_TOO_LARGE,
  UNKNOWN_TOPIC_ID,
  UNKNOWN_TOPIC_OR_PARTITION,
} from '../../base/wire/errors.ts'
import { BatchWriter, type BatchWriterOptions, type OutgoingBatch } from './batch-writer.ts'
import type { Cluster } from './cluster.ts'
import { ClientError, deliveryTimedOut, hasCode, KafkaError } from './errors.ts'
import { type Partitioner, partitionForKey } from './partitioner.ts'
import { type OutgoingRecord, type ProducerRecord, sizeOf } from './producer-record.ts'
import { isOfRecord, isTransient, persist } from './retry.ts'
import type { TopicView } from './topic-table.ts'

export { type OutgoingRecord, type ProducerRecord, sizeOf }

/** The options that can differ between topics. */
export interface TopicOptions {
  /** The limits of one batch. A larger record is sent alone. */
  readonly batch?: { readonly records: number; readonly sizeBytes: number }
  /** Creates the topic, in place of the broker, when it does not exist or has been deleted. */
  readonly createTopic?: (topic: string) => Promise<void>
  /** Holds records back until the topic with that ID is approved, as after it was recreated. */
  readonly approval?: TopicApproval | undefined
}

export interface TopicApproval {
  has(topicId: string): boolean
  /** A rejection fails the records that are waiting. */
  obtain(topicId: string, deadlineMs: number): Promise<void>
}

export interface ProducerOptions extends BatchWriterOptions, TopicOptions {
  readonly partitioner?: Partitioner
  /** How long a send may be retried or wait for a response, measured from the call. */
  readonly deliveryTimeoutMs?: number
  /** `ready` waits while this much is unacknowledged. */
  readonly bufferBytes?: number
  /** A call is rejected if it arrives while this much is unacknowledged. Default: no limit. */
  readonly bufferBytesMax?: number
  /** Whether a batch that begins with a record of a failed call is dropped, to leave no gap. */
  readonly stopsAtFailure?: boolean
  /** Where the round-robin starts, so that short-lived processes do not all use partition 0. */
  readonly firstTurn?: number
  /** Returns the error with which a call is rejected. Default: the cause. */
  readonly errorFor?: (cause: Error, topic: string, mayHaveBeenWritten: boolean) => unknown
}

export interface Delivered {
  readonly partition: number
  /** -1 if the broker did not report it. */
  readonly offset: number
}

/** One call of `send` or `write`, which settles when all its records have. */
interface Call {
  readonly serial: number
  readonly topic: string
  readonly records: readonly OutgoingRecord[]
  readonly partitioner: Partitioner
  readonly deadlineMs: number
  readonly sizeBytes: number
  /** The position of each record, or only the end offset of each partition. */
  readonly result: Delivered[] | Map<number, number>
  readonly resolve: (result: never) => void
  readonly reject: (error: unknown) => void
  unsettled: number
  /** The positions of the records that wait to be placed again, in a recreated topic. */
  displaced: number[] | undefined
  mayHaveBeenWritten: boolean
  error: Error | undefined
}

/** `calls` and `indexes` give each record's call, and its position in that call. */
interface Batch {
  readonly records: OutgoingRecord[]
  readonly calls: Call[]
  readonly indexes: number[]
  sizeBytes: number
}

interface TopicQueue {
  /** The calls that wait for metadata, or behind one that does. */
  readonly unplaced: Call[]
  /** The unsent batches of each partition that is being written. */
  readonly batches: Map<number, Batch[]>
  /** The topic ID for which all of `batches` were placed. */
  id: string | undefined
  /** Called when `batches` becomes empty. */
  onDrained: (() => void) | undefined
}

/** The size is half of the default `max.message.bytes`. */
const BATCH_LIMITS = { records: Number.POSITIVE_INFINITY, sizeBytes: 512 * 1024 }
/** Covers a record's framing in a batch, so that many tiny records fill one too. */
const RECORD_FRAME_BYTES = 12
/** Roughly what a buffered record occupies on the heap, apart from its contents. */
const RECORD_OBJECT_BYTES = 128
/** A larger buffer adds latency, and no throughput. */
export const BUFFER_BYTES = 32 * 1024 * 1024
/**
 * The partition count that places a record is at most twice this old. Nothing in a Produce response
 * reveals that partitions were added.
 */
const PLACEMENT_REFRESH_MS = 5000
/** A batch expires with its first call, so it takes no call that is much younger. */
const DEADLINE_SPREAD = 0.1
/** A delivery timeout that is meant to prevent retries still allows one attempt. */
const RESPONSE_MS_MIN = 1000
/** How often metadata is refreshed while records without a key avoid a partition. */
const LEADERLESS_REFRESH_MS = 1000

export class Producer {
  readonly deliveryTimeoutMs: number
  /** How long a send waits for brokers that do not respond. */
  readonly responseTimeoutMs: number
  readonly #cluster: Cluster
  readonly #options: ProducerOptions
  readonly #topicOptions = new Map<string, TopicOptions[]>()
  readonly #writer: BatchWriter
  readonly #topics = new Map<string, TopicQueue>()
  #bufferedBytes = 0
  #callCount = 0
  #pendingCount = 0
  /** Each flush waits for `left` more calls whose serial is at most its own. */
  readonly #flushes = new Set<{ readonly serial: number; left: number; resolve(): void }>()
  #onRoom: (() => void)[] = []
  #turn: number

  constructor(cluster: Cluster, options: ProducerOptions = {}) {
    this.#cluster = cluster
    this.#options = options
    this.deliveryTimeoutMs = options.deliveryTimeoutMs ?? 120_000
    this.responseTimeoutMs = Math.max(this.deliveryTimeoutMs, RESPONSE_MS_MIN)
    this.#turn = options.firstTurn ?? 0
    this.#writer = new BatchWriter(
      cluster,
      options,
      (topic) => this.#optionsOf(topic).createTopic !== undefined,
    )
  }

  /** Gives a topic options of its own. Returns a function that removes them. */
  configure(topic: string, options: TopicOptions): () => void {
    const own = this.#topicOptions.get(topic) ?? []
    this.#topicOptions.set(topic, [...own, options])
    return () => {
      const rest = this.#topicOptions.get(topic)?.filter((one) => one !== options) ?? []
      if (rest.length > 0) this.#topicOptions.set(topic, rest)
      else this.#topicOptions.delete(topic)
    }
  }

  #optionsOf(topic: string): TopicOptions {
    return this.#topicOptions.get(topic)?.[0] ?? this.#options
  }

  /**
   * Sends the records, preserving their order within each partition, also across calls. Throws
   * KafkaError or ClientError; records may have been written despite the error.
   */
  send(
    topic: string,
    records: readonly OutgoingRecord[],
    partitioner?: Partitioner,
  ): Promise<Delivered[]> {
    return this.#accept(topic, records, new Array<Delivered>(records.length), partitioner)
  }

  /** Like `send`, but returns only the offset after the last record of each partition. */
  write(topic: string, records: readonly OutgoingRecord[]): Promise<Map<number, number>> {
    return this.#accept(topic, records, new Map<number, number>())
  }

  /** Resolves when all earlier calls have settled. */
  flush(): Promise<void> {
    if (this.#pendingCount === 0) return Promise.resolve()
    return new Promise((resolve) => {
      this.#flushes.add({ serial: this.#callCount, left: this.#pendingCount, resolve })
    })
  }

  /** Resolves when the buffer is below its high-water mark. */
  ready(): Promise<void> {
    if (this.#hasRoom) return Promise.resolve()
    return new Promise((resolve) => this.#onRoom.push(resolve))
  }

  get #hasRoom(): boolean {
    return this.#bufferedBytes < (this.#options.bufferBytes ?? BUFFER_BYTES)
  }

  #accept<R extends Call['result']>(
    topic: string,
    records: readonly OutgoingRecord[],
    result: R,
    partitioner = this.#options.partitioner ?? partitionForKey,
  ): Promise<R> {
    if (records.length === 0) return Promise.resolve(result)
    return new Promise((resolve, reject) => {
      let sizeBytes = records.length * RECORD_OBJECT_BYTES
      for (const record of records) sizeBytes += sizeOf(record)
      const call: Call = {
        serial: ++this.#callCount,
        topic,
        records,
        partitioner,
        deadlineMs: this.#cluster.clock.monotonicMs() + this.deliveryTimeoutMs,
        sizeBytes,
        result,
        resolve,
        reject,
        unsettled: records.length,
        displaced: undefined,
        mayHaveBeenWritten: false,
        error: undefined,
      }
      const bufferedBytes = this.#bufferedBytes
      this.#bufferedBytes += sizeBytes
      this.#pendingCount++
      if (bufferedBytes < (this.#options.bufferBytesMax ?? Infinity)) this.#enqueue(call)
      else {
        const text = `sends with ${bufferedBytes} bytes are waiting for the brokers`
        const advice = 'await each send, or client.ready() before it'
        this.#failUnplaced(call, new ClientError('overloaded', `${text}; ${advice}`))
      }
    })
  }

  #enqueue(call: Call): void {
    let queue = this.#topics.get(call.topic)
    if (queue === undefined) {
      queue = { unplaced: [], batches: new Map(), id: undefined, onDrained: undefined }
      this.#topics.set(call.topic, queue)
    }
    // Stale leaders do no harm here, because they are looked up again when a batch is sent.
    const view = this.#cluster.known(call.topic)
    const ageMs = this.#cluster.clock.monotonicMs() - (view?.learnedMs ?? -Infinity)
    const isUsable =
      view !== undefined &&
      ageMs < 2 * PLACEMENT_REFRESH_MS &&
      !holdsOther(queue, view) &&
      this.#optionsOf(call.topic).approval?.has(view.id) !== false
    if (queue.unplaced.length === 0 && isUsable && missingPartition(call, view) === undefined) {
      // A failure here is reported by the lookup of a later call.
      if (ageMs > PLACEMENT_REFRESH_MS) this.#writer.refresh(call.topic).catch(() => {})
      this.#place(call, view, queue)
    } else this.#placeLater(call, queue)
  }

  #placeLater(call: Call, queue: TopicQueue): void {
    if (queue.unplaced.push(call) === 1) void this.#placeAfterLookup(call.topic, queue)
  }

  async #placeAfterLookup(topic: string, queue: TopicQueue): Promise<void> {
    while (queue.unplaced.length > 0) {
      const { deadlineMs } = queue.unplaced[0]!
      try {
        const view = await this.#lookUp(topic, deadlineMs)
        const { approval } = this.#optionsOf(topic)
        if (approval?.has(view.id) === false) await approval.obtain(view.id, deadlineMs)
        // The batches for a deleted topic of this name come back first, which keeps their order.
        if (holdsOther(queue, view)) {
          await new Promise<void>((resolve) => {
            queue.onDrained = resolve
          })
          continue
        }
        for (const call of queue.unplaced.splice(0).sort((a, b) => a.serial - b.serial)) {
          const missing = missingPartition(call, view)
          if (missing === undefined) this.#place(call, view, queue)
          else {
            const text = `partition ${topic}-${missing} does not exist`
            this.#failUnplaced(call, new KafkaError(UNKNOWN_TOPIC_OR_PARTITION, text, true))
          }
        }
      } catch (error) {
        const lastMs = this.#mayPass(error) ? this.#lastDeadlineMs(deadlineMs) : Infinity
        for (const call of queue.unplaced.splice(0)) {
          if (call.deadlineMs <= lastMs) this.#failUnplaced(call, error as Error)
          else queue.unplaced.push(call)
        }
      }
    }
  }

  #lookUp(topic: string, deadlineMs: number): Promise<TopicView> {
    const { clock } = this.#cluster
    let failure: unknown
    const onRetry = (error: unknown) => {
      failure = error
    }
    const view = this.#withTopic(topic, () => {
      return persist(this.#cluster, deadlineMs, () => this.#writer.refresh(topic), onRetry)
    })
    // The first contact has its own timeout, whose error says why it has failed.
    if (!this.#cluster.hasServed) return view
    const limitMs =
      deadlineMs - this.deliveryTimeoutMs + this.responseTimeoutMs - clock.monotonicMs()
    return inTime(clock, limitMs, view, () => failure ?? deliveryTimedOut())
  }

  /** Returns true if calls that still have time may succeed despite this error. */
  #mayPass(error: unknown): boolean {
    return isTransient(error) && !this.#cluster.isClosed && this.#cluster.wasReached
  }

  /** Returns the deadline of the last call that may expire together with one at `deadlineMs`. */
  #lastDeadlineMs(deadlineMs: number): number {
    return deadlineMs + this.deliveryTimeoutMs * DEADLINE_SPREAD
  }

  /** Runs `attempt`, and once more after creating the topic if that is missing. */
  async #withTopic<T>(topic: string, attempt: () => Promise<T>): Promise<T> {
    const { createTopic } = this.#optionsOf(topic)
    try {
      return await attempt()
    } catch (error) {
      const isMissing = hasCode(error, [UNKNOWN_TOPIC_OR_PARTITION]) && error.isFinal
      if (createTopic === undefined || !isMissing) throw error
      await createTopic(topic)
      return attempt()
    }
  }

  #place(call: Call, view: TopicView, queue: TopicQueue): void {
    const { records, partitioner, deadlineMs } = call
    const limits = this.#optionsOf(call.topic).batch ?? BATCH_LIMITS
    const displaced = call.displaced?.sort((a, b) => a - b)
    call.displaced = undefined
    queue.id = view.id
    for (let at = 0; at < (displaced ?? records).length; at++) {
      const index = displaced?.[at] ?? at
      const record = records[index]!
      const partition =
        record.partition ??
        (record.key == null ? undefined : partitioner(record.key, view.partitions.length)) ??
        this.#choose(view)
      let batches = queue.batches.get(partition)
      if (batches === undefined) {
        batches = []
        queue.batches.set(partition, batches)
        void this.#drain(call.topic, partition, queue)
      }
      const sizeBytes = sizeOf(record) + RECORD_FRAME_BYTES
      const last = batches[batches.length - 1]
      const fits =
        last !== undefined &&
        last.records.length < limits.records &&
        last.sizeBytes + sizeBytes <= limits.sizeBytes &&
        deadlineMs <= this.#lastDeadlineMs(last.calls[0]!.deadlineMs)
      if (fits) {
        last.records.push(record)
        last.calls.push(call)
        last.indexes.push(index)
        last.sizeBytes += sizeBytes
      } else batches.push({ records: [record], calls: [call], indexes: [index], sizeBytes })
    }
  }

  #choose({ name, partitions, learnedMs }: TopicView): number {
    const count = partitions.length
    // A record without a key can go anywhere, so skip partitions that have no leader.
    for (let tried = 1; tried < count; tried++) {
      const partition = this.#turn++ % count
      if (partitions[partition]!.leaderId >= 0) return partition
      const ageMs = this.#cluster.clock.monotonicMs() - learnedMs
      if (ageMs > LEADERLESS_REFRESH_MS) this.#cluster.suspect(name)
    }
    return this.#turn++ % count
  }

  async #drain(topic: string, partition: number, queue: TopicQueue): Promise<void> {
    const { clock } = this.#cluster
    const batches = queue.batches.get(partition)!
    let outage: Error | undefined
    for (;;) {
      // The callers that the last acknowledgement has woken get their records into this batch.
      await nextTurn(clock)
      const batch = batches.shift()
      if (batch === undefined) break
      // A batch that has only waited behind successful ones gets the whole timeout for a response.
      const limitMs =
        outage === undefined
          ? this.responseTimeoutMs
          : batch.calls[0]!.deadlineMs - clock.monotonicMs()
      const earlier = this.#options.stopsAtFailure ? batch.calls[0]!.error : undefined
      if (limitMs <= 0 || earlier !== undefined) this.#fail(batch, earlier ?? outage!, false)
      else {
        const error = await this.#deliver(topic, partition, batch, limitMs)
        outage = isTransient(error) ? error : undefined
      }
    }
    queue.batches.delete(partition)
    if (queue.batches.size > 0) return
    queue.onDrained?.()
    if (queue.unplaced.length === 0) this.#topics.delete(topic)
  }

  /** Settles the records of a batch, and returns the error if the last of them failed. */
  async #deliver(
    topic: string,
    partition: number,
    batch: Batch,
    limitMs: number,
  ): Promise<Error | undefined> {
    const { records, calls } = batch
    const { deadlineMs } = calls[0]!
    const queue = this.#topics.get(topic)!
    const outgoing: OutgoingBatch = {
      topic,
      topicId: queue.id!,
      partition,
      records,
      deadlineMs,
      limitMs,
      isInDoubt: false,
    }
    let baseOffset: number
    try {
      baseOffset = await this.#withTopic(topic, () => this.#writer.write(outgoing))
    } catch (error) {
      if (!outgoing.isInDoubt && hasCode(error, [UNKNOWN_TOPIC_ID]) && error.isFinal) {
        this.#displace(batch, queue)
        return undefined
      }
      const at = outgoing.isInDoubt ? 0 : splitPoint(batch, error)
      if (at === 0) {
        this.#fail(batch, error as Error, outgoing.isInDoubt)
        return error as Error
      }
      await this.#deliver(topic, partition, sliceOf(batch, 0, at), limitMs)
      return this.#deliver(topic, partition, sliceOf(batch, at, records.length), limitMs)
    }
    for (let at = 0; at < calls.length; at++) {
      const call = calls[at]!
      const { result } = call
      const offset = baseOffset === -1 ? -1 : baseOffset + at
      if (Array.isArray(result)) result[batch.indexes[at]!] = { partition, offset }
      else if (calls[at + 1] !== call) result.set(partition, offset === -1 ? -1 : offset + 1)
      call.mayHaveBeenWritten = true
      if (--call.unsettled === 0) this.#settle(call)
    }
    return undefined
  }

  #displace({ calls, indexes }: Batch, queue: TopicQueue): void {
    for (const [at, call] of calls.entries()) {
      if (call.displaced?.push(indexes[at]!) !== undefined) continue
      call.displaced = [indexes[at]!]
      this.#placeLater(call, queue)
    }
  }

  #fail({ calls }: Batch, error: Error, mayHaveBeenWritten: boolean): void {
    for (const call of calls) {
      call.error ??= error
      call.mayHaveBeenWritten ||= mayHaveBeenWritten
      if (--call.unsettled === 0) this.#settle(call)
    }
  }

  #failUnplaced(call: Call, error: Error): void {
    call.error ??= error
    call.unsettled -= (call.displaced ?? call.records).length
    call.displaced = undefined
    if (call.unsettled === 0) this.#settle(call)
  }

  #settle(call: Call): void {
    const { error, topic, mayHaveBeenWritten } = call
    if (error === undefined) call.resolve(call.result as never)
    else call.reject(this.#options.errorFor?.(error, topic, mayHaveBeenWritten) ?? error)
    this.#bufferedBytes -= call.sizeBytes
    if (this.#onRoom.length > 0 && this.#hasRoom)
      for (const resolve of this.#onRoom.splice(0)) resolve()
    this.#pendingCount--
    if (this.#flushes.size === 0) return
    for (const flush of this.#flushes) {
      if (call.serial > flush.serial || --flush.left > 0) continue
      this.#flushes.delete(flush)
      flush.resolve()
    }
  }
}

function holdsOther({ batches, id }: TopicQueue, view: TopicView): boolean {
  return batches.size > 0 && id !== view.id
}

function missingPartition({ records }: Call, { partitions }: TopicView): number | undefined {
  for (const { partition = 0 } of records) if (partition >= partitions.length) return partition
  return undefined
}

/** Returns where to split a rejected batch so that more of it can succeed, or 0 if nowhere. */
function splitPoint({ calls }: Batch, error: unknown): number {
  const middle = calls.length >> 1
  if (hasCode(error, [MESSAGE_TOO_LARGE, RECORD_LIST_TOO_LARGE])) return middle
  if (!isOfRecord(error) || calls[0] === calls.at(-1)) return 0
  return calls.indexOf(calls[middle]!) || calls.lastIndexOf(calls[0]!) + 1
}

function sliceOf({ records, calls, indexes }: Batch, start: number, end: number): Batch {
  return {
    records: records.slice(start, end),
    calls: calls.slice(start, end),
    indexes: indexes.slice(start, end),
    sizeBytes: 0,
  }
}
