/** Finds the partitions in which an older Odradek cluster may hide acknowledged records. */
import { forEachConcurrently } from '../../base/concurrency.ts'
import { readConfigs } from '../../libraries/client/admin/configs.ts'
import { hidesLogEnd } from '../../libraries/client/admin/mirror.ts'
import { readMetadata } from '../../libraries/client/admin/topics.ts'
import { CONCURRENT_REQUESTS } from './groups.ts'
import type { Side } from './sides.ts'

/** The high watermark stalls for as long as the ISR is below `min.insync.replicas`. */
export async function stalledPartitions({ cluster, requests }: Side, names: readonly string[]) {
  const stalled: string[] = []
  if (!hidesLogEnd(await requests.retried(() => cluster.any()))) return stalled
  const { topics } = await requests.retried(() => readMetadata(requests, names))
  await forEachConcurrently(topics, CONCURRENT_REQUESTS, async ({ name, partitions }) => {
    const degraded = partitions.filter((one) => one.isrNodes.length < one.replicaNodes.length)
    if (degraded.length === 0) return
    const configs = await readConfigs(requests, { topic: name! })
    const minimum = Number(configs.get('min.insync.replicas')?.value)
    for (const { partitionIndex, isrNodes } of degraded) {
      if (isrNodes.length < minimum) stalled.push(`${name}-${partitionIndex}`)
    }
  })
  return stalled.sort()
}
