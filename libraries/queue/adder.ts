/**
 * Adds jobs and schedules. A plain job is an ordinary record. Everything else is an operation of
 * QueueJobs, which the partition's leader decides.
 *
 * Invariants: operations take effect in the order of the calls, and so do jobs with the same key.
 */

import { inTime } from '../../base/clock.ts'
import { UserError, type UserErrorCode } from '../../base/errors.ts'
import type { Random } from '../../base/random.ts'
import { nextTurn } from '../../base/slices.ts'
import {
  CLUSTER_AUTHORIZATION_FAILED,
  INVALID_REQUEST,
  INVALID_TOPIC_EXCEPTION,
  POLICY_VIOLATION,
  UNKNOWN_TOPIC_OR_PARTITION,
  UNSUPPORTED_VERSION,
} from '../../base/wire/errors.ts'
import {
  ADD,
  DECLARE,
  ID_HEADER,
  type JobOperation,
  KEEP_HEADER,
  SCHEDULE,
  UNSCHEDULE,
} from '../../base/wire/messages/1000-queue-jobs.ts'
import { type Cancelled, cancelJobs, cancellationOf } from '../client/admin/job-cancellation.ts'
import {
  BLANK,
  contentsOf,
  type JobCall,
  type JobOutcome,
  outcomesOf,
  performJobs,
  roundSize,
} from '../client/admin/job-operations.ts'
import { type AdminRequests, remoteRequests } from '../client/admin/requests.ts'
import type { Cluster } from '../client/cluster.ts'
import { ClientError, contextOf, deliveryTimedOut, hasCode } from '../client/errors.ts'
import type { ProducerRecord, TopicApproval } from '../client/producer.ts'
import { persist } from '../client/retry.ts'
import { Declaration } from './declaration.ts'
import { explained } from './error-messages.ts'
import type { AddedJob, Cancellation } from './job.ts'
import { type Connection, JobProducer } from './job-producer.ts'
import { askLeader, type JobsRequest } from './leader-requests.ts'
import type { Terms } from './options.ts'

interface Call extends JobCall {
  readonly deadlineMs: number
  resolve(result: JobOutcome): void
  reject(error: unknown): void
}

/** The calls that are sent together. */
interface Round {
  readonly deadlineMs: number
  /** The error that caused the last retry. */
  failure?: unknown
  /** Set when the calls have been rejected. They must not be sent after later ones. */
  isExpired?: boolean
}

/** Older metadata could lack a partition that has the ID. */
const METADATA_AGE_MS = 1000
const IMMEDIATE: Terms = { id: undefined, delayMs: 0, runAtMs: 0 }
/** Clients that contend for an ID wait up to this long, so that one of them gets it. */
const CONTENTION_MS = 50
/** The broker's messages for these errors say what to do. */
const OF_USER = new Map<number, UserErrorCode>([
  [CLUSTER_AUTHORIZATION_FAILED, 'unauthorized'],
  [INVALID_REQUEST, 'invalid'],
  [INVALID_TOPIC_EXCEPTION, 'conflict'],
  [POLICY_VIOLATION, 'conflict'],
  [UNSUPPORTED_VERSION, 'unsupported'],
])

export class Adder {
  readonly #cluster: Cluster
  readonly #topic: string
  readonly #random: Random
  readonly #createTopic: () => Promise<void>
  readonly #producer: JobProducer
  readonly #declaration: Declaration
  readonly #idPrefix: string
  /** The ID of the topic that was last declared. A recreated topic may not be a queue. */
  #declaredId: string | undefined
  #calls: Call[] = []
  #last: Promise<unknown> = Promise.resolve()
  #isRunning = false
  #pendingWithKeys = 0
  #serial = 0
  #progressAtMs = Number.NEGATIVE_INFINITY

  constructor(
    connection: Connection,
    topic: string,
    random: Random,
    createTopic: () => Promise<void>,
  ) {
    this.#cluster = connection.cluster
    this.#topic = topic
    this.#random = random
    this.#createTopic = createTopic
    const approval: TopicApproval = {
      has: (topicId) => (this.#declaredId ?? topicId) === topicId,
      obtain: async (topicId, untilMs) => {
        await this.#declare(untilMs)
        this.#declaredId = topicId
      },
    }
    this.#producer = new JobProducer(connection, topic, { createTopic, approval })
    const { clock } = this.#cluster
    this.#declaration = new Declaration({ clock, declare: (untilMs) => this.#declare(untilMs) })
    this.#idPrefix = random.bytes(12).toString('base64url')
  }

  add(record: ProducerRecord, terms: Terms | undefined): Promise<AddedJob> {
    const deadlineMs = this.#deadlineMs
    return this.#declaration.require(deadlineMs, (hasWaited) => {
      if (terms !== undefined || (record.key != null && this.#pendingWithKeys > 0)) {
        return this.#addIndexed(record, terms, deadlineMs)
      }
      // The producer's own timeout does not include the wait.
      const send = () => this.#producer.send(record)
      return hasWaited ? this.#until(deadlineMs, send) : send()
    })
  }

