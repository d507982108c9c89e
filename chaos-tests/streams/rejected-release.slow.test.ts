/** Tests on real nodes that a release with a changed key function changes nothing. */

import assert from 'node:assert/strict'
import { until } from '../../base/testing/until.ts'
import { partitionForKey } from '../../libraries/client/partitioner.ts'
import { app, json, string, topic } from '../../libraries/streams/app.ts'
import { startCluster } from '../../testing/cluster.ts'
import { retainedMemory } from '../../tools/rig/heap.ts'
import { Client } from './client.ts'

const rows = topic('rows', { key: string, value: json<number>() })
const PARTITIONS = 2
const KEYS = [...'abcdefgh']

/** The next release moves one row to another group, and renames an operator. */
const release = (movedKey?: string) =>
  app('shop', (t) => {
    const table = t.table('rows', rows)
    table.map(movedKey === undefined ? 'old' : 'new', Number)
    const groupOf = (_: number, key: string) => (key === movedKey ? 'moved' : 'all')
    const sums = table.groupBy('groups', groupOf, string).reduce(
      'sums',
      (sum, value) => sum + value,
      (sum, value) => sum - value,
    )
    return { sums }
  })

describe('chaos-tests/streams: a release with a changed key function', () => {
  it('is rejected beside a running process, whichever partition has the row', async () => {
    await using nodes = await startCluster({ nodes: 1 })
    const client = new Client(nodes.brokers)
    await using _ = { [Symbol.asyncDispose]: () => client.close() }
    const options = { brokers: nodes.bootstrap, log: () => {} }
    const topics = async () => (await client.cluster.metadata(null)).topics.map(({ name }) => name)
    await client.make('rows', PARTITIONS)
    await using first = await release().start(options)
    const setAll = async (running: typeof first, value: number) => {
      await client.send(
        'rows',
        KEYS.map((key) => [key, value]),
      )
      const sum = () => running.allStores.sums.get('all')
      await until('all rows are summed', async () => (await sum()) === value * KEYS.length)
    }
    await setAll(first, 1)
    const before = await topics()
    for (let partition = 0; partition < PARTITIONS; partition++) {
      const key = KEYS.find((one) => partitionForKey(Buffer.from(one), PARTITIONS) === partition)!
      const run = async () => (await release(key).start(options)).close()
      await assert.rejects(run(), /function of groups/)
      assert.deepEqual(await topics(), before)
    }
    await setAll(first, 2)
    await first.close()
    await using second = await release().start(options)
    await setAll(second, 3)
  })

  it('is checked without keeping the rows of all partitions in memory', async () => {
    const [count, rowBytes] = [64, 400_000]
    await using nodes = await startCluster({ nodes: 1 })
    const client = new Client(nodes.brokers)
    await using _ = { [Symbol.asyncDispose]: () => client.close() }
    await client.make('wide', 8)
    const row = 'x'.repeat(rowBytes)
    for (let key = 0; key < count; key++) await client.send('wide', [[`${key}`, row]])
    const wide = topic('wide', { key: string, value: string })
    const start = (groupOf: () => string) =>
      app('wide', (t) => ({
        counts: t.table('rows', wide).groupBy('groups', groupOf, string).count('counts'),
      })).start({ brokers: nodes.bootstrap, log: () => {} })
    await using first = await start(() => 'all')
    await until('all are counted', async () => (await first.stores.counts.get('all')) === count)
    await first.close()
    let calls = 0
    const heapBytes: number[] = []
    await using _second = await start(() => {
      if (++calls === 1 || calls === count) heapBytes.push(retainedMemory().heapUsed)
      return 'all'
    })
    const growthBytes = heapBytes[1]! - heapBytes[0]!
    assert.ok(growthBytes < (count * rowBytes) / 3, `the heap grew by ${growthBytes} bytes`)
  })
})
