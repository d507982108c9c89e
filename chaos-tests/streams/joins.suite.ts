/**
 * Compares joins, grouped tables and sliding windows on a real cluster with a brute-force
 * computation. The application starts on a backlog, and later restores its state from changelogs.
 */
import assert from 'node:assert/strict'
import { rmSync } from 'node:fs'
import { isDeepStrictEqual } from 'node:util'
import { until } from '../../base/testing/until.ts'
import { partitionForKey } from '../../libraries/client/partitioner.ts'
import { Producer } from '../../libraries/client/producer.ts'
import { app, json, sliding, string, type Topic, topic } from '../../libraries/streams/app.ts'
import { startCluster } from '../../testing/cluster.ts'
import { temporaryDirectory } from '../../tools/rig/processes.ts'
import { Client } from './client.ts'

interface Order {
  readonly id: string
  readonly user: string
}

type Timed<V> = readonly [key: string, value: V, timestampMs: number]

const COUNT = 1200
const SECOND_MS = 1000
const START_MS = Date.now() - 7_200_000
const WINDOW_MS = 60 * SECOND_MS
const LIMIT_MS = 120_000

function keyed<V>(name: string): Topic<string, V> {
  return topic(name, { key: string, value: json<unknown>() }) as Topic<string, V>
}

const shop = app('shop', (t) => {
  const placed = t.stream(keyed<Order>('orders'))
  const paid = t.stream(keyed<string>('payments')).keyBy('by-order', (id) => id, string)
  const joined = placed.join('paid', paid, { after: WINDOW_MS, grace: 0 }, ({ user }) => user)
  joined.to(keyed<string>('matched'))
  joined
    .unmatched('left')
    .map(({ user }) => user)
    .to(keyed<string>('unpaid'))
  placed
    .keyBy('by-user', ({ user }) => user, string)
    .window(sliding(WINDOW_MS, { grace: 0 }))
    .count('recent')
    .final()
    .to(keyed<number>('recent'), (_, { key, startMs }) => `${key} ${startMs}`)
  const users = t.table('users', keyed<string>('users'))
  const cities = t.table('cities', keyed<string>('cities'))
  users
    .joinBy(
      'homes',
      cities,
      (city) => city,
      (_, country) => country,
    )
    .groupBy('by-country', (country) => country, string)
    .count('residents')
    .updates()
    .to(keyed<number>('residents'))
})

const times = <T>(make: (at: number) => T): T[] =>
  Array.from({ length: COUNT }, (_, at) => make(at))
const timeOf = (at: number) => START_MS + at * SECOND_MS
/** Two in three orders are paid, and some of those too late. */
const delayOf = (at: number) => (at % 3 === 0 ? undefined : (at * 7) % 70)

const INPUT = {
  orders: times(
    (at): Timed<Order> => [`o${at}`, { id: `o${at}`, user: `u${at % 23}` }, timeOf(at)],
  ),
  payments: times((at) => at)
    .filter((at) => delayOf(at) !== undefined)
    .map((at): Timed<string> => [`p${at}`, `o${at}`, timeOf(at + delayOf(at)!)])
    .sort((a, b) => a[2] - b[2]),
  users: times((at): Timed<string> => [`u${(at * at) % 101}`, `city${at % 13}`, timeOf(at)]),
  cities: times((at): Timed<string> => [`city${at % 11}`, `country${at % 4}`, timeOf(at)]),
}

function expected(): Record<string, Map<string, unknown>> {
  const isPaid = (at: number) => (delayOf(at) ?? Infinity) * SECOND_MS <= WINDOW_MS
  const usersOf = (wanted: boolean) => {
    const chosen = INPUT.orders.filter((_, at) => isPaid(at) === wanted)
    return new Map(chosen.map(([id, { user }]) => [id, user]))
  }
  const recent = new Map<string, number>()
  for (const [, { user }, atMs] of INPUT.orders) {
    for (const fromMs of [atMs - WINDOW_MS, atMs + 1]) {
      const { length } = INPUT.orders.filter(([, order, otherMs]) => {
        return order.user === user && otherMs >= fromMs && otherMs <= fromMs + WINDOW_MS
      })
      if (length > 0) recent.set(`${user} ${fromMs}`, length)
    }
  }
  const countries = new Map(INPUT.cities.map(([city, country]) => [city, country]))
  const residents = new Map([...countries.values()].map((country) => [country, 0]))
  for (const city of new Map(INPUT.users.map(([user, home]) => [user, home])).values()) {
    const country = countries.get(city)
    if (country !== undefined) residents.set(country, residents.get(country)! + 1)
  }
  return { matched: usersOf(true), unpaid: usersOf(false), recent, residents }
}

describe('joins, grouped tables and sliding windows on a cluster', () => {
  it('equal a brute-force computation on a backlog and after a restoration', async function () {
    this.timeout('10m')
    await using nodes = await startCluster({ nodes: 1 })
    const client = new Client(nodes.brokers)
    const state = temporaryDirectory('joins')
    const wanted = expected()
    const produce = async (fromMs: number, toMs: number) => {
      for (const [name, all] of Object.entries(INPUT)) {
        const records = all
          .filter(([, , atMs]) => atMs >= fromMs && atMs < toMs)
          .map(([key, value, timestampMs]) => {
            return { key: Buffer.from(key), value: Buffer.from(JSON.stringify(value)), timestampMs }
          })
        await new Producer(client.cluster).send(name, records)
      }
    }
    try {
      for (const name of [...Object.keys(INPUT), ...Object.keys(wanted)]) await client.make(name, 3)
      await produce(0, timeOf(COUNT / 2))
      const first = await shop.start({ brokers: nodes.bootstrap, state })
      await client.read('unpaid', COUNT / 10).finally(() => first.close())
      rmSync(state, { recursive: true, force: true })
      await produce(timeOf(COUNT / 2), Infinity)
      // A later record in every partition closes the windows.
      for (const [name, value] of [
        ['orders', { id: 'end', user: 'end' }],
        ['payments', 'none'],
      ] as const) {
        const keys = Array.from({ length: 30 }, (_, at) => Buffer.from(`end-${at}`))
        const ends = [0, 1, 2].map((partition) => ({
          key: keys.find((key) => partitionForKey(key, 3) === partition)!,
          value: Buffer.from(JSON.stringify(value)),
          timestampMs: timeOf(2 * COUNT),
        }))
        await new Producer(client.cluster).send(name, ends)
      }
      await using _ = await shop.start({ brokers: nodes.bootstrap, state })
      for (const [name, rows] of Object.entries(wanted)) {
        const isEqual = async () => isDeepStrictEqual(new Map(await client.readAll(name)), rows)
        await until(`${name} is complete`, isEqual, { timeoutMs: LIMIT_MS }).catch(() => {})
        const found = await client.readAll(name)
        assert.deepEqual(new Map(found), rows, name)
        if (name !== 'residents') assert.equal(found.length, rows.size, name)
      }
    } finally {
      await client.close()
      rmSync(state, { recursive: true, force: true })
    }
  })
})
