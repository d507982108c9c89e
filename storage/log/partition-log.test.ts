import assert from 'node:assert/strict'
import { SILENT } from '../../base/logger.ts'
import { SimClock } from '../../base/sim/clock.ts'
import { SimDisk } from '../../base/sim/disk.ts'
import { SimRandom } from '../../base/sim/random.ts'
import { Scheduler } from '../../base/sim/scheduler.ts'
import { assertCovered, seeds, shortOrLong } from '../../base/testing/test-run.ts'
import { decodeBatches, encodeBatch } from '../../base/wire/batch/records.ts'
import { DEFAULT_LOG_CONFIG, type LogConfig } from './config.ts'
import { LogShared } from './files/shared-resources.ts'
import { AppendOutcome, PartitionLog, ReadPlan } from './partition-log.ts'
import { LogProbe } from './probe.ts'

const SEEDS = seeds(shortOrLong(20, 60))
const STEPS = 80
const DIRECTORY = 'data/t-0'
const EVERYTHING = Number.MAX_SAFE_INTEGER

/** One log on a simulated disk, and the array that models its contents. */
class Bench {
  readonly random: SimRandom
  readonly disk: SimDisk
  readonly scheduler = new Scheduler()
  readonly clock = new SimClock(this.scheduler)
  readonly probe = new LogProbe()
  readonly config: LogConfig
  readonly outcome = new AppendOutcome()
  log!: PartitionLog
  /** The value of each record, by offset. */
  values: string[] = []
  recoveryPoint = 0
  epoch = 0
  next = 0
  /** The number of reads whose size the index predicted. */
  promised = 0

  constructor(seed: number, config: Partial<LogConfig> = {}) {
    this.random = new SimRandom(seed)
    this.disk = new SimDisk({ random: this.random.split('disk') })
    this.config = { ...DEFAULT_LOG_CONFIG, segmentBytes: 2048, indexIntervalBytes: 200, ...config }
    this.disk.makeDirectory('data')
  }

  async open(isCleanShutdown = false): Promise<void> {
    await this.disk.syncDirectory('')
    const { disk, clock, probe } = this
    const checkpoints = {
      lower: async () => {},
      markDirty: async () => {},
      saveStart: async () => true,
      restart: async () => {},
    }
    const shared = new LogShared(disk, probe, { checkpoints })
    this.epoch++
    this.log = await PartitionLog.open({
      directory: DIRECTORY,
      topic: 't',
      partition: 0,
      config: this.config,
      recoveryPoint: this.recoveryPoint,
      logStartOffset: 0,
      isCleanShutdown,
      deps: { disk, clock, logger: SILENT, probe, maybe: () => false, shared },
    })
  }

  append(count: number, padding = 0, timestampMs = this.clock.nowMs()): number {
    const records = Array.from({ length: count }, () => ({
      timestampMs,
      key: null,
      value: Buffer.from(`${this.next++}${'.'.repeat(padding)}`),
    }))
    const batch = encodeBatch(records)
    const context = {
      leaderEpoch: this.epoch,
      nowMs: this.clock.nowMs(),
      origin: 'client' as const,
      allowsZstd: true,
    }
    this.log.append(batch, 0, batch.length, context, this.outcome)
    if (this.outcome.error === 0) {
      assert.equal(this.outcome.firstOffset, this.values.length)
      for (const { value } of records) this.values.push(value.toString())
    }
    return this.outcome.error
  }

  async checkpoint(): Promise<void> {
    await this.log.upkeep.checkpoint()
    this.recoveryPoint = this.log.upkeep.recoveryPoint
    this.log.offsets.recoveryPointSaved(this.recoveryPoint)
  }

