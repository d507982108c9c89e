/**
 * Measures replication in isolation. A topic with one replica is reassigned to two, and both nodes
 * are measured until the new replica is in sync. No client produces meanwhile, so the result covers
 * only reading, gRPC, validation, writing and fsync.
 */
import { realClock } from '../../../base/real/clock.ts'
import { realNetwork } from '../../../base/real/network.ts'
import { createTopics } from '../../../base/wire/messages/19-create-topics.ts'
import { alterPartitionReassignments } from '../../../base/wire/messages/45-alter-partition-reassignments.ts'
import { listPartitionReassignments } from '../../../base/wire/messages/46-list-partition-reassignments.ts'
import { Cluster } from '../../../libraries/client/cluster.ts'
import { sleep } from '../../rig/processes.ts'
import { ServerGroup } from '../../rig/server-group.ts'
import type { LoadJob } from '../clients/load-job.ts'
import type { BenchmarkContext, Results } from '../harness/benchmark.ts'
import { cpuSecondsOf, runLoadProcess, stealSeconds } from '../harness/measure.ts'

const PARTITIONS = 6
const TIMEOUT_MS = 60_000
const POLL_MS = 20

type Load = Omit<LoadJob, 'port' | 'topic' | 'seconds' | 'warmSeconds'>

/**
 * Fills a topic for the configured time, then replicates it. A warm-up topic goes first, because
 * JIT compilation would otherwise account for half of the result.
 */
export async function copyBenchmark(
  { target, seconds }: BenchmarkContext,
  load: Load,
): Promise<Results> {
  const group = await ServerGroup.start({ ...target.options, count: 3 })
  const bootstrap = group.nodes.map((node) => node.bootstrap)
  const world = { network: realNetwork, clock: realClock }
  const cluster = new Cluster(world, { bootstrap, clientId: 'bench', timeoutMs: TIMEOUT_MS })
  try {
    await copy(group, cluster, { ...load, topic: 'warm-up', seconds })
    return await copy(group, cluster, { ...load, topic: 'copy', seconds })
  } finally {
    await cluster.close()
    await group.remove()
  }
}

async function copy(
  group: ServerGroup,
  cluster: Cluster,
  job: Load & { readonly topic: string; readonly seconds: number },
): Promise<Results> {
  const { topic: name } = job
  const partitions = Array.from({ length: PARTITIONS }, (_, partitionIndex) => partitionIndex)
  const assignments = partitions.map((partitionIndex) => ({ partitionIndex, brokerIds: [1] }))
  const topic = { name, numPartitions: -1, replicationFactor: -1, assignments, configs: [] }
  const common = { timeoutMs: TIMEOUT_MS, validateOnly: false }
  await cluster.request(undefined, createTopics, { topics: [topic], ...common })
  const pids = group.nodes.slice(0, 2).map((node) => node.pid)
  const port = group.nodes[0]!.ports.kafka
  const filled = await runLoadProcess({ ...job, port, warmSeconds: 0 }, pids)
  if (filled.error !== undefined) throw new Error(filled.error)
  const [cpuBefore, stealBefore] = [cpuSecondsOf(pids), stealSeconds()]
  const beganMs = performance.now()
  const wanted = partitions.map((partitionIndex) => ({ partitionIndex, replicas: [1, 2] }))
  const response = await cluster.request(undefined, alterPartitionReassignments, {
    timeoutMs: TIMEOUT_MS,
    topics: [{ name, partitions: wanted }],
  })
  if (response.errorCode !== 0)
    throw new Error(`the reassignment failed with error code ${response.errorCode}`)
  while (await isCopying(cluster)) await sleep(POLL_MS)
  const tookSeconds = (performance.now() - beganMs) / 1000
  return {
    'MB/s': filled.bytes / 1e6 / tookSeconds,
    'CPU s/GB': (cpuSecondsOf(pids) - cpuBefore) / (filled.bytes / 1e9),
    'copied MB': filled.bytes / 1e6,
    'steal s': stealSeconds() - stealBefore,
  }
}

async function isCopying(cluster: Cluster): Promise<boolean> {
  const { errorCode, topics } = await cluster.request(undefined, listPartitionReassignments, {
    timeoutMs: TIMEOUT_MS,
    topics: null,
  })
  if (errorCode !== 0) throw new Error(`the reassignments were not listed: error ${errorCode}`)
  return topics.length > 0
}
