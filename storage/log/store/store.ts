/**
 * The log manager: discovers, opens, creates and deletes the logs in a node's log directories, and
 * writes their checkpoints. Invariant: a recovery point is checkpointed only after the records
 * below it and their leader epochs are durable.
 */

import { assert } from '../../../base/assert.ts'
import { type Clock, delay, type Timer } from '../../../base/clock.ts'
import { forEachConcurrently } from '../../../base/concurrency.ts'
import type { Disk } from '../../../base/disk.ts'
import { isShortage, StorageError } from '../../../base/errors.ts'
import type { Logger } from '../../../base/logger.ts'
import type { Random } from '../../../base/random.ts'
import { Slices } from '../../../base/slices.ts'
import type { CleanerCheckpoint } from '../compaction/cleaner.ts'
import { allOf } from '../concurrency.ts'
import type { LogConfig } from '../config.ts'
import { PARTITION_METADATA, renderTopicId } from '../files/checkpoints.ts'
import { FlushSchedule } from '../files/flush-schedule.ts'
import { type CheckpointKeeper, LogShared, OPEN_FILES_MAX } from '../files/shared-resources.ts'
import type { Doubt } from '../integrity/doubts.ts'
import type { JournalOptions } from '../journal/journal.ts'
import { type LogDeps, PartitionLog } from '../partition-log.ts'
import { LogProbe } from '../probe.ts'
import { Scrubber, type ScrubbingOptions } from '../repair/scrubber.ts'
import type { RetentionHold } from '../retention.ts'
import { withRecoverySpace } from '../shortage.ts'
import { Cleaning, type CleaningOptions } from './cleaning-schedule.ts'
import { DirectoryChoice, type Wish } from './directory-choice.ts'
import { DroppedLogs } from './dropped-logs.ts'
import { type CopyRank, isNeverSynced, MissingLogs, newestCopies } from './found-logs.ts'
import { LogDirectory } from './log-directory.ts'
import { LogListing } from './log-listing.ts'
import { LogMover } from './log-mover.ts'
import {
  type FailedLog,
  type ListedLog,
  LogOpener,
  type LogOwner,
  type OpenAttempt,
} from './log-opener.ts'
import { nameOf, occupied } from './log-paths.ts'
import { CLOSE_WITHIN_MS, REMOVED, Removals } from './removals.ts'

export interface StoreDeps {
  readonly disk: Disk
  readonly clock: Clock
  readonly random: Random
  readonly logger: Logger
  maybe(name: string): boolean
  /** See `World.trackAllocation`. */
  trackAllocation?(bytes: number): void
}

export interface StoreOptions {
  /** The log directories. Each is created if it is missing, and locked by this process. */
  readonly directories: readonly string[]
  readonly deps: StoreDeps
  /** Interval at which changed offset checkpoints are written. */
  readonly checkpointMs?: number
  /** Interval between checks for retention and time-based segment rolls. */
  readonly maintenanceMs?: number
  /** Number of segment files that are kept open. */
  readonly openFilesMax?: number
  /** Compaction options, by default Kafka's. With 'off', compacted topics keep all records. */
  readonly cleaning?: CleaningOptions | 'off'
  /** The write-ahead journal's options. If absent, each log fsyncs its own segments. */
  readonly journal?: JournalOptions
  /** The memory for the recent batches of all logs. Only tests set it. */
  readonly recentBytes?: number
  /** See `World.sizeDivisor`. */
  readonly sizeDivisor?: number | undefined
}

export type { CopyRank } from './found-logs.ts'
export type { FailedLog, ListedLog } from './log-opener.ts'

/**
 * Returns a log's high watermark, for checkpoints and retention. Undefined means that it is
 * currently unknown, and leaves the checkpoint unchanged.
 */
export type WatermarkOf = (log: PartitionLog) => number | undefined

export interface UpkeepOptions {
  readonly scrubbing?: ScrubbingOptions
  /** The time used for expiry, by default the clock's. Nothing expires while it is undefined. */
  expiryTimeMs?(): number | undefined
  /** Whether every replica has all committed records. Tombstones are kept until they do. */
  areAllInSync?(topic: string, partition: number): boolean
  holdOf?(topic: string, partition: number): RetentionHold | undefined
}

const CHECKPOINT_MS = 5000
const MAINTENANCE_MS = 300_000
/** Interval at which the time used for expiry is saved. */
const SAVE_TIME_MS = 600_000
/** A time at which nothing has expired yet. */
const LONG_AGO_MS = 0
const CLOSE_PARALLEL = 32
/**
 * The number of logs maintained concurrently. Together with `MAINTENANCE_SYNCS`, this limit leaves
 * threads in the pool for the I/O that requests wait for.
 */
