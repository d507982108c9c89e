/** Checks in Chromium that previews, outcomes and counts are true, while the cluster changes. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { until } from '../../base/testing/until.ts'
import { pauseQueue } from '../../libraries/client/admin/queues.ts'
import { remoteRequests } from '../../libraries/client/admin/requests.ts'
import { ApiClient } from '../testing/api-client.ts'
import { type ApiCluster, startApiCluster } from '../testing/api-cluster.ts'
import { startQueues } from '../testing/failed-queues.ts'
import { type Tab, useBrowser } from './testing/browser.ts'
import { DevCluster, paste } from './testing/dev-cluster.ts'
import { Shop } from './testing/shop.ts'

/** The controller retries a backup for about a minute before it gives up. */
const BACKUP_RETRIES_MS = 150_000

const numbers = (length: number) => Array.from({ length }, (_, at) => at)

describe('console: outcomes', () => {
  let url: string
  let api: ApiClient
  let tab: Tab

  const { reopen, test } = useBrowser(
    () => url,
    (opened) => {
      tab = opened
    },
  )

  describe('with one node', () => {
    let cluster: ApiCluster
    let shop: Shop

    before(async () => {
      cluster = await startApiCluster(1)
      api = cluster.nodes[0]!.api
      url = `${cluster.nodes[0]!.url}/`
      shop = new Shop([`127.0.0.1:${cluster.nodes[0]!.node.endpoints[0]!.port}`])
      await shop.producer.connect()
    })
    after(async () => {
      await shop?.close()
      await cluster?.stop()
    })

    const send = (topic: string, values: readonly string[]) =>
      shop.producer.send({ topic, messages: values.map((value) => ({ value })) })

    test('resets the partitions without a commit too, and previews again if it must', async () => {
      const [topic, groupId] = ['orders', 'billing']
      await shop.createTopic(topic, 3, 1)
      const messages = numbers(21).map((at) => ({ value: 'x', partition: at % 3 }))
      await shop.producer.send({ topic, messages })
      const commit = (offset: string) =>
        shop.admin.setOffsets({ groupId, topic, partitions: [{ partition: 0, offset }] })
      await commit('7')
      await tab.visit('groups/billing')
      await tab.press('Reset offsets')
      await tab.choose('Reset to', 'timestamp')
      await tab.page.getByLabel(/^Time/).fill('2020-01-01T12:00')
      await tab.sees('--to 20')
      await tab.seesRow('orders-0', 'Rereads 7')
      await commit('5')
      tab.expect(/409/)
      await tab.press('Reset offsets')
      await tab.sees('since the preview, so nothing was changed')
      await tab.seesRow('orders-0', 'Rereads 5')
      await tab.press('Reset offsets')
      await tab.sees('Done: Reset group billing in 3 partitions')
      assert.equal((await api.call('group', { group: groupId })).lag, '21')
    })

    test('replays 250 jobs in order, and discards only the previewed ones', async () => {
      const group = 'workers'
      const queues = await startQueues(cluster, group, ['mails', 'sms'])
      await queues.fail('mails', Array(250).fill(group))
      await queues.fail('sms', [group, group])
      await tab.visit('groups/workers/failed')
      const press = (topic: string, name: string) =>
        tab.page
          .locator('.card', { hasText: `Kept in ${topic}` })
          .getByRole('button', { name })
          .click()
      await press('dlq.sms', 'Discard all')
      await tab.sees('Discard 2 failed jobs of queue sms.')
      await queues.fail('sms', [group, group])
      await tab.press('Discard')
      await tab.sees('Done: Discard 2 failed jobs')
      assert.equal((await api.call('queueJobs', { group })).failed, 252)
      await press('dlq.mails', 'Replay oldest first')
      await tab.sees('Replay 100 failed jobs of queue mails')
      await tab.press('Replay')
      await tab.sees('Done: Replayed 100 jobs.')
      await press('dlq.mails', 'Replay all')
      await tab.sees(/odradek queue replay mails .*--before=0:250/)
      await tab.assertAccessible()
      await tab.press('Replay')
      await tab.sees('Done: Replayed 150 jobs.')
      assert.deepEqual(await queues.valuesFrom('mails', 250), numbers(250))
      await pauseQueue(remoteRequests(cluster.client()), { queue: 'sms', group }, true)
      await tab.visit('queues')
      await tab.seesRow('workers', '1 of 2 queues paused: sms')
      await tab.visit('groups/workers')
      await tab.page.getByRole('button', { name: 'Resume' }).waitFor()
      await tab.press('Pause')
      await tab.sees('Stop delivering the jobs of mails, sms.')
      await tab.press('Pause')
      await tab.sees('Done: Stop delivering')
      await tab.visit('queues')
      await tab.seesRow('workers', 'Paused')
      await tab.visit('groups/workers/failed?handled=true')
      await tab.sees('Replayed or discarded')
      await tab.visit('groups/workers/keys')
      await tab.seesRow('mails', '500')
      await tab.assertAccessible()
    })

    it('prints commands that do what their previews show', async () => {
      const group = 'printers'
      const queues = await startQueues(cluster, group, ['letters'])
      const failed = async () => (await api.call('queueJobs', { group })).failed
      await queues.fail('letters', [group, group])
      const discard = await api.call('discardJobs', { group, dryRun: true })
      await queues.fail('letters', [group, group, group])
      await paste(discard.command)
      assert.equal(await failed(), 3)
      const replay = await api.call('replayQueue', { group, dryRun: true })
      await queues.fail('letters', [group])
      await paste(replay.command)
      assert.deepEqual([await queues.valuesFrom('letters', 6), await failed()], [[2, 3, 4], 1])

      const [topic, groupId] = ['invoices', 'archive']
      await shop.createTopic(topic, 3, 1)
      await shop.admin.setOffsets({ groupId, topic, partitions: [{ partition: 0, offset: '0' }] })
      const reset = await api.call('resetOffsets', { group: groupId, to: 'earliest', dryRun: true })
      await paste(`${reset.command} --yes`)
      const { partitions } = await api.call('group', { group: groupId })
      assert.deepEqual(
        partitions.map(({ committedOffset }) => committedOffset),
        ['0', '0', '0'],
      )
    })

    test('reads numbers and headers as people type them, and words its errors', async () => {
      tab.expect(/status of 40[09]/)
      await tab.visit('topics')
      await tab.press('Create topic')
      await tab.fill('Name', 'orders')
      await tab.sees('TOPIC_ALREADY_EXISTS')
      assert.equal((await tab.textOf('dialog')).match(/TOPIC_ALREADY_EXISTS/g)!.length, 1)
      await tab.fill('Name', 'typed')
      await tab.fill('Partitions', '1,000')
      await tab.sees('with 1,000 partitions')
      await tab.fill('Partitions', 'many')
      await tab.sees('The number of partitions must be')
      await tab.fill('Partitions', '40')
      await tab.sees('with 40 partitions')
      await tab.press('Create')
      await tab.sees('No records here')
      await tab.press('Produce')
      await tab.fill('Headers', 'source = web')
      await tab.sees('--header=source=web ')
      const [, partition] = /to typed-(\d+)/.exec(await tab.textOf('dialog'))!
      await tab.press('Produce')
      await tab.seesRow(`${partition} · 0`)
    })

    test('reports a late response without closing the next dialog', async () => {
      const { promise: released, resolve: release } = gate()
      await tab.page.route('**/cluster/topics', async (route) => {
        if (route.request().postDataJSON()?.dryRun !== true) await released
        await route.continue()
      })
      await tab.visit('topics')
      await tab.press('Create topic')
      await tab.fill('Name', 'slow')
      await tab.press('Create')
      await tab.sees('cannot be cancelled')
      assert.equal(await tab.page.getByRole('button', { name: 'Cancel' }).count(), 0)
      await tab.press('Close')
      await tab.press('Create topic')
      await tab.fill('Name', 'next')
      release()
      await tab.sees('Done: Create topic slow')
      assert.equal(await tab.page.getByLabel('Name', { exact: true }).inputValue(), 'next')
    })

    test('searches in the chosen mode, exports what is typed, and adds up a search', async () => {
      await shop.createTopic('logs', 1, 1)
      const lines = numbers(5000).map((at) => (at % 4 === 0 ? `at offset=17 ${at}` : 'key.pem'))
      await send('logs', lines)
      await tab.visit('topics/logs')
      await tab.fill('Search records', 'offset=17')
      const { name, lines: exported } = await tab.export()
      assert.deepEqual([name, exported.length], ['logs.jsonl', 1250])
      await tab.sees('The export has 1,250 records.')
      for (let found = 100; found < 1250; found += 100) {
        await tab.sees(`${found.toLocaleString('en-US')} matches.`)
        await tab.press('Continue the search')
      }
      await tab.sees(/^1,250 matches\. The last 1,000 are shown\. Scanned 5,000 records/)
      await tab.follow('Run it as an expression')
      await tab.sees(/^1 match\./)
      await tab.search('text', 'key.pem')
      await tab.sees('100 matches.')
      tab.expect(/status of 400/)
      await tab.choose('Search mode', 'filter')
      await tab.press('Export')
      await tab.press('Download')
      await tab.sees('The export failed, and no file was saved.')
      await tab.sees('choose Plain text instead of Expression')
    })

    test('finds the matches that arrive while the tab of a tail is hidden', async () => {
      await shop.createTopic('events', 2, 1)
      await tab.visit('topics/events?tail=true&text=needle')
      await tab.sees('Tailing.')
      await send('events', ['needle 1'])
      await tab.seesRow('needle 1')
      await tab.setHidden(true)
      await send('events', ['needle 2'])
      for (let batch = 0; batch < 5; batch++) await send('events', Array(6000).fill('hay'))
      await tab.setHidden(false)
      await send('events', ['needle 3'])
      await tab.sees(/^Tailing\. Received 3 records\.$/)
    })

    test('opens the topic whose whole name was typed', async () => {
      for (const topic of [...[...'abcdefg'].map((letter) => `${letter}-pay`), 'pay']) {
        await api.call('createTopic', { topic, partitionCount: 1 })
      }
      await tab.visit('topics')
      await tab.seesRow('a-pay')
      await tab.page.keyboard.press('Control+k')
      const field = tab.page.getByRole('combobox')
      await field.fill('pa')
      await tab.sees('2 more match')
      await field.fill('pay')
      await field.press('Enter')
      await tab.page.getByRole('heading', { name: 'pay', exact: true }).waitFor()
    })

    test('decodes and encodes with the registry of another cluster', async () => {
      const { registryUrl } = cluster.nodes[0]!
      const schema = JSON.stringify({
        type: 'record',
        name: 'Fee',
        fields: [{ name: 'cents', type: 'long' }],
      })
      const headers = { 'content-type': 'application/json', connection: 'close' }
      const request = { method: 'POST', headers, body: JSON.stringify({ schema }) }
      assert.match(
        await (await fetch(`${registryUrl}/subjects/fees-value/versions`, request)).text(),
        /"id"/,
      )
      const other = await startApiCluster(1, { 'http.schema.registry.url': registryUrl })
      try {
        await other.nodes[0]!.api.call('createTopic', { topic: 'fees', partitionCount: 1 })
        await reopen(`${other.nodes[0]!.url}/`)
        await tab.visit('schemas')
        await tab.seesRow('fees-value', 'Avro')
        await tab.visit('topics/fees')
        await tab.press('Produce')
        await tab.page.getByLabel('Template').waitFor()
        await tab.choose('Value encoding', 'schema')
        await tab.fill('Value', '{"cents": 120}')
        await tab.sees('Produce a value of 7 bytes')
        await tab.sees('A command is shown only for')
        await tab.press('Produce')
        await tab.seesRow('"cents"', '120')
        await tab.search('filter', 'value.cents > 100')
        await tab.sees(/^1 match\./)
        assert.equal((await tab.export()).lines.length, 1)
        // The page would report that its node has stopped.
        await reopen(url)
      } finally {
        await other.stop()
      }
    })
  })

  describe('with four nodes and an object store', () => {
    let folder: string
    let cluster: DevCluster
    let shop: Shop

    before(async () => {
      folder = mkdtempSync(join(tmpdir(), 'odradek-store-'))
      cluster = new DevCluster()
      await cluster.start('--nodes', '4', '--set', `rsm.config.storage.root=${folder}`)
      url = cluster.nodes[0]!.url
      api = new ApiClient(url.slice(0, -1))
      shop = new Shop(cluster.brokers)
      await shop.producer.connect()
    })
    after(async () => {
      await shop?.close()
      await cluster.stop()
      rmSync(folder, { recursive: true, force: true })
    })

    /** Kills or restarts a node through another one. */
    const inject = async (node: number, action: 'kill' | 'restart') => {
      const other = new ApiClient(cluster.nodes[node % 4]!.url.slice(0, -1))
      await other.call('injectFault', { node, action })
    }

    test('applies a new limit to the rebalance in progress, and reports its end', async () => {
      const replicaAssignment = numbers(8).map((partition) => ({ partition, replicas: [1, 2, 3] }))
      await shop.admin.createTopics({ topics: [{ topic: 'skewed', replicaAssignment }] })
      for (const partition of numbers(40)) {
        const messages = [{ partition: partition % 8, value: Buffer.alloc(500_000) }]
        await shop.producer.send({ topic: 'skewed', messages })
      }
      await tab.visit('nodes')
      await tab.press('Rebalance')
      await tab.fill('Limit for each node, in MB/s', '0,5')
      await tab.sees('Enter a number from 0.001')
      await tab.fill('Limit for each node, in MB/s', '0.01')
      await tab.sees('--throttle')
      await tab.press('Start')
      await tab.press('Cancel the rebalance')
      await tab.press('Cancel the moves')
      await tab.sees('Done: Cancel')
      // The tab would report the end of the rebalance at its next poll.
      await tab.page.waitForTimeout(3000)
      assert.doesNotMatch(await tab.textOf('.toasts'), /Ended/)
      for (const [limit, summary] of [
        ['0.01', 'Move the replicas or the leader'],
        ['1,000', 'Limit the rebalance in progress to 1000 MB/s'],
      ] as const) {
        await tab.press('Rebalance')
        await tab.fill('Limit for each node, in MB/s', limit)
        await tab.sees('--throttle')
        await tab.press('Start')
        await tab.sees(`Started: ${summary}`)
      }
      await tab.sees('Done: The rebalance has finished')
    })

    test('reports how a backup ends, and keeps a failure through a restart', async () => {
      for (const _ of numbers(5)) await cluster.run(['backup', 'create'])
      const backUp = async () => {
        await tab.press('Back up now')
        await tab.press('Start')
        await tab.sees('Started: Copy the records')
      }
      await tab.visit('nodes')
      await backUp()
      await tab.sees(/^Done: Backup \S+ is complete/)
      await tab.press('Show all 6 backups')
      assert.equal(
        await tab.page.getByRole('table', { name: 'Backups' }).locator('[data-row]').count(),
        6,
      )
      const { controller } = await api.call('overview', {})
      const victim = [2, 3, 4].find((id) => id !== controller)!
      const replicaAssignment = [{ partition: 0, replicas: [victim] }]
      await shop.admin.createTopics({ topics: [{ topic: 'lonely', replicaAssignment }] })
      await inject(victim, 'kill')
      await backUp()
      await tab.sees(/^Failed: The backup did not complete/, BACKUP_RETRIES_MS)
      await inject(victim, 'restart')
      await until(
        'the node is back',
        async () => (await api.call('overview', {})).counts.offline === 0,
      )
      tab.expect(/net::ERR_|status of 5/)
      await inject(controller!, 'kill')
      await inject(controller!, 'restart')
      const kinds = async () => (await api.call('findings', {})).findings.map(({ kind }) => kind)
      await until('it is a finding', async () =>
        (await kinds().catch((): string[] => [])).includes('backup-failed'),
      )
      await shop.admin.deleteTopics({ topics: ['lonely'] })
      await tab.visit('')
      const finding = tab.page.locator('.finding', { hasText: 'The last backup failed' })
      await paste((await finding.locator('code', { hasText: ' -b ' }).textContent())!)
      await until('it has ended', async () => !(await kinds()).includes('backup-failed'))
    })

    test('resumes a tail of many partitions after its node has restarted', async () => {
      tab.expect(/net::ERR_|status of 5/)
      await shop.createTopic('events', 320)
      await tab.visit('topics/events?tail=true&text=needle')
      await tab.sees('Tailing.')
      await inject(1, 'kill')
      await cluster.run(['produce', 'events'], 'needle\nhay\n'.repeat(10))
      await inject(1, 'restart')
      await tab.sees(/^Tailing\. Received 10 records\.$/)
    })

    test('does not call a restart safe while its node stalls', async () => {
      await tab.visit('nodes')
      await tab.sees(/^Safe to restart/)
      await tab.page.route('**/cluster/nodes', () => {})
      await tab.sees('Unknown whether a restart is safe')
      assert.doesNotMatch(await tab.textOf('main'), /Safe to restart/)
    })
  })
})

function gate() {
  let resolve = () => {}
  const promise = new Promise<void>((open) => {
    resolve = open
  })
  return { promise, resolve }
}
