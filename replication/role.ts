/** The states and roles of a replica, and what it needs of its node (`ReplicaDeps`). */

import type { Clock } from '../base/clock.ts'
import type { Logger } from '../base/logger.ts'
import type { Turn } from '../base/turn.ts'
import type { BatchSummary } from '../base/wire/batch/batch-summary.ts'
import type { PartitionLog } from '../storage/log/partition-log.ts'
import type { RangeCopy, RangeRequest } from '../storage/log/repair/range-messages.ts'
import type { TierAccess } from '../storage/tier/reader.ts'
import type { IsrPort } from './leader/isr.ts'
import type { ReplicationProbe } from './probe.ts'
import type { Watermark } from './watermark.ts'

/**
 * The state of a replica:
 * - `leading`: accepts records and sends them to the followers.
 * - `following`: replicates from the leader, or waits until there is one.
 * - `truncating`: its log end offset is changing. A role change takes effect afterwards.
 * - `failed`: its storage is offline. A failed leader keeps its epoch and rejects writes until the
 *   metadata names another leader.
 * - `closed`: the replica was removed from this node, or the node is shutting down.
 */
export type ReplicaState = 'leading' | 'following' | 'truncating' | 'failed' | 'closed'

/** The leader and the replicas, as of the metadata image. */
export interface Leadership {
  /** -1 if there is no leader. */
  readonly leaderId: number
  readonly leaderEpoch: number
  readonly partitionEpoch: number
  readonly replicas: readonly number[]
  /** The number of replicas without those that a reassignment is adding. Default: all. */
  readonly replicationFactor?: number
  readonly isr: readonly number[]
  /** Eligible leader replicas (KIP-966): outside the ISR, but with all committed records. */
  readonly eligible?: readonly number[]
}

/**
 * The interface through which a replica reports to its fetcher at the end of an event loop turn.
 */
export interface FollowLink {
  /** True once the leader has sent its high watermark on the current subscription. */
  readonly hasLeaderContact: boolean
  /** The position or the log start offset has changed. */
  onProgress(): void
  /** A truncation has finished. */
  onTruncated(): void
  /** The disk is full, and the log end offset was rolled back to the written offset. */
  onSetBack(): void
  /** The replica has to leave the ISR, and then refetch corrupt records. */
  onRefetch(): void
  onFailed(): void
}

export const NOBODY: Leadership = {
  leaderId: -1,
  leaderEpoch: -1,
  partitionEpoch: -1,
  replicas: [],
  isr: [],
}

/** A replica, as the parts of `Partition` and its node see it. */
export interface Replica {
  readonly topic: string
  readonly topicId: string
  readonly index: number
  readonly log: PartitionLog
  readonly watermark: Watermark
  /** The delayed fetches. */
  readonly reads: { readonly waitingReaders: number; wake(): void }
  readonly state: ReplicaState
  readonly leaderId: number
  readonly leaderEpoch: number
  readonly replicas: readonly number[]
  readonly isr: readonly number[]
}

export interface ReplicaDeps {
  readonly nodeId: number
  readonly clock: Clock
  readonly turn: Turn
  readonly logger: Logger
  readonly probe: ReplicationProbe
  readonly isr: IsrPort
  /** Undefined if the node has no object store. */
  readonly tier?: TierAccess | undefined
  /** The previous process did not shut down cleanly. */
  readonly hasCrashed: boolean
  /** `replica.lag.time.max.ms`. */
  lagMaxMs(): number
  /**
   * The end of the leader lease, in monotonic time. Until then this node cannot have been fenced,
   * so no other node leads in its place. Afterwards this node may have been replaced without
   * knowing.
   */
  leaseUntilMs(): number
  /** How long a former leader may keep serving after this node has learned of its successor. */
  leaseMs(): number
  /** Whether the node is an unfenced broker. */
  isServing(nodeId: number): boolean
  /** A node's rack, used to send consumers to a nearby replica (KIP-392). */
  rackOf(nodeId: number): string | undefined
  /** Whether the controller would accept the node into an ISR. */
  isEligible(nodeId: number): boolean
  /** Whether the controller has demoted the node because it is slow. */
  isDemoted(nodeId: number): boolean
  /** Reads a range from another node's replica. Never rejects. */
  readRange(nodeId: number, request: RangeRequest): Promise<RangeCopy>
  /** The partition's leader epoch, or -1 while this node's metadata may be out of date. */
  currentLeaderEpoch(topicId: string, index: number): number
  /** All brokers that are not fenced. */
  brokerIds(): readonly number[]
  /**
   * Asks the controller to move leadership away and remove this replica from the ISR. The reason is
   * that records are corrupt ('damaged'), that records are about to be dropped and refetched
   * ('dropping'), or that the disk is full. The replica keeps running meanwhile. Resolves with true
   * if the controller confirms, in this epoch, that it will not elect this replica.
   */
  onImpairment(replica: Replica, reason: 'damaged' | 'dropping' | 'full'): Promise<boolean>
  /** Replaces the replica with one whose log has been opened again, if that is possible now. */
  reopen(replica: Replica): void
  /**
   * Reports that this epoch's leader lacks committed records, waiting for a controller if needed.
   * Resolves with true if there is no better leader, and false if the epoch has ended.
   */
  onLeaderLacks(replica: Replica): Promise<boolean>
  /**
   * Offers leadership to a replica that appears to have all of this leader's records and more.
   * Resolves with false if it does not have them or cannot lead in this epoch. With `endOffset`,
   * the replica's log ends there, and the offer holds only if no later record is committed.
   */
  onYield(replica: Replica, nodeId: number, endOffset?: number): Promise<boolean>
}

export interface ProduceOptions {
  readonly acks: -1 | 0 | 1
  readonly allowsZstd: boolean
  readonly summary?: BatchSummary | undefined
  readonly nowMs: number
}
