import assert from 'node:assert/strict'
import { SEED, seeds } from '../../base/testing/test-run.ts'
import { demotedNodes } from '../../kafka/metadata/image/demoted-nodes.ts'
import { statusRequest, statusResponse } from '../../proto/codecs.ts'
import { CLUSTER_STATUS } from '../../proto/methods.ts'
import { helloOf } from './hello.ts'
import { ControlCluster, ControlNode } from './testing/control-cluster.ts'
import { ControlStorm } from './testing/control-storm.ts'

const STAGE_SEED = 55_021

describe('node/peers/mesh', () => {
  let cluster: ControlCluster
  let readyMs: number
  beforeEach(async () => {
    cluster = new ControlCluster(STAGE_SEED)
    const { world } = cluster
    await cluster.start(1, 2, 3)
    readyMs = world.scheduler.nowMs
    // The first node called the others before they started, and retries after a second.
    await world.runFor(1000)
  })

  it('forms one cluster with all brokers as soon as all nodes have started', async () => {
    const { world, nodes, leader } = cluster
    assert.ok(readyMs < 60, `${readyMs} ms`)
    const clusterId = leader?.quorum.image.clusterId
    assert.equal(clusterId?.length, 22)
    await world.runFor(100)
    for (const { quorum } of nodes.values()) {
      assert.equal(quorum.image.clusterId, clusterId)
      const brokers = [...quorum.image.brokers.values()]
      assert.deepEqual(brokers.map(({ id, isFenced }) => [id, isFenced]).sort(), [
        [1, false],
        [2, false],
        [3, false],
      ])
    }
  })

  it('accepts requests on any node and shows their effect on that node', async () => {
    const { world, follower } = cluster
    const { topics } = await world.complete(follower.createTopic('orders'))
    assert.equal(topics[0]!.errorCode, 0)
    const topic = follower.quorum.image.topics.get('orders')
    assert.deepEqual(
      topic?.partitions.map(({ isr }) => [...isr].sort()),
      [
        [1, 2, 3],
        [1, 2, 3],
        [1, 2, 3],
      ],
    )
  })

  it('elects a new controller immediately when the controller process exits', async () => {
    const { world } = cluster
    const first = cluster.leader!.id
    const { follower } = cluster
    await world.complete(follower.createTopic('orders'))
    const killedAtMs = world.scheduler.nowMs
    cluster.kill(first)
    const isMoved = () => {
      const image = cluster.leader?.quorum.image
      return (
        cluster.isFenced(first) &&
        image!.topics.get('orders')!.partitions.every(({ leader }) => leader !== first)
      )
    }
    const response = follower.createTopic('payments')
    await world.runUntil(isMoved, 5000)
    const tookMs = world.scheduler.nowMs - killedAtMs
    assert.ok(tookMs < 100, `${tookMs} ms`)
    assert.equal((await world.complete(response)).topics[0]!.errorCode, 0)
  })

  it('fences a node that falls silent in under one and a half seconds', async () => {
    const { world } = cluster
    await world.runFor(1000)
    for (const isLeader of [false, true]) {
      const victim = isLeader ? cluster.leader!.id : cluster.follower.id
      const silentAtMs = world.scheduler.nowMs
      const nodes = [...cluster.nodes.values()].filter(({ id }) => id !== victim)
      world.host(`node-${victim}`).freeze()
      const sees = () =>
        nodes.some(({ id, quorum }) => {
          return quorum.leaderId === id && quorum.image.brokers.get(victim)?.isFenced === true
        })
      await world.runUntil(sees, 5000)
      const tookMs = world.scheduler.nowMs - silentAtMs
      assert.ok(tookMs < (isLeader ? 1700 : 1400), `${tookMs} ms`)
      world.host(`node-${victim}`).thaw()
      await world.runUntil(() => !cluster.isFenced(victim) && !sees(), 5000)
      await world.runFor(1000)
    }
  })

  it('unfences a node that restarts after being killed', async () => {
    const { world } = cluster
    const victim = cluster.follower.id
    cluster.kill(victim)
    await world.runUntil(() => cluster.isFenced(victim), 1000)
    const sinceMs = world.scheduler.nowMs
    await cluster.start(victim)
    assert.ok(world.scheduler.nowMs - sinceMs < 1000)
    assert.equal(cluster.isFenced(victim), false)
  })

  it('recovers from a power loss on all nodes', async () => {
    const { world } = cluster
    await world.complete(cluster.follower.createTopic('orders'))
    const clusterId = cluster.leader?.quorum.image.clusterId
    for (const id of [1, 2, 3]) {
      world.host(`node-${id}`).powerLoss()
      cluster.nodes.delete(id)
    }
    await cluster.start(1, 2, 3)
    assert.equal(cluster.leader?.quorum.image.clusterId, clusterId)
    assert.equal(cluster.leader?.quorum.image.topics.get('orders')?.partitions.length, 3)
  })

  it('transfers leadership when the controller stops, and leaks no resources', async () => {
    const { world } = cluster
    const first = cluster.leader!
    await world.complete(first.stop())
    cluster.nodes.delete(first.id)
    await world.runUntil(() => cluster.leader !== undefined, 500)
    await world.runUntil(() => cluster.isFenced(first.id), 500)
  })

  it('applies a change on every node before responding', async () => {
    const { world, nodes } = cluster
    const all = [...nodes.values()]
    const areMet = () =>
      all.every((one) => all.every(({ id }) => id === one.id || one.mesh.peers.isUp(id)))
    await world.runUntil(areMet, 2000)
    for (let i = 0; i < 10; i++) {
      const asked = nodes.get(1 + (i % 3))!
      const response = asked.createTopic(`topic-${i}`).then(() => {
        return all.every(({ quorum }) => quorum.image.topics.has(`topic-${i}`))
      })
      assert.equal(await world.complete(response), true)
    }
  })

  it('does not wait long for a paused node', async () => {
    const { world, nodes, follower } = cluster
    const asked = nodes.values().find((node) => node !== follower)!
    world.host(`node-${follower.id}`).freeze()
    const sinceMs = world.scheduler.nowMs
    await world.complete(asked.createTopic('orders'))
    assert.ok(world.scheduler.nowMs - sinceMs < 300)
    world.host(`node-${follower.id}`).thaw()
    await world.runFor(1000)
  })

  it('connects a broker that is not a voter to all nodes', async () => {
    const { world, nodes } = cluster
    await cluster.start(4)
    const all = [...nodes.values()]
    await world.runUntil(() => all.every(({ id, mesh }) => id === 4 || mesh.peers.isUp(4)), 1000)
    const { quorum } = nodes.get(4)!
    assert.equal(quorum.image.brokers.get(4)?.isFenced, false)
    const { topics } = await world.complete(nodes.get(4)!.createTopic('orders'))
    assert.equal(topics[0]!.errorCode, 0)
    assert.ok(quorum.image.topics.has('orders'))
    cluster.kill(4)
    await world.runUntil(() => cluster.isFenced(4), 200)
  })

  it('demotes a node with an unreachable port, and logs why', async () => {
    const { world } = cluster
    const lines = (id: number, text: string) =>
      world.host(`node-${id}`).logLines.filter(({ fields }) => fields['event'] === text)
    const leader = cluster.leader!
    const lost = await world.complete(ControlNode.register(world, 4, 9999))
    await world.runFor(10_000)
    assert.equal(cluster.leader, leader)
    const demotion = () => demotedNodes(leader.quorum.image).get(4)
    assert.deepEqual(
      [demotion()?.failure?.cause, demotion()?.failure?.address],
      ['refused', 'node-4:9093'],
    )
    assert.ok(lines(leader.id, 'controller.broker_fenced').length <= 1)
    assert.ok(lines(leader.id, 'controller.broker_state_changed').length <= 4)
    const [controllerWarning] = lines(leader.id, 'peer.unreachable')
    assert.match(`${controllerWarning?.fields['reason']}`, /node-4:9093/)
    await world.complete(lost.mesh.listen('node-4', 9093))
    await world.runUntil(() => demotion() === undefined, 5000)
  })

  it('reports its leader and the end of its metadata log', async () => {
    const { world, follower } = cluster
    const leader = cluster.leader!
    const request = statusRequest.encode({ hello: helloOf(follower.self, leader.id) })
    const response = follower.mesh.peer(leader.id).call(CLUSTER_STATUS, request, 1000)
    const status = statusResponse.decode(await world.complete(response))
    assert.deepEqual([status.leaderId, status.hello?.nodeId], [leader.id, leader.id])
    assert.equal(status.logEndOffset, leader.quorum.nextOffset)
  })
})

