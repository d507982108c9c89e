/** Joins a group with the best protocol that the broker and the group support. */
import { UserError } from '../../../base/errors.ts'
import type { Random } from '../../../base/random.ts'
import { INCONSISTENT_GROUP_PROTOCOL } from '../../../base/wire/errors.ts'
import type { Cluster } from '../cluster.ts'
import type { GroupPlan } from '../consume/subscription.ts'
import { hasCode } from '../errors.ts'
import { RANGE } from '../range-assignor.ts'
import { ClassicMembership } from './classic-membership.ts'
import { ConsumerMembership, needsClassicProtocol } from './consumer-membership.ts'
import type { MembershipOptions } from './membership.ts'
import { ROUND_ROBINS } from './round-robin-assignor.ts'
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
  const { group, topics, instanceId, rack, protocol, sessionTimeoutMs, keeper } = options
  const rebalanceTimeoutMs = Math.min(options.closeTimeoutMs, 2 ** 30) + REBALANCE_SLACK_MS
  return async (holder, onMember, onOutage) => {
    const common = { group, topics, instanceId, rebalanceTimeoutMs, keeper, onOutage }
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
    const assignors = { assignor: COOPERATIVE_STICKY, otherAssignors: [RANGE, ...ROUND_ROBINS] }
    const membership = new ClassicMembership(
      cluster,
      { ...common, ...assignors, sessionTimeoutMs, heartbeatMs },
      holder,
    )
    onMember(membership)
    return membership.start().catch((cause) => {
      if (!hasCode(cause, [INCONSISTENT_GROUP_PROTOCOL])) throw cause
      const names = [assignors.assignor, ...assignors.otherAssignors].map(({ name }) => name)
      const text =
        `cannot join group ${group}, because it is not a consumer group, or its members have no ` +
        `assignor in common with this client; add one of ${names.join(', ')} to theirs`
      throw new UserError(text, 1, { code: 'conflict', cause })
    })
  }
}
