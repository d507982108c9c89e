/** Decides when a log's batches are written, and cleans up after failed writes. */

import { assert } from '../../../base/assert.ts'
import type { JournaledLog } from '../files/journal-port.ts'
import { ignoreStorageError } from '../shortage.ts'
import type { LogState } from '../state/log-state.ts'
import { Appender } from './appender.ts'
import { LogWork, type PendingWrites } from './log-work.ts'
import { RecentBatches, type RecentOwner } from './recent-batches.ts'
import { Syncer } from './syncer.ts'

export class LogWriter implements PendingWrites, JournaledLog, RecentOwner {
  readonly name: string
  readonly work: LogWork
  readonly recent: RecentBatches
  readonly syncer: Syncer
  readonly #state: LogState
  #appender: Appender | undefined = undefined
  #isRepairing = false
  /**
   * The error of a write during an append or in the background. The next `write` rethrows it, so
   * that the replica can fail the requests for any batches that were dropped.
   */
  #pendingError: unknown
  #wakeOwner: (() => void) | undefined = undefined

  constructor(state: LogState) {
    this.#state = state
    this.work = new LogWork(state, this)
    this.name = state.directory.slice(state.directory.lastIndexOf('/') + 1)
    this.recent = new RecentBatches(state, this)
    this.syncer = new Syncer(state, this.work, this, this.recent)
  }

  syncJournaled(): Promise<void> {
    return this.work.syncLock.run(() => this.syncer.syncJournaled())
  }

  onStored(): void {
    this.#state.deps.journal?.endDeferral(this)
  }

  /** Returns the appender, or undefined while the log rejects appends. */
  writable(): Appender | undefined {
    const { status } = this.work
    assert(status !== 'closed', 'the log is open')
    if (status === 'failed' || status === 'truncating') return undefined
    if (this.#pendingError !== undefined) return undefined
    const appender = this.appender
    const { gate, probe } = this.#state.deps
    if (!appender.needsRepair && gate?.isFull !== true) return appender
    probe.fullDiskRejections++
    this.startRepair()
    return undefined
  }

  /** Creates the appender on first use, so that idle logs have none. */
  get appender(): Appender {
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
    if (appender === undefined || this.work.failure !== undefined) return
    try {
      if (!mayDefer || !this.#defer(appender)) appender.write()
    } catch (error) {
      this.onWriteError(error)
      throw error
    }
    if (!this.syncer.noteWritten() || this.work.syncLock.isBusy) return
    this.syncer.sync().catch(ignoreStorageError)
  }

  /** Returns false if the log has to write its batches now. */
  #defer(appender: Appender): boolean {
    const { config, deps } = this.#state
    const { gatheredBytes } = appender
    if (config.flush !== 'group' || deps.journal === undefined) return false
    if (gatheredBytes === 0) return true
    if (!appender.canDefer || !deps.journal.defer(this, gatheredBytes)) return false
    appender.defer()
    return true
  }

  /** See `JournaledLog.storeDeferred`. It also serves a log that has closed or failed since. */
  storeDeferred(): void {
    if (this.recent.deferredBytes === 0) {
      this.#state.active.file.deferred?.store()
      return
    }
    const error = this.evict()
    if (this.work.isClosed && !this.work.syncLock.isBusy) this.#state.release()
    if (this.recent.deferredBytes > 0) throw error
  }

  /** Writes all batches without a call of `write`. Returns any error, which `write` throws too. */
  evict(): unknown {
    try {
      this.appender.write()
      return undefined
    } catch (error) {
      ignoreStorageError(error)
      this.onWriteError(error)
      this.#pendingError = error
      this.#wakeOwner?.()
      return error
    }
  }

  /** Has the log's owner write and sync after a background write fails or settings change. */
  watch(wakeOwner: () => void): void {
    this.#wakeOwner = wakeOwner
  }

  /** Called when a failed append also dropped the batches that were gathered before it. */
  onAppendError(error: unknown): void {
    this.#pendingError = error
  }

  onWriteError(error: unknown): void {
    if (this.work.survives(error)) this.startRepair()
  }

  /** Starts to clean up after a failed write or a postponed replay, if there was one. */
  startRepair(): void {
    const appender = this.#state.hasUnreplayedTail ? this.appender : this.#appender
    if (appender?.needsRepair !== true || this.#isRepairing || this.work.isEndChanging) return
    this.#isRepairing = true
    const repair = this.work.exclusively(async () => {
      try {
        if (this.work.isUsable && appender.needsRepair) await appender.repair()
      } finally {
        this.#isRepairing = false
      }
    })
    // After a shortage, the next append or maintenance pass starts the repair again.
    repair.catch((error: unknown) => this.work.survives(error))
  }

  updateConfig(): void {
    this.#appender?.updateRules()
    // Under another flush policy, records are acknowledged as soon as they count as written.
    if (this.#state.config.flush !== 'group' && this.recent.deferredBytes > 0) this.evict()
    this.syncer.schedule()
    if (this.#state.offsets.synced < this.#state.offsets.accepted) this.#wakeOwner?.()
  }

  /** The last write before the log closes, when nobody waits for an earlier error. */
  writeLast(): void {
    this.#pendingError = undefined
    this.write()
  }

  drain(): void {
    this.#appender?.write()
    this.recent.clear()
  }

  onFailed(): void {
    this.#state.deps.journal?.endDeferral(this)
    this.#appender?.abandon()
  }

  /** Deferred batches that cannot be written stay with their file, and in the journal. */
  onClosed(): void {
    this.#appender?.abandon()
    if (this.recent.deferredBytes > 0) this.evict()
    this.#state.deps.journal?.endDeferral(this)
    this.#state.shared.flushes?.remove(this.syncer)
  }
}
