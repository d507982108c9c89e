/**
 * Keyed records of 1,000 bytes from a real client, on three nodes with three replicas. The client
 * is franz-go (tools/compat/go/load.go). Latency includes its linger time of 5 ms.
 */

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { until } from '../../../base/testing/until.ts'
import { connect } from '../../../libraries/client/client.ts'
import { ServerGroup } from '../../rig/server-group.ts'
import { prepareGo } from '../../rig/toolchains.ts'
import type { Benchmark, BenchmarkContext, Prepared, Results } from '../harness/benchmark.ts'
import { cpuSeconds, peakResidentBytes } from '../harness/measure.ts'
import { watchStalls } from '../harness/stalls.ts'
import { compilingShare, usageOf, warmUpServers } from '../harness/warm-up.ts'
import { makeReplicatedTopic } from './failover.ts'

const DELETION_LIMIT_MS = 600_000
/** At the workload's rate, this stays within the topic's retention. */
const BACKLOG_SECONDS = 15

interface Workload {
  readonly partitions: number
  /** Records per second. Without it, the producer sends as fast as it can. */
  readonly rate?: number
  /** Measures a consumer of the records that the producer has left. */
  readonly isConsumed?: boolean
  /** Topic settings that only Kafka gets. */
  readonly kafkaConfigs?: Readonly<Record<string, string>>
}

interface Load extends Workload {
  readonly topic: string
  readonly seconds: number
  readonly warmSeconds: number
  /** Makes the client a consumer, which starts again after this many records. */
  readonly records?: number
}

async function load(group: ServerGroup, job: Load): Promise<Results> {
  const stalls = await watchStalls(group)
  const command = job.records === undefined ? 'load' : 'reread'
  const child = spawn(await prepareGo(), [command, JSON.stringify(job)], {
    env: { ...process.env, INTEROP_BOOTSTRAP: group.nodes[0]!.bootstrap },
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  const exited = once(child, 'close')
  const pids = group.nodes.map(({ pid }) => pid)
  const usage = usageOf(pids)
  const used = () => [usage(), cpuSeconds(child.pid!)] as const
  let before = used()
  let results: Results | undefined
  for await (const line of createInterface(child.stdout)) {
    if (line === 'measuring') {
      before = used()
      continue
    }
    const [brokers, client] = used()
    const brokerSeconds = brokers.totalSeconds - before[0].totalSeconds
    const { records, bytes, p50Ms, p99Ms } = JSON.parse(line) as Results
    results = {
      'records/s': records! / job.seconds,
      ...(p50Ms !== undefined && { 'p50 ms': p50Ms, 'p99 ms': p99Ms! }),
      'CPU s/GB': brokerSeconds / (bytes! / 1e9),
      cores: brokerSeconds / job.seconds,
      'JVM compiling %': 100 * compilingShare(before[0], brokers),
      'client cores': (client - before[1]) / job.seconds,
      'peak MB': Math.max(...pids.map(peakResidentBytes)) / 1e6,
    }
  }
  const [code] = await exited
  if (code !== 0 || results === undefined) throw new Error(`the client exited with code ${code}`)
  return { ...results, ...(await stalls()) }
}

/** Creates a topic whose segments roll and are deleted, so that the page cache stops growing. */
async function createTopic(
  group: ServerGroup,
  topic: string,
  partitions: number,
  configs: Readonly<Record<string, string>> = {},
): Promise<void> {
  const bytes = String(Math.max(2 ** 20, Math.floor(2 ** 29 / partitions)))
  await makeReplicatedTopic(group, topic, {
    partitions,
    configs: { ...configs, 'segment.bytes': bytes, 'retention.bytes': bytes },
    isSpread: true,
  })
}

/** Deletes a topic and waits until its files are gone, so that they load no later benchmark. */
export async function deleteTopic(group: ServerGroup, topic: string): Promise<void> {
  const client = await connect({ brokers: group.bootstrap })
  await client.admin.deleteTopics([topic]).finally(() => client.close())
  const isGone = () =>
    group.nodes.every(({ dataDirectory }) =>
      readdirSync(dataDirectory).every((name) => !name.startsWith(`${topic}-`)),
    )
  await until(`the files of topic ${topic} are deleted`, isGone, {
    timeoutMs: DELETION_LIMIT_MS,
    intervalMs: 500,
  })
}

/** Returns the three nodes that consecutive keyed and delivery benchmarks share. */
export function sharedCluster({ target }: BenchmarkContext): Promise<ServerGroup> {
  // By default, deleted files would stay for a minute, and load the disk during the peer's run.
  const properties = { ...target.options.properties, 'log.segment.delete.delay.ms': '1000' }
  return target.sharedCluster(() => ServerGroup.start({ ...target.options, properties, count: 3 }))
}

async function prepare(
  topic: string,
  workload: Workload,
  context: BenchmarkContext,
): Promise<Prepared> {
  const { seconds, warmSeconds, isShort, target } = context
  const group = await sharedCluster(context)
  const configs = target.options.peer === 'kafka' ? workload.kafkaConfigs : {}
  await createTopic(group, topic, workload.partitions, configs)
  let job: Load = { ...workload, topic, seconds: isShort ? 1 : BACKLOG_SECONDS, warmSeconds: 0 }
  if (workload.isConsumed) {
    const written = await load(group, job)
    job = { ...job, records: Math.floor(written['records/s']! * job.seconds) }
  }
  const pids = group.nodes.map(({ pid }) => pid)
  await warmUpServers(context, pids, (seconds) => load(group, { ...job, seconds }))
  return {
    resume: () => load(group, { ...job, seconds: Math.min(seconds, 5) }),
    measure: () => load(group, { ...job, seconds, warmSeconds }),
    close: () => deleteTopic(group, topic),
  }
}

const WORKLOADS: Readonly<Record<string, Workload>> = {
  'keyed-max-100p': { partitions: 100 },
  'keyed-consume-100p': { partitions: 100, rate: 20_000, isConsumed: true },
  'keyed-synced-max-100p': { partitions: 100, kafkaConfigs: { 'flush.messages': '1' } },
}

export const KEYED_BENCHMARKS: readonly Benchmark[] = Object.entries(WORKLOADS).map(
  ([name, workload]) => ({
    name,
    usesSharedCluster: true,
    prepare: (context) => prepare(name, workload, context),
  }),
)
