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
import { type CommittedOffset, type GroupOffsets, hasStaleTopicId } from './offsets.ts'

export type FetchedGroup = NonNullable<OffsetFetchResponse['groups']>[number]
type FetchedTopic = FetchedGroup['topics'][number]
type FetchedPartition = FetchedTopic['partitions'][number]
type WantedGroup = OffsetFetchRequest['groups'][number]

/** The part of the metadata image that OffsetFetch needs. */
export interface TopicLookup {
  topic(name: string): { readonly id: string } | undefined
}

/** Returns a group's offsets. If `topics` is null, returns all of them. */
export function fetchOffsets(
  wanted: Pick<WantedGroup, 'groupId' | 'topics'>,
  offsets: GroupOffsets,
  lookup: TopicLookup,
  isUnstable: (topic: string, partition: number) => boolean = () => false,
): FetchedGroup {
  const { groupId, topics } = wanted
  if (topics === null) return { groupId, topics: all(offsets, lookup, isUnstable), errorCode: NONE }
  return {
    groupId,
    topics: topics.map(({ name, topicId, partitionIndexes }) => {
      const currentId = lookup.topic(name)?.id ?? ZERO_UUID
      const committed = offsets.get(name)
      const partitions = partitionIndexes.map((index) => {
        if (isUnstable(name, index)) return absent(index, UNSTABLE_OFFSET_COMMIT)
        const found = committed?.get(index)
        if (found === undefined || hasStaleTopicId(found, currentId)) return absent(index)
        return present(index, found)
      })
      return { name, topicId, partitions }
    }),
    errorCode: NONE,
  }
}

function all(
  offsets: GroupOffsets,
  lookup: TopicLookup,
  isUnstable: (topic: string, partition: number) => boolean,
): FetchedTopic[] {
  const found: FetchedTopic[] = []
  for (const [name, committed] of offsets) {
    const topicId = lookup.topic(name)?.id ?? ZERO_UUID
    const partitions: FetchedPartition[] = []
    for (const [index, offset] of committed) {
      if (hasStaleTopicId(offset, topicId)) continue
      const isStable = !isUnstable(name, index)
      partitions.push(isStable ? present(index, offset) : absent(index, UNSTABLE_OFFSET_COMMIT))
    }
    if (partitions.length > 0) found.push({ name, topicId, partitions })
  }
  return found
}

function present(partitionIndex: number, committed: CommittedOffset): FetchedPartition {
  return {
    partitionIndex,
    committedOffset: committed.offset,
    committedLeaderEpoch: committed.leaderEpoch,
    metadata: committed.metadata,
    errorCode: NONE,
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
