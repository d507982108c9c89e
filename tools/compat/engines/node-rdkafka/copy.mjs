// Copies the topic input to output exactly once with node-rdkafka. The arguments are the directory
// of the package and the brokers.
import { createRequire } from 'node:module'
import { setTimeout } from 'node:timers/promises'
import { promisify } from 'node:util'

const { KafkaConsumer, Producer } = createRequire(import.meta.url)(process.argv[2])
const TIMEOUT_MS = 15_000
const brokers = { 'bootstrap.servers': process.argv[3] }
const call = (client, method, ...values) => promisify(client[method]).call(client, ...values)

async function newProducer() {
  const producer = new Producer({ ...brokers, 'transactional.id': 'copy' })
  await call(producer, 'connect', {})
  await call(producer, 'initTransactions', TIMEOUT_MS)
  return producer
}

/** Returns false if librdkafka hangs past its timeout, as docs/build/clients.md describes. */
async function copy(producer, records) {
  await call(producer, 'beginTransaction')
  const next = new Map()
  for (const { topic, partition, offset, key, value } of records) {
    producer.produce('output', null, value, key)
    next.set(partition, { topic, partition, offset: offset + 1 })
  }
  const sent = call(producer, 'sendOffsetsToTransaction', [...next.values()], consumer, TIMEOUT_MS)
  if ((await Promise.race([sent, setTimeout(TIMEOUT_MS + 5000, 'hung')])) === 'hung') return false
  await call(producer, 'commitTransaction', TIMEOUT_MS)
  return true
}

const consumer = new KafkaConsumer(
  { ...brokers, 'group.id': 'copy', 'enable.auto.commit': false },
  { 'auto.offset.reset': 'earliest' },
)
await call(consumer, 'connect', {})
consumer.subscribe(['input'])
for (let producer = await newProducer(); ; ) {
  const records = await call(consumer, 'consume', 20)
  while (records.length > 0 && !(await copy(producer, records))) {
    console.error('replacing a producer that hangs')
    producer = await newProducer()
  }
}
