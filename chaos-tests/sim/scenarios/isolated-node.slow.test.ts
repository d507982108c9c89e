/** Tests that commands report the cluster, and not the node that they happen to ask first. */
import assert from 'node:assert/strict'
import { quorumOf } from '../../../cli/client/quorum.ts'
import { healthOf, summaryOf } from '../../../cli/commands/cluster/cluster.ts'
import { elect } from '../../../cli/commands/cluster/partition.ts'
import { readinessOf } from '../../../http/readiness.ts'
import { createTopic } from '../../../libraries/client/admin/setup.ts'
import { Cluster } from '../../../libraries/client/cluster.ts'
import { Operated } from './operated-cluster.ts'

const IDS = [1, 2, 3, 4]
const addressOf = (id: number) => `n${id}:9092`

function commandClient(all: Operated, bootstrapIds: readonly number[]) {
  const isolated: number[] = []
  const client = new Cluster(all.cluster.clientWorld('operator'), {
    bootstrap: bootstrapIds.map(addressOf),
    clientId: 'operator',
    timeoutMs: 5000,
    onIsolated: ({ nodeId }) => isolated.push(nodeId),
  })
  return { client, isolated }
}

async function isolate(all: Operated, id: number) {
  for (const other of IDS) if (other !== id) all.cluster.sim.links.cut(`n${id}`, `n${other}`)
  await all.cluster.sim.runFor(5000)
}

describe('commands with an isolated node', () => {
  // Node 4 is not a voter, and one of the others is the controller.
  for (const id of IDS) {
    const others = IDS.filter((one) => one !== id)
    for (const bootstrapIds of [[id], [id, ...others], [...others, id]]) {
      it(`find the majority and name node ${id}, given ${bootstrapIds}`, async () => {
        const play = async (all: Operated) => {
          await all.make('single', [id])
          await isolate(all, id)
          const { client, isolated } = commandClient(all, bootstrapIds)
          assert.equal(await all.ask(createTopic(client, 'orders', 1, {})), true)
          assert.deepEqual(isolated, [id])
          assert.notEqual((await all.ask(quorumOf(client))).leaderId, id)
          const health = await all.ask(healthOf(client))
          assert.match(summaryOf(health), new RegExp(`^nodes cut off from the quorum: node ${id};`))
          const found = health.findings.filter(({ kind }) => kind !== 'metadata-log-stalled')
          assert.deepEqual(
            found.map(({ resource }) => resource).sort(),
            others.map((other) => `node-${id}-to-${other}`),
          )
          const lost = { unclean: true, yes: true, lost: String(id) }
          await assert.rejects(all.ask(elect(client, [], lost)), /not lost/)
          for (const named of [[], [{ topic: 'single', index: 0 }]]) {
            const election = elect(client, named, { unclean: true, yes: true })
            await assert.rejects(all.ask(election), /not lost/)
          }
          await all.ask(client.close())
        }
        await Operated.play(`${id} ${bootstrapIds}`, play, { nodes: 4 })
      })
    }
  }

  it('leave a node that is cut off while they run', async () => {
    const play = async (all: Operated) => {
      const { client } = commandClient(all, IDS)
      assert.equal(summaryOf(await all.ask(healthOf(client))), 'healthy')
      await isolate(all, 1)
      assert.notEqual((await all.ask(quorumOf(client))).leaderId, 1)
      await all.ask(client.close())
    }
    await Operated.play('later', play, { nodes: 4 })
  })

  it('say whose view they report if they can reach only the isolated node', async () => {
    const play = async (all: Operated) => {
      await isolate(all, 1)
      const { client } = commandClient(all, IDS)
      for (const id of [2, 3, 4]) all.cluster.sim.links.cut('operator', `n${id}`)
      const { problems } = await all.ask(healthOf(client))
      assert.deepEqual(problems.slice(0, 2), [
        'the metadata quorum has no leader that these nodes can reach: 1',
        'unreachable nodes: 2, 3, 4',
      ])
      await all.ask(client.close())
    }
    await Operated.play('alone', play, { nodes: 4 })
  })

  it('report a drained node as fenced, as the node itself does, until it stops', async () => {
    const play = async (all: Operated) => {
      const { client } = commandClient(all, IDS)
      const node = all.node(4).running!
      await all.ask(node.drain(10_000))
      await all.runFor(200)
      assert.equal(summaryOf(await all.ask(healthOf(client))), 'fenced nodes: node 4')
      const reasons = ['fenced by the controller']
      assert.deepEqual(readinessOf(node), {
        isReady: false,
        state: 'running',
        status: 'fenced',
        reasons,
      })
      all.kill(4)
      assert.equal(summaryOf(await all.ask(healthOf(client))), 'unreachable nodes: node 4')
      await all.ask(client.close())
    }
    await Operated.play('drained', play, { nodes: 4 })
  })
})
