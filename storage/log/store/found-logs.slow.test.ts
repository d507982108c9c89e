import assert from 'node:assert/strict'
import { SIM_EPOCH_MS, SimClock } from '../../../base/sim/clock.ts'
import { SimDisk } from '../../../base/sim/disk.ts'
import { SimLogger } from '../../../base/sim/logger.ts'
import { SimRandom } from '../../../base/sim/random.ts'
import { Scheduler } from '../../../base/sim/scheduler.ts'
import { seeds } from '../../../base/testing/test-run.ts'
import { encodeBatch } from '../../../base/wire/batch/records.ts'
import { DEFAULT_LOG_CONFIG } from '../config.ts'
import { LAST_RUN } from '../files/checkpoints.ts'
import { AppendOutcome, type PartitionLog } from '../partition-log.ts'
import type { CopyRank } from './found-logs.ts'
import { LogStore } from './store.ts'

const A = '/a'
const B = '/b'
const TOPIC_ID = 'AAAAAAAAAAAAAAAAAAAAAQ'
const CONFIG = DEFAULT_LOG_CONFIG

/** A node's logs, with log directories that change between restarts. */
class Bench {
  readonly scheduler = new Scheduler()
  readonly random: SimRandom
  readonly disk: SimDisk
  readonly logger = new SimLogger()
  store!: LogStore
  #life = 0

  constructor(seed: number) {
    this.random = new SimRandom(seed)
    const { scheduler } = this
    this.disk = new SimDisk({ random: this.random.split('disk'), scheduler })
  }

