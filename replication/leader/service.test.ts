/** The leader's end of a replication stream, message by message. */
import assert from 'node:assert/strict'
import {
  FENCED_LEADER_EPOCH,
  KAFKA_STORAGE_ERROR,
  OFFSET_OUT_OF_RANGE,
} from '../../base/wire/errors.ts'
import { TINY } from '../../storage/log/write/testing/log-fixture.ts'
import { MessageWriter } from '../stream/messages.ts'
import { TOPIC_ID } from '../testing/cluster.ts'
import { send } from '../testing/records.ts'
import { EPOCH, logOf, type Peer, ReplicaFixture } from '../testing/replica-fixture.ts'
import { Throttle } from './throttle.ts'

/** Returns the handle of each new entry that has records. */
function handlesOf(peer: Peer): number[] {
  return peer.take('onData').flatMap(([handle, , , , start, end]) => (end > start ? [handle] : []))
}

/** Makes the leader read on the thread pool, as it does for old records. */
function chill({ storage }: ReplicaFixture): void {
  storage.world.maybes.ask = (name) => name === 'log.cold'
}

/** A leader of one partition for each list of batch sizes, and a follower that has no records. */
async function backlogs(
  sizes: number[][],
  isr: number[],
  sizeDivisor: number,
): Promise<[ReplicaFixture, Peer]> {
  const first = await logOf('')
  const fixture = new ReplicaFixture(first, { sizeDivisor })
  for (const [index, batches] of sizes.entries()) {
    const storage = index === 0 ? first : await logOf('', {}, { beside: first.world })
    await storage.commit(...batches.map((size) => 'x'.repeat(size)))
    if (index > 0) fixture.add(storage.log)
  }
  const follower = fixture.lead({ isr }).subscribe(1, 0)
  for (let index = 1; index < sizes.length; index++) {
    follower.write((writer) =>
      writer.subscribe(fixture.subscription(0, { index, handle: index + 1 })),
    )
  }
  return [fixture, follower]
}

