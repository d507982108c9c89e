/** Tests the order of records after `keyBy`. `chaos-tests/streams/backlog` adds kills. */
import assert from 'node:assert/strict'
import { app, type Builder, json, type Stream, string, topic, tumbling } from '../app.ts'
import { metadataOf, progressIn } from '../offset-metadata.ts'
import { driver } from '../testing/driver.ts'

const orders = topic('orders', { key: string, value: string })
const prices = topic('prices', { key: string, value: json<number>() })
const out = topic('out', { key: string, value: json<unknown>() })
const values = (records: readonly { value: unknown }[]) => records.map(({ value }) => value)

const byItem = (stream: Stream<string, string>) => stream.keyBy('by-item', () => 'tea', string)

/** Starts a program after orders were written at the given times of each partition. */
async function onBacklog(times: readonly (readonly number[])[], build: (t: Builder) => unknown) {
  const stopped = app('shop', (t) => t.stream({ ...orders, name: 'nothing' }).to(out))
  const d = driver(stopped, { partitions: times.length })
  for (const [partition, timesMs] of times.entries()) {
    for (const timestampMs of timesMs) {
      await d.send(orders, 'any', `at ${timestampMs}`, { timestampMs, partition })
    }
  }
  await d.send(prices, 'tea', 1, { timestampMs: 10 })
  await d.send(prices, 'tea', 2, { timestampMs: 20 })
  await d.send(prices, 'tea', null, { timestampMs: 30 })
  return d.upgrade(app('shop', build))
}

describe('records after keyBy', () => {
  it('look up the row of their own time on a backlog', async () => {
    const times = [
      [5, 25, 35],
      [15, 20],
    ]
    const d = await onBacklog(times, (t) => {
      const table = t.table('prices', prices)
      byItem(t.stream(orders))
        .leftLookup(table, (at, price) => `${at}: ${price}`)
        .to(out)
    })
    const expected = ['at 5: undefined', 'at 15: 1', 'at 20: 2', 'at 25: 2', 'at 35: undefined']
    assert.deepEqual(values(d.read(out)), expected)
  })

  it('reach a handler only after its earlier timer', async () => {
    const times = [
      [1, 40],
      [5, 22],
    ]
    const d = await onBacklog(times, (t) => {
      byItem(t.stream(orders)).each(
        'timeouts',
        { onTimer: ({ key, timestampMs, send }) => send(out, key, `timer ${timestampMs}`) },
        (at, { key, timer, send }) => {
          send(out, key, at)
          timer.in(10)
        },
      )
    })
    const expected = ['at 1', 'at 5', 'timer 15', 'at 22', 'timer 32', 'at 40']
    assert.deepEqual(values(d.read(out)), expected)
  })

  it('keep the order and the headers that they had in their partition', async () => {
    const times = [
      [30, 10, 50],
      [20, 40],
    ]
    const d = await onBacklog(times, (t) => byItem(t.stream(orders)).to(out))
    const records = d.readRecords(out)
    assert.deepEqual(values(records), ['at 20', 'at 30', 'at 10', 'at 40', 'at 50'])
    assert.ok(records.every(({ headers }) => headers === undefined))
  })

  it('look up the row at the time when their window closed', async () => {
    const d = await onBacklog([[11, 12, 29], []], (t) => {
      t.stream(orders, { partitioner: 'any' })
        .window(tumbling(10, { grace: 5 }))
        .count('tens')
        .final()
        .keyBy('by-item', () => 'tea', string)
        .lookup(t.table('prices', prices), (count, price) => `${count} at ${price}`)
        .to(out)
    })
    assert.deepEqual(values(d.read(out)), ['2 at 2'])
  })

  it('wait for a quiet strict partition, and are processed once after an upgrade', async () => {
    const build = (strict: boolean) => {
      return app('shop', (t) => byItem(t.stream(orders, { strict, quiet: '1m' })).to(out))
    }
    for (const staysStrict of [true, false]) {
      const d = driver(build(true), { partitions: 2 })
      for (const timestampMs of [1, 4, 5, 2, 3]) {
        const partition = timestampMs === 2 || timestampMs === 3 ? 1 : 0
        await d.send(orders, 'any', `at ${timestampMs}`, { timestampMs, partition })
      }
      assert.deepEqual(values(d.read(out)), ['at 1', 'at 2', 'at 3'])
      const next = await d.upgrade(build(staysStrict))
      assert.deepEqual(values(next.read(out)), staysStrict ? [] : ['at 4', 'at 5'])
      await next.advance('62s')
      assert.deepEqual(values(next.read(out)), staysStrict ? ['at 4', 'at 5'] : [])
    }
  })

  it('are in order if they return to the tasks that wrote them', async () => {
    const d = await onBacklog([[1, 2, 3]], (t) => {
      const stream = t.stream(orders)
      const again = stream.keyBy('again', (_, key) => key, string).map((at) => `again ${at}`)
      again
        .merge(stream)
        .reduce('last', (_, at) => at)
        .updates({ every: 'record' })
        .to(out)
    })
    const expected = [1, 2, 3].flatMap((ms) => [`at ${ms}`, `again at ${ms}`])
    assert.deepEqual(values(d.read(out)), expected)
  })
})

