/**
 * Model test for the table of one log. It runs a random history of appends, tombstones, compaction,
 * truncation at both ends, topic re-creation, process crashes, power loss, and loss or corruption
 * in the store. Loading from the table must give the same state as replaying the whole log.
 *
 * The seed determines the whole run.
 */
import assert from 'node:assert/strict'
import { SILENT } from '../../../base/logger.ts'
import { SIM_EPOCH_MS, SimClock } from '../../../base/sim/clock.ts'
import { SimDisk } from '../../../base/sim/disk.ts'
import { SimKvStores } from '../../../base/sim/kv.ts'
import { SimRandom } from '../../../base/sim/random.ts'
import { Scheduler } from '../../../base/sim/scheduler.ts'
import { encodeBatch } from '../../../base/wire/batch/records.ts'
import { loadLog } from '../../../kafka/coordinator/load.ts'
import type { LogTable } from '../../../kafka/coordinator/log.ts'
import { Tables } from '../../../kafka/coordinator/snapshots/table-store.ts'
import { DEFAULT_LOG_CONFIG, type LogConfig } from '../../../storage/log/config.ts'
import { AppendOutcome, type PartitionLog } from '../../../storage/log/partition-log.ts'
import { LogStore } from '../../../storage/log/store/store.ts'
import { isEmptyFrom, readBatches } from '../coordinator-log.ts'
import { ReplicaTableLog } from '../coordinator-tables.ts'

const TOPIC = 'offsets'
const KEYS = 60
const STATE = '/data/state'

const CONFIG: LogConfig = {
  ...DEFAULT_LOG_CONFIG,
  segmentBytes: 1200,
  indexIntervalBytes: 100,
  isCompacted: true,
  isDeleted: false,
  minCleanableDirtyRatio: 0.3,
  deleteRetentionMs: 0,
}

export class TableModel {
  readonly trace: string[] = []
  /** Counts of loads that used a table, and of mismatches by reason, across all restarts. */
  readonly reached = new Map<string, number>()
  readonly #random: SimRandom
  readonly #scheduler = new Scheduler()
  readonly #disk: SimDisk
  readonly #stores: SimKvStores
  #clock!: SimClock
  #store!: LogStore
  #tables!: Tables
  #log!: PartitionLog
  #topicId = ''
  #topics = 0
  #life = 0
  #epoch = 0
  #highWatermark = 0
  #values = 0

  constructor(seed: number) {
    this.#random = new SimRandom(seed)
    const scheduler = this.#scheduler
    this.#disk = new SimDisk({ random: this.#random.split('disk'), scheduler })
    this.#stores = new SimKvStores(this.#random.split('kv'), scheduler)
  }

  async run(lives: number): Promise<void> {
    for (let life = 0; life < lives; life++) {
      await this.#open()
      // Compare only sometimes. A comparison loads the table, which discards it if it does not
      // match the log, and the test must also cover a mismatch that survives.
      if (this.#random.chance(0.3)) await this.#compare()
      for (let step = this.#random.between(5, 50); step > 0; step--) {
        await this.#step()
        await this.#scheduler.runFor(this.#random.unit() * this.#random.pick([1, 20, 500]))
        if (this.#random.chance(0.1)) await this.#compare()
      }
      await this.#end()
    }
  }

  #note(text: string): void {
    this.trace.push(`${this.#scheduler.nowMs.toFixed(1)} ${text}`)
    if (this.trace.length > 400) this.trace.splice(0, 200)
  }

  async #step(): Promise<void> {
    const choice = this.#random.unit()
    if (choice < 0.75) await this.#append()
    else if (choice < 0.79) this.#deleteRecords()
    else if (choice < 0.83) await this.#cut()
    else if (choice < 0.84) await this.#restart()
    else if (choice < 0.85) await this.#recreate()
    else if (choice < 0.9) this.#harmStore()
  }

