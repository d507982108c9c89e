import assert from 'node:assert/strict'
import { CorruptionError, StorageError } from '../../../base/errors.ts'
import { SimClock } from '../../../base/sim/clock.ts'
import { SimDisk } from '../../../base/sim/disk.ts'
import { SimLogger } from '../../../base/sim/logger.ts'
import { SimRandom } from '../../../base/sim/random.ts'
import { Scheduler } from '../../../base/sim/scheduler.ts'
import { assertCovered, SEED, seeds, shortOrLong } from '../../../base/testing/test-run.ts'
import { baseOffsetAt, batchSizeAt, CONTROL_ABORT } from '../../../base/wire/batch/batch-layout.ts'
import { type BatchOptions, decodeBatches, encodeBatch } from '../../../base/wire/batch/records.ts'
import { Cleaner } from '../compaction/cleaner.ts'
import { DEFAULT_LOG_CONFIG, type LogConfig } from '../config.ts'
import { AppendOutcome, type PartitionLog, ReadPlan } from '../partition-log.ts'
import { LogStore } from '../store/store.ts'

const FLIPS = shortOrLong(200, 1000)
const ROOT = '/data'
const TOPIC_ID = 'AAAAAAAAAAAAAAAAAAAAAQ'
const FIRST_MS = 1_767_225_600_000
const EVERYTHING = Number.MAX_SAFE_INTEGER
const PLAIN: LogConfig = { ...DEFAULT_LOG_CONFIG, segmentBytes: 700, indexIntervalBytes: 100 }
const CONFIGS: Readonly<Record<string, LogConfig>> = {
  plain: PLAIN,
  transactions: PLAIN,
  compacted: { ...PLAIN, isCompacted: true, isDeleted: false, minCleanableDirtyRatio: 0 },
}
/** File name suffixes. The test must detect a flipped bit in each kind of file. */
const KINDS = [
  'log',
  'index',
  'timeindex',
  'txnindex',
  'sums',
  'snapshot',
  'checkpoint',
  'metadata',
]
const TOPICS = Object.keys(CONFIGS)

/** The result of a lookup by time that has met a corrupt batch. */
const FAILED = 'failed'
const TARGET = Buffer.alloc(100_000)

type Files = ReadonlyMap<string, Buffer>

/** The results of reading and querying a log. */
interface Results {
  readonly startOffset: number
  readonly endOffset: number
  readonly values: ReadonlyMap<number, string>
  readonly aborted: unknown
  readonly epochs: unknown
  readonly times: readonly unknown[]
}

class Bench {
  readonly disk: SimDisk
  readonly logger = new SimLogger()
  readonly clock = new SimClock(new Scheduler())
  store!: LogStore
  #epoch = 4

  constructor(seed: number) {
    this.disk = new SimDisk({ random: new SimRandom(seed) })
  }

  static of(files: Files, seed: number): Bench {
    const bench = new Bench(seed)
    for (const [path, content] of files) {
      bench.disk.makeDirectory(path.slice(0, path.lastIndexOf('/')))
      const file = bench.disk.open(path, 'new')
      file.write(content, 0, content.length, 0)
      file.close()
    }
    return bench
  }

  async open(): Promise<void> {
    const { disk, clock, logger } = this
    const random = new SimRandom(SEED)
    const deps = { disk, clock, random, logger, maybe: () => false }
    this.store = await LogStore.open({ directories: [ROOT], deps })
    await this.store.openLogs((topic) => CONFIGS[topic]!)
  }

  log(topic: string): PartitionLog {
    const log = this.store.get(topic, 0)
    assert.ok(log !== undefined, `${topic} is open`)
    return log
  }