describe('replication/leader/service', () => {
  it('cancels a stream that breaks the protocol', async () => {
    const fixture = await ReplicaFixture.leading('a1')
    type Violation = (writer: MessageWriter) => void
    const first: Violation[] = [
      (writer) => writer.hello(2, 1, 1),
      (writer) => writer.subscribe(fixture.subscription(0)),
      (writer) => writer.leave(1, TOPIC_ID, 0, EPOCH),
    ]
    const later: Violation[] = [
      (writer) => writer.hello(2, 1, 1),
      (writer) => writer.credit(1),
      (writer) => writer.position(1, 1, 0),
      (writer) => writer.position(1, 0, -1),
      (writer) => writer.leave(2, TOPIC_ID, -1, EPOCH),
      (writer) => writer.subscribe(fixture.subscription(0)),
    ]
    for (const violation of [...first, ...later]) {
      const peer = first.includes(violation) ? fixture.accept(1) : fixture.subscribe(1, 0)
      assert.ok(peer.isOpen)
      peer.write(violation)
      assert.equal(peer.isOpen, false, String(violation))
    }
  })

  it("trusts only a follower's newest stream, in whichever order they arrive", async () => {
    for (const [older, newer] of [
      [
        [1, 1],
        [1, 2],
      ],
      [
        [1, 9],
        [2, 1],
      ],
    ] as const) {
      for (const order of [
        [older, newer],
        [newer, older],
      ]) {
        const fixture = await ReplicaFixture.leading('a1', { isr: [0, 1] })
        const peers = order.map((stream) => {
          const peer = fixture.accept()
          peer.write((writer) => {
            writer.hello(1, stream[0], stream[1])
            writer.subscribe(fixture.subscription(stream === older ? 1 : 0))
          })
          return peer
        })
        const [stale, current] = [peers[order.indexOf(older)]!, peers[order.indexOf(newer)]!]
        stale.write((writer) => writer.leave(2, TOPIC_ID, 0, EPOCH))
        current.write((writer) => writer.hello(1, 3, 1))
        await fixture.run()
        assert.deepEqual([stale.isOpen, current.isOpen], [false, true])
        assert.deepEqual([fixture.partition.highWatermark, fixture.proposals], [0, []])
      }
    }
  })

  it('sends no records to a follower of an earlier leader epoch', async () => {
    const fixture = await ReplicaFixture.leading('a1')
    const follower = fixture.subscribe(1, 0, { leaderEpoch: EPOCH - 1 })
    await fixture.run()
    assert.deepEqual(
      [handlesOf(follower), follower.take('onEnded').map(([, code]) => code)],
      [[], [FENCED_LEADER_EPOCH]],
    )
  })

  it('sends nothing on a closed stream or for an ended subscription', async () => {
    const fixture = new ReplicaFixture(await logOf('a1 b1', TINY)).lead()
    const rejected = fixture.subscribe(2, 0, { leaderEpoch: 0 })
    rejected.handler.onClose(undefined)
    chill(fixture)
    for (const afterMs of [0, 0.5]) {
      const follower = fixture.subscribe(1, 0)
      if (afterMs > 0) await fixture.run(afterMs)
      follower.write((writer) => writer.unsubscribe(1, false))
      await fixture.run()
      assert.deepEqual([follower.sizes, rejected.sizes], [[], []])
    }
  })

  it('sends epochs and producers only to a follower that can read them', async () => {
    const fixture = await ReplicaFixture.leading('a1 b2')
    const follower = fixture.subscribe(1, 0)
    await fixture.run()
    assert.deepEqual([follower.take('onEpoch'), follower.take('onProducers')], [[], []])
    follower.write((writer) => {
      writer.revision()
      writer.subscribe(fixture.subscription(0, { handle: 2 }))
    })
    await fixture.run()
    assert.deepEqual(follower.take('onEpoch'), [
      [2, 1, 0],
      [2, 2, 1],
    ])
  })

  it('ends a subscription once if its next records are deleted or unreadable', async () => {
    for (const error of [OFFSET_OUT_OF_RANGE, KAFKA_STORAGE_ERROR]) {
      const fixture = await ReplicaFixture.leading(error === KAFKA_STORAGE_ERROR ? 'a1' : '')
      for (const value of 'bc') send(fixture.partition, [value])
      await fixture.run()
      const follower = fixture.subscribe(1, 0)
      if (error === OFFSET_OUT_OF_RANGE) fixture.log.advanceLogStart(1)
      else fixture.storage.fail('read', 'EMFILE')
      await fixture.run()
      assert.deepEqual(
        [handlesOf(follower), follower.take('onEnded').map(([, code]) => code)],
        [[], [error]],
      )
    }
  })

  it('does not block on the disk to find old records for a follower that catches up', async () => {
    const fixture = new ReplicaFixture(await logOf('a1 b1', TINY)).lead({ isr: [0] })
    chill(fixture)
    const { reader } = fixture.log
    const locate = reader.locate.bind(reader)
    let lookups = 0
    reader.locate = (...range) => {
      lookups++
      locate(...range)
    }
    const follower = fixture.subscribe(1, 0)
    await fixture.run(0.5)
    assert.equal(lookups, 0)
    await fixture.run()
    assert.ok(lookups > 0)
    assert.deepEqual(handlesOf(follower), [1])
  })

  it('adds no partition to a message that has no space for its batch', async () => {
    const [fixture, follower] = await backlogs([[1500], [1500]], [0, 1], 1024)
    await fixture.run()
    assert.deepEqual(handlesOf(follower), [1, 2])
    assert.ok(Math.max(...follower.sizes) <= 2048)
  })

  it('sends a small backlog before a large one', async () => {
    const [fixture, follower] = await backlogs([[7000, 7000], [10]], [0], 1024)
    await fixture.run()
    assert.equal(handlesOf(follower)[0], 2)
  })

  for (const isr of [[0, 1], [0]]) {
    it(`gives a busy partition no more turns than a quiet one, with ISR ${isr}`, async () => {
      const sizeBytes = isr.length > 1 ? 2100 : 1100
      const [fixture, follower] = await backlogs(
        [Array(6).fill(sizeBytes), Array(6).fill(sizeBytes)],
        isr,
        isr.length > 1 ? 1024 : 8192,
      )
      for (let turn = 0; turn < 8; turn++) {
        for (const value of 'ab') {
          send(fixture.partition, [value])
          await fixture.run(1)
        }
        follower.write((writer) => writer.credit(follower.sizes.reduce((sum, size) => sum + size)))
      }
      assert.deepEqual(handlesOf(follower), [1, 2, 1, 2, 1, 2, 1, 2])
    })
  }

  it('sends queued records once when their follower joins the ISR', async () => {
    const [fixture, follower] = await backlogs([[10]], [0], 1)
    await fixture.lead({ isr: [0, 1] }).run()
    assert.deepEqual([handlesOf(follower), follower.take('onEnded')], [[1], []])
  })

  it('reads a large backlog in long turns and large pieces while producers are quiet', async () => {
    const [fixture, follower] = await backlogs([Array(7).fill(200_000), [600_000]], [0], 32)
    chill(fixture)
    for (let turn = 0; turn < 3; turn++) {
      // The second partition waits until the first has begun.
      if (turn === 0) follower.write((writer) => writer.unsubscribe(2, false))
      await fixture.run(turn === 0 ? 1.5 : 50)
      if (turn === 0)
        follower.write((writer) =>
          writer.subscribe(fixture.subscription(0, { index: 1, handle: 3 })),
        )
      await fixture.run()
      follower.write((writer) => writer.credit(follower.sizes.reduce((sum, size) => sum + size)))
    }
    assert.deepEqual(handlesOf(follower), [1, 1, 3])
  })

  it('blames the follower for a truncated message, but not for a programming error', async () => {
    const fixture = await ReplicaFixture.leading('a1 b1')
    const follower = fixture.subscribe(1, 0)
    const writer = new MessageWriter()
    writer.unsubscribe(1, true)
    follower.handler.onMessage(writer.take().subarray(0, -1))
    assert.equal(follower.isOpen, false)
    fixture.log.advanceLogStart(1)
    fixture.injectBug()
    assert.throws(() => fixture.subscribe(2, 0), TypeError)
  })

  it('waits for a throttle only as long as it is overdrawn', async () => {
    const fixture = await ReplicaFixture.leading('')
    const throttle = new Throttle(fixture.deps.clock, () => 1000)
    throttle.spend(100)
    assert.equal(throttle.waitMs(), 100)
    await fixture.run(200)
    assert.equal(throttle.waitMs(), 0)
  })

  it('serves a follower whose certificate has its ID, and respects backpressure', async () => {
    const fixture = await ReplicaFixture.leading('a1')
    const follower = fixture.accept(1)
    follower.isFull = true
    follower.write((writer) => {
      writer.hello(1, 1, 1)
      writer.subscribe(fixture.subscription(0))
    })
    await fixture.run()
    send(fixture.partition, ['b'])
    await fixture.run()
    assert.equal(follower.sizes.length, 1)
    follower.handler.onDrain()
    await fixture.run()
    assert.equal(follower.sizes.length, 2)
  })

  it('sends nothing more of a partition while a disk read for it is in flight', async () => {
    const fixture = new ReplicaFixture(await logOf('a1 b1', TINY)).lead()
    chill(fixture)
    fixture.storage.disk.latencyUs = (operation) => (operation === 'read' ? 100_000 : 100)
    const follower = fixture.subscribe(1, 0)
    await fixture.run(1)
    fixture.storage.world.maybes.ask = () => false
    send(fixture.partition, ['c'])
    await fixture.run()
    assert.deepEqual(handlesOf(follower), [])
    await fixture.run(300)
    const bytes = follower
      .take('onData')
      .reduce((sum, [, , , , start, end]) => sum + end - start, 0)
    assert.equal(bytes, fixture.log.sizeBytes())
  })
})
