/**
 * `odradek/queue`: a job queue on a Kafka topic and a share group.
 *
 *     const mails = queue('mails', json<{ to: string }>(), { brokers: 'localhost:9092' })
 *     await mails.add({ to: 'user@example.com' })
 *     await mails.work({ concurrency: 20, deadLetter: 'dlq.mails' }, (mail) => send(mail))
 */
import { UserError } from '../base/errors.ts'
import { realRandom } from '../base/real/random.ts'
import type { Cluster } from '../client/cluster.ts'
import { type Access, accessOf, clusterOf, untilBrokerIsUp } from '../streams/access.ts'
import type { Codec } from '../streams/codec.ts'
import type { Log } from '../streams/log.ts'
import { logToStandardError, onSignals } from '../streams/process.ts'
import { checkTopicName } from '../streams/topic.ts'
import { Adder } from './adder.ts'
import { explained } from './error-messages.ts'
import type { AddOptions, Handler, JobId, Queue, QueueOptions, Worker, WorkOptions } from './job.ts'
import { checkQueueOptions, planOf, recordOf } from './options.ts'
import { prepareGroup, prepareTopic } from './setup.ts'
import { QueueWorker } from './worker.ts'

export type { Codec } from '../streams/codec.ts'
export { json, string } from '../streams/codec.ts'
export type { ConnectionOptions } from '../streams/connection-options.ts'
export type { Duration } from '../streams/duration.ts'
export type { LogFields } from '../streams/log.ts'
export type {
  AddOptions,
  Handler,
  JobContext,
  JobId,
  Queue,
  QueueOptions,
  Worker,
  WorkOptions,
} from './job.ts'
export { Reject } from './job.ts'

/** Declares a queue whose jobs are stored in the topic `name`. It connects on first use. */
export function queue<T>(name: string, codec: Codec<T>, options: QueueOptions): Queue<T> {
  checkTopicName(name)
  if (typeof codec?.encode !== 'function') {
    throw new UserError(`queue ${name} needs a codec, as in queue('${name}', json(), { brokers })`)
  }
  checkQueueOptions(options)
  return new TopicQueue(name, codec, options)
}

class TopicQueue<T> implements Queue<T> {
  readonly name: string
  readonly #codec: Codec<T>
  readonly #access: Access
  readonly #partitions: number
  readonly #log: Log
  readonly #workers = new Set<Promise<Worker>>()
  #adder: Promise<Adder> | undefined
  #closing: Promise<void> | undefined
  /** Set after the workers have closed, because their last jobs may still add others. */
  #isClosed = false

  constructor(name: string, codec: Codec<T>, options: QueueOptions) {
    this.name = name
    this.#codec = codec
    this.#access = accessOf(name, options)
    this.#partitions = options.partitions ?? -1
    this.#log = options.log ?? logToStandardError
  }

  async add(job: T, options: AddOptions = {}): Promise<JobId> {
    if (this.#isClosed) throw new UserError(`queue ${this.name} is closed`)
    const record = recordOf(this.#codec.encode(job), options)
    this.#adder ??= this.#connect().then(
      (cluster) => new Adder(cluster, this.name, () => this.#prepareTopic(cluster)),
      (error: unknown) => {
        this.#adder = undefined
        throw error
      },
    )
    return (await this.#adder).add(record)
  }

  async work(options: WorkOptions<T>, handler: Handler<T>): Promise<Worker> {
    if (this.#closing !== undefined) throw new UserError(`queue ${this.name} is closed`)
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

  async #close(): Promise<void> {
    await Promise.allSettled([...this.#workers].map(async (worker) => (await worker).close()))
    this.#isClosed = true
    await this.#adder?.then(
      (adder) => adder.close(),
      () => {},
    )
  }

  async #start(options: WorkOptions<T>, handler: Handler<T>, onEnd: () => void): Promise<Worker> {
    const plan = planOf(this.name, options, handler)
    const cluster = await this.#connect()
    let worker: QueueWorker<T> | undefined
    try {
      const support = await prepareGroup(cluster, plan)
      const deps = { cluster, random: realRandom, log: this.#log, codec: this.#codec }
      worker = new QueueWorker(deps, plan, support)
      await worker.start()
    } catch (error) {
      await (worker ?? cluster).close()
      throw explained(error, cluster, this.name, plan.group)
    }
    const close = () => worker.close()
    const forget = onSignals(close)
    // If the caller ignores this promise, a rejection ends the process and prints the error.
    const finished = worker.finished.finally(() => {
      forget()
      onEnd()
    })
    return { finished, close, [Symbol.asyncDispose]: close }
  }

  /** Returns a new client, once the queue's topic exists. */
  async #connect(): Promise<Cluster> {
    const cluster = clusterOf(this.#access)
    try {
      await untilBrokerIsUp(cluster, this.#access, (line) => {
        this.#log(line, { event: 'queue.brokers_unavailable' })
      })
      await this.#prepareTopic(cluster)
      return cluster
    } catch (error) {
      await cluster.close()
      throw explained(error, cluster, this.name)
    }
  }

  #prepareTopic(cluster: Cluster): Promise<void> {
    // Compaction, if it is the broker's default, would delete jobs that have the same key.
    return prepareTopic(cluster, this.name, this.#partitions, { 'cleanup.policy': 'delete' })
  }
}
