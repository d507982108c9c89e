/*
 * Readers that are far behind, on three nodes: a follower that catches up while clients write, and
 * consumers of Java and librdkafka. One node leads all partitions.
 */
import { join } from 'node:path'
import { recordBatch, sampleValues } from '../../chaos-tests/cluster/frames.ts'
import { sleep } from '../../chaos-tests/cluster/processes.ts'
import { type ServerGroup, waitUntilWhole } from '../../chaos-tests/cluster/server-group.ts'
import {
  COMPAT_SOURCES,
  prepareKafkaLibs,
  preparePython,
  run,
} from '../../chaos-tests/cluster/toolchains.ts'
import type { Cluster } from '../../kafka/client/cluster.ts'
import type { LoadJob } from '../clients/load.ts'
import { PacedSender, quantile } from '../clients/paced-sender.ts'
import { cpuSecondsOf, peakResidentBytes, runLoadProcess } from '../harness/measure.ts'
import { dropPageCache } from '../harness/page-cache.ts'
import type { Figures, RowContext } from '../rows.ts'
import { withGroup } from './bystanders.ts'
import { makeReplicatedTopic } from './failover.ts'

const TOPIC = 'backlog'
const AWAY_ID = 3
const GIVE_UP_MS = 600_000
const FILL_SECONDS_MAX = 170
const BACKLOG_GIGABYTES = 10
/** Of 1,000 B each; one batch in 5 ms makes 10 MB/s. */
const BATCH_RECORDS = 50

type Load = Omit<LoadJob, 'port' | 'topic' | 'seconds' | 'warmSeconds'>

interface Stage {
  readonly context: RowContext
  readonly group: ServerGroup
  readonly observer: Cluster
  readonly load: Load
}

export function catchUpRow(context: RowContext, load: Load): Promise<Figures> {
  return withGroup(context, (group, observer) => catchUp({ context, group, observer, load }, 2))
}

export function backlogRow(context: RowContext, load: Load): Promise<Figures> {
  return withGroup(context, async (group, observer) => {
    const figures = await catchUp({ context, group, observer, load }, BACKLOG_GIGABYTES)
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
      figures[`${name} MB/s`] = (BACKLOG_GIGABYTES * 1000) / (await read(group.bootstrap, records))
      figures[`${name} CPU s/GB`] = (cpuSecondsOf(pids) - cpuBefore) / BACKLOG_GIGABYTES
    }
    return { ...figures, 'peak MB': Math.max(...pids.map(peakResidentBytes)) / 1e6 }
  })
}

/** A follower stops, `gigabytes` are written, and it returns while 10 MB/s more are. */
async function catchUp(stage: Stage, gigabytes: number): Promise<Figures> {
  const { context, group, observer, load } = stage
  await makeReplicatedTopic(group, TOPIC, { partitions: load.partitions, configs: {} })
  const away = group.nodes[AWAY_ID - 1]!
  await away.stop()
  while (!(await isOutOfSync(observer))) await sleep(20)
  for (let written = 0; written < gigabytes; written++) await writeGigabyte(stage)
  // Neither peer still writes the backlog to its disk while it is measured.
  await run('sync', [])
  const port = group.nodes[0]!.ports.kafka
  const sender = new PacedSender(
    Array.from({ length: load.partitions }, (_, partition) => ({ port, topic: TOPIC, partition })),
    recordBatch({ values: sampleValues(BATCH_RECORDS, load.valueBytes) }),
  )
  try {
    const beganMs = performance.now()
    await away.launch()
    sender.take()
    await waitUntilWhole(observer, [TOPIC], GIVE_UP_MS)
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
    await sender.stop(GIVE_UP_MS)
  }
}

async function writeGigabyte({ group, load }: Stage): Promise<void> {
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
  return topics.every((topic) => topic.partitions.every((one) => !one.isrNodes.includes(AWAY_ID)))
}

/** Seconds that Kafka's own tool takes for so many records, without joining its group. */
async function readByJava(bootstrap: string, records: number): Promise<number> {
  const { stdout, stderr } = await run('java', [
    ...['-Xmx1G', '-cp', join(await prepareKafkaLibs(), '*')],
    'org.apache.kafka.tools.ConsumerPerformance',
    ...['--bootstrap-server', bootstrap, '--topic', TOPIC],
    ...['--num-records', String(records), '--timeout', '60000'],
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
