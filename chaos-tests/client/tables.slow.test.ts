/** Tests `client.table` through outages, on virtual time. */
import assert from 'node:assert/strict'
import { compacted, isSame, mirrorOf } from './testing/current-state.ts'
import { eventually, fixture, range, sleep } from './testing/fixture.ts'
import { CLIENT_TEST_SETTINGS } from './testing/settings.ts'
import { startSimulatedCluster } from './testing/simulated-cluster.ts'

describe('odradek/client: tables', () => {
  it('follows each failover, and reports its lag while no node responds', async () => {
    await using cluster = await startSimulatedCluster(3, CLIENT_TEST_SETTINGS)
    await using f = await fixture(cluster.bootstrap)
    const rows = await compacted(f)
    const table = await f.client.table(rows)
    const mirror = mirrorOf(table)
    const write = async (value: number) => {
      const model = new Map(range(0, 20).map((at) => [`k${at}`, value]))
      await f.client.send(
        rows,
        [...model].map(([key]) => ({ key, value })),
      )
      await eventually('it is current', () => isSame(mirror.rows, model) && table.lag().ms < 1000)
    }
    for (const [at, node] of cluster.nodes.entries()) {
      node.kill()
      await write(at)
      await node.start()
    }
    for (const node of cluster.nodes) node.pause()
    // The outage outlasts every timeout of the client.
    await sleep(90_000)
    assert.deepEqual([table.get('k0'), table.lag().ms >= 90_000], [2, true])
    assert.ok(f.logged.some(({ event }) => event === 'client.brokers_unavailable'))
    for (const node of cluster.nodes) node.resume()
    await write(3)
  })

  it('deletes a row whose tombstone was compacted while the process was paused', async () => {
    const settings = { ...CLIENT_TEST_SETTINGS, 'log.cleaner.backoff.ms': '1000' }
    await using cluster = await startSimulatedCluster(1, settings)
    await using f = await fixture(cluster.bootstrap)
    await using reader = await fixture(cluster.bootstrap, 1, { clientId: 'reader' })
    const configs = {
      'delete.retention.ms': '1000',
      'segment.ms': '1000',
      'min.cleanable.dirty.ratio': '0',
    }
    const rows = await compacted(f, 1, configs)
    await f.client.send(
      rows,
      ['erased', 'kept'].map((key) => ({ key, value: 1 })),
    )
    const table = await reader.client.table(rows)
    const mirror = mirrorOf(table)
    cluster.setPaused('reader', true)
    await f.client.send(rows, { key: 'erased', value: null })
    for (const value of range(0, 35)) {
      // Segments roll and tombstones expire.
      await sleep(2000)
      await f.client.send(rows, { key: 'later', value })
    }
    assert.ok((await f.readAll(rows)).every(({ key }) => key !== 'erased'))
    assert.equal(table.get('erased'), 1)
    cluster.setPaused('reader', false)
    const model = new Map([
      ['kept', 1],
      ['later', 34],
    ])
    await eventually(
      'it is current',
      () => isSame(table.entries(), model) && isSame(mirror.rows, model),
    )
  })
})
