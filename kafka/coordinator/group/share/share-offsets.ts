/** Describes, resets and deletes the start offsets of share groups. */

import {
  GROUP_ID_NOT_FOUND,
  INVALID_REQUEST,
  NON_EMPTY_GROUP,
  NONE,
  UNKNOWN_TOPIC_OR_PARTITION,
} from '../../../../base/wire/errors.ts'
import type {
  DescribeShareGroupOffsetsRequest,
  DescribeShareGroupOffsetsResponse,
} from '../../../../base/wire/messages/90-describe-share-group-offsets.ts'
import type {
  AlterShareGroupOffsetsRequest,
  AlterShareGroupOffsetsResponse,
} from '../../../../base/wire/messages/91-alter-share-group-offsets.ts'
import type {
  DeleteShareGroupOffsetsRequest,
  DeleteShareGroupOffsetsResponse,
} from '../../../../base/wire/messages/92-delete-share-group-offsets.ts'
import { ZERO_UUID } from '../../../../base/wire/schema.ts'
import type { Failure } from '../../../api/spec.ts'
import { response } from '../../decision.ts'
import {
  emptyResult,
  NO_START_OFFSET,
  operation,
  type ShareStateClient,
  type StateResult,
  SUMMARIZE,
} from '../../share/operations.ts'
import type { ClusterView } from '../cluster-view.ts'
import { coordinatorFailure } from './failures.ts'
import { ShareGroup, type ShareTopics, sequence, withTopics } from './share-group.ts'
import type { GroupShard, StateSync } from './state-sync.ts'

/** The records of a partition from an offset on, as its leader measures them. */
export interface Backlog {
  readonly isKnown: boolean
  readonly records: number
  /** The timestamp of the first of those records, or -1. */
  readonly oldestTimestampMs: number
}

export interface ShareOffsetsDeps {
  readonly cluster: ClusterView
  readonly states: ShareStateClient
  /** Returns one result for each position, in the same order. */
  measure(
    positions: readonly { topic: string; partition: number; offset: number }[],
  ): Promise<readonly Backlog[]>
}

/** How far a share group has got in a partition. Unknown values are -1. */
export interface SharePosition {
  readonly topic: string
  readonly topicId: string
  readonly partition: number
  readonly errorCode: number
  readonly startOffset: number
  readonly leaderEpoch: number
  /** The number of finished records after the start offset. */
  readonly finishedCount: number
  /** The number of unfinished records (KIP-1226). */
  readonly lag: number
  readonly oldestTimestampMs: number
}

type AskedTopics = DescribeShareGroupOffsetsRequest['groups'][number]['topics']
type DescribedTopics = DescribeShareGroupOffsetsResponse['groups'][number]['topics']

export class ShareOffsets {
  readonly #deps: ShareOffsetsDeps
  readonly #sync: StateSync

  constructor(deps: ShareOffsetsDeps, sync: StateSync) {
    this.#deps = deps
    this.#sync = sync
  }

