import assert from 'node:assert/strict'
import { OFFSET_OUT_OF_RANGE } from '../../base/wire/errors.ts'
import { AppendOutcome, ReadPlan } from '../../storage/log/partition-log.ts'
import type { Partition } from '../partition.ts'
import { TestCluster } from '../testing/cluster.ts'
import { batchOf, readAll, send } from '../testing/records.ts'

const KB = 1024

function copied(
  from: Pick<Partition['reads'], 'locate' | 'copy'>,
  upTo: number,
  plan: ReadPlan,
  limit = 1 << 20,
): Buffer {
  const target = Buffer.alloc(limit)
  return target.subarray(0, from.copy(plan, upTo, target, 0, limit))
}

/** Reads from a replica as consumers do, or directly from its log. */
function read(
  from: Pick<Partition['reads'], 'locate' | 'copy'>,
  offset: number,
  upTo: number,
  plan = new ReadPlan(),
  limit = 1 << 20,
): Buffer {
  from.locate(offset, upTo, plan)
  return copied(from, upTo, plan, limit)
}

describe('the recent batches of a leader', () => {
  it('feeds followers that keep up without a read of the disk', async () => {
    const cluster = await TestCluster.start({ seed: 41 })
    const leader = cluster.leaderOf()!
    const { host, probe } = cluster.node(leader.leaderId)
    let reads = 0
    host.disk.fault = (operation) => {
      if (operation === 'read') reads++
      return undefined
    }
    const sent = Array.from({ length: 20 }, (_, i) => send(leader, [`${i}`.padEnd(40 * KB, 'y')]))
    await cluster.settled()
    assert.ok(sent.every(({ ack }) => ack === 0))
    assert.equal(reads, 0)
    assert.ok(probe.sentTailBytes > 2 * 20 * 40 * KB)
    for (const node of cluster.nodes) assert.equal(readAll(node.partition()).size, 20)
  })

  it('feeds followers what a coordinator writes, however small, without a read', async () => {
    const cluster = await TestCluster.start({ seed: 43 })
    const leader = cluster.leaderOf()!
    let reads = 0
    cluster.node(leader.leaderId).host.disk.fault = (operation) => {
      if (operation === 'read') reads++
      return undefined
    }
    const outcome = new AppendOutcome()
    for (let i = 0; i < 5; i++) {
      leader.writes.appendAsCoordinator(batchOf([`${i}`]), outcome)
      assert.equal(outcome.error, 0)
      await cluster.settled()
    }
    assert.equal(reads, 0)
    for (const node of cluster.nodes) assert.equal(readAll(node.partition()).size, 5)
  })

  it('feeds consumers that keep up without a read of the disk', async () => {
    const cluster = await TestCluster.start({ seed: 47 })
    const leader = cluster.leaderOf()!
    for (let i = 0; i < 6; i++) send(leader, [`${i}`.padEnd(40 * KB, 'z')])
    await cluster.settled()
    const fromFile = read(leader.log.reader, 2, 5)
    let reads = 0
    cluster.node(leader.leaderId).host.disk.fault = (operation) => {
      if (operation === 'read') reads++
      return undefined
    }
    const plan = new ReadPlan()
    const fromMemory = read(leader.reads, 2, 5, plan)
    assert.equal(plan.nextOffset, 5)
    assert.ok(fromMemory.equals(fromFile), 'what is in memory is what is in the log')
    assert.equal(reads, 0)
    assert.ok(
      read(leader.reads, 2, 5, plan, 90 * KB).equals(
        fromFile.subarray(0, (2 * fromFile.length) / 3),
      ),
    )
    assert.equal(plan.nextOffset, 4, 'whole batches within the limit')
    assert.equal(read(leader.reads, 2, 5, plan, KB).length, 0, 'not even the first has room')
    leader.reads.locate(2, 5, plan)
    leader.log.recent.forget()
    assert.ok(copied(leader.reads, 5, plan).equals(fromFile), 'what has left the memory is read')
    assert.ok(reads > 0)
  })

  it('keeps a large batch only if a consumer is waiting', async () => {
    const cluster = await TestCluster.start({ seed: 48, nodes: 1 })
    const leader = cluster.leaderOf()!
    send(leader, ['a'.padEnd(40 * KB, 'a')])
    await cluster.settled()
    assert.equal(leader.log.recent.bytesFrom(0, 1, 1 << 20), 0)
    leader.reads.addDataWaiter({ onData() {} })
    send(leader, ['b'.padEnd(40 * KB, 'b')])
    await cluster.settled()
    assert.ok(leader.log.recent.bytesFrom(1, 2, 1 << 20) > 0)
    const plan = new ReadPlan()
    assert.ok(read(leader.reads, 1, 2, plan).equals(read(leader.log.reader, 1, 2)))
    assert.ok(
      read(leader.reads, 0, 2, plan).equals(read(leader.log.reader, 0, 2)),
      'half of it is in memory',
    )
    leader.log.advanceLogStart(2)
    leader.reads.locate(1, 2, plan)
    assert.equal(plan.error, OFFSET_OUT_OF_RANGE)
  })

  it('acknowledges acks=1 only for records that survive a killed process', async () => {
    const cluster = await TestCluster.start({ seed: 49, nodes: 1, hasJournal: true })
    const leader = cluster.leaderOf()!
    for (let i = 0; i < 5; i++) {
      send(leader, ['all'])
      await cluster.run(30)
    }
    const { disk } = cluster.node(leader.leaderId).host
    const storedBytes = () => disk.sizeOf(`${leader.log.directory}/${'0'.repeat(20)}.log`)
    assert.ok(storedBytes() < leader.log.sizeBytes(), 'the records of acks=all are held')
    const sent = send(leader, ['one'], Infinity, 1)
    await cluster.run(1)
    assert.equal(sent.ack, 0)
    assert.equal(storedBytes(), leader.log.sizeBytes())
  })

  it('completes waiting requests when the flush policy changes to group', async () => {
    for (let delayMs = 0; delayMs < 1; delayMs += 0.05) {
      const cluster = await TestCluster.start({ seed: 50, config: { flush: 'none' } })
      const sent = send(cluster.leaderOf()!, ['a'])
      await cluster.run(delayMs)
      for (const node of cluster.nodes) {
        node.partition().log.updateConfig({ ...cluster.config, flush: 'group' })
      }
      await cluster.run(200)
      assert.equal(sent.ack, 0, `after ${delayMs} ms`)
    }
  })

  it('drops batches after a failed write or a leader change', async () => {
    const cluster = await TestCluster.start({ seed: 42 })
    const leader = cluster.leaderOf()!
    const { disk } = cluster.node(leader.leaderId).host
    const first = send(leader, ['kept'.padEnd(20 * KB, 'k')])
    await cluster.settled()
    disk.fault = (operation) => (operation === 'write' ? 'ENOSPC' : undefined)
    const lost = send(leader, ['lost'.padEnd(20 * KB, 'l')])
    await cluster.run(5)
    disk.fault = () => undefined
    assert.notEqual(lost.ack, 0)
    await cluster.run(500)
    const next = cluster.leaderOf()!
    const second = send(next, ['then'.padEnd(20 * KB, 't')])
    await cluster.settled()
    assert.deepEqual([first.ack, second.ack], [0, 0])
    assert.equal(leader.log.recent.bytesFrom(0, 1, 1 << 20), next === leader ? first.offset : 0)
    for (const node of cluster.nodes) {
      const starts = [...readAll(node.partition()).values()].map((value) => value.slice(0, 4))
      assert.deepEqual(starts, ['kept', 'then'])
    }
  })

  it('does not serve truncated batches when a node leads again', async () => {
    const cluster = await TestCluster.start({ seed: 46, hasSmallTail: true })
    const { controller, world } = cluster
    const leader = cluster.node(0).partition()
    assert.equal(cluster.leaderOf(), leader)
    send(leader, ['kept'])
    await cluster.settled()
    cluster.node(2).kill()
    controller.fence(2)
    world.links.cut('n0', 'n1')
    send(leader, ['gone'])
    await cluster.run(20)
    assert.ok(leader.log.recent.bytesFrom(1, 2, 1) > 0)
    controller.moveUnclean(0, 1)
    await world.runUntil(() => cluster.node(1).partition().isLeader, 1000)
    send(cluster.node(1).partition(), ['here'])
    world.links.healAll()
    await world.runUntil(() => controller.partitions[0]!.isr.includes(0), 5000)
    controller.move(0, 0)
    await cluster.settled()
    await cluster.boot(2)
    await cluster.settled()
    for (const node of cluster.nodes) {
      assert.deepEqual([...readAll(node.partition()).values()], ['kept', 'here'])
    }
  })

  it('is rolled back together with the log of the leader', async () => {
    const cluster = await TestCluster.start({ seed: 45 })
    const leader = cluster.leaderOf()!
    for (const id of [1, 2]) {
      cluster.node(id).kill()
      cluster.controller.fence(id)
    }
    const { disk } = cluster.node(leader.leaderId).host
    disk.fault = (operation) => (operation === 'write' ? 'ENOSPC' : undefined)
    const lost = send(leader, ['lost'.padEnd(20 * KB, 'l')])
    await cluster.run(50)
    disk.fault = () => undefined
    assert.notEqual(lost.ack ?? 0, 0)
    await cluster.run(500)
    assert.ok(leader.isLeader)
    send(leader, ['good'.padEnd(20 * KB, 'g')])
    for (const id of [1, 2]) await cluster.boot(id)
    await cluster.settled()
    for (const node of cluster.nodes) {
      const starts = [...readAll(node.partition()).values()].map((value) => value.slice(0, 4))
      assert.deepEqual(starts, ['good'])
    }
    assert.ok(cluster.node(leader.leaderId).probe.sentTailBytes > 0)
  })

  it('is empty when leadership has moved', async () => {
    const cluster = await TestCluster.start({ seed: 43 })
    const leader = cluster.leaderOf()!
    send(leader, ['a'.padEnd(20 * KB, 'a')])
    await cluster.settled()
    assert.ok(leader.log.recent.bytesFrom(0, 1, 1 << 20) > 0)
    cluster.controller.move(0, (leader.leaderId + 1) % 3)
    await cluster.settled()
    assert.equal(leader.log.recent.bytesFrom(0, 1, 1 << 20), 0)
    send(cluster.leaderOf()!, ['b'.padEnd(20 * KB, 'b')])
    await cluster.settled()
    for (const node of cluster.nodes) assert.equal(readAll(node.partition()).size, 2)
  })
})
