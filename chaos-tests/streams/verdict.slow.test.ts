/** The checks before a start give every reason in one error, and advice that is right. */
import assert from 'node:assert/strict'
import { remoteRequests } from '../../libraries/client/admin/requests.ts'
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
      assert.match(error, /drops the tombstones .* orders.* join/)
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