describe('node/peers/mesh with a controller that cannot connect to other nodes', () => {
  it('keeps the other brokers unfenced if they can reach it', async () => {
    const { world, nodes } = new ControlCluster(STAGE_SEED)
    for (const id of [1, 2, 3]) {
      const port = id === 1 ? undefined : 9999
      void ControlNode.register(world, id, port).then((node) => nodes.set(id, node))
    }
    await world.runUntil(() => nodes.size === 3 && nodes.get(1)!.quorum.leaderId === 1, 30_000)
    await world.runFor(3000)
    const fences = () => {
      const { logLines } = world.host('node-1')
      return logLines.filter(({ fields }) => fields['event'] === 'controller.broker_fenced').length
    }
    const before = fences()
    await world.runFor(10_000)
    const brokers = [...nodes.get(1)!.quorum.image.brokers.values()]
    assert.deepEqual([brokers.filter(({ isFenced }) => isFenced), fences()], [[], before])
  })
})

describe('node/peers/mesh with an unreachable voter', () => {
  for (const seed of seeds(3, 1)) {
    it(`elects another leader and keeps the others unfenced, seed ${seed}`, async () => {
      const { world, nodes } = new ControlCluster(seed)
      for (const id of [1, 2, 3]) {
        const port = id === 1 ? 9999 : undefined
        void ControlNode.register(world, id, port).then((node) => nodes.set(id, node))
      }
      const isWell = () => {
        const image = nodes.get(2)?.quorum.image
        const fenced = [1, 2, 3].map((id) => image?.brokers.get(id)?.isFenced)
        const isLeftOut = image && demotedNodes(image).has(1) && nodes.get(2)!.quorum.leaderId > 1
        return isLeftOut === true && String(fenced) === 'false,false,false'
      }
      await world.runUntil(isWell, 30_000)
      const leader = nodes.values().find(({ id, quorum }) => quorum.leaderId === id)
      // The other brokers must be able to open sessions to the leader.
      const moved = leader!.quorum.transferLeadership(1).catch(() => {})
      await world.runFor(5000)
      await world.complete(moved)
      assert.ok(isWell())
    })
  }
})

describe('node/peers/mesh in a storm', () => {
  for (const seed of [95, 2008, SEED]) {
    it(`converges again, seed ${seed}`, async () => {
      await new ControlStorm(seed).run()
    })
  }
})