const MAINTENANCE_PARALLEL = 4
/** Number of small logs that each checkpoint saves regardless of the fsync load. */
const SMALL_SAVES_MIN = 100
const RECENT_BYTES = 8 * 1024 * 1024
/** The fraction of `openFilesMax` that may be held open by logs that rely on the journal. */
const JOURNALED_FILES_SHARE = 0.75
const CROWDED_MS = 20

type NewLog = Wish & { topic: string; partition: number; topicId: string; config: LogConfig }

export class LogStore implements CheckpointKeeper, CleanerCheckpoint {
  readonly probe: LogProbe
  readonly directories: readonly string[]
  readonly mover: LogMover
  readonly #deps: StoreDeps
  readonly #options: StoreOptions
  readonly #shared: LogShared
  /** Shared by the logs of each directory. */
  readonly #logDeps: ReadonlyMap<LogDirectory, LogDeps>
  readonly #directories: readonly LogDirectory[]
  readonly #logs = new Map<string, PartitionLog>()
  readonly #choice = new DirectoryChoice((name) => this.#logs.get(name)?.sizeBytes())
  /** Logs that no longer belong to a partition on this node and are kept unchanged. */
  readonly #retired = new Map<string, PartitionLog>()
  readonly #openings: LogOpener
  readonly #listing: LogListing
  readonly #dropped: DroppedLogs
  /** Directories that a failed `create` left behind. */
  readonly #unfinished = new Set<string>()
  readonly #missing = new MissingLogs()
  readonly #out: Removals
  readonly #flushes: FlushSchedule
  readonly #cleaning: Cleaning | undefined
  #watermarkOf: WatermarkOf = () => undefined
  #expiryTimeMs: () => number | undefined
  #upkeep: UpkeepOptions = {}
  #owner: LogOwner | undefined
  #scrubber: Scrubber | undefined
  #timer: Timer | undefined
  #maintenance: Promise<void> = Promise.resolve()
  #lastMaintenanceMs = 0
  /** The count of full-disk rejections at the last maintenance check. */
  #fullDiskRejections = 0
  /** The last checkpoint skipped some logs. */
  #areSavesLeft = false
  /** The logs found at startup have been opened. */
  #areOpened = false
  #replayed: Promise<ListedLog[]> | undefined
  #isClosed = false