  async #append(): Promise<void> {
    const nowMs = Math.floor(SIM_EPOCH_MS + this.#scheduler.nowMs)
    const records = Array.from({ length: this.#random.between(1, 6) }, () => {
      const value = `${this.#values++}${'.'.repeat(this.#random.below(60))}`
      return {
        timestampMs: nowMs,
        key: Buffer.from(`k${this.#random.below(KEYS)}`),
        value: this.#random.chance(0.3) ? null : Buffer.from(value),
      }
    })
    const batch = encodeBatch(records)
    const outcome = new AppendOutcome()
    const origin = 'coordinator' as const
    const context = { leaderEpoch: this.#epoch, nowMs, origin, allowsZstd: true }
    this.#log.append(batch, 0, batch.length, context, outcome)
    assert.equal(outcome.error, 0)
    this.#log.write()
    this.#note(`append at ${outcome.firstOffset}: ${records.map(textOf).join(' ')}`)
    if (this.#random.chance(0.7)) await this.#scheduler.complete(this.#log.sync())
    if (this.#random.chance(0.7)) this.#highWatermark = this.#log.syncedOffset
  }

  #deleteRecords(): void {
    const { logStartOffset } = this.#log
    const offset = this.#random.between(logStartOffset, Math.max(logStartOffset, this.#stable))
    this.#note(`delete records before ${offset}`)
    this.#log.advanceLogStart(offset)
  }

  get #stable(): number {
    return Math.min(this.#highWatermark, this.#log.syncedOffset)
  }

  /**
   * Truncates as if a new leader's log had diverged. Stays above the range that may be compacted:
   * otherwise the log would lack superseded records that the table may still have.
   */
  async #cut(isNewEpoch = true): Promise<void> {
    const log = this.#log
    const compacted = Math.max(
      this.#store.checkpoints.firstDirtyOffset(TOPIC, 0) ?? 0,
      log.compaction.cleanableLimit(),
    )
    const least = Math.min(Math.max(log.logStartOffset, compacted), log.logEndOffset)
    const offset = this.#random.between(least, log.logEndOffset)
    this.#note(`cut at ${offset}`)
    await this.#scheduler.complete(log.truncateTo(offset))
    this.#highWatermark = Math.min(this.#highWatermark, log.logEndOffset)
    if (isNewEpoch) this.#epoch++
  }

  async #restart(): Promise<void> {
    const offset = this.#random.below(this.#log.logEndOffset + 100)
    this.#note(`begin anew at ${offset}`)
    await this.#scheduler.complete(this.#log.truncateFullyAndStartAt(offset))
    this.#highWatermark = offset
    this.#epoch++
  }

