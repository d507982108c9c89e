/** Explains why a group rebalanced. */
import type { GroupSnapshot } from '../../coordinator/group/group-reads.ts'
import type { RebalanceReason } from '../../coordinator/probe.ts'
import type { Rebalance } from '../api/groups.ts'

export const REBALANCE_EXPLANATIONS: Readonly<Record<RebalanceReason, string>> = {
  'member-joined': 'A member joined the group.',
  'member-rejoined': 'A member asked to rejoin the group.',
  'member-left': 'A member left the group.',
  'member-expired': 'A member sent no heartbeat within its session timeout.',
  'sync-expired': 'A member joined, but did not fetch its assignment in time.',
  'static-member-replaced': 'A new process took over the instance ID of a static member.',
  'assignment-lost': "The coordinator could not persist the group's assignment.",
  'over-capacity': 'The group had more members than its maximum size allows.',
  'subscription-changed': 'A member changed its subscription.',
  'topics-changed': 'A subscribed topic was created, deleted or given more partitions.',
  'rebalance-expired': 'A member did not give up its partitions within its rebalance timeout.',
  'group-converted': 'The group switched between the classic and the consumer protocol.',
  'coordinator-changed': 'A new coordinator took over while the group was rebalancing.',
}

/** Newest first. */
export function rebalancesOf({ rebalances, members }: GroupSnapshot): Rebalance[] {
  return rebalances.toReversed().map(({ atMs, durationMs, reason, ...by }) => ({
    atMs,
    durationMs,
    cause: reason,
    reason: REBALANCE_EXPLANATIONS[reason],
    clientReason: by.clientReason,
    memberId: by.memberId,
    clientId: by.clientId,
    host:
      members.find((one) => one.memberId === by.memberId)?.clientHost.replace(/^\//, '') ?? null,
  }))
}
