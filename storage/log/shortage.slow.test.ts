/** Running out of disk space or file descriptors at every step of the operations on a log. */
import assert from 'node:assert/strict'
import type { StorageCode } from '../../base/errors.ts'
import { SILENT } from '../../base/logger.ts'
import { SimClock } from '../../base/sim/clock.ts'
import { type DiskOperation, SimDisk } from '../../base/sim/disk.ts'
import { SimRandom } from '../../base/sim/random.ts'
import { Scheduler } from '../../base/sim/scheduler.ts'
import { SEED } from '../../base/testing/test-run.ts'
import { decodeBatches, encodeBatch } from '../../base/wire/batch/records.ts'
import { KAFKA_STORAGE_ERROR, NONE } from '../../base/wire/errors.ts'
import { DEFAULT_LOG_CONFIG, type LogConfig } from './config.ts'
import { AppendOutcome, type PartitionLog, ReadPlan } from './partition-log.ts'
import { encodeMarker } from './producers/transaction-index.ts'
import { LogStore } from './store/store.ts'

const TOPIC_ID = 'AAAAAAAAAAAAAAAAAAAAAQ'
const AFFECTED: Record<'ENOSPC' | 'EMFILE', readonly DiskOperation[]> = {
  ENOSPC: ['write', 'rename', 'makeDirectory'],
  EMFILE: ['open', 'list', 'syncDirectory'],
}
const SHORTAGES = ['ENOSPC', 'EMFILE'] as const

class Bench {
  readonly scheduler = new Scheduler()
  readonly clock = new SimClock(this.scheduler)
  readonly random = new SimRandom(SEED)
  readonly disk = new SimDisk({ random: this.random.split('disk'), scheduler: this.scheduler })
  config: LogConfig = { ...DEFAULT_LOG_CONFIG, segmentBytes: 400, fileDeleteDelayMs: 0 }
  store!: LogStore
  epoch = 0

  /** Creates a log with `count` durable records of two leader epochs. */
  static async filled(count: number, config: Partial<LogConfig> = {}): Promise<Bench> {
    const bench = new Bench()
    bench.config = { ...bench.config, ...config }
    await bench.open()
    const options = { topic: 't', partition: 0, topicId: TOPIC_ID, config: bench.config }
    await bench.complete(bench.store.create(options))
    for (let i = 0; i < count; i++) {
      if (i === count - 2) bench.epoch++
      assert.equal(bench.append(), NONE)
    }
    bench.log.write()
    await bench.complete(bench.log.sync())
    await bench.complete(bench.store.checkpoint())
    return bench
  }

  async open(): Promise<void> {
    const { disk, clock, random } = this
    const deps = { disk, clock, random, logger: SILENT, maybe: () => false }
    this.store = await this.complete(LogStore.open({ directories: ['/data'], deps }))
    await this.complete(this.store.openLogs(() => this.config))
  }

  get log(): PartitionLog {
    return this.store.get('t', 0)!
  }

  complete<T>(promise: Promise<T>): Promise<T> {
    return this.scheduler.complete(promise)
  }

  wait(delayMs: number): Promise<void> {
    return this.complete(new Promise((resolve) => this.clock.after(delayMs, resolve)))
  }

  append(producerId = -1, baseSequence = 0): number {
    const value = Buffer.from(String(this.log.logEndOffset))
    const record = { timestampMs: this.clock.nowMs(), key: Buffer.from('key'), value }
    const producer = { producerId, producerEpoch: 0, baseSequence, isTransactional: true }
    return this.#append(encodeBatch([record], producerId < 0 ? {} : producer), 'client')
  }

  commit(producerId: number): number {
    const marker = { producerId, producerEpoch: 0, coordinatorEpoch: 0, timestampMs: 1 }
    return this.#append(encodeMarker({ ...marker, isAbort: false }), 'coordinator')
  }

