/** Tests operators other than windows, and the errors for invalid programs and records. */
import assert from 'node:assert/strict'
import { gzipSync } from 'node:zlib'
import { app, type Codec, json, session, string, topic, tumbling } from '../app.ts'
import { ownTopics } from '../graph/topics.ts'
import { driver } from '../testing/driver.ts'
import { mismatchedCounts } from '../topics/partition-counts.ts'

/** The CRC-32 that librdkafka's default partitioner uses. */
const crc32Of = (key: string) => Buffer.from(gzipSync(key)).readUInt32LE(gzipSync(key).length - 8)

interface Order {
  readonly user: string
  readonly amount: number
}

const orders = topic('orders', { key: string, value: json<Order>() })
const users = topic('users', { key: string, value: json<{ name: string }>() })
const out = topic('out', { key: string, value: json<unknown>() })
const numbers = topic('numbers', { key: string, value: json<number>() })
const order = (user: string, amount: number): Order => ({ user, amount })

describe('operators', () => {
  it('pass records on: filter, map, flatMap, split, merge', async () => {
    const d = driver(
      app('plain', (t) => {
        const { small, rest } = t
          .stream(numbers)
          .filter((value) => value !== 3)
          .split({ small: (value) => value < 3 })
        small
          .map((value) => -value)
          .merge(rest.flatMap((value) => [value, value * 10]))
          .to(out, (value, key) => `${key}${value}`)
      }),
    )
    for (const value of [1, 2, 3, 4]) await d.send(numbers, 'n', value)
    assert.deepEqual(
      d.read(out).map(({ key, value }) => [key, value]),
      [
        ['n-1', -1],
        ['n-2', -2],
        ['n4', 4],
        ['n40', 40],
      ],
    )
  })

  it('join a record with the row of a table, also after a restart', async () => {
    const named = app('named', (t) => {
      const people = t.table('people', users)
      const byUser = t.stream(orders).keyBy('by-user', ({ user }) => user, string)
      byUser.lookup(people, ({ amount }, { name }) => [name, amount]).to(out)
      byUser.leftLookup(people, (_, row) => row?.name ?? 'nobody').to(out)
      return { people }
    })
    const d = driver(named)
    await d.send(users, 'u1', { name: 'Ann' })
    await d.send(orders, 'a', order('u1', 5))
    await d.send(orders, 'b', order('u2', 6))
    await d.restart()
    await d.send(orders, 'c', order('u1', 7))
    assert.equal((await d.stores.people.get('u1'))?.name, 'Ann')
    await d.send(users, 'u1', null)
    await d.send(orders, 'd', order('u1', 8))
    assert.deepEqual(
      d.read(out).map(({ value }) => value),
      [['Ann', 5], 'Ann', 'nobody', ['Ann', 7], 'Ann', 'nobody'],
    )
    assert.equal(await d.stores.people.get('u1'), undefined)
  })

  it('decode with a codec that is derived from a built-in one', async () => {
    const loud = { ...string, decode: (bytes: Buffer) => string.decode(bytes).toUpperCase() }
    const shouted = topic('shouted', { key: string, value: string })
    const echo = app('echo', (t) => {
      t.stream(topic('said', { key: string, value: loud })).to(shouted)
    })
    const d = driver(echo)
    await d.send(topic('said', { key: string, value: string }), 'k', 'quiet')
    assert.deepEqual(d.read(shouted), [{ key: 'k', value: 'QUIET' }])
  })

  it('discard the effects of a record that fails, and dead-letter it', async () => {
    const careful = app('careful', (t) => {
      const sums = t
        .stream(numbers, { deadLetter: 'numbers-dead' })
        .reduce('sums', (sum, value) => sum + value)
      sums.updates().to(out)
      t.stream(numbers, { deadLetter: 'numbers-dead' }).map((value) => {
        if (value === 13) throw new Error('unlucky')
        return value
      })
      return { sums }
    })
    const d = driver(careful, { everyUpdate: true })
    for (const value of [1, 13, 2]) await d.send(numbers, 'n', value)
    assert.deepEqual(
      d.read(out).map(({ value }) => value),
      [1, 3],
    )
    assert.equal(await d.stores.sums.get('n'), 3)
    assert.deepEqual(d.read(topic('numbers-dead', { value: json<number>() })), [
      { key: null, value: 13 },
    ])
    assert.equal(d.logFields[0]!.event, 'streams.dead_lettered')
    assert.match(d.log[0]!, /careful .*numbers-\d offset 1.*unlucky.* numbers-dead/)
  })

  it('stop the application at an undecodable record, and report its offset', async () => {
    const sums = app('sums', (t) => ({ sums: t.stream(numbers).count('counts') }))
    const d = driver(sums, { partitions: 1 })
    await d.send(numbers, 'n', 1)
    const text = topic('numbers', { key: string, value: string })
    await assert.rejects(
      d.send(text, 'n', 'one'),
      /sums cannot read numbers-0 offset 1: .* json .*numbers-dead/,
    )
    const future = driver(sums, { partitions: 1 })
    await assert.rejects(
      future.send(numbers, 'n', 1, { timestampMs: 40_000_000 }),
      /11 h 7 min ahead.* Check the clocks .*numbers-dead/,
    )
  })

  it('reject state that was written with another codec', async () => {
    const names = topic('names', { key: string, value: string })
    const kept = app('kept', (t) => {
      t.stream(names).reduce('last', (_, value) => value, string)
    })
    const changed = app('kept', (t) => ({ last: t.stream(numbers).reduce('last', (_, n) => n) }))
    const d = driver(kept, { partitions: 1 })
    await d.send(names, 'n', 'plain text')
    const after = await d.upgrade(changed, { accept: ['last'] })
    await assert.rejects(after.send(numbers, 'n', 1), /store last is not valid json .* a new name/)
  })

  it('reject a store name that is reused for another kind of store', async () => {
    const releases = [
      app('kept', (t) => void t.stream(numbers).count('n')),
      app(
        'kept',
        (t) =>
          void t
            .stream(numbers)
            .window(tumbling('1m', { grace: 0 }))
            .count('n'),
      ),
      app(
        'kept',
        (t) =>
          void t
            .stream(numbers)
            .window(tumbling('1h', { grace: 0 }))
            .count('n'),
      ),
      app(
        'kept',
        (t) =>
          void t
            .stream(numbers)
            .window(session('1m', { grace: 0 }))
            .count('n'),
      ),
    ]
    for (const before of releases) {
      for (const after of releases.filter((one) => one !== before)) {
        const d = driver(before)
        await d.send(numbers, 'a key that is longer than two times', 1)
        await assert.rejects(d.upgrade(after), /store n was written as .* a new name/)
      }
    }
  })

  it('detect topics that were written with different partitioners', async () => {
    const joined = app('joined', (t) => {
      const people = t.table('people', users)
      t.stream(orders)
        .lookup(people, () => 1)
        .to(out)
    })
    const d = driver(joined)
    const keys = Array.from({ length: 99 }, (_, at) => `user-${at}`)
    for (const key of keys) await d.send(users, key, { name: key })
    const sendByCrc32 = async () => {
      for (const key of keys) {
        await d.send(orders, key, order(key, 1), { partition: crc32Of(key) % 3 })
      }
    }
    await assert.rejects(sendByCrc32(), /not in the partition/)
  })

  it('reject an invalid topology', () => {
    const twice = /two operators named 'sums'/
    assert.throws(
      () =>
        app('a', (t) => {
          t.stream(numbers).count('sums')
          t.stream(orders).count('sums')
        }),
      twice,
    )
    assert.throws(
      () => app('a', (t) => [t.table('t', numbers), t.stream(numbers)]),
      /reads numbers twice/,
    )
    assert.throws(() => tumbling('1m', { grace: '10 s' as never }), /invalid duration '10 s'/)
    const joined = app('joined', (t) => {
      t.stream(orders)
        .lookup(t.table('people', users), () => 1)
        .to(out)
    })
    const [reason] = mismatchedCounts(joined, new Map(Object.entries({ orders: 3, users: 4 })))
    assert.match(reason!.text, /orders \(3 partitions\) and users \(4\) .*keyBy/)
  })

  it('create internal topics that are co-partitioned with their inputs', () => {
    const joined = app('joined', (t) => {
      const byUser = t.stream(orders).keyBy('by-user', ({ user }) => user, string)
      byUser.lookup(t.table('people', users), () => 1).to(out)
      byUser.window(tumbling('1m', { grace: 0 })).count('minutes')
      t.stream(numbers).count('numbers')
    })
    const counts: Record<string, number> = { orders: 3, users: 4, numbers: 1 }
    const own = ownTopics(joined, (name) => counts[name]!)
    assert.deepEqual(
      own.map(({ name, partitions }) => [name, partitions]),
      [
        ['joined-minutes-changelog', 4],
        ['joined-by-user-repartition', 4],
        ['joined-numbers-changelog', 1],
      ],
    )
    assert.deepEqual(own[0]!.configs, { 'cleanup.policy': 'compact,delete' })
  })

  it('are described as text, and as a diagram', () => {
    const spend = app('spend', (t) => {
      const sums = t
        .stream(orders)
        .keyBy('by-user', ({ user }) => user, string)
        .window(tumbling('1m', { grace: 0 }))
        .count('minutes')
      sums.final().to(topic('totals', { value: json<number>() }))
    })
    assert.equal(
      spend.describe(),
      `spend
  sub-topology 1
    1. stream orders
    2. keyBy spend-by-user-repartition (from 1)
  sub-topology 2
    1. repartition spend-by-user-repartition
    2. tumbling minutes, json store (from 1)
    3. to totals (from 2 final)
`,
    )
    assert.match(spend.describe('mermaid'), /^flowchart LR\n.*\|"final"\| t\d\n$/s)
  })

  it('reject invalid programs at compile time', () => {
    const day: Codec<Date> = {
      name: 'date',
      encode: (date) => Buffer.from(date.toISOString()),
      decode: (bytes) => new Date(String(bytes)),
    }
    const dated = topic('dated', { key: string, value: day })
    const keyless = topic('keyless', { value: json<number>() })
    const wrong = () =>
      app('wrong', (t) => {
        // @ts-expect-error JSON cannot represent a Date
        t.stream(dated).keyBy('x', () => 'a', string)
        t.stream(dated).keyBy('x', () => 'a', string, day)
        // @ts-expect-error aggregating requires a key codec
        t.stream(keyless).count('x')
        // @ts-expect-error a window requires a grace period
        t.stream(numbers).window(tumbling('1m'))
        const visits = t.stream(numbers).window(session('1m', { grace: 0 }))
        // @ts-expect-error a session aggregation requires `merge`
        visits.aggregate('x', { init: () => 0, add: (sum, value) => sum + value })
        // @ts-expect-error the value type does not match the topic
        t.stream(numbers).map(String).to(numbers)
      })
    assert.equal(typeof wrong, 'function')
  })
})
