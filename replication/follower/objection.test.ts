import assert from 'node:assert/strict'
import { decodeBatches } from '../../base/wire/batch/records.ts'
import { NOT_ENOUGH_REPLICAS } from '../../base/wire/errors.ts'
import { type ClusterOptions, TestCluster, type TestNode } from '../testing/cluster.ts'
import { copyOf, type DirectoryCopy, putBack, takeOut } from '../testing/copies.ts'
import { readAll, type Sent, send } from '../testing/records.ts'

const LOG = 'data/t-0'

async function acked(cluster: TestCluster, sent: Sent): Promise<number> {
  await cluster.world.runUntil(() => sent.ack !== undefined, 10_000)
  return sent.ack!
}

const values = (from: number, end: number) =>
  Array.from({ length: end - from }, (_, i) => `value ${from + i}`)

async function write(cluster: TestCluster, from: number, end: number): Promise<void> {
  assert.equal(await acked(cluster, send(cluster.leaderOf()!, values(from, end))), 0)
  await cluster.settled()
  await cluster.run(500) // a checkpoint
}

/** Stops all nodes, with `last` as the last member of the ISR. */
function stopAll(cluster: TestCluster, last = 2): void {
  const order = cluster.nodes.filter(({ nodeId }) => nodeId !== last)
  for (const node of [...order, cluster.node(last)]) {
    node.kill()
    cluster.controller.fence(node.nodeId)
  }
}

function checkSame(cluster: TestCluster, expected: readonly string[]): void {
  for (const node of cluster.nodes) {
    const found = [...readAll(node.partition()).values()]
    assert.deepEqual(found, expected, `node ${node.nodeId}`)
  }
}

/** The start offsets and contents of the quarantine copies on a node. */
function copiesOn(node: TestNode): [offset: number, string][] {
  const { disk } = node.host
  const folders = disk.list('data').filter(({ name }) => name.endsWith('-stray'))
  return folders.flatMap(({ name: folder }) => {
    const names = disk.list(`data/${folder}`).filter(({ name }) => name.endsWith('.log'))
    return names.flatMap(({ name }) => {
      const content = disk.durableContent(`data/${folder}/${name}`)
      return decodeBatches(content, 0, content.length).map(
        ({ offset, value }): [number, string] => [offset, String(value)],
      )
    })
  })
}

interface Old {
  readonly disk: DirectoryCopy
  readonly log: DirectoryCopy
}

/** Three replicas with records 0 to 19, and disk copies from when node 2 had five of them. */
async function start(seed: number, options: Partial<ClusterOptions> = {}) {
  const cluster = await TestCluster.start({ seed, minInsyncReplicas: 2, ...options })
  await write(cluster, 0, 5)
  const { disk } = cluster.node(2).host
  const old: Old = { disk: copyOf(disk, 'data'), log: copyOf(disk, LOG) }
  await write(cluster, 5, 10)
  await write(cluster, 10, 20)
  return { cluster, old }
}

const HARMS: readonly [name: string, harm: (node: TestNode, old: Old) => Promise<void>][] = [
  [
    'an older copy of its disk was put back',
    ({ host }, old) => putBack(host.disk, 'data', old.disk),
  ],
  ['an older copy of the folder was put back', ({ host }, old) => putBack(host.disk, LOG, old.log)],
  ['its folder is missing', async ({ host }) => takeOut(host.disk, LOG)],
]

