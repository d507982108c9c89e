/**
 * Runs a handler for each job that a share consumer acquires, and acknowledges the result.
 *
 * Invariants: at most `concurrency` handlers run, including those whose locks have been lost and
 * those that have timed out. A job on a spare delivery runs alone until its result is confirmed, so
 * that the broker can blame a crash on it. An outcome is replicated before its job is acknowledged.
 */

import type { Timer } from '../../base/clock.ts'
import type { Random } from '../../base/random.ts'
import { RepeatedLine } from '../../base/repeated-line.ts'
import { Slices } from '../../base/slices.ts'
import {
  MESSAGE_TOO_LARGE,
  UNKNOWN_TOPIC_ID,
  UNKNOWN_TOPIC_OR_PARTITION,
} from '../../base/wire/errors.ts'
import {
  COMPLETED,
  FAILED,
  ID_HEADER,
  ID_LENGTH_MAX,
  keepMsOf,
} from '../../base/wire/messages/1000-queue-jobs.ts'
import { handling } from '../client/consume/handled-value.ts'
import { hasCode, ProcessingError } from '../client/errors.ts'
import type { KeepAlive } from '../client/keep-alive/keep-alive.ts'
import type { Log } from '../client/observe/log.ts'
import { observed } from '../client/observe/observed.ts'
import type { Tracer } from '../client/observe/tracing.ts'
import { INT_MAX } from '../client/options/values.ts'
import { ShareConsumer } from '../client/share/consumer.ts'
import type { Delivery, Lock, Outcome, Release } from '../client/share/locks.ts'
import { type Codec, isPlainJson, NotReadyError, whenReady } from '../client/topics/codec.ts'
import { inheritDigits } from '../client/topics/decimals.ts'
import { Context, decodeJob, headerOf, TIMEOUT_HEADER } from './context.ts'
import { CrashGuard } from './crash-guard.ts'
import { DeadLetterWriter, MESSAGE_LENGTH_MAX } from './dead-letter-writer.ts'
import { explained, messageOf } from './error-messages.ts'
import { Reject, RetryAfter } from './job.ts'
import type { Connection } from './job-producer.ts'
import { CONTENTS_BYTES_MAX } from './leader-requests.ts'
import type { Plan } from './options.ts'
import { OutcomeReporter, type Reported } from './outcome-reporter.ts'
import type { BrokerSupport } from './setup.ts'

export interface WorkerDeps<T> extends Connection {
  readonly random: Random
  readonly log: Log
  readonly tracer?: Tracer | undefined
  readonly codec: Codec<T>
  /** Without it, an outcome has no result. */
  readonly resultCodec?: Codec<unknown> | undefined
  readonly keeper?: KeepAlive | undefined
}

/** The end of an attempt. `outcome` is undefined if there is nothing to acknowledge now. */
type Result<T> =
  | { readonly isCompleted: true; readonly outcome: 'accept'; readonly job: T }
  | {
      readonly isCompleted: false
      readonly outcome: Outcome | undefined
      readonly release?: Release
    }

/** Failures are logged only once they have lasted this long, which a failover does not. */
const QUIET_MS = 3000
/** Failures that are further apart belong to different outages. */
const OUTAGE_GAP_MS = 20_000
/** How long `close` waits for the last acknowledgements, and again for `onCompleted`. */
const SETTLE_MS = 5000
/** After starting jobs for this long, the worker lets the event loop turn, which renews locks. */
const SLICE_MS = 50
/** A handler that runs for this long after its timeout is reported. */
const OVERDUE_MS = 1000
/** Gives a job back without using its attempt. */
const UNSTARTED: Release = { delayMs: 0, isPostponed: true }
const GIVEN_BACK = { isCompleted: false, outcome: 'release', release: UNSTARTED } as const
const UNSETTLED = { isCompleted: false, outcome: undefined } as const
/** JSON has no `undefined`, and a null result means that the worker has no codec. */
const NOTHING = new Uint8Array()

