import assert from 'node:assert/strict'
import { SIM_EPOCH_MS, SimClock } from '../../../base/sim/clock.ts'
import { SimDisk } from '../../../base/sim/disk.ts'
import { SimLogger } from '../../../base/sim/logger.ts'
import { SimRandom } from '../../../base/sim/random.ts'
import { Scheduler } from '../../../base/sim/scheduler.ts'
import { decodeBatches, encodeBatch } from '../../../base/wire/batch/records.ts'
import type { LogConfig } from '../config.ts'
import { AppendOutcome, type PartitionLog, ReadPlan } from '../partition-log.ts'
import { LogStore } from '../store/store.ts'

export const ROOT = '/data'
export const TOPIC_ID = 'AAAAAAAAAAAAAAAAAAAAAQ'
export const EVERYTHING = Number.MAX_SAFE_INTEGER

/** A store on a simulated disk, which outlives the processes that open it. */
export class Bench {
  readonly scheduler = new Scheduler()
  readonly disk: SimDisk
  readonly logger = new SimLogger()
  readonly config: LogConfig
  store!: LogStore
  clock!: SimClock
  #process = 0
  readonly #random: SimRandom

  constructor(seed: number, config: LogConfig, ignoresCase = false) {
    this.#random = new SimRandom(seed)
    const { scheduler } = this
    this.disk = new SimDisk({ random: this.#random.split('disk'), scheduler, ignoresCase })
    this.config = config
  }

  async open({ isServing = true, watermark = EVERYTHING } = {}): Promise<void> {
    const process = ++this.#process
    const life = { run: (act: () => void) => (process === this.#process ? act() : undefined) }
    this.clock = new SimClock(this.scheduler, life)
    const { disk, clock, logger } = this
    const deps = { disk, clock, random: this.#random, logger, maybe: () => false }
    this.store = await this.complete(LogStore.open({ directories: [ROOT], deps }))
    await this.complete(this.store.openLogs(() => this.config))
    if (!isServing) return
    this.store.startMaintenance((log) => Math.min(log.logEndOffset, watermark))
  }

  /** A startup that fails before it opens any log, for example because a port is in use. */
  async failToStart(): Promise<void> {
    const { disk, logger } = this
    const clock = new SimClock(this.scheduler, { run: (act) => act() })
    const deps = { disk, clock, random: this.#random, logger, maybe: () => false }
    const store = await this.complete(LogStore.open({ directories: [ROOT], deps }))
    await this.complete(store.close())
  }

  async restart(how: 'power loss' | 'process end' | 'stop'): Promise<void> {
    if (how === 'stop') await this.complete(this.store.close())
    else if (how === 'power loss') this.disk.powerLoss()
    else this.disk.killProcess()
    await this.open()
  }

  complete<T>(promise: Promise<T>): Promise<T> {
    return this.scheduler.complete(promise)
  }

  create(topic = 't'): Promise<PartitionLog> {
    const options = { topic, partition: 0, topicId: TOPIC_ID, config: this.config }
    return this.complete(this.store.create(options))
  }

  get log(): PartitionLog {
    const log = this.store.get('t', 0)
    assert.ok(log !== undefined, 'the log is there')
    return log
  }

  append(key: string, value: string, log = this.log): void {
    const nowMs = Math.floor(SIM_EPOCH_MS + this.scheduler.nowMs)
    const record = { timestampMs: nowMs, key: Buffer.from(key), value: Buffer.from(value) }
    const batch = encodeBatch([record])
    const context = { leaderEpoch: 0, nowMs, origin: 'client' as const, allowsZstd: true }
    const outcome = new AppendOutcome()
    log.append(batch, 0, batch.length, context, outcome)
    assert.equal(outcome.error, 0, outcome.message)
    log.write()
  }

  async usedBytes(): Promise<number> {
    const { sizeBytes, freeBytes } = await this.disk.space(ROOT)
    return sizeBytes - freeBytes
  }

  async sync(): Promise<void> {
    await this.complete(this.log.sync())
  }

  /** Newest value of each key. */
  values(): Map<string, string> {
    const found = new Map<string, string>()
    for (const [key, value] of this.records()) found.set(key, value)
    return found
  }

  records(log = this.log): [string, string][] {
    const plan = new ReadPlan()
    const target = Buffer.alloc(1_000_000)
    const found: [string, string][] = []
    for (let at = log.logStartOffset; at < log.acceptedOffset; at = plan.nextOffset) {
      log.reader.locate(at, EVERYTHING, plan)
      assert.equal(plan.error, 0)
      if (plan.segment === undefined) break
      const length = log.reader.copy(plan, EVERYTHING, target, 0, target.length)
      assert.ok(length > 0, `nothing at ${at}`)
      for (const { key, value } of decodeBatches(target, 0, length)) {
        found.push([String(key), String(value)])
      }
    }
    return found
  }
}
