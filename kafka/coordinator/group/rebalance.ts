/**
 * Drives the rebalance of a classic group: all members join, the leader computes an assignment, and
 * all members sync. Besides joins and departures, it reacts to the initial rebalance delay, the
 * join and sync timeouts, and session timeouts.
 *
 * Invariant: every pending JoinGroup or SyncGroup request gets exactly one response.
 */
import { assert } from '../../../base/assert.ts'
import {
  errorName,
  NONE,
  REBALANCE_IN_PROGRESS,
  UNKNOWN_MEMBER_ID,
} from '../../../base/wire/errors.ts'
import type { JoinGroupResponse } from '../../../base/wire/messages/11-join-group.ts'
import type { SyncGroupResponse } from '../../../base/wire/messages/14-sync-group.ts'
import { EMPTY_BYTES } from '../../../base/wire/reader.ts'
import { type Change, type Excess, UNCHANGED } from '../decision.ts'
import type { RebalanceReason } from '../probe.ts'
import type { ShardPort } from '../shard.ts'
import { ScheduledTask } from '../timers.ts'
import { type ClassicGroup, ClassicMember, type MemberOptions } from './classic-group.ts'
import type { GroupDeps } from './options.ts'
import type { RebalanceCause } from './rebalance-history.ts'
import { type GroupRecord, OFFSETS_TOPIC } from './records.ts'

type GroupChange = Change<GroupRecord>

/** The member that causes a rebalance. */
export type Initiator = Omit<RebalanceCause, 'reason'>

/**
 * The minimum delay before repeating a join phase in which no member rejoined. It applies even if
 * the members' rebalance timeouts are shorter.
 */
const JOIN_AGAIN_MIN_MS = 500
/** Delay before the next rebalance after the group's record exceeded the topic's size limit. */
const EXCESS_PAUSE_MS = 10_000

export class Rebalance {
  readonly #deps: GroupDeps
  readonly #port: ShardPort<GroupRecord>

  constructor(deps: GroupDeps, port: ShardPort<GroupRecord>) {
    this.#deps = deps
    this.#port = port
  }

  makeMember(group: ClassicGroup, options: MemberOptions): ClassicMember {
    const expire = () => this.#port.apply(this.#expireSession(group, options.memberId))
    return new ClassicMember(options, new ScheduledTask(expire))
  }

  /** Restarts a member's session timeout. */
  resetSession(member: ClassicMember, timeoutMs = member.sessionTimeoutMs): void {
    this.#port.timers.set(member.session, timeoutMs)
  }

  /** Cancels the session timeout of a member ID that is no longer in use. */
  stopSession(member: ClassicMember): void {
    this.#port.timers.cancel(member.session)
  }

  /** Registers a pending member ID (KIP-394), which must join within one session timeout. */
  expectMember(group: ClassicGroup, memberId: string, sessionTimeoutMs: number): void {
    assert(!group.members.has(memberId), 'a new member ID must not be in use')
    const deadline = new ScheduledTask(() => {
      group.dropPendingJoin(memberId)
      this.#port.apply(this.#completeIfAllJoined(group))
    })
    group.addPendingJoin(memberId, deadline)
    this.#port.timers.set(deadline, sessionTimeoutMs)
  }

  /** Removes a member or a pending member ID. Its JoinGroup must already have had a response. */
  remove(group: ClassicGroup, memberId: string): void {
    const member = group.members.get(memberId)
    assert(
      member === undefined || !member.awaitsJoin,
      'a removed member must have no pending JoinGroup',
    )
    member?.respondToSync(syncError(UNKNOWN_MEMBER_ID))
    if (member !== undefined) this.#port.timers.cancel(member.session)
    const pending = group.pendingJoin.get(memberId)
    if (pending !== undefined) this.#port.timers.cancel(pending)
    group.remove(memberId)
  }

  /** Cancels all deadlines of a deleted group. */
  forget(group: ClassicGroup): void {
    for (const member of group.members.values()) this.#port.timers.cancel(member.session)
    for (const pending of group.pendingJoin.values()) this.#port.timers.cancel(pending)
    this.#cancelPhase(group)
  }

