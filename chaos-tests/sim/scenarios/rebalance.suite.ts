/** Tests the commands that rebalance and resize a cluster, on simulated nodes. */

import assert from 'node:assert/strict'
import { seeds, variants } from '../../../base/testing/test-run.ts'
import { createTopics } from '../../../base/wire/messages/19-create-topics.ts'
import { healthOf, summaryOf } from '../../../cli/commands/cluster/cluster.ts'
import { followRebalance } from '../../../cli/commands/placement/progress.ts'
import { Moves, rebalance, rebalanceGoal } from '../../../cli/commands/placement/rebalance.ts'
import { addNodes, emptyNodes, removeNodes } from '../../../cli/commands/placement/resize.ts'
import { silenceOutput } from '../../../cli/testing/silence.ts'
import { COPIES_PER_NODE_MAX } from '../../../kafka/metadata/rebalance/decisions.ts'
import { storedPlan } from '../../../kafka/metadata/rebalance/stored-plan.ts'
import { cancelRebalance, rebalanceStatus } from '../../../libraries/client/admin/rebalance.ts'
import { remoteRequests } from '../../../libraries/client/admin/requests.ts'
import { Producer } from '../../../libraries/client/producer.ts'
import { DATA_DIRECTORY } from '../runner/cluster.ts'
import { Operated } from './operated-cluster.ts'

const NOW = { yes: true, wait: true }
const RECORD_BYTES = 50_000
const FOURTH_LATER = { nodes: 4, startIds: [1, 2, 3] }

async function create(all: Operated, name: string, numPartitions: number, replicas: number) {
  const topic = { name, numPartitions, replicationFactor: replicas, assignments: [], configs: [] }
  const request = { topics: [topic], timeoutMs: 5000, validateOnly: false }
  const response = await all.withClient((one) => one.request(undefined, createTopics, request))
  assert.equal(response.topics[0]!.errorCode, 0)
}

/** Writes `count` large records to each partition. */
async function fill(all: Operated, topic: string, count: number, deliveryTimeoutMs = 30_000) {
  await all.withClient(async (client) => {
    const producer = new Producer(client, { deliveryTimeoutMs })
    const value = Buffer.alloc(RECORD_BYTES)
    const { partitions } = await client.topic(topic)
    for (let round = 0; round < count; round++) {
      await producer.send(
        topic,
        partitions.map((_, partition) => ({ value, partition })),
      )
    }
  })
}

const partitionsOf = (all: Operated) =>
  [...(all.image?.topics.values() ?? [])].flatMap(({ partitions }) => partitions)
const replicaCounts = (all: Operated, ids: number[]) =>
  ids.map((id) => partitionsOf(all).filter(({ replicas }) => replicas.includes(id)).length)
const leaderCounts = (all: Operated, ids: number[]) =>
  ids.map((id) => partitionsOf(all).filter(({ leader }) => leader === id).length)
const votersOf = (all: Operated) =>
  all.cluster
    .controller()!
    .running!.quorum.voters.map(({ nodeId }) => nodeId)
    .sort()
const isMoving = (all: Operated) => partitionsOf(all).some((one) => one.addingReplicas.length > 0)
const untilDone = (all: Operated) =>
  all.until('the plan is done', () => all.image !== undefined && !storedPlan(all.image))

async function warningsOf(all: Operated) {
  await all.cluster.sim.runFor(1500)
  const { warnings } = await all.withClient(healthOf)
  return warnings.map(({ kind, resource }) => `${kind} ${resource}`)
}

