/** Looks up offsets with ListOffsets, and retries requests to a leader across a failover. */
import { delay } from '../../base/clock.ts'
import { listOffsets } from '../../kafka/api/02-list-offsets.ts'
import { NONE } from '../../wire/errors.ts'
import { HttpError, httpErrorOf, kafkaError } from '../server/errors.ts'
import { groupBy } from './lists.ts'
import type { UserCluster } from './user-cluster.ts'

/** The special timestamps of ListOffsets. */
export const LATEST = -1
export const EARLIEST = -2

/** Long enough for the failover from a node whose process has died. */
const RETRY_FOR_MS = 2000
const RETRY_MS = 100

export interface OffsetLookup {
  readonly topic: string
  readonly partitions: readonly number[]
  /** A time in milliseconds, `LATEST` or `EARLIEST`. */
  readonly timestamp: number
  readonly isReadCommitted: boolean
}

const isTransient = (result: unknown) => httpErrorOf(result)?.status === 503

/** Converts a rejection with HttpError into a value. */
export function settled<T>(promise: Promise<T>): Promise<T | HttpError> {
  return promise.catch((error: unknown) => {
    if (error instanceof HttpError) return error
    throw error
  })
}

/** Repeats a read for a short time while it fails with status 503. */
export async function retried<T>(cluster: UserCluster, attempt: () => Promise<T>): Promise<T> {
  const deadlineMs = cluster.clock.monotonicMs() + RETRY_FOR_MS
  for (;;) {
    try {
      return await attempt()
    } catch (error) {
      if (!isTransient(error) || cluster.clock.monotonicMs() > deadlineMs) throw error
    }
    await delay(cluster.clock, RETRY_MS)
  }
}

/** Returns the offset or the error of each partition. -1 means that no record is that new. */
export async function lookUpOffsets(
  cluster: UserCluster,
  lookup: OffsetLookup,
): Promise<Map<number, number | HttpError>> {
  const results = new Map<number, number | HttpError>()
  let pending = lookup.partitions
  const attempt = async () => {
    const states = cluster.image.topics.get(lookup.topic)?.partitions
    const byLeader = groupBy(pending, (index) => states?.[index]?.leader)
    await Promise.all(
      [...byLeader.values()].map(async (partitions) => {
        const found = await settled(askLeader(cluster, { ...lookup, partitions }))
        for (const index of partitions) {
          results.set(index, found instanceof HttpError ? found : found.get(index)!)
        }
      }),
    )
    pending = pending.filter((index) => isTransient(results.get(index)))
    if (pending.length > 0) throw results.get(pending[0]!)
  }
  await settled(retried(cluster, attempt))
  return results
}

async function askLeader(
  cluster: UserCluster,
  { topic, partitions, timestamp, isReadCommitted }: OffsetLookup,
): Promise<Map<number, number | HttpError>> {
  const { topics } = await cluster.read(cluster.leader(topic, partitions[0]!), listOffsets, 7, {
    replicaId: -1,
    isolationLevel: Number(isReadCommitted),
    topics: [
      {
        name: topic,
        partitions: partitions.map((index) => ({ partitionIndex: index, timestamp })),
      },
    ],
  })
  const results = new Map<number, number | HttpError>()
  for (const { partitionIndex, errorCode, offset } of topics.flatMap((one) => one.partitions)) {
    const message = `Failed to look up the offsets of ${topic}-${partitionIndex}`
    results.set(partitionIndex, errorCode === NONE ? offset : kafkaError(errorCode, message))
  }
  return results
}
