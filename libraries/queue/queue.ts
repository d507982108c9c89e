/**
 * `odradek/queue`: a job queue on a Kafka topic and a share group.
 *
 *     const mails = queue('mails', json<{ to: string }>(), { brokers: 'localhost:9092' })
 *     await mails.add({ to: 'user@example.com' })
 *     await mails.work({ concurrency: 20 }, (mail) => send(mail))
 */
import { inTime } from '../../base/clock.ts'
import { UserError } from '../../base/errors.ts'
import { checkOptionNames } from '../../base/option-names.ts'
import { realClock } from '../../base/real/clock.ts'
import { realRandom } from '../../base/real/random.ts'
import { COMPLETED, FAILED, OUTCOMES_LEVEL } from '../../base/wire/messages/1000-queue-jobs.ts'
import { notFinalized } from '../client/admin/job-operations.ts'
import { featureLevelOf } from '../client/admin/queue-settings.ts'
import type { ReplayOptions, ReplayResult } from '../client/admin/types.ts'
import type { Cluster } from '../client/cluster.ts'
import { withHandledDigits } from '../client/consume/handled-value.ts'
import { deliveryTimedOut } from '../client/errors.ts'
import { KeepAlive } from '../client/keep-alive/keep-alive.ts'
import { type Access, accessOf, clusterOf, startUp } from '../client/options/access.ts'
import { type Host, hostOf } from '../client/options/host.ts'
import { interruptibly } from '../client/options/signals.ts'
import { type Parent, parentOf } from '../client/parent.ts'
import type { ProducerRecord } from '../client/producer.ts'
import { type Codec, isPlainJson, jobCodecOf, whenReady } from '../client/topics/codec.ts'
import { checkTopicName } from '../client/topics/topic.ts'
import type { Client } from '../client/types.ts'
import { Adder } from './adder.ts'
import { decodeJob } from './context.ts'
import { explained } from './error-messages.ts'
import { Inspection } from './inspection.ts'
import type {
  AddedJob,
  AddOptions,
  Cancellation,
  CancelledJobs,
  ClientQueueOptions,
  DeadLetterOptions,
  DrainOptions,
  FailedJob,
  GroupOptions,
  Handler,
  JobCounts,
  KeyFilter,
  Limit,
  Outcome,
  OutcomeOptions,
  Queue,
  QueueOptions,
  ResultOptions,
  ResultQueue,
  Schedule,
  ScheduleOptions,
  Worker,
  WorkOptions,
} from './job.ts'
import {
  checkObject,
  checkQueueOptions,
  idOf,
  keptMsOf,
  planOf,
  recordOf,
  termsOf,
  timingOf,
} from './options.ts'
import { OutcomeWaiter } from './outcome-waiter.ts'
import { prepareGroup, prepareQueue } from './setup.ts'
import { QueueWorker } from './worker.ts'

export { UserError, type UserErrorCode } from '../../base/errors.ts'
export type { ReplayOptions, ReplayResult } from '../client/admin/types.ts'
export { ClientError, KafkaError, ProcessingError } from '../client/errors.ts'
export type { LogFields } from '../client/observe/log.ts'
export type { ConnectionOptions } from '../client/options/connection-options.ts'
export type { Duration } from '../client/options/duration.ts'
export type { Codec } from '../client/topics/codec.ts'
export { bytes, json, string } from '../client/topics/codec.ts'
export type {
  AddedJob,
  AddOptions,
  Cancellation,
  CancelledJobs,
  ClientQueueOptions,
  DeadLetterOptions,
  DrainOptions,
  FailedJob,
  GroupOptions,
  Handler,
  JobContext,
  JobCounts,
  JobId,
  KeyFilter,
  Outcome,
  OutcomeOptions,
  Queue,
  QueueOptions,
  RateLimit,
  ResultOptions,
  ResultQueue,
  Schedule,
  ScheduleOptions,
  Worker,
  WorkOptions,
} from './job.ts'
export { Reject, RetryAfter } from './job.ts'

/** A process is stuck after this many lock durations without an event loop turn or a job's end. */
const STUCK_LOCKS = 10

interface Connected {
  readonly cluster: Cluster
  readonly adder: Adder
  readonly waiter: OutcomeWaiter
}

