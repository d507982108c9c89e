/**
 * Runs the transactions of one transactional ID, one at a time.
 *
 * Invariant: a transaction commits only if all its sends and offsets succeeded, even those that the
 * application did not await.
 */
import { messageOf, UserError } from '../../base/errors.ts'
import { checkOptionNames } from '../../base/option-names.ts'
import { ILLEGAL_GENERATION, UNKNOWN_MEMBER_ID } from '../../wire/errors.ts'
import type { Cluster } from '../cluster.ts'
import { type BatchOrigin, originOf } from '../consume/group-consumer.ts'
import { hasCode, KafkaError } from '../errors.ts'
import type { Tracer } from '../observe/tracing.ts'
import { text, wholeMs } from '../options/values.ts'
import type { Child } from '../parent.ts'
import type { ProducerOptions } from '../producer.ts'
import { delayMs } from '../retry.ts'
import { TransactionalProducer } from '../transactional-producer.ts'
import type { Batch, Transaction, TransactionalOptions } from '../types.ts'
import { senderOf } from './sender.ts'

export interface TransactionsDeps {
  readonly cluster: Cluster
  readonly tracer: Tracer | undefined
  readonly producer: ProducerOptions
  /** Throws if the client is closed. */
  readonly expectOpen: () => void
  readonly adopt: (child: Child) => () => void
}

export class Transactions {
  readonly #deps: TransactionsDeps
  readonly #id: string
  readonly #producer: TransactionalProducer
  #last: Promise<unknown> = Promise.resolve()
  /** Set when a commit has an unknown outcome. Repeating that work could write it twice. */
  #inDoubt: Error | undefined

  constructor(deps: TransactionsDeps, id: string, options: TransactionalOptions) {
    checkOptionNames('transactional()', options, { timeout: true })
    this.#deps = deps
    this.#id = text('the transactional ID', id)
    const transactionTimeoutMs = wholeMs('timeout', options.timeout ?? '1m', 1)
    this.#producer = new TransactionalProducer(deps.cluster, {
      ...deps.producer,
      transactionalId: id,
      transactionTimeoutMs,
    })
  }

  async run<T>(work: (transaction: Transaction) => T | Promise<T>): Promise<T> {
    if (typeof work !== 'function') throw new UserError('transaction() needs a function')
    this.#deps.expectOpen()
    const result = this.#last.then(() => this.#run(work))
    const ended = async () => void (await result.catch(() => {}))
    this.#last = ended().then(this.#deps.adopt({ drain: ended, close: ended }))
    return result
  }

  async #run<T>(work: (transaction: Transaction) => T | Promise<T>): Promise<T> {
    await this.#begin()
    const calls = new Calls()
    const { cluster, tracer } = this.#deps
    const send = senderOf(cluster.clock, tracer, (topic, records) =>
      this.#producer.send(topic, records),
    )
    let offsets: Promise<void> = Promise.resolve()
    const transaction: Transaction = {
      send: ((topic, records) =>
        calls.add(() => send(topic, records as never))) as Transaction['send'],
      commitOffsets: (batch) => {
        return calls.add(() => {
          offsets = offsets.then(() => this.#commitOffsets(batch))
          return offsets
        })
      },
    }
    try {
      const result = await work(transaction)
      const failure = await calls.end()
      if (failure !== undefined) throw failure.error
      await this.#producer.commit()
      return result
    } catch (error) {
      await calls.end()
      if (this.#producer.state === 'undecided') {
        const message = `a commit of ${this.#id} has an unknown outcome (${messageOf(error)})`
        this.#inDoubt = new Error(`${message}; restart from the committed offsets`, {
          cause: error,
        })
        throw this.#inDoubt
      }
      // If this fails too, the next transaction tries again.
      await this.#producer.abort().catch(() => {})
      throw error
    }
  }

  async #begin(): Promise<void> {
    if (this.#inDoubt !== undefined) throw this.#inDoubt
    const { state } = this.#producer
    if (state === 'new') await this.#producer.open()
    else if (state !== 'ready') await this.#producer.abort()
    this.#producer.begin()
  }

  async #commitOffsets(batch: Batch<unknown, unknown>): Promise<void> {
    const origin = originOf(batch)
    if (origin === undefined)
      throw new UserError('commitOffsets() needs a batch that consumeBatches() has passed')
    const { cluster } = this.#deps
    const { subscription, claim, serial, offset } = origin
    if (claim.serial === serial) claim.floorOffset = Math.max(claim.floorOffset, offset)
    await subscription.untilCommitted()
    const deadlineMs = cluster.clock.monotonicMs() + cluster.options.timeoutMs
    for (let failures = 1; ; failures++) {
      try {
        const position = { topic: claim.topic, partition: claim.partition, offset, epoch: -1 }
        return await this.#producer.sendOffsets(memberOf(origin), [position])
      } catch (error) {
        // A rebalance that leaves the partition with this member has changed the generation.
        const isLate =
          hasCode(error, [ILLEGAL_GENERATION]) && cluster.clock.monotonicMs() < deadlineMs
        if (!isLate) throw error
        await cluster.pause(delayMs(failures))
      }
    }
  }
}

/** Throws unless the member still has the batch's partition, which fences a zombie (KIP-447). */
function memberOf({ subscription, claim, group, instanceId }: BatchOrigin) {
  const identity = subscription.membership?.identity
  if (identity !== undefined && claim.state !== 'dropped') return { ...identity, group, instanceId }
  const message = `the consumer no longer has ${claim.topic}-${claim.partition}`
  throw new KafkaError(UNKNOWN_MEMBER_ID, message, true)
}

/** The calls that the application makes on one transaction. */
class Calls {
  readonly #pending: Promise<unknown>[] = []
  #failure: { readonly error: unknown } | undefined
  #isOver = false

  add<T>(call: () => Promise<T>): Promise<T> {
    if (this.#isOver)
      return Promise.reject(
        new UserError('the transaction has ended; await all its work before returning'),
      )
    const result = call()
    this.#pending.push(
      result.catch((error: unknown) => {
        this.#failure ??= { error }
      }),
    )
    return result
  }

  /** Accepts no more calls, waits for the others, and returns the first failure. */
  async end(): Promise<{ readonly error: unknown } | undefined> {
    this.#isOver = true
    await Promise.all(this.#pending)
    return this.#failure
  }
}
