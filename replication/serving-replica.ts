/** What the parts of a `Partition` that serve requests know of it. */
import type { WatermarkDelay } from './leader/former-leaders.ts'
import type { Leader } from './leader/leader.ts'
import type { Lease } from './leader/lease.ts'
import type { Successors } from './leader/successors.ts'
import type { Replica } from './role.ts'
import type { ReplicaTier } from './tier.ts'

export interface ServingReplica extends Replica {
  readonly leader: Leader | undefined
  readonly highWatermark: number
  readonly logEndOffset: number
  readonly minIsr: number
  readonly position: number
  readonly lease: Lease
  readonly watermarkDelay: Pick<WatermarkDelay, 'isOn' | 'mayBeRead'>
  readonly successors: Successors
  readonly tier: ReplicaTier
  wake(): void
  onProgress(): void
  /** A request is delayed, so `expire` must be called periodically. */
  onWaiting(): void
  onStorageFailed(error: unknown): void
}
