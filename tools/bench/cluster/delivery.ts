/**
 * Producers and consumer groups together, on three nodes and a topic with the default settings. The
 * client is franz-go (tools/compat/go/delivery.go), and the records are keyed and have 1,000 bytes.
 */

import { DeliveryClient, type Workload } from '../clients/delivery-client.ts'
import {
  type Benchmark,
  type BenchmarkContext,
  casesOf,
  type Prepared,
  type Results,
} from '../harness/benchmark.ts'
import { watchStalls } from '../harness/stalls.ts'
import { warmUpServers } from '../harness/warm-up.ts'
import { deleteTopic, sharedCluster } from './keyed.ts'

const RESUME_SECONDS = 5

interface RatedWorkload extends Workload {
  /** Records per second. A run measures each, and the middle one warms the servers up. */
  readonly rates: readonly number[]
}

async function prepare(
  topic: string,
  workload: RatedWorkload,
  context: BenchmarkContext,
): Promise<Prepared> {
  const group = await sharedCluster(context)
  const client = await DeliveryClient.start(group, topic, workload)
  const measure = async (rate: number): Promise<Results> => {
    const stalls = await watchStalls(group)
    return { ...(await client.send(rate, context.seconds)), ...(await stalls()) }
  }
  const { rates } = workload
  const rate = rates[rates.length >> 1]!
  const cases = rates.map((one) => [`${one}/s`, one] as const)
  const pids = group.nodes.map(({ pid }) => pid)
  await warmUpServers(context, pids, (seconds) => client.send(rate, seconds))
  return {
    resume: () => client.send(rate, Math.min(context.seconds, RESUME_SECONDS)),
    measure: () => casesOf(cases, measure),
    async close() {
      await client.close()
      await deleteTopic(group, topic)
    },
  }
}

const WORKLOADS: Readonly<Record<string, RatedWorkload>> = {
  'delivery-services': {
    partitions: 12,
    rates: [100, 300, 1000, 3000],
    producers: 20,
    lingerMs: 0,
    groups: 3,
    members: 3,
    commitsEachPoll: true,
  },
  'delivery-pipeline': {
    partitions: 100,
    rates: [1500, 3000, 6000, 12_000],
    producers: 2,
    lingerMs: 5,
    groups: 2,
    members: 2,
  },
}

export const DELIVERY_BENCHMARKS: readonly Benchmark[] = Object.entries(WORKLOADS).map(
  ([name, workload]) => ({
    name,
    usesSharedCluster: true,
    prepare: (context) => prepare(name, workload, context),
  }),
)
