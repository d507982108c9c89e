import assert from 'node:assert/strict'
import { delay } from '../base/clock.ts'
import { CorruptionError } from '../base/errors.ts'
import { SIM_EPOCH_MS } from '../base/sim/clock.ts'
import { KAFKA_STORAGE_ERROR, NOT_LEADER_OR_FOLLOWER } from '../base/wire/errors.ts'
import { ReadPlan } from '../storage/log/partition-log.ts'
import { TINY } from '../storage/log/write/testing/log-fixture.ts'
import { BlockCache } from '../storage/tier/block-cache.ts'
import { Bucket } from '../storage/tier/bucket.ts'
import { tierDirectory } from '../storage/tier/format.ts'
import { StoredLog } from '../storage/tier/stored-log.ts'
import { uploadObject } from '../storage/tier/upload.ts'
import { TOPIC, TOPIC_ID } from './testing/cluster.ts'
import { send } from './testing/records.ts'
import { batchAt, EPOCH, logOf, ReplicaFixture } from './testing/replica-fixture.ts'

const [MAX_TIMESTAMP, LATEST_TIERED, EARLIEST_PENDING_UPLOAD] = [-3, -5, -6]

/** Returns a replica without a role, whose tier has the batches 'a1 b1'. */
async function tiered(words: string, isReliable = true): Promise<ReplicaFixture> {
  const storage = await logOf(words, {
    ...TINY,
    tier: { retentionMs: 1, retentionBytes: -1, isCopyDisabled: false },
  })
  const { clock, logger, random } = storage.host.world
  const store = storage.world.bucket('tier').connect(clock)
  const bucket = new Bucket({
    store,
    prefix: '',
    clock,
    random,
    logger,
    rateOf: () => 1e9,
    appendedBytes: () => 0,
  })
  const { log } = await logOf('a1 b1', {}, { beside: storage.world })
  const term = {
    topic: TOPIC,
    topicId: TOPIC_ID,
    index: 0,
    leaderEpoch: 1,
    log,
    isCurrent: () => true,
    highWatermark: () => 2,
    lastStableOffset: () => 2,
  }
  const directory = tierDirectory('', TOPIC_ID, 0)
  const writer = { leaderEpoch: 1, version: 0, history: '' }
  const added = await storage.done(
    uploadObject(bucket, { term, directory, writer, fromOffset: 0, upTo: 2, nowMs: 0 }),
  )
  const range = await storage.done(
    new StoredLog(bucket, directory, '').rewrite({ writer, earliestOffset: 0, added: [added!] }),
  )
  const tier = {
    namespace: '',
    isReliable,
    bucket,
    cache: new BlockCache(clock, 1 << 22),
    clock,
    logger,
  }
  const fixture = new ReplicaFixture(storage, { tier, rackOf: (nodeId) => `r${nodeId}` })
  fixture.partition.tier.update({ version: 1, earliestOffset: 0, range, recoveryId: '' }, '')
  return fixture
}

async function leaderFrom(logStartOffset: number): Promise<ReplicaFixture> {
  const fixture = await tiered('a1 b1 c1 d1')
  fixture.log.advanceLogStart(logStartOffset)
  return fixture.lead({ isr: [0] }).run()
}

/** Returns the offset, or the negated error code. `meanwhile` runs once the search has begun. */
async function list(
  fixture: ReplicaFixture,
  timestampMs: number,
  meanwhile?: () => void,
): Promise<number> {
  const listing = fixture.partition.reads.listOffset(timestampMs, 'uncommitted')
  meanwhile?.()
  const { error, offset } = await fixture.done(listing)
  return error === 0 ? offset : -error
}

