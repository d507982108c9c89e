/** Tests of what a team needs when it replaces another client. Every broker must pass them. */
import assert from 'node:assert/strict'
import { Kafka, logLevel } from 'kafkajs'
import { type ConsumeOptions, string, topic, UserError } from '../../../libraries/client/client.ts'
import { originOf } from '../../../libraries/client/dead-letters.ts'
import { Fetcher } from '../../../libraries/client/fetcher.ts'
import { accessOf, clusterOf } from '../../../libraries/client/options/access.ts'
import { queue } from '../../../libraries/queue/queue.ts'
import { eventually, fixture, gate, range, sorted } from './fixture.ts'

export function migrationTests(brokers: () => string): void {
  it('creates each topic with its own options, and rejects unknown ones', async () => {
    await using f = await fixture(brokers())
    const { admin } = f.client
    const [own, plain] = [f.another().name, f.another()]
    const common = { partitions: 2, configs: { 'retention.ms': 7e6, 'segment.ms': 8e6 } }
    const entry = { name: own, partitions: 3, configs: { 'retention.ms': 9e6 } }
    await admin.createTopics([entry, plain], common)
    const shapeOf = async (name: string) => {
      const configs = await admin.describeConfigs({ topic: name })
      const { partitions } = await admin.describeTopic(name)
      return [partitions.length, configs['retention.ms']!.value, configs['segment.ms']!.value]
    }
    assert.deepEqual(await shapeOf(own), [3, '9000000', '8000000'])
    assert.deepEqual(await shapeOf(plain.name), [2, '7000000', '8000000'])
    await assert.rejects(
      admin.createTopics([{ name: 'x', numPartitions: 2 } as never]),
      (error) => {
        return error instanceof UserError && error.code === 'invalid'
      },
    )
  })

  it('awaits onAssigned before the handlers, and onRevoked before the last commit', async () => {
    await using f = await fixture(brokers())
    await f.fill(0, 4)
    const events: unknown[] = []
    const done = gate()
    const options: ConsumeOptions = {
      group: f.group,
      commitEvery: '1h',
      async onAssigned([place]) {
        await consumer.seek(place!.topic, place!.partition, 2)
        events.push('assigned')
      },
      onRevoked: async (places, { isLost }) =>
        events.push([places.length, isLost, await f.committed()]),
    }
    const consumer = await f.client.consume(f.numbers, options, ({ value }) => {
      if (events.push(value) === 3) done.open()
    })
    await done.opened
    assert.deepEqual(consumer.health(), { isReady: true, status: 'running' })
    await consumer.close()
    assert.deepEqual([events, await f.committed()], [['assigned', 2, 3, [1, false, 0]], 4])
    assert.equal(consumer.health().status, 'closed')
  })

  it('stops the consumer if a callback fails', async () => {
    await using f = await fixture(brokers())
    const onAssigned = () => Promise.reject(new RangeError('no'))
    const consumer = await f.client.consume(f.numbers, { group: f.group, onAssigned }, () => {})
    await assert.rejects(consumer.done, RangeError)
    assert.deepEqual(consumer.health(), { isReady: false, status: 'failed', reason: 'no' })
  })

  it('does not commit the last records if onRevoked fails', async () => {
    await using f = await fixture(brokers())
    await f.fill(0, 1)
    const onRevoked = () => Promise.reject(new RangeError('no'))
    const options = { group: f.group, commitEvery: '1h', onRevoked } as const
    const consumer = await f.client.consume(f.numbers, options, () => void consumer.close())
    await assert.rejects(consumer.done, RangeError)
    assert.equal(await f.committed(), 0)
  })

  it('places keys by its partitioner, also in the topic of one of its queues', async () => {
    await using f = await fixture(brokers(), 8, { partitioner: 'librdkafka' })
    const place = async () => {
      const sent = await f.client.send(
        f.numbers,
        range(0, 6).map((value) => ({ key: `key${value}`, value })),
      )
      return sent.map(({ partition }) => partition)
    }
    assert.deepEqual(await place(), [6, 0, 2, 4, 7, 1])
    await queue(f.numbers.name, string, f.client).add('0')
    assert.deepEqual(await place(), [6, 0, 2, 4, 7, 1])
  })

  it('keeps the history of a record along a chain of dead-letter topics', async () => {
    await using f = await fixture(brokers())
    const [retry, dead] = [f.another(), f.another()]
    await f.client.admin.createTopics([retry, dead], { partitions: 1 })
    await f.fill(0, 1)
    for (const [from, to] of [
      [f.numbers, retry],
      [retry, dead],
    ] as const) {
      const options = { group: from.name, deadLetter: to.name }
      await f.client.consume(from, options, () => Promise.reject(new Error('no')))
    }
    await eventually('it has failed twice', async () => (await f.readAll(dead)).length > 0)
    const cluster = clusterOf(accessOf('test', { brokers: brokers() }))
    const fetcher = new Fetcher(cluster, { startAt: 'earliest' })
    await fetcher.assign([{ topic: dead.name, partition: 0 }])
    const [letter] = await fetcher.poll().finally(() => cluster.close())
    const topics = letter!.headers.filter(({ key }) => key === '__streams.errors.topic')
    assert.deepEqual(
      topics.map(({ value }) => `${value}`),
      [f.numbers.name, retry.name],
    )
    assert.equal(originOf(letter!)?.topic, retry.name)
  })

  it("replays a consumer's dead letters once, also those with only the older headers", async () => {
    await using f = await fixture(brokers())
    const dead = topic(f.another().name, { key: string, value: string })
    await f.client.send(f.numbers, [
      { key: 'a', value: 1, headers: { trace: 't' } },
      { key: 'b', value: 2 },
    ])
    const seen: unknown[] = []
    const options = { group: f.group, deadLetter: dead.name }
    const handler = ({ value, headers }: { value: unknown; headers: object }) =>
      void seen.push([value, Object.keys(headers)])
    await f.client.consume(f.numbers, options, (record) => {
      if (record.offset === 0) throw new Error('bad')
      handler(record)
    })
    await eventually('both are handled', () => seen.length === 1)
    const place = { topic: f.numbers.name, partition: '0', offset: '1' }
    const old = Object.entries(place).map(([name, text]) => [`__streams.errors.${name}`, text])
    const headers = { ...Object.fromEntries(old), 'odradek.operator': f.group }
    await f.client.send(dead, { key: 'b', value: '2', headers, partition: 0 })
    const replay = () => f.client.admin.replayDeadLetters(f.numbers, { ...options, handler })
    assert.deepEqual([(await replay()).replayed, (await replay()).replayed], [2, 0])
    assert.deepEqual(seen.slice(1).sort(), [
      [1, ['trace']],
      [2, []],
    ])
  })
}

