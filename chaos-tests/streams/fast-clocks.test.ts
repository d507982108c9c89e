/** Tests programs whose producers all have clocks that are two minutes ahead of their own. */
import assert from 'node:assert/strict'
import { app, json, string, topic, tumbling } from '../../libraries/streams/app.ts'
import { Site } from './backlog/site.ts'

const COUNT = 50
const topicOf = (name: string) => topic(name, { key: string, value: json<number>() })

/** Writes a row and then an order with the same value, once for each second. */
async function fill(site: Site): Promise<void> {
  for (const name of ['rows', 'orders', 'out']) await site.create(name, 1)
  const startMs = site.client.clock.nowMs() + 120_000
  const records = Array.from({ length: COUNT }, (_, value) => {
    return { key: 'a', value, timestampMs: startMs + value * 1000 }
  })
  for (const name of ['rows', 'orders']) await site.write(name, records)
}

describe('records from fast clocks', () => {
  for (const isDeclared of [false, true]) {
    it(`look up the rows of their time ${isDeclared ? 'after keyBy' : 'in their task'}`, () =>
      Site.play('lookup', async (site) => {
        await fill(site)
        const options = isDeclared ? ({ clockSkew: '5m' } as const) : {}
        const shop = app('shop', (t) => {
          const orders = t.stream(topicOf('orders'), options)
          const keyed = isDeclared ? orders.keyBy('by-key', (_, key) => key, string) : orders
          keyed
            .lookup(t.table('rows', topicOf('rows'), options), (order, row) => row - order)
            .to(topicOf('out'))
        })
        await site.start('a', () => shop)
        assert.deepEqual(await site.read('out', COUNT), Array(COUNT).fill(['a', 0]))
      }))
  }

  it('close windows only within clockSkew', () =>
    Site.play('windows', async (site) => {
      await fill(site)
      const timestampMs = site.client.clock.nowMs() + 1_800_000
      await site.write('orders', Array(40).fill({ key: 'a', value: 0, timestampMs }))
      const closed: unknown[] = []
      const shop = app('shop', (t) => {
        t.stream(topicOf('orders'), { clockSkew: '5m' })
          .window(tumbling('1s', { grace: 0 }))
          .count('seconds')
          .final()
          .each('note', {}, (count) => void closed.push(count))
      })
      await site.start('a', () => shop)
      await site.runFor(5000)
      assert.equal(closed.length, COUNT - 1)
    }))
})
