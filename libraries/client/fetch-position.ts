/** The fetcher's position in one partition, and how fetched batches advance it. */

import { assert } from '../../base/assert.ts'
import {
  baseOffsetAt,
  batchSizeAt,
  lastOffsetAt,
  leaderEpochAt,
  RECORDS_AT,
} from '../../base/wire/batch/batch-layout.ts'
import { ZERO_UUID } from '../../base/wire/schema.ts'
import type { PartitionResult } from './fetch-session.ts'
import { committedBatches, type FetchedBatches } from './fetched-batches.ts'
import { ReadEpochs } from './read-epochs.ts'

export interface Position {
  readonly topic: string
  readonly partition: number
  /** `topic/partition` */
  readonly name: string
  /** The ID of the topic that `offset` belongs to, or the zero UUID until it is known. */
  topicId: string
  offset: number
  /** The offset when the current poll began. */
  polledOffset: number
  endOffset: number
  /** The monotonic time at which the last successful fetch was sent. */
  fetchedMs: number
  epochs: ReadEpochs
  /** The leader epoch in which the position was last validated. */
  checkedEpoch: number
  /** The preferred read replica, or -1 to fetch from the leader. */
  nearId: number
  /** Monotonic time at which the consumer returns to the leader. */
  nearUntilMs: number
  /** True from the start of a fetch until a poll has taken its response. */
  isFetching: boolean
  /** Set while fetching fails. The times are monotonic. */
  backoff:
    | { readonly failures: number; readonly sinceMs: number; readonly untilMs: number }
    | undefined
}

export function isIdle({ offset, endOffset, fetchedMs, backoff }: Position): boolean {
  return offset >= endOffset && fetchedMs < Infinity && backoff === undefined
}

export function newPosition(
  topic: string,
  partition: number,
  offset: number,
  epoch: number,
): Position {
  return {
    topic,
    partition,
    name: `${topic}/${partition}`,
    topicId: ZERO_UUID,
    offset,
    polledOffset: offset,
    endOffset: 0,
    fetchedMs: Number.POSITIVE_INFINITY,
    epochs: new ReadEpochs(epoch, offset),
    checkedEpoch: -1,
    nearId: -1,
    nearUntilMs: 0,
    isFetching: false,
    backoff: undefined,
  }
}

/** Converts as many of the batches as fit into the poll, and moves the position past them. */
export function advancePast<T>(
  position: Position,
  bytes: Buffer,
  { abortedTransactions }: PartitionResult,
  read: (batches: FetchedBatches) => { readonly results: readonly T[]; readonly end?: number },
): T[] {
  const { topic, partition, offset: fromOffset } = position
  const batches = { topic, partition, source: bytes, start: 0, end: bytes.length, fromOffset }
  const taken: T[] = []
  let takenBytes = bytes.length
  for (const part of committedBatches(batches, abortedTransactions ?? [])) {
    const { results, end } = read(part)
    for (const one of results) taken.push(one)
    if (end === undefined) continue
    takenBytes = end
    break
  }
  // The broker may cut off a partition's first batch when the response is full.
  const next = advance(position.epochs, bytes.subarray(0, takenBytes)) ?? fromOffset
  assert(next >= fromOffset, 'a fetch moves forward')
  position.offset = next
  return taken
}

/**
 * Records the leader epochs of the complete batches. Returns the offset after the last batch, even
 * if compaction has left that batch empty, or undefined if no batch is complete.
 */
function advance(epochs: ReadEpochs, bytes: Buffer): number | undefined {
  let next: number | undefined
  for (let at = 0; at + RECORDS_AT <= bytes.length;) {
    const sizeBytes = batchSizeAt(bytes, at)
    if (at + sizeBytes > bytes.length) break
    epochs.onRead(leaderEpochAt(bytes, at), baseOffsetAt(bytes, at))
    next = lastOffsetAt(bytes, at) + 1
    at += sizeBytes
  }
  return next
}
