/**
 * Uses the console in Chromium, against real nodes and real clients. Each question that a page
 * answers is a test. A console error, a CSP violation or a serious axe finding fails it.
 *
 * With UPDATE_SCREENSHOT=1, the suite also rewrites docs/operate/console.png.
 */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { until } from '../../base/testing/until.ts'
import { ApiClient } from '../testing/api-client.ts'
import { SECTIONS } from './sections.ts'
import { type Tab, useBrowser } from './testing/browser.ts'
import { DevCluster } from './testing/dev-cluster.ts'
import { startMailWorker } from './testing/mail-worker.ts'
import { startRelay } from './testing/proxy.ts'
import { Shop } from './testing/shop.ts'

const SCREENSHOT = new URL('../../docs/operate/console.png', import.meta.url)
const SCREENSHOT_BYTES_MAX = 200_000
const markup = (field: string) => `<img src=x onerror=alert(1)><b>${field}</b>"'/&amp;`

describe('console', () => {
  let cluster: DevCluster
  let tab: Tab

  const { reopen, test } = useBrowser(
    () => cluster.nodes[0]!.url,
    (opened) => {
      tab = opened
    },
  )

  const search = (filter: string) => tab.search('filter', filter)

  describe('with the three nodes of the quick start', () => {
    let shop: Shop

    before(async () => {
      cluster = new DevCluster()
      await cluster.start()
      shop = new Shop(cluster.brokers)
      await shop.open()
    })
    after(async () => {
      await shop?.close()
      await cluster.stop()
    })

    test('can be screenshotted for the README', async () => {
      await tab.visit('')
      await tab.sees('The cluster is healthy')
      await tab.sees('3 of 3')
      const isUpdated = process.env['UPDATE_SCREENSHOT'] === '1'
      if (isUpdated) await tab.page.waitForTimeout(45_000) // fills the chart
      const image = await tab.page.screenshot()
      assert.ok(image.length < SCREENSHOT_BYTES_MAX, `${image.length} bytes`)
      if (isUpdated) writeFileSync(SCREENSHOT, image)
    })
  })

  describe('with four nodes and three replicas', () => {
    let shop: Shop

    before(async () => {
      cluster = new DevCluster()
      await cluster.start('--nodes', '4')
      shop = new Shop(cluster.brokers)
      await shop.open()
    })
    after(async () => {
      await shop?.close()
      await cluster.stop()
    })

    test('Is anything wrong?', async () => {
      assert.ok(cluster.output.includes(`web console: ${cluster.nodes[0]!.url.slice(0, -1)}`))
      await tab.visit('')
      await tab.sees('The cluster is healthy')
      await tab.sees('4 of 4')
      await tab.page.getByRole('img', { name: /^orders-11: Healthy/ }).waitFor()
      await tab.seesRow('orders', /[1-9][\d.]*\/s/)
      await tab.assertAccessible()
    })

    test('says so when its node stops responding, and keeps the last data', async () => {
      const proxy = await startRelay(cluster.nodes[0]!.url)
      try {
        await reopen(proxy.url)
        await tab.visit('')
        await tab.sees('The cluster is healthy')
        tab.expect(/net::ERR_/)
      } finally {
        await proxy.stop()
      }
      await tab.sees('This page is out of date')
      await tab.seesRow('orders')
      assert.ok(!(await tab.textOf('main')).includes('The cluster is healthy'))
    })

    test('What is in this topic?', async () => {
      await tab.visit('topics')
      await tab.fill('Filter topics', 'ord')
      await tab.page.getByRole('link', { name: 'payments' }).waitFor({ state: 'detached' })
      await tab.assertAccessible()
      await tab.follow('orders')
      await tab.sees('12 × 3')
      await tab.seesRow('"customer"')
      await tab.assertAccessible()
      await tab.follow('Partitions')
      await tab.seesRow('Partition 11', 'Healthy')
      await tab.assertAccessible()
      await tab.follow('Consumers')
      await tab.seesRow('billing')
    })

    test('creates, configures and deletes a topic, with a preview of each change', async () => {
      await tab.visit('topics')
      await tab.press('Create topic')
      await tab.fill('Name', 'drafts')
      await tab.fill('Partitions', '2')
      await tab.fill('Settings', 'retention.ms=3600000')
      await tab.sees(/odradek topic create drafts.*retention/)
      assert.ok(!(await shop.admin.listTopics()).includes('drafts'))
      await tab.assertAccessible()
      await tab.press('Create')
      await tab.sees('No records here')
      await tab.follow('Settings')
      await tab.seesRow('retention.ms', 'Set on the topic', '1 h')
      await tab.press('Edit')
      await tab.fill('Value', '7200000')
      await tab.press('Save')
      await tab.seesRow('retention.ms', '2 h')
      await tab.press('Delete')
      await tab.sees('odradek topic delete drafts')
      assert.ok(await tab.page.getByRole('button', { name: 'Delete topic' }).isDisabled())
      await tab.fill('Type drafts to confirm', 'drafts')
      tab.expect(/404.*topics\/drafts/)
      await tab.press('Delete topic')
      await until('it is deleted', async () => !(await shop.admin.listTopics()).includes('drafts'))
    })

    test('Did my record arrive?', async () => {
      const value = '{"id":9007199254740993,"note":"needle"}'
      const messages = [{ key: 'mine', value }]
      const [sent] = await shop.producer.send({ topic: 'orders', messages })
      await tab.visit('topics/orders')
      await search('value.id = 9007199254740993')
      await tab.sees(/^1 match\. .*Reached the end/)
      await tab.page.locator('.row-link').click()
      assert.ok(tab.page.url().includes(`/records/${sent!.partition}/${sent!.baseOffset}`))
      await tab.page.reload()
      await tab.sees('Stored on 3 of 3 replicas')
      await tab.sees('Consumed by 1 of 1 group')
      assert.match(await tab.textOf('dialog'), /"id": 9007199254740993,/)
      await tab.assertAccessible()
      await tab.page.keyboard.press('Escape')
      assert.equal((await tab.export()).lines.length, 1)
      await search('value.id = 9007199254740992')
      await tab.sees('No matching records')
      tab.expect(/400.*search/)
      await search('value.id > > 1')
      await tab.sees('Syntax error at column 12')
    })

    test('pages through a topic without losing or repeating a record', async () => {
      await shop.createTopic('pages', 3)
      const messages = Array.from({ length: 250 }, (_, at) => ({ value: `record ${at}` }))
      await shop.producer.send({ topic: 'pages', messages })
      await tab.visit('topics/pages')
      await tab.press('Load more')
      await tab.sees('200 records. More')
      await tab.press('Load more')
      await tab.sees('250 records. Reached the end.')
      const values = await tab.page.locator('.records td:last-child').allInnerTexts()
      assert.deepEqual(values.sort(), messages.map(({ value }) => value).sort())
    })

    test('tails a record that is produced in the console, and resends its bytes', async () => {
      await shop.createTopic('notes')
      await tab.visit('topics/notes')
      await tab.press('Live tail')
      await tab.sees('Tailing.')
      await tab.press('Produce')
      await tab.choose('Value encoding', 'hex')
      await tab.fill('Value', '0096ff')
      await tab.press('Produce')
      await tab.seesRow('0 · 0', /00 ?96 ?ff/)
      await tab.page.locator('.row-link').click()
      await tab.sees('Stored on')
      await tab.press('Resend')
      await tab.press('Resend')
      // The link must be reachable although the drawer is open.
      await tab.page
        .locator('.toast', { hasText: 'at offset 1' })
        .getByRole('link')
        .click({ trial: true })
      await tab.seesRow('0 · 1', /00 ?96 ?ff/)
      await tab.page.keyboard.press('Escape')
      await tab.press('Pause')
      await shop.producer.send({ topic: 'notes', messages: [{ value: 'later' }] })
      await tab.sees('Paused. 1 record arrived since.')
      assert.equal(await tab.page.locator('[data-row]').count(), 2)
      await tab.assertAccessible()
      await tab.press('Resume')
      await tab.seesRow('later')
    })

    test('finds what the list displays, shows the match, and counts what it skips', async () => {
      await shop.createTopic('customers')
      const key = Buffer.from('000000000000002a', 'hex')
      const customer = { note: 'x'.repeat(300), status: 'paid', email: 'ann@example.org' }
      const messages = [JSON.stringify(customer), '{"status":'].map((value) => ({ key, value }))
      await shop.producer.send({ topic: 'customers', messages })
      await tab.visit('topics/customers')
      await tab.seesRow(/int64\s*42/)
      await tab.search('text', '"status": "paid"')
      await tab.sees(/^1 match\./)
      assert.equal(await tab.textOf('mark'), '"status": "paid"')
      await search('key = 42 and value.email contains "ann@"')
      await tab.sees('1 record could not be examined')
      assert.equal(await tab.textOf('mark'), 'ann@')
      await tab.assertAccessible()
    })

    test('previews a retention change, adds partitions and rebalances', async () => {
      const messages = [{ value: 'old', timestamp: String(Date.now() - 2 * 86_400_000) }]
      await shop.admin.createTopics({
        topics: [
          {
            topic: 'skewed',
            replicaAssignment: Array.from({ length: 12 }, (_, partition) => ({
              partition,
              replicas: [1, 2, 3],
            })),
          },
        ],
      })
      await shop.producer.send({ topic: 'skewed', messages })
      await tab.visit('topics/skewed/settings')
      await tab.page
        .locator('tr', { hasText: /^retention\.ms/ })
        .getByRole('button')
        .click()
      await tab.fill('Value', '1d')
      await tab.sees('Up to 1 record would be deleted')
      await tab.sees('7 d (604800000)')
      await tab.assertAccessible()
      await tab.press('Cancel')
      await tab.follow('Partitions')
      await tab.press('Add partitions')
      await tab.press('Add')
      await tab.seesRow('Partition 12')
      await tab.visit('nodes')
      await tab.press('Rebalance')
      await tab.sees('Move the replicas or the leader of')
      await tab.assertAccessible()
      await tab.press('Start')
      await tab.sees('Started: Move the replicas')
      await until('node 4 has a replica', async () => {
        const { topics } = await shop.admin.fetchTopicMetadata({ topics: ['skewed'] })
        return topics[0]!.partitions.some((one) => one.partitionId < 12 && one.isr.includes(4))
      })
      await tab.sees(/The rebalance (has finished|is no longer running)/)
      await tab.sees('No partition is being reassigned')
      await tab.page.getByText('A rebalance is in progress').waitFor({ state: 'detached' })
      await shop.admin.deleteTopics({ topics: ['skewed'] })
    })

    test('Why is my consumer behind?', async () => {
      await shop.createTopic('reports', 4)
      const send = (length: number) => {
        const messages = Array.from({ length }, (_, at) => ({ value: 'x', partition: at % 4 }))
        return shop.producer.send({ topic: 'reports', messages })
      }
      await send(40)
      const consumer = await shop.consume('nightly', 'reports', 'report-job')
      await tab.visit('groups/nightly')
      await tab.seesRow('reports · 3', 'report-job', /10\s*10\s*0/)
      await consumer.disconnect()
      await send(1200)
      await tab.visit('groups?sort=lag&order=desc')
      await tab.seesRow('nightly', 'Empty', '1,200')
      await tab.assertAccessible()
      await tab.follow('nightly')
      await tab.sees('The group has no members')
      await tab.assertAccessible()
      await tab.follow('Rebalances')
      await tab.seesRow('report-job')
      await tab.press('Reset offsets')
      await tab.seesRow('reports-0', 'Rereads 10')
      await tab.choose('Reset to', 'latest')
      await tab.seesRow('reports-0', 'Skips 300')
      await tab.sees('odradek group reset nightly')
      const committed = async () => {
        const [topic] = await shop.admin.fetchOffsets({ groupId: 'nightly', topics: ['reports'] })
        return topic!.partitions.map(({ offset }) => offset).join()
      }
      assert.equal(await committed(), '10,10,10,10')
      await tab.press('Reset offsets')
      await until('it is reset', async () => (await committed()) === '310,310,310,310')
      await tab.visit('timeline?category=admin')
      await tab.seesRow('group nightly in reports were reset', 'from 10 to 310', 'odradek-console')
      await tab.seesRow('Topic reports was created', 'User:ANONYMOUS from 127.0.0.1 (admin)')
      await tab.assertAccessible()
    })

    test('says that a consumer has never committed', async () => {
      await shop.createTopic('unread', 2)
      await shop.producer.send({ topic: 'unread', messages: [{ value: 'x', partition: 0 }] })
      const consumer = await shop.consume('silent', 'unread', 'silent-1', { autoCommit: false })
      await tab.visit('groups/silent')
      await tab.sees('No offset is committed in 1 partition, so the lag is unknown')
      await tab.sees('No committed offsets')
      await tab.assertAccessible()
      await consumer.disconnect()
    })

    test('What is blocking my consumers?', async () => {
      await shop.createTopic('refunds')
      await shop.producer.send({ topic: 'refunds', messages: [{ value: 'before' }] })
      await shop.consume('accounting', 'refunds', 'accounting-1')
      const transaction = await shop.beginTransaction(markup('transaction'))
      await transaction.send({ topic: 'refunds', messages: [{ value: 'undecided' }] })
      await tab.visit('topics/refunds')
      await tab.follow('Show uncommitted records')
      await tab.seesRow('undecided')
      await tab.visit('transactions')
      await tab.seesRow(markup('transaction'), 'refunds-0', 'accounting')
      await tab.assertAccessible()
      await tab.press('Abort')
      await tab.press('Abort transaction')
      await tab.sees('No open transactions')
      await assert.rejects(transaction.commit())
      await tab.visit('topics/refunds/records/0/1')
      await tab.sees('Its transaction was aborted')
      await tab.visit('timeline?category=admin')
      await tab.seesRow('The transaction of', 'was aborted', 'odradek-console')
    })

    test('renders markup, invisible characters and invalid UTF-8 as text', async () => {
      await shop.createTopic('hostile')
      const headers = { [markup('name')]: markup('header') }
      const messages = [
        { key: markup('key'), value: markup('value'), headers },
        { key: 'bidi', value: JSON.stringify({ [markup('field')]: 'a\u202eb\u2028c' }) },
        { key: 'binary', value: Buffer.from([0xc3, 0x28, 0xff]) },
        { key: 'tombstone', value: null },
        { key: 'nothing', value: '' },
      ]
      await shop.producer.send({ topic: 'hostile', messages })
      await shop.consume(markup('group'), 'hostile', markup('client'))
      const assertInert = async () => {
        assert.equal(await tab.page.locator('img[src=x], bdi b').count(), 0)
      }
      await tab.visit('topics/hostile')
      await tab.seesRow(markup('key'), markup('value'))
      await tab.seesRow('bidi', '<b>field</b>', 'aU+202EbU+2028c')
      await tab.seesRow('binary', /c3 ?28 ?ff/)
      await tab.seesRow('tombstone', 'null')
      await tab.seesRow('nothing', 'empty')
      await tab.visit('topics/hostile/records/0/0')
      for (const field of ['name', 'header', 'group']) await tab.sees(markup(field))
      await assertInert()
      await tab.follow(markup('group'))
      await tab.page.getByRole('heading', { name: markup('group') }).waitFor()
      for (const name of ['Partitions', 'Members', 'Rebalances']) {
        await tab.follow(name)
        await tab.page.getByRole('table', { name }).getByText(markup('client')).first().waitFor()
        await assertInert()
      }
      await tab.visit('timeline?category=rebalance')
      await tab.sees(markup('group'))
      await assertInert()
    })

    test('is operated with the keyboard alone', async () => {
      const { keyboard } = tab.page
      await tab.visit('')
      await tab.sees('4 of 4')
      await keyboard.type('gg')
      await tab.seesRow('ledger')
      await keyboard.type('/billing')
      await tab.page.waitForURL(/q=billing/)
      await tab.page.getByRole('link', { name: 'ledger' }).waitFor({ state: 'detached' })
      for (const key of ['Escape', 'j', 'Enter']) await keyboard.press(key)
      await tab.page.getByRole('heading', { name: 'billing' }).waitFor()
      await keyboard.press('Control+k')
      await tab.page.getByRole('combobox').waitFor()
      await keyboard.type('paym')
      await tab.page.getByRole('option', { name: /payments/ }).waitFor()
      await tab.assertAccessible()
      await keyboard.press('Enter')
      await tab.page.getByRole('heading', { name: 'payments' }).waitFor()
    })

    test('Can I restart this node?', async () => {
      await tab.visit('nodes')
      for (const { id } of cluster.nodes) await tab.seesRow(`Node ${id}`, /Safe to restart/)
      await tab.assertAccessible()
      await shop.createTopic('lonely', 1, 1)
      const { topics } = await shop.admin.fetchTopicMetadata({ topics: ['lonely'] })
      const name = `Node ${topics[0]!.partitions[0]!.leader}`
      await tab.seesRow(name, 'Not safe to restart')
      await tab.follow(name)
      await tab.seesRow('lonely · 0', 'Offline')
      await tab.assertAccessible()
      await shop.admin.deleteTopics({ topics: ['lonely'] })
    })

    test('shows the failover when a node is killed. What happened at that time?', async () => {
      await shop.createTopic('unreplicated', 4, 1)
      const messages = [0, 1, 2, 3].map((partition) => ({ value: 'x', partition }))
      await shop.producer.send({ topic: 'unreplicated', messages })
      await tab.visit('')
      await tab.sees('A fault starts a probe')
      await tab.press('Kill node 3')
      await tab.seesRow('Node 3', 'Down', 'Leads 0')
      await tab.sees('3 of 4')
      await tab.sees(/\d+ under-replicated/)
      assert.equal(await tab.page.getByText('The cluster is healthy').count(), 0)
      await tab.sees('The cluster is degraded')
      await tab.sees(/^As a result: .*offline.*under-replicated/)
      assert.match(await tab.textOf('.findings > .finding:first-child'), /^Node 3 is down/)
      await tab.seesRow(/Lost records\s*0/, /[1-9]\d* read back/)
      await tab.assertAccessible()
      await tab.page.getByText('As a result').click()
      await tab.sees('A partition without a leader')
      await tab.assertAccessible()
      await tab.visit('topics/orders')
      await tab.sees('100 records. More')
      await tab.visit('topics/unreplicated?text=anything')
      await tab.sees(/Partition \d was not read in full/)
      await tab.sees('The result is incomplete.')
      await tab.visit('topics/unreplicated?tail=true')
      await tab.sees(/\d partitions? cannot be tailed now/)
      const path = 'api/v1/cluster/topics/unreplicated/export'
      const response = await fetch(cluster.nodes[0]!.url + path)
      assert.deepEqual(
        [response.status, (await response.json()).code],
        [503, 'LEADER_NOT_AVAILABLE'],
      )
      await tab.visit('timeline?category=node')
      await tab.seesRow(/Node 3/)
      await tab.sees('It lacks the events of the nodes that did not respond')
      await tab.follow('Elections')
      await tab.seesRow(/lead/i)
      await tab.assertAccessible()
      await tab.visit('')
      const card = tab.page.locator('.faults', { has: tab.page.getByLabel('Kill node 3') })
      const placeOf = async (label: string) => {
        const [outer, inner] = [
          await card.boundingBox(),
          await card.getByLabel(label).boundingBox(),
        ]
        return { top: inner!.y - outer!.y, bottom: inner!.y + inner!.height - outer!.y }
      }
      const restart = await placeOf('Restart node 3')
      await card.getByLabel('Restart node 3').dblclick()
      await tab.sees('4 of 4')
      assert.ok((await placeOf('Isolate node 3')).bottom <= restart.top)
      await tab.visit('timeline')
      await tab.sees('It is incomplete before')
    })

    for (const [action, state, undo] of [
      ['Pause', 'Paused', 'Resume'],
      ['Isolate', 'Isolated', 'Reconnect'],
    ]) {
      test(`shows a node that is ${state!.toLowerCase()}, and loses no record`, async () => {
        await tab.visit('')
        await tab.sees('The cluster is working, but topics with one replica can lose records')
        await tab.press(`${action} node 2`)
        await tab.seesRow('Node 2', state!, 'Down', 'Leads 0')
        await tab.sees('Node 2 is down')
        await tab.assertAccessible()
        await tab.visit('nodes')
        await tab.seesRow(/Lost records\s*0/)
        await tab.assertAccessible()
        await tab.press(`${undo} node 2`)
        await tab.visit('')
        await tab.sees('The cluster is working, but topics with one replica can lose records')
        await tab.seesRow(/Lost records\s*0/)
      })
    }

    // From here on, the overview reports the failed job as a problem.
    test('Which jobs failed?', async () => {
      await shop.createTopic('mails')
      const worker = startMailWorker(cluster.brokers, markup('reason'))
      try {
        await tab.visit('queues')
        await tab.page.locator('a[href$="mails/failed"]', { hasText: '1' }).click()
        await tab.seesRow('mails-0 · 0', 'user@example.com', markup('reason'))
        await tab.assertAccessible()
        await tab.press('Replay')
        await tab.press('Replay')
        await until(
          () => worker.output,
          () => worker.output.includes('sent to user@example.com'),
        )
        await tab.sees('No failed jobs')
        await tab.page.getByLabel('Show replayed and discarded jobs').click()
        await tab.seesRow('mails-0 · 0', 'Replayed')
        await tab.press('Pause')
        await tab.press('Pause')
        await tab.sees('Paused')
        await tab.press('Replay all')
        await tab.press('Replay')
        await tab.sees('Nothing was changed. Replayed 0 jobs')
      } finally {
        await worker.stop()
      }
    })

    test('is accessible in the dark theme, and fits a narrow screen', async () => {
      const viewport = { width: 390, height: 800 }
      await reopen(cluster.nodes[1]!.url, { colorScheme: 'dark', viewport })
      for (const path of [...SECTIONS.map(({ path }) => path), 'topics/orders', 'groups/billing']) {
        await tab.visit(path)
        await tab.page.locator('main .card').first().waitFor()
        await tab.page.locator('.skeleton').first().waitFor({ state: 'detached' })
        assert.equal(await tab.page.evaluate('document.documentElement.scrollWidth'), 390, path)
        await tab.assertAccessible()
      }
      await tab.visit('topics/orders')
      const first = await tab.page.locator('[data-row]').first().boundingBox()
      assert.ok(first!.y + first!.height <= 600, `the first record is at ${first!.y} px`)
      await tab.visit('topics/orders/settings')
      await tab.seesRow('retention.ms')
      const table = await tab.page.getByRole('table').boundingBox()
      assert.ok(table!.x + table!.width <= 390, `the settings are ${table!.width} px wide`)
    })
  })

  describe('when things go wrong', () => {
    let shop: Shop

    before(async () => {
      cluster = new DevCluster()
      await cluster.start()
      shop = new Shop(cluster.brokers)
      await shop.producer.connect()
      await shop.createTopic('refunds', 3)
      const messages = [0, 1, 2].map((partition) => {
        return { partition, value: 'refund', headers: { id: Buffer.from([0xff, 0]) } }
      })
      await shop.producer.send({ topic: 'refunds', messages })
      const consumer = await shop.consume('accounting', 'refunds', 'accounting-1')
      await until('the group has committed', async () => {
        const [topic] = await shop.admin.fetchOffsets({ groupId: 'accounting' })
        return topic?.partitions.filter(({ offset }) => offset === '1').length === 3
      })
      await consumer.disconnect()
      await (await shop.beginTransaction('slow')).send({ topic: 'refunds', messages })
    })
    after(async () => {
      await shop?.close()
      await cluster.stop()
    })

    test('confines a page that fails to render', async () => {
      tab.expect(/TypeError/)
      await tab.page.route('**/dev/faults', (route) => route.fulfill({ json: {} }))
      await tab.visit('')
      await tab.sees('This page failed to render')
      await tab.follow('Topics')
      await tab.seesRow('refunds')
      assert.doesNotMatch(await tab.textOf('main'), /Nodes up/)
    })

    test('labels a header that is not text', async () => {
      await tab.visit('topics/refunds/records/0/0')
      await tab.sees('The story of this record')
      assert.match(await tab.textOf('.header'), /hex\s*ff00/)
    })

    test('keeps its fields in step with the URL', async () => {
      await tab.visit('topics/refunds/records?from=offset&at=0')
      await tab.seesRow('refund')
      await tab.visit('topics/refunds/records?from=offset&at=5')
      await tab.fill('Offset', '7')
      await tab.page.keyboard.press('Enter')
      await tab.sees('No records here')
      await tab.page.goBack()
      await tab.seesRow('refund')
      assert.equal(await tab.page.getByLabel('Offset', { exact: true }).inputValue(), '0')
      await tab.visit('timeline')
      const time = tab.page.getByLabel('Events before')
      await time.fill('2020-01-01T12:00')
      await tab.sees('No events match')
      await tab.follow('Back to now')
      await tab.seesRow('refunds')
      assert.equal(await time.inputValue(), '')
    })

    test('says that a group without lag is waiting for a transaction', async () => {
      await tab.visit('groups')
      await tab.seesRow('accounting', 'Blocked by a transaction')
      await tab.follow('accounting')
      await tab.sees('An open transaction blocks this group in 3 partitions')
      await tab.assertAccessible()
    })

    test('says that a group without a commit is waiting for a transaction', async () => {
      const consumer = await shop.consume('fresh', 'refunds', 'fresh-1', { autoCommit: false })
      await tab.visit('groups')
      await tab.seesRow('fresh', 'Blocked by a transaction')
      await tab.follow('fresh')
      await tab.sees('An open transaction blocks this group in 3 partitions')
      await consumer.disconnect()
      await shop.admin.deleteGroups(['fresh'])
    })

    test('does not abort a transaction that began after the preview', async () => {
      await shop.createTopic('payouts')
      const producer = await shop.transactionalProducer('busy')
      const begin = async () => {
        const transaction = await producer.transaction()
        await transaction.send({ topic: 'payouts', messages: [{ value: 'payout' }] })
        return transaction
      }
      const previewed = await begin()
      await tab.visit('transactions')
      await tab.page.locator('[data-row]', { hasText: 'payouts' }).getByRole('button').click()
      await tab.sees('odradek transaction abort busy -b')
      await previewed.commit()
      const next = await begin()
      tab.expect(/409/)
      await tab.press('Abort transaction')
      await tab.sees('nothing was aborted')
      await next.commit()
    })

    test('calls nothing healthy, absent or hanging when only a minority responds', async () => {
      const api = new ApiClient(cluster.nodes[0]!.url.slice(0, -1))
      const [transaction] = (await api.call('transactions', {})).items
      const { coordinator } = await api.call('group', { group: 'accounting' })
      const doomed = [transaction!.coordinator, coordinator]
      const survivor = cluster.nodes.find(({ id }) => !doomed.includes(id))!
      await shop.close()
      // Pausing first keeps the controller from fencing either node.
      for (const signal of ['SIGSTOP', 'SIGKILL']) {
        for (const node of cluster.nodes) if (node !== survivor) process.kill(node.pid, signal)
      }
      await reopen(survivor.url)
      await tab.visit('')
      await tab.sees('1 of 3')
      assert.doesNotMatch(await tab.textOf('main'), /All in sync/)
      assert.match(await tab.textOf('figcaption'), /Produced\s*–/)
      await tab.assertAccessible()
      await tab.follow('Topics')
      await tab.seesRow('refunds', 'Not responding')
      await tab.follow('Groups')
      await tab.sees('No groups on the nodes that responded')
      await tab.follow('Transactions')
      await tab.seesRow('refunds-', 'Unknown while a coordinator is unavailable')
    })
  })
})
