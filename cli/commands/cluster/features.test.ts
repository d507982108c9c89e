import assert from 'node:assert/strict'
import { listFeatures } from '../../../libraries/client/admin/features.ts'
import { remoteRequests } from '../../../libraries/client/admin/requests.ts'
import type { Cluster } from '../../../libraries/client/cluster.ts'
import { startCluster, type TestCluster } from '../../../testing/cluster.ts'
import { withCluster } from '../../client/session.ts'
import { finalize } from './features.ts'

const ELR = 'eligible.leader.replicas.version'

describe('cli/commands/cluster/features', () => {
  let servers: TestCluster
  before(async () => {
    servers = await startCluster({ nodes: 1 })
  })
  after(() => servers.stop())

  const withClient = (work: (cluster: Cluster) => Promise<void>) =>
    withCluster({ bootstrap: servers.bootstrap, output: 'text', timeout: '5000' }, work)
  const levelsOf = async (cluster: Cluster) =>
    new Map(
      (await listFeatures(remoteRequests(cluster))).map(({ feature, finalized }) => [
        feature,
        finalized,
      ]),
    )

  it('downgrades a feature on request, and upgrades all to the highest supported level', () =>
    withClient(async (cluster) => {
      const first = await levelsOf(cluster)
      assert.ok(first.get('metadata.version')! > 0)
      assert.equal(first.get(ELR), 1)
      await assert.rejects(finalize(cluster, [`${ELR}=0`], {}), /downgrade/)
      const asked = await finalize(cluster, [`${ELR}=0`], { downgrade: true, dryRun: true })
      assert.equal(asked, `would finalize: ${ELR} 0`)
      assert.equal((await levelsOf(cluster)).get(ELR), 1, 'a dry run changes nothing')
      await finalize(cluster, [`${ELR}=0`], { downgrade: true })
      assert.equal((await levelsOf(cluster)).get(ELR), 0)
      await finalize(cluster, [], {})
      const all = (await listFeatures(remoteRequests(cluster))).map(({ feature, highest }) => [
        feature,
        highest,
      ])
      assert.deepEqual(await levelsOf(cluster), new Map(all as [string, number][]))
      assert.match(await finalize(cluster, [], {}), /nothing to change/)
    }))

  it('lists kraft.version at level 1, and does not downgrade it', () =>
    withClient(async (cluster) => {
      assert.equal((await levelsOf(cluster)).get('kraft.version'), 1)
      await assert.rejects(finalize(cluster, ['kraft.version=0'], { downgrade: true }), /downgrade/)
      await assert.rejects(finalize(cluster, ['kraft.version=2'], {}), /supports versions/)
    }))

  it('rejects unsupported levels and malformed arguments', () =>
    withClient(async (cluster) => {
      await assert.rejects(finalize(cluster, ['metadata.version=999'], {}), /supports versions/)
      await assert.rejects(finalize(cluster, ['no.feature=1'], {}), /does not support/)
      await assert.rejects(finalize(cluster, ['metadata.version'], {}), /FEATURE=LEVEL/)
    }))
})
