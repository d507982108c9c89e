import assert from 'node:assert/strict'
import { StorageError } from '../../../base/errors.ts'
import { SIM_EPOCH_MS, SimClock } from '../../../base/sim/clock.ts'
import { SimDisk } from '../../../base/sim/disk.ts'
import { SimLogger } from '../../../base/sim/logger.ts'
import { SimRandom } from '../../../base/sim/random.ts'
import { Scheduler } from '../../../base/sim/scheduler.ts'
import { encodeBatch } from '../../../base/wire/batch/records.ts'
import { DEFAULT_LOG_CONFIG } from '../config.ts'
import { AppendOutcome, type PartitionLog } from '../partition-log.ts'
import { LogStore } from './store.ts'

const A = '/a'
const B = '/b'
const CONFIG = { ...DEFAULT_LOG_CONFIG, segmentBytes: 400 }
const LOG_START = 2

/** A store with the journal enabled, and one log that starts in directory A. */
class Bench {
  readonly scheduler = new Scheduler()
  readonly random: SimRandom
  readonly disk: SimDisk
  store!: LogStore
  /** The values of the records that were fsynced, by offset. */
  acknowledged: string[] = []
  #life = 0
  #values = 0

  constructor(seed: number) {
    this.random = new SimRandom(seed)
    this.disk = new SimDisk({ random: this.random.split('disk'), scheduler: this.scheduler })
  }

  static async filled(seed: number): Promise<Bench> {
    const bench = new Bench(seed)
    await bench.start(A)
    const options = { topic: 't', partition: 0, topicId: `${'A'.repeat(21)}Q`, config: CONFIG }
    await bench.run(bench.store.create(options))
    await bench.run(bench.append(7))
    bench.log.advanceLogStart(LOG_START)
    await bench.run(bench.log.upkeep.saveLogStart())
    await bench.run(bench.store.checkpoint())
    return bench
  }

