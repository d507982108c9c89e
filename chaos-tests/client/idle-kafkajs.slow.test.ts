import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { Kafka, logLevel, Partitioners } from 'kafkajs'
import { connect, string, topic } from '../../libraries/client/client.ts'
import { startCluster } from '../../testing/cluster.ts'

describe('chaos-tests/client: a producer whose state has expired', () => {
  it('loses no record of KafkaJS, which rewinds every partition of a failed request', async () => {
    await using cluster = await startCluster({
      nodes: 1,
      topics: ['idle', 'busy'].map((name) => ({ name, partitions: 1 })),
      settings: {
        'producer.id.expiration.ms': '300',
        'producer.id.expiration.check.interval.ms': '50',
      },
    })
    const kafka = new Kafka({ brokers: cluster.brokers, logLevel: logLevel.NOTHING })
    const createPartitioner = Partitioners.DefaultPartitioner
    const producer = kafka.producer({ createPartitioner, idempotent: true })
    await producer.connect()
    await using _ = { [Symbol.asyncDispose]: () => producer.disconnect() }
    const send = (value: string, ...topics: string[]) =>
      producer.sendBatch({
        topicMessages: topics.map((topic) => ({ topic, messages: [{ value }] })),
      })
    await send('first', 'idle', 'busy')
    for (const untilMs = Date.now() + 1000; Date.now() < untilMs; await sleep(20)) {
      await send('filler', 'busy')
    }
    await Promise.all([send('A', 'idle', 'busy'), sleep(20).then(() => send('B', 'busy'))])

    await using client = await connect({ brokers: cluster.brokers })
    const stored = async (name: string) =>
      (await Array.fromAsync(client.read(topic(name, { value: string }), { until: 'latest' })))
        .map(({ value }) => value)
        .filter((value) => value !== 'filler')
    assert.deepEqual(await stored('busy'), ['first', 'A', 'B'])
    assert.deepEqual(await stored('idle'), ['first', 'A'])
  })
})
