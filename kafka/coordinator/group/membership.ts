/**
 * Handles SyncGroup, Heartbeat and LeaveGroup for classic groups, and the membership check of
 * OffsetCommit.
 */
import { assert } from '../../../base/assert.ts'
import {
  ILLEGAL_GENERATION,
  INCONSISTENT_GROUP_PROTOCOL,
  NONE,
  REBALANCE_IN_PROGRESS,
  UNKNOWN_MEMBER_ID,
} from '../../../base/wire/errors.ts'
import type { HeartbeatRequest } from '../../../base/wire/messages/12-heartbeat.ts'
import type { LeaveGroupRequest } from '../../../base/wire/messages/13-leave-group.ts'
import type {
  SyncGroupRequest,
  SyncGroupResponse,
} from '../../../base/wire/messages/14-sync-group.ts'
import { type Change, UNCHANGED } from '../decision.ts'
import type { ClassicGroup } from './classic-group.ts'
import type { MemberClaim } from './group.ts'
import { type Rebalance, syncError, synced } from './rebalance.ts'
import type { GroupRecord } from './records.ts'

type GroupChange = Change<GroupRecord>

export interface Leaver {
  readonly memberId: string
  readonly groupInstanceId: string | null
}

export class Membership {
  readonly #rebalance: Rebalance

  constructor(rebalance: Rebalance) {
    this.#rebalance = rebalance
  }

  /** `reply` is called immediately, or once the leader's assignment has been persisted. */
  sync(
    group: ClassicGroup,
    request: SyncGroupRequest,
    reply: (response: SyncGroupResponse) => void,
  ): GroupChange {
    const error = checkSync(group, request)
    if (error !== NONE) {
      reply(syncError(error))
      return UNCHANGED
    }
    const member = group.members.get(request.memberId)!
    this.#rebalance.noteSync(group, member.memberId)
    if (group.state === 'Stable') {
      reply(synced(group, member))
      return UNCHANGED
    }
    assert(group.state === 'CompletingRebalance', 'the group must be awaiting SyncGroup')
    // A client that sends another SyncGroup has given up on the previous one.
    member.respondToSync(syncError(REBALANCE_IN_PROGRESS))
    member.syncReply = reply
    if (!group.isLeader(member.memberId)) return UNCHANGED
    const assignments = new Map<string, Buffer>()
    for (const { memberId, assignment } of request.assignments) {
      assignments.set(memberId, Buffer.from(assignment))
    }
    return this.#rebalance.persistAssignments(group, assignments)
  }

  heartbeat(group: ClassicGroup, request: HeartbeatRequest): number {
    const error = checkClaim(group, request)
    if (error !== NONE) return error
    this.#rebalance.resetSession(group.members.get(request.memberId)!)
    return group.state === 'PreparingRebalance' ? REBALANCE_IN_PROGRESS : NONE
  }

  /** Returns an error code for each member, and the change that results from the departures. */
  leave(
    group: ClassicGroup,
    leavers: LeaveGroupRequest['members'],
  ): { errors: number[]; change: GroupChange } {
    const initiators = leavers.map(({ memberId: id, groupInstanceId, reason: clientReason }) => {
      const memberId = id || (group.instanceMember(groupInstanceId ?? '') ?? '')
      return { memberId, clientId: group.members.get(memberId)?.clientId ?? null, clientReason }
    })
    const errors = leavers.map((leaver) => this.#leave(group, leaver))
    const by = initiators[errors.indexOf(NONE)]
    if (by === undefined) return { errors, change: UNCHANGED }
    const change =
      group.state === 'PreparingRebalance'
        ? this.#rebalance.completeJoinPhase(group)
        : group.state === 'Empty'
          ? UNCHANGED
          : this.#rebalance.prepare(group, 'member-left', by)
    return { errors, change }
  }

  #leave(group: ClassicGroup, { memberId, groupInstanceId }: Leaver): number {
    // An administrator removes a static member by instance ID alone.
    if (memberId === '') {
      const holder = groupInstanceId === null ? undefined : group.instanceMember(groupInstanceId)
      if (holder === undefined) return UNKNOWN_MEMBER_ID
      this.#rebalance.removeMember(group, group.members.get(holder)!)
      return NONE
    }
    if (group.pendingJoin.has(memberId)) {
      this.#rebalance.remove(group, memberId)
      return NONE
    }
    const error = group.checkMember(memberId, groupInstanceId)
    if (error === NONE) this.#rebalance.removeMember(group, group.members.get(memberId)!)
    return error
  }

  /**
   * Checks that a member (or any client of an empty group) may commit. Also acts as a heartbeat.
   */
  checkCommit(group: ClassicGroup, claim: MemberClaim): number {
    if (claim.generationId < 0 && group.state === 'Empty') return NONE
    const isMember =
      claim.generationId >= 0 || claim.memberId !== '' || claim.groupInstanceId !== null
    if (!isMember) return UNKNOWN_MEMBER_ID
    // Mutation test: stale-member-commits
    const error = checkClaim(group, claim)
    if (error !== NONE) return error
    // The member knows the new generation but has not received its assignment yet.
    if (group.state === 'CompletingRebalance') return REBALANCE_IN_PROGRESS
    this.#rebalance.resetSession(group.members.get(claim.memberId)!)
    return NONE
  }
}

function checkClaim(group: ClassicGroup, claim: MemberClaim): number {
  const error = group.checkMember(claim.memberId, claim.groupInstanceId)
  if (error !== NONE) return error
  return claim.generationId === group.generation ? NONE : ILLEGAL_GENERATION
}

function checkSync(group: ClassicGroup, request: SyncGroupRequest): number {
  const error = checkClaim(group, request)
  if (error !== NONE) return error
  const { protocolType, protocolName } = request
  const isOther = (given: string | null, own: string | undefined) =>
    given !== null && own !== undefined && given !== own
  if (isOther(protocolType, group.protocolType) || isOther(protocolName, group.protocol)) {
    return INCONSISTENT_GROUP_PROTOCOL
  }
  return group.state === 'PreparingRebalance' ? REBALANCE_IN_PROGRESS : NONE
}