describe('replication/tier', () => {
  it('deletes local records only if a reliable store has them', async () => {
    for (const isReliable of [true, false]) {
      const { storage } = await tiered('a1 b1 c1', isReliable)
      await storage.checkpoint()
      await storage.done(storage.maintain(1000))
      assert.equal(storage.read(), isReliable ? 'c' : 'abc')
    }
  })

  it('serves old records from the tier of the leader', async () => {
    const fixture = await leaderFrom(2)
    const { reads } = fixture.partition
    const plan = new ReadPlan()
    reads.locate(0, 4, plan)
    await fixture.run()
    reads.locate(0, 4, plan)
    const target = Buffer.alloc(plan.firstBatchBytes)
    reads.copy(plan, 4, target, 0, target.length)
    assert.deepEqual(target, batchAt(0, 'a1'))
    fixture.lead().subscribe(1, 4)
    assert.deepEqual(
      [1, 2].map((offset) => reads.preferredReplica('r1', offset)),
      [-1, 1],
    )
  })

  it('lists offsets across the tier and the local log', async () => {
    const fixture = await leaderFrom(2)
    for (const offset of [0, 1, 2, 3])
      assert.equal(await list(fixture, SIM_EPOCH_MS + offset), offset)
    assert.equal(await list(fixture, MAX_TIMESTAMP), 3)
    assert.equal(await list(fixture, LATEST_TIERED), 1)
    assert.equal(await list(fixture, EARLIEST_PENDING_UPLOAD), 2)
    assert.equal(await list(await ReplicaFixture.leading('a1'), LATEST_TIERED), -1)
  })

  it('does not skip the records that a search cannot see', async () => {
    const fixture = await leaderFrom(0)
    // Other searches make this one wait while its record moves to the tier.
    const { searches } = fixture.storage.shared
    for (let i = 0; i < 64; i++) void searches.run(() => delay(fixture.deps.clock, 1))
    assert.equal(await list(fixture, SIM_EPOCH_MS, () => fixture.log.advanceLogStart(3)), 0)
    assert.equal(await list(fixture, SIM_EPOCH_MS + 2), -KAFKA_STORAGE_ERROR)
    const { tier } = fixture.deps
    fixture.deps.tier = undefined
    assert.equal(await list(fixture, SIM_EPOCH_MS), -KAFKA_STORAGE_ERROR)
    fixture.deps.tier = tier
    assert.equal(
      await list(fixture, SIM_EPOCH_MS, () =>
        fixture.lead({ leaderId: 1, leaderEpoch: EPOCH + 1 }),
      ),
      -NOT_LEADER_OR_FOLLOWER,
    )
  })

  for (const [words, values, copies] of [
    ['a1 b1 c1', 'abc', 0],
    ['a1', '', 0],
    ['a1 x2 y2', '', 1],
  ] as const) {
    it(`leads with '${values}' instead of '${words}', so that it continues the tier`, async () => {
      const fixture = await (await tiered(words)).lead().run(200)
      assert.deepEqual(
        [fixture.storage.read(), fixture.events('replica.records_quarantined')],
        [values, copies],
      )
      assert.equal(fixture.partition.leader?.startOffset, Math.max(2, values.length))
    })
  }

  it('keeps records that differ from the tier until it has copied them', async () => {
    for (const isFull of [true, false]) {
      const fixture = await tiered('a1 x2')
      if (isFull) fixture.storage.fail('makeDirectory', 'ENOSPC')
      await fixture.lead().run(isFull ? 2500 : 1)
      await fixture.lead({ leaderId: 1, leaderEpoch: EPOCH + 1 }).run(2000)
      assert.deepEqual([fixture.storage.read(), fixture.partition.state], ['ax', 'following'])
      assert.equal(fixture.events('replica.quarantine_failed'), Number(isFull))
    }
  })

  it('goes offline instead of waiting to copy a log that has failed', async () => {
    const fixture = await tiered('a1 x2')
    fixture.storage.append('y', { leaderEpoch: 2 })
    fixture.storage.fail('write', 'EIO')
    await fixture.lead().run()
    assert.equal(fixture.partition.state, 'failed')
  })

  it('accepts restored batches only during a restore, and clients only afterwards', async () => {
    const { partition } = await ReplicaFixture.leading('')
    const { tier, reads, writes } = partition
    const source = {
      startOffset: 0,
      earliestOffset: 0,
      endOffset: 1,
      sizeBytes: 1,
      oldestTimestampMs: 0,
      parts: [],
    }
    const responses = (stage: string, mirrorId = ''): number[] => {
      tier.update(undefined, '', { stage, source, mirrorId, hasGaps: false })
      return [
        writes.appendRestored(batchAt(partition.logEndOffset, 'a1'), []),
        writes.appendError(1),
        reads.checkReader(-1),
      ]
    }
    assert.deepEqual(responses('copying'), [0, NOT_LEADER_OR_FOLLOWER, NOT_LEADER_OR_FOLLOWER])
    assert.deepEqual(responses('copying', 'mirror'), [0, NOT_LEADER_OR_FOLLOWER, 0])
    assert.throws(() => writes.appendRestored(Buffer.alloc(100), []), CorruptionError)
    assert.deepEqual(responses('done'), [NOT_LEADER_OR_FOLLOWER, 0, 0])
  })

  it('rejects clients while its pointer is older than a forced recovery', async () => {
    const { tier, reads, writes } = (await leaderFrom(0)).partition
    assert.equal(writes.appendError(1), 0)
    tier.update(tier.pointer, 'recovery')
    assert.deepEqual(
      [writes.appendError(1), reads.checkReader(-1)],
      [NOT_LEADER_OR_FOLLOWER, NOT_LEADER_OR_FOLLOWER],
    )
  })

  it('reports an outage of the store to a search, but does not hide a bug', async () => {
    const fixture = await leaderFrom(2)
    const bucket = fixture.storage.world.bucket('tier')
    bucket.outage = 'rejected'
    assert.equal(await list(fixture, SIM_EPOCH_MS), -KAFKA_STORAGE_ERROR)
    fixture.deps.tier!.cache.gets.run = () => Promise.reject(new TypeError('bug'))
    bucket.outage = undefined
    await assert.rejects(list(fixture, SIM_EPOCH_MS), TypeError)
  })

  it('fails a read of records that neither the tier nor the log can serve', async () => {
    const fixture = await leaderFrom(3)
    const plan = new ReadPlan()
    for (const offset of [2, 0]) {
      fixture.partition.reads.locate(offset, 4, plan)
      assert.equal(plan.error, KAFKA_STORAGE_ERROR)
      fixture.deps.tier = undefined
    }
  })

  it('finds the largest timestamp in the tier if no local record is newer', async () => {
    const fixture = await tiered('a1 b1')
    fixture.log.advanceLogStart(2)
    await fixture.lead({ isr: [0] }).run()
    assert.equal(await list(fixture, MAX_TIMESTAMP), 1)
    send(fixture.partition, ['with an older timestamp'])
    assert.equal(await list(fixture, MAX_TIMESTAMP), 1)
  })
})