/** Declares a queue whose jobs have outcomes, which any process can wait for. */
export function queue<T, R>(
  name: string,
  codec: Codec<T>,
  options: (QueueOptions | ClientQueueOptions) & ResultOptions<R>,
): ResultQueue<T, R>
/** Declares a queue whose jobs are stored in the topic `name`. It connects on first use. */
export function queue<T>(
  name: string,
  codec: Codec<T>,
  options: QueueOptions | ClientQueueOptions | Client,
): Queue<T>
export function queue<T>(
  name: string,
  codec: Codec<T>,
  options: QueueOptions | ClientQueueOptions | Client,
): Queue<T> {
  checkTopicName(name)
  if (typeof codec?.encode !== 'function') {
    throw new UserError(`queue ${name} needs a codec, as in queue('${name}', json(), { brokers })`)
  }
  const given = (parentOf(options) ? { client: options } : options) as
    | QueueOptions
    | ClientQueueOptions
  checkQueueOptions(given)
  return new TopicQueue(name, codec, given)
}

class TopicQueue<T> implements Queue<T> {
  readonly name: string
  readonly #codec: Codec<T>
  readonly #resultCodec: Codec<unknown> | undefined
  /** How long outcomes are kept, or 0 if the queue has none. */
  readonly #keepMs: number
  readonly #access: Access
  readonly #partitions: number
  readonly #host: Host
  readonly #parent: Parent | undefined
  readonly #leaveParent: (() => void) | undefined
  readonly #workers = new Set<Promise<Worker>>()
  /** The connections for everything but workers, which close separately. */
  #connection: Promise<Connected> | undefined
  #forgetSignals: (() => void) | undefined
  #closing: Promise<void> | undefined
  /** Set after the workers have closed, because their last jobs may still add others. */
  #isClosed = false

  constructor(
    name: string,
    codec: Codec<T>,
    options: (QueueOptions | ClientQueueOptions) & Partial<ResultOptions<unknown>>,
  ) {
    this.name = name
    this.#codec = jobCodecOf(codec)
    this.#keepMs = keptMsOf(options)
    this.#resultCodec = options.result && jobCodecOf(options.result)
    this.#partitions = options.partitions ?? -1
    if ('client' in options) {
      const parent: Parent | undefined = parentOf(options.client)
      if (parent === undefined) throw new UserError('client must be the result of await connect()')
      this.#parent = parent
      this.#access = parent.access
      this.#host = parent.host
      this.#leaveParent = parent.adopt({ drain: () => this.#drain(), close: () => this.close() })
    } else {
      this.#access = accessOf(name, options)
      this.#host = hostOf(options)
    }
  }

