/** Tests that a slow node does no more harm than a dead one, and an even load evicts nobody. */

import assert from 'node:assert/strict'
import { createTopics } from '../../../base/wire/messages/19-create-topics.ts'
import { healthOf } from '../../../cli/commands/cluster/cluster.ts'
import { demotedNodes } from '../../../kafka/metadata/image/demoted-nodes.ts'
import { SLOWNESSES, type Slowness, slowDown, starve } from '../faults/slowness.ts'
import type { SimNode } from '../runner/cluster.ts'
import { BusyCluster } from './busy-cluster.ts'

const CAUSES: Readonly<Record<Slowness, string>> = {
  'hung disk': 'disk',
  'stalling disk': 'disk',
  'slow link': 'link',
  starved: 'cpu',
}
/** The nodes need some measurements of each other before anything can be compared. */
const WARM_MS = 2000

const demotions = ({ cluster }: BusyCluster) =>
  demotedNodes(cluster.controller()!.running!.quorum.image)

const countOf = ({ cluster }: BusyCluster, event: string) =>
  cluster.nodes
    .flatMap(({ host }) => host.logLines)
    .filter(({ fields }) => fields['event'] === event).length

async function writesIn(day: BusyCluster, durationMs: number): Promise<number> {
  const before = day.acknowledged
  await day.runFor(durationMs)
  return day.acknowledged - before
}

/** Makes the node the controller or not, whatever else it does. */
async function cast(day: BusyCluster, node: SimNode, isController: boolean): Promise<void> {
  const wanted = isController ? node : day.cluster.nodes.find((other) => other !== node)!
  if (day.cluster.controller() !== wanted) await day.giveControl(wanted.id)
  await day.runFor(WARM_MS)
}

async function createTopicOn(day: BusyCluster, node: SimNode): Promise<void> {
  const assignments = [{ partitionIndex: 0, brokerIds: [node.id] }]
  const topic = { name: 'one', numPartitions: -1, replicationFactor: -1, assignments, configs: [] }
  const request = { topics: [topic], timeoutMs: 3000, validateOnly: false }
  await day.ask(day.client.request(undefined, createTopics, request))
}

function scenario(name: string, play: (day: BusyCluster) => Promise<void>, nodes = 3): void {
  it(name, () => BusyCluster.play(name, play, { nodes }))
}

