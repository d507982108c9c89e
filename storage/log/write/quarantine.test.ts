import assert from 'node:assert/strict'
import { SimClock } from '../../../base/sim/clock.ts'
import { SimDisk } from '../../../base/sim/disk.ts'
import { SimLogger } from '../../../base/sim/logger.ts'
import { SimRandom } from '../../../base/sim/random.ts'
import { Scheduler } from '../../../base/sim/scheduler.ts'
import { SEED, seeds, shortOrLong } from '../../../base/testing/test-run.ts'
import { decodeBatches, encodeBatch } from '../../../base/wire/batch/records.ts'
import { DEFAULT_LOG_CONFIG } from '../config.ts'
import type { PartitionLog } from '../partition-log.ts'
import { LogStore } from '../store/store.ts'
import { DIRECTORY, LogFixture, pathOf, TINY } from './testing/log-fixture.ts'

const ROOT = 'data'
const CONFIG = { ...DEFAULT_LOG_CONFIG, segmentBytes: 1000, retentionMs: -1 }
const TOPIC_ID = 'AAAAAAAAAAAAAAAAAAAAAQ'

class Bench {
  readonly scheduler = new Scheduler()
  readonly disk: SimDisk
  store!: LogStore

  constructor(seed: number | string) {
    const { scheduler } = this
    this.disk = new SimDisk({ random: new SimRandom(seed), scheduler })
  }

  complete<T>(promise: Promise<T>): Promise<T> {
    return this.scheduler.complete(promise)
  }

  async open(): Promise<void> {
    const clock = new SimClock(this.scheduler, { run: (act) => act() })
    const random = new SimRandom(SEED)
    const deps = { disk: this.disk, clock, random, logger: new SimLogger(), maybe: () => false }
    this.store = await this.complete(LogStore.open({ directories: [ROOT], deps }))
    await this.complete(this.store.openLogs(() => CONFIG))
  }

  /** Batches of two records: 0 and 1, 2 and 3, ... */
  async fill(batches: number, topic = 't'): Promise<PartitionLog> {
    const options = { topic, partition: 0, topicId: TOPIC_ID, config: CONFIG }
    const log = await this.complete(this.store.create(options))
    for (let baseOffset = 0; baseOffset < 2 * batches; baseOffset += 2) {
      const records = [baseOffset, baseOffset + 1].map((offset) => {
        return { timestampMs: 1, key: null, value: Buffer.from(`${offset} ${'v'.repeat(50)}`) }
      })
      const batch = encodeBatch(records, { baseOffset, leaderEpoch: 3 })
      log.appendAsFollower(batch, 0, batch.length)
      log.write()
    }
    await this.complete(log.sync())
    return log
  }

  folders(ending: string): string[] {
    const names = this.disk.list(ROOT).map(({ name }) => name)
    return names.filter((name) => name.endsWith(ending)).map((name) => `${ROOT}/${name}`)
  }

  /** The offsets of all records in the folder's segments, in the order of the file names. */
  offsets(folder: string): number[] {
    return this.disk.list(folder).flatMap(({ name }) => {
      if (!name.endsWith('.log')) return []
      const content = this.disk.durableContent(`${folder}/${name}`)
      const found = decodeBatches(content, 0, content.length).map(({ offset }) => offset)
      assert.equal(
        found[0],
        Number.parseInt(name, 10),
        'a segment has the name of its first record',
      )
      return found
    })
  }
}

const from = (first: number, end: number) =>
  Array.from({ length: end - first }, (_, i) => first + i)

