/** Bulk producers of large JSON batches, beside a small service on another topic. */
import { randomBytes } from 'node:crypto'
import { until } from '../../../base/testing/until.ts'
import type { Codec } from '../../../base/wire/batch/compression.ts'
import { connect, json, string, topic } from '../../../libraries/client/client.ts'
import { ServerGroup } from '../../rig/server-group.ts'
import { LOAD } from '../clients/load-job.ts'
import { quantile } from '../clients/paced-sender.ts'
import { sampleBatch } from '../clients/sample-batches.ts'
import { type Benchmark, casesOf, type Results } from '../harness/benchmark.ts'
import { runLoadProcess } from '../harness/measure.ts'
import { watchStalls } from '../harness/stalls.ts'
import { warmUpServers } from '../harness/warm-up.ts'
import { makeReplicatedTopic } from './failover.ts'

/** Partitions and connections are those of each node. */
export interface BulkShape {
  readonly nodes: number
  readonly partitions: number
  readonly connections: number
  readonly recordCount: number
  readonly codec: Codec
  readonly acks: number
  readonly servicePeriodMs: number
  readonly serviceKeyBytes?: number
  readonly inFlight?: number
  readonly isOneBlock?: boolean
}

/** Batches of 256 KB, and of 4 MB. */
export const ONE_NODE = {
  nodes: 1,
  partitions: 6,
  connections: 6,
  recordCount: 1350,
  acks: 1,
  servicePeriodMs: 10,
}
export const BACKFILL = {
  nodes: 3,
  partitions: 4,
  connections: 16,
  recordCount: 21_000,
  acks: -1,
  servicePeriodMs: 20,
}
/** Requests of 890 KB, while the service's fetches have 10 KB. */
export const FLOOD = {
  ...ONE_NODE,
  recordCount: 28_000,
  codec: 'gzip',
  servicePeriodMs: 50,
  serviceKeyBytes: 10_000,
} as const
const SHORT_LIVED = { 'segment.bytes': '33554432', 'retention.bytes': '67108864' }
const PROPERTIES = {
  'log.retention.check.interval.ms': '2000',
  'log.segment.delete.delay.ms': '1000',
}
/** The bulk producers stop at different times, so the service's last records do not count. */
const ENDING_MS = 500
const SERVICE = topic('service', { key: string, value: json<number>() })

export const BULK_BENCHMARKS: readonly Benchmark[] = [
  bulk('bulk', [
    ...(['gzip', 'zstd', 'lz4', 'snappy'] as const).map((codec) => ({ ...ONE_NODE, codec })),
    { ...ONE_NODE, codec: 'lz4', isOneBlock: true },
  ]),
  bulk('backfill', [
    { ...BACKFILL, codec: 'gzip' },
    { ...BACKFILL, codec: 'none', recordCount: 3500 },
  ]),
  flood(200),
]

/** Each run has a new node, because the sockets of the last one would still be full. */
function flood(connections: number): Benchmark {
  const shape = { ...FLOOD, connections, inFlight: Math.ceil(1000 / connections) }
  return {
    name: `flood-${connections}`,
    prepare: async ({ target: { options }, seconds }) => ({
      async measure() {
        await using group = await ServerGroup.start({ ...options, count: 1 })
        await createBulkTopics(group, shape, options.peer === 'odradek')
        return await measureBulk(group, shape, seconds)
      },
      async close() {},
    }),
  }
}

/** The shapes differ only in their batches. */
function bulk(name: string, shapes: readonly BulkShape[]): Benchmark {
  const shape = shapes[0]!
  const cases = shapes.map((one) => [one.isOneBlock ? 'lz4 in one block' : one.codec, one] as const)
  return {
    name,
    prepare: async (context) => {
      const { seconds, isShort } = context
      const { options } = context.target
      const properties = { ...options.properties, ...PROPERTIES }
      const group = await ServerGroup.start({ ...options, properties, count: shape.nodes })
      const measure = (time: number) => casesOf(cases, (one) => measureBulk(group, one, time))
      try {
        await createBulkTopics(group, shape, options.peer === 'odradek')
        const pids = group.nodes.map(({ pid }) => pid)
        if (!isShort) await warmUpServers(context, pids, (time) => measure(time / cases.length))
      } catch (error) {
        await group.remove()
        throw error
      }
      return {
        resume: () => measure(1),
        measure: () => measure(seconds),
        close: () => group.remove(),
      }
    },
  }
}

