/**
 * Orders the operations on one log's files (fsync, truncation, retention, compaction, close) and
 * handles their failures.
 *
 * Invariants: fsyncs are serialized by one lock, and housekeeping and compaction by another, so
 * neither kind waits for the other. Truncation, repair and close take both locks. Appends continue
 * during all of these except truncation. After a failed write or fsync the log accepts no more
 * appends, unless the cause was a shortage of disk space or file descriptors.
 */

import { assert } from '../../../base/assert.ts'
import { CorruptionError, isShortage, messageOf, StorageError } from '../../../base/errors.ts'
import type { CleanableSegment, CleanedSegment } from '../compaction/cleaner.ts'
import { Lock } from '../concurrency.ts'
import type { Flushable } from '../files/flush-schedule.ts'
import type { JournaledLog } from '../files/journal-port.ts'
import type { AbortedEntry } from '../producers/transaction-index.ts'
import type { RetentionHold } from '../retention.ts'
import type { Segment } from '../segment/segment.ts'
import { ignoreStorageError } from '../shortage.ts'
import { markFailedSync } from '../state/failed-sync.ts'
import type { BackupPin, LogState } from '../state/log-state.ts'
import { Appender } from './appender.ts'
import { Housekeeping } from './housekeeping.ts'
import { copyToQuarantine, type QuarantineCopy } from './quarantine.ts'
import { RecentBatches } from './recent-batches.ts'
import { discard, prepareReplacement, swapIn } from './replacement.ts'
import { Syncer } from './syncer.ts'
import type { Truncation } from './truncation.ts'

/**
 * The states of a log. Where several apply, the first in this list counts.
 * - `closed`: its files are released. This state is final.
 * - `failed`: a write or an fsync has failed for good. The log only closes.
 * - `truncating`: its end is changing, so it rejects appends and housekeeping.
 * - `closing`: it starts no housekeeping, and closes after the operations in flight.
 * - `open`: it accepts appends, unless the disk is full or a failed write awaits its clean-up.
 */
type WorkState = 'closed' | 'failed' | 'truncating' | 'closing' | 'open'

/** Receives the result of `PartitionLog.startSync`, never before that call has returned. */
export interface SyncListener {
  onSynced(): void
  onSyncFailed(error: unknown): void
}

export class LogWork {
  readonly recent: RecentBatches
  readonly #state: LogState
  readonly #log: Flushable
  readonly #syncer: Syncer
  readonly #journaled: JournaledLog
  readonly #housekeeping: Housekeeping
  readonly #lock = new Lock()
  /** Serializes fsyncs. An operation that needs both locks acquires `#lock` first. */
  readonly #syncLock = new Lock()
  #appender: Appender | undefined = undefined
  #failure: unknown
  #life: 'open' | 'closing' | 'closed' = 'open'
  #isEndChanging = false
  #isRepairing = false
  #shortage: StorageError | undefined = undefined
  /** The quarantine copy in progress. No segment is replaced or removed until it finishes. */
  #copying: Promise<QuarantineCopy | undefined> | undefined = undefined
  /**
   * The error of a write during an append or in the background. The next `write` rethrows it, so
   * that the replica can fail the requests for any batches that were dropped.
   */
  #pendingError: unknown
  #wakeOwner: (() => void) | undefined = undefined
  /** Waits for the journal entry that `startSync` has added, which holds the sync lock. */
  #syncListener: SyncListener | undefined = undefined
  /** The upper limit for retention and compaction. */
  highWatermark = 0

