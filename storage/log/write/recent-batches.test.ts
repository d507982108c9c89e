import assert from 'node:assert/strict'
import { StorageError } from '../../../base/errors.ts'
import { SILENT } from '../../../base/logger.ts'
import { SimClock } from '../../../base/sim/clock.ts'
import { SimDisk } from '../../../base/sim/disk.ts'
import { SimRandom } from '../../../base/sim/random.ts'
import { Scheduler } from '../../../base/sim/scheduler.ts'
import { SEED, seeds, shortOrLong } from '../../../base/testing/test-run.ts'
import { decodeBatches, encodeBatch } from '../../../base/wire/batch/records.ts'
import { DEFAULT_LOG_CONFIG } from '../config.ts'
import { AppendOutcome, PartitionLog, ReadPlan } from '../partition-log.ts'
import { LogStore } from '../store/store.ts'
import { LogFixture } from './testing/log-fixture.ts'

const segmentOf = (partition: number) => `/data/t-${partition}/${'0'.repeat(20)}.log`
const valuesIn = (bytes: Buffer, length = bytes.length) =>
  decodeBatches(bytes, 0, length).map(({ value }) => String(value))

/** A store whose logs hold their appends, as those of replicas do under acks=all. */
class Fixture {
  readonly scheduler = new Scheduler()
  readonly random: SimRandom
  readonly disk: SimDisk
  readonly partitions: number[]
  /** The values in each log, and how many of them are durable. */
  readonly values: string[][]
  readonly durable: number[]
  /** The values of a failed write, which may stay in the file until the next append. */
  readonly #failed: string[][]
  store!: LogStore
  recentBytes = 1 << 20
  #life = 0
  #count = 0

  constructor(seed: number, partitions: number) {
    this.random = new SimRandom(seed)
    this.disk = new SimDisk({ random: this.random.split('disk'), scheduler: this.scheduler })
    this.partitions = Array.from({ length: partitions }, (_, i) => i)
    this.values = this.partitions.map(() => [])
    this.durable = this.partitions.map(() => 0)
    this.#failed = this.partitions.map(() => [])
  }

  async start() {
    await this.open()
    for (const partition of this.partitions) {
      const options = { topic: 't', partition, topicId: 'A'.repeat(22), config: DEFAULT_LOG_CONFIG }
      await this.scheduler.complete(this.store.create(options))
    }
    // The journal is created on first use, and grows with what logs hold.
    for (let round = 0; round < 10; round++) {
      await this.write(this.partitions)
      await this.scheduler.runFor(round === 0 ? 2000 : 10)
    }
    await this.scheduler.runFor(500)
    // Logs hold records only while the free space has just been measured.
    await this.write(this.partitions)
    await this.scheduler.runFor(10)
    return this
  }