describe('a leader that lacks committed records', () => {
  for (const [i, [name, harm]] of HARMS.entries()) {
    for (const order of [
      [2, 1, 0],
      [2, 0, 1], // node 0 was the first to leave the ISR: it waits for node 1
    ]) {
      it(`is replaced by one that has them: ${name}, starting in the order ${order}`, async () => {
        const { cluster, old } = await start(10 + i)
        cluster.controller.refusesYields = true
        stopAll(cluster)
        await cluster.world.complete(harm(cluster.node(2), old))
        for (const nodeId of order) {
          await cluster.boot(nodeId)
          await cluster.run(1000)
        }
        await cluster.settled()
        checkSame(cluster, values(0, 20))
        for (const node of cluster.nodes) assert.deepEqual(copiesOn(node), [])
        assert.equal(await acked(cluster, send(cluster.leaderOf()!, ['next'])), 0)
      })
    }
  }

  it('acknowledges nothing before the controller has heard of it', async () => {
    const { cluster, old } = await start(20)
    const { controller, world } = cluster
    stopAll(cluster)
    await cluster.world.complete(putBack(cluster.node(2).host.disk, 'data', old.disk))
    for (const nodeId of [0, 1]) await cluster.boot(nodeId)
    controller.isReachable = false
    // Node 2 must neither catch up before it is elected, nor hear of a longer log before the write.
    for (const other of ['n0', 'n1']) world.links.cut('n2', other)
    await cluster.boot(2)
    controller.decree(0, { leaderId: 2, isr: [0, 1, 2] })
    await world.runUntil(() => cluster.leaderOf() !== undefined, 1000)
    const before = cluster.leaderOf()!
    const lost = send(before, ['instead'])
    world.links.healAll()
    await cluster.run(900) // replica.lag.time.max.ms
    assert.deepEqual([before.highWatermark, lost.ack], [5, undefined])
    assert.equal(cluster.node(0).partition().logEndOffset, 20)
    controller.isReachable = true
    await cluster.settled()
    assert.notEqual(lost.ack, 0)
    checkSame(cluster, values(0, 20))
    assert.ok(controller.objections <= 2, `${controller.objections} objections`)
  })

  it('stays after an unclean election, and followers quarantine their extra', async () => {
    const { cluster } = await start(21)
    for (const other of ['n0', 'n1']) cluster.world.links.cut('n2', other)
    assert.equal(await acked(cluster, send(cluster.leaderOf()!, values(20, 23))), 0)
    const others = [cluster.node(0), cluster.node(1)]
    await cluster.world.runUntil(
      () => others.every((node) => node.partition().highWatermark === 23),
      5000,
    )
    cluster.controller.moveUnclean(0, 2)
    cluster.world.links.healAll()
    await cluster.settled()
    checkSame(cluster, values(0, 20))
    for (const node of others) {
      assert.deepEqual(
        copiesOn(node),
        [20, 21, 22].map((offset) => [offset, `value ${offset}`]),
      )
      assert.deepEqual([node.probe.objections, node.probe.quarantineCopies], [1, 1])
    }
    for (const { nodeId } of cluster.nodes) {
      cluster.node(nodeId).kill()
      await cluster.boot(nodeId)
    }
    await cluster.settled()
    assert.equal(cluster.node(0).probe.objections, 0, 'what was cut is not missed any more')
  })

  it('is not followed while there is no space for a quarantine copy', async () => {
    const { cluster } = await start(22)
    for (const other of ['n0', 'n1']) cluster.world.links.cut('n2', other)
    assert.equal(await acked(cluster, send(cluster.leaderOf()!, values(20, 23))), 0)
    const { host, probe } = cluster.node(1)
    await cluster.world.runUntil(() => cluster.node(1).partition().highWatermark === 23, 5000)
    host.disk.quotaBytes = 1024 * 1024
    cluster.controller.moveUnclean(0, 2)
    cluster.world.links.healAll()
    await cluster.run(60_000)
    const follower = cluster.node(1).partition()
    assert.deepEqual(
      [follower.log.integrity.has('quarantine-blocked'), follower.logEndOffset],
      [true, 23],
    )
    assert.deepEqual([...cluster.leaderOf()!.isr].sort(), [0, 2])
    const lines = host.logLines.filter(
      ({ fields }) => fields['event'] === 'replica.quarantine_failed',
    )
    assert.equal(lines.length, 1)
    host.disk.quotaBytes = 2 ** 40
    await cluster.settled()
    assert.deepEqual(
      [follower.log.integrity.has('quarantine-blocked'), probe.quarantineCopies],
      [false, 1],
    )
    checkSame(cluster, values(0, 20))
  })

  it('is followed from its start if it ends before the follower starts', async () => {
    const { cluster, old } = await start(23)
    cluster.leaderOf()!.deletions.deleteBefore(10)
    assert.equal(await cluster.world.complete(cluster.leaderOf()!.deletions.deleted(10, 1000)), 0)
    stopAll(cluster)
    await cluster.world.complete(putBack(cluster.node(2).host.disk, 'data', old.disk))
    await cluster.boot(2)
    cluster.controller.moveUnclean(0, 2)
    await cluster.run(6000) // until the leader stops waiting for the others
    send(cluster.leaderOf()!, ['new'], Number.POSITIVE_INFINITY, 1)
    for (const nodeId of [0, 1]) await cluster.boot(nodeId)
    await cluster.settled()
    checkSame(cluster, [...values(0, 5), 'new'])
    const kept = values(10, 20).map((value, i) => [10 + i, value])
    for (const nodeId of [0, 1]) assert.deepEqual(copiesOn(cluster.node(nodeId)), kept)
  })

  it('is also detected by a follower that must refetch its own tail first', async () => {
    const { cluster, old } = await start(24)
    stopAll(cluster)
    await cluster.world.complete(putBack(cluster.node(2).host.disk, 'data', old.disk))
    for (const nodeId of [0, 1]) {
      const { disk } = cluster.node(nodeId).host
      const path = `${LOG}/00000000000000000000.log`
      const file = disk.open(path, 'write')
      file.write(Buffer.alloc(100, 1), 0, 100, file.size()) // an unfinished batch
      file.close()
    }
    for (const nodeId of [2, 1, 0]) await cluster.boot(nodeId)
    await cluster.settled()
    checkSame(cluster, values(0, 20))
  })
})

