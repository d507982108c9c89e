/** Uses the console's schema pages in Chromium, and produces a record with a schema. */
import assert from 'node:assert/strict'
import { CHROMIUM } from '../../base/testing/chromium.ts'
import { skip } from '../../base/testing/skip.ts'
import { until } from '../../base/testing/until.ts'
import { launch, Tab } from './testing/browser.ts'
import { DevCluster } from './testing/dev-cluster.ts'

describe('console: schemas', () => {
  it("shows a topic's schema and its changes, and encodes a record with it", async function () {
    if (CHROMIUM === undefined) skip(this, 'Chromium is not installed; set CHROMIUM to its path')
    const browser = await launch()
    const cluster = new DevCluster()
    try {
      await cluster.start('--nodes', '1')
      const tab = await Tab.open(browser, cluster.nodes[0]!.url)
      await tab.visit('schemas')
      await tab.sees('No schemas')
      await cluster.run(['topic', 'create', 'deliveries'])
      const url = /schema registry: ([^,\s]+)/.exec(cluster.output)![1]!
      const day = { name: 'day', type: { type: 'int', logicalType: 'date' } }
      const note = { name: 'note', type: 'string', default: '<img src=x onerror=alert(1)>' }
      for (const fields of [[day, { name: 'van', type: 'int' }], [day], [day, note]]) {
        const kept = [0, 1, 2].map((at) => ({ name: `kept${at}`, type: 'int', default: 0 }))
        const schema = JSON.stringify({
          type: 'record',
          name: 'Delivery',
          fields: [...kept, ...fields],
        })
        const headers = { 'content-type': 'application/json', connection: 'close' }
        const request = { method: 'POST', headers, body: JSON.stringify({ schema }) }
        assert.match(
          await (await fetch(`${url}/subjects/deliveries-value/versions`, request)).text(),
          /"id"/,
        )
      }
      await tab.seesRow('deliveries-value', 'Avro', '3')
      await tab.assertAccessible()
      await tab.follow('deliveries-value')
      await tab.sees('Changes from version 2 to version 3')
      await tab.choose('Compare with', '1')
      await tab.sees('Changes from version 1 to version 3')
      assert.match(await tab.textOf('.diff .added'), /^\+ +\{"name": "note".*<img/)
      assert.match(await tab.textOf('.diff .removed'), /^- +\{"name": "van"/)
      await tab.assertAccessible()
      await tab.page.getByRole('link', { name: 'deliveries', exact: true }).click()
      await tab.press('Produce')
      await tab.sees(/Produce a value of/)
      const value = tab.page.getByRole('textbox', { name: 'Value' })
      await until('the template is filled in', async () => (await value.inputValue()) !== '')
      assert.match(await value.inputValue(), /"day": "1970-01-01"/)
      await tab.assertAccessible()
      await value.fill('{"day":"2026-02-30"}')
      tab.expect(/status of 400/)
      await tab.sees(/day must be a date/)
      await value.fill('{"day":"2026-01-31"}')
      await tab.sees(/Produce a value of/)
      await tab.press('Produce')
      await tab.seesRow('"day"', '2026-01-31', 'note')
      await tab.visit('topics/deliveries/records/0/0')
      await tab.follow('deliveries-value, version 3')
      await tab.sees('Changes from version 2 to version 3')
      await tab.press('Show 5 unchanged lines')
      await tab.sees(/"name": "kept0"/)
      await tab.close()
    } finally {
      await browser.close()
      await cluster.stop()
    }
  })
})
