/**
 * Runs the transactions of one transactional ID, one at a time.
 *
 * Invariant: a transaction commits only if all its sends and offsets succeeded, even those that the
 * application did not await, and only if no handler attempt that runs it or whose offsets it has
 * was abandoned.
 */
import { AsyncLocalStorage } from 'node:async_hooks'
import { messageOf, UserError } from '../../../base/errors.ts'
import { checkOptionNames } from '../../../base/option-names.ts'
import { ILLEGAL_GENERATION, UNKNOWN_MEMBER_ID } from '../../../base/wire/errors.ts'
import type { Cluster } from '../cluster.ts'
import { type Attempt, ofAttempt, runningAttempt } from '../consume/attempt.ts'
import { type BatchOrigin, originOf } from '../consume/group-consumer.ts'
import { ClientError, hasCode, KafkaError } from '../errors.ts'
import type { Tracer } from '../observe/tracing.ts'
import { text, wholeMs } from '../options/values.ts'
import type { ProducerOptions } from '../producer.ts'
import { delayMs, needsNewEpoch } from '../retry.ts'
import { isFencing, TransactionalProducer } from '../transactional-producer.ts'
import type { Batch, Transaction, TransactionalOptions } from '../types.ts'
import { senderOf } from './sender.ts'

export interface TransactionsDeps {
  readonly cluster: Cluster
  readonly tracer: Tracer | undefined
  readonly producer: ProducerOptions
  /** Throws if the client is closed. */
  readonly expectOpen: () => void
  /** Lets the client wait for a transaction when it closes, and abort one that takes too long. */
  readonly track: (ended: Promise<unknown>, abort: (reason: Error) => void) => void
}

type Work<T> = (transaction: Transaction) => T | Promise<T>

/** A slow transaction is aborted this much before the coordinator would fence its producer. */
const TIMEOUT_MARGIN = 0.1
const TIMEOUT_MARGIN_MS_MAX = 2000
const FINISHED = 'so this producer is finished and rejects all later transactions'
const OR_REPLACE = 'or create a new producer with client.transactional()'

/** Emptied when the transaction ends, because a timer that it has set keeps the whole store. */
interface Enclosing {
  owner: Transactions | undefined
  calls: Calls | undefined
}

/**
 * Tells a nested call, which would wait for itself, from a concurrent one. All producers share it,
 * because each storage leaves a property on long-lived async resources.
 */
const enclosing = new AsyncLocalStorage<readonly Enclosing[]>()

/** Whether the caller runs inside a transaction that has sent records to a topic. */
export function isInTransactionOn(topic: string): boolean {
  return (enclosing.getStore() ?? []).some(
    ({ calls }) =>
      calls?.isOver === false && calls.attempt === runningAttempt() && calls.topics.has(topic),
  )
}

export class Transactions {
  readonly #deps: TransactionsDeps
  readonly #id: string
  readonly #producer: TransactionalProducer
  readonly #timeoutMs: number
  #last: Promise<unknown>
  #lastAttempt: Attempt | undefined
  /** Set once the producer is fenced, or after a commit that may have succeeded. */
  #finished: Error | undefined