  async #addIndexed(record: ProducerRecord, terms: Terms | undefined, deadlineMs: number) {
    const { id = this.#newId(record), delayMs, runAtMs } = terms ?? IMMEDIATE
    const fields = { ...contentsOf(record), delayMs, runAtMs, token: this.#random.uint32() | 0 }
    const isOrdered = record.key != null && delayMs === 0
    this.#pendingWithKeys += Number(isOrdered)
    try {
      const operation = { ...BLANK, kind: ADD, id, ...fields }
      const called = this.#call(operation, terms?.id !== undefined, deadlineMs)
      const { partition, offset, existed } = await called
      return { partition, offset, ...(terms && { id, isDuplicate: existed }) }
    } finally {
      this.#pendingWithKeys -= Number(isOrdered)
    }
  }

  /** A service may give the ID of an outcome to its users, who must not guess those of others. */
  #newId({ headers = [] }: ProducerRecord): string {
    if (!headers.some(({ key }) => key === KEEP_HEADER))
      return `${this.#idPrefix}-${this.#serial++}`
    return this.#random.bytes(16).toString('hex')
  }

  async schedule(
    id: string,
    timing: Partial<JobOperation>,
    record: ProducerRecord,
    jobId?: string,
  ): Promise<void> {
    const { key, value, headers } = contentsOf(record)
    const named = jobId === undefined ? [] : [{ key: ID_HEADER, value: Buffer.from(jobId) }]
    const contents = { key, value, headers: [...headers, ...named] }
    // The token lets only one client at a time claim the name, and so move the schedule.
    const token = this.#random.uint32() | 0
    const operation = { ...BLANK, kind: SCHEDULE, id, token, ...timing, ...contents }
    const deadlineMs = this.#deadlineMs
    await this.#declaration.require(deadlineMs, () => this.#call(operation, true, deadlineMs))
  }

  async unschedule(name: string): Promise<boolean> {
    return (await this.#remove({ ...BLANK, kind: UNSCHEDULE, id: name })).existed
  }

  async cancel(id: string): Promise<Cancellation> {
    const { existed, aborted } = await this.#remove(cancellationOf(id, this.#random))
    return existed && (aborted ? 'aborted' : 'removed')
  }

  #remove(operation: JobOperation): Promise<JobOutcome> {
    const deadlineMs = this.#deadlineMs
    return this.#declaration.follow(() => this.#call(operation, true, deadlineMs))
  }

  /** A leader may have to read a long backlog, which must not hold up the jobs of other keys. */
  async cancelKey(key: string): Promise<Cancelled> {
    const cluster = this.#cluster
    const round: Round = { deadlineMs: this.#deadlineMs }
    const send = ({ body }: { body: JobsRequest }) => askLeader(cluster, body, 'cancel', () => body)
    const requests: AdminRequests = {
      ...remoteRequests(cluster),
      send: send as AdminRequests['send'],
      retried: (attempt) => this.#retried(round, attempt),
    }
    await this.flush()
    return cancelJobs(requests, this.#topic, { key }, { random: this.#random }).catch((error) => {
      throw this.#explained(error)
    })
  }

  /** Resolves when all earlier calls have settled. */
  async flush(): Promise<void> {
    await this.#declaration.follow(() => Promise.allSettled([this.#producer.flush(), this.#last]))
  }

  async close(): Promise<void> {
    await this.flush()
    this.#producer.close()
  }

  /** How long a call is retried during an outage. */
  get timeoutMs(): number {
    return this.#producer.deliveryTimeoutMs
  }

