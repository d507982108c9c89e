/** Records the contents of every replica at the end of a run, so that they can be compared. */
import { CorruptionError } from '../../../base/errors.ts'
import { decodeBatches } from '../../../base/wire/batch/records.ts'
import type { Table } from '../../checkers/history.ts'
import type { SimCluster } from '../runner/cluster.ts'
import { isCompacted, type Topic } from '../runner/topics.ts'
import { decodePayload } from '../workloads/payload.ts'
import { batchesOf, isSwapping, segmentsOf } from './disk-contents.ts'
import type { Recorder } from './recorder.ts'

const RECORDS_BYTES_MAX = 64 * 1024 * 1024

export function noteReplicas(
  cluster: SimCluster,
  recorder: Recorder,
  topics: readonly Topic[],
): void {
  for (const { id, host, running } of cluster.running) {
    for (const one of running!.partitions.all()) {
      const topic = topics.find(({ name }) => name === one.topic)
      if (topic === undefined) continue
      const { logStartOffset, highWatermark } = one
      const place = { topic: topic.name, partition: one.index, node: id }
      const { directory } = one.log
      const parent = directory.slice(0, directory.lastIndexOf('/'))
      const paths = segmentsOf(host.disk, topic.name, one.index, parent)
      const contents = paths.map((path) => host.disk.peek(path))
      if (!isCompacted(topic)) {
        const batches = contents.flatMap(batchesOf)
        recorder.add({ op: 'replica', ...place, logStartOffset, highWatermark, batches })
        continue
      }
      if (isSwapping(host.disk, directory)) continue
      // Nodes compact independently, so replicas have the same keys but not the same batches.
      const rows = rowsOf(contents)
      if (rows === undefined) continue
      const atMs = recorder.nowMs
      recorder.add({
        op: 'table',
        client: 'disk',
        ...place,
        isCalm: true,
        toOffset: highWatermark,
        deletionMs: Number(topic.configs['delete.retention.ms']),
        rows,
        startMs: atMs,
        endMs: atMs,
      })
    }
  }
}

/** Returns undefined if the segments contain corruption that has not been detected yet. */
function rowsOf(contents: readonly Buffer[]): Table['rows'] | undefined {
  try {
    return contents.flatMap((content) => {
      return decodeBatches(content, 0, content.length, RECORDS_BYTES_MAX).map(
        ({ offset, key, value }) =>
          [offset, String(key), value === null ? null : decodePayload(value)] as const,
      )
    })
  } catch (error) {
    if (error instanceof CorruptionError) return undefined
    throw error
  }
}
