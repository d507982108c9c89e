/**
 * The share groups of one shard, and their membership protocol. Members share partitions, so
 * nothing is ever revoked: each heartbeat moves its member straight to the target assignment.
 *
 * Invariant: a partition is assigned only after the share coordinator has created its state.
 */

import {
  FENCED_MEMBER_EPOCH,
  GROUP_ID_NOT_FOUND,
  GROUP_MAX_SIZE_REACHED,
  NONE,
  UNKNOWN_MEMBER_ID,
} from '../../../../base/wire/errors.ts'
import type {
  ShareGroupHeartbeatRequest,
  ShareGroupHeartbeatResponse,
} from '../../../../base/wire/messages/76-share-group-heartbeat.ts'
import type { Failure } from '../../../api/spec.ts'
import { confirm, type Decision, response } from '../../decision.ts'
import type { ShardPort } from '../../shard.ts'
import { ScheduledTask } from '../../timers.ts'
import type { GroupDirectory, GroupStore } from '../group.ts'
import { ELEMENT_BYTES } from '../group-sizes.ts'
import type { Client, GroupDeps } from '../options.ts'
import type { GroupRecord } from '../records.ts'
import { isShareGroupRecord, type MemberValue, type ShareGroupRecord } from './records.ts'
import { ShareGroup, topicsOf, withTopics } from './share-group.ts'

export const JOIN_EPOCH = 0
export const LEAVE_EPOCH = -1
/** The heartbeat interval of a member that is waiting for partitions. */
const WAITING_INTERVAL_MS = 100

type HeartbeatDecision = Decision<ShareGroupHeartbeatResponse | Failure, GroupRecord>

export class ShareStore implements GroupStore<ShareGroup> {
  readonly kind = 'share'
  sizeBytes = 0
  readonly #deps: GroupDeps
  readonly #port: ShardPort<GroupRecord>
  readonly #directory: GroupDirectory
  readonly #groups = new Map<string, ShareGroup>()
  #isActive = false

  constructor(deps: GroupDeps, port: ShardPort<GroupRecord>, directory: GroupDirectory) {
    this.#deps = deps
    this.#port = port
    this.#directory = directory
  }

  get(groupId: string): ShareGroup | undefined {
    return this.#groups.get(groupId)
  }

  all(): Iterable<ShareGroup> {
    return this.#groups.values()
  }

  /** Returns GROUP_ID_NOT_FOUND if the group does not exist or is of another kind. */
  find(groupId: string): ShareGroup | Failure {
    const what = this.#directory.get(groupId) === undefined ? 'not found' : 'is not a share group'
    const missing = { errorCode: GROUP_ID_NOT_FOUND, message: `Group ${groupId} ${what}.` }
    return this.#groups.get(groupId) ?? missing
  }

  /** Like `find`, but returns a new group for an unused ID. Its first record creates it. */
  findOrNew(groupId: string): ShareGroup | Failure {
    return this.#directory.get(groupId) === undefined ? new ShareGroup(groupId) : this.find(groupId)
  }

