/**
 * The offsets that one group has committed for one topic. They are rows in one array of numbers,
 * sorted by partition, which takes a fifth of the memory of a map of objects.
 */
import { countWhile } from '../../../base/sorted.ts'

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

/** All groups of a shard share this object, and so the two strings. */
export interface CommittedTopic {
  readonly name: string
  readonly id: string
}

type RareFields = Pick<CommittedOffset, 'metadata' | 'expireTimestampMs' | 'topicId'>

/** A row has the partition, the offset, the leader epoch and the commit timestamp. */
const ROW_LENGTH = 4
/** A shorter array is copied in order to grow, because V8 would add spare capacity. */
const EXACT_LENGTH_MAX = 64 * ROW_LENGTH
export const ROW_BYTES = ROW_LENGTH * 8
export const TOPIC_BYTES = 136
const RARE_BYTES = 120

export type StoredTopicOffsets = Omit<TopicOffsets, 'set' | 'delete' | 'noteFirstCount'>

export class TopicOffsets {
  readonly topic: CommittedTopic
  #rows: number[] = []
  /** Has the partitions with metadata, with their own retention, or with another topic ID. */
  #rare: Map<number, RareFields> | undefined = undefined
  #rareBytes = 0
  #firstCount = 0
  /** The ID of the topic that `#firstCount` is about. */
  #countedId = ''

  constructor(topic: CommittedTopic) {
    this.topic = topic
  }

  get size(): number {
    return this.#rows.length / ROW_LENGTH
  }

  get sizeBytes(): number {
    return TOPIC_BYTES + this.size * ROW_BYTES + this.#rareBytes
  }

  get hasOwnRetention(): boolean {
    return [...(this.#rare?.values() ?? [])].some((one) => one.expireTimestampMs !== -1)
  }

  get lastPartition(): number {
    return this.#rows.at(-ROW_LENGTH) ?? -1
  }

  get lastCommitMs(): number {
    let lastMs = 0
    for (let at = 3; at < this.#rows.length; at += ROW_LENGTH) {
      lastMs = Math.max(lastMs, this.#rows[at]!)
    }
    return lastMs
  }

  /** Returns the topic's partition count when the group started in it, or 0 if that is unknown. */
  firstCountOf(topicId: string): number {
    return topicId === this.#countedId ? this.#firstCount : 0
  }

  /** Records are loaded in any order, so the last commit decides between topics of one name. */
  noteFirstCount(topicId: string, count: number, commitTimestampMs: number): void {
    if (topicId === this.#countedId) this.#firstCount = Math.min(this.#firstCount, count)
    else if (this.#firstCount === 0 || commitTimestampMs >= this.lastCommitMs) {
      this.#firstCount = count
      this.#countedId = topicId === this.topic.id ? this.topic.id : topicId
    }
  }

  get(partition: number): CommittedOffset | undefined {
    const at = this.#seek(partition)
    return this.#rows[at] === partition ? this.#read(at) : undefined
  }

  *[Symbol.iterator](): Generator<[partition: number, committed: CommittedOffset]> {
    for (let at = 0; at < this.#rows.length; at += ROW_LENGTH)
      yield [this.#rows[at]!, this.#read(at)]
  }

  set(partition: number, committed: CommittedOffset): void {
    const { metadata, expireTimestampMs } = committed
    const at = this.#seek(partition)
    if (this.#rows[at] !== partition) {
      this.#rows.splice(at, 0, partition, 0, 0, 0)
      if (this.#rows.length <= EXACT_LENGTH_MAX) this.#rows = this.#rows.slice()
    }
    this.#rows[at + 1] = committed.offset
    this.#rows[at + 2] = committed.leaderEpoch
    this.#rows[at + 3] = committed.commitTimestampMs
    this.#dropRare(partition)
    const isSameId = committed.topicId === this.topic.id
    if (metadata === '' && expireTimestampMs === -1 && isSameId) return
    const topicId = isSameId ? this.topic.id : committed.topicId
    this.#rare ??= new Map()
    this.#rare.set(partition, { metadata, expireTimestampMs, topicId })
    this.#rareBytes += RARE_BYTES + metadata.length
  }

  delete(partition: number): void {
    const at = this.#seek(partition)
    if (this.#rows[at] === partition) this.#rows.splice(at, ROW_LENGTH)
    this.#dropRare(partition)
  }

  #dropRare(partition: number): void {
    const old = this.#rare?.get(partition)
    if (old === undefined) return
    this.#rare!.delete(partition)
    this.#rareBytes -= RARE_BYTES + old.metadata.length
  }

  #read(at: number): CommittedOffset {
    const rare = this.#rare?.get(this.#rows[at]!)
    return {
      offset: this.#rows[at + 1]!,
      leaderEpoch: this.#rows[at + 2]!,
      commitTimestampMs: this.#rows[at + 3]!,
      metadata: rare?.metadata ?? '',
      expireTimestampMs: rare?.expireTimestampMs ?? -1,
      topicId: rare?.topicId ?? this.topic.id,
    }
  }

  /** Returns the position of the first row whose partition is not lower. */
  #seek(partition: number): number {
    return countWhile(this.size, (row) => this.#rows[row * ROW_LENGTH]! < partition) * ROW_LENGTH
  }
}