describe('storage/log/write/quarantine', () => {
  it('copies whole batches from the one that holds the offset, across segments', async () => {
    const bench = new Bench(1)
    await bench.open()
    const log = await bench.fill(40)
    assert.ok(log.segmentCount() > 3)
    for (const offset of [0, 1, 17, 42, 79]) {
      const copy = await bench.complete(log.work.copyToQuarantine(offset, () => true))
      assert.equal(copy?.fromOffset, offset - (offset % 2))
      assert.match(copy.directory, /^data\/t-0\.[0-9a-f]{32}-stray$/)
      assert.deepEqual(bench.offsets(copy.directory), from(copy.fromOffset, 80))
      const id = `${copy.directory}/partition.metadata`
      assert.deepEqual(bench.disk.readFile(id), bench.disk.readFile('data/t-0/partition.metadata'))
    }
    assert.equal(log.logEndOffset, 80)
    await bench.complete(bench.store.close())
  })

  it('leaves a complete copy or none after a power loss, and startup ignores it', async () => {
    for (const seed of seeds(shortOrLong(12, 40), 1)) {
      const bench = new Bench(`power ${seed}`)
      await bench.open()
      const log = await bench.fill(40)
      let isDone = false
      void log.work
        .copyToQuarantine(11, () => true)
        .then(() => {
          isDone = true
        })
      await bench.scheduler.runFor(new SimRandom(seed).unit() * 8)
      bench.disk.powerLoss()
      const [copy] = bench.folders('-stray')
      assert.ok(copy !== undefined || !isDone, 'what was said to be there lasts')
      if (copy !== undefined) assert.deepEqual(bench.offsets(copy), from(10, 80))
      await bench.open()
      await bench.complete(bench.store.close())
      assert.deepEqual(bench.folders('-delete'), [])
      assert.deepEqual(bench.folders('-stray'), copy === undefined ? [] : [copy])
      assert.deepEqual(bench.store.listed().length, 1)
    }
  })

  it('leaves no partial copy if the disk is full or the copy is cancelled', async () => {
    const bench = new Bench(2)
    await bench.open()
    const log = await bench.fill(40)
    bench.disk.quotaBytes = 16 * 1024 * 1024
    await assert.rejects(bench.complete(log.work.copyToQuarantine(0, () => true)), {
      code: 'ENOSPC',
    })
    bench.disk.quotaBytes = 2 ** 40
    bench.disk.fault = (operation, path) => {
      return operation === 'write' && path.includes('-delete/0') ? 'ENOSPC' : undefined
    }
    await assert.rejects(bench.complete(log.work.copyToQuarantine(0, () => true)), {
      code: 'ENOSPC',
    })
    bench.disk.fault = () => undefined
    let looks = 0
    assert.equal(await bench.complete(log.work.copyToQuarantine(0, () => ++looks < 3)), undefined)
    const copying = log.work.copyToQuarantine(0, () => true)
    await bench.complete(bench.store.close())
    assert.equal(await copying, undefined, 'the log has closed')
    const folders = bench.disk.list(ROOT).filter(({ isDirectory }) => isDirectory)
    assert.deepEqual(folders, [{ name: 't-0', isDirectory: true }])
  })

  it('names the copy correctly for a topic name of maximum length', async () => {
    const bench = new Bench(3)
    await bench.open()
    const log = await bench.fill(1, 't'.repeat(249))
    const copy = await bench.complete(log.work.copyToQuarantine(0, () => true))
    assert.ok(copy!.directory.length - `${ROOT}/`.length <= 255)
    await bench.complete(bench.store.close())
  })

  it('writes nothing more, and reports no copy, whenever it is cancelled', async () => {
    const fixture = await LogFixture.of('ab', TINY)
    // The last step only makes the name of the finished copy durable.
    const startMs = fixture.world.scheduler.nowMs
    await fixture.done(fixture.log.work.copyToQuarantine(0, () => true))
    const steps = fixture.world.scheduler.nowMs - startMs - 1
    for (let step = 0.5; step < steps; step++) {
      let isWanted = true
      const copy = fixture.log.work.copyToQuarantine(0, () => isWanted)
      await fixture.world.runFor(step)
      isWanted = false
      const operations = fixture.heal()
      assert.equal(await fixture.log.work.copyToQuarantine(0, () => true), undefined)
      assert.equal(await fixture.done(copy), undefined)
      assert.deepEqual(
        operations.filter((one) => !one.startsWith('remove')),
        [],
      )
    }
  })

  it('accepts a short or unreadable segment only if the copy may be incomplete', async () => {
    for (const isShort of [true, false]) {
      const fixture = await LogFixture.of('abc')
      if (isShort) fixture.disk.shorten(pathOf(0), 100)
      else fixture.disk.breakSectors(pathOf(0), 0, 4096)
      const copy = (isLossy: boolean) =>
        fixture.done(fixture.log.work.copyToQuarantine(0, () => true, isLossy))
      await assert.rejects(copy(false), { code: 'EIO' })
      const { directory } = (await copy(true))!
      const path = pathOf(0).replace(DIRECTORY, directory)
      assert.equal(fixture.disk.durableContent(path).length, fixture.disk.sizeOf(pathOf(0)))
    }
  })

  it('leaves free space for other logs, and fsyncs a segment once', async () => {
    const fixture = await LogFixture.of('')
    await fixture.commit('a'.repeat(300_000))
    const copy = () => fixture.done(fixture.log.work.copyToQuarantine(0, () => true))
    const operations = fixture.heal()
    await copy()
    assert.equal(operations.filter((one) => /^sync .*log$/.test(one)).length, 1)
    fixture.disk.quotaBytes = 2_000_000
    await assert.rejects(copy(), { code: 'ENOSPC' })
  })

  it('keeps retention away from the records that it copies', async () => {
    const fixture = await LogFixture.of('abc', { ...TINY, retentionMs: 1 })
    const copy = fixture.log.work.copyToQuarantine(0, () => true)
    await fixture.done(Promise.all([copy, fixture.maintain(1000)]))
    assert.equal(fixture.read(), 'abc')
  })

  it('does not replace an earlier copy from the same millisecond', async () => {
    const fixture = await LogFixture.of('a')
    fixture.disk.latencyUs = () => 0
    const copy = () => fixture.done(fixture.log.work.copyToQuarantine(0, () => true))
    assert.notEqual((await copy())?.directory, (await copy())?.directory)
  })
})
