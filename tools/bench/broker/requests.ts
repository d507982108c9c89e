/** Measures the cost of Produce and Fetch on one node, with prebuilt requests on raw sockets. */
import { type ServerProcess, startServer } from '../../rig/processes.ts'
import { makeTopic } from '../../rig/wire.ts'
import { LARGE_BATCHES, LOAD, type LoadJob } from '../clients/load-job.ts'
import type { Benchmark, Results } from '../harness/benchmark.ts'
import { type Run, runLoadProcess } from '../harness/measure.ts'
import { warmUpServers } from '../harness/warm-up.ts'

const TOPIC = 'requests'
const PARTITIONS = 6
/** Segments roll and are deleted during a run, so that page cache memory is reused. */
const SHORT_LIVED = { 'segment.bytes': '67108864', 'retention.bytes': '134217728' }
const FILL_SECONDS_MAX = 120
const PARTITION_BYTES = 2 ** 20
/** Consumers stop this many batches before the log end, so that every response is full. */
const UNREAD_BATCHES = 17

/** Creates the topic, and returns the load to measure on it. */
type Setup = (server: ServerProcess) => Promise<Partial<LoadJob>>

async function load(server: ServerProcess, part: Partial<LoadJob>): Promise<Run> {
  const common = { port: server.ports.kafka, topic: TOPIC, partitions: PARTITIONS }
  const job = { ...LOAD, ...common, seconds: FILL_SECONDS_MAX, warmSeconds: 0, ...part }
  const run = await runLoadProcess(job, [server.pid])
  if (run.error !== undefined) throw new Error(run.error)
  return run
}

function resultsOf(run: Run): Results {
  return {
    'requests/s': run.requests / run.seconds,
    'CPU µs/request': (run.cpuSeconds * 1e6) / run.requests,
    'MB/s': run.bytes / 1e6 / run.seconds,
    'CPU s/GB': run.cpuSeconds / (run.bytes / 1e9),
    'p50 ms': run.p50Ms,
    'p99 ms': run.p99Ms,
    'p99.9 ms': run.p999Ms,
    'peak MB': run.peakBytes / 1e6,
    'steal s': run.stealSeconds,
  }
}

function requestBenchmark(name: string, setup: Setup): Benchmark {
  return {
    name,
    prepare: async (context) => {
      const { target, seconds, warmSeconds } = context
      const server = await startServer(target.options)
      try {
        const job = await setup(server)
        await warmUpServers(context, [server.pid], (seconds) => load(server, { ...job, seconds }))
        return {
          measure: async () => resultsOf(await load(server, { ...job, seconds, warmSeconds })),
          close: () => server.remove(),
        }
      } catch (error) {
        await server.remove()
        throw error
      }
    },
  }
}

const smallRecords: Setup = async ({ ports }) => {
  await makeTopic(ports.kafka, { name: TOPIC, partitions: PARTITIONS, configs: SHORT_LIVED })
  return { connections: 50 }
}

/** Fills each partition with this many batches of 64 KB, for one consumer to read repeatedly. */
function backlog(batches: number): Setup {
  return async (server) => {
    await makeTopic(server.ports.kafka, { name: TOPIC, partitions: PARTITIONS })
    const { recordCount } = LARGE_BATCHES
    await load(server, { ...LARGE_BATCHES, toOffset: batches * recordCount, isOnce: true })
    // `makeTopic` has left one record in each partition.
    const range = { fromOffset: 1, toOffset: 1 + (batches - UNREAD_BATCHES) * recordCount }
    const consumer = { kind: 'consume', connections: 1, partitionBytes: PARTITION_BYTES } as const
    return { ...LARGE_BATCHES, ...range, ...consumer }
  }
}

export const REQUEST_BENCHMARKS: readonly Benchmark[] = [
  requestBenchmark('produce-100b-50x5', smallRecords),
  requestBenchmark('consume-6x1m', backlog(140)),
  // With 98 MB in each partition, the first third is read as cold data.
  requestBenchmark('consume-backlog', backlog(1500)),
]
