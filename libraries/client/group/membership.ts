/** What a consumer needs from its group, whichever protocol the group uses. */
import type { Assigned } from '../assignor.ts'
import type { Keeper } from '../keep-alive/beats.ts'
import type { Lease } from './lease.ts'
import type { Commit, CommittedPosition } from './offsets.ts'

/** Callbacks for assignment changes, like Kafka's ConsumerRebalanceListener. */
export interface Holder {
  /** Called when partitions are assigned to this member. */
  take(places: readonly Assigned[]): void
  /** Called when partitions are revoked. Finishes and commits their work, then drops them. */
  release(places: readonly Assigned[]): Promise<void>
  /** Called when all partitions are lost. Nothing more may be committed for them. */
  lose(): void
  /**
   * Called when the member's session has expired by its own clock, so that others may have its
   * partitions, and again when the coordinator has confirmed the member.
   */
  onLease(isHeld: boolean): void
  /** Called when the member cannot stay in the group. */
  fail(error: unknown): void
}

export interface MembershipOptions {
  readonly group: string
  readonly topics: readonly string[]
  readonly instanceId?: string | undefined
  readonly rack?: string | undefined
  /** How long the group waits for this member to release partitions. */
  readonly rebalanceTimeoutMs: number
  readonly keeper?: Keeper | undefined
  /** If set, a running member outlasts any outage of its coordinator, and reports it here. */
  readonly onOutage?: ((error: unknown) => void) | undefined
}

export interface MemberIdentity {
  readonly memberId: string
  /** The generation of a classic group, or the member epoch. */
  readonly generation: number
}

/** The methods that return a promise throw KafkaError or ClientError. */
export interface Membership {
  readonly protocol: 'classic' | 'consumer'
  /** Undefined while the holder has partitions that the member has lost. */
  readonly identity: MemberIdentity | undefined
  readonly isRebalancing: boolean
  readonly lease: Lease
  /** The longest pause between two heartbeats. */
  readonly heartbeatMs: number
  /** Joins the group. Resolves when the holder has the first assignment, which may be empty. */
  start(): Promise<void>
  committed(places: readonly Assigned[]): Promise<CommittedPosition[]>
  /** Returns false if a rebalance prevented the commit. */
  commit(positions: readonly Commit[]): Promise<boolean>
  /** Starts a rebalance if topics have gained partitions and the coordinator would not notice. */
  checkPartitions(): Promise<void>
  /** Stops accepting assignments. The member stays in the group, and can commit, until `leave`. */
  stop(): void
  leave(): Promise<void>
}

export function isAmong(places: readonly Assigned[], { topic, partition }: Assigned): boolean {
  return places.some((one) => one.topic === topic && one.partition === partition)
}
