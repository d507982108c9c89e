/** What a replica responds in each of its states. */
import assert from 'node:assert/strict'
import { StorageError } from '../base/errors.ts'
import { SimWorld } from '../base/sim/world.ts'
import {
  FENCED_LEADER_EPOCH,
  KAFKA_STORAGE_ERROR,
  NOT_ENOUGH_REPLICAS,
  NOT_LEADER_OR_FOLLOWER,
  OFFSET_NOT_AVAILABLE,
  UNKNOWN_LEADER_EPOCH,
} from '../base/wire/errors.ts'
import { AppendOutcome, ReadPlan } from '../storage/log/partition-log.ts'
import { WatermarkDelay } from './leader/former-leaders.ts'
import type { Partition } from './partition.ts'
import { TOPIC_ID } from './testing/cluster.ts'
import { batchOf, send } from './testing/records.ts'
import { EPOCH, logOf, ReplicaFixture } from './testing/replica-fixture.ts'

const NOT_LEADER = NOT_LEADER_OR_FOLLOWER
const RANGE = { topicId: TOPIC_ID, partition: 0, fromOffset: 0, toOffset: 1, isVerifyOnly: false }
const FAILURE = new StorageError('EIO', 'log', 'sync')

const follow = (fixture: ReplicaFixture) => fixture.lead({ leaderId: 1, leaderEpoch: EPOCH + 1 })

