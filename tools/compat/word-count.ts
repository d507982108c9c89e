/**
 * Runs two instances of Kafka Streams' `WordCountDemo` with `exactly_once_v2`, and kills each once
 * while input arrives. Each word's counts must rise from 1 without gaps or duplicates.
 *
 *   node tools/compat/word-count.ts KAFKA_LIBS
 */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { Kafka } from 'kafkajs'
import { until } from '../../base/testing/until.ts'
import { Producer } from '../../libraries/client/producer.ts'
import {
  clientOf,
  JavaProgram,
  LOG_DIRECTORY,
  propertiesFile,
  readCommitted,
  textOf,
} from '../rig/java-program.ts'
import { check, driverSettings, REPLICAS } from './driver.ts'

/** The topic names that the demo uses. */
const LINES = 'streams-plaintext-input'
const COUNTS = 'streams-wordcount-output'
const WORDS = ['fig', 'pear', 'plum']
const ROUNDS = 3
const LINES_OF_A_ROUND = 200
const LIMIT_MS = 120_000

const settings = driverSettings()
const [kafkaLibs = ''] = process.argv.slice(2)

async function instance(name: string): Promise<JavaProgram> {
  const file = await propertiesFile(name, {
    'bootstrap.servers': settings.bootstrap,
    'application.id': `${settings.run}-word-count`,
    'processing.guarantee': 'exactly_once_v2',
    'replication.factor': REPLICAS,
    'state.dir': join(LOG_DIRECTORY, name),
    'session.timeout.ms': 6000,
    'heartbeat.interval.ms': 1000,
  })
  const className = 'org.apache.kafka.streams.examples.wordcount.WordCountDemo'
  return new JavaProgram(name, kafkaLibs, className, [file])
}

const admin = new Kafka({ brokers: settings.bootstrap.split(','), logLevel: 0 }).admin()
const client = clientOf(settings.bootstrap)
const producer = new Producer(client)

/** Returns the counts that were emitted for each word, in order. */
async function counts(): Promise<Map<string, number[]>> {
  const found = new Map<string, number[]>(WORDS.map((word) => [word, []]))
  for (const { key, value } of await readCommitted(client, COUNTS)) {
    found.get(textOf(key))?.push(Number(Buffer.from(value!).readBigInt64BE()))
  }
  return found
}

async function countTo(count: number): Promise<void> {
  const shown = new Map<string, number | undefined>()
  const isThere = async () => {
    for (const [word, numbers] of await counts()) shown.set(word, numbers.at(-1))
    return shown.values().every((last) => last === count)
  }
  await until(() => `each word ${count} times: ${JSON.stringify([...shown])}`, isThere, {
    timeoutMs: LIMIT_MS,
  })
}

await check('Kafka Streams counts words exactly once while its instances are killed', async () => {
  await admin.connect()
  await admin.createTopics({
    topics: [
      { topic: LINES, numPartitions: 4, replicationFactor: REPLICAS },
      { topic: COUNTS, numPartitions: 1, replicationFactor: REPLICAS },
    ],
  })
  const programs = [await instance('word-count-1'), await instance('word-count-2')]
  for (const program of programs) program.start()
  for (let round = 1; round <= ROUNDS; round++) {
    for (let i = 0; i < LINES_OF_A_ROUND; i++) {
      const value = Buffer.from(WORDS.join(' '))
      await producer.send(LINES, [{ key: null, value, partition: i % 4 }])
      if (round === ROUNDS || i !== LINES_OF_A_ROUND / 2) continue
      const program = programs[round - 1]!
      await program.end('SIGKILL')
      program.start()
    }
    await countTo(round * LINES_OF_A_ROUND)
  }
  for (const program of programs) await program.end('SIGTERM')
  const all = Array.from({ length: ROUNDS * LINES_OF_A_ROUND }, (_, i) => i + 1)
  for (const [word, numbers] of await counts()) assert.deepEqual(numbers, all, word)
  return `${ROUNDS * LINES_OF_A_ROUND} lines`
})
await client.close()
await admin.disconnect()