  /** Starts a full session timeout for each member of a loaded group. */
  activate(group: ClassicGroup): void {
    assert(
      group.state === 'Stable' || group.state === 'Empty',
      'a loaded group must be Stable or Empty',
    )
    for (const member of group.members.values()) this.resetSession(member)
    if (group.members.size > this.#deps.options.sizeMax) {
      this.#port.apply(this.prepare(group, 'over-capacity'))
    } else if (group.isConverted) this.#port.apply(this.prepare(group, 'group-converted'))
  }

  /** Starts a rebalance, or tries to complete the join phase if one is in progress. */
  prepareOrComplete(group: ClassicGroup, reason: RebalanceReason, by: Initiator): GroupChange {
    return group.state === 'PreparingRebalance'
      ? this.completeJoinPhase(group)
      : this.prepare(group, reason, by)
  }

  /** Starts the join phase. Members learn of it from their heartbeats and rejoin. */
  prepare(group: ClassicGroup, reason: RebalanceReason, by: Initiator = {}): GroupChange {
    const { clock, options, probe, logger } = this.#deps
    if (group.state === 'CompletingRebalance') {
      this.#assign(group, new Map(), REBALANCE_IN_PROGRESS)
    }
    assert(group.state !== 'PreparingRebalance', 'a join phase is already in progress')
    group.pendingSync.clear()
    this.#cancelPhase(group)
    const isFirst = group.state === 'Empty'
    group.transition('PreparingRebalance', clock.nowMs())
    group.hasNewMember = false
    group.rebalanceStartedMs = clock.monotonicMs()
    probe.rebalances[reason]++
    this.#deps.history.start(group.groupId, { ...by, reason })
    logger.info('Preparing to rebalance group', {
      event: 'group.rebalance_started',
      group: group.groupId,
      generation: group.generation,
      members: group.members.size,
      reason,
    })
    if (!isFirst) return this.#completeOrWait(group)
    const delayMs = options.initialRebalanceDelayMs
    this.#waitForMore(group, delayMs, Math.max(group.rebalanceTimeoutMs - delayMs, 0))
    return UNCHANGED
  }

