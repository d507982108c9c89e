/**
 * The list of benchmarks. Some put load on a shared, warmed-up server; others start their own
 * servers. Each returns named numbers, and run.ts repeats it and prints the results.
 */

import { until } from '../../base/testing/until.ts'
import { prepareServer } from '../rig/processes.ts'
import { ServerGroup } from '../rig/server-group.ts'
import { createTopics, makeTopic, type NewTopic, waitUntilWritable } from '../rig/wire.ts'
import { anyRequestsBenchmark } from './broker/any-requests.ts'
import { authenticationBenchmark } from './broker/authentication.ts'
import { authorizationBenchmark } from './broker/authorization.ts'
import { connectionsBenchmark, tlsConnectionsBenchmark } from './broker/connections.ts'
import { consoleBenchmark } from './broker/console.ts'
import { deletionsBenchmark } from './broker/deletions.ts'
import { recordSearch } from './broker/record-search.ts'
import { registryBenchmarks } from './broker/schema-registry.ts'
import { scrapeBenchmark } from './broker/scrape.ts'
import { CHURN_BENCHMARKS } from './churn/churn.ts'
import { CONSUMER_RATES } from './clients/consumer-rates.ts'
import { LOAD, type LoadJob } from './clients/load-job.ts'
import { nodeClientsBenchmark } from './clients/node-clients.ts'
import { sqlBenchmark } from './clients/sql.ts'
import { backlogBenchmark } from './cluster/backlog.ts'
import { BULK_BENCHMARKS } from './cluster/bulk.ts'
import { DELIVERY_BENCHMARKS } from './cluster/delivery.ts'
import {
  type Fault,
  failoverBenchmark,
  groupStartBenchmark,
  makeReplicatedTopic,
} from './cluster/failover.ts'
import { groupJoinBenchmark } from './cluster/group-join.ts'
import { idleBenchmark } from './cluster/idle.ts'
import { KEYED_BENCHMARKS } from './cluster/keyed.ts'
import { manyReplicasBenchmark, type Shape } from './cluster/many-replicas.ts'
import { mirrorBenchmark } from './cluster/mirror.ts'
import { scaleBenchmark } from './cluster/scale.ts'
import { SHARE_GROUP_BENCHMARK } from './cluster/share-groups.ts'
import { prepareTransactions, transactionCostBenchmark } from './cluster/transactions.ts'
import {
  alternating,
  type Benchmark,
  type BenchmarkContext,
  type Results,
} from './harness/benchmark.ts'
import { peakResidentBytes, type Run, residentBytes, runLoadProcess } from './harness/measure.ts'
import { dropPageCache } from './harness/page-cache.ts'
import { startSecured } from './harness/tls-server.ts'
import { FRESH_WARM_SECONDS, usageOf, warmUp } from './harness/warm-up.ts'
import { queueBenchmark } from './queue/queue.ts'
import { controlBenchmark } from './service/control.ts'
import { steadyServiceBenchmark } from './service/steady-service.ts'
import { QUERIES, type Query } from './streams/nexmark-queries.ts'
import { nexmarkBenchmark, type StreamsWork, streamsBenchmark } from './streams/streams.ts'
import { streamsStateBenchmark } from './streams/streams-state.ts'
import { tiersBenchmark } from './tier/tiers.ts'

const KB = 1024
const LARGE = { recordCount: 64, valueBytes: 1000 }
/** Segments roll and are deleted during a run, so that page cache memory is reused. */
const SHORT_LIVED = { 'segment.bytes': '268435456', 'retention.bytes': '536870912' }
const FILL_SECONDS_MAX = 120
/** This many batches give 9 MB per partition, which is more than the largest fetch returns. */
const CONSUMED_BATCHES = 140
/** This many batches give 98 MB per partition, so that the first third is read as cold data. */
const BACKLOG_BATCHES = 1500
let topicNumber = 0

function nextTopic(): string {
  topicNumber++
  return `bench-${topicNumber}-${Date.now().toString(36)}`
}

function resultsOf(run: Run, isBytes: boolean): Results {
  if (run.error !== undefined) throw new Error(run.error)
  const rate: Results = isBytes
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
  { target, seconds, warmSeconds }: BenchmarkContext,
  part: Partial<LoadJob>,
): Promise<Run> {
  const { port, pid } = target
  const topic = part.topic ?? ''
  return await runLoadProcess({ ...LOAD, port, topic, seconds, warmSeconds, ...part }, [pid])
}

