/**
 * A group starts a partition at its beginning if that partition was added after the group started
 * in the topic. Otherwise `auto.offset.reset=latest` would skip the records that arrive
 * before a consumer notices the partition.
 *
 * Each offset record has the partition count at that start (group-starts.ts). The starting offsets
 * are derived from it and not stored, so adding partitions takes no memory for the groups that
 * never read them.
 */
import type { ClusterView, TopicInfo } from './cluster-view.ts'
import { type CommittedOffset, type GroupOffsets, hasStaleTopicId } from './offsets.ts'
import type { StoredTopicOffsets } from './topic-offsets.ts'

/** The offsets of a group in one topic, as clients and monitors see them. */
export interface TopicPositions extends Iterable<[partition: number, committed: Position]> {
  readonly size: number
  get(partition: number): Position | undefined
}

export type GroupPositions = ReadonlyMap<string, TopicPositions>

export interface Position extends CommittedOffset {
  /** True for the beginning of an added partition, which no client has committed. */
  readonly isDerived?: true
}

/** Replaces the deleted offset of an added partition, which would otherwise be read again. */
export const DELETED_OFFSET = -1

export const isDeleted = ({ offset, metadata }: CommittedOffset): boolean =>
  offset === DELETED_OFFSET && metadata === ''

/** The members of a group can learn of a new partition before the coordinator does. */
export function withAddedPartitions(
  offsets: GroupOffsets,
  cluster: ClusterView,
  hasMembers: boolean,
): GroupPositions {
  const positions = new Map<string, TopicPositions>()
  for (const [name, stored] of offsets) {
    const topic = cluster.topic(name)
    const isCounted = topic !== undefined && stored.firstCountOf(topic.id) > 0
    positions.set(name, isCounted ? new CountedTopic(stored, topic, hasMembers) : stored)
  }
  return positions
}

class CountedTopic implements TopicPositions {
  readonly #stored: StoredTopicOffsets
  readonly #topic: TopicInfo
  readonly #firstCount: number
  readonly #hasMembers: boolean
  #beginning: Position | undefined

  constructor(stored: StoredTopicOffsets, topic: TopicInfo, hasMembers: boolean) {
    this.#stored = stored
    this.#topic = topic
    this.#firstCount = stored.firstCountOf(topic.id)
    this.#hasMembers = hasMembers
  }

  get size(): number {
    return this.#topic.partitionCount > this.#firstCount ? [...this].length : this.#stored.size
  }

  get(partition: number): Position | undefined {
    const committed = this.#stored.get(partition)
    if (partition < this.#firstCount) return committed
    const { id: topicId, partitionCount } = this.#topic
    if (committed !== undefined && !hasStaleTopicId(committed, topicId)) {
      return isDeleted(committed) ? undefined : committed
    }
    if (partition >= partitionCount && !this.#hasMembers) return undefined
    this.#beginning ??= {
      offset: 0,
      leaderEpoch: -1,
      metadata: '',
      commitTimestampMs: this.#stored.lastCommitMs,
      expireTimestampMs: -1,
      topicId,
      isDerived: true,
    }
    return this.#beginning
  }

  *[Symbol.iterator](): Generator<[number, Position]> {
    const endIndex = Math.max(this.#firstCount, this.#topic.partitionCount)
    for (const row of this.#stored) if (row[0] < this.#firstCount) yield row
    for (let partition = this.#firstCount; partition < endIndex; partition++) {
      const position = this.get(partition)
      if (position !== undefined) yield [partition, position]
    }
    if (this.#stored.lastPartition < endIndex) return
    for (const row of this.#stored) if (row[0] >= endIndex) yield row
  }
}