  constructor(state: LogState, log: Flushable) {
    this.#state = state
    this.#log = log
    const name = state.directory.slice(state.directory.lastIndexOf('/') + 1)
    const syncJournaled = () => this.#syncLock.run(() => this.#syncJournaled())
    this.#journaled = { name, syncJournaled, storeDeferred: () => this.storeDeferred() }
    this.recent = new RecentBatches(state, {
      evict: () => void this.#evict(),
      onStored: () => state.deps.journal?.endDeferral(this.#journaled),
    })
    this.#syncer = new Syncer(state, log, this.#journaled, this.recent)
    const isAwaited = () => this.#isEndChanging || this.#life !== 'open'
    this.#housekeeping = new Housekeeping(state, () => this.#writer(), isAwaited)
  }

  get #current(): WorkState {
    if (this.#life === 'closed') return 'closed'
    if (this.#failure !== undefined) return 'failed'
    return this.#isEndChanging ? 'truncating' : this.#life
  }

  /** The log is neither closed nor failed. */
  get #isUsable(): boolean {
    return this.#life !== 'closed' && this.#failure === undefined
  }

  get failure(): unknown {
    return this.#failure
  }

  /** The most recent shortage of disk space or file descriptors that made a write fail. */
  get shortage(): StorageError | undefined {
    const { deps, directory } = this.#state
    if (deps.gate?.isFull === true && this.#shortage?.code !== 'ENOSPC') {
      this.#shortage = new StorageError('ENOSPC', directory, 'append to')
    }
    return this.#shortage
  }

  get isClosed(): boolean {
    return this.#life === 'closed'
  }

  /** A truncation is in progress, and appends are rejected. */
  get isEndChanging(): boolean {
    return this.#isEndChanging
  }

  /** The offset to checkpoint: below it, the indexes and other auxiliary files are durable too. */
  get recoveryPoint(): number {
    const { epochs, syncedOffset, first } = this.#state
    const point = Math.min(syncedOffset, epochs.unsavedFrom ?? syncedOffset)
    let segment = first
    while (segment.next !== undefined && segment.indexes.isDurable) segment = segment.next
    return segment.next === undefined ? point : Math.min(point, segment.baseOffset)
  }

  /** Whether the log's directory and its topic ID would survive a power loss. */
  get isDirectoryDurable(): boolean {
    return this.#state.makeDurable === undefined
  }

  /** Whether the leader epoch cache has changes for the next checkpoint to write. */
  get hasUnsavedEpochs(): boolean {
    return this.#state.epochs.unsavedFrom !== undefined
  }

  /** Called once a checkpoint with this recovery point is durable. */
  recoveryPointSaved(offset: number): void {
    assert(offset <= this.#state.syncedOffset, 'a recovery point is durable')
    this.#state.savedRecoveryPoint = offset
  }

  /** Called once a checkpoint with this log start offset is durable. */
  logStartSaved(offset: number): void {
    const state = this.#state
    state.savedLogStart = Math.max(state.savedLogStart, Math.min(offset, state.logStartOffset))
  }

  /**
   * Makes `logStartOffset` durable, unless a truncation or repair is in progress. Rejects with
   * StorageError.
   */
  async saveLogStart(): Promise<void> {
    const { shared, directory, logStartOffset, savedLogStart } = this.#state
    if (logStartOffset <= savedLogStart || this.isEndChanging || this.isClosed) return
    try {
      const isSaved = (await shared.checkpoints?.saveStart(directory, logStartOffset)) ?? true
      if (isSaved && !this.isEndChanging) this.logStartSaved(logStartOffset)
    } catch (error) {
      // Count this as a full-disk rejection, so that retention runs early. Deleting the segments
      // below the log start offset frees space.
      if (isShortage(error)) this.#state.deps.probe.fullDiskRejections++
      throw error
    }
  }

  /** Records the high watermark, which is the upper limit for retention and compaction. */
  noteHighWatermark(highWatermark: number): void {
    this.highWatermark = Math.min(highWatermark, this.#state.acceptedOffset)
  }

  /** See `LogState.tieredOffset`. */
  followTier(tieredOffset: () => number): void {
    this.#state.tieredOffset = tieredOffset
  }

  /** See `Housekeeping.expiredOffset`. Throws StorageError. */
  expiredOffset(nowMs: number, limits: 'local' | 'total'): number {
    return this.#housekeeping.expiredOffset(nowMs, limits)
  }

  /** See `LogState.retainedSinceMs`. */
  get retainedSinceMs(): number {
    return this.#state.retainedSinceMs
  }

  set retainedSinceMs(timeMs: number) {
    this.#state.retainedSinceMs = timeMs
  }

  /**
   * Pauses compaction, and keeps the segments from `offset` on until a backup has copied them.
   * DeleteRecords still takes effect for clients. A full disk overrides the hold on the segments.
   */
  pinForBackup(offset: number): BackupPin {
    const state = this.#state
    const hold: BackupPin = { offset, release: () => void state.backupPins?.delete(hold) }
    state.backupPins ??= new Set()
    state.backupPins.add(hold)
    return hold
  }

  /** Removes the state of expired producers. */
  expireProducers(): void {
    if (this.#isUsable) this.#state.expireProducers()
  }

  /** Returns the appender, or undefined while the log rejects appends. */
  writable(): Appender | undefined {
    const state = this.#current
    assert(state !== 'closed', 'the log is open')
    if (state === 'failed' || state === 'truncating') return undefined
    if (this.#pendingError !== undefined) return undefined
    const appender = this.#writer()
    const { gate, probe } = this.#state.deps
    if (!appender.needsRepair && gate?.isFull !== true) return appender
    probe.fullDiskRejections++
    this.#startRepair()
    return undefined
  }

  /** Creates the appender on first use, so that idle logs have none. */
  #writer(): Appender {
    this.#appender ??= new Appender(this.#state, this.recent)
    return this.#appender
  }

  /** See `PartitionLog.write`. */
  write(mayDefer = false): void {
    if (this.#pendingError !== undefined) {
      const error = this.#pendingError
      this.#pendingError = undefined
      throw error
    }
    const appender = this.#appender
    if (appender === undefined || this.#failure !== undefined) return
    try {
      if (!mayDefer || !this.#defer(appender)) appender.write()
    } catch (error) {
      this.onWriteError(error)
      throw error
    }
    if (!this.#syncer.noteWritten() || this.#syncLock.isBusy) return
    this.#log.sync().catch(ignoreStorageError)
  }

  /** Returns false if the log has to write its batches now. */
  #defer(appender: Appender): boolean {
    const { config, deps } = this.#state
    const { gatheredBytes } = appender
    if (config.flush !== 'group' || deps.journal === undefined) return false
    if (gatheredBytes === 0) return true
    if (!appender.canDefer || !deps.journal.defer(this.#journaled, gatheredBytes)) return false
    appender.defer()
    return true
  }

  /** See `JournaledLog.storeDeferred`. It also serves a log that has closed or failed since. */
  storeDeferred(): void {
    if (this.recent.deferredBytes === 0) {
      this.#state.active.file.deferred?.store()
      return
    }
    const error = this.#evict()
    if (this.#life === 'closed' && !this.#syncLock.isBusy) this.#state.release()
    if (this.recent.deferredBytes > 0) throw error
  }

  /** Writes all batches without a call of `write`. Returns any error, which `write` throws too. */
  #evict(): unknown {
    try {
      this.#writer().write()
      return undefined
    } catch (error) {
      ignoreStorageError(error)
      this.onWriteError(error)
      this.#pendingError = error
      this.#wakeOwner?.()
      return error
    }
  }

  /**
   * Tells the log's owner to write and sync, after a background write failed or settings changed.
   */
  watch(wakeOwner: () => void): void {
    this.#wakeOwner = wakeOwner
  }

  /** Called when a failed append also dropped the batches that were gathered before it. */
  onAppendError(error: unknown): void {
    this.#pendingError = error
  }

  onWriteError(error: unknown): void {
    if (this.#survives(error)) this.#startRepair()
  }

  /** Records a shortage and returns true, or takes the log offline for any other error. */
  #survives(error: unknown): boolean {
    if (!isShortage(error)) {
      this.#fail(error)
      return false
    }
    const { gate, journal, probe } = this.#state.deps
    this.#shortage = error
    if (error.code !== 'ENOSPC') return true
    probe.fullDiskRejections++
    gate?.onFull()
    journal?.onFull()
    return true
  }

  #fail(error: unknown): void {
    if (this.#failure !== undefined) return
    this.#failure = error
    this.#state.deps.journal?.endDeferral(this.#journaled)
    if (this.#life === 'closed') return // Its directory was removed.
    this.#appender?.abandon()
    markFailedSync(this.#state)
    const { deps } = this.#state
    deps.probe.failedLogs++
    deps.logger.error('Log is offline after a storage failure', {
      event: 'log.offline',
      ...this.#state.fields(),
      error: messageOf(error),
    })
  }

  #startRepair(): void {
    const appender = this.#state.unreplayed === undefined ? this.#appender : this.#writer()
    if (appender?.needsRepair !== true || this.#isRepairing || this.#isEndChanging) return
    this.#isRepairing = true
    const repair = this.#exclusively(async () => {
      try {
        if (this.#isUsable && appender.needsRepair) await appender.repair()
      } finally {
        this.#isRepairing = false
      }
    })
    // After a shortage, the next append or maintenance pass starts the repair again.
    repair.catch((error: unknown) => this.#survives(error))
  }

  #exclusively<T>(run: () => Promise<T>): Promise<T> {
    return this.#lock.run(() => this.#syncLock.run(run))
  }

  /** See `PartitionLog.sync`. */
  sync(): Promise<void> {
    return new Promise((onSynced, onSyncFailed) => this.startSync({ onSynced, onSyncFailed }))
  }

  /** See `PartitionLog.startSync`. */
  startSync(listener: SyncListener): void {
    const isFree = this.#isUsable && !this.#syncLock.isBusy
    if (!isFree || !this.#syncer.syncByJournal(this.#onCommitted)) {
      this.#syncFully(listener)
      return
    }
    assert(this.#syncListener === undefined, 'one journal entry is in flight at a time')
    this.#syncLock.acquire()
    this.#syncListener = listener
  }

  readonly #onCommitted = (isDurable: boolean): void => {
    const listener = this.#syncListener
    assert(listener !== undefined, 'a journal entry is in flight')
    this.#syncListener = undefined
    if (isDurable) this.#syncer.onJournaled()
    this.#syncLock.release()
    if (isDurable) listener.onSynced()
    else this.#syncFully(listener)
  }

  #syncFully(listener: SyncListener): void {
    this.#state.retries
      .run(() => this.#trySync())
      .then(
        () => listener.onSynced(),
        (error: unknown) => listener.onSyncFailed(error),
      )
  }

  /** Rejects during a shortage instead of waiting for its end. */
  async #trySync(): Promise<void> {
    if (this.#failure !== undefined) throw this.#failure
    await this.#syncLock.run(async () => {
      if (this.isClosed) return
      if (this.#failure !== undefined) throw this.#failure
      try {
        await this.#syncer.sync()
      } catch (error) {
        this.#survives(error)
        throw error
      }
    })
  }

  /**
   * Fsyncs the segments that rely on the journal. The caller holds the sync lock. For a failed log
   * this throws, so that its entries stay in the journal until the next startup.
   */
  async #syncJournaled(): Promise<void> {
    if (!this.#syncer.hasJournaled) return
    if (this.#failure !== undefined) throw this.#failure
    try {
      await this.#syncer.syncJournaled()
    } catch (error) {
      this.#survives(error)
      throw error
    } finally {
      if (this.isClosed) this.#state.release()
    }
  }

  /**
   * Fsyncs the journaled segments and releases the log from the journal. This must precede any
   * change to written bytes, because a replay of the journal would undo that change.
   */
  async #leaveJournal(): Promise<void> {
    await this.#state.finishReplay()
    await this.#syncJournaled()
    await this.#state.deps.journal?.release(this.#journaled.name)
  }

  /**
   * Truncates the log, and retries while disk space or file descriptors are short. The lock is
   * released between calls to `prepare`, so that retention can free space. If this rejects, the log
   * is offline or closing.
   */
  changeEnd(prepare: () => Promise<Truncation>): Promise<void> {
    return this.#state.retries.run(() => this.#tryChangeEnd(prepare))
  }

  async #tryChangeEnd(prepare: () => Promise<Truncation>): Promise<void> {
    while (this.#isEndChanging) await this.#lock.settled()
    if (this.#failure !== undefined) throw this.#failure
    this.#isEndChanging = true
    let isPrepared = false
    try {
      this.#appender?.write()
      this.recent.clear()
      await this.#copying?.catch(ignoreStorageError)
      await this.#exclusively(async () => {
        // The directory may now belong to a newer log with the same name.
        if (this.isClosed) throw new StorageError('ENOENT', this.#state.directory, 'truncate')
        // Mutation test: truncate-in-journal
        await this.#leaveJournal()
        const truncate = await prepare()
        isPrepared = true
        await truncate()
      })
    } catch (error) {
      if (isPrepared) this.#fail(error)
      else this.#survives(error)
      throw error
    } finally {
      this.#isEndChanging = false
    }
  }

  get #mayCopy(): boolean {
    return this.#current === 'open'
  }

  /**
   * Quarantines records before a truncation: copies the batch that contains `offset` and all later
   * ones to a directory next to the log. Retention and compaction wait meanwhile. Returns undefined
   * if the log closes or `goesOn` returns false. A StorageError leaves the log usable; too little
   * free space is reported as ENOSPC before the copy starts.
   */
  async copyToQuarantine(
    offset: number,
    goesOn: () => boolean,
    isLossy = false,
  ): Promise<QuarantineCopy | undefined> {
    const { logStartOffset, logEndOffset } = this.#state
    assert(offset >= logStartOffset && offset < logEndOffset, 'the offset is in the log')
    if (this.#copying !== undefined) return undefined // A cancelled copy has not ended yet.
    await this.#lock.run(async () => {
      assert(this.#copying === undefined, 'one copy at a time')
      if (!this.#mayCopy) return
      this.write()
      const isWanted = () => this.#mayCopy && goesOn()
      this.#copying = copyToQuarantine(this.#state, offset, isWanted, isLossy)
    })
    try {
      return await this.#copying
    } finally {
      this.#copying = undefined
    }
  }

  /**
   * Applies retention, rolls the active segment by age and rebuilds indexes. Rejects with
   * StorageError, which takes the log offline unless the error is transient.
   */
  async maintain(nowMs: number, highWatermark: number, hold?: RetentionHold): Promise<void> {
    if (!this.#isUsable) return
    this.noteHighWatermark(highWatermark)
    if (this.#isEndChanging) return
    this.#startRepair()
    // Retention must run even if there is no space to sync or roll, because it frees the space.
    const tolerate = (error: unknown) => {
      if (!this.#survives(error)) throw error
    }
    if (this.#syncer.isDue()) await this.#trySync().catch(tolerate)
    await this.#runHousekeeping(async () => {
      try {
        this.#housekeeping.rollIfOld(nowMs)
      } catch (error) {
        tolerate(error)
      }
      await this.#housekeeping.retain(nowMs, this.highWatermark, hold)
    })
    if (this.#housekeeping.isRebuildDue()) await this.#rebuildIndexes()
  }

  /** Closes the segment if it is still the active one. Rejects with StorageError. */
  roll(segment: Segment): Promise<void> {
    return this.#runHousekeeping(async () => {
      const appender = this.#writer()
      // Do not roll while batches are buffered. A roll would write them, and the log's owner would
      // not learn of a failed write.
      const isQuiet = !appender.needsRepair && segment.sizeBytes === segment.acceptedBytes
      if (segment !== this.#state.active || segment.isEmpty || !isQuiet) return
      appender.roll()
    })
  }

  /**
   * Returns the aborted transactions that overlap [fromOffset, toOffset). Throws CorruptionError if
   * they are not known, and starts to rebuild a corrupt index so that the reader can retry soon.
   */
  abortedRanges(fromOffset: number, toOffset: number, countMax: number): AbortedEntry[] {
    const { integrity, directory } = this.#state
    if (integrity.hasUndecided(fromOffset, toOffset)) {
      throw new CorruptionError(directory, 'a transaction marker may be in a corrupt range')
    }
    const ranges: AbortedEntry[] = []
    let segment: Segment | undefined = this.#state.segmentAt(fromOffset)
    try {
      for (; segment !== undefined; segment = this.#state.nextWithAborts(segment)) {
        segment.load()
        const { aborted } = segment.indexes
        for (let i = aborted.firstFrom(fromOffset); i < aborted.count; i++) {
          const entry = aborted.at(i)
          if (entry.firstOffset < toOffset) ranges.push(entry)
          if (entry.lastStableOffset >= toOffset || ranges.length >= countMax) return ranges
        }
      }
    } catch (error) {
      if (!(error instanceof CorruptionError)) throw error
      segment!.indexes.needsRebuild = true
      // Only a closed segment is rebuilt.
      this.roll(segment!)
        .then(() => this.#rebuildIndexes())
        .catch(ignoreStorageError)
      throw error
    }
    return ranges
  }

  async #rebuildIndexes(): Promise<void> {
    await this.#runHousekeeping(async () => {
      await this.#trySync()
      await this.#housekeeping.rebuildIndexes()
    })
  }

  /**
   * Saves the indexes and other auxiliary files to advance `recoveryPoint`. Throws StorageError.
   */
  async checkpoint(): Promise<void> {
    this.checkFiles()
    if (this.#state.unreplayed !== undefined) this.#startRepair()
    this.#housekeeping.age()
    for (let one = this.#state.first; one.next !== undefined; one = one.next) one.indexes.shrink()
    if (!this.#housekeeping.isCheckpointDue() || this.#state.deps.maybe('log.checkpoint')) return
    await this.#runHousekeeping(() => this.#housekeeping.checkpoint())
  }

  /** See `Segment.checkFile`. */
  checkFiles(): void {
    if (this.#isEndChanging) return
    for (let one: Segment | undefined = this.#state.first; one; one = one.next) one.checkFile()
  }

  #runHousekeeping(run: () => Promise<void>): Promise<void> {
    return this.#lock.run(async () => {
      if (this.#current !== 'open' || this.#copying !== undefined) return
      try {
        await run()
      } catch (error) {
        this.onWriteError(error)
        throw error
      }
    })
  }

  /** See `CleanableLog.replace`. */
  replace(
    replaced: readonly CleanableSegment[],
    cleaned: CleanedSegment,
    cuts: number,
    isRepair = false,
  ): Promise<boolean> {
    return this.#lock.run(async () => {
      let isReady = false
      try {
        // Mutation test: replace-in-journal
        if (this.#isUsable) await this.#syncLock.run(() => this.#leaveJournal())
        // Compaction must wait for repairs, because it would make records lost to corruption look
        // like a normal compaction gap.
        const { integrity, backupPins } = this.#state
        const mayReplace = isRepair || (!integrity.needsRepair && !backupPins?.size)
        // Mutation test: compact-truncated-log
        const isAsRead = this.#state.cuts === cuts && mayReplace
        const isFree = this.#isUsable && this.#copying === undefined
        isReady = isFree && isAsRead && (await prepareReplacement(this.#state, replaced, cleaned))
      } finally {
        if (!isReady) await discard(this.#state, cleaned)
      }
      if (!isReady) return false
      this.#state.compactions++
      if (isRepair) this.#state.cuts++
      try {
        await swapIn(this.#state, replaced, cleaned, this.#housekeeping.removeLater)
      } catch (error) {
        this.#fail(error) // It is no longer known which files make up the log.
        throw error
      }
      return true
    })
  }

  updateConfig(): void {
    this.#appender?.updateRules()
    // Under another flush policy, records are acknowledged as soon as they count as written.
    if (this.#state.config.flush !== 'group' && this.recent.deferredBytes > 0) this.#evict()
    this.#syncer.schedule()
    if (this.#state.syncedOffset < this.#state.acceptedOffset) this.#wakeOwner?.()
  }

  /** See `PartitionLog.close`. */
  async close(): Promise<void> {
    if (this.isClosed) return
    this.#life = 'closing'
    this.#state.retries.stop()
    try {
      if (this.#failure === undefined && !this.#state.isUntouched) {
        while (this.#isEndChanging) await this.#lock.settled()
        if (this.#failure !== undefined) throw this.#failure
        this.#pendingError = undefined
        this.write()
        await this.#trySync()
        await this.#exclusively(async () => {
          await this.#state.finishReplay()
          if (this.#appender?.needsRepair) await this.#appender.repair()
          await this.#syncJournaled()
          await this.#housekeeping.saveAll()
        })
      }
    } finally {
      await this.settled()
      this.#release()
      await this.#housekeeping.removeNow()
    }
    if (this.#failure !== undefined) throw this.#failure
  }

  /** Deferred batches that cannot be written stay with their file, and in the journal. */
  #release(): void {
    this.#appender?.abandon()
    this.#life = 'closed'
    if (this.recent.deferredBytes > 0) this.#evict()
    this.#state.deps.journal?.endDeferral(this.#journaled)
    this.#state.retries.stop()
    this.#housekeeping.stop()
    this.#state.shared.flushes?.remove(this.#log)
    this.#state.release()
  }

  /** See `PartitionLog.abandon`. */
  abandon(): void {
    if (this.isClosed) return
    this.#release()
    // An operation in flight may reopen a file, so release the files again afterwards.
    void this.settled().then(() => this.#state.release())
  }

  /** Resolves when no file operation is in flight. After `abandon`, no new one starts. */
  async settled(): Promise<void> {
    while (this.#lock.isBusy || this.#syncLock.isBusy || this.#copying !== undefined) {
      await this.#copying?.catch(ignoreStorageError) // The caller of the copy gets the error.
      await this.#lock.settled()
      await this.#syncLock.settled()
    }
  }
}
