/**
 * Measures tiered storage and a restore on three nodes, with SeaweedFS on the same machine.
 */
import { execFile } from 'node:child_process'
import { randomBytes, randomInt } from 'node:crypto'
import { mkdtempSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { until } from '../../../base/testing/until.ts'
import { encodeBatch } from '../../../base/wire/batch/records.ts'
import { bytes, type Client, connect, topic } from '../../../libraries/client/client.ts'
import { OBJECT_BYTES } from '../../../storage/tier/upload.ts'
import { metric } from '../../rig/nodes.ts'
import { sleep } from '../../rig/processes.ts'
import {
  CREDENTIAL_VARIABLES,
  findWeed,
  NO_WEED,
  S3Proxy,
  S3Server,
  storeSettings,
} from '../../rig/s3-server.ts'
import { ServerGroup, waitUntilInSync } from '../../rig/server-group.ts'
import { PacedSender, quantile } from '../clients/paced-sender.ts'
import type { BenchmarkContext, Results } from '../harness/benchmark.ts'
import { residentBytes } from '../harness/measure.ts'
import { TierReads, TOPIC } from './tier-reads.ts'

const READER = fileURLToPath(new URL('tier-reader.js', import.meta.url))
/** A real store does not share the disk of the nodes. */
const MEMORY_FILE_SYSTEM = '/dev/shm'
const MEGABYTE = 1_000_000
/** TIER_MB makes a trial run shorter. */
const TIER_MB = Number(process.env['TIER_MB'] ?? 1000)
const RESTORED_MB = Math.ceil(TIER_MB * 0.3)
const RECORDS_PER_MB = 100
const VALUE = randomBytes(MEGABYTE / RECORDS_PER_MB)
const END_OFFSET = TIER_MB * RECORDS_PER_MB
const SENDS_IN_FLIGHT = 16
const IDLE_MS = 8000
/** A node reads at most this many blocks of 1 MiB concurrently. */
const CONCURRENT_GETS = 8
const BLOCK_BYTES = 1024 * 1024
const READERS = 50
const SEEKS = 30

interface Setup {
  readonly s3: S3Server
  readonly group: ServerGroup
  readonly client: Client
  readonly reads: TierReads
}

/** Returns no results for Kafka, which ships no store. */
export async function tiersBenchmark({ target }: BenchmarkContext): Promise<Results> {
  if (target.options.peer === 'kafka') return {}
  if (findWeed() === undefined) {
    process.stderr.write(`tiers: skipped, because ${NO_WEED}\n`)
    return {}
  }
  const s3 = await S3Server.start(mkdtempSync(`${MEMORY_FILE_SYSTEM}/odradek-weed-`))
  const proxy = await S3Proxy.start(s3)
  const properties = { ...target.options.properties, ...storeSettings(s3.endpoint) }
  const environment = CREDENTIAL_VARIABLES
  const group = await ServerGroup.start({ ...target.options, count: 3, properties, environment })
  const client = await connect({ brokers: group.bootstrap, handleSignals: false, log: () => {} })
  const setup = { s3, group, client, reads: new TierReads(group.bootstrap) }
  try {
    const restore = await restoreSpeed(setup)
    const transfers = await uploadAndRead(setup)
    return { ...transfers, ...(await oldOffsets(setup, proxy)), ...restore }
  } finally {
    await client.close()
    await setup.reads.cluster.close()
    await group.remove()
    await proxy.close()
    await s3.remove()
  }
}

async function secondsOf(work: () => Promise<unknown>): Promise<number> {
  const startedMs = performance.now()
  await work()
  return (performance.now() - startedMs) / 1000
}

function concurrently(count: number, work: (index: number) => Promise<unknown>) {
  return Promise.all(Array.from({ length: count }, (_, index) => work(index)))
}

async function fill(client: Client, name: string, megabytes: number, partitions: number) {
  let left = megabytes
  await concurrently(SENDS_IN_FLIGHT, async () => {
    while (left-- > 0) {
      const record = { value: VALUE, partition: left % partitions }
      await client.send(topic(name, { value: bytes }), Array(RECORDS_PER_MB).fill(record))
    }
  })
}

async function restoreSpeed({ client, s3 }: Setup): Promise<Results> {
  const { admin } = client
  await admin.createTopics(['warm', 'ledger'], { partitions: 3, replicationFactor: 3 })
  await fill(client, 'warm', RESTORED_MB / 3, 3)
  await admin.deleteTopics(['warm'])
  const produced = RESTORED_MB / (await secondsOf(() => fill(client, 'ledger', RESTORED_MB, 3)))
  await admin.createBackup()
  await admin.deleteTopics(['ledger'])
  const restored = RESTORED_MB / (await secondsOf(() => admin.restoreBackup()))
  await admin.deleteTopics(['ledger'])
  for (const key of await s3.keys()) if (key.endsWith('.log')) await s3.store.delete(key)
  return {
    'replicated produce MB/s': produced,
    'restore MB/s': restored,
    'restore / produce': restored / produced,
  }
}

async function uploadAndRead(setup: Setup): Promise<Results> {
  const { client, group, reads } = setup
  await client.admin.createTopics([TOPIC], { partitions: 1, replicationFactor: 1 })
  await client.admin.createTopics(['paced'], { partitions: 3, replicationFactor: 3 })
  await fill(client, TOPIC, TIER_MB, 1)
  const { partitions } = await reads.cluster.refresh('paced')
  const targets = partitions.map(({ leaderId }, partition) => {
    return { port: group.nodes[leaderId - 1]!.ports.kafka, topic: 'paced', partition }
  })
  const record = { timestampMs: Date.now(), key: null, value: VALUE.subarray(0, 100) }
  const sender = new PacedSender(targets, encodeBatch([record]))
  const p99During = async (work: Promise<unknown>) => {
    sender.take()
    await work
    return quantile(sender.take(), 0.99)
  }
  try {
    await sleep(IDLE_MS)
    const idle = await p99During(sleep(IDLE_MS))
    const uploading = await p99During(upload(setup))
    const reader = promisify(execFile)(process.execPath, [READER, group.bootstrap, `${END_OFFSET}`])
    const reading = await p99During(reader)
    const tierRate = TIER_MB / Number((await reader).stdout)
    const download = bareDownload(setup.s3)
    const bareReading = await p99During(download)
    const bareRate = await download
    const bareUploading = await p99During(bareUpload(setup.s3))
    return {
      'produce p99 ms, idle': idle,
      'p99 uploading / idle': uploading / idle,
      'p99 reading / idle': reading / idle,
      'p99 during a bare upload / idle': bareUploading / idle,
      'p99 during a bare download / idle': bareReading / idle,
      'bare download MB/s': bareRate,
      'tier read MB/s': tierRate,
      'read / download': tierRate / bareRate,
    }
  } finally {
    await sender.stop(1000)
  }
}

async function leaderOf({ group, reads }: Setup) {
  return group.nodes[(await reads.cluster.refresh(TOPIC)).partitions[0]!.leaderId - 1]!
}

async function upload(setup: Setup): Promise<void> {
  const configs = { 'remote.storage.enable': 'true', 'local.retention.ms': '1' }
  const { http } = (await leaderOf(setup)).ports
  await setup.client.admin.alterConfigs({ topic: TOPIC }, configs)
  const isGone = async () => (await metric(http, 'odradek_log_size_bytes')) < 5 * MEGABYTE
  await until('the records are only in the tier', isGone, { intervalMs: 1000 })
}

/** Returns the rate in MB/s at which the same blocks are downloaded without any node. */
async function bareDownload(s3: S3Server): Promise<number> {
  const keys = (await s3.keys()).filter((key) => key.endsWith('.log')).slice(0, -1)
  const blocks = keys.flatMap((key) =>
    Array.from({ length: 15 }, (_, at) => ({ key, position: at * BLOCK_BYTES })),
  )
  let sizeBytes = 0
  const download = async () => {
    for (let block = blocks.shift(); block !== undefined; block = blocks.shift()) {
      const { length } = await s3.store.get(block.key, { ...block, sizeBytes: BLOCK_BYTES })
      sizeBytes += length
    }
  }
  const seconds = await secondsOf(() => concurrently(CONCURRENT_GETS, download))
  return sizeBytes / MEGABYTE / seconds
}

/** Uploads as much as the tier holds, without any node, to show what the store costs by itself. */
async function bareUpload(s3: S3Server): Promise<void> {
  const object = randomBytes(OBJECT_BYTES)
  for (let at = 0; at < TIER_MB * MEGABYTE; at += OBJECT_BYTES) {
    await s3.store.put(`bare/${at}`, object)
  }
}

/** The leader restarts behind the proxy, so that its caches are empty and its memory is low. */
async function oldOffsets(setup: Setup, proxy: S3Proxy): Promise<Results> {
  const { group, reads } = setup
  const leader = await leaderOf(setup)
  await leader.stop()
  Object.assign(leader.options.properties!, storeSettings(proxy.endpoint))
  await leader.start()
  await waitUntilInSync(reads.cluster, [TOPIC], 60_000)
  const idleBytes = residentBytes(leader.pid)
  proxy.delayMs = 30
  const seekMs: number[] = []
  while (seekMs.length < SEEKS) {
    seekMs.push(1000 * (await secondsOf(() => reads.read(randomInt(END_OFFSET), MEGABYTE))))
    await sleep(100)
  }
  let peakBytes = 0
  const untilMs = performance.now() + IDLE_MS
  await concurrently(READERS, async (index) => {
    const own = new TierReads(group.bootstrap)
    let offset = Math.floor((index * END_OFFSET) / READERS)
    while (performance.now() < untilMs) {
      offset = (await own.read(offset, MEGABYTE)) % END_OFFSET
      peakBytes = Math.max(peakBytes, residentBytes(leader.pid))
    }
    await own.cluster.close()
  })
  return {
    'first record ms, median': quantile(seekMs, 0.5),
    'first record ms, slowest': Math.max(...seekMs),
    'extra MB with 50 readers': (peakBytes - idleBytes) / MEGABYTE,
  }
}
