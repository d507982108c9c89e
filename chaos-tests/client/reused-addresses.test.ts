/** A client must notice that a node's address now leads to another node or cluster (KIP-1242). */
import assert from 'node:assert/strict'
import type { Network } from '../../base/network.ts'
import { realClock } from '../../base/real/clock.ts'
import { realNetwork } from '../../base/real/network.ts'
import { freePorts } from '../../base/testing/free-ports.ts'
import { Cluster } from '../../libraries/client/cluster.ts'
import { ClientError, WrongNodeError } from '../../libraries/client/errors.ts'
import { splitAddress } from '../../libraries/client/nodes.ts'
import { startCluster, type TestCluster } from '../../testing/cluster.ts'

const portsOf = ({ bootstrap }: TestCluster): number[] =>
  bootstrap.split(',').map((address) => splitAddress(address).port)

describe('a client whose addresses are reused', () => {
  let ours: TestCluster
  let other: TestCluster
  let client: Cluster
  const redirects = new Map<number, number>()
  const network: Network = {
    listen: () => assert.fail(),
    connect: (options, handler) =>
      realNetwork.connect(
        { ...options, port: redirects.get(options.port) ?? options.port },
        handler,
      ),
  }

  before(async () => {
    ;[ours, other] = await Promise.all([startCluster({ nodes: 3 }), startCluster({ nodes: 1 })])
  })
  after(() => Promise.all([ours.stop(), other.stop()]))
  beforeEach(() => {
    const options = { bootstrap: ours.bootstrap.split(','), clientId: 'test', timeoutMs: 10_000 }
    client = new Cluster({ network, clock: realClock }, options)
    redirects.clear()
  })
  afterEach(() => client.close())

  for (const stranger of ['node', 'cluster']) {
    it(`sends no request to another ${stranger}, and recovers`, async () => {
      const { brokers, clusterId } = await client.metadata([])
      const { nodeId, port } = [...brokers].find((one) => one.port === portsOf(ours)[0])!
      redirects.set(port, stranger === 'node' ? portsOf(ours)[1]! : portsOf(other)[0]!)
      await assert.rejects(client.node(nodeId, 'lane'), WrongNodeError)
      redirects.clear()
      assert.equal((await client.metadata([])).clusterId, clusterId)
      await client.node(nodeId, 'lane')
    })
  }

  it('stays with its cluster while any of its nodes responds', async () => {
    const nowhere = (await freePorts(1))[0]!
    for (const survivor of portsOf(ours)) {
      const bootstrap = [...client.options.bootstrap, other.bootstrap]
      const mixed = new Cluster(client.deps, { ...client.options, bootstrap })
      try {
        redirects.clear()
        const { clusterId } = await mixed.metadata([])
        for (const port of portsOf(ours)) if (port !== survivor) redirects.set(port, nowhere)
        for (let round = 0; round < 5; round++) {
          ;(await mixed.any()).abort(new ClientError('closed', 'the node restarts'))
          assert.equal((await mixed.metadata([])).clusterId, clusterId)
        }
      } finally {
        await mixed.close()
      }
    }
  })

  it('follows its bootstrap addresses once they all lead to a new cluster', async () => {
    const { clusterId } = await client.metadata([])
    const connection = await client.any()
    for (const port of portsOf(ours)) redirects.set(port, portsOf(other)[0]!)
    connection.abort(new ClientError('closed', 'the cluster has been replaced'))
    assert.notEqual((await client.metadata([])).clusterId, clusterId)
  })
})
