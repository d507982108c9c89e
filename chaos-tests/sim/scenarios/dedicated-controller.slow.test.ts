/** A cluster whose third voter has only a controller listener. */
import assert from 'node:assert/strict'
import { createTopics } from '../../../base/wire/messages/19-create-topics.ts'
import { healthOf } from '../../../cli/commands/cluster/cluster.ts'
import { elect } from '../../../cli/commands/cluster/partition.ts'
import { PEER_PORT } from '../runner/cluster.ts'
import { Operated } from './operated-cluster.ts'

const DEDICATED = { 'process.roles': 'controller', listeners: `CONTROLLER://n3:${PEER_PORT}` }

function play(scenario: (all: Operated) => Promise<void>): Promise<void> {
  const settingsOf = (id: number) => (id === 3 ? DEDICATED : {})
  return Operated.play('dedicated controller', scenario, { nodes: 3, settingsOf })
}

describe('chaos-tests/sim: dedicated controller', () => {
  it('is listed by cluster health, which fails while it is down', () =>
    play(async (all) => {
      const before = await all.withClient(healthOf)
      assert.equal(before.isHealthy, true)
      assert.equal(before.nodes.find(({ node }) => node === 3)?.status, 'no-listener')
      all.kill(3)
      await all.until('node 3 is fenced', () => all.image?.brokers.get(3)?.isFenced === true)
      await all.cluster.sim.runFor(1000)
      const after = await all.withClient(healthOf)
      assert.equal(after.isHealthy, false)
      assert.equal(after.nodes.find(({ node }) => node === 3)?.status, 'unreachable')
    }))

  it('does not hide the warnings about placement from cluster health', () =>
    play(async (all) => {
      if (all.cluster.controller()!.id !== 3) await all.giveControl(3)
      await all.make('strict', [1, 2], 2)
      await all.runFor(1000)
      const { warnings } = await all.withClient(healthOf)
      assert.deepEqual(
        warnings.map(({ kind }) => kind),
        ['too-few-replicas'],
      )
    }))

  it('leads a partition only while no broker can', () =>
    play(async (all) => {
      await all.make('t', [3, 1])
      await all.withClient((client) => elect(client, [{ topic: 't', index: 0 }], {}))
      assert.equal(all.partition('t')!.leader, 1)
      const values = await all.write('t', 1)
      all.kill(1)
      await all.until('node 3 leads', () => all.partition('t')?.leader === 3)
      await all.start(1)
      await all.until('node 1 leads', () => all.partition('t')?.leader === 1, 2000)
      assert.deepEqual(await all.read('t'), values)
    }))

  it('gets replicas only if there are too few brokers, and then the last ones', () =>
    play(async (all) => {
      const topics = [1, 2, 3].map((replicationFactor) => {
        const name = `t${replicationFactor}`
        return { name, numPartitions: 6, replicationFactor, assignments: [], configs: [] }
      })
      const request = { topics, timeoutMs: 5000, validateOnly: false }
      await all.withClient((client) => client.request(undefined, createTopics, request))
      await all.until('the topics exist', () => all.image?.topics.has('t3') === true)
      for (const { name, replicationFactor } of topics) {
        for (const { replicas } of all.image!.topics.get(name)!.partitions) {
          assert.equal(replicas.indexOf(3), replicationFactor === 3 ? 2 : -1, name)
        }
      }
    }))
})
