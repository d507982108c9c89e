/**
 * The log manager: opens, creates and deletes the logs in a node's log directories. `Checkpointer`
 * saves their offsets, and `Maintenance` runs the background work.
 */

import { assert } from '../../../base/assert.ts'
import { isShortage, StorageError } from '../../../base/errors.ts'
import { allOf } from '../concurrency.ts'
import type { LogConfig } from '../config.ts'
import {
  PARTITION_METADATA,
  parseTopicId,
  readTopicIdFile,
  renderTopicId,
} from '../files/checkpoints.ts'
import { FlushSchedule } from '../files/flush-schedule.ts'
import { removedStem } from '../files/names.ts'
import { rewrite } from '../files/rewrite.ts'
import { LogShared, OPEN_FILES_MAX } from '../files/shared-resources.ts'
import type { Doubt } from '../integrity/doubts.ts'
import type { JournalOptions } from '../journal/journal.ts'
import { type LogDeps, PartitionLog } from '../partition-log.ts'
import { LogProbe } from '../probe.ts'
import { withRecoverySpace } from '../shortage.ts'
import { Checkpointer, type WatermarkOf } from './checkpointer.ts'
import { DirectoryChoice, type Wish } from './directory-choice.ts'
import {
  type CopyRank,
  followMoves,
  ignoreShortage,
  isNeverSynced,
  lacksTopicId,
  MissingLogs,
  mayHaveRecords,
  newestCopies,
} from './found-logs.ts'
import { FUTURE } from './future-log.ts'
import { directoryOf, LogDirectory, type StoreContext } from './log-directory.ts'
import { LogListing } from './log-listing.ts'
import { LogMover } from './log-mover.ts'
import { type FailedLog, type ListedLog, LogOpener, type OpenAttempt } from './log-opener.ts'
import { nameOf, occupied, pathOf } from './log-paths.ts'
import { LONG_AGO_MS, Maintenance, type MaintenanceOptions, type Upkeep } from './maintenance.ts'
import { OpenLogs } from './open-logs.ts'
import { CLOSE_WITHIN_MS, QUARANTINED, REMOVED, Removals } from './removals.ts'

export interface StoreDeps extends Omit<StoreContext, 'probe' | 'directories'> {
  maybe(name: string): boolean
  /** See `World.trackAllocation`. */
  trackAllocation?(bytes: number): void
}

export interface StoreOptions extends MaintenanceOptions {
  /** The log directories. Each is created if it is missing, and locked by this process. */
  readonly directories: readonly string[]
  readonly deps: StoreDeps
  /** Interval at which changed offset checkpoints are written. */
  readonly checkpointMs?: number
  /** Number of segment files that are kept open. */
  readonly openFilesMax?: number
  /** The write-ahead journal's options. If absent, each log fsyncs its own segments. */
  readonly journal?: JournalOptions
  /** The memory for the recent batches of all logs. Only tests set it. */
  readonly recentBytes?: number
  /** See `World.sizeDivisor`. */
  readonly sizeDivisor?: number | undefined
}

export type { FailedLog, ListedLog } from './log-opener.ts'

const RECENT_BYTES = 8 * 1024 * 1024
/** The fraction of `openFilesMax` that may be held open by logs that rely on the journal. */
const JOURNALED_FILES_SHARE = 0.75

type NewLog = Wish & { topic: string; partition: number; topicId: string; config: LogConfig }

export class LogStore {
  readonly probe: LogProbe
  readonly directories: readonly string[]
  readonly checkpoints: Checkpointer
  readonly missing: MissingLogs
  readonly mover: LogMover
  readonly #deps: StoreDeps
  readonly #options: StoreOptions
  readonly #shared: LogShared
  /** Shared by the logs of each directory. */
  readonly #logDeps: ReadonlyMap<LogDirectory, LogDeps>
  readonly #directories: readonly LogDirectory[]
  readonly #logs: OpenLogs
  readonly #choice = new DirectoryChoice((name) => this.#logs.active(name)?.log.sizeBytes())
  readonly #opener: LogOpener
  readonly #listing: LogListing
  /** The name stems of the logs that may lack records which startup has quarantined. */
  readonly #cutStems = new Set<string>()
  /** Directories that a failed `create` left behind. */
  readonly #unfinished = new Set<string>()
  readonly #removals: Removals
  readonly #flushes: FlushSchedule
  readonly #listeners: ((log: PartitionLog) => void)[] = []
  #maintenance: Maintenance | undefined
  /** The logs found at startup have been opened. */
  #areOpened = false
  #replayed: Promise<ListedLog[]> | undefined

