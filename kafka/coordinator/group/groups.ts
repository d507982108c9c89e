/**
 * The state of one shard: its groups and their committed offsets. Dispatches each record and each
 * request to the store for the group's kind (see group.ts).
 *
 * Invariant: in an active shard, every committed offset belongs to a group. Offsets committed
 * without membership belong to an empty classic group with no protocol.
 */

import { assert } from '../../../base/assert.ts'
import {
  GROUP_ID_NOT_FOUND,
  ILLEGAL_GENERATION,
  INCONSISTENT_GROUP_PROTOCOL,
  NON_EMPTY_GROUP,
  NONE,
  UNKNOWN_MEMBER_ID,
} from '../../../base/wire/errors.ts'
import type { JoinGroupRequest } from '../../../base/wire/messages/11-join-group.ts'
import type { HeartbeatRequest } from '../../../base/wire/messages/12-heartbeat.ts'
import type { LeaveGroupRequest } from '../../../base/wire/messages/13-leave-group.ts'
import type {
  SyncGroupRequest,
  SyncGroupResponse,
} from '../../../base/wire/messages/14-sync-group.ts'
import {
  type Change,
  type Decision,
  type OpenTransaction,
  response,
  UNCHANGED,
} from '../decision.ts'
import { type ShardPort, type StateMachine, sweepEvery } from '../shard.ts'
import { SHARE_STATE_BYTES } from '../share/share-states.ts'
import { ScheduledTask } from '../timers.ts'
import { type GroupPositions, withAddedPartitions } from './added-partitions.ts'
import { ClassicGroup } from './classic-group.ts'
import { ClassicStore } from './classic-store.ts'
import type { ClusterChange, ClusterView, TopicInfo } from './cluster-view.ts'
import { ConsumerStore } from './consumer/consumer-store.ts'
import type {
  CommitTopic,
  Group,
  GroupDirectory,
  GroupKind,
  GroupStore,
  MemberClaim,
} from './group.ts'
import { type AdmitBytes, EMPTY_GROUP_BYTES } from './group-sizes.ts'
import { GroupStarts } from './group-starts.ts'
import type { JoinReply } from './join.ts'
import { OffsetRules, type PartitionError } from './offset-rules.ts'
import { type GroupPosition, hasStaleTopicId, Offsets } from './offsets.ts'
import type { Client, GroupDeps } from './options.ts'
import { PendingOffsets } from './pending-offsets.ts'
import { joinError } from './rebalance.ts'
import type { RebalanceHistory } from './rebalance-history.ts'
import { type GroupRecord, kindOfRecord } from './records.ts'
import { ShareGroup } from './share/share-group.ts'
import { ShareStore } from './share/share-store.ts'

type GroupChange = Change<GroupRecord>

/** From OffsetCommit v9, an unknown group gets GROUP_ID_NOT_FOUND. */
const NOT_FOUND_SINCE = 9
const UNUSED_AFTER_MS = 7 * 86_400_000

export interface CommitRequest extends MemberClaim {
  readonly groupId: string
  readonly retentionTimeMs: number
  readonly admit?: AdmitBytes
}

export class Groups implements StateMachine<GroupRecord>, GroupDirectory {
  readonly offsets = new Offsets()
  readonly pending = new PendingOffsets()
  /**
   * Transactions that are being verified with their coordinator. A transaction is removed from the
   * set if it ends during the verification.
   */
  readonly asked = new Set<OpenTransaction>()
  readonly starts: GroupStarts
  readonly cluster: ClusterView
  readonly history: RebalanceHistory
  readonly classic: ClassicStore
  readonly consumer: ConsumerStore
  readonly share: ShareStore
  /** The classic store comes last, because any other kind takes precedence over it. */
  readonly #stores: readonly GroupStore[]
  readonly #deps: GroupDeps
  readonly #port: ShardPort<GroupRecord>
  readonly #offsetRules: OffsetRules
  #isActive = false

  constructor(deps: GroupDeps, port: ShardPort<GroupRecord>) {
    this.#deps = deps
    this.#port = port
    this.cluster = deps.cluster
    this.classic = new ClassicStore(deps, port)
    this.history = deps.history
    this.consumer = new ConsumerStore(deps, port, this)
    this.share = new ShareStore(deps, port, this)
    this.#stores = [this.consumer, this.share, this.classic]
    const { cluster, offsets, pending } = this
    this.starts = new GroupStarts({
      cluster,
      port,
      offsets,
      pending,
      commit: (...start) => this.#offsetRules.commitStart(...start),
    })
    this.#offsetRules = new OffsetRules(deps, offsets, pending, this.starts)
  }

