/** Runs each operation of a log in each of its states, and interrupts it at each step. */
import assert from 'node:assert/strict'
import { AssertionFailed } from '../../../base/assert.ts'
import { StorageError } from '../../../base/errors.ts'
import { SimRandom } from '../../../base/sim/random.ts'
import { SEED, shortOrLong } from '../../../base/testing/test-run.ts'
import { KAFKA_STORAGE_ERROR } from '../../../base/wire/errors.ts'
import { ignoreStorageError } from '../shortage.ts'
import { LogFixture, pathOf, TINY } from './testing/log-fixture.ts'

const YEAR_MS = 365 * 86_400_000
const COMPACTED = { ...TINY, isCompacted: true }

type Operation = (fixture: LogFixture) => Promise<unknown>

/** Operations on the log 'abcd', each with the contents that a crash may leave, the result last. */
const OPERATIONS: Record<string, [Operation, string[]]> = {
  truncation: [({ log }) => log.truncateTo(1), ['abcd', 'abc', 'ab', 'a']],
  'full truncation': [({ log }) => log.truncateFullyAndStartAt(9), ['abcd', '']],
  retention: [(fixture) => fixture.maintain(YEAR_MS), ['abcd', 'd', '']],
  compaction: [(fixture) => fixture.compact(2)(), ['abcd', 'bcd']],
}

/** Calls everything that an owner may still call, and asserts that no file changes. */
async function assertInert(fixture: LogFixture): Promise<void> {
  const { log } = fixture
  const operations = fixture.heal()
  const { syncedOffset } = log
  for (const run of [
    async () => log.write(),
    () => log.sync(),
    () => log.truncateTo(1),
    () => fixture.maintain(YEAR_MS),
    () => log.upkeep.checkpoint(),
    () => log.work.copyToQuarantine(0, () => true),
    () => log.close(),
  ]) {
    await fixture.done<unknown>(run()).catch(ignoreStorageError)
  }
  assert.deepEqual([operations, log.syncedOffset], [[], syncedOffset])
}

