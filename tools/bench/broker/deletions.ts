/**
 * Measures how background work affects produce latency: deleting segments by retention, deleting a
 * topic of several gigabytes, creating and deleting 1,000 small topics, and compacting and deleting
 * a large segment. The producer sends one record every 5 ms with acks=all, and each result is its
 * maximum latency.
 */
import { statSync } from 'node:fs'
import { join } from 'node:path'
import { realClock } from '../../../base/real/clock.ts'
import { realNetwork } from '../../../base/real/network.ts'
import { until } from '../../../base/testing/until.ts'
import { createTopics } from '../../../base/wire/messages/19-create-topics.ts'
import { deleteTopics } from '../../../base/wire/messages/20-delete-topics.ts'
import { incrementalAlterConfigs } from '../../../base/wire/messages/44-incremental-alter-configs.ts'
import { Cluster } from '../../../libraries/client/cluster.ts'
import { produceFrame, recordBatch, sampleValues } from '../../rig/frames.ts'
import { prepareServer, sleep } from '../../rig/processes.ts'
import { run as command } from '../../rig/toolchains.ts'
import { makeTopic, sendAll, waitUntilWritable } from '../../rig/wire.ts'
import { LARGE_BATCHES, LOAD } from '../clients/load-job.ts'
import { PacedSender } from '../clients/paced-sender.ts'
import type { BenchmarkContext, Results } from '../harness/benchmark.ts'
import { runLoadProcess } from '../harness/measure.ts'

const WRITER = { name: 'writer', partitions: 1 }
const LARGE = { name: 'large', partitions: 6 }
const KEYED = { name: 'keyed', partitions: 1 }
/** A batch has 64 records of 10 KB, so the batches are slightly more than one segment. */
const KEYED_SEGMENT_BYTES_PER_BATCH = 615_000
const SEGMENT_BYTES = 10_000_000
/** Check retention often, and delete expired segments immediately. */
const PROPERTIES = {
  'log.retention.check.interval.ms': '1000',
  'log.segment.delete.delay.ms': '0',
  'log.cleaner.backoff.ms': '1000',
}
const WAIT_LIMIT_MS = 180_000
/** `afterMs` is the time allowed for deleted files to be removed from the disk. */
const FULL = { smallTopics: 1000, keyedBatches: 1300, afterMs: 10_000 }
const SHORT = { smallTopics: 10, keyedBatches: 30, afterMs: 200 }
const ZERO_UUID = 'AAAAAAAAAAAAAAAAAAAAAA'

export async function deletionsBenchmark(context: BenchmarkContext): Promise<Results> {
  const { options } = context.target
  const { smallTopics, keyedBatches, afterMs } = context.isShort ? SHORT : FULL
  const properties = { ...options.properties, ...PROPERTIES }
  const server = await prepareServer({ ...options, properties })
  const deps = { network: realNetwork, clock: realClock }
  const { kafka: port } = server.ports
  const bootstrap = [server.bootstrap]
  const client = new Cluster(deps, { bootstrap, clientId: 'bench', timeoutMs: WAIT_LIMIT_MS })
  const remove = (names: readonly string[]) => removeTopics(client, names)
  const fill = async () => {
    await makeTopic(port, { ...LARGE, configs: { 'segment.bytes': String(SEGMENT_BYTES) } })
    const seconds = context.isShort ? 0.2 : context.seconds * 2
    const job = { ...LOAD, ...LARGE_BATCHES, port, topic: LARGE.name, seconds, warmSeconds: 0 }
    const run = await runLoadProcess(job, [server.pid])
    if (run.error !== undefined) throw new Error(run.error)
    // Flush the page cache, so that writeback of this data does not distort the measurement.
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
      await sleep(afterMs)
      return Math.max(...sender.take())
    }
    const alone = await longest(async () => {})
    const topic = await longest(() => remove([LARGE.name]))
    const names = Array.from({ length: smallTopics }, (_, at) => `small-${at}`)
    const created = await longest(() => createSmallTopics(client, port, names))
    const small = await longest(() => remove(names))
    await fill()
    await sleep(afterMs)
    const retained = await longest(() => configure(client, LARGE.name, 'retention.bytes', '1'))
    await fillKeyed(port, keyedBatches)
    await sleep(afterMs)
    const compacted = await longest(() => compact(client, server.dataDirectory))
    const segment = await longest(() => remove([KEYED.name]))
    await sender.stop(WAIT_LIMIT_MS)
    return {
      'deleted MB': megabytes,
      'alone ms': alone,
      'topic ms': topic,
      'small topics created ms': created,
      'small topics deleted ms': small,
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

async function createSmallTopics(
  client: Cluster,
  port: number,
  names: readonly string[],
): Promise<void> {
  const one = { numPartitions: 1, replicationFactor: 1, assignments: [], configs: [] }
  const topics = names.map((name) => ({ name, ...one }))
  const request = { topics, timeoutMs: WAIT_LIMIT_MS, validateOnly: false }
  await client.request(undefined, createTopics, request, WAIT_LIMIT_MS)
  await waitUntilWritable(
    port,
    names.map((name) => ({ name, partitions: 1 })),
  )
}

export async function removeTopics(client: Cluster, names: readonly string[]): Promise<void> {
  const topics = names.map((name) => ({ name, topicId: ZERO_UUID }))
  const request = { topics, topicNames: [...names], timeoutMs: WAIT_LIMIT_MS }
  await client.request(undefined, deleteTopics, request, WAIT_LIMIT_MS)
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

/** One key in ten is a duplicate, so compaction has to rewrite most of the segment. */
async function fillKeyed(port: number, batches: number): Promise<void> {
  const segmentBytes = batches * KEYED_SEGMENT_BYTES_PER_BATCH
  await makeTopic(port, { ...KEYED, configs: { 'segment.bytes': String(segmentBytes) } })
  const values = sampleValues(64, 10_000)
  for (let at = 0; at < batches; at++) {
    const keys = values.map((_, i) => Buffer.from(at % 10 === 0 ? `${i}` : `${at} ${i}`))
    const frame = produceFrame(KEYED.name, 0, recordBatch({ values, keys }), 1)
    if ((await sendAll(port, [frame])).length > 0) throw new Error('a batch was rejected')
  }
}

/** Enables compaction and waits until the first segment has shrunk. */
async function compact(client: Cluster, dataDirectory: string): Promise<void> {
  const path = join(dataDirectory, `${KEYED.name}-0`, `${'0'.repeat(20)}.log`)
  const sizeOf = () => statSync(path, { throwIfNoEntry: false })?.size
  const before = statSync(path).size
  await configure(client, KEYED.name, 'cleanup.policy', 'compact')
  const options = { timeoutMs: WAIT_LIMIT_MS, intervalMs: 100 }
  await until('the segment is compacted', () => (sizeOf() ?? before) < before, options)
}