describe('rebalancing and resizing', () => {
  const printed = silenceOutput()

  it('adds a node although it is wiped, and a new plan lifts the throttle', async () => {
    const play = async (all: Operated) => {
      await create(all, 'orders', 32, 3)
      await fill(all, 'orders', 2)
      await all.start(4)
      const adding = addNodes(all.connect(), 'text', [4], { ...NOW, throttle: '50KB' })
      const outcome = adding.catch((error: unknown) => error)
      await all.until('the moves have begun', () => isMoving(all))
      const records = [28, 29, 30].map((partition) => ({ value: Buffer.alloc(900_000), partition }))
      await all.withClient((one) => new Producer(one).send('orders', records))
      all.wipe(4)
      await all.start(4)
      await all.withClient((one) => rebalance(one, 'text', { yes: true, throttle: 'none' }))
      assert.equal(await all.ask(outcome), undefined)
      assert.deepEqual(replicaCounts(all, [4]), [24])
    }
    await Operated.play('lifted', play, FOURTH_LATER)
  })

  for (const seed of seeds(4)) {
    it(`carries out a plan although the last one has advanced, seed ${seed}`, async () => {
      const isAdding = seed % 2 === 0
      const play = async (all: Operated) => {
        await create(all, 'orders', 18, 2)
        await fill(all, 'orders', 1)
        await all.start(4)
        await all.withClient((one) => rebalance(one, 'text', { yes: true, throttle: '100KB' }))
        await all.start(5)
        const client = all.connect()
        const goal = isAdding
          ? rebalanceGoal([5], {})
          : { ...rebalanceGoal([], {}), goal: 'empty' as const, leavingNodes: [4] }
        const moves = await all.ask(Moves.plan(client, 'text', goal, NOW))
        const status = () => all.ask(rebalanceStatus(remoteRequests(client)))
        assert.ok((await status()).moves.some(({ hasStarted }) => !hasStarted))
        while ((await status()).moves.some(({ hasStarted }) => !hasStarted)) {
          await all.cluster.sim.runFor(50)
        }
        const endsFirst = seed % 4 >= 2
        while (endsFirst && (await status()).moveCount > 0) await all.cluster.sim.runFor(200)
        await all.ask(moves.start())
        const finished = moves.finish().catch((error: unknown) => error)
        all.wipe(5)
        await all.start(5)
        await all.withClient((one) => rebalance(one, 'text', { throttle: 'none' }))
        assert.equal(await all.ask(finished), undefined)
        assert.deepEqual(
          moves.plan.nodes.map(({ nodeId }) => replicaCounts(all, [nodeId])[0]),
          moves.plan.nodes.map(({ after }) => after.replicas),
        )
      }
      await Operated.play(`overtaken ${seed}`, play, { nodes: 5, startIds: [1, 2, 3] })
    })
  }

  it('has added a node whose moves were replaced, whatever the partition sizes', async () => {
    const play = async (all: Operated) => {
      // The replicas do not divide evenly, so the sizes decide which node has one more.
      await create(all, 'orders', 9, 3)
      await all.start(4)
      await all.withClient((one) => addNodes(one, 'text', [4], NOW))
      const others = partitionsOf(all).filter(({ replicas }) => !replicas.includes(4))
      const records = others.map(({ index }) => ({
        value: Buffer.alloc(900_000),
        partition: index,
      }))
      await all.withClient((one) => new Producer(one).send('orders', records))
      const replaced = {
        topic: 'orders',
        partition: others[0]!.index,
        from: [1, 2, 3],
        to: [4, 2, 3],
      }
      await all.withClient((one) => followRebalance(one, [replaced], rebalanceGoal([4], {})))
    }
    await Operated.play('reweighed', play, FOURTH_LATER)
  })

  it('names a drain as a possible reason why a node cannot take its share', async () => {
    const play = async (all: Operated) => {
      await all.ask(all.node(4).running!.drain(10_000))
      const client = all.connect()
      await all.ask(assert.rejects(rebalance(client, 'text', NOW), /node 4 is down or drained/))
      await all.ask(assert.rejects(addNodes(client, 'text', [4], NOW), /node 4 .* or is drained/))
    }
    await Operated.play('drained share', play, { nodes: 4 })
  })

  it('shows the throttle of stalled moves, and fails if they are cancelled', async () => {
    const play = async (all: Operated) => {
      await create(all, 'orders', 8, 3)
      await fill(all, 'orders', 4)
      await all.start(4)
      const adding = addNodes(all.connect(), 'text', [4], { ...NOW, throttle: '10KB' })
      const rejection = assert.rejects(adding, /cancelled/)
      await all.until('the moves have stalled', () => printed().includes('no progress'))
      assert.match(printed(), /no progress for \d+ s with a throttle of 10 KB\/s per node/)
      await all.withClient((one) => cancelRebalance(remoteRequests(one)))
      await all.ask(rejection)
    }
    await Operated.play('cancelled wait', play, FOURTH_LATER)
  })

  it('gives a new node its share at the throttled rate, a few partitions at a time', async () => {
    const play = async (all: Operated) => {
      await create(all, 'orders', 16, 3)
      await fill(all, 'orders', 20)
      assert.deepEqual(await warningsOf(all), [])
      await all.start(4)
      assert.deepEqual(await warningsOf(all), ['uneven-placement cluster'])
      const startedMs = all.cluster.nowMs
      await all.withClient((one) => rebalance(one, 'text', { yes: true, throttle: '1MB' }))
      await all.until('copying', () => isMoving(all))
      assert.equal(summaryOf(await all.withClient(healthOf)), 'healthy')
      await all.until('the plan is done', () => {
        const copying = partitionsOf(all).filter((one) => one.addingReplicas.length > 0)
        assert.ok(copying.length <= COPIES_PER_NODE_MAX)
        return storedPlan(all.image!) === undefined
      })
      const idealMs = ((12 * 20 * RECORD_BYTES) / 1_000_000) * 1000
      const ratio = (all.cluster.nowMs - startedMs) / idealMs
      assert.ok(ratio > 0.7 && ratio < 1.5, `took ${ratio} of the time at the throttled rate`)
      assert.deepEqual(replicaCounts(all, [1, 2, 3, 4]), [12, 12, 12, 12])
      assert.deepEqual(leaderCounts(all, [1, 2, 3, 4]), [4, 4, 4, 4])
      assert.deepEqual(await warningsOf(all), [])
    }
    await Operated.play('share', play, FOURTH_LATER)
  })

  it('grows one node to a cluster that survives a failure, while it accepts writes', async () => {
    const play = async (all: Operated) => {
      await create(all, 'orders', 3, 1)
      await fill(all, 'orders', 10)
      await all.commit('readers', 'orders', 7)
      await all.start(2, 3)
      assert.deepEqual((await warningsOf(all)).slice(0, 3), [
        'single-point-of-failure quorum',
        'single-point-of-failure internal-topics',
        'too-few-replicas topics',
      ])
      assert.match(summaryOf(await all.withClient(healthOf)), /cannot survive/)
      const options = { yes: true, replicationFactor: '3', throttle: '100KB' }
      await all.withClient((one) => addNodes(one, 'text', [2, 3], options))
      await all.until('copying', () => all.partition('orders')!.addingReplicas.length > 0)
      await fill(all, 'orders', 1, 1000)
      assert.ok(all.partition('orders')!.addingReplicas.length > 0, 'written during the copy')
      assert.ok((await warningsOf(all)).includes('too-few-replicas topics'))
      await untilDone(all)
      assert.deepEqual(votersOf(all), [1, 2, 3])
      assert.deepEqual(await warningsOf(all), [])
      all.kill(1)
      await all.until('node 1 is fenced', () => all.image?.brokers.get(1)?.isFenced === true)
      assert.equal(await all.committed('readers'), 7)
      assert.equal((await all.read('orders')).length, 11)
    }
    const settingsOf = () => ({
      'offsets.topic.num.partitions': '3',
      'offsets.topic.replication.factor': '3',
      'min.insync.replicas': '2',
    })
    await Operated.play('grow', play, { nodes: 3, voterIds: [1], startIds: [1], settingsOf })
  })

  it('catches up with a partition that is written faster than the throttle', async () => {
    const play = async (all: Operated) => {
      await all.make('orders', [1, 2, 3], 2)
      await fill(all, 'orders', 4)
      await all.withClient((one) => emptyNodes(one, 'text', [1], { yes: true, throttle: '50KB' }))
      for (let round = 0; all.partition('orders')!.replicas.includes(1); round++) {
        assert.ok(round < 60, 'the backlog shrinks')
        await fill(all, 'orders', 1)
        await all.cluster.sim.runFor(200)
      }
    }
    await Operated.play('busy', play, { nodes: 4 })
  })

  it('continues under a new controller, and can be cancelled and run again', async () => {
    const play = async (all: Operated) => {
      await create(all, 'orders', 16, 3)
      await fill(all, 'orders', 20)
      await all.start(4)
      const slowly = () =>
        all.withClient((one) => rebalance(one, 'text', { yes: true, throttle: '500KB' }))
      await slowly()
      await all.until('copying', () => isMoving(all))
      assert.ok((await all.withClient((one) => cancelRebalance(remoteRequests(one)))) >= 12)
      await all.cluster.sim.runFor(2000)
      assert.deepEqual([isMoving(all), replicaCounts(all, [1, 2, 3, 4])], [false, [16, 16, 16, 0]])
      await slowly()
      await all.until('copying', () => isMoving(all))
      await slowly()
      const { id } = all.cluster.controller()!
      all.kill(id)
      await all.cluster.sim.runFor(3000)
      await all.start(id)
      assert.ok(
        (await all.withClient((one) => rebalanceStatus(remoteRequests(one)))).moves.length > 0,
      )
      await untilDone(all)
      assert.deepEqual(replicaCounts(all, [1, 2, 3, 4]), [12, 12, 12, 12])
      assert.equal((await all.read('orders')).length, 20)
    }
    await Operated.play('cancel', play, FOURTH_LATER)
  })

  it('returns leadership to the nodes after a rolling restart', async () => {
    const play = async (all: Operated) => {
      await create(all, 'orders', 12, 3)
      all.kill(3)
      await all.until(
        'node 3 leads nothing',
        () => leaderCounts(all, [1, 2]).reduce((a, b) => a + b) === 12,
      )
      await assert.rejects(
        all.withClient((one) => rebalance(one, 'text', NOW)),
        /node 3 is down/,
      )
      await all.start(3)
      await all.until('in sync', () => partitionsOf(all).every(({ isr }) => isr.length === 3))
      assert.deepEqual(await warningsOf(all), [])
      await all.withClient((one) => rebalance(one, 'text', NOW))
      assert.deepEqual(leaderCounts(all, [1, 2, 3]), [4, 4, 4])
    }
    await Operated.play('leaders', play, { nodes: 3 })
  })

  for (const state of variants(['running', 'dead', 'the controller'])) {
    it(`removes a voter that is ${state}, and gives its vote to another node`, async () => {
      const play = async (all: Operated) => {
        await create(all, 'orders', 8, 3)
        const written = await all.write('orders', 5)
        const controller = all.cluster.controller()!.id
        const id = state === 'the controller' ? controller : (controller % 3) + 1
        const others = [1, 2, 3, 4].filter((one) => one !== id)
        if (state === 'dead') all.kill(id)
        await all.withClient((one) => removeNodes(one, 'text', [id], NOW))
        assert.deepEqual(votersOf(all), others)
        if (state !== 'dead') {
          await create(all, 'later', 4, 3)
          assert.deepEqual(replicaCounts(all, [id]), [0])
          assert.deepEqual(await warningsOf(all), [`node-leaving node-${id}`])
          all.kill(id)
        }
        await all.until('it is unregistered', () => all.image?.brokers.has(id) === false)
        assert.equal(summaryOf(await all.withClient(healthOf)), 'healthy')
        assert.deepEqual(await all.read('orders'), written)
        await all.start(id)
        await all.withClient((one) => addNodes(one, 'text', [id], NOW))
        assert.ok(replicaCounts(all, [id])[0]! >= 6)
      }
      await Operated.play(state, play, { nodes: 4 })
    })
  }

  for (const goal of variants(['empty', 'replicate', 'down'])) {
    it(`keeps the goal of the plan in progress when it is run again (${goal})`, async () => {
      const play = async (all: Operated) => {
        await create(all, 'orders', 24, goal === 'empty' ? 2 : 1)
        await fill(all, 'orders', 6)
        const slowly = { yes: true, throttle: '10KB' }
        await all.withClient((one) =>
          goal === 'empty'
            ? emptyNodes(one, 'text', [4], slowly)
            : rebalance(one, 'text', { ...slowly, replicationFactor: '3' }),
        )
        if (goal === 'down') {
          all.kill(4)
          await all.until('fenced', () => all.image?.brokers.get(4)?.isFenced === true)
        }
        await all.withClient((one) => rebalance(one, 'text', { yes: true, throttle: 'none' }))
        if (goal === 'down') await all.start(4)
        await untilDone(all)
        const expected = goal === 'empty' ? [16, 16, 16, 0] : [18, 18, 18, 18]
        assert.deepEqual(replicaCounts(all, [1, 2, 3, 4]), expected)
      }
      await Operated.play(goal, play, { nodes: 4 })
    })
  }

  it('reaches a new goal also for the partitions that are being copied', async () => {
    const play = async (all: Operated) => {
      await create(all, 'orders', 12, 2)
      await fill(all, 'orders', 6)
      await all.withClient((one) => emptyNodes(one, 'text', [2], { yes: true, throttle: '10KB' }))
      await all.until('copying', () => isMoving(all))
      const options = { ...NOW, throttle: 'none', replicationFactor: '3' }
      await all.withClient((one) => addNodes(one, 'text', [2], options))
      assert.deepEqual(replicaCounts(all, [1, 2, 3, 4]), [9, 9, 9, 9])
    }
    await Operated.play('redirect', play, { nodes: 4 })
  })

  for (const downMs of variants([1500, 25_000])) {
    it(`keeps the voters in separate racks if a candidate is down for ${downMs} ms`, async () => {
      const play = async (all: Operated) => {
        await create(all, 'orders', 2, 3)
        all.kill(4)
        await all.until('it is fenced', () => all.image?.brokers.get(4)?.isFenced === true)
        const client = all.connect()
        const removal = removeNodes(client, 'text', [3], NOW)
        await all.cluster.sim.runFor(downMs)
        await all.start(4)
        await all.ask(removal)
        await all.ask(client.close())
        if (downMs > 1500) {
          assert.deepEqual(votersOf(all), [1, 2, 5])
          assert.ok((await warningsOf(all)).includes('single-point-of-failure quorum'))
          await all.withClient((one) => rebalance(one, 'text', NOW))
        }
        assert.deepEqual(votersOf(all), [1, 2, 4])
      }
      const settingsOf = (id: number) => ({ 'broker.rack': 'abcca'[id - 1]! })
      await Operated.play('racks', play, { nodes: 5, settingsOf })
    })
  }

  it('quarantines only the unacknowledged end of a killed leader that is moved away', async () => {
    const play = async (all: Operated) => {
      const followers = [1, 2, 3].filter((id) => id !== all.cluster.controller()?.id)
      await all.make('orders', [4, ...followers], 2)
      await all.write('orders', 100)
      const client = all.connect()
      const producer = new Producer(client, { acks: 1 })
      await all.ask(client.leaders('orders'))
      for (const id of followers) all.cluster.sim.links.cut('n4', `n${id}`)
      await all.ask(producer.send('orders', [{ value: Buffer.from('alone') }]))
      await all.ask(client.close())
      await all.cluster.sim.runFor(100)
      all.kill(4)
      await all.moved('orders', [1, 2, 3])
      all.cluster.sim.links.healAll()
      await all.write('orders', 3)
      await all.start(4)
      await all.until('it is quarantined', () => all.logs(4).join() === 'orders-0-stray')
      await all.says(4, /reassigned_log_quarantined.*"offset":100,"endOffset":101/)
      assert.equal(summaryOf(await all.withClient(healthOf)), 'working, but records may be missing')
    }
    await Operated.play('diverged', play, { nodes: 4 })
  })

  it('warns of an unclean election across restarts, until its file is deleted', async () => {
    const play = async (all: Operated) => {
      await all.make('orders', [4, 5])
      all.kill(5)
      await all.write('orders', 1)
      all.kill(4)
      await all.start(5)
      const { id } = all.cluster.controller()!
      await all.until('it is elected', () => all.partition('orders')?.leader === 5)
      await all.cluster.sim.runFor(1500)
      all.kill(id)
      await all.start(id)
      const isWarned = async () => (await warningsOf(all)).some((one) => /^records-/.test(one))
      assert.equal(await isWarned(), true)
      await all.ask(all.node(id).host.world.disk.remove(`${DATA_DIRECTORY}/lost-records`))
      assert.equal(await isWarned(), false)
    }
    const settingsOf = () => ({ 'unclean.leader.election.enable': 'true' })
    await Operated.play('unclean', play, { nodes: 5, settingsOf })
  })

  it('does not begin to remove a voter that the majority needs', async () => {
    const play = async (all: Operated) => {
      all.kill(2)
      await all.until('fenced', () => all.image?.brokers.get(2)?.isFenced === true)
      const removal = all.withClient((one) => removeNodes(one, 'text', [3], NOW))
      await assert.rejects(removal, /no majority while these are down: 2/)
      assert.deepEqual(await warningsOf(all), [])
    }
    await Operated.play('needed', play, { nodes: 3 })
  })

  it('does not make producers wait for the lease of a leader that it removes', async () => {
    const play = async (all: Operated) => {
      await create(all, 'orders', 12, 3)
      await fill(all, 'orders', 4)
      const client = all.connect()
      const producer = new Producer(client)
      let [slowestMs, isOver] = [0, false]
      const writers = Array.from({ length: 12 }, async (_, partition) => {
        while (!isOver) {
          const sentMs = all.cluster.nowMs
          await producer.send('orders', [{ value: Buffer.from('v'), partition }])
          slowestMs = Math.max(slowestMs, all.cluster.nowMs - sentMs)
          await client.pause(100)
        }
      })
      await all.withClient((one) => emptyNodes(one, 'text', [4], NOW))
      await all.withClient((one) => rebalance(one, 'text', NOW))
      isOver = true
      await all.ask(Promise.all(writers).then(() => client.close()))
      assert.ok(slowestMs < 300, `a send took ${slowestMs} ms`)
    }
    await Operated.play('lease', play, { nodes: 4, isEven: true })
  })

  it('changes nothing if a removed node has replicas that no other node can take', async () => {
    const play = async (all: Operated) => {
      await create(all, 'orders', 2, 3)
      const { offset } = all.image!
      await assert.rejects(
        all.withClient((one) => removeNodes(one, 'text', [3], NOW)),
        /2 replicas cannot be moved/,
      )
      assert.equal(all.image!.offset, offset)
    }
    await Operated.play('stuck', play, { nodes: 3 })
  })

  it('does not fill a node that is still being emptied, or undo a manual move', async () => {
    const play = async (all: Operated) => {
      await create(all, 'orders', 10, 2)
      await fill(all, 'orders', 2)
      const slowly = { yes: true, throttle: '20KB' }
      await all.withClient((one) => emptyNodes(one, 'text', [4], slowly))
      await all.withClient((one) => emptyNodes(one, 'text', [5], slowly))
      await all.move('orders', [2, 1])
      await untilDone(all)
      await all.until('the manual move is done', () => !isMoving(all))
      assert.deepEqual(replicaCounts(all, [4, 5]), [0, 0])
      assert.deepEqual(all.partition('orders')!.replicas, [2, 1])
    }
    await Operated.play('two', play)
  })
})
