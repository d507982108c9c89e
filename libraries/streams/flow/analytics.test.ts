/** Tests rankings, distinct records, calendar windows and where an application starts. */
import assert from 'node:assert/strict'
import { app, bytes, calendar, hopping, json, session, string, topic, tumbling } from '../app.ts'
import { driver } from '../testing/driver.ts'
import { Calendar } from '../time/calendar.ts'

const numbers = topic('numbers', { key: string, value: json<number>() })
const out = topic('out', { key: json<unknown>(), value: json<unknown>() })
const values = (records: readonly { value: unknown }[]) => records.map(({ value }) => value)
const HOUR_MS = 3_600_000
/** Midnight in Prague before the clocks were put forward and back in 2024. */
const MARCH_31_MS = 1_711_839_600_000
const OCTOBER_27_MS = 1_729_980_000_000

describe('top', () => {
  it('keeps the highest values with their codec, and the earlier of equal ones', async () => {
    const blobs = topic('blobs', { key: string, value: bytes })
    const d = driver(
      app('best', (t) => ({ best: t.stream(blobs).top('best', 2, ({ length }) => length, bytes) })),
    )
    for (const text of ['a', 'bb', 'cc', 'ddd', 'ee']) await d.send(blobs, 'k', Buffer.from(text))
    await d.crash()
    assert.deepEqual((await d.stores.best.get('k'))!.map(String), ['ddd', 'bb'])
  })

  it('merges the rankings of sessions', async () => {
    const d = driver(
      app('best', (t) => {
        t.stream(numbers)
          .window(session(5, { grace: 20 }))
          .top('best', 2, Number)
          .final()
          .to(out)
      }),
    )
    for (const ms of [1, 2, 11, 6, 99]) await d.send(numbers, 'k', ms, { timestampMs: ms })
    assert.deepEqual(values(d.read(out)), [[11, 6]])
  })

  it('ranks the keys of a window as soon as it closes', async () => {
    const d = driver(
      app('hot', (t) => {
        const counts = t
          .stream(numbers, { idle: '1s' })
          .window(tumbling('1s', { grace: 0 }))
          .count('n')
        counts.top('hot', 2, Number).to(out)
      }),
    )
    for (const key of 'abbcccdd') await d.send(numbers, key, 1)
    await d.advance('3s')
    const rows = [
      { key: 'c', value: 3 },
      { key: 'b', value: 2 },
    ]
    assert.deepEqual(d.read(out), [{ key: { startMs: 0, endMs: 1000 }, value: rows }])
  })
})

describe('countDistinct', () => {
  it('counts records whose timestamps are less than the grace of an upstream window', async () => {
    const other = { ...numbers, name: 'other' }
    const d = driver(
      app('early', (t) => {
        const held = t
          .stream(other)
          .window(tumbling(10, { grace: 100 }))
          .count('held')
          .final()
        const all = held.keyBy('keys', (_, { key }) => key, string).merge(t.stream(numbers))
        all
          .window(tumbling(10, { grace: 0 }))
          .countDistinct('n', Number)
          .final()
          .to(out)
      }),
    )
    for (const ms of [1, 2, 500]) await d.send(numbers, 'k', ms, { timestampMs: ms })
    await d.send(other, 'k', 0, { timestampMs: 500 })
    assert.deepEqual(values(d.read(out)), [2])
  })

  it('ignores the order of properties', async () => {
    const by = (n: number) => [n === 1 ? { x: 1, y: [0] } : { y: [0], x: n % 2 }]
    const d = driver(app('shop', (t) => ({ n: t.stream(numbers).countDistinct('n', by) })))
    for (const value of [1, 2, 3]) await d.send(numbers, 'k', value)
    assert.equal(await d.stores.n.get('k'), 2)
  })
})

describe('a count after keyBy', () => {
  it('still has the values of its late records', async () => {
    const [input, late] = ['in', 'late'].map((name) =>
      topic(name, { key: string, value: json<unknown>() }),
    )
    const shop = app('shop', (t) => {
      const all = t.stream(input!).keyBy('all', () => 'all', string)
      all
        .window(tumbling(10, { grace: 0 }))
        .count('n')
        .late()
        .map(({ value }) => value)
        .to(late!)
    })
    const d = driver(shop, { partitions: 1 })
    for (const timestampMs of [50, 1]) await d.send(input!, 'k', { timestampMs }, { timestampMs })
    assert.deepEqual(d.read(late!), [{ key: 'all', value: { timestampMs: 1 } }])
  })
})

