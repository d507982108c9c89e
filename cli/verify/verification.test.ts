import assert from 'node:assert/strict'
import { remoteRequests } from '../../libraries/client/admin/requests.ts'
import { listTopics } from '../../libraries/client/admin/topics.ts'
import { startCluster } from '../../testing/cluster.ts'
import { withCluster } from '../client/session.ts'
import { NODE_STEPS } from './report.ts'
import { Verification } from './verification.ts'

describe('cli/verify/verification', () => {
  it('passes only if it has run every step, and removes its topic', async () => {
    await using nodes = await startCluster({ nodes: 1 })
    const shared = { bootstrap: nodes.bootstrap, output: 'text', timeout: '30000' }
    await withCluster(shared, async (cluster) => {
      const end = new AbortController()
      const options = { name: 'check', durationMs: 0, signal: end.signal }
      const report = await new Verification(cluster, options).run()
      assert.deepEqual([report.verdict, report.problems, report.leftovers], ['passed', [], []])
      assert.deepEqual(Object.keys(report.nodes[0]!.latenciesMs), NODE_STEPS)
      end.abort()
      assert.equal((await new Verification(cluster, options).run()).verdict, 'interrupted')
      assert.deepEqual(await listTopics(remoteRequests(cluster)), [])
    })
  })
})