  get sizeBytes(): number {
    const { classic, consumer, share, offsets, pending, starts } = this
    const storedBytes = classic.sizeBytes + consumer.sizeBytes + share.sizeBytes
    // During a load, the groups that consist only of offsets have yet to be created.
    const groupBytes = Math.max(storedBytes, offsets.groupCount * EMPTY_GROUP_BYTES)
    return groupBytes + offsets.sizeBytes + pending.sizeBytes + starts.sizeBytes
  }

  get(groupId: string): Group | undefined {
    for (const store of this.#stores) {
      const group = store.get(groupId)
      if (group !== undefined) return group
    }
    return undefined
  }

  *all(): Generator<Group> {
    for (const store of this.#stores) yield* store.all()
  }

  #storeOf(kind: GroupKind): GroupStore {
    const store = this.#stores.find((one) => one.kind === kind)
    assert(store !== undefined, 'each kind of group must have a store')
    return store
  }

  replay(record: GroupRecord): void {
    if (record.type === 'offset-commit') {
      if (record.value !== null) this.#ensureGroup(record.group)
      this.pending.outdate(record)
      this.offsets.replay(record)
      this.starts.onCommitted(record.group)
      return
    }
    const store = this.#storeOf(kindOfRecord(record))
    store.replay(record)
    if (this.#isActive && store !== this.classic && store.get(record.group) !== undefined) {
      // A classic group that only holds offsets has no record, and so may get no tombstone.
      this.classic.drop(record.group)
    }
  }

  replayPending(record: GroupRecord, transaction: OpenTransaction): void {
    assert(record.type === 'offset-commit', 'a transaction can write only offset commits')
    this.#ensureGroup(record.group)
    this.pending.replay(transaction, record)
  }

  endTransaction(producerId: number, isCommit: boolean): void {
    for (const one of this.asked) if (one.producerId === producerId) this.asked.delete(one)
    for (const record of this.pending.end(producerId, isCommit)) {
      this.#ensureGroup(record.group)
      this.offsets.replay(record)
      this.starts.onCommitted(record.group)
    }
  }

  /** Does nothing during a load, because the group's own records may still follow. */
  #ensureGroup(groupId: string): void {
    if (this.#isActive && this.get(groupId) === undefined) this.classic.getOrCreate(groupId)
  }

