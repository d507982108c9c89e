/** The follower's end of a replication stream, message by message. */
import assert from 'node:assert/strict'
import { emptyBatch, placeholderBatch } from '../../base/wire/batch/empty-batch.ts'
import { NOT_LEADER_OR_FOLLOWER, OFFSET_OUT_OF_RANGE } from '../../base/wire/errors.ts'
import { DATA_HEADER_BYTES, FORMAT, writeDataHeader } from '../stream/messages.ts'
import { batchAt, EPOCH, logOf, ReplicaFixture } from '../testing/replica-fixture.ts'

function dataOf(records: Buffer, highWatermark = 0): Buffer {
  const header = Buffer.alloc(1 + DATA_HEADER_BYTES, FORMAT)
  const message = Buffer.concat([header, records])
  writeDataHeader(message, 1, {
    handle: 1,
    highWatermark,
    logStartOffset: 0,
    recordBytes: records.length,
  })
  return message
}

const LARGE = batchAt(1, `${'x'.repeat(4000)}1`)

describe('replication/follower/fetcher', () => {
  it('connects once it is registered, with one stream for all partitions', async () => {
    const fixture = new ReplicaFixture(await logOf('a1'))
    const { fetchers, leaders } = fixture
    fixture.brokerEpoch = -1
    await fixture.lead({ leaderId: 1 }).run()
    assert.equal(leaders.length, 0)
    fixture.brokerEpoch = 1
    for (let i = 0; i < 2; i++) {
      fetchers.onRegistered()
      fetchers.reconnect(1)
      await fixture.run(1)
    }
    assert.deepEqual(
      leaders.map(({ sizes }) => sizes.length),
      [1],
    )
    assert.deepEqual(leaders[0]!.take('onPosition'), [])
  })

  it('backs off after a stream has closed, and ignores that stream', async () => {
    const fixture = await ReplicaFixture.following('a1')
    const { handler } = fixture.leaders[0]!
    handler.onClose(undefined)
    fixture.add(fixture.log)
    fixture.lead({ leaderId: 1 })
    assert.equal(fixture.leaders.length, 1)
    await fixture.run()
    handler.onMessage(dataOf(LARGE))
    fixture.brokerEpoch++
    fixture.fetchers.onRegistered()
    await fixture.run()
    assert.deepEqual([fixture.leaders[1]!.take('onCredit'), fixture.log.logEndOffset], [[], 1])
  })

  it('spreads many subscriptions over several messages, and retries with one timer', async () => {
    const fixture = new ReplicaFixture(await logOf(''))
    while (fixture.partitions.length < 251) fixture.add(fixture.log)
    await fixture.lead({ leaderId: 1 }).run()
    const leader = fixture.leaders[0]!
    assert.deepEqual([leader.sizes.length, leader.take('onSubscribe').length], [2, 251])
    for (const handle of [1, 2])
      leader.write((writer) => writer.ended(handle, NOT_LEADER_OR_FOLLOWER, 0, 0))
    fixture.fetchers.close()
    assert.equal(fixture.storage.host.world.clock.pendingTimers, 0)
  })

  it('fetches invalid batches again, and ignores their high watermark', async () => {
    const endless = batchAt(1, 'b1')
    endless.writeInt32BE(-12, 8)
    for (const records of [
      batchAt(1, `b${EPOCH + 1}`),
      endless,
      placeholderBatch(1, { baseOffset: 1, leaderEpoch: EPOCH + 1 }),
      Buffer.concat([placeholderBatch(1, { baseOffset: 1, leaderEpoch: 1 }), batchAt(2, 'b9')]),
      batchAt(0, 'ab1').subarray(0, 40),
      batchAt(0, 'a1'),
    ]) {
      const fixture = await ReplicaFixture.following('a1')
      fixture.leaders[0]!.handler.onMessage(dataOf(records, 1))
      await fixture.run(600)
      assert.deepEqual([fixture.storage.read(), fixture.partition.highWatermark], ['a', 0])
      assert.equal(fixture.leaders[0]!.take('onSubscribe').length, 2)
    }
  })

  it('cancels a stream whose message is truncated', async () => {
    const fixture = await ReplicaFixture.following('a1')
    fixture.leaders[0]!.handler.onMessage(dataOf(LARGE).subarray(0, -1))
    assert.equal(fixture.leaders[0]!.isOpen, false)
  })

  it('retries an append after neither an I/O error nor a programming error', async () => {
    const failing = await ReplicaFixture.following('a1')
    failing.storage.fail('write', 'EIO')
    failing.leaders[0]!.handler.onMessage(dataOf(LARGE))
    assert.deepEqual([failing.reports, failing.events('replica.append_failed')], [['failure'], 0])
    const buggy = await ReplicaFixture.following('a1')
    buggy.injectBug()
    assert.throws(() => buggy.leaders[0]!.handler.onMessage(dataOf(LARGE)), TypeError)
  })

  it('refetches its log only if it may have missed a tombstone', async () => {
    for (const [own, leaders, values] of [
      [0, 2, 'ab'],
      [3, 3, 'ab'],
      [0, 3, ''],
    ] as const) {
      const fixture = await ReplicaFixture.following('a1 b1')
      if (own > 0) fixture.log.tombstones.adopt(own)
      fixture.leaders[0]!.write((writer) => writer.tombstones(1, leaders))
      await fixture.run()
      assert.equal(fixture.storage.read(), values)
    }
  })

  it('drops corrupt records only after it has left the ISR', async () => {
    const fixture = await ReplicaFixture.following('a1 b1')
    const leader = fixture.leaders[0]!
    leader.write((writer) => writer.watermark(1, 2, 0))
    fixture.log.integrity.report({ kind: 'unrepairable', fromOffset: 1 })
    for (const error of [NOT_LEADER_OR_FOLLOWER, 0]) {
      await fixture.run(600)
      fixture.partition.following.link!.onProgress()
      await fixture.lead({ leaderId: 1 }).run()
      const leaves = leader.take('onLeave')
      assert.deepEqual([leaves.length, fixture.storage.read()], [1, 'ab'])
      leader.write((writer) => writer.ended(leaves[0]![0], error, 0, 0))
    }
    await fixture.run()
    assert.equal(fixture.storage.read(), '')
  })

  it('neither subscribes nor commits while it truncates', async () => {
    const fixture = await ReplicaFixture.following('a1 b1')
    const { partition, leaders } = fixture
    leaders[0]!.write((writer) => {
      writer.watermark(1, 2, 0)
      writer.ended(1, NOT_LEADER_OR_FOLLOWER, 0, 0)
    })
    partition.end.repair(() => new Promise(() => {}))
    await fixture.run(600)
    assert.deepEqual([leaders[0]!.take('onSubscribe').length, partition.highWatermark], [1, 0])
  })

  it('reports a position once per turn', async () => {
    const fixture = await ReplicaFixture.following('a1')
    for (let i = 0; i < 2; i++) fixture.partition.following.link!.onProgress()
    await fixture.run()
    assert.deepEqual(fixture.leaders[0]!.take('onPosition'), [[1, 1, 0]])
  })

  it('subscribes only in the last of several epochs of one turn', async () => {
    const fixture = new ReplicaFixture(await logOf('a1'))
    await fixture
      .lead({ leaderId: 1 })
      .lead({ leaderId: 1, leaderEpoch: EPOCH + 1 })
      .run()
    const subscriptions = fixture.leaders.flatMap((leader) => leader.take('onSubscribe'))
    assert.deepEqual(
      subscriptions.map(([{ leaderEpoch }]) => leaderEpoch),
      [EPOCH + 1],
    )
  })

  it('does not follow once it has failed or is no longer a replica', async () => {
    for (const replicas of [[0, 1], [1]]) {
      const fixture = await ReplicaFixture.following('a1')
      if (replicas.includes(0)) fixture.partition.onStorageFailed(new Error('disk'))
      fixture.lead({ leaderId: 1, replicas })
      assert.deepEqual(
        fixture.leaders.map(({ isOpen }) => isOpen),
        [false],
      )
    }
  })

  it('sends credit while its disk stalls, and no broker epoch while it has none', async () => {
    const fixture = await ReplicaFixture.following('a1', { sizeDivisor: 1024 })
    fixture.storage.disk.hang()
    fixture.brokerEpoch = -1
    fixture.leaders[0]!.handler.onMessage(dataOf(LARGE))
    await fixture.run()
    assert.deepEqual(fixture.leaders[0]!.take('onCredit'), [[dataOf(LARGE).length]])
  })

  it('follows a deletion of all records', async () => {
    const fixture = await ReplicaFixture.following('a1')
    fixture.leaders[0]!.write((writer) => writer.watermark(1, 1, 1))
    await fixture.run()
    assert.deepEqual(fixture.leaders[0]!.take('onPosition'), [[1, 1, 1]])
  })

  it("keeps a log that ends exactly where the leader's starts", async () => {
    const fixture = await ReplicaFixture.following('a1')
    fixture.leaders[0]!.write((writer) => writer.ended(1, OFFSET_OUT_OF_RANGE, 1, 1))
    await fixture.run()
    assert.equal(fixture.storage.read(), 'a')
  })

  it("fetches from the start of a leader's batch that its log ends in", async () => {
    for (const logStartOffset of [0, 1]) {
      const fixture = await ReplicaFixture.following('a1 b1')
      fixture.log.advanceLogStart(logStartOffset)
      fixture.leaders[0]!.handler.onMessage(dataOf(batchAt(0, 'abc1')))
      await fixture.run()
      assert.equal(fixture.leaders[0]!.take('onSubscribe')[1]![0].fetchOffset, 0)
    }
  })

  it("warns only if its records contradict one of the leader's epochs", async () => {
    const fixture = await ReplicaFixture.following('a1 b1')
    for (const offset of [0, 1]) {
      fixture.leaders[0]!.write((writer) => writer.epoch(1, 1 + offset, offset))
      assert.equal(fixture.events('replica.history_differs'), offset)
    }
  })

  it("empties a log that starts exactly at the leader's end", async () => {
    const fixture = await ReplicaFixture.following('a1 b1')
    fixture.log.advanceLogStart(1)
    fixture.leaders[0]!.write((writer) => writer.ended(1, OFFSET_OUT_OF_RANGE, 0, 1))
    await fixture.run()
    assert.deepEqual([fixture.log.logEndOffset, fixture.reports], [1, []])
  })

  it('keeps its log if a fetched batch has a negative base offset', async () => {
    const fixture = await ReplicaFixture.following('a1')
    fixture.leaders[0]!.handler.onMessage(dataOf(batchAt(-1, 'xyz1')))
    await fixture.run()
    assert.deepEqual([fixture.storage.read(), fixture.partition.state], ['a', 'following'])
  })

  it('fetches from the start of a batch that compaction has emptied', async () => {
    const fixture = await ReplicaFixture.following('a1 b1')
    fixture.leaders[0]!.handler.onMessage(dataOf(emptyBatch(batchAt(1, 'bc1'), 0)))
    await fixture.run()
    assert.equal(fixture.log.logEndOffset, 1)
  })
})
