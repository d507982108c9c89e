/** The public types of a handler of single records, which consumers and replays call. */

export interface ConsumerRecord<K, V> {
  readonly topic: string
  readonly partition: number
  readonly offset: number
  readonly timestampMs: number
  readonly key: K | null
  /** Null is a tombstone. */
  readonly value: V | null
  /** If several headers have the same name, this has the last one. */
  readonly headers: Readonly<Record<string, Buffer | null>>
}

export interface HandlerContext {
  /** The number of this attempt in this process, from 1. */
  readonly attempt: number
  /** Aborted when the attempt times out, or when the consumer gives up the partition. */
  readonly signal: AbortSignal
}

export type RecordHandler<K, V> = (record: ConsumerRecord<K, V>, context: HandlerContext) => unknown
