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
import { isShortage, messageOf, StorageError } from '../../../base/errors.ts'
import { Lock } from '../concurrency.ts'
import { ignoreStorageError } from '../shortage.ts'
import { markFailedSync } from '../state/failed-sync.ts'
import type { LogState } from '../state/log-state.ts'
import { copyToQuarantine, type QuarantineCopy } from './quarantine.ts'
import type { Truncation } from './truncation.ts'

/**
 * The states of a log. Where several apply, the first in this list counts.
 * - `closed`: its files are released. This state is final.
 * - `failed`: a write or an fsync has failed for good. The log only closes.
 * - `truncating`: its end is changing, so it rejects appends and housekeeping.
 * - `closing`: it starts no housekeeping, and closes after the operations in flight.
 * - `open`: it accepts appends, unless the disk is full or a failed write awaits its clean-up.
 */
type LogStatus = 'closed' | 'failed' | 'truncating' | 'closing' | 'open'

/** The batches that a log has in memory or in the journal. `LogWriter` implements this. */
export interface PendingWrites {
  readonly syncer: { leaveJournal(): Promise<void> }
  write(): void
  /** Writes all batches and forgets their copies in memory. Throws StorageError. */
  drain(): void
  onFailed(): void
}

export class LogWork {
  readonly lock = new Lock()
  /** Serializes fsyncs. An operation that needs both locks acquires `lock` first. */
  readonly syncLock = new Lock()
  readonly #state: LogState
  readonly #writes: PendingWrites
  #failure: unknown
  #life: 'open' | 'closing' | 'closed' = 'open'
  #isEndChanging = false
  #shortage: StorageError | undefined = undefined
  /** The quarantine copy in progress. No segment is replaced or removed until it finishes. */
  #copying: Promise<QuarantineCopy | undefined> | undefined = undefined

  constructor(state: LogState, writes: PendingWrites) {
    this.#state = state
    this.#writes = writes
  }

  get status(): LogStatus {
    if (this.#life === 'closed') return 'closed'
    if (this.#failure !== undefined) return 'failed'
    return this.#isEndChanging ? 'truncating' : this.#life
  }

  /** Also ends the retries of operations that wait for disk space or file descriptors. */
  become(life: 'closing' | 'closed'): void {
    this.#life = life
    this.#state.retries.stop()
  }

  /** A truncation or close is waiting, so housekeeping should end its pass early. */
  get isAwaited(): boolean {
    return this.#isEndChanging || this.#life !== 'open'
  }

  get isCopying(): boolean {
    return this.#copying !== undefined
  }

  /** The log is neither closed nor failed. */
  get isUsable(): boolean {
    return this.#life !== 'closed' && this.#failure === undefined
  }

  get failure(): unknown {
    return this.#failure
  }

  /** The most recent shortage of disk space or file descriptors that made a write fail. */
  get shortage(): StorageError | undefined {
    const { deps, directory } = this.#state
    if (deps.gate?.isFull === true && this.#shortage?.code !== 'ENOSPC') {
      this.#shortage = new StorageError('ENOSPC', directory, { text: 'append to' })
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

  /** Records a shortage and returns true, or takes the log offline for any other error. */
  survives(error: unknown): boolean {
    if (!isShortage(error)) {
      this.fail(error)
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

  fail(error: unknown): void {
    if (this.#failure !== undefined) return
    this.#failure = error
    this.#writes.onFailed()
    if (this.#life === 'closed') return // Its directory was removed.
    markFailedSync(this.#state)
    const { deps } = this.#state
    deps.probe.failedLogs++
    deps.logger.error('Log is offline after a storage failure', {
      event: 'log.offline',
      ...this.#state.fields(),
      error: messageOf(error),
    })
  }

  exclusively<T>(run: () => Promise<T>): Promise<T> {
    return this.lock.run(() => this.syncLock.run(run))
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
    while (this.#isEndChanging) await this.lock.settled()
    if (this.#failure !== undefined) throw this.#failure
    this.#isEndChanging = true
    let isPrepared = false
    try {
      this.#writes.drain()
      await this.#copying?.catch(ignoreStorageError)
      await this.exclusively(async () => {
        // The directory may now belong to a newer log with the same name.
        if (this.isClosed) throw new StorageError('ENOENT', this.#state.directory, 'truncate')
        // Mutation test: truncate-in-journal
        await this.#writes.syncer.leaveJournal()
        const truncate = await prepare()
        isPrepared = true
        await truncate()
      })
    } catch (error) {
      if (isPrepared) this.fail(error)
      else this.survives(error)
      throw error
    } finally {
      this.#isEndChanging = false
    }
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
    const { offsets } = this.#state
    assert(offset >= offsets.start && offset < offsets.end, 'the offset is in the log')
    if (this.#copying !== undefined) return undefined // A cancelled copy has not ended yet.
    await this.lock.run(async () => {
      assert(this.#copying === undefined, 'one copy at a time')
      if (this.status !== 'open') return
      this.#writes.write()
      const isWanted = () => this.status === 'open' && goesOn()
      this.#copying = copyToQuarantine(this.#state, offset, isWanted, isLossy)
    })
    try {
      return await this.#copying
    } finally {
      this.#copying = undefined
    }
  }

  /** Resolves when no file operation is in flight. After `abandon`, no new one starts. */
  async settled(): Promise<void> {
    while (this.lock.isBusy || this.syncLock.isBusy || this.#copying !== undefined) {
      await this.#copying?.catch(ignoreStorageError) // The caller of the copy gets the error.
      await this.lock.settled()
      await this.syncLock.settled()
    }
  }
}
