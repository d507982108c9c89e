/** Tests the warnings about records whose event time is long past. */
import assert from 'node:assert/strict'
import { app, json, string, topic } from '../../libraries/streams/app.ts'
import { Site } from './backlog/site.ts'

const numbers = (name: string) => topic(name, { key: string, value: json<number>() })
const DAY_MS = 86_400_000
const UNLISTED = Array.from({ length: 30 }, (_, at) => `unlisted-${at}`)
const OUTPUTS = {
  plain: {},
  unlimited: { 'retention.ms': '-1' },
  long: { 'retention.ms': `${40 * DAY_MS}` },
  compacted: { 'cleanup.policy': 'compact' },
  restamped: { 'message.timestamp.type': 'LogAppendTime' },
}

const logged = (site: Site, event: string, field: string) =>
  site.events.filter((one) => one.event === event).map((one) => one[field])

describe('backfills', () => {
  it('warns once of each topic whose retention deletes the results', () =>
    Site.play('expired', async (site) => {
      await site.create('sales', 1)
      for (const [name, configs] of Object.entries(OUTPUTS)) await site.create(name, 1, configs)
      const copier = app('copier', (t) => {
        const sales = t.stream(numbers('sales'), { time: (atMs) => atMs })
        sales.keyBy('by-time', String, string).count('counts')
        for (const name of Object.keys(OUTPUTS)) sales.to(numbers(name))
      })
      await site.start('a', () => copier)
      for (let round = 0; round < 2; round++) {
        await site.write('sales', [{ key: 'tea', value: site.client.clock.nowMs() - 30 * DAY_MS }])
        await site.runFor(2000)
      }
      assert.deepEqual(logged(site, 'streams.results_expired', 'topic'), ['plain'])
    }))

  for (const [name, key, options, price, warned] of [
    ['explains a lookup that precedes its row', 'tea', {}, -1, ['catalog']],
    ['finds that row with the advised option', 'tea', { time: () => 0 }, 5, []],
    ['does not warn of a row that never exists', 'mud', {}, -1, []],
  ] as const) {
    it(name, () =>
      Site.play('lookup', async (site) => {
        for (const one of ['sales', 'catalog', 'priced']) await site.create(one, 1)
        await site.write('catalog', [{ key: 'tea', value: 5 }])
        const timestampMs = site.client.clock.nowMs() - DAY_MS
        await site.write(
          'sales',
          [...UNLISTED, key, key, key, key].map((key) => ({ key, value: 1, timestampMs })),
        )
        const pricer = app('pricer', (t) => {
          const catalog = t.table('rows', numbers('catalog'), options).map('catalog', (row) => row)
          t.stream(numbers('sales'))
            .leftLookup(catalog, (_, row) => row ?? -1)
            .to(numbers('priced'))
        })
        await site.start('a', () => pricer)
        assert.deepEqual((await site.read('priced', UNLISTED.length + 4)).at(-1), [key, price])
        assert.deepEqual(logged(site, 'streams.lookup_before_row', 'store'), warned)
      }),
    )
  }
})
