/** Tests that keys which are placed in different ways either meet or stop the application. */
import assert from 'node:assert/strict'
import { gzipSync } from 'node:zlib'
import { crc32, partitionForKey } from '../../client/partitioner.ts'
import { app, type Builder, json, type Stream, string, topic, tumbling } from '../app.ts'
import { type Driver, driver } from '../testing/driver.ts'
import type { Partitioner } from './key-rules.ts'

type Side = (t: Builder, name: string) => Stream<unknown, number>

const KEYS = Array.from({ length: 6 }, (_, at) => `key ${at}`)
const out = topic('out', { key: json<unknown>(), value: json<number>() })
const withKeys = (name: string, key: typeof string) => topic(name, { key, value: json<number>() })
const windowed = (name: string) => topic(name, { key: json<unknown>(), value: json<number>() })
const finals =
  (key: typeof string): Side =>
  (t, name) =>
    t
      .stream(withKeys(name, key))
      .window(tumbling(10, { grace: 0 }))
      .count(name)
      .final() as unknown as Stream<unknown, number>

/** Each has the records `{ key, startMs: 0, endMs: 10 }`, and the codec of its topic's keys. */
const SIDES: Record<string, readonly [Side, typeof string | undefined]> = {
  'a topic': [(t, name) => t.stream(windowed(name)), undefined],
  'windows of strings': [finals(string), string],
  'windows of JSON': [finals(json()), json()],
  'repartitioned windows': [
    (t, name) =>
      finals(string)(t, name).keyBy(`${name}-keys`, (_, key): unknown => key, json<unknown>()),
    string,
  ],
}
const MEETING = ['a topic', 'repartitioned windows']

describe('keys with windows', () => {
  for (const [one, [left, leftKey]] of Object.entries(SIDES)) {
    for (const [other, [right, rightKey]] of Object.entries(SIDES)) {
      const isPlacedAlike = one === other || (MEETING.includes(one) && MEETING.includes(other))
      it(`${isPlacedAlike ? 'meet' : 'are rejected'} between ${one} and ${other}`, async () => {
        const bounds = { before: 100, after: 100, grace: 100 }
        const d = driver(
          app('shop', (t) =>
            left(t, 'a')
              .join('j', right(t, 'b'), bounds, () => 1)
              .to(out),
          ),
        )
        const write = async () => {
          for (const startMs of [0, 50]) {
            for (const [name, codec] of [
              ['a', leftKey],
              ['b', rightKey],
            ] as const) {
              for (const key of startMs === 0 ? KEYS : [name]) {
                const options = { timestampMs: startMs }
                if (codec !== undefined) await d.send(withKeys(name, codec), key, 1, options)
                else await d.send(windowed(name), { key, startMs, endMs: startMs + 10 }, 1, options)
              }
            }
          }
        }
        if (!isPlacedAlike) return assert.rejects(write(), /not co-partitioned/)
        await write()
        assert.equal(d.read(out).length, KEYS.length)
      })
    }
  }
})

