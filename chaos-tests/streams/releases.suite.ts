/** Tests releases that change a program, and the reference programs, on a simulated cluster. */
import assert from 'node:assert/strict'
import { seeds } from '../../base/testing/test-run.ts'
import { app, json, string, topic, tumbling } from '../../libraries/streams/app.ts'
import { Site } from './backlog/site.ts'
import { expectedOf, linesOf } from './model/play.ts'
import { DEAD, results } from './model/programs.ts'

const orders = topic('orders', { key: string, value: json<number>() })
const out = { ...orders, name: 'out' }
const rowsOf = (count: number, valueAt = (at: number) => at) => {
  return Array.from({ length: count }, (_, at) => ({ key: `k${at}`, value: valueAt(at) }))
}

describe('a release', () => {
  it('that removes a keyBy starts only after its topic has been drained', async () => {
    await Site.play('drain', async (site) => {
      const release = (isRekeyed: boolean) => () => {
        return app('shop', (t) => {
          const stream = t.stream(orders)
          ;(isRekeyed ? stream.keyBy('by-value', String, string) : stream).to(out)
        })
      }
      for (const name of ['orders', 'out']) await site.create(name, 3)
      await site.start('a', release(true), 1000)
      await site.write('orders', rowsOf(200))
      await site.runFor(300)
      await site.stop('a')
      await site.runFor(100)
      await site.write(
        'orders',
        rowsOf(100, (at) => 200 + at),
      )
      await assert.rejects(
        site.start('b', release(false)),
        /no longer reads shop-by-value-repartition/,
      )
      site.kill('b')
      site.isDraining = true
      const draining = await site.start('a', release(true))
      await site.all.ask(draining.finished)
      site.isDraining = false
      await site.start('a', release(false))
      const found = (await site.read('out', 300)).map(([, value]) => value as number)
      assert.deepEqual(
        found.sort((a, b) => a - b),
        rowsOf(300).map(({ value }) => value),
      )
    })
  })

  it('that fails to start leaves the previous one able to run', async () => {
    await Site.play('failed', async (site) => {
      const release = (isGrouped: boolean) => () => {
        return app('shop', (t) => {
          const rows = t.table('rows', orders)
          if (isGrouped) rows.groupBy('groups', String, string).count('counts')
          else t.stream(out).lookup(rows, Number)
        })
      }
      await site.create('orders', 2)
      await site.create('out', 3)
      await site.write('orders', rowsOf(10))
      await site.start('a', release(true))
      await site.runFor(1000)
      await site.stop('a')
      await assert.rejects(site.start('b', release(false)), /not co-partitioned/)
      site.kill('b')
      await site.start('a', release(true))
    })
  })

  it('that fails to start reports no second error for work that was in flight', async () => {
    await Site.play('rejected', async (site) => {
      const release = (group: string) => () => {
        return app('shop', (t) => {
          t.table('rows', orders)
            .groupBy('groups', () => group, string)
            .count('counts')
        })
      }
      await site.create('orders', 3)
      await site.write('orders', rowsOf(1))
      await site.start('a', release('old'))
      await site.runFor(1000)
      await site.stop('a')
      await assert.rejects(site.start('b', release('new')), /function of groups/)
      const run = site.running.get('b')!
      await site.all.ask(run.end())
      run.fail(new Error('the client is closed'))
      await site.runFor(9000)
      site.kill('b')
      assert.deepEqual(
        site.lines.filter((line) => line.startsWith('b ended')),
        [],
      )
    })
  })

  for (const hasCheck of [true, false]) {
    const outcome = hasCheck ? 'stops the old process' : 'stops if the old one has had its rows'
    it(`that adds an operator to a table while an old process is frozen ${outcome}`, async () => {
      await Site.play('canary', async (site) => {
        const plain = () => app('shop', (t) => t.table('rows', orders))
        const mapped = () => app('shop', (t) => ({ n: t.table('rows', orders).map('n', Number) }))
        await site.create('orders', 4)
        await site.write(
          'orders',
          rowsOf(20, () => 1),
        )
        const old = await site.start('a', plain)
        // The library of the previous release does not look for other releases.
        if (!hasCheck) old.topology.checkCurrent = async () => {}
        await site.runFor(2000)
        site.all.cluster.sim.host('a').freeze()
        await site.start('b', mapped)
        await site.runFor(2000)
        await site.stop('b')
        site.all.cluster.sim.host('a').thaw()
        await site.write(
          'orders',
          rowsOf(20, () => 2),
        )
        await site.runFor(5000)
        if (hasCheck) assert.match(old.health().reason!, /another version of shop has started/)
        await site.stop('a')
        const next = mapped()
        if (!hasCheck) {
          await assert.rejects(
            site.start('c', () => next),
            /n has missed the changes/,
          )
          return site.kill('c')
        }
        const { n } = (await site.start('c', () => next)).queries.storesOf(next.made)
        await site.runFor(2000)
        for (const { key } of rowsOf(20)) assert.equal(await n.get(key), 2)
      })
    })
  }

  it('that groups a compacted table counts its rows once, on any machine', async () => {
    await Site.play('backfill', async (site) => {
      const plain = app('shop', (t) => t.table('rows', orders))
      const grouped = app('shop', (t) => ({
        counts: t.table('rows', orders).groupBy('groups', String, string).count('counts'),
      }))
      await site.create('orders', 3, { 'cleanup.policy': 'compact' })
      await site.write(
        'orders',
        rowsOf(100, () => 1),
      )
      let run = await site.start('a', () => plain)
      for (const [name, moved] of [
        ['b', 0],
        ['c', 30],
        ['d', 60],
      ] as const) {
        await site.runFor(3000)
        for (const running of [...site.running.keys()]) await site.stop(running)
        if (moved > 0)
          await site.write(
            'orders',
            rowsOf(moved, () => 2),
          )
        run = await site.start(name, () => grouped)
      }
      await site.runFor(3000)
      const { counts } = run.queries.storesOf(grouped.made)
      assert.deepEqual(await Promise.all([counts.get('1'), counts.get('2')]), [40, 60])
    })
  })
})

