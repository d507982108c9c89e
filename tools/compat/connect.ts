/**
 * Runs distributed Kafka Connect with its bundled file connectors and
 * `exactly.once.source.support`, and kills the worker while the source file grows. Each line must
 * be in the topic once and in order, and the sink file must contain every line.
 *
 *   node tools/compat/connect.ts KAFKA_LIBS
 */
import assert from 'node:assert/strict'
import { appendFile, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { Kafka } from 'kafkajs'
import { until } from '../../base/testing/until.ts'
import { ConnectWorker } from '../rig/connect-worker.ts'
import { clientOf, LOG_DIRECTORY, readCommitted, textOf } from '../rig/java-program.ts'
import { check, driverSettings, REPLICAS } from './driver.ts'

const LINES = 3000
const LINES_AT_ONCE = 50
const KILLS = 2
const LIMIT_MS = 120_000

const settings = driverSettings()
const [kafkaLibs = ''] = process.argv.slice(2)
const prefix = `${settings.run}-connect`
const topic = `${prefix}-lines`
const sourceFile = join(LOG_DIRECTORY, 'connect-source.txt')
const sinkFile = join(LOG_DIRECTORY, 'connect-sink.txt')
const client = clientOf(settings.bootstrap)

const worker = await ConnectWorker.start({
  libs: kafkaLibs,
  bootstrap: settings.bootstrap,
  directory: LOG_DIRECTORY,
  group: prefix,
  replicas: REPLICAS,
})
const lines = Array.from({ length: LINES }, (_, i) => `line ${i}`)

async function linesInTopic(): Promise<string[]> {
  return (await readCommitted(client, topic)).map(({ value }) => textOf(value))
}

async function linesInSink(): Promise<string[]> {
  return (await readFile(sinkFile, 'utf8').catch(() => '')).split('\n').slice(0, -1)
}

async function waitForLines(read: () => Promise<string[]>, count: number): Promise<void> {
  let found = 0
  let states = ''
  const areThere = async () => {
    found = new Set(await read()).size
    if (found < count) states = await worker.status()
    return found >= count
  }
  await until(() => `expected ${count} lines, found ${found}: ${states}`, areThere, {
    timeoutMs: LIMIT_MS,
  })
}

async function makeConnectors(): Promise<void> {
  const files = 'org.apache.kafka.connect.file.FileStream'
  await worker.add('source', {
    'connector.class': `${files}SourceConnector`,
    'exactly.once.support': 'required',
    file: sourceFile,
    topic,
  })
  await worker.add('sink', {
    'connector.class': `${files}SinkConnector`,
    file: sinkFile,
    topics: topic,
  })
}

await check('Kafka Connect copies a file exactly once while its worker is killed', async () => {
  const admin = new Kafka({ brokers: settings.bootstrap.split(','), logLevel: 0 }).admin()
  await admin.connect()
  await admin.createTopics({ topics: [{ topic, numPartitions: 1, replicationFactor: REPLICAS }] })
  await admin.disconnect()
  await writeFile(sourceFile, '')
  await makeConnectors()
  const killEvery = LINES / (KILLS + 1)
  for (let i = 0; i < LINES; i += LINES_AT_ONCE) {
    await appendFile(sourceFile, `${lines.slice(i, i + LINES_AT_ONCE).join('\n')}\n`)
    if (i === 0 || i % killEvery !== 0) continue
    await waitForLines(linesInTopic, i - killEvery / 2) // the connector is copying
    await worker.end('SIGKILL')
    worker.start()
  }
  await waitForLines(linesInTopic, LINES)
  await waitForLines(linesInSink, LINES)
  await worker.end('SIGTERM')
  assert.deepEqual(await linesInTopic(), lines)
  // The file sink repeats a line if it was killed before it committed the offset.
  assert.deepEqual([...new Set(await linesInSink())], lines)
  return `${LINES} lines, ${KILLS} kills`
})
await client.close()
