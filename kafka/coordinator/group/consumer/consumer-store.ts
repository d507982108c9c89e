/** The consumer groups (KIP-848) of one shard, and the fencing of their offset requests. */

import {
  ILLEGAL_GENERATION,
  NONE,
  STALE_MEMBER_EPOCH,
  UNKNOWN_MEMBER_ID,
  UNSUPPORTED_VERSION,
} from '../../../../base/wire/errors.ts'
import type { LeaveGroupRequest } from '../../../../base/wire/messages/13-leave-group.ts'
import { confirm, type Decision, response } from '../../decision.ts'
import type { ShardPort } from '../../shard.ts'
import type { ClusterChange } from '../cluster-view.ts'
import type { CommitAttempt, CommitTopic, GroupDirectory, GroupStore } from '../group.ts'
import type { GroupDeps } from '../options.ts'
import type { GroupRecord } from '../records.ts'
import { ClassicMembers } from './classic-members.ts'
import { ConsumerGroup } from './consumer-group.ts'
import { Heartbeats } from './heartbeat.ts'
import { ConsumerMembership } from './membership.ts'
import type { CurrentAssignment } from './reconcile.ts'
import type { ConsumerRecord } from './records.ts'

/** OffsetCommit carries a member epoch from this version. */
const MEMBER_EPOCH_SINCE = 9

export class ConsumerStore implements GroupStore<ConsumerGroup> {
  readonly kind = 'consumer'
  sizeBytes = 0
  readonly heartbeats: Heartbeats
  readonly classicMembers: ClassicMembers
  readonly #groups = new Map<string, ConsumerGroup>()
  readonly #deps: GroupDeps
  readonly #membership: ConsumerMembership

  constructor(deps: GroupDeps, port: ShardPort<GroupRecord>, directory: GroupDirectory) {
    this.#deps = deps
    this.#membership = new ConsumerMembership(deps, port)
    this.heartbeats = new Heartbeats(deps, directory, this.#membership)
    this.classicMembers = new ClassicMembers(deps, this.#membership)
  }

  get(groupId: string): ConsumerGroup | undefined {
    return this.#groups.get(groupId)
  }

  /** Returns the group if it has members, in which case it also serves the classic APIs. */
  live(groupId: string): ConsumerGroup | undefined {
    const group = this.#groups.get(groupId)
    return group !== undefined && group.members.size > 0 ? group : undefined
  }

  all(): IterableIterator<ConsumerGroup> {
    return this.#groups.values()
  }

  replay(record: ConsumerRecord): void {
    const { steps, sessions, resolver } = this.#membership
    let group = this.#groups.get(record.group)
    this.sizeBytes -= group?.sizeBytes ?? 0
    if (group === undefined) {
      group = new ConsumerGroup(record.group, this.#deps.options.consumer.assignors)
      this.#groups.set(record.group, group)
    }
    const memberId = 'memberId' in record ? record.memberId : ''
    const regex = group.members.get(memberId)?.subscribedTopicRegex
    group.replay(record)
    if (record.value === null && group.isDeleted) this.#groups.delete(record.group)
    else this.sizeBytes += group.sizeBytes
    if (!steps.isActive || memberId === '' || record.type === 'consumer-target') return
    sessions.follow(group, memberId)
    if (regex && regex !== group.members.get(memberId)?.subscribedTopicRegex) {
      resolver.forget(group, memberId, regex)
    }
  }

  activate(): void {
    const { steps, sessions } = this.#membership
    steps.isActive = true
    for (const group of this.#groups.values()) {
      for (const memberId of group.members.keys()) sessions.follow(group, memberId)
      if (group.state === 'Stable' || group.state === 'Empty') continue
      this.#deps.history.start(group.groupId, { reason: 'coordinator-changed' })
    }
  }

  deactivate(): void {
    this.#membership.steps.isActive = false
  }

  onClusterChanged(change: ClusterChange): void {
    if (change.topics.size > 0) this.#membership.steps.topicsVersion++
    this.#membership.resolver.onClusterChanged(change)
  }

  /** Handles LeaveGroup, and responds with an error code for each leaving member. */
  leave(group: ConsumerGroup, leavers: LeaveGroupRequest['members']): Decision<number[], never> {
    const errors = leavers.map((leaver) => this.#membership.leave(group, leaver))
    const error = this.#membership.downgrade(group)
    return error === NONE ? confirm(errors) : response(errors.map(() => error))
  }

  /** Deletes an empty group, so that a classic group can take its ID and its offsets. */
  delete(group: ConsumerGroup): number {
    return this.#membership.steps.write(group.tombstones())
  }

  checkCommit(group: ConsumerGroup, { claim, topics, apiVersion }: CommitAttempt): number {
    const { memberId, generationId: epoch } = claim
    // Administrators and standalone consumers may commit while the group is empty.
    if (epoch < 0 && group.members.size === 0) return NONE
    const member = group.members.get(memberId)
    if (member === undefined) return UNKNOWN_MEMBER_ID
    const current = group.assignmentOf(memberId)
    if (member.classicMemberMetadata !== null) {
      return epoch === current.epoch ? NONE : ILLEGAL_GENERATION
    }
    if (apiVersion !== undefined && apiVersion < MEMBER_EPOCH_SINCE) return UNSUPPORTED_VERSION
    const isValid =
      epoch === current.epoch || (epoch < current.epoch && this.#hasHeld(current, topics, epoch))
    return isValid && epoch > 0 ? NONE : STALE_MEMBER_EPOCH
  }

  /** Returns true if the member has had all the partitions since `epoch` or longer (KIP-1251). */
  #hasHeld(current: CurrentAssignment, topics: readonly CommitTopic[], epoch: number): boolean {
    return topics.every(({ name, partitions }) => {
      const topicId = this.#deps.cluster.topic(name)?.id ?? ''
      const [assigned, revoking] = [current.assigned.get(topicId), current.revoking.get(topicId)]
      return partitions.every(({ partitionIndex }) => {
        const since = assigned?.get(partitionIndex) ?? revoking?.get(partitionIndex)
        return since !== undefined && since <= epoch
      })
    })
  }

  checkOffsetFetch(group: ConsumerGroup, memberId: string | null, memberEpoch: number): number {
    if (!memberId && memberEpoch < 0) return NONE
    const member = group.members.get(memberId ?? '')
    if (member === undefined) return UNKNOWN_MEMBER_ID
    if (memberEpoch === group.assignmentOf(memberId!).epoch) return NONE
    return member.classicMemberMetadata === null ? STALE_MEMBER_EPOCH : ILLEGAL_GENERATION
  }

  checkOffsetDelete(): number {
    return NONE
  }

  tombstones(group: ConsumerGroup): GroupRecord[] {
    return group.tombstones()
  }
}