describe('a release with a changed key function', () => {
  const PARTITIONS = 4
  /** The releases differ only for rows with a negative value. */
  const release = (negative: string, name = 'n') =>
    app('shop', (t) => {
      const groupOf = (value: number) => (value < 0 ? negative : 'all')
      const rows = t.table('rows', orders, { partitioner: 'any' })
      return { n: rows.groupBy(`${name}-groups`, groupOf, string).count(name) }
    })
  const countsOf = (site: Site, name: string, { made }: ReturnType<typeof release>) => {
    const run = site.running.get(name)!
    const { n } = run.queries.storesOf(made, run.remote)
    return site.all.ask(Promise.all(['old', 'new'].map(async (key) => (await n.get(key)) ?? 0)))
  }

  for (const seed of seeds(4)) {
    it(`is rejected before it joins, while the old one is busy or killed (seed ${seed})`, () => {
      return Site.play(`changed key ${seed}`, async (site) => {
        const random = site.all.cluster.sim.random.split('rows')
        const old = release('old')
        await site.create('orders', PARTITIONS)
        await site.write('orders', [{ key: 'a', value: -1, partition: seed % PARTITIONS }])
        await site.write('orders', rowsOf(seed % 4 === 0 ? 10_000 : 10))
        await site.start('a', () => old, 1)
        await site.runFor(2000)
        let isWriting = true
        const write = async () => {
          for (let value = 0; isWriting; value++) {
            const rows = rowsOf(20, () => value)
            await site.send('orders', rows)
          }
        }
        const writing = write()
        const logged = site.events.length
        // Some of these starts coincide with a commit, and the last may find an open transaction.
        for (let left = 20; left > 0; left--) {
          await site.runFor(random.between(1, 10))
          if (left === 1 && seed % 2 === 0) site.kill('a')
          const started = site.start(`b${left}`, () => release('new'))
          await assert.rejects(started, /function of n-groups/)
          site.kill(`b${left}`)
        }
        assert.deepEqual(site.events.slice(logged), [])
        isWriting = false
        await site.all.ask(writing)
        await site.start('c', () => old)
        await site.runFor(15_000)
        assert.deepEqual(await countsOf(site, 'c', old), [1, 0])
      })
    })
  }

  for (const reached of [['old'], ['new'], ['old', 'new']]) {
    it(`is noticed if the first such rows reach ${reached.join(' and ')} while both run`, () => {
      return Site.play('together', async (site) => {
        await site.create('orders', PARTITIONS)
        await site.write('orders', rowsOf(20))
        const partitionOf = new Map<string, number>()
        for (const name of ['old', 'new']) await site.start(name, () => release(name))
        await site.runFor(2000)
        for (const name of reached) {
          const line = site.lines.findLast((one) => one.includes(`${name}: shop reads`))!
          partitionOf.set(name, Number(/orders-(\d)/.exec(line)![1]))
        }
        const rows = [...partitionOf].map(([key, partition]) => ({ key, partition, value: -1 }))
        await site.write('orders', rows)
        await site.runFor(2000)
        // The remaining process is given a partition with a row that the other has grouped.
        const [leaving, remaining] = reached[0] === 'old' ? ['old', 'new'] : ['new', 'old']
        await site.stop(leaving)
        const stopped = site.all.ask(site.running.get(remaining)!.finished)
        await assert.rejects(stopped, /function of n-groups/)
        site.kill(remaining)
        // A release that has grouped all these rows can continue. Otherwise names must change.
        const next = reached.length === 1 ? release(leaving) : release('new', 'renamed')
        await site.start('next', () => next)
        await site.runFor(3000)
        const expected = reached.at(-1) === 'old' ? [1, 0] : [0, reached.length]
        assert.deepEqual(await countsOf(site, 'next', next), expected)
      })
    })
  }
})

