/** Tests tables whose topic is deleted and created again with half of its rows. */
import assert from 'node:assert/strict'
import { shortOrLong } from '../../base/testing/test-run.ts'
import { remoteRequests } from '../../libraries/client/admin/requests.ts'
import { deleteTopic } from '../../libraries/client/admin/topics.ts'
import { app, json, string, topic } from '../../libraries/streams/app.ts'
import { Site } from './backlog/site.ts'

const topicOf = (name: string) => topic(name, { key: string, value: json<number>() })
const recordsOf = (length: number) =>
  Array.from({ length }, (_, id) => ({ key: `${id}`, value: 1 }))

const shop = (kind: string) => () =>
  app('shop', (t) => {
    const orders = t.stream(topicOf('orders'))
    if (kind === 'global table') {
      const rows = t.table('rows', topicOf('rows'), { global: true })
      return orders.leftLookup(rows, (_, row) => row ?? 0).to(topicOf('out'))
    }
    const rows = t.table('rows', topicOf('rows'), kind === 'table' ? {} : { time: Number })
    rows
      .groupBy('all', () => 'all', string)
      .count('n')
      .updates()
      .to(topicOf('counts'))
    return orders.leftLookup(rows, (_, row) => row ?? 0).to(topicOf('out'))
  })

describe('a recreated topic', () => {
  for (const kind of ['table', 'table with time', 'global table']) {
    for (const gapMs of shortOrLong(kind === 'table' ? [undefined, 0, 800] : [undefined, 0], [
      undefined,
      0,
      300,
      600,
      800,
    ])) {
      const isRunning = gapMs !== undefined
      const when = isRunning ? `after ${gapMs} ms without it` : 'in a stopped program'
      it(`replaces the rows of a ${kind} ${when}`, () =>
        Site.play('recreated', async (site) => {
          const start = async () => {
            for (const name of ['a', 'b']) await site.start(name, shop(kind))
          }
          const configs = kind === 'global table' ? { 'cleanup.policy': 'compact' } : {}
          await site.create('rows', 2, configs)
          for (const name of ['orders', 'out', 'counts']) await site.create(name, 2)
          await site.write('rows', recordsOf(20))
          await start()
          await site.runFor(5000)
          if (!isRunning) for (const name of ['a', 'b']) await site.stop(name)
          await site.all.ask(deleteTopic(remoteRequests(site.client), 'rows'))
          await site.runFor(gapMs ?? 0)
          await site.create('rows', 2, configs)
          await site.write('rows', recordsOf(10))
          if (!isRunning) await start()
          await site.runFor(5000)
          await site.write('orders', recordsOf(20))
          assert.equal((await site.read('out', 20)).filter(([, row]) => row === 1).length, 10)
          if (kind === 'global table') return
          assert.deepEqual((await site.read('counts', 2)).at(-1), ['all', 10])
        }))
    }
  }
})
