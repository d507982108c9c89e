/** The counted work of one old log. `cluster.suite.ts` has the full sizes on real nodes. */

import assert from 'node:assert/strict'
import { CorruptionError, StorageError } from '../../base/errors.ts'
import { SILENT } from '../../base/logger.ts'
import { SIM_EPOCH_MS, SimClock } from '../../base/sim/clock.ts'
import { SimDisk } from '../../base/sim/disk.ts'
import { SimRandom } from '../../base/sim/random.ts'
import { Scheduler } from '../../base/sim/scheduler.ts'
import { SEED, seeds } from '../../base/testing/test-run.ts'
import { baseOffsetAt } from '../../base/wire/batch/batch-layout.ts'
import { encodeBatch } from '../../base/wire/batch/records.ts'
import { Cleaner } from '../../storage/log/compaction/cleaner.ts'
import { PAGES_MAX } from '../../storage/log/files/index-pages.ts'
import { LogShared } from '../../storage/log/files/shared-resources.ts'
import { DEFAULT_LOG_CONFIG, PartitionLog, ReadPlan } from '../../storage/log/partition-log.ts'
import { LogProbe } from '../../storage/log/probe.ts'
import { retainedMemory } from '../../tools/rig/heap.ts'
import { batchesOf, DAY_MS, type History, timestampAt } from './cluster/history.ts'

const DIRECTORY = '/data/t-0'
const FIRST = `${DIRECTORY}/00000000000000000000`
const SMALL = { valueBytes: 1, segmentBytes: 2 ** 30 }
const checkpoint = { firstDirtyOffset: () => 0, setFirstDirtyOffset() {} }

class CountingDisk extends SimDisk {
  readBytes = 0
  /** The bytes read on the event loop since the last read on the thread pool. */
  blockingBytes = 0
  beforeRead: ((path: string) => Promise<void>) | undefined
  readonly paths = new Set<string>()

  override open(...call: Parameters<SimDisk['open']>) {
    const file = super.open(...call)
    const [read, readAsync] = [file.read.bind(file), file.readAsync.bind(file)]
    file.read = (...range) => {
      this.blockingBytes += range[2]
      return this.#count(file.path, read(...range))
    }
    file.readAsync = async (...range) => {
      await this.beforeRead?.(file.path)
      this.blockingBytes = 0
      return this.#count(file.path, await readAsync(...range))
    }
    return file
  }

  override readFile(path: string) {
    const bytes = super.readFile(path)
    this.#count(path, bytes.length)
    return bytes
  }

  #count(path: string, bytes: number) {
    this.paths.add(path)
    this.readBytes += bytes
    return bytes
  }
}

/** A log whose indexes have an entry for every batch. */
class Bench {
  readonly scheduler = new Scheduler()
  readonly clock = new SimClock(this.scheduler)
  readonly disk = new CountingDisk({ random: new SimRandom(1), scheduler: this.scheduler })
  history!: History
  log!: PartitionLog
  shared!: LogShared

  static async of(history: History) {
    const bench = Object.assign(new Bench(), { history })
    await bench.open(0)
    for (const batch of batchesOf(history, SIM_EPOCH_MS))
      bench.log.appendAsFollower(batch, 0, batch.length)
    bench.log.write()
    await bench.run(bench.log.sync())
    return bench
  }

  run<T>(work: Promise<T>) {
    return this.scheduler.complete(work)
  }

  async open(recoveryPoint: number, isCleanShutdown = true) {
    const { disk, clock } = this
    const probe = new LogProbe()
    const shared = new LogShared(disk, probe, { snapshotBytes: 100_000, recentBytes: 65_536 })
    this.shared = shared
    shared.producersExpiredToMs = () => clock.nowMs() - DAY_MS
    const { segmentBytes } = this.history
    const config = {
      ...DEFAULT_LOG_CONFIG,
      segmentBytes,
      segmentMs: 2 ** 40,
      indexIntervalBytes: 0,
      retentionMs: -1,
    }
    const deps = { disk, clock, probe, shared, logger: SILENT, maybe: () => false }
    const place = { directory: DIRECTORY, topic: 't', partition: 0, logStartOffset: 0 }
    this.log = await this.run(
      PartitionLog.open({ ...place, config, recoveryPoint, isCleanShutdown, deps }),
    )
  }

  async restart() {
    await this.run(this.log.close())
    await this.open(this.log.logEndOffset)
  }

