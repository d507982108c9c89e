/**
 * The broker interface that request handlers use, implemented in `node/`. This file has the data
 * plane, which is called for every Produce and Fetch. It allocates no promise, closure or object
 * per request: results are written into objects that the caller owns and reuses.
 */

import type { BatchSummary } from '../base/wire/batch/batch-summary.ts'
import type { SummaryRules } from '../base/wire/batch/batch-validation.ts'
import type { BackupsPort } from '../base/wire/messages/backups.ts'
import type { MirrorPort } from '../base/wire/messages/mirror.ts'
import type { AppendOutcome, ReadPlan } from '../storage/log/partition-log.ts'
import type {
  AuthorizerPort,
  ClusterPort,
  ConfigsPort,
  ControllerPort,
  GroupsPort,
  ProducersPort,
  QuotasPort,
  TopicsPort,
  TransactionsPort,
  UsersPort,
} from './control.ts'
import type { NodeEndpoint } from './node-endpoint.ts'
import type { QueuesPort, ShareFetchesPort, ShareGroupsPort } from './share-ports.ts'
import type { TelemetryPort } from './telemetry-port.ts'

export type { AppendOutcome, NodeEndpoint, ReadPlan }

/** Waits for an append to be replicated. One object may wait in several slots. */
export interface AckWaiter {
  /** Called once per slot. `error` is 0 if the append is durable on all in-sync replicas. */
  onAck(slot: number, error: number): void
}

/** Waits for new data in a partition, as a delayed fetch does. */
export interface DataWaiter {
  /**
   * Called when the high watermark or leader changes, or the partition is removed. Called at most
   * once per event loop iteration.
   */
  onData(): void
}

export type Isolation = 'uncommitted' | 'committed'

/** A leader or follower replica on this node. After it is removed, its methods return errors. */
export interface PartitionPort {
  readonly topic: string
  readonly topicId: string
  readonly index: number
  /** -1 if there is no leader. */
  readonly leaderId: number
  readonly leaderEpoch: number
  /** The log start offset as clients see it, which includes the records in the tier. */
  readonly earliestOffset: number
  readonly logEndOffset: number
  readonly highWatermark: number
  readonly lastStableOffset: number
  readonly reads: PartitionReads
  readonly writes: PartitionWrites
  /** Incremented by the code that writes fetch responses. */
  readonly traffic: { recordsOut: number; bytesOut: number }
}

export interface PartitionWrites {
  /** True if an append with acks=all would fail with NOT_LEADER_OR_FOLLOWER. */
  readonly isReplaced?: boolean
  /** The monotonic time at which this replica became the leader, if it is the leader. */
  readonly leadingSinceMs?: number | undefined
  readonly rules?: SummaryRules
  /**
   * Appends the single batch in source[start, end) as the leader, and writes the result or Kafka
   * error code to `outcome`. Keeps no reference to `source`.
   */
  append(
    source: Buffer,
    start: number,
    end: number,
    options: ProduceOptions,
    outcome: AppendOutcome,
  ): void
  /** Whether the producer has an open transaction in this partition in this epoch. */
  isInTransaction(producerId: number, producerEpoch: number): boolean
  /** Returns true if the log knows the producer's last sequence number, and so checks the next. */
  knowsSequence(producerId: number): boolean
  /** The offset of the producer's last transaction marker, or -1 if there is none. */
  lastMarkerOffset(producerId: number): number
  /** After an append with acks=all, whether `lastOffset` is already below the high watermark. */
  isReplicated(lastOffset: number): boolean
  /**
   * Notifies `waiter` once `lastOffset` is below the high watermark, or with an error if the
   * partition fails (KAFKA_STORAGE_ERROR), loses leadership (NOT_LEADER_OR_FOLLOWER), or the
   * monotonic `deadlineMs` passes (REQUEST_TIMED_OUT). Never calls back synchronously.
   */
  awaitReplication(lastOffset: number, deadlineMs: number, waiter: AckWaiter, slot: number): void

  /**
   * For acks=1: notifies `waiter` at the end of this event loop iteration, once the records are in
   * the page cache or the write has failed (KAFKA_STORAGE_ERROR). Logs are flushed before
   * connections, so the response is still sent in the same iteration.
   */
  awaitWrite(lastOffset: number, waiter: AckWaiter, slot: number): void
}

