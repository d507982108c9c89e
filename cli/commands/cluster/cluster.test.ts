import assert from 'node:assert/strict'
import { closedAddress } from '../../../base/testing/closed-address.ts'
import { startCluster, type TestCluster } from '../../../testing/cluster.ts'
import { withCluster } from '../../client/session.ts'
import { healthOf } from './cluster.ts'

describe('cli/commands/cluster/cluster', () => {
  const clusters: TestCluster[] = []
  before(async () => {
    clusters.push(await startCluster({ nodes: 1 }), await startCluster({ nodes: 1, seed: 2 }))
  })
  after(() => Promise.all(clusters.map((one) => one.stop())))

  const health = async (bootstrap: string): Promise<readonly string[]> => {
    let found: readonly string[] = []
    await withCluster({ bootstrap, output: 'text', timeout: '5000' }, async (cluster) => {
      found = (await healthOf(cluster)).problems
    })
    return found
  }

  it('reports bootstrap addresses that belong to different clusters', async () => {
    const [one, other] = clusters.map(({ bootstrap }) => bootstrap)
    assert.deepEqual(await health(one!), [])
    assert.deepEqual(await health(`${one},${one}`), [])
    const closed = await closedAddress()
    assert.deepEqual(await health(`${closed},${other}`), [], 'a dead address is ignored')
    const output = await health(`${one},${other}`)
    assert.equal(output.length, 1)
    const id = '[A-Za-z0-9_-]{22}'
    const each = `${one} to (${id}), ${other} to (?!\\1)${id}`
    assert.match(output[0]!, new RegExp(`^the addresses belong to different clusters: ${each}$`))
  })
})