  async offsetAtTimeOf(offset: number) {
    const timestampMs = timestampAt(this.history, offset, SIM_EPOCH_MS)
    return (await this.run(this.log.offsetForTimestamp(timestampMs, this.history.batches)))?.offset
  }

  read(offset: number) {
    const [plan, target] = [new ReadPlan(), Buffer.alloc(1000)]
    this.log.reader.locate(offset, this.history.batches, plan)
    assert.ok(this.log.reader.copy(plan, this.history.batches, target, 0, target.length) > 0)
    return baseOffsetAt(target, 0)
  }

  /** Checks the result of a request, and that it reads little. */
  async isCheap(request: () => unknown, expected: unknown) {
    this.disk.readBytes = 0
    this.disk.paths.clear()
    assert.equal(await request(), expected)
    assert.ok(this.disk.readBytes < 250_000, `${request}: ${this.disk.readBytes} bytes`)
    assert.ok(this.disk.paths.size <= 20, `${request}: ${this.disk.paths.size} files`)
  }
}

describe('an aged log', () => {
  for (const [shape, history] of Object.entries({
    'one large active segment': { ...SMALL, batches: 40_000 },
    'many segments': { ...SMALL, batches: 3000, segmentBytes: 1000, epochs: 1000 },
  })) {
    it(`reads little for any lookup in ${shape}`, async () => {
      const bench = await Bench.of(history)
      await bench.restart()
      const random = new SimRandom(shape)
      await bench.isCheap(() => bench.log.abortedRanges(0, 10).length, 0)
      for (let i = 0; i < 20; i++) {
        const offset = random.between(0, history.batches - 1)
        await bench.isCheap(() => bench.offsetAtTimeOf(offset), offset)
        await bench.isCheap(() => bench.read(offset), offset)
        await bench.isCheap(
          async () => (await bench.run(bench.log.maxTimestamp(offset + 1)))?.offset,
          offset,
        )
      }
    })
  }

  for (const [state, segmentBytes] of [
    ['closed', 100_000],
    ['active', 2 ** 30],
  ] as const) {
    it(`keeps no index of ${state} segments in memory`, async () => {
      const bench = await Bench.of({ ...SMALL, batches: 60_000, producers: 1, segmentBytes })
      bench.log.producers.forgetDecided(60_000)
      await bench.run(bench.log.upkeep.checkpoint())
      const before = retainedMemory()
      await bench.restart()
      const after = retainedMemory()
      const freedBytes = before.arrayBuffers - after.arrayBuffers
      assert.ok(freedBytes < 600_000, `${freedBytes} bytes`)
      await bench.isCheap(() => bench.log.abortedRanges(50_000, 50_010).length, 5)
      await bench.isCheap(() => bench.log.abortedRanges(0, 60_000, 1).length, 1)
    })
  }

  it('gives the right results if an index file is damaged while the log is open', async () => {
    for (const seed of seeds(36)) {
      const random = new SimRandom(seed)
      const segmentBytes = random.pick([80_000, 2 ** 30])
      const bench = await Bench.of({ ...SMALL, batches: 1200, producers: 3, segmentBytes })
      await bench.restart()
      const aborted = bench.log.abortedRanges(0, 1200)
      const [suffix, entryBytes] = (
        [
          ['.index', 8],
          ['.timeindex', 12],
          ['.txnindex', 17],
        ] as const
      )[seed % 3]!
      const entry = random.between(5, 1000)
      if (seed % 4 === 0) await bench.run(bench.disk.remove(FIRST + suffix))
      else if (seed % 4 === 1)
        bench.disk
          .open(FIRST + suffix, 'write')
          .write(Buffer.alloc(512), 0, 512, entry * entryBytes)
      else
        bench.disk.flip(
          FIRST + suffix,
          entry * entryBytes + random.between(0, entryBytes - 1),
          random.between(0, 7),
        )
      for (let offset = entry - 5; offset < entry + 5; offset++) {
        assert.equal(await bench.offsetAtTimeOf(offset), offset, `seed ${seed}`)
        assert.equal(bench.read(offset), offset, `seed ${seed}`)
      }
      if (suffix === '.txnindex') {
        // The cached pages are intact, so the damage shows once other indexes have evicted them.
        assert.deepEqual(bench.log.abortedRanges(0, 1200), aborted, `seed ${seed}`)
        for (let page = 0; page < PAGES_MAX; page++)
          bench.shared.indexPages.load(new Map(), page, (buffer) => buffer.fill(page))
        assert.throws(() => bench.log.abortedRanges(0, 1200), CorruptionError, `seed ${seed}`)
        await bench.scheduler.runFor(5000)
      }
      assert.deepEqual(bench.log.abortedRanges(0, 1200), aborted, `seed ${seed}`)
      assert.deepEqual(bench.log.integrity.doubts, [])
    }
  })

  it('takes one trip to the thread pool for a lookup by time in a cached index', async () => {
    const bench = await Bench.of({ ...SMALL, batches: 2000, valueBytes: 4000 })
    await bench.restart()
    const offsets = Array.from({ length: 18 }, (_, at) => 100 * at + 50)
    for (const offset of offsets) await bench.offsetAtTimeOf(offset)
    let trips = 0
    bench.disk.beforeRead = async () => void trips++
    for (const offset of offsets) assert.equal(await bench.offsetAtTimeOf(offset + 1), offset + 1)
    assert.equal(trips, offsets.length)
  })

  it('rebuilds a lost index in steps, for the lookup of an old record', async () => {
    const bench = await Bench.of({ ...SMALL, batches: 2000, valueBytes: 4000 })
    await bench.restart()
    await bench.run(bench.disk.remove(`${FIRST}.index`))
    await bench.run(bench.log.reader.prefetch(100)!)
    bench.log.reader.locate(100, 2000, new ReadPlan())
    assert.ok(bench.disk.blockingBytes < 2e6, `${bench.disk.blockingBytes} bytes`)
    await bench.isCheap(() => bench.offsetAtTimeOf(1000), 1000)
  })

  it('does not scan a long run of equal or older timestamps', async () => {
    const bench = await Bench.of({ ...SMALL, batches: 0 })
    const random = new SimRandom(SEED)
    const times = Array.from(
      { length: 6000 },
      (_, i) => 1000 * Math.ceil((i + 1) / 1000) - (i % 1000 && random.pick([0, 500])),
    )
    for (const [baseOffset, timestampMs] of times.entries()) {
      const batch = encodeBatch([{ timestampMs, key: null, value: Buffer.alloc(1000) }], {
        baseOffset,
        leaderEpoch: 0,
      })
      bench.log.appendAsFollower(batch, 0, batch.length)
    }
    await bench.restart()
    for (let ms = 500; ms <= 6000; ms += 500) {
      const lookUp = async () => (await bench.run(bench.log.offsetForTimestamp(ms, 6000)))?.offset
      await bench.isCheap(
        lookUp,
        times.findIndex((one) => one >= ms),
      )
    }
  })

  for (const [pauseMs, tripsMax, readsMax] of [
    [0, 20, 2.3],
    [1000, 200, 2.3],
    [6000, 200, 1.1],
  ]) {
    it(`reads ahead cheaply for a consumer that fetches 16 KB every ${pauseMs} ms`, async () => {
      const bench = await Bench.of({ ...SMALL, valueBytes: 8000, batches: 500 })
      await bench.restart()
      const { log, disk } = bench
      const [plan, target, before] = [new ReadPlan(), Buffer.alloc(16_384), disk.readBytes]
      let trips = 0
      disk.beforeRead = async () => void trips++
      for (let offset = 0; offset < 400; offset += 2) {
        log.reader.locate(offset, 500, plan)
        plan.limitTo(target.length)
        if (plan.isCold) await bench.run(log.reader.copyAsync(plan, 500, target, 0, target.length))
        else log.reader.copy(plan, 500, target, 0, target.length)
        assert.deepEqual([baseOffsetAt(target, 0), plan.nextOffset], [offset, offset + 2])
        await bench.scheduler.runFor(pauseMs!)
      }
      assert.ok(trips >= 6 && trips <= tripsMax!, `${trips} trips to the thread pool`)
      assert.ok(disk.readBytes - before < readsMax! * 200 * target.length)
    })
  }

  it('returns no record whose transaction index retention removed during the read', async () => {
    for (let reads = 1; reads <= 4; reads++) {
      const bench = await Bench.of({ ...SMALL, batches: 20, producers: 1, segmentBytes: 160 })
      await bench.restart()
      const { log, disk } = bench
      let count = 0
      disk.beforeRead = async () => {
        if (++count !== reads) return
        log.advanceLogStart(2)
        await log.upkeep.maintain(0, 20)
      }
      const plan = new ReadPlan()
      log.reader.locate(0, 20, plan)
      assert.equal(await bench.run(log.reader.copyAsync(plan, 20, Buffer.alloc(2000), 0, 2000)), 0)
      assert.equal(plan.nextOffset, 0)
    }
  })

  it('compacts again once a corrupt transaction index has been rebuilt', async () => {
    const bench = await Bench.of({ ...SMALL, batches: 100, producers: 1, segmentBytes: 5000 })
    await bench.restart()
    const { log, clock, disk } = bench
    disk.flip(`${FIRST}.txnindex`, 20)
    log.retention.noteHighWatermark(100)
    const cleaner = new Cleaner({ clock, random: new SimRandom(0), checkpoint })
    assert.equal((await bench.run(cleaner.clean(log, clock.nowMs()))).isComplete, false)
    await bench.scheduler.runFor(5000)
    assert.ok((await bench.run(cleaner.clean(log, clock.nowMs()))).droppedRecords > 0)
  })

  it('closes a segment to read an index if the process is out of descriptors', async () => {
    const bench = await Bench.of({ ...SMALL, batches: 100 })
    await bench.restart()
    bench.read(0)
    let failures = 0
    bench.disk.fault = (operation) =>
      operation === 'open' && failures++ === 0 ? 'EMFILE' : undefined
    assert.equal(await bench.offsetAtTimeOf(50), 50)
  })

  it('gives the right offset or an error if the log closes at any step of a search', async () => {
    for (let step = 0; step < 20; step++) {
      const bench = await Bench.of({ ...SMALL, batches: 100, segmentBytes: 2000 })
      let reads = 0
      bench.disk.beforeRead = async () => void (reads++ === step >> 1 && bench.log.abandon())
      const search =
        step % 2
          ? bench.offsetAtTimeOf(50)
          : bench.run(bench.log.maxTimestamp(51)).then((one) => one?.offset)
      const result = await search.catch((error) => error)
      assert.ok(result === 50 || result instanceof StorageError, `step ${step}: ${result}`)
    }
  })

  it('serves lookups at every step of a compaction of aborted records', async () => {
    const bench = await Bench.of({ ...SMALL, batches: 12_000, producers: 1, segmentBytes: 200_000 })
    await bench.restart()
    const { log, clock } = bench
    log.retention.noteHighWatermark(12_000)
    let droppedRecords = -1
    void new Cleaner({ clock, random: new SimRandom(0), checkpoint })
      .clean(log, clock.nowMs())
      .then((result) => {
        droppedRecords = result.droppedRecords
      })
    for (let offset = 1; droppedRecords < 0; offset = (offset + 1234) % 12_000) {
      assert.equal(bench.read(offset), offset)
      const isKept = bench.read(offset - 1) === offset - 1
      if (isKept) assert.equal(log.abortedRanges(offset - 1, offset).length, 1)
      await bench.scheduler.runFor(0.05)
    }
    assert.equal(droppedRecords, Math.ceil(log.reader.activeBaseOffset / 2))
  })

  for (const [idleMs, kept] of [
    [1000, 200],
    [3 * DAY_MS, 0],
  ] as const) {
    it(`recovers ${kept} producers that wrote old timestamps ${idleMs} ms ago`, async () => {
      const bench = await Bench.of({ ...SMALL, batches: 400, producers: 200, isBackfill: true })
      await bench.scheduler.runFor(idleMs)
      bench.log.abandon()
      await bench.open(0, false)
      assert.equal(bench.log.producers.size, kept)
    })
  }

  it('does not recover expired producers from a segment that is still being written', async () => {
    const bench = await Bench.of({ ...SMALL, batches: 400, producers: 200, isBackfill: true })
    await bench.scheduler.runFor(3 * DAY_MS)
    await bench.log.upkeep.expireProducers()
    await bench.run(bench.log.upkeep.checkpoint())
    const batch = [...batchesOf({ ...SMALL, batches: 401 }, SIM_EPOCH_MS)].at(-1)!
    bench.log.appendAsFollower(batch, 0, batch.length)
    bench.log.write()
    bench.log.abandon()
    await bench.open(400, false)
    assert.deepEqual([bench.log.logEndOffset, bench.log.producers.size], [401, 0])
  })
})