  /** Applies the initial rebalance delay, and extends it while new members keep joining. */
  #waitForMore(group: ClassicGroup, delayMs: number, leftMs: number): void {
    this.#setJoinDeadline(group, delayMs, () => {
      if (!group.hasNewMember || leftMs === 0) return this.complete(group)
      group.hasNewMember = false
      const nextMs = Math.min(this.#deps.options.initialRebalanceDelayMs, leftMs)
      this.#waitForMore(group, nextMs, Math.max(leftMs - delayMs, 0))
      return UNCHANGED
    })
  }

  #completeOrWait(group: ClassicGroup): GroupChange {
    if (group.hasAllJoined) return this.complete(group)
    this.#setJoinDeadline(group, group.rebalanceTimeoutMs, () => this.complete(group))
    return UNCHANGED
  }

  /** Ends the join phase if all have joined. An initial rebalance ends only at its deadline. */
  completeJoinPhase(group: ClassicGroup): GroupChange {
    if (group.previousState === 'Empty') return UNCHANGED
    return this.#completeIfAllJoined(group)
  }

  #completeIfAllJoined(group: ClassicGroup): GroupChange {
    if (group.state !== 'PreparingRebalance' || !group.hasAllJoined) return UNCHANGED
    if (group.isPaused) return UNCHANGED
    return this.complete(group)
  }

  /** Starts the next generation with the members that rejoined, plus all static members. */
  complete(group: ClassicGroup): GroupChange {
    assert(group.state === 'PreparingRebalance', 'the group must be in its join phase')
    this.#cancelPhase(group)
    for (const member of [...group.members.values()]) {
      if (!member.awaitsJoin && !member.isStatic) this.remove(group, member.memberId)
    }
    if (!group.electLeader() && group.members.size > 0) {
      // Only static members remain and none has rejoined. Wait until they do or their sessions end.
      const delayMs = Math.max(group.rebalanceTimeoutMs, JOIN_AGAIN_MIN_MS)
      this.#setJoinDeadline(group, delayMs, () => this.complete(group))
      return UNCHANGED
    }
    group.nextGeneration(this.#deps.clock.nowMs())
    return group.members.size === 0 ? this.#becomeEmpty(group) : this.#beginSync(group)
  }

  #becomeEmpty(group: ClassicGroup): GroupChange {
    assert(
      group.state === 'Empty' && group.leaderId === undefined,
      'the group must be empty and have no leader',
    )
    const { groupId, generation } = group
    this.#deps.history.finish(group)
    return {
      records: [{ type: 'group-metadata', group: groupId, value: group.toRecord() }],
      response: undefined,
      isReplayed: false,
      settled: (error) => {
        // A failure is only logged. At worst, the previous generation is loaded after a restart and
        // its members time out again.
        if (error !== NONE) {
          this.#deps.logger.warn('Failed to persist the empty state of a group', {
            event: 'group.empty_state_write_failed',
            group: groupId,
            generation,
            error: errorName(error),
          })
        }
        return undefined
      },
    }
  }

  #beginSync(group: ClassicGroup): GroupChange {
    for (const member of group.members.values()) {
      group.respondToJoin(member, joined(group, member))
      this.resetSession(member)
      member.isNew = false
      group.pendingSync.add(member.memberId)
    }
    assert(group.awaitingJoin === 0, 'every JoinGroup must have had a response')
    const { generation } = group
    group.syncDeadline = new ScheduledTask(() =>
      this.#port.apply(this.#expireSync(group, generation)),
    )
    this.#port.timers.set(group.syncDeadline, group.rebalanceTimeoutMs)
    return UNCHANGED
  }

  /** Persists the leader's assignment, then sends it in the SyncGroup responses. */
  persistAssignments(group: ClassicGroup, assignments: ReadonlyMap<string, Buffer>): GroupChange {
    assert(group.state === 'CompletingRebalance', 'the group must be awaiting an assignment')
    const { generation } = group
    return {
      records: [
        { type: 'group-metadata', group: group.groupId, value: group.toRecord(assignments) },
      ],
      response: undefined,
      isReplayed: false,
      settled: (error, excess) => {
        if (group.isDropped) return undefined
        if (group.state !== 'CompletingRebalance' || group.generation !== generation) {
          return undefined
        }
        this.#assign(group, assignments, error)
        if (excess !== undefined) return this.#pause(group, excess)
        if (error !== NONE) return this.prepare(group, 'assignment-lost')
        group.transition('Stable', this.#deps.clock.nowMs())
        assert(group.awaitingJoin === 0, 'a stable group must have no pending JoinGroup')
        this.#deps.history.finish(group)
        const tookMs = this.#deps.clock.monotonicMs() - group.rebalanceStartedMs
        this.#deps.probe.rebalanceSeconds.observe(tookMs / 1000)
        return undefined
      },
    }
  }

  /**
   * Delays the next rebalance after the group's record was too large to write, because an immediate
   * one would produce another oversized record.
   */
  #pause(group: ClassicGroup, excess: Excess): GroupChange {
    const pauseMs = Math.min(EXCESS_PAUSE_MS, group.rebalanceTimeoutMs / 2)
    this.#deps.logger.warn('Group metadata is too large to persist; raise max.message.bytes', {
      event: 'group.metadata_too_large',
      group: group.groupId,
      members: group.members.size,
      ...excess,
      setting: `max.message.bytes of ${OFFSETS_TOPIC.name}`,
      triedAgainMs: pauseMs,
    })
    const change = this.prepare(group, 'assignment-lost')
    if (group.state !== 'PreparingRebalance') return change // no members remain
    group.isPaused = true
    this.#setJoinDeadline(group, pauseMs, () => {
      group.isPaused = false
      return this.#completeOrWait(group)
    })
    return UNCHANGED
  }

  #assign(group: ClassicGroup, assignments: ReadonlyMap<string, Buffer>, error: number): void {
    for (const member of group.members.values()) {
      const assignment = error === NONE ? assignments.get(member.memberId) : undefined
      group.assign(member, assignment ?? EMPTY_BYTES)
      // A member's session does not expire while its SyncGroup is pending, so restart the session
      // timeout with the response.
      if (member.respondToSync(synced(group, member, error))) this.resetSession(member)
    }
  }

  /** Records that a member has sent SyncGroup. */
  noteSync(group: ClassicGroup, memberId: string): void {
    group.pendingSync.delete(memberId)
    if (group.pendingSync.size === 0 && group.syncDeadline !== undefined) {
      this.#port.timers.cancel(group.syncDeadline)
    }
  }

  #expireSync(group: ClassicGroup, generation: number): GroupChange {
    if (group.generation !== generation || group.pendingSync.size === 0) return UNCHANGED
    assert(
      group.state === 'CompletingRebalance' || group.state === 'Stable',
      'the join phase must be over',
    )
    const late = [...group.pendingSync]
    for (const memberId of late) this.remove(group, memberId)
    return this.prepare(group, 'sync-expired', { memberId: late[0]! })
  }

  #expireSession(group: ClassicGroup, memberId: string): GroupChange {
    const member = group.members.get(memberId)
    if (member === undefined) return UNCHANGED
    // A member with a pending request cannot send heartbeats, and its session restarts with the
    // response. New members do expire, because they may have abandoned their first join.
    if (!member.isNew && (member.awaitsJoin || member.awaitsSync)) return UNCHANGED
    this.#deps.logger.info('Removing a group member whose session timed out', {
      event: 'group.member_expired',
      group: group.groupId,
      member: memberId,
    })
    this.removeMember(group, member)
    return this.afterRemoval(group, 'member-expired', member)
  }

  /** Removes a member, first failing any pending JoinGroup request. */
  removeMember(group: ClassicGroup, member: ClassicMember): void {
    group.respondToJoin(member, joinError('', UNKNOWN_MEMBER_ID))
    this.remove(group, member.memberId)
  }

  /** Starts or advances a rebalance after members have been removed. */
  afterRemoval(group: ClassicGroup, reason: RebalanceReason, by: Initiator): GroupChange {
    if (group.state === 'Stable' || group.state === 'CompletingRebalance') {
      return this.prepare(group, reason, by)
    }
    return this.#completeIfAllJoined(group)
  }

  #setJoinDeadline(group: ClassicGroup, delayMs: number, due: () => GroupChange): void {
    assert(group.state === 'PreparingRebalance', 'the group must be in its join phase')
    if (group.joinDeadline !== undefined) this.#port.timers.cancel(group.joinDeadline)
    group.joinDeadline = new ScheduledTask(() => this.#port.apply(due()))
    this.#port.timers.set(group.joinDeadline, delayMs)
  }

  #cancelPhase(group: ClassicGroup): void {
    if (group.joinDeadline !== undefined) this.#port.timers.cancel(group.joinDeadline)
    if (group.syncDeadline !== undefined) this.#port.timers.cancel(group.syncDeadline)
    group.joinDeadline = undefined
    group.syncDeadline = undefined
    group.isPaused = false
  }
}

