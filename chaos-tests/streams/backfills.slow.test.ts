/** Tests the warnings about records whose event time is long past. */
import assert from 'node:assert/strict'
import { app, json, string, topic } from '../../libraries/streams/app.ts'
import { Site } from './backlog/site.ts'

const numbers = (name: string) => topic(name, { key: string, value: json<number>() })
const DAY_MS = 86_400_000
const UNLISTED = Array.from({ length: 30 }, (_, at) => `unlisted-${at}`)

const logged = (site: Site, event: string, field: string) =>
  site.events.filter((one) => one.event === event).map((one) => one[field])

describe('backfills', () => {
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