describe('offset metadata', () => {
  it('carries the progress of a sort buffer, and ignores what other programs wrote', () => {
    const progress = {
      timeMs: -1,
      reachedMs: 7,
      processed: { toOffset: 9, last: { ms: 0, tie: '\xff\0', offset: 3 } },
    }
    assert.deepEqual(progressIn(metadataOf('', progress)), progress)
    const ofTable = { timeMs: -1, reachedMs: -1, delayMs: 0 }
    assert.deepEqual(progressIn(metadataOf('id', ofTable)), ofTable)
    assert.equal(metadataOf('id', {}), 'id')
    assert.deepEqual(progressIn('id 12'), { timeMs: 12, reachedMs: -1 })
    assert.deepEqual(progressIn('AgAAAZN0 by 5'), {})
  })
})

describe('a lookup on a backlog', () => {
  const expected = ['at 5: undefined', 'at 15: 1', 'at 25: 2', 'at 35: undefined']
  const later = <T>(value: T) => new Promise<T>((resolve) => setImmediate(resolve, value))
  const priced = (at: string, price: number | undefined) => `${at}: ${price}`

  it('sees the row of its own time after mapAsync', async () => {
    const d = await onBacklog([[5, 15, 25, 35], []], (t) => {
      const table = t.table('prices', prices)
      byItem(t.stream(orders)).mapAsync('call', later).leftLookup(table, priced).to(out)
    })
    assert.deepEqual(values(d.read(out)), expected)
  })

  it('sees the row of its own time in a table that mapAsync feeds', async () => {
    const d = await onBacklog([[5, 15, 25], []], (t) => {
      const mapped = t.stream(prices).mapAsync('call', later)
      const table = mapped.reduce('prices', (_, price) => price)
      byItem(t.stream(orders)).leftLookup(table, priced).to(out)
    })
    assert.deepEqual(values(d.read(out)), expected.slice(0, 3))
  })

  for (const between of ['a merged stream', 'rows of other keys', 'rows of the same key']) {
    it(`waits only for the calls that matter, with ${between} in between`, async () => {
      const more = { ...orders, name: 'more' }
      const stopped = app('shop', (t) => t.stream({ ...orders, name: 'nothing' }).to(out))
      const d = driver(stopped, { partitions: 1 })
      const isSameKey = between === 'rows of the same key'
      for (let timestampMs = 1; timestampMs <= 8; timestampMs++) {
        if (between === 'a merged stream') await d.send(more, 'tea', 'more', { timestampMs })
        else await d.send(prices, isSameKey ? 'tea' : 'rum', timestampMs, { timestampMs })
        await d.send(orders, 'tea', 'order', { timestampMs })
      }
      const calls = { running: 0, most: 0 }
      const batches: unknown[][] = []
      const call = async () => {
        calls.most = Math.max(calls.most, ++calls.running)
        await later(0)
        return calls.running--
      }
      const shop = app('shop', (t) => {
        const table = t.table('prices', prices)
        const called = t.stream(orders).merge(t.stream(more)).mapAsync('call', call)
        const found = called.leftLookup(table, (_, price) => price ?? 0)
        found.sink('save', (rows) => void batches.push(values(rows)))
      })
      await d.upgrade(shop)
      if (isSameKey) assert.deepEqual(batches.flat(), [1, 2, 3, 4, 5, 6, 7, 8])
      else assert.deepEqual([calls.most, batches.length], [batches.flat().length, 1])
    })
  }

  for (const isRestarted of [false, true]) {
    it(`sees a row until its tombstone${isRestarted ? ', after a restart' : ''}`, async () => {
      const shop = app('shop', (t) => {
        const table = t.table('prices', prices, { time: (price) => 10 * price })
        t.stream(orders, { time: Number }).leftLookup(table, priced).to(out)
      })
      const stopped = app('shop', (t) => t.stream({ ...orders, name: 'nothing' }).to(out))
      const d = driver(isRestarted ? shop : stopped, { partitions: 1 })
      // Each record is written 1000 ms after its event time.
      await d.send(prices, 'tea', 1, { timestampMs: 1010 })
      await d.upgrade(stopped)
      await d.send(prices, 'tea', null, { timestampMs: 1020 })
      await d.send(prices, 'tea', 3, { timestampMs: 1030 })
      for (const at of [15, 25, 35])
        await d.send(orders, 'tea', `${at}`, { timestampMs: 1000 + at })
      await d.upgrade(shop)
      assert.deepEqual(values(d.read(out)), ['15: 1', '25: undefined', '35: 3'])
    })
  }
})
