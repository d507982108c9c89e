/** Tests programs whose producers have fast clocks, either always or for one batch. */
import assert from 'node:assert/strict'
import { app, json, string, topic, tumbling } from '../../libraries/streams/app.ts'
import { Site } from './backlog/site.ts'

const DAY_MS = 86_400_000
const topicOf = (name: string) => topic(name, { key: string, value: json<number>() })

function recordsOf(site: Site, length: number, aheadMs: number, stepMs: number, key = 'a') {
  const startMs = Math.floor(site.client.clock.nowMs()) + aheadMs
  return Array.from({ length }, (_, value) => ({
    key,
    value,
    timestampMs: startMs + value * stepMs,
  }))
}

/** Starts a program, and returns a function that counts the records of 'a' in closed windows. */
async function startCounting(site: Site, isPunctual: boolean, options = {}): Promise<() => number> {
  await site.create('orders', 1)
  if (isPunctual) await site.write('orders', recordsOf(site, 5, 0, 0, 'punctual'))
  let sum = 0
  const shop = app('shop', (t) => {
    t.stream(topicOf('orders'), options)
      .filter((_, key) => {
        if (key === 'failing') throw new RangeError('the order is not accepted')
        return key === 'a'
      })
      .window(tumbling(100, { grace: 0 }))
      .count('counts')
      .final()
      .each('note', {}, (count) => {
        sum += count
      })
  })
  await site.start('a', () => shop)
  await site.runFor(500)
  return () => sum
}

/** Writes 0 for each order that finds the row of its time. */
const matching = app('shop', (t) => {
  t.stream(topicOf('orders'))
    .lookup(t.table('rows', topicOf('rows')), (order, row) => row - order)
    .to(topicOf('out'))
})

describe('a producer that retries for two minutes', () => {
  for (const isNew of [false, true]) {
    it(`loses no record in ${isNew ? 'an empty' : 'a quiet'} partition`, () =>
      Site.play('retries', async (site) => {
        await site.create('orders', 2)
        await site.create('out', 1)
        const shop = app('shop', (t) => {
          t.stream(topicOf('orders'))
            .keyBy('all', () => 'all', string)
            .window(tumbling('10s', { grace: 0 }))
            .count('counts')
            .final()
            .to(topicOf('out'), () => 'all')
        })
        const at = (partition: number) => [{ ...recordsOf(site, 1, 0, 0)[0]!, partition }]
        if (!isNew) await site.write('orders', at(1))
        await site.start('a', () => shop)
        const retried = at(1)
        for (let left = 12; left > 0; left--) {
          await site.write('orders', at(0))
          await site.runFor(10_000)
        }
        await site.write('orders', retried)
        await site.runFor(1000)
        await site.write('orders', [...at(0), ...at(1)])
        const counts = await site.read('out', 12)
        assert.equal(
          counts.reduce((sum, [, count]) => sum + Number(count), 0),
          isNew ? 13 : 14,
        )
      }))
  }
})

describe('a past outlier in a replay into a running application', () => {
  for (const before of [['failing'], ['failing', 'failing'], ['other', 'failing'], ['other']]) {
    it(`waits for the next records, if it follows [${before}]`, () =>
      Site.play('replay', async (site) => {
        await site.create('dead', 1)
        const sum = await startCounting(site, false, { deadLetter: 'dead' })
        const writes = [
          ...before.map((key, at) => recordsOf(site, 1, (at - before.length) * DAY_MS, 0, key)),
          recordsOf(site, 1, -DAY_MS / 2, 0, 'outlier'),
          recordsOf(site, 5, -DAY_MS + 1000, 100),
          recordsOf(site, 1, -DAY_MS + 5000, 0, 'end'),
        ]
        for (const records of writes) {
          await site.write('orders', records)
          // Only the records before the outlier are given the time to pass the wait of 5 s.
          await site.runFor(before.includes(records[0]!.key) ? 7000 : 2000)
        }
        assert.equal(sum(), 5)
      }))
  }
})

