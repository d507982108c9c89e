/**
 * The result of a coordinator operation, following Kafka's "decide, then replay" model. Deciding
 * changes no durable state. The runtime appends the records, replays them, and responds once they
 * are replicated.
 *
 * State that is never logged, such as sessions and pending joins, is volatile. Deciding may change
 * it, and it is discarded when the shard is unloaded.
 */

/**
 * Identifies a producer's transaction. The epoch is needed because the producer's next transaction
 * may start while this one is still ending.
 */
export interface OpenTransaction {
  readonly producerId: number
  readonly producerEpoch: number
}

/** Describes records that exceed the topic's `max.message.bytes`. */
export interface Excess {
  readonly bytes: number
  readonly limitBytes: number
}

export interface Decision<Response, R> {
  readonly records: readonly R[]
  readonly response: Response
  /** If false, the records are not replayed and `settled` updates the state instead. */
  readonly isReplayed?: boolean
  /** If true, the records must be written in one batch. */
  readonly isAtomic?: boolean
  /**
   * Called with 0 once the records are replicated, or with a client-facing error code if they were
   * rejected or timed out. Not called if the shard is unloaded.
   */
  readonly settled?: (error: number, excess?: Excess) => Change<R> | undefined
  /**
   * Called once the records are replicated, however long that takes. Only then is it safe to act on
   * them. Not called if the shard is unloaded; the next load finds the records instead.
   */
  readonly replicated?: () => void
  /**
   * If set, the records take effect only when this transaction commits. They are written in a batch
   * of their own, so that the log can reject a fenced producer without affecting other records.
   */
  readonly transaction?: OpenTransaction
  /** If true, no request is waiting for the records, so they may linger to share a batch. */
  readonly isPatient?: boolean
  /** If true, the response waits until the current state is replicated, even with no records. */
  readonly isConfirmed?: boolean
}

/** A decision without a response: it comes from a timer, or responds through a callback. */
export type Change<R> = Decision<undefined, R>

const NO_RECORDS: readonly never[] = Object.freeze([])

/** A change that writes nothing. */
export const UNCHANGED: Change<never> = { records: NO_RECORDS, response: undefined }

/**
 * Returns a response that writes no records but is sent only once the current state is replicated,
 * so that it remains true after a failover.
 */
export function confirm<Response>(response: Response): Decision<Response, never> {
  return { records: NO_RECORDS, response, isConfirmed: true }
}

/** An immediate response without records. */
export function response<Response>(response: Response): Decision<Response, never> {
  return { records: NO_RECORDS, response }
}
