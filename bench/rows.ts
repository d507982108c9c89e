/*
 * The rows of the benchmark: loads on a warm server, and stories of a server of their own (start,
 * idle, many partitions). A row gives named numbers; run.ts repeats and prints them.
 */
import { prepareServer, type ServerOptions, sleep } from '../chaos-tests/cluster/processes.ts'
import { ServerGroup } from '../chaos-tests/cluster/server-group.ts'
import {
  createTopics,
  makeTopic,
  type NewTopic,
  waitUntilWritable,
} from '../chaos-tests/cluster/wire.ts'
import { anyRequestsRow } from './broker/any-requests.ts'
import { loginsRow } from './broker/authentication.ts'
import { rightsRow } from './broker/authorization.ts'
import { connectionsRow, tlsConnectionsRow } from './broker/connections.ts'
import { coordinatorLoadRow } from './broker/coordinator-load.ts'
import { countingRow } from './broker/counting.ts'
import { deletionsRow } from './broker/deletions.ts'
import { scrapeRow } from './broker/scrape.ts'
import type { LoadJob } from './clients/load.ts'
import { backlogRow, catchUpRow } from './cluster/backlog.ts'
import { controllerRow } from './cluster/bystanders.ts'
import { copyRow } from './cluster/copy.ts'
import { type Fault, failoverRow, groupStartRow, makeReplicatedTopic } from './cluster/failover.ts'
import { idleRow } from './cluster/idle.ts'
import { manyReplicasRow, type Shape } from './cluster/many-replicas.ts'
import { npmStartRow } from './cluster/npm-start.ts'
import { pacedRow } from './cluster/paced.ts'
import { simulationRow } from './cluster/simulation.ts'
import { timelineRow } from './cluster/timeline.ts'
import { delayedEndRow, transactionCostRow, transactionsRow } from './cluster/transactions.ts'
import { peakResidentBytes, type Run, residentBytes, runLoadProcess } from './harness/measure.ts'
import { dropPageCache } from './harness/page-cache.ts'
import { startSecured } from './harness/tls-server.ts'
import { type StreamsWork, streamsRow } from './streams/streams.ts'
import { streamsDriverRow } from './streams/streams-driver.ts'
import { streamsStateRow } from './streams/streams-state.ts'
import { transportRow } from './transport/transport.ts'

export interface Target {
  options: ServerOptions
  port: number
  pid: number
}

export interface RowContext {
  target: Target
  seconds: number
  warmSeconds: number
  /** Of a failover row; as many as it has by itself when absent. */
  faults?: number
}

export type Figures = Record<string, number>

export interface Row {
  name: string
  /** Whether the row starts servers of its own. */
  isStory: boolean
  /** How often a story is repeated; loads are repeated by the flag. */
  runs?: number
  inShort: boolean
  run: (context: RowContext) => Promise<Figures>
}

const LOAD: Omit<LoadJob, 'port' | 'topic' | 'seconds' | 'warmSeconds'> = {
  kind: 'produce',
  partitions: 1,
  connections: 1,
  inFlight: 5,
  recordCount: 1,
  valueBytes: 100,
  codec: 'none',
  acks: 1,
  partitionBytes: 0,
  fromOffset: 0,
  toOffset: 0,
  isOnce: false,
}
const KB = 1024
const LARGE = { recordCount: 64, valueBytes: 1000 }
/** Segments are rolled and deleted during a run, so that pages are reused. */
const SHORT_LIVED = { 'segment.bytes': '268435456', 'retention.bytes': '536870912' }
const FILL_SECONDS_MAX = 120
/** 9 MB a partition: more than the largest answer has of it. */
const CONSUMED_BATCHES = 140
/** 98 MB a partition, of which the first third is read as from a device. */
const BACKLOG_BATCHES = 1500
let topicNumber = 0

function nextTopic(): string {
  topicNumber++
  return `bench-${topicNumber}-${Date.now().toString(36)}`
}

function figuresOf(run: Run, isBytes: boolean): Figures {
  if (run.error !== undefined) throw new Error(run.error)
  const rate: Figures = isBytes
    ? {
        'MB/s': run.bytes / 1e6 / run.seconds,
        'CPU s/GB': run.cpuSeconds / (run.bytes / 1e9),
      }
    : {
        'requests/s': run.requests / run.seconds,
        'CPU us': (run.cpuSeconds * 1e6) / run.requests,
      }
  return {
    ...rate,
    'p50 ms': run.p50Ms,
    'p99 ms': run.p99Ms,
    'p99.9 ms': run.p999Ms,
    'peak MB': run.peakBytes / 1e6,
    'steal s': run.stealSeconds,
  }
}

