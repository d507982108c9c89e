/**
 * Measures reads of a large backlog on three nodes: by a follower that catches up while clients
 * produce, and by the Java and librdkafka consumers. One node leads all partitions.
 */

import { join } from 'node:path'
import { realClock } from '../../../base/real/clock.ts'
import { realNetwork } from '../../../base/real/network.ts'
import { until } from '../../../base/testing/until.ts'
import { Cluster } from '../../../libraries/client/cluster.ts'
import { recordBatch, sampleValues } from '../../rig/frames.ts'
import { JAVA } from '../../rig/jdk.ts'
import { sleep } from '../../rig/processes.ts'
import { ServerGroup, waitUntilInSync } from '../../rig/server-group.ts'
import { COMPAT_SOURCES, prepareKafkaLibs, preparePython, run } from '../../rig/toolchains.ts'
import type { LoadJob } from '../clients/load-job.ts'
import { PacedSender, quantile } from '../clients/paced-sender.ts'
import type { BenchmarkContext, Results } from '../harness/benchmark.ts'
import { cpuSecondsOf, peakResidentBytes, runLoadProcess } from '../harness/measure.ts'
import { dropPageCache } from '../harness/page-cache.ts'
import { makeReplicatedTopic } from './failover.ts'

const TOPIC = 'backlog'
const FOLLOWER_ID = 3
const WAIT_LIMIT_MS = 600_000
const FILL_SECONDS_MAX = 170
const BACKLOG_GIGABYTES = 10
/** With records of 1,000 bytes, one batch every 5 ms gives 10 MB/s. */
const BATCH_RECORDS = 50

type Load = Omit<LoadJob, 'port' | 'topic' | 'seconds' | 'warmSeconds'>

interface Setup {
  readonly context: BenchmarkContext
  readonly group: ServerGroup
  readonly observer: Cluster
  readonly load: Load
}

export function backlogBenchmark(context: BenchmarkContext, load: Load): Promise<Results> {
  return withGroup(context, async (group, observer) => {
    const results = await catchUp({ context, group, observer, load }, BACKLOG_GIGABYTES)
    const pids = group.nodes.map(({ pid }) => pid)
    const records = (BACKLOG_GIGABYTES * 1e9) / load.valueBytes
    const consumers = [
      ['Java from disk', readByJava],
      ['Java', readByJava],
      ['librdkafka', readByLibrdkafka],
    ] as const
    dropPageCache()
    for (const [name, read] of consumers) {
      const cpuBefore = cpuSecondsOf(pids)
      results[`${name} MB/s`] = (BACKLOG_GIGABYTES * 1000) / (await read(group.bootstrap, records))
      results[`${name} CPU s/GB`] = (cpuSecondsOf(pids) - cpuBefore) / BACKLOG_GIGABYTES
    }
    return { ...results, 'peak MB': Math.max(...pids.map(peakResidentBytes)) / 1e6 }
  })
}

/** Stops a follower, produces `gigabytes`, then restarts the follower under a load of 10 MB/s. */
async function catchUp(setup: Setup, gigabytes: number): Promise<Results> {
  const { context, group, observer, load } = setup
  await makeReplicatedTopic(group, TOPIC, { partitions: load.partitions, configs: {} })
  const follower = group.nodes[FOLLOWER_ID - 1]!
  await follower.stop()
  await until('the node is out of sync', () => isOutOfSync(observer), { intervalMs: 20 })
  for (let written = 0; written < gigabytes; written++) await writeGigabyte(setup)
  // Flush the backlog, so that its writeback does not overlap with the measurement.
  await run('sync', [])
  const port = group.nodes[0]!.ports.kafka
  const sender = new PacedSender(
    Array.from({ length: load.partitions }, (_, partition) => ({ port, topic: TOPIC, partition })),
    recordBatch({ values: sampleValues(BATCH_RECORDS, load.valueBytes) }),
  )
  try {
    const beganMs = performance.now()
    await follower.launch()
    sender.take()
    await waitUntilInSync(observer, [TOPIC], WAIT_LIMIT_MS)
    const tookSeconds = (performance.now() - beganMs) / 1000
    const meanwhile = sender.take()
    await run('sync', [])
    await sleep(context.warmSeconds * 1000)
    sender.take()
    await sleep(context.seconds * 2000)
    return {
      'follower MB/s': (gigabytes * 1000) / tookSeconds,
      'p99 meanwhile ms': quantile(meanwhile, 0.99),
      'p99 afterwards ms': quantile(sender.take(), 0.99),
      failed: sender.failed,
    }
  } finally {
    await sender.stop(WAIT_LIMIT_MS)
  }
}

async function writeGigabyte({ group, load }: Setup): Promise<void> {
  const { pid, ports } = group.nodes[0]!
  const toOffset = Math.ceil(1e9 / load.valueBytes / load.partitions)
  const job = { ...load, acks: -1, port: ports.kafka, topic: TOPIC, toOffset, isOnce: true }
  const { error } = await runLoadProcess({ ...job, seconds: FILL_SECONDS_MAX, warmSeconds: 0 }, [
    pid,
  ])
  if (error !== undefined) throw new Error(error)
}

async function isOutOfSync(observer: Cluster): Promise<boolean> {
  const { topics } = await observer.metadata([TOPIC])
  return topics.every((topic) =>
    topic.partitions.every((one) => !one.isrNodes.includes(FOLLOWER_ID)),
  )
}

/** Returns the seconds that ConsumerPerformance takes to fetch, excluding the group join. */
async function readByJava(bootstrap: string, records: number): Promise<number> {
  const { stdout, stderr } = await run(JAVA, [
    '-Xmx1G',
    '-cp',
    join(await prepareKafkaLibs(), '*'),
    'org.apache.kafka.tools.ConsumerPerformance',
    '--bootstrap-server',
    bootstrap,
    '--topic',
    TOPIC,
    '--num-records',
    String(records),
    '--timeout',
    '60000',
  ])
  const [names = [], values = []] = stdout
    .split('\n')
    .filter((line) => line.includes(', '))
    .slice(-2)
    .map((line) => line.split(', '))
  const column = (name: string) => Number(values[names.indexOf(name)])
  if (column('data.consumed.in.nMsg') >= records) return column('fetch.time.ms') / 1000
  throw new Error(`the Java consumer did not read all records: ${stdout}${stderr}`)
}

async function readByLibrdkafka(bootstrap: string, records: number): Promise<number> {
  const words = [
    join(COMPAT_SOURCES, 'python/confluent_backlog.py'),
    bootstrap,
    TOPIC,
    `${records}`,
  ]
  const { code, stdout, stderr } = await run(await preparePython(), words)
  if (code !== 0) throw new Error(`librdkafka did not read all records: ${stderr}`)
  return Number(stdout)
}

async function withGroup<T>(
  { target }: BenchmarkContext,
  run: (group: ServerGroup, observer: Cluster) => Promise<T>,
): Promise<T> {
  const group = await ServerGroup.start({ ...target.options, count: 3 })
  const bootstrap = group.nodes.map((node) => node.bootstrap)
  const deps = { network: realNetwork, clock: realClock }
  const observer = new Cluster(deps, { bootstrap, clientId: 'observer', timeoutMs: 5000 })
  try {
    return await run(group, observer)
  } finally {
    await observer.close()
    await group.remove()
  }
}
