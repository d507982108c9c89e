/** The states and roles of a replica, and what it needs of its node (`PartitionParts`). */
import type { Clock } from '../base/clock.ts'
import type { Logger } from '../base/logger.ts'
import type { Turn } from '../base/turn.ts'
import type { RangeCopy } from '../log/repair/range-copy.ts'
import type { IsrPort } from './isr.ts'
import type { Partition } from './partition.ts'
import type { ReplicationProbe } from './probe.ts'
import type { RangeRequest } from './repair.ts'
import type { TailMemory } from './tail.ts'

/**
 * What a replica does. One state at a time:
 * - `leading`: takes records, and sends them to the followers.
 * - `following`: takes what its leader has, or waits until there is one.
 * - `truncating`: the end of its log is being cut, so its end offset is not certain. A role that it
 *   is given meanwhile begins afterwards.
 * - `failed`: its storage takes nothing more. One that led keeps its term, and refuses writes,
 *   until the metadata name another leader.
 * - `closed`: the replica is no longer this node's, or the node ends.
 */
export type ReplicaState = 'leading' | 'following' | 'truncating' | 'failed' | 'closed'

/** The leader and the replicas, as of the metadata image. */
export interface Leadership {
  /** -1: none. */
  readonly leaderId: number
  readonly leaderEpoch: number
  readonly partitionEpoch: number
  readonly replicas: readonly number[]
  readonly isr: readonly number[]
  /** Outside an ISR that is too small, with all that was acknowledged (KIP-966). */
  readonly eligible?: readonly number[]
}

/** What a replica reports to its fetcher, at the end of a turn. */
export interface FollowLink {
  /** The leader has sent its state since the stream to it was made. */
  readonly isHeard: boolean
  /** The position or the log's start has moved. */
  onProgress(): void
  /** The end of the log has been cut, and is certain again. */
  onCut(): void
  /** The disk is full: the end of the log went back to what is written. */
  onSetBack(): void
  /** Records are damaged: out of the ISR first, then they are fetched again. */
  onDamage(): void
  onFailed(): void
}

export const NOBODY: Leadership = {
  leaderId: -1,
  leaderEpoch: -1,
  partitionEpoch: -1,
  replicas: [],
  isr: [],
}

export interface PartitionParts {
  readonly clock: Clock
  readonly turn: Turn
  readonly logger: Logger
  readonly probe: ReplicationProbe
  readonly isr: IsrPort
  /** Of all replicas of the node. */
  readonly tails: TailMemory
  /** The process before this one did not stop in order. */
  readonly hasCrashed?: boolean
  /** `replica.lag.time.max.ms`. */
  lagMaxMs(): number
  /**
   * Monotonic: until then this node can't have been fenced, so no other node leads in its place.
   * Later it may still lead, but may not have the latest.
   */
  leaseUntilMs?(): number
  /** How long another node may go on as the leader after this one has learned of its successor. */
  leaseMs?(): number
  /** The node is a broker that is not fenced. */
  isServing?(nodeId: number): boolean
  /** The rack of a node, where readers are sent to near replicas (KIP-392). */
  rackOf?(nodeId: number): string | undefined
  /** The controller would take the node into an ISR. */
  isEligible(nodeId: number): boolean
  /** The replica left service: the node reports its directory and gives up the leadership. */
  onFailure(partition: Partition, error: unknown): void
  /**
   * Records here are damaged, or about to be dropped and fetched again, or there is no room for
   * more: another replica should lead, and this one leave the ISR. It goes on meanwhile. Resolves
   * when the controller has answered: true when it has, in this epoch, and will not elect this
   * replica.
   */
  onImpairment(partition: Partition, reason: 'damaged' | 'dropping' | 'full'): Promise<boolean>
  /**
   * The leader of this epoch lacks records that were committed: another should lead. True: the
   * controller has no better leader in this epoch; false: that is over. Waits for a controller.
   */
  onLeaderLacks(partition: Partition): Promise<boolean>
  /**
   * Another replica seems to have all that this leader has, and more: then it should lead. False:
   * it has not, or can't in this epoch.
   */
  onYield(partition: Partition, nodeId: number): Promise<boolean>
  /** Reads a range from another node's replica. Never rejects. */
  readRange(nodeId: number, request: RangeRequest): Promise<RangeCopy>
  /** All brokers that are not fenced. */
  brokerIds?(): readonly number[]
  /** Something waits: the owner of the sweep makes sure that `expire` is called now and then. */
  onWaiting(partition: Partition): void
  /** The ISR may have to change: the owner makes sure that `watch` is called now and then. */
  onWatch(partition: Partition): void
  /** The leader, its epoch or the replicas have changed; `wasLeader` of which epoch, else -1. */
  onRole(partition: Partition, ledEpoch: number): void
}

export interface ProduceOptions {
  readonly acks: -1 | 0 | 1
  readonly allowsZstd: boolean
  readonly nowMs: number
}