function produceBenchmark(
  name: string,
  part: Partial<LoadJob>,
  configs: Record<string, string> = SHORT_LIVED,
  inShort = true,
): Benchmark {
  const isBytes = (part.recordCount ?? 1) > 1
  return {
    name,
    startsOwnServers: false,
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
      return resultsOf(await load(context, { topic, ...part }), isBytes)
    },
  }
}

interface Filling {
  readonly partitions: number
  /**
   * The amount of data per partition, as a number of large batches. With a smaller `recordCount`,
   * the same records are written in more, smaller batches.
   */
  readonly batches: number
  readonly recordCount?: number
}

/** Creates the topic and fills each partition. Returns the log end offset. */
async function fill(
  { target }: BenchmarkContext,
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

function fetchBenchmark(name: string, isCold: boolean, isTail: boolean): Benchmark {
  return {
    name,
    startsOwnServers: false,
    inShort: !isCold,
    run: async (context) => {
      const topic = nextTopic()
      const end = await fill(context, topic, { partitions: 6, batches: isTail ? 150 : 600 })
      const fromOffset = isTail ? Math.max(1, end - 16 * LARGE.recordCount) : 1
      if (isCold) dropPageCache()
      const common = { ...LARGE, topic, partitions: 6, connections: 6, inFlight: 1 }
      const part = { ...common, kind: 'fetch' as const, fromOffset, toOffset: end, isOnce: isCold }
      const limits = isCold ? { seconds: 60, warmSeconds: 0 } : {}
      return resultsOf(await load({ ...context, ...limits }, part), true)
    },
  }
}

/** Models consumers with a backlog: each one fetches all partitions in every request. */
function consumeBenchmark(
  name: string,
  part: Partial<Filling> & { partitions: number; partitionBytes: number; connections?: number },
): Benchmark {
  return {
    name,
    startsOwnServers: false,
    inShort: name === 'consume-6x1m',
    run: async (context) => {
      const topic = nextTopic()
      const { batches = CONSUMED_BATCHES, ...job } = part
      const end = await fill(context, topic, { ...job, batches })
      // Stop short of the log end, so that the last responses are full too.
      const toOffset = end - Math.ceil(job.partitionBytes / 64_000) * LARGE.recordCount
      const range = { fromOffset: 1, toOffset }
      return resultsOf(
        await load(context, { ...LARGE, ...range, ...job, topic, kind: 'consume' }),
        true,
      )
    },
  }
}

/** Seconds from the start of the process to the first acknowledged record. */
async function startBenchmark({ target }: BenchmarkContext): Promise<Results> {
  const server = await prepareServer({ ...target.options, readyTimeoutMs: 120_000 })
  const topic = { name: 'first', partitions: 1 }
  try {
    await server.format()
    const begin = performance.now()
    await server.launch()
    const isCreated = async () => (await createTopics(server.ports.kafka, [topic]))?.[0] === 0
    await until('the topic is created', isCreated, { intervalMs: 2 })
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

function manyBenchmark(name: string, topics: readonly NewTopic[], inShort: boolean): Benchmark {
  return {
    name,
    startsOwnServers: true,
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
        if (bad !== 0) throw new Error(`CreateTopics failed with error code ${bad}`)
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

/** Produces with three replicas. The first node leads all partitions and takes all the load. */
function replicatedBenchmark(
  name: string,
  part: Partial<LoadJob>,
  configs: Readonly<Record<string, string>> = SHORT_LIVED,
): Benchmark {
  return alternating({
    name,
    prepare: async ({ target, seconds, warmSeconds }) => {
      const group = await ServerGroup.start({ ...target.options, count: 3 })
      const topic = nextTopic()
      const port = group.nodes[0]!.ports.kafka
      const job = { ...LOAD, acks: -1, ...part, topic, port, seconds, warmSeconds }
      const pids = group.nodes.map((node) => node.pid)
      const run = async (times?: Pick<LoadJob, 'seconds' | 'warmSeconds'>) =>
        resultsOf(await runLoadProcess({ ...job, ...times }, pids), job.recordCount > 1)
      try {
        const isOurs = target.options.peer === 'odradek'
        const known = Object.entries(configs).filter(([name]) => isOurs || name !== 'flush')
        const options = { partitions: job.partitions, configs: Object.fromEntries(known) }
        await makeReplicatedTopic(group, topic, options)
        await warmUp(usageOf(pids), FRESH_WARM_SECONDS[target.options.peer], (seconds) =>
          run({ seconds, warmSeconds: 0 }),
        )
      } catch (error) {
        await group.remove()
        throw error
      }
      return { measure: () => run(), close: () => group.remove() }
    },
  })
}

/** Measures produce and fetch over TLS, with the same cipher suite for Odradek and Kafka. */
async function tlsBenchmark({ target, seconds }: BenchmarkContext): Promise<Results> {
  const { pid, port, plainPort, authority, remove } = await startSecured(target.options)
  try {
    const common = { ...LARGE, partitions: 6, connections: 6, authority }
    const warmSeconds = FRESH_WARM_SECONDS[target.options.peer]
    const context = { target: { ...target, port, pid }, seconds, warmSeconds }
    const written = nextTopic()
    await makeTopic(plainPort, { name: written, partitions: 6, configs: SHORT_LIVED })
    const produce = resultsOf(await load(context, { ...common, topic: written }), true)
    const topic = nextTopic()
    const plain = { ...context, target: { ...target, port: plainPort, pid } }
    const end = await fill(plain, topic, { partitions: 6, batches: 150 })
    const range = { fromOffset: Math.max(1, end - 16 * LARGE.recordCount), toOffset: end }
    const reading = { ...common, ...range, topic, kind: 'fetch' as const, inFlight: 1 }
    const fetch = resultsOf(await load(context, reading), true)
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

const failover = (fault: Fault, count: number): Benchmark => ({
  name: `failover-${fault}`,
  startsOwnServers: true,
  runs: 1,
  inShort: false,
  run: (context) => failoverBenchmark(context, fault, context.faults ?? count),
})

const transactionCost = (
  name: string,
  shape: { readonly batches: number; readonly valueBytes: number },
): Benchmark => ({
  name,
  startsOwnServers: true,
  runs: 3,
  inShort: false,
  run: (context) => transactionCostBenchmark(context, shape),
})

const manyReplicas = (name: string, shape: Shape): Benchmark => ({
  name,
  startsOwnServers: true,
  runs: 1,
  inShort: false,
  run: (context) => manyReplicasBenchmark(context, shape),
})

const streamsState = (name: string, keys: number): Benchmark => ({
  name,
  startsOwnServers: true,
  runs: 1,
  inShort: false,
  run: (context) => streamsStateBenchmark(context, keys),
})

const DURABLE = { acks: -1, connections: 50, inFlight: 5 }
/** No fsync before acknowledging, which is Kafka's default. */
const UNSYNCED = { ...SHORT_LIVED, flush: 'none' }
const SYNCED = { ...SHORT_LIVED, 'flush.messages': '1' }
const thousand = Array.from({ length: 1000 }, (_, i) => ({ name: `many-${i}`, partitions: 1 }))
const tenThousand = Array.from({ length: 100 }, (_, i) => ({ name: `many-${i}`, partitions: 100 }))

function streams(name: string, work: StreamsWork): Benchmark {
  const run = (context: BenchmarkContext) => streamsBenchmark(context, work)
  return { name, startsOwnServers: true, runs: 3, inShort: false, run }
}

function nexmark(query: Query): Benchmark {
  const run = (context: BenchmarkContext) => nexmarkBenchmark(context, query)
  return { name: `nexmark-${query}`, startsOwnServers: true, runs: 1, inShort: false, run }
}

export const BENCHMARKS: readonly Benchmark[] = [
  produceBenchmark('produce-64k-6', { ...LARGE, partitions: 6, connections: 6 }),
  produceBenchmark('produce-64k-1', { ...LARGE, connections: 2, inFlight: 15 }),
  produceBenchmark('produce-64k-6-lz4', { ...LARGE, partitions: 6, connections: 6, codec: 'lz4' }),
  produceBenchmark(
    'produce-64k-1-lz4',
    { ...LARGE, connections: 2, inFlight: 15, codec: 'lz4' },
    SHORT_LIVED,
    false,
  ),
  ...(['gzip', 'snappy', 'lz4', 'zstd'] as const).map((codec) => {
    const job = { recordCount: 300, isJson: true, partitions: 6, connections: 6, codec }
    return produceBenchmark(`produce-json-${codec}`, job, SHORT_LIVED, false)
  }),
  produceBenchmark('produce-100b-8x5', { partitions: 6, connections: 8 }),
  produceBenchmark('produce-100b-1x5', {}),
  produceBenchmark('produce-100b-50x5', { partitions: 6, connections: 50 }, SHORT_LIVED, false),
  produceBenchmark('produce-100b-1x1', { inFlight: 1 }),
  fetchBenchmark('fetch-tail', false, true),
  fetchBenchmark('fetch-cached', false, false),
  fetchBenchmark('fetch-cold', true, false),
  consumeBenchmark('consume-1x64k', { partitions: 1, partitionBytes: 64 * KB }),
  consumeBenchmark('consume-1x1m', { partitions: 1, partitionBytes: 1024 * KB }),
  consumeBenchmark('consume-1x4m', { partitions: 1, partitionBytes: 4096 * KB }),
  consumeBenchmark('consume-6x64k', { partitions: 6, partitionBytes: 64 * KB }),
  consumeBenchmark('consume-6x512k', { partitions: 6, partitionBytes: 512 * KB }),
  consumeBenchmark('consume-6x1m', { partitions: 6, partitionBytes: 1024 * KB }),
  consumeBenchmark('consume-6x4m', { partitions: 6, partitionBytes: 4096 * KB }),
  consumeBenchmark('consume-50x64k', { partitions: 50, partitionBytes: 64 * KB }),
  consumeBenchmark('consume-50x1m', { partitions: 50, partitionBytes: 1024 * KB }),
  consumeBenchmark('consume-50x4m', { partitions: 50, partitionBytes: 4096 * KB }),
  consumeBenchmark('consume-batches-16k', {
    partitions: 6,
    partitionBytes: 1024 * KB,
    recordCount: 16,
  }),
  consumeBenchmark('consume-batches-1k', {
    partitions: 6,
    partitionBytes: 1024 * KB,
    recordCount: 1,
  }),
  consumeBenchmark('consumers-6', { partitions: 6, partitionBytes: 1024 * KB, connections: 6 }),
  consumeBenchmark('consumers-50', { partitions: 6, partitionBytes: 1024 * KB, connections: 50 }),
  consumeBenchmark('consume-backlog', {
    partitions: 6,
    partitionBytes: 1024 * KB,
    batches: BACKLOG_BATCHES,
  }),
  produceBenchmark('durable-250-1', { ...DURABLE }, SYNCED),
  produceBenchmark('durable-250-50', { ...DURABLE, partitions: 50 }, SYNCED, false),
  { name: 'start', startsOwnServers: true, runs: 3, inShort: true, run: startBenchmark },
  {
    name: 'idle',
    startsOwnServers: true,
    runs: 1,
    inShort: false,
    run: (context) => idleBenchmark(context, 1),
  },
  {
    name: 'idle-3',
    startsOwnServers: true,
    runs: 1,
    inShort: false,
    run: (context) => idleBenchmark(context, 3),
  },
  replicatedBenchmark('replicated-64k-6', { ...LARGE, partitions: 6, connections: 6 }),
  replicatedBenchmark('replicated-16k-6', {
    ...LARGE,
    recordCount: 16,
    partitions: 6,
    connections: 6,
  }),
  replicatedBenchmark(
    'replicated-64k-6-unsynced',
    { ...LARGE, partitions: 6, connections: 6 },
    UNSYNCED,
  ),
  replicatedBenchmark('replicated-durable-250', { connections: 50, inFlight: 5 }, SYNCED),
  replicatedBenchmark('replicated-100b-1x1', { inFlight: 1 }),
  scaleBenchmark(1, LOAD),
  scaleBenchmark(2, LOAD),
  ...DELIVERY_BENCHMARKS,
  { name: 'service-steady', startsOwnServers: true, inShort: false, run: steadyServiceBenchmark },
  { name: 'service-control', startsOwnServers: true, inShort: false, run: controlBenchmark },
  ...KEYED_BENCHMARKS,
  ...BULK_BENCHMARKS,
  CONSUMER_RATES,
  ...CHURN_BENCHMARKS,
  SHARE_GROUP_BENCHMARK,
  { name: 'start-3', startsOwnServers: true, runs: 3, inShort: false, run: groupStartBenchmark },
  {
    name: 'backlog-10gb',
    startsOwnServers: true,
    runs: 1,
    inShort: false,
    run: (context) =>
      backlogBenchmark(context, { ...LOAD, ...LARGE, partitions: 6, connections: 6 }),
  },
  {
    name: 'connections-5000',
    startsOwnServers: true,
    runs: 1,
    inShort: false,
    run: connectionsBenchmark,
  },
  {
    name: 'rights',
    alias: 'authorization',
    startsOwnServers: true,
    runs: 1,
    inShort: false,
    run: authorizationBenchmark,
  },
  { name: 'tls-64k-6', startsOwnServers: true, runs: 3, inShort: false, run: tlsBenchmark },
  {
    name: 'tls-connections',
    startsOwnServers: true,
    runs: 1,
    inShort: false,
    run: tlsConnectionsBenchmark,
  },
  {
    name: 'logins',
    alias: 'authentication',
    startsOwnServers: true,
    runs: 2,
    inShort: false,
    run: (context) => authenticationBenchmark(context, 1e6),
  },
  {
    name: 'logins-200',
    alias: 'authentication-200',
    startsOwnServers: true,
    runs: 2,
    inShort: false,
    run: (context) => authenticationBenchmark(context, 200),
  },
  alternating({ name: 'transactions', prepare: prepareTransactions }),
  { name: 'group-join', startsOwnServers: true, runs: 1, inShort: false, run: groupJoinBenchmark },
  streams('streams-json', { work: 'json', guarantee: 'at-least-once' }),
  streams('streams-json-once', { work: 'json', guarantee: 'exactly-once' }),
  streams('streams-count', { work: 'count', guarantee: 'at-least-once' }),
  streams('streams-count-once', { work: 'count', guarantee: 'exactly-once' }),
  streams('streams-join', { work: 'join', guarantee: 'at-least-once' }),
  streams('streams-join-once', { work: 'join', guarantee: 'exactly-once' }),
  ...(Object.keys(QUERIES) as Query[]).map(nexmark),
  { name: 'queue', startsOwnServers: true, runs: 3, inShort: false, run: queueBenchmark },
  transactionCost('transaction-cost-1kb', { batches: 10, valueBytes: 1000 }),
  transactionCost('transaction-cost-100b', { batches: 1, valueBytes: 100 }),
  failover('kill', 20),
  failover('stop', 10),
  failover('restart', 10),
  {
    name: 'any-requests',
    startsOwnServers: true,
    runs: 1,
    inShort: false,
    run: anyRequestsBenchmark,
  },
  { name: 'sql', startsOwnServers: true, runs: 1, inShort: false, run: sqlBenchmark },
  { name: 'node-clients', startsOwnServers: true, inShort: false, run: nodeClientsBenchmark },
  { name: 'tiers', startsOwnServers: true, runs: 1, inShort: false, run: tiersBenchmark },
  { name: 'mirror', startsOwnServers: true, runs: 1, inShort: false, run: mirrorBenchmark },
  { name: 'record-search', startsOwnServers: true, runs: 1, inShort: false, run: recordSearch },
  { name: 'console-10000', startsOwnServers: true, runs: 1, inShort: false, run: consoleBenchmark },
  { name: 'scrape-2000', startsOwnServers: true, runs: 1, inShort: false, run: scrapeBenchmark },
  ...registryBenchmarks({ ...LOAD, partitions: 6, connections: 6 }),
  manyBenchmark('topics-1000', thousand, false),
  manyBenchmark('partitions-10000', tenThousand, false),
  {
    name: 'deletions',
    startsOwnServers: true,
    runs: 1,
    inShort: false,
    run: (context) =>
      deletionsBenchmark(context, { ...LOAD, ...LARGE, partitions: 6, connections: 6 }),
  },
  streamsState('streams-state-1m', 1_000_000),
  streamsState('streams-state-5m', 5_000_000),
  manyReplicas('many-1000x3', { topics: 10, partitions: 100 }),
  manyReplicas('many-10000x3', { topics: 100, partitions: 100 }),
  manyReplicas('many-topics', { topics: 10_000, partitions: 1 }),
  manyReplicas('many-in-one', { topics: 1, partitions: 10_000 }),
]
