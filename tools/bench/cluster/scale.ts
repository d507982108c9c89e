/**
 * Compares one node with two on the same machine, under a load that is limited by their CPU. Two
 * load generators send prepared, compressed batches, which a node must decompress to validate.
 */
import { ServerGroup } from '../../rig/server-group.ts'
import type { LoadJob } from '../clients/load-job.ts'
import { alternating, type Benchmark } from '../harness/benchmark.ts'
import { runLoadProcess } from '../harness/measure.ts'
import { FRESH_WARM_SECONDS } from '../harness/warm-up.ts'
import { makeReplicatedTopic } from './failover.ts'

type Load = Omit<LoadJob, 'port' | 'topic' | 'seconds' | 'warmSeconds'>

const SHAPE = {
  recordCount: 300,
  isJson: true,
  codec: 'lz4',
  partitions: 3,
  connections: 3,
} as const
const CONFIGS = { 'segment.bytes': '67108864', 'retention.bytes': '134217728' }

export function scaleBenchmark(count: 1 | 2, load: Load): Benchmark {
  return alternating({
    name: `scale-${count}`,
    prepare: async ({ target, seconds }) => {
      const group = await ServerGroup.start({ ...target.options, count })
      const pids = group.nodes.map(({ pid }) => pid)
      const jobs = [0, 1].map((at) => {
        const { kafka: port } = group.nodes[at % count]!.ports
        return { ...load, ...SHAPE, topic: `scale-${at}`, port, warmSeconds: 0 }
      })
      const run = async (seconds: number) => {
        const runs = await Promise.all(jobs.map((job) => runLoadProcess({ ...job, seconds }, pids)))
        for (const { error } of runs) if (error !== undefined) throw new Error(error)
        const requests = runs.reduce((sum, one) => sum + one.requests / one.seconds, 0)
        // Well below one core for each node, something other than their CPU is the limit.
        const cores = runs[0]!.cpuSeconds / runs[0]!.seconds
        return { 'records/s': requests * SHAPE.recordCount, cores }
      }
      try {
        for (const [at, { topic, partitions }] of jobs.entries()) {
          const brokerIds = [1 + (at % count)]
          await makeReplicatedTopic(group, topic, { partitions, configs: CONFIGS, brokerIds })
        }
        await run(FRESH_WARM_SECONDS[target.options.peer])
      } catch (error) {
        await group.remove()
        throw error
      }
      return { measure: () => run(seconds), close: () => group.remove() }
    },
  })
}
