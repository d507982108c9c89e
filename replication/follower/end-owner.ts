/** What `truncation.ts` and `objection.ts` need from the replica whose log they truncate. */
import type { PartitionLog } from '../../log/partition-log.ts'
import type { ReplicaState } from '../role.ts'
import type { Watermark } from '../watermark.ts'

/** The replica, as LogEnd sees it. */
export interface EndOwner {
  readonly topic: string
  readonly index: number
  readonly log: PartitionLog
  readonly leaderId: number
  readonly leaderEpoch: number
  readonly watermark: Watermark
  readonly state: ReplicaState
  /** Tells the controller that records will be dropped. True if it confirms in this epoch. */
  reportDropping(): Promise<boolean>
  /**
   * Tells the controller that the leader lacks committed records, waiting until one is available.
   * Resolves with true if the leader stays in this epoch, and false if the epoch has ended.
   */
  objectToLeader(): Promise<boolean>
  /** Has the leader verify its copy of this log from `fromOffset` on. */
  checkLeader(fromOffset: number): Promise<'intact' | 'corrupt' | 'unknown'>
  /** Called after the last pending truncation, so that a deferred role change can proceed. */
  onEndChanged(): void
  onStorageFailed(error: unknown): void
}
