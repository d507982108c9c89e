import assert from 'node:assert/strict'
import { until } from '../../base/testing/until.ts'
import { startCluster } from '../../testing/cluster.ts'
import { withCluster } from '../client/session.ts'
import { Demo } from './demo.ts'

describe('cli/commands/demo', () => {
  it('creates the orders topic, but leaves an existing one alone', async () => {
    await using cluster = await startCluster({ nodes: 1 })
    const shared = { bootstrap: cluster.bootstrap, output: 'text', timeout: '5000' }
    await withCluster(shared, async (client) => {
      const { signal } = new AbortController()
      const run = async (topic?: string) => {
        const demo = new Demo(client, { rate: 50, seconds: 0.3, signal, ...(topic && { topic }) })
        assert.deepEqual(await demo.run(), { lost: 0, duplicated: 0, lag: 0 })
        assert.ok(demo.tally.acked > 0)
        await demo.closed
        return demo
      }
      const first = await run()
      assert.equal(first.topic, 'orders')
      const second = await run()
      assert.match(second.topic, /^demo-orders-/)
      const third = await run('orders')
      await third.remove()
      assert.equal((await client.refresh('orders')).partitions.length, 6)
      await first.remove()
      await second.remove()
      assert.deepEqual((await client.metadata(null)).topics.map(({ name }) => name).sort(), [
        '__consumer_offsets',
      ])
    })
  })

  it('reports unacknowledged orders and stops when interrupted without a quorum', async () => {
    await using cluster = await startCluster({ nodes: 3 })
    const shared = { bootstrap: cluster.bootstrap, output: 'text', timeout: '5000' }
    await withCluster(shared, async (client) => {
      const end = new AbortController()
      const demo = new Demo(client, { rate: 50, seconds: 60, signal: end.signal })
      const running = demo.run()
      await until('an order is acknowledged', () => demo.tally.acked > 0)
      await cluster.nodes[0]!.kill()
      await cluster.nodes[1]!.kill()
      await until('orders wait', () => demo.unacknowledged >= 20)
      const interruptedMs = client.clock.monotonicMs()
      end.abort()
      await running
      assert.ok(client.clock.monotonicMs() - interruptedMs < 10_000)
      assert.ok(demo.unacknowledged >= 20)
      await demo.closed
    })
  })

  it('loses and duplicates nothing while a node is killed', async () => {
    await using cluster = await startCluster({ nodes: 3 })
    const shared = { bootstrap: cluster.bootstrap, output: 'text', timeout: '5000' }
    await withCluster(shared, async (client) => {
      const { signal } = new AbortController()
      const demo = new Demo(client, { rate: 200, seconds: 2, signal })
      const running = demo.run()
      await until('a consumer has started', () => demo.tally.consumed > 0)
      await cluster.nodes[1]!.kill()
      assert.deepEqual(await running, { lost: 0, duplicated: 0, lag: 0 })
      assert.ok(demo.tally.acked > 0 && demo.tally.consumed >= demo.tally.acked)
      await demo.closed
      await demo.remove()
    })
  })
})
