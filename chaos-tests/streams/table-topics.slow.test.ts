/** Tests what an application requires of the topics of its tables, and inherits from them. */
import assert from 'node:assert/strict'
import { readConfigs, writeConfigs } from '../../libraries/client/admin/setup.ts'
import { app, json, string, topic } from '../../libraries/streams/app.ts'
import { Site } from './backlog/site.ts'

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
})
