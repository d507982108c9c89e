/** Tests that nothing which a handler changes, throws or logs affects the consumer's guarantees. */
import assert from 'node:assert/strict'
import { setImmediate } from 'node:timers/promises'
import {
  bytes,
  type ConsumerRecord,
  json,
  string,
  topic,
} from '../../../libraries/client/client.ts'
import { eventually, type Fixture, fixture, gate, range, stage } from './fixture.ts'

const DAY_MS = 86_400_000

async function deadLetters(f: Fixture, configs = {}) {
  const dead = topic(f.another().name, { key: string, value: string })
  await f.client.admin.createTopics([dead], { partitions: 1, configs })
  const arrived = async (count: number) => {
    await eventually('the dead letters arrive', async () => (await f.readAll(dead)).length >= count)
    return f.readAll(dead)
  }
  return { deadLetter: dead.name, arrived }
}

/** Changes every part of a record. */
function spoil(record: ConsumerRecord<Buffer, unknown>): void {
  if (Buffer.isBuffer(record.value)) record.value.fill(0)
  else (record.value as number[]).push(0)
  record.key!.fill(0)
  record.headers['tag']?.fill(0)
  Object.assign(record.headers, { added: null })
  Object.assign(record, { offset: 99, partition: 99 })
}

export function attemptTests(brokers: () => string): void {
  for (const value of [json<unknown>(), bytes]) {
    for (const isBatched of [false, true]) {
      const shape = `${value.name}, ${isBatched ? 'batches' : 'records'}`
      it(`gives retries and dead letters the record as it was sent (${shape})`, async () => {
        await using f = await fixture(brokers())
        const { deadLetter, arrived } = await deadLetters(f)
        const sent = range(0, 3).map((n) => ({
          key: `k${n}`,
          value: `[${n}]`,
          headers: n === 0 ? { tag: 'a' } : {},
        }))
        await f.client.send(topic(f.numbers.name, { key: string, value: string }), sent)
        const seen: string[] = []
        const handle = (records: readonly ConsumerRecord<Buffer, unknown>[]) => {
          seen.push(...records.map((record) => JSON.stringify(record)))
          for (const record of records) spoil(record)
          throw new Error('expected')
        }
        const input = topic<Buffer, unknown>(f.numbers.name, { key: bytes, value })
        const options = { group: f.group, attempts: 2, concurrency: 3, deadLetter }
        await (isBatched
          ? f.client.consumeBatches(input, options, ({ records }) => handle(records))
          : f.client.consume(input, options, (record) => handle([record])))
        const letters = (await arrived(3)).map(({ key, value, headers }) => [
          ...[key, value, headers['tag']?.toString()],
          ...['offset', 'message'].map((name) => `${headers[`__streams.errors.${name}`]}`),
        ])
        assert.deepEqual(
          letters.sort(),
          sent.map(({ key, value, headers }, at) => [key, value, headers.tag, `${at}`, 'expected']),
        )
        assert.ok(seen.length >= 6)
        assert.equal(new Set(seen).size, 3)
      })
    }
  }

  it('dead-letters a record whatever its handler throws, even if logging fails', async () => {
    const circular = Object.assign(new Error('circular'), { request: {} })
    circular.request = circular
    const cases = [
      [undefined, 'undefined'],
      [Object.create(null), '{}'],
      [{ status: 500 }, '{"status":500}'],
      [Object.assign(new Error(), { message: { code: 1 } }), '{"code":1}'],
      [Object.assign(new Error('named'), { name: 404, stack: 1 }), 'named'],
      [circular, 'circular'],
    ] as const
    const log = (_: string, fields: object) => void JSON.stringify(fields)
    await using f = await fixture(brokers(), 1, { log })
    const { deadLetter, arrived } = await deadLetters(f)
    await f.fill(0, cases.length)
    const options = { group: f.group, attempts: 2, concurrency: cases.length, deadLetter }
    await f.client.consume(f.numbers, options, ({ value }) => Promise.reject(cases[value!]![0]))
    const letters = await arrived(cases.length)
    for (const { value, headers } of letters)
      assert.equal(`${headers['__streams.errors.message']}`, cases[Number(value)]![1])
  })

  it('dates a dead letter by its failure, and reports a value that it leaves out', async () => {
    await using f = await fixture(brokers())
    const { deadLetter, arrived } = await deadLetters(f, { 'max.message.bytes': 20_000 })
    const startMs = stage.clock.nowMs()
    const timestampMs = startMs - DAY_MS
    const input = topic(f.numbers.name, { value: string })
    const records = [1, 30_000].map((length) => ({ value: 'x'.repeat(length), timestampMs }))
    await f.client.send(input, records)
    await f.client.consume(input, { group: f.group, deadLetter }, () => assert.fail('expected'))
    for (const letter of await arrived(2)) {
      assert.ok(letter.timestampMs >= startMs)
      assert.equal(`${letter.headers['odradek.timestamp']}`, `${timestampMs}`)
    }
    await f.client.close()
    const logged = f.logged.filter(({ event }) => event === 'client.dead_lettered')
    assert.deepEqual(
      logged.map((fields) => fields['isValueOmitted']),
      [false, true],
    )
  })

  it('leaves no more out of a dead letter than it must, and reports it', async () => {
    await using f = await fixture(brokers())
    const { deadLetter, arrived } = await deadLetters(f, { 'max.message.bytes': 10_000 })
    const input = topic(f.numbers.name, { key: string, value: string })
    await f.client.send(input, [
      { key: 'a', value: 'x'.repeat(5000) },
      { key: 'b', value: null, headers: { large: 'x'.repeat(20_000) } },
      { key: 'c'.repeat(20_000), value: 'x' },
    ])
    await f.client.consume(input, { group: f.group, deadLetter }, () => {
      throw new Error('x'.repeat(4000))
    })
    const keys = (await arrived(3)).map(({ key }) => key && String(key))
    assert.deepEqual(keys, ['a', 'b', null])
    await f.client.close()
    const logged = f.logged.filter(({ event }) => event === 'client.dead_lettered')
    assert.ok(logged.every((fields) => fields['isValueOmitted']))
  })

  it('names the record and its error if the dead letter is rejected', async () => {
    await using f = await fixture(brokers())
    const { deadLetter } = await deadLetters(f, { 'cleanup.policy': 'compact' })
    await f.client.send(f.numbers, { value: 1 })
    const options = { group: f.group, deadLetter }
    const { done } = await f.client.consume(f.numbers, options, () => assert.fail('expected'))
    const message = /expected.*INVALID_RECORD/
    await assert.rejects(done, { name: 'ProcessingError', offset: 0, message })
  })

  it('lets a running handler read while the client closes', async () => {
    await using f = await fixture(brokers())
    await using other = await fixture(brokers())
    await f.fill(0, 2)
    const [started, closing] = [gate(), gate()]
    const counts: number[] = []
    const consumer = await f.client.consumeBatches(f.numbers, { group: f.group }, async () => {
      for await (const _ of f.client.read(f.numbers, { until: 'latest' })) {
        started.open()
        await closing.opened
        counts.push((await f.readAll(f.numbers)).length)
      }
    })
    await started.opened
    void f.client.close()
    await setImmediate()
    closing.open()
    await consumer.done
    const [committed] = await other.client.admin.listGroupOffsets(f.group)
    assert.deepEqual([counts, committed?.offset], [[2, 2], 2])
  })

  it('commits the finished records of one topic when another is deleted', async () => {
    await using f = await fixture(brokers())
    const doomed = f.another()
    await f.client.admin.createTopics([doomed], { partitions: 1 })
    await Promise.all([f.fill(0, 5), f.client.send(doomed, { value: 0 })])
    let count = 0
    const options = { group: f.group, commitEvery: '1m', protocol: 'classic' } as const
    const consumer = await f.client.consume([f.numbers, doomed], options, () => count++)
    const stopped = assert.rejects(consumer.done, /UNKNOWN_TOPIC/)
    await eventually('all are handled', () => count === 6)
    await f.client.admin.deleteTopics([doomed])
    await stopped
    assert.equal(await f.committed(), 5)
  })
}
