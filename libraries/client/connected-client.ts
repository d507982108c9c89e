/** Implements `Client`, on the real network or in a simulation. */

import { within } from '../../base/clock.ts'
import { UserError } from '../../base/errors.ts'
import type { Random } from '../../base/random.ts'
import { nextTurn } from '../../base/slices.ts'
import type { Codec } from '../../base/wire/batch/compression.ts'
import { adminOf } from './admin/admin.ts'
import type { Admin } from './admin/types.ts'
import type { Cluster } from './cluster.ts'
import { runningAttempt } from './consume/attempt.ts'
import { type ConsumerDeps, startConsumer } from './consume/group-consumer.ts'
import { KeyHistories } from './consume/key-history.ts'
import { read } from './consume/read.ts'
import { ClientError, SendError } from './errors.ts'
import { openFeed } from './feed/feed.ts'
import type { Host } from './options/host.ts'
import type { Child } from './parent.ts'
import type { Partitioner } from './partitioner.ts'
import { senderOf } from './produce/sender.ts'
import { Transactions } from './produce/transactions.ts'
import { BUFFER_BYTES, Producer, type ProducerOptions } from './producer.ts'
import { openTable } from './table/table.ts'
import type { Client, TransactionalOptions, TransactionalProducer } from './types.ts'

export interface ClientDeps {
  /** The connections for sending and administration. Each consumer opens its own. */
  readonly cluster: Cluster
  readonly host: Host
  readonly random: Random
  readonly keepAlive?: ConsumerDeps['keepAlive']
  readonly heapLimitBytes?: ConsumerDeps['heapLimitBytes']
}

export interface ClientSettings {
  readonly compression: Codec
  readonly deliveryTimeoutMs: number
  readonly bufferBytes: number
  readonly rack: string | undefined
  readonly partitioner?: Partitioner
  /** Whether a send may make the broker create a missing topic. Default: true. */
  readonly createsTopics?: boolean
}

export const DEFAULT_SETTINGS: ClientSettings = {
  compression: 'none',
  deliveryTimeoutMs: 120_000,
  bufferBytes: BUFFER_BYTES,
  rack: undefined,
}
/**
 * A send that finds the buffer full waits, and fails only this far beyond it. Rejecting it
 * immediately, as librdkafka does, would also fail correct programs, such as concurrent handlers
 * that each await a large send. Those rarely exceed the buffer by this much.
 */
const OVERFLOW_BYTES = 512 * 1024 * 1024
/** How long `close` waits for transactions if the client has no consumer. */
const CLOSE_TIMEOUT_MS = 30_000

/** Returns the client of `connect` for the project's own programs. It leaves signals alone. */
export function clientOn(
  cluster: Cluster,
  random: Random,
  { log = () => {}, ...settings }: Partial<ClientSettings & Pick<Host, 'log'>> = {},
): Client {
  const host = { log, tracer: undefined, onSignals: () => () => {} }
  return new ConnectedClient({ cluster, host, random }, { ...DEFAULT_SETTINGS, ...settings })
}

/** The methods are bound, so that they can be passed on or destructured. */
export class ConnectedClient implements Client {
  readonly admin: Admin
  readonly send: Client['send']
  readonly #deps: ClientDeps
  readonly #consumerDeps: ConsumerDeps
  readonly #histories: KeyHistories
  readonly #producerOptions: ProducerOptions
  /** The client's queues use it too. */
  readonly producer: Producer
  readonly #children = new Set<Child>()
  /** The transactions that have not ended, each with a function that aborts it. */
  readonly #transactions = new Map<Promise<unknown>, (reason: Error) => void>()
  readonly #forgetSignals: () => void
  #closing: Promise<void> | undefined
  /** Set after the consumers have closed, because their last handlers may still send. */
  #isClosed = false