/** Each node leads one bulk topic. With acks=1, nothing is fsynced. */
export async function createBulkTopics(
  group: ServerGroup,
  { nodes, partitions, acks }: BulkShape,
  isOurs: boolean,
): Promise<void> {
  const configs = { ...SHORT_LIVED, ...(isOurs && acks === 1 && { flush: 'none' }) }
  for (const first of group.nodes.keys()) {
    const brokerIds = group.nodes.map((_, at) => 1 + ((first + at) % nodes))
    await makeReplicatedTopic(group, `bulk-${first}`, { partitions, configs, brokerIds })
  }
  const placement = nodes === 1 ? { brokerIds: [1] } : { isSpread: true }
  await makeReplicatedTopic(group, SERVICE.name, { partitions: nodes, configs, ...placement })
}

/** Rates count uncompressed bytes. */
export async function measureBulk(
  group: ServerGroup,
  shape: BulkShape,
  seconds: number,
): Promise<Results> {
  const job = { ...LOAD, ...shape, isJson: true, seconds, warmSeconds: 1 }
  const batchBytes = sampleBatch({ ...job, codec: 'none', port: 0, topic: '' }).length
  const stalls = await watchStalls(group)
  const stopService = await startService(group, shape)
  const runs = await Promise.all(
    group.nodes.map(({ pid, ports }, at) =>
      runLoadProcess({ ...job, port: ports.kafka, topic: `bulk-${at}` }, [pid]),
    ),
  )
  const latencies = await stopService(seconds)
  for (const { error } of runs) if (error !== undefined) throw new Error(error)
  const gigabytes = runs.reduce((sum, { requests }) => sum + (requests * batchBytes) / 1e9, 0)
  const cpu = runs.reduce((sum, { cpuSeconds }) => sum + cpuSeconds, 0) / gigabytes
  return {
    'MB/s': (gigabytes * 1000) / runs[0]!.seconds,
    'CPU s/GB': cpu,
    'event loop s/GB': runs.reduce((sum, { loopSeconds }) => sum + loopSeconds, 0) / gigabytes,
    'service p50 ms': quantile(latencies, 0.5),
    'service p99 ms': quantile(latencies, 0.99),
    'service max ms': Math.max(...latencies),
    'peak MB': Math.max(...runs.map(({ peakBytes }) => peakBytes)) / 1e6,
    ...(await stalls()),
  }
}

/** The result stops the service, and returns the delivery latencies of its last seconds. */
async function startService(group: ServerGroup, shape: BulkShape) {
  const { nodes, servicePeriodMs, serviceKeyBytes } = shape
  const key = serviceKeyBytes ? randomBytes(serviceKeyBytes / 2).toString('hex') : null
  const client = await connect({ brokers: group.bootstrap, handleSignals: false, log: () => {} })
  const latencies = new Map<number, number>()
  const options = { group: `service-${Date.now()}`, from: 'latest' } as const
  await client.consume(SERVICE, options, ({ value }) => {
    latencies.set(value!, performance.now() - value!)
  })
  const sent: Promise<unknown>[] = []
  let dueMs = performance.now()
  const timer = setInterval(() => {
    for (; dueMs <= performance.now(); dueMs += servicePeriodMs) {
      sent.push(client.send(SERVICE, { key, value: dueMs, partition: sent.length % nodes }))
    }
  }, 1)
  return async (seconds: number): Promise<number[]> => {
    clearInterval(timer)
    await Promise.all(sent)
    await until('the service has its records', () => latencies.size === sent.length)
    await client.close()
    const endMs = dueMs - ENDING_MS
    return [...latencies].flatMap(([atMs, ms]) =>
      atMs > endMs - seconds * 1000 && atMs < endMs ? [ms] : [],
    )
  }
}
