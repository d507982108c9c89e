import assert from 'node:assert/strict'
import { SILENT } from '../../base/logger.ts'
import { SimClock } from '../../base/sim/clock.ts'
import { Scheduler } from '../../base/sim/scheduler.ts'
import { Turn } from '../../base/turn.ts'
import { KAFKA_STORAGE_ERROR, NOT_LEADER_OR_FOLLOWER } from '../../base/wire/errors.ts'
import { pathOf } from '../../storage/log/write/testing/log-fixture.ts'
import { ReplicationProbe } from '../probe.ts'
import { MessageWriter } from '../stream/messages.ts'
import { TestCluster } from '../testing/cluster.ts'
import { send } from '../testing/records.ts'
import { ReplicaFixture } from '../testing/replica-fixture.ts'
import { ReplicaService } from './service.ts'

const TOPIC_ID = 'AAAAAAAAAAAAAAAAAAAAAQ'
const FETCH_OFFSET = 5

/**
 * Subscribes at a node that has no partitions yet, and so parks the subscription. Returns true if
 * the node cancelled the stream.
 */
function refuses(position: number): boolean {
  const clock = new SimClock(new Scheduler())
  const service = new ReplicaService({
    clock,
    turn: new Turn(clock),
    logger: SILENT,
    probe: new ReplicationProbe(),
    find: () => undefined,
  })
  let isCancelled = false
  const cancel = () => {
    isCancelled = true
  }
  const session = service.accept({ remote: 'n2', send: () => true, end() {}, cancel })
  const writer = new MessageWriter()
  writer.hello(2, 77, 1)
  writer.subscribe({
    handle: 1,
    topicId: TOPIC_ID,
    index: 0,
    leaderEpoch: 1,
    fetchOffset: FETCH_OFFSET,
    lastEpoch: -1,
    position: 3,
    logStartOffset: 0,
  })
  writer.position(1, position, 0)
  session.onMessage(writer.take())
  return isCancelled
}

/** The bytes that a leader with 12 MB sends to an empty follower before the first credit. */
async function sentUnasked(isInSync: boolean): Promise<number> {
  const cluster = await TestCluster.start({ seed: 31, config: { flush: 'none' } })
  if (!isInSync) {
    cluster.node(2).kill()
    cluster.controller.fence(2)
  }
  const leader = cluster.leaderOf()!
  const bulk = Array.from({ length: 10 }, () => 'z'.repeat(50_000))
  for (let i = 0; i < 24; i++) {
    const sent = send(leader, bulk)
    await cluster.world.runUntil(() => sent.ack !== undefined, 5000)
  }
  let sentBytes = 0
  const count = (message: Uint8Array) => {
    sentBytes += message.length
    return true
  }
  const follower = { remote: 'n2', send: count, end() {}, cancel() {} }
  const session = cluster.node(leader.leaderId).service.accept(follower)
  const writer = new MessageWriter()
  writer.hello(2, cluster.node(2).brokerEpoch, 1000)
  const { topicId, index, leaderEpoch } = leader
  const nothing = { fetchOffset: 0, lastEpoch: -1, position: 0, logStartOffset: 0 }
  writer.subscribe({ handle: 1, topicId, index, leaderEpoch, ...nothing })
  session.onMessage(writer.take())
  await cluster.run(500)
  return sentBytes
}

describe('replication/leader/session', () => {
  it('uses a larger window for a follower that no producer waits for', async () => {
    const bytes = await sentUnasked(false)
    assert.ok(bytes > 5_000_000 && bytes < 8_000_000, `${bytes} bytes`)
  })

  it('uses a small window while a producer is waiting', async () => {
    const bytes = await sentUnasked(true)
    assert.ok(bytes > 1_000_000 && bytes < 3_500_000, `${bytes} bytes`)
  })

  it('rejects a position past the log end of a follower, even when parked', () => {
    assert.equal(refuses(FETCH_OFFSET), false)
    assert.equal(refuses(FETCH_OFFSET + 1), true)
  })

  it('ends only the subscription if a batch changes or fails between two reads', async () => {
    for (const code of [undefined, 'EIO', 'EMFILE'] as const) {
      const fixture = await ReplicaFixture.leading('a1 b1')
      const { storage, log } = fixture
      storage.follow('c'.repeat(300_000), log.logEndOffset)
      await storage.commit()
      // This length fits in the segment, but not in the message.
      const length = Buffer.alloc(4)
      length.writeInt32BE(290_000)
      const file = storage.disk.open(pathOf(0), 'write')
      const copy = log.reader.copy.bind(log.reader)
      log.reader.copy = (...values) => {
        if (code === undefined) file.write(length, 0, length.length, 8)
        else storage.fail('read', code)
        return copy(...values)
      }
      const follower = fixture.subscribe(1, 0)
      await fixture.run()
      assert.deepEqual(
        [follower.isOpen, follower.take('onEnded').map(([, error]) => error)],
        [true, [code === undefined ? NOT_LEADER_OR_FOLLOWER : KAFKA_STORAGE_ERROR]],
      )
    }
  })
})