describe('distinct', () => {
  it('hides equal records for a time, also across a crash', async () => {
    const d = driver(app('once', (t) => t.stream(numbers).distinct('seen', { within: 10 }).to(out)))
    for (const ms of [1, 5, 10, 11, 20, 21]) {
      await d.send(numbers, 'k', ms, { timestampMs: ms })
      await d.crash()
    }
    assert.deepEqual(values(d.read(out)), [1, 11, 21])
  })

  it('counts the different values of a key', async () => {
    const d = driver(
      app('once', (t) => ({ n: t.stream(numbers).countDistinct('n', (n) => n % 3) })),
    )
    for (const value of [1, 4, 2, 7]) await d.send(numbers, 'k', value)
    assert.equal(await d.stores.n.get('k'), 2)
  })

  it('cannot count in windows that overlap', () => {
    const windows = hopping(10, { every: 5, grace: 0 })
    assert.throws(
      () => app('once', (t) => t.stream(numbers).window(windows).countDistinct('n', Number)),
      /tumbling or calendar/,
    )
  })
})

describe('calendar windows', () => {
  it('follow the clocks of their time zone', () => {
    const hoursOf = (unit: 'day' | 'week' | 'month' | 'year', atMs: number) => {
      const { startMs, endMs } = new Calendar(unit, 'Europe/Prague').periodAt(atMs + HOUR_MS)
      return [(atMs - startMs) / HOUR_MS, (endMs - startMs) / HOUR_MS]
    }
    assert.deepEqual(hoursOf('day', MARCH_31_MS), [0, 23])
    assert.deepEqual(hoursOf('day', OCTOBER_27_MS), [0, 25])
    assert.deepEqual(hoursOf('week', MARCH_31_MS), [6 * 24, 7 * 24 - 1])
    assert.deepEqual(hoursOf('month', OCTOBER_27_MS), [26 * 24, 31 * 24 + 1])
    assert.deepEqual(hoursOf('year', MARCH_31_MS), [90 * 24, 366 * 24])
    assert.equal(new Calendar('day', 'PST').periodAt(0).endMs, 8 * HOUR_MS)
    assert.throws(() => calendar('day', { timeZone: 'Prague', grace: 0 }), /timeZone must be/)
  })

  it('do not return to a day when the clocks are put back across midnight', () => {
    const startMs = Temporal.Instant.from('2006-10-29T00:00-02:30').epochMilliseconds
    const day = new Calendar('day', 'America/St_Johns').periodAt(startMs + HOUR_MS / 2)
    assert.deepEqual(day, { startMs, endMs: startMs + 25 * HOUR_MS })
  })

  it('close at their own end plus the grace period, and so does a window over them', async () => {
    const days = calendar('day', { timeZone: 'Europe/Prague', grace: '1h' })
    const daily = app('daily', (t) => {
      const users = t.stream(numbers).window(days).countDistinct('users', Number)
      users.top('best', 1, Number).to(out)
    })
    const d = driver(daily, { startMs: OCTOBER_27_MS })
    const send = async (hours: number, value: number) => {
      await d.send(numbers, 'k', value, { timestampMs: MARCH_31_MS + hours * HOUR_MS })
      await d.crash()
    }
    for (const [hours, value] of [
      [0, 1],
      [22, 1],
      [23.5, 2],
      [22.5, 3],
    ])
      await send(hours!, value!)
    assert.deepEqual(d.read(out), [])
    await send(24, 1)
    const key = { startMs: MARCH_31_MS, endMs: MARCH_31_MS + 23 * HOUR_MS }
    assert.deepEqual(d.read(out), [{ key, value: [{ key: 'k', value: 2 }] }])
  })
})

describe('startAt', () => {
  for (const [startAt, expected] of [
    ['latest', [4]],
    [20, [2, 3, 4]],
  ] as const) {
    it(`${startAt} applies to the first start only`, async () => {
      const stopped = app('late', (t) => t.stream({ ...numbers, name: 'nothing' }).to(out))
      const d = driver(stopped, { partitions: 1 })
      for (const value of [1, 2, 3]) await d.send(numbers, 'k', value, { timestampMs: 10 * value })
      const late = app('late', (t) => t.stream(numbers, { startAt }).to(out))
      await (await d.upgrade(late)).upgrade(stopped)
      await d.send(numbers, 'k', 4)
      await d.upgrade(late)
      assert.deepEqual(values(d.read(out)), expected)
    })
  }
})
