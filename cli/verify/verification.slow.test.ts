import assert from 'node:assert/strict'
import { realRandom } from '../../base/real/random.ts'
import { SimWorld } from '../../base/sim/world.ts'
import { simNodeSettings } from '../../kafka/config/testing/node-settings.ts'
import { demotedNodes } from '../../kafka/metadata/image/demoted-nodes.ts'
import { adminOf } from '../../libraries/client/admin/admin.ts'
import { groupOffsets } from '../../libraries/client/admin/offsets.ts'
import { remoteRequests } from '../../libraries/client/admin/requests.ts'
import { listTopics } from '../../libraries/client/admin/topics.ts'
import { Cluster } from '../../libraries/client/cluster.ts'
import { CoordinatorLink } from '../../libraries/client/coordinator.ts'
import { commitOnce } from '../../libraries/client/group/offsets.ts'
import { Node } from '../../node/node.ts'
import { startCluster } from '../../testing/cluster.ts'
import { withCluster } from '../client/session.ts'
import { runNameOf } from './leftovers.ts'
import { NodeProbe } from './node-probe.ts'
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

  it('passes a node without a partition only while it is drained', async () => {
    const world = new SimWorld(1)
    const ids = [1, 2, 3]
    const settings = {
      'controller.quorum.voters': ids.map((id) => `${id}@node-${id}:9093`).join(),
      'offsets.topic.num.partitions': '3',
      'transaction.state.log.num.partitions': '3',
    }
    const starts = ids.map((id) =>
      Node.start(
        world.host(`node-${id}`).boot(),
        simNodeSettings({ id }, settings),
        assert.ifError,
      ),
    )
    const nodes = await world.complete(Promise.all(starts), 60_000)
    const client = { bootstrap: ['node-1:9092'], clientId: 'test', timeoutMs: 30_000 }
    const cluster = new Cluster(world.host('outside').world, client)
    const blamed = async (name: string) => {
      const options = { name, durationMs: 0, signal: new AbortController().signal }
      const { problems } = await world.complete(new Verification(cluster, options).run(), 300_000)
      return problems.map(({ node, step }) => `${node} ${step}`)
    }
    const { disk } = world.host('node-3')
    assert.deepEqual(await blamed('healthy'), [])
    disk.fault = (_operation, path) => (path.includes('unwritable') ? 'EIO' : undefined)
    assert.deepEqual(await blamed('unwritable'), ['3 write'])
    disk.latencyUs = () => 150_000
    await world.runFor(15_000)
    assert.deepEqual(await blamed('demoted'), ['3 write'])
    disk.latencyUs = () => 100
    while (demotedNodes(nodes[0]!.quorum.image).size > 0) await world.runFor(5000)
    const admin = adminOf(cluster, realRandom)
    const single = { partitions: 3, replicationFactor: 1 }
    await world.complete(admin.createTopics(['single'], single), 60_000)
    const strict = { replicationFactor: 3, configs: { 'min.insync.replicas': '3' } }
    await world.complete(nodes[2]!.drain(30_000), 60_000)
    await world.runFor(5000)

    assert.deepEqual(await blamed('offline'), ['3 connect'])
    await world.complete(admin.deleteTopics(['single']), 60_000)
    await world.runFor(1000)
    assert.deepEqual(await blamed('drained'), [])
    await world.complete(admin.createTopics(['strict'], strict), 60_000)
    await world.runFor(1000)
    assert.deepEqual(await blamed('unwritable'), ['3 connect'])
    await world.complete(admin.deleteTopics(['strict']), 60_000)
    world.host('node-3').kill()
    assert.deepEqual(await blamed('stopped'), ['3 connect'])
    for (const name of ['outside', 'node-1', 'node-2']) world.host(name).kill()
  })

  it('removes what a killed run has left, but nothing of a live one', async () => {
    await using nodes = await startCluster({ nodes: 1 })
    const shared = { bootstrap: nodes.bootstrap, output: 'text', timeout: '30000' }
    await withCluster(shared, async (cluster) => {
      const admin = adminOf(cluster, realRandom)
      const nameOf = (ageMs: number) => runNameOf(cluster.clock.nowMs() - ageMs, realRandom)
      const [killed, long, starting] = [nameOf(3_600_000), nameOf(3_600_000), nameOf(0)]
      await admin.createTopics([killed, long, starting].map((name) => ({ name, partitions: 1 })))
      const requests = remoteRequests(cluster)
      const step = { topic: killed, partition: 0, offset: 0 }
      const probe = new NodeProbe(cluster.sibling(), 1, long, 0, long)
      await probe.write()
      await probe.aim('commit', [])
      await probe.commit()
      await probe.close()
      const committer = {
        groupId: `${killed}-1-0`,
        memberId: '',
        generationIdOrMemberEpoch: -1,
        groupInstanceId: null,
      }
      assert.deepEqual(
        await commitOnce(
          new CoordinatorLink(cluster, committer.groupId),
          committer,
          [step],
          30_000,
        ),
        [],
      )
      const { signal } = new AbortController()
      await new Verification(cluster, { name: nameOf(0), durationMs: 0, signal }).run()
      assert.deepEqual(await admin.listTopics(), [long, starting])
      assert.deepEqual(
        (await admin.listGroups()).map(({ name }) => name),
        [probe.keys.commit],
      )
      const [committed] = await groupOffsets(requests, { name: probe.keys.commit!, isShare: false })
      assert.equal(committed!.offset, 1)
    })
  })
})
