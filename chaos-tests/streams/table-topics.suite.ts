/** Tests what an application requires of the topics of its tables, and inherits from them. */
import assert from 'node:assert/strict'
import { AUTHORIZER } from '../../kafka/config/security.ts'
import { readConfigs, writeConfigs } from '../../libraries/client/admin/setup.ts'
import { connect } from '../../libraries/client/client.ts'
import { type App, app, json, string, topic } from '../../libraries/streams/app.ts'
import { startCluster } from '../../testing/cluster.ts'
import { Site, type Written } from './backlog/site.ts'

const numbers = (name: string) => topic(name, { key: string, value: json<number>() })
const COMPACT = { 'cleanup.policy': 'compact' }
const LAG = 'max.compaction.lag.ms'

describe('a global table', () => {
  const shop = () =>
    app('shop', (t) => {
      t.stream(numbers('orders'))
        .lookup(t.table('prices', numbers('prices'), { global: true }), (_, price) => price)
        .to(numbers('out'))
    })

  for (const policy of ['delete', 'compact,delete']) {
    it(`does not start with cleanup.policy=${policy}, until the topic is compacted`, () =>
      Site.play('global', async (site) => {
        for (const name of ['orders', 'out']) await site.create(name, 1)
        await site.create('prices', 1, { 'cleanup.policy': policy })
        await site.write('prices', [{ key: 'tea', value: 120 }])
        await site.write('orders', [{ key: 'tea', value: 1 }])
        await assert.rejects(site.start('a', shop), /alter prices --config cleanup.policy=compact/)
        await site.all.ask(writeConfigs(site.client, { topic: 'prices' }, COMPACT))
        await site.start('b', shop)
        assert.deepEqual(await site.read('out', 1), [['tea', 120]])
      }))
  }
})

