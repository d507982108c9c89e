import assert from 'node:assert/strict'
import { StorageError } from '../../../base/errors.ts'
import { SimClock } from '../../../base/sim/clock.ts'
import { SimDisk } from '../../../base/sim/disk.ts'
import { SimLogger } from '../../../base/sim/logger.ts'
import { SimRandom } from '../../../base/sim/random.ts'
import { Scheduler } from '../../../base/sim/scheduler.ts'
import { seeds, shortOrLong } from '../../../base/testing/test-run.ts'
import { decodeBatches, encodeBatch } from '../../../base/wire/batch/records.ts'
import { DEFAULT_LOG_CONFIG } from '../config.ts'
import { AppendOutcome } from '../partition-log.ts'
import { LogStore } from '../store/store.ts'

const JOURNAL = '/data/.journal-0'
const MANIFESTS = ['/data/write-ahead-manifest-0', '/data/write-ahead-manifest-1']
const segmentOf = (partition: number) => `/data/t-${partition}/${'0'.repeat(20)}.log`

/** A store with the partitions of one topic, whose journal is in use. */
class Fixture {
  readonly scheduler = new Scheduler()
  readonly disk: SimDisk
  readonly random: SimRandom
  store!: LogStore
  lastRun = 'first'
  #life = 0

  constructor(seed: number) {
    this.random = new SimRandom(seed)
    this.disk = new SimDisk({ random: this.random.split('disk'), scheduler: this.scheduler })
  }

  static async start(partitions: number, seed = 1, openFilesMax = 2000) {
    const fixture = new Fixture(seed)
    await fixture.open(openFilesMax)
    for (let partition = 0; partition < partitions; partition++) await fixture.create(partition)
    await fixture.write(
      Array.from({ length: partitions }, (_, i) => i),
      'first',
    )
    await fixture.scheduler.runFor(2000)
    return fixture
  }

