/**
 * A transactional producer that writes each value to two topics of its own, and aborts some
 * transactions. Sometimes a second producer takes over the transactional ID while a transaction is
 * open. The first producer then tries to commit, which must fail.
 *
 * Half of the producers use `client.transactional`. The others use the producer below it, as
 * streams does, which can also learn the outcome of a commit that got no response.
 */

import { INVALID_TXN_STATE, NONE, TOPIC_ALREADY_EXISTS } from '../../../base/wire/errors.ts'
import { createTopics } from '../../../base/wire/messages/19-create-topics.ts'
import type { Cluster } from '../../../libraries/client/cluster.ts'
import { clientOn } from '../../../libraries/client/connected-client.ts'
import { KafkaError } from '../../../libraries/client/errors.ts'
import { Fetcher } from '../../../libraries/client/fetcher.ts'
import { faultOf } from '../../../libraries/client/retry.ts'
import { string } from '../../../libraries/client/topics/codec.ts'
import { topic } from '../../../libraries/client/topics/topic.ts'
import { TransactionalProducer } from '../../../libraries/client/transactional-producer.ts'
import type { Client } from '../../../libraries/client/types.ts'
import type { Transacted } from '../../checkers/history.ts'
import { LateEnds } from '../faults/late-ends.ts'
import type { ClientContext } from './client-context.ts'

export interface TransactorSpec {
  readonly kind: 'transactor'
  /** The transactional ID, which is also the prefix of the topic names. */
  readonly topic: string
  readonly replicas: number
  readonly abortChance: number
  /** Probability that another producer takes over in the middle of a transaction. */
  readonly successionChance: number
  /** Disables the random delay of EndTxn requests. */
  readonly isPunctual?: boolean
  readonly pauseMs: number
  readonly timeoutMs: number
  readonly deliveryTimeoutMs: number
}

const ADMIN_TIMEOUT_MS = 3000
const TRANSACTION_TIMEOUT_MS = 5000
/** Time allowed at the end for the last producer to initialize and for the final read. */
const LAST_MS = 20_000

export async function runTransactor(context: ClientContext, spec: TransactorSpec): Promise<void> {
  const network = new LateEnds(context.world, context.random.split('late ends'))
  const cluster = context.connect(spec.timeoutMs, spec.isPunctual === true ? undefined : network)
  const transactor = new Transactor(context, spec, cluster)
  const isPublic = context.random.split('api').chance(0.5)
  if (await transactor.makeTopics()) {
    while (!context.isOver) {
      await (isPublic ? transactor.transactInClient() : transactor.transact())
      await transactor.fetch()
      await context.rest(spec.pauseMs)
    }
    await transactor.leaveOpen()
    await transactor.readAll()
  }
  await cluster.close()
}

class Transactor {
  readonly #context: ClientContext
  readonly #spec: TransactorSpec
  readonly #cluster: Cluster
  readonly #topics: readonly string[]
  #producer: TransactionalProducer | undefined
  #client: Client | undefined
  #transactional: ReturnType<Client['transactional']> | undefined
  #reader: Fetcher | undefined
  #written = 0

  constructor(context: ClientContext, spec: TransactorSpec, cluster: Cluster) {
    this.#context = context
    this.#spec = spec
    this.#cluster = cluster
    this.#topics = [`${spec.topic}-a`, `${spec.topic}-b`]
  }

  /** Creates the topics. Returns false if the run ends first. */
  async makeTopics(): Promise<boolean> {
    const { replicas: replicationFactor } = this.#spec
    const shape = { numPartitions: 1, replicationFactor, assignments: [], configs: [] }
    const topics = this.#topics.map((name) => ({ name, ...shape }))
    const request = { topics, timeoutMs: ADMIN_TIMEOUT_MS, validateOnly: false }
    while (!this.#context.isOver) {
      try {
        const response = await this.#cluster.request(undefined, createTopics, request)
        const areThere = response.topics.every(({ errorCode }) => {
          return errorCode === NONE || errorCode === TOPIC_ALREADY_EXISTS
        })
        if (areThere) return true
      } catch (error) {
        if (error instanceof TypeError) throw error
      }
      await this.#context.pause(100)
    }
    return false
  }

