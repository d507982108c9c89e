/** The membership logic of consumer groups that is the same for members of both protocols. */

import { FENCED_INSTANCE_ID, NONE, UNKNOWN_MEMBER_ID } from '../../../../base/wire/errors.ts'
import type { LeaveGroupRequest } from '../../../../base/wire/messages/13-leave-group.ts'
import type { ShardPort } from '../../shard.ts'
import type { GroupDeps } from '../options.ts'
import type { RebalanceCause } from '../rebalance-history.ts'
import type { GroupRecord } from '../records.ts'
import type { ConsumerGroup } from './consumer-group.ts'
import { downgradeRecords } from './conversion.ts'
import { RegexResolver } from './regex-resolver.ts'
import { type Expiry, Sessions } from './sessions.ts'
import { ConsumerSteps } from './steps.ts'

/** Methods that return a number return an error code. */
export class ConsumerMembership {
  readonly steps: ConsumerSteps
  readonly sessions: Sessions
  readonly resolver: RegexResolver
  readonly #deps: GroupDeps

  constructor(deps: GroupDeps, port: ShardPort<GroupRecord>) {
    this.#deps = deps
    this.steps = new ConsumerSteps(deps, port)
    this.sessions = new Sessions(deps, port, (...member) => this.#expire(...member))
    this.resolver = new RegexResolver(deps, this.steps)
  }

  /** Brings the target assignment up to date, unless a regular expression is being resolved. */
  assign(group: ConsumerGroup): number {
    return group.isDeleted || this.resolver.isPending(group) ? NONE : this.steps.assign(group)
  }

  remove(group: ConsumerGroup, cause: RebalanceCause & { memberId: string }): number {
    return this.steps.removeMember(group, cause) || this.downgrade(group)
  }

  /** Handles one member of LeaveGroup, which administrators also use to remove static members. */
  leave(group: ConsumerGroup, leaver: LeaveGroupRequest['members'][number]): number {
    const { groupInstanceId: instanceId, reason: clientReason } = leaver
    const isByInstance = leaver.memberId === '' && instanceId !== null
    const memberId = isByInstance ? (group.instanceMember(instanceId) ?? '') : leaver.memberId
    return (
      checkMember(group, memberId, instanceId) ||
      this.steps.removeMember(group, { reason: 'member-left', memberId, clientReason })
    )
  }

  #expire(group: ConsumerGroup, memberId: string, reason: Expiry): number {
    const error = this.remove(group, { reason, memberId })
    if (error !== NONE) return error
    this.#deps.logger.info('Removed a group member that timed out', {
      event: 'group.member_expired',
      group: group.groupId,
      member: memberId,
      reason,
    })
    return NONE
  }

  /** Converts the group to a classic group if only classic members remain. */
  downgrade(group: ConsumerGroup): number {
    const { options, cluster, clock, logger } = this.#deps
    if (!options.consumer.canDowngrade || group.classicMemberCount < group.members.size) return NONE
    const records = downgradeRecords(group, cluster, clock.nowMs())
    if (records === undefined) return NONE
    const error = this.steps.write(records)
    if (error !== NONE) return error
    logger.info('Converted a consumer group to a classic group', {
      event: 'group.converted',
      group: group.groupId,
      to: 'classic',
    })
    return NONE
  }
}

/** Returns 0 for a member of the group. A static member that has been replaced is fenced. */
export function checkMember(
  group: ConsumerGroup,
  memberId: string,
  instanceId: string | null,
): number {
  if (instanceId === null) return group.members.has(memberId) ? NONE : UNKNOWN_MEMBER_ID
  const holder = group.instanceMember(instanceId)
  if (holder === undefined) return UNKNOWN_MEMBER_ID
  return holder === memberId ? NONE : FENCED_INSTANCE_ID
}