  #append(batch: Buffer, origin: 'client' | 'coordinator'): number {
    const context = { leaderEpoch: this.epoch, nowMs: this.clock.nowMs(), origin, allowsZstd: true }
    const outcome = new AppendOutcome()
    this.log.append(batch, 0, batch.length, context, outcome)
    return outcome.error
  }

  /** Returns the values of all records, which are their offsets. */
  values(): number[] {
    const { log } = this
    const plan = new ReadPlan()
    const target = Buffer.alloc(65_536)
    const values: number[] = []
    for (let offset = log.logStartOffset; offset < log.logEndOffset; offset = plan.nextOffset) {
      log.reader.locate(offset, log.logEndOffset, plan)
      assert.equal(plan.error, NONE)
      const bytes = log.reader.copy(plan, log.logEndOffset, target, 0, target.length)
      for (const { value } of decodeBatches(target.subarray(0, bytes))) values.push(Number(value))
    }
    return values
  }

  /** Starts a shortage after `skipped` affected operations. It lasts for three seconds. */
  runOut(code: keyof typeof AFFECTED, skipped = 0): { hasBegun: boolean } {
    const shortage = { hasBegun: false }
    let left = skipped
    this.disk.fault = (operation) => {
      if (!AFFECTED[code].includes(operation) || left-- > 0) return undefined
      if (!shortage.hasBegun) this.clock.after(3000, () => this.heal())
      shortage.hasBegun = true
      return code
    }
    return shortage
  }

  fail(code: StorageCode, ...operations: DiskOperation[]): void {
    this.disk.fault = (operation) => (operations.includes(operation) ? code : undefined)
  }

  heal(): void {
    this.disk.fault = () => undefined
  }

  /** Checks that the log takes a record, and that it has `expected` and that one after a crash. */
  async assertRecovered(expected: number[]): Promise<void> {
    this.heal()
    await this.wait(200)
    const all = [...expected, this.log.logEndOffset]
    assert.equal(this.append(), NONE)
    this.log.write()
    await this.complete(this.log.sync())
    assert.deepEqual(this.values(), all)
    this.disk.powerLoss()
    await this.open()
    assert.deepEqual(this.values(), all)
    assert.deepEqual(this.log.integrity.holes, [])
    assert.equal(this.log.latestEpoch, this.epoch)
  }
}

const range = (count: number) => Array.from({ length: count }, (_, index) => index)