  async open() {
    const life = ++this.#life
    const clock = new SimClock(this.scheduler, { run: (act) => life === this.#life && act() })
    const { disk, random, recentBytes } = this
    const deps = { disk, clock, random, logger: SILENT, maybe: () => false }
    const journal = { isEnabled: true, runId: 'run', lastRunOf: () => 'run' }
    const options = { directories: ['/data'], deps, journal, recentBytes }
    this.store = await this.scheduler.complete(LogStore.open(options))
    await this.scheduler.complete(this.store.openLogs(() => DEFAULT_LOG_CONFIG))
    this.store.startMaintenance(() => 0)
  }

  log(partition: number): PartitionLog {
    const log = this.store.get('t', partition)
    assert.ok(log !== undefined, `partition ${partition} is open`)
    return log
  }

  append(partition: number, sizeBytes: number): boolean {
    const value = `${this.#count++}`.padEnd(sizeBytes, '.')
    const batch = encodeBatch([{ timestampMs: 1, key: null, value: Buffer.from(value) }])
    const context = { leaderEpoch: 0, nowMs: 1, origin: 'client' as const, allowsZstd: true }
    const outcome = new AppendOutcome()
    this.log(partition).append(batch, 0, batch.length, context, outcome)
    if (outcome.error !== 0) return false
    this.values[partition]!.length = outcome.firstOffset
    this.values[partition]!.push(value)
    this.#failed[partition] = []
    return true
  }

  /** Ends a turn for one log. Resolves when its records are durable. */
  async commit(partition: number, mayDefer = true) {
    const log = this.log(partition)
    const life = this.#life
    try {
      log.write(mayDefer)
    } catch (error) {
      if (!(error instanceof StorageError)) throw error
    }
    this.#failed[partition]!.push(...this.values[partition]!.splice(log.logEndOffset))
    const syncedOffset = await log.sync().catch(() => 0)
    if (life !== this.#life) return
    this.durable[partition] = Math.max(this.durable[partition]!, syncedOffset)
  }

  write(partitions: number[], sizeBytes = 100) {
    for (const partition of partitions) assert.ok(this.append(partition, sizeBytes))
    return this.scheduler.complete(Promise.all(partitions.map((one) => this.commit(one))))
  }

  isHeld(partition: number): boolean {
    return this.disk.sizeOf(segmentOf(partition)) < this.log(partition).sizeBytes()
  }

  async read(partition: number, isAsync = false): Promise<string[]> {
    const log = this.log(partition)
    const plan = new ReadPlan()
    const target = Buffer.alloc(log.sizeBytes())
    const upTo = log.acceptedOffset
    log.reader.locate(0, upTo, plan)
    assert.equal(plan.error, 0)
    const count = isAsync
      ? await this.scheduler.complete(log.reader.copyAsync(plan, upTo, target, 0, target.length))
      : log.reader.copy(plan, upTo, target, 0, target.length)
    return valuesIn(target, count)
  }

  /** Starts a new process, and checks that every durable record is there. */
  async restart() {
    await this.open()
    for (const partition of this.partitions) {
      const found = await this.read(partition)
      assert.ok(found.length >= this.durable[partition]!, `partition ${partition} lost records`)
      const appended = [...this.values[partition]!, ...this.#failed[partition]!.splice(0)]
      assert.deepEqual(found, appended.slice(0, found.length))
      this.values[partition] = found
    }
  }

  fillDisk(): void {
    this.disk.quotaBytes = this.disk.usedBytes()
  }
}

describe('storage/log/write/recent-batches', () => {
  it('acknowledges small appends without touching a file of any partition', async () => {
    const fixture = await new Fixture(1, 20).start()
    const touched = new Set<string>()
    fixture.disk.fault = (_operation, path) => void touched.add(path)
    for (let round = 0; round < 5; round++) await fixture.write(fixture.partitions)
    assert.deepEqual(
      [...touched].filter((path) => path.includes('/t-')),
      [],
    )
    for (const partition of fixture.partitions) {
      assert.deepEqual(await fixture.read(partition), fixture.values[partition])
    }
    fixture.disk.killProcess()
    await fixture.restart()
  })

  it('serves whole batches from memory for as long as the ring has them', async () => {
    const fixture = await LogFixture.of('', {}, { recentBytes: 2048 })
    const { recent } = fixture.log
    const record = { timestampMs: 1, key: null, value: Buffer.from('a') }
    const batch = encodeBatch([record, record])
    recent.onCommitted(0)
    for (let end = 2; end <= 80; end += 2) {
      fixture.append(batch)
      fixture.log.write()
      assert.equal(recent.bytesFrom(end - 2, end, 0), batch.length)
      assert.deepEqual(
        [recent.bytesFrom(end - 2, end - 1, 999), recent.bytesFrom(end - 2, 0, 999)],
        [0, 0],
      )
      for (let offset = 0; offset <= end; offset++) {
        const target = Buffer.alloc(recent.bytesFrom(offset, end, 0))
        if (target.length === 0) continue
        assert.equal(recent.copy(offset, target.length, target, 0), offset + 2)
        assert.equal(Number(target.readBigInt64BE()), offset)
      }
    }
    recent.onCommitted(80)
    assert.equal(recent.bytesFrom(78, 80, 0), 0)
  })

  it('writes a batch before the ring overwrites it, and a large batch only once', async () => {
    const small = await LogFixture.of('', {}, { recentBytes: 2048 })
    const values = Array.from({ length: 60 }, (_, i) => `${i},`)
    await small.commit(...values)
    assert.equal(small.read(), values.join(''))
    const large = await LogFixture.of('', {}, { recentBytes: 1 << 20 })
    large.append('a'.repeat(40_000), { isAwaited: true })
    assert.equal(large.log.recent.bytesFrom(0, 1, 0), large.log.sizeBytes())
    const file = large.segmentAt(0).file.use()
    const write = file.write.bind(file)
    let writtenBytes = file.size()
    file.write = (source, start, end, position) => {
      writtenBytes += end - start
      write(source, start, end, position)
    }
    await large.commit('b')
    assert.equal(writtenBytes, large.log.sizeBytes())
  })

  it("keeps one log's batches while another log goes around the ring", async () => {
    const fixture = await LogFixture.of('', {}, { recentBytes: 2048, hasJournal: true })
    const { log, disk, host, probe, shared } = fixture
    disk.makeDirectory('data/u-0')
    const name = { directory: 'data/u-0', topic: 'u', partition: 0, config: log.config }
    const other = PartitionLog.create({
      ...name,
      deps: { ...host.world, probe, shared },
      async makeDurable() {},
    })
    const random = new SimRandom(SEED)
    // Batches of 128 bytes end exactly at the end of the ring.
    const valueAt = (offset: number): string => `${offset}`.padEnd(58)
    assert.equal(fixture.batch(valueAt(0)).length, 128)
    log.recent.onCommitted(0)
    for (let step = 0; step < 150; step++) {
      fixture.append(valueAt(step))
      if (random.chance(0.3)) log.write(random.chance(0.5))
      for (let i = random.pick([0, 0, 0, 6, 17]); i > 0; i--) {
        const batch = fixture.batch(valueAt(-1), { baseOffset: other.logEndOffset })
        other.appendAsFollower(batch, 0, batch.length)
        other.write()
      }
      if (random.chance(0.3)) log.recent.onCommitted(await fixture.done(log.sync()))
    }
    await fixture.commit()
    host.powerLoss()
    await fixture.restart()
    assert.equal(fixture.read(), Array.from({ length: 150 }, (_, i) => valueAt(i)).join(''))
  })

  it('writes the segments when appends pause, and within seconds if they do not', async () => {
    const fixture = await new Fixture(2, 2).start()
    await fixture.write([0])
    assert.ok(fixture.isHeld(0))
    await fixture.scheduler.runFor(250)
    assert.ok(!fixture.isHeld(0))
    await fixture.write([0])
    for (let ms = 0; ms < 2200; ms += 20) {
      await fixture.write([1])
      await fixture.scheduler.runFor(20)
      if (ms < 1000) assert.ok(fixture.isHeld(0))
    }
    assert.ok(!fixture.isHeld(0))
  })

  it('leaves complete segments and no journal after a clean stop', async () => {
    const fixture = await new Fixture(3, 3).start()
    await fixture.write(fixture.partitions)
    await fixture.scheduler.complete(fixture.store.close())
    assert.ok(!fixture.disk.exists('/data/.journal-0'))
    for (const partition of fixture.partitions) {
      const stored = fixture.disk.durableContent(segmentOf(partition))
      assert.deepEqual(valuesIn(stored), fixture.values[partition])
    }
  })

  it('writes deferred records when the flush policy stops waiting for an fsync', async () => {
    const fixture = await new Fixture(4, 1).start()
    await fixture.write([0])
    fixture.log(0).updateConfig({ ...DEFAULT_LOG_CONFIG, flush: 'none' })
    assert.ok(!fixture.isHeld(0))
  })

  it('gives up journal space if the disk is suddenly full, and then rejects appends', async () => {
    const fixture = await new Fixture(5, 10).start()
    await fixture.write(fixture.partitions, 1000)
    assert.ok(fixture.isHeld(0))
    fixture.fillDisk()
    await fixture.scheduler.runFor(400)
    assert.throws(() => fixture.log(0).write(), { code: 'ENOSPC' })
    for (const partition of fixture.partitions) {
      assert.deepEqual(
        valuesIn(fixture.disk.readFile(segmentOf(partition))),
        fixture.values[partition],
      )
    }
    for (let count = 0; fixture.append(0, 10_000); count++) {
      assert.ok(count < 1000, 'the producer learns of the full disk')
      await fixture.scheduler.complete(fixture.commit(0))
    }
    fixture.disk.powerLoss()
    await fixture.restart()
  })

  it('holds nothing by the time that another program has filled the disk', async () => {
    const fixture = await new Fixture(8, 10).start()
    const { disk, partitions, scheduler } = fixture
    // The other program writes 2 GB a second, and then takes all space that becomes free.
    for (let freeBytes = 2e9; freeBytes > 0; freeBytes -= 2e7) {
      disk.quotaBytes = disk.usedBytes() + freeBytes
      await fixture.write(partitions)
      await scheduler.runFor(10)
    }
    disk.quotaBytes = 0
    disk.killProcess()
    for (const partition of partitions) {
      assert.deepEqual(valuesIn(disk.readFile(segmentOf(partition))), fixture.values[partition])
    }
  })

  it('keeps the journal at a stop while deferred records cannot be written', async () => {
    const fixture = await new Fixture(6, 3).start()
    await fixture.write(fixture.partitions, 1000)
    fixture.disk.fault = (operation, path) =>
      operation === 'write' && path.endsWith('.log') ? 'ENOSPC' : undefined
    await fixture.scheduler.runFor(10_000)
    assert.deepEqual(await fixture.read(1), fixture.values[1])
    await fixture.scheduler.complete(fixture.store.close().catch(() => {}))
    fixture.disk.fault = () => undefined
    fixture.disk.powerLoss()
    await fixture.restart()
  })

  for (const ending of ['stop', 'kill'] as const) {
    it(`serves deferred records after a ${ending} on a disk that stays full`, async () => {
      const fixture = await new Fixture(9, 4).start()
      const { disk, partitions, scheduler } = fixture
      const { quotaBytes } = disk
      await fixture.write(partitions, 1000)
      disk.quotaBytes = 0
      for (let restarts = 0; restarts < 2; restarts++) {
        await scheduler.runFor(20_000)
        if (ending === 'stop') await scheduler.complete(fixture.store.close().catch(() => {}))
        disk.killProcess()
        await fixture.restart()
        assert.ok(fixture.isHeld(0))
        assert.equal(fixture.append(0, 100), false)
      }
      // A truncation waits for the replay, which would otherwise undo it.
      const truncation = fixture.log(1).truncateTo(5)
      await scheduler.runFor(5000)
      disk.quotaBytes = quotaBytes
      await scheduler.complete(truncation)
      fixture.durable[1] = fixture.values[1]!.length = 5
      await scheduler.runFor(20_000)
      for (const partition of partitions) assert.ok(!fixture.isHeld(partition))
      await fixture.write(partitions)
      disk.powerLoss()
      await fixture.restart()
      assert.equal(fixture.log(1).logEndOffset, 6)
    })
  }

  it('takes only its own log offline if a late write fails', async () => {
    const fixture = new Fixture(7, 2)
    fixture.recentBytes = 16_384
    await fixture.start()
    await fixture.write([0, 1])
    fixture.disk.fault = (operation, path) =>
      operation === 'write' && path === segmentOf(0) ? 'EIO' : undefined
    for (let round = 0; round < 50; round++) await fixture.write([1], 1000)
    assert.deepEqual([fixture.log(0).isFailed, fixture.log(1).isFailed], [true, false])
    await fixture.scheduler.runFor(70_000)
    fixture.disk.fault = () => undefined
    fixture.disk.killProcess()
    await fixture.restart()
  })

  it('keeps every record if the process is killed just after a partial write', async () => {
    await runHistory(268_170_722)
  })

  const SEEDS = seeds(shortOrLong(6, 25))
  it(`keeps every record in ${SEEDS.length} histories with full disks and crashes`, async () => {
    let deferred = 0
    for (const seed of SEEDS) {
      deferred += await runHistory(seed).catch((cause) => {
        throw new Error(`seed ${seed}: ${cause.message}`, { cause })
      })
    }
    assert.ok(deferred > 10 * SEEDS.length, `records were deferred in only ${deferred} steps`)
  }).timeout(120_000 + 1500 * SEEDS.length)
})

/** Returns the number of steps after which a log deferred records. */
async function runHistory(seed: number): Promise<number> {
  const fixture = new Fixture(seed, 1 + (seed % 7))
  const { random, disk, scheduler, partitions } = fixture
  fixture.recentBytes = random.pick([4096, 30_000, 1 << 20])
  await fixture.start()
  const { quotaBytes } = disk
  let deferred = 0
  for (let life = 0; life < 3; life++) {
    const fullAt = random.below(120)
    for (const partition of partitions) fixture.log(partition).recent.onCommitted(0)
    for (let step = 0; step < 80; step++) {
      if (step === fullAt) fixture.fillDisk()
      // Another program may also take all the space that becomes free.
      if (step === fullAt && random.chance(0.5)) disk.quotaBytes = 0
      const chosen = Array.from({ length: random.between(1, 8) }, () => random.pick(partitions))
      for (const partition of chosen) {
        fixture.append(partition, random.chance(0.01) ? 40_000 : random.between(1, 500))
      }
      for (const partition of new Set(chosen)) void fixture.commit(partition, random.chance(0.95))
      await scheduler.runFor(random.pick([0.1, 1, 5, 30]))
      if (partitions.some((partition) => fixture.isHeld(partition))) deferred++
      await checkReads(fixture, random.pick(partitions))
    }
    if (disk.quotaBytes === 0 || random.chance(0.5)) disk.killProcess()
    else disk.powerLoss()
    // The disk may still be full, and every acknowledged record must be readable all the same.
    await fixture.restart()
    disk.quotaBytes = quotaBytes
    await scheduler.runFor(1000)
  }
  return deferred
}

async function checkReads(fixture: Fixture, partition: number): Promise<void> {
  const { random } = fixture
  const values = fixture.values[partition]!
  const { recent, acceptedOffset } = fixture.log(partition)
  const from = Math.max(0, acceptedOffset - random.between(1, 20))
  const bytes = recent.bytesFrom(from, acceptedOffset, random.below(5000))
  if (bytes > 0) {
    const target = Buffer.alloc(bytes)
    const nextOffset = recent.copy(from, bytes, target, 0)
    assert.deepEqual(valuesIn(target), values.slice(from, nextOffset))
  }
  if (random.chance(0.1))
    assert.deepEqual(await fixture.read(partition, random.chance(0.5)), values)
}
