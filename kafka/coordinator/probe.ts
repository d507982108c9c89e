/** Coordinator metrics, read by the metrics endpoint and the admin endpoints. */
import { Histogram, SECONDS_BUCKETS } from '../../base/metrics.ts'

/** The reasons for which a group starts a rebalance. */
const REBALANCE_REASONS = [
  'member-joined',
  'member-rejoined',
  'member-left',
  'member-expired',
  'sync-expired',
  'static-member-replaced',
  'assignment-lost',
  'over-capacity',
  'subscription-changed',
  'topics-changed',
  'rebalance-expired',
  'group-converted',
  'coordinator-changed',
] as const
export type RebalanceReason = (typeof REBALANCE_REASONS)[number]

export class CoordinatorProbe {
  readonly rebalances: Record<RebalanceReason, number>
  /** Time from the start of a rebalance until the assignment is stored. */
  readonly rebalanceSeconds = new Histogram(SECONDS_BUCKETS)
  /** Partitions in OffsetCommit responses, by error code. */
  readonly commits = new Map<number, number>()
  offsetsExpired = 0
  appendsFailed = 0
  loadsFailed = 0
  readonly loadSeconds = new Histogram(SECONDS_BUCKETS)

  constructor() {
    const rebalances = {} as Record<RebalanceReason, number>
    for (const reason of REBALANCE_REASONS) rebalances[reason] = 0
    this.rebalances = rebalances
  }

  committed(error: number): void {
    this.commits.set(error, (this.commits.get(error) ?? 0) + 1)
  }
}
