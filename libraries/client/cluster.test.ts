import assert from 'node:assert/strict'
import { SimRandom } from '../../base/sim/random.ts'
import { SEED } from '../../base/testing/test-run.ts'
import { ClientError } from './errors.ts'
import { splitAddress } from './nodes.ts'
import { persist } from './retry.ts'
import { FakeCluster } from './testing/brokers/fake-cluster.ts'

describe('libraries/client/cluster', () => {
  it('uses the first bootstrap address that responds', async () => {
    const fake = await FakeCluster.start({ orders: 3 })
    fake.kill(1)
    const client = fake.client({ bootstrap: ['nowhere:1', 'node-1:9092', 'node-2:9092'] })
    const response = await fake.world.complete(client.metadata(null), 5000)
    assert.deepEqual(
      response.brokers.map(({ nodeId }) => nodeId),
      [1, 2, 3],
    )
    await client.close()
  })

  it('fails immediately if no broker is reachable, even for a retrying caller', async () => {
    const fake = await FakeCluster.start({ orders: 3 })
    for (const nodeId of fake.nodeIds) fake.kill(nodeId)
    const client = fake.client()
    const startMs = client.clock.monotonicMs()
    const ask = () => client.topic('orders')
    const asked = persist(client, startMs + 60_000, ask).catch((error: unknown) => error)
    const error = await fake.world.complete(asked, 5000)
    assert.ok(error instanceof ClientError)
    assert.equal(error.code, 'unreachable')
    assert.match(error.message, /no broker is reachable at node-1:9092, node-2:9092, node-3:9092/)
    assert.ok(client.clock.monotonicMs() - startMs < 100)
    await client.close()
  })

  it('tries another node when one dies or does not respond', async () => {
    const fake = await FakeCluster.start({ orders: 3 })
    const client = fake.client()
    await fake.world.complete(client.metadata(null), 1000)
    fake.freeze(1)
    const startMs = client.clock.monotonicMs()
    await fake.world.complete(client.refresh('orders'), 5000)
    const silentMs = client.clock.monotonicMs() - startMs
    assert.ok(silentMs > 500 && silentMs < 1500, `${silentMs}`)
    fake.kill(2)
    await fake.world.complete(client.refresh('orders'), 100)
    await client.close()
  })

  it('increases the timeout for a slow node with each attempt', async () => {
    const fake = await FakeCluster.start({ orders: 3 }, { nodeCount: 1 })
    const client = fake.client({ timeoutMs: 20_000 })
    await fake.world.complete(client.metadata(null), 1000)
    fake.world.links.latencyUs = () => 900_000
    await fake.world.complete(client.refresh('orders'), 20_000)
    await client.close()
  })

  it('does not time out each new connection of clients that start under load', async () => {
    const fake = await FakeCluster.start({ orders: 3 })
    const random = new SimRandom(SEED)
    fake.world.links.latencyUs = () => random.between(600_000, 900_000)
    const start = async () => {
      const client = fake.client({ bootstrap: ['node-1:9092'], timeoutMs: 15_000 })
      await client.metadata([])
      for (const nodeId of fake.nodeIds) await client.node(nodeId, 'group')
      await client.close()
    }
    await fake.world.complete(Promise.all(Array.from({ length: 20 }, start)), 30_000)
  })

  it('reaches nodes that are slow from the beginning', async () => {
    const fake = await FakeCluster.start({ orders: 3 })
    fake.world.links.latencyUs = () => 900_000
    const client = fake.client({ timeoutMs: 20_000 })
    const leaders = await fake.world.complete(client.leaders('orders'), 60_000)
    assert.equal(leaders.length, 3)
    await client.close()
  })

  it('asks another node for leaders after each error', async () => {
    const fake = await FakeCluster.start({ orders: 3 })
    const client = fake.client()
    assert.equal((await fake.world.complete(client.leader('orders', 1), 1000)).leaderId, 2)
    // Node 1, which served the metadata, stops receiving updates.
    fake.cutOff(1)
    fake.partition('orders', 1).moveTo(3)
    assert.equal((await fake.world.complete(client.leader('orders', 1), 1000)).leaderId, 2)
    client.suspect('orders')
    assert.equal((await fake.world.complete(client.leader('orders', 1), 1000)).leaderId, 3)
    // A later response with an older epoch is ignored.
    client.suspect('orders')
    client.suspect('orders')
    client.suspect('orders')
    assert.equal((await fake.world.complete(client.leader('orders', 1), 1000)).leaderId, 3)
    await client.close()
  })

  it('shares one metadata request between callers that need the same topic', async () => {
    const fake = await FakeCluster.start({ orders: 3 })
    const client = fake.client()
    const asked = Array.from({ length: 20 }, (_, i) => client.leader('orders', i % 3))
    await fake.world.complete(Promise.all(asked), 1000)
    assert.equal(fake.metadataAsked.get(1), 1)
    await client.close()
  })

  it('cancels backoff delays when it is closed', async () => {
    const fake = await FakeCluster.start({})
    const client = fake.client()
    const paused = client.pause(60_000)
    await client.close()
    await fake.world.complete(paused, 1)
    await client.pause(60_000)
    await assert.rejects(client.any(), /the client is closed|no broker is reachable/)
  })

  it('reads addresses', () => {
    assert.deepEqual(splitAddress('[::1]:9'), { host: '::1', port: 9 })
    assert.deepEqual(splitAddress('host:65535'), { host: 'host', port: 65_535 })
    for (const address of ['host', 'host:0', 'host:70000', ':1', 'a:b:1', '']) {
      assert.throws(() => splitAddress(address), /HOST:PORT/)
    }
  })
})