describe('topics that have gained partitions', () => {
  const [rows, orders] = [withKeys('rows', string), withKeys('orders', string)]
  const KEY_COUNT = 30
  const PROGRAMS: Record<string, (t: Builder) => unknown> = {
    'a window': (t) =>
      t
        .stream(orders)
        .window(tumbling(10, { grace: 0 }))
        .count('n')
        .updates({ every: 'record' })
        .to(out),
    'a handler that deletes its state': (t) =>
      t.each('n', orders, { state: json<number>() }, (value, { key, state, send }) => {
        state.delete()
        send(out, key, value)
      }),
    'a lookup': (t) =>
      t
        .stream(orders)
        .lookup(t.table('rows', rows), () => 1)
        .to(out),
    'a lookup after keyBy': (t) =>
      t
        .stream(orders)
        .keyBy('by-key', (_, key) => key, string)
        .lookup(t.table('rows', rows), () => 1)
        .to(out),
  }

  /** Writes every key to both topics once for each partition count. */
  async function write(
    d: Driver,
    counts: readonly number[],
    ofRows: Partitioner = partitionForKey,
    ofOrders = ofRows,
  ): Promise<void> {
    for (const [at, count] of counts.entries()) {
      for (const to of [rows, orders]) {
        for (let id = 0; id < KEY_COUNT; id++) {
          const partition = (to === rows ? ofRows : ofOrders)(Buffer.from(`user ${id}`), count)
          await d.send(to, `user ${id}`, 1, { partition, timestampMs: 100 * at })
        }
      }
    }
  }

  for (const [name, build] of Object.entries(PROGRAMS)) {
    for (const counts of [
      [1, 6],
      [4, 6],
      [2, 3, 6],
    ]) {
      it(`are logged once and do not stop ${name}, with ${counts} partitions`, async () => {
        const shop = app('shop', build)
        const d = driver(shop, { partitions: 6 })
        await write(d, counts)
        assert.ok(d.log.length >= 1 && d.log.length <= 2, d.log.join('\n'))
        assert.equal(d.logFields[0]!.event, 'streams.key_misplaced')
        await d.restart()
        d.read(out)
        await d.advance('1s')
        for (let id = 0; id < KEY_COUNT; id++) await d.send(orders, `user ${id}`, 1)
        assert.deepEqual(
          d.read(out).map(({ value }) => value),
          Array(KEY_COUNT).fill(1),
        )
      })
    }
  }

  const byCrc32: Partitioner = (key, count) => crc32(key) % count
  for (const seed of [1, 2, 3]) {
    const custom: Partitioner = (key, count) => partitionForKey(Buffer.of(seed, ...key), count)
    for (const name of ['a window', 'a lookup', 'a handler that deletes its state']) {
      it(`are logged and do not stop ${name} with unknown partitioner ${seed}`, async () => {
        const d = driver(app('shop', PROGRAMS[name]!), { partitions: 6 })
        await write(d, [4, 6], custom)
        assert.equal(d.logFields[0]!.event, 'streams.key_misplaced')
        await d.restart()
        d.read(out)
        await d.advance('1s')
        for (let id = 0; id < KEY_COUNT; id++) {
          const partition = custom(Buffer.from(`user ${id}`), 6)
          await d.send(orders, `user ${id}`, 1, { partition })
        }
        assert.deepEqual(
          d.read(out).map(({ value }) => value),
          Array(KEY_COUNT).fill(1),
        )
      })
    }
  }

  for (const name of ['a lookup', 'a lookup after keyBy']) {
    it(`stop ${name} if the table also has another partitioner`, async () => {
      const d = driver(app('shop', PROGRAMS[name]!), { partitions: 6 })
      const ofOrders: Partitioner = (key) => partitionForKey(key, 6)
      await assert.rejects(write(d, [4, 6], byCrc32, ofOrders), /not co-partitioned/)
    })
  }

  it('are told from another partitioner, although the first partition fits both', async () => {
    const idle = app('shop', (t) => t.stream(out).filter(() => false))
    const d = driver(idle, { partitions: 2 })
    for (let id = 0; id < 2200; id++) {
      await d.send(rows, `user ${id}`, 1, { partition: Number(id >= 2100), timestampMs: id })
    }
    const shop = app('shop', PROGRAMS['a lookup after keyBy']!)
    await assert.rejects(d.upgrade(shop), /not co-partitioned/)
  })

  it('stop an aggregation without windows, whose state is split for good', async () => {
    const shop = app('shop', (t) => t.stream(orders).count('n'))
    await assert.rejects(write(driver(shop, { partitions: 6 }), [1, 6]), /use keyBy/)
  })
})

