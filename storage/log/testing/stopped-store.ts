/**
 * A store with two log directories, and what an operator may do to its files while it is stopped.
 * Retention has deleted the first segments of two logs, and two logs have offset gaps.
 *
 * The seed determines everything.
 */
import assert from 'node:assert/strict'
import { SILENT } from '../../../base/logger.ts'
import { SIM_EPOCH_MS, SimClock } from '../../../base/sim/clock.ts'
import { SimDisk } from '../../../base/sim/disk.ts'
import type { SimNode } from '../../../base/sim/disk-tree.ts'
import { SimRandom } from '../../../base/sim/random.ts'
import { Scheduler } from '../../../base/sim/scheduler.ts'
import { baseOffsetAt } from '../../../base/wire/batch/batch-layout.ts'
import { encodeBatch } from '../../../base/wire/batch/records.ts'
import { DEFAULT_LOG_CONFIG, type LogConfig } from '../config.ts'
import { LAST_RUN, renderTable, writeChecked } from '../files/checkpoints.ts'
import type { DoubtKind } from '../integrity/doubts.ts'
import { type PartitionLog, ReadPlan } from '../partition-log.ts'
import { intactBatches } from '../repair/donors.ts'
import { LogStore } from '../store/store.ts'

const DIRECTORIES = ['/a', '/b']
const TOPIC_ID = 'A'.repeat(22)
const BASE: LogConfig = { ...DEFAULT_LOG_CONFIG, segmentBytes: 400, indexIntervalBytes: 100 }
const COMPACTED = { ...BASE, isCompacted: true, isDeleted: false, minCleanableDirtyRatio: 0.1 }
/** `copied` is a follower of a compacted log, so its active segment has gaps too. */
const CONFIGS = { plain: BASE, trimmed: BASE, compacted: COMPACTED, copied: COMPACTED }
type Topic = keyof typeof CONFIGS
const TOPICS = Object.keys(CONFIGS) as Topic[]

/** The kinds of side files. An act applies to all files of its kind, or to one of them. */
const SIDE_FILES = {
  'recovery points': /\/recovery-point-offset-checkpoint/,
  'log starts': /\/log-start-offset-checkpoint/,
  'high watermarks': /\/replication-offset-checkpoint/,
  'cleaner offsets': /\/cleaner-offset-checkpoint/,
  'the clean shutdown marker': /\/\.kafka_cleanshutdown/,
  'last-run': /\/last-run/,
  manifests: /\/write-ahead-manifest/,
  'topic IDs': /\/partition\.metadata/,
  'leader epochs': /\/leader-epoch-checkpoint/,
  'tombstones-from': /\/tombstones-from/,
  'append times': /\/\._append-times/,
  snapshots: /\.snapshot$/,
  indexes: /\.(time|txn)?index$/,
  sums: /\.sums$/,
} as const

const FILE_ACTS = (['remove', 'empty', 'revert'] as const).flatMap((verb) => {
  return Object.keys(SIDE_FILES).map(
    (kind) => `${verb} ${kind as keyof typeof SIDE_FILES}` as const,
  )
})
/** An import is a folder that no checkpoint of this node has ever listed. */
export const ACTS = ['move folders', 'copy folders', 'import folders', ...FILE_ACTS] as const
export type Act = (typeof ACTS)[number]

export class StoppedStore {
  readonly steps: string[] = []
  /** A crash has interrupted a start. */
  wasInterrupted = false
  readonly #random: SimRandom
  readonly #scheduler = new Scheduler()
  readonly #disk: SimDisk
  /** The files as a backup has them, from an earlier run. */
  readonly #backup = new Map<string, SimNode | undefined>()
  /** The batches that each log served before it was stopped. */
  readonly #served = new Map<Topic, Buffer[]>()
  /** The directory of each log, according to the metadata. */
  readonly #homes = new Map<string, string>()
  #store!: LogStore
  #life = 0
  #values = 0

  constructor(seed: number) {
    this.#random = new SimRandom(`stopped-store/${seed}`)
    this.#disk = new SimDisk({ random: this.#random.split('disk'), scheduler: this.#scheduler })
  }

