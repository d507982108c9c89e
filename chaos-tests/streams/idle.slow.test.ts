/** Tests how much an application with little input writes. */
import assert from 'node:assert/strict'
import { Fetcher } from '../../libraries/client/fetcher.ts'
import { app, json, string, topic, tumbling } from '../../libraries/streams/app.ts'
import { committedPositions } from '../../libraries/streams/predecessors.ts'
import { Site } from './backlog/site.ts'

const SECONDS = 6
const ORDERS_A_SECOND = 5
const PARTITIONS = 6
const orders = topic('orders', { key: string, value: json<number>() })

const shop = () =>
  app('shop', (t) => {
    t.stream(orders, { quiet: '1s' })
      .keyBy('all', () => 'shop', string)
      .window(tumbling('1m', { grace: '5s' }))
      .count('counts')
  })

describe('an application with few records', () => {
  it('commits a task that has only seen time pass about once a second', () =>
    Site.play('idle', async (site) => {
      await site.create('orders', PARTITIONS)
      await site.start('a', shop)
      await site.runFor(3000)
      const count = SECONDS * ORDERS_A_SECOND
      for (let at = 0; at < count; at++) {
        await site.write(
          'orders',
          Array.from({ length: PARTITIONS }, (_, partition) => ({
            key: 'ann',
            value: at,
            partition,
          })),
        )
        await site.runFor(1000 / ORDERS_A_SECOND)
      }
      await site.runFor(1000)
      const fetcher = new Fetcher(site.client, { startAt: 'earliest' })
      const ends = Array.from({ length: PARTITIONS }, (_, partition) =>
        fetcher.offset('shop-counts-changelog', partition, 'latest'),
      )
      const [busy, next] = (await site.all.ask(Promise.all(ends))).sort((a, b) => b - a)
      assert.ok(busy! >= 2 * count, `the partition with the key has ${busy} records`)
      // Each commit writes the task's clock and a transaction marker.
      assert.ok(next! <= 2 * (SECONDS + 3), `a partition without keys has ${next} records`)
    }))

  for (const names of [['a'], ['a', 'b']]) {
    it(`has no lag most of the time once its input ends, in ${names.length} processes`, () =>
      Site.play('lag', async (site) => {
        await site.create('orders', PARTITIONS)
        for (const name of names) await site.start(name, shop)
        await site.runFor(5000)
        for (let at = 0; at < 2 * ORDERS_A_SECOND; at++) {
          await site.write('orders', [{ key: `user-${at}`, value: at }])
          await site.runFor(1000 / ORDERS_A_SECOND)
        }
        await site.runFor(5000)
        const fetcher = new Fetcher(site.client, { startAt: 'earliest' })
        const lags: number[] = []
        while (lags.length < 30) {
          const positions = await site.all.ask(committedPositions(site.client, shop()))
          const own = positions.filter(({ topic }) => topic === 'shop-all-repartition')
          assert.equal(own.length, PARTITIONS)
          let lag = 0
          for (const { topic, partition, offset } of own) {
            lag += (await site.all.ask(fetcher.offset(topic, partition, 'latest'))) - offset
          }
          lags.push(lag)
          await site.runFor(130)
        }
        assert.ok(lags.filter((lag) => lag === 0).length > lags.length / 2, lags.join(' '))
      }))
  }
})