export function kafkaJsTests(brokers: () => string): void {
  for (const protocol of ['classic', 'consumer'] as const) {
    it(`replaces KafkaJS in a rolling deploy and back, with the ${protocol} protocol`, async () => {
      await using f = await fixture(brokers(), 4)
      const seen = new Set<number>()
      const kafka = new Kafka({ brokers: brokers().split(','), logLevel: logLevel.NOTHING })
      const startOld = async () => {
        const old = kafka.consumer({
          groupId: f.group,
          heartbeatInterval: 200,
          maxWaitTimeInMs: 100,
        })
        await old.connect()
        await old.subscribe({ topic: f.numbers.name, fromBeginning: true })
        await old.run({ eachMessage: async ({ message }) => void seen.add(Number(message.value)) })
        return { [Symbol.asyncDispose]: () => old.disconnect() }
      }
      let sent = 0
      const expectShare = async (count: number) => {
        await eventually(`it has ${count} partitions`, () => ours.assignment.length === count)
        sent += 40
        await f.fill(sent - 40, sent, 40)
        await eventually('every record is handled', () => seen.size === sent)
      }
      await using first = await startOld()
      const ours = await f.client.consume(f.numbers, { group: f.group, protocol }, ({ value }) =>
        seen.add(value!),
      )
      await expectShare(2)
      await first[Symbol.asyncDispose]()
      await expectShare(4)
      await using _ = await startOld()
      await expectShare(2)
      await ours.close()
      await expectShare(0)
      assert.deepEqual(sorted(seen), range(0, sent))
    })
  }
}
