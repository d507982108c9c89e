/** Tests that misplaced keys fail, unless the program declares 'any'. */
import assert from 'node:assert/strict'
import { crc32, PARTITIONERS, partitionForKey } from '../../client/partitioner.ts'
import {
  app,
  type Builder,
  json,
  type StreamOptions,
  session,
  sliding,
  string,
  topic,
  tumbling,
} from '../app.ts'
import { type Driver, driver } from '../testing/driver.ts'

const PARTITIONS = 6
const KEY_COUNT = 24
const keyed = (name: string) => topic(name, { key: json<unknown>(), value: json<number>() })
const [first, second] = [keyed('first'), keyed('second')]
const out = topic('out', { key: json<unknown>(), value: json<unknown>() })

type Producer = (id: number) => readonly [key: string, partition: number]
const placed = (key: string, count = PARTITIONS) => {
  return [key, partitionForKey(Buffer.from(key), count)] as const
}
const textOf = (id: number) => `{"a":1,"id":${id}}`
const usual: Producer = (id) => placed(textOf(id))
const OTHERS: Record<string, Producer> = {
  'CRC-32': (id) => [textOf(id), crc32(Buffer.from(textOf(id))) % PARTITIONS],
  'a custom partitioner': (id) => [textOf(id), id % PARTITIONS],
  'fewer partitions': (id) => placed(textOf(id), 4),
  'other spacing': (id) => placed(`{"a": 1, "id": ${id}}`),
  'another order': (id) => [`{"id":${id},"a":1}`, usual(id)[1]],
}

const both = (t: Builder) => t.stream(first).merge(t.stream(second))
const keyBy = (t: Builder) => t.stream(second).keyBy('by-key', (_, key) => key, json<unknown>())
const every = { every: 'record' } as const
const grace = { grace: 0 }
const sum = (a: number, b: number | undefined) => a + (b ?? 0)
const rowsOf = (t: Builder) => t.table('rows', first)

/** In each program, a record of `second` reads what one of `first` has left a moment before. */
const PROGRAMS: Record<string, (t: Builder) => unknown> = {
  'a lookup': (t) => t.stream(second).leftLookup(rowsOf(t), sum).to(out),
  'a lookup after keyBy': (t) => keyBy(t).leftLookup(rowsOf(t), sum).to(out),
  'a lookup of derived rows': (t) =>
    t
      .stream(second)
      .leftLookup(
        rowsOf(t).filter('all', () => true),
        sum,
      )
      .to(out),
  'a table join': (t) =>
    t.table('left', second).leftJoin('j', rowsOf(t), sum).updates(every).to(out),
  'a foreign-key join': (t) =>
    t
      .table('left', second)
      .leftJoinBy('j', rowsOf(t), (_, key) => key, sum)
      .updates(every)
      .to(out),
  'a handler': (t) =>
    t.each('n', { first, second }, { state: json<number>() }, (one, { key, state, send }) => {
      if (one.from === 'first') state.set(one.value)
      else send(out, key, sum(one.value, state.get()))
    }),
  'a stream join': (t) =>
    t
      .stream(first)
      .join('j', t.stream(second), { after: '1s', ...grace }, sum)
      .to(out),
  'a tumbling window': (t) =>
    both(t).window(tumbling('1s', grace)).count('n').updates(every).to(out),
  'a sliding window': (t) => both(t).window(sliding('1s', grace)).count('n').updates(every).to(out),
  'a session': (t) => both(t).window(session('1s', grace)).count('n').updates(every).to(out),
  distinct: (t) => both(t).distinct('d', { within: '1s' }).to(out),
  'an aggregate': (t) => both(t).count('n').updates(every).to(out),
}

async function write(
  d: Driver,
  name: string,
  producer: Producer,
  value: number,
  count = KEY_COUNT,
) {
  const raw = topic(name, { key: string, value: json<number>() })
  for (let id = 0; id < count; id++) {
    const [key, partition] = producer(id)
    await d.send(raw, key, value, { partition })
  }
}

const MISPLACED = /its key (is not in the partition|lists its JSON properties)/

