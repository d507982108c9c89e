/*
 * What a writer notices of work beside it: segments that retention takes, a topic of some gigabytes
 * and a thousand small ones that are deleted, a large segment that is compacted, and then deleted.
 * One record every 5 ms with acks=all, and its longest wait.
 */
import { statSync } from 'node:fs'
import { join } from 'node:path'
import { realClock } from '../../base/real/clock.ts'
import { realNetwork } from '../../base/real/network.ts'
import { produceFrame, recordBatch, sampleValues } from '../../chaos-tests/cluster/frames.ts'
import { prepareServer, sleep } from '../../chaos-tests/cluster/processes.ts'
import { run as command } from '../../chaos-tests/cluster/toolchains.ts'
import { makeTopic, sendAll, waitUntilWritable } from '../../chaos-tests/cluster/wire.ts'
import { createTopics } from '../../kafka/api/19-create-topics.ts'
import { deleteTopics } from '../../kafka/api/20-delete-topics.ts'
import { incrementalAlterConfigs } from '../../kafka/api/44-incremental-alter-configs.ts'
import { Cluster } from '../../kafka/client/cluster.ts'
import type { LoadJob } from '../clients/load.ts'
import { PacedSender } from '../clients/paced-sender.ts'
import { runLoadProcess } from '../harness/measure.ts'
import type { Figures, RowContext } from '../rows.ts'

const WRITER = { name: 'writer', partitions: 1 }
const LARGE = { name: 'large', partitions: 6 }
const KEYED = { name: 'keyed', partitions: 1 }
const KEYED_SEGMENT_BYTES = 800_000_000
/** Of 64 records of 10 KB: a little more than a segment. */
const KEYED_BATCHES = 1300
const SMALL_COUNT = 1000
const SEGMENT_BYTES = 10_000_000
/** Retention is looked at often, and what it takes off goes at once. */
const PROPERTIES = {
  'log.retention.check.interval.ms': '1000',
  'log.segment.delete.delay.ms': '0',
  'log.cleaner.backoff.ms': '1000',
}
const GIVE_UP_MS = 180_000
/** Until what was deleted has gone from the disk. */
const AFTER_MS = 10_000
const ZERO_UUID = 'AAAAAAAAAAAAAAAAAAAAAA'

type Load = Omit<LoadJob, 'port' | 'topic' | 'seconds' | 'warmSeconds'>

export async function deletionsRow(context: RowContext, load: Load): Promise<Figures> {
  const { options } = context.target
  const properties = { ...options.properties, ...PROPERTIES }
  const server = await prepareServer({ ...options, properties })
  const deps = { network: realNetwork, clock: realClock }
  const { kafka: port } = server.ports
  const bootstrap = [server.bootstrap]
  const client = new Cluster(deps, { bootstrap, clientId: 'bench', timeoutMs: GIVE_UP_MS })
  const remove = (names: readonly string[]) => removeTopics(client, names)
  const fill = async () => {
    await makeTopic(port, { ...LARGE, configs: { 'segment.bytes': String(SEGMENT_BYTES) } })
    const seconds = context.seconds * 2
    const job = { ...load, port, topic: LARGE.name, seconds, warmSeconds: 0 }
    const run = await runLoadProcess(job, [server.pid])
    if (run.error !== undefined) throw new Error(run.error)
    // What was written faster than the disk takes it would count as work beside the writer.
    await command('sync', [])
    return run.bytes / 1e6
  }
  try {
    await server.start()
    await makeTopic(port, WRITER)
    const megabytes = await fill()
    const batch = recordBatch({ values: sampleValues(1, 100) })
    const sender = new PacedSender([{ port, topic: WRITER.name, partition: 0 }], batch)
    const longest = async (run: () => Promise<unknown>) => {
      sender.take()
      await run()
      await sleep(AFTER_MS)
      return Math.max(...sender.take())
    }
    const alone = await longest(async () => {})
    const topic = await longest(() => remove([LARGE.name]))
    const names = Array.from({ length: SMALL_COUNT }, (_, at) => `small-${at}`)
    const made = await longest(() => makeSmall(client, port, names))
    const small = await longest(() => remove(names))
    await fill()
    await sleep(AFTER_MS)
    const retained = await longest(() => configure(client, LARGE.name, 'retention.bytes', '1'))
    await fillKeyed(port)
    await sleep(AFTER_MS)
    const compacted = await longest(() => compact(client, server.dataDirectory))
    const segment = await longest(() => remove([KEYED.name]))
    await sender.stop(GIVE_UP_MS)
    return {
      'deleted MB': megabytes,
      'alone ms': alone,
      'topic ms': topic,
      '1,000 made ms': made,
      '1,000 deleted ms': small,
      'retention ms': retained,
      'compaction ms': compacted,
      'large segment ms': segment,
      failed: sender.failed,
    }
  } finally {
    await client.close()
    await server.remove()
  }
}

async function makeSmall(client: Cluster, port: number, names: readonly string[]): Promise<void> {
  const one = { numPartitions: 1, replicationFactor: 1, assignments: [], configs: [] }
  const topics = names.map((name) => ({ name, ...one }))
  const request = { topics, timeoutMs: GIVE_UP_MS, validateOnly: false }
  await client.request(undefined, createTopics, request, GIVE_UP_MS)
  await waitUntilWritable(
    port,
    names.map((name) => ({ name, partitions: 1 })),
  )
}

export async function removeTopics(client: Cluster, names: readonly string[]): Promise<void> {
  const topics = names.map((name) => ({ name, topicId: ZERO_UUID }))
  const request = { topics, topicNames: [...names], timeoutMs: GIVE_UP_MS }
  await client.request(undefined, deleteTopics, request, GIVE_UP_MS)
}

async function configure(
  client: Cluster,
  topic: string,
  name: string,
  value: string,
): Promise<void> {
  const configs = [{ name, configOperation: 0, value }]
  const resources = [{ resourceType: 2, resourceName: topic, configs }]
  await client.request(undefined, incrementalAlterConfigs, { resources, validateOnly: false })
}

/** One key in ten comes again, so most of the segment is written anew. */
async function fillKeyed(port: number): Promise<void> {
  await makeTopic(port, { ...KEYED, configs: { 'segment.bytes': String(KEYED_SEGMENT_BYTES) } })
  const values = sampleValues(64, 10_000)
  for (let at = 0; at < KEYED_BATCHES; at++) {
    const keys = values.map((_, i) => Buffer.from(at % 10 === 0 ? `${i}` : `${at} ${i}`))
    const frame = produceFrame(KEYED.name, 0, recordBatch({ values, keys }), 1)
    if ((await sendAll(port, [frame])).length > 0) throw new Error('a batch was refused')
  }
}

/** Resolves when the first segment is smaller. */
async function compact(client: Cluster, dataDirectory: string): Promise<void> {
  const path = join(dataDirectory, `${KEYED.name}-0`, `${'0'.repeat(20)}.log`)
  const sizeOf = () => statSync(path, { throwIfNoEntry: false })?.size
  const before = statSync(path).size
  await configure(client, KEYED.name, 'cleanup.policy', 'compact')
  const untilMs = performance.now() + GIVE_UP_MS
  while ((sizeOf() ?? before) >= before) {
    if (performance.now() > untilMs) throw new Error('the segment was not compacted')
    await sleep(100)
  }
}
