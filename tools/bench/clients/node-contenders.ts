/** Adapts each Node client to the benchmark. Each keeps its default batching and fetch sizes. */
import { createRequire } from 'node:module'
import { join } from 'node:path'
import type { Kafka } from 'kafkajs'

export interface Message {
  readonly key: Buffer
  readonly value: Buffer
}

type Handler = (record: { readonly value: Buffer | null }) => Promise<void>

export interface Contender {
  sender(topic: string): { send(records: Message[]): Promise<unknown> }
  /** Consumes the topic from its start in a new group. Returns a function that stops. */
  consume(topic: string, handler: Handler): Promise<() => Promise<unknown>>
  close(): Promise<unknown>
}

/** Where the peers that are not development dependencies are installed. */
export interface Directories {
  readonly confluent: string
  readonly platformatic: string
}

export const CONTENDERS = { odradek, kafkajs, confluent, platformatic }

async function odradek(brokers: string): Promise<Contender> {
  const { bytes, connect, topic } = await import('../../../libraries/client/client.ts')
  const client = await connect({ brokers, log: () => {}, handleSignals: false })
  const typed = (name: string) => topic(name, { key: bytes, value: bytes })
  return {
    sender(name) {
      const target = typed(name)
      return { send: (records) => client.send(target, records) }
    },
    consume: async (name, handler) =>
      (await client.consume(typed(name), { group: name }, handler)).close,
    close: client.close,
  }
}

async function kafkajs(broker: string): Promise<Contender> {
  const { Kafka, logLevel, Partitioners } = (await import('kafkajs')).default
  const kafka = new Kafka({ brokers: [broker], logLevel: logLevel.NOTHING })
  const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner })
  await producer.connect()
  return {
    sender: (topic) => ({ send: (messages) => producer.send({ topic, messages }) }),
    async consume(topic, handler) {
      const consumer = kafka.consumer({ groupId: topic, maxWaitTimeInMs: 500 })
      await consumer.subscribe({ topic, fromBeginning: true })
      await consumer.run({ eachMessage: ({ message }) => handler(message) })
      return () => consumer.disconnect()
    },
    close: () => producer.disconnect(),
  }
}

/** Its API is that of KafkaJS, apart from the settings. */
async function confluent(brokers: string, directories: Directories): Promise<Contender> {
  const { KafkaJS } = createRequire(import.meta.url)(directories.confluent)
  const kafka: Kafka = new KafkaJS.Kafka({ 'bootstrap.servers': brokers, log_level: 0 })
  const producer = kafka.producer({ acks: -1 } as never)
  await producer.connect()
  return {
    sender: (topic) => ({ send: (messages) => producer.send({ topic, messages }) }),
    async consume(topic, handler) {
      const consumer = kafka.consumer({
        'group.id': topic,
        'auto.offset.reset': 'earliest',
      } as never)
      await consumer.connect()
      await consumer.subscribe({ topics: [topic] })
      await consumer.run({ eachMessage: ({ message }) => handler(message) })
      return () => consumer.disconnect()
    },
    close: () => producer.disconnect(),
  }
}

async function platformatic(broker: string, directories: Directories): Promise<Contender> {
  const require = createRequire(join(directories.platformatic, 'package.json'))
  const { Consumer, Producer } = require('@platformatic/kafka')
  const common = { clientId: 'bench', bootstrapBrokers: [broker], autocreateTopics: true }
  const producer = new Producer(common)
  return {
    sender: (topic) => ({
      send(records) {
        const messages = records.map(({ key, value }) => ({ topic, key, value }))
        return producer.send({ acks: -1, messages })
      },
    }),
    async consume(topic, handler) {
      const consumer = new Consumer({ ...common, groupId: topic, maxWaitTime: 500 })
      const stream = await consumer.consume({ topics: [topic], mode: 'earliest' })
      const handleAll = async () => {
        for await (const record of stream) await handler(record)
      }
      const handled = handleAll()
      return () => stream.close().then(() => Promise.all([handled, consumer.close()]))
    },
    close: () => producer.close(),
  }
}
