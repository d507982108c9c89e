/** Times a node beside one Apache Kafka broker, in everything but producing and consuming. */
import { sampleValues } from '../../rig/frames.ts'
import { type ServerOptions, startServer } from '../../rig/processes.ts'
import { prepareKafkaLibs } from '../../rig/toolchains.ts'
import type { BenchmarkContext } from '../harness/benchmark.ts'
import {
  compaction,
  groupCommits,
  timeLookups,
  transactions,
  type Workload,
} from './broker-work.ts'
import type { Row, Rows } from './rows.ts'

interface Case {
  readonly name: string
  readonly rounds: number
  /** Extra untimed runs, in which the JVM compiles the code of a short workload. */
  readonly warmRuns?: number
  workload(): Workload
}

const PROPERTIES = { 'log.cleaner.backoff.ms': '100', 'log.segment.delete.delay.ms': '0' }

/** Starts a server that `cleanup` removes. */
export async function startOwned(options: ServerOptions, cleanup: AsyncDisposableStack) {
  return cleanup.adopt(await startServer(options), async (server) => {
    await server.kill()
    await server.remove()
  })
}

async function* besideKafka(
  { target, isShort }: BenchmarkContext,
  cases: readonly Case[],
): AsyncIterable<Row> {
  await using servers = new AsyncDisposableStack()
  const kafkaLibs = await prepareKafkaLibs()
  const node = await startOwned({ ...target.options, properties: PROPERTIES }, servers)
  const kafka = await startOwned({ peer: 'kafka', kafkaLibs, properties: PROPERTIES }, servers)
  for (const { name, rounds, warmRuns = 0, workload } of cases) {
    await using clients = new AsyncDisposableStack()
    const setUp = workload()
    const sides = { ours: await setUp(node, clients), peer: await setUp(kafka, clients) }
    for (let left = isShort ? 0 : warmRuns; left > 0; left--) {
      for (const side of Object.values(sides)) await side.run()
    }
    yield {
      name: `${name}, Kafka`,
      clock: 'elapsed',
      rounds,
      prepare: (side) => sides[side].prepare?.(),
      ours: sides.ours.run,
      peer: sides.peer.run,
    }
  }
}

export const brokerRows: Rows = (context) => {
  const scaled = (count: number) => (context.isShort ? count / 100 : count)
  const lookups = (records: number, valueBytes: number, batchRecords: number) => () =>
    timeLookups({ records: scaled(records), valueBytes, batchRecords }, scaled(2000))
  return besideKafka(context, [
    {
      name: 'ListOffsets by time in a million records of 100 B',
      rounds: 9,
      warmRuns: 15,
      workload: lookups(1_000_000, 100, 150),
    },
    {
      name: 'ListOffsets by time in 50,000 batches of one record of 1 KB',
      rounds: 9,
      workload: lookups(50_000, 1000, 1),
    },
    {
      name: 'commits of one partition',
      rounds: 5,
      warmRuns: 5,
      workload: () => groupCommits(scaled(2000), 1),
    },
    {
      name: 'commits of 100 partitions',
      rounds: 5,
      warmRuns: 5,
      workload: () => groupCommits(scaled(500), 100),
    },
    {
      name: 'transactions of 20 producers, with 10 records of 100 B',
      rounds: 5,
      warmRuns: 3,
      workload: () => transactions(20, scaled(100), sampleValues(10, 100)),
    },
    {
      name: 'transactions of one producer, with 100 records of 1 KB',
      rounds: 5,
      workload: () => transactions(1, scaled(100), sampleValues(100, 1000)),
    },
  ])
}

export const compactionRows: Rows = (context) => {
  const scaled = (count: number) => (context.isShort ? count / 100 : count)
  const log = (records: number, valueBytes: number, keys: number) => () => {
    const batchRecords = Math.floor(16_000 / valueBytes)
    return compaction({ records: scaled(records), valueBytes, batchRecords }, scaled(keys))
  }
  return besideKafka(context, [
    {
      name: 'compaction of 200 MB of 1 KB with 50,000 keys',
      rounds: 3,
      workload: log(200_000, 1000, 50_000),
    },
    {
      name: 'compaction of 1 GB of 200 B with a million keys',
      rounds: 3,
      workload: log(5_000_000, 175, 1_000_000),
    },
  ])
}