  async add(job: T, options: AddOptions = {}): Promise<AddedJob> {
    const terms = termsOf(options, realClock.nowMs(), this.#keepMs)
    const records = [recordOf(this.#codec.encode(withHandledDigits(job)), options, this.#keepMs)]
    const { adder, waiter } = await this.#connected()
    const send = async (sent: readonly ProducerRecord[]) => [await adder.add(sent[0]!, terms)]
    const added = (await (this.#host.tracer?.send(this.name, records, send) ?? send(records)))[0]!
    if (this.#keepMs > 0 && options.id === undefined) waiter.onAdded(added.id!, added.partition)
    return added
  }

  async outcome(id: string, options: OutcomeOptions = {}): Promise<Outcome<unknown>> {
    const codec = this.#resultCodec
    if (codec === undefined) {
      throw new UserError(`queue ${this.name} has no outcomes; declare it with { result: json() }`)
    }
    idOf('the ID of a job', id)
    checkObject('the options of outcome()', options, '{ signal }')
    checkOptionNames('outcome()', options, { signal: true })
    const { signal } = options
    if (signal !== undefined && !(signal instanceof AbortSignal)) {
      throw new UserError(`signal must be an AbortSignal, not ${String(signal)}`)
    }
    const { waiter } = await unlessAborted(this.#connected(), signal)
    const { status, value } = await waiter.wait(id, signal)
    if (status === FAILED) return { status: 'failed', error: value!.toString() }
    if (status !== COMPLETED) return { status: 'cancelled' }
    if (value === null) {
      const text =
        `job ${id} of queue ${this.name} has completed, but its worker has stored no result; ` +
        "declare the option result in the worker's queue too"
      throw new UserError(text, 1, { code: 'conflict' })
    }
    if (value.length === 0 && isPlainJson(codec)) return { status: 'completed', result: undefined }
    const decode = () => decodeJob(codec, { value, headers: [] })
    const report = (line: string) => this.#host.log(line, { event: 'queue.codec_waiting' })
    const decoded = await whenReady(decode, () => !this.#isClosed && !signal?.aborted, report)
    if (decoded !== undefined) return { status: 'completed', result: decoded.value }
    throw signal?.aborted ? signal.reason : this.#closedError()
  }

  cancel(id: string): Promise<Cancellation>
  cancel(jobs: { readonly key: string }): Promise<CancelledJobs>
  async cancel(which: string | { readonly key: string }): Promise<Cancellation | CancelledJobs> {
    if (typeof which !== 'object' || which === null) {
      idOf('the ID of a job', which)
      return (await this.#connected()).adder.cancel(which)
    }
    checkOptionNames('cancel()', which, { key: true })
    if (typeof which.key !== 'string') {
      throw new UserError(`the key of cancel() must be a string, not ${String(which.key)}`)
    }
    const { removed, aborted } = await (await this.#connected()).adder.cancelKey(which.key)
    return { removed, aborted }
  }

  async schedule(name: string, options: ScheduleOptions, job: T): Promise<void> {
    idOf('the name of a schedule', name)
    const timing = timingOf(options)
    const record = recordOf(this.#codec.encode(withHandledDigits(job)), options, this.#keepMs)
    const jobId = options.id === undefined ? undefined : idOf('the ID of a job', options.id)
    await (await this.#connected()).adder.schedule(name, timing, record, jobId)
  }

  async unschedule(name: string): Promise<boolean> {
    idOf('the name of a schedule', name)
    return (await this.#connected()).adder.unschedule(name)
  }

  schedules(): Promise<Schedule[]> {
    return this.#inspect({ group: this.name }, (one) => one.schedules())
  }

  pause(options: GroupOptions = {}): Promise<void> {
    return this.#inspect(options, (one) => one.setPaused(true, options))
  }

  resume(options: GroupOptions = {}): Promise<void> {
    return this.#inspect(options, (one) => one.setPaused(false, options))
  }

  isPaused(options: GroupOptions = {}): Promise<boolean> {
    return this.#inspect(options, (one) => one.isPaused(options))
  }

  counts(options: DeadLetterOptions & KeyFilter = {}): Promise<JobCounts> {
    return this.#inspect(options, (one) => one.counts(options))
  }

  drained(options: DrainOptions = {}): Promise<void> {
    return this.#inspect(options, (one) => one.drained(options))
  }

  deadLetters(options: DeadLetterOptions & KeyFilter & Limit = {}): Promise<FailedJob<T>[]> {
    return this.#inspect(options, (one) => one.deadLetters(options, this.#codec))
  }

  replay(options: ReplayOptions<Handler<T>> = {}): Promise<ReplayResult> {
    return this.#inspect(options, (one) => one.replay(options, this.#codec))
  }

  discard(options: DeadLetterOptions & KeyFilter & Limit = {}): Promise<number> {
    return this.#inspect(options, (one) => one.discard(options))
  }

  async work(options: WorkOptions<T>, handler: Handler<T>): Promise<Worker> {
    if (this.#closing !== undefined) throw this.#closedError()
    const starting = this.#start(options, handler, () => this.#workers.delete(starting))
    this.#workers.add(starting)
    starting.catch(() => this.#workers.delete(starting))
    return await starting
  }

  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  async #drain(): Promise<void> {
    await Promise.allSettled([...this.#workers].map(async (worker) => (await worker).close()))
  }

  async #close(): Promise<void> {
    await this.#drain()
    this.#isClosed = true
    const connection = await this.#connection?.catch(() => undefined)
    await connection?.waiter.close(this.#closedError())
    await connection?.adder.close()
    await connection?.cluster.close()
    this.#forgetSignals?.()
    this.#leaveParent?.()
  }

  async #start(options: WorkOptions<T>, handler: Handler<T>, onEnd: () => void): Promise<Worker> {
    const asked = planOf(this.name, options, handler)
    const { log, tracer, onSignals } = this.#host
    const prepare = (one: Cluster) => prepareGroup(one, asked, log)
    const [cluster, { plan, support }] = await this.#connect(prepare, { group: asked.group })
    const keeper = this.#keeperOf(support.extendableLockMs)
    const producer = this.#parent?.producer
    const deps = {
      cluster,
      producer,
      random: realRandom,
      log,
      tracer,
      codec: this.#codec,
      resultCodec: this.#resultCodec,
      keeper,
    }
    const worker = new QueueWorker(deps, plan, support)
    try {
      await worker.start()
    } catch (error) {
      await worker.close()
      throw explained(error, cluster, this.name, plan.group)
    }
    const body = { groupId: plan.group, memberId: worker.memberId }
    keeper?.set({ kind: 'locks', topic: this.name, body })
    const ended = worker.finished.catch(() => {}).then(() => keeper?.close())
    const close = () => worker.close().then(() => ended)
    const forget = onSignals(close)
    // If the caller ignores this promise, a rejection ends the process and prints the error.
    const finished = worker.finished.finally(() => {
      forget()
      onEnd()
    })
    return { finished, close, [Symbol.asyncDispose]: close }
  }

  #keeperOf(lockMs: number | undefined): KeepAlive | undefined {
    if (lockMs === undefined) return undefined
    const onFailure = (error: unknown) => {
      const text = 'jobs lose their locks if handlers block the event loop for lockDuration'
      const fields = { event: 'queue.lock_thread_failed', error: String(error) }
      this.#host.log(`cannot start the lock thread (${String(error)}); ${text}`, fields)
    }
    const limits = { sessionTimeoutMs: lockMs, blockedMsMax: STUCK_LOCKS * lockMs }
    return new KeepAlive(this.#access, { name: this.name, ...limits, onFailure })
  }

  #closedError(): UserError {
    return new UserError(`queue ${this.name} is closed`, 1, { code: 'closed' })
  }

  #connected(): Promise<Connected> {
    if (this.#isClosed) throw this.#closedError()
    const limitMs = this.#parent?.producer.responseTimeoutMs ?? Infinity
    this.#connection ??= this.#connect(async () => {}, { limitMs }).then(
      ([cluster]) => {
        const create = () => prepareQueue(cluster, this.name, this.#partitions)
        const connection = { cluster, producer: this.#parent?.producer }
        const adder = new Adder(connection, this.name, realRandom, create)
        const waiter = new OutcomeWaiter(cluster, this.name, realRandom, adder.timeoutMs)
        return { cluster, adder, waiter }
      },
      (error: unknown) => {
        this.#connection = undefined
        throw error
      },
    )
    this.#forgetSignals ??= this.#host.onSignals(
      async () => (await this.#connection)?.adder.flush(),
      'flush',
    )
    return this.#connection
  }

  /** Sees the jobs whose `add` has been called, also if it has not been awaited. */
  async #inspect<R>(options: GroupOptions, run: (one: Inspection) => Promise<R>): Promise<R> {
    checkObject('the options', options, "{ group: 'workers' }")
    const { cluster, adder } = await this.#connected()
    await adder.flush()
    return run(await Inspection.of(cluster, this.name, options.group))
  }

  /** Returns a new client and the result of `prepare`, once the queue's topic exists. */
  async #connect<R>(
    prepare: (cluster: Cluster) => Promise<R>,
    { group, limitMs = Infinity }: { readonly group?: string; readonly limitMs?: number },
  ): Promise<[Cluster, R]> {
    const cluster = this.#parent?.cluster.guest() ?? clusterOf(this.#access)
    const onWaiting = (line: string) => this.#host.log(line, { event: 'queue.brokers_unavailable' })
    try {
      const started = startUp(cluster, this.#access, onWaiting, async (): Promise<[Cluster, R]> => {
        const level = this.#keepMs > 0 ? await featureLevelOf(cluster, 'odradek.version') : Infinity
        if ((level ?? 0) < OUTCOMES_LEVEL) throw notFinalized('a queue with a result codec')
        await prepareQueue(cluster, this.name, this.#partitions)
        return [cluster, await prepare(cluster)]
      })
      return await interruptibly(this.#host, inTime(realClock, limitMs, started, deliveryTimedOut))
    } catch (error) {
      await cluster.close()
      throw explained(error, cluster, this.name, group)
    }
  }
}

function unlessAborted<R>(wait: Promise<R>, signal: AbortSignal | undefined): Promise<R> {
  const { promise, reject } = Promise.withResolvers<never>()
  const abort = () => reject(signal!.reason)
  if (signal?.aborted) abort()
  signal?.addEventListener('abort', abort)
  return Promise.race([wait, promise]).finally(() => signal?.removeEventListener('abort', abort))
}
