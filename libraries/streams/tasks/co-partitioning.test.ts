/** Tests keys with windows, global tables and JSON keys. Partitioners have their own tests. */
import assert from 'node:assert/strict'
import { app, type Builder, json, type Stream, string, topic, tumbling } from '../app.ts'
import { type Driver, driver } from '../testing/driver.ts'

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

  it("stop the application for a second order, unless 'any' is declared", async () => {
    const shop = (options: { partitioner?: 'any' }) =>
      app('shop', (t) => ({ rows: t.table('rows', rows, options) }))
    const d = driver(shop({}), { partitions: 1 })
    await d.send(rows, { region: 'eu', id: 1 }, 1)
    await d.restart()
    await assert.rejects(d.send(rows, { id: 2, region: 'eu' }, 2), /another order.*'any'/)
    await d.upgrade(shop({ partitioner: 'any' }))
    assert.equal(await d.stores.rows.get({ id: 2, region: 'eu' }), 2)
  })

  it('keep separate states in a handler if they are 64-bit integers', async () => {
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

describe('a JSON key with a 64-bit integer', () => {
  const keyed = (name: string) => topic(name, { key: json<unknown>(), value: json<number>() })
  const keys = Array.from(
    { length: 24 },
    (_, at) => `{"id":${2n ** 60n + BigInt(at) * 4097n + 1n}}`,
  )
  const start = (global: boolean, isRepartitioned = false) => {
    const shop = app('shop', (t) => {
      const orders = t.stream(keyed('orders'))
      const placed = isRepartitioned ? orders.keyBy('by-key', (_, key) => key, json()) : orders
      const rows = global
        ? t.table('rows', keyed('rows'), { global })
        : t.table('rows', keyed('rows'))
      placed.leftLookup(rows, (_, row) => row ?? 0).to(out)
    })
    return driver(shop, { partitions: 6 })
  }
  const write = async (d: Driver, name: string) => {
    for (const key of keys) await d.send(withKeys(name, string), key, 1)
  }

  for (const global of [false, true]) {
    it(`finds its row in a restored ${global ? 'global ' : ''}table`, async () => {
      const d = start(global)
      await write(d, 'rows')
      await d.restart()
      await write(d, 'orders')
      assert.equal(d.read(out).filter(({ value }) => value === 1).length, keys.length)
    })
  }

  it('finds its row in a lookup after keyBy', async () => {
    const d = start(false, true)
    await write(d, 'rows')
    await write(d, 'orders')
    assert.equal(d.read(out).filter(({ value }) => value === 1).length, keys.length)
    assert.deepEqual(d.log, [])
  })
})
