/** Joins a group with the best protocol that the broker and the group support. */
import type { Random } from '../../../base/random.ts'
import type { Cluster } from '../cluster.ts'
import type { GroupPlan } from '../consume/subscription.ts'
import { RANGE } from '../range-assignor.ts'
import { ClassicMembership } from './classic-membership.ts'
import { ConsumerMembership, needsClassicProtocol } from './consumer-membership.ts'
import type { MembershipOptions } from './membership.ts'
import { COOPERATIVE_STICKY } from './sticky-assignor.ts'

export interface JoinOptions extends Omit<MembershipOptions, 'rebalanceTimeoutMs' | 'onOutage'> {
  /** Undefined tries the consumer protocol first. */
  readonly protocol: 'consumer' | 'classic' | undefined
  readonly sessionTimeoutMs: number
  readonly closeTimeoutMs: number
}

/** What the group allows beyond the wait for running handlers, for the commit that follows it. */
const REBALANCE_SLACK_MS = 30_000
/** A classic member learns of a rebalance only from a heartbeat. */
const HEARTBEAT_MS_MAX = 1000

export function joinerOf(
  cluster: Cluster,
  random: Random,
  options: JoinOptions,
): GroupPlan['join'] {
  const { group, topics, instanceId, rack, protocol, sessionTimeoutMs } = options
  const rebalanceTimeoutMs = Math.min(options.closeTimeoutMs, 2 ** 30) + REBALANCE_SLACK_MS
  return async (holder, onMember, onOutage) => {
    const common = { group, topics, instanceId, rebalanceTimeoutMs, onOutage }
    if (protocol !== 'classic') {
      const memberId = random.bytes(16).toString('base64url')
      const membership = new ConsumerMembership(cluster, memberId, { ...common, rack }, holder)
      onMember(membership)
      try {
        return await membership.start()
      } catch (error) {
        if (protocol === 'consumer' || !needsClassicProtocol(error)) throw error
      }
    }
    const heartbeatMs = Math.min(sessionTimeoutMs / 5, HEARTBEAT_MS_MAX)
    const assignors = { assignor: COOPERATIVE_STICKY, earlierAssignor: RANGE }
    const membership = new ClassicMembership(
      cluster,
      { ...common, ...assignors, sessionTimeoutMs, heartbeatMs },
      holder,
    )
    onMember(membership)
    return membership.start()
  }
}