  async #open(): Promise<TransactionalProducer> {
    const { topic: transactionalId, deliveryTimeoutMs } = this.#spec
    const options = { transactionalId, transactionTimeoutMs: TRANSACTION_TIMEOUT_MS }
    const producer = new TransactionalProducer(this.#cluster, { ...options, deliveryTimeoutMs })
    await producer.open()
    return producer
  }

  #enter(): Transacted {
    const { recorder, name: client } = this.#context
    const value = `${client}:${this.#written++}`
    const common = { id: this.#spec.topic, value, isFenced: false, startMs: recorder.nowMs }
    const entry: Transacted = { op: 'transacted', client, ...common, outcome: 'unknown' }
    recorder.add(entry)
    return entry
  }

  /** Begins a transaction and writes the value to every topic. */
  async #write({ value }: Transacted): Promise<TransactionalProducer> {
    this.#producer ??= await this.#open()
    const producer = this.#producer
    producer.begin()
    const record = { value: Buffer.from(value), partition: 0 }
    for (const topic of this.#topics) await producer.send(topic, [record])
    return producer
  }

  /** Runs one transaction. `meanwhile` runs after the writes and before the commit or abort. */
  async transact(meanwhile = async () => {}): Promise<void> {
    const { recorder, random } = this.#context
    const entry = this.#enter()
    let isDecided = false
    try {
      const producer = await this.#write(entry)
      await meanwhile()
      if (random.chance(this.#spec.successionChance)) {
        this.#producer = undefined
        await this.transact(() => this.#commitAsZombie(producer, entry))
        return
      }
      isDecided = !random.chance(this.#spec.abortChance)
      if (isDecided) await producer.commit()
      else await producer.abort()
      entry.outcome = isDecided ? 'committed' : 'aborted'
    } catch (error) {
      if (error instanceof TypeError) throw error
      if (!isDecided) entry.outcome = 'aborted'
      await this.#abortAfterError(entry)
    } finally {
      entry.endMs = recorder.nowMs
    }
  }

  /** Like `transact`, through the public client. It keeps its producer after other errors. */
  async transactInClient(): Promise<void> {
    const { recorder, random } = this.#context
    const { topic: id, deliveryTimeoutMs } = this.#spec
    this.#client ??= clientOn(this.#cluster, random.split('client'), { deliveryTimeoutMs })
    this.#transactional ??= this.#client.transactional(id, { timeout: TRANSACTION_TIMEOUT_MS })
    const entry = this.#enter()
    entry.outcome = 'aborted'
    try {
      await this.#transactional.transaction(async (transaction) => {
        for (const name of this.#topics) {
          await transaction.send(topic(name, { value: string }), { value: entry.value })
        }
        if (random.chance(this.#spec.successionChance)) {
          await this.#open()
          entry.isFenced = true
        } else if (random.chance(this.#spec.abortChance)) throw new Error('aborted on purpose')
        entry.outcome = 'unknown'
      })
      entry.outcome = 'committed'
    } catch (error) {
      if (error instanceof TypeError) throw error
      if (faultOf(error) === 'client') this.#transactional = undefined
      // The application repeats the work after an outage, so that must not have committed.
      else entry.outcome = 'aborted'
    } finally {
      entry.endMs = recorder.nowMs
    }
  }

  /** Leaves a transaction open, as a producer that crashes would. */
  async leaveOpen(): Promise<void> {
    const entry = this.#enter()
    entry.outcome = 'aborted'
    try {
      await this.#write(entry)
    } catch (error) {
      if (error instanceof TypeError) throw error
    }
    entry.endMs = this.#context.recorder.nowMs
  }

  /**
   * Tries to commit with a fenced producer, while the producer that took over its transactional ID
   * has a transaction open. The commit must fail.
   */
  async #commitAsZombie(producer: TransactionalProducer, entry: Transacted): Promise<void> {
    entry.isFenced = true
    try {
      await producer.commit()
      entry.outcome = 'committed'
    } catch (error) {
      if (error instanceof TypeError) throw error
    }
  }

  /**
   * Handles a failed transaction. Either aborts the transaction to learn its outcome, or leaves it
   * for the next producer to abort.
   */
  async #abortAfterError(entry: Transacted): Promise<void> {
    const producer = this.#producer
    this.#producer = undefined
    if (producer === undefined || this.#context.random.chance(0.5)) return
    try {
      await producer.abort()
      entry.outcome = 'aborted'
      this.#producer = producer
    } catch (error) {
      if (error instanceof TypeError) throw error
      const isCommitted = error instanceof KafkaError && error.code === INVALID_TXN_STATE
      if (isCommitted) entry.outcome = 'committed'
    }
  }

  /** Polls a `read_committed` consumer once and records what it sees. */
  async fetch(): Promise<void> {
    const { recorder, name: client } = this.#context
    const startMs = recorder.nowMs
    try {
      this.#reader ??= await this.#read()
      const found = await this.#poll(this.#reader)
      if (found.every((values) => values.length === 0)) return
      const common = { id: this.#spec.topic, found, isFinal: false, isStuck: false }
      recorder.add({ op: 'committed-read', client, ...common, startMs, endMs: recorder.nowMs })
    } catch (error) {
      if (error instanceof TypeError) throw error
      recorder.unread(client, error)
    }
  }

  async #read(): Promise<Fetcher> {
    const options = { startAt: 'earliest', isolation: 'committed', maxWaitMs: 100 } as const
    const reader = new Fetcher(this.#cluster, options)
    await reader.assign(this.#topics.map((topic) => ({ topic, partition: 0, offset: 0 })))
    return reader
  }

  /** Returns the new values of each topic. */
  async #poll(reader: Fetcher): Promise<string[][]> {
    const records = await reader.poll()
    return this.#topics.map((name) => {
      const own = records.filter(({ topic }) => topic === name)
      return own.map(({ value }) => value?.toString() ?? '')
    })
  }

  /** Performs the final read. Records nothing if faults make the result inconclusive. */
  async readAll(): Promise<void> {
    const { recorder, name: client, isCalm } = this.#context
    const startMs = recorder.nowMs
    const untilMs = startMs + LAST_MS
    // Initializing a new producer fences the previous one and aborts its open transaction.
    if ((await this.#persist(() => this.#open(), untilMs)) === undefined) return
    const found: string[][] = this.#topics.map(() => [])
    const reader = await this.#persist(() => this.#read(), untilMs)
    const ends = await this.#persist(() => this.#ends(), untilMs)
    if (reader === undefined || ends === undefined) return
    const isAtEnd = () => reader.positions().every(({ offset }, i) => offset >= ends[i]!)
    let isBroken = false
    while (!isAtEnd() && recorder.nowMs < untilMs) {
      try {
        const more = await this.#poll(reader)
        more.forEach((values, i) => {
          found[i]!.push(...values)
        })
      } catch (error) {
        if (error instanceof TypeError) throw error
        isBroken = true
        await this.#context.pause(100)
      }
    }
    const isStuck = !isAtEnd()
    if (isStuck && (isBroken || !isCalm)) return
    const common = { id: this.#spec.topic, found, isFinal: !isStuck, isStuck }
    recorder.add({ op: 'committed-read', client, ...common, startMs, endMs: recorder.nowMs })
  }

  /** Returns each topic's high watermark, which includes uncommitted records. */
  #ends(): Promise<number[]> {
    const all = new Fetcher(this.#cluster, { startAt: 'earliest' })
    return Promise.all(this.#topics.map((topic) => all.offset(topic, 0, 'latest')))
  }

  async #persist<T>(attempt: () => Promise<T>, untilMs: number): Promise<T | undefined> {
    while (this.#context.recorder.nowMs < untilMs) {
      try {
        return await attempt()
      } catch (error) {
        if (error instanceof TypeError) throw error
        await this.#context.pause(100)
      }
    }
    return undefined
  }
}