describe('misplaced keys', () => {
  for (const [name, build] of Object.entries(PROGRAMS)) {
    const start = () => driver(app('shop', build), { partitions: PARTITIONS })

    it(`stop ${name}, also after a restart`, async () => {
      for (const [at, [difference, other]] of Object.entries(OTHERS).entries()) {
        const d = start()
        const writeBoth = async () => {
          await write(d, 'first', other, 1)
          if (at % 2 === name.length % 2) await d.restart()
          await write(d, 'second', usual, 2)
        }
        await assert.rejects(writeBoth(), MISPLACED, difference)
        await assert.rejects(d.crash(), MISPLACED, difference)
      }
    })
  }

  const counting = (options: StreamOptions) =>
    app('shop', (t) => t.stream(first, options).count('n').updates(every).to(out))
  const start = (options: StreamOptions) => driver(counting(options), { partitions: PARTITIONS })

  it("stop despite deadLetter, and keep one state for each tenant with 'any'", async () => {
    const d = start({ deadLetter: 'dead' })
    const writeTenants = async () => {
      for (let at = 0; at < 3; at++) await write(d, 'first', (id) => [textOf(id), at], 1)
    }
    await assert.rejects(writeTenants(), /t.stream\(first, \{ partitioner: 'any' \}\)/)
    await d.upgrade(counting({ partitioner: 'any' }))
    const { length } = d.read(out)
    await writeTenants()
    const counts = d.read(out).map(({ value }) => value)
    assert.deepEqual(
      counts,
      Array(3 * KEY_COUNT)
        .fill(1)
        .fill(2, 0, length),
    )
    assert.deepEqual([d.log, d.read(keyed('dead'))], [[], []])
  })

  for (const partitioner of ['java', 'librdkafka', 'kafkajs-legacy'] as const) {
    const homeOf = (id: number) => PARTITIONERS[partitioner]!(Buffer.from(textOf(id)), PARTITIONS)!
    const right: Producer = (id) => [textOf(id), homeOf(id)]
    const next: Producer = (id) => [textOf(id), (homeOf(id) + 1) % PARTITIONS]

    it(`fail or are dead-lettered if '${partitioner}' is declared`, async () => {
      await assert.rejects(write(start({ partitioner }), 'first', next, 1), { offset: 0 })
      const d = start({ partitioner, deadLetter: 'dead' })
      await write(d, 'first', right, 1)
      await write(d, 'first', next, 1, 3)
      await d.send(first, { id: 1, a: 1 }, 1)
      assert.equal(d.read(out).length, KEY_COUNT)
      assert.equal(d.read(keyed('dead')).length, 4)
    })

    it(`do not occur after keyBy if the table declares '${partitioner}'`, async () => {
      const shop = app('shop', (t) =>
        keyBy(t)
          .lookup(t.table('rows', first, { partitioner }), sum)
          .to(out),
      )
      const d = driver(shop, { partitions: PARTITIONS })
      await write(d, 'first', right, 1)
      await write(d, 'second', next, 2)
      assert.equal(d.read(out).length, KEY_COUNT)
      assert.deepEqual(d.log, [])
    })
  }

  it('are ruled out by rejecting unknown and contradictory declarations', () => {
    assert.throws(() => counting({ partitioner: 'crc' as never }), /partitioner/)
    const build = (t: Builder) =>
      t
        .stream(second, { partitioner: 'java' })
        .lookup(t.table('rows', first, { partitioner: 'librdkafka' }), sum)
    assert.throws(() => app('shop', build), /not co-partitioned/)
  })
})

describe('checking the placement of structured keys', () => {
  it('does not walk the key of each record once more', async () => {
    let reads = 0
    const key = {
      name: 'json',
      encode: (one: object) => Buffer.from(JSON.stringify(one)),
      decode(bytes: Buffer): object {
        const { region, id } = JSON.parse(String(bytes))
        return {
          region,
          get id(): number {
            reads++
            return id
          },
        }
      },
    }
    const visits = topic('visits', { key, value: json<number>() })
    const d = driver(app('counter', (t) => t.stream(visits).count('counts')))
    const keys = Array.from({ length: 10_000 }, (_, at) => ({ region: 'eu', id: at % 100 }))
    await Promise.all(keys.map((one) => d.send(visits, one, 1)))
    assert.ok(reads > 0 && reads < 2.5 * keys.length, `${reads} reads`)
  })
})
