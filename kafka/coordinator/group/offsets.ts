/**
 * The committed offsets of all groups in a shard. Only replay changes them.
 *
 * Invariant: there are no entries for topics without offsets or groups without topics.
 */
import { assert } from '../../../base/assert.ts'
import { ZERO_UUID } from '../../../base/wire/schema.ts'
import type { OffsetCommitRecord } from './records.ts'
import {
  type CommittedOffset,
  type CommittedTopic,
  ROW_BYTES,
  type StoredTopicOffsets,
  TOPIC_BYTES,
  TopicOffsets,
} from './topic-offsets.ts'

export type { CommittedOffset }

/** A committed offset, as a backup saves it. */
export interface GroupPosition extends Pick<CommittedOffset, 'offset' | 'metadata' | 'topicId'> {
  readonly groupId: string
  readonly partition: number
}

export type GroupOffsets = ReadonlyMap<string, StoredTopicOffsets>

const NO_OFFSETS: GroupOffsets = new Map()
/** The heap size of a map entry and its key, apart from the characters. */
const ENTRY_BYTES = 60
/** Metadata grows in these steps, so that an ordinary change of its length needs no admission. */
const METADATA_STEP = 256

const metadataBytes = ({ length }: string) => Math.ceil(length / METADATA_STEP) * METADATA_STEP

export class Offsets {
  /** Most groups read one topic, and need no map of their own. */
  readonly #groups = new Map<string, TopicOffsets | Map<string, TopicOffsets>>()
  /** The latest ID of each topic, and the number of groups that have offsets for its name. */
  readonly #topics = new Map<string, { topic: CommittedTopic; groups: number }>()
  #size = 0
  #sizeBytes = 0

  /** Number of offsets across all groups. */
  get size(): number {
    return this.#size
  }

  get sizeBytes(): number {
    return this.#sizeBytes
  }

  get groupCount(): number {
    return this.#groups.size
  }

  groupIds(): IterableIterator<string> {
    return this.#groups.keys()
  }

  hasTopic(topic: string): boolean {
    return this.#topics.has(topic)
  }

  of(group: string): GroupOffsets {
    const found = this.#groups.get(group) ?? NO_OFFSETS
    return found instanceof TopicOffsets ? new Map().set(found.topic.name, found) : found
  }

  get(group: string, topic: string, partition: number): CommittedOffset | undefined {
    return this.#find(group, topic)?.get(partition)
  }

  firstCountOf(group: string, topic: string, topicId: string): number {
    return this.#find(group, topic)?.firstCountOf(topicId) ?? 0
  }

  sizeOf(group: string): number {
    let bytes = 0
    for (const { sizeBytes } of this.of(group).values())
      bytes += ENTRY_BYTES + group.length + sizeBytes
    return bytes
  }

  /** Returns the memory that a commit in one partition would add. */
  growthOf(group: string, topic: string, partition: number, metadata: string): number {
    const old = this.get(group, topic, partition)
    if (old === undefined) return ROW_BYTES + metadataBytes(metadata)
    return Math.max(0, metadataBytes(metadata) - metadataBytes(old.metadata))
  }

  /** Returns the memory that the first offset of a group in a topic needs in addition. */
  topicGrowthOf(group: string, topic: string): number {
    return this.#find(group, topic) === undefined ? ENTRY_BYTES + group.length + TOPIC_BYTES : 0
  }

  replay({ group, topic, partition, value }: OffsetCommitRecord): void {
    const offsets = this.#find(group, topic) ?? (value && this.#add(group, topic, value.topicId))
    if (offsets === null) return
    this.#size -= offsets.size
    this.#sizeBytes -= offsets.sizeBytes
    if (value === null) offsets.delete(partition)
    else {
      assert(Number.isSafeInteger(value.offset), 'the offset must be a safe integer')
      offsets.set(partition, {
        offset: value.offset,
        leaderEpoch: value.leaderEpoch,
        commitTimestampMs: value.commitTimestamp,
        metadata: value.metadata,
        expireTimestampMs: value.expireTimestamp,
        topicId: value.topicId,
      })
      if (value.firstPartitionCount > 0) {
        offsets.noteFirstCount(value.topicId, value.firstPartitionCount, value.commitTimestamp)
      }
    }
    this.#size += offsets.size
    this.#sizeBytes += offsets.sizeBytes
    if (offsets.size === 0) this.#remove(group, offsets)
  }

  #find(group: string, topic: string): TopicOffsets | undefined {
    const found = this.#groups.get(group)
    if (found instanceof Map) return found.get(topic)
    return found?.topic.name === topic ? found : undefined
  }

  #add(group: string, name: string, id: string): TopicOffsets {
    const known = this.#topics.get(name)
    const topic = known?.topic.id === id ? known.topic : { name, id }
    this.#topics.set(name, { topic, groups: (known?.groups ?? 0) + 1 })
    const offsets = new TopicOffsets(topic)
    const others = this.#groups.get(group)
    const topics = others instanceof TopicOffsets ? new Map([[others.topic.name, others]]) : others
    this.#groups.set(group, topics?.set(topic.name, offsets) ?? offsets)
    this.#sizeBytes += ENTRY_BYTES + group.length + offsets.sizeBytes
    return offsets
  }

  #remove(group: string, { topic, sizeBytes }: TopicOffsets): void {
    const found = this.#groups.get(group)
    if (found instanceof Map && found.size > 1) found.delete(topic.name)
    else this.#groups.delete(group)
    if (--this.#topics.get(topic.name)!.groups === 0) this.#topics.delete(topic.name)
    this.#sizeBytes -= ENTRY_BYTES + group.length + sizeBytes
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
