/**
 * The state of one shard: its groups and their committed offsets. Dispatches each request to the
 * logic for the group's type.
 *
 * Invariant: every committed offset belongs to a group. Offsets committed without membership belong
 * to an empty classic group with no protocol.
 */
import { assert } from '../../base/assert.ts'
import type { JoinGroupRequest } from '../../kafka/api/11-join-group.ts'
import type { HeartbeatRequest } from '../../kafka/api/12-heartbeat.ts'
import type { LeaveGroupRequest } from '../../kafka/api/13-leave-group.ts'
import type { SyncGroupRequest, SyncGroupResponse } from '../../kafka/api/14-sync-group.ts'
import {
  GROUP_ID_NOT_FOUND,
  ILLEGAL_GENERATION,
  NON_EMPTY_GROUP,
  NONE,
  REBALANCE_IN_PROGRESS,
  UNKNOWN_MEMBER_ID,
} from '../../wire/errors.ts'
import {
  type Change,
  type Decision,
  type OpenTransaction,
  response,
  UNCHANGED,
} from '../decision.ts'
import type { ShardPort, StateMachine } from '../shard.ts'
import { ScheduledTask } from '../timers.ts'
import { ClassicGroup } from './classic-group.ts'
import { Join, type JoinReply } from './join.ts'
import { type MemberClaim, Membership } from './membership.ts'
import { type CommitTopic, OffsetRules, type PartitionError } from './offset-rules.ts'
import { type GroupOffsets, Offsets } from './offsets.ts'
import type { Client, GroupDeps } from './options.ts'
import { PendingOffsets } from './pending-offsets.ts'
import { joinError, Rebalance, syncError } from './rebalance.ts'
import type { GroupMetadataRecord, GroupRecord } from './records.ts'

/** A union discriminated by `kind`. Only classic groups exist so far. */
export type Group = ClassicGroup

type GroupChange = Change<GroupRecord>

/** From OffsetCommit v9, an unknown group gets GROUP_ID_NOT_FOUND. */
const NOT_FOUND_SINCE = 9

export interface CommitRequest extends MemberClaim {
  readonly groupId: string
  readonly retentionTimeMs: number
}

export class Groups implements StateMachine<GroupRecord> {
  readonly offsets = new Offsets()
  readonly pending = new PendingOffsets()
  /**
   * Transactions that are being verified with their coordinator. A transaction is removed from the
   * set if it ends during the verification.
   */
  readonly asked = new Set<OpenTransaction>()
  readonly #groups = new Map<string, Group>()
  readonly #deps: GroupDeps
  readonly #port: ShardPort<GroupRecord>
  readonly #rebalance: Rebalance
  readonly #join: Join
  readonly #membership: Membership
  readonly #offsetRules: OffsetRules

  constructor(deps: GroupDeps, port: ShardPort<GroupRecord>) {
    this.#deps = deps
    this.#port = port
    this.#rebalance = new Rebalance(deps, port)
    this.#join = new Join(deps, this.#rebalance)
    this.#membership = new Membership(this.#rebalance)
    this.#offsetRules = new OffsetRules(deps, this.offsets, this.pending)
  }

  get(groupId: string): Group | undefined {
    return this.#groups.get(groupId)
  }

  all(): IterableIterator<Group> {
    return this.#groups.values()
  }

  replay(record: GroupRecord): void {
    if (record.type === 'group-metadata') {
      this.#replayGroup(record)
      return
    }
    if (record.value !== null) this.#getOrMake(record.group)
    this.pending.outdate(record)
    this.offsets.replay(record)
    assert(
      record.value === null || this.#groups.has(record.group),
      'an offset must belong to a group',
    )
  }

  replayPending(record: GroupRecord, transaction: OpenTransaction): void {
    assert(record.type === 'offset-commit', 'a transaction can write only offset commits')
    this.#getOrMake(record.group)
    this.pending.replay(transaction, record)
  }

  endTransaction(producerId: number, isCommit: boolean): void {
    for (const one of this.asked) if (one.producerId === producerId) this.asked.delete(one)
    for (const record of this.pending.end(producerId, isCommit)) {
      this.#getOrMake(record.group)
      this.offsets.replay(record)
    }
  }

