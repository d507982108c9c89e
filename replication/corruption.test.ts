import assert from 'node:assert/strict'
import { StorageError } from '../base/errors.ts'
import { encodeBatch } from '../base/wire/batch/records.ts'
import { TestCluster, type TestNode, TOPIC, TOPIC_ID } from './testing/cluster.ts'
import { readAll, type Sent, send } from './testing/records.ts'

const LOG = 'data/t-0/00000000000000000000.log'
const BATCH_BYTES = 200

async function acked(cluster: TestCluster, sent: Sent): Promise<number> {
  await cluster.world.runUntil(() => sent.ack !== undefined, 10_000)
  return sent.ack!
}

const values = (from: number, count: number) =>
  Array.from({ length: count }, (_, i) => `${from + i} ${'v'.repeat(BATCH_BYTES)}`)

/** Three replicas with the records 0 to 9, one batch each. */
async function start(seed: number): Promise<TestCluster> {
  const cluster = await TestCluster.start({ seed, minInsyncReplicas: 2, lagMaxMs: 300 })
  for (let i = 0; i < 10; i++) {
    assert.equal(await acked(cluster, send(cluster.leaderOf()!, values(i, 1))), 0)
  }
  await cluster.settled()
  return cluster
}

/** Flips a bit in the middle of a record. */
function damage(node: TestNode, record: number): void {
  node.host.disk.flip(LOG, Math.floor((record + 0.5) * (node.host.disk.sizeOf(LOG) / 10)))
}

function checkWhole(cluster: TestCluster, count: number): void {
  for (const node of cluster.nodes) {
    const found = [...readAll(node.partition()).values()]
    assert.deepEqual(found, values(0, count), `node ${node.nodeId}`)
    assert.equal(node.partition().log.integrity.needsRepair, false)
  }
}

describe('replication of corrupt logs', () => {
  it('a leader repairs a corrupt record from a follower and keeps leading', async () => {
    const cluster = await start(1)
    damage(cluster.node(0), 4)
    assert.throws(() => readAll(cluster.node(0).partition()), { name: 'CorruptionError' })
    await cluster.settled()
    checkWhole(cluster, 10)
    assert.equal(cluster.node(0).probe.repairs, 1)
    assert.equal(cluster.leaderOf()!.leaderEpoch, 0)
    assert.equal(await acked(cluster, send(cluster.leaderOf()!, values(10, 1))), 0)
  })

  it('a leader hands over and fetches again if the others cannot serve ranges', async () => {
    const cluster = await start(1)
    cluster.isRepairUnsupported = true
    damage(cluster.node(0), 4)
    assert.throws(() => readAll(cluster.node(0).partition()), { name: 'CorruptionError' })
    await cluster.world.runUntil(() => cluster.leaderOf()?.leaderEpoch === 1, 1000)
    await cluster.settled()
    checkWhole(cluster, 10)
    assert.deepEqual([...cluster.controller.partitions[0]!.isr].sort(), [0, 1, 2])
  })

  /**
   * Simulates a misdirected write: a valid batch with fitting offsets, followed by corrupt bytes.
   */
  function misdirect(node: TestNode, record: number): void {
    const records = values(100, 3).map((value) => {
      return { timestampMs: 1, key: null, value: Buffer.from(value) }
    })
    const foreign = encodeBatch(records, { baseOffset: record, leaderEpoch: 0 })
    const content = node.host.disk.durableContent(LOG)
    const at = content.indexOf(`${record} v`)
    const position = content.lastIndexOf(offsetBytes(record), at)
    node.host.disk.corrupt(LOG, position, foreign)
  }

  const offsetBytes = (offset: number) => {
    const bytes = Buffer.alloc(8)
    bytes.writeBigInt64BE(BigInt(offset))
    return bytes
  }

  for (const isTail of [false, true]) {
    const where = isTail ? 'after the recovery point' : 'among records that were durable'
    it(`a batch of another log is not kept, ${where}`, async () => {
      const cluster = await start(9)
      await cluster.run(500) // a checkpoint
      if (isTail) {
        for (let i = 10; i < 15; i++) {
          assert.equal(await acked(cluster, send(cluster.leaderOf()!, values(i, 1))), 0)
        }
        await cluster.settled()
      }
      cluster.node(1).kill()
      cluster.controller.fence(1)
      misdirect(cluster.node(1), isTail ? 10 : 2)
      await cluster.boot(1)
      await cluster.world.runUntil(() => cluster.node(1).partitions[0] !== undefined, 1000)
      const { log } = cluster.node(1).partition()
      assert.deepEqual([log.integrity.has('truncated'), log.integrity.holes.length], [false, 1])
      await cluster.settled()
      checkWhole(cluster, isTail ? 15 : 10)
      assert.equal(log.integrity.has('truncated'), false, 'nothing is left to tell')
    })
  }

  it('a leader finds corruption when a follower needs the records', async () => {
    const cluster = await start(2)
    cluster.node(2).kill()
    cluster.controller.fence(2)
    await cluster.world.runUntil(() => cluster.leaderOf()?.isr.length === 2, 1000)
    // The node returns with an empty disk.
    cluster.node(2).host.disk.wipe()
    damage(cluster.node(0), 3)
    await cluster.boot(2)
    await cluster.settled()
    assert.equal(cluster.node(0).probe.repairs, 1)
    checkWhole(cluster, 10)
  })

  it('a follower leaves the ISR before it falls back on truncating', async () => {
    const cluster = await start(3)
    damage(cluster.node(1), 2)
    const follower = cluster.node(1).partition()
    cluster.isRepairUnsupported = true
    assert.throws(() => readAll(follower), { name: 'CorruptionError' })
    let lowest = Number.POSITIVE_INFINITY
    await cluster.world.runUntil(() => {
      lowest = Math.min(lowest, follower.logEndOffset)
      const isMember = cluster.leaderOf()!.isInSync(1)
      assert.ok(!isMember || follower.logEndOffset >= 10, 'a member has all that is committed')
      return lowest < 10 && isMember
    }, 5000)
    await cluster.settled()
    assert.equal(lowest, 0, 'what lies right before may be of another log')
    checkWhole(cluster, 10)
  })

  it('the only in-sync replica continues with the records it has', async () => {
    const cluster = await start(4)
    cluster.node(1).kill()
    cluster.node(2).kill()
    cluster.controller.fence(1)
    cluster.controller.fence(2)
    await cluster.run(50)
    damage(cluster.node(0), 4)
    const leader = cluster.leaderOf()!
    leader.reads.onCorruption(caught(() => readAll(leader)))
    await cluster.run(500)
    assert.equal(cluster.leaderOf(), leader)
    assert.equal(leader.log.integrity.needsRepair, true)
    // The replica that was offline has the rest, but may not lead until it is in sync.
    assert.equal(leader.highWatermark, 10)
  })

  it('a replica whose fsync fails goes offline, and the others continue', async () => {
    const cluster = await start(5)
    cluster.node(0).host.disk.fault = (operation) => (operation === 'sync' ? 'EIO' : undefined)
    const refused = send(cluster.leaderOf()!, values(10, 1))
    assert.notEqual(await acked(cluster, refused), 0)
    await cluster.world.runUntil(() => cluster.leaderOf()?.leaderEpoch === 1, 1000)
    assert.equal(cluster.node(0).partition().state, 'failed')
    assert.equal(await acked(cluster, send(cluster.leaderOf()!, values(11, 1))), 0)
    assert.deepEqual([...cluster.leaderOf()!.isr].sort(), [1, 2])
  })

  it('a follower whose fsync fails leaves the ISR immediately', async () => {
    const cluster = await start(6)
    cluster.node(2).host.disk.fault = (operation) => (operation === 'sync' ? 'EIO' : undefined)
    const beganMs = cluster.world.scheduler.nowMs
    assert.equal(await acked(cluster, send(cluster.leaderOf()!, values(10, 1))), 0)
    assert.ok(cluster.world.scheduler.nowMs - beganMs < 100)
    assert.deepEqual([...cluster.leaderOf()!.isr].sort(), [0, 1])
    assert.ok(cluster.node(2).failures[0]?.log.work.failure instanceof StorageError)
  })

  it('a follower with a full disk leaves the ISR, and rejoins with space', async () => {
    const cluster = await start(7)
    const { disk } = cluster.node(2).host
    disk.fault = (operation) => (operation === 'write' ? 'ENOSPC' : undefined)
    assert.equal(await acked(cluster, send(cluster.leaderOf()!, values(10, 1))), 0)
    assert.deepEqual([...cluster.leaderOf()!.isr].sort(), [0, 1])
    await cluster.run(2000)
    disk.fault = () => undefined
    await cluster.settled()
    checkWhole(cluster, 11)
  })

  it('a leader with a full disk hands over, and follows once it has space', async () => {
    const cluster = await start(8)
    const { disk } = cluster.node(0).host
    disk.fault = (operation) => (operation === 'write' ? 'ENOSPC' : undefined)
    assert.equal(await acked(cluster, send(cluster.leaderOf()!, values(10, 1))), 56)
    await cluster.world.runUntil(() => cluster.leaderOf()?.leaderEpoch === 1, 1000)
    assert.equal(await acked(cluster, send(cluster.leaderOf()!, values(10, 1))), 0)
    disk.fault = () => undefined
    await cluster.settled()
    checkWhole(cluster, 11)
  })
})

