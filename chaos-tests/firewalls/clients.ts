/**
 * A child process that runs every kind of client with its default timeouts. It sends its parent the
 * name of a client whenever that client makes progress, and the list of all names once they run.
 */
import { Kafka, logLevel, Partitioners } from 'kafkajs'
import { connect, string, topic } from '../../libraries/client/client.ts'
import { queue } from '../../libraries/queue/queue.ts'
import { app } from '../../libraries/streams/app.ts'
import { sleep } from '../../tools/rig/processes.ts'

const PAUSE_MS = 1000
const PARTITIONS = [0, 1, 2]

const [brokers, registries] = process.argv.slice(2) as [string, string]
const options = { brokers, log() {} }
const names: string[] = []

function progressOf(name: string): () => void {
  names.push(name)
  return () => void process.send!(name)
}

async function repeat(name: string, step: (count: number) => Promise<unknown>): Promise<never> {
  const onProgress = progressOf(name)
  for (let count = 1; ; count++) {
    await step(count).then(onProgress, () => {})
    await sleep(PAUSE_MS)
  }
}

process.on('disconnect', () => process.exit())
const client = await connect(options)
const records = topic('records', { key: string, value: string })
const copies = topic('copies', { key: string, value: string })
const everywhere = PARTITIONS.map((partition) => ({ key: 'k', value: 'v', partition }))
await client.admin.createTopics(
  ['records', 'copies', 'transactions'].map((name) => ({ name, partitions: PARTITIONS.length })),
)
void repeat('producer', () => client.send(records, everywhere))

const kafkajs = new Kafka({ brokers: brokers.split(','), logLevel: logLevel.NOTHING })
const producer = kafkajs.producer({ createPartitioner: Partitioners.DefaultPartitioner })
await producer.connect()
void repeat('KafkaJS producer', () => producer.send({ topic: 'records', messages: everywhere }))

await app('copy', (t) => t.stream(records).to(copies)).start(options)
await client.consume(copies, { group: 'results' }, progressOf('streams'))

// Consecutive names have consecutive coordinator partitions.
for (const at of PARTITIONS) {
  const transactional = client.transactional(`transactor-${at}`)
  const target = topic('transactions', { key: string, value: string })
  void repeat(`transactor-${at}`, () =>
    transactional.transaction((tx) => tx.send(target, everywhere)),
  )
  await client.consume(records, { group: `kip-848-${at}` }, progressOf(`kip-848-${at}`))
  await client.consume(
    records,
    { group: `classic-${at}`, sessionTimeout: '10s' },
    progressOf(`classic-${at}`),
  )

  const jobs = queue(`jobs-${at}`, string, options)
  await jobs.work({}, progressOf(`worker-${at}`))
  void repeat(`jobs-${at}`, () => jobs.add('job'))

  const { admin } = await connect({ ...options, brokers: brokers.split(',')[at]! })
  void repeat(`admin-${at}`, (count) =>
    admin.alterConfigs({ topic: 'transactions' }, { 'retention.ms': `${3_600_000 + count}` }),
  )

  // Like the usual registry clients, this one tries its next URL after an error.
  const addresses = registries.split(',')
  let next = at
  void repeat(`registry-${at}`, async (count) => {
    const address = addresses[next % addresses.length]
    const response = await fetch(`http://${address}/subjects/s${at}-${count}/versions`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ schema: '"int"' }),
    })
    const text = await response.text()
    if (response.ok) return
    next++
    throw new Error(text)
  })
}
process.send!(names)
