/** A worker thread that measures the steps of an idle cluster, which is scraped and watched. */
import assert from 'node:assert/strict'
import { parentPort, workerData } from 'node:worker_threads'
import { PrometheusMetrics } from '../../../base/real/exposition.ts'
import { createTopics } from '../../../base/wire/messages/19-create-topics.ts'
import { overviewHandlers } from '../../../http/cluster/overview.ts'
import { RateCache } from '../../../http/cluster/rates.ts'
import { UserCluster } from '../../../http/cluster/user-cluster.ts'
import { startDiagnosis } from '../../../http/health/handlers.ts'
import type { RecordReader } from '../../../http/records/record-reader.ts'
import { scrapeHandlers } from '../../../http/scrapes.ts'
import type { ApiContext } from '../../../http/server/handlers.ts'
import { ALLOW_ALL, ANONYMOUS } from '../../../kafka/client-permissions.ts'
import { Producer } from '../../../libraries/client/producer.ts'
import { measureSteps } from '../observers/step-work.ts'
import type { SimNode } from '../runner/cluster.ts'
import { Operated } from './operated-cluster.ts'

export interface IdleCluster {
  readonly topics: number
  readonly partitionsPerTopic: number
  readonly durationMs: number
  readonly workMax: number
}

const SETTLE_MS = 90_000
const SCRAPE_MS = 15_000
const WRITE_MS = 4000
/** The slowest timers must fire during the run. The scrubber gets the interval that users have. */
const SETTINGS = {
  'leader.imbalance.check.interval.seconds': '30',
  'log.retention.check.interval.ms': '30000',
  'producer.id.expiration.check.interval.ms': '30000',
  'log.scrub.interval.ms': '3600000',
}
const SCRAPER = { principal: ANONYMOUS, permissions: ALLOW_ALL }

/** Creates the topics, and writes a record to each partition. */
async function fill(all: Operated, { topics, partitionsPerTopic }: IdleCluster): Promise<void> {
  const names = Array.from({ length: topics }, (_, index) => `idle-${index}`)
  const shape = { numPartitions: partitionsPerTopic, replicationFactor: 3 }
  const records = Array.from({ length: partitionsPerTopic }, (_, partition) => {
    return { key: Buffer.from('key'), value: Buffer.from('value'), partition }
  })
  await all.withClient(async (client) => {
    const created = await client.request(undefined, createTopics, {
      topics: names.map((name) => ({ name, ...shape, assignments: [], configs: [] })),
      timeoutMs: 15_000,
      validateOnly: false,
    })
    for (const { errorCode, errorMessage } of created.topics) assert(!errorCode, `${errorMessage}`)
    const producer = new Producer(client, {})
    await Promise.all(names.map((name) => producer.send(name, records)))
  })
}

/** Starts what the HTTP API adds to a node, and scrapes it. */
function monitor({ running, host: { world } }: SimNode): void {
  const { clock } = world
  startDiagnosis(running!, world, {} as RecordReader)
  const registry = new PrometheusMetrics(clock, { hasProcess: false })
  const scrapes = scrapeHandlers(running!, world, registry)
  const poll = async () => {
    await scrapes.metrics({}, SCRAPER)
    await scrapes.kafkaMetrics({}, SCRAPER)
    clock.after(SCRAPE_MS, () => void poll())
  }
  void poll()
}

/** Opens the stream of the console's overview, with fewer partitions than the smallest cluster. */
function watch({ running, host: { world } }: SimNode): void {
  const deps = { node: running!, clock: world.clock, throttles: new Map() }
  const cluster = new UserCluster(deps, { principal: ANONYMOUS, host: '127.0.0.1' })
  const { live } = overviewHandlers(new RateCache(running!, world.clock))
  void live!({ partitionsMax: 20 }, { cluster } as ApiContext, async () => {})
}

/** Writes to one partition, so that the checkpoints keep changing. */
function trickle(all: Operated): void {
  const client = all.connect()
  const producer = new Producer(client, {})
  const send = async () => {
    await producer.send('busy', [{ key: null, value: Buffer.from('value') }])
    client.clock.after(WRITE_MS, () => void send())
  }
  void send()
}

const wanted = workerData as IdleCluster
await Operated.play(
  'idle',
  async (all) => {
    await fill(all, wanted)
    for (const node of all.cluster.nodes) monitor(node)
    watch(all.cluster.nodes[0]!)
    await all.make('busy', [1, 2, 3])
    trickle(all)
    await all.runFor(SETTLE_MS)
    const { scheduler } = all.cluster.sim
    parentPort!.postMessage(await measureSteps(scheduler, wanted.durationMs, wanted.workMax))
  },
  { nodes: 3, isEven: true, settingsOf: () => SETTINGS },
)