async function load(
  { target, seconds, warmSeconds }: RowContext,
  part: Partial<LoadJob>,
): Promise<Run> {
  const { port, pid } = target
  const topic = part.topic ?? ''
  return await runLoadProcess({ ...LOAD, port, topic, seconds, warmSeconds, ...part }, [pid])
}

function produceRow(
  name: string,
  part: Partial<LoadJob>,
  configs: Record<string, string> = SHORT_LIVED,
  inShort = true,
): Row {
  const isBytes = (part.recordCount ?? 1) > 1
  return {
    name,
    isStory: false,
    inShort,
    run: async (context) => {
      const topic = nextTopic()
      const isKafka = context.target.options.peer === 'kafka'
      const wanted = Object.entries(configs).filter(([key]) => isKafka || key !== 'flush.messages')
      const partitions = part.partitions ?? 1
      await makeTopic(context.target.port, {
        name: topic,
        partitions,
        configs: Object.fromEntries(wanted),
      })
      return figuresOf(await load(context, { topic, ...part }), isBytes)
    },
  }
}

interface Filling {
  readonly partitions: number
  /** So many large ones, or as many records in batches of `recordCount`. */
  readonly batches: number
  readonly recordCount?: number
}

/** Fills each partition; gives the offset behind its records. */
async function fill(
  { target }: RowContext,
  topic: string,
  { partitions, batches, recordCount = LARGE.recordCount }: Filling,
): Promise<number> {
  const { port, pid } = target
  await makeTopic(port, { name: topic, partitions })
  // waitUntilWritable left one record; the batches follow it.
  const toOffset = batches * LARGE.recordCount
  const shape = { ...LARGE, recordCount, partitions, connections: 6 }
  const job = { ...LOAD, ...shape, port, topic, toOffset, isOnce: true }
  const run = await runLoadProcess({ ...job, seconds: FILL_SECONDS_MAX, warmSeconds: 0 }, [pid])
  if (run.error !== undefined) throw new Error(run.error)
  return 1 + toOffset
}

function fetchRow(name: string, isCold: boolean, isTail: boolean): Row {
  return {
    name,
    isStory: false,
    inShort: !isCold,
    run: async (context) => {
      const topic = nextTopic()
      const end = await fill(context, topic, { partitions: 6, batches: isTail ? 150 : 600 })
      const fromOffset = isTail ? Math.max(1, end - 16 * LARGE.recordCount) : 1
      if (isCold) dropPageCache()
      const common = { ...LARGE, topic, partitions: 6, connections: 6, inFlight: 1 }
      const part = { ...common, kind: 'fetch' as const, fromOffset, toOffset: end, isOnce: isCold }
      const limits = isCold ? { seconds: 60, warmSeconds: 0 } : {}
      return figuresOf(await load({ ...context, ...limits }, part), true)
    },
  }
}

/** What consumers with a backlog do: each reads all partitions, several in a request. */
function consumeRow(
  name: string,
  part: Partial<Filling> & { partitions: number; partitionBytes: number; connections?: number },
): Row {
  return {
    name,
    isStory: false,
    inShort: name === 'consume-6x1m',
    run: async (context) => {
      const topic = nextTopic()
      const { batches = CONSUMED_BATCHES, ...job } = part
      const end = await fill(context, topic, { ...job, batches })
      // The last answers are as large as the others.
      const toOffset = end - Math.ceil(job.partitionBytes / 64_000) * LARGE.recordCount
      const range = { fromOffset: 1, toOffset }
      return figuresOf(
        await load(context, { ...LARGE, ...range, ...job, topic, kind: 'consume' }),
        true,
      )
    },
  }
}

/** Seconds from the start of the process to the first acknowledged record. */
async function startRow({ target }: RowContext): Promise<Figures> {
  const server = await prepareServer({ ...target.options, readyTimeoutMs: 120_000 })
  const topic = { name: 'first', partitions: 1 }
  try {
    await server.format()
    const begin = performance.now()
    await server.launch()
    while ((await createTopics(server.ports.kafka, [topic]))?.[0] !== 0) await sleep(2)
    await waitUntilWritable(server.ports.kafka, [topic])
    const fresh = performance.now() - begin
    await server.stop()
    const again = performance.now()
    await server.launch()
    await waitUntilWritable(server.ports.kafka, [topic])
    return { 'fresh s': fresh / 1000, 'restart s': (performance.now() - again) / 1000 }
  } finally {
    await server.remove()
  }
}