describe('records from fast clocks', () => {
  for (const count of [33, 50]) {
    for (const hasKeyBy of [false, true]) {
      it(`find their rows in a run of ${count} ${hasKeyBy ? 'after keyBy' : 'in their task'}`, () =>
        Site.play('lookup', async (site) => {
          for (const name of ['rows', 'orders', 'out']) await site.create(name, 1)
          const records = recordsOf(site, count, 120_000, 1000)
          await site.write('orders', recordsOf(site, 1, -600_000, 0, 'old'))
          await site.write(
            'rows',
            records.map((one) => ({ ...one, key: `${one.value}` })),
          )
          await site.write(
            'orders',
            records.map((one) => ({ ...one, key: `${one.value}` })),
          )
          const shop = app('shop', (t) => {
            const orders = t.stream(topicOf('orders'))
            const keyed = hasKeyBy ? orders.keyBy('by-key', (_, key) => key, string) : orders
            keyed
              .lookup(t.table('rows', topicOf('rows')), (order, row) => row - order)
              .to(topicOf('out'))
          })
          await site.start('a', () => shop)
          const found = await site.read('out', count)
          assert.deepEqual(
            found.map(([, value]) => value),
            Array(count).fill(0),
          )
        }))
    }
  }

  for (const [aheadCount, delayedCount] of [
    [1, 2],
    [1, 31],
    [1, 32],
    [3, 50],
    [20, 200],
  ] as const) {
    it(`find their rows, as do ${delayedCount} earlier records behind ${aheadCount}`, () =>
      Site.play('past', async (site) => {
        for (const name of ['rows', 'orders', 'out']) await site.create(name, 1)
        const delayed = recordsOf(site, delayedCount, -300_000, 100)
        const ahead = recordsOf(site, aheadCount, -60_000, 1).map((one) => {
          return { ...one, key: `ahead ${one.value}` }
        })
        await site.write('rows', [...delayed, ...ahead])
        await site.write('orders', [
          ...recordsOf(site, 5, -360_000, 0, 'old'),
          ...ahead,
          ...delayed,
        ])
        await site.start('a', () => matching)
        const expected = [...ahead, ...delayed].map(({ key }) => [key, 0])
        assert.deepEqual(await site.read('out', expected.length), expected)
      }))
  }

  for (const count of [1, 3, 40]) {
    for (const where of ['in their task', 'after keyBy', 'with wait']) {
      const options = where === 'with wait' ? ({ wait: '1s' } as const) : {}
      const shop = app('shop', (t) => {
        const orders = t.stream(topicOf('orders'))
        const keyed = where === 'after keyBy' ? orders.keyBy('by', (_, key) => key, string) : orders
        keyed
          .leftLookup(t.table('rows', topicOf('rows')), options, (_, row) => row ?? -1)
          .to(topicOf('out'))
      })
      const rowAt = (site: Site, key: string, value: number, ms: number) => {
        return site.write('rows', [{ ...recordsOf(site, 1, ms, 0, key)[0]!, value }])
      }

      it(`see the rows of the next record, if ${count} begin a backlog, ${where}`, () =>
        Site.play('first', async (site) => {
          for (const name of ['rows', 'orders', 'out']) await site.create(name, 1)
          for (const minutes of [9, 6, 3]) await rowAt(site, 'a', minutes, -minutes * 60_000)
          await site.write('orders', [
            ...recordsOf(site, count, 1_800_000, 0),
            ...recordsOf(site, 2, -300_000, 0),
          ])
          await site.start('a', () => shop)
          assert.deepEqual(await site.read('out', count + 2), Array(count + 2).fill(['a', 6]))
        }))

      for (const followers of [0, 2]) {
        it(`find a new row, if ${count} precede ${followers} in a sparse backlog, ${where}`, () =>
          Site.play('sparse', async (site) => {
            for (const name of ['rows', 'orders', 'out']) await site.create(name, 1)
            await rowAt(site, 'old', 1, -900_000)
            await rowAt(site, 'a', 1, -300_000)
            await site.write('orders', [
              ...recordsOf(site, 1, -600_000, 0, 'old'),
              ...recordsOf(site, count, 1_800_000, 0),
              ...recordsOf(site, followers, -200_000, 0, 'old'),
            ])
            await site.start('a', () => shop)
            const found = await site.read('out', 1 + count + followers)
            assert.deepEqual(new Set(found.map(([, value]) => value)), new Set([1]))
          }))
      }
    }
  }

  it('do not count as earlier lookups if maxAhead rejects them', () =>
    Site.play('rejected', async (site) => {
      for (const name of ['rows', 'orders', 'out', 'dead']) await site.create(name, 1)
      const punctual = recordsOf(site, 1, -60_000, 0)
      await site.write('rows', punctual)
      await site.write('orders', [
        ...recordsOf(site, 1, -600_000, 0, 'old'),
        ...punctual,
        ...recordsOf(site, 2, -400_000, 0, 'delayed'),
        ...recordsOf(site, 40, 1_800_000, 0, 'wrong'),
      ])
      const shop = app('shop', (t) => {
        t.stream(topicOf('orders'), { maxAhead: '10s', deadLetter: 'dead' })
          .leftLookup(t.table('rows', topicOf('rows')), (_, row) => row ?? -1)
          .filter((_, key) => key === 'a')
          .to(topicOf('out'))
      })
      await site.start('a', () => shop)
      assert.deepEqual(await site.read('out', 1), [['a', 0]])
    }))

  for (const [delayMs, expected] of [
    [1500, 0],
    [8000, -1],
  ] as const) {
    it(`wait 5 s in a new partition for a row that takes ${delayMs} ms`, () =>
      Site.play('wait', async (site) => {
        for (const name of ['rows', 'orders', 'out']) await site.create(name, 1)
        const shop = app('shop', (t) => {
          t.stream(topicOf('orders'))
            .leftLookup(t.table('rows', topicOf('rows')), { wait: '5s' }, (_, row) => row ?? -1)
            .to(topicOf('out'))
        })
        await site.start('a', () => shop)
        await site.write('orders', recordsOf(site, 1, 60_000, 0))
        await site.runFor(delayMs)
        const others = recordsOf(site, 2, 0, 0, 'other')
        await site.write('rows', [...others, ...recordsOf(site, 1, 0, 0)])
        assert.deepEqual(await site.read('out', 1), [['a', expected]])
      }))
  }

  for (const futureCount of [1, 2, 20]) {
    for (const hasRestart of [false, true]) {
      const when = hasRestart ? 'after a restart' : 'on a backlog'
      it(`give no newer row to a delayed record that follows ${futureCount} of them ${when}`, () =>
        Site.play('delayed', async (site) => {
          for (const name of ['rows', 'orders', 'out']) await site.create(name, 1)
          await site.write('orders', recordsOf(site, futureCount, 1_800_000, 0, 'wrong'))
          if (hasRestart) {
            await site.start('a', () => matching)
            await site.runFor(1000)
            await site.stop('a')
          }
          const records = recordsOf(site, 10, -300_000, 100)
          await site.write('rows', records)
          await site.write('orders', records.slice(0, 1))
          await site.start('a', () => matching)
          assert.deepEqual(await site.read('out', 1), [['a', 0]])
        }))
    }
  }

  for (const isPunctual of [false, true]) {
    const where = isPunctual ? 'after punctual ones' : 'in a new partition'

    it(`make no record late if a fast host writes alone for four seconds ${where}`, () =>
      Site.play('alone', async (site) => {
        const counted = await startCounting(site, isPunctual)
        for (let at = 0; at < 10; at++) {
          await site.write('orders', recordsOf(site, 300, 300_000, 1, 'fast'))
          await site.runFor(400)
        }
        await site.write('orders', recordsOf(site, 100, 0, 1))
        await site.write('orders', recordsOf(site, 1, 1000, 0, 'end'))
        await site.runFor(1000)
        assert.equal(counted(), 100)
        assert.equal(site.events.filter(({ event }) => event === 'streams.time_outlier').length, 1)
      }))

    it(`close each window when its time comes, if they keep arriving ${where}`, () =>
      Site.play('steady', async (site) => {
        const counted = await startCounting(site, isPunctual, { quiet: '30s' })
        for (let at = 1; at <= 16; at++) {
          await site.write('orders', recordsOf(site, 1, 42_000, 0))
          await site.runFor(5000)
          assert.equal(counted(), Math.max(0, at - 8), `after ${5 * at} s`)
        }
      }))
  }

  it('find a row with time that the same fast host has written', () =>
    Site.play('timed', async (site) => {
      for (const name of ['rows', 'orders', 'out']) await site.create(name, 1)
      const records = recordsOf(site, 50, 120_000, 1000)
      for (const name of ['rows', 'orders']) await site.write(name, records)
      const shop = app('shop', (t) => {
        const rows = t.table('rows', topicOf('rows'), { time: (_, __, one) => one.timestampMs })
        t.stream(topicOf('orders'))
          .lookup(rows, (order, row) => row - order)
          .to(topicOf('out'))
      })
      await site.start('a', () => shop)
      assert.deepEqual(await site.read('out', 50), Array(50).fill(['a', 0]))
    }))

  for (const [count, stepMs, pauseMs] of [
    [1, 0, 7000],
    [40, 0, 0],
    [40, 1000, 7000],
    [500, 1, 1000],
  ] as const) {
    it(`make no record late ${pauseMs} ms after one batch of ${count}`, () =>
      Site.play('batch', async (site) => {
        const counted = await startCounting(site, true)
        await site.write('orders', recordsOf(site, count, 1_800_000, stepMs))
        await site.runFor(pauseMs)
        await site.write('orders', recordsOf(site, 100, 0, 1))
        await site.write('orders', recordsOf(site, 1, 1000, 0, 'end'))
        await site.runFor(1000)
        assert.equal(counted(), 100)
      }))
  }

  for (const [count, aheadMs, pauseMs] of [
    [1, 1_800_000, 1500],
    [20, 60_000, 4000],
    [1, DAY_MS, 500],
  ] as const) {
    it(`make no record of a live replay late, if ${count} are ${aheadMs} ms ahead of it`, () =>
      Site.play('replay', async (site) => {
        const counted = await startCounting(site, false)
        await site.write('orders', recordsOf(site, 40, -DAY_MS, 0, 'first'))
        await site.write('orders', recordsOf(site, count, aheadMs - DAY_MS, 0, 'wrong'))
        await site.runFor(pauseMs)
        await site.write('orders', recordsOf(site, 100, -DAY_MS, 1))
        // A gap that keeps pace with the wall clock does not wait.
        await site.runFor(15_000)
        await site.write('orders', recordsOf(site, 1, -DAY_MS, 0, 'end'))
        await site.runFor(1000)
        assert.equal(counted(), 100)
      }))
  }

  it('make no record late if a live replay begins with one', () =>
    Site.play('first', async (site) => {
      const counted = await startCounting(site, false)
      await site.write('orders', recordsOf(site, 1, 1_800_000 - DAY_MS, 0, 'wrong'))
      await site.runFor(1500)
      await site.write('orders', recordsOf(site, 100, -DAY_MS, 1))
      await site.write('orders', recordsOf(site, 1, 1000 - DAY_MS, 0, 'end'))
      await site.runFor(1000)
      assert.equal(counted(), 100)
    }))

  it('never move the clock if the program declares maxAhead', () =>
    Site.play('declared', async (site) => {
      await site.create('dead', 1)
      const counted = await startCounting(site, false, { maxAhead: '10s', deadLetter: 'dead' })
      for (const stepMs of [0, 30_000]) {
        await site.write('orders', recordsOf(site, 40, 60_000, stepMs))
        await site.runFor(4000)
      }
      await site.write('orders', recordsOf(site, 100, 0, 1))
      await site.write('orders', recordsOf(site, 1, 1000, 0, 'end'))
      await site.runFor(1000)
      assert.equal(counted(), 100)
    }))
})
