/**
 * Producers and consumer groups together, on three nodes and a topic with the default settings. The
 * client is franz-go (tools/compat/go/delivery.go), and the records are keyed and have 1,000 bytes.
 */

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import type { ServerGroup } from '../../rig/server-group.ts'
import { prepareGo, prepareJava } from '../../rig/toolchains.ts'
import {
  alternating,
  type Benchmark,
  type BenchmarkContext,
  type Prepared,
  type Results,
} from '../harness/benchmark.ts'
import { watchStalls } from '../harness/stalls.ts'
import { SCRAM_LISTENERS } from '../harness/tls-server.ts'
import { compilingShare, STEP_SECONDS, usageOf, warmUp } from '../harness/warm-up.ts'
import { makeReplicatedTopic } from './failover.ts'
import { deleteTopic, startWarmedUp } from './keyed.ts'

const P99_MS_MAX = 100
/** The search for the highest rate changes it by this factor, which is also its precision. */
const RATE_STEP = 1.25
const RATE_MIN = 10
/** A rate gets a whole run only after it has passed for this long. */
const TRIAL_SECONDS = 5

interface Workload {
  readonly partitions: number
  /** Records per second. */
  readonly rate: number
  /** Searches for the highest rate that meets the latency limit, beginning at `rate`. */
  readonly isSearched?: boolean
  readonly producers: number
  readonly lingerMs: number
  readonly groups: number
  readonly members: number
  readonly commitsEachPoll?: boolean
  /** Uses Kafka's Java client with TLS and SCRAM, instead of franz-go. */
  readonly isSecured?: boolean
}

type Step = (rate: number, seconds: number) => Promise<Results>

const isMet = (results: Results): boolean =>
  results['p99 ms']! < P99_MS_MAX && results['unsent records'] === 0

/** Raises the rate until a trial fails, and lowers it until a whole run passes. */
async function search(step: Step, firstRate: number, seconds: number): Promise<Results> {
  // One stall of the machine fails a short trial, so a rate gets two.
  const passes = async (rate: number) =>
    isMet(await step(rate, TRIAL_SECONDS)) || isMet(await step(rate, TRIAL_SECONDS))
  let rate = firstRate
  for (const factor of [RATE_STEP ** 4, RATE_STEP]) {
    while (await passes(rate * factor)) rate *= factor
  }
  for (; rate >= RATE_MIN; rate /= RATE_STEP) {
    const results = (await passes(rate)) ? await step(rate, seconds) : undefined
    if (results !== undefined && isMet(results)) return results
  }
  throw new Error(`the p99 latency exceeds ${P99_MS_MAX} ms at every rate`)
}

async function commandOf(group: ServerGroup, topic: string, workload: Workload): Promise<string[]> {
  const job = JSON.stringify({ ...workload, topic })
  if (!workload.isSecured) return [await prepareGo(), 'deliver', job]
  const { address, authority } = SCRAM_LISTENERS.get(group)!
  const jvm = ['-Xmx512M', '-XX:+UseSerialGC', '-Dlog4j2.level=OFF', '-cp', await prepareJava()]
  return ['java', ...jvm, 'DeliveryLoad', job, group.bootstrap, address, authority]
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
  let { rate } = workload
  const pids = [child.pid!, ...group.nodes.map(({ pid }) => pid)]
  await warmUp(usageOf(pids), STEP_SECONDS, (seconds) => step(rate, seconds))
  return {
    resume: () => step(rate, TRIAL_SECONDS),
    async measure() {
      if (!workload.isSearched) return step(rate, context.seconds)
      const results = await search(step, rate, context.seconds)
      rate = results['records/s']!
      return results
    },
    async close() {
      child.stdin.end()
      await exited
      await deleteTopic(group, topic)
    },
  }
}

const SINGLE = { partitions: 12, rate: 100, producers: 1, lingerMs: 0, groups: 1, members: 1 }
const SEARCHED = { ...SINGLE, isSearched: true, rate: 300, producers: 2, lingerMs: 5 }
const PIPELINE = { ...SEARCHED, partitions: 100, rate: 3000, groups: 2, members: 2 }

const WORKLOADS: Readonly<Record<string, Workload>> = {
  'delivery-quiet': { ...SINGLE, producers: 2, members: 2 },
  'delivery-services': {
    ...SEARCHED,
    producers: 20,
    lingerMs: 0,
    groups: 3,
    members: 3,
    commitsEachPoll: true,
  },
  'delivery-fan-out': { ...SEARCHED, groups: 20 },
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
