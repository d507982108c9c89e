/**
 * Copies a backlog from one Apache Kafka broker to three nodes, with the mirror and with
 * MirrorMaker 2, and times a large promotion. Each result that has a target names it.
 */
import { randomBytes } from 'node:crypto'
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { forEachConcurrently } from '../../../base/concurrency.ts'
import { until } from '../../../base/testing/until.ts'
import { lookUpTopics } from '../../../libraries/client/admin/mirror.ts'
import { applyWholeReset } from '../../../libraries/client/admin/offsets.ts'
import { once, remoteRequests } from '../../../libraries/client/admin/requests.ts'
import { createTopics } from '../../../libraries/client/admin/topics.ts'
import type { Cluster } from '../../../libraries/client/cluster.ts'
import { Producer } from '../../../libraries/client/producer.ts'
import { clientOf, JavaProgram } from '../../rig/java-program.ts'
import { linesOf, runMain } from '../../rig/nodes.ts'
import { type ServerOptions, type ServerProcess, temporaryDirectory } from '../../rig/processes.ts'
import { ServerGroup } from '../../rig/server-group.ts'
import { prepareConnectLibs, prepareKafkaLibs } from '../../rig/toolchains.ts'
import type { BenchmarkContext, Results } from '../harness/benchmark.ts'
import { cpuSecondsOf, peakResidentBytes, residentBytes } from '../harness/measure.ts'

const MEGABYTE = 1_000_000
/** MIRROR_MB makes a trial run shorter. */
const BACKLOG_MB = Number(process.env['MIRROR_MB'] ?? 1000)
const BACKLOG = { name: 'backlog', partitions: 12 }
const VALUE = randomBytes(1000)
/** The batches that Java's producer fills by default. */
const BATCH = { records: 16, sizeBytes: MEGABYTE }
/** The copy of this share of the backlog warms up the processes, and is not measured. */
const WARM_SHARE = 0.3
const WAIT = { timeoutMs: 600_000, intervalMs: 200 }
const [TOPICS, PARTITIONS_EACH, GROUPS] = [100, 10, 100]

interface Setup {
  readonly options: ServerOptions
  readonly broker: ServerProcess
  readonly source: Cluster
}

/** Returns no results for Kafka, which is the source. */
export async function mirrorBenchmark({ target: { options } }: BenchmarkContext): Promise<Results> {
  if (options.peer === 'kafka') return {}
  const kafkaLibs = await prepareKafkaLibs()
  const kafka = await ServerGroup.start({
    peer: 'kafka',
    count: 1,
    kafkaLibs,
    readyTimeoutMs: 180_000,
  })
  const setup = { options, broker: kafka.nodes[0]!, source: clientOf(kafka.bootstrap) }
  try {
    await fill(setup.source)
    const maker = await withNodes(setup, (nodes) => copyWithMirrorMaker(setup, nodes))
    const mirror = await withNodes(setup, async (nodes) => {
      const create = () => mirrorCommand(nodes, 'create', kafka.bootstrap, '--topics', BACKLOG.name)
      return measureCopy(setup, nodes, create, () => [])
    })
    return {
      'mirror MB/s': mirror.perSecond,
      'MirrorMaker MB/s': maker.perSecond,
      'mirror MB per CPU second': mirror.perCpuSecond,
      'MirrorMaker MB per CPU second': maker.perCpuSecond,
      'mirror / MirrorMaker per CPU second': mirror.perCpuSecond / maker.perCpuSecond,
      'node MB above idle, mirror': mirror.extraMegabytes,
      'node MB above idle, MirrorMaker': maker.extraMegabytes,
      'promote s': await withNodes(setup, (nodes) => promotionSeconds(setup, nodes)),
    }
  } finally {
    await setup.source.close()
    await kafka.remove()
  }
}

async function withNodes<T>({ options }: Setup, work: (nodes: ServerGroup) => Promise<T>) {
  const nodes = await ServerGroup.start({ ...options, count: 3 })
  return work(nodes).finally(() => nodes.remove())
}

async function mirrorCommand({ bootstrap }: ServerGroup, ...words: string[]): Promise<void> {
  const { code, stderr } = await runMain(['mirror', ...words, '--yes', '-b', bootstrap])
  if (code !== 0) throw new Error(`mirror ${words[0]} failed: ${stderr}`)
}

async function fill(source: Cluster): Promise<void> {
  await createTopics(remoteRequests(source), [BACKLOG])
  const producer = new Producer(source, { batch: BATCH })
  await forEachConcurrently(Array(BACKLOG_MB).keys(), BACKLOG.partitions, async (at) => {
    const record = { value: VALUE, partition: at % BACKLOG.partitions }
    await producer.write(BACKLOG.name, Array(MEGABYTE / VALUE.length).fill(record))
  })
}

