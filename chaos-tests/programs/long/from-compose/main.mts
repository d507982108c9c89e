// A test cluster with topics, users and TLS replaces a Kafka container.
import { Kafka } from 'kafkajs'
import { startCluster } from 'odradek/testing'
import { odradek } from '../../terminal.mjs'

const secure = await startCluster({ topics: [{ name: 'payments', partitions: 3 }], users: { alice: 'secret' }, tls: true })
const admin = new Kafka({
  brokers: secure.bootstrap.split(','),
  ssl: { ca: secure.ca },
  sasl: { mechanism: 'scram-sha-512', username: 'alice', password: 'secret' },
  logLevel: 0,
}).admin()
await admin.connect()
console.log('partitions:', (await admin.fetchTopicOffsets('payments')).length)
await admin.disconnect()
await secure.stop()

const plain = await startCluster({ nodes: 1, topics: ['orders'] })
process.env.BROKERS = plain.bootstrap
await odradek('topic create orders --if-not-exists')
const producer = new Kafka({ brokers: plain.bootstrap.split(','), logLevel: 0 }).producer()
await producer.connect()
const [sent] = await producer.send({ topic: 'orders', messages: [{ value: 'book' }] })
console.log('offset:', sent.baseOffset)
await producer.disconnect()
await plain.stop()