  async #recreate(): Promise<void> {
    this.#note('make the topic anew')
    await this.#scheduler.complete(this.#store.delete(TOPIC, 0))
    await this.#create()
  }

  async #create(): Promise<void> {
    this.#topicId = String(++this.#topics).padStart(22, 'A')
    const options = { topic: TOPIC, partition: 0, topicId: this.#topicId, config: CONFIG }
    this.#log = await this.#scheduler.complete(this.#store.create(options))
    this.#highWatermark = 0
    this.#epoch = 0
  }

  #harmStore(): void {
    const keys = this.#stores.keys(STATE)
    const harm = this.#random.pick(['damage', 'lose', 'fail'] as const)
    this.#note(`${harm} of ${keys.length} keys`)
    if (harm === 'lose') this.#stores.lose(STATE, this.#random.pick([0.05, 0.5]))
    else if (harm === 'damage') {
      if (keys.length > 0) this.#stores.damage(STATE, this.#random.pick(keys))
    } else {
      this.#stores.fault = () => (this.#random.chance(0.5) ? 'EIO' : undefined)
      this.#clock.after(this.#random.below(1500), () => {
        this.#stores.fault = () => undefined
      })
    }
  }

  async #compare(): Promise<void> {
    const log = new ReplicaTableLog(this.#log, this.#topicId, () => this.#highWatermark)
    const whole = await this.#load(undefined)
    const before = this.#tables.probe.loads
    const short = await this.#load(this.#tables.of(log))
    const isShort = this.#tables.probe.loads > before
    this.#note(`compared ${whole.size} keys, ${isShort ? 'with' : 'without'} a table`)
    assert.deepEqual(short, whole)
  }

  /** Returns the state that a coordinator would load. */
  async #load(table: LogTable | undefined): Promise<Map<string, string>> {
    const log = this.#log
    const state = new Map<string, string>()
    const load = loadLog({
      log: {
        logStartOffset: log.logStartOffset,
        logEndOffset: log.logEndOffset,
        read: (offset, limitBytes) => readBatches(log, offset, limitBytes, log.acceptedOffset),
        isEmptyFrom: (offset) => isEmptyFrom(log, offset),
        ...(table && { table }),
      },
      clock: this.#clock,
      isWanted: () => true,
      forget: () => state.clear(),
      replay: (key, value) => {
        if (value === null) state.delete(key.toString())
        else state.set(key.toString(), value.toString())
      },
    })
    await this.#scheduler.complete(load)
    return new Map([...state].sort())
  }

  async #open(): Promise<void> {
    const life = ++this.#life
    const isOfLife = { run: (act: () => void) => (life === this.#life ? act() : undefined) }
    this.#clock = new SimClock(this.#scheduler, isOfLife)
    const clock = this.#clock
    this.#stores.fault = () => undefined
    const random = this.#random.split(`life ${life}`)
    const deps = { disk: this.#disk, clock, random, logger: SILENT, maybe: () => false }
    const checkpointMs = this.#random.pick([60, 5000])
    const times = { checkpointMs, maintenanceMs: 150, cleaning: { intervalMs: 50 } }
    this.#store = await this.#scheduler.complete(
      LogStore.open({ directories: ['/data'], deps, ...times }),
    )
    await this.#scheduler.complete(this.#store.openLogs(() => CONFIG))
    const found = this.#store.get(TOPIC, 0)
    if (found === undefined) await this.#create()
    else this.#log = found
    this.#highWatermark = Math.min(this.#highWatermark, this.#log.logEndOffset)
    // A sole replica may continue in its epoch, even if corruption has truncated its log.
    const goesOn = this.#random.chance(0.5)
    if (!goesOn) this.#epoch++
    else if (this.#random.chance(0.5)) await this.#cut(false)
    this.#store.startMaintenance(() => this.#highWatermark)
    this.#tables = new Tables({
      directory: STATE,
      stores: this.#stores,
      clock,
      logger: SILENT,
      minBytes: this.#random.pick([0, 0, 0, 1000]),
      logs: () => [new ReplicaTableLog(this.#log, this.#topicId, () => this.#highWatermark)],
    })
    // Sometimes leave the tables stopped, so that compaction passes the end of the table.
    if (this.#random.chance(0.7)) this.#tables.start()
  }

  async #end(): Promise<void> {
    const how = this.#random.pick(['stop', 'kill', 'power', 'power'] as const)
    this.#note(how)
    this.#count()
    if (how === 'stop') {
      await this.#scheduler.complete(this.#tables.close())
      assert.deepEqual(this.#stores.openDirectories(), [])
      await this.#scheduler.complete(this.#store.close())
    } else if (how === 'kill') {
      this.#disk.killProcess()
      this.#stores.killProcess()
    } else {
      this.#disk.powerLoss()
      this.#stores.powerLoss()
    }
  }

  #count(): void {
    const { loads, dropped } = this.#tables.probe
    const add = (name: string, count: number) => {
      this.reached.set(name, (this.reached.get(name) ?? 0) + count)
    }
    add('loads', loads)
    for (const [mismatch, count] of dropped) add(mismatch, count)
  }
}

function textOf({ key, value }: { key: Buffer; value: Buffer | null }): string {
  return `${key}=${value === null ? '' : Number.parseInt(value.toString(), 10)}`
}