  #replayGroup({ group: groupId, value }: GroupMetadataRecord): void {
    const old = this.#groups.get(groupId)
    if (old !== undefined) this.#rebalance.forget(old)
    if (value === null) {
      assert(
        old === undefined || old.awaitingJoin === 0,
        'a replaced group must have no pending JoinGroup',
      )
      this.#groups.delete(groupId)
      return
    }
    const group = ClassicGroup.fromRecord(groupId, value, (made, options) =>
      this.#rebalance.makeMember(made, options),
    )
    this.#groups.set(groupId, group)
  }

  activate(): void {
    assert(this.#port.timers.size === 0, 'no timer may be set during a load')
    for (const group of this.#groups.values()) this.#rebalance.activate(group)
    const everyMs = this.#deps.options.offsetsRetentionCheckMs
    const sweep = new ScheduledTask(() => {
      this.#port.timers.set(sweep, everyMs)
      this.#port.apply(this.expire())
    })
    this.#port.timers.set(sweep, everyMs)
  }

  deactivate(error: number): void {
    for (const group of this.#groups.values()) {
      for (const member of group.members.values()) {
        group.respondToJoin(member, joinError(member.memberId, error))
        member.respondToSync(syncError(error))
      }
    }
  }

  /** `reply` is called exactly once, immediately or later. */
  join(request: JoinGroupRequest, client: Client, reply: JoinReply): GroupChange {
    const { groupId, memberId } = request
    const found = this.#groups.get(groupId)
    if (found === undefined && memberId !== '') {
      reply(joinError(memberId, UNKNOWN_MEMBER_ID))
      return UNCHANGED
    }
    const group = this.#getOrMake(groupId)
    assert(group.groupId === groupId)
    const change = this.#join.join(group, request, client, reply)
    const isUnused = group.members.size === 0 && group.pendingJoin.size === 0
    if (found === undefined && isUnused) this.#groups.delete(groupId)
    return change
  }

  sync(request: SyncGroupRequest, reply: (response: SyncGroupResponse) => void): GroupChange {
    const group = this.#groups.get(request.groupId)
    if (group !== undefined) return this.#membership.sync(group, request, reply)
    reply(syncError(UNKNOWN_MEMBER_ID))
    return UNCHANGED
  }

  /** Returns the response's error code. */
  heartbeat(request: HeartbeatRequest): number {
    const group = this.#groups.get(request.groupId)
    return group === undefined ? UNKNOWN_MEMBER_ID : this.#membership.heartbeat(group, request)
  }

  /** Responds with an error code for each leaving member. */
  leave(groupId: string, leavers: LeaveGroupRequest['members']): Decision<number[], GroupRecord> {
    const group = this.#groups.get(groupId)
    if (group === undefined) return response(leavers.map(() => UNKNOWN_MEMBER_ID))
    const { errors, change } = this.#membership.leave(group, leavers)
    return { ...change, response: errors }
  }

  /** Responds with one error code for all partitions, or the errors of each topic's partitions. */
  commit(
    request: CommitRequest,
    topics: readonly CommitTopic[],
    apiVersion: number,
  ): Decision<number | PartitionError[][], GroupRecord> {
    const { groupId, retentionTimeMs } = request
    const error = this.#checkCommit(this.#groups.get(groupId), request, apiVersion)
    if (error !== NONE) return response(error)
    return this.#offsetRules.commit(groupId, topics, retentionTimeMs)
  }

  /**
   * Commits offsets that take effect when the producer's transaction commits. Clients from before
   * KIP-447 do not identify the group member.
   */
  commitInTransaction(
    request: CommitRequest,
    topics: readonly CommitTopic[],
    transaction: OpenTransaction,
  ): Decision<number | PartitionError[][], GroupRecord> {
    const { groupId, generationId, memberId, groupInstanceId } = request
    const group = this.#groups.get(groupId)
    const isAnonymous = generationId < 0 && memberId === '' && groupInstanceId === null
    if (group !== undefined && !isAnonymous) {
      const error = this.#membership.checkCommit(group, request)
      if (error !== NONE && error !== REBALANCE_IN_PROGRESS) return response(error)
    } else if (group === undefined && generationId >= 0) return response(ILLEGAL_GENERATION)
    return { ...this.#offsetRules.commit(groupId, topics, request.retentionTimeMs), transaction }
  }

  #checkCommit(group: Group | undefined, claim: MemberClaim, apiVersion: number): number {
    if (group !== undefined) return this.#membership.checkCommit(group, claim)
    // A commit without a generation is allowed, and replay creates a group for it.
    if (claim.generationId < 0) return NONE
    return apiVersion >= NOT_FOUND_SINCE ? GROUP_ID_NOT_FOUND : ILLEGAL_GENERATION
  }

  /** Returns an empty map for an unknown group. */
  committed(groupId: string): GroupOffsets {
    return this.offsets.of(groupId)
  }

  /** Responds with one error code for all partitions, or the errors of each topic's partitions. */
  deleteOffsets(
    groupId: string,
    topics: readonly { name: string; partitions: readonly number[] }[],
  ): Decision<number | PartitionError[][], GroupRecord> {
    const group = this.#groups.get(groupId)
    if (group === undefined) return response(GROUP_ID_NOT_FOUND)
    if (group.state !== 'Empty' && !group.usesConsumerProtocol) return response(NON_EMPTY_GROUP)
    return this.#offsetRules.delete(group, topics)
  }

  deleteGroup(groupId: string): Decision<number, GroupRecord> {
    const group = this.#groups.get(groupId)
    if (group === undefined) return response(GROUP_ID_NOT_FOUND)
    if (group.state !== 'Empty') return response(NON_EMPTY_GROUP)
    assert(group.members.size === 0, 'an empty group must have no members')
    const records = this.#offsetRules.deleteAll(groupId)
    records.push({ type: 'group-metadata', group: groupId, value: null })
    return { records, response: NONE }
  }

  deleteTopics(topics: readonly { name: string; topicId: string }[]): GroupChange {
    return { records: this.#offsetRules.deleteTopics(topics), response: undefined }
  }

  /** Returns tombstones for expired offsets, and for empty groups that have no offsets left. */
  expire(): GroupChange {
    const records: GroupRecord[] = []
    for (const group of this.#groups.values()) {
      const expired = this.#offsetRules.expire(group)
      for (const record of expired.records) records.push(record)
      if (expired.isAll && group.state === 'Empty' && group.pendingJoin.size === 0) {
        records.push({ type: 'group-metadata', group: group.groupId, value: null })
      }
    }
    return { records, response: undefined }
  }

  #getOrMake(groupId: string): Group {
    let group = this.#groups.get(groupId)
    if (group === undefined) {
      group = new ClassicGroup(groupId, this.#deps.clock.nowMs())
      this.#groups.set(groupId, group)
    }
    return group
  }
}
