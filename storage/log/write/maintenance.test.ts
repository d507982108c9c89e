/** What retention, checkpoints and a clean shutdown do to the files of a log. */

import assert from 'node:assert/strict'
import { CorruptionError } from '../../../base/errors.ts'
import { encodeBatch } from '../../../base/wire/batch/records.ts'
import { encodeMarker } from '../producers/transaction-index.ts'
import { LogFixture, pathOf, TINY } from './testing/log-fixture.ts'

const EXPIRING = { ...TINY, retentionMs: 1000, fileDeleteDelayMs: 100 }
const snapshotsOf = (fixture: LogFixture): number[] =>
  fixture.files(/snapshot$/).map((name) => Number.parseInt(name, 10))

describe('storage/log/write: retention', () => {
  it('touches no file while nothing has expired', async () => {
    for (const values of ['', 'abc']) {
      const fixture = await LogFixture.of(values, { ...EXPIRING, segmentMs: 1000 })
      const operations = fixture.heal()
      await fixture.done(fixture.maintain(values === '' ? 5000 : 0))
      assert.deepEqual(operations, [])
    }
  })

  it('deletes only the segments below a saved start offset, and does not lower it', async () => {
    const fixture = await LogFixture.of('abcdef', { segmentBytes: 150 })
    fixture.log.advanceLogStart(3)
    await fixture.done(fixture.log.upkeep.saveLogStart())
    await fixture.done(fixture.maintain())
    assert.deepEqual(
      [fixture.log.segmentCount(), fixture.log.reader.activeBaseOffset, fixture.savedStart],
      [2, 4, 3],
    )
  })

  it('keeps a record that is appended while the whole log expires', async () => {
    const fixture = await LogFixture.of('abc', { ...EXPIRING, segmentBytes: 150 })
    await fixture.world.runFor(2000)
    const maintenance = fixture.maintain()
    await fixture.world.runFor(0.5)
    await fixture.commit('d')
    await fixture.done(maintenance)
    assert.equal(fixture.read(), 'cd')
  })

  it('remembers a producer whose records have all expired, also after a truncation', async () => {
    const fixture = await LogFixture.of('', EXPIRING)
    await fixture.commit(fixture.batch('a', { producerId: 1, producerEpoch: 0, baseSequence: 0 }))
    await fixture.checkpoint()
    await fixture.done(fixture.maintain(2000))
    await fixture.commit('b')
    await fixture.done(fixture.log.truncateTo(1))
    await fixture.restart()
    assert.deepEqual([fixture.read(), fixture.log.producers.has(1)], ['', true])
  })

  it('does not report a start offset as durable if a truncation may have lowered it', async () => {
    for (const isTruncated of [true, false]) {
      const fixture = await LogFixture.of('abc')
      const { log, shared } = fixture
      if (!isTruncated) shared.checkpoints!.saveStart = async () => false
      log.advanceLogStart(1)
      const saving = log.upkeep.saveLogStart()
      if (isTruncated) void log.truncateTo(2)
      await fixture.done(saving)
      assert.equal(log.savedLogStart, 0)
    }
  })

  it('renames no more files once the log is abandoned or closing', async () => {
    for (const end of ['abandon', 'close'] as const) {
      const fixture = await LogFixture.of('abc', EXPIRING)
      const maintenance = fixture.maintain(2000)
      await fixture.world.runUntil(() => fixture.files(/deleted/).length > 0, 100)
      await fixture.done(Promise.all([maintenance, fixture.log[end]()]))
      assert.equal(fixture.files(/log$/).length, 2)
    }
  })

  it('keeps the records that a hold, a backup or the tier still needs', async () => {
    const hold = { offset: 1, onHeld() {} }
    const tier = { retentionMs: 1000, retentionBytes: -1, isCopyDisabled: false }
    for (const keeper of ['hold', 'backup', 'tier']) {
      const fixture = await LogFixture.of('abc', {
        ...EXPIRING,
        ...(keeper === 'tier' && { tier }),
      })
      const { upkeep, retention } = fixture.log
      if (keeper === 'backup') retention.pinForBackup(1)
      retention.followTier(() => 1)
      await fixture.done(
        upkeep.maintain(fixture.nowMs + 2000, 3, keeper === 'hold' ? hold : undefined),
      )
      assert.deepEqual([fixture.read(), fixture.log.segmentCount()], ['bc', 2], keeper)
    }
  })

  it('drops uploaded records by their timestamps only while the log is being copied', async () => {
    const tier = { retentionMs: 60_000, retentionBytes: -1, isCopyDisabled: false }
    for (const isCopy of [true, false]) {
      const fixture = await LogFixture.of('', { ...EXPIRING, tier })
      const old = { timestampMs: fixture.nowMs - 120_000, key: null, value: Buffer.from('a') }
      await fixture.commit(encodeBatch([old], { leaderEpoch: 1 }), 'b')
      await fixture.checkpoint()
      fixture.log.retention.isSuspended = isCopy
      fixture.log.retention.followTier(() => 1)
      await fixture.done(fixture.maintain())
      assert.equal(fixture.read(), isCopy ? 'b' : 'ab')
    }
  })

  it('frees a full disk, but stops at an I/O error', async () => {
    for (const part of ['start', '.log']) {
      for (const code of ['ENOSPC', 'EIO'] as const) {
        const fixture = await LogFixture.of('abc', EXPIRING)
        fixture.log.advanceLogStart(2)
        fixture.fail('rename', code, part)
        await fixture.done(Promise.allSettled([fixture.maintain()]))
        assert.deepEqual(
          [fixture.disk.exists(pathOf(0)), fixture.log.isFailed],
          [code === 'EIO', code === 'EIO'],
        )
      }
    }
  })

  it('deletes nothing after a failed roll has taken the log offline', async () => {
    const fixture = await LogFixture.of('abc', { ...EXPIRING, segmentMs: 1000 })
    fixture.fail('open', 'EIO', pathOf(3))
    await assert.rejects(fixture.done(fixture.maintain(2000)))
    assert.equal(fixture.log.logStartOffset, 0)
  })

  it('removes no file after the log was abandoned', async () => {
    for (const waitMs of [0, 100]) {
      const fixture = await LogFixture.of('abc', EXPIRING)
      const { world, log } = fixture
      void fixture.maintain(2000)
      await world.runUntil(() => fixture.files(/deleted/).length > 0, 100)
      await world.runFor(waitMs && waitMs + 1.5)
      log.abandon()
      await fixture.done(log.work.settled())
      assert.deepEqual(fixture.host.holdings(), [])
      const operations = fixture.heal()
      await world.runFor(1000)
      assert.deepEqual(operations, [])
    }
  })

  it('removes deleted files at a shutdown only until its deadline', async () => {
    for (const deadlineMs of [0, 10_000]) {
      const fixture = await LogFixture.of('ab', EXPIRING)
      await fixture.done(fixture.maintain(2000))
      fixture.shared.removalDeadlineMs = deadlineMs
      await fixture.done(fixture.log.close())
      assert.equal(fixture.files(/deleted/).length > 0, deadlineMs === 0)
    }
  })

  it('does not apply a queued removal to a newer file of the same name', async () => {
    const fixture = await LogFixture.of('abcd', { ...EXPIRING, isCompacted: true })
    const { disk, shared, world } = fixture
    let resume = (): void => {}
    void shared.delayedUnlinks.run(() => new Promise<void>((resolve) => (resume = resolve)))
    assert.ok(await fixture.done(fixture.compact(2)()))
    await world.runFor(200)
    assert.ok(await fixture.done(fixture.compact(2)()))
    resume()
    for (const waitMs of [50, 200]) {
      await world.runFor(waitMs)
      assert.equal(disk.exists(pathOf(0, '.log.deleted')), waitMs === 50)
    }
  })

  it('does not replace a segment that a truncation in progress makes the active one', async () => {
    const fixture = await LogFixture.of('abcde', { segmentBytes: 150, isCompacted: true })
    let finish = async (): Promise<boolean> => true
    fixture.shared.checkpoints!.lower = async () => {
      finish = fixture.compact(2)
    }
    await fixture.done(fixture.log.truncateTo(3))
    assert.equal(await fixture.done(finish()), false)
    await fixture.commit('x')
    assert.equal(fixture.read(), 'abcx')
  })

  it('removes replaced segments only after they have stopped serving reads', async () => {
    const fixture = await LogFixture.of('abc', { ...TINY, isCompacted: true, fileDeleteDelayMs: 0 })
    const finish = fixture.compact(2)
    const operations = fixture.heal()
    void finish()
    await fixture.world.runUntil(() => fixture.read() === 'bc', 100)
    assert.deepEqual(
      operations.filter((one) => /^remove.*deleted/.test(one)),
      [],
    )
    await fixture.world.runFor(500)
    assert.deepEqual(fixture.files(/deleted/), [])
  })
})

