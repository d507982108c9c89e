/** Tests lookups by records that are older than the rows of their keys. */
import assert from 'node:assert/strict'
import { app, json, string, topic } from '../../libraries/streams/app.ts'
import { Site } from './backlog/site.ts'

const numbers = (name: string) => topic(name, { key: string, value: json<number>() })
const HOUR_MS = 3_600_000
const KEYS = Array.from({ length: 50 }, (_, at) => `key-${at}`)
const FORMS = ['directly', 'through map', 'after keyBy', 'after mapAsync'] as const

const pricer = (form: (typeof FORMS)[number], backdate?: boolean) => () =>
  app('pricer', (t) => {
    const rows = t.table('rows', numbers('catalog'), { backdate })
    let sales = t.stream(numbers('sales'), { deadLetter: 'dead' })
    if (form === 'after keyBy') sales = sales.keyBy('by-key', (_, key) => key, string)
    if (form === 'after mapAsync') sales = sales.mapAsync('call', async (sale) => sale)
    sales
      .leftLookup(form === 'through map' ? rows.map('all', Number) : rows, (_, row) => row ?? -1)
      .to(numbers('priced'))
  })

async function create(site: Site) {
  for (const one of ['sales', 'priced', 'dead']) await site.create(one, 2)
  await site.create('catalog', 2, { 'cleanup.policy': 'compact' })
}

function write(site: Site, name: string, keys: string[], value: number | null, hoursAgo: number) {
  const timestampMs = Math.floor(site.client.clock.nowMs() - hoursAgo * HOUR_MS)
  return site.write(
    name,
    keys.map((key) => ({ key, value, timestampMs })),
  )
}

const pricesOf = async (site: Site, count: number) =>
  (await site.read('priced', count)).map(([, price]) => price)

describe('a lookup at the first start', () => {
  for (const form of FORMS) {
    for (const backdate of [true, false]) {
      it(`stops at a newer row ${form}, and continues with backdate: ${backdate}`, () =>
        Site.play('export', async (site) => {
          await create(site)
          await write(site, 'catalog', KEYS, 5, 0)
          await write(site, 'sales', KEYS, 1, 1)
          for (const name of ['a', 'b']) {
            const run = await site.start(name, pricer(form))
            await site.runFor(2000)
            assert.match(run.health().reason!, /backdate: true/)
          }
          await site.start('c', pricer(form, backdate))
          assert.deepEqual(await pricesOf(site, 50), Array(50).fill(backdate ? 5 : -1))
        }))
    }

    it(`does not stop ${form} for an unknown key, nor for a newer row after a later start`, () =>
      Site.play('right', async (site) => {
        await create(site)
        await write(site, 'catalog', KEYS.slice(0, 25), 5, 2)
        await write(site, 'catalog', KEYS.slice(0, 25), 6, 0)
        await write(site, 'sales', KEYS, 1, 1)
        await site.start('a', pricer(form))
        const prices = await pricesOf(site, 50)
        assert.deepEqual(prices.sort(), [...Array(25).fill(-1), ...Array(25).fill(5)])
        await site.stop('a')
        await write(site, 'sales', ['new'], 1, 0)
        await site.runFor(20_000)
        await write(site, 'catalog', ['new'], 7, 0)
        await site.start('b', pricer(form))
        assert.equal((await pricesOf(site, 51)).length, 51)
      }))
  }

  it('backdates only the oldest row of a key', () =>
    Site.play('versions', async (site) => {
      await create(site)
      for (const [at, price] of [5, 6, null, 7].entries())
        await write(site, 'catalog', ['tea'], price, 8 - 2 * at)
      for (const hoursAgo of [9, 7, 5, 3, 1]) await write(site, 'sales', ['tea'], 1, hoursAgo)
      await site.start('a', pricer('through map', true))
      assert.deepEqual(await pricesOf(site, 5), [5, 5, 6, -1, 7])
    }))

  it('does not backdate a row after a deletion that the lookups have passed', () =>
    Site.play('returned', async (site) => {
      await create(site)
      await write(site, 'catalog', ['tea'], 5, 9)
      await write(site, 'catalog', ['tea'], null, 8)
      await write(site, 'sales', ['tea'], 1, 7)
      await site.start('a', pricer('directly', true))
      assert.deepEqual(await pricesOf(site, 1), [-1])
      await site.stop('a')
      await write(site, 'sales', ['tea', 'new'], 1, 2)
      await write(site, 'catalog', ['tea', 'new'], 7, 1)
      await site.start('b', pricer('directly', true))
      assert.deepEqual((await site.read('priced', 3)).map(String).sort(), [
        'new,7',
        'tea,-1',
        'tea,-1',
      ])
    }))

  it('still stops after a restart in the middle of the backlog', () =>
    Site.play('restarted', async (site) => {
      await create(site)
      await write(site, 'catalog', KEYS, 5, 3)
      await write(site, 'sales', KEYS, 1, 2)
      await write(site, 'sales', ['new'], 1, 1)
      await write(site, 'catalog', ['new'], 5, 0)
      for (const name of ['a', 'b']) {
        const run = await site.start(name, pricer('directly'))
        await site.runFor(2000)
        assert.match(run.health().reason!, /backdate: true/)
      }
      await site.start('c', pricer('directly', true))
      assert.deepEqual(await pricesOf(site, 51), Array(51).fill(5))
    }))
})

