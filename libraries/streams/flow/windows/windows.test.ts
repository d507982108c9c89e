/** Tests windowed aggregations through the test driver. */
import assert from 'node:assert/strict'
import {
  app,
  hopping,
  json,
  session,
  sliding,
  string,
  topic,
  tumbling,
  type Windowed,
} from '../../app.ts'
import { driver } from '../../testing/driver.ts'
import { RESULTS_PER_STEP } from './window-clock.ts'

interface Order {
  readonly user: string
  readonly amount: number
}

const orders = topic('orders', { key: string, value: json<Order>() })
const clicks = topic('clicks', { key: string, value: json<number>() })
const sums = topic('sums', { key: json<Windowed<string>>(), value: json<number>() })
const finals = topic('finals', { key: json<Windowed<string>>(), value: json<number>() })
const late = topic('late', { key: string, value: json<{ value: number; startMs: number }>() })
const SECOND = 1000

async function all<T>(rows: AsyncIterable<T>): Promise<T[]> {
  const found: T[] = []
  for await (const row of rows) found.push(row)
  return found
}

describe('windows', () => {
  it('aggregate per minute by a new key, and can be queried', async () => {
    const spend = app('spend', (t) => ({
      perUser: t
        .stream(orders)
        .keyBy('orders-by-user', (order) => order.user, string)
        .window(tumbling('1m', { grace: '10s' }))
        .aggregate('spend-1m', { init: () => 0, add: (sum, order) => sum + order.amount }),
    }))
    const d = driver(spend)
    const changes = d.stores.perUser.watch()[Symbol.asyncIterator]()
    const first = changes.next()
    await d.send(orders, '1', { user: 'ann', amount: 5 })
    await d.send(orders, '2', { user: 'ann', amount: 6 })
    await d.send(orders, '3', { user: 'bob', amount: 1 })
    const window = { startMs: 0, endMs: 60_000 }
    assert.deepEqual((await first).value, { key: { key: 'ann', ...window }, value: 5 })
    assert.equal(await d.stores.perUser.get('ann', 0), 11)
    assert.equal(await d.stores.perUser.get('ann', 60_000), undefined)
    await d.advance('1m')
    await d.send(orders, '4', { user: 'ann', amount: 7 })
    await d.crash()
    await d.send(orders, '5', { user: 'ann', amount: 1 })
    assert.equal(await d.stores.perUser.get('ann', 60_000), 8)
    assert.deepEqual((await all(d.stores.perUser.entries())).length, 3)
  })

  it('emit each final result once when they close, also after a crash', async () => {
    const counter = app('counter', (t) => {
      const counts = t
        .stream(clicks)
        .window(tumbling('10s', { grace: '5s' }))
        .count('counts')
      counts.updates().to(sums)
      counts.final().to(finals)
      counts.late().to(late)
    })
    const d = driver(counter, { partitions: 1 })
    const at = (seconds: number) => ({ timestampMs: seconds * SECOND })
    await d.send(clicks, 'b', 1, at(1))
    await d.send(clicks, 'a', 1, at(2))
    await d.send(clicks, 'a', 1, at(12))
    await d.crash()
    await d.send(clicks, 'a', 1, at(9))
    assert.deepEqual(d.read(finals), [])
    await d.send(clicks, 'a', 1, at(15))
    const window = { startMs: 0, endMs: 10_000 }
    assert.deepEqual(d.read(finals), [
      { key: { key: 'a', ...window }, value: 2 },
      { key: { key: 'b', ...window }, value: 1 },
    ])
    await d.crash()
    await d.send(clicks, 'a', 7, at(9))
    assert.deepEqual(d.read(finals), [])
    const [lost] = d.read(late)
    assert.deepEqual([lost?.key, lost?.value.value, lost?.value.startMs], ['a', 7, 0])
    assert.deepEqual(
      d.read(sums).map(({ key, value }) => [key.key, key.startMs, value]),
      [
        ['b', 0, 1],
        ['a', 0, 1],
        ['a', 10_000, 1],
        ['a', 0, 2],
        ['a', 10_000, 2],
      ],
    )
  })

  it('close once without a new record if `idle` is set', async () => {
    const quiet = app('quiet', (t) => {
      const stream = t.stream(clicks, { idle: '30s' })
      stream
        .window(tumbling('10s', { grace: 0 }))
        .count('counts')
        .final()
        .to(finals)
      stream
        .window(session('5s', { grace: 0 }))
        .count('visits')
        .final()
        .to(sums)
    })
    const d = driver(quiet, { partitions: 1, startMs: 1000 })
    await d.send(clicks, 'a', 1)
    await d.advance('20s')
    assert.deepEqual(d.read(finals), [])
    await d.advance('25s')
    assert.deepEqual(d.read(finals), [{ key: { key: 'a', startMs: 0, endMs: 10_000 }, value: 1 }])
    assert.deepEqual(d.read(sums).length, 1)
    await d.crash()
    await d.advance('2m')
    await d.send(clicks, 'a', 1)
    assert.deepEqual(d.read(finals), [])
    assert.deepEqual(d.read(sums), [])
  })

  it('may overlap: a record is in every window that contains its timestamp', async () => {
    const hops = app('hops', (t) => {
      t.stream(clicks)
        .window(hopping('10s', { every: '5s', grace: 0 }))
        .reduce('total', (sum, value) => sum + value)
        .updates()
        .to(sums)
    })
    const d = driver(hops, { everyUpdate: true })
    await d.send(clicks, 'a', 1, { timestampMs: 3 * SECOND })
    await d.send(clicks, 'a', 2, { timestampMs: 7 * SECOND })
    assert.deepEqual(
      d.read(sums).map(({ key, value }) => [key.startMs, value]),
      [
        [0, 1],
        [0, 3],
        [5000, 2],
      ],
    )
  })

  it('merge two sessions when a record falls between them', async () => {
    const visits = app('visits', (t) => {
      const counts = t
        .stream(clicks)
        .window(session('10s', { grace: '20s' }))
        .count('visits')
      counts.updates().to(sums)
      counts.final().to(finals)
      return { counts }
    })
    const d = driver(visits, { partitions: 1 })
    for (const seconds of [0, 15]) await d.send(clicks, 'a', 1, { timestampMs: seconds * SECOND })
    await d.crash()
    await d.send(clicks, 'a', 1, { timestampMs: 8 * SECOND })
    assert.deepEqual(
      d.read(sums).map(({ key, value }) => [key.startMs, key.endMs, value]),
      [
        [0, 0, 1],
        [15_000, 15_000, 1],
        [0, 0, null],
        [15_000, 15_000, null],
        [0, 15_000, 3],
      ],
    )
    const key = { key: 'a', startMs: 0, endMs: 15_000 }
    assert.deepEqual(await d.stores.counts.get('a'), [{ key, value: 3 }])
    await d.send(clicks, 'b', 1, { timestampMs: 46 * SECOND })
    assert.deepEqual(d.read(finals), [{ key, value: 3 }])
  })

  it('can be aggregated again by window, and queried in any partition', async () => {
    const changing = app('changing', (t) => ({
      changes: t
        .stream(clicks)
        .window(tumbling('10s', { grace: 0 }))
        .count('counts')
        .updates()
        .count('changes'),
    }))
    const d = driver(changing)
    const keys = ['a', 'b', 'c', 'd', 'e']
    for (const key of keys) await d.send(clicks, key, 1, { timestampMs: SECOND })
    const found = keys.map((key) => d.stores.changes.get({ key, startMs: 0, endMs: 10_000 }))
    assert.deepEqual(await Promise.all(found), [1, 1, 1, 1, 1])
  })
})

