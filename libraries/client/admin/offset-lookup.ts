/** Looks up the offsets of partitions with ListOffsets, in one request for each leader. */

import {
  LEADER_NOT_AVAILABLE,
  NONE,
  UNKNOWN_SERVER_ERROR,
  UNKNOWN_TOPIC_OR_PARTITION,
} from '../../../base/wire/errors.ts'
import { DEBUGGING_REPLICA, listOffsets } from '../../../base/wire/messages/02-list-offsets.ts'
import type { Infer } from '../../../base/wire/schema.ts'
import { check, KafkaError } from '../errors.ts'
import type { AdminRequests } from './requests.ts'
import type { PartitionOffsets, TopicPartition } from './types.ts'

export interface OffsetLookup {
  readonly topic: string
  readonly partitions: readonly number[]
  /** For a time in milliseconds, the offset -1 means that no record is that new. */
  readonly at: 'earliest' | 'latest' | number
  /** Whether 'latest' is the last stable offset instead of the high watermark. */
  readonly isReadCommitted?: boolean
  /** Whether 'latest' is the log end offset, which includes records that are not replicated yet. */
  readonly isLogEnd?: boolean
}

/** The special timestamps of ListOffsets. */
const TIMESTAMPS = { latest: -1, earliest: -2 }
const CONSUMER = -1

export function listOffsetsBody(lookup: OffsetLookup) {
  const { topic, partitions, at, isReadCommitted = false, isLogEnd = false } = lookup
  const timestamp = typeof at === 'number' ? at : TIMESTAMPS[at]
  const asked = partitions.map((partitionIndex) => ({ partitionIndex, timestamp }))
  return {
    replicaId: isLogEnd ? DEBUGGING_REPLICA : CONSUMER,
    isolationLevel: Number(isReadCommitted),
    topics: [{ name: topic, partitions: asked }],
  }
}

/** Returns the offset or the error of each partition that `lookup` asked for. */
export function listedOffsets(
  { topic, partitions }: OffsetLookup,
  { topics }: Infer<typeof listOffsets.response>,
): (number | KafkaError)[] {
  const results = new Map(topics[0]?.partitions.map((one) => [one.partitionIndex, one]))
  return partitions.map((partition) => {
    const { errorCode = UNKNOWN_SERVER_ERROR, offset = -1 } = results.get(partition) ?? {}
    if (errorCode === NONE) return offset
    return new KafkaError(errorCode, `failed to look up the offsets of ${topic}-${partition}`)
  })
}

/** Returns the offset or the error of each partition. Only temporary errors are retried. */
export async function lookUpEach(
  requests: AdminRequests,
  lookup: OffsetLookup,
): Promise<Map<number, number | Error>> {
  const { topic } = lookup
  const results = new Map<number, number | Error>(lookup.partitions.map((index) => [index, -1]))
  let pending = [...results.keys()]
  const fail = (partitions: readonly number[], error: Error) => {
    for (const index of partitions) results.set(index, error)
  }
  const askLeader = async (nodeId: number, partitions: readonly number[]) => {
    if (nodeId < 0) check(LEADER_NOT_AVAILABLE, `partition ${topic}-${partitions[0]} has no leader`)
    const part = { ...lookup, partitions }
    const body = listOffsetsBody(part)
    const found = listedOffsets(
      part,
      await requests.send({ to: { nodeId }, api: listOffsets, body }),
    )
    for (const [at, index] of partitions.entries()) results.set(index, found[at]!)
  }
  const askLeaders = async () => {
    const leaders = await requests.leaders(topic)
    for (const index of pending.filter((one) => one >= leaders.length)) {
      const text = `partition ${topic}-${index} does not exist`
      results.set(index, new KafkaError(UNKNOWN_TOPIC_OR_PARTITION, text, true))
    }
    const existing = pending.filter((index) => index < leaders.length)
    const leaderOf = (index: number) => leaders[index]!
    await Promise.all(
      [...new Set(existing.map(leaderOf))].map((nodeId) => {
        const led = existing.filter((index) => leaderOf(index) === nodeId)
        return askLeader(nodeId, led).catch((error) => fail(led, error))
      }),
    )
  }
  const attempt = async () => {
    await askLeaders().catch((error) => fail(pending, error))
    pending = pending.filter((index) => requests.isTemporary(results.get(index)))
    if (pending.length > 0) throw results.get(pending[0]!)
  }
  if (pending.length > 0)
    await requests.retried(attempt).catch((error) => {
      if (!requests.isTemporary(error)) fail(pending, error)
    })
  return results
}

/** Returns the offset of each partition, or throws the first error. */
export async function lookUpOffsets(
  requests: AdminRequests,
  lookup: OffsetLookup,
): Promise<Map<number, number>> {
  const results = await lookUpEach(requests, lookup)
  for (const result of results.values()) if (typeof result !== 'number') throw result
  return results as Map<number, number>
}

/** Returns the log start offset and the high watermark of some partitions, or by default all. */
export async function lookUpRanges(
  requests: AdminRequests,
  topic: string,
  wanted?: readonly number[],
): Promise<PartitionOffsets[]> {
  const partitions = wanted ?? [...(await requests.retried(() => requests.leaders(topic))).keys()]
  // In this order, a start is never past its end.
  const starts = await lookUpOffsets(requests, { topic, partitions, at: 'earliest' })
  const ends = await lookUpOffsets(requests, { topic, partitions, at: 'latest' })
  return partitions.map((partition) => {
    return { partition, earliest: starts.get(partition)!, latest: ends.get(partition)! }
  })
}

export async function lookUpRange(
  requests: AdminRequests,
  { topic, partition }: TopicPartition,
): Promise<PartitionOffsets> {
  return (await lookUpRanges(requests, topic, [partition]))[0]!
}