describe('a query', () => {
  it("finds any key of a table or of a handler's state from any instance", async () => {
    await Site.play('queries', async (site) => {
      const shop = app('shop', (t) => {
        const stream = t.stream(orders)
        const last = stream.each('last', { state: json<number>() }, (n, { state }) => state.set(n))
        return { last: last.state, counts: stream.count('counts') }
      })
      await site.create('orders', 4)
      const runs = [await site.start('a', () => shop), await site.start('b', () => shop)]
      for (const count of [1, 2]) {
        await site.write(
          'orders',
          rowsOf(12, (at) => at * count),
        )
        await site.runFor(1000)
        for (const run of runs) {
          const { last, counts } = run.queries.storesOf(shop.made, run.remote)
          for (const { key, value } of rowsOf(12)) {
            const found = await site.all.ask(Promise.all([last.get(key), counts.get(key)]))
            assert.deepEqual(found, [value * count, count])
          }
        }
      }
    })
  })

  it('finds the owner of a key with a window, and forgets expired windows', async () => {
    await Site.play('windows', async (site) => {
      const shop = app('shop', (t) => {
        const windows = t
          .stream(orders)
          .window(tumbling(10, { grace: 0, retention: 100 }))
          .count('windows')
        return { windows, finals: windows.final().count('finals') }
      })
      await site.create('orders', 4)
      const runs = [await site.start('a', () => shop), await site.start('b', () => shop)]
      for (const timestampMs of [0, 20, 1000]) {
        await site.write(
          'orders',
          rowsOf(12).map((row) => ({ ...row, timestampMs })),
        )
        await site.runFor(1000)
        for (const run of timestampMs === 0 ? [] : runs) {
          const { windows, finals } = run.queries.storesOf(shop.made, run.remote)
          const local = run.queries.storesOf(shop.made).finals
          for (const { key } of rowsOf(12)) {
            const windowed = { key, startMs: 0, endMs: 10 }
            const queries = [
              windows.get(key, 0),
              finals.get(windowed),
              local.get(windowed).catch(() => 1),
            ]
            assert.deepEqual(await site.all.ask(Promise.all(queries)), [
              timestampMs === 20 ? 1 : undefined,
              1,
              1,
            ])
          }
        }
      }
    })
  })
})

describe('a random program on a cluster', () => {
  for (const number of seeds(6, 1)) {
    // Neighbouring seeds have similar programs.
    const seed = number * 211
    it(`equals the reference interpreter with seed ${seed}, although instances are killed`, () => {
      return Site.play(`model ${seed}`, async (site) => {
        const random = site.all.cluster.sim.random.split('model')
        const { program, input, lines, hasFailedJoin } = expectedOf(random, seed, 2)
        site.lines.push(String(program))
        const build = () =>
          app('model', (t) => program.build(t, { options: {}, later: (run) => run() }))
        const sources = build().parts.flatMap((part) => part.sources.map(({ source }) => source!))
        const names = sources.filter(({ isOwn }) => !isOwn).map((source) => source.topic.name)
        for (const name of [...names, DEAD, results.name]) await site.create(name, 2)
        for (const name of program.topics.keys()) {
          await site.write(
            name,
            input.filter((one) => one.topic === name),
          )
        }
        for (const name of ['a', 'b', 'c']) {
          await site.start(name, build)
          await site.runFor(random.between(1, 600))
          if (random.chance(0.5) && name !== 'c') site.kill(name)
        }
        const found = await site.readRecords(results.name, lines.length)
        // The library stops if it cannot undo the change for which a join has failed.
        if (hasFailedJoin && site.lines.some((line) => / ended: .*cannot be undone/.test(line)))
          return
        assert.deepEqual(linesOf(program, found), lines)
      })
    })
  }
})
