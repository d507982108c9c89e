import assert from 'node:assert/strict'
import { delay } from '../../../base/clock.ts'
import { SILENT } from '../../../base/logger.ts'
import { SIM_EPOCH_MS, SimClock } from '../../../base/sim/clock.ts'
import { SimDisk } from '../../../base/sim/disk.ts'
import { SimRandom } from '../../../base/sim/random.ts'
import { Scheduler } from '../../../base/sim/scheduler.ts'
import { SEED, seeds } from '../../../base/testing/test-run.ts'
import { encodeBatch } from '../../../base/wire/batch/records.ts'
import { DEFAULT_LOG_CONFIG } from '../config.ts'
import { AppendOutcome, type PartitionLog } from '../partition-log.ts'
import { LogStore } from '../store/store.ts'

const LENGTH_AT = 8
const HEADER_BYTES = 61

/** Counts the reads of segment files. */
class CountingDisk extends SimDisk {
  readBytes = 0
  readonly readPaths = new Set<string>()
  /** Called before a read of a segment returns. */
  onRead: (() => Promise<void>) | undefined

  override open(...call: Parameters<SimDisk['open']>): ReturnType<SimDisk['open']> {
    const file = super.open(...call)
    const read = file.readAsync.bind(file)
    file.readAsync = async (...range) => {
      const count = await read(...range)
      if (!file.path.endsWith('.log')) return count
      this.readBytes += count
      this.readPaths.add(file.path)
      await this.onRead?.()
      return count
    }
    return file
  }
}

/** A store with a running scrubber, and a log whose closed segments have a few batches each. */
class Bench {
  readonly scheduler = new Scheduler()
  readonly disk: CountingDisk
  bytesPerSecond = 1_000_000
  intervalMs = 10_000
  isRateFixed = true
  store!: LogStore
  log!: PartitionLog

  constructor(seed = 1) {
    this.disk = new CountingDisk({ random: new SimRandom(seed), scheduler: this.scheduler })
  }

  async open({ segmentBytes = 1000, value = 'value', batches = 40 } = {}): Promise<void> {
    const { disk, scheduler } = this
    const clock = new SimClock(scheduler)
    const random = new SimRandom(SEED)
    const deps = { disk, clock, random, logger: SILENT, maybe: () => false }
    this.store = await scheduler.complete(LogStore.open({ directories: ['/data'], deps }))
    const config = { ...DEFAULT_LOG_CONFIG, segmentBytes }
    const place = { topic: 't', partition: 0, topicId: 'AAAAAAAAAAAAAAAAAAAAAQ' }
    await scheduler.complete(this.store.openLogs(() => config))
    this.log =
      this.store.get('t', 0) ?? (await scheduler.complete(this.store.create({ ...place, config })))
    for (let i = 0; i < batches; i++) this.append(`${value} ${i}`)
    const scrubbing = {
      bytesPerSecond: () => this.bytesPerSecond,
      isRateFixed: () => this.isRateFixed,
      intervalMs: () => this.intervalMs,
    }
    this.store.startMaintenance((log) => log.syncedOffset, { scrubbing })
  }

  /** The first offset of each corrupt range. */
  get found(): number[] {
    return this.log.integrity.holes.map(({ fromOffset }) => fromOffset)
  }

  append(value: string): void {
    const nowMs = SIM_EPOCH_MS
    const batch = encodeBatch([{ timestampMs: nowMs, key: null, value: Buffer.from(value) }])
    const context = { leaderEpoch: 0, nowMs, origin: 'client' as const, allowsZstd: true }
    this.log.append(batch, 0, batch.length, context, new AppendOutcome())
    this.log.write()
  }

  segments(): string[] {
    const files = this.disk.list('/data/t-0').filter(({ name }) => name.endsWith('.log'))
    return files.map(({ name }) => `/data/t-0/${name}`)
  }

  /** Runs for `durationMs` and returns the segments that were read meanwhile. */
  async readIn(durationMs: number): Promise<string[]> {
    this.disk.readPaths.clear()
    await this.scheduler.runFor(durationMs)
    return [...this.disk.readPaths].sort()
  }

  /** Where batch `index` of the first segment begins. */
  position(index: number): number {
    const content = this.disk.readFile(FIRST)
    let position = 0
    for (let i = 0; i < index; i++) position += 12 + content.readInt32BE(position + LENGTH_AT)
    return position
  }
}

