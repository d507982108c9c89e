/**
 * Runs distributed Kafka Connect with its bundled file connectors and
 * `exactly.once.source.support`, and kills the worker while the source file grows. Each line must
 * be in the topic once and in order, and the sink file must contain every line.
 *
 *   node dist/tools/compat/connect.js KAFKA_LIBS
 */
import assert from 'node:assert/strict'
import { appendFile, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { Kafka } from 'kafkajs'
import { freePorts } from '../../base/testing/free-ports.ts'
import {
  clientOf,
  JavaProgram,
  LOG_DIRECTORY,
  propertiesFile,
  readCommitted,
  textOf,
} from '../rig/java-program.ts'
import { check, driverSettings, REPLICAS, waitFor } from './driver.ts'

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
const [port] = await freePorts(1)
const url = `http://127.0.0.1:${port}`
const strings = 'org.apache.kafka.connect.storage.StringConverter'
const client = clientOf(settings.bootstrap)

async function worker(): Promise<JavaProgram> {
  const file = await propertiesFile('connect', {
    'bootstrap.servers': settings.bootstrap,
    'group.id': prefix,
    listeners: url,
    'exactly.once.source.support': 'enabled',
    'key.converter': strings,
    'value.converter': strings,
    'config.storage.topic': `${prefix}-configs`,
    'offset.storage.topic': `${prefix}-offsets`,
    'status.storage.topic': `${prefix}-status`,
    'config.storage.replication.factor': REPLICAS,
    'offset.storage.replication.factor': REPLICAS,
    'status.storage.replication.factor': REPLICAS,
    'offset.storage.partitions': 5,
    'session.timeout.ms': 6000,
    'heartbeat.interval.ms': 1000,
    'scheduled.rebalance.max.delay.ms': 0,
    'consumer.isolation.level': 'read_committed',
    'consumer.session.timeout.ms': 6000,
    'consumer.heartbeat.interval.ms': 1000,
    'plugin.discovery': 'service_load',
  })
  const className = 'org.apache.kafka.connect.cli.ConnectDistributed'
  return new JavaProgram('connect', kafkaLibs, className, [file])
}

/** Calls the REST API. Returns the body, or undefined while the worker is down or rebalancing. */
async function ask(method: string, path: string, body?: object): Promise<unknown> {
  try {
    const response = await fetch(`${url}${path}`, {
      method,
      headers: { 'content-type': 'application/json' },
      ...(body !== undefined && { body: JSON.stringify(body) }),
      signal: AbortSignal.timeout(20_000),
    })
    return response.ok ? await response.json() : void (await response.text())
  } catch {
    return undefined
  }
}

async function connector(name: string, config: Readonly<Record<string, string>>): Promise<void> {
  const isMade = async () => (await ask('PUT', `/connectors/${name}/config`, config)) !== undefined
  await waitFor(isMade, LIMIT_MS, () => `the connector ${name} is created`)
}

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
    if (found < count) states = JSON.stringify(await ask('GET', '/connectors?expand=status'))
    return found >= count
  }
  await waitFor(areThere, LIMIT_MS, () => `expected ${count} lines, found ${found}: ${states}`)
}

async function makeConnectors(): Promise<void> {
  const files = 'org.apache.kafka.connect.file.FileStream'
  await connector('source', {
    'connector.class': `${files}SourceConnector`,
    'exactly.once.support': 'required',
    file: sourceFile,
    topic,
  })
  await connector('sink', {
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
  const program = await worker()
  program.start()
  await makeConnectors()
  const killEvery = LINES / (KILLS + 1)
  for (let i = 0; i < LINES; i += LINES_AT_ONCE) {
    await appendFile(sourceFile, `${lines.slice(i, i + LINES_AT_ONCE).join('\n')}\n`)
    if (i === 0 || i % killEvery !== 0) continue
    await waitForLines(linesInTopic, i - killEvery / 2) // the connector is copying
    await program.end('SIGKILL')
    program.start()
  }
  await waitForLines(linesInTopic, LINES)
  await waitForLines(linesInSink, LINES)
  await program.end('SIGTERM')
  assert.deepEqual(await linesInTopic(), lines)
  // The file sink repeats a line if it was killed before it committed the offset.
  assert.deepEqual([...new Set(await linesInSink())], lines)
  return `${LINES} lines, ${KILLS} kills`
})
await client.close()
