/** The public types of `odradek/client`. `docs/build/client.md` describes them. */

import type { Admin, Offset, TopicName, TopicPartition } from './admin/types.ts'
import type { ConsumerRecord, HandlerContext, RecordHandler } from './consume/handler.ts'
import type { LibraryOptions } from './options/connection-options.ts'
import type { Duration } from './options/duration.ts'
import type { Topic } from './topics/topic.ts'

export type { ConsumerRecord, HandlerContext, RecordHandler } from './consume/handler.ts'

export interface ClientOptions extends LibraryOptions {
  /** Identifies the application in quotas and logs. Default: 'odradek'. */
  readonly clientId?: string | undefined
  /** Default: 'none'. */
  readonly compression?: 'none' | 'gzip' | 'snappy' | 'lz4' | 'zstd' | undefined
  /** How long a send is retried. Default: 2 minutes. */
  readonly deliveryTimeout?: Duration | undefined
  /** `ready` waits while this many bytes are unacknowledged. Default: 32 MiB. */
  readonly maxBufferedBytes?: number | undefined
  /**
   * The client whose partitioner is used for keys. 'java' also matches KafkaJS 2, and
   * 'kafkajs-legacy' matches KafkaJS 1 and its `LegacyPartitioner`. Default: 'java'.
   */
  readonly partitioner?: 'java' | 'librdkafka' | 'kafkajs-legacy' | undefined
  /** The client's rack, for fetching from a follower in that rack (KIP-392). */
  readonly rack?: string | undefined
}

export interface Sender {
  /** Resolves when all in-sync replicas have the record. Rejects with SendError. */
  send<K, V>(
    topic: Topic<K, V>,
    record: ProducerRecord<NoInfer<K>, NoInfer<V>>,
  ): Promise<RecordPosition>
  /** Resolves with the position of each record. Outside a transaction, the call is not atomic. */
  send<K, V>(
    topic: Topic<K, V>,
    records: readonly ProducerRecord<NoInfer<K>, NoInfer<V>>[],
  ): Promise<RecordPosition[]>
}

type KeyOf<T> = T extends Topic<infer K, unknown> ? K : never
type ValueOf<T> = T extends Topic<unknown, infer V> ? V : never

export interface Client extends Sender {
  readonly admin: Admin
  /** Backpressure for a loop that does not await its sends: resolves when the buffer has space. */
  ready(): Promise<void>
  /** Joins a consumer group, and calls the handler for each record. Resolves once it has joined. */
  consume<K, V, Other extends Topic<unknown, unknown> = never>(
    topics: Topic<K, V> | readonly (Topic<K, V> | Other)[],
    options: ConsumeOptions,
    handler: RecordHandler<K | KeyOf<Other>, V | ValueOf<Other>>,
  ): Promise<Consumer>
  /** Like `consume`, but passes consecutive records of one partition together. */
  consumeBatches<K, V, Other extends Topic<unknown, unknown> = never>(
    topics: Topic<K, V> | readonly (Topic<K, V> | Other)[],
    options: ConsumeBatchesOptions,
    handler: BatchHandler<K | KeyOf<Other>, V | ValueOf<Other>>,
  ): Promise<Consumer>
  /** Reads a topic without a group, and commits nothing. */
  read<K, V>(topic: Topic<K, V>, options?: ReadOptions<NoInfer<K>>): Records<K, V>
  /** Loads a compacted topic into memory, and keeps it current. */
  table<K, V>(topic: Topic<K, V>, options?: TableOptions): Promise<Table<K, V>>
  /** Reads a topic once for the whole process, and keeps its recent records for followers. */
  feed<K, V>(topic: Topic<K, V>, options?: FeedOptions): Promise<Feed<K, V>>
  /** Returns a producer for transactions. Its first one fences earlier producers with this ID. */
  transactional(id: string, options?: TransactionalOptions): TransactionalProducer
  /** Closes the consumers, then waits for pending sends and transactions, and disconnects. */
  close(): Promise<void>
  [Symbol.asyncDispose](): Promise<void>
}

