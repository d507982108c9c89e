/**
 * Producers and consumer groups together, on three nodes and a topic with the default settings. The
 * client is franz-go (tools/compat/go/delivery.go), and the records are keyed and have 1,000 bytes.
 */

import { DeliveryClient, type Workload } from '../clients/delivery-client.ts'
import {
  alternating,
  type Benchmark,
  type BenchmarkContext,
  casesOf,
  type Prepared,
  type Results,
} from '../harness/benchmark.ts'
import { watchStalls } from '../harness/stalls.ts'
import { STEP_SECONDS, usageOf, warmUp } from '../harness/warm-up.ts'
import { deleteTopic, startWarmedUp } from './keyed.ts'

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
  const group = await context.target.sharedCluster(() => startWarmedUp(context))
  const client = await DeliveryClient.start(group, topic, workload)
  const measure = async (rate: number): Promise<Results> => {
    const stalls = await watchStalls(group)
    return { ...(await client.send(rate, context.seconds)), ...(await stalls()) }
  }
  const { rates } = workload
  const rate = rates[rates.length >> 1]!
  const cases = rates.map((one) => [`${one}/s`, one] as const)
  const usage = usageOf(group.nodes.map(({ pid }) => pid))
  await warmUp(usage, STEP_SECONDS, (seconds) => client.send(rate, seconds))
  return {
    resume: () => client.send(rate, RESUME_SECONDS),
    measure: () => casesOf(cases, measure),
    async close() {
      await client.close()
      await deleteTopic(group, topic)
    },
  }
}

const SINGLE = { partitions: 12, rates: [100], producers: 1, lingerMs: 0, groups: 1, members: 1 }
const LINGERING = { ...SINGLE, producers: 2, lingerMs: 5 }
const PIPELINE = {
  ...LINGERING,
  partitions: 100,
  rates: [1500, 3000, 6000, 12_000],
  groups: 2,
  members: 2,
}

const WORKLOADS: Readonly<Record<string, RatedWorkload>> = {
  'delivery-quiet': { ...SINGLE, producers: 2, members: 2 },
  'delivery-services': {
    ...SINGLE,
    rates: [100, 300, 1000, 3000],
    producers: 20,
    groups: 3,
    members: 3,
    commitsEachPoll: true,
  },
  'delivery-fan-out': { ...LINGERING, rates: [100, 300, 1000], groups: 20 },
  'delivery-pipeline': PIPELINE,
  'delivery-12p': SINGLE,
  'delivery-5000p': { ...SINGLE, partitions: 5000 },
}

export const DELIVERY_BENCHMARKS: readonly Benchmark[] = Object.entries(WORKLOADS).map(
  ([name, workload]) => ({
    ...alternating({ name, prepare: (context) => prepare(name, workload, context) }),
    usesSharedCluster: true,
  }),
)
