// Tests records and transactions with @confluentinc/kafka-javascript (librdkafka for Node). The
// argument is the package directory. The Python driver has the other librdkafka checks.
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { createRequire } from 'node:module'
import { until } from '../../../base/testing/until.ts'
import {
  check,
  driverSettings,
  expectError,
  REPLICAS,
} from '../../../tools/compat/driver.ts'

const LIMIT_MS = 30_000
const { KafkaJS } = createRequire(import.meta.url)(process.argv[2])
const settings = driverSettings()
const prefix = `${settings.run}-confluent-js`
const kafka = new KafkaJS.Kafka({ 'bootstrap.servers': settings.bootstrap })
const clients = []
const admin = await connected(kafka.admin())

async function connected(client) {
  await client.connect()
  clients.push(client)
  return client
}

async function create(name) {
  const topic = `${prefix}-${name}`
  const topics = [{ topic, numPartitions: 1, replicationFactor: REPLICAS }]
  await admin.createTopics({ topics, timeout: LIMIT_MS })
  return topic
}

const send = (producer, topic, ...values) =>
  producer.send({ topic, messages: values.map((value) => ({ value })) })

const transactional = (id) => connected(kafka.producer({ 'transactional.id': id }))

/** Reads values up to `last`. Returns them with the consumer, which stays in its group. */
async function readUpTo(topic, last, options = {}) {
  const consumer = await connected(
    kafka.consumer({
      'group.id': `${prefix}-${randomUUID()}`,
      'auto.offset.reset': 'earliest',
      'enable.auto.commit': false,
      'isolation.level': 'read_committed',
      ...options,
    }),
  )
  const values = []
  await consumer.subscribe({ topics: [topic] })
  await consumer.run({ eachMessage: async ({ message }) => values.push(`${message.value}`) })
  await until(() => `${last} after ${values}`, () => values.includes(last), { timeoutMs: LIMIT_MS })
  return { values, consumer }
}

async function idempotent() {
  const topic = await create('idempotent')
  const values = Array.from({ length: 500 }, (_, i) => `${i}`)
  await send(await connected(kafka.producer({ 'enable.idempotence': true })), topic, ...values)
  assert.deepEqual((await readUpTo(topic, '499')).values, values)
}

async function commitAndAbort() {
  const topic = await create('transactions')
  const producer = await transactional(topic)
  for (const [value, outcome] of Object.entries({ a: 'commit', b: 'abort', c: 'commit' })) {
    const transaction = await producer.transaction()
    await send(transaction, topic, value)
    await transaction[outcome]()
  }
  assert.deepEqual((await readUpTo(topic, 'c')).values, ['a', 'c'])
  const all = await readUpTo(topic, 'c', { 'isolation.level': 'read_uncommitted' })
  assert.deepEqual(all.values, ['a', 'b', 'c'])
}

async function offsets() {
  const [topic, output] = [await create('input'), await create('output')]
  const groupId = `${prefix}-offsets`
  await send(await connected(kafka.producer()), topic, 'a', 'b', 'c')
  const { consumer } = await readUpTo(topic, 'c', { 'group.id': groupId })
  const producer = await transactional(groupId)
  for (const [outcome, offset, expected] of [
    ['commit', '1', '1'],
    ['abort', '2', '1'],
    ['commit', '3', '3'],
  ]) {
    const transaction = await producer.transaction()
    await send(transaction, output, offset)
    const topics = [{ topic, partitions: [{ partition: 0, offset }] }]
    await transaction.sendOffsets({ consumer, topics })
    await transaction[outcome]()
    const [found] = await consumer.committed([{ topic, partition: 0 }], LIMIT_MS)
    assert.equal(found.offset, expected, `${outcome} of ${offset}`)
  }
  assert.deepEqual((await readUpTo(output, '3')).values, ['1', '3'])
}

async function fencing() {
  const topic = await create('fencing')
  const older = await (await transactional(topic)).transaction()
  await send(older, topic, 'older')
  const newer = await (await transactional(topic)).transaction()
  await expectError(() => older.commit(), 'fenced')
  await send(newer, topic, 'newer')
  await newer.commit()
  assert.deepEqual((await readUpTo(topic, 'newer')).values, ['newer'])
}

await check('idempotent producer', idempotent)
if (settings.hasTransactions) {
  await check('commit, abort, read_committed', commitAndAbort)
  await check('offsets in a transaction', offsets)
  await check('a newer producer fences the older', fencing)
}
await Promise.all(clients.map((client) => client.disconnect()))
