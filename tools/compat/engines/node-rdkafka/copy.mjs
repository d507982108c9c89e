// Copies the topic input to output exactly once with node-rdkafka. The arguments are the directory
// of the package and the brokers.
import { createRequire } from 'node:module'
import { promisify } from 'node:util'

const { KafkaConsumer, Producer } = createRequire(import.meta.url)(process.argv[2])
const TIMEOUT_MS = 30_000
const brokers = { 'bootstrap.servers': process.argv[3] }
const call = (client, method, ...values) => promisify(client[method]).call(client, ...values)

const producer = new Producer({ ...brokers, 'transactional.id': 'copy' })
const consumer = new KafkaConsumer(
  { ...brokers, 'group.id': 'copy', 'enable.auto.commit': false },
  { 'auto.offset.reset': 'earliest' },
)
await Promise.all([producer, consumer].map((client) => call(client, 'connect', {})))
await call(producer, 'initTransactions', TIMEOUT_MS)
consumer.subscribe(['input'])
for (;;) {
  const records = await call(consumer, 'consume', 20)
  if (records.length === 0) continue
  await call(producer, 'beginTransaction')
  const offsets = new Map()
  for (const { topic, partition, offset, key, value } of records) {
    producer.produce('output', null, value, key)
    offsets.set(partition, { topic, partition, offset: offset + 1 })
  }
  await call(producer, 'sendOffsetsToTransaction', [...offsets.values()], consumer, TIMEOUT_MS)
  await call(producer, 'commitTransaction', TIMEOUT_MS)
}
