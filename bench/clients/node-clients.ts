/**
 * Measures `odradek/client` and KafkaJS in thousands of records per second of client CPU time.
 * Both send keyed records with acks=all to six partitions, and then consume all that they sent.
 */
import { Kafka, logLevel, Partitioners } from 'kafkajs'
import { prepareServer } from '../../chaos-tests/cluster/processes.ts'
import { bytes, connect, topic } from '../../client/client.ts'
import type { BenchmarkContext, Results } from '../harness/benchmark.ts'

interface Message {
  readonly key: Buffer
  readonly value: Buffer
}

/** A client with a new topic of its own. */
interface Contender {
  send(records: Message[]): Promise<unknown>
  consume(handler: () => Promise<void>): Promise<unknown>
  close(): Promise<unknown>
}

const CONTENDERS = { odradek, kafkajs }
const VALUE_BYTES = [100, 1000]
const SINGLE_SENDS = 30_000
const CONCURRENT_SENDS = 500
const BATCHES = 300
const BATCH_RECORDS = 600

export async function nodeClientsBenchmark({ target }: BenchmarkContext): Promise<Results> {
  const server = await prepareServer({ ...target.options, properties: { 'num.partitions': '6' } })
  const results: Record<string, number> = {}
  try {
    await server.start()
    for (const sizeBytes of VALUE_BYTES) {
      for (const [name, open] of Object.entries(CONTENDERS)) {
        const contender = await open(server.bootstrap, `${name}-${sizeBytes}`)
        const rates = await measure(contender, sizeBytes).finally(() => contender.close())
        for (const [work, rate] of Object.entries(rates)) {
          results[`${work}, ${sizeBytes} B, ${name}`] = rate
        }
      }
    }
    return results
  } finally {
    await server.remove()
  }
}

async function measure(contender: Contender, sizeBytes: number): Promise<Results> {
  const value = Buffer.alloc(sizeBytes, 'x')
  const batch = Array.from({ length: BATCH_RECORDS }, (_, at) => ({
    key: Buffer.from(`key-${at}`),
    value,
  }))
  const total = 1 + SINGLE_SENDS + BATCHES * BATCH_RECORDS
  await contender.send(batch.slice(0, 1))
  let [sent, handled] = [0, 0]
  const sendSingly = async () => {
    while (sent < SINGLE_SENDS) await contender.send([batch[sent++ % BATCH_RECORDS]!])
  }
  const sendBatches = async () => {
    for (let count = 0; count < BATCHES; count++) await contender.send(batch)
  }
  const consumeAll = () =>
    new Promise<void>((resolve, reject) => {
      const handler = async () => (++handled === total ? resolve() : undefined)
      contender.consume(handler).catch(reject)
    })
  return {
    'single sends': await rateOf(SINGLE_SENDS, () =>
      Promise.all(Array.from({ length: CONCURRENT_SENDS }, sendSingly)),
    ),
    'batched sends': await rateOf(BATCHES * BATCH_RECORDS, sendBatches),
    'handler per record': await rateOf(total, consumeAll),
  }
}

async function rateOf(records: number, work: () => Promise<unknown>): Promise<number> {
  const before = process.cpuUsage()
  await work()
  const { user, system } = process.cpuUsage(before)
  return (1000 * records) / (user + system)
}

async function odradek(brokers: string, name: string): Promise<Contender> {
  const client = await connect({ brokers, log: () => {}, handleSignals: false })
  const records = topic(name, { key: bytes, value: bytes })
  return {
    send: (messages) => client.send(records, messages),
    consume: (handler) => client.consume(records, { group: name }, handler),
    close: client.close,
  }
}

async function kafkajs(broker: string, name: string): Promise<Contender> {
  const kafka = new Kafka({ brokers: [broker], logLevel: logLevel.NOTHING })
  const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner })
  const consumer = kafka.consumer({ groupId: name })
  await producer.connect()
  return {
    send: (messages) => producer.send({ topic: name, messages, acks: -1 }),
    async consume(eachMessage) {
      await consumer.subscribe({ topic: name, fromBeginning: true })
      await consumer.run({ eachMessage })
    },
    close: () => Promise.all([producer.disconnect(), consumer.disconnect()]),
  }
}