export interface ProducerRecord<K, V> {
  /** Records with the same key go to the same partition. */
  readonly key?: K | null | undefined
  /** Null is a tombstone. */
  readonly value: V | null
  readonly headers?: Readonly<Record<string, string | Uint8Array | null>> | undefined
  readonly partition?: number | undefined
  /** Default: the time of the call. */
  readonly timestampMs?: number | undefined
}

export interface RecordPosition {
  readonly partition: number
  readonly offset: number
}

export interface Batch<K, V> extends TopicPartition {
  /** At least one record, in offset order. */
  readonly records: readonly ConsumerRecord<K, V>[]
}

export type BatchHandler<K, V> = (batch: Batch<K, V>, context: HandlerContext) => unknown

/** A number is an offset, and a date selects the first record from that time on. */
export type Position = 'earliest' | 'latest' | number | Date
export type Isolation = 'read_committed' | 'read_uncommitted'

export interface ConsumeOptions {
  readonly group: string
  /** Where to start in a partition for which the group has no offset. Default: 'earliest'. */
  readonly from?: 'earliest' | 'latest' | Date | undefined
  /** How many handlers run at a time. Records with the same key never overlap. Default: 1. */
  readonly concurrency?: number | undefined
  /** How often the handler is attempted, with a growing backoff. Default: 1. */
  readonly attempts?: number | undefined
  /** The topic for records that fail. Without one, such a record stops the consumer. */
  readonly deadLetter?: string | undefined
  /** An attempt that takes longer fails. Default: 5 minutes. */
  readonly timeout?: Duration | undefined
  /** How long `close`, a rebalance and a timeout wait for running handlers. Default: 30 s. */
  readonly closeTimeout?: Duration | undefined
  /** How often the offsets of finished records are committed. Default: 1 s. */
  readonly commitEvery?: Duration | undefined
  /** Default: 'read_committed'. */
  readonly isolation?: Isolation | undefined
  /** Continues after records that were deleted unread, instead of stopping. Default: false. */
  readonly skipGaps?: boolean | undefined
  /** Default: 'consumer' (KIP-848) if the broker and the group support it, otherwise 'classic'. */
  readonly protocol?: 'consumer' | 'classic' | undefined
  /** Selects the classic protocol. Under KIP-848, the broker sets the timeout. Default: 45 s. */
  readonly sessionTimeout?: Duration | undefined
  /** Makes this a static member (KIP-345), by default with the classic protocol. */
  readonly instanceId?: string | undefined
  /** Called when the consumer gains partitions. Their handlers start when it has finished. */
  readonly onAssigned?: ((partitions: readonly TopicPartition[]) => unknown) | undefined
  /**
   * Called when the consumer gives up partitions: after their handlers and before the last commit,
   * or with `isLost` when another member may have them already.
   */
  readonly onRevoked?:
    | ((partitions: readonly TopicPartition[], how: { readonly isLost: boolean }) => unknown)
    | undefined
}

export interface ConsumerHealth {
  /** True if the status is 'running', as it also is during a pause or a rebalance. */
  readonly isReady: boolean
  /** 'disconnected' from the group's coordinator, or 'stalled' by a partition or a callback. */
  readonly status: 'running' | 'disconnected' | 'stalled' | 'closed' | 'failed'
  /** Says why the consumer is not ready. */
  readonly reason?: string
}

export interface ConsumeBatchesOptions extends ConsumeOptions {
  /** The maximum number of records in a batch. Default: 500. */
  readonly batch?: number | undefined
}

export interface Consumer {
  /** Resolves when the consumer is closed, and rejects if it stops because of an error. */
  readonly done: Promise<void>
  /** The partitions that the consumer has now. */
  readonly assignment: readonly TopicPartition[]
  /** Reports what the consumer has last observed, for a readiness probe. It sends no request. */
  health(): ConsumerHealth
  /** Starts no more handlers for all partitions, a topic or one partition, until `resume`. */
  pause(topic?: TopicName, partition?: number): void
  resume(topic?: TopicName, partition?: number): void
  /** Continues an assigned partition at another position, once its running handlers have ended. */
  seek(topic: TopicName, partition: number, to: Position | Offset): Promise<void>
  /** Waits for running handlers, commits and leaves the group. A handler must not await it. */
  close(): Promise<void>
  [Symbol.asyncDispose](): Promise<void>
}

