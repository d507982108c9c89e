/** Commits and fetches a consumer group's offsets. Both group protocols use the same requests. */

import { COORDINATOR_NOT_AVAILABLE, NOT_COORDINATOR } from '../../../base/wire/errors.ts'
import { COMMIT_BY_NAME, offsetCommit } from '../../../base/wire/messages/08-offset-commit.ts'
import type { Assigned } from '../assignor.ts'
import { type CoordinatorLink, fetchCommitted } from '../coordinator.ts'
import { check, KafkaError } from '../errors.ts'

export interface CommittedPosition extends Assigned {
  /** Undefined if no offset has been committed. */
  readonly offset: number | undefined
  /** The leader epoch of the record before the offset (KIP-320), or -1 if unknown. */
  readonly epoch: number
  /** The string that was committed with the offset, unless it is empty. */
  readonly metadata?: string
}

export interface Commit extends Assigned {
  readonly offset: number
  readonly epoch?: number
  /** Stored with the offset for the partition's next consumer. */
  readonly metadata?: string
}

export interface Committer {
  readonly groupId: string
  readonly memberId: string
  readonly generationIdOrMemberEpoch: number
  readonly groupInstanceId: string | null
}

/** Sends one OffsetCommit, and returns the error codes of the partitions that failed. */
export async function commitOnce(
  coordinator: CoordinatorLink,
  committer: Committer,
  positions: readonly Commit[],
  timeoutMs: number,
): Promise<number[]> {
  const body = { ...committer, topics: commitTopicsOf(positions) }
  const options = { timeoutMs, newestVersion: COMMIT_BY_NAME }
  const response = await coordinator.ask(offsetCommit, () => body, options)
  return response.topics.flatMap(({ partitions }) =>
    partitions.map(({ errorCode }) => errorCode).filter((errorCode) => errorCode !== 0),
  )
}

export function commitTopicsOf(positions: readonly Commit[]) {
  return byTopic(positions).map(([name, row]) => ({
    name,
    partitions: row.map(({ partition, offset, epoch = -1, metadata = '' }) => ({
      partitionIndex: partition,
      committedOffset: offset,
      committedLeaderEpoch: epoch,
      committedMetadata: metadata,
    })),
  }))
}

/**
 * Sends one OffsetFetch. With `requireStable`, it throws UNSTABLE_OFFSET_COMMIT while an offset is
 * pending in an open transaction.
 */
export async function committedOnce(
  coordinator: CoordinatorLink,
  group: string,
  places: readonly Assigned[],
  options: { readonly requireStable: boolean; readonly timeoutMs: number },
): Promise<CommittedPosition[]> {
  const topics = byTopic(places).map(([name, row]) => {
    return { name, partitionIndexes: row.map(({ partition }) => partition) }
  })
  const committed = new Map<string, Omit<CommittedPosition, keyof Assigned>>()
  try {
    const connection = await coordinator.connection()
    for (const { name, partitions } of await fetchCommitted(connection, group, topics, options)) {
      for (const { partitionIndex, errorCode, metadata, ...found } of partitions) {
        check(errorCode, `committed offset of ${name}-${partitionIndex}`)
        const { committedOffset: offset, committedLeaderEpoch: epoch } = found
        if (offset < 0) continue
        committed.set(`${name}/${partitionIndex}`, { offset, epoch, ...(metadata && { metadata }) })
      }
    }
  } catch (error) {
    if (error instanceof KafkaError && isCoordinatorElsewhere(error.code)) coordinator.forget()
    throw error
  }
  return places.map(({ topic, partition }) => {
    return {
      topic,
      partition,
      offset: undefined,
      epoch: -1,
      ...committed.get(`${topic}/${partition}`),
    }
  })
}

export function isCoordinatorElsewhere(error: number): boolean {
  return error === NOT_COORDINATOR || error === COORDINATOR_NOT_AVAILABLE
}

export function byTopic<T extends { readonly topic: string }>(rows: readonly T[]): [string, T[]][] {
  return [...Map.groupBy(rows, ({ topic }) => topic)]
}
