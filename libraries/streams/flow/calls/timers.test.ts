/** Tests timers, expiry and several topics in `each`. */
import assert from 'node:assert/strict'
import { app, json, string, topic } from '../../app.ts'
import { driver } from '../../testing/driver.ts'
import { RESULTS_PER_STEP } from '../windows/window-clock.ts'

const orders = topic('orders', { key: string, value: json<number>() })
const payments = topic('payments', { key: string, value: string })
const unpaid = topic('unpaid', { key: string, value: json<number>() })
const MINUTE_MS = 60_000

const matching = app('matching', (t) => {
  t.each(
    'match',
    { order: orders, payment: payments },
    {
      state: json<number>(),
      deadLetter: 'dead',
      onTimer: async ({ key, state, send }) => {
        if (state.get() === 13) throw new Error('unlucky')
        send(unpaid, key, state.get()!)
        state.delete()
      },
    },
    async (record, { state, timer }) => {
      if (record.from === 'order') {
        state.set(record.value)
        timer.in('10m')
      } else {
        state.delete()
        timer.cancel()
      }
    },
  )
})

describe('timers of each', () => {
  it('fire in several steps if there are many', async () => {
    const d = driver(matching, { partitions: 1 })
    const keys = Array.from({ length: 2 * RESULTS_PER_STEP + 1 }, (_, at) => `key-${at}`)
    await Promise.all(keys.map((key) => d.send(orders, key, 1)))
    await d.crash()
    await d.send(payments, 'other', 'card', { timestampMs: 10 * MINUTE_MS })
    assert.deepEqual(
      d
        .read(unpaid)
        .map(({ key }) => key)
        .sort(),
      keys.sort(),
    )
  })

  it('fire once in event time, before a later record of the key, despite crashes', async () => {
    const d = driver(matching, { partitions: 1 })
    for (const [at, key] of ['paid', 'late', 'never'].entries()) await d.send(orders, key, at)
    await d.send(orders, 'broken', 13)
    await d.crash()
    await d.send(payments, 'paid', 'card', { timestampMs: 9 * MINUTE_MS })
    assert.deepEqual(d.read(unpaid), [])
    await d.send(payments, 'late', 'card', { timestampMs: 11 * MINUTE_MS })
    await d.crash()
    await d.send(payments, 'other', 'card', { timestampMs: 30 * MINUTE_MS })
    assert.deepEqual(d.readRecords(unpaid), [
      { key: 'late', value: 1, timestampMs: 10 * MINUTE_MS, partition: 0 },
      { key: 'never', value: 2, timestampMs: 10 * MINUTE_MS, partition: 0 },
    ])
    assert.deepEqual(d.read({ ...unpaid, name: 'dead' }), [{ key: 'broken', value: 13 }])
  })

  for (const isMapped of [false, true]) {
    it(`fire before a later record of a stream${isMapped ? ' after mapAsync' : ''}`, async () => {
      const reminding = app('reminding', (t) => {
        const read = t.stream(orders)
        const stream = isMapped ? read.mapAsync('same', async (amount) => amount) : read
        stream.each(
          'remind',
          { onTimer: ({ key, send }) => send(unpaid, key, 1) },
          (n, { timer }) => (n > 0 ? timer.in('10m') : timer.cancel()),
        )
      })
      const d = driver(reminding, { partitions: 1 })
      await d.send(orders, 'late', 5)
      await d.send(orders, 'late', -5, { timestampMs: 15 * MINUTE_MS })
      assert.deepEqual(d.read(unpaid), [{ key: 'late', value: 1 }])
    })
  }

  it('repeat after keyBy, and follow the wall clock with idle', async () => {
    const ticking = app('ticking', (t) => {
      const all = t.stream(orders, { idle: '1s' }).keyBy('all', () => 'all', string)
      all.each(
        'tick',
        {
          onTimer: ({ key, timer, timestampMs, send }) => {
            send(unpaid, key, timestampMs)
            timer.in('2s')
          },
        },
        (_, { timer }) => timer.at(timer.dueMs ?? 2000),
      )
    })
    const d = driver(ticking)
    await d.send(orders, 'k', 1)
    await d.advance('8s')
    assert.deepEqual(
      d.read(unpaid).map(({ value }) => value),
      [2000, 4000, 6000],
    )
  })

  it('expire state that has not been set for the ttl', async () => {
    const counting = app('counting', (t) => {
      t.each('count', orders, { state: json<number>(), ttl: 100 }, (_, { state }) => {
        state.set((state.get() ?? 0) + 1)
      })
    })
    const d = driver(counting, { partitions: 1 })
    for (const key of ['gone', 'kept', 'again']) await d.send(orders, key, 0)
    await d.send(orders, 'kept', 0, { timestampMs: 99 })
    await d.send(orders, 'kept', 0, { timestampMs: 0 })
    await d.crash()
    await d.send(orders, 'again', 0, { timestampMs: 100 })
    assert.deepEqual(Object.fromEntries(d.store('count')), { kept: 3, again: 1 })
  })
})

describe('each among operators', () => {
  it('shares a topic with a stream, and sends tombstones with the headers', async () => {
    const both = app('both', (t) => {
      t.each('forget', orders, {}, async (_, { key, send }) => send(unpaid, key, null))
      return { counts: t.stream(orders).count('counts') }
    })
    const d = driver(both, { partitions: 1 })
    const headers = [{ key: 'trace', value: Buffer.from('t1') }]
    await d.send(orders, 'k', 1, { headers })
    assert.equal(await d.stores.counts.get('k'), 1)
    const raw = { ...unpaid, value: string }
    assert.deepEqual(d.readRecords(raw), [
      { key: 'k', value: null, timestampMs: 0, partition: 0, headers },
    ])
  })
})