  private constructor(options: StoreOptions, probe: LogProbe, directories: LogDirectory[]) {
    const deps = { ...options.deps, probe, directories }
    this.probe = probe
    this.directories = options.directories
    this.#options = options
    this.#deps = options.deps
    this.#directories = directories
    this.#logs = new OpenLogs(deps)
    this.checkpoints = new Checkpointer({ ...deps, logs: this.#logs }, options.checkpointMs)
    this.missing = new MissingLogs(directories)
    this.#listing = new LogListing(deps)
    this.#flushes = new FlushSchedule(deps.clock)
    this.#shared = new LogShared(deps.disk, probe, {
      checkpoints: this.checkpoints,
      flushes: this.#flushes,
      recentBytes: options.recentBytes ?? RECENT_BYTES / (options.sizeDivisor ?? 1),
      sizeDivisor: options.sizeDivisor,
      openFilesMax: options.openFilesMax ?? OPEN_FILES_MAX,
    })
    const logDeps = { ...options.deps, probe, shared: this.#shared }
    this.#logDeps = new Map(
      directories.map((one) => [one, { ...logDeps, gate: one.gate, journal: one.journal }]),
    )
    const opening = { ...deps, open: this.#openListed.bind(this), adopt: this.#adopt.bind(this) }
    this.#opener = new LogOpener(opening)
    this.#removals = new Removals({ ...deps, leave: (name, log) => this.#leave(name, log) })
    this.mover = new LogMover({
      ...opening,
      removals: this.#removals,
      opener: this.#opener,
      withdraw: async (log) => {
        this.#logs.remove(nameOf(log))
        directoryOf(directories, log.directory).logCount--
        this.#listing.forget(log.directory)
        await this.#maintenance?.cleaning?.leave(log)
      },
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
    return new LogStore(options, probe, directories)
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
    const { disk, logger } = this.#deps
    const listed = await this.replayJournals()
    const deleted = this.#removals.leftovers(REMOVED)
    const deletedStems = new Set(deleted.map(({ stem }) => stem))
    const stemOf = (log: ListedLog) => removedStem(nameOf(log))
    const synced = new Set(
      listed.filter((log) => this.#parentOf(log).wasSynced(nameOf(log))).map(stemOf),
    )
    const undeleted = listed.filter((log) => !deletedStems.has(stemOf(log)))
    await followMoves({ disk, directories: this.#directories }, undeleted)
    const { newest, older } = newestCopies(disk, await this.#removeNeverSynced(listed), rank)
    // Records without a topic ID come from a log that no checkpoint lists, or from its journal.
    for (const { stem, path } of this.#removals.leftovers(QUARANTINED)) {
      if (!synced.has(stem) && lacksTopicId(disk, path)) this.#cutStems.add(stem)
    }
    this.missing.scan(newest, deletedStems)
    for (const { parent, path } of [...deleted, ...this.#removals.leftovers(FUTURE)]) {
      this.#removals.removeLater(parent, path)
    }
    await Promise.all(older.map((copy) => this.#removeFound(copy, true)))
    for (const [directory, { length: count }] of Map.groupBy(older, ({ parent }) => parent)) {
      const message = 'Found logs in two directories; quarantining the older copies as *-stray'
      logger.warn(message, { event: 'log.duplicates_quarantined', directory, count })
    }
    await this.#opener.openAll(newest, configOf)
    this.#areOpened = true
  }

  /** Removes never-synced logs, which their owner will recreate, and returns the others. */
  async #removeNeverSynced(listed: readonly ListedLog[]): Promise<ListedLog[]> {
    const { disk, logger } = this.#deps
    const isNew = (log: ListedLog) =>
      log.topicId === undefined && isNeverSynced(disk, this.#parentOf(log), log)
    const logs = new Set(listed.filter(isNew))
    // Mutation test: drop-unnamed-log
    const keeps = (log: ListedLog) => mayHaveRecords(disk, pathOf(log))
    await Promise.all([...logs].map((log) => this.#removeFound(log, keeps(log))))
    if (logs.size > 0) {
      const message = 'Recreating new logs that have no topic ID; any records are quarantined'
      logger.info(message, { event: 'log.unsynced_recreated', partitions: logs.size })
    }
    return listed.filter((log) => !logs.has(log))
  }

  /** Quarantines or deletes a log that was found at startup. If that fails, it is left unopened. */
  async #removeFound(log: ListedLog, keeps: boolean): Promise<void> {
    const name = nameOf(log)
    try {
      await this.#removals.removeLog(name, undefined, { keeps, parent: this.#parentOf(log) })
    } catch (error) {
      if (!(error instanceof StorageError)) throw error
      this.#deps.logger.error('Failed to quarantine a log that cannot be used', {
        event: 'log.quarantine_failed',
        name,
        error: error.message,
      })
    }
  }

  /** Like `MissingLogs.keep`. Also checkpoints the logs whose recovery points were unknown. */
  async keepMissing(names: ReadonlySet<string>): Promise<void> {
    await this.missing.keep(names)
    const hasUnknown = this.#logs.all().some(({ name, log, parent }) => {
      return log.logEndOffset > 0 && parent.recoveryPointOf(name) === undefined
    })
    if (hasUnknown) await this.checkpoint().catch(ignoreShortage)
  }

  #parentOf(listed: ListedLog): LogDirectory {
    return directoryOf(this.#directories, pathOf(listed))
  }

  async #openListed(
    listed: ListedLog,
    config: LogConfig,
    { isRetry, dropsUnreadableFrom }: OpenAttempt,
  ): Promise<PartitionLog> {
    const directory = this.#parentOf(listed)
    const name = nameOf(listed)
    const path = pathOf(listed)
    const makeDurable = () => this.#makeDurable(directory, path, true)
    const unreplayed = await directory.journal.prepare(name)
    const options = {
      ...listed,
      directory: path,
      config,
      recoveryPoint: directory.recoveryPointOf(name),
      logStartOffset: directory.logStartOf(name),
      compactedTo: directory.cleaned.get(name) ?? 0,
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
    const { topic, partition, integrity, logStartOffset, logEndOffset } = log
    const parent = directoryOf(this.#directories, log.directory)
    this.#logs.add(log, parent)
    parent.logCount++
    if (integrity.has('lost-start')) {
      const message = 'The first records of a log are lost because a segment file is missing'
      const fields = { topic, partition, logStartOffset }
      this.#deps.logger.error(message, { event: 'log.first_segment_missing', ...fields })
    }
    if (this.#cutStems.delete(removedStem(name))) integrity.reportTruncation(1)
    if (logEndOffset < (parent.watermarks.get(name) ?? 0)) integrity.report({ kind: 'short' })
    for (const listener of this.#listeners) listener(log)
  }

  /** The doubts about a log, also if it is missing or has failed to open. */
  doubtsOf(topic: string, partition: number): readonly Doubt[] {
    const log = this.get(topic, partition)
    if (log !== undefined) return log.integrity.doubts
    if (this.missing.has(topic, partition)) return [{ kind: 'missing-log' }]
    return this.#opener.doubtsOf(`${topic}-${partition}`)
  }

  /** Opens an `unreadable` log, which may lose its end from `offset` on. False if that fails. */
  openWithout(topic: string, partition: number, offset: number): Promise<boolean> {
    return this.#opener.openWithout(`${topic}-${partition}`, offset)
  }

  /** Subscribes to the logs that are opened from now on, by a retry or after a move. */
  onOpened(listener: (log: PartitionLog) => void): void {
    this.#listeners.push(listener)
  }

  /** Whether the log failed to open and will be retried automatically. */
  isAwaited(topic: string, partition: number): boolean {
    return this.#opener.isAwaited(`${topic}-${partition}`)
  }

  /** Logs found on disk. */
  listed(): ListedLog[] {
    return [...this.#listing.logs()]
  }

  get(topic: string, partition: number): PartitionLog | undefined {
    return this.#logs.active(`${topic}-${partition}`)?.log
  }

  /** Whether the log is in service or has failed to open. */
  has(topic: string, partition: number): boolean {
    const name = `${topic}-${partition}`
    return this.#logs.active(name) !== undefined || this.#opener.failure(name) !== undefined
  }

  logs(): Iterable<PartitionLog> {
    return this.#logs.activeLogs()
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
    assert(!this.#logs.active(name), 'the log does not exist yet')
    await this.#removals.settled(name)
    const failedAt = this.#opener.failure(name)?.directory
    // Mutation test: second-log-on-other-disk
    if (failedAt !== undefined) throw occupied(this.#deps.disk, failedAt)
    this.missing.delete(name)
    for (const { path } of this.#directories) await this.#removeUnfinished(`${path}/${name}`)
    const parent = await this.#choice.take(this.#deps, this.#directories, name, options)
    try {
      await parent.admit(name)
      const directory = `${parent.path}/${name}`
      await this.#makeDirectory(directory, topicId)
      assert(!this.#logs.active(name), 'the log was not created concurrently')
      const log = PartitionLog.create({
        directory,
        topic,
        partition,
        config,
        deps: this.#logDeps.get(parent)!,
        makeDurable: () => this.#makeDurable(parent, directory, false),
      })
      if (this.#cutStems.delete(removedStem(name))) log.integrity.reportTruncation(1)
      this.#logs.add(log, parent)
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
      using metadata = disk.open(`${directory}/${PARTITION_METADATA}`, 'new')
      metadata.write(text, 0, text.length, 0)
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

  /** A failed fsync may have left a found log's ID only in the page cache, so it is rewritten. */
  async #makeDurable(parent: LogDirectory, directory: string, isFound: boolean): Promise<void> {
    const { disk } = this.#deps
    const text = isFound ? readTopicIdFile(disk, directory) : undefined
    using metadata = disk.open(`${directory}/${PARTITION_METADATA}`, 'write')
    if (text !== undefined && parseTopicId(text) !== undefined) {
      await rewrite({ disk, gate: parent.gate }, metadata, Buffer.from(text), 0)
    }
    await allOf([metadata.sync(), parent.syncNames()])
  }

  /** Takes a log offline but keeps its files, exempt from retention and compaction. */
  retire(topic: string, partition: number): void {
    this.#logs.change(`${topic}-${partition}`, 'retired')
  }

  /** Puts a retired log back into service. */
  reinstate(topic: string, partition: number): void {
    this.#logs.change(`${topic}-${partition}`, 'active')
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
    const log = this.#logs.remove(name)
    this.missing.delete(name)
    log?.abandon()
    return this.#removals.removeLog(name, log, { keeps })
  }

  async #leave(name: string, log: PartitionLog | undefined): Promise<void> {
    await this.#opener.giveUp(name)
    if (log === undefined) return
    await this.#maintenance?.cleaning?.leave(log)
    await log.work.settled()
  }

  /** Starts background checkpoints, retention, compaction and, optionally, scrubbing. */
  startMaintenance(watermarkOf: WatermarkOf, upkeep: Upkeep = {}): void {
    assert(this.#maintenance === undefined, 'maintenance is started once')
    const { probe, checkpoints, mover } = this
    const parts = { checkpoints, mover, logs: this.#logs, opener: this.#opener }
    const deps = { ...this.#deps, probe, directories: this.#directories, shared: this.#shared }
    this.#maintenance = new Maintenance(
      { ...deps, ...parts, ...upkeep, watermarkOf },
      this.#options,
    )
  }

  /** Sets the time after which the state of an idle producer is removed, or is not restored. */
  expireProducersAfter(expirationMs: () => number): void {
    this.#shared.producersExpiredToMs = () => this.#expiryTimeMs() - expirationMs()
  }

  /** Makes the logs that have more than `count` segments postpone their rolls. */
  limitSegments(count: number): void {
    this.#shared.segmentsMax = count
  }

  #expiryTimeMs(): number {
    return this.#maintenance?.expiryTimeMs() ?? this.checkpoints.expiryTimeMs ?? LONG_AGO_MS
  }

  /** Removes the state of expired producers from every log. */
  expireProducers(): Promise<void> {
    return this.#logs.maintain(async ({ log }) => void (await log.upkeep.expireProducers()))
  }

  failedLogs(): readonly FailedLog[] {
    return this.#opener.failed()
  }

  /** Writes the checkpoints now. High watermarks are known only once maintenance has started. */
  checkpoint(): Promise<void> {
    return this.checkpoints.write(this.#shared, (log) => this.#maintenance?.watermarkOf(log))
  }

  /**
   * Fsyncs and closes all logs, writes the checkpoints and clean shutdown markers, and releases the
   * locks. A failed log does not block the shutdown, but prevents the markers. Without them,
   * the next process treats this shutdown as a crash.
   */
  async close({ mayMarkClean = true } = {}): Promise<void> {
    if (this.#logs.isClosing) return
    this.#flushes.close()
    this.#logs.beginClosing()
    await this.#maintenance?.stop()
    const hadFailures = await this.#opener.close()
    await this.#maintenance?.round
    this.#shared.removalDeadlineMs = this.#deps.clock.monotonicMs() + CLOSE_WITHIN_MS
    await this.#removals.close()
    for (const { journal } of this.#directories) await journal.stop()
    const haveAllClosed = await this.#logs.close()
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
      const message = 'Failed to record a clean shutdown; the next start recovers the logs'
      const { logger } = this.#deps
      logger.warn(message, { event: 'log.clean_shutdown_unrecorded', error: error.message })
    } finally {
      for (const directory of this.#directories) await directory.release()
    }
  }
}