  /** If both directories have the log, the one in `preferred` is used. */
  async start(preferred: string): Promise<void> {
    const life = ++this.#life
    const clock = new SimClock(this.scheduler, {
      run: (act: () => void) => (life === this.#life ? act() : undefined),
    })
    const { disk, random } = this
    const deps = { disk, clock, random, logger: new SimLogger(), maybe: () => false }
    const journal = { isEnabled: true, runId: `run${life}`, lastRunOf: () => `run${life - 1}` }
    this.store = await this.run(LogStore.open({ directories: [A, B], deps, journal }))
    const rank = ({ parent }: { parent: string }) => [Number(parent === preferred)]
    await this.run(this.store.openLogs(() => CONFIG, rank))
  }

  async powerLoss(preferred: string): Promise<void> {
    this.disk.fault = () => undefined
    this.disk.powerLoss()
    await this.start(preferred)
  }

  get log(): PartitionLog {
    const log = this.store.get('t', 0)
    assert.ok(log !== undefined, 'the log is open')
    return log
  }

  run<T>(promise: Promise<T>): Promise<T> {
    return this.scheduler.complete(promise)
  }

  async append(count: number, mayDefer = false): Promise<void> {
    const { log } = this
    const nowMs = Math.floor(SIM_EPOCH_MS + this.scheduler.nowMs)
    const context = { leaderEpoch: 0, nowMs, origin: 'client' as const, allowsZstd: true }
    for (let i = 0; i < count; i++) {
      const value = `<value ${this.#values++}>`
      const batch = encodeBatch([{ timestampMs: nowMs, key: null, value: Buffer.from(value) }])
      const outcome = new AppendOutcome()
      log.append(batch, 0, batch.length, context, outcome)
      assert.equal(outcome.error, 0)
      log.write(mayDefer)
      await log.sync()
      this.acknowledged.push(value)
    }
  }

  /** Moves the log. `meanwhile` runs between the first copy and the switch. */
  async move(path: string, meanwhile: () => Promise<void>): Promise<void> {
    const { log, store } = this
    const future = store.mover.begin(log, path)
    try {
      await future.catchUp(async () => true)
      await meanwhile()
      await store.mover.switchOver(log, log.syncedOffset)
    } finally {
      store.mover.end(log)
    }
  }

  check(what: string): void {
    const { log, disk, acknowledged } = this
    const files = log.reader
      .segmentFiles()
      .map(({ name }) => disk.readFile(`${log.directory}/${name}`))
    const values = [
      ...(Buffer.concat(files)
        .toString('latin1')
        .match(/<value \d+>/g) ?? []),
    ]
    assert.deepEqual(values.slice(0, acknowledged.length), acknowledged, what)
    assert.ok(log.logEndOffset >= acknowledged.length, what)
    assert.equal(log.logStartOffset, LOG_START, what)
    assert.equal(log.integrity.needsRepair, false, what)
  }

  directories(): string[] {
    return [A, B].flatMap((path) =>
      this.disk
        .list(path)
        .flatMap(({ name, isDirectory }) => (isDirectory ? `${path}/${name}` : [])),
    )
  }
}

describe('storage/log/store/log-mover', () => {
  it('keeps a log open whose deferred records the full disk rejects, then moves it', async () => {
    const bench = await Bench.filled(1)
    const deferOne = async () => {
      do await bench.append(1, true)
      while (
        bench.log.reader.segmentFiles().reduce((n, one) => n + one.sizeBytes, 0) ===
        bench.log.sizeBytes()
      )
      bench.disk.fault = (operation, path) =>
        operation === 'write' && path.startsWith(A) ? 'ENOSPC' : undefined
    }
    const { log } = bench
    await assert.rejects(bench.run(bench.move(B, deferOne)), { code: 'ENOSPC' })
    assert.ok(bench.log === log && !log.isClosed)
    bench.disk.fault = () => undefined
    await bench.run(bench.move(B, async () => {}))
    bench.check('after the move')
  })

  it('moves a log there and back, with the changes made during the copy', async () => {
    const bench = await Bench.filled(1)
    for (const path of [B, A, B]) {
      const rewrite = async () => {
        bench.acknowledged.length -= 2
        await bench.log.truncateTo(bench.acknowledged.length)
        await bench.append(4)
      }
      await bench.run(bench.move(path, rewrite))
      bench.check(path)
      assert.equal(bench.store.checkpoints.watermarkOf(bench.log), bench.acknowledged.length)
      await bench.run(bench.append(2))
      await bench.scheduler.runFor(1000)
      assert.deepEqual(bench.directories(), [`${path}/t-0`])
    }
    await bench.powerLoss(A)
    bench.check('after a power loss')
  })

  it('succeeds while retention deletes segments, at any moment of the last step', async () => {
    for (let delayUs = 0; delayUs < 8000; delayUs += 100) {
      const bench = await Bench.filled(delayUs)
      await bench.run(bench.append(20))
      await bench.run(bench.store.checkpoint())
      const retain = async () => {
        const { log } = bench
        log.updateConfig({ ...CONFIG, retentionBytes: 800, fileDeleteDelayMs: 0 })
        bench.disk.latencyUs = (operation) => (operation === 'remove' ? 3000 : 100)
        void log.upkeep.maintain(SIM_EPOCH_MS, log.syncedOffset)
        await new Promise<void>((resolve) => bench.scheduler.after(delayUs, 'switch', resolve))
      }
      await bench.run(bench.move(B, retain))
      assert.deepEqual([bench.log.directory, bench.log.logEndOffset], [`${B}/t-0`, 27])
    }
  }).timeout(120_000)

  it('fails if the copy is right only in the page cache', async () => {
    const bench = await Bench.filled(1)
    const { disk } = bench
    disk.fault = (operation, path) => {
      const isCopy = operation === 'sync' && path.startsWith(B) && path.endsWith('.log')
      if (isCopy) disk.breakSectors(path, 0, 1, true)
      return undefined
    }
    await assert.rejects(bench.run(bench.move(B, async () => {})), { code: 'EIO' })
    assert.equal(bench.log.directory, `${A}/t-0`)
  })

  it('keeps every record if the power fails at any step', async () => {
    const places = new Set<string>()
    for (let step = 1, isDone = false; !isDone; step++) {
      const bench = await Bench.filled(step)
      const moving = bench.move(B, () => bench.append(2)).then(() => bench.append(2))
      // Each event is the completion of one asynchronous disk operation.
      let events = 0
      void moving.then(() => {
        isDone = true
      })
      await bench.scheduler.runUntil(() => isDone || ++events > step, 60_000)
      await bench.powerLoss(step % 2 === 0 ? A : B)
      bench.check(`step ${step}`)
      places.add(bench.log.directory)
      await bench.scheduler.runFor(1000)
      const left = bench.directories().filter((path) => !path.endsWith('-stray'))
      assert.deepEqual(left, [bench.log.directory], `step ${step}`)
    }
    assert.equal(places.size, 2)
  }).timeout(120_000)

  it('stays in service if any one write to the target fails', async () => {
    for (let step = 1, hasFailed = true; hasFailed; step++) {
      const bench = await Bench.filled(step)
      let count = 0
      bench.disk.fault = (operation, path) => {
        const isWrite = path.startsWith(B) && !['read', 'list', 'open'].includes(operation)
        return isWrite && ++count === step ? 'ENOSPC' : undefined
      }
      await bench.run(bench.move(B, () => bench.append(2))).catch((error: unknown) => {
        assert.ok(error instanceof StorageError, String(error))
        assert.equal(bench.log.directory, `${A}/t-0`)
      })
      hasFailed = count >= step
      bench.disk.fault = () => undefined
      await bench.run(bench.append(2))
      await bench.powerLoss(bench.log.directory.startsWith(A) ? B : A)
      bench.check(`step ${step}`)
    }
  }).timeout(120_000)

  it('stays offline if it is unknown whether the original is gone', async () => {
    const bench = await Bench.filled(1)
    bench.disk.fault = (operation, path) =>
      operation === 'syncDirectory' && path === A && !bench.disk.exists(`${A}/t-0`)
        ? 'EIO'
        : undefined
    await assert.rejects(bench.run(bench.move(B, async () => {})), StorageError)
    assert.equal(bench.store.get('t', 0), undefined)
    assert.equal(bench.store.failedLogs().length, 1)
    await bench.powerLoss(A)
    bench.check('after a restart')
  })
})