function manyRow(name: string, topics: readonly NewTopic[], inShort: boolean): Row {
  return {
    name,
    isStory: true,
    runs: 1,
    inShort,
    run: async ({ target }) => {
      const server = await prepareServer({ ...target.options, readyTimeoutMs: 180_000 })
      try {
        await server.start()
        const begin = performance.now()
        const errors = await createTopics(server.ports.kafka, topics)
        const created = performance.now() - begin
        const bad = errors?.find((error) => error !== 0) ?? (errors === undefined ? -1 : 0)
        if (bad !== 0) throw new Error(`creation answered ${bad}`)
        await waitUntilWritable(server.ports.kafka, topics)
        const writable = performance.now() - begin
        const memory = residentBytes(server.pid)
        await server.stop()
        const again = performance.now()
        await server.launch()
        await waitUntilWritable(server.ports.kafka, topics)
        const restart = performance.now() - again
        return {
          'created s': created / 1000,
          'writable s': writable / 1000,
          'memory MB': memory / 1e6,
          'restart s': restart / 1000,
          'restart peak MB': peakResidentBytes(server.pid) / 1e6,
        }
      } finally {
        await server.remove()
      }
    },
  }
}

/**
 * What starts with the row has compiled nothing: half of its first seconds would be the compiler's.
 */
const FRESH_WARM_SECONDS = { odradek: 8, kafka: 60 }

/** All partitions are led by the first node, so one port takes the load; three nodes keep it. */
function replicatedRow(
  name: string,
  part: Partial<LoadJob>,
  configs: Readonly<Record<string, string>> = SHORT_LIVED,
): Row {
  return {
    name,
    isStory: true,
    runs: 2,
    inShort: false,
    run: async ({ target, seconds }) => {
      const group = await ServerGroup.start({ ...target.options, count: 3 })
      try {
        const topic = nextTopic()
        const warmSeconds = FRESH_WARM_SECONDS[target.options.peer]
        const job = { ...LOAD, acks: -1, ...part, topic, seconds, warmSeconds }
        const isOurs = target.options.peer === 'odradek'
        const known = Object.entries(configs).filter(([name]) => isOurs || name !== 'flush')
        const options = { partitions: job.partitions, configs: Object.fromEntries(known) }
        await makeReplicatedTopic(group, topic, options)
        const pids = group.nodes.map((node) => node.pid)
        const run = await runLoadProcess({ ...job, port: group.nodes[0]!.ports.kafka }, pids)
        return figuresOf(run, job.recordCount > 1)
      } finally {
        await group.remove()
      }
    },
  }
}

/** Produce and fetch by TLS, of the same suite on each peer. */
async function tlsRow({ target, seconds }: RowContext): Promise<Figures> {
  const { pid, port, plainPort, authority, remove } = await startSecured(target.options)
  try {
    const common = { ...LARGE, partitions: 6, connections: 6, authority }
    const warmSeconds = FRESH_WARM_SECONDS[target.options.peer]
    const context = { target: { ...target, port, pid }, seconds, warmSeconds }
    const written = nextTopic()
    await makeTopic(plainPort, { name: written, partitions: 6, configs: SHORT_LIVED })
    const produce = figuresOf(await load(context, { ...common, topic: written }), true)
    const topic = nextTopic()
    const plain = { ...context, target: { ...target, port: plainPort, pid } }
    const end = await fill(plain, topic, { partitions: 6, batches: 150 })
    const range = { fromOffset: Math.max(1, end - 16 * LARGE.recordCount), toOffset: end }
    const reading = { ...common, ...range, topic, kind: 'fetch' as const, inFlight: 1 }
    const fetch = figuresOf(await load(context, reading), true)
    return {
      'produce CPU s/GB': produce['CPU s/GB']!,
      'produce MB/s': produce['MB/s']!,
      'fetch CPU s/GB': fetch['CPU s/GB']!,
      'fetch MB/s': fetch['MB/s']!,
    }
  } finally {
    await remove()
  }
}

const failover = (fault: Fault, count: number): Row => ({
  name: `failover-${fault}`,
  isStory: true,
  runs: 1,
  inShort: false,
  run: (context) => failoverRow(context, fault, context.faults ?? count),
})

const transactionCost = (
  name: string,
  shape: { readonly batches: number; readonly valueBytes: number },
): Row => ({
  name,
  isStory: true,
  runs: 3,
  inShort: false,
  run: (context) => transactionCostRow(context, shape),
})