describe('final results', () => {
  const KINDS = {
    tumbling: (grace: number) => tumbling(SECOND, { grace }),
    sliding: (grace: number) => sliding(SECOND / 2, { grace }),
    session: (grace: number) => session(SECOND / 2, { grace }),
  }

  function counter(windows: ReturnType<(typeof KINDS)[keyof typeof KINDS]>) {
    return app('counter', (t) => {
      const stream = t.stream(clicks)
      const grouped = windows.kind === 'session' ? stream.window(windows) : stream.window(windows)
      grouped.count('counts').final().to(finals)
    })
  }

  for (const [kind, windowsOf] of Object.entries(KINDS)) {
    it(`of ${kind} windows are emitted once when a release changes the grace period`, async () => {
      let d = driver(counter(windowsOf(0)), { partitions: 1 })
      for (let at = 1; at <= 60; at++) {
        if (at === 20) d = await d.upgrade(counter(windowsOf(10 * SECOND)))
        if (at === 45) d = await d.upgrade(counter(windowsOf(SECOND)))
        await d.send(clicks, 'a', 1, { timestampMs: at * SECOND })
        // The longer grace period does not reopen a window.
        if (at === 20) await d.send(clicks, 'b', 1, { timestampMs: 15 * SECOND })
      }
      await d.send(clicks, 'end', 1, { timestampMs: 100 * SECOND })
      assert.deepEqual(
        d.read(finals).map(({ key, value }) => [key.key, Math.ceil(key.startMs / SECOND), value]),
        Array.from({ length: 60 }, (_, at) => ['a', at + 1, 1]),
      )
    })
  }

  it('are all emitted, in order, when more windows close than one step emits', async () => {
    const d = driver(counter(KINDS.tumbling(0)), { partitions: 1 })
    const keys = Array.from({ length: 2.5 * RESULTS_PER_STEP }, (_, at) => String(at))
    await Promise.all(keys.map((key) => d.send(clicks, key, 1)))
    await d.crash()
    await d.send(clicks, 'end', 1, { timestampMs: SECOND })
    await d.crash()
    assert.deepEqual(
      d.read(finals).map(({ key }) => key.key),
      keys.sort(),
    )
  })
})