  /** Writes in two runs, takes a backup during the first, and ends the second in the given way. */
  async fill(end: 'stop' | 'kill'): Promise<void> {
    await this.#done(this.#start())
    for (const topic of TOPICS) {
      const options = { topic, partition: 0, topicId: TOPIC_ID, config: CONFIGS[topic] }
      this.#homes.set(topic, this.#random.pick(DIRECTORIES))
      await this.#done(this.#store.create({ ...options, parent: this.#homes.get(topic) }))
    }
    this.#store.startMaintenance((log) => log.syncedOffset)
    await this.#write(this.#random.pick([1, 10, 20]))
    if (this.#random.chance(0.5)) await this.#trim()
    const isHot = this.#random.chance(0.5)
    if (!isHot) await this.#done(this.#store.close())
    for (const path of this.#files()) this.#backup.set(path, this.#disk.copy(path))
    await this.#done(this.#store.close())
    await this.#done(this.#start())
    this.#store.startMaintenance((log) => log.syncedOffset)
    await this.#write(this.#random.between(15, 30))
    await this.#trim()
    await this.#write(this.#random.below(4), 0)
    if (end === 'stop') await this.#scheduler.runFor(1000)
    for (const topic of TOPICS) this.#served.set(topic, batchesOf(this.log(topic)!))
    this.steps.push(end)
    if (end === 'stop') await this.#done(this.#store.close())
    else this.#crash(false)
  }

  async #write(count: number, thenMs = 1000): Promise<void> {
    for (let i = 0; i < count; i++) {
      for (const topic of TOPICS) {
        const log = this.log(topic)!
        const value = Buffer.from(`value ${this.#values++}`)
        const key = this.#random.chance(0.5) ? value : Buffer.from('often')
        const baseOffset = log.logEndOffset + (topic === 'copied' ? this.#random.below(3) : 0)
        const record = { timestampMs: SIM_EPOCH_MS, key, value }
        const batch = encodeBatch([record], { baseOffset, leaderEpoch: this.#life })
        log.appendAsFollower(batch, 0, batch.length)
        log.write(true)
      }
      await this.#done(Promise.all(TOPICS.map((topic) => this.log(topic)!.sync())))
    }
    await this.#scheduler.runFor(thenMs)
  }

  async #trim(): Promise<void> {
    for (const topic of ['trimmed', 'copied'] as const) {
      const log = this.log(topic)!
      const share = this.#random.pick(topic === 'trimmed' ? [0.5, 0.8, 1] : [0, 0.5])
      log.advanceLogStart(Math.floor(share * log.logEndOffset))
    }
    await this.#scheduler.runFor(1000)
  }

  async apply(act: Act): Promise<void> {
    const [disk, random] = [this.#disk, this.#random]
    const [verb, kind] = [act.slice(0, act.indexOf(' ')), act.slice(act.indexOf(' ') + 1)]
    if (kind === 'folders') return this.#moveFolders(verb)
    const pattern = SIDE_FILES[kind as keyof typeof SIDE_FILES]
    const known = new Set([...this.#files(), ...this.#backup.keys()])
    const all = [...known].filter((path) => pattern.test(path))
    const paths = all.length === 0 || random.chance(0.6) ? all : [random.pick(all)]
    this.steps.push(`${act}${paths === all ? '' : ` (${paths[0]})`}`)
    for (const path of paths) {
      if (!disk.exists(path.slice(0, path.lastIndexOf('/')))) continue
      if (verb === 'revert') disk.replace(path, this.#backup.get(path))
      else if (verb === 'remove') disk.replace(path, undefined)
      else if (disk.exists(path)) disk.shorten(path, 0)
    }
  }

  async #moveFolders(verb: string): Promise<void> {
    const disk = this.#disk
    this.steps.push(`${verb} folders`)
    for (const topic of TOPICS) {
      const paths = DIRECTORIES.map((directory) => `${directory}/${topic}-0`)
      const [from, to] = disk.exists(paths[0]!) ? paths : paths.toReversed()
      disk.replace(to!, disk.copy(from!))
      if (verb !== 'copy') disk.replace(from!, undefined)
    }
    if (verb !== 'import') return
    for (const path of this.#files().filter((one) => one.endsWith('-offset-checkpoint'))) {
      await this.#done(writeChecked(disk, path, renderTable([])))
    }
  }

  /** Starts the store, perhaps after a first start that ends in a crash. */
  async restart(): Promise<void> {
    const random = this.#random
    if (random.chance(0.6)) {
      const starting = this.#start()
      const afterMs = random.chance(0.5) ? random.unit() * random.pick([20, 200]) : undefined
      await (afterMs === undefined ? this.#done(starting) : this.#scheduler.runFor(afterMs))
      this.wasInterrupted = afterMs !== undefined
      const losesPower = random.chance(0.5)
      const when = afterMs === undefined ? 'after' : `at ${afterMs.toFixed(1)} ms of`
      this.steps.push(`${losesPower ? 'lose power' : 'kill'} ${when} the start`)
      this.#crash(losesPower)
    }
    await this.#done(this.#start())
    assert.deepEqual(this.#store.failedLogs(), [])
    // A replica gives up the salvage file if no other replica has the records before it.
    for (const log of this.#store.logs()) await this.#done(log.repair.discardSalvage())
  }

  #crash(losesPower: boolean): void {
    this.#life++
    if (losesPower) this.#disk.powerLoss()
    else this.#disk.killProcess()
  }

  /** Takes the steps of a node's start, up to its registration. */
  async #start(): Promise<void> {
    const life = ++this.#life
    const isOfLife = { run: (act: () => void) => (life === this.#life ? act() : undefined) }
    const [disk, logger] = [this.#disk, SILENT]
    const clock = new SimClock(this.#scheduler, isOfLife)
    const deps = { disk, clock, logger, random: this.#random.split(`${life}`), maybe: () => false }
    const runId = `run ${life}`
    const lastRunOf = (directory: string) => {
      const path = `${directory}/${LAST_RUN}`
      return (disk.exists(path) && disk.readFile(path).toString()) || undefined
    }
    const times = { checkpointMs: 100, maintenanceMs: 150, cleaning: { intervalMs: 100 } }
    const journal = { isEnabled: true, runId, lastRunOf }
    const store = await LogStore.open({ directories: DIRECTORIES, deps, journal, ...times })
    await store.openLogs(
      (topic) => CONFIGS[topic as Topic],
      ({ topic, parent }) => [Number(this.#homes.get(topic) === parent)],
    )
    await store.checkpoints.makeRecoveryPoints()
    for (const path of DIRECTORIES)
      await disk.replaceFile(`${path}/${LAST_RUN}`, Buffer.from(runId))
    await store.keepMissing(new Set())
    this.#store = store
  }

  #done<T>(work: Promise<T>): Promise<T> {
    return this.#scheduler.complete(work)
  }

  #files(directories: readonly string[] = DIRECTORIES): string[] {
    return directories.flatMap((directory) => {
      return this.#disk.list(directory).flatMap(({ name, isDirectory }) => {
        return isDirectory ? this.#files([`${directory}/${name}`]) : `${directory}/${name}`
      })
    })
  }

  log(topic: Topic): PartitionLog | undefined {
    return this.#store.get(topic, 0)
  }

  /** Checks that every batch is still in a segment file, of its log or in quarantine. */
  checkKept(): void {
    const paths = this.#files().filter((path) => /\.log$/.test(path) && !path.includes('-delete/'))
    const stored = Buffer.concat(paths.map((path) => this.#disk.peek(path)))
    for (const [topic, batches] of this.#served) {
      const lost = batches.filter((batch) => !stored.includes(batch))
      assert.deepEqual(offsetsOf(lost), [], `batches of ${topic} have left the disk`)
    }
  }

  /**
   * Checks that every log serves what it did before, so that nothing is fetched again.
   * With `mayLackGaps`, the compacted logs are left out.
   */
  checkServed(mayLackGaps: boolean): void {
    for (const [topic, batches] of this.#served) {
      if (mayLackGaps && CONFIGS[topic].isCompacted) continue
      const log = this.log(topic)
      assert.ok(log !== undefined, `${topic} is open`)
      const served = Buffer.concat(batchesOf(log))
      const lost = batches.filter((batch) => !served.includes(batch))
      assert.deepEqual(offsetsOf(lost), [], `batches of ${topic} are not served`)
    }
  }

  /** The kinds of doubt that any of the logs has. */
  doubts(): DoubtKind[] {
    const doubts = TOPICS.flatMap((topic) => this.#store.doubtsOf(topic, 0))
    return [...new Set(doubts.map(({ kind }) => kind))]
  }
}

const offsetsOf = (batches: Buffer[]): number[] => batches.map((batch) => baseOffsetAt(batch, 0))

/** Reads one batch at a time, and passes over the offsets that cannot be read. */
function batchesOf({ reader, logStartOffset, acceptedOffset }: PartitionLog): Buffer[] {
  const batches: Buffer[] = []
  for (let offset = logStartOffset; offset < acceptedOffset; offset++) {
    const plan = new ReadPlan()
    reader.locate(offset, offset + 1, plan)
    if (plan.error !== 0 || plan.segment === undefined) continue
    const target = Buffer.alloc(plan.firstBatchBytes)
    const length = reader.copy(plan, offset + 1, target, 0, target.length)
    batches.push(...intactBatches(target.subarray(0, length)))
  }
  return batches
}