  append(topic: string, value: string, options: BatchOptions = {}, key = value): AppendOutcome {
    const log = this.log(topic)
    const marker = { timestampMs: FIRST_MS, key: Buffer.from([0, 0, 0, CONTROL_ABORT]) }
    const record = options.isControl
      ? { ...marker, value: Buffer.alloc(6) }
      : {
          timestampMs: FIRST_MS + log.logEndOffset,
          key: Buffer.from(key),
          value: Buffer.from(value),
        }
    const batch = encodeBatch([record], options)
    const origin = options.isControl ? ('coordinator' as const) : ('client' as const)
    const context = { leaderEpoch: this.#epoch, nowMs: FIRST_MS, origin, allowsZstd: true }
    const outcome = new AppendOutcome()
    log.append(batch, 0, batch.length, context, outcome)
    log.write()
    return outcome
  }

  fill(from: number, to: number): void {
    for (let i = from; i < to; i++) {
      this.#epoch = Math.floor(i / 12)
      const producer = { producerId: 7, producerEpoch: 0, baseSequence: i }
      assert.equal(this.append('plain', `v${i}`.padEnd(30), producer).error, 0)
      assert.equal(this.append('compacted', `v${i}`.padEnd(30), {}, `k${i % 4}`).error, 0)
      const transaction = { producerId: 8, producerEpoch: 0, isTransactional: true }
      const isEnd = i % 5 === 4
      const sequence = i - Math.floor(i / 5)
      const options = isEnd
        ? { ...transaction, isControl: true }
        : { ...transaction, baseSequence: sequence }
      assert.equal(this.append('transactions', `v${i}`.padEnd(30), options).error, 0)
    }
  }

  files(): Files {
    const found = new Map<string, Buffer>()
    const walk = (directory: string) => {
      for (const { name, isDirectory } of this.disk.list(directory)) {
        const path = `${directory}/${name}`
        if (isDirectory) walk(path)
        else if (name !== '.lock') found.set(path, this.disk.readFile(path))
      }
    }
    walk(ROOT)
    return found
  }

  /** Undefined if the log reported an error. */
  async results(topic: string): Promise<Results> {
    const log = this.log(topic)
    const times: unknown[] = []
    const onError = (error: unknown) => {
      assert.ok(error instanceof StorageError)
      return FAILED
    }
    for (let at = 0; at < 40; at += 7) {
      times.push(await log.offsetForTimestamp(FIRST_MS + at, EVERYTHING).catch(onError))
    }
    times.push(await log.maxTimestamp(EVERYTHING).catch(onError))
    return {
      startOffset: log.logStartOffset,
      endOffset: log.logEndOffset,
      values: this.#values(log),
      aborted: this.#aborted(log),
      epochs: [0, 1, 2, 3, 9].map((epoch) => log.endOffsetForEpoch(epoch)),
      times,
    }
  }

  #values(log: PartitionLog): Map<number, string> {
    const plan = new ReadPlan()
    const target = TARGET
    const found = new Map<number, string>()
    for (let at = log.logStartOffset; at < log.logEndOffset;) {
      log.reader.locate(at, EVERYTHING, plan)
      const length = plan.error === 0 ? this.#copy(log, plan, target) : 0
      if (length === 0) {
        at++
        continue
      }
      for (const { offset, value } of decodeBatches(target, 0, length)) {
        if (offset >= at) found.set(offset, String(value))
      }
      at = plan.nextOffset
    }
    return found
  }

  #copy(log: PartitionLog, plan: ReadPlan, target: Buffer): number {
    if (plan.segment === undefined) return 0
    try {
      return log.reader.copy(plan, EVERYTHING, target, 0, target.length)
    } catch (error) {
      assert.ok(error instanceof CorruptionError)
      return 0
    }
  }

  #aborted(log: PartitionLog): unknown {
    try {
      return log.abortedRanges(0, EVERYTHING)
    } catch (error) {
      assert.ok(error instanceof CorruptionError)
      return undefined
    }
  }

  /** The log lines that report corruption or a truncation during recovery. */
  reports(): string[] {
    const { probe } = this.store
    const lines = this.logger.lines.filter(({ level, fields }) => {
      const isTorn = /^log\.(torn_write|snapshot_incomplete)$/.test(String(fields['event']))
      return level === 'warn' || level === 'error' || isTorn
    })
    const counters = [
      probe.corruptReads,
      probe.corruptSegments,
      probe.truncatedTails,
      probe.rebuiltIndexes,
      probe.rebuiltSnapshots,
      probe.rebuiltCheckpoints,
      probe.distrustedIndexEntries,
      probe.corruptCheckpoints,
    ]
    const isCounted = counters.some((count) => count > 0)
    return isCounted ? lines.map(({ message }) => message) : []
  }
}

/** Builds a store with every kind of file, as a clean shutdown or a crash leaves it. */
async function template(isClean: boolean): Promise<{ files: Files; before: Map<string, Results> }> {
  const bench = new Bench(1)
  await bench.open()
  for (const topic of TOPICS) {
    await bench.store.create({ topic, partition: 0, topicId: TOPIC_ID, config: CONFIGS[topic]! })
  }
  bench.fill(0, 30)
  for (const topic of TOPICS) await bench.log(topic).sync()
  bench.log('plain').advanceLogStart(3)
  bench.store.startMaintenance((log) => log.syncedOffset)
  await bench.store.checkpoint()
  const compacted = bench.log('compacted')
  compacted.retention.noteHighWatermark(compacted.syncedOffset)
  const cleaner = new Cleaner({
    clock: bench.clock,
    random: new SimRandom(0),
    checkpoint: bench.store.checkpoints,
  })
  assert.ok((await cleaner.clean(compacted, FIRST_MS)).droppedRecords > 0)
  await bench.store.checkpoint()
  bench.fill(30, 40)
  const before = new Map<string, Results>()
  for (const topic of TOPICS) before.set(topic, await bench.results(topic))
  if (isClean) await bench.store.close()
  else for (const topic of TOPICS) await bench.log(topic).sync()
  return { files: bench.files(), before }
}

function isLogOf(topic: string, path: string): boolean {
  return path.startsWith(`${ROOT}/${topic}-0/`) && path.endsWith('.log')
}

