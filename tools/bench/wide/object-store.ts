/** Times backups and tiered reads, with a directory as the object store. */
import assert from 'node:assert/strict'
import { readdirSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { connect as openSocket } from 'node:net'
import { join } from 'node:path'
import { until } from '../../../base/testing/until.ts'
import { lastOffsetAt } from '../../../base/wire/batch/batch-layout.ts'
import { connect } from '../../../libraries/client/client.ts'
import { fetchFrame } from '../../rig/frames.ts'
import { type ServerProcess, temporaryDirectory } from '../../rig/processes.ts'
import { mustRun } from '../../rig/toolchains.ts'
import { FetchScan } from '../clients/fetch-scan.ts'
import type { BenchmarkContext } from '../harness/benchmark.ts'
import { flushPageCache } from '../harness/page-cache.ts'
import { startOwned } from './broker.ts'
import { batchesOf, fillTopic, type LogShape, newTopicName } from './broker-work.ts'
import type { Row, Rows } from './rows.ts'

/** The default of a consumer's `max.partition.fetch.bytes`. */
const FETCH_BYTES = 1_048_576
const SEGMENT_BYTES = 16 * 1_048_576
const ROUNDS = 5

export const objectStoreRows: Rows = async function* (context) {
  yield* rowsOf(context, '500 MB', { records: 496_000, valueBytes: 1000, batchRecords: 16 })
  const singles = { records: 200_000, valueBytes: 430, batchRecords: 1 }
  yield* rowsOf(context, '100 MB in batches of one record', singles)
}

async function* rowsOf(
  { target, isShort }: BenchmarkContext,
  input: string,
  whole: LogShape,
): AsyncIterable<Row> {
  await using cleanup = new AsyncDisposableStack()
  const remove = (path: string) => rm(path, { recursive: true, force: true })
  const root = cleanup.adopt(temporaryDirectory('store'), remove)
  const copy = join(cleanup.adopt(temporaryDirectory('copy'), remove), 'copy')
  const properties = {
    ...target.options.properties,
    'remote.log.storage.system.enable': 'true',
    'rsm.config.storage.root': root,
  }
  const server = await startOwned({ ...target.options, properties }, cleanup)
  const { admin } = cleanup.use(await connect({ brokers: server.bootstrap, handleSignals: false }))
  const shape = { ...whole, records: isShort ? whole.records / 10 : whole.records }
  const batches = batchesOf(shape, Date.now() - shape.records)
  const sizeBytes = batches.reduce((sum, { length }) => sum + length, 0)
  const logsOf = (topic: string) => join(server.dataDirectory, `${topic}-0`)

  const local = newTopicName()
  await fillTopic(server, local, batches)
  const backup = {
    clock: 'elapsed',
    rounds: 3,
    async prepare() {
      await remove(copy)
      flushPageCache()
    },
    async ours() {
      assert.ok((await admin.createBackup({ full: true })).uploadedBytes >= sizeBytes)
    },
  } as const
  const cp = () => mustRun('cp', ['-r', '--reflink=never', logsOf(local), copy])
  yield { ...backup, name: `backup of ${input}, cp`, peer: cp }
  yield {
    ...backup,
    name: `backup of ${input}, cp and sync`,
    peer: () => cp().then(() => mustRun('sync', readdirSync(copy), { cwd: copy })),
  }

  const tiered = newTopicName()
  await fillTopic(server, tiered, batches, {
    'remote.storage.enable': 'true',
    'local.retention.bytes': '1',
    'segment.bytes': String(SEGMENT_BYTES),
  })
  const segments = () => readdirSync(logsOf(tiered)).filter((name) => name.endsWith('.log'))
  await until('the records are tiered', () => segments().length <= 2, { timeoutMs: 120_000 })
  flushPageCache()
  const batchBytes = batches[0]!.length
  assert.ok(batches.every(({ length }) => length === batchBytes))
  const read = (topic: string) =>
    fetchAll(server, topic, sizeBytes, (lastOffsetAt(batches[0]!, 0) + 1) / batchBytes)
  yield {
    name: `fetching ${input} from the tier, the local log`,
    clock: 'elapsed',
    rounds: ROUNDS,
    ours: () => read(tiered),
    peer: () => read(local),
  }
}

/** Fetches a partition whose batches are all alike, without decoding them. */
function fetchAll(server: ServerProcess, topic: string, sizeBytes: number, offsetsPerByte: number) {
  const { promise, resolve, reject } = Promise.withResolvers<void>()
  const { frame, offsetPosition } = fetchFrame(topic, 0, FETCH_BYTES)
  let readBytes = 0
  const scan = new FetchScan((_partition, error, recordBytes) => {
    if (error !== 0) reject(new Error(`a fetch from ${topic} failed with error ${error}`))
    readBytes += recordBytes
  })
  const ask = () => {
    frame.writeBigInt64BE(BigInt(Math.round(readBytes * offsetsPerByte)), offsetPosition)
    socket.write(frame)
  }
  const buffer = Buffer.allocUnsafe(FETCH_BYTES)
  const callback = (length: number) => {
    if (!scan.feed(buffer.subarray(0, length))) return true
    if (readBytes < sizeBytes) ask()
    else resolve()
    return true
  }
  const address = { host: '127.0.0.1', port: server.ports.kafka, noDelay: true }
  const socket = openSocket({ ...address, onread: { buffer, callback } }, ask)
  socket.on('error', reject).on('close', () => reject(new Error('the connection was closed')))
  return promise.finally(() => socket.destroy())
}