describe('storage/log/write/log-work', () => {
  for (const [name, [operation, contents]] of Object.entries(OPERATIONS)) {
    it(`recovers from a crash at any step of ${name}`, async () => {
      const random = new SimRandom(SEED)
      for (let steps = 0, isDone = false; !isDone; steps += shortOrLong(random.between(1, 3), 1)) {
        const fixture = await LogFixture.of('abcd', COMPACTED)
        void operation(fixture).then(() => (isDone = true))
        await fixture.world.runFor(steps)
        if (random.chance(0.5)) fixture.host.powerLoss()
        await fixture.restart()
        const values = fixture.read()
        assert.ok(contents.slice(isDone ? -1 : 0).includes(values), `'${values}' at step ${steps}`)
        assert.deepEqual(
          [fixture.files(/swap|cleaned|log.deleted/), fixture.log.integrity.holes],
          [[], []],
        )
      }
    })

    it(`does not hide an I/O error during ${name}`, async () => {
      for (const kind of ['write', 'rename', 'sync', 'syncDirectory']) {
        const fixture = await LogFixture.of('abcd', COMPACTED)
        const work = operation(fixture)
        fixture.disk.fault = (one, path) =>
          one === kind && !/index|sums|snapshot/.test(path) && !fixture.disk.wasDamaged
            ? 'EIO'
            : undefined
        const result = await fixture.done(work).catch((error: unknown) => error)
        assert.equal(result instanceof StorageError, fixture.disk.wasDamaged, kind)
      }
    })
  }

  it('never retries a failed fsync, and changes no file afterwards', async () => {
    const fixture = await LogFixture.of('abc', TINY)
    const { log } = fixture
    fixture.append('d')
    log.write()
    fixture.fail('sync', 'EIO')
    const queued = [log.sync(), log.sync()].map((sync) => assert.rejects(sync, { code: 'EIO' }))
    await fixture.world.runUntil(() => fixture.disk.wasDamaged, 10)
    fixture.heal()
    await fixture.done(Promise.all(queued))
    assert.equal(fixture.append('e').error, KAFKA_STORAGE_ERROR)
    await fixture.world.runFor(100_000)
    await fixture.done(fixture.maintain())
    await assertInert(fixture)
    await assert.rejects(fixture.done(log.sync()), { code: 'EIO' })
    assert.throws(() => fixture.append('e'), AssertionFailed)
    await log.close()
  })

  it('reports a failure once, and again when it closes', async () => {
    const fixture = await LogFixture.of('a')
    fixture.disk.fault = (operation) =>
      operation === 'sync' || operation === 'write' ? 'EIO' : undefined
    const { fault } = fixture.disk
    fixture.heal()
    fixture.append('b')
    fixture.log.write()
    fixture.disk.fault = fault
    const sync = assert.rejects(fixture.log.sync())
    await fixture.world.runFor(0.5)
    fixture.append('c')
    assert.throws(() => fixture.log.write())
    await fixture.done(sync)
    assert.equal(fixture.probe.failedLogs, 1)
    await assert.rejects(fixture.done(fixture.log.close()), { code: 'EIO' })
  })

  it('changes no file once it is abandoned, because a new log may have its directory', async () => {
    const fixture = await LogFixture.of('abc', TINY)
    const { log } = fixture
    fixture.append('d')
    log.write()
    log.abandon()
    assert.throws(() => log.compaction.startCleaned(0), StorageError)
    assert.throws(() => fixture.append('e'), AssertionFailed)
    await assertInert(fixture)
    log.advanceLogStart(1)
    await fixture.done(log.upkeep.saveLogStart())
    assert.equal(fixture.savedStart, 0)
  })

  it('does not report an fsync that fails after the log was abandoned', async () => {
    const fixture = await LogFixture.of('a')
    fixture.append('b')
    fixture.log.write()
    fixture.fail('sync', 'EIO')
    const sync = assert.rejects(fixture.log.sync())
    await fixture.world.runFor(0.5)
    fixture.log.abandon()
    await fixture.done(sync)
    assert.deepEqual([fixture.probe.failedLogs, fixture.files(/sync-failed/)], [0, []])
  })

  it('accepts no append and saves no start offset during a truncation', async () => {
    const fixture = await LogFixture.of('abc')
    const { log } = fixture
    log.advanceLogStart(1)
    const truncation = log.truncateTo(2)
    const saving = log.upkeep.saveLogStart()
    await fixture.world.runUntil(() => {
      log.upkeep.checkFiles()
      if (log.isEndChanging) assert.equal(fixture.append('x').error, KAFKA_STORAGE_ERROR)
      return !log.isEndChanging
    }, 100)
    await fixture.done(Promise.all([truncation, saving]))
    assert.deepEqual([fixture.read(), fixture.savedStart, log.integrity.doubts], ['b', 0, []])
  })

  it('does not take a shortage of descriptors for a full disk', async () => {
    const fixture = await LogFixture.of('a', TINY)
    fixture.fail('open', 'EMFILE')
    assert.equal(fixture.append('b').error, KAFKA_STORAGE_ERROR)
    assert.deepEqual([fixture.probe.fullDiskRejections, fixture.log.isFailed], [0, false])
  })

  const obstacles: Record<string, (fixture: LogFixture) => unknown> = {
    'a truncation': ({ log }) => log.truncateTo(3),
    retention: (fixture) => {
      fixture.log.advanceLogStart(1)
      return fixture.maintain()
    },
    'a backup': ({ log }) => {
      log.retention.pinForBackup(0)
      assert.equal(log.compaction.cleanableLimit(), 0)
    },
    corruption: ({ log }) => {
      log.compaction.reportCorrupt(log.compaction.closedSegments()[2]!)
      assert.equal(log.compaction.cleanableLimit(), 0)
    },
    'a quarantine copy': ({ log }) => void log.work.copyToQuarantine(0, () => true),
    'the deletion of the log': ({ log }) => log.abandon(),
  }
  for (const [name, arrange] of Object.entries(obstacles)) {
    it(`discards a compaction that was overtaken by ${name}`, async () => {
      const fixture = await LogFixture.of('abcde', COMPACTED)
      const finish = fixture.compact(2)
      await fixture.done(Promise.resolve(arrange(fixture)))
      assert.equal(await fixture.done(finish()), false)
      assert.deepEqual(fixture.files(/cleaned|swap/), [])
    })
  }

  it('keeps the old segments if the compacted file has vanished', async () => {
    const fixture = await LogFixture.of('abc', COMPACTED)
    const finish = fixture.compact(2)
    fixture.disk.replace(pathOf(0, '.log.cleaned'), undefined)
    await assert.rejects(fixture.done(finish()), StorageError)
    await fixture.restart()
    assert.equal(fixture.read(), 'abc')
  })

  it('does not keep maintenance waiting for a truncation', async () => {
    const fixture = await LogFixture.of('ab')
    void fixture.log.truncateTo(1)
    await fixture.world.runFor(0.5)
    await fixture.done(fixture.maintain())
    assert.ok(fixture.log.isEndChanging)
  })

  it('cleans up after a failed write once, however many appends it rejects', async () => {
    const fixture = await LogFixture.of('a')
    let attempts = 0
    fixture.disk.fault = (operation) => {
      if (operation === 'truncate') attempts++
      return operation === 'write' || operation === 'truncate' ? 'ENOSPC' : undefined
    }
    for (const value of 'bcd') fixture.append(value.repeat(40_000))
    await fixture.done(fixture.log.work.settled())
    assert.equal(attempts, 1)
  })

  it('finishes an interrupted compaction at startup, even on a full disk', async () => {
    for (const code of [undefined, 'ENOSPC', 'EIO'] as const) {
      const fixture = await LogFixture.of('abcd', COMPACTED)
      const { disk, host, world } = fixture
      void fixture.compact(2)()
      await world.runUntil(() => disk.exists(pathOf(0, '.log.swap')), 100)
      host.kill()
      if (code !== undefined) disk.replace(pathOf(0, '.sums.swap'), undefined)
      const restart = fixture.restart()
      disk.fault = (operation, path) => {
        if (operation !== 'write' || !path.endsWith('.sums')) return undefined
        fixture.heal()
        return code
      }
      if (code === 'EIO') await assert.rejects(restart, { code })
      else assert.equal(await restart.then(() => fixture.read()), 'bcd')
    }
  })

  it('keeps the old indexes if a crash has left only the new indexes complete', async () => {
    const fixture = await LogFixture.of('abc', COMPACTED)
    const sums = fixture.disk.peek(pathOf(0, '.sums'))
    fixture.fail('rename', 'EIO', '.log.cleaned')
    await assert.rejects(fixture.done(fixture.compact(2)()))
    await fixture.restart()
    assert.deepEqual([fixture.read(), fixture.disk.peek(pathOf(0, '.sums'))], ['abc', sums])
  })

  it('is settled only once its fsyncs and copies have ended', async () => {
    for (const isCopy of [false, true]) {
      const fixture = await LogFixture.of('a')
      const { log, world } = fixture
      fixture.append('b')
      log.write()
      void (isCopy ? log.work.copyToQuarantine(0, () => true) : log.sync())
      await world.runFor(0.5)
      await fixture.done(log.work.settled())
      assert.equal(world.scheduler.nextAtMs, Number.POSITIVE_INFINITY)
    }
  })

  it('replaces a removed file, but not while a batch is unwritten', async () => {
    const fixture = await LogFixture.of('a')
    const { log, disk } = fixture
    fixture.append('b')
    disk.replace(pathOf(0), undefined)
    log.upkeep.checkFiles()
    for (const expected of [0, 1]) {
      const { replacedSegments } = await fixture.done(log.repair.run({ donors: [], skippable: [] }))
      assert.deepEqual([replacedSegments, log.acceptedOffset], [expected, 1 + expected])
      log.write()
    }
    await fixture.restart()
    assert.equal(fixture.read(), 'ab')
  })

  it('does not clean up after a failed write once it is abandoned', async () => {
    const fixture = await LogFixture.of('a')
    fixture.append('b')
    fixture.log.write()
    void fixture.log.sync()
    await fixture.world.runFor(0.5)
    fixture.fail('write', 'ENOSPC')
    fixture.append('c'.repeat(40_000))
    fixture.log.abandon()
    const operations = fixture.heal()
    await fixture.done(fixture.log.work.settled())
    assert.deepEqual(operations, [])
  })

  it('repeats a write after space was released, but not after an I/O error', async () => {
    for (const code of ['ENOSPC', 'EIO'] as const) {
      const fixture = await LogFixture.of('a')
      fixture.freeSpace = () => {
        fixture.heal()
        return true
      }
      fixture.fail('write', code)
      await fixture.commit('b').catch(ignoreStorageError)
      const { isFailed, syncedOffset } = fixture.log
      assert.deepEqual([isFailed, syncedOffset], code === 'EIO' ? [true, 1] : [false, 2])
    }
  })
})