  async open(openFilesMax = 2000) {
    const life = ++this.#life
    const clock = new SimClock(this.scheduler, { run: (act) => life === this.#life && act() })
    const { disk, random } = this
    const deps = { disk, clock, random, logger: new SimLogger(), maybe: () => false }
    const journal = { isEnabled: true, runId: 'first', lastRunOf: () => this.lastRun }
    const options = { directories: ['/data'], deps, journal, openFilesMax }
    this.store = await this.done(LogStore.open(options))
    await this.done(this.store.openLogs(() => DEFAULT_LOG_CONFIG))
    this.store.startMaintenance(() => 0)
  }

  done<T>(work: Promise<T>) {
    return this.scheduler.complete(work)
  }

  create(partition: number) {
    const topicId = 'A'.repeat(22)
    return this.done(
      this.store.create({ topic: 't', partition, topicId, config: DEFAULT_LOG_CONFIG }),
    )
  }

  log(partition: number) {
    return this.store.get('t', partition)!
  }

  /** Appends one record to each partition, and waits until all are durable. */
  write(partitions: number[], value: string) {
    const syncs = partitions.map((partition) => {
      const batch = encodeBatch([{ timestampMs: 1, key: null, value: Buffer.from(value) }])
      const context = { leaderEpoch: 0, nowMs: 1, origin: 'client' as const, allowsZstd: true }
      const log = this.log(partition)
      log.append(batch, 0, batch.length, context, new AppendOutcome())
      log.write()
      return log.sync()
    })
    return this.done(Promise.all(syncs))
  }

  /** A power loss in which the segments keep only what was fsynced. */
  async losePower(meanwhile: () => unknown = () => {}) {
    const sizes = [...this.store.logs()].map(({ partition }) => {
      return {
        path: segmentOf(partition),
        size: this.disk.durableContent(segmentOf(partition)).length,
      }
    })
    this.disk.fault = () => undefined
    this.disk.powerLoss()
    for (const { path, size } of sizes) await this.truncate(path, size)
    await meanwhile()
    await this.open()
  }

  async truncate(path: string, size: number) {
    const file = this.disk.open(path, 'write')
    await this.done(file.truncate(size).then(() => file.sync()))
    file.close()
  }

  values(partition: number) {
    const bytes = this.disk.readFile(segmentOf(partition))
    return decodeBatches(bytes, 0, bytes.length).map(({ value }) => String(value))
  }

  quarantinedValues() {
    const strays = this.disk.list('/data').filter(({ name }) => name.endsWith('-stray'))
    return strays.flatMap(({ name }) => {
      const bytes = this.disk.readFile(segmentOf(0).replace('t-0', name))
      return decodeBatches(bytes, 0, bytes.length).map(({ value }) => String(value))
    })
  }

  /** Records the files that are fsynced from now on. */
  watchSyncs() {
    const paths: string[] = []
    this.disk.fault = (operation, path) => void (operation === 'sync' && paths.push(path))
    return paths
  }
}

describe('storage/log/journal', () => {
  it('makes small appends to many partitions durable with one fsync', async () => {
    const fixture = await Fixture.start(100)
    const all = Array.from({ length: 100 }, (_, i) => i)
    const syncs = fixture.watchSyncs()
    await fixture.write(all, 'second')
    assert.deepEqual(syncs, [JOURNAL])
    await fixture.losePower()
    for (const partition of all) {
      assert.deepEqual(fixture.values(partition), ['first', 'second'])
      assert.equal(fixture.log(partition).integrity.has('truncated'), false)
    }
  })

  it('takes larger appends while many logs are waiting', async () => {
    const all = Array.from({ length: 40 }, (_, partition) => partition)
    const fixture = await Fixture.start(all.length)
    const value = 'x'.repeat(50_000)
    // The journal grows until such frames fit.
    for (let i = 0; i < 10; i++) await fixture.write(all, value)
    const before = fixture.disk.syncCount
    await fixture.write(all, value)
    const syncs = fixture.disk.syncCount - before
    assert.ok(syncs < all.length / 2, `${syncs} fsyncs`)
    await fixture.losePower()
    for (const partition of all) assert.equal(fixture.log(partition).logEndOffset, 12)
  })

  it('does not copy large appends', async () => {
    const fixture = await Fixture.start(1)
    const syncs = fixture.watchSyncs()
    await fixture.write([0], 'x'.repeat(500_000))
    assert.deepEqual(syncs, [segmentOf(0)])
  })

  it('fsyncs the segments at a checkpoint, and then reuses its files', async () => {
    const fixture = await Fixture.start(2)
    for (const value of ['a', 'b', 'c']) {
      await fixture.write([0, 1], value)
      assert.notDeepEqual(
        fixture.disk.durableContent(segmentOf(1)),
        fixture.disk.readFile(segmentOf(1)),
      )
      await fixture.scheduler.runFor(40_000)
      assert.deepEqual(
        fixture.disk.durableContent(segmentOf(1)),
        fixture.disk.readFile(segmentOf(1)),
      )
    }
    await fixture.write([1], 'd')
    await fixture.losePower()
    assert.deepEqual(fixture.values(1), ['first', 'a', 'b', 'c', 'd'])
  })

  it('leaves complete segments and no journal after a clean shutdown', async () => {
    const fixture = await Fixture.start(1)
    await fixture.write([0], 'second')
    await fixture.done(fixture.store.close())
    fixture.disk.powerLoss()
    assert.deepEqual(fixture.values(0), ['first', 'second'])
    const names = fixture.disk.list('/data').map(({ name }) => name)
    assert.deepEqual(
      names.filter((name) => /journal|write-ahead/.test(name)),
      [],
    )
  })

  it('keeps the replayed records through a second power loss', async () => {
    const fixture = await Fixture.start(1)
    await fixture.write([0], 'second')
    await fixture.done(fixture.store.checkpoint())
    await fixture.losePower()
    await fixture.losePower()
    assert.deepEqual(fixture.values(0), ['first', 'second'])
  })

  it('does not bring back truncated records, even on a full disk', async () => {
    const fixture = await Fixture.start(2)
    await fixture.write([0, 1], 'second')
    fixture.disk.quotaBytes = fixture.disk.usedBytes()
    await fixture.done(fixture.log(0).truncateTo(1))
    await fixture.losePower(() => {
      fixture.disk.quotaBytes = Number.POSITIVE_INFINITY
    })
    assert.deepEqual([fixture.values(0), fixture.values(1)], [['first'], ['first', 'second']])
  })

  for (const isReleaseDelayed of [false, true]) {
    const when = isReleaseDelayed ? ' while the manifest could not be written' : ''
    it(`does not replay a log that was deleted${when} into its successor`, async () => {
      const fixture = await Fixture.start(1)
      await fixture.write([0], 'old')
      fixture.disk.fault = (_, path) =>
        isReleaseDelayed && MANIFESTS.includes(path) ? 'EIO' : undefined
      await fixture.done(fixture.store.delete('t', 0))
      fixture.disk.fault = () => undefined
      await fixture.create(0)
      await fixture.write([0], 'new')
      await fixture.losePower()
      assert.deepEqual(fixture.values(0), ['new'])
    })
  }

  it('falls back to the segments when its own fsync fails, and resumes later', async () => {
    const fixture = await Fixture.start(1)
    await fixture.write([0], 'a')
    fixture.disk.fault = (operation, path) =>
      operation === 'sync' && path === JOURNAL ? 'EIO' : undefined
    await fixture.write([0], 'b')
    assert.deepEqual(fixture.disk.durableContent(segmentOf(0)), fixture.disk.readFile(segmentOf(0)))
    const syncs = fixture.watchSyncs()
    await fixture.scheduler.runFor(20_000)
    await fixture.write([0], 'c')
    assert.equal(syncs.at(-1), '/data/.journal-1')
    await fixture.losePower()
    assert.deepEqual(fixture.values(0), ['first', 'a', 'b', 'c'])
    assert.equal(fixture.log(0).integrity.has('truncated'), false)
  })

  it('keeps the entries of a log whose fsync has failed until the next start', async () => {
    const fixture = await Fixture.start(2)
    await fixture.write([0, 1], 'a')
    fixture.disk.fault = (operation, path) =>
      operation === 'sync' && path === segmentOf(0) ? 'EIO' : undefined
    await fixture.scheduler.runFor(40_000)
    await assert.rejects(fixture.done(fixture.log(0).sync()), StorageError)
    fixture.disk.fault = () => undefined
    for (const value of ['b', 'c']) {
      await fixture.write([1], value)
      await fixture.scheduler.runFor(40_000)
    }
    await fixture.losePower()
    assert.deepEqual(fixture.values(0), ['first', 'a'])
    assert.deepEqual(fixture.values(1), ['first', 'a', 'b', 'c'])
  })

  it('opens a log only once it has been replayed, and the others meanwhile', async () => {
    const fixture = await Fixture.start(2)
    await fixture.write([0, 1], 'a')
    await fixture.losePower(() => {
      fixture.disk.fault = (operation, path) =>
        operation === 'write' && path === segmentOf(0) ? 'ENOSPC' : undefined
    })
    assert.equal(fixture.log(0), undefined)
    await fixture.done(fixture.log(1).truncateTo(1))
    const { fault } = fixture.disk
    await fixture.losePower(() => {
      fixture.disk.fault = fault
    })
    fixture.disk.fault = () => undefined
    await fixture.scheduler.runFor(60_000)
    assert.equal(fixture.log(0).logEndOffset, 2)
    assert.deepEqual([fixture.values(0), fixture.values(1)], [['first', 'a'], ['first']])
  })

  it('limits the files that stay open until a checkpoint', async () => {
    const fixture = await Fixture.start(40, 1, 16)
    for (let partition = 0; partition < 40; partition++) await fixture.write([partition], 'a')
    assert.ok(fixture.store.probe.journalCommits > 0)
    const isDurable = (i: number) =>
      fixture.disk.durableContent(segmentOf(i)).length === fixture.disk.sizeOf(segmentOf(i))
    assert.equal(Array.from({ length: 40 }, (_, i) => i).filter((i) => !isDurable(i)).length, 12)
  })

  it('opens many replayed logs on a full disk', async () => {
    const all = Array.from({ length: shortOrLong(100, 1000) }, (_, i) => i)
    const fixture = await Fixture.start(all.length)
    // The journal grows while it is used, and declines frames until it is large enough.
    for (let i = 0; i < 4; i++) await fixture.write(all, 'a')
    assert.ok(fixture.store.probe.journalCommits > 0)
    fixture.disk.killProcess()
    fixture.disk.quotaBytes = fixture.disk.usedBytes()
    await fixture.open()
    assert.deepEqual(fixture.store.failedLogs(), [])
  })

  for (const seed of seeds(shortOrLong(3, 12), 1)) {
    const end = (['a kill', 'a power loss', 'a failed fsync'] as const)[seed % 3]!
    const isCopyOnWrite = seed % 2 === 0
    const where = isCopyOnWrite ? 'a full copy-on-write disk' : 'a full disk'
    it(`opens its logs on ${where} after ${end}, seed ${seed}`, async () => {
      const fixture = await Fixture.start(3, seed)
      const { disk, random } = fixture
      await fixture.scheduler.runFor(2000) // The reserve is allocated.
      await fixture.scheduler.complete(disk.syncDirectory('/data')) // As each checkpoint does.
      // Depending on the seed, the records exceed the part of the reserve that recovery may use.
      const values = Array.from({ length: 1 + random.below(40) }, (_, i) => `${i}`.padEnd(4000))
      for (const value of values) await fixture.write([0, 1, 2], value)
      const fill = () => {
        disk.quotaBytes = disk.usedBytes()
        disk.isCopyOnWrite = isCopyOnWrite
      }
      if (end === 'a failed fsync') {
        disk.fault = (operation, path) =>
          operation === 'sync' && path === segmentOf(0) ? 'EIO' : undefined
        await fixture.scheduler.runFor(40_000)
        disk.fault = () => undefined
      }
      if (end === 'a power loss') await fixture.losePower(fill)
      else {
        disk.killProcess()
        fill()
        await fixture.open()
      }
      assert.deepEqual(fixture.store.failedLogs(), [])
      const pieces = disk.list('/data').filter(({ name }) => name.startsWith('.reserve-'))
      const left = pieces.filter(({ name }) => disk.sizeOf(`/data/${name}`) > 0).length
      assert.ok(left >= 6, `${left} pieces of the reserve are left for deletions`)
      for (const partition of [0, 1, 2]) {
        assert.deepEqual(fixture.values(partition), ['first', ...values])
        const path = segmentOf(partition)
        assert.ok(disk.durableContent(path).equals(disk.readFile(path)), 'the records are durable')
        assert.deepEqual(fixture.log(partition).integrity.doubts, [])
      }
    })
  }

  it('opens a log on a full copy-on-write disk without any reserve', async () => {
    const fixture = await Fixture.start(1)
    const { disk } = fixture
    await fixture.write([0], 'a')
    disk.killProcess()
    disk.open('/data/t-0/sync-failed', 'write').close()
    disk.quotaBytes = 0
    disk.isCopyOnWrite = true
    await fixture.open()
    assert.equal(fixture.log(0)?.logEndOffset, 2)
  })

  it('uses the reserve to record a truncation at startup', async () => {
    const fixture = await Fixture.start(1)
    const { disk } = fixture
    await fixture.scheduler.runFor(2000)
    await fixture.done(fixture.store.close())
    await fixture.done(disk.remove('/data/.kafka_cleanshutdown'))
    await fixture.truncate(segmentOf(0), disk.sizeOf(segmentOf(0)) + 30)
    disk.quotaBytes = disk.usedBytes()
    await fixture.open()
    assert.equal(String(disk.readFile('/data/t-0/end-cut')), '30\n')
  })

  it('has recovery rewrite a segment whose fsync failed during the replay', async () => {
    const fixture = await Fixture.start(1)
    await fixture.write([0], 'a')
    const removed: string[] = []
    let failures = 1
    await fixture.losePower(() => {
      fixture.disk.fault = (operation, path) => {
        if (operation === 'remove') removed.push(path)
        return operation === 'sync' && path === segmentOf(0) && failures-- > 0 ? 'EIO' : undefined
      }
    })
    assert.ok(removed.includes('/data/t-0/sync-failed'), 'recovery has acted on the marker')
    assert.deepEqual(fixture.values(0), ['first', 'a'])
  })

  it('does not replay a log that was missing at startup into its successor', async () => {
    const fixture = await Fixture.start(2)
    await fixture.write([0, 1], 'old')
    await fixture.losePower(async () => {
      await fixture.done(fixture.disk.removeDirectory('/data/t-1'))
      fixture.disk.fault = (_, path) => (path === segmentOf(0) ? 'EMFILE' : undefined)
    })
    await fixture.create(1)
    for (const value of ['first', 'new']) await fixture.write([1], value)
    await fixture.losePower()
    assert.deepEqual([fixture.values(0)[1], fixture.values(1)[1]], ['old', 'new'])
  })

  it('does not replay a deleted log into its successor if its release failed', async () => {
    const fixture = await Fixture.start(1)
    await fixture.write([0], 'deleted')
    fixture.disk.fault = (_, path) => (path.includes('write-ahead-manifest') ? 'EIO' : undefined)
    await fixture.done(fixture.store.delete('t', 0))
    fixture.disk.fault = () => undefined
    await fixture.create(0)
    const large = 'x'.repeat(40_000)
    await fixture.write([0], large)
    await fixture.losePower()
    assert.deepEqual(fixture.values(0), [large])
  })

  const ORPHANED: Record<string, (fixture: Fixture) => unknown> = {
    'its directory is gone': (one) => one.done(one.disk.removeDirectory('/data/t-0')),
    'an older release has run since': (one) => {
      one.lastRun = 'older'
    },
  }
  for (const [what, inflict] of Object.entries(ORPHANED)) {
    for (const isFull of [false, true]) {
      it(`quarantines the entries if ${what}${isFull ? ', on a full disk' : ''}`, async () => {
        const fixture = await Fixture.start(1)
        for (const value of ['a', 'b']) await fixture.write([0], value)
        await fixture.losePower(async () => {
          await inflict(fixture)
          fixture.disk.fault = (_, path) => (isFull && /-stray/.test(path) ? 'ENOSPC' : undefined)
        })
        fixture.disk.fault = () => undefined
        await fixture.scheduler.runFor(10_000)
        assert.deepEqual(fixture.quarantinedValues(), ['a', 'b'])
      })
    }
  }

  it('does not quarantine a log without the entries that its segment lacks', async () => {
    const fixture = await Fixture.start(1)
    await fixture.write([0], 'a')
    fixture.disk.fault = (operation, path) =>
      operation === 'sync' && path === segmentOf(0) ? 'EIO' : undefined
    await assert.rejects(fixture.done(fixture.store.quarantine('t', 0)), StorageError)
    await fixture.losePower()
    await fixture.done(fixture.store.quarantine('t', 0))
    assert.deepEqual(fixture.quarantinedValues(), ['first', 'a'])
  })

  it('recreates a lost segment from its entries', async () => {
    const fixture = await Fixture.start(1)
    await fixture.create(1)
    for (const value of ['a', 'b']) await fixture.write([1], value)
    await fixture.losePower(() => fixture.done(fixture.disk.remove(segmentOf(1))))
    assert.deepEqual(fixture.values(1), ['a', 'b'])
    assert.equal(fixture.log(1).logEndOffset, 2)
  })

  it('uses the second manifest if the first is unreadable', async () => {
    const fixture = await Fixture.start(1)
    await fixture.write([0], 'a')
    await fixture.losePower(() => {
      fixture.disk.fault = (operation, path) =>
        operation === 'read' && path === MANIFESTS[0] ? 'EIO' : undefined
    })
    assert.deepEqual(fixture.values(0), ['first', 'a'])
  })

  it('reports no loss if an unused block is unreadable', async () => {
    const fixture = await Fixture.start(1)
    await fixture.write([0], 'a')
    await fixture.losePower(() => fixture.disk.breakSectors(JOURNAL, 8192, 1))
    assert.deepEqual(fixture.values(0), ['first', 'a'])
    assert.equal(fixture.log(0).integrity.has('truncated'), false)
  })

  it('reports no loss if a torn write left out only the end marker', async () => {
    const fixture = await Fixture.start(1)
    const before = fixture.disk.readFile(JOURNAL).subarray(512, 1024)
    await fixture.write([0], 'a')
    await fixture.losePower(() => fixture.disk.corrupt(JOURNAL, 512, before))
    assert.equal(fixture.log(0).integrity.has('truncated'), false)
  })

  const LOSSES: Record<string, (fixture: Fixture) => unknown> = {
    'its file is missing': (one) => one.done(one.disk.remove(JOURNAL)),
    'its file is empty': (one) => one.truncate(JOURNAL, 0),
    'its file ends after the first frame': (one) => one.truncate(JOURNAL, 512),
    'its last frames are zeroed': (one) => one.disk.corrupt(JOURNAL, 512, Buffer.alloc(4096)),
    'its last frames are overwritten': (one) =>
      one.disk.corrupt(JOURNAL, 512, Buffer.alloc(4096, 0xff)),
    'a block is unreadable': (one) => one.disk.breakSectors(JOURNAL, 512, 1),
    'both manifests are missing': (one) =>
      one.done(Promise.all(MANIFESTS.map((path) => one.disk.remove(path)))),
    'both manifests are corrupt': (one) => MANIFESTS.map((path) => one.disk.flip(path, 20)),
    'an older release has shut down since': (one) =>
      one.done(one.disk.replaceFile('/data/.kafka_cleanshutdown', Buffer.from('{"version":0}\n'))),
    'an older release has run since': (one) => {
      one.lastRun = 'older'
    },
  }
  for (const [what, inflict] of Object.entries(LOSSES)) {
    it(`reports a possible loss if ${what}, also after another crash`, async () => {
      const fixture = await Fixture.start(1)
      for (const value of ['a', 'b']) await fixture.write([0], value)
      await fixture.losePower(() => inflict(fixture))
      assert.equal(fixture.store.probe.journalLosses, 1)
      assert.ok(!fixture.values(0).includes('b'))
      await fixture.losePower()
      assert.ok(fixture.log(0).integrity.has('truncated'))
      assert.equal(fixture.store.probe.journalLosses, 0)
    })
  }

  for (const path of MANIFESTS) {
    it(`loses nothing if only ${path} is corrupt`, async () => {
      const fixture = await Fixture.start(1)
      await fixture.write([0], 'a')
      await fixture.losePower(() => fixture.disk.flip(path, 20))
      assert.deepEqual(fixture.values(0), ['first', 'a'])
      assert.equal(fixture.log(0).integrity.has('truncated'), false)
    })
  }

  it('loses no record silently, whichever bit of a frame is flipped', async () => {
    let losses = 0
    for (let position = 0; position < 2048; position += shortOrLong(101, 13)) {
      const fixture = await Fixture.start(3, position)
      await fixture.write([0], 'a')
      await fixture.write([0, 1], 'b')
      await fixture.write([2], 'c')
      await fixture.losePower(() => fixture.disk.flip(JOURNAL, position))
      for (const [partition, endOffset] of [3, 2, 2].entries()) {
        const log = fixture.log(partition)
        if (log.integrity.has('truncated')) losses++
        else assert.equal(log.logEndOffset, endOffset, `byte ${position}, partition ${partition}`)
      }
    }
    assert.ok(losses > 0)
  })
})