describe('a lookup that misses', () => {
  const time = (_value: unknown, _key: unknown, one: { timestampMs: number }) => one.timestampMs
  for (const [name, options] of Object.entries({ 'no time': {}, time: { time } })) {
    it(`takes the first row of the next second, in a derived table with ${name}`, () =>
      Site.play('first row', async (site) => {
        await create(site)
        const atMs = Math.floor(site.client.clock.nowMs()) - HOUR_MS
        const rows = [0, 1, 5, 6, null, 7].map((value, at) => {
          return { key: 'tea', value, timestampMs: atMs + 100 * (at + 1) }
        })
        await site.write('catalog', rows)
        await site.write('sales', [{ key: 'tea', value: 1, timestampMs: atMs }])
        const program = app('pricer', (t) => {
          const priced = t
            .table('rows', numbers('catalog'), options)
            .filter('not-free', Boolean)
            .map('dear', (price) => (price > 1 ? price : null))
          t.stream(numbers('sales'))
            .leftLookup(priced, (_, row) => row ?? -1)
            .to(numbers('priced'))
        })
        await site.start('a', () => program)
        assert.deepEqual(await pricesOf(site, 1), [5])
      }))
  }

  for (const form of ['directly', 'through map', 'after keyBy'] as const) {
    it(`finds a punctual row behind one from a fast clock in a backlog, ${form}`, () =>
      Site.play('hidden row', async (site) => {
        for (const one of ['sales', 'catalog', 'priced', 'dead']) await site.create(one, 1)
        const atMs = Math.floor(site.client.clock.nowMs()) - HOUR_MS
        await site.write('catalog', [
          { key: 'fast', value: 1, timestampMs: atMs + 9000 },
          { key: 'tea', value: 2, timestampMs: atMs + 100 },
          { key: 'cups', value: 3, timestampMs: atMs + 1300 },
        ])
        const sales = ['tea', 'cups'].map((key) => ({ key, value: 1, timestampMs: atMs + 200 }))
        await site.write('sales', sales)
        await site.start('a', pricer(form))
        assert.deepEqual(await pricesOf(site, 2), [2, -1])
      }))
  }

  it('delays live results by a second however many miss, and gives them again on a backlog', () =>
    Site.play('live misses', async (site) => {
      for (const one of ['sales', 'catalog', 'live', 'backlog']) await site.create(one, 1)
      const nowMs = () => Math.floor(site.client.clock.nowMs())
      const delaysMs: number[] = []
      const programOf = (name: string) => () =>
        app(name, (t) => {
          const rows = t.table('rows', numbers('catalog'), { backdate: false })
          t.stream(numbers('sales'))
            .leftLookup(rows.filter('not-free', Boolean), (writtenMs, row) => {
              delaysMs.push(nowMs() - writtenMs)
              return row ?? -1
            })
            .to(numbers(name))
        })
      const sell = (key: string) => site.write('sales', [{ key, value: nowMs() }])
      const list = (key: string, value: number, aheadMs = 0) =>
        site.write('catalog', [{ key, value, timestampMs: nowMs() + aheadMs }])
      await site.start('a', programOf('live'))
      await list('tea', 1)
      await sell('tea')
      const expected = [['tea', 1]]
      for (let round = 2; round < 18; round++) {
        await site.runFor(250)
        await list(`fast ${round}`, round, 200)
        for (const key of ['none', 'tea', `fast ${round}`, `late ${round}`]) await sell(key)
        await site.runFor(5)
        for (const price of [0, round, 99]) await list(`late ${round}`, price)
        await list('tea', round)
        expected.push(['none', -1], ['tea', round - 1])
        expected.push([`fast ${round}`, round], [`late ${round}`, round])
      }
      assert.deepEqual(await site.read('live', expected.length), expected)
      assert.ok(delaysMs[0]! < 200, `a hit took ${delaysMs[0]} ms`)
      assert.ok(Math.max(...delaysMs) < 1300, `a result took ${Math.max(...delaysMs)} ms`)
      await site.start('b', programOf('backlog'))
      assert.deepEqual(await site.read('backlog', expected.length), expected)
    }))
})