describe('chaos-tests/sim/scenarios/slow-nodes', () => {
  for (const slowness of SLOWNESSES) {
    for (const role of ['follower', 'leader and controller']) {
      scenario(`restores writes after a ${role} has become slow: ${slowness}`, async (day) => {
        const node = role === 'follower' ? day.followers[0]! : day.leader
        await cast(day, node, role !== 'follower')
        const usual = await writesIn(day, 2000)
        const repair = slowDown(day.cluster, node, slowness)
        await day.runFor(slowness === 'hung disk' ? 5000 : 15_000)
        assert.ok((await writesIn(day, 2000)) > 0.7 * usual)
        assert.equal(demotions(day).get(node.id)?.cause, CAUSES[slowness])
        assert.ok(!day.partition().isr.includes(node.id))
        assert.notEqual(day.cluster.controller(), node)
        const { findings } = await day.ask(healthOf(day.client))
        const reported = findings.filter(({ kind }) => kind === 'slow-node')
        assert.deepEqual(
          reported.map(({ resource }) => resource),
          [`node-${node.id}`],
        )
        repair()
        await day.runFor(15_000)
        assert.ok(!day.partition().isr.includes(node.id), 'it has not been well for long enough')
        await day.until('it is in sync', () => day.partition().isr.includes(node.id), 20_000)
        assert.equal(countOf(day, 'controller.broker_demoted'), 1)
      })
    }
  }

  for (const hasOnlyReplica of [false, true]) {
    const other = hasOnlyReplica ? ', even if it has the only replica of a topic' : ''
    scenario(`sends clients away from a node whose disk hangs${other}`, async (day) => {
      const node = day.leader
      if (hasOnlyReplica) await createTopicOn(day, node)
      await cast(day, node, true)
      const repair = slowDown(day.cluster, node, 'hung disk')
      await day.runFor(5000)
      assert.equal(countOf(day, 'node.clients_suspended'), 1)
      await assert.rejects(day.ask(day.produceAt(node, -1)), { name: 'ClientError' })
      repair()
      await day.until('it accepts clients', () => countOf(day, 'node.clients_resumed') === 1, 8000)
    })

    const verb = hasOnlyReplica ? 'keeps' : 'sends away'
    const what = hasOnlyReplica ? 'the only replica of a topic' : 'no only replica'
    scenario(`${verb} the clients of a stale node with a working disk and ${what}`, async (day) => {
      const node = day.leader
      if (hasOnlyReplica) await createTopicOn(day, node)
      await cast(day, node, false)
      const repairs = [slowDown(day.cluster, node, 'slow link')]
      await day.until('it is demoted', () => demotions(day).has(node.id))
      await day.runFor(2000)
      // A round trip now takes longer than a lease.
      for (let i = 0; i < 5; i++) repairs.push(slowDown(day.cluster, node, 'slow link'))
      await day.runFor(8000)
      assert.equal(countOf(day, 'node.clients_suspended'), hasOnlyReplica ? 0 : 1)
      for (const repair of repairs) repair()
    })
  }

  scenario('demotes one end of a single slow link', async (day) => {
    const ends = [day.leader.name, day.followers[0]!.name]
    const { links } = day.cluster.sim
    links.latencyUs = (_, from, to) => (ends.includes(from) && ends.includes(to) ? 120_000 : 200)
    await day.runFor(30_000)
    assert.equal(day.partition().isr.length, 2)
    assert.equal(countOf(day, 'controller.broker_demoted'), 1)
    links.latencyUs = day.cluster.usualLatencyUs
  })

  for (const slowness of SLOWNESSES) {
    scenario(`demotes nobody if all nodes are slow: ${slowness}`, async (day) => {
      await day.runFor(WARM_MS)
      const { links } = day.cluster.sim
      const repairs: (() => void)[] = []
      if (slowness === 'slow link') links.latencyUs = () => 100_000
      for (const node of slowness === 'slow link' ? [] : day.cluster.nodes) {
        repairs.push(slowDown(day.cluster, node, slowness))
        await day.runFor(210)
      }
      await day.runFor(25_000)
      links.latencyUs = day.cluster.usualLatencyUs
      for (const repair of repairs) repair()
      await day.runFor(12_000)
      assert.equal(countOf(day, 'controller.broker_demoted'), 0)
      assert.equal(countOf(day, 'node.clients_suspended'), 0)
    })
  }

  scenario('fences nobody on a machine that starves all nodes more and more', async (day) => {
    await day.runFor(WARM_MS)
    for (const suspendedUs of [400_000, 700_000, 1_500_000]) {
      const repairs: (() => void)[] = []
      for (const node of day.cluster.nodes) {
        repairs.push(starve(day.cluster, node, suspendedUs, 1_000_000))
        await day.runFor(310)
      }
      await day.runFor(12_000)
      for (const repair of repairs) repair()
      await day.runFor(1600)
    }
    assert.equal(countOf(day, 'controller.broker_fenced'), 0)
  })

  scenario('uses a demoted node when min.insync.replicas needs it', async (day) => {
    const [slow, other] = day.followers as [SimNode, SimNode]
    await cast(day, day.leader, true)
    const repair = slowDown(day.cluster, slow, 'stalling disk')
    await day.until('it has left the ISR', () => !day.partition().isr.includes(slow.id))
    day.cluster.kill(other)
    await day.expectProgress()
    assert.ok(day.partition().isr.includes(slow.id))
    day.cluster.start(other)
    await day.until('it has left again', () => !day.partition().isr.includes(slow.id), 15_000)
    repair()
    day.restart(slow.id)
    await day.until('a restart ends the demotion', () => day.partition().isr.length === 3, 5000)
  })

  scenario('exchanges a slow node for one that hangs', async (day) => {
    const [slow, hung] = day.followers as [SimNode, SimNode]
    await cast(day, day.leader, true)
    const repair = slowDown(day.cluster, slow, 'slow link')
    await day.until('it is demoted', () => demotions(day).has(slow.id))
    const resume = slowDown(day.cluster, hung, 'hung disk')
    await day.expectProgress()
    assert.deepEqual([...demotions(day).keys()], [hung.id])
    repair()
    resume()
  })

  scenario('makes a node that relapses wait longer', async (day) => {
    const node = day.followers[0]!
    await cast(day, node, false)
    for (const probationMs of [20_000, 40_000]) {
      const repair = slowDown(day.cluster, node, 'hung disk')
      await day.until('it is demoted', () => demotions(day).has(node.id))
      assert.equal(demotions(day).get(node.id)!.probationMs, probationMs)
      repair()
      await day.until('it has returned', () => demotions(day).size === 0)
    }
  })
})
