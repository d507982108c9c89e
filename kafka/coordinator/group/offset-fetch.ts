/**
 * Handles OffsetFetch for one group. Offsets committed for a deleted topic are not returned for a
 * new topic with the same name. A client that requires stable offsets (KIP-447) gets
 * UNSTABLE_OFFSET_COMMIT for any offset that an open transaction may still change.
 */

import { NONE, UNSTABLE_OFFSET_COMMIT } from '../../../base/wire/errors.ts'
import type {
  OffsetFetchRequest,
  OffsetFetchResponse,
} from '../../../base/wire/messages/09-offset-fetch.ts'
import { ZERO_UUID } from '../../../base/wire/schema.ts'
import type { GroupPositions, Position } from './added-partitions.ts'
import { hasStaleTopicId } from './offsets.ts'
import type { Skip } from './skipped-records.ts'

export type FetchedGroup = NonNullable<OffsetFetchResponse['groups']>[number]
type FetchedTopic = FetchedGroup['topics'][number]
type FetchedPartition = FetchedTopic['partitions'][number]
type WantedGroup = OffsetFetchRequest['groups'][number]

/** The part of the metadata image that OffsetFetch needs. */
export interface TopicLookup {
  topic(name: string): { readonly id: string } | undefined
}

/** Returns the log start offset of each partition, or 0 if it is unknown. */
export type LogStartOffsets = (
  partitions: readonly { topic: string; partition: number }[],
) => Promise<readonly number[]>

export const EXPIRED_RESET = 'expired.offset.reset'

const BEGINNING = { offset: 0, leaderEpoch: -1, metadata: '', isDerived: true } as const

interface Found {
  readonly topic: string
  readonly partition: number
  readonly isDerived: boolean
  readonly result: { committedOffset: number; committedLeaderEpoch: number }
}

/** The response for one group. */
export class OffsetFetch {
  readonly #lookup: TopicLookup
  readonly #isUnstable: (topic: string, partition: number) => boolean
  readonly #isAdded: (topic: string, partition: number) => boolean
  readonly #found: Found[] = []

  /** `isAdded` is called for each partition without an offset; see group-starts.ts. */
  constructor(
    lookup: TopicLookup,
    isUnstable: (topic: string, partition: number) => boolean,
    isAdded: (topic: string, partition: number) => boolean,
  ) {
    this.#isAdded = isAdded
    this.#lookup = lookup
    this.#isUnstable = isUnstable
  }

  /** Returns a group's offsets. If `topics` is null, returns all of them. */
  read({ groupId, topics }: WantedGroup, offsets: GroupPositions): FetchedGroup {
    if (topics === null) return { groupId, topics: this.#all(offsets), errorCode: NONE }
    return {
      groupId,
      topics: topics.map(({ name, topicId, partitionIndexes }) => {
        const currentId = this.#lookup.topic(name)?.id ?? ZERO_UUID
        const committed = offsets.get(name)
        const partitions = partitionIndexes.map((index) => {
          const found = committed?.get(index)
          const isCurrent = found !== undefined && !hasStaleTopicId(found, currentId)
          return this.#result(name, index, isCurrent ? found : undefined)
        })
        return { name, topicId, partitions }
      }),
      errorCode: NONE,
    }
  }

  /**
   * Raises the derived offsets in the response to the log start offsets, and with `movesStored` the
   * committed ones too. A consumer that fetched below them would apply `auto.offset.reset`, and
   * could skip the records that remain. Returns the committed offsets that it has raised.
   */
  async skipDeletedRecords(
    logStartOffsets: LogStartOffsets,
    movesStored: boolean,
  ): Promise<Skip[]> {
    // KafkaJS commits negative offsets, which stand for the beginning and the end.
    const movable = this.#found.filter(
      ({ isDerived, result }) => isDerived || (movesStored && result.committedOffset >= 0),
    )
    if (movable.length === 0) return []
    const skips: Skip[] = []
    const offsets = await logStartOffsets(movable)
    for (const [at, { topic, partition, isDerived, result }] of movable.entries()) {
      const [offset, startOffset] = [result.committedOffset, offsets[at]!]
      if (startOffset <= offset) continue
      if (!isDerived) skips.push({ topic, partition, offset, startOffset })
      result.committedOffset = startOffset
      // The consumer would take an offset past the end of its epoch for a truncation.
      result.committedLeaderEpoch = -1
    }
    return skips
  }

  #all(offsets: GroupPositions): FetchedTopic[] {
    const found: FetchedTopic[] = []
    for (const [name, committed] of offsets) {
      const topicId = this.#lookup.topic(name)?.id ?? ZERO_UUID
      const partitions: FetchedPartition[] = []
      for (const [index, position] of committed) {
        if (!hasStaleTopicId(position, topicId))
          partitions.push(this.#result(name, index, position))
      }
      if (partitions.length > 0) found.push({ name, topicId, partitions })
    }
    return found
  }

  #result(topic: string, partition: number, found: Position | undefined): FetchedPartition {
    if (this.#isUnstable(topic, partition)) return absent(partition, UNSTABLE_OFFSET_COMMIT)
    const position = found ?? (this.#isAdded(topic, partition) ? BEGINNING : undefined)
    if (position === undefined) return absent(partition)
    const result = {
      partitionIndex: partition,
      committedOffset: position.offset,
      committedLeaderEpoch: position.leaderEpoch,
      metadata: position.metadata,
      errorCode: NONE,
    }
    this.#found.push({ topic, partition, isDerived: position.isDerived === true, result })
    return result
  }
}

function absent(partitionIndex: number, errorCode = NONE as number): FetchedPartition {
  return {
    partitionIndex,
    committedOffset: -1,
    committedLeaderEpoch: -1,
    metadata: '',
    errorCode,
  }
}
