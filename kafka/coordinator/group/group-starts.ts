/**
 * Remembers the state of each topic when a group starts to read it: its partition count, and the
 * partitions that are empty. All their records arrive after that start, so their beginning is the
 * right position under every `auto.offset.reset`.
 *
 * A start is stored only once the group has committed an offset. A group that never commits uses
 * `latest` to follow the end of its topics, and would otherwise read them again at each restart.
 */
import type { ShardPort } from '../shard.ts'
import { ScheduledTask } from '../timers.ts'
import type { ClusterView, TopicInfo } from './cluster-view.ts'
import { hasStaleTopicId, type Offsets } from './offsets.ts'
import type { PendingOffsets } from './pending-offsets.ts'
import type { GroupRecord } from './records.ts'
import { ROW_BYTES } from './topic-offsets.ts'

export interface TopicPartition {
  readonly topic: string
  readonly partition: number
}

/** Returns the end offset of each partition that is known to be empty, and otherwise undefined. */
export type EmptyOffsets = (
  partitions: readonly TopicPartition[],
) => Promise<readonly (number | undefined)[]>

interface TopicStart {
  readonly topicId: string
  /** 0 if the topic was created after the group had subscribed to it. */
  readonly partitionCount: number
  /** The offsets of the empty partitions, until they are stored. */
  readonly unstored: Map<number, number>
  /** The added partitions whose beginning OffsetFetch has returned. */
  readonly fetched: Set<number>
  readonly sizeBytes: number
}

export interface GroupStartsDeps {
  readonly cluster: ClusterView
  readonly port: ShardPort<GroupRecord>
  readonly offsets: Offsets
  readonly pending: PendingOffsets
  /** Returns the record that commits an offset. */
  commit(groupId: string, topic: TopicInfo, partition: number, offset: number): GroupRecord
}

/** The heap size of a `TopicStart` with empty collections. */
const START_BYTES = 600

export class GroupStarts {
  sizeBytes = 0
  readonly #deps: GroupStartsDeps
  readonly #groups = new Map<string, Map<string, TopicStart>>()
  /** The groups that may have unstored offsets. */
  readonly #waiting = new Set<string>()
  /** The groups whose starts the next run of `#storing` writes. */
  readonly #due = new Set<string>()
  readonly #storing = new ScheduledTask(() => this.#deps.port.sweep(this.#storeDue()))

  constructor(deps: GroupStartsDeps) {
    this.#deps = deps
  }

  /** Returns the partition count for the group's first offset record in a topic. */
  firstCountOf(groupId: string, topic: TopicInfo): number {
    // A stored count of 0 means "unknown", so partition 0 of a new topic gets an offset instead.
    return Math.max(1, this.#find(groupId, topic)?.partitionCount ?? topic.partitionCount)
  }

  /** Called for a new topic to which the group is already subscribed. */
  onCreated(groupId: string, topic: TopicInfo): void {
    const start = this.#add(groupId, topic, 0)
    this.#keep(groupId, start, 0, 0)
  }

  /**
   * Called when a subscribed group finds no offset in a partition. Returns true if the partition
   * was added after the group's start and is fetched for the first time.
   */
  onMissing(groupId: string, topic: TopicInfo, partition: number): boolean {
    const start = this.#find(groupId, topic) ?? this.#add(groupId, topic, topic.partitionCount)
    // A stored count has already decided which partitions were added.
    if (this.#deps.offsets.firstCountOf(groupId, topic.name, topic.id) > 0) return false
    if (partition < start.partitionCount || start.fetched.has(partition)) return false
    if (partition < topic.partitionCount) start.fetched.add(partition)
    return true
  }

  /** Finds out which of the partitions that were passed to `onMissing` are empty. */
  async measure(
    groupId: string,
    partitions: readonly TopicPartition[],
    emptyOffsets: EmptyOffsets,
  ): Promise<void> {
    const startOf = (topic: string) => this.#groups.get(groupId)?.get(topic)
    const starts = partitions.map(({ topic }) => startOf(topic))
    const offsets = await emptyOffsets(partitions)
    for (const [at, { topic, partition }] of partitions.entries()) {
      const offset = offsets[at]
      const start = startOf(topic)
      if (offset === undefined || start === undefined || start !== starts[at]) continue
      this.#keep(groupId, start, partition, offset)
    }
  }

  /** Stores the group's starting offsets if it has committed any offset. */
  onCommitted(groupId: string): void {
    if (!this.#waiting.has(groupId)) return
    this.#due.add(groupId)
    this.#deps.port.timers.set(this.#storing, 0)
  }

  /** Forgets the group's start in all topics, or in those that `isChosen` accepts. */
  forget(groupId: string, isChosen: (topic: string) => boolean = () => true): void {
    const starts = this.#groups.get(groupId)
    if (starts === undefined) return
    for (const [topic, { sizeBytes }] of starts) {
      if (!isChosen(topic)) continue
      starts.delete(topic)
      this.sizeBytes -= sizeBytes
    }
    if (starts.size > 0) return
    this.#groups.delete(groupId)
    this.#waiting.delete(groupId)
  }

  /** Called when the term ends, so that a late measurement stores nothing. */
  close(): void {
    for (const groupId of this.#groups.keys()) this.forget(groupId)
  }

  #keep(groupId: string, start: TopicStart, partition: number, offset: number): void {
    start.unstored.set(partition, offset)
    this.#waiting.add(groupId)
    this.onCommitted(groupId)
  }

  #find(groupId: string, topic: TopicInfo): TopicStart | undefined {
    const start = this.#groups.get(groupId)?.get(topic.name)
    return start?.topicId === topic.id ? start : undefined
  }

  #add(groupId: string, topic: TopicInfo, partitionCount: number): TopicStart {
    const starts = this.#groups.get(groupId) ?? new Map<string, TopicStart>()
    const sizeBytes = START_BYTES + topic.partitionCount * ROW_BYTES
    const start: TopicStart = {
      topicId: topic.id,
      partitionCount,
      unstored: new Map(),
      fetched: new Set(),
      sizeBytes,
    }
    this.sizeBytes += sizeBytes - (starts.get(topic.name)?.sizeBytes ?? 0)
    this.#groups.set(groupId, starts.set(topic.name, start))
    return start
  }

  *#storeDue(): Generator<GroupRecord[]> {
    for (const groupId of this.#due) {
      this.#due.delete(groupId)
      if (this.#deps.offsets.of(groupId).size > 0) yield this.#recordsOf(groupId)
    }
  }

  /** An offset stays in `unstored` until its partition has one, because the log may reject it. */
  #recordsOf(groupId: string): GroupRecord[] {
    const { cluster, offsets, pending, commit } = this.#deps
    const records: GroupRecord[] = []
    this.#waiting.delete(groupId)
    for (const [name, { topicId, unstored }] of this.#groups.get(groupId) ?? []) {
      const topic = cluster.topic(name)
      if (topic?.id !== topicId) {
        unstored.clear()
        continue
      }
      for (const [partition, offset] of unstored) {
        const committed = offsets.get(groupId, name, partition)
        // A record would supersede a pending offset.
        const isPending = pending.has({ group: groupId, topic: name, partition })
        if (committed && !hasStaleTopicId(committed, topicId)) unstored.delete(partition)
        else if (!isPending) records.push(commit(groupId, topic, partition, offset))
      }
      if (unstored.size > 0) this.#waiting.add(groupId)
    }
    return records
  }
}