const FIRST = '/data/t-0/00000000000000000000.log'

describe('scrubber', () => {
  it('continues a long round after a restart, and then begins the next', async () => {
    const bench = new Bench()
    bench.bytesPerSecond = 100
    await bench.open({ batches: 200 })
    const before = await bench.readIn(90_000)
    await bench.scheduler.complete(bench.store.close())
    await bench.open({ batches: 0 })
    const [first] = await bench.readIn(20_000)
    assert.ok(before.indexOf(first!) >= 5, first)
    assert.ok((await bench.readIn(150_000)).includes(FIRST))
  })

  it('reads fast enough for a round to take a week, unless the rate was set', async () => {
    for (const isRateFixed of [true, false]) {
      const bench = Object.assign(new Bench(), { bytesPerSecond: 1, isRateFixed })
      await bench.open()
      bench.log.sizeBytes = () => 1000 * 7 * 86_400
      const { length } = await bench.readIn(20_000)
      assert.equal(length, isRateFixed ? 1 : bench.log.segmentCount())
    }
  })

  it('has a corrupt index rebuilt that no client reads', async () => {
    for (const suffix of ['.index', '.timeindex']) {
      const bench = new Bench()
      await bench.open({ segmentBytes: 20_000, value: 'v'.repeat(1000) })
      const path = FIRST.replace('.log', suffix)
      const intact = bench.disk.readFile(path)
      bench.disk.flip(path, 3)
      await bench.scheduler.runFor(310_000)
      assert.deepEqual(bench.disk.readFile(path), intact)
    }
  })

  it('finds a flipped bit in each part of a batch that no client reads', async () => {
    for (const at of [LENGTH_AT + 3, 0, 7, 15, 17, 22, HEADER_BYTES + 2]) {
      const bench = new Bench()
      await bench.open()
      assert.ok(bench.log.segmentCount() > 2)
      await bench.scheduler.runFor(15_000)
      assert.deepEqual(bench.found, [], 'an intact log')
      bench.disk.flip(FIRST, bench.position(1) + at, 5)
      await bench.scheduler.runFor(15_000)
      assert.equal(bench.found[0], 1, `byte ${at}`)
      assert.ok(bench.store.probe.corruptReads > 0)
      await bench.scheduler.complete(bench.store.close())
    }
  })

  it('finds damage in any segment while a replacement is being written', async () => {
    for (let index = 0; index < 3; index++) {
      const bench = new Bench()
      await bench.open()
      const path = bench.segments()[index]!
      bench.log.compaction.startCleaned(0)
      bench.disk.flip(path, HEADER_BYTES + 2)
      await bench.scheduler.runFor(15_000)
      assert.deepEqual(bench.found, [Number(path.slice(-24, -4))])
    }
  })

  it('finds a flipped bit in the active segment of a log without closed segments', async () => {
    const bench = new Bench()
    await bench.open({ segmentBytes: 1_000_000 })
    assert.equal(bench.log.segmentCount(), 1)
    await bench.scheduler.runFor(15_000)
    assert.deepEqual(bench.found, [], 'an intact log')
    bench.disk.flip(FIRST, bench.position(7) + HEADER_BYTES + 2, 5)
    await bench.scheduler.runFor(25_000)
    assert.equal(bench.found[0], 7)
    await bench.scheduler.complete(bench.store.close())
  })

  it('finds nothing in an active segment that is truncated while it is read', async () => {
    const bench = new Bench()
    await bench.open({ segmentBytes: 3_000_000, value: 'x'.repeat(1000), batches: 600 })
    let cuts = 0
    bench.disk.onRead = async () => {
      // Truncate below the scrubber's position, so that its next read starts inside a batch.
      await bench.log.truncateTo(150)
      for (let i = 0; i < 450; i++) bench.append(`${'y'.repeat(900 + 7 * cuts)} ${i}`)
      cuts++
    }
    await bench.scheduler.runFor(60_000)
    assert.ok(cuts > 3, `${cuts} cuts`)
    assert.deepEqual(bench.found, [])
    bench.disk.onRead = undefined
    await bench.scheduler.complete(bench.store.close())
  })

  it('finds that the end of a closed segment is missing', async () => {
    const bench = new Bench()
    await bench.open()
    const file = bench.disk.open(FIRST, 'write')
    await bench.scheduler.complete(file.truncate(bench.position(3)))
    file.close()
    await bench.scheduler.runFor(15_000)
    assert.equal(bench.found[0], 3)
    await bench.scheduler.complete(bench.store.close())
  })

  it('reads little more than the segments hold', async () => {
    const bench = new Bench()
    bench.bytesPerSecond = 100_000_000
    await bench.open({ segmentBytes: 3_000_000, value: 'x'.repeat(4000), batches: 1000 })
    const allBytes = bench.log.sizeBytes()
    assert.ok(bench.log.segmentCount() === 2 && allBytes > 3_900_000)
    bench.disk.readBytes = 0
    await bench.scheduler.runFor(15_000)
    const { readBytes } = bench.disk
    assert.ok(readBytes >= 0.99 * allBytes, 'one round at least')
    assert.ok(readBytes < 1.2 * allBytes, `${readBytes} bytes for ${allBytes}`)
    await bench.scheduler.complete(bench.store.close())
  })

  it('reads a segment after startup, after it is closed, and then once per interval', async () => {
    const bench = new Bench()
    bench.intervalMs = 600_000
    const value = 'x'.repeat(4000)
    await bench.open({ segmentBytes: 50_000, value, batches: 60 })
    const all = bench.segments()
    assert.ok(all.length > 4)
    assert.deepEqual(await bench.readIn(60_000), all)
    assert.deepEqual(await bench.readIn(500_000), [], 'nothing has changed')
    for (let i = 0; i < 30; i++) bench.append(`${value} ${i}`)
    const fresh = bench.segments().slice(all.length - 1)
    assert.ok(fresh.length > 2)
    assert.deepEqual(await bench.readIn(30_000), fresh, 'what is new, and what was closed')
    assert.deepEqual(await bench.readIn(60_000), all.slice(0, -1), 'the interval is over')
    await bench.scheduler.complete(bench.store.close())
  })

  it('clears a corrupt range that reads correctly again', async () => {
    const bench = new Bench()
    bench.intervalMs = 600_000
    await bench.open()
    bench.disk.flip(FIRST, bench.position(1) + 17, 5)
    await bench.scheduler.runFor(60_000)
    assert.deepEqual(bench.found, [1])
    bench.disk.flip(FIRST, bench.position(1) + 17, 5)
    await bench.scheduler.runFor(60_000)
    assert.deepEqual(bench.found, [])
    await bench.scheduler.complete(bench.store.close())
  })

  it('reads nothing at 0 bytes per second', async () => {
    const bench = new Bench()
    await bench.open()
    bench.bytesPerSecond = 0
    bench.disk.flip(FIRST, bench.position(1) + 17, 5)
    await bench.scheduler.runFor(60_000)
    assert.deepEqual(bench.found, [])
    await bench.scheduler.complete(bench.store.close())
  })
})

