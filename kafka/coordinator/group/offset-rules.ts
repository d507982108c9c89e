/**
 * Decides on committing, deleting and expiring offsets. The records of one decision are independent
 * of each other, so they may be split across batches.
 */
import { assert } from '../../../base/assert.ts'
import {
  GROUP_SUBSCRIBED_TO_TOPIC,
  INVALID_COMMIT_OFFSET_SIZE,
  NONE,
  OFFSET_METADATA_TOO_LARGE,
  POLICY_VIOLATION,
} from '../../../base/wire/errors.ts'
import { REPLAY_INFIX } from '../../../base/wire/queue/replay-groups.ts'
import { MERGING_RETENTION_MS, ReplayProgress } from '../../../base/wire/queue/replay-progress.ts'
import { ZERO_UUID } from '../../../base/wire/schema.ts'
import type { Decision } from '../decision.ts'
import { DELETED_OFFSET, isDeleted } from './added-partitions.ts'
import type { TopicInfo } from './cluster-view.ts'
import type { CommitTopic, Group } from './group.ts'
import type { AdmitBytes } from './group-sizes.ts'
import type { GroupStarts } from './group-starts.ts'
import { type CommittedOffset, hasStaleTopicId, type Offsets, offsetTombstone } from './offsets.ts'
import type { GroupDeps } from './options.ts'
import type { PendingOffsets } from './pending-offsets.ts'
import type { GroupRecord, OffsetCommitRecord } from './records.ts'

export interface PartitionError {
  readonly partitionIndex: number
  readonly errorCode: number
}

const progressOf = ({ offset, metadata }: CommittedOffset) =>
  ReplayProgress.of({ committedOffset: offset, metadata })

export class OffsetRules {
  readonly #deps: GroupDeps
  readonly #offsets: Offsets
  readonly #pending: PendingOffsets
  readonly #starts: GroupStarts

  constructor(deps: GroupDeps, offsets: Offsets, pending: PendingOffsets, starts: GroupStarts) {
    this.#starts = starts
    this.#deps = deps
    this.#offsets = offsets
    this.#pending = pending
  }

  /**
   * Responds with each partition's error code, in order. The caller has checked membership.
   * A copy, from a backup or a mirror, is stored as it is.
   */
  commit(
    group: string,
    requested: readonly CommitTopic[],
    retentionTimeMs: number,
    admit: AdmitBytes | undefined,
    isCopy = false,
  ): Decision<PartitionError[][], GroupRecord> {
    const nowMs = this.#deps.clock.nowMs()
    const offsetMetadataMax = isCopy ? Infinity : this.#deps.options.offsetMetadataMax
    const isMerged = retentionTimeMs === MERGING_RETENTION_MS
    const topics = isMerged ? requested.map((topic) => this.#merged(group, topic)) : requested
    const expireTimestamp = retentionTimeMs < 0 ? -1 : nowMs + retentionTimeMs
    const growthOf = (topic: string, partition: number, metadata: string | null) =>
      this.#offsets.growthOf(group, topic, partition, metadata ?? '')
    let bytes = 0
    for (const { name, partitions } of topics) {
      bytes += this.#offsets.topicGrowthOf(group, name)
      for (const one of partitions)
        bytes += growthOf(name, one.partitionIndex, one.committedMetadata)
    }
    const mayGrow = bytes === 0 || admit?.(bytes) !== false
    const records: GroupRecord[] = []
    const response = topics.map(({ name, topicId, partitions }) => {
      const firstPartitionCount = this.#firstCountOf(group, name, topicId)
      const isProtected = !isMerged && !isCopy && this.#hasKeyMarks(group, name, topicId)
      return partitions.map((partition) => {
        const { partitionIndex } = partition
        if (isProtected) return { partitionIndex, errorCode: POLICY_VIOLATION }
        const metadata = partition.committedMetadata ?? ''
        if (metadata.length > offsetMetadataMax) {
          return { partitionIndex, errorCode: OFFSET_METADATA_TOO_LARGE }
        }
        if (!mayGrow && growthOf(name, partitionIndex, metadata) > 0) {
          return { partitionIndex, errorCode: INVALID_COMMIT_OFFSET_SIZE }
        }
        assert(partitionIndex >= 0 && name !== '', 'the handler must reject unknown partitions')
        records.push({
          type: 'offset-commit',
          group,
          topic: name,
          partition: partitionIndex,
          value: {
            offset: partition.committedOffset,
            leaderEpoch: partition.committedLeaderEpoch,
            metadata,
            commitTimestamp: nowMs,
            expireTimestamp,
            topicId,
            firstPartitionCount,
          },
        })
        return { partitionIndex, errorCode: NONE }
      })
    })
    return { records, response }
  }

  /** A commit that replaced such progress would bring back jobs that were discarded by key. */
  #hasKeyMarks(group: string, topic: string, topicId: string): boolean {
    if (!group.includes(REPLAY_INFIX)) return false
    for (const [, stored] of this.#offsets.of(group).get(topic) ?? []) {
      if (!hasStaleTopicId(stored, topicId) && progressOf(stored).hasKeys) return true
    }
    return false
  }