export class QueueWorker<T> {
  /** Resolves when the worker is closed, and rejects if it stops because of an error. */
  readonly finished: Promise<void>
  readonly #deps: WorkerDeps<T>
  readonly #plan: Plan<T>
  readonly #support: BrokerSupport
  readonly #consumer: ShareConsumer
  readonly #guard: CrashGuard
  readonly #deadLetters: DeadLetterWriter
  readonly #reporter: OutcomeReporter
  readonly #running = new Map<Context, Lock>()
  readonly #timeouts = new WeakMap<Context, Timer>()
  /** Jobs that a broker delivered beyond the number asked for, or that must wait for others. */
  #waiting: Delivery[] = []
  #guardTimer: Timer | undefined
  /** Set while no job may start until the event loop has turned. */
  #sliceTimer: Timer | undefined
  /** True while a job runs alone, or is about to. */
  #isExclusive = false
  /** The locks that are held until a wait ends, on a broker that cannot apply it. */
  readonly #backoffs = new Map<Lock, Timer>()
  readonly #outageLine = new RepeatedLine()
  readonly #missingLine = new RepeatedLine()
  readonly #codecLine = new RepeatedLine()
  /** The number of jobs whose schema is being loaded. Nothing is fetched meanwhile. */
  #codecWaits = 0
  #outage = { sinceMs: 0, lastMs: Number.NEGATIVE_INFINITY }
  /** The number of acknowledgements that the broker has yet to confirm. */
  #unconfirmed = 0
  /** The number of promises from `onCompleted` that have yet to settle. */
  #completing = 0
  /** The number of handlers that are still running `closeTimeout` after their timeout. */
  #stuckCount = 0
  #onProgress: (() => void) | undefined
  #closing: Promise<void> | undefined
  #isAbandoned = false
  #failure: { readonly error: unknown } | undefined
  #settle: { resolve: () => void; reject: (error: unknown) => void } | undefined