const manyReplicas = (name: string, shape: Shape): Row => ({
  name,
  isStory: true,
  runs: 1,
  inShort: false,
  run: (context) => manyReplicasRow(context, shape),
})

const streamsState = (name: string, keys: number): Row => ({
  name,
  isStory: true,
  runs: 1,
  inShort: false,
  run: (context) => streamsStateRow(context, keys),
})

const DURABLE = { acks: -1, connections: 50, inFlight: 5 }
/** As Kafka's topics are by default. */
const UNSYNCED = { ...SHORT_LIVED, flush: 'none' }
const SYNCED = { ...SHORT_LIVED, 'flush.messages': '1' }
const thousand = Array.from({ length: 1000 }, (_, i) => ({ name: `many-${i}`, partitions: 1 }))
const tenThousand = Array.from({ length: 100 }, (_, i) => ({ name: `many-${i}`, partitions: 100 }))

function streams(name: string, work: StreamsWork): Row {
  const run = (context: RowContext) => streamsRow(context, work)
  return { name, isStory: true, runs: 3, inShort: false, run }
}

export const ROWS: readonly Row[] = [
  produceRow('produce-64k-6', { ...LARGE, partitions: 6, connections: 6 }),
  produceRow('produce-64k-1', { ...LARGE, connections: 2, inFlight: 15 }),
  produceRow('produce-64k-6-lz4', { ...LARGE, partitions: 6, connections: 6, codec: 'lz4' }),
  produceRow(
    'produce-64k-1-lz4',
    { ...LARGE, connections: 2, inFlight: 15, codec: 'lz4' },
    SHORT_LIVED,
    false,
  ),
  produceRow('produce-100b-8x5', { partitions: 6, connections: 8 }),
  produceRow('produce-100b-1x5', {}),
  produceRow('produce-100b-50x5', { partitions: 6, connections: 50 }, SHORT_LIVED, false),
  produceRow('produce-100b-1x1', { inFlight: 1 }),
  fetchRow('fetch-tail', false, true),
  fetchRow('fetch-cached', false, false),
  fetchRow('fetch-cold', true, false),
  consumeRow('consume-1x64k', { partitions: 1, partitionBytes: 64 * KB }),
  consumeRow('consume-1x1m', { partitions: 1, partitionBytes: 1024 * KB }),
  consumeRow('consume-1x4m', { partitions: 1, partitionBytes: 4096 * KB }),
  consumeRow('consume-6x64k', { partitions: 6, partitionBytes: 64 * KB }),
  consumeRow('consume-6x512k', { partitions: 6, partitionBytes: 512 * KB }),
  consumeRow('consume-6x1m', { partitions: 6, partitionBytes: 1024 * KB }),
  consumeRow('consume-6x4m', { partitions: 6, partitionBytes: 4096 * KB }),
  consumeRow('consume-50x64k', { partitions: 50, partitionBytes: 64 * KB }),
  consumeRow('consume-50x1m', { partitions: 50, partitionBytes: 1024 * KB }),
  consumeRow('consume-50x4m', { partitions: 50, partitionBytes: 4096 * KB }),
  consumeRow('consume-batches-16k', { partitions: 6, partitionBytes: 1024 * KB, recordCount: 16 }),
  consumeRow('consume-batches-1k', { partitions: 6, partitionBytes: 1024 * KB, recordCount: 1 }),
  consumeRow('consumers-6', { partitions: 6, partitionBytes: 1024 * KB, connections: 6 }),
  consumeRow('consumers-50', { partitions: 6, partitionBytes: 1024 * KB, connections: 50 }),
  consumeRow('consume-backlog', {
    partitions: 6,
    partitionBytes: 1024 * KB,
    batches: BACKLOG_BATCHES,
  }),
  produceRow('durable-250-1', { ...DURABLE }, SYNCED),
  produceRow('durable-250-50', { ...DURABLE, partitions: 50 }, SYNCED, false),
  { name: 'start', isStory: true, runs: 3, inShort: true, run: startRow },
  { name: 'npm-start', isStory: true, runs: 3, inShort: false, run: npmStartRow },
  { name: 'idle', isStory: true, runs: 1, inShort: false, run: (context) => idleRow(context, 1) },
  { name: 'idle-3', isStory: true, runs: 1, inShort: false, run: (context) => idleRow(context, 3) },
  replicatedRow('replicated-64k-6', { ...LARGE, partitions: 6, connections: 6 }),
  replicatedRow('replicated-64k-6-unsynced', { ...LARGE, partitions: 6, connections: 6 }, UNSYNCED),
  { name: 'replication-transport', isStory: true, runs: 3, inShort: false, run: transportRow },
  {
    name: 'replication-grpc',
    isStory: true,
    runs: 2,
    inShort: false,
    run: (context) => copyRow(context, { ...LOAD, ...LARGE, partitions: 6, connections: 6 }),
  },
  replicatedRow('replicated-durable-250', { connections: 50, inFlight: 5 }, SYNCED),
  replicatedRow('replicated-100b-1x1', { inFlight: 1 }),
  { name: 'paced-10mb', isStory: true, runs: 2, inShort: false, run: pacedRow },
  { name: 'timeline', isStory: true, runs: 1, inShort: false, run: timelineRow },
  { name: 'simulation', isStory: true, runs: 1, inShort: false, run: simulationRow },
  { name: 'start-3', isStory: true, runs: 3, inShort: false, run: groupStartRow },
  { name: 'controller-kill', isStory: true, runs: 1, inShort: false, run: controllerRow },
  {
    name: 'catch-up',
    isStory: true,
    runs: 1,
    inShort: false,
    run: (context) => catchUpRow(context, { ...LOAD, ...LARGE, partitions: 6, connections: 6 }),
  },
  {
    name: 'backlog-10gb',
    isStory: true,
    runs: 1,
    inShort: false,
    run: (context) => backlogRow(context, { ...LOAD, ...LARGE, partitions: 6, connections: 6 }),
  },
  { name: 'connections-5000', isStory: true, runs: 1, inShort: false, run: connectionsRow },
  { name: 'rights', isStory: true, runs: 1, inShort: false, run: rightsRow },
  { name: 'tls-64k-6', isStory: true, runs: 3, inShort: false, run: tlsRow },
  { name: 'tls-connections', isStory: true, runs: 1, inShort: false, run: tlsConnectionsRow },
  {
    name: 'logins',
    isStory: true,
    runs: 2,
    inShort: false,
    run: (context) => loginsRow(context, 1e6),
  },
  {
    name: 'logins-200',
    isStory: true,
    runs: 2,
    inShort: false,
    run: (context) => loginsRow(context, 200),
  },
  { name: 'transactions', isStory: true, runs: 3, inShort: false, run: transactionsRow },
  streams('streams-json', { work: 'json', guarantee: 'at-least-once' }),
  streams('streams-json-once', { work: 'json', guarantee: 'exactly-once' }),
  streams('streams-count', { work: 'count', guarantee: 'at-least-once' }),
  streams('streams-count-once', { work: 'count', guarantee: 'exactly-once' }),
  { name: 'streams-driver', isStory: true, runs: 3, inShort: false, run: streamsDriverRow },
  transactionCost('transaction-cost-1kb', { batches: 10, valueBytes: 1000 }),
  transactionCost('transaction-cost-100b', { batches: 1, valueBytes: 100 }),
  { name: 'delayed-end', isStory: true, runs: 1, inShort: false, run: delayedEndRow },
  failover('kill', 20),
  failover('stop', 10),
  failover('restart', 10),
  {
    name: 'counting',
    isStory: true,
    runs: 2,
    inShort: false,
    run: (context) => countingRow(context, { ...LOAD, partitions: 6, connections: 8 }),
  },
  { name: 'coordinator-load', isStory: true, runs: 1, inShort: false, run: coordinatorLoadRow },
  { name: 'any-requests', isStory: true, runs: 1, inShort: false, run: anyRequestsRow },
  { name: 'scrape-2000', isStory: true, runs: 1, inShort: false, run: scrapeRow },
  manyRow('topics-1000', thousand, false),
  manyRow('partitions-10000', tenThousand, false),
  {
    name: 'deletions',
    isStory: true,
    runs: 1,
    inShort: false,
    run: (context) => deletionsRow(context, { ...LOAD, ...LARGE, partitions: 6, connections: 6 }),
  },
  streamsState('streams-state-1m', 1_000_000),
  streamsState('streams-state-5m', 5_000_000),
  manyReplicas('many-1000x3', { topics: 10, partitions: 100 }),
  manyReplicas('many-10000x3', { topics: 100, partitions: 100 }),
  manyReplicas('many-topics', { topics: 10_000, partitions: 1 }),
  manyReplicas('many-in-one', { topics: 1, partitions: 10_000 }),
]
