import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connect, string, topic } from 'odradek/client'
import { startCluster } from 'odradek/testing'

test('accepts writes while a node is down', async () => {
  const cluster = await startCluster({ nodes: 3 })
  const client = await connect({ brokers: cluster.brokers })
  const orders = topic('orders', { value: string })
  try {
    await client.send(orders, { value: 'first', partition: 0 })
    await cluster.nodes[0].kill()
    const { offset } = await client.send(orders, { value: 'second', partition: 0 })
    assert.equal(offset, 1)
  } finally {
    await client.close()
    await cluster.stop()
  }
})