describe('sliding windows', () => {
  it('count exactly the records that they cover, in any order of arrival', async () => {
    const [sizeMs, graceMs] = [10, 8]
    const counter = app('counter', (t) => {
      const windows = sliding(sizeMs, { grace: graceMs })
      t.stream(clicks).window(windows).count('counts').final().to(finals)
    })
    const d = driver(counter, { partitions: 1 })
    const timesMs = Array.from({ length: 300 }, (_, at) => 50 + 4 * at - ((at * at * 7) % 9))
    for (const [at, timestampMs] of timesMs.entries()) {
      await d.send(clicks, 'a', 1, { timestampMs })
      if (at % 23 === 0) await d.crash()
    }
    await d.send(clicks, 'end', 1, { timestampMs: 10 * SECOND })
    const startsMs = [...new Set(timesMs.flatMap((atMs) => [atMs - sizeMs, atMs + 1]))]
    const expected = startsMs
      .sort((a, b) => a - b)
      .map((from) => [from, timesMs.filter((atMs) => atMs >= from && atMs <= from + sizeMs).length])
      .filter(([, count]) => count !== 0)
    assert.deepEqual(
      d.read(finals).map(({ key, value }) => [key.startMs, value]),
      expected,
    )
  })

  it('emit every update on request, although a commit holds several', async () => {
    const counter = app('counter', (t) => {
      const counts = t
        .stream(clicks)
        .window(sliding('1s', { grace: 0 }))
        .count('counts')
      counts.updates({ every: 'record' }).to(sums)
    })
    const d = driver(counter)
    await Promise.all([1, 2, 3].map(() => d.send(clicks, 'a', 1, { timestampMs: SECOND })))
    assert.deepEqual(
      d.read(sums).map(({ value }) => value),
      [1, 2, 3],
    )
  })
})
