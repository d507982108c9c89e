/** The checks before a start give every reason in one error, and advice that is right. */
import assert from 'node:assert/strict'
import { remoteRequests } from '../../libraries/client/admin/requests.ts'
import { topicExists } from '../../libraries/client/admin/setup.ts'
import { rebuildVerdict } from '../../libraries/client/admin/stream-rebuild.ts'
import { PARTITIONERS } from '../../libraries/client/partitioner.ts'
import { TransactionalProducer } from '../../libraries/client/transactional-producer.ts'
import { app, type Builder, json, string, topic } from '../../libraries/streams/app.ts'
import { Site } from './backlog/site.ts'

const numbers = (name: string) => topic(name, { key: string, value: json<number>() })
const [orders, prices, out] = [numbers('orders'), numbers('prices'), numbers('out')]
const COMPACTED = { 'cleanup.policy': 'compact' }

/** Runs a version for a moment. Returns the error of its start, or an empty string. */
async function run(site: Site, build: (t: Builder) => unknown): Promise<string> {
  const started = site.start('host', () => app('shop', build))
  const error = await started.then(() => '', String)
  await site.runFor(1500)
  await site.stop('host')
  return error
}

describe('the start of a stream application', () => {
  it('rejects a copy whose lookup drops deletions, and starts the one that it advises', () =>
    Site.play('copy', async (site) => {
      for (const { name } of [orders, prices, out]) await site.create(name, 1, COMPACTED)
      await site.write('prices', [{ key: 'a', value: 5 }])
      await site.write('orders', [{ key: 'a', value: 1 }])
      const tables = (t: Builder) => [t.table('orders', orders), t.table('prices', prices)] as const
      const error = await run(site, (t) => {
        const [left, right] = tables(t)
        left
          .updates()
          .lookup(right, (_, price) => price)
          .to(out)
      })
      assert.match(error, /topic orders could stay in out.* join/)
      const joined = (t: Builder) => {
        const [left, right] = tables(t)
        left
          .join('priced', right, (_, price) => price)
          .updates()
          .to(out)
      }
      assert.equal(await run(site, joined), '')
      await site.write('orders', [{ key: 'a', value: null }])
      assert.equal(await run(site, joined), '')
      assert.deepEqual((await site.read('out', 2)).at(-1), ['a', null])
    }))

  const rowsOf = (t: Builder) => t.table('orders', orders)
  const isLarge = (amount: number | null) => amount !== null && amount > 5
  const DROPPING: Record<string, (t: Builder) => unknown> = {
    filter: (t) => rowsOf(t).updates().filter(isLarge).to(out),
    split: (t) => rowsOf(t).updates().split({ large: isLarge }).large.to(out),
    distinct: (t) => rowsOf(t).updates().distinct('first').to(out),
    'flatMap after a keyBy': (t) => {
      const keyed = rowsOf(t)
        .updates()
        .keyBy('by-key', (_, key) => key, string)
      keyed.flatMap((amount) => (amount === null ? [] : [amount])).to(out)
    },
    'filter after a join': (t) => {
      const priced = rowsOf(t).join('priced', t.table('prices', prices), Number)
      priced.expire('recent', '1d').updates().filter(isLarge).to(out)
    },
    'filter after a joinBy': (t) => {
      const priced = rowsOf(t).joinBy('priced', t.table('prices', prices), String, Number)
      priced.updates().filter(isLarge).to(out)
    },
  }
  for (const [name, build] of Object.entries(DROPPING)) {
    it(`rejects a copy whose ${name} drops deletions`, () =>
      Site.play('dropping', async (site) => {
        for (const { name } of [orders, prices, out]) await site.create(name, 1, COMPACTED)
        assert.match(await run(site, build), /orders could stay in out.* accept: \['out'\]/)
      }))
  }

  it('starts the filters that keep no deleted row in a compacted topic', () =>
    Site.play('filters', async (site) => {
      const [alerts, counts] = [numbers('alerts'), numbers('counts')]
      for (const { name } of [orders, prices, out, counts]) await site.create(name, 1, COMPACTED)
      await site.create(alerts.name, 1)
      const build = (t: Builder) => {
        const rows = rowsOf(t)
        rows.filter('large', isLarge).updates().to(out)
        rows.updates().filter(isLarge).to(alerts)
        const groups = rows.groupBy('all', () => 'all', string).count('counts')
        groups.updates().filter(Boolean).to(counts)
        // Only the program knows that this filter passes the deletions of its keys.
        const some = rows.updates().filter((_, key) => key === 'a')
        some.to(prices)
      }
      assert.match(await run(site, build), /accept: \['prices'\]/)
      await site.write(
        'orders',
        [9, null].map((value) => ({ key: 'a', value })),
      )
      await site.start('host', () => ({ ...app('shop', build), accepted: ['prices'] }))
      for (const name of ['out', 'prices'])
        assert.deepEqual((await site.read(name, 1)).at(-1), ['a', null])
    }))

  it('reports misplaced state with the other reasons, before it creates a topic', () =>
    Site.play('misplaced', async (site) => {
      await site.create('orders', 3)
      const records = Array.from('abcdefghijkl', (key) => {
        return { key, value: 1, partition: PARTITIONERS.librdkafka(Buffer.from(key), 3)! }
      })
      await site.write('orders', records)
      assert.equal(await run(site, (t) => t.stream(orders).count('all')), '')
      const error = await run(site, (t) => {
        const placed = t.stream(orders, { partitioner: 'java' })
        for (const name of ['all', 'added']) placed.count(name)
      })
      assert.match(error, /added is new.* keys of all .* would miss their state/)
      assert.equal(await site.all.ask(topicExists(site.client, 'shop-added-changelog')), false)
    }))

  it('reports partition counts together with the other reasons', () =>
    Site.play('counts', async (site) => {
      await site.create('orders', 2)
      await site.create('prices', 3, COMPACTED)
      await site.write('orders', [{ key: 'a', value: 1 }])
      assert.equal(await run(site, (t) => t.stream(orders).count('all')), '')
      const error = await run(site, (t) => {
        t.stream(orders).count('all')
        t.stream(orders).lookup(t.table('prices', prices), Number).count('priced')
      })
      assert.match(error, /not co-partitioned/)
      assert.match(error, /priced is new/)
    }))

  it('does not advise a replay of lookups in a compacted table', () =>
    Site.play('replay', async (site) => {
      for (const { name } of [orders, out]) await site.create(name, 1)
      await site.create('prices', 1, COMPACTED)
      await run(site, (t) => t.stream(orders).lookup(t.table('prices', prices), Number).to(out))
      const verdict = await site.all.ask(rebuildVerdict(remoteRequests(site.client), 'shop'))
      assert.equal(verdict.is, 'incomplete')
    }))

  it('does not infer the partitioner from aborted records', () =>
    Site.play('aborted', async (site) => {
      await site.create('prices', 2, COMPACTED)
      const keys = [...'abcdefghijkl']
      const producer = new TransactionalProducer(site.client, { transactionalId: 'import' })
      await site.all.ask(producer.open())
      producer.begin()
      const aborted = keys.map((key) => ({ key: Buffer.from(key), value: Buffer.from('1') }))
      await site.all.ask(producer.send('prices', aborted).then(() => producer.abort()))
      const partitionOf = (key: string) => PARTITIONERS.librdkafka(Buffer.from(key), 2)!
      await site.write(
        'prices',
        keys.map((key) => ({ key, value: 2, partition: partitionOf(key) })),
      )
      assert.equal(await run(site, (t) => t.table('prices', prices)), '')
    }))
})
