/** The console and the API behind real proxies. */
import assert from 'node:assert/strict'
import { text } from 'node:stream/consumers'
import { CHROMIUM } from '../../base/testing/chromium.ts'
import { skip } from '../../base/testing/skip.ts'
import { ApiClient } from '../testing/api-client.ts'
import { launch, Tab } from './testing/browser.ts'
import { DevCluster } from './testing/dev-cluster.ts'
import { programOf, type RunningProxy, startProxy } from './testing/proxy.ts'

const RECORD_COUNT = 40_000

for (const kind of ['nginx', 'haproxy'] as const) {
  describe(`console behind ${kind}`, () => {
    let cluster: DevCluster | undefined
    let proxy: RunningProxy | undefined

    before(function () {
      if (programOf(kind) === undefined) skip(this, `${kind} is not installed`)
    })
    afterEach(async () => {
      await proxy?.stop()
      await cluster?.stop()
    })

    async function start(...flags: string[]) {
      cluster = new DevCluster()
      await cluster.start('--nodes', '1', ...flags)
      proxy = await startProxy(kind, cluster.nodes[0]!.url)
      const [api, local] = [proxy, cluster.nodes[0]!].map(
        ({ url }) => new ApiClient(url.slice(0, -1)),
      )
      return { cluster, url: proxy.url, api: api!, local: local! }
    }

    it('gives an anonymous user no records, changes or drain, unlike a local script', async () => {
      const { api, local } = await start()
      const topic = 'orders'
      await local.call('createTopic', { topic })
      await local.call('records', { topic })
      const disabled = { status: 403, code: 'FEATURE_DISABLED' }
      await assert.rejects(api.call('records', { topic }), disabled)
      await assert.rejects(api.call('deleteTopic', { topic }), disabled)
      const drain = await api.with({ 'x-odradek-drain': '1000' }).send('POST', 'drain')
      assert.equal(drain.resume().statusCode, 403)
    })

    it('lets a client recognize an export that a crash has interrupted', async () => {
      const { cluster, api } = await start('--set', 'http.records=true')
      await cluster.run(['produce', 'orders'], `${'x'.repeat(1000)}\n`.repeat(RECORD_COUNT))
      const request = { topic: 'orders', limit: RECORD_COUNT }
      const whole = await text(await api.open('exportRecords', request))
      assert.equal(whole.split('\n').length - 1, RECORD_COUNT)
      const download = await api.open('exportRecords', request)
      process.kill(cluster.nodes[0]!.pid, 'SIGKILL')
      await assert.rejects(text(download), { code: 'ECONNRESET' })
    })

    it("logs a user in despite the proxy's own credentials and cookies", async function () {
      if (CHROMIUM === undefined) skip(this, 'Chromium is not installed')
      const settings = ['--set', 'http.tls=proxy', '--set', 'http.hosts=127.0.0.1']
      const { cluster, url } = await start('--secure', ...settings)
      await cluster.run(['produce', 'orders', 'first'])
      const browser = await launch()
      try {
        const extraHTTPHeaders = { authorization: `Bearer ${'x'.repeat(12_000)}` }
        const tab = await Tab.open(browser, url, { extraHTTPHeaders })
        const cookies = [1, 2, 3].map((at) => ({ name: `sso${at}`, value: 'x'.repeat(4000), url }))
        await tab.page.context().addCookies(cookies)
        await tab.visit('topics/orders')
        await tab.fill('User name', cluster.credentials.username)
        await tab.fill('Password', cluster.credentials.password)
        await tab.press('Log in')
        await tab.seesRow('first')
        await tab.press('Live tail')
        await tab.sees('Tailing.')
        await tab.press('Produce')
        await tab.fill('Value', 'through the proxy')
        await tab.press('Produce')
        await tab.seesRow('through the proxy')
        await tab.setHidden(true)
        await cluster.run(['produce', 'orders', 'while hidden'])
        await tab.setHidden(false)
        await tab.seesRow('while hidden')
        await tab.sees('Received 2 records.')
        assert.equal((await tab.export()).lines.length, 3)
        await tab.close()
      } finally {
        await browser.close()
      }
    })
  })
}
