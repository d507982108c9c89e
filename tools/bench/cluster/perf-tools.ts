/** Kafka's own perf tools, against three nodes and six partitions with three replicas. */
import type { ServerOptions } from '../../rig/processes.ts'
import { ServerGroup } from '../../rig/server-group.ts'
import { consumerRate, producerRate, type ToolJob } from '../clients/perf-tools-client.ts'
import {
  type Benchmark,
  type BenchmarkContext,
  casesOf,
  type Prepared,
  type Results,
} from '../harness/benchmark.ts'
import { flushPageCache } from '../harness/page-cache.ts'
import { type ClientAccess, startSecure } from '../harness/tls-cluster.ts'
import { compilingShare, usageOf, warmUpServers } from '../harness/warm-up.ts'
import { makeReplicatedTopic } from './failover.ts'

interface ToolRun extends Pick<ToolJob, 'topic' | 'records' | 'recordBytes'> {
  readonly rateOf: (job: ToolJob) => Promise<number>
}

export const PLACEMENT = { partitions: 6, isSpread: true }
const PRODUCED = { topic: 'produced', rateOf: producerRate }
const CONSUMED = { topic: 'consumed', records: 400_000, recordBytes: 1000, rateOf: consumerRate }
const RUNS: readonly (readonly [string, ToolRun])[] = [
  ['producing 1,000 bytes', { ...PRODUCED, records: 200_000, recordBytes: 1000 }],
  ['producing 100 bytes', { ...PRODUCED, records: 1_250_000, recordBytes: 100 }],
  ['consuming 1,000 bytes', CONSUMED],
]
/** A short run has this share of the records. */
const SHORT_SHARE = 0.01
/** Segments roll and are deleted, so that the page cache stops growing. */
const SHORT_LIVED = { 'segment.bytes': '33554432', 'retention.bytes': '67108864' }
const PROPERTIES = {
  'log.segment.delete.delay.ms': '1000',
  'group.initial.rebalance.delay.ms': '0',
}

const withProperties = (options: ServerOptions): ServerOptions => ({
  ...options,
  properties: { ...options.properties, ...PROPERTIES },
})

export async function startPlain(options: ServerOptions): Promise<ClientAccess> {
  const group = await ServerGroup.start({ ...withProperties(options), count: 3 })
  return { group, bootstrap: group.bootstrap, properties: [] }
}

async function prepare(context: BenchmarkContext, access: ClientAccess): Promise<Prepared> {
  const { group, bootstrap, properties } = access
  const pids = group.nodes.map(({ pid }) => pid)
  const usage = usageOf(pids)
  const measureRun = async ({ rateOf, ...run }: ToolRun): Promise<Results> => {
    const records = run.records * (context.isShort ? SHORT_SHARE : 1)
    flushPageCache()
    const before = usage()
    const rate = await rateOf({ ...run, records, bootstrap, properties })
    const after = usage()
    return {
      'MB/s': (rate * run.recordBytes) / 1e6,
      'CPU s/GB': (after.totalSeconds - before.totalSeconds) / ((records * run.recordBytes) / 1e9),
      'JVM compiling %': 100 * compilingShare(before, after),
    }
  }
  const measure = () => casesOf(RUNS, measureRun)
  await makeReplicatedTopic(group, PRODUCED.topic, { ...PLACEMENT, configs: SHORT_LIVED })
  await makeReplicatedTopic(group, CONSUMED.topic, { ...PLACEMENT, configs: {} })
  await measureRun({ ...CONSUMED, rateOf: producerRate })
  await warmUpServers(context, pids, async (seconds) => {
    for (const endMs = performance.now() + 1000 * seconds; performance.now() < endMs;)
      await measure()
  })
  return { measure, close: () => group.remove() }
}

function perfTools(name: string, start: typeof startPlain): Benchmark {
  return {
    name,
    prepare: async (context) => {
      const access = await start(context.target.options)
      try {
        return await prepare(context, access)
      } catch (error) {
        await access.group.remove()
        throw error
      }
    },
  }
}

export const PERF_TOOLS_BENCHMARKS: readonly Benchmark[] = [
  perfTools('perf-tools-plaintext', startPlain),
  perfTools('perf-tools-tls', (options) =>
    startSecure(withProperties(options), [PRODUCED.topic, CONSUMED.topic]),
  ),
]