function check(topic: string, path: string, now: Results, before: Results): boolean {
  for (const [offset, value] of now.values) {
    const expected = before.values.get(offset)
    const mayBeBack = offset < before.startOffset && path.includes('log-start')
    assert.ok(value === expected || mayBeBack, `${topic} ${offset}: ${value}, not ${expected}`)
  }
  if (isLogOf(topic, path)) return now.values.size < before.values.size
  for (const offset of before.values.keys()) assert.ok(now.values.has(offset), `${topic} ${offset}`)
  assert.equal(now.endOffset, before.endOffset, topic)
  if (now.aborted !== undefined) assert.deepEqual(now.aborted, before.aborted, topic)
  if (path.includes('log-start')) return now.startOffset !== before.startOffset
  assert.deepEqual(now.times, before.times, topic)
  assert.equal(now.startOffset, before.startOffset, topic)
  // If compaction removed all records of an epoch, only the corrupt file recorded that epoch.
  const isEpochLost = topic === 'compacted' && path.includes('leader-epoch')
  if (!isEpochLost) assert.deepEqual(now.epochs, before.epochs, topic)
  return now.aborted === undefined
}

async function flipOne(seed: number, files: Files, before: Map<string, Results>): Promise<string> {
  const random = new SimRandom(seed)
  const kindOf = (name: string) => /[a-z_]+$/.exec(name)![0]
  const paths = [...files.keys()].filter((name) => files.get(name)!.length > 0)
  // Every other flip picks the kind first, so that the kinds with few files are met too.
  const kind = seed % 2 === 0 ? random.pick(KINDS) : kindOf(random.pick(paths))
  const path = random.pick(paths.filter((name) => kindOf(name) === kind))
  const bench = Bench.of(files, seed)
  bench.disk.flip(path, random.below(files.get(path)!.length))
  await bench.open()
  assert.deepEqual(bench.store.failedLogs(), [], 'every log opens')
  let isMissed = false
  for (const topic of TOPICS) {
    if (check(topic, path, await bench.results(topic), before.get(topic)!)) isMissed = true
  }
  // A lookup notices a corrupt index only in the entries that it uses.
  const pace = { isDue: () => path.endsWith('index'), rest: async () => true }
  for (const topic of TOPICS) await bench.log(topic).repair.scrub(pace)
  for (const topic of TOPICS) await bench.log(topic).upkeep.maintain(FIRST_MS, EVERYTHING)
  if (!path.endsWith('.log')) {
    const repeated = { producerId: 7, producerEpoch: 0, baseSequence: 36 }
    assert.ok(bench.append('plain', 'v', repeated).isDuplicate, 'a duplicate is known')
    const aborted = bench.log('transactions').abortedRanges(0, EVERYTHING)
    assert.equal(aborted.length, 8, 'what was missed is made again')
  }
  if (isMissed) assert.ok(bench.reports().length > 0, 'what is missing is said')
  for (const topic of TOPICS) {
    // No CRC covers a batch's leader epoch, and only the replica can tell that it is too high.
    const isOutOfService = bench.append(topic, 'more').error !== 0
    if (isOutOfService) assert.ok(bench.log(topic).isFailed && isLogOf(topic, path), topic)
    else await bench.log(topic).sync()
  }
  await bench.store.close().catch((error: unknown) => assert.ok(error instanceof StorageError))
  return bench.reports().length > 0 ? `${kind} said` : `${kind} unseen`
}

describe('log under flipped bits', () => {
  for (const isClean of [true, false]) {
    const how = isClean ? 'a clean shutdown' : 'the end of the process'
    it(`serves no wrong data for any of ${FLIPS / 2} random bit flips, after ${how}`, async () => {
      const { files, before } = await template(isClean)
      const seen = new Map<string, number>()
      for (const seed of seeds(FLIPS / 2)) {
        try {
          const kind = await flipOne(seed, files, before)
          seen.set(kind, (seen.get(kind) ?? 0) + 1)
        } catch (error) {
          throw new Error(`seed ${seed}: ${(error as Error).message}`, { cause: error })
        }
      }
      for (const kind of KINDS) assertCovered((seen.get(`${kind} said`) ?? 0) > 0, `${kind} is met`)
    })

    it(`serves no compacted record at a corrupt base offset, after ${how}`, async () => {
      const { files, before } = await template(isClean)
      const path = `${ROOT}/compacted-0/${'21'.padStart(20, '0')}.log`
      const intact = files.get(path)!
      assert.equal(baseOffsetAt(intact, 0), 24, 'compaction has left a gap')
      for (let at = 0; at < intact.length; at += batchSizeAt(intact, at)) {
        for (let offset = 20; offset <= 28; offset++) {
          if (offset === baseOffsetAt(intact, at)) continue
          const corrupt = Buffer.from(intact)
          corrupt.writeBigInt64BE(BigInt(offset), at)
          const bench = Bench.of(new Map([...files, [path, corrupt]]), SEED)
          await bench.open()
          // The first reads mark the index for a rebuild, which must not disable its check.
          for (let round = 0; round < 2; round++) {
            check('compacted', path, await bench.results('compacted'), before.get('compacted')!)
          }
          assert.ok(bench.reports().length > 0, `offset ${offset} at position ${at} is reported`)
          await bench.store.close()
        }
      }
    })
  }
})
