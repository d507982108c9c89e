/** Gathers the offsets and sizes of partitions from their leaders. */
import type { NodeQuery, UserCluster } from './user-cluster.ts'

export interface LogSize {
  readonly startOffset: number
  readonly endOffset: number
  readonly lastStableOffset: number
  readonly sizeBytes: number
}

export interface LogSizes {
  readonly unreachableNodes: readonly number[]
  /** Returns undefined if the partition's leader did not report it. */
  of(topic: string, partition: number): LogSize | undefined
}

/** A tuple keeps the response small with thousands of partitions. */
type Row = [topic: string, index: number, start: number, end: number, stable: number, size: number]

export const LOG_SIZES: NodeQuery<{ readonly topic: string | null }, Row[]> = {
  name: 'log-sizes',
  answer(request, node, permissions) {
    const rows: Row[] = []
    for (const replica of node.partitions.all()) {
      const { topic, index } = replica
      if (topic !== (request.topic ?? topic) || !replica.isLeader) continue
      if (!replica.isLogReadable || !replica.reads.isWatermarkKnown) continue
      if (!permissions.allows('describe', 'topic', topic)) continue
      const { earliestOffset, highWatermark, lastStableOffset, log } = replica
      rows.push([topic, index, earliestOffset, highWatermark, lastStableOffset, log.sizeBytes()])
    }
    return rows
  },
}

/** Null asks for all topics. */
export async function logSizes(cluster: UserCluster, topic: string | null): Promise<LogSizes> {
  const { results, unreachableNodes } = await cluster.askAll(LOG_SIZES, { topic })
  const sizes = new Map<string, LogSize[]>()
  for (const rows of results.values()) {
    for (const [name, index, startOffset, endOffset, lastStableOffset, sizeBytes] of rows) {
      const logs = sizes.getOrInsert(name, [])
      // Just after an election, the old leader may report the partition too.
      if (endOffset < (logs[index]?.endOffset ?? 0)) continue
      logs[index] = { startOffset, endOffset, lastStableOffset, sizeBytes }
    }
  }
  return { unreachableNodes, of: (name, partition) => sizes.get(name)?.[partition] }
}
