/**
 * Adds jobs and schedules. A plain job is an ordinary record. Everything else is an operation of
 * QueueJobs, which the partition's leader decides.
 *
 * Invariants: operations take effect in the order of the calls, and so do jobs with the same key.
 * An ID may be in any partition, because it may have come with another key or partition count.
 */
import { UserError } from '../base/errors.ts'
import type { Random } from '../base/random.ts'
import type { Cluster } from '../client/cluster.ts'
import { ClientError, check, hasCode, KafkaError } from '../client/errors.ts'
import { partitionForKey } from '../client/partitioner.ts'
import type { Producer, ProducerRecord } from '../client/producer.ts'
import { isTransient, persist } from '../client/retry.ts'
import { queueJobs, sizeOf } from '../kafka/api/1000-queue-jobs.ts'
import {
  ADD,
  type CANCEL,
  FIND,
  FIND_SCHEDULE,
  type JobOperation,
  OPERATIONS_MAX,
  SCHEDULE,
  type UNSCHEDULE,
} from '../kafka/api/messages/1000-queue-jobs.ts'
import {
  INVALID_REQUEST,
  INVALID_TOPIC_EXCEPTION,
  POLICY_VIOLATION,
  UNKNOWN_TOPIC_OR_PARTITION,
  UNSUPPORTED_VERSION,
} from '../wire/errors.ts'
import { explained } from './error-messages.ts'
import type { AddedJob } from './job.ts'
import { DELIVERY_TIMEOUT_MS, jobProducer } from './job-producer.ts'
import type { Terms } from './options.ts'

interface Result {
  readonly partition: number
  readonly offset: number
  readonly existed: boolean
}

interface Call {
  readonly operation: JobOperation
  /** False if the ID is random, so that no partition can have it. */
  readonly mayExist: boolean
  readonly deadlineMs: number
  resolve(result: Result): void
  reject(error: unknown): void
}

const ROUND_BYTES = 1024 * 1024
/** Older metadata could lack a partition that has the ID. */
const METADATA_AGE_MS = 1000
const FIRST_CHECK_MS = 1000
const IMMEDIATE: Terms = { id: undefined, delayMs: 0, runAtMs: 0 }
const BLANK = {
  ...{ token: 0, delayMs: 0, runAtMs: 0, cron: '', timeZone: '', everyMs: 0 },
  ...{ key: null, value: null, headers: [] },
}
/** The broker's messages for these errors say what to do. */
const OF_USER = [INVALID_REQUEST, INVALID_TOPIC_EXCEPTION, POLICY_VIOLATION, UNSUPPORTED_VERSION]

export class Adder {
  readonly #cluster: Cluster
  readonly #topic: string
  readonly #random: Random
  readonly #createTopic: () => Promise<void>
  readonly #producer: Producer
  readonly #idPrefix: string
  #calls: Call[] = []
  #last: Promise<unknown> = Promise.resolve()
  #isRunning = false
  #pendingWithKeys = 0
  #serial = 0

  constructor(cluster: Cluster, topic: string, random: Random, createTopic: () => Promise<void>) {
    this.#cluster = cluster
    this.#topic = topic
    this.#random = random
    this.#createTopic = createTopic
    this.#producer = jobProducer(cluster, createTopic)
    this.#idPrefix = random.bytes(12).toString('base64url')
  }