/** The CRC of a batch does not cover its leader epoch. */
describe('replication of batches with a corrupt leader epoch', () => {
  /** The last record of replica 0 has epoch 9, although the latest real epoch is 1. */
  async function meet(seed: number, leaderId: number): Promise<TestCluster> {
    const cluster = new TestCluster({ seed, nodes: 2, lagMaxMs: 300 })
    for (const node of cluster.nodes) {
      await cluster.boot(node.nodeId)
      const log = await cluster.world.complete(
        node.store.create({
          topic: TOPIC,
          partition: 0,
          topicId: TOPIC_ID,
          config: cluster.config,
        }),
      )
      for (let baseOffset = 0; baseOffset < 3; baseOffset++) {
        const leaderEpoch = baseOffset === 2 && node.nodeId === 0 ? 9 : 1
        const record = { timestampMs: 1, key: null, value: Buffer.from(`${baseOffset}`) }
        const batch = encodeBatch([record], { baseOffset, leaderEpoch })
        log.appendAsFollower(batch, 0, batch.length)
      }
      log.write()
      await cluster.world.complete(log.sync())
    }
    cluster.controller.create(leaderId === 0 ? [0, 1] : [1, 0], { leaderEpoch: 2 })
    return cluster
  }

  for (const leaderId of [0, 1]) {
    it(`is repaired if replica ${leaderId} leads first`, async () => {
      const cluster = await meet(20 + leaderId, leaderId)
      await cluster.settled()
      for (const node of cluster.nodes) {
        assert.deepEqual([...readAll(node.partition()).values()], ['0', '1', '2'])
        assert.equal(node.partition().log.latestEpoch, 1)
      }
      assert.equal(await acked(cluster, send(cluster.leaderOf()!, ['3'])), 0)
    })
  }
})

function caught(run: () => unknown): unknown {
  try {
    run()
  } catch (error) {
    return error
  }
  throw new Error('it should have thrown')
}
