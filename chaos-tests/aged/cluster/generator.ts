/**
 * Generates a stopped cluster of three nodes with a year of data. Each topic's history is written
 * once, and its closed segments are hard-linked into every replica. All records are therefore real,
 * although 2 TB take less than 2 GB of disk.
 *
 * Nodes 1 and 2 hold the data, and node 3 is free to receive replicas.
 */
import {
  copyFileSync,
  linkSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  utimesSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { crc32c } from '../../../base/crc32c.ts'
import type { DiskFile } from '../../../base/disk.ts'
import { realClock } from '../../../base/real/clock.ts'
import { RealDisk } from '../../../base/real/disk.ts'
import { realNetwork } from '../../../base/real/network.ts'
import { until } from '../../../base/testing/until.ts'
import {
  ATTRIBUTES_AT,
  batchSizeAt,
  CRC_AT,
  isControlAt,
  writeInt32,
} from '../../../base/wire/batch/batch-layout.ts'
import { decodeBatch } from '../../../base/wire/batch/records.ts'
import { createTopics } from '../../../base/wire/messages/19-create-topics.ts'
import { localStoreSettings } from '../../../kafka/config/object-store.ts'
import { decodeRecord, encodeRecord } from '../../../kafka/metadata/image/records.ts'
import { Cluster } from '../../../libraries/client/cluster.ts'
import {
  CheckpointTable,
  RECOVERY_POINTS,
  WATERMARKS,
} from '../../../storage/log/files/checkpoints.ts'
import { segmentName } from '../../../storage/log/segment/segment.ts'
import { temporaryDirectory } from '../../../tools/rig/processes.ts'
import { ServerGroup } from '../../../tools/rig/server-group.ts'
import { type History, timestampAt, writeHistory } from './history.ts'
import { PROBED_NODES } from './usage.ts'

export const LIMIT_MS = 600_000
export const HOLDERS = [1, 2]
const GIB = 2 ** 30

export type TopicName = 'wide' | 'six' | 'long' | 'aborted'
export type AgedTopics = Record<TopicName, { partitions: number; history: History }>

/** At a scale of 1, the topics have the sizes that the manual states as tested. */
function topicsAt(scale: number): AgedTopics {
  const large = { batches: 65_536, valueBytes: 16_300, segmentBytes: GIB }
  return {
    wide: { partitions: 2000 * scale, history: large },
    six: { partitions: 6, history: large },
    long: {
      partitions: 5,
      history: { batches: 40_000 * scale, valueBytes: 400, segmentBytes: 1024 },
    },
    aborted: {
      partitions: 1,
      history: {
        batches: 2_000_000 * scale,
        valueBytes: 10,
        segmentBytes: GIB,
        epochs: 10_000 * scale,
        producers: 100_000 * scale,
      },
    },
  }
}

export interface AgedCluster {
  readonly group: ServerGroup
  readonly client: Cluster
  readonly topics: AgedTopics
  /** The time to which the generated timestamps refer. */
  readonly nowMs: number
  remove(): Promise<void>
}

/** Skips fsyncs, of which 20,000 segments would need 100,000. */
class UnsyncedDisk extends RealDisk {
  override open(path: string, mode: 'read' | 'write' | 'new'): DiskFile {
    return Object.assign(super.open(path, mode), { sync: async () => {} })
  }

  override async syncDirectory(): Promise<void> {}
}

/** `program` is the build that creates the cluster, by default this one. */
export async function generateCluster(
  scale: number,
  program = PROBED_NODES.program,
): Promise<AgedCluster> {
  const scratch = temporaryDirectory('aged')
  mkdirSync(join(scratch, 'store'))
  const group = await ServerGroup.prepare({
    ...PROBED_NODES,
    program,
    readyTimeoutMs: LIMIT_MS,
    properties: {
      ...localStoreSettings(join(scratch, 'store')),
      'log.retention.check.interval.ms': '10000',
      'log.cleaner.backoff.ms': '2000',
      'auto.leader.rebalance.enable': 'false',
    },
  })
  const options = { bootstrap: group.bootstrap.split(','), clientId: 'aged', timeoutMs: 120_000 }
  const client = new Cluster({ clock: realClock, network: realNetwork }, options)
  const remove = async (): Promise<void> => {
    await client.close()
    await Promise.all(group.nodes.map((node) => node.kill()))
    for (const path of [scratch, ...group.nodes.map(({ directory }) => directory)]) {
      rmSync(path, { recursive: true, force: true })
    }
  }
  const cluster = { group, client, topics: topicsAt(scale), nowMs: Date.now(), remove }
  try {
    await createEmpty(cluster)
    await fill(cluster, scratch)
    return cluster
  } catch (error) {
    await remove()
    throw error
  }
}

async function createEmpty({ group, client, topics }: AgedCluster): Promise<void> {
  await group.start()
  for (const [name, { partitions }] of Object.entries(topics)) {
    const assignments = Array.from({ length: partitions }, (_, partitionIndex) => ({
      partitionIndex,
      brokerIds: HOLDERS,
    }))
    // With the default `segment.ms`, a replica that copies the year would roll once per week of it.
    const settings = {
      'retention.ms': '-1',
      'min.insync.replicas': '1',
      'segment.ms': `${2 ** 40}`,
    }
    const configs = Object.entries(settings).map(([name, value]) => ({ name, value }))
    const topic = { name, numPartitions: -1, replicationFactor: -1, assignments, configs }
    const request = { topics: [topic], timeoutMs: LIMIT_MS, validateOnly: false }
    await until(
      `the logs of ${name} exist`,
      async () => {
        await client.request(undefined, createTopics, request)
        return HOLDERS.every((id) => {
          const names = readdirSync(group.nodes[id - 1]!.dataDirectory)
          return names.filter((one) => one.startsWith(`${name}-`)).length === partitions
        })
      },
      { timeoutMs: LIMIT_MS, intervalMs: 200 },
    )
  }
  await group.stop()
}

async function fill({ group, topics, nowMs }: AgedCluster, scratch: string): Promise<void> {
  const disk = new UnsyncedDisk()
  const templates = new Map<History, string>()
  for (const [name, { partitions, history }] of Object.entries(topics)) {
    if (!templates.has(history)) {
      templates.set(history, join(scratch, name))
      await writeHistory({ disk, clock: realClock }, join(scratch, name), history, nowMs)
      dateSegments(join(scratch, name), history, nowMs)
    }
    for (const id of HOLDERS) {
      const { dataDirectory } = group.nodes[id - 1]!
      const logs = Array.from({ length: partitions }, (_, index) => `${name}-${index}`)
      for (const log of logs) linkLog(templates.get(history)!, join(dataDirectory, log), history)
      for (const file of [RECOVERY_POINTS, WATERMARKS]) {
        const table = new CheckpointTable({ disk, clock: realClock }, join(dataDirectory, file))
        for (const log of logs) table.set(log, history.batches)
        await table.save()
      }
    }
  }
  for (const node of group.nodes) raiseEpochs(node.dataDirectory, topics.aborted.history.epochs!)
}

/** The previous release saves no append times, so retention counts from those of the files. */
function dateSegments(directory: string, history: History, nowMs: number): void {
  const names = readdirSync(directory).filter((name) => name.endsWith('.log'))
  for (const [at, next] of names.sort().slice(1).entries()) {
    const written = new Date(timestampAt(history, Number.parseInt(next, 10) - 1, nowMs))
    utimesSync(join(directory, names[at]!), written, written)
  }
}

/** Links the files of the closed segments, and copies those that a node writes to. */
function linkLog(from: string, to: string, { batches }: History): void {
  const active = segmentName(batches)
  for (const name of readdirSync(from)) {
    const place = name < active ? linkSync : copyFileSync
    place(`${from}/${name}`, `${to}/${name}`)
  }
}

/** Rewrites the metadata log, so that the partitions were created with this leader epoch. */
function raiseEpochs(dataDirectory: string, leaderEpoch: number): void {
  const directory = join(dataDirectory, '__cluster_metadata-0')
  for (const name of readdirSync(directory).filter((one) => /\.(log|checkpoint)$/.test(one))) {
    const bytes = readFileSync(join(directory, name))
    for (let at = 0; at < bytes.length; at += batchSizeAt(bytes, at)) {
      if (isControlAt(bytes, at)) continue
      const end = at + batchSizeAt(bytes, at)
      for (const { value } of decodeBatch(bytes, at, end)) {
        const record = decodeRecord(value!)
        if (record.type !== 'PartitionRecord') continue
        const raised = encodeRecord({ ...record, leaderEpoch: record.leaderEpoch + leaderEpoch })
        raised.copy(bytes, bytes.indexOf(value!, at))
      }
      writeInt32(bytes, at + CRC_AT, crc32c(bytes, at + ATTRIBUTES_AT, end))
    }
    writeFileSync(join(directory, name), bytes)
  }
}