  async add(record: ProducerRecord, terms: Terms | undefined): Promise<AddedJob> {
    const hasKey = record.key != null
    if (terms === undefined && !(hasKey && this.#pendingWithKeys > 0)) {
      return (await this.#producer.send(this.#topic, [record]))[0]!
    }
    const { id = `${this.#idPrefix}-${this.#serial++}`, delayMs, runAtMs } = terms ?? IMMEDIATE
    const fields = { ...contentsOf(record), delayMs, runAtMs, token: this.#random.uint32() | 0 }
    const isOrdered = hasKey && delayMs === 0
    this.#pendingWithKeys += Number(isOrdered)
    try {
      const called = this.#call({ ...BLANK, kind: ADD, id, ...fields }, terms?.id !== undefined)
      const { partition, offset, existed } = await called
      return { partition, offset, ...(terms && { id, isDuplicate: existed }) }
    } finally {
      this.#pendingWithKeys -= Number(isOrdered)
    }
  }

  async schedule(id: string, timing: Partial<JobOperation>, record: ProducerRecord): Promise<void> {
    await this.#call({ ...BLANK, kind: SCHEDULE, id, ...timing, ...contentsOf(record) }, true)
  }

  async remove(kind: typeof CANCEL | typeof UNSCHEDULE, id: string): Promise<boolean> {
    return (await this.#call({ ...BLANK, kind, id }, true)).existed
  }

  /** Resolves when all earlier calls have settled. */
  async flush(): Promise<void> {
    await Promise.allSettled([this.#producer.flush(), this.#last])
  }

  #call(operation: JobOperation, mayExist: boolean): Promise<Result> {
    const deadlineMs = this.#cluster.clock.monotonicMs() + DELIVERY_TIMEOUT_MS
    const result = new Promise<Result>((resolve, reject) => {
      this.#calls.push({ operation, mayExist, deadlineMs, resolve, reject })
    })
    this.#last = result
    if (!this.#isRunning) void this.#run()
    return result
  }

  async #run(): Promise<void> {
    this.#isRunning = true
    while (this.#calls.length > 0) {
      await new Promise<void>((resolve) => this.#cluster.clock.soon(resolve))
      const calls = this.#nextRound()
      const results = await this.#perform(calls).catch((error) => calls.map(() => error as Error))
      for (const [at, { resolve, reject }] of calls.entries()) {
        const result = results[at]!
        if (result instanceof Error) reject(this.#explained(result))
        else resolve(result)
      }
    }
    this.#isRunning = false
  }

  /** Takes the first calls that are of one kind. */
  #nextRound(): Call[] {
    const { kind } = this.#calls[0]!.operation
    let count = 0
    for (let bytes = 0; count < OPERATIONS_MAX && bytes < ROUND_BYTES; count++) {
      const operation = this.#calls[count]?.operation
      if (operation?.kind !== kind) break
      bytes += sizeOf(operation)
    }
    return this.#calls.splice(0, count)
  }

  /** Asks all partitions for each ID, and then sends its operations to the right one. */
  async #perform(calls: readonly Call[]): Promise<(Result | Error)[]> {
    const { deadlineMs, operation } = calls[0]!
    const { kind } = operation
    if (calls.some((one) => one.operation.key !== null)) await this.#producer.flush()
    const count = await this.#retried(deadlineMs, () => this.#partitionCount())
    const isRemoval = kind !== ADD && kind !== SCHEDULE
    const homes = new Map<string, number>()
    for (const {
      operation: { id, key },
    } of calls) {
      if (!homes.has(id)) homes.set(id, partitionForKey(key ?? Buffer.from(id), count))
    }
    const lookup = isRemoval ? kind : kind === ADD ? FIND : FIND_SCHEDULE
    const asked = await this.#sendAll(calls, count, ({ operation: { id }, mayExist }, partition) =>
      isRemoval || (mayExist && homes.get(id) !== partition)
        ? { ...BLANK, kind: lookup, id }
        : undefined,
    )
    if (isRemoval) return calls.map((call) => asked.get(call)!)
    const sent = await this.#sendAll(calls, count, (call, partition) => {
      const other = asked.get(call)
      if (other instanceof Error || (other?.existed && kind === ADD)) return undefined
      const home = other?.existed ? other.partition : homes.get(call.operation.id)
      return home === partition ? call.operation : undefined
    })
    return calls.map((call) => sent.get(call) ?? asked.get(call)!)
  }

  /** Returns each call's result: from a partition that had its ID, or else any error. */
  async #sendAll(
    calls: readonly Call[],
    partitionCount: number,
    operationFor: (call: Call, partition: number) => JobOperation | undefined,
  ): Promise<Map<Call, Result | Error>> {
    const results = new Map<Call, Result | Error>()
    const rank = (one: Result | Error | undefined) =>
      one instanceof Error ? 2 : one === undefined ? 0 : one.existed ? 3 : 1
    const sendTo = async (partition: number) => {
      const own = calls.map((call) => ({ call, operation: operationFor(call, partition) }))
      const sent = own.filter(({ operation }) => operation !== undefined)
      if (sent.length === 0) return
      const operations = sent.map(({ operation }) => operation!)
      const outcomes = await this.#retried(calls[0]!.deadlineMs, () =>
        this.#send(partition, operations),
      ).catch((error) => sent.map(() => error as Error))
      for (const [at, { call }] of sent.entries()) {
        if (rank(outcomes[at]) > rank(results.get(call))) results.set(call, outcomes[at]!)
      }
    }
    await Promise.all(Array.from({ length: partitionCount }, (_, partition) => sendTo(partition)))
    return results
  }

