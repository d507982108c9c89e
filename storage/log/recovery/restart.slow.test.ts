import assert from 'node:assert/strict'
import { SIM_EPOCH_MS, SimClock } from '../../../base/sim/clock.ts'
import { SimDisk } from '../../../base/sim/disk.ts'
import { SimLogger } from '../../../base/sim/logger.ts'
import { SimRandom } from '../../../base/sim/random.ts'
import { Scheduler } from '../../../base/sim/scheduler.ts'
import { SEED, seeds } from '../../../base/testing/test-run.ts'
import { encodeBatch } from '../../../base/wire/batch/records.ts'
import { DEFAULT_LOG_CONFIG } from '../config.ts'
import { AppendOutcome } from '../partition-log.ts'
import { LogStore } from '../store/store.ts'

const BATCH_BYTES = 500_000
const BATCHES = 40
const SEGMENT = '/data/t-0/00000000000000000000.log'
const CHECKPOINT_MS = 5000
/** The size of each read during recovery, equal to `CHUNK_BYTES` in scan.ts. */
const PIECE_BYTES = 1_048_576

class Bench {
  readonly scheduler = new Scheduler()
  readonly disk: SimDisk
  readonly logger = new SimLogger()
  config = DEFAULT_LOG_CONFIG
  store!: LogStore
  #process = 0

  constructor() {
    const { scheduler } = this
    this.disk = new SimDisk({ random: new SimRandom(3).split('disk'), scheduler })
  }

