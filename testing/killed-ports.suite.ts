import assert from 'node:assert/strict'
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { realNetwork } from '../base/real/network.ts'
import { skip } from '../base/testing/skip.ts'
import { startCluster } from './start-cluster.ts'

const host = '127.0.0.1'
const accept = () => ({ onBytes() {}, onDrain() {}, onClose() {} })

describe('testing: the ports of a killed node', function () {
  this.timeout(120_000)

  it('refuse connections, and are assigned to no other listener', async function () {
    if (process.platform !== 'linux') skip(this, 'only Linux can hold a closed port')
    await using cluster = await startCluster({ nodes: 3, schemaRegistry: true })
    const ports = cluster.nodes
      .flatMap((node) => [node.bootstrap, node.schemaRegistryUrl])
      .map((address) => Number(address.split(':').at(-1)))
    for (const node of cluster.nodes) await node.kill()
    // Linux chooses among about 7,000 ports.
    for (let attempt = 0; attempt < 20_000; attempt++) {
      const listener = await realNetwork.listen({ host, port: 0 }, accept)
      const { port } = listener
      await listener.close()
      assert.ok(!ports.includes(port), `attempt ${attempt} was given port ${port}`)
    }
    for (const port of ports) {
      await assert.rejects(realNetwork.connect({ host, port, timeoutMs: 5000 }, accept), /refused/i)
    }
    await Promise.all(cluster.nodes.map((node) => node.start()))
  })

  it('are not held once the cluster has stopped', async () => {
    const cluster = await startCluster({ nodes: 1 })
    let sockets = 0
    const count = () => sockets++
    subscribe('net.client.socket', count)
    await cluster.stop()
    await cluster.nodes[0]!.kill()
    unsubscribe('net.client.socket', count)
    assert.equal(sockets, 0)
  })
})