  /** Reads the log from an offset on. */
  read(fromOffset: number): { offset: number; value: string }[] {
    const plan = new ReadPlan()
    const target = Buffer.alloc(1_000_000)
    const found: { offset: number; value: string }[] = []
    for (let at = fromOffset; at < this.log.acceptedOffset; at = plan.nextOffset) {
      this.log.reader.locate(at, EVERYTHING, plan)
      assert.equal(plan.error, 0)
      const length = this.log.reader.copy(plan, EVERYTHING, target, 0, target.length)
      assert.ok(length > 0, `nothing at ${at}`)
      for (const { offset, value } of decodeBatches(target, 0, length)) {
        if (offset >= at) found.push({ offset, value: value!.toString() })
      }
    }
    return found
  }

  compare(): void {
    const from = this.values.length === 0 ? 0 : this.random.below(this.values.length)
    const expected = this.values
      .slice(from, this.log.acceptedOffset)
      .map((value, at) => ({ offset: from + at, value }))
    assert.deepEqual(this.read(from), expected)
    if (expected.length > 0) this.#readPromised(from)
  }

  /**
   * Checks that the size which the index predicts is exact, and ends with a batch below the limit.
   */
  #readPromised(from: number): void {
    const { log, random } = this
    const plan = new ReadPlan()
    const upTo = random.between(from + 1, log.acceptedOffset)
    log.reader.locate(from, upTo, plan)
    const bytes = log.reader.wholeBytes(plan, upTo, random.below(4000))
    if (bytes <= 0) return
    this.promised++
    assert.equal(log.reader.copy(plan, upTo, Buffer.alloc(bytes), 0, bytes), bytes)
    assert.ok(plan.nextOffset <= upTo)
  }

  /** After a failure the log is a prefix of the model, and nothing below `least` is missing. */
  async reopen(least: number): Promise<void> {
    await this.open()
    assert.ok(this.log.logEndOffset >= least, `${this.log.logEndOffset} < ${least}`)
    assert.ok(this.log.logEndOffset <= this.values.length)
    this.values.length = this.log.logEndOffset
    this.compare()
  }
}

async function step(bench: Bench): Promise<void> {
  const { random, log } = bench
  const choice = random.below(100)
  if (choice < 50) assert.equal(bench.append(1 + random.below(5), random.below(60)), 0)
  else if (choice < 53) assert.equal(bench.append(1, 40_000), 0)
  else if (choice < 65) log.write()
  else if (choice < 75) {
    log.write()
    await log.sync()
  } else if (choice < 82) await bench.checkpoint()
  else if (choice < 90) {
    log.write()
    bench.compare()
  } else if (choice < 93) {
    const { acceptedOffset } = log
    bench.disk.killProcess()
    await bench.reopen(acceptedOffset)
  } else if (choice < 97) {
    const { syncedOffset } = log
    bench.disk.powerLoss()
    await bench.reopen(syncedOffset)
  } else {
    await log.close()
    bench.recoveryPoint = bench.values.length
    await bench.open(true)
    assert.equal(bench.log.logEndOffset, bench.values.length)
  }
}