  private constructor(
    options: StoreOptions,
    probe: LogProbe,
    directories: readonly LogDirectory[],
  ) {
    this.probe = probe
    this.directories = options.directories
    this.#options = options
    this.#deps = options.deps
    this.#directories = directories
    this.#listing = new LogListing({ ...options.deps, probe }, directories)
    const { cleaning } = options
    const { clock, logger } = options.deps
    this.#flushes = new FlushSchedule(clock)
    this.#expiryTimeMs = () => clock.nowMs()
    const { disk, random } = options.deps
    const leave = (name: string, log: PartitionLog | undefined) => this.#leave(name, log)
    this.#openings = new LogOpener({
      clock,
      logger,
      open: (listed, config, attempt) => this.#openListed(listed, config, attempt),
      adopt: (log) => this.#adopt(log),
    })
    this.#shared = new LogShared(options.deps.disk, this.probe, {
      checkpoints: this,
      flushes: this.#flushes,
      recentBytes: options.recentBytes ?? RECENT_BYTES / (options.sizeDivisor ?? 1),
      sizeDivisor: options.sizeDivisor,
      ...(options.openFilesMax === undefined ? {} : { openFilesMax: options.openFilesMax }),
    })
    const logDeps = { ...options.deps, probe: this.probe, shared: this.#shared }
    this.#logDeps = new Map(
      directories.map((one) => [one, { ...logDeps, gate: one.gate, journal: one.journal }]),
    )
    this.#out = new Removals({ disk, clock, random, logger, directories, leave })
    this.#dropped = new DroppedLogs({ disk, logger, directories, removals: this.#out })
    this.mover = this.#createMover()
    if (cleaning !== 'off') {
      const { probe } = this
      const logs = () => [...this.logs()].filter((log) => !this.mover.isMoving(log))
      // Use the checkpointed high watermark, so that compaction is still valid after a crash.
      const watermarkOf = (log: PartitionLog) => {
        const { parent, name } = this.#locate(log.directory)
        return Math.min(this.#watermarkOf(log) ?? 0, parent.watermarks.get(name) ?? 0)
      }
      const expiryTimeMs = () => this.#expiryTimeMs()
      const areAllInSync = (...log: [string, number]) => this.#upkeep.areAllInSync?.(...log) ?? true
      const owner = { logs, watermarkOf, areAllInSync, expiryTimeMs }
      this.#cleaning = new Cleaning({ clock, logger, probe, checkpoint: this, ...owner }, cleaning)
    }
  }

  #createMover(): LogMover {
    return new LogMover({
      ...this.#deps,
      directories: this.#directories,
      removals: this.#out,
      opener: this.#openings,
      withdraw: async (log) => {
        this.#logs.delete(nameOf(log))
        this.#locate(log.directory).parent.logCount--
        this.#listing.forget(log.directory)
        await this.#cleaning?.leave(log)
      },
      open: (listed, { config }) => this.#openListed(listed, config, { isRetry: false }),
      adopt: (log) => this.#adopt(log),
    })
  }

  /** Locks the directories and reads the checkpoints. Throws UserError if one is in use. */
  static async open(options: StoreOptions): Promise<LogStore> {
    const directories: LogDirectory[] = []
    const probe = new LogProbe()
    const { journal, openFilesMax = OPEN_FILES_MAX } = options
    const logsMax = (openFilesMax * JOURNALED_FILES_SHARE) / options.directories.length
    try {
      for (const path of options.directories) {
        directories.push(
          await LogDirectory.claim(path, { ...options.deps, probe, journal, logsMax }),
        )
      }
    } catch (error) {
      for (const directory of directories) await directory.release()
      throw error
    }
    const store = new LogStore(options, probe, directories)
    store.#logCorruptCheckpoints()
    return store
  }

  #logCorruptCheckpoints(): void {
    for (const { path } of this.#directories.flatMap((one) => one.corruptTables())) {
      this.probe.corruptCheckpoints++
      this.#deps.logger.error('Ignoring a corrupt or missing checkpoint file', {
        event: 'log.checkpoint_corrupt',
        path,
      })
    }
  }

  /** The last saved time used for expiry, or undefined if none was saved. */
  get expiryTimeMs(): number | undefined {
    const known = this.#directories.flatMap(({ expiryTimeMs }) => expiryTimeMs ?? [])
    return known.length === 0 ? undefined : Math.max(...known)
  }

  /** How the previous process that used these directories ended. */
  get lastEnd(): 'none' | 'stopped' | 'crashed' {
    const used = this.#directories.filter(({ isClean, hasRun }) => isClean || hasRun)
    if (used.length === 0) return 'none'
    return used.every(({ isClean }) => isClean) ? 'stopped' : 'crashed'
  }

  /** Whether any log directory is on a case-insensitive file system. */
  get ignoresCase(): boolean {
    return this.#directories.some((directory) => directory.ignoresCase)
  }

  /** Completes the segments after a crash, and lists the logs. This needs no metadata. */
  replayJournals(): Promise<ListedLog[]> {
    this.#replayed ??= this.#listing.load().then(async (listed) => {
      for (const { path, journal, isClean } of this.#directories) {
        await journal.recover(listed.filter(({ parent }) => parent === path).map(nameOf), isClean)
      }
      return listed
    })
    return this.#replayed
  }

  /**
   * Opens all logs on disk with limited concurrency. Failures are listed in `failedLogs`. If a log
   * exists in two directories, `rank` helps to choose the newer copy.
   */
  async openLogs(configOf: (topic: string) => LogConfig, rank: CopyRank = () => []): Promise<void> {
    const { disk } = this.#deps
    const listed = await this.replayJournals()
    const { newest, older } = newestCopies(disk, await this.#dropNeverSynced(listed), rank)
    const away = this.#deletedStems()
    this.#missing.scan(this.#directories, newest, new Set(away.map(({ name }) => name)))
    for (const { directory, path } of away) this.#out.removeLater(directory, path)
    this.mover.removeLeftovers()
    await this.#quarantineCopies(older)
    await this.#openings.openAll(newest, configOf)
    this.#areOpened = true
  }

  /** Lists the directories of deleted logs, with their original names. */
  #deletedStems(): { directory: LogDirectory; name: string; path: string }[] {
    return this.#directories.flatMap((directory) =>
      this.#deps.disk
        .list(directory.path)
        .filter(({ name, isDirectory }) => isDirectory && REMOVED.test(name))
        .map(({ name }) => {
          return { directory, name: name.replace(REMOVED, ''), path: `${directory.path}/${name}` }
        }),
    )
  }

  /** Quarantines older copies of logs. A copy that cannot be renamed is left unopened. */
  async #quarantineCopies(copies: readonly ListedLog[]): Promise<void> {
    const { logger } = this.#deps
    const counts = new Map<string, number>()
    const quarantine = async ({ topic, partition, parent: path }: ListedLog) => {
      const name = `${topic}-${partition}`
      counts.set(path, (counts.get(path) ?? 0) + 1)
      try {
        await this.#out.removeLog(name, undefined, { keeps: true, parent: this.#directoryAt(path) })
      } catch (error) {
        if (!(error instanceof StorageError)) throw error
        logger.error('Failed to quarantine an older copy of a log', {
          event: 'log.quarantine_failed',
          name,
          error: error.message,
        })
      }
    }
    await Promise.all(copies.map(quarantine))
    for (const [directory, count] of counts) {
      const message = 'Found logs in two directories; quarantining the older copies as *-stray'
      logger.warn(message, { event: 'log.duplicates_quarantined', directory, count })
    }
  }

  /** Removes never-synced logs, which their owner will recreate, and returns the others. */
  async #dropNeverSynced(listed: readonly ListedLog[]): Promise<ListedLog[]> {
    const isNew = (log: ListedLog) =>
      log.topicId === undefined &&
      isNeverSynced(this.#deps.disk, this.#directoryAt(log.parent), log)
    const dropped = new Set(listed.filter(isNew))
    await this.#dropped.drop([...dropped])
    return listed.filter((log) => !dropped.has(log))
  }

  /** Call once the controller has accepted the report on the logs that startup recreated. */
  forgetDropped(): Promise<void> {
    return this.#dropped.forget()
  }

  #directoryAt(path: string): LogDirectory {
    const directory = this.#directories.find((one) => one.path === path)
    assert(directory !== undefined, 'a listed log is in one of the log directories')
    return directory
  }

  async #openListed(
    listed: ListedLog,
    config: LogConfig,
    { isRetry, dropsUnreadableFrom }: OpenAttempt,
  ): Promise<PartitionLog> {
    const directory = this.#directoryAt(listed.parent)
    const name = nameOf(listed)
    const path = `${listed.parent}/${name}`
    const makeDurable = () => this.#makeDurable(directory, path)
    const unreplayed = await directory.journal.prepare(name)
    const options = {
      ...listed,
      directory: path,
      config,
      recoveryPoint: directory.recoveryPointOf(name),
      logStartOffset: directory.logStarts.get(name) ?? 0,
      compactedTo: directory.cleaned.get(name) ?? 0,
      areStartsKept: directory.areStartsKept && directory.logStarts.wasIntact,
      ...(directory.wasSynced(name) === true ? {} : { makeDurable }),
      isCleanShutdown: directory.isClean && !isRetry && !this.#areOpened,
      hasFailedSync: isRetry,
      unreplayed,
      dropsUnreadableFrom,
      deps: this.#logDeps.get(directory)!,
    }
    return withRecoverySpace(directory, () => PartitionLog.open(options))
  }

  #adopt(log: PartitionLog): void {
    const name = nameOf(log)
    this.#logs.set(name, log)
    const { parent } = this.#locate(log.directory)
    parent.logCount++
    const { integrity, logEndOffset } = log
    if (integrity.has('lost-start')) this.#logFrontLost(log)
    integrity.reportTruncation(this.#dropped.bytesOf(name))
    if (logEndOffset < (parent.watermarks.get(name) ?? 0)) integrity.report({ kind: 'short' })
    this.#owner?.onOpened(log)
  }

  #logFrontLost({ topic, partition, logStartOffset }: PartitionLog): void {
    const message = 'The first records of a log are lost because a segment file is missing'
    this.#deps.logger.error(message, {
      event: 'log.first_segment_missing',
      topic,
      partition,
      logStartOffset,
    })
  }

  /**
   * Whether the checkpoints show that the log had durable records, but its directory is gone.
   * `create` discards that information.
   */
  isMissing(topic: string, partition: number): boolean {
    return this.#missing.has(`${topic}-${partition}`)
  }

  /** The doubts about a log, also if it is missing or has failed to open. */
  doubtsOf(topic: string, partition: number): readonly Doubt[] {
    const name = `${topic}-${partition}`
    const log = this.#logs.get(name)
    if (log !== undefined) return log.integrity.doubts
    return this.#missing.has(name) ? [{ kind: 'missing-log' }] : this.#openings.doubtsOf(name)
  }

  /** Opens an `unreadable` log, which may lose its end from `offset` on. False if that fails. */
  openWithout(topic: string, partition: number, offset: number): Promise<boolean> {
    return this.#openings.openWithout(`${topic}-${partition}`, offset)
  }

  /**
   * Keeps exactly these logs marked as missing until they are recreated. Resolves once the
   * checkpoints list them. Rejects with StorageError.
   */
  async keepMissing(names: ReadonlySet<string>): Promise<void> {
    for (const name of this.#missing.keep(names)) this.#forget(name)
    const [first] = this.#directories
    for (const name of names) {
      const isNamed = this.#directories.some(
        ({ recoveryPoints }) => recoveryPoints.get(name) !== undefined,
      )
      if (!isNamed) first!.recoveryPoints.set(name, 0)
    }
    // Without missing logs there is nothing to record, and a full disk must not prevent a start.
    const saving = first!.withFreedSpace(() => first!.recoveryPoints.save())
    await saving.catch((error: unknown) => {
      if (names.size > 0 || !isShortage(error)) throw error
    })
  }

  #forget(name: string): void {
    for (const directory of this.#directories) directory.forget(name)
  }

  setOwner(owner: LogOwner): void {
    this.#owner = owner
  }

  /** Whether the log failed to open and will be retried automatically. */
  isAwaited(topic: string, partition: number): boolean {
    return this.#openings.isAwaited(`${topic}-${partition}`)
  }

  /** Logs found on disk. */
  listed(): ListedLog[] {
    return [...this.#listing.logs()]
  }

  get(topic: string, partition: number): PartitionLog | undefined {
    return this.#logs.get(`${topic}-${partition}`)
  }

  logs(): Iterable<PartitionLog> {
    return this.#logs.values()
  }

  /** The checkpointed high watermark, or 0 if there is none. */
  checkpointedWatermark(topic: string, partition: number): number {
    const name = `${topic}-${partition}`
    const log = this.#logs.get(name)
    return log === undefined ? 0 : (this.#locate(log.directory).parent.watermarks.get(name) ?? 0)
  }

  /**
   * Creates an empty log in the directory with the most room. The log becomes durable with its
   * first records; if a power loss removes it before that, its owner recreates it.
   *
   * Rejects with StorageError, also if a log of this name failed to open in any directory, because
   * the next startup would find both.
   */
  async create(options: NewLog): Promise<PartitionLog> {
    const { topic, partition, topicId, config } = options
    const name = `${topic}-${partition}`
    assert(!this.#logs.has(name), 'the log does not exist yet')
    await this.#out.settled(name)
    const failedAt = this.#openings.failure(name)?.directory
    // Mutation test: second-log-on-other-disk
    if (failedAt !== undefined) throw occupied(this.#deps.disk, failedAt)
    if (this.#missing.delete(name)) this.#forget(name)
    for (const { path } of this.#directories) await this.#removeUnfinished(`${path}/${name}`)
    const parent = await this.#choice.take(this.#deps, this.#directories, name, options)
    try {
      await parent.admit(name)
      const directory = `${parent.path}/${name}`
      await this.#makeDirectory(directory, topicId)
      assert(!this.#logs.has(name), 'the log was not created concurrently')
      const log = PartitionLog.create({
        directory,
        topic,
        partition,
        config,
        deps: this.#logDeps.get(parent)!,
        makeDurable: () => this.#makeDurable(parent, directory),
      })
      log.integrity.reportTruncation(this.#dropped.bytesOf(name))
      this.#logs.set(name, log)
      return log
    } catch (error) {
      parent.logCount--
      throw error
    }
  }

  /** Creates the log's directory and writes the topic ID to it. */
  async #makeDirectory(directory: string, topicId: string): Promise<void> {
    const { disk } = this.#deps
    if (disk.exists(directory)) throw occupied(disk, directory)
    this.#listing.forget(directory)
    disk.makeDirectory(directory)
    const text = Buffer.from(renderTopicId(topicId))
    try {
      const metadata = disk.open(`${directory}/${PARTITION_METADATA}`, 'new')
      try {
        metadata.write(text, 0, text.length, 0)
      } finally {
        metadata.close()
      }
    } catch (error) {
      this.#unfinished.add(directory)
      await this.#removeUnfinished(directory)
      throw error
    }
  }

  async #removeUnfinished(directory: string): Promise<void> {
    if (!this.#unfinished.has(directory)) return
    await this.#deps.disk.removeDirectory(directory)
    this.#unfinished.delete(directory)
  }

  async #makeDurable(parent: LogDirectory, directory: string): Promise<void> {
    const metadata = this.#deps.disk.open(`${directory}/${PARTITION_METADATA}`, 'write')
    try {
      await allOf([metadata.sync(), parent.syncNames()])
    } finally {
      metadata.close()
    }
  }

  /** Takes a log offline but keeps its files, exempt from retention and compaction. */
  retire(topic: string, partition: number): void {
    const name = `${topic}-${partition}`
    const log = this.#logs.get(name)
    assert(log !== undefined && !this.#retired.has(name), 'only an active log is retired')
    this.#logs.delete(name)
    this.#retired.set(name, log)
  }

  /** Returns a log that was taken offline by `retire`. */
  retired(topic: string, partition: number): PartitionLog | undefined {
    return this.#retired.get(`${topic}-${partition}`)
  }

  /** Puts a retired log back into service. */
  reinstate(topic: string, partition: number): void {
    const name = `${topic}-${partition}`
    const log = this.#retired.get(name)
    assert(log !== undefined && !this.#logs.has(name), 'only a retired log is restored')
    this.#retired.delete(name)
    this.#logs.set(name, log)
  }

  /**
   * Renames the log's directory once no operation is in flight, and removes its files in the
   * background. A log with the same name can be created immediately. Rejects with StorageError.
   */
  delete(topic: string, partition: number): Promise<void> {
    return this.#removeLog(topic, partition, false)
  }

  /**
   * Quarantines a log that is not assigned to this node. Its directory gets the suffix `-stray`, so
   * no records are lost if the metadata turns out to be wrong. Rejects with StorageError.
   */
  quarantine(topic: string, partition: number): Promise<void> {
    return this.#removeLog(topic, partition, true)
  }

  #removeLog(topic: string, partition: number, keeps: boolean): Promise<void> {
    const name = `${topic}-${partition}`
    const log = this.#logs.get(name) ?? this.#retired.get(name)
    this.#logs.delete(name)
    this.#retired.delete(name)
    if (this.#missing.delete(name)) this.#forget(name)
    log?.abandon()
    return this.#out.removeLog(name, log, { keeps })
  }

  async #leave(name: string, log: PartitionLog | undefined): Promise<void> {
    await this.#openings.giveUp(name)
    if (log === undefined) return
    await this.#cleaning?.leave(log)
    await log.work.settled()
  }

  /** Starts background checkpoints, retention, compaction and, optionally, scrubbing. */
  startMaintenance(watermarkOf: WatermarkOf, upkeep: UpkeepOptions = {}): void {
    this.#watermarkOf = watermarkOf
    this.#upkeep = upkeep
    if (upkeep.expiryTimeMs) this.#expiryTimeMs = () => upkeep.expiryTimeMs!()
    this.#lastMaintenanceMs = this.#deps.clock.monotonicMs()
    this.#schedule()
    this.#cleaning?.start()
    if (upkeep.scrubbing === undefined) return
    const deps = { ...this.#deps, directory: this.#directories[0]!.path, logs: () => this.logs() }
    this.#scrubber = new Scrubber(deps, upkeep.scrubbing)
  }

  /** Sets the time after which the state of an idle producer is removed, or is not restored. */
  expireProducersAfter(expirationMs: () => number): void {
    this.#shared.producersExpiredToMs = () => {
      const nowMs = this.#upkeep.expiryTimeMs?.()
      return (nowMs ?? this.expiryTimeMs ?? LONG_AGO_MS) - expirationMs()
    }
  }

  /** Removes the state of expired producers from every log. */
  expireProducers(): Promise<void> {
    return this.#eachLog(async (log) => log.upkeep.expireProducers())
  }

  get #checkpointMs(): number {
    return this.#options.checkpointMs ?? CHECKPOINT_MS
  }

  #schedule(): void {
    if (this.#isClosed) return
    this.#timer = this.#deps.clock.after(this.#areSavesLeft ? 0 : this.#checkpointMs, () => {
      this.#areSavesLeft = false
      this.#maintenance = this.#tick().finally(() => this.#schedule())
    })
  }

  async #tick(): Promise<void> {
    const { clock, logger } = this.#deps
    try {
      // These can be slow, so they are not awaited.
      void this.#openings.retry()
      for (const { journal } of this.#directories) journal.maintain()
      this.#scrubber?.look()
      const isDue = clock.monotonicMs() - this.#lastMaintenanceMs >= this.#maintenanceMs
      // On a full disk, run retention early: it may be the only way to free space.
      const isFull =
        this.probe.fullDiskRejections > this.#fullDiskRejections ||
        this.#directories.some(({ gate }) => gate.isFull)
      this.#fullDiskRejections = this.probe.fullDiskRejections
      if (isDue || isFull) {
        this.#lastMaintenanceMs = clock.monotonicMs()
        const nowMs = this.#expiryTimeMs() ?? LONG_AGO_MS
        await this.#eachLog((log) => {
          const hold = this.#upkeep.holdOf?.(log.topic, log.partition)
          return log.upkeep.maintain(nowMs, this.#watermarkOf(log) ?? 0, hold)
        })
      }
      if (!this.#isClosed) await this.checkpoint()
      await this.#saveExpiryTime(SAVE_TIME_MS)
    } catch (error) {
      if (!(error instanceof StorageError)) throw error
      logger.error('Failed to write the log checkpoints; retrying', {
        event: 'log.checkpoint_failed',
        error: error.message,
      })
    }
  }

  /** Saves the time used for expiry, so that a clock jump across a restart can be detected. */
  async #saveExpiryTime(notWithinMs: number): Promise<void> {
    const nowMs = this.#expiryTimeMs()
    if (nowMs === undefined || Math.abs(nowMs - (this.expiryTimeMs ?? 0)) < notWithinMs) return
    await Promise.all(this.#directories.map((one) => one.saveExpiryTime(nowMs)))
  }

  /** Runs `run` on each log, a few at a time. A StorageError in one does not stop the others. */
  async #eachLog(run: (log: PartitionLog) => Promise<void>): Promise<void> {
    const { clock, logger } = this.#deps
    const slices = new Slices(clock)
    const logs = this.#logs.values()
    await forEachConcurrently(logs, MAINTENANCE_PARALLEL, async (log) => {
      // Closing the logs saves everything anyway, and with more concurrency.
      if (this.#isClosed) return
      try {
        await run(log)
      } catch (error) {
        if (!(error instanceof StorageError)) throw error
        const { topic, partition } = log
        logger.error('Log maintenance failed', {
          event: 'log.maintenance_failed',
          topic,
          partition,
          error: error.message,
        })
      }
      if (slices.isOver()) await slices.rest()
    })
  }

  get #maintenanceMs(): number {
    return this.#options.maintenanceMs ?? MAINTENANCE_MS
  }

  failedLogs(): readonly FailedLog[] {
    return this.#openings.failed()
  }

  /**
   * Creates the recovery point checkpoint in each directory. From then on, a missing checkpoint
   * counts as corruption. If disk space or file descriptors are short, the next periodic checkpoint
   * creates the file. Rejects with StorageError.
   */
  async makeRecoveryPoints(): Promise<void> {
    await Promise.all(this.#directories.map((one) => one.makeRecoveryPoints()))
  }

  /**
   * Writes the changed checkpoints. Thousands of small logs may need to save their leader epochs at
   * the same time. Those saves wait while many record fsyncs are in flight, and may be deferred to
   * the next checkpoint. Rejects with StorageError.
   */
  async checkpoint(): Promise<void> {
    const { clock } = this.#deps
    const shared = this.#shared
    const untilMs = clock.monotonicMs() + this.#checkpointMs
    let smallSaves = 0
    await this.#eachLog(async (log) => {
      const isSmallSave = log.upkeep.hasUnsavedEpochs && log.sizeBytes() < shared.snapshotBytes
      if (isSmallSave && ++smallSaves > SMALL_SAVES_MIN) {
        const isInTime = () => clock.monotonicMs() < untilMs && !this.#isClosed
        while (shared.isCrowded && isInTime()) await delay(clock, CROWDED_MS)
        if (shared.isCrowded) {
          this.#areSavesLeft = true
          return
        }
      }
      await this.#locate(log.directory).parent.withFreedSpace(() => log.upkeep.checkpoint())
    })
    await Promise.all(this.#directories.map((directory) => this.#save(directory)))
  }

  #has(name: string, log: PartitionLog): boolean {
    return (this.#logs.get(name) ?? this.#retired.get(name)) === log
  }

  async #save(directory: LogDirectory): Promise<void> {
    const points = new Map<PartitionLog, { readonly point: number; readonly start: number }>()
    const slices = new Slices(this.#deps.clock)
    for (const [name, log] of [...this.#logs, ...this.#retired]) {
      if (slices.isOver()) await slices.rest()
      // The log may have been removed meanwhile, and must then not be checkpointed.
      if (!this.#has(name, log) || !directory.holds(log.directory)) continue
      // During a truncation, keep the values that the truncation has set.
      if (log.isEndChanging) continue
      const point = log.upkeep.recoveryPoint
      // Keep the old start offset, so that the next startup also detects the lost records.
      const start = log.integrity.has('lost-start') ? log.savedLogStart : log.logStartOffset
      points.set(log, { point, start })
      // An entry here, even at offset 0, means that the log was synced (see `wasSynced`).
      if (log.upkeep.isDirectoryDurable) directory.recoveryPoints.set(name, point)
      else directory.recoveryPoints.delete(name)
      if (start > 0) directory.logStarts.set(name, start)
      else directory.logStarts.delete(name)
      const watermark = this.#retired.has(name) ? undefined : this.#watermarkOf(log)
      // Cap the high watermark at the synced offset. After a power loss, the unsynced offsets may
      // be assigned to different records.
      if (watermark !== undefined) {
        directory.watermarks.set(name, Math.min(watermark, log.syncedOffset))
      }
    }
    await directory.save()
    for (const [log, { point, start }] of points) {
      const name = nameOf(log)
      // Skip logs that were removed, and values that were lowered, during the write.
      if (!this.#has(name, log)) continue
      if (directory.recoveryPoints.get(name) === point) log.offsets.recoveryPointSaved(point)
      if ((directory.logStarts.get(name) ?? 0) >= start) log.offsets.logStartSaved(start)
    }
  }

  /** See `CheckpointKeeper.lower`. */
  async lower(directory: string, offset: number): Promise<void> {
    const { parent, name } = this.#locate(directory)
    await parent.lower(name, offset)
  }

  /** See `CheckpointKeeper.markDirty`. */
  async markDirty(directory: string, offset: number): Promise<void> {
    const { parent, name } = this.#locate(directory)
    const cleanedTo = parent.cleaned.get(name)
    if (cleanedTo === undefined) return
    parent.cleaned.set(name, Math.min(cleanedTo, offset))
    await parent.cleaned.save()
  }

  /** See `CheckpointKeeper.saveStart`. */
  async saveStart(directory: string, offset: number): Promise<boolean> {
    const { parent, name } = this.#locate(directory)
    const isOurs = () => this.#logs.get(name)?.directory === directory
    if (!isOurs()) return false
    const { logStarts } = parent
    if ((logStarts.get(name) ?? 0) < offset) logStarts.set(name, offset)
    await parent.withFreedSpace(() => logStarts.save())
    return isOurs() && (logStarts.get(name) ?? 0) >= offset
  }

  /** See `CheckpointKeeper.restart`. */
  async restart(directory: string, offset: number): Promise<void> {
    const { parent, name } = this.#locate(directory)
    if (this.#logs.get(name)?.directory !== directory) return // it was deleted meanwhile
    await parent.restart(name, offset)
  }

  /** Implements `CleanerCheckpoint`. */
  firstDirtyOffset(topic: string, partition: number): number | undefined {
    const log = this.get(topic, partition)
    return log === undefined
      ? undefined
      : this.#locate(log.directory).parent.cleaned.get(nameOf(log))
  }

  /** Implements `CleanerCheckpoint`. */
  setFirstDirtyOffset(topic: string, partition: number, offset: number): void {
    const log = this.get(topic, partition)
    if (log !== undefined) this.#locate(log.directory).parent.cleaned.set(nameOf(log), offset)
  }

  #locate(directory: string): { parent: LogDirectory; name: string } {
    const parent = this.#directories.find((one) => one.holds(directory))
    assert(parent !== undefined, 'the log is in one of the log directories')
    return { parent, name: directory.slice(parent.path.length + 1) }
  }

  /** Closes all logs. Returns false if any has had a storage error, which it logs itself. */
  async #closeLogs(): Promise<boolean> {
    const waiting = [...this.#logs.values(), ...this.#retired.values()]
    const slices = new Slices(this.#deps.clock)
    let haveAllClosed = true
    await forEachConcurrently(waiting.reverse(), CLOSE_PARALLEL, async (log) => {
      try {
        await log.close()
      } catch (error) {
        if (!(error instanceof StorageError)) throw error
        haveAllClosed = false
      }
      if (slices.isOver()) await slices.rest()
    })
    return haveAllClosed
  }

  /**
   * Fsyncs and closes all logs, writes the checkpoints and clean shutdown markers, and releases the
   * locks. A failed log does not block the shutdown, but prevents the markers. Without them,
   * the next process treats this shutdown as a crash.
   */
  async close({ mayMarkClean = true } = {}): Promise<void> {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#timer?.cancel()
    this.#flushes.close()
    for (const log of [...this.#logs.values(), ...this.#retired.values()]) log.retries.stop()
    await this.#cleaning?.stop()
    await this.#scrubber?.stop()
    const hadFailures = await this.#openings.close()
    await this.#maintenance
    this.#shared.removalDeadlineMs = this.#deps.clock.monotonicMs() + CLOSE_WITHIN_MS
    await this.#out.close()
    for (const { journal } of this.#directories) await journal.stop()
    const haveAllClosed = await this.#closeLogs()
    const isClean = mayMarkClean && haveAllClosed && !hadFailures
    try {
      const areComplete = await Promise.all(this.#directories.map(({ journal }) => journal.close()))
      await this.checkpoint()
      for (const [i, directory] of this.#directories.entries()) {
        // If the logs were never opened, keep the shutdown state of the previous process.
        if (isClean && (this.#areOpened ? areComplete[i] : directory.isClean))
          await directory.markClean()
      }
    } catch (error) {
      if (!isShortage(error)) throw error
      this.#deps.logger.warn(
        'Failed to record a clean shutdown; the next start recovers the logs',
        {
          event: 'log.clean_shutdown_unrecorded',
          error: error.message,
        },
      )
    } finally {
      for (const directory of this.#directories) await directory.release()
    }
  }
}
