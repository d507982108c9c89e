/** Operates job queues in Chromium, with real workers. */
import assert from 'node:assert/strict'
import type { ApiClient } from '../testing/api-client.ts'
import { type ApiCluster, startApiCluster } from '../testing/api-cluster.ts'
import { type Tab, useBrowser } from './testing/browser.ts'
import { paste } from './testing/dev-cluster.ts'
import { runWithQueue } from './testing/mail-worker.ts'
import { Shop } from './testing/shop.ts'

describe('console: queues', () => {
  let cluster: ApiCluster
  let api: ApiClient
  let broker: string
  let tab: Tab

  const { reopen, test } = useBrowser(
    () => `${cluster.nodes[0]!.url}/`,
    (opened) => {
      tab = opened
    },
  )

  before(async () => {
    cluster = await startApiCluster(1, {
      'offsets.topic.num.partitions': '1',
      'share.coordinator.state.topic.num.partitions': '1',
      'group.initial.rebalance.delay.ms': '0',
    })
    api = cluster.nodes[0]!.api
    broker = `127.0.0.1:${cluster.nodes[0]!.node.endpoints[0]!.port}`
  })
  after(() => cluster?.stop())

  /** Adds a job for each key, and works until the last has run. A job with a key fails. */
  const work = (queue: string, keys: readonly (string | null)[]) =>
    runWithQueue(
      broker,
      queue,
      `const keys = ${JSON.stringify(keys)}
      for (const key of keys) await jobs.add({ key }, key === null ? {} : { key })
      const worker = await jobs.work({}, ({ key }) => {
        console.log(key)
        if (key !== null) throw new Reject('no such mailbox')
      })
      for (let left = 1; left > 0; ) {
        const { waiting, running, delayed } = await jobs.counts()
        left = waiting + running + delayed
      }
      await worker.close()`,
    )

  test('deletes a queue with its jobs, so that none runs again', async () => {
    await work('mails', [null, null, 'acme'])
    await api.call('pauseQueue', { group: 'mails', isPaused: true })
    await tab.visit('groups/mails')
    await tab.press('Delete')
    await tab.sees(/Delete topic mails with 0 unfinished jobs.* discard 1 failed job, and/)
    await tab.assertAccessible()
    await tab.choose('What to delete', 'group')
    await tab.sees('a worker that starts can run the finished ones again')
    await tab.choose('What to delete', 'queue')
    await tab.fill('Type mails to confirm', 'mails')
    await tab.press('Delete queue')
    await tab.sees('No queues yet')
    assert.deepEqual(await work('mails', [null]), ['null'])
    assert.equal((await api.call('queueJobs', { group: 'mails' })).failed, 0)
  })

  test('cancels the backlog of a key, and a job by its ID', async () => {
    await work('hooks', [null])
    await runWithQueue(
      broker,
      'hooks',
      `for (const key of ['acme', 'acme', 'acme']) await jobs.add({}, { key })
      await jobs.add({}, { id: 'report' })`,
    )
    await tab.visit('groups/hooks')
    await tab.press('Cancel jobs')
    await tab.fill('Key', 'acme')
    await tab.sees('Cancel 3 waiting jobs and 0 running jobs with key acme of queue hooks.')
    await tab.assertAccessible()
    await tab.choose('What to cancel', 'id')
    await tab.fill('ID', 'report')
    await tab.sees('Cancel 1 waiting job and 0 running jobs with ID report')
    await tab.press('Cancel these jobs')
    await tab.visit('groups/hooks/keys')
    await tab.sees('acme')
    await tab.assertAccessible()
    await tab.page.getByRole('table').getByRole('button', { name: 'Cancel jobs' }).click()
    await tab.sees('Cancel 3 waiting jobs')
    await tab.press('Cancel these jobs')
    await tab.sees('No keys to show')
    assert.equal((await api.call('queueJobs', { group: 'hooks' })).waiting, 0)
    await api.call('deleteQueue', { group: 'hooks' })
  })

  it('keeps a queue that another group reads, and prints commands that delete it', async () => {
    const group = 'invoices'
    await work(group, [null, 'acme'])
    const shop = new Shop([broker])
    const partitions = [{ partition: 0, offset: '0' }]
    await shop.admin
      .setOffsets({ groupId: 'audit', topic: group, partitions })
      .finally(() => shop.close())
    await assert.rejects(api.call('deleteQueue', { group }), /Group audit also reads/)
    await api.call('deleteGroup', { group: 'audit' })
    const { command } = await api.call('deleteQueue', { group, dryRun: true })
    await paste(command.replace(/(topic|group) delete/g, '$& --yes'))
    assert.deepEqual(await work(group, [null]), ['null'])
    assert.equal((await api.call('queueJobs', { group })).failed, 0)
  })

  test('shows, replays and discards the failed jobs of one key', async () => {
    const keys = Array.from({ length: 45 }, (_, at) => ['globex', 'acme', 'acme'][at % 3]!)
    await work('hooks', [...keys, 'initech', 'initech', 'umbrella'])
    const seesJobs = (count: number) =>
      tab.page.waitForFunction((n) => document.querySelectorAll('[data-row]').length === n, count)
    await tab.visit('groups/hooks/failed')
    await seesJobs(48)
    await tab.follow('acme')
    await seesJobs(30)
    await tab.assertAccessible()
    await tab.press('Discard this key')
    await tab.sees('Discard 30 failed jobs of queue hooks with the key "acme".')
    await paste(await tab.textOf('.command code'))
    await tab.press('Cancel')
    await tab.sees('No failed jobs with this key')
    await tab.visit('queues?q=hooks')
    await tab.page.getByRole('link', { name: '18', exact: true }).click()
    await seesJobs(18)
    await tab.page
      .locator('[data-row]', { hasText: 'umbrella' })
      .getByRole('button', { name: 'Discard' })
      .click()
    await tab.press('Discard')
    await seesJobs(17)
    await tab.fill('Exact key', 'initech')
    await seesJobs(2)
    await tab.press('Replay this key')
    await tab.press('Replay')
    await tab.sees('Done: Replayed 2 jobs.')
    assert.deepEqual(await work('hooks', []), ['initech', 'initech'])

    const viewport = { width: 360, height: 700 }
    await reopen(`${cluster.nodes[0]!.url}/`, { viewport })
    for (const [path, name] of [
      ['groups/hooks/failed', 'Discard'],
      ['topics/hooks/settings', 'Edit'],
    ] as const) {
      await tab.visit(path)
      const box = await tab.page
        .locator('[data-row]')
        .getByRole('button', { name })
        .first()
        .boundingBox()
      assert.ok(box!.x + box!.width <= viewport.width, path)
      await tab.assertAccessible()
    }
  })

  test('says that a queue is paused or has no workers, on every page', async () => {
    await work('exports', [null])
    await runWithQueue(broker, 'exports', 'await jobs.add({})')
    const pages = [
      'queues?q=exports',
      'groups?q=exports',
      'groups/exports',
      'topics/exports/consumers',
    ]
    const seesEverywhere = async (state: string) => {
      for (const path of pages) {
        await tab.visit(path)
        await tab.page.locator('.badge.warn').getByText(state, { exact: true }).waitFor()
        assert.doesNotMatch(await tab.textOf('main'), /Empty|Stable/)
      }
    }
    await seesEverywhere('No workers')
    await api.call('pauseQueue', { group: 'exports', isPaused: true })
    await seesEverywhere('Paused · No workers')
  })
})