describe('the first leader after a full cluster outage', () => {
  for (const minInsyncReplicas of [1, 2]) {
    for (const [i, [name, harm]] of HARMS.entries()) {
      const title = `gives way to one that has more: ${name}, min ISR ${minInsyncReplicas}`
      it(title, async () => {
        // Without a checkpoint, no follower knows the high watermark.
        const options = { minInsyncReplicas, checkpointMs: 1_000_000 }
        const { cluster, old } = await start(30 + i, options)
        stopAll(cluster)
        await cluster.world.complete(harm(cluster.node(2), old))
        for (const nodeId of [2, 0, 1]) {
          await cluster.boot(nodeId)
          await cluster.run(1000)
          // A consumer that has read further must not be told that its offset is out of range.
          if (nodeId === 2) assert.equal(cluster.leaderOf()!.reads.isSureOfEnd, false)
        }
        await cluster.settled()
        assert.equal(await acked(cluster, send(cluster.leaderOf()!, ['value 20'])), 0)
        assert.equal(cluster.leaderOf()!.reads.isSureOfEnd, true)
        await cluster.settled()
        checkSame(cluster, values(0, 21))
        assert.deepEqual([cluster.controller.yields, cluster.controller.objections], [1, 0])
      })
    }
  }

  it('acknowledges nothing until the others have reported their log ends', async () => {
    const { cluster, old } = await start(39, { minInsyncReplicas: 1, checkpointMs: 1_000_000 })
    stopAll(cluster)
    await cluster.world.complete(putBack(cluster.node(2).host.disk, 'data', old.disk))
    await cluster.boot(2)
    await cluster.run(1000)
    assert.equal(await acked(cluster, send(cluster.leaderOf()!, ['early'])), NOT_ENOUGH_REPLICAS)
    for (const nodeId of [0, 1]) await cluster.boot(nodeId)
    await cluster.run(1000)
    await write(cluster, 20, 21)
    checkSame(cluster, values(0, 21))
  })

  it('accepts no writes with a lagging follower while an eligible one is due', async () => {
    const cluster = await TestCluster.start({ seed: 38, minInsyncReplicas: 2, checkpointMs: 1e6 })
    await write(cluster, 0, 5)
    const old = copyOf(cluster.node(2).host.disk, 'data')
    cluster.node(1).kill()
    cluster.controller.fence(1)
    assert.equal(await acked(cluster, send(cluster.leaderOf()!, values(5, 10))), 0)
    stopAll(cluster)
    await cluster.world.complete(putBack(cluster.node(2).host.disk, 'data', old))
    for (const nodeId of [2, 1]) await cluster.boot(nodeId)
    await cluster.run(1000)
    assert.deepEqual(cluster.leaderOf()!.isr, [2])
    assert.equal(await acked(cluster, send(cluster.leaderOf()!, ['early'])), NOT_ENOUGH_REPLICAS)
    await cluster.boot(0)
    await cluster.run(2000)
    await write(cluster, 10, 11)
    checkSame(cluster, values(0, 11))
  })

  /** Node 2 is restored with 5 of 10 records, node 1 lags with `lagging`, and node 0 has all. */
  async function outage(seed: number, lagging: number): Promise<TestCluster> {
    const cluster = await TestCluster.start({ seed, minInsyncReplicas: 2, checkpointMs: 1e6 })
    await write(cluster, 0, 5)
    const old = copyOf(cluster.node(2).host.disk, 'data')
    if (lagging > 5) await write(cluster, 5, lagging)
    cluster.node(1).kill()
    cluster.controller.fence(1)
    assert.equal(await acked(cluster, send(cluster.leaderOf()!, values(lagging, 10))), 0)
    stopAll(cluster)
    await cluster.world.complete(putBack(cluster.node(2).host.disk, 'data', old))
    return cluster
  }

  /** Offers a record for `durationMs`, and fails if it is accepted. */
  async function checkHeld(cluster: TestCluster, durationMs: number): Promise<void> {
    for (let atMs = 0; atMs < durationMs; atMs += 100) {
      await cluster.run(100)
      const leader = cluster.leaderOf()
      if (leader !== undefined) assert.notEqual(await acked(cluster, send(leader, ['early'])), 0)
    }
  }

  async function checkKept(cluster: TestCluster): Promise<void> {
    for (const node of cluster.nodes) if (!node.isRunning) await cluster.boot(node.nodeId)
    await cluster.run(2000)
    await write(cluster, 10, 11)
    checkSame(cluster, values(0, 11))
  }

  for (const lagging of [5, 7]) {
    it(`loses nothing if it fails beside a follower with ${lagging} of 10 records`, async () => {
      const cluster = await outage(41, lagging)
      for (const nodeId of [2, 1]) await cluster.boot(nodeId)
      await checkHeld(cluster, 1000)
      cluster.node(2).kill()
      cluster.controller.fence(2)
      await checkHeld(cluster, 500)
      await checkKept(cluster)
    })
  }

  // The longer that node 0 is up, the further node 2 gets in yielding to it and following it.
  for (let upMs = 0; upMs <= 20; upMs++) {
    it(`waits again if the complete replica fails ${upMs} ms after its return`, async () => {
      const cluster = await outage(42, 5)
      for (const nodeId of [2, 1]) await cluster.boot(nodeId)
      await cluster.run(500)
      await cluster.boot(0)
      await cluster.run(upMs)
      cluster.node(0).kill()
      cluster.controller.fence(0)
      if (cluster.controller.partitions[0]!.leaderId < 0) {
        cluster.controller.decree(0, { leaderId: 2, isr: [2] })
      }
      await cluster.run(10)
      if (cluster.leaderOf()!.logEndOffset < 10) await checkHeld(cluster, 1000)
      await checkKept(cluster)
    })
  }

  for (const doesFail of [true, false]) {
    const fate = doesFail ? 'fails before it is elected' : 'cannot be elected at first'
    it(`keeps waiting for a complete replica that ${fate}`, async () => {
      const cluster = await outage(44, 5)
      for (const nodeId of [2, 1]) await cluster.boot(nodeId)
      await cluster.run(500)
      cluster.controller.refusesYields = true
      await cluster.boot(0)
      await cluster.run(200)
      assert.ok(cluster.yieldsAsked > 0)
      if (doesFail) {
        cluster.node(0).kill()
        cluster.controller.fence(0)
      }
      await checkHeld(cluster, 1000)
      cluster.controller.refusesYields = false
      await checkKept(cluster)
    })
  }

  for (const order of [
    [0, 1],
    [1, 0],
  ]) {
    it(`yields to the complete log beside a diverged one, in the order ${order}`, async () => {
      const cluster = await TestCluster.start({ seed: 45, minInsyncReplicas: 1, checkpointMs: 1e6 })
      await write(cluster, 0, 5)
      for (const other of ['n1', 'n2']) cluster.world.links.cut('n0', other)
      send(cluster.leaderOf()!, values(100, 130), Infinity, 1)
      await cluster.run(50)
      cluster.node(0).kill()
      cluster.controller.fence(0)
      cluster.world.links.healAll()
      await cluster.run(500)
      await write(cluster, 5, 7)
      const old = copyOf(cluster.node(2).host.disk, 'data')
      await write(cluster, 7, 10)
      stopAll(cluster)
      await cluster.world.complete(putBack(cluster.node(2).host.disk, 'data', old))
      for (const nodeId of [2, ...order]) {
        await cluster.boot(nodeId)
        await cluster.run(300)
      }
      assert.equal(cluster.leaderOf()!.logEndOffset, 10)
      await cluster.run(5000) // The new leader waits for the diverged log too.
      await checkKept(cluster)
    })
  }

  it('continues with a lagging follower if the eligible one stays down', async () => {
    const cluster = await outage(43, 5)
    for (const nodeId of [2, 1]) await cluster.boot(nodeId)
    await checkHeld(cluster, 4500)
    assert.equal(cluster.node(2).partition().isUnconfirmed, true)
    await cluster.run(1000)
    assert.equal(cluster.node(2).partition().isUnconfirmed, false)
    assert.equal(await acked(cluster, send(cluster.leaderOf()!, ['late'])), 0)
  })

  it('stays the leader if the other log is longer but lacks some records', async () => {
    const { cluster } = await start(40, { minInsyncReplicas: 1 })
    for (const other of ['n1', 'n2']) cluster.world.links.cut('n0', other)
    const lost = Array.from({ length: 5 }, () => send(cluster.leaderOf()!, ['lost'], Infinity, 1))
    await cluster.run(10)
    stopAll(cluster)
    cluster.world.links.healAll()
    await cluster.boot(2)
    await cluster.run(6000) // until the leader stops waiting for the others
    assert.equal(await acked(cluster, send(cluster.leaderOf()!, ['a'])), 0)
    for (const nodeId of [0, 1]) await cluster.boot(nodeId)
    await cluster.settled()
    checkSame(cluster, [...values(0, 20), 'a'])
    assert.deepEqual([cluster.controller.yields, lost.at(-1)!.ack], [0, 0])
    assert.equal(cluster.yieldsAsked, 0, 'it takes records all the time')
  })
})
