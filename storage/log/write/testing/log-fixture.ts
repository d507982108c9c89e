/** One log on a simulated machine, with the checkpoints that its store would keep. */
import assert from 'node:assert/strict'
import type { StorageCode } from '../../../../base/errors.ts'
import type { DiskOperation, SimDisk } from '../../../../base/sim/disk.ts'
import { type SimHost, SimWorld } from '../../../../base/sim/world.ts'
import {
  type BatchOptions,
  decodeBatches,
  encodeBatch,
} from '../../../../base/wire/batch/records.ts'
import { DEFAULT_LOG_CONFIG, type LogConfig } from '../../config.ts'
import { LogShared, type SharedOptions } from '../../files/shared-resources.ts'
import { Journal } from '../../journal/journal.ts'
import { type AppendContext, AppendOutcome, PartitionLog, ReadPlan } from '../../partition-log.ts'
import { LogProbe } from '../../probe.ts'
import { Segment, segmentName } from '../../segment/segment.ts'
import { FullDiskGate } from '../../shortage.ts'

export const DIRECTORY = 'data/t-0'
/** A configuration that gives each batch a segment of its own. */
export const TINY: Partial<LogConfig> = { segmentBytes: 100 }

export function pathOf(baseOffset: number, suffix = '.log'): string {
  return `${DIRECTORY}/${segmentName(baseOffset)}${suffix}`
}

export interface LogFixtureOptions extends SharedOptions {
  readonly hasJournal?: boolean
  /** Shares the time of another fixture's world. */
  readonly beside?: SimWorld
}

export class LogFixture {
  readonly world: SimWorld
  readonly host: SimHost
  readonly disk: SimDisk
  readonly probe = new LogProbe()
  readonly #config: LogConfig
  readonly #options: LogFixtureOptions
  log!: PartitionLog
  shared!: LogShared
  /** Exists only with `hasJournal`. */
  journal!: Journal
  /** Undefined if the checkpoint is lost. */
  recoveryPoint: number | undefined = 0
  savedStart = 0
  /** Called on a full disk. Returns true if the log's owner has released some space. */
  freeSpace = (): boolean => false

  private constructor(config: Partial<LogConfig>, options: LogFixtureOptions) {
    this.world = new SimWorld(1, { beside: options.beside })
    this.host = this.world.host('node')
    this.disk = this.host.disk
    this.#config = { ...DEFAULT_LOG_CONFIG, ...config }
    this.#options = options
    this.disk.latencyUs = () => 1000
  }

  /** Returns a log with a durable batch for each letter of `values`. */
  static async of(
    values: string,
    config: Partial<LogConfig> = {},
    options: LogFixtureOptions = {},
  ): Promise<LogFixture> {
    const fixture = new LogFixture(config, options)
    fixture.disk.makeDirectory('data')
    await fixture.restart()
    await fixture.done(fixture.disk.syncDirectory(''))
    await fixture.commit(...values)
    await fixture.checkpoint()
    // The first fsync creates the journal in the background.
    if (options.hasJournal === true) await fixture.world.runFor(50)
    return fixture
  }

  get nowMs(): number {
    return this.host.world.clock.nowMs()
  }

  done<T>(work: Promise<T>): Promise<T> {
    return this.world.complete(work)
  }

  /** Kills the process, if it runs, and opens the log in a new one. */
  async restart(isCleanShutdown = false): Promise<void> {
    const { disk, host, probe } = this
    disk.fault = () => undefined
    host.kill()
    const world = host.boot()
    this.shared = new LogShared(disk, probe, {
      recentBytes: 65_536,
      ...this.#options,
      checkpoints: {
        lower: async (_directory, offset) => {
          this.recoveryPoint &&= Math.min(this.recoveryPoint, offset)
          this.savedStart = Math.min(this.savedStart, offset)
        },
        markDirty: async () => {},
        saveStart: async (_directory, offset) => {
          await disk.replaceFile('data/start', Buffer.from(`${offset}`))
          this.savedStart = offset
          return true
        },
        restart: async (_directory, offset) => {
          this.recoveryPoint = this.savedStart = offset
        },
      },
    })
    const journaled = this.#options.hasJournal === true ? await this.#journal() : undefined
    this.log = await this.done(
      PartitionLog.open({
        directory: DIRECTORY,
        topic: 't',
        partition: 0,
        config: this.#config,
        recoveryPoint: this.recoveryPoint,
        logStartOffset: this.savedStart,
        isCleanShutdown,
        unreplayed: journaled && (await this.done(this.journal.prepare('t-0'))),
        deps: {
          ...world,
          ...journaled,
          probe,
          shared: this.shared,
          freeSpace: () => this.freeSpace(),
        },
      }),
    )
  }

