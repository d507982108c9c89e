/** Checks in Chromium that pages tell the truth, and recover, when requests or nodes fail. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { until } from '../../base/testing/until.ts'
import { partitionOf } from '../../base/wire/coordinator-partition.ts'
import { ApiClient } from '../testing/api-client.ts'
import { type ApiCluster, startApiCluster } from '../testing/api-cluster.ts'
import { startQueues } from '../testing/failed-queues.ts'
import { type Tab, useBrowser } from './testing/browser.ts'
import { DevCluster } from './testing/dev-cluster.ts'
import { Shop } from './testing/shop.ts'

const UNAVAILABLE = {
  status: 503,
  json: { error: 'Node 7 did not respond', code: 'BROKER_NOT_AVAILABLE' },
}

const numbers = (length: number) => Array.from({ length }, (_, at) => at)

describe('console: interruptions', () => {
  let url: string
  let api: ApiClient
  let shop: Shop
  let tab: Tab

  const { reopen, test } = useBrowser(
    () => url,
    (opened) => {
      tab = opened
    },
  )

  const send = (topic: string, values: readonly string[]) =>
    shop.producer.send({ topic, messages: values.map((value) => ({ value })) })

  describe('of requests', () => {
    let cluster: ApiCluster

    before(async () => {
      cluster = await startApiCluster(1, { 'group.initial.rebalance.delay.ms': '0' })
      api = cluster.nodes[0]!.api
      url = `${cluster.nodes[0]!.url}/`
      shop = new Shop([`127.0.0.1:${cluster.nodes[0]!.node.endpoints[0]!.port}`])
      await shop.producer.connect()
    })
    after(async () => {
      await shop?.close()
      await cluster?.stop()
    })

    test('does not call a page live while any of its requests fails or stalls', async () => {
      tab.expect(/status of 503/)
      await startQueues(cluster, 'workers', ['mails'])
      await tab.visit('groups/workers')
      await tab.sees('Not due yet')
      await tab.sees(/^Live/)
      const counts = '**/cluster/queues/workers'
      await tab.page.route(counts, (route) => route.fulfill(UNAVAILABLE))
      await tab.sees('This page is out of date')
      await tab.sees('Node 7 did not respond')
      await tab.sees(/^Updated .* ago/)
      await api.call('pauseQueue', { group: 'workers', isPaused: true })
      await tab.page.getByRole('button', { name: 'Resume' }).waitFor()
      await tab.assertAccessible()
      await tab.page.unroute(counts)
      await tab.sees(/^Live/)
      assert.doesNotMatch(await tab.textOf('main'), /out of date/)
      await tab.page.route(counts, () => {})
      await tab.sees(/^Updated .* ago/, 20_000)
      await tab.visit('topics')
      await tab.sees(/^Live/)
    })

    test('repeats a preview that has failed, or that waits for a consumer to stop', async () => {
      tab.expect(/status of (400|409|503)/)
      await shop.createTopic('orders', 1, 1)
      await send('orders', ['one'])
      // A request can be invalid only for now, as a reset is before the group's first commit.
      const failures = [UNAVAILABLE, { ...UNAVAILABLE, status: 400 }]
      await tab.page.route('**/cluster/topics', (route) => route.fulfill(failures.shift()), {
        times: failures.length,
      })
      await tab.visit('topics')
      await tab.press('Create topic')
      await tab.fill('Name', 'retried')
      await tab.sees('Node 7 did not respond')
      await tab.press('Create')
      await tab.sees('Done: Create topic retried')
      for (const [button, verb] of [
        ['Reset offsets', 'Reset offsets'],
        ['Delete', 'Delete group'],
      ] as const) {
        const consumer = await shop.consume('billing', 'orders', 'billing-1')
        await tab.visit('groups/billing')
        await tab.sees('Stable')
        await tab.press(button)
        await tab.sees('stop its consumers first')
        await consumer.disconnect()
        if (button === 'Delete') await tab.fill('Type billing to confirm', 'billing')
        await tab.press(verb)
        await tab.sees(new RegExp(`^Done: ${verb.split(' ')[0]} group billing`))
      }
    })

    test('continues an interrupted search without repeating a match', async () => {
      await shop.createTopic('logs', 1, 1)
      await send(
        'logs',
        numbers(150).map((at) => `needle ${at}`),
      )
      await tab.visit('topics/logs?text=needle')
      await tab.sees('100 matches.')
      await tab.page.route(
        '**/search?*',
        async (route) => {
          const events = await (await route.fetch()).text()
          const body = events.slice(0, events.indexOf('event: end'))
          await route.fulfill({ contentType: 'text/event-stream', body })
        },
        { times: 1 },
      )
      await tab.press('Continue the search')
      await tab.sees(/^150 matches.*The result is incomplete/)
      await tab.press('Continue the search')
      await tab.sees(/^150 matches.*Reached the end/)
      assert.equal(await tab.page.locator('[data-row]').count(), 150)
    })

    test('keeps the tail while one record is shown with another decoder', async () => {
      await shop.createTopic('events', 1, 1)
      await tab.visit('topics/events?tail=true&text=needle')
      await tab.sees('Tailing.')
      await tab.press('Produce')
      await tab.fill('Value', 'needle 1')
      await tab.fill('Headers', 'Content-Type: text/plain; charset=utf-8')
      await tab.press('Produce')
      await tab.page.locator('.row-link').click()
      await tab.page.getByText('Content-Type', { exact: true }).waitFor()
      await tab.choose('Value as', 'hex')
      await tab.sees(Buffer.from('needle 1').toString('hex'))
      await tab.press('Close')
      await send('events', ['needle 2'])
      await tab.sees(/^Tailing\. Received 2 records\.$/)
      await tab.seesRow('needle 1')
    })
  })

  describe('of nodes', () => {
    let folder: string
    let cluster: DevCluster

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

    /** Continues with the console of a node that is none of these. */
    const avoid = async (...ids: readonly number[]) => {
      url = cluster.nodes.find(({ id }) => !ids.includes(id))!.url
      api = new ApiClient(url.slice(0, -1))
      await reopen(url)
      tab.expect(/status of (409|5)/)
    }
    const untilState = (id: number, state: string) =>
      until(`node ${id} is ${state}`, async () => {
        const { nodes } = await api.call('overview', {})
        return nodes.some((one) => one.id === id && one.state === state)
      })
    const restart = async (node: number) => {
      await api.call('injectFault', { node, action: 'restart' })
      await untilState(node, 'up')
    }

    test('keeps the rebalances of a group whose coordinator has moved', async () => {
      await shop.createTopic('orders', 1)
      const consumer = await shop.consume('billing', 'orders', 'billing-1')
      await tab.visit('timeline?category=rebalance&group=billing')
      await tab.seesRow('Group billing rebalanced')
      await consumer.disconnect()
      const { coordinator, rebalances } = await api.call('group', { group: 'billing' })
      await avoid(coordinator)
      const { partitionCount } = await api.call('topic', { topic: '__consumer_offsets' })
      const partition = `__consumer_offsets:${partitionOf('billing', partitionCount)}`
      const others = [1, 2, 3, 4].filter((id) => id !== coordinator)
      await cluster.run(['partition', 'move', partition, others.join()])
      await until('the coordinator has moved', async () => {
        const group = await api.call('group', { group: 'billing' }).catch(() => undefined)
        return group !== undefined && group.coordinator !== coordinator
      })
      await tab.visit('timeline?category=rebalance&group=billing')
      await tab.seesRow('Group billing rebalanced')
      assert.equal(await tab.page.locator('[data-row]').count(), rebalances.length)
    })

    test('shows the progress of a rebalance, and the node that it waits for', async () => {
      await avoid(4)
      const replicaAssignment = numbers(8).map((partition) => ({ partition, replicas: [1, 2, 3] }))
      await shop.admin.createTopics({ topics: [{ topic: 'skewed', replicaAssignment }] })
      for (const partition of numbers(24)) {
        const messages = [{ partition: partition % 8, value: Buffer.alloc(500_000) }]
        await shop.producer.send({ topic: 'skewed', messages })
      }
      await tab.visit('nodes')
      await tab.press('Rebalance')
      await tab.fill('Limit for each node, in MB/s', '0.01')
      await tab.sees('--throttle')
      await tab.press('Start')
      await tab.sees(/\d+ of \d+ moves done, [\d.]+ \w+ to copy/)
      await api.call('injectFault', { node: 4, action: 'kill' })
      await tab.sees('waiting for nodes that are down: 4')
      await api.call('cancelRebalance', {})
      await tab.press('Rebalance')
      await tab.sees(/odradek node remove 4 -b /)
      await restart(4)
      await tab.sees(/Move the replicas or the leader/)
    })

    test('reports a backup that a change of the controller has interrupted', async () => {
      const controller = (await api.call('overview', {})).controller!
      const victim = controller === 4 ? 3 : 4
      await avoid(controller, victim)
      // A partition without a leader keeps the backup running.
      const replicaAssignment = [{ partition: 0, replicas: [victim] }]
      await shop.admin.createTopics({ topics: [{ topic: 'lonely', replicaAssignment }] })
      await api.call('injectFault', { node: victim, action: 'kill' })
      await untilState(victim, 'down')
      await tab.visit('nodes')
      await tab.press('Back up now')
      await tab.press('Start')
      await tab.sees('A backup is in progress.')
      assert.equal((await api.call('backups', {})).lastError, null)
      await api.call('injectFault', { node: controller, action: 'kill' })
      // The quorum needs three of its four voters.
      await restart(controller)
      await tab.sees(/^Failed: The backup did not complete\. The controller changed/)
      await tab.page.reload()
      await tab.sees('The controller changed before the backup had finished')
      await tab.visit('')
      await tab.sees('The last backup failed')
      await restart(victim)
      await cluster.run(['backup', 'create'])
      const { findings } = await api.call('findings', {})
      assert.ok(!findings.some(({ kind }) => kind === 'backup-failed'))
    })
  })
})
