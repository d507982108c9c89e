/** Explains why a group rebalanced. */
import type { GroupSnapshot } from '../../kafka/coordinator/group/group-reads.ts'
import { causeText } from '../../node/timeline/rebalance-causes.ts'
import type { Rebalance } from '../api/groups.ts'

/** Newest first. */
export function rebalancesOf({ rebalances, members }: GroupSnapshot): Rebalance[] {
  return rebalances.toReversed().map(({ atMs, durationMs, reason, ...by }) => ({
    atMs,
    durationMs,
    cause: reason,
    reason: causeText(reason),
    clientReason: by.clientReason,
    memberId: by.memberId,
    clientId: by.clientId,
    host:
      members.find((one) => one.memberId === by.memberId)?.clientHost.replace(/^\//, '') ?? null,
  }))
}