  constructor(deps: WorkerDeps<T>, plan: Plan<T>, support: BrokerSupport) {
    this.#deps = deps
    this.#plan = plan
    this.#support = support
    this.#guard = new CrashGuard(deps.cluster.clock, plan.attempts)
    this.#deadLetters = new DeadLetterWriter(deps, plan, support)
    this.#reporter = new OutcomeReporter(deps.cluster, plan)
    this.#consumer = new ShareConsumer(deps.cluster, {
      group: plan.group,
      topic: plan.topic,
      random: deps.random,
      keeper: deps.keeper,
      capacity: () => this.#capacity,
      onDeliveries: (deliveries) => {
        for (const delivery of deliveries) {
          if (this.#isAbandoned) this.#giveBack(delivery.lock)
          else this.#waiting.push(delivery)
        }
        this.#startJobs()
      },
      onRetry: (error) => this.#onRetry(error),
      onFailure: (error) => this.#fail(explained(error, deps.cluster, plan.topic, plan.group)),
    })
    this.finished = new Promise((resolve, reject) => {
      this.#settle = { resolve, reject }
    })
  }

  get memberId(): string {
    return this.#consumer.memberId
  }

  start(): Promise<void> {
    return this.#consumer.start()
  }

  /** Never rejects. The worker closes its client. */
  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  get #jobCount(): number {
    return this.#running.size + this.#waiting.length
  }

  get #capacity(): number {
    if (this.#codecWaits > 0) return 0
    if (this.#isExclusive || this.#waiting.some((one) => this.#mustRunAlone(one))) return 0
    return Math.min(this.#plan.concurrency - this.#jobCount, this.#guard.limit)
  }

  #mustRunAlone({ lock }: Delivery): boolean {
    const isSpare = this.#support.hasSpareDeliveries && lock.deliveryCount > this.#plan.attempts
    return isSpare && !lock.isLost
  }

  async #close(): Promise<void> {
    // Jobs from a fetch in flight are run too, because on Kafka a release uses up an attempt.
    let isFetching = true
    void this.#consumer.stopFetching().then(() => {
      isFetching = false
      this.#onProgress?.()
    })
    const isDone = () => !isFetching && this.#jobCount === this.#stuckCount
    await this.#until(isDone, this.#plan.closeTimeoutMs)
    this.#abandon()
    const isSettled = () => !isFetching && this.#unconfirmed === 0
    await this.#until(isSettled, SETTLE_MS + this.#consumer.throttleMs)
    await this.#consumer.close()
    await this.#deps.cluster.close()
    this.#deadLetters.close()
    await this.#until(() => this.#completing === 0, SETTLE_MS)
    if (this.#failure === undefined) this.#settle!.resolve()
    else this.#settle!.reject(this.#failure.error)
  }

  /** Stops the jobs that are left, and gives them back. */
  #abandon(): void {
    this.#isAbandoned = true
    this.#guardTimer?.cancel()
    this.#sliceTimer?.cancel()
    for (const timer of this.#backoffs.values()) timer.cancel()
    for (const context of this.#running.keys()) this.#timeouts.get(context)?.cancel()
    for (const [{ hasTimedOut }, lock] of this.#running) {
      // Otherwise a job whose handler never ends would never run out of attempts.
      if (hasTimedOut) void this.#acknowledge(lock, 'release')
      else this.#giveBack(lock)
    }
    for (const { lock } of this.#waiting) this.#giveBack(lock)
    if (this.#running.size === 0) return
    const { topic, closeTimeoutMs } = this.#plan
    const jobs = this.#running.size
    const usesAttempt = this.#running.values().some(({ isKept }) => !isKept)
    const cost = usesAttempt ? '; on this broker, that uses one of their attempts' : ''
    this.#deps.log(
      `aborting ${jobs} jobs of ${topic} that did not end in ${closeTimeoutMs} ms${cost}`,
      {
        event: 'queue.jobs_aborted',
        queue: topic,
        jobs,
        usesAttempt,
      },
    )
    for (const context of this.#running.keys()) context.abort('the worker is closed')
  }

  /** Closing the consumer releases the locks that the broker does not keep. */
  #giveBack(lock: Lock): void {
    if (lock.isKept) void this.#acknowledge(lock, 'release', UNSTARTED)
  }

  async #until(isDone: () => boolean, limitMs: number): Promise<void> {
    if (isDone()) return
    let timer: Timer | undefined
    await new Promise<void>((resolve) => {
      timer = this.#deps.cluster.clock.after(limitMs, resolve)
      this.#onProgress = () => isDone() && resolve()
    })
    timer?.cancel()
    this.#onProgress = undefined
  }

  #fail(error: unknown): void {
    this.#failure ??= { error }
    void this.close()
  }

  #startJobs(): void {
    if (this.#isAbandoned || this.#isExclusive || this.#waiting.length === 0) return
    if (this.#sliceTimer !== undefined) return
    const { clock } = this.#deps.cluster
    const slice = new Slices(clock, SLICE_MS)
    let isOver = false
    const deliveries = this.#waiting
    this.#waiting = []
    let pauseMs = 0
    for (const delivery of deliveries) {
      if (delivery.lock.isLost) continue
      // After a pause of the process, the job waits until its lock is renewed or lost.
      const isInDoubt = clock.monotonicMs() >= delivery.lock.untilMs
      const waitMs = isInDoubt ? SLICE_MS : this.#guard.waitMs(delivery.lock)
      pauseMs ||= waitMs
      const isFull = isOver || this.#running.size >= this.#plan.concurrency
      if (waitMs > 0 || isFull || this.#mustRunAlone(delivery)) this.#waiting.push(delivery)
      else {
        this.#run(delivery).catch((error) => this.#fail(error))
        isOver = slice.isOver()
      }
    }
    if (isOver) {
      this.#sliceTimer = clock.after(0, () => {
        this.#sliceTimer = undefined
        this.#startJobs()
      })
    }
    this.#guardTimer?.cancel()
    if (pauseMs > 0) {
      this.#guardTimer = clock.after(pauseMs, () => this.#startJobs())
    }
    if (this.#nextAlone !== undefined) this.#runAlone().catch((error) => this.#fail(error))
    this.#onProgress?.()
  }

  /** The job to run alone, once all jobs that need not run alone have been run and confirmed. */
  get #nextAlone(): Delivery | undefined {
    if (this.#isAbandoned || this.#running.size > 0 || this.#unconfirmed > 0) return undefined
    return this.#waiting.every((one) => this.#mustRunAlone(one)) ? this.#waiting[0] : undefined
  }

  async #runAlone(): Promise<void> {
    this.#isExclusive = true
    try {
      await this.#consumer.untilFetched()
      const delivery = this.#nextAlone
      if (delivery === undefined) return
      await this.#consumer.declareAlone(delivery.record.partition)
      this.#waiting.shift()
      if (!delivery.lock.isLost && !this.#isAbandoned) await this.#run(delivery)
    } finally {
      this.#isExclusive = false
      this.#startJobs()
      this.#consumer.wake()
      this.#onProgress?.()
    }
  }

  async #run(delivery: Delivery): Promise<void> {
    const { lock } = delivery
    const context = new Context(delivery, this.#plan.attempts)
    const isSuspect = this.#guard.onDelivery(lock)
    this.#running.set(context, lock)
    lock.onLost = () => this.#onLost(context)
    lock.onDoubt = () => this.#onDoubt(context)
    lock.onCancelled = () => context.abort('the job was cancelled')
    let result: Result<T>
    let confirmed: Promise<boolean> | undefined
    try {
      result = await this.#attempt(delivery, context)
      const release = result.isCompleted ? undefined : result.release
      if (result.outcome !== undefined) confirmed = this.#acknowledge(lock, result.outcome, release)
      this.#deps.keeper?.activity.progress()
    } finally {
      this.#running.delete(context)
      this.#startJobs()
      this.#consumer.wake()
      this.#onProgress?.()
    }
    const wasLost = lock.isLost
    const isConfirmed = await confirmed
    if (isSuspect) {
      this.#guard.onSuspectSettled()
      this.#startJobs()
      this.#consumer.wake()
    }
    if (isConfirmed === false && !wasLost && !this.#isAbandoned) this.#logLost(context)
    if (isConfirmed && result.isCompleted) this.#complete(result.job, context)
  }

  #complete(job: T, context: Context): void {
    const returned: unknown = this.#plan.onCompleted?.(job, context)
    if (typeof (returned as PromiseLike<unknown> | undefined)?.then !== 'function') return
    this.#completing++
    void Promise.resolve(returned)
      .catch((error) => this.#fail(error))
      .then(() => {
        this.#completing--
        this.#onProgress?.()
      })
  }

  async #attempt(delivery: Delivery, context: Context): Promise<Result<T>> {
    const { attempts, group, handler } = this.#plan
    // The broker archives a cancelled job that is given back.
    if (delivery.lock.isCancelled) return GIVEN_BACK
    if (delivery.lock.deliveryCount > attempts && !this.#support.hasSpareDeliveries) {
      return this.#giveUp(delivery, 'the last attempt was interrupted by a crash or a deploy')
    }
    let job: T
    try {
      job = decodeJob(this.#deps.codec, delivery.record)
    } catch (error) {
      if (error instanceof NotReadyError) return this.#awaitCodec(delivery, context)
      return this.#giveUp(delivery, `cannot decode the job: ${messageOf(error)}`)
    }
    let returned: unknown
    try {
      const { record } = delivery
      const { cluster, tracer } = this.#deps
      const observer = { clock: cluster.clock, clientId: cluster.options.clientId, group, tracer }
      const ownMs = Number(headerOf(record, TIMEOUT_HEADER))
      const timeoutMs = ownMs > 0 ? Math.min(ownMs, INT_MAX) : this.#plan.timeoutMs
      const run = () => handling(job, () => handler(job, context))
      const timed = () => this.#within(timeoutMs!, context, run)
      returned = await observed(observer, record, [record], timeoutMs === undefined ? run : timed)
    } catch (error) {
      if (delivery.lock.isLost || this.#isAbandoned) return UNSETTLED
      if (context.isInterrupted || delivery.lock.isCancelled) return GIVEN_BACK
      if (error instanceof RetryAfter) return this.#postpone(delivery, error.delayMs)
      if (error instanceof Reject) return this.#giveUp(delivery, messageOf(error))
      this.#guard.onHandlerError()
      if (context.attempt >= attempts) return this.#giveUp(delivery, messageOf(error))
      return this.#retry(delivery.lock, context, error)
    }
    if (context.isInterrupted || delivery.lock.isCancelled) return GIVEN_BACK
    const completed = { isCompleted: true, outcome: 'accept', job } as const
    if (!this.#hasOutcome(delivery)) return completed
    return (await this.#storeResult(delivery, inheritDigits(returned, job))) ?? completed
  }

  /** A further group without a codec must not take the outcome from the queue's own workers. */
  #hasOutcome({ record }: Delivery): boolean {
    const reports = this.#deps.resultCodec !== undefined || this.#plan.group === this.#plan.topic
    return reports && keepMsOf(record) > 0
  }

  /** Returns undefined if the job is complete. */
  async #storeResult(delivery: Delivery, returned: unknown): Promise<Result<T> | undefined> {
    // The handler may have returned early, because its signal was aborted.
    if (delivery.lock.isLost || this.#isAbandoned) return UNSETTLED
    const codec = this.#deps.resultCodec
    let value: Uint8Array | null
    try {
      if (codec === undefined) value = null
      else value = returned === undefined && isPlainJson(codec) ? NOTHING : codec.encode(returned)
    } catch (error) {
      return this.#giveUp(delivery, `cannot encode the result: ${messageOf(error)}`)
    }
    const reported = await this.#report(delivery, COMPLETED, value)
    if (reported !== 'oversized') return reported === 'stored' ? undefined : GIVEN_BACK
    const sizeBytes = value?.length ?? 0
    const limit =
      sizeBytes > CONTENTS_BYTES_MAX - ID_LENGTH_MAX
        ? 'the size of a request'
        : `the max.message.bytes of topic ${this.#plan.topic}`
    return this.#giveUp(delivery, `the result has ${sizeBytes} bytes, which exceeds ${limit}`)
  }

  #report(
    delivery: Delivery,
    status: number,
    value: Uint8Array | null,
  ): Promise<Reported | 'oversized'> {
    const { topic, group } = this.#plan
    // The offset identifies the job, and the ID only those who wait for it.
    const id = headerOf(delivery.record, ID_HEADER)?.slice(0, ID_LENGTH_MAX) || '-'
    return this.#reporter.report(delivery, id, status, value).catch((error: unknown) => {
      if (hasCode(error, [MESSAGE_TOO_LARGE])) return 'oversized'
      if (!hasCode(error, [UNKNOWN_TOPIC_OR_PARTITION])) {
        this.#fail(explained(error, this.#deps.cluster, topic, group))
      }
      return 'lost'
    })
  }

  /**
   * Stops fetching until the codec has loaded the job's schema. The job is given back, because a
   * crash during the wait would use its attempt. On Kafka a release would too, so there it is held.
   */
  async #awaitCodec(delivery: Delivery, context: Context): Promise<Result<T>> {
    const { cluster, log } = this.#deps
    const report = (reason: string) =>
      this.#codecLine.write(cluster.clock, () => log(reason, { event: 'queue.codec_waiting' }))
    const resume = () => {
      this.#codecWaits--
      this.#consumer.wake()
    }
    this.#codecWaits++
    // The next attempt reports a job that turns out to be undecodable.
    const decode = () => {
      try {
        decodeJob(this.#deps.codec, delivery.record)
      } catch (error) {
        if (error instanceof NotReadyError) throw error
      }
    }
    const waited = whenReady(decode, () => !this.#isAbandoned, report).then(resume, (error) =>
      this.#fail(error),
    )
    if (delivery.lock.isKept) return GIVEN_BACK
    await waited
    const hasEnded = delivery.lock.isLost || this.#isAbandoned || this.#failure !== undefined
    return hasEnded ? UNSETTLED : this.#attempt(delivery, context)
  }

  /** Settles only when the handler ends, because another attempt must not run beside it. */
  async #within(timeoutMs: number, context: Context, run: () => unknown): Promise<unknown> {
    const { cluster, log } = this.#deps
    const { topic, closeTimeoutMs } = this.#plan
    const after = (delayMs: number, then: () => void) =>
      void this.#timeouts.set(context, cluster.clock.after(delayMs, then))
    const text = `the job timed out after ${timeoutMs} ms`
    const report = () =>
      log(
        `${this.#nameOf(context)} has timed out, but its handler ignores the signal; ` +
          `the worker stops unless it ends within closeTimeout (${closeTimeoutMs} ms)`,
        { event: 'queue.job_overdue', ...this.#fieldsOf(context) },
      )
    let isStuck = false
    const stop = () => {
      isStuck = true
      this.#stuckCount++
      const message =
        `the handler of ${this.#nameOf(context)} is still running ${closeTimeoutMs} ms after its ` +
        'timeout; pass its signal to slow calls, or raise timeout'
      const { partition, offset } = context
      this.#fail(new ProcessingError(message, { topic, partition, offset }, new Error(text)))
      this.#onProgress?.()
    }
    after(timeoutMs, () => {
      after(OVERDUE_MS, () => {
        report()
        after(Math.max(0, closeTimeoutMs - OVERDUE_MS), stop)
      })
      context.hasTimedOut = true
      context.abort(text, 'TimeoutError')
    })
    let returned: unknown
    try {
      returned = await run()
    } catch (error) {
      if (!context.hasTimedOut) throw error
    } finally {
      this.#timeouts.get(context)!.cancel()
      if (isStuck) this.#stuckCount--
    }
    if (context.hasTimedOut) throw new Error(text)
    return returned
  }

  #postpone(delivery: Delivery, delayMs: number): Result<T> {
    const release = { delayMs, isPostponed: true }
    if (delivery.lock.isKept) return { isCompleted: false, outcome: 'release', release }
    this.#holdFor(delivery.lock, delayMs, () => {
      this.#waiting.push(delivery)
      this.#startJobs()
    })
    return UNSETTLED
  }

  async #giveUp(delivery: Delivery, reason: string): Promise<Result<T>> {
    const outcome = await this.#deadLetters.finish(delivery, reason)
    if (outcome !== undefined && this.#hasOutcome(delivery)) {
      await this.#report(delivery, FAILED, Buffer.from(reason.slice(0, MESSAGE_LENGTH_MAX)))
    }
    return { isCompleted: false, outcome }
  }

  /** Releases the job now if the broker applies the backoff, and otherwise after it. */
  #retry(lock: Lock, context: Context, error: unknown): Result<T> {
    const { backoffMs, maxBackoffMs, attempts, jitter } = this.#plan
    const { attempt } = context
    const fullMs = Math.min(backoffMs * 2 ** (attempt - 1), maxBackoffMs)
    const waitMs = Math.round(fullMs * (1 - jitter * this.#deps.random.unit()))
    this.#deps.log(
      `${this.#nameOf(context)} failed on attempt ${attempt} of ${attempts} ` +
        `(${messageOf(error)}); retrying in ${waitMs} ms`,
      { event: 'queue.job_failed', ...this.#fieldsOf(context), error },
    )
    if (this.#support.hasBackoff || waitMs === 0) {
      const release = { delayMs: waitMs, isPostponed: false }
      return { isCompleted: false, outcome: 'release', ...(jitter > 0 && { release }) }
    }
    this.#holdFor(lock, waitMs, () => void this.#acknowledge(lock, 'release'))
    return UNSETTLED
  }

  #holdFor(lock: Lock, waitMs: number, then: () => void): void {
    const timer = this.#deps.cluster.clock.after(waitMs, () => {
      this.#backoffs.delete(lock)
      then()
    })
    this.#backoffs.set(lock, timer)
    lock.onLost = () => {
      timer.cancel()
      this.#backoffs.delete(lock)
    }
  }

  async #acknowledge(lock: Lock, outcome: Outcome, release?: Release): Promise<boolean> {
    this.#unconfirmed++
    const isConfirmed = await lock.acknowledge(outcome, release)
    this.#unconfirmed--
    this.#startJobs()
    this.#onProgress?.()
    return isConfirmed
  }

  #onLost(context: Context): void {
    if (this.#isAbandoned) return
    context.abort('the lock on the job was lost')
    this.#logLost(context)
  }

  /** The lock may survive, as it does if the broker has restarted, so a result is still sent. */
  #onDoubt(context: Context): void {
    if (this.#isAbandoned || !this.#running.has(context)) return
    context.isInDoubt = true
    context.abort('the leader may have given the job to another worker')
    if (context.isInterrupted) this.#logLost(context)
  }

  #logLost(context: Context): void {
    if (context.isReported) return
    context.isReported = true
    this.#deps.log(`lost the lock on ${this.#nameOf(context)}; it may be delivered again`, {
      event: 'queue.lock_lost',
      ...this.#fieldsOf(context),
    })
  }

  #onRetry(error: unknown): void {
    const { cluster, log } = this.#deps
    const { topic } = this.#plan
    // Only a metadata lookup reports this error as final. A single broker may just be behind.
    if (hasCode(error, [UNKNOWN_TOPIC_OR_PARTITION]) && error.isFinal) {
      this.#missingLine.write(cluster.clock, () => {
        const text = `topic ${topic} has been deleted; waiting for it to be created again`
        log(text, { event: 'queue.topic_missing', queue: topic })
      })
      return
    }
    if (hasCode(error, [UNKNOWN_TOPIC_ID])) return
    const nowMs = cluster.clock.monotonicMs()
    if (nowMs - this.#outage.lastMs > OUTAGE_GAP_MS) this.#outage.sinceMs = nowMs
    this.#outage.lastMs = nowMs
    if (nowMs - this.#outage.sinceMs < QUIET_MS) return
    this.#outageLine.write(cluster.clock, () => {
      const text = `cannot fetch jobs of ${topic} (${messageOf(error)}); retrying`
      log(text, { event: 'queue.brokers_unavailable', queue: topic })
    })
  }

  #nameOf({ partition, offset }: Context): string {
    return `job ${this.#plan.topic}-${partition}@${offset}`
  }

  #fieldsOf({ partition, offset, attempt }: Context) {
    return { queue: this.#plan.topic, partition, offset, attempt }
  }
}