describe('storage/log/write: checkpoints', () => {
  it('saves a new leader epoch, so that the recovery point can pass it', async () => {
    assert.equal((await LogFixture.of('ab')).recoveryPoint, 2)
  })

  it('saves a snapshot after enough bytes, and after fewer once in five minutes', async () => {
    const fixture = await LogFixture.of('abc', {}, { snapshotBytes: 200 })
    await fixture.commit('d')
    for (const expected of [[3], [3], [4]]) {
      await fixture.checkpoint()
      assert.deepEqual(snapshotsOf(fixture), expected)
      await fixture.world.runFor(200_000)
    }
    fixture.world.maybes.ask = (name) => name === 'log.early-snapshot'
    await fixture.commit('e')
    await fixture.checkpoint()
    assert.deepEqual(snapshotsOf(fixture), [4, 5])
  })

  it('saves no snapshot that includes an unwritten batch', async () => {
    const fixture = await LogFixture.of('a', {}, { snapshotBytes: 1 })
    fixture.append('b')
    await fixture.checkpoint()
    assert.deepEqual(snapshotsOf(fixture), [1])
  })

  it('saves the expiration of many producers', async () => {
    const fixture = await LogFixture.of('', {}, { snapshotBytes: 1 })
    const first = (producerId: number) =>
      fixture.batch('a', { producerId, producerEpoch: 0, baseSequence: 0 })
    await fixture.commit(...Array.from({ length: 100 }, (_, id) => first(id)))
    await fixture.checkpoint()
    fixture.shared.producersExpiredToMs = () => fixture.nowMs
    await fixture.log.upkeep.expireProducers()
    await fixture.checkpoint()
    await fixture.restart()
    assert.equal(fixture.log.producers.size, 0)
  })

  it('rewrites a large snapshot only once a good part of its producers have expired', async () => {
    const fixture = await LogFixture.of('')
    const times = Array.from({ length: 10 }, (_, step) => fixture.nowMs + step)
    for (let producerId = 0; producerId < 1000; producerId++) {
      const batch = fixture.batch('a', { producerId, producerEpoch: 0, baseSequence: 0 })
      fixture.append(batch, { nowMs: times[Math.floor(producerId / 100)]! })
    }
    await fixture.commit()
    const saved: number[] = []
    for (const toMs of times) {
      await fixture.done(fixture.log.upkeep.expireProducers(toMs))
      const operations = fixture.heal()
      await fixture.checkpoint()
      if (operations.some((one) => /snapshot/.test(one))) saved.push(fixture.log.producers.size)
    }
    assert.deepEqual(saved, [800, 600, 400, 300, 200, 100, 0])
  })

  it('writes nothing at a shutdown that is already saved', async () => {
    for (const values of ['', 'abc']) {
      const fixture = await LogFixture.of(values, TINY, { snapshotBytes: 1 })
      const operations = fixture.heal()
      await fixture.done(fixture.log.close())
      assert.deepEqual(
        operations.filter((one) => /snapshot|[01]\.sums/.test(one)),
        [],
      )
    }
  })

  it('does not take a corrupt transaction index for one without aborts', async () => {
    const fixture = await LogFixture.of('', TINY)
    const producer = { producerId: 1, producerEpoch: 0 }
    fixture.append(fixture.batch('a', { ...producer, baseSequence: 0, isTransactional: true }))
    const marker = encodeMarker({
      ...producer,
      coordinatorEpoch: 0,
      timestampMs: fixture.nowMs,
      isAbort: true,
    })
    fixture.append(marker, { origin: 'coordinator' })
    await fixture.commit('b', 'c')
    await fixture.checkpoint()
    await fixture.restart()
    const { log, disk, world } = fixture
    fixture.fail('open', 'EMFILE', 'txnindex')
    assert.throws(() => log.abortedRanges(0, 4), { code: 'EMFILE' })
    const operations = fixture.heal()
    await world.runFor(100)
    assert.deepEqual(operations, [])
    disk.flip(pathOf(1, '.txnindex'), 5)
    assert.throws(() => log.abortedRanges(0, 4), CorruptionError)
    await world.runFor(100)
    assert.deepEqual([log.abortedRanges(0, 4).length, log.segmentCount()], [1, 4])

    // With the marker lost too, the outcome of the transaction is unknown.
    disk.flip(pathOf(1), 70)
    for (const suffix of ['.txnindex', '.sums']) disk.replace(pathOf(1, suffix), undefined)
    await fixture.restart()
    fixture.log.integrity.suspectRange({ fromOffset: 1, toOffset: 2 })
    await fixture.done(fixture.log.repair.run({ donors: [], skippable: [] }))
    assert.throws(() => fixture.log.abortedRanges(0, 1), CorruptionError)
  })

  it('stops saving indexes when a truncation is waiting', async () => {
    const fixture = await LogFixture.of('', TINY)
    await fixture.commit('a', 'b', 'c')
    const checkpoint = fixture.log.upkeep.checkpoint()
    await fixture.world.runFor(0.5)
    void fixture.log.truncateTo(2)
    await fixture.done(checkpoint)
    assert.equal(fixture.log.upkeep.recoveryPoint, 0)
  })

  it('does not wait for the lock if it has nothing to save', async () => {
    const fixture = await LogFixture.of('ab')
    void fixture.log.truncateTo(1)
    await fixture.world.runFor(0.5)
    await fixture.done(fixture.log.upkeep.checkpoint())
    assert.ok(fixture.log.isEndChanging)
  })

  it('makes the snapshot at the start of an empty segment durable at a shutdown', async () => {
    const fixture = await LogFixture.of('a')
    await fixture.done(fixture.log.truncateFullyAndStartAt(5))
    await fixture.done(fixture.log.close())
    assert.ok(fixture.disk.durableContent(pathOf(5, '.snapshot')).length > 0)
  })

  it('does not overwrite a durable snapshot in place at a shutdown', async () => {
    const fixture = await LogFixture.of('a', {}, { snapshotBytes: 1 })
    await fixture.commit('b')
    await fixture.checkpoint()
    await fixture.done(fixture.log.truncateTo(1))
    const operations = fixture.heal()
    await fixture.done(fixture.log.close())
    assert.ok(!operations.includes(`write ${pathOf(1, '.snapshot')}`))
  })

  it('keeps the recovery point before an invalid index until it is rebuilt', async () => {
    const fixture = await LogFixture.of('', TINY)
    await fixture.commit('a', 'b', 'c')
    fixture.segmentAt(1).indexes.needsRebuild = true
    for (const expected of [1, 3]) {
      await fixture.checkpoint()
      assert.equal(fixture.recoveryPoint, expected)
      await fixture.done(fixture.maintain())
    }
  })

  it('rebuilds an invalid index only once its segment is closed and durable', async () => {
    for (const values of ['', 'de']) {
      const fixture = await LogFixture.of('abc', { segmentBytes: 150 })
      const { log, probe, world } = fixture
      for (const offset of [0, 2]) fixture.segmentAt(offset).indexes.needsRebuild = true
      const maintenance = fixture.maintain()
      await world.runFor(0.5)
      for (const value of values) fixture.append(value)
      log.write()
      await fixture.done(maintenance)
      assert.equal(probe.rebuiltIndexes, 1)
      await fixture.done(fixture.maintain())
      assert.equal(probe.rebuiltIndexes, values === '' ? 1 : 2)
    }
  })
})