  /** Returns the positions in the `asked` partitions, or else in all that the group has used. */
  async positions(groupId: string, topics: ShareTopics, asked: AskedTopics = null) {
    const { cluster, states, measure } = this.#deps
    // A partition that was added after the group's last heartbeat will start at its beginning.
    const countOf = (topicId: string) => {
      const { initialized = 0, isDeleting = false } = topics.get(topicId) ?? {}
      return initialized === 0 || isDeleting ? 0 : (cluster.topicById(topicId)?.partitionCount ?? 0)
    }
    const wanted =
      asked ??
      [...topics]
        .filter(([id, { isDeleting }]) => !isDeleting && cluster.topicById(id) !== undefined)
        .map(([id, one]) => ({ topicName: one.name, partitions: sequence(0, countOf(id)) }))
    const summaries = await Promise.all(
      wanted.flatMap(({ topicName: topic, partitions }) => {
        const topicId = cluster.topic(topic)?.id ?? ZERO_UUID
        const { initialized = 0, isDeleting = false } = topics.get(topicId) ?? {}
        return partitions.map(async (partition) => {
          const hasState = !isDeleting && partition >= 0 && partition < initialized
          const summarize = operation(SUMMARIZE, { groupId, topicId, partition })
          const isAdded = partition >= initialized && partition < countOf(topicId)
          const startOffset = isAdded ? 0 : NO_START_OFFSET
          const summary = hasState
            ? await states.perform(summarize)
            : { ...emptyResult(), startOffset }
          return { ...summary, topic, topicId, partition, offset: summary.startOffset }
        })
      }),
    )
    const started = summaries.filter(({ startOffset }) => startOffset !== NO_START_OFFSET)
    const fragmented = started.filter(({ finishedCount }) => finishedCount > 0)
    const tails = fragmented.map((summary) => ({ ...summary, offset: tailOffsetOf(summary) }))
    const measured = await measure([...started, ...tails])
    const backlogs = new Map(started.map((summary, i) => [summary, measured[i]]))
    const tailBacklogs = new Map(fragmented.map((one, i) => [one, measured[started.length + i]]))
    return summaries.map((summary): SharePosition => {
      const { topic, topicId, partition, startOffset, leaderEpoch, finishedCount } = summary
      const backlog = backlogs.get(summary)
      const lag = lagOf(summary, backlog, finishedCount > 0 ? tailBacklogs.get(summary) : backlog)
      const oldestTimestampMs = lag > 0 ? backlog!.oldestTimestampMs : -1
      const errorCode = summary.errorCode === GROUP_ID_NOT_FOUND ? NONE : summary.errorCode
      const progress = { startOffset, leaderEpoch, finishedCount, lag, oldestTimestampMs }
      return { topic, topicId, partition, errorCode, ...progress }
    })
  }

  async describe(
    shard: GroupShard,
    groupId: string,
    asked: AskedTopics,
  ): Promise<DescribedTopics | Failure> {
    const topics = await shard.read<ShareTopics | Failure>(
      (groups) => groups.share.get(groupId)?.topics ?? new Map(),
      coordinatorFailure,
    )
    if ('errorCode' in topics) return topics
    const byTopic = Map.groupBy(await this.positions(groupId, topics, asked), ({ topic }) => topic)
    return [...byTopic].map(([topicName, positions]) => ({
      topicName,
      topicId: positions[0]!.topicId,
      partitions: positions.map((one) => ({ ...one, partitionIndex: one.partition })),
    }))
  }

