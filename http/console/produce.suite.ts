/** Checks in Chromium that the console places a key as the producers of its topic do. */
import assert from 'node:assert/strict'
import { crc32 } from 'node:zlib'
import { PARTITIONERS } from '../../libraries/client/partitioner.ts'
import { Producer } from '../../libraries/client/producer.ts'
import { type ApiCluster, startApiCluster } from '../testing/api-cluster.ts'
import { type Tab, useBrowser } from './testing/browser.ts'
import { paste } from './testing/dev-cluster.ts'

const PARTITIONS = 5

describe('console: producing', () => {
  let cluster: ApiCluster
  let tab: Tab
  before(async () => {
    cluster = await startApiCluster(1)
  })
  after(() => cluster?.stop())

  const { test } = useBrowser(
    () => `${cluster.nodes[0]!.url}/`,
    (opened) => {
      tab = opened
    },
  )

  test("deletes librdkafka's row, and asks for the partitioner if the keys disagree", async () => {
    const { api } = cluster.nodes[0]!
    const settings = [{ name: 'cleanup.policy', value: 'compact' }]
    await api.call('createTopic', { topic: 'rows', partitionCount: PARTITIONS, settings })
    const rows = (keys: string) => [...keys].map((one) => Buffer.from(one))
    const producer = new Producer(cluster.client())
    const send = (keys: string, partitioner = PARTITIONERS.librdkafka) =>
      producer.send(
        'rows',
        rows(keys).map((key) => ({ key, value: key })),
        partitioner,
      )
    await send('abcdef')
    // The preview of the empty form is rejected too, because it has no key.
    tab.expect(/status of 40[09]/)
    await tab.visit('topics/rows')
    await tab.press('Produce')
    await tab.fill('Key', 'b')
    await tab.choose('Value encoding', 'null')
    await tab.sees(`Produce a tombstone to rows-${crc32('b') % PARTITIONS}.`)
    await tab.press('Produce')
    await tab.sees(`Done: Produce a tombstone to rows-${crc32('b') % PARTITIONS} at offset`)

    await send('uvwxyz', PARTITIONERS.java)
    await tab.press('Produce')
    await tab.fill('Key', 'c')
    await tab.sees('no single partitioner has placed its keys')
    await tab.choose('Key placement', 'librdkafka')
    await tab.sees(`to rows-${crc32('c') % PARTITIONS}.`)
    await tab.sees('--partitioner=librdkafka')
  })

  test('prints a copy of a compacted topic that works as pasted', async () => {
    const { api } = cluster.nodes[0]!
    const settings = [{ name: 'cleanup.policy', value: 'compact' }]
    await api.call('createTopic', { topic: 'people', partitionCount: 2, settings })
    const keys = [...'abcdefghijklmnop'].map((one) => Buffer.from(one))
    const rows = keys.map((key) => ({ key, value: key }))
    await new Producer(cluster.client()).send('people', rows, PARTITIONERS.librdkafka)
    tab.expect(/status of 400/)
    await tab.visit('topics/people/partitions')
    await tab.press('Add partitions')
    await tab.sees('would keep its old row')
    const [command] = await tab.page.locator('dialog code').allInnerTexts()
    assert.equal(command!.match(/ -b /g)?.length, 3)
    await paste(command!.replaceAll('npx ', ''))
    const { records } = await api.call('records', { topic: 'people-v2' })
    assert.equal(records.length, keys.length)
    for (const { key, partition } of records) assert.equal(partition, crc32(key!.text) % 3)
  })
})