  async #journal(): Promise<{ journal: Journal; gate: FullDiskGate }> {
    const { world } = this.host
    const gate = new FullDiskGate(world, 'data', { giveUp: () => false })
    const options = { isEnabled: true, runId: 'run', lastRunOf: () => 'run' }
    const journal = new Journal('data', { ...world, probe: this.probe, gate, logsMax: 1 }, options)
    await this.done(journal.recover(['t-0'], false))
    this.journal = journal
    return { journal, gate }
  }

  batch(value: string, options: BatchOptions = {}): Buffer {
    const record = { timestampMs: this.nowMs, key: Buffer.from('k'), value: Buffer.from(value) }
    return encodeBatch([record], { leaderEpoch: 1, ...options })
  }

  /** Appends as the leader, and leaves the batch unwritten. */
  append(value: string | Buffer, context: Partial<AppendContext> = {}): AppendOutcome {
    const batch = typeof value === 'string' ? this.batch(value) : value
    const outcome = new AppendOutcome()
    const usual: AppendContext = {
      leaderEpoch: 1,
      nowMs: this.nowMs,
      origin: 'client',
      allowsZstd: true,
    }
    this.log.append(batch, 0, batch.length, { ...usual, ...context }, outcome)
    return outcome
  }

  follow(value: string, baseOffset: number): void {
    const batch = this.batch(value, { baseOffset })
    this.log.appendAsFollower(batch, 0, batch.length)
  }

  /** Appends the values, and makes the whole log durable. */
  async commit(...values: (string | Buffer)[]): Promise<void> {
    for (const value of values) assert.equal(this.append(value).error, 0)
    this.log.write()
    await this.done(this.log.sync())
  }

  async checkpoint(): Promise<void> {
    const { upkeep, offsets, retention } = this.log
    await this.done(upkeep.checkpoint())
    this.recoveryPoint = upkeep.recoveryPoint
    offsets.recoveryPointSaved(upkeep.recoveryPoint)
    retention.noteHighWatermark(this.log.syncedOffset)
  }

  /** Starts a maintenance pass as it would run `laterMs` from now. */
  maintain(laterMs = 0): Promise<void> {
    return this.log.upkeep.maintain(this.nowMs + laterMs, this.log.acceptedOffset)
  }

  /** Starts to replace the first `count` segments with one that has only the last one's records. */
  compact(count: number): () => Promise<boolean> {
    const { compaction, cuts } = this.log
    const old = compaction.closedSegments().slice(0, count)
    const cleaned = compaction.startCleaned(old[0]!.baseOffset)
    const kept = this.disk.peek(pathOf(old.at(-1)!.baseOffset))
    cleaned.append(kept, 0, kept.length)
    return () => compaction.replace(old, cleaned, cuts)
  }

  /** Returns the values that a reader gets, joined. */
  read(): string {
    const { reader, logStartOffset, acceptedOffset } = this.log
    const plan = new ReadPlan()
    const target = Buffer.alloc(4096)
    let values = ''
    for (let offset = logStartOffset; offset < acceptedOffset; offset = plan.nextOffset) {
      reader.locate(offset, acceptedOffset, plan)
      assert.equal(plan.error, 0)
      const bytes = reader.copy(plan, acceptedOffset, target, 0, target.length)
      if (bytes === 0) break
      for (const { value } of decodeBatches(target, 0, bytes)) values += value
    }
    return values
  }

  /** Returns the segment of a written record. */
  segmentAt(offset: number): Segment {
    const plan = new ReadPlan()
    this.log.reader.locate(offset, this.log.acceptedOffset, plan)
    assert.ok(plan.segment instanceof Segment)
    return plan.segment
  }

  files(pattern: RegExp): string[] {
    return this.disk
      .list(DIRECTORY)
      .map(({ name }) => name)
      .filter((name) => pattern.test(name))
  }

  /** Makes an operation fail on the paths that contain `part`, until `heal`. */
  fail(operation: DiskOperation, code: StorageCode, part = ''): void {
    this.disk.fault = (one, path) => (one === operation && path.includes(part) ? code : undefined)
  }

  /** Ends all faults, and returns a list that receives the later changes and fsyncs. */
  heal(): string[] {
    const operations: string[] = []
    this.disk.fault = (operation, path) => {
      if (!['open', 'read', 'list'].includes(operation)) operations.push(`${operation} ${path}`)
      return undefined
    }
    return operations
  }
}
