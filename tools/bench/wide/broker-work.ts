/** Workloads that run unchanged against a node and against Apache Kafka. */
import assert from 'node:assert/strict'
import { existsSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { SimRandom } from '../../../base/sim/random.ts'
import { until } from '../../../base/testing/until.ts'
import { batchSizeAt, recordCountAt } from '../../../base/wire/batch/batch-layout.ts'
import { encodeBatch, type NewRecord } from '../../../base/wire/batch/records.ts'
import { listOffsets } from '../../../base/wire/messages/02-list-offsets.ts'
import { listedOffsets, listOffsetsBody } from '../../../libraries/client/admin/offset-lookup.ts'
import { connect } from '../../../libraries/client/client.ts'
import { CoordinatorLink } from '../../../libraries/client/coordinator.ts'
import { commitOnce } from '../../../libraries/client/group/offsets.ts'
import { TransactionalProducer } from '../../../libraries/client/transactional-producer.ts'
import { produceFrame, sampleValues } from '../../rig/frames.ts'
import { clientOf } from '../../rig/java-program.ts'
import type { ServerProcess } from '../../rig/processes.ts'
import { createTopics, makeTopic, sendAll } from '../../rig/wire.ts'
import { flushPageCache } from '../harness/page-cache.ts'

/** One side of a row. */
export interface Work {
  prepare?(): Promise<void>
  run(): Promise<unknown>
}

/** Sets a workload up on a server. `cleanup` closes its clients. */
export type Workload = (server: ServerProcess, cleanup: AsyncDisposableStack) => Promise<Work>

export interface LogShape {
  readonly records: number
  readonly valueBytes: number
  readonly batchRecords: number
}

const TIMEOUT_MS = 120_000
const HOUR_MS = 3_600_000
let topicCount = 0

export const newTopicName = (): string => `wide-${topicCount++}`

/** Returns the batches of a log whose record at offset N has the timestamp `startMs` + N. */
export function batchesOf(
  { records, valueBytes, batchRecords }: LogShape,
  startMs: number,
  keyOf?: (offset: number) => string,
): Buffer[] {
  const values = sampleValues(batchRecords, valueBytes)
  const batches: Buffer[] = []
  for (let first = 0; first < records; first += batchRecords) {
    const toRecord = (value: Buffer, at: number): NewRecord => ({
      timestampMs: startMs + first + at,
      key: keyOf === undefined ? null : Buffer.from(keyOf(first + at)),
      value,
    })
    batches.push(encodeBatch(values.slice(0, records - first).map(toRecord)))
  }
  return batches
}

/** Creates a topic of one partition that has exactly these batches. */
export async function fillTopic(
  { ports }: ServerProcess,
  name: string,
  batches: readonly Buffer[],
  configs: Record<string, string> = {},
): Promise<void> {
  assert.deepEqual(await createTopics(ports.kafka, [{ name, partitions: 1, configs }]), [0])
  const send = (from: number, to: number) => {
    const frames = batches.slice(from, to).map((batch) => produceFrame(name, 0, batch, 1))
    return sendAll(ports.kafka, frames)
  }
  await until('the topic is writable', async () => (await send(0, 1)).length === 0)
  for (let from = 1; from < batches.length; from += 1000) {
    assert.equal((await send(from, from + 1000)).length, 0)
  }
}

function clusterOf(server: ServerProcess, cleanup: AsyncDisposableStack) {
  return cleanup.adopt(clientOf(server.bootstrap), (cluster) => cluster.close())
}

/** Looks up random timestamps, one after another. */
export function timeLookups(shape: LogShape, lookups: number): Workload {
  const startMs = Date.now() - HOUR_MS
  return async (server, cleanup) => {
    const topic = newTopicName()
    await fillTopic(server, topic, batchesOf(shape, startMs))
    const connection = await clusterOf(server, cleanup).any()
    const random = new SimRandom('lookups')
    const run = async () => {
      for (let left = lookups; left > 0; left--) {
        const offset = random.below(shape.records)
        const lookup = { topic, partitions: [0], at: startMs + offset }
        const response = await connection.request(listOffsets, listOffsetsBody(lookup), TIMEOUT_MS)
        assert.equal(listedOffsets(lookup, response)[0], offset)
      }
    }
    return { run }
  }
}

/** Commits the offsets of one group, and waits for each response. */
export function groupCommits(commits: number, partitions: number): Workload {
  return async (server, cleanup) => {
    const topic = newTopicName()
    await makeTopic(server.ports.kafka, { name: topic, partitions })
    const link = new CoordinatorLink(clusterOf(server, cleanup), topic)
    const committer = {
      groupId: topic,
      memberId: '',
      generationIdOrMemberEpoch: -1,
      groupInstanceId: null,
    }
    const commit = (offset: number) => {
      const offsetOf = (_: unknown, partition: number) => ({ topic, partition, offset })
      return commitOnce(link, committer, Array.from({ length: partitions }, offsetOf), TIMEOUT_MS)
    }
    const isAccepted = async () => (await commit(0).catch(() => undefined))?.length === 0
    await until('the coordinator accepts commits', isAccepted, { timeoutMs: TIMEOUT_MS })
    const run = async () => {
      for (let offset = 0; offset < commits; offset++) assert.deepEqual(await commit(offset), [])
    }
    return { run }
  }
}

/** Each producer has its own connections, and commits transactions of these values. */
export function transactions(producerCount: number, countEach: number, values: Buffer[]): Workload {
  const partitions = 6
  return async (server, cleanup) => {
    const topic = newTopicName()
    await makeTopic(server.ports.kafka, { name: topic, partitions })
    const producers = Array.from({ length: producerCount }, (_, at) => {
      const options = { transactionalId: `${topic}-${at}` }
      return new TransactionalProducer(clusterOf(server, cleanup), options)
    })
    for (const producer of producers) await producer.open()
    const runOne = async (producer: TransactionalProducer, first: number) => {
      for (let at = first; at < first + countEach; at++) {
        const records = values.map((value) => ({ value, partition: at % partitions }))
        producer.begin()
        assert.equal((await producer.send(topic, records)).length, records.length)
        await producer.commit()
      }
    }
    return { run: () => Promise.all(producers.map(runOne)) }
  }
}

/**
 * Compacts one closed segment, from the change of its cleanup policy until its file is replaced.
 * Every key appears once, and the other records update keys at random.
 */
export function compaction(shape: LogShape, keys: number): Workload {
  const random = new SimRandom('keys')
  const keyOf = (offset: number) => `customer-${offset < keys ? offset : random.below(keys)}`
  const batches = batchesOf(shape, Date.now() - 4 * HOUR_MS, keyOf)
  const segmentBytes = batches.reduce((sum, { length }) => sum + length, 0)
  // This batch does not fit, and so closes the segment.
  batches.push(batches[0]!)
  return async (server, cleanup) => {
    const { admin } = cleanup.use(
      await connect({ brokers: server.bootstrap, handleSignals: false }),
    )
    let topic: string | undefined
    const path = () => join(server.dataDirectory, `${topic}-0`, `${'0'.repeat(20)}.log`)
    const sizeBytes = () => statSync(path(), { throwIfNoEntry: false })?.size ?? segmentBytes
    const finish = async () => {
      if (topic === undefined) return
      assert.equal(recordsIn(readFileSync(path())), keys)
      await admin.deleteTopics([topic])
    }
    cleanup.defer(finish)
    return {
      async prepare() {
        await finish()
        topic = newTopicName()
        const configs = { 'segment.bytes': String(segmentBytes), 'file.delete.delay.ms': '0' }
        await fillTopic(server, topic, batches, configs)
        flushPageCache()
        // A node compacts only below the high watermark that it has saved, every five seconds.
        const line = `\n${topic} 0 ${shape.records + shape.batchRecords}\n`
        const checkpoint = join(server.dataDirectory, 'replication-offset-checkpoint')
        const isSaved = () => existsSync(checkpoint) && readFileSync(checkpoint).includes(line)
        if (server.peer === 'odradek') await until('the high watermark is saved', isSaved)
      },
      async run() {
        await admin.alterConfigs({ topic: topic! }, { 'cleanup.policy': 'compact' })
        const options = { timeoutMs: TIMEOUT_MS, intervalMs: 10 }
        await until('the segment is compacted', () => sizeBytes() < segmentBytes, options)
      },
    }
  }
}

function recordsIn(log: Buffer): number {
  let count = 0
  for (let at = 0; at < log.length; at += batchSizeAt(log, at)) count += recordCountAt(log, at)
  return count
}
