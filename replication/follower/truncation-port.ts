/** The interface through which `truncation.ts` and `objection.ts` access the replica. */
import type { PartitionLog } from '../../log/partition-log.ts'
import type { ReplicaState } from '../role.ts'
import type { Watermark } from '../watermark.ts'

/** The replica whose log is truncated. */
export interface TruncationPort {
  readonly topic: string
  readonly index: number
  readonly log: PartitionLog
  readonly leaderId: number
  readonly leaderEpoch: number
  readonly watermark: Watermark
  readonly state: ReplicaState
  /**
   * Tells the controller that this replica is about to drop records. Resolves with true if the
   * controller confirms, in this leader epoch, that it will not elect this replica.
   */
  reportDropping(): Promise<boolean>
  /**
   * Tells the controller that the leader lacks committed records, and retries until a controller
   * decides. Resolves with true if the leader stays in this epoch, and false if the epoch has
   * ended.
   */
  objectToLeader(): Promise<boolean>
  /** Asks the leader to verify its own copy of this log from `fromOffset` on. */
  checkLeader(fromOffset: number): Promise<'intact' | 'corrupt' | 'unknown'>
  /** Called after the last pending truncation, so that a deferred role change can proceed. */
  onEndChanged(): void
  onStorageFailed(error: unknown): void
}
