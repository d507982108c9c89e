/**
 * Producers and consumer groups together, on three nodes and a topic with the default settings. The
 * client is franz-go (tools/compat/go/delivery.go), and the records are keyed and have 1,000 bytes.
 */

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { JAVA } from '../../rig/jdk.ts'
import type { ServerGroup } from '../../rig/server-group.ts'
import { prepareGo, prepareJava } from '../../rig/toolchains.ts'
import {
  alternating,
  type Benchmark,
  type BenchmarkContext,
  casesOf,
  type Prepared,
  type Results,
} from '../harness/benchmark.ts'
import { watchStalls } from '../harness/stalls.ts'
import { SCRAM_LISTENERS } from '../harness/tls-server.ts'
import { compilingShare, STEP_SECONDS, usageOf, warmUp } from '../harness/warm-up.ts'
import { makeReplicatedTopic } from './failover.ts'
import { deleteTopic, startWarmedUp } from './keyed.ts'

const RESUME_SECONDS = 5

interface Workload {
  readonly partitions: number
  /** Records per second. A run measures each, and the middle one warms the servers up. */
  readonly rates: readonly number[]
  readonly producers: number
  readonly lingerMs: number
  readonly groups: number
  readonly members: number
  readonly commitsEachPoll?: boolean
  /** Uses Kafka's Java client with TLS and SCRAM, instead of franz-go. */
  readonly isSecured?: boolean
}

type Step = (rate: number, seconds: number) => Promise<Results>

async function commandOf(group: ServerGroup, topic: string, workload: Workload): Promise<string[]> {
  const job = JSON.stringify({ ...workload, topic })
  if (!workload.isSecured) return [await prepareGo(), 'deliver', job]
  const { address, authority } = SCRAM_LISTENERS.get(group)!
  const jvm = ['-Xmx512M', '-XX:+UseSerialGC', '-Dlog4j2.level=OFF', '-cp', await prepareJava()]
  return [JAVA, ...jvm, 'DeliveryLoad', job, group.bootstrap, address, authority]
}

async function prepare(
  topic: string,
  workload: Workload,
  context: BenchmarkContext,
): Promise<Prepared> {
  const group = await context.target.sharedCluster(() => startWarmedUp(context))
  await makeReplicatedTopic(group, topic, {
    partitions: workload.partitions,
    configs: {},
    isSpread: true,
  })
  const [program, ...parameters] = await commandOf(group, topic, workload)
  const child = spawn(program!, parameters, {
    env: { ...process.env, INTEROP_BOOTSTRAP: group.nodes[0]!.bootstrap },
    stdio: ['pipe', 'pipe', 'inherit'],
  })
  const exited = once(child, 'close')
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]()
  const usage = usageOf(group.nodes.map(({ pid }) => pid))
  const step: Step = async (rate, seconds) => {
    const [stalls, before, startedMs] = [await watchStalls(group), usage(), performance.now()]
    child.stdin.write(`${JSON.stringify({ rate, seconds })}\n`)
    const { value: line } = await lines.next()
    if (line === undefined) throw new Error('the client has exited')
    const cores =
      (1000 * (usage().totalSeconds - before.totalSeconds)) / (performance.now() - startedMs)
    const { records, p50Ms, p99Ms, producerP99Ms } = JSON.parse(line) as Results
    return {
      'records/s': records! / seconds,
      'unsent records': Math.floor(rate * seconds) - records!,
      cores,
      'JVM compiling %': 100 * compilingShare(before, usage()),
      'p50 ms': p50Ms!,
      'p99 ms': p99Ms!,
      'producer p99 ms': producerP99Ms!,
      ...(await stalls()),
    }
  }
  const { rates } = workload
  const rate = rates[rates.length >> 1]!
  const cases = rates.map((one) => [`${one}/s`, one] as const)
  const pids = [child.pid!, ...group.nodes.map(({ pid }) => pid)]
  await warmUp(usageOf(pids), STEP_SECONDS, (seconds) => step(rate, seconds))
  return {
    resume: () => step(rate, RESUME_SECONDS),
    measure: () => casesOf(cases, (one) => step(one, context.seconds)),
    async close() {
      child.stdin.end()
      await exited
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

const WORKLOADS: Readonly<Record<string, Workload>> = {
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
  'delivery-secured': { ...PIPELINE, isSecured: true },
  'delivery-12p': SINGLE,
  'delivery-5000p': { ...SINGLE, partitions: 5000 },
}

export const DELIVERY_BENCHMARKS: readonly Benchmark[] = Object.entries(WORKLOADS).map(
  ([name, workload]) => ({
    ...alternating({ name, prepare: (context) => prepare(name, workload, context) }),
    usesSharedCluster: true,
  }),
)
