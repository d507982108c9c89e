/** One pass over a topic without a group, which ends with the client or with a signal. */
import { UserError } from '../../../base/errors.ts'
import { ClientError } from '../errors.ts'
import type { ConsumedRecord } from '../fetched-batches.ts'
import { isInTransactionOn } from '../produce/transactions.ts'
import { whenReady } from '../topics/codec.ts'
import { runningAttempt } from './attempt.ts'
import type { ConsumerDeps } from './group-consumer.ts'
import { recordBatches } from './record-batches.ts'
import { Subscription, type SubscriptionOptions } from './subscription.ts'

const BATCH_RECORDS = 500
export const GAP_REMEDY = 'pass { skipGaps: true }'

export interface ReadingPlan
  extends Pick<
    SubscriptionOptions,
    'partitions' | 'from' | 'resumed' | 'until' | 'isolation' | 'skipGaps' | 'onTopic'
  > {
  readonly signal: AbortSignal | undefined
}

export function expectOutsideTransaction(what: string, topic: string): void {
  if (!isInTransactionOn(topic)) return
  throw new UserError(
    `${what} would wait for its own transaction, which has sent to ${topic}; ` +
      'read before the first send, or after the transaction',
  )
}

export class Reading {
  readonly subscription: Subscription
  readonly #deps: ConsumerDeps
  readonly #topic: string
  readonly #plan: ReadingPlan

  constructor(deps: ConsumerDeps, topic: string, plan: ReadingPlan) {
    const { signal, ...rest } = plan
    signal?.throwIfAborted()
    if (plan.until === 'latest' && plan.isolation === 'committed')
      expectOutsideTransaction('read()', topic)
    this.#deps = deps
    this.#topic = topic
    this.#plan = plan
    this.subscription = new Subscription(deps.cluster.sibling(), {
      ...rest,
      topics: [topic],
      gapRemedy: GAP_REMEDY,
      rack: deps.rack,
      drainTimeoutMs: 0,
      outlastsOutages: true,
      log: deps.host.log,
    })
  }

  /** `onTurn` is called whenever all the records that were yielded are finished. */
  async *batches(onTurn?: () => void): AsyncGenerator<ConsumedRecord[], void> {
    const { subscription } = this
    const { signal, until } = this.#plan
    const isBounded = until !== undefined
    const abort = () => subscription.fail(signal!.reason)
    const close = () => {
      // An iteration that ends early must not look like one that has read everything.
      const text = `the client was closed while reading ${this.#topic}`
      if (isBounded) subscription.fail(new ClientError('closed', text))
      return subscription.close()
    }
    // A handler's read continues for as long as the client waits for that handler.
    const drain = runningAttempt() === undefined ? close : async () => {}
    const leaveClient = this.#deps.adopt({ drain, close })
    signal?.addEventListener('abort', abort)
    try {
      yield* recordBatches(subscription, { limit: () => BATCH_RECORDS, isBounded, onTurn })
    } finally {
      signal?.removeEventListener('abort', abort)
      leaveClient()
    }
  }

  /** Waits for the schemas that `decode` needs. Resolves with undefined if the reading ends. */
  whenReady<T>(decode: () => T): Promise<{ readonly value: T } | undefined> {
    const report = (reason: string) =>
      this.#deps.host.log(reason, { event: 'client.codec_waiting', topic: this.#topic })
    return whenReady(decode, () => !this.subscription.isClosing, report)
  }
}
