import assert from 'node:assert/strict'
import { SimClock } from '../../../base/sim/clock.ts'
import { SimWorld } from '../../../base/sim/world.ts'
import { FlushSchedule } from '../files/flush-schedule.ts'
import { LogFixture, pathOf } from './testing/log-fixture.ts'

const JOURNAL_SYNC = 'sync data/.journal-0'
const syncsOf = (operations: string[]): string[] =>
  operations.filter((one) => one.startsWith('sync'))

describe('storage/log/write/syncer', () => {
  /** Each change adds to what the next sync has to make durable. */
  const changes: [string, (fixture: LogFixture) => unknown, RegExp][] = [
    ['a small batch', (fixture) => fixture.append('b'), /^sync data\/.journal-0$/],
    ['a large batch', (fixture) => fixture.append('b'.repeat(40_000)), /^sync \S+0.log$/],
    ['nothing', () => {}, /^$/],
    ['a gap', (fixture) => fixture.follow('b', 5), /\.sums/],
    [
      'a gap whose flag has a durable name',
      async (fixture) => {
        fixture.follow('b', 5)
        fixture.log.write()
        fixture.fail('open', 'EMFILE', '.sums')
        void fixture.log.sync()
        await fixture.world.runFor(10)
        fixture.follow('c', 6)
      },
      /\.sums/,
    ],
    [
      'removed tombstones',
      (fixture) => {
        fixture.log.tombstones.adopt(1)
        fixture.append('b')
      },
      /tombstones-from/,
    ],
    ['removed tombstones alone', ({ log }) => log.tombstones.adopt(1), /tombstones-from/],
    [
      'an epoch that begins in a gap',
      async (fixture) => {
        fixture.follow('b', 3)
        await fixture.commit()
        const batch = fixture.batch('c', { baseOffset: 9, leaderEpoch: 3 })
        const history = {
          liveFrom: 0,
          appendTimes: [],
          epochStarts: [{ epoch: 3, startOffset: 6 }],
        }
        fixture.log.appendAsFollower(batch, 0, batch.length, history)
      },
      /leader-epoch-checkpoint/,
    ],
    [
      'a new segment',
      async (fixture) => {
        await fixture.done(fixture.maintain(2000))
        fixture.append('b')
      },
      /syncDirectory/,
    ],
    ['a new segment alone', (fixture) => fixture.done(fixture.maintain(2000)), /syncDirectory/],
    [
      'the end of a closed segment',
      async (fixture) => {
        fixture.append('b')
        await fixture.done(fixture.maintain(2000))
        await fixture.checkpoint()
        fixture.append('c')
      },
      /0\.log/,
    ],
  ]
  for (const [name, change, expected] of changes) {
    it(`fsyncs what is needed for ${name}`, async () => {
      const fixture = await LogFixture.of(
        'a',
        { isCompacted: true, segmentMs: 1000 },
        { hasJournal: true },
      )
      await change(fixture)
      const operations = fixture.heal()
      const syncs = fixture.probe.syncSeconds.count
      await fixture.commit()
      assert.match(syncsOf(operations).join(), expected)
      assert.equal(fixture.probe.syncSeconds.count > syncs, operations.length > 0)
      assert.equal(fixture.log.syncedOffset, fixture.log.logEndOffset)
    })
  }

  it('holds records in memory only if they will be acknowledged after an fsync', async () => {
    for (const flush of ['group', 'none'] as const) {
      const fixture = await LogFixture.of('a', {}, { hasJournal: true })
      const { log, disk } = fixture
      await fixture.commit('b')
      log.updateConfig({ ...log.config, flush })
      const operations = fixture.heal()
      log.write(true)
      fixture.append('c')
      log.write(true)
      assert.equal(disk.sizeOf(pathOf(0)) < log.sizeBytes(), flush === 'group')
      await fixture.done(log.sync())
      assert.equal(operations.includes(JOURNAL_SYNC), flush === 'group')
      // No more records may be deferred by now, but a turn without any has nothing to write.
      fixture.host.freeze()
      await fixture.world.runFor(1000)
      log.write(true)
      assert.equal(disk.sizeOf(pathOf(0)) < log.sizeBytes(), flush === 'group')
    }
  })

  it('does not journal bytes that have vanished from the segment', async () => {
    const fixture = await LogFixture.of('a', {}, { hasJournal: true })
    fixture.append('b')
    fixture.log.write()
    fixture.disk.shorten(pathOf(0), fixture.log.sizeBytes() - 1)
    await assert.rejects(fixture.done(fixture.log.sync()), { code: 'EIO' })
  })

  it('fsyncs without a request only after flush.messages records or flush.ms', async () => {
    const fixture = await LogFixture.of('a', { flush: 'interval', flushMs: 1000, flushMessages: 3 })
    const { log, world } = fixture
    const syncedAfter = async (values: string, waitMs: number): Promise<number> => {
      for (const value of values) fixture.append(value)
      log.write()
      await world.runFor(waitMs)
      await fixture.done(fixture.maintain())
      return log.syncedOffset
    }
    assert.equal(await syncedAfter('', 900), 1)
    assert.equal(await syncedAfter('b', 900), 1)
    assert.equal(await syncedAfter('', 100), 2)
    assert.equal(await syncedAfter('cd', 10), 2)
    assert.equal(await syncedAfter('e', 10), 5)
  })

  it('schedules an fsync only for unsynced records that no owner syncs', async () => {
    for (const flush of ['group', 'none'] as const) {
      const beside = new SimWorld(1)
      const flushes = new FlushSchedule(new SimClock(beside.scheduler))
      const fixture = await LogFixture.of('', { flush }, { beside, flushes })
      assert.equal(flushes.size, 0)
      fixture.append('a')
      fixture.log.write()
      assert.equal(flushes.size, Number(flush === 'none'))
    }
  })

  it('does not fsync a log without unsynced records during maintenance', async () => {
    const fixture = await LogFixture.of('a', { segmentMs: 1000 })
    await fixture.world.runFor(100_000)
    const operations = fixture.heal()
    for (let pass = 0; pass < 2; pass++) await fixture.done(fixture.maintain())
    assert.deepEqual([fixture.log.segmentCount(), syncsOf(operations)], [2, []])
  })

  it('leaves the entries of a failed log in the journal, if it has any', async () => {
    for (const hasEntries of [true, false]) {
      const fixture = await LogFixture.of('a', {}, { hasJournal: true })
      await fixture.commit('b')
      if (!hasEntries) await fixture.commit('c'.repeat(40_000))
      fixture.fail('sync', 'EIO')
      await assert.rejects(fixture.commit('d'.repeat(40_000)))
      fixture.heal()
      assert.equal(await fixture.done(fixture.journal.close()), !hasEntries)
    }
  })

  it('tells the journal whether its deferred records have reached the file', async () => {
    const fixture = await LogFixture.of('a', {}, { hasJournal: true })
    await fixture.commit('b')
    fixture.append('c')
    fixture.log.write(true)
    await fixture.done(fixture.log.sync())
    // After the restart, only the journal has the record, and the disk is still full.
    for (const isRestarted of [false, true]) {
      fixture.disk.quotaBytes = 0
      if (isRestarted) await fixture.restart()
      assert.throws(() => fixture.log.writer.storeDeferred(), { code: 'ENOSPC' })
      assert.equal(fixture.read(), 'abc')
    }
    fixture.disk.quotaBytes = 1e9
    fixture.log.writer.storeDeferred()
    assert.equal(fixture.disk.sizeOf(pathOf(0)), fixture.log.sizeBytes())
  })

  it('does not take a programming error for a disk failure', async () => {
    const fixture = await LogFixture.of('a', {}, { hasJournal: true })
    fixture.append('b')
    fixture.log.write()
    for (const run of [() => fixture.commit(), () => fixture.commit('c'.repeat(40_000))]) {
      fixture.disk.fault = () => {
        fixture.heal()
        throw new TypeError('bug')
      }
      await assert.rejects(run(), TypeError)
    }
  })

  it('holds nothing that will be acknowledged without an fsync', async () => {
    const fixture = await LogFixture.of('a', {}, { hasJournal: true })
    await fixture.commit('b')
    fixture.append('c')
    fixture.log.write()
    await fixture.restart()
    assert.equal(fixture.read(), 'abc')
  })

  it('runs syncs one at a time, and none through the journal after a failure', async () => {
    const fixture = await LogFixture.of('a', {}, { hasJournal: true })
    const { log } = fixture
    const sync = (value: string): Promise<number> => {
      fixture.append(value)
      log.write()
      return log.sync()
    }
    assert.deepEqual(await fixture.done(Promise.all([sync('b'), sync('c')])), [2, 3])
    fixture.append('d')
    log.write()
    fixture.fail('write', 'EIO')
    assert.throws(() => sync('e'))
    fixture.heal()
    await assert.rejects(fixture.done(log.sync()), { code: 'EIO' })
  })

  it('fsyncs in the background after 16 MiB, even with flush.policy=none', async () => {
    const fixture = await LogFixture.of('', { flush: 'none' })
    for (let count = 1; count <= 17; count++) {
      fixture.append('a'.repeat(1_000_000))
      fixture.log.write()
      await fixture.world.runFor(20)
      assert.equal(fixture.log.syncedOffset, count < 17 ? 0 : 17)
    }
  })

  it('holds no further batch after the deferred ones could not be written', async () => {
    const fixture = await LogFixture.of('a', {}, { hasJournal: true })
    const { log } = fixture
    await fixture.commit('b')
    fixture.append('c')
    log.write(true)
    fixture.append('d')
    fixture.fail('write', 'ENOSPC', '.log')
    assert.throws(() => fixture.segmentAt(0).file.deferred?.store(), { code: 'ENOSPC' })
    assert.throws(() => log.write(true), { code: 'ENOSPC' })
    assert.equal(fixture.read(), 'abc')
  })

  it('holds no batch for a file that it cannot open', async () => {
    const fixture = await LogFixture.of('a', {}, { hasJournal: true })
    await fixture.commit('b')
    await fixture.commit('c'.repeat(40_000))
    fixture.append('d')
    fixture.segmentAt(0).file.close()
    fixture.fail('open', 'EMFILE')
    assert.throws(() => fixture.log.write(true), { code: 'EMFILE' })
    assert.equal(fixture.log.logEndOffset, 3)
  })
})