  async #partitionCount(): Promise<number> {
    const cluster = this.#cluster
    const known = cluster.known(this.#topic)
    const isFresh = known && cluster.clock.monotonicMs() - known.learnedMs < METADATA_AGE_MS
    return (isFresh ? known : await cluster.refresh(this.#topic)).partitions.length
  }

  async #send(partition: number, operations: JobOperation[]): Promise<(Result | Error)[]> {
    const cluster = this.#cluster
    const topic = this.#topic
    const places = [{ topic, partition }]
    const { leaderId } = await cluster.leader(topic, partition)
    const connection = await cluster.leaderNode(leaderId, places, 'jobs')
    const asked = connection.request(
      queueJobs,
      { topic, partition, operations },
      cluster.options.timeoutMs,
    )
    const isElsewhere = () => cluster.isLedElsewhere(leaderId, places)
    const watch = { firstLookMs: FIRST_CHECK_MS, looks: 1, isElsewhere }
    const { errorCode, errorMessage, results } = await cluster.waitFor(connection, asked, watch)
    const what = `${topic}-${partition}`
    check(errorCode, errorMessage ?? what)
    // The token of a job makes it safe to repeat those that succeeded.
    const errors = results.map((one) =>
      one.errorCode === 0 ? undefined : new KafkaError(one.errorCode, one.errorMessage ?? what),
    )
    if (operations[0]!.kind === ADD || errors.every(Boolean)) {
      for (const error of errors) if (isTransient(error)) throw error
    }
    return results.map(({ existed, offset }, at) => errors[at] ?? { partition, offset, existed })
  }

  async #retried<R>(deadlineMs: number, attempt: () => Promise<R>): Promise<R> {
    const run = () =>
      persist(this.#cluster, deadlineMs, attempt, () => this.#cluster.suspect(this.#topic))
    try {
      return await run()
    } catch (error) {
      if (!(hasCode(error, [UNKNOWN_TOPIC_OR_PARTITION]) && error.isFinal)) throw error
      await this.#createTopic()
      return run()
    }
  }

  #explained(cause: Error): unknown {
    if (cause instanceof ClientError && cause.code === 'unsupported') {
      const text = 'job IDs, delays and schedules need Odradek 0.2 or later on every broker'
      return new UserError(`${text} (${cause.message})`, 1, { cause })
    }
    if (!hasCode(cause, OF_USER)) return explained(cause, this.#cluster, this.#topic)
    return new UserError(`queue ${this.#topic}: ${cause.message}`, 1, { cause })
  }
}

function contentsOf({ key, value, headers = [] }: ProducerRecord) {
  const bufferOf = (bytes: Uint8Array | null | undefined) =>
    bytes == null ? null : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
  const named = headers.map((one) => ({ key: one.key, value: bufferOf(one.value)! }))
  return { key: bufferOf(key), value: bufferOf(value), headers: named }
}