describe('a global table that is read from its backlog', () => {
  const [rows, orders] = [withKeys('rows', string), withKeys('orders', string)]
  const shop = app('shop', (t) =>
    t
      .stream(orders)
      .leftLookup(t.table('rows', rows, { global: true }), (_, row) => row ?? 0)
      .to(out),
  )
  /** Each record is a value, a partition and a timestamp, in the order in which it is fetched. */
  const CASES: Record<string, readonly [number, ...[number | null, number, number][]]> = {
    'keeps the newer row of two partitions': [2, [2, 0, 20], [1, 1, 10]],
    'replaces the older row of two partitions': [2, [1, 0, 10], [2, 1, 20]],
    'keeps a newer deletion in another partition': [0, [null, 0, 20], [1, 1, 10]],
    'keeps the last row of one partition, whatever its time': [2, [1, 0, 20], [2, 0, 10]],
  }
  for (const [name, [expected, ...records]] of Object.entries(CASES)) {
    it(name, async () => {
      const d = driver(shop, { partitions: 2 })
      for (const [value, partition, timestampMs] of records) {
        await d.send(rows, 'key', value, { partition, timestampMs })
      }
      await d.restart()
      await d.send(orders, 'key', 1)
      assert.equal(d.read(out)[0]!.value, expected)
    })
  }
})