/** Builds a JoinGroup response for the current generation. Only the leader gets the member list. */
export function joined(
  group: ClassicGroup,
  member: ClassicMember,
  skipAssignment = false,
): JoinGroupResponse {
  const { protocol } = group
  assert(
    protocol !== undefined && group.leaderId !== undefined,
    'the group must have a protocol and a leader',
  )
  return {
    errorCode: NONE,
    generationId: group.generation,
    protocolType: group.protocolType ?? null,
    protocolName: protocol,
    leader: group.leaderId,
    skipAssignment,
    memberId: member.memberId,
    members: group.isLeader(member.memberId)
      ? [...group.members.values()].map((each) => ({
          memberId: each.memberId,
          groupInstanceId: each.instanceId,
          metadata: each.metadata(protocol),
        }))
      : [],
  }
}

export function joinError(memberId: string, errorCode: number): JoinGroupResponse {
  return {
    errorCode,
    generationId: -1,
    protocolType: null,
    protocolName: null,
    leader: '',
    skipAssignment: false,
    memberId,
    members: [],
  }
}

export function synced(
  group: ClassicGroup,
  member: ClassicMember,
  errorCode = NONE,
): SyncGroupResponse {
  if (errorCode !== NONE) return syncError(errorCode)
  return {
    errorCode,
    protocolType: group.protocolType ?? null,
    protocolName: group.protocol ?? null,
    assignment: member.assignment,
  }
}

export function syncError(errorCode: number): SyncGroupResponse {
  return { errorCode, protocolType: null, protocolName: null, assignment: EMPTY_BYTES }
}