export interface ReadOptions<K = never> {
  /** Default: 'earliest'. */
  readonly from?: Position | Offset | undefined
  /** Ends before this position, waiting for offsets and open transactions. Default: never. */
  readonly until?: Position | Offset | undefined
  /** The `position` of an earlier read, which replaces `from`. */
  readonly resume?: string | undefined
  /** Reads the history of one key, up to the present. It excludes `from` and `until`. */
  readonly key?: K
  /** Default: all. */
  readonly partitions?: readonly number[] | undefined
  /** Default: 'read_committed'. */
  readonly isolation?: Isolation | undefined
  /** Continues after records that were deleted unread, instead of throwing. Default: false. */
  readonly skipGaps?: boolean | undefined
  /** Ends the iteration with the signal's reason. */
  readonly signal?: AbortSignal | undefined
}

export interface Records<K, V> extends AsyncGenerator<ConsumerRecord<K, V>, void> {
  /** The place after the last record, in all partitions. Undefined before the read has begun. */
  readonly position: string | undefined
}

export interface TableOptions {
  /** The table fails if its rows take more memory. Default: a quarter of the heap limit. */
  readonly maxBytes?: number | undefined
  /** A row is deleted this long after its record's timestamp. Default: never. */
  readonly ttl?: Duration | undefined
}

export interface TableRow<K, V> {
  readonly key: K
  /** Null if the row was deleted. */
  readonly value: V | null
}

export interface TableLag {
  /** The offsets that the table has yet to read, as far as it knows. */
  readonly offsets: number
  /** The table has every committed record that is older than this. It grows during an outage. */
  readonly ms: number
}

/** The latest value of each key. Every call throws once the table has failed or is closed. */
export interface Table<K, V> {
  /** Resolves when the table is closed, and rejects if it fails. */
  readonly done: Promise<void>
  readonly size: number
  get(key: K): V | undefined
  entries(): Generator<[K, V], void>
  /** Yields the present rows, and then the changes. A slow loop gets a key's latest value only. */
  watch(options?: { signal?: AbortSignal | undefined }): AsyncGenerator<TableRow<K, V>, void>
  lag(): TableLag
  /** Resolves when the table has every record that was acknowledged before the call. */
  sync(options?: { signal?: AbortSignal | undefined }): Promise<void>
  close(): Promise<void>
  [Symbol.asyncDispose](): Promise<void>
}

export interface FeedOptions {
  /** How long a record is kept. Default: 10 minutes. */
  readonly keep?: Duration | undefined
  /** The oldest records are dropped early beyond this. Default: a quarter of the heap limit. */
  readonly maxBytes?: number | undefined
}

export interface FollowOptions {
  /** The `position` of the last record that was received. Default: yield all that are kept. */
  readonly after?: string | null | undefined
  /** Ends the iteration with the signal's reason. */
  readonly signal?: AbortSignal | undefined
}

export interface FeedRecord<K, V> extends ConsumerRecord<K, V> {
  readonly key: K
  /** Identifies the record in every feed of its topic. It fits the ID of a server-sent event. */
  readonly position: string
}

/** The recent committed records of a topic, by key. */
export interface Feed<K, V> {
  /** Resolves when the feed is closed, and rejects if it fails. Its followers end likewise. */
  readonly done: Promise<void>
  /**
   * Yields a key's kept records and then its new ones, without a gap or a repeat. Throws UserError
   * with the code 'missing' if the feed no longer has `after`, or the next record of a slow loop.
   */
  follow(key: K, options?: FollowOptions): AsyncGenerator<FeedRecord<K, V>, void>
  close(): Promise<void>
  [Symbol.asyncDispose](): Promise<void>
}

export interface TransactionalOptions {
  /** A transaction that would stay open for longer is aborted. Default: 1 minute. */
  readonly timeout?: Duration | undefined
}

export interface TransactionalProducer {
  /** Commits when `run` returns, and aborts when it throws. Concurrent calls take turns. */
  transaction<T>(run: (transaction: Transaction) => T | Promise<T>): Promise<T>
}

export interface Transaction extends Sender {
  /** Commits the offset after a batch of `consumeBatches` together with the transaction. */
  commitOffsets(batch: Batch<unknown, unknown>): Promise<void>
}