describe('JSON keys', () => {
  const rows = topic('rows', { key: json<unknown>(), value: json<number>() })
  const counting = app('shop', (t) => ({ counts: t.stream(rows).count('counts') }))

  for (const oddAt of [0, 20]) {
    it(`do not stop the application if key ${oddAt} alone has another order`, async () => {
      const d = driver(
        app('shop', (t) => t.table('rows', rows)),
        { partitions: 1 },
      )
      for (let id = 0; id < 40; id++) {
        await d.send(rows, id === oddAt ? { id, region: 'eu' } : { region: 'eu', id }, 1)
        if (id % 10 === 9) await d.restart()
      }
    })
  }

  const crc32Of = (key: string) => gzipSync(key).readUInt32LE(gzipSync(key).length - 8)
  const murmur2Of = (key: string) => partitionForKey(Buffer.from(key), 2 ** 31)

  /** Writes keys with spaces. The topics share none, as in a process that has one partition. */
  async function lookUp(hashOfRows: (key: string) => number, hashOfOrders: typeof hashOfRows) {
    const orders = { ...rows, name: 'orders' }
    for (const field of ['id', 'user', 'user_id', 'customer']) {
      const shop = app('shop', (t) => t.stream(orders).lookup(t.table('rows', rows), () => 1))
      const d = driver(shop, { partitions: 4 })
      for (const [name, firstId, hashOf] of [
        ['rows', 100, hashOfRows],
        ['orders', 1000, hashOfOrders],
      ] as const) {
        for (let id = firstId; id < firstId + 15; id++) {
          const key = `{"${field}": ${id}}`
          await d.send(withKeys(name, string), key, 1, { partition: hashOf(key) % 4 })
        }
      }
    }
  }

  it('are judged by the partitioner of the bytes that were written', async () => {
    await lookUp(crc32Of, crc32Of)
    await assert.rejects(lookUp(murmur2Of, crc32Of), /not co-partitioned/)
  })

  for (const keyCount of [10, 60]) {
    for (const updateCount of [1, 8]) {
      it(`stop if keyBy cannot reach ${keyCount} rows with ${updateCount} updates`, async () => {
        const shop = app('shop', (t) => {
          const keyed = t.stream(out).keyBy('by-key', (_, key) => key, json<unknown>())
          keyed.lookup(t.table('rows', rows), () => 1)
        })
        const d = driver(shop, { partitions: 6 })
        const write = async () => {
          for (let at = 0; at < keyCount * updateCount; at++) {
            await d.send(rows, { id: Math.floor(at / updateCount) }, 1, { partition: 5 })
          }
        }
        await assert.rejects(write(), /not co-partitioned/)
      })
    }
  }

  it('are reported if two orders are equally common', async () => {
    const d = driver(counting, { partitions: 1 })
    await d.send(rows, { id: 1, a: 1 }, 1)
    await d.send(rows, { a: 1, id: 1 }, 1)
    assert.equal(d.logFields[0]?.event, 'streams.key_misplaced')
  })

  it('are reported if a topic has two orders', async () => {
    const d = driver(counting)
    for (let id = 0; id < 60; id++) await d.send(rows, id % 3 ? { id, a: 1 } : { a: 1, id }, 1)
    assert.equal(d.logFields[0]!.event, 'streams.key_misplaced')
  })

  describe('of one topic with two producers', () => {
    const handling = (t: Builder) =>
      t.each('n', rows, { state: json<number>() }, (_, { state }) => state.set(1))
    const PROGRAMS: Record<string, (t: Builder) => unknown> = {
      'an aggregation': (t) => t.stream(rows).count('n'),
      'a window': (t) =>
        t
          .stream(rows)
          .window(tumbling('1h', { grace: 0 }))
          .count('n'),
      'a handler': handling,
      'a table': (t) => t.table('n', rows),
    }
    const usual = (id: number) => `{"a":1,"id":${id}}`
    type Producer = (id: number) => readonly [key: string, hash: number]
    const first: Producer = (id) => [usual(id), murmur2Of(usual(id))]
    const OTHERS: Record<string, Producer> = {
      partitioner: (id) => [usual(id), crc32Of(usual(id))],
      spacing: (id) => [`{"a": 1, "id": ${id}}`, murmur2Of(`{"a": 1, "id": ${id}}`)],
      order: (id) => [`{"id":${id},"a":1}`, murmur2Of(usual(id))],
    }
    const write = async (d: Driver, producer: Producer, firstId = 0) => {
      for (let id = firstId; id < firstId + 30; id++) {
        const [key, hash] = producer(id)
        await d.send(withKeys('rows', string), key, 1, { partition: hash % 4 })
      }
    }
    const isReported = (d: Driver) =>
      d.logFields.some(({ event }) => event === 'streams.key_misplaced')

    for (const [program, build] of Object.entries(PROGRAMS)) {
      for (const [difference, second] of Object.entries(OTHERS)) {
        it(`are not silently split in ${program} by another ${difference}`, async () => {
          for (const isRestarted of [false, true]) {
            const d = driver(app('shop', build), { partitions: 4 })
            await write(d, first)
            await d.restart()
            await write(d, first)
            assert.deepEqual(d.log, [])
            if (isRestarted) await d.restart()
            // Rows and state can be left over from an earlier partitioning, so they only log.
            if (isRestarted || program === 'a table') await write(d, second)
            else await assert.rejects(write(d, second), /use keyBy/)
            assert.ok(isReported(d))
          }
        })
      }
    }

    it('are reported if the partitioner changes, although no key occurs twice', async () => {
      const d = driver(counting, { partitions: 4 })
      await write(d, first)
      await d.restart()
      await write(d, OTHERS['partitioner']!, 100)
      assert.ok(isReported(d))
    })

    it('are not confused if they have integers that decoding rounds', async () => {
      const d = driver(app('shop', handling), { partitions: 4 })
      await write(d, (id) => {
        const key = `{"id":12345678901234567${100 + id},"a":1}`
        return [key, murmur2Of(key)]
      })
      assert.deepEqual(d.log, [])
    })
  })

  it('keep separate states in a handler if they are integers that decoding rounds', async () => {
    const d = driver(
      app('shop', (t) => {
        t.each('count', rows, { state: json<number>() }, (_, { key, state, send }) => {
          state.set((state.get() ?? 0) + 1)
          send(out, key, state.get()!)
        })
      }),
      { partitions: 1 },
    )
    for (const last of [1, 2])
      await d.send(withKeys('rows', string), `123456789012345678${last}`, 1)
    assert.deepEqual(
      d.read(out).map(({ value }) => value),
      [1, 1],
    )
  })
})