  constructor(deps: TransactionsDeps, id: string, options: TransactionalOptions) {
    checkOptionNames('transactional()', options, { timeout: true })
    this.#deps = deps
    this.#id = text('the transactional ID', id)
    const transactionTimeoutMs = wholeMs('timeout', options.timeout ?? '1m', 1)
    this.#timeoutMs = transactionTimeoutMs
    this.#producer = new TransactionalProducer(deps.cluster, {
      ...deps.producer,
      transactionalId: id,
      transactionTimeoutMs,
    })
    // A predecessor's open transaction blocks the consumer that would start the first one here.
    // If this fails, the first transaction tries again and reports the error.
    this.#last = this.#reset().catch(() => {})
  }

  async run<T>(work: Work<T>): Promise<T> {
    if (typeof work !== 'function') throw new UserError('transaction() needs a function')
    const attempt = runningAttempt()
    const outer = enclosing.getStore()?.find(({ owner }) => owner === this)?.calls
    // A handler that a transaction has started, for example with `resume`, is not part of it.
    if (outer?.isOver === false && outer.attempt === attempt)
      throw new UserError(`transactions of ${this.#id} cannot be nested; pass the outer one on`)
    this.#deps.expectOpen()
    attempt?.throwIfAbandoned()
    const { clock } = this.#deps.cluster
    const calls = new Calls(attempt)
    // Time behind the attempt's own transactions is its own.
    if (attempt !== undefined && attempt !== this.#lastAttempt) {
      attempt.queuedSinceMs ??= clock.monotonicMs()
    }
    this.#lastAttempt = attempt
    const interrupt = () => calls.interrupt(attempt!.signal.reason)
    attempt?.signal.addEventListener('abort', interrupt)
    const result = this.#last
      .then(() => {
        if (attempt?.queuedSinceMs !== undefined) {
          attempt.queuedMs += clock.monotonicMs() - attempt.queuedSinceMs
          attempt.queuedSinceMs = undefined
        }
        return this.#run(work, calls)
      })
      .finally(() => attempt?.signal.removeEventListener('abort', interrupt))
    this.#last = result.catch(() => {})
    this.#deps.track(this.#last, (reason) => calls.interrupt(reason))
    return result
  }

  async #run<T>(work: Work<T>, calls: Calls): Promise<T> {
    if (calls.isOver) return calls.interrupted
    const { cluster, tracer } = this.#deps
    await ofAttempt(cluster.clock, this.#begin())
    const attempts: Attempt[] = []
    const send = senderOf(cluster.clock, tracer, (topic, records) => {
      calls.topics.add(topic)
      return this.#producer.send(topic, records)
    })
    let offsets: Promise<void> = Promise.resolve()
    const transaction: Transaction = {
      send: ((topic, records) =>
        calls.add(() => send(topic, records as never))) as Transaction['send'],
      commitOffsets: (batch) => {
        return calls.add(() => {
          offsets = offsets.then(() => this.#commitOffsets(batch, attempts))
          return ofAttempt(cluster.clock, offsets)
        })
      },
    }
    const limitMs =
      this.#timeoutMs - Math.min(this.#timeoutMs * TIMEOUT_MARGIN, TIMEOUT_MARGIN_MS_MAX)
    const timer = cluster.clock.after(limitMs, () => {
      const message = `a transaction of ${this.#id} exceeded its timeout of ${this.#timeoutMs} ms`
      calls.interrupt(new DOMException(message, 'TimeoutError'))
    })
    let committed: Promise<void> | undefined
    const outer = (enclosing.getStore() ?? []).filter((one) => one.calls?.isOver === false)
    const entry: Enclosing = { owner: this, calls }
    try {
      const working = enclosing.run([entry, ...outer], work, transaction)
      const result = await Promise.race([working, calls.interrupted])
      const failure = await calls.end()
      if (failure !== undefined) throw failure.error
      for (const attempt of [calls.attempt, ...attempts]) attempt?.throwIfAbandoned()
      committed = ofAttempt(cluster.clock, this.#commit())
      for (const attempt of attempts) attempt.commit = committed
      await committed
      return result
    } catch (error) {
      // The application may have wrapped the producer's error, or thrown that of another producer.
      const failure = await calls.end()
      const own = committed === undefined ? failure?.error : error
      if (this.#finished !== undefined) throw error
      // If this fails too, the next transaction tries again.
      const obstacle: unknown = await this.#reset().catch((failure: unknown) => failure)
      if (!needsNewEpoch(own)) throw error
      const message = `a transaction of ${this.#id} was aborted, and can be repeated`
      const text = `${message} (${messageOf(own)})`
      throw obstacle ?? new ClientError('aborted', text, { cause: error })
    } finally {
      timer.cancel()
      entry.owner = entry.calls = undefined
    }
  }

  async #commit(): Promise<void> {
    try {
      await this.#producer.commit()
    } catch (cause) {
      if (this.#producer.state !== 'undecided' && !(await this.#mayHaveCommitted())) throw cause
      const message = `a commit of ${this.#id} has an unknown outcome (${messageOf(cause)})`
      const text = `${message}, ${FINISHED}; restart from the committed offsets, ${OR_REPLACE}`
      throw this.#finish(new ClientError('timeout', text, { cause, isFinal: true }))
    }
  }

  #finish(error: KafkaError | ClientError): Error {
    this.#finished = Object.assign(error, { isProducerFinished: true })
    return error
  }

  /**
   * A successor fences the retry of a commit even if the first attempt has succeeded. If the
   * producer gets its ID back, the coordinator has fenced it instead, by aborting the transaction.
   */
  async #mayHaveCommitted(): Promise<boolean> {
    if (!this.#producer.wasCommitRetried) return false
    return this.#reset().then(
      () => false,
      () => true,
    )
  }

  async #begin(): Promise<void> {
    if (this.#finished !== undefined) throw this.#finished
    if (this.#producer.state !== 'ready') await this.#reset()
    this.#producer.begin()
  }

  /** Makes the producer ready. Throws PRODUCER_FENCED if another producer has taken its ID. */
  async #reset(): Promise<void> {
    const producer = this.#producer
    if (producer.state !== 'new') {
      await producer.abort().catch((error: unknown) => {
        if (!needsNewEpoch(error)) throw error
      })
    }
    if (producer.state === 'ready') return
    await producer.open().catch((error: unknown) => {
      if (producer.state === 'new' || !isFencing(error)) throw error
      const message = `a newer producer has taken the transactional ID ${this.#id}, ${FINISHED}`
      const text = `${message}; give each running producer its own ID, and restart ${OR_REPLACE}`
      throw this.#finish(new KafkaError((error as KafkaError).code, text))
    })
  }

  async #commitOffsets(batch: Batch<unknown, unknown>, attempts: Attempt[]): Promise<void> {
    const origin = originOf(batch)
    if (origin === undefined)
      throw new UserError('commitOffsets() needs a batch that consumeBatches() has passed')
    const { cluster } = this.#deps
    const { subscription, claim, serial, offset, attempt } = origin
    attempt.throwIfAbandoned()
    attempts.push(attempt)
    if (claim.serial === serial) claim.floorOffset = Math.max(claim.floorOffset, offset)
    await subscription.prepareCommit(claim.topic)
    const deadlineMs = cluster.clock.monotonicMs() + cluster.options.timeoutMs
    for (let failures = 1; ; failures++) {
      try {
        const position = subscription.commitOf(claim, offset)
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
  isOver = false
  readonly topics = new Set<string>()
  #reject: (reason: Error) => void = () => {}
  /** Rejects when the transaction stops waiting for the application. */
  readonly interrupted = new Promise<never>((_, reject) => {
    this.#reject = reject
  })

  /** The handler attempt that runs the transaction. */
  readonly attempt: Attempt | undefined

  constructor(attempt: Attempt | undefined) {
    this.attempt = attempt
    this.interrupted.catch(() => {})
  }

  interrupt(reason: Error): void {
    if (this.isOver) return
    this.isOver = true
    this.#failure ??= { error: reason }
    this.#reject(reason)
  }

  add<T>(call: () => Promise<T>): Promise<T> {
    if (this.isOver || this.#failure !== undefined) {
      const text = 'the transaction has ended; await all its work before returning'
      const rejected = Promise.reject(
        this.#failure?.error ?? new UserError(text, 1, { code: 'closed' }),
      )
      // The transaction itself reports the failure.
      if (this.#failure !== undefined) rejected.catch(() => {})
      return rejected
    }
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
    this.isOver = true
    await Promise.all(this.#pending)
    return this.#failure
  }
}