  /** Creates the group if it does not exist, so that its start can be set before it has members. */
  async alter(
    shard: GroupShard,
    { groupId, topics }: AlterShareGroupOffsetsRequest,
  ): Promise<AlterShareGroupOffsetsResponse | Failure> {
    const { cluster } = this.#deps
    const names = topics.map(({ topicName }) => topicName)
    // A deletion that is still in progress would discard the new offsets.
    const earlier = shard.state?.share.get(groupId)
    if (earlier !== undefined) await this.#sync.finish(shard, earlier)
    const group = await this.#change(shard, groupId, 'create', (found) => {
      return withTopics(found, names, cluster)
    })
    if (!(group instanceof ShareGroup)) return group
    if (group.members.size > 0) return notEmpty(groupId)
    group.resets++
    const responses = await Promise.all(
      topics.map(async ({ topicName, partitions }) => {
        const topicId = cluster.topic(topicName)?.id ?? ZERO_UUID
        const results = partitions.map(async ({ partitionIndex: partition, startOffset }) => {
          const exists = partition >= 0 && partition < (group.topics.get(topicId)?.initialized ?? 0)
          let errorCode = exists ? NONE : UNKNOWN_TOPIC_OR_PARTITION
          if (exists && startOffset < NO_START_OFFSET) errorCode = INVALID_REQUEST
          const key = { groupId, topicId, partition }
          errorCode ||= await this.#sync.reset(shard, group, key, startOffset)
          return { partitionIndex: partition, errorCode }
        })
        return { topicName, topicId, partitions: await Promise.all(results) }
      }),
    )
    group.resets--
    return { errorCode: NONE, responses }
  }

  async delete(
    shard: GroupShard,
    { groupId, topics }: DeleteShareGroupOffsetsRequest,
  ): Promise<DeleteShareGroupOffsetsResponse | Failure> {
    const known = shard.state?.share.get(groupId)?.topics
    const responses = topics.map(({ topicName }) => {
      const topicId = this.#deps.cluster.topic(topicName)?.id ?? ZERO_UUID
      if (known?.has(topicId)) return { topicName, topicId, errorCode: NONE }
      const errorMessage =
        topicId === ZERO_UUID
          ? `Topic ${topicName} does not exist.`
          : 'There is no offset information to delete.'
      return { topicName, topicId, errorCode: UNKNOWN_TOPIC_OR_PARTITION, errorMessage }
    })
    const ids = new Set(responses.map(({ topicId }) => topicId))
    const failure = await this.deleteState(shard, groupId, (topicId) => ids.has(topicId))
    return failure ?? { errorCode: NONE, responses }
  }

  /** Deletes the share-partition state of an empty group for the chosen topics. */
  async deleteState(
    shard: GroupShard,
    groupId: string,
    isChosen: (topicId: string) => boolean,
  ): Promise<Failure | undefined> {
    const result = await this.#change(shard, groupId, 'require', ({ topics }) => {
      const marked = [...topics].map(([id, topic]) => {
        return [id, { ...topic, isDeleting: topic.isDeleting || isChosen(id) }] as const
      })
      return new Map(marked)
    })
    return result instanceof ShareGroup ? undefined : result
  }

  /** Changes the topics of an empty group, and waits for the share coordinator to follow. */
  async #change(
    shard: GroupShard,
    groupId: string,
    ifMissing: 'create' | 'require',
    change: (group: ShareGroup) => ShareTopics | undefined,
  ): Promise<ShareGroup | Failure> {
    const failure = await shard.perform<Failure | undefined>(({ share }) => {
      const group = ifMissing === 'create' ? share.findOrNew(groupId) : share.find(groupId)
      if (!(group instanceof ShareGroup)) return response(group)
      if (group.members.size > 0) return response(notEmpty(groupId))
      const records = [share.nextEpoch(group)]
      const topics = change(group)
      if (topics !== undefined) records.push(group.topicsRecord(topics))
      return { records, response: undefined, isAtomic: true }
    }, coordinatorFailure)
    if (failure !== undefined) return failure
    const group = shard.state?.share.find(groupId) ?? coordinatorFailure(shard.errorCode)
    if (!(group instanceof ShareGroup)) return group
    const error = await this.#sync.finish(shard, group)
    return error === NONE ? group : coordinatorFailure(error)
  }
}

/** Returns the offset from which no record is finished. */
function tailOffsetOf({ startOffset, finishedCount, finishedEnd }: StateResult): number {
  return Math.max(finishedEnd, startOffset + finishedCount)
}

/**
 * Adds the unfinished offsets before the tail to the records in it. Subtracting `finishedCount`
 * from the whole backlog would be wrong, because it includes offsets that a backlog omits:
 * transaction markers, and aborted, compacted or deleted records.
 */
function lagOf(state: StateResult, whole: Backlog | undefined, tail: Backlog | undefined): number {
  if (!whole?.isKnown || !tail?.isKnown) return -1
  const unfinished = tailOffsetOf(state) - state.startOffset - state.finishedCount
  return Math.min(whole.records, unfinished + tail.records)
}

function notEmpty(groupId: string): Failure {
  return { errorCode: NON_EMPTY_GROUP, message: `Group ${groupId} still has members.` }
}