  replay(record: GroupRecord): void {
    if (!isShareGroupRecord(record)) return
    const group = this.#groups.get(record.group) ?? new ShareGroup(record.group)
    this.sizeBytes -= this.#groups.get(record.group)?.sizeBytes ?? 0
    if (record.type === 'share-group') {
      group.epoch = record.value?.epoch ?? 0
      group.epochTimestampMs = record.value?.epochTimestamp ?? 0
    } else if (record.type === 'share-partitions') group.topics = topicsOf(record.value)
    else if (record.type === 'share-assignment') {
      if (record.value === null) group.assignments.delete(record.memberId)
      else group.assignments.set(record.memberId, record.value)
    } else {
      const before = group.members.get(record.memberId)
      this.sizeBytes += subscriptionBytes(record.value) - subscriptionBytes(before)
      if (record.value === null) group.members.delete(record.memberId)
      else group.members.set(record.memberId, record.value)
      if (this.#isActive) this.#renewSession(group, record.memberId)
    }
    const rows = group.members.size + group.assignments.size + group.topics.size
    if (group.epoch === 0 && rows === 0) this.#groups.delete(record.group)
    else this.#groups.set(record.group, group)
    this.sizeBytes += this.#groups.get(record.group)?.sizeBytes ?? 0
  }

  activate(): void {
    this.#isActive = true
    for (const group of this.#groups.values()) {
      for (const memberId of group.members.keys()) this.#renewSession(group, memberId)
    }
  }

  nextEpoch(group: ShareGroup): ShareGroupRecord {
    return group.epochRecord(group.epoch + 1, this.#deps.clock.nowMs())
  }

  /** Gives the present time to each group whose record lacks one, which counts as a use. */
  *addTimestamps(): Generator<GroupRecord[]> {
    for (const group of this.#groups.values()) {
      const isMissing = group.epoch > 0 && group.epochTimestampMs === 0
      yield isMissing ? [group.epochRecord(group.epoch, this.#deps.clock.nowMs())] : []
    }
  }

  /** Share groups have no committed offsets. */
  checkCommit(): number {
    return GROUP_ID_NOT_FOUND
  }

  checkOffsetFetch(): number {
    return GROUP_ID_NOT_FOUND
  }

  checkOffsetDelete(): number {
    return GROUP_ID_NOT_FOUND
  }

  tombstones({ groupId: group, assignments }: ShareGroup): GroupRecord[] {
    return [
      ...[...assignments.keys()].flatMap((memberId) => memberTombstones(group, memberId)),
      { type: 'share-partitions', group, value: null },
      { type: 'share-group', group, value: null },
    ]
  }

  heartbeat(request: ShareGroupHeartbeatRequest, client: Client): HeartbeatDecision {
    const { groupId, memberId, memberEpoch } = request
    const group = memberEpoch === JOIN_EPOCH ? this.findOrNew(groupId) : this.find(groupId)
    if (!(group instanceof ShareGroup)) return response(group)
    const failure = this.#check(group, request)
    if (failure !== undefined) return confirm(failure)
    if (memberEpoch === LEAVE_EPOCH) {
      const left = { errorCode: NONE, memberId, memberEpoch, heartbeatIntervalMs: 0 }
      return { records: this.#removal(group, memberId), response: left, isAtomic: true }
    }
    const known = group.members.get(memberId)
    this.#renewSession(group, memberId)
    const names = request.subscribedTopicNames ?? known?.subscribedTopicNames ?? []
    const member: MemberValue = {
      rackId: request.rackId ?? known?.rackId ?? null,
      clientId: client.clientId ?? '',
      clientHost: client.clientHost,
      subscribedTopicNames: [...new Set(names)].sort(),
    }
    return this.#reconcile(group, request, member)
  }

  #check(group: ShareGroup, request: ShareGroupHeartbeatRequest): Failure | undefined {
    const { groupId, memberId, memberEpoch } = request
    const sizeMax = this.#deps.options.shareSizeMax
    if (!group.members.has(memberId)) {
      if (memberEpoch !== JOIN_EPOCH) {
        const message = `Member ${memberId} is not a member of group ${groupId}.`
        return { errorCode: UNKNOWN_MEMBER_ID, message }
      }
      if (group.members.size < sizeMax) return undefined
      const message = `The share group has reached its maximum size of ${sizeMax} members.`
      return { errorCode: GROUP_MAX_SIZE_REACHED, message }
    }
    const current = group.assignments.get(memberId)
    // A member has the previous epoch if a response was lost.
    const accepted = [JOIN_EPOCH, LEAVE_EPOCH, current?.memberEpoch, current?.previousMemberEpoch]
    if (accepted.includes(memberEpoch)) return undefined
    const message = `The member epoch is ${current?.memberEpoch}, not ${memberEpoch}.`
    return { errorCode: FENCED_MEMBER_EPOCH, message }
  }

  #reconcile(
    group: ShareGroup,
    { memberId, memberEpoch, subscribedTopicNames }: ShareGroupHeartbeatRequest,
    member: MemberValue,
  ): HeartbeatDecision {
    const { cluster } = this.#deps
    const key = { group: group.groupId, memberId }
    const known = group.members.get(memberId)
    const current = group.assignments.get(memberId)
    const names = member.subscribedTopicNames
    const target = group.targetOf(memberId, names, cluster)
    const isReassigned = !isSame(target, current?.assignedPartitions)
    const isBumped =
      !isSame(names, known?.subscribedTopicNames) ||
      (isReassigned && current?.memberEpoch === group.epoch)
    const epoch = group.epoch + Number(isBumped)
    const records: ShareGroupRecord[] = isBumped ? [this.nextEpoch(group)] : []
    if (!isSame(member, known)) records.push({ type: 'share-member', ...key, value: member })
    if (epoch !== current?.memberEpoch) {
      const epochs = { memberEpoch: epoch, previousMemberEpoch: memberEpoch }
      const value = { ...epochs, state: 0, assignedPartitions: target }
      records.push({ type: 'share-assignment', ...key, value })
    }
    const topics = withTopics(group, names, cluster)
    if (topics !== undefined) records.push(group.topicsRecord(topics))
    const intervalMs = Number(cluster.groupSetting(group.groupId, 'share.heartbeat.interval.ms'))
    const isWaiting = topics !== undefined || group.isChanging || group.resets > 0
    const needsAssignment =
      isReassigned || memberEpoch !== current?.memberEpoch || subscribedTopicNames !== null
    return {
      records,
      isAtomic: true,
      isConfirmed: true,
      response: {
        errorCode: NONE,
        memberId,
        memberEpoch: epoch,
        heartbeatIntervalMs: isWaiting ? Math.min(WAITING_INTERVAL_MS, intervalMs) : intervalMs,
        assignment: needsAssignment ? { topicPartitions: target } : null,
      },
    }
  }

  #removal(group: ShareGroup, memberId: string): ShareGroupRecord[] {
    return [...memberTombstones(group.groupId, memberId), this.nextEpoch(group)]
  }

  /** Restarts the member's session timer, or stops it if the member is gone. */
  #renewSession(group: ShareGroup, memberId: string): void {
    const { timers } = this.#port
    let session = group.sessions.get(memberId)
    if (!group.members.has(memberId)) {
      if (session !== undefined) timers.cancel(session)
      group.sessions.delete(memberId)
      return
    }
    session ??= new ScheduledTask(() => this.#expire(group, memberId))
    group.sessions.set(memberId, session)
    const timeoutMs = this.#deps.cluster.groupSetting(group.groupId, 'share.session.timeout.ms')
    timers.set(session, Number(timeoutMs))
  }

  #expire(group: ShareGroup, memberId: string): void {
    this.#deps.logger.info('Removing a share group member whose session has expired', {
      event: 'share.member_expired',
      group: group.groupId,
      memberId,
    })
    // The timer fires again if the log rejects the records.
    this.#renewSession(group, memberId)
    this.#port.apply({
      records: this.#removal(group, memberId),
      response: undefined,
      isAtomic: true,
    })
  }
}

function subscriptionBytes(member: MemberValue | null | undefined): number {
  return (member?.subscribedTopicNames.length ?? 0) * ELEMENT_BYTES
}

function memberTombstones(group: string, memberId: string): ShareGroupRecord[] {
  return [
    { type: 'share-assignment', group, memberId, value: null },
    { type: 'share-member', group, memberId, value: null },
  ]
}

/** Compares record values, whose fields are always in the order of their schema. */
function isSame<T>(one: T, other: T | undefined): boolean {
  return JSON.stringify(one) === JSON.stringify(other)
}