  activate(): void {
    assert(this.#port.timers.size === 0, 'no timer may be set during a load')
    this.#isActive = true
    for (const store of this.#stores) {
      if (store === this.classic) continue
      for (const { groupId } of store.all()) this.classic.drop(groupId)
    }
    for (const store of this.#stores) store.activate()
    for (const groupId of this.offsets.groupIds()) this.#ensureGroup(groupId)
    for (const { group } of this.pending.all()) this.#ensureGroup(group)
    sweepEvery(this.#port, this.#deps.options.offsetsRetentionCheckMs, () => this.#expireAll())
    this.#port.timers.set(new ScheduledTask(() => this.#port.sweep(this.#completeAll())), 0)
  }

  deactivate(error: number): void {
    for (const store of this.#stores) store.deactivate?.(error)
    this.starts.close()
  }

  onClusterChanged(change: ClusterChange): void {
    for (const store of this.#stores) store.onClusterChanged?.(change)
    const { newTopics = [] } = change
    if (newTopics.length === 0) return
    for (const group of this.all()) {
      for (const topic of newTopics) {
        if (!reads(group, topic.name)) continue
        if (group instanceof ShareGroup) group.createdTopics.add(topic.id)
        else this.starts.onCreated(group.groupId, topic)
      }
    }
  }

  /** Returns the topic if it exists and the group's members are subscribed to it. */
  readTopic(groupId: string, topic: string): TopicInfo | undefined {
    const group = this.get(groupId)
    const isRead = group !== undefined && group.kind !== 'share' && reads(group, topic)
    return isRead ? this.cluster.topic(topic) : undefined
  }

  /** Not for consumer groups with members. `reply` is called exactly once, now or later. */
  join(request: JoinGroupRequest, client: Client, reply: JoinReply): GroupChange {
    const error = this.#makeClassic(request)
    if (error === NONE) return this.classic.join(request, client, reply)
    reply(joinError(request.memberId, error))
    return UNCHANGED
  }

  /** Replaces an empty consumer group with a classic group, which keeps its offsets. */
  #makeClassic({ groupId, memberId }: JoinGroupRequest): number {
    const group = this.consumer.get(groupId)
    if (group === undefined) {
      return this.get(groupId)?.kind === 'share' ? INCONSISTENT_GROUP_PROTOCOL : NONE
    }
    const error = memberId === '' ? this.consumer.delete(group) : UNKNOWN_MEMBER_ID
    if (error === NONE) this.#ensureGroup(groupId)
    return error
  }

  sync(request: SyncGroupRequest, reply: (response: SyncGroupResponse) => void): GroupChange {
    return this.classic.sync(request, reply)
  }

  /** Returns the response's error code. */
  heartbeat(request: HeartbeatRequest): number {
    const group = this.consumer.live(request.groupId)
    if (group !== undefined) return this.consumer.classicMembers.heartbeat(group, request)
    return this.classic.heartbeat(request)
  }

  /** Responds with an error code for each leaving member. */
  leave(groupId: string, leavers: LeaveGroupRequest['members']): Decision<number[], GroupRecord> {
    const group = this.consumer.live(groupId)
    if (group !== undefined) return this.consumer.leave(group, leavers)
    return this.classic.leave(groupId, leavers)
  }

  /** Responds with one error code for all partitions, or the errors of each topic's partitions. */
  commit(
    request: CommitRequest,
    topics: readonly CommitTopic[],
    apiVersion: number,
  ): Decision<number | PartitionError[][], GroupRecord> {
    const error = this.#checkCommit(request, topics, apiVersion)
    if (error !== NONE) return response(error)
    return this.#offsetRules.commit(request.groupId, topics, request.retentionTimeMs, request.admit)
  }

  /** Returns the offsets in all existing topics. */
  positions(): GroupPosition[] {
    const positions: GroupPosition[] = []
    for (const groupId of this.offsets.groupIds()) {
      for (const [topic, partitions] of this.committed(groupId)) {
        const topicId = this.cluster.topic(topic)?.id
        for (const [partition, committed] of partitions) {
          if (topicId === undefined || hasStaleTopicId(committed, topicId)) continue
          const { offset, metadata } = committed
          positions.push({ groupId, topicId, partition, offset, metadata })
        }
      }
    }
    return positions
  }

  /** A share group that now has the name keeps no committed offsets. */
  restore(groupId: string, topics: readonly CommitTopic[]): Decision<number, GroupRecord> {
    if (this.get(groupId)?.kind === 'share') return response(NONE)
    const decision = this.#offsetRules.commit(groupId, topics, -1, undefined, true)
    return { records: decision.records, response: NONE }
  }

  /** Commits offsets that take effect when the producer's transaction commits. */
  commitInTransaction(
    request: CommitRequest,
    topics: readonly CommitTopic[],
    transaction: OpenTransaction,
  ): Decision<number | PartitionError[][], GroupRecord> {
    const error = this.#checkCommit(request, topics, undefined)
    if (error !== NONE) return response(error)
    const { groupId, retentionTimeMs, admit } = request
    return { ...this.#offsetRules.commit(groupId, topics, retentionTimeMs, admit), transaction }
  }

  /** `apiVersion` is undefined for a commit in a transaction. */
  #checkCommit(
    claim: CommitRequest,
    topics: readonly CommitTopic[],
    apiVersion: number | undefined,
  ): number {
    const { groupId, generationId, memberId, groupInstanceId } = claim
    const group = this.get(groupId)
    if (group === undefined) {
      // A commit without a generation is allowed, and replay creates a group for it.
      if (generationId < 0) return NONE
      return (apiVersion ?? Infinity) < NOT_FOUND_SINCE ? ILLEGAL_GENERATION : GROUP_ID_NOT_FOUND
    }
    // Transactional producers from before KIP-447 do not identify the group member.
    const isAnonymous = generationId < 0 && memberId === '' && groupInstanceId === null
    if (apiVersion === undefined && isAnonymous && group.kind !== 'share') return NONE
    return this.#storeOf(group.kind).checkCommit(group, { claim, topics, apiVersion })
  }

  /** Returns the error code of OffsetFetch for a group. */
  checkOffsetFetch(groupId: string, memberId: string | null, memberEpoch: number): number {
    const group = this.get(groupId)
    if (group === undefined) return NONE
    return this.#storeOf(group.kind).checkOffsetFetch(group, memberId, memberEpoch)
  }

  /** Returns an empty map for an unknown group. */
  committed(groupId: string): GroupPositions {
    const hasMembers = (this.get(groupId)?.members.size ?? 0) > 0
    return withAddedPartitions(this.offsets.of(groupId), this.cluster, hasMembers)
  }

  /** Returns the time of a group's last use if that was long ago; see unused-groups.ts. */
  unusedSinceMs(group: Group): number | undefined {
    const { groupId, emptySinceMs } = group
    if (emptySinceMs === undefined || !this.#isLongAgo(emptySinceMs)) return undefined
    if (group instanceof ShareGroup) return this.#holdsJobs(group) ? undefined : emptySinceMs
    const commitsMs = [...this.offsets.of(groupId).values()].map((one) => one.lastCommitMs)
    const sinceMs = commitsMs.reduce((a, b) => Math.max(a, b), emptySinceMs)
    const isUnused =
      commitsMs.length > 0 && this.#isLongAgo(sinceMs) && !this.pending.hasAny(groupId)
    return isUnused ? sinceMs : undefined
  }

  /** Whether a group that is still in use has stopped reading a topic long ago. */
  hasAbandoned(group: Group, topic: string): boolean {
    const lastCommitMs = this.offsets.of(group.groupId).get(topic)?.lastCommitMs ?? 0
    const sinceMs = Math.max(lastCommitMs, group.emptySinceMs ?? 0)
    return this.#isLongAgo(sinceMs) && !group.isSubscribedTo(topic)
  }

  #isLongAgo(timeMs: number): boolean {
    const { options, expiryMs } = this.#deps
    return options.offsetsRetentionMs === undefined && expiryMs() - timeMs >= UNUSED_AFTER_MS
  }

  /** Without the group's state, retention would delete its jobs, or they would all run again. */
  #holdsJobs({ groupId, topics }: ShareGroup): boolean {
    return [...topics].some(
      ([id, { name }]) => this.cluster.topicById(id) && this.cluster.isQueueOf(groupId, name),
    )
  }

  /** Returns the memory that deleting a group would free in the cluster. */
  sizeOf(group: Group): number {
    const topics = group instanceof ShareGroup ? [...group.topics.values()] : []
    const stateBytes = topics.reduce((sum, one) => sum + one.requested * SHARE_STATE_BYTES, 0)
    return group.sizeBytes + this.offsets.sizeOf(group.groupId) + stateBytes
  }

  /** Responds with one error code for all partitions, or the errors of each topic's partitions. */
  deleteOffsets(
    groupId: string,
    topics: readonly { name: string; partitions: readonly number[] }[],
  ): Decision<number | PartitionError[][], GroupRecord> {
    const group = this.get(groupId)
    if (group === undefined) return response(GROUP_ID_NOT_FOUND)
    const error = this.#storeOf(group.kind).checkOffsetDelete(group)
    return error === NONE ? this.#offsetRules.delete(group, topics) : response(error)
  }

  tombstones(group: Group): GroupRecord[] {
    return this.#storeOf(group.kind).tombstones(group)
  }

  deleteGroup(groupId: string): Decision<number, GroupRecord> {
    const group = this.get(groupId)
    if (group === undefined) return response(GROUP_ID_NOT_FOUND)
    if (group.state !== 'Empty') return response(NON_EMPTY_GROUP)
    const records = this.#offsetRules.deleteAll(groupId).concat(this.tombstones(group))
    this.history.forget(groupId)
    this.starts.forget(groupId)
    return { records, response: NONE }
  }

  /** Writes the records itself, in a sweep. */
  deleteTopics(topics: readonly { name: string; topicId: string }[]): GroupChange {
    this.#port.sweep(this.#offsetRules.deleteTopics(topics))
    return UNCHANGED
  }

  *#expireAll(): Generator<GroupRecord[]> {
    for (const group of this.all()) yield this.#expire(group)
    // The log may have rejected these records at the start of the term.
    yield* this.#completeAll()
  }

  /** Yields records that add the fields which the stored records lack. */
  *#completeAll(): Generator<GroupRecord[]> {
    for (const groupId of this.offsets.groupIds()) yield this.#offsetRules.addFirstCounts(groupId)
    yield* this.share.addTimestamps()
  }

  /** Returns tombstones for expired offsets, and for an empty group that has no offsets left. */
  #expire(group: Group): GroupRecord[] {
    this.starts.forget(group.groupId, (topic) => !reads(group, topic))
    const { records, isAll } = this.#offsetRules.expire(group)
    if (!isAll || !group.canExpire) return records
    this.history.forget(group.groupId)
    return records.concat(this.tombstones(group))
  }
}

/** Unlike `isSubscribedTo`, this is false if the subscriptions of a classic group are unknown. */
function reads(group: Group, topic: string): boolean {
  if (group.members.size === 0) return false
  const isKnown = !(group instanceof ClassicGroup) || group.subscribedTopics !== undefined
  return isKnown && group.isSubscribedTo(topic)
}
