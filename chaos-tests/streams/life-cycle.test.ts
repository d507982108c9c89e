/** The phases of an application instance, and what it commits when it leaves them. */
import assert from 'node:assert/strict'
import { remoteRequests } from '../../libraries/client/admin/requests.ts'
import { deleteTopic } from '../../libraries/client/admin/topics.ts'
import { app, json, string, topic } from '../../libraries/streams/app.ts'
import type { Run } from '../../libraries/streams/run/run.ts'
import { Site } from './backlog/site.ts'

const topicOf = (name: string) => topic(name, { key: string, value: json<number>() })
const NEVER_MS = 3_600_000

/** Runs a scenario in which instance `a` has processed two records, and has not committed them. */
function scenario(
  name: string,
  play: (site: Site, run: Run, start: (name: string) => Promise<Run>) => Promise<void>,
  expectedCalls = 2,
): void {
  it(name, () =>
    Site.play(name, async (site) => {
      let callCount = 0
      const build = () =>
        app('copy', (t) => {
          t.each('copy', topicOf('in'), { partitioner: 'any' }, (value, { key, send }) => {
            callCount++
            send(topicOf('out'), key, value)
          })
        })
      for (const name of ['in', 'out']) await site.create(name, 2)
      const records = [0, 1].map((partition) => ({ key: `${partition}`, value: 1, partition }))
      await site.write('in', records)
      const run = await site.start('a', build, NEVER_MS)
      await site.all.until('both are processed', () => callCount === 2)
      assert.deepEqual(run.health(), { isReady: true, status: 'running' })
      await play(site, run, (name) => site.start(name, build))
      assert.deepEqual((await site.read('out', 2)).map(([key]) => key).sort(), ['0', '1'])
      assert.equal(callCount, expectedCalls)
    }),
  )
}

describe('the life cycle of an application', () => {
  scenario('commits when it closes, and ignores a later failure', async (site, run) => {
    const closing = run.close()
    void run.fail(new Error('late'))
    assert.equal(run.close(), closing)
    await site.all.ask(run.finished)
    assert.deepEqual(run.health(), { isReady: false, status: 'closed' })
  })

  scenario('commits when it fails, and keeps the first failure', async (site, run) => {
    for (const reason of ['first', 'second']) void run.fail(new Error(reason))
    await assert.rejects(site.all.ask(run.finished), { message: 'first' })
    await site.stop('a')
    assert.deepEqual(run.health(), { isReady: false, status: 'failed', reason: 'first' })
  })

  scenario('commits a partition before another instance takes it', async (_site, _run, start) => {
    await start('b')
  })

  scenario('is disconnected during an outage, and keeps its results', async (site, run) => {
    site.all.kill(1)
    await site.runFor(8000)
    assert.equal(run.health().status, 'disconnected')
    await site.all.start(1)
    await site.all.until('the session is confirmed', () => run.health().isReady)
    await site.stop('a')
  })

  scenario(
    'commits nothing after another instance has taken over',
    async (site, _run, start) => {
      const host = site.all.cluster.sim.host('a')
      host.freeze()
      await start('b')
      host.thaw()
      await site.stop('a')
    },
    4,
  )

  it('fails if its input is deleted', () =>
    Site.play('deleted', async (site) => {
      await site.create('in', 1)
      const run = await site.start('a', () =>
        app('idle', (t) => t.each('e', topicOf('in'), {}, () => {})),
      )
      await site.all.ask(deleteTopic(remoteRequests(site.client), 'in'))
      await assert.rejects(site.all.ask(run.finished), { code: 'missing' })
    }))
})