  constructor(deps: ClientDeps, { rack, ...settings }: ClientSettings) {
    const { cluster, host, random } = deps
    this.#deps = deps
    this.#producerOptions = {
      ...settings,
      bufferBytesMax: settings.bufferBytes + OVERFLOW_BYTES,
      firstTurn: random.bytes(2).readUInt16BE(),
      errorFor: (cause, topic, mayHaveBeenWritten) =>
        new SendError(topic, mayHaveBeenWritten, cause),
    }
    const producer = new Producer(cluster, this.#producerOptions)
    this.producer = producer
    this.#consumerDeps = {
      cluster,
      host,
      random,
      rack,
      producer,
      keepAlive: deps.keepAlive,
      heapLimitBytes: deps.heapLimitBytes,
      adopt: (child) => this.adopt(child),
    }
    this.#histories = new KeyHistories(this.#consumerDeps)
    this.#forgetSignals = host.onSignals(() => this.#flush(), 'flush')
    this.admin = adminOf(cluster, random)
    this.send = senderOf(cluster.clock, host.tracer, (topic, records) => {
      this.#expectOpen()
      return producer.send(topic, records)
    })
  }

  readonly ready = (): Promise<void> => this.producer.ready()

  readonly consume: Client['consume'] = (topics, options, handler) => {
    return startConsumer(this.#consumerDeps, { isBatched: false, topics, options, handler })
  }

  readonly consumeBatches: Client['consumeBatches'] = (topics, options, handler) => {
    return startConsumer(this.#consumerDeps, { isBatched: true, topics, options, handler })
  }

  readonly read: Client['read'] = (topic, options = {}) =>
    read(this.#consumerDeps, this.#histories, topic, options)

  readonly table: Client['table'] = (topic, options = {}) =>
    openTable(this.#consumerDeps, topic, options)

  readonly feed: Client['feed'] = (topic, options = {}) =>
    openFeed(this.#consumerDeps, topic, options)

  readonly transactional = (
    id: string,
    options: TransactionalOptions = {},
  ): TransactionalProducer => {
    const { cluster, host } = this.#deps
    const expectOpen = () => this.#expectOpen()
    const track = (ended: Promise<unknown>, abort: (reason: Error) => void) => {
      this.#transactions.set(ended, abort)
      void ended.then(() => this.#transactions.delete(ended))
    }
    const deps = {
      cluster,
      tracer: host.tracer,
      producer: this.#producerOptions,
      expectOpen,
      track,
    }
    const transactions = new Transactions(deps, id, options)
    return { transaction: (run) => transactions.run(run) }
  }

  readonly close = (): Promise<void> => {
    this.#closing ??= this.#close()
    return this.#closing
  };

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  /** Closes the child together with the client. Returns a function that cancels this. */
  adopt(child: Child): () => void {
    this.#expectOpen()
    // The handlers that are still running may use the whole client.
    if (this.#closing !== undefined && runningAttempt() === undefined) throw closedError()
    this.#children.add(child)
    return () => this.#children.delete(child)
  }

  #expectOpen(): void {
    if (this.#isClosed) throw closedError()
  }

  /** Runs before a signal ends the process. The program may still send, or close the client. */
  async #flush(): Promise<void> {
    await Promise.all([this.producer.flush(), this.#awaitTransactions(CLOSE_TIMEOUT_MS)])
    await nextTurn(this.#deps.cluster.clock)
    await this.#closing
  }

  #awaitTransactions(limitMs: number): Promise<void> {
    return within(this.#deps.cluster.clock, limitMs, Promise.all(this.#transactions.keys()))
  }

  async #close(): Promise<void> {
    const { clock } = this.#deps.cluster
    const limits = [...this.#children].flatMap(({ closeTimeoutMs }) => closeTimeoutMs ?? [])
    const deadlineMs =
      clock.monotonicMs() + (limits.length > 0 ? Math.max(...limits) : CLOSE_TIMEOUT_MS)
    const awaitTransactions = () =>
      this.#awaitTransactions(Math.max(0, deadlineMs - clock.monotonicMs()))
    await Promise.all([awaitTransactions(), ...[...this.#children].map((child) => child.drain())])
    this.#isClosed = true
    await awaitTransactions()
    for (const abort of this.#transactions.values()) abort(closedError())
    await Promise.all([
      ...this.#transactions.keys(),
      this.producer.flush(),
      ...[...this.#children].map((child) => child.close()),
    ])
    await this.#deps.cluster.close()
    this.#forgetSignals()
  }
}

function closedError(): UserError {
  const text = 'the client is closed'
  return new UserError(text, 1, {
    code: 'closed',
    cause: new ClientError('closed', text, { isFinal: true }),
  })
}