describe('replication/partition', () => {
  const states: [
    string,
    (fixture: ReplicaFixture) => unknown,
    write: number,
    read: number,
    copy: string,
  ][] = [
    ['leading', () => {}, 0, 0, 'INTACT'],
    ['leading', (fixture) => fixture.lead({ isr: [0] }), NOT_ENOUGH_REPLICAS, 0, 'INTACT'],
    ['following', follow, NOT_LEADER, NOT_LEADER, 'INTACT'],
    [
      'truncating',
      (fixture) => follow(fixture).partition.end.repair(() => new Promise(() => {})),
      NOT_LEADER,
      NOT_LEADER,
      'UNAVAILABLE',
    ],
    [
      'failed',
      ({ partition }) => partition.onStorageFailed(FAILURE),
      KAFKA_STORAGE_ERROR,
      0,
      'UNAVAILABLE',
    ],
    ['closed', ({ partition }) => partition.close(), NOT_LEADER, NOT_LEADER, 'UNAVAILABLE'],
  ]
  for (const [state, arrange, write, read, copy] of states) {
    it(`responds to writes with error ${write} while it is ${state}`, async () => {
      const fixture = await ReplicaFixture.leading('a1', {}, { minInsyncReplicas: 2 })
      const { partition } = fixture
      arrange(fixture)
      const outcome = new AppendOutcome()
      partition.writes.appendAsCoordinator(batchOf(['b']), outcome)
      assert.deepEqual(
        [partition.state, outcome.error, send(partition, ['c']).ack ?? 0],
        [state, write, write],
      )
      assert.equal(partition.reads.checkReader(-1), read)
      assert.equal((await fixture.done(partition.copyRange(RANGE))).state, copy)
    })
  }

  it('ignores stale metadata, and fences consumers of other epochs', async () => {
    const fixture = await ReplicaFixture.leading('a1')
    const { partition } = fixture
    fixture.lead({ leaderId: 1, leaderEpoch: EPOCH - 1 })
    for (const partitionEpoch of [0, 1]) fixture.lead({ replicas: [0], isr: [0], partitionEpoch })
    assert.deepEqual([partition.leaderId, partition.replicas], [0, [0, 1, 2]])
    const errors = () => [0, EPOCH, EPOCH + 1].map((epoch) => partition.reads.checkReader(epoch))
    assert.deepEqual(errors(), [FENCED_LEADER_EPOCH, 0, UNKNOWN_LEADER_EPOCH])
    partition.close()
    fixture.lead({ leaderEpoch: EPOCH + 1 })
    assert.deepEqual([partition.isLeader, errors()], [false, [NOT_LEADER, NOT_LEADER, NOT_LEADER]])
  })

  it('leaves the log to its next replica once it is closed', async () => {
    const fixture = await ReplicaFixture.leading('a1')
    send(fixture.partition, ['b'])
    fixture.partition.close()
    const operations = fixture.storage.heal()
    await fixture.run()
    assert.deepEqual(operations, [])
    fixture.add(fixture.log)
    fixture.lead().partition.close()
    fixture.log.integrity.report({ kind: 'repair-blocked' })
    assert.deepEqual(fixture.reports, ['damaged'])
  })

  it('leads only after a truncation has finished', async () => {
    const fixture = await ReplicaFixture.following('a1 b1')
    void fixture.partition.end.cut(1)
    assert.equal(fixture.lead({ leaderEpoch: EPOCH + 1 }).partition.isLeader, false)
    await fixture.run()
    assert.equal(fixture.partition.leader?.startOffset, 1)
  })

  it('doubts its log after a crash while it could be elected', async () => {
    const fixture = new ReplicaFixture(await logOf('a1'), { hasCrashed: true })
    assert.equal(fixture.partition.isUnconfirmed, true)
    const doubts = [{ isr: [0] }, { isr: [1], eligible: [0] }, { isr: [1] }].map(
      (one) => fixture.lead({ leaderId: -1, ...one }).partition.isUnconfirmed,
    )
    assert.deepEqual(doubts, [true, true, false])
  })

  it('needs a lease to list offsets, unless it is the only replica', async () => {
    for (const replicas of [[0], [0, 1]]) {
      const fixture = await ReplicaFixture.leading(
        `a${EPOCH}`,
        { replicas, isr: [0] },
        { leaseUntilMs: () => 0 },
      )
      const { reads } = fixture.partition
      assert.equal(reads.isSureOfEnd, replicas.length === 1)
      for (const timestampMs of [0, -1, -2, -3, -4]) {
        const { error } = await fixture.done(reads.listOffset(timestampMs, 'uncommitted'))
        assert.equal(error, replicas.length === 1 ? 0 : OFFSET_NOT_AVAILABLE)
      }
    }
  })

  for (const value of ['b', 'b'.repeat(40_000)]) {
    it(`goes offline once if ${value.length} bytes cannot be written`, async () => {
      const fixture = await ReplicaFixture.leading('a1', { isr: [0, 1] })
      const { partition } = fixture
      fixture.subscribe(1, 1)
      fixture.storage.fail('write', 'EIO')
      const sent = send(partition, [value])
      await fixture.run()
      assert.deepEqual(
        [sent.ack, partition.state, partition.highWatermark],
        [KAFKA_STORAGE_ERROR, 'failed', 0],
      )
      partition.onStorageFailed(FAILURE)
      fixture.log.integrity.report({ kind: 'epoch-ahead' })
      assert.deepEqual([fixture.reports, partition.end.isChanging], [['failure'], false])
    })
  }

  it('reports a full disk once per epoch, if another replica could lead', async () => {
    for (const isr of [[0], [0, 1]]) {
      const fixture = await ReplicaFixture.leading('a1', { isr })
      fixture.storage.fail('write', 'ENOSPC')
      for (const value of 'bc') {
        const sent = send(fixture.partition, [value], Infinity, 1)
        await fixture.run()
        assert.equal(sent.ack, KAFKA_STORAGE_ERROR)
      }
      assert.deepEqual(fixture.reports, isr.length > 1 ? ['full'] : [])
    }
  })

  it('does not count a duplicate as appended', async () => {
    const { partition, storage } = await ReplicaFixture.leading('a1')
    const batch = storage.batch('b', { producerId: 1, producerEpoch: 0, baseSequence: 0 })
    for (let i = 0; i < 2; i++) {
      partition.writes.append(
        batch,
        0,
        batch.length,
        { acks: 1, allowsZstd: true, nowMs: storage.nowMs },
        new AppendOutcome(),
      )
    }
    assert.equal(partition.traffic.bytesIn, batch.length)
  })

  it('confirms a deletion only once a leader from before its start cannot serve it', async () => {
    const fixture = await ReplicaFixture.leading('a1', { isr: [0] }, { leaseMs: () => 1000 })
    const { partition, storage, deps } = fixture
    const operations = storage.heal()
    const errors: number[] = []
    partition.deletions.deleteBefore(1)
    for (let i = 0; i < 2; i++)
      void partition.deletions.deleted(1, 9000).then((error) => errors.push(error))
    await fixture.run(3000)
    void partition.deletions.deleted(1, 9000).then((error) => errors.push(error))
    await fixture.run()
    assert.deepEqual([errors, operations.filter((one) => one.startsWith('write')).length], [[], 1])
    await fixture.run(2000)
    partition.expire(deps.clock.monotonicMs())
    await fixture.run()
    assert.deepEqual(errors, [0, 0, 0])
  })

  it('waits for the leader of a skipped epoch, but not for one that it already knew', () => {
    const { clock } = new SimWorld(1).host('node').world
    const watermarkDelay = new WatermarkDelay(1, {
      clock,
      leaseMs: () => 1000,
      isServing: () => true,
    })
    for (const epoch of [EPOCH, EPOCH + 1]) {
      watermarkDelay.passOver(0, epoch, EPOCH)
      assert.equal(watermarkDelay.check(), epoch > EPOCH)
    }
  })

  it('serves a batch from the file if it has left memory since it was located', async () => {
    const fixture = await ReplicaFixture.leading('')
    const { reads, log } = fixture.partition
    send(fixture.partition, ['a'])
    await fixture.run()
    const sizeBytes = log.sizeBytes()
    const located = (): ReadPlan => {
      const plan = new ReadPlan()
      reads.locate(0, 1, plan)
      assert.equal(plan.firstBatchBytes, sizeBytes)
      return plan
    }
    const plans = [located(), located(), located()]
    const copy = (limitBytes: number) =>
      reads.copy(plans.pop()!, 1, Buffer.alloc(limitBytes), 0, limitBytes)
    assert.equal(copy(sizeBytes - 1), 0)
    log.recent.forget()
    assert.deepEqual([copy(sizeBytes), located().isInTail], [sizeBytes, false])
    log.abandon()
    assert.deepEqual([copy(sizeBytes), fixture.storage.disk.openPaths()], [0, []])
  })

  it('tells a shortage from a failure, and both from a programming error', async () => {
    const fixture = await ReplicaFixture.leading('a1', { isr: [0] })
    const { reads, writes } = fixture.partition
    reads.onCorruption(new StorageError('EMFILE', 'log', 'open'))
    assert.equal(fixture.storage.host.logLines.at(-1)?.level, 'warn')
    assert.throws(() => reads.onCorruption(new TypeError('bug')), TypeError)
    fixture.injectBug()
    await assert.rejects(fixture.done(reads.listOffset(0, 'uncommitted')), TypeError)
    fixture.storage.heal()
    send(fixture.partition, ['b'])
    fixture.injectBug()
    assert.throws(() => writes.write(), TypeError)
  })

  it('counts a record as replicated only below the high watermark', async () => {
    const { partition } = await ReplicaFixture.leading('a1 b1', {}, { highWatermark: 1 })
    assert.deepEqual(
      [0, 1].map((offset) => partition.writes.isReplicated(offset)),
      [true, false],
    )
  })

  it('serves without a lease only what no other leader could contradict', async () => {
    const options = { leaseUntilMs: () => -10_000 }
    const alone = await ReplicaFixture.leading('a1', { isr: [0] }, options)
    assert.equal(alone.partition.reads.checkReader(-1), 0)
    alone.subscribe(1, 1)
    assert.equal(alone.partition.reads.checkReader(-1), NOT_LEADER)

    const fixture = await ReplicaFixture.leading('a1', { isr: [0, 1] }, options)
    const { partition } = fixture
    fixture.subscribe(2, 0)
    assert.equal(partition.writes.appendError(-1), NOT_LEADER)
    fixture.subscribe(1, 1)
    const sent = send(partition, ['b'], 10_000)
    partition.expire(0)
    assert.equal(sent.ack, undefined)
    partition.minInsyncReplicas = 3
    assert.equal(partition.writes.appendError(-1), NOT_ENOUGH_REPLICAS)
  })

  it('serves no consumer as a follower while records that were read may be replaced', async () => {
    const changes: ((partition: Partition) => void)[] = [
      ({ end }) => end.repair(() => new Promise(() => {})),
      ({ watermark }) => watermark.cut(0),
      ({ following }) => following.link!.onSetBack(),
    ]
    for (const change of changes) {
      const fixture = await ReplicaFixture.following('a1', { highWatermark: 1 })
      const { partition } = fixture
      fixture.leaders[0]!.write((writer) => writer.watermark(1, 1, 0))
      assert.equal(partition.reads.checkReader(-1, true), 0)
      change(partition)
      assert.equal(partition.reads.checkReader(-1, true), NOT_LEADER)
    }
    const unsubscribed = new ReplicaFixture(await logOf('a1')).lead({ leaderId: 1 })
    assert.equal(unsubscribed.partition.reads.checkReader(-1, true), NOT_LEADER)
  })

  it('tells where each epoch ends, including epochs without records', async () => {
    for (const [words, expected] of [
      ['a0 b2', '-1:-1 0:1 0:1 2:2 5:2 -1:-1'],
      ['a0', '-1:-1 0:1 0:1 0:1 5:1 -1:-1'],
      ['', '-1:-1 0:0 1:0 2:0 5:0 -1:-1'],
    ] as const) {
      const { reads } = (await ReplicaFixture.leading(words)).partition
      const ends = [-1, 0, 1, 2, EPOCH, EPOCH + 1].map((epoch) => reads.endOffsetForEpoch(epoch))
      assert.equal(ends.map(({ epoch, endOffset }) => `${epoch}:${endOffset}`).join(' '), expected)
    }
  })

  it('verifies an intact range without sending it', async () => {
    const fixture = await ReplicaFixture.leading('a1')
    const { state, records } = await fixture.done(
      fixture.partition.copyRange({ ...RANGE, isVerifyOnly: true }),
    )
    assert.deepEqual([state, records.length], ['INTACT', 0])
  })

  it('does not lead after a truncation if it was closed, or another one is running', async () => {
    for (const isClosed of [true, false]) {
      const fixture = await ReplicaFixture.following('a1 b1')
      const { partition } = fixture
      const cut = partition.end.cut(1)
      fixture.lead({ leaderEpoch: EPOCH + 1 })
      if (isClosed) partition.close()
      else partition.end.repair(() => new Promise(() => {}))
      await fixture.done(cut)
      assert.equal(partition.isLeader, false)
    }
  })

  it('serves no consumer after a truncation has removed the batch at the watermark', async () => {
    const fixture = await ReplicaFixture.following('a1 bc1', { highWatermark: 2 })
    const { reads, end } = fixture.partition
    fixture.leaders[0]!.write((writer) => writer.watermark(1, 2, 0))
    assert.equal(reads.checkReader(-1, true), 0)
    await fixture.done(end.cut(2))
    assert.equal(reads.checkReader(-1, true), NOT_LEADER)
  })

  it('admits no follower once its storage has failed', async () => {
    const fixture = await ReplicaFixture.leading('a1')
    fixture.partition.onStorageFailed(FAILURE)
    assert.equal(fixture.partition.admit(1, fixture.subscription(1)).kind, 'refused')
  })
})