  async start(directories: readonly string[] = [A], rank?: CopyRank): Promise<void> {
    const current = ++this.#life
    const life = { run: (act: () => void) => (current === this.#life ? act() : undefined) }
    const clock = new SimClock(this.scheduler, life)
    const { disk, random, logger } = this
    const deps = { disk, clock, random, logger, maybe: () => false }
    this.store = await this.complete(LogStore.open({ directories, deps }))
    await this.complete(this.store.openLogs(() => CONFIG, rank))
    this.store.startMaintenance((log) => log.syncedOffset)
  }

  stop(): Promise<void> {
    return this.complete(this.store.close())
  }

  complete<T>(promise: Promise<T>): Promise<T> {
    return this.scheduler.complete(promise)
  }

  create(topic = 't'): Promise<PartitionLog> {
    const options = { topic, partition: 0, topicId: TOPIC_ID, config: CONFIG }
    return this.complete(this.store.create(options))
  }

  async fill(records: number, leaderEpoch = 0, topic = 't'): Promise<void> {
    const log = this.store.get(topic, 0)
    assert.ok(log !== undefined, 'the log is open')
    const nowMs = Math.floor(SIM_EPOCH_MS + this.scheduler.nowMs)
    const context = { leaderEpoch, nowMs, origin: 'client' as const, allowsZstd: true }
    for (let i = 0; i < records; i++) {
      const batch = encodeBatch([{ timestampMs: nowMs, key: null, value: Buffer.from(`v${i}`) }])
      const outcome = new AppendOutcome()
      log.append(batch, 0, batch.length, context, outcome)
      assert.equal(outcome.error, 0)
      log.write()
    }
    await this.complete(log.sync())
  }

  names(directory: string): string[] {
    return this.disk
      .list(directory)
      .filter(({ isDirectory }) => isDirectory)
      .map(({ name }) => name)
  }
}

async function filled(seed: number, records = 10): Promise<Bench> {
  const bench = new Bench(seed)
  await bench.start()
  await bench.create()
  await bench.fill(records)
  return bench
}

describe('storage/log/store/found-logs: missing logs', () => {
  it('reports a missing log at every startup until it is recreated', async () => {
    const bench = await filled(1)
    await bench.stop()
    bench.disk.rename(`${A}/t-0`, `${A}/elsewhere`)
    for (let start = 0; start < 3; start++) {
      await bench.start()
      assert.equal(bench.store.missing.has('t', 0), true)
      assert.equal(bench.store.missing.has('new', 0), false)
      await bench.scheduler.runFor(10_000) // checkpoints
      if (start === 1) bench.disk.powerLoss()
      else await bench.stop()
    }
    await bench.start()
    await bench.create()
    assert.equal(bench.store.missing.has('t', 0), false)
    bench.disk.powerLoss()
    await bench.start()
    assert.equal(bench.store.missing.has('t', 0), false)
    await bench.stop()
  })

  it('no longer reports a log whose directory is restored', async () => {
    const bench = await filled(2)
    await bench.stop()
    bench.disk.rename(`${A}/t-0`, `${A}/elsewhere`)
    await bench.start()
    await bench.stop()
    bench.disk.rename(`${A}/elsewhere`, `${A}/t-0`)
    await bench.start()
    assert.equal(bench.store.missing.has('t', 0), false)
    assert.equal(bench.store.get('t', 0)!.integrity.has('short'), false)
    assert.equal(bench.store.get('t', 0)?.logEndOffset, 10)
    await bench.stop()
  })

  it('does not report a deleted log, whenever the power is lost', async () => {
    let gone = 0
    for (const seed of seeds(80)) {
      const bench = await filled(seed)
      await bench.scheduler.runFor(6000) // its recovery point is saved
      const deletion = seed % 2 === 0 ? bench.store.delete('t', 0) : bench.store.quarantine('t', 0)
      void deletion.catch(() => undefined)
      await bench.scheduler.runFor(bench.random.unit() * 12)
      bench.disk.powerLoss()
      await bench.start()
      if (bench.store.get('t', 0) === undefined) {
        gone++
        assert.equal(bench.store.missing.has('t', 0), false, `seed ${seed}`)
      }
      await bench.stop()
    }
    assert.ok(gone > 20 && gone < 80, `${gone} deletions were done`)
  })

  it('treats a log as missing if the checkpoints that list it are lost', async () => {
    const bench = await filled(3)
    await bench.stop()
    await bench.complete(bench.disk.replaceFile(`${A}/${LAST_RUN}`, Buffer.from('x')))
    for (const name of bench.disk.list(A).map((one) => one.name)) {
      if (name.includes('checkpoint')) await bench.complete(bench.disk.remove(`${A}/${name}`))
    }
    await bench.start()
    assert.equal(bench.store.missing.has('other', 0), true)
    assert.equal(bench.store.missing.has('t', 0), false)
    await bench.complete(bench.store.missing.keep(new Set(['other-0'])))
    assert.equal(bench.store.missing.has('new', 0), false, 'a topic that is made later')
    for (const isLost of [true, false]) {
      if (isLost) bench.disk.powerLoss()
      else await bench.stop()
      await bench.start()
      assert.equal(bench.store.missing.has('other', 0), true, 'also at later starts')
      assert.equal(bench.store.missing.has('new', 0), false)
    }
    await bench.stop()
  })

  it('scans a whole log, and truncates nothing, without recovery points', async () => {
    const bench = await filled(4)
    await bench.stop()
    await bench.complete(bench.disk.replaceFile(`${A}/${LAST_RUN}`, Buffer.from('x')))
    for (const name of ['recovery-point-offset-checkpoint', '.kafka_cleanshutdown']) {
      await bench.complete(bench.disk.remove(`${A}/${name}`))
    }
    const path = `${A}/t-0/${'0'.repeat(20)}.log`
    bench.disk.flip(path, Math.floor(bench.disk.sizeOf(path) / 2))
    await bench.start()
    const log = bench.store.get('t', 0)!
    assert.equal(log.logEndOffset, 10)
    assert.equal(log.integrity.holes.length, 1)
    await bench.stop()
  })

  it('reports a log that ends below its checkpointed high watermark', async () => {
    for (const isClean of [true, false]) {
      const bench = await filled(5)
      await bench.scheduler.runFor(6000)
      if (isClean) await bench.stop()
      else bench.disk.killProcess()
      const path = `${A}/t-0/${'0'.repeat(20)}.log`
      const file = bench.disk.open(path, 'write')
      await bench.complete(file.truncate(file.size() / 2))
      file.close()
      await bench.start()
      assert.equal(bench.store.get('t', 0)!.integrity.has('short'), true)
      await bench.stop()
    }
  })
})

describe('storage/log/store/found-logs: copies', () => {
  /** Creates the log in both directories. The second copy has `records` more records of `epoch`. */
  async function twice(seed: number, records: number, epoch: number): Promise<Bench> {
    const bench = await filled(seed)
    await bench.stop()
    await bench.start([B])
    await bench.create()
    await bench.fill(10 + records, epoch)
    await bench.stop()
    return bench
  }

  it('creates no second log while the first one fails to open', async () => {
    const bench = new Bench(1)
    await bench.start()
    await bench.create()
    await bench.create('u')
    await bench.fill(5)
    await bench.stop()
    bench.disk.fault = (operation, path) => {
      return operation === 'read' && path.startsWith(`${A}/t-0/0`) ? 'EIO' : undefined
    }
    await bench.start([A, B])
    assert.equal(bench.store.failedLogs().length, 1)
    await assert.rejects(bench.create(), { code: 'EEXIST' })
    bench.disk.fault = () => undefined
    await bench.stop()
    await bench.start([A, B])
    assert.equal(bench.store.get('t', 0)!.logEndOffset, 5)
    await bench.stop()
  })

  it('uses the newer of two copies, and quarantines the older one', async () => {
    for (const [records, epoch, end] of [
      [5, 0, 15],
      [-5, 1, 5],
      [-5, 0, 10],
    ] as const) {
      for (const directories of [
        [A, B],
        [B, A],
      ]) {
        const bench = await twice(6, records, epoch)
        await bench.start(directories)
        assert.equal(bench.store.get('t', 0)?.logEndOffset, end)
        const [older, newer] = end === 10 ? [B, A] : [A, B]
        assert.match(bench.names(older).join(), /^t-0\.[0-9a-f]{32}-stray$/)
        assert.deepEqual(bench.names(newer), ['t-0'])
        await bench.stop()
        await bench.start([older])
        assert.equal(bench.store.missing.has('t', 0), false)
        await bench.stop()
      }
    }
  })

  it('starts although it may not read a quarantined folder', async () => {
    const bench = await filled(9)
    await bench.complete(bench.store.quarantine('t', 0))
    await bench.stop()
    bench.disk.fault = (_operation, path) => (path.includes('-stray/') ? 'EACCES' : undefined)
    await bench.start()
    assert.deepEqual((await bench.create()).integrity.doubts, [])
    await bench.stop()
  })

  it('prefers the rank from its owner to comparing log ends', async () => {
    const bench = await twice(7, 5, 1)
    await bench.start([A, B], ({ parent }) => [parent === A ? 1 : 0])
    assert.equal(bench.store.get('t', 0)?.logEndOffset, 10)
    await bench.stop()
  })
})