describe('storage/log/partition-log', () => {
  it(`matches the model in ${SEEDS.length} histories of appends, rolls and crashes`, async () => {
    let promised = 0
    for (const seed of SEEDS) {
      const bench = new Bench(seed)
      try {
        await bench.open()
        for (let i = 0; i < STEPS; i++) await step(bench)
        bench.log.write()
        bench.compare()
        promised += bench.promised
      } catch (error) {
        throw new Error(`seed ${seed}: ${(error as Error).message}`, { cause: error })
      }
    }
    assertCovered(promised > 100, `${promised} reads of a known size`)
  })

  it('returns the original offsets for a duplicate batch, also after a crash', async () => {
    const bench = new Bench(1)
    await bench.open()
    const send = (baseSequence: number) => {
      const record = { timestampMs: bench.clock.nowMs(), key: null, value: Buffer.from('v') }
      const batch = encodeBatch([record], { producerId: 7, producerEpoch: 0, baseSequence })
      const context = {
        leaderEpoch: bench.epoch,
        nowMs: bench.clock.nowMs(),
        origin: 'client' as const,
        allowsZstd: true,
      }
      bench.log.append(batch, 0, batch.length, context, bench.outcome)
      return [bench.outcome.error, bench.outcome.firstOffset, bench.outcome.isDuplicate]
    }
    assert.deepEqual(send(0), [0, 0, false])
    assert.deepEqual(send(1), [0, 1, false])
    assert.deepEqual(send(0), [0, 0, true])
    assert.equal(send(5)[0], 45)
    bench.log.write()
    bench.disk.killProcess()
    await bench.open()
    assert.deepEqual(send(1), [0, 1, true])
    assert.deepEqual(send(2), [0, 2, false])
  })

  it('rejects appends on a full disk, and resumes when there is space', async () => {
    const bench = new Bench(2)
    await bench.open()
    assert.equal(bench.append(3), 0)
    bench.log.write()
    bench.disk.fault = (operation) => (operation === 'write' ? 'ENOSPC' : undefined)
    assert.equal(bench.append(2), 0)
    assert.throws(() => bench.log.write(), { code: 'ENOSPC' })
    bench.values.length = bench.log.logEndOffset
    assert.equal(bench.log.logEndOffset, 3)
    bench.compare()
    bench.disk.fault = () => undefined
    await new Promise((resolve) => setImmediate(resolve))
    assert.equal(bench.append(2), 0)
    bench.log.write()
    assert.equal(bench.log.acceptedOffset, 5)
    bench.compare()
  })

  it('retries a failed cleanup at the next append', async () => {
    const bench = new Bench(4)
    await bench.open()
    assert.equal(bench.append(3), 0)
    bench.log.write()
    let repairs = 0
    bench.disk.fault = (operation) => {
      if (operation === 'write') return 'ENOSPC'
      return operation === 'truncate' && ++repairs < 1000 ? 'EMFILE' : undefined
    }
    assert.equal(bench.append(2), 0)
    assert.throws(() => bench.log.write(), { code: 'ENOSPC' })
    bench.values.length = bench.log.logEndOffset
    await new Promise((resolve) => setImmediate(resolve))
    assert.equal(repairs, 1)
    assert.equal(bench.append(1), 56)
    await new Promise((resolve) => setImmediate(resolve))
    assert.equal(repairs, 2)
    bench.disk.fault = () => undefined
    assert.equal(bench.append(1), 56)
    await new Promise((resolve) => setImmediate(resolve))
    assert.equal(bench.append(1), 0)
    bench.log.write()
    bench.compare()
  })

  it('accepts no writes after a failed fsync', async () => {
    const bench = new Bench(3)
    await bench.open()
    bench.append(1)
    bench.log.write()
    bench.disk.fault = (operation) => (operation === 'sync' ? 'EIO' : undefined)
    await assert.rejects(bench.log.sync(), { code: 'EIO' })
    bench.disk.fault = () => undefined
    assert.equal(bench.append(1), 56)
  })

  it('never serves a flipped byte', async () => {
    for (const seed of seeds(60)) {
      const bench = new Bench(seed)
      await bench.open()
      for (let i = 0; i < 30; i++) bench.append(2, 20)
      bench.log.write()
      await bench.log.sync()
      const path = `${DIRECTORY}/00000000000000000000.log`
      bench.disk.flip(path, bench.random.below(bench.disk.sizeOf(path)))
      const plan = new ReadPlan()
      const target = Buffer.alloc(100_000)
      for (let at = 0; at < bench.values.length; at++) {
        bench.log.reader.locate(at, EVERYTHING, plan)
        if (plan.error !== 0) continue
        let length = 0
        try {
          length = bench.log.reader.copy(plan, EVERYTHING, target, 0, target.length)
        } catch {
          continue // reported, and not served
        }
        for (const { offset, value } of decodeBatches(target, 0, length)) {
          assert.equal(value!.toString(), bench.values[offset], `seed ${seed}`)
        }
      }
    }
  })

  it('reports how many torn or corrupt bytes recovery truncated', async () => {
    const bench = new Bench(5)
    await bench.open()
    for (let i = 0; i < 3; i++) bench.append(2, 20)
    bench.log.write()
    await bench.log.sync()
    bench.disk.killProcess()
    await bench.reopen(6)
    assert.equal(bench.log.integrity.has('truncated'), false)
    const path = `${DIRECTORY}/00000000000000000000.log`
    bench.disk.flip(path, bench.disk.sizeOf(path) - 1)
    bench.disk.killProcess()
    await bench.reopen(4)
    assert.equal(bench.log.logEndOffset, 4)
    assert.ok(bench.log.integrity.has('truncated'))
  })

  it('reports a truncation if only corrupt records had the lost epochs', async () => {
    const bench = new Bench(5)
    await bench.open()
    for (let i = 0; i < 3; i++) bench.append(2, 20)
    bench.log.write()
    await bench.log.sync()
    await bench.checkpoint()
    bench.disk.flip(`${DIRECTORY}/00000000000000000000.log`, 100)
    bench.disk.killProcess()
    await bench.open()
    assert.deepEqual(
      [bench.log.integrity.holes.length, bench.log.integrity.find('truncated')?.bytes ?? 0],
      [1, 0],
      'the epochs are known',
    )
    bench.disk.flip(`${DIRECTORY}/leader-epoch-checkpoint`, 0)
    bench.disk.killProcess()
    await bench.open()
    assert.equal(bench.log.logEndOffset, 6)
    assert.ok(bench.log.integrity.has('truncated'))
  })

  it('says whether the records below a limit continue in another segment', async () => {
    const bench = new Bench(4)
    await bench.open()
    for (let i = 0; i < 100; i++) bench.append(1, 100)
    bench.log.write()
    const plan = new ReadPlan()
    const spans = (from: number, to: number) => {
      bench.log.reader.locate(from, to, plan)
      return plan.spansSegments
    }
    assert.deepEqual([spans(0, 100), spans(0, 1), spans(99, 100)], [true, false, false])
  })

  it('deletes old segments by size, and advances the log start offset', async () => {
    const bench = new Bench(4, { retentionBytes: 5000 })
    await bench.open()
    for (let i = 0; i < 100; i++) bench.append(1, 100)
    bench.log.write()
    await bench.log.sync()
    await bench.checkpoint()
    const before = bench.log.segmentCount()
    await bench.log.upkeep.maintain(bench.clock.nowMs(), bench.log.logEndOffset)
    assert.ok(bench.log.segmentCount() < before)
    assert.ok(bench.log.logStartOffset > 0)
    const plan = new ReadPlan()
    bench.log.reader.locate(0, EVERYTHING, plan)
    assert.equal(plan.error, 1)
    assert.equal(bench.read(bench.log.logStartOffset)[0]!.offset, bench.log.logStartOffset)
  })

  it('keeps records that are appended while retention deletes all others', async () => {
    const bench = new Bench(7, { retentionMs: 1000 })
    await bench.open()
    for (let i = 0; i < 100; i++) bench.append(1, 100)
    bench.log.write()
    await bench.log.sync()
    await bench.checkpoint()
    assert.ok(bench.log.segmentCount() > 2)
    const expired = bench.log.logEndOffset
    const nowMs = bench.clock.nowMs() + 5000
    let isDone = false
    const maintained = bench.log.upkeep.maintain(nowMs, expired).then(() => {
      isDone = true
    })
    // Append at every point where retention yields.
    for (let turns = 0; !isDone && turns < 10_000; turns++) {
      if (bench.log.logStartOffset > 0 && bench.log.logEndOffset === expired) {
        bench.append(1, 0, nowMs)
        bench.log.write()
      }
      await null
    }
    await maintained
    assert.equal(bench.log.logEndOffset, expired + 1, 'one was appended meanwhile')
    assert.ok(bench.log.logStartOffset <= expired)
    assert.equal(bench.read(expired)[0]!.value, bench.values[expired])
  })
})