describe('a row whose time has not come', () => {
  const time = (_value: unknown, _key: unknown, one: { timestampMs: number }) => one.timestampMs
  for (const form of ['through map', 'beside groupBy'] as const) {
    for (const aheadMs of [5000, 20_000]) {
      it(`is looked up ${form} only from its time, ${aheadMs} ms later`, () =>
        Site.play('scheduled', async (site) => {
          for (const one of ['sales', 'catalog', 'live', 'backlog']) await site.create(one, 1)
          const programOf = (name: string) => () =>
            app(name, (t) => {
              const rows = t.table('rows', numbers('catalog'), { time })
              if (form === 'beside groupBy') rows.groupBy('all', () => 'all', string).count('n')
              t.stream(numbers('sales'))
                .lookup(form === 'through map' ? rows.map('same', Number) : rows, (_, row) => row)
                .to(numbers(name))
            })
          const send = async (name: string, value: number, inMs = 0) => {
            await write(site, name, ['tea'], value, -inMs / HOUR_MS)
            await site.runFor(1200)
          }
          await site.start('a', programOf('live'))
          await send('catalog', 100)
          await send('catalog', 200, aheadMs)
          await send('sales', 1)
          await site.runFor(aheadMs)
          await send('sales', 1)
          // A host with a fast clock finds the row that it has written.
          for (const name of ['catalog', 'sales']) await send(name, 300, 600_000)
          await site.start('b', programOf('backlog'))
          for (const name of ['live', 'backlog']) {
            const prices = (await site.read(name, 3)).map(([, price]) => price)
            assert.deepEqual(prices, [100, 200, 300], name)
          }
        }))
    }
  }

  const priced = (name: string, isMapped: boolean) => () =>
    app(name, (t) => {
      const rows = t.table('rows', numbers('catalog'), { time })
      t.stream(numbers('sales'))
        .leftLookup(isMapped ? rows.map('same', Number) : rows, (_, row) => row ?? -1)
        .to(numbers(name))
    })

  for (const isMapped of [false, true]) {
    it(`is found ${isMapped ? 'through map' : 'directly'} by a stream of only future records`, () =>
      Site.play('first', async (site) => {
        for (const one of ['sales', 'catalog', 'live', 'backlog']) await site.create(one, 1)
        await write(site, 'catalog', ['tea'], 100, 1)
        await write(site, 'catalog', ['cup'], 5, -1 / 6)
        await site.start('a', priced('live', isMapped))
        await write(site, 'sales', ['tea', 'cup'], 1, -1 / 6)
        await site.runFor(2000)
        await site.start('b', priced('backlog', isMapped))
        for (const name of ['live', 'backlog']) {
          const prices = (await site.read(name, 2)).map(([, price]) => price)
          assert.deepEqual(prices, [100, 5], name)
        }
      }))
  }

  it('outlasts a drain, and the error of the next version tells when to drain again', () =>
    Site.play('drained', async (site) => {
      for (const one of ['sales', 'catalog', 'live']) await site.create(one, 1)
      const drain = async (name: string) => {
        site.isDraining = true
        await site.all.ask((await site.start(name, priced('live', true))).finished)
        site.isDraining = false
      }
      await write(site, 'catalog', ['tea'], 200, -20_000 / HOUR_MS)
      await drain('a')
      await assert.rejects(site.start('b', priced('live', false)), /time of any future row/)
      site.running.delete('b')
      await site.runFor(20_000)
      await drain('c')
      await site.start('d', priced('live', false))
      await write(site, 'sales', ['tea'], 1, 0)
      assert.deepEqual(await site.read('live', 1), [['tea', 200]])
    }))
})
