/** Reads what other instances have committed, including the previous owners of partitions. */
import type { Cluster } from '../client/cluster.ts'
import { CoordinatorLink, fetchCommitted } from '../client/coordinator.ts'
import { persist } from '../client/retry.ts'
import type { Definition } from './graph/definition.ts'
import { progressIn } from './offset-metadata.ts'
import type { Position } from './partition.ts'

const COORDINATOR_WAIT_MS = 60_000

export interface GroupPosition extends Position {
  /** Empty if a tool or the coordinator has set the offset. */
  readonly metadata: string
}

/** Returns all the positions of the group, without waiting for open transactions. */
export async function committedPositions(
  cluster: Cluster,
  app: Pick<Definition, 'name'>,
): Promise<GroupPosition[]> {
  const options = { requireStable: false, timeoutMs: cluster.options.timeoutMs }
  const untilMs = cluster.clock.monotonicMs() + COORDINATOR_WAIT_MS
  const topics = await persist(cluster, untilMs, async () => {
    const connection = await new CoordinatorLink(cluster, app.name).connection()
    return fetchCommitted(connection, app.name, null, options)
  })
  return topics.flatMap(({ name: topic, partitions }) => {
    const committed = partitions.filter(({ committedOffset }) => committedOffset >= 0)
    return committed.map(({ partitionIndex: partition, committedOffset: offset, metadata }) => {
      return { topic, partition, offset, metadata: metadata ?? '', ...progressIn(metadata ?? '') }
    })
  })
}
