/** The classic groups of one shard, and the entry points of their membership requests. */
import { assert } from '../../../base/assert.ts'
import {
  NON_EMPTY_GROUP,
  NONE,
  REBALANCE_IN_PROGRESS,
  UNKNOWN_MEMBER_ID,
} from '../../../base/wire/errors.ts'
import type { JoinGroupRequest } from '../../../base/wire/messages/11-join-group.ts'
import type { HeartbeatRequest } from '../../../base/wire/messages/12-heartbeat.ts'
import type { LeaveGroupRequest } from '../../../base/wire/messages/13-leave-group.ts'
import type {
  SyncGroupRequest,
  SyncGroupResponse,
} from '../../../base/wire/messages/14-sync-group.ts'
import { type Change, type Decision, response, UNCHANGED } from '../decision.ts'
import type { ShardPort } from '../shard.ts'
import { ClassicGroup } from './classic-group.ts'
import type { CommitAttempt, GroupStore } from './group.ts'
import { Join, type JoinReply } from './join.ts'
import { Membership } from './membership.ts'
import type { Client, GroupDeps } from './options.ts'
import { joinError, Rebalance, syncError } from './rebalance.ts'
import type { GroupMetadataRecord, GroupRecord } from './records.ts'

type GroupChange = Change<GroupRecord>

export class ClassicStore implements GroupStore<ClassicGroup> {
  readonly kind = 'classic'
  sizeBytes = 0
  readonly #groups = new Map<string, ClassicGroup>()
  readonly #deps: GroupDeps
  readonly #rebalance: Rebalance
  readonly #join: Join
  readonly #membership: Membership
  #isActive = false

  constructor(deps: GroupDeps, port: ShardPort<GroupRecord>) {
    this.#deps = deps
    this.#rebalance = new Rebalance(deps, port)
    this.#join = new Join(deps, this.#rebalance)
    this.#membership = new Membership(this.#rebalance)
  }

  get(groupId: string): ClassicGroup | undefined {
    return this.#groups.get(groupId)
  }

  all(): IterableIterator<ClassicGroup> {
    return this.#groups.values()
  }

  /** A group that is created here has no record until it completes a rebalance. */
  getOrCreate(groupId: string): ClassicGroup {
    const group = this.#groups.getOrInsertComputed(
      groupId,
      () => new ClassicGroup(groupId, this.#deps.clock.nowMs(), this),
    )
    return group
  }

  /** Removes a group from memory. Members with a pending request are told to join again. */
  drop(groupId: string): void {
    const group = this.#groups.get(groupId)
    if (group === undefined) return
    this.#rebalance.forget(group)
    group.markDropped()
    this.#groups.delete(groupId)
    failPending(group, REBALANCE_IN_PROGRESS)
  }

  replay({ group: groupId, value }: GroupMetadataRecord): void {
    this.drop(groupId)
    if (value === null) return
    const group = ClassicGroup.fromRecord(groupId, value, this, (made, options) =>
      this.#rebalance.makeMember(made, options),
    )
    this.#groups.set(groupId, group)
    if (this.#isActive) this.#rebalance.activate(group)
  }

  activate(): void {
    this.#isActive = true
    for (const group of this.#groups.values()) this.#rebalance.activate(group)
  }

  deactivate(error: number): void {
    for (const group of this.#groups.values()) failPending(group, error)
  }

  /** `reply` is called exactly once, immediately or later. */
  join(request: JoinGroupRequest, client: Client, reply: JoinReply): GroupChange {
    const { groupId, memberId } = request
    const found = this.#groups.get(groupId)
    if (found === undefined && memberId !== '') {
      reply(joinError(memberId, UNKNOWN_MEMBER_ID))
      return UNCHANGED
    }
    const group = this.getOrCreate(groupId)
    const change = this.#join.join(group, request, client, reply)
    const isUnused = group.members.size === 0 && group.pendingJoin.size === 0
    if (found === undefined && isUnused) this.drop(groupId)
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

  checkCommit(group: ClassicGroup, { claim, apiVersion }: CommitAttempt): number {
    const error = this.#membership.checkCommit(group, claim)
    const isTransactional = apiVersion === undefined
    return isTransactional && error === REBALANCE_IN_PROGRESS ? NONE : error
  }

  checkOffsetFetch(): number {
    return NONE
  }

  checkOffsetDelete(group: ClassicGroup): number {
    return group.state === 'Empty' || group.usesConsumerProtocol ? NONE : NON_EMPTY_GROUP
  }

  tombstones(group: ClassicGroup): GroupRecord[] {
    assert(group.members.size === 0, 'an empty group must have no members')
    return [{ type: 'group-metadata', group: group.groupId, value: null }]
  }
}

function failPending(group: ClassicGroup, error: number): void {
  for (const member of group.members.values()) {
    group.respondToJoin(member, joinError(member.memberId, error))
    member.respondToSync(syncError(error))
  }
}