  /** The deadline of a call that is made now. */
  get #deadlineMs(): number {
    return this.#cluster.clock.monotonicMs() + this.#producer.deliveryTimeoutMs
  }

  #call(operation: JobOperation, mayExist: boolean, deadlineMs: number): Promise<JobOutcome> {
    const result = new Promise<JobOutcome>((resolve, reject) => {
      this.#calls.push({ operation, mayExist, deadlineMs, resolve, reject })
    })
    this.#last = result
    if (!this.#isRunning) void this.#run()
    return result
  }

  async #run(): Promise<void> {
    this.#isRunning = true
    while (this.#calls.length > 0) {
      await nextTurn(this.#cluster.clock)
      const calls = this.#calls.splice(0, roundSize(this.#calls))
      const results = await this.#perform(calls).catch((error) => calls.map(() => error as Error))
      if (results.some((result) => !(result instanceof Error))) {
        this.#progressAtMs = this.#cluster.clock.monotonicMs()
      }
      for (const [at, { resolve, reject }] of calls.entries()) {
        const result = results[at]!
        if (result instanceof Error) reject(this.#explained(result))
        else resolve(result)
      }
    }
    this.#isRunning = false
  }

  #perform(calls: readonly Call[]): Promise<(JobOutcome | Error)[]> {
    // The time that a call has waited behind successful ones does not shorten its retries.
    const deadlineMs = Math.max(
      calls[0]!.deadlineMs,
      this.#progressAtMs + this.#producer.deliveryTimeoutMs,
    )
    return this.#until(deadlineMs, (round) => this.#attempt(calls, round))
  }

  #until<R>(deadlineMs: number, attempt: (round: Round) => Promise<R>): Promise<R> {
    const { clock } = this.#cluster
    const round: Round = { deadlineMs, failure: undefined, isExpired: false }
    const { deliveryTimeoutMs, responseTimeoutMs } = this.#producer
    const limitMs = deadlineMs - deliveryTimeoutMs + responseTimeoutMs - clock.monotonicMs()
    return inTime(clock, limitMs, attempt(round), () => {
      round.isExpired = true
      return round.failure ?? deliveryTimedOut()
    })
  }

  async #attempt(calls: readonly Call[], round: Round): Promise<(JobOutcome | Error)[]> {
    if (calls.some((one) => one.operation.key !== null)) await this.#producer.flush()
    const send = (partition: number, operations: JobOperation[]) =>
      this.#retried(round, () => this.#send(partition, operations, round))
    let attempts = 0
    return this.#retried(round, async () => {
      if (attempts++ > 0) await this.#cluster.pause(this.#random.below(CONTENTION_MS))
      return performJobs({ count: await this.#partitionCount(), send }, calls)
    })
  }

  /** Rejects unless the broker keeps unfinished jobs, or is Apache Kafka, which cannot. */
  async #declare(deadlineMs: number): Promise<void> {
    const operations = [{ ...BLANK, kind: DECLARE, id: '' }]
    let attempts = 0
    // Any leader can respond, so one partition that is offline does not stop the others.
    let topicId: string | undefined
    const send = async (round: Round) => {
      const count = await this.#partitionCount()
      topicId = this.#cluster.known(this.#topic)?.id
      return this.#send(attempts++ % count, operations, round)
    }
    try {
      await this.#until(deadlineMs, (round) => this.#retried(round, () => send(round)))
    } catch (error) {
      const isKafka = error instanceof ClientError && error.code === 'unsupported'
      if (!isKafka) throw this.#explained(error as Error)
    }
    this.#declaredId = topicId ?? this.#declaredId
  }

  async #partitionCount(): Promise<number> {
    const cluster = this.#cluster
    const known = cluster.known(this.#topic)
    const isFresh = known && cluster.clock.monotonicMs() - known.learnedMs < METADATA_AGE_MS
    return (isFresh ? known : await cluster.refresh(this.#topic)).partitions.length
  }

  async #send(
    partition: number,
    operations: JobOperation[],
    round: Round,
  ): Promise<(JobOutcome | Error)[]> {
    const place = { topic: this.#topic, partition }
    const response = await askLeader(this.#cluster, place, 'jobs', () => {
      if (round.isExpired) throw deliveryTimedOut()
      return { operations }
    })
    return outcomesOf(place, operations, response)
  }

  async #retried<R>(round: Round, attempt: () => Promise<R>): Promise<R> {
    const run = () =>
      persist(this.#cluster, round.deadlineMs, attempt, (error) => {
        round.failure = error
        this.#cluster.suspect(this.#topic)
      })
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
      const text = 'job IDs, delays, schedules and cancellations need an Odradek cluster'
      return new UserError(`${text} (${cause.message})`, 1, { code: 'unsupported', cause })
    }
    if (!hasCode(cause, [...OF_USER.keys()])) return explained(cause, this.#cluster, this.#topic)
    const code = OF_USER.get(cause.code)!
    return new UserError(`queue ${this.#topic}: ${contextOf(cause)}`, 1, { code, cause })
  }
}