describe('storage/log/shortage', () => {
  const operations: Record<string, (bench: Bench) => [() => Promise<unknown>, number[]]> = {
    'a truncation': ({ log }) => [() => log.truncateTo(7), range(7)],
    'a full truncation': ({ log }) => [() => log.truncateFullyAndStartAt(50), []],
    'a sync after a roll': (bench) => {
      for (let i = 0; i < 6; i++) bench.append()
      bench.log.write()
      return [() => bench.log.sync(), range(26)]
    },
  }
  for (const code of SHORTAGES) {
    for (const [name, prepare] of Object.entries(operations)) {
      // A sync of this log writes nothing, so it needs only descriptors.
      if (code === 'ENOSPC' && name.includes('sync')) continue
      it(`completes ${name} when ${code} begins at any step`, async () => {
        for (let skipped = 0; ; skipped++) {
          const bench = await Bench.filled(20)
          const [run, expected] = prepare(bench)
          const shortage = bench.runOut(code, skipped)
          await bench.complete(run())
          await bench.assertRecovered(expected)
          if (shortage.hasBegun) continue
          assert.ok(skipped > 0, 'the shortage affects the operation')
          return
        }
      })
    }
  }

  it('stays online when descriptors run out at any step of a compaction', async () => {
    for (let skipped = 0; ; skipped++) {
      const bench = await Bench.filled(12, { isCompacted: true, isDeleted: false })
      bench.store.startMaintenance((log) => log.logEndOffset)
      await bench.wait(14_000)
      const shortage = bench.runOut('EMFILE', skipped)
      await bench.wait(10_000)
      assert.equal(bench.log.work.failure, undefined)
      if (shortage.hasBegun) continue
      assert.ok(bench.log.compactions > 0)
      return
    }
  })

  it('truncates above the checkpoints without needing disk space', async () => {
    const bench = await Bench.filled(20)
    bench.epoch++
    bench.append()
    bench.log.write()
    bench.fail('ENOSPC', 'write')
    await bench.complete(bench.log.truncateTo(20))
    await bench.assertRecovered(range(20))
  })

  it('goes offline after a failed fsync, even if it reports ENOSPC during a shortage', async () => {
    const bench = await Bench.filled(4)
    for (let i = 0; i < 6; i++) bench.append()
    bench.log.write()
    bench.disk.fault = (operation) => {
      if (operation === 'syncDirectory') return 'EMFILE'
      return operation === 'sync' ? 'ENOSPC' : undefined
    }
    await assert.rejects(bench.complete(bench.log.sync()), { code: 'ENOSPC' })
    bench.heal()
    await bench.wait(2000)
    assert.equal(bench.append(), KAFKA_STORAGE_ERROR)
    assert.ok(bench.log.isFailed)
  })

  for (const how of ['close', 'delete'] as const) {
    it(`does not let a waiting truncation block a ${how}`, async () => {
      const bench = await Bench.filled(20)
      bench.fail('ENOSPC', 'write')
      const truncation = assert.rejects(bench.log.truncateTo(7), { code: 'ENOSPC' })
      await bench.wait(1000)
      await bench.complete(how === 'close' ? bench.store.close() : bench.store.delete('t', 0))
      await truncation
    })
  }

  it('frees the space of a log that was deleted while descriptors were short', async () => {
    const bench = await Bench.filled(20)
    bench.runOut('EMFILE')
    await bench.complete(bench.store.delete('t', 0))
    await bench.wait(5000)
    assert.deepEqual(
      bench.disk.list('/data').filter(({ isDirectory }) => isDirectory),
      [],
    )
  })

  it('applies retention on a full disk although the active segment cannot roll', async () => {
    const bench = await Bench.filled(20, { retentionMs: 1000, segmentMs: 1000 })
    await bench.wait(5000)
    bench.fail('ENOSPC', 'write')
    await bench.complete(Promise.allSettled([bench.log.upkeep.maintain(bench.clock.nowMs(), 20)]))
    assert.equal(bench.log.segmentCount(), 1)
  })

  it('deletes expired segments although the disk is too full for a rename', async () => {
    const bench = await Bench.filled(20, { retentionMs: 1000 })
    const segments = () => bench.disk.list('/data/t-0').filter(({ name }) => name.includes('.log'))
    assert.ok(segments().length > 2)
    await bench.wait(5000)
    bench.fail('ENOSPC', 'rename', 'write')
    await bench.complete(Promise.allSettled([bench.log.upkeep.maintain(bench.clock.nowMs(), 20)]))
    assert.equal(segments().length, 1)
  })

  it('keeps released space from producers until the disk has more', async () => {
    const bench = await Bench.filled(2)
    await bench.wait(2000)
    const { disk } = bench
    disk.quotaBytes = disk.usedBytes()
    bench.append()
    assert.throws(() => bench.log.write(), { code: 'ENOSPC' })
    disk.quotaBytes += 1000
    await bench.wait(1000)
    assert.equal(bench.append(), KAFKA_STORAGE_ERROR)
    disk.quotaBytes += 1_000_000
    await bench.assertRecovered(range(2))
  })

  it('never exposes an open transaction while it rebuilds after a failed write', async () => {
    const bench = await Bench.filled(3, { segmentBytes: 100_000 })
    const { log } = bench
    bench.append(7, 0)
    log.write()
    bench.fail('ENOSPC', 'write')
    bench.append(7, 1)
    assert.throws(() => log.write(), { code: 'ENOSPC' })
    const seen = new Set<number>()
    // The rebuild reads the log, so every disk operation is a moment in the middle of it.
    bench.disk.fault = () => void seen.add(log.lastStableOffset(4))
    await bench.wait(1000)
    assert.deepEqual([...seen], [3])
    assert.equal(bench.append(7, 1), NONE)
  })

  it('remembers a transaction whose marker is not replicated yet across a rebuild', async () => {
    const bench = await Bench.filled(3)
    const { log } = bench
    bench.append(7)
    bench.commit(7)
    for (let i = 0; i < 10; i++) bench.append()
    await bench.complete(log.truncateTo(14))
    assert.equal(log.lastStableOffset(4), 3)
  })
})
