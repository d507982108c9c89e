/**
 * The committed offsets of all groups in a shard. Only replay changes them.
 *
 * Invariant: there are no entries for topics without offsets or groups without topics.
 */
import { assert } from '../../../base/assert.ts'
import { ZERO_UUID } from '../../../base/wire/schema.ts'
import type { OffsetCommitRecord } from './records.ts'

export interface CommittedOffset {
  readonly offset: number
  /** -1 if not provided. */
  readonly leaderEpoch: number
  readonly metadata: string
  readonly commitTimestampMs: number
  /** -1 if the normal offset retention applies. */
  readonly expireTimestampMs: number
  /** The zero UUID if the topic ID was unknown at commit time. */
  readonly topicId: string
}

/** A committed offset, as a backup saves it. */
export interface GroupPosition extends Pick<CommittedOffset, 'offset' | 'metadata' | 'topicId'> {
  readonly groupId: string
  readonly partition: number
}

export type TopicOffsets = ReadonlyMap<number, CommittedOffset>
export type GroupOffsets = ReadonlyMap<string, TopicOffsets>

const NO_OFFSETS: GroupOffsets = new Map()

export class Offsets {
  readonly #groups = new Map<string, Map<string, Map<number, CommittedOffset>>>()
  #size = 0

  /** Number of offsets across all groups. */
  get size(): number {
    return this.#size
  }

  groupIds(): IterableIterator<string> {
    return this.#groups.keys()
  }

  of(group: string): GroupOffsets {
    return this.#groups.get(group) ?? NO_OFFSETS
  }

  get(group: string, topic: string, partition: number): CommittedOffset | undefined {
    return this.#groups.get(group)?.get(topic)?.get(partition)
  }

  replay({ group, topic, partition, value }: OffsetCommitRecord): void {
    if (value === null) {
      this.#remove(group, topic, partition)
      return
    }
    assert(Number.isSafeInteger(value.offset), 'the offset must be a safe integer')
    const topics = this.#groups.get(group) ?? new Map<string, Map<number, CommittedOffset>>()
    const partitions = topics.get(topic) ?? new Map<number, CommittedOffset>()
    if (topics.size === 0) this.#groups.set(group, topics)
    if (partitions.size === 0) topics.set(topic, partitions)
    if (!partitions.has(partition)) this.#size++
    partitions.set(partition, {
      offset: value.offset,
      leaderEpoch: value.leaderEpoch,
      metadata: value.metadata,
      commitTimestampMs: value.commitTimestamp,
      expireTimestampMs: value.expireTimestamp,
      topicId: value.topicId,
    })
  }

  #remove(group: string, topic: string, partition: number): void {
    const topics = this.#groups.get(group)
    const partitions = topics?.get(topic)
    if (topics === undefined || partitions?.delete(partition) !== true) return
    this.#size--
    assert(this.#size >= 0, 'the offset count must not be negative')
    if (partitions.size === 0) topics.delete(topic)
    if (topics.size === 0) this.#groups.delete(group)
  }
}

/** Returns true if the offset was committed for a deleted topic with the same name. */
export function hasStaleTopicId(committed: CommittedOffset, topicId: string): boolean {
  return committed.topicId !== ZERO_UUID && topicId !== ZERO_UUID && committed.topicId !== topicId
}

/** Returns the tombstone that deletes an offset. */
export function offsetTombstone(
  group: string,
  topic: string,
  partition: number,
): OffsetCommitRecord {
  return { type: 'offset-commit', group, topic, partition, value: null }
}