describe('a table whose tombstones were compacted while it was stopped', () => {
  const shop = () =>
    app('shop', (t) => {
      const items = t.table('items', numbers('items')).groupBy('all', () => 'all', string)
      const worth = items.aggregate('worth', {
        init: () => 0,
        add: (sum, n) => sum + n,
        subtract: (sum, n) => sum - n,
      })
      worth.updates({ every: 'record' }).to(numbers('out'))
    })

  /** Runs a program, and then deletes a row for longer than its tombstone remains. */
  async function missTombstone(site: Site, build: () => App, backlog: Written[] = []) {
    const eager = { [LAG]: '1000', 'segment.ms': '500', 'delete.retention.ms': '5000' }
    await site.create('items', 1, { ...COMPACT, ...eager })
    for (const name of ['orders', 'out']) await site.create(name, 1)
    const rows = { erased: 40, kept: 100, changed: 1, later: 1000 }
    await site.write(
      'items',
      Object.entries(rows).map(([key, value]) => ({ key, value })),
    )
    await site.start('a', build)
    await site.runFor(2000)
    await site.stop('a')
    if (backlog.length > 0) await site.write('orders', backlog)
    await site.write('items', [{ key: 'erased', value: null }])
    for (let left = 6; left > 0; left--) {
      await site.runFor(20_000)
      await site.write('items', [{ key: 'changed', value: 2 }])
    }
    assert.ok((await site.read('items', 1)).every(([key]) => key !== 'erased'))
  }

  for (const isGrouped of [false, true]) {
    it(`stops before a lookup${isGrouped ? ' in another task' : ''} until it is accepted`, () =>
      Site.play('looked up', async (site) => {
        const billing = () =>
          app('shop', (t) => {
            const items = t.table('items', numbers('items'))
            const sum = { init: () => 0, add: (a: number, b: number) => a + b }
            const prices = isGrouped
              ? items
                  .groupBy('by-key', (_, key) => key, string)
                  .aggregate('sums', { ...sum, subtract: (a, b) => a - b })
              : items
            t.stream(numbers('orders'))
              .leftLookup(prices, (_, price) => price ?? 0)
              .to(numbers('out'))
          })
        await missTombstone(site, billing, [{ key: 'erased', value: 1 }])
        let accepted = ['items']
        for (const name of ['a', 'b']) {
          const program = Object.assign(billing(), { accepted: ['items'] })
          const stopped = site.launch(name, () => program).then((run) => run.finished)
          const message = stopped.then(() => 'closed', String)
          await site.runFor(10_000)
          const entry = /items: before [^']+/.exec(await Promise.race([message, 'running']))
          assert.ok(entry, 'the application has not stopped')
          accepted = [entry[0]]
          await site.all.ask(site.running.get(name)!.end())
          site.running.delete(name)
        }
        // The consent must outlast the records that arrive until it is deployed.
        await site.write('orders', [{ key: 'erased', value: 1 }])
        await site.runFor(100)
        await site.start('c', () => Object.assign(billing(), { accepted }))
        await site.runFor(2000)
        await site.write('orders', [{ key: 'erased', value: 1 }])
        assert.deepEqual(
          (await site.read('out', 3)).map(([, price]) => price),
          [0, 0, 0],
        )
      }))
  }

  it('retracts the deleted rows, and keeps the others', () =>
    Site.play('tombstones', async (site) => {
      await missTombstone(site, shop)
      await site.write('items', [{ key: 'later', value: null }])
      await site.start('b', shop)
      await site.runFor(2000)
      // The row whose tombstone remains is deleted only in its turn.
      const sums = (await site.read('out', 1)).map(([, sum]) => sum)
      assert.deepEqual(sums.slice(-2), [1102, 102])
    }))
})

describe('a table whose rows change while it is stopped', () => {
  const shop = () =>
    app('shop', (t) => {
      t.stream(numbers('orders'))
        .lookup(t.table('prices', numbers('prices')), (_, price) => price)
        .to(numbers('out'))
    })

  it('gives each record the row of its time, if min.compaction.lag.ms covers the pause', () =>
    Site.play('versions', async (site) => {
      const settings = { 'segment.ms': '500', 'min.cleanable.dirty.ratio': '0' }
      await site.create('prices', 1, { ...COMPACT, ...settings, 'min.compaction.lag.ms': '600000' })
      for (const name of ['orders', 'out']) await site.create(name, 1)
      await site.write('prices', [{ key: 'tea', value: 1 }])
      await site.start('a', shop)
      await site.runFor(2000)
      await site.stop('a')
      const prices = [2, 3, 4, 5]
      for (const value of prices) {
        await site.write('prices', [{ key: 'tea', value }])
        await site.write('orders', [{ key: 'tea', value: 0 }])
        await site.runFor(20_000)
      }
      await site.start('b', shop)
      assert.deepEqual(
        (await site.read('out', prices.length)).map(([, price]) => price),
        prices,
      )
    }))
})

describe('the deadline for erased keys', () => {
  const shop = () =>
    app('shop', (t) => {
      const people = t.table('people', numbers('people'))
      people.map('ages', Number).groupBy('by-age', String, string).count('counts')
      t.stream(numbers('orders'))
        .lookup(people, (_, age) => age)
        .count('matched')
      t.stream(numbers('clicks')).count('clicks')
    })
  const INHERITING = ['people', 'ages', 'counts', 'matched']

  for (const isLater of [false, true]) {
    it(`passes to the internal topics if it is set ${isLater ? 'later' : 'first'}`, () =>
      Site.play('erased', async (site) => {
        const settingOf = async (name: string, setting = LAG) =>
          (await site.all.ask(readConfigs(site.client, { topic: name }))).get(setting)!.value
        const deadline = { [LAG]: '20000' }
        for (const name of ['orders', 'clicks']) await site.create(name, 1)
        await site.create('people', 1, { ...COMPACT, ...(!isLater && deadline) })
        await site.start('a', shop)
        for (const value of [30, null]) {
          await site.write('people', [{ key: 'ann', value }])
          await site.runFor(1000)
        }
        if (isLater) await site.all.ask(writeConfigs(site.client, { topic: 'people' }, deadline))
        for (let at = 0; at < 3; at++) {
          await site.runFor(35_000)
          await site.write('people', [{ key: 'bob', value: at }])
        }
        for (const name of INHERITING)
          assert.equal(await settingOf(`shop-${name}-changelog`), '20000', name)
        assert.equal(await settingOf('shop-by-age-repartition', 'segment.ms'), '20000')
        assert.notEqual(await settingOf('shop-clicks-changelog'), '20000')
        for (const name of ['people', 'ages']) {
          const rows = await site.read(`shop-${name}-changelog`, 1)
          assert.deepEqual(
            rows.filter(([key, value]) => key === 'ann' && value !== null),
            [],
          )
        }
      }))
  }

  it('stops an application that may not pass it on, until it has the ACL', async () => {
    const settings = {
      'authorizer.class.name': AUTHORIZER,
      'allow.everyone.if.no.acl.found': 'true',
    }
    await using nodes = await startCluster({ nodes: 1, settings })
    const options = { brokers: nodes.bootstrap, log: () => {} }
    await using client = await connect(options)
    const name = 'shop-n-changelog'
    const create = (one: string, configs: Record<string, string>) =>
      client.admin.createTopics([one], { partitions: 1, configs })
    await create('people', { ...COMPACT, [LAG]: '20000' })
    await create(name, COMPACT)
    const allow = (operation: 'read' | 'write' | 'describeConfigs' | 'alterConfigs') =>
      client.admin.createAcls([{ principal: 'User:ANONYMOUS', operation, resource: 'topic', name }])
    for (const operation of ['read', 'write', 'describeConfigs'] as const) await allow(operation)
    const counter = app('shop', (t) => t.stream(numbers('people')).count('n'))
    await assert.rejects(counter.start(options), /alter shop-n-changelog .*lag.ms=20000/)
    await allow('alterConfigs')
    await using running = await counter.start(options)
    assert.equal(running.health().status, 'running')
  })
})