async function measureCopy(
  { broker }: Setup,
  { nodes, bootstrap }: ServerGroup,
  start: () => Promise<void>,
  otherPids: () => number[],
) {
  const client = clientOf(bootstrap)
  const requests = once(remoteRequests(client))
  const idle = nodes.map(({ pid }) => residentBytes(pid))
  const sampleAt = async (share: number) => {
    let megabytes = 0
    const isReached = async () => {
      // The topic is created during the measurement, and has no leaders at first.
      const ends = await lookUpTopics(requests, [BACKLOG.name], { at: 'latest' }).catch(() => {})
      const records = ends?.get(BACKLOG.name)?.offsets.reduce((sum, end) => sum + end) ?? 0
      megabytes = (records * VALUE.length) / MEGABYTE
      return megabytes >= share * BACKLOG_MB
    }
    await until('the backlog is copied', isReached, WAIT)
    const cpu = cpuSecondsOf([broker.pid, ...nodes.map(({ pid }) => pid), ...otherPids()])
    return { megabytes, cpu, seconds: performance.now() / 1000 }
  }
  try {
    const [, first] = await Promise.all([start(), sampleAt(WARM_SHARE)])
    const last = await sampleAt(1)
    const megabytes = last.megabytes - first.megabytes
    const extra = nodes.map(({ pid }, at) => peakResidentBytes(pid) - idle[at]!)
    return {
      perSecond: megabytes / (last.seconds - first.seconds),
      perCpuSecond: megabytes / (last.cpu - first.cpu),
      extraMegabytes: Math.max(...extra) / MEGABYTE,
    }
  } finally {
    await client.close()
  }
}

async function copyWithMirrorMaker(setup: Setup, nodes: ServerGroup) {
  const directory = temporaryDirectory('mirror-maker')
  const file = join(directory, 'mm2.properties')
  const ofKafka = ['config.storage', 'offset.storage', 'status.storage', 'offset-syncs.topic']
  const properties = {
    clusters: 'kafka,odradek',
    'kafka.bootstrap.servers': setup.broker.bootstrap,
    'odradek.bootstrap.servers': nodes.bootstrap,
    'kafka->odradek.enabled': 'true',
    'kafka->odradek.topics': BACKLOG.name,
    'replication.policy.class': 'org.apache.kafka.connect.mirror.IdentityReplicationPolicy',
    'replication.factor': '3',
    'plugin.discovery': 'service_load',
    'emit.heartbeats.enabled': 'false',
    'sync.topic.acls.enabled': 'false',
    'tasks.max': '2',
    // Its default batches are small, and would make the comparison too easy.
    'odradek.producer.batch.size': '262144',
    'odradek.producer.linger.ms': '20',
    ...Object.fromEntries(ofKafka.map((name) => [`${name}.replication.factor`, '1'])),
  }
  writeFileSync(file, linesOf(properties))
  const className = 'org.apache.kafka.connect.mirror.MirrorMaker'
  const options = { directory, flags: ['-Xmx1G'] }
  const program = new JavaProgram(
    'mirror-maker',
    await prepareConnectLibs(),
    className,
    [file],
    options,
  )
  try {
    return await measureCopy(
      setup,
      nodes,
      async () => program.start(),
      () => [program.pid],
    )
  } finally {
    await program.end('SIGKILL')
    rmSync(directory, { recursive: true })
  }
}

/** Every group has a position in every partition. */
async function promotionSeconds({ source, broker }: Setup, nodes: ServerGroup): Promise<number> {
  const requests = remoteRequests(source)
  const names = Array.from({ length: TOPICS }, (_, at) => `small-${at}`)
  const partitions = [...Array(PARTITIONS_EACH).keys()]
  await createTopics(
    requests,
    names.map((name) => ({ name, partitions: PARTITIONS_EACH })),
  )
  const producer = new Producer(source)
  const records = partitions.map((partition) => ({ partition, value: VALUE }))
  await forEachConcurrently(names, 8, async (name) => void (await producer.write(name, records)))
  const position = { current: null, next: 1, start: 0, end: 1 }
  const steps = names.flatMap((topic) =>
    partitions.map((partition) => ({ topic, partition, ...position })),
  )
  for (let at = 0; at < GROUPS; at++) {
    await applyWholeReset(requests, { name: `group-${at}`, isShare: false }, steps)
  }
  // A slow disk can take longer than the command waits to create 3,000 replicas.
  const create = () => mirrorCommand(nodes, 'create', broker.bootstrap, '--topics', 'small-*')
  await create().catch(create)
  const startedMs = performance.now()
  await mirrorCommand(nodes, 'promote')
  return (performance.now() - startedMs) / 1000
}