  /** Adds the stored progress of a replay group to the progress that it commits. */
  #merged(group: string, topic: CommitTopic): CommitTopic {
    const partitions = topic.partitions.map((one) => {
      const stored = this.#offsets.get(group, topic.name, one.partitionIndex)
      if (stored === undefined || hasStaleTopicId(stored, topic.topicId)) return one
      const added = ReplayProgress.of({ ...one, metadata: one.committedMetadata })
      return { ...one, ...progressOf(stored).union(added).toCommit() }
    })
    return { ...topic, partitions }
  }

  /** Returns the record that commits the offset at which a group has started in a partition. */
  commitStart(group: string, topic: TopicInfo, partition: number, offset: number): GroupRecord {
    const times = { commitTimestampMs: this.#deps.clock.nowMs(), expireTimestampMs: -1 }
    const committed = { offset, leaderEpoch: -1, metadata: '', topicId: topic.id, ...times }
    const firstCount = this.#firstCountOf(group, topic.name, topic.id)
    return recordOf({ group, topic: topic.name, partition }, committed, firstCount)
  }

  #firstCountOf(group: string, name: string, topicId: string): number {
    const storedCount = this.#offsets.firstCountOf(group, name, topicId)
    if (storedCount > 0) return storedCount
    const topic = this.#deps.cluster.topic(name)
    return topic?.partitionCount ? this.#starts.firstCountOf(group, topic) : 0
  }

  /** Deletes the offsets of topics that the group is not subscribed to (KIP-496). */
  delete(
    group: Group,
    topics: readonly { name: string; partitions: readonly number[] }[],
  ): Decision<PartitionError[][], GroupRecord> {
    const records: GroupRecord[] = []
    const response = topics.map(({ name, partitions }) => {
      const errorCode = group.isSubscribedTo(name) ? GROUP_SUBSCRIBED_TO_TOPIC : NONE
      if (errorCode === NONE) {
        this.#starts.forget(group.groupId, (topic) => topic === name)
        for (const record of this.#removals(group.groupId, name, partitions)) records.push(record)
      }
      return partitions.map((partitionIndex) => ({ partitionIndex, errorCode }))
    })
    return { records, response }
  }

  /** Returns the records after which the partitions have no offset, not even a derived one. */
  #removals(group: string, topic: string, partitions: readonly number[]): GroupRecord[] {
    const { id: topicId = '', partitionCount = 0 } = this.#deps.cluster.topic(topic) ?? {}
    const firstCount = this.#offsets.firstCountOf(group, topic, topicId)
    const wasAdded = (partition: number) =>
      firstCount > 0 && partition >= firstCount && partition < partitionCount
    const removed = new Set(partitions)
    const others = [...(this.#offsets.of(group).get(topic) ?? [])].filter(
      ([at]) => !removed.has(at),
    )
    const keepsTopic = others.some(([at, committed]) => !wasAdded(at) || !isDeleted(committed))
    if (!keepsTopic) for (const [partition] of others) removed.add(partition)
    return [...removed].flatMap((partition): GroupRecord[] => {
      const place = { group, topic, partition }
      const committed = this.#offsets.get(group, topic, partition)
      const isPending = this.#pending.has(place)
      if (!keepsTopic || !wasAdded(partition)) {
        return committed !== undefined || isPending
          ? [offsetTombstone(group, topic, partition)]
          : []
      }
      if (committed !== undefined && isDeleted(committed) && !isPending) return []
      const commitTimestampMs = committed?.commitTimestampMs ?? this.#deps.clock.nowMs()
      const deleted = {
        offset: DELETED_OFFSET,
        leaderEpoch: -1,
        metadata: '',
        expireTimestampMs: -1,
      }
      return [recordOf(place, { ...deleted, commitTimestampMs, topicId }, firstCount)]
    })
  }

  /** Writes one offset again, with the present partition count, in each topic that lacks it. */
  addFirstCounts(group: string): GroupRecord[] {
    const records: GroupRecord[] = []
    for (const [name, partitions] of this.#offsets.of(group)) {
      const topic = this.#deps.cluster.topic(name)
      if (topic === undefined || partitions.firstCountOf(topic.id) > 0) continue
      for (const [partition, committed] of partitions) {
        const place = { group, topic: name, partition }
        // The new record would supersede a pending offset.
        if (hasStaleTopicId(committed, topic.id) || this.#pending.has(place)) continue
        records.push(recordOf(place, { ...committed, topicId: topic.id }, topic.partitionCount))
        break
      }
    }
    return records
  }

  /** Returns tombstones for all of a group's offsets, including pending ones. */
  deleteAll(group: string): GroupRecord[] {
    const records: GroupRecord[] = []
    for (const [topic, partitions] of this.#offsets.of(group)) {
      for (const [partition] of partitions) {
        records.push(offsetTombstone(group, topic, partition))
      }
    }
    for (const { topic, partition } of this.#pending.of(group)) {
      if (this.#offsets.get(group, topic, partition) !== undefined) continue
      records.push(offsetTombstone(group, topic, partition))
    }
    return records
  }

  /**
   * Yields tombstones for the offsets of deleted topics, but not of new ones with their names. The
   * pending offsets come first, and then the committed ones of each group.
   */
  *deleteTopics(topics: readonly { name: string; topicId: string }[]): Generator<GroupRecord[]> {
    yield this.#deletePending(topics)
    const committed = topics.filter(({ name }) => this.#offsets.hasTopic(name))
    if (committed.length === 0) return
    for (const group of this.#offsets.groupIds()) yield this.#deleteCommitted(group, committed)
  }

  #deleteCommitted(
    group: string,
    topics: readonly { name: string; topicId: string }[],
  ): GroupRecord[] {
    const records: GroupRecord[] = []
    const offsets = this.#offsets.of(group)
    for (const { name: topic, topicId } of topics) {
      for (const [partition, committed] of offsets.get(topic) ?? []) {
        if (committed.topicId !== ZERO_UUID && committed.topicId !== topicId) continue
        // The tombstone would also delete what an open transaction has committed for a new topic.
        if (this.#pending.has({ group, topic, partition })) continue
        records.push(offsetTombstone(group, topic, partition))
      }
    }
    return records
  }

  #deletePending(topics: readonly { name: string; topicId: string }[]): GroupRecord[] {
    const records: GroupRecord[] = []
    for (const { group, topic, partition, value } of this.#pending.all()) {
      const isGone = topics.some(({ name, topicId }) => {
        return name === topic && (value!.topicId === ZERO_UUID || value!.topicId === topicId)
      })
      if (isGone) records.push(offsetTombstone(group, topic, partition))
    }
    return records
  }

  /** Returns tombstones for a group's expired offsets. `isAll` is true if no offset remains. */
  expire(group: Group): { records: GroupRecord[]; isAll: boolean } {
    const { expiryMs, options, probe } = this.#deps
    const offsets = this.#offsets.of(group.groupId)
    if (this.#pending.hasAny(group.groupId)) return { records: [], isAll: false }
    const basis = group.expiryBasis()
    if (offsets.size === 0) return { records: [], isAll: true }
    if (basis === undefined) return { records: [], isAll: false }
    const nowMs = expiryMs()
    const { offsetsRetentionMs = Number.POSITIVE_INFINITY } = options
    assert(offsetsRetentionMs > 0, 'the offset retention must be positive')
    const records: GroupRecord[] = []
    let isAll = true
    for (const [topic, partitions] of offsets) {
      const isRead = group.isSubscribedTo(topic)
      const expired: number[] = []
      for (const [partition, committed] of partitions) {
        const { expireTimestampMs } = committed
        const isExpired =
          expireTimestampMs !== -1
            ? nowMs >= expireTimestampMs
            : nowMs - basis(committed) >= offsetsRetentionMs
        if (isRead || !isExpired) isAll = false
        else expired.push(partition)
      }
      if (expired.length === 0) continue
      for (const record of this.#removals(group.groupId, topic, expired)) records.push(record)
    }
    probe.offsetsExpired += records.length
    return { records, isAll }
  }
}

function recordOf(
  place: Pick<OffsetCommitRecord, 'group' | 'topic' | 'partition'>,
  { commitTimestampMs, expireTimestampMs, ...committed }: CommittedOffset,
  firstPartitionCount: number,
): OffsetCommitRecord {
  const times = { commitTimestamp: commitTimestampMs, expireTimestamp: expireTimestampMs }
  return { type: 'offset-commit', ...place, value: { ...committed, ...times, firstPartitionCount } }
}