export interface PartitionReads {
  /** False on a new leader whose high watermark may be behind its predecessor's (KIP-207). */
  readonly isWatermarkKnown: boolean
  /**
   * Returns 0 if this replica can serve a read, or else NOT_LEADER_OR_FOLLOWER,
   * FENCED_LEADER_EPOCH, UNKNOWN_LEADER_EPOCH or KAFKA_STORAGE_ERROR. `currentLeaderEpoch` is -1 if
   * the client sent none. With `mayFollow`, a follower serves reads up to its own high watermark
   * (KIP-392).
   */
  checkReader(currentLeaderEpoch: number, mayFollow?: boolean): number
  /**
   * Returns the preferred read replica (KIP-392): an in-sync replica in `rack` that has
   * `fetchOffset`. Returns -1 if no replica is closer, or if this node is not the leader.
   */
  preferredReplica(rack: string, fetchOffset: number): number
  /** Returns the high watermark or the last stable offset, depending on the isolation level. */
  readLimit(isolation: Isolation): number
  /** See LogReader.prefetch. */
  prefetch?(offset: number, isolation: Isolation): Promise<void> | undefined
  /** See LogReader.locate. `upTo` comes from `readLimit`. */
  locate(fromOffset: number, upTo: number, plan: ReadPlan): void
  copy(plan: ReadPlan, upTo: number, target: Buffer, at: number, limitBytes: number): number
  /** See LogReader.wholeBytes. */
  wholeBytes(plan: ReadPlan, upTo: number, limitBytes: number): number
  copyAsync(
    plan: ReadPlan,
    upTo: number,
    target: Buffer,
    at: number,
    limitBytes: number,
    verify?: (bytes: Buffer) => Promise<boolean>,
  ): Promise<number>
  /** The search may stop once it has found `countMax` transactions. */
  abortedTransactions(
    fromOffset: number,
    toOffset: number,
    countMax?: number,
  ): readonly { producerId: number; firstOffset: number; lastOffset: number }[]
  /** Adding the same waiter twice has no further effect. */
  addDataWaiter(waiter: DataWaiter): void
  removeDataWaiter(waiter: DataWaiter): void
  /**
   * Reports corruption found by a read, whose client gets KAFKA_STORAGE_ERROR. The replica repairs
   * the log, hands over leadership or fences itself.
   */
  onCorruption(error: unknown): void

  /**
   * Whether the log end offset and the epoch history can be trusted. False on a replica that may
   * have been replaced without knowing it, or that has led since startup without comparing its log
   * with others. Records below the high watermark are valid either way.
   */
  readonly isSureOfEnd: boolean
  /** Serves OffsetForLeaderEpoch (KIP-320). Both fields are -1 if the epoch is unknown. */
  endOffsetForEpoch(epoch: number): { readonly epoch: number; readonly endOffset: number }
  /**
   * Serves ListOffsets. `timestampMs` is a time, or -1 (latest), -2 (earliest), -3 (max timestamp),
   * -4 (earliest local), -5 (latest tiered) or -6 (earliest pending upload). The offset is -1 if
   * there is none. A new leader that does not know its high watermark yet returns
   * OFFSET_NOT_AVAILABLE (KIP-207). With `isLogEnd`, the latest offset is the log end offset.
   */
  listOffset(
    timestampMs: number,
    isolation: Isolation,
    isLogEnd?: boolean,
  ): Promise<{ error: number; offset: number; timestampMs: number; leaderEpoch: number }>
}

export interface ProduceOptions {
  acks: -1 | 0 | 1
  /** True from Produce v7 on. */
  allowsZstd: boolean
  /** What a worker thread has found in the batch. */
  summary?: BatchSummary | undefined
  nowMs: number
}

/** A topic in the metadata. `partitions[i]` is undefined if this node hosts no such replica. */
export interface TopicPort {
  readonly name: string
  /** 22 characters, base64url. */
  readonly id: string
  readonly isInternal: boolean
  readonly partitionCount: number
  readonly partitions: readonly (PartitionPort | undefined)[]
}

export interface LeaderHint {
  /** -1 if unknown. */
  readonly leaderId: number
  readonly leaderEpoch: number
}

/** The data plane. Lookups are plain map reads. */
export interface DataPort {
  topic(name: string): TopicPort | undefined
  topicById(id: string): TopicPort | undefined
  /**
   * Returns the partition's current leader according to this node's metadata (KIP-951). A leader
   * that has probably been replaced does not name itself.
   */
  leader(topic: TopicPort, index: number): LeaderHint
  /** Returns a node's endpoint on the given listener. */
  endpoint(nodeId: number, listener: string): NodeEndpoint | undefined
}

/** The full interface for handlers: the data plane above and the control plane (control.ts). */
export interface Broker {
  readonly data: DataPort
  readonly cluster: ClusterPort
  readonly topics: TopicsPort
  readonly configs: ConfigsPort
  readonly groups: GroupsPort
  readonly shareGroups: ShareGroupsPort
  readonly shareFetches: ShareFetchesPort
  /** Undefined if QueueJobs is not served. */
  readonly queues?: QueuesPort | undefined
  /** Undefined if the backup APIs are not served. */
  readonly backups?: BackupsPort | undefined
  readonly mirror?: MirrorPort | undefined
  readonly transactions: TransactionsPort
  readonly producers: ProducersPort
  readonly controller: ControllerPort
  readonly quotas: QuotasPort
  readonly users: UsersPort
  /** Undefined if client metrics are not collected. */
  readonly telemetry?: TelemetryPort | undefined
  /** Undefined if authorization is disabled. */
  readonly authorizer?: AuthorizerPort | undefined
}