describe('a scrub of an intact log reports nothing', () => {
  const TRUNCATIONS: Record<string, (log: PartitionLog) => Promise<unknown>> = {
    'the active segment': (log) => log.truncateTo(17),
    'an earlier segment': (log) => log.truncateTo(7),
    'the whole log': (log) => log.truncateFullyAndStartAt(100),
  }
  for (const [what, truncate] of Object.entries(TRUNCATIONS)) {
    it(`while ${what} is truncated`, async () => {
      for (const seed of seeds(59, 1)) {
        const bench = new Bench(seed)
        await bench.open({ segmentBytes: 400, value: 'v', batches: 19 })
        const { log, store, scheduler } = bench
        const clock = new SimClock(scheduler)
        await scheduler.complete(log.sync().then(() => store.checkpoint()))
        let isDone = false
        const rest = () => delay(clock, 0.2).then(() => true)
        const scrubbing = async () => {
          while (!isDone) await log.repair.scrub({ isDue: () => true, rest }).then(rest)
        }
        const truncating = async () => {
          await delay(clock, (seed % 60) / 7)
          await truncate(log)
          isDone = true
        }
        await scheduler.complete(Promise.all([scrubbing(), truncating()]))
        assert.deepEqual([store.probe.corruptReads, ...log.integrity.doubts], [0], `seed ${seed}`)
      }
    })
  }
})