  async open(): Promise<void> {
    const { disk, scheduler } = this
    const process = ++this.#process
    const life = { run: (act: () => void) => (process === this.#process ? act() : undefined) }
    const clock = new SimClock(scheduler, life)
    const random = new SimRandom(SEED)
    const deps = { disk, clock, random, logger: this.logger, maybe: () => false }
    this.store = await scheduler.complete(LogStore.open({ directories: ['/data'], deps }))
    await scheduler.complete(this.store.openLogs(() => this.config))
    this.store.startMaintenance((log) => log.syncedOffset)
  }

  static async withLog(config = DEFAULT_LOG_CONFIG): Promise<Bench> {
    const bench = new Bench()
    bench.config = config
    await bench.open()
    const options = { topic: 't', partition: 0, topicId: 'AAAAAAAAAAAAAAAAAAAAAQ', config }
    await bench.scheduler.complete(bench.store.create(options))
    return bench
  }

  async append(count: number, bytes = BATCH_BYTES): Promise<void> {
    const log = this.store.get('t', 0)!
    const nowMs = Math.floor(SIM_EPOCH_MS + this.scheduler.nowMs)
    const record = { timestampMs: nowMs, key: Buffer.from('k'), value: Buffer.alloc(bytes, 'v') }
    const context = { leaderEpoch: 0, nowMs, origin: 'client' as const, allowsZstd: true }
    const outcome = new AppendOutcome()
    for (let i = 0; i < count; i++) {
      const batch = encodeBatch([record])
      log.append(batch, 0, batch.length, context, outcome)
      assert.equal(outcome.error, 0)
    }
    log.write()
    await this.scheduler.complete(log.sync())
  }

  /** A killed follower of a compacted log, whose records have survived without `.sums`. */
  static async withUnflagged(offsets: number[], bytes: number): Promise<Bench> {
    const bench = await Bench.withLog({ ...DEFAULT_LOG_CONFIG, isCompacted: true })
    const log = bench.store.get('t', 0)!
    const record = { timestampMs: 1, key: Buffer.from('k'), value: Buffer.alloc(bytes, 'v') }
    const batches = offsets.map((baseOffset) =>
      encodeBatch([record], { baseOffset, leaderEpoch: 0 }),
    )
    log.appendAsFollower(batches[0]!, 0, batches[0]!.length)
    log.write()
    await bench.scheduler.complete(log.sync())
    bench.disk.killProcess()
    // Stored segments can have their first gap anywhere, although a follower rolls before it.
    await bench.scheduler.complete(bench.disk.replaceFile(SEGMENT, Buffer.concat(batches)))
    return bench
  }

  /** Restarts the store and returns the number of reads, less those that check the last epoch. */
  async restart(headerReads = 3): Promise<number> {
    let reads = -headerReads
    this.disk.fault = (operation, path) => {
      if (operation === 'read' && path.endsWith('.log')) reads++
      return undefined
    }
    await this.open()
    this.disk.fault = () => undefined
    return reads
  }
}

describe('log/recovery/restart', () => {
  let bench: Bench

  beforeEach(async () => {
    bench = await Bench.withLog()
    await bench.append(BATCHES)
    await bench.scheduler.runFor(2 * CHECKPOINT_MS)
  })

  afterEach(async () => {
    await bench.scheduler.complete(bench.store.close())
  })

  it('reads only the records since the last checkpoint after a crash', async () => {
    await bench.append(2)
    bench.disk.killProcess()
    const reads = await bench.restart()
    assert.equal(bench.store.get('t', 0)!.logEndOffset, BATCHES + 2)
    assert.ok(reads * PIECE_BYTES < 8 * BATCH_BYTES, `${reads} reads`)
  })

  it('reads only the records since the last checkpoint after a power loss', async () => {
    await bench.append(2)
    bench.disk.powerLoss()
    const reads = await bench.restart()
    assert.equal(bench.store.get('t', 0)!.logEndOffset, BATCHES + 2)
    assert.ok(reads * PIECE_BYTES < 8 * BATCH_BYTES, `${reads} reads`)
  })

  it('does not fsync at a clean shutdown if the records are durable', async () => {
    await bench.append(1)
    const synced: string[] = []
    bench.disk.fault = (operation, path) => {
      if (operation.startsWith('sync') && path.startsWith('/data/t-0')) synced.push(path)
      return undefined
    }
    await bench.scheduler.complete(bench.store.close())
    assert.deepEqual(synced, [])
    assert.equal(await bench.restart(1), 0)
    assert.equal(bench.store.get('t', 0)!.logEndOffset, BATCHES + 1)
  })

  it('reads little when the power fails after a clean shutdown', async () => {
    await bench.append(2)
    await bench.scheduler.complete(bench.store.close())
    // A torn index would be rebuilt from the whole segment.
    for (const suffix of ['index', 'timeindex', 'sums']) {
      const file = bench.disk.open(`/data/t-0/00000000000000000000.${suffix}`, 'write')
      await bench.scheduler.complete(file.sync())
    }
    bench.disk.powerLoss()
    const reads = await bench.restart()
    assert.equal(bench.store.get('t', 0)!.logEndOffset, BATCHES + 2)
    // The last snapshot is lost, so the records since the previous one are read twice.
    assert.ok(reads * PIECE_BYTES < 12 * BATCH_BYTES, `${reads} reads`)
  })

  it('reads little after a crash in the middle of a checkpoint', async () => {
    await bench.append(BATCHES)
    const points = 'recovery-point-offset-checkpoint'
    let hasCrashed = false
    bench.disk.fault = (operation, path) => {
      if (operation !== 'open' || !path.includes(points) || hasCrashed) return undefined
      hasCrashed = true
      bench.disk.killProcess()
      return 'EIO'
    }
    await bench.scheduler.runFor(2 * CHECKPOINT_MS)
    assert.ok(hasCrashed)
    const reads = await bench.restart()
    assert.equal(bench.store.get('t', 0)!.logEndOffset, 2 * BATCHES)
    assert.ok(reads * PIECE_BYTES < 1.5 * BATCHES * BATCH_BYTES, `${reads} reads`)
  })
})

describe('log/recovery/restart after corruption', () => {
  it('takes no misdirected write in a compacted log for a torn one', async () => {
    const path = '/data/t-0/00000000000000000000.log'
    for (const seed of seeds(30, 1)) {
      const random = new SimRandom(seed)
      const bench = await Bench.withLog({ ...DEFAULT_LOG_CONFIG, isCompacted: true })
      await bench.append(BATCHES, 441)
      bench.disk.killProcess()
      const bytes = Buffer.from(bench.disk.peek(path))
      const size = bytes.length / BATCHES
      assert.equal(size, 512, 'a device misdirects whole sectors')
      const [to, count] = [random.below(10), 1 + random.below(8)]
      const from = to + 1 + random.below(20)
      bench.disk.corrupt(path, to * size, bytes.subarray(from * size, (from + count) * size))
      await bench.open()
      assert.equal(bench.store.get('t', 0)!.logEndOffset, BATCHES, `seed ${seed}`)
      assert.ok(bench.store.probe.corruptSegments > 0, `seed ${seed}`)
      await bench.scheduler.complete(bench.store.close())
    }
  })

  it('warns of a corrupt snapshot of a log that retention has emptied', async () => {
    const bench = await Bench.withLog({ ...DEFAULT_LOG_CONFIG, retentionMs: 1000 })
    await bench.append(5, 100)
    await bench.scheduler.runFor(600_000)
    bench.disk.killProcess()
    bench.disk.flip('/data/t-0/00000000000000000005.snapshot', 3)
    await bench.open()
    assert.ok(bench.logger.lines.some(({ fields }) => fields['event'] === 'log.snapshot_corrupt'))
    await bench.scheduler.complete(bench.store.close())
  })
})

describe('log/recovery/restart: a gap without its flag', () => {
  it('is torn if a lost sector ends in a later header with a one-byte offset', async () => {
    const offsets = Array.from({ length: 70 }, (_, index) => (index < 2 ? index : 2 * index))
    for (let lost = 0; lost <= 64; lost++) {
      // Batches of 511 bytes start one byte earlier in each sector.
      const bench = await Bench.withUnflagged(offsets, 440)
      assert.equal(bench.disk.sizeOf(SEGMENT), 70 * 511)
      if (lost > 1) bench.disk.corrupt(SEGMENT, lost * 511, Buffer.alloc(lost))
      await bench.open()
      assert.equal(bench.store.probe.corruptSegments, 0, `${lost} bytes`)
      assert.equal(bench.store.get('t', 0)!.logEndOffset, 2, `${lost} bytes`)
      await bench.scheduler.complete(bench.store.close())
    }
  })

  it('takes a linear number of reads if many gaps precede a corrupt batch', async () => {
    const reads = []
    for (const length of [20, 80]) {
      const offsets = Array.from({ length }, (_, index) => 2 * index)
      const bench = await Bench.withUnflagged(offsets, BATCH_BYTES)
      bench.disk.flip(SEGMENT, bench.disk.sizeOf(SEGMENT)! - 1.5 * BATCH_BYTES, 0)
      reads.push(await bench.restart())
      assert.ok(bench.store.probe.corruptSegments > 0)
      await bench.scheduler.complete(bench.store.close())
    }
    assert.ok(reads[1]! < 5 * reads[0]!, `${reads.join(' and ')} reads`)
  })

  it('is corrupt if a flipped bit has changed a base offset', async () => {
    for (let bit = 0; bit < 64; bit++) {
      const bench = await Bench.withUnflagged([...Array(10).keys()], 441)
      bench.disk.flip(SEGMENT, (bit % 9) * 512 + (bit >> 3), bit & 7)
      await bench.open()
      assert.equal(bench.store.get('t', 0)!.logEndOffset, 10, `bit ${bit}`)
      assert.ok(bench.store.probe.corruptSegments > 0)
      await bench.scheduler.complete(bench.store.close())
    }
  })
})
