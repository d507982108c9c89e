/**
 * Fsyncs one log and tracks how long its records have been waiting for an fsync.
 *
 * Invariants: `syncedOffset` advances only after an fsync, of the segment or of the journal, that
 * began after the records were written. While there are unsynced records, either the log's owner
 * syncs them (group commit, `flush=group`) or the log is in the flush schedule.
 */

import { assert } from '../../../base/assert.ts'
import { StorageError } from '../../../base/errors.ts'
import { allOf } from '../concurrency.ts'
import type { Flushable } from '../files/flush-schedule.ts'
import type { JournaledLog, PendingEntry } from '../files/journal-port.ts'
import type { Segment } from '../segment/segment.ts'
import type { LogState } from '../state/log-state.ts'
import { makeGapsDurable } from '../state/segment-files.ts'
import type { LogWork } from './log-work.ts'
import type { RecentBatches } from './recent-batches.ts'

/** Under every flush policy, this many unsynced bytes start a background fsync. */
const BACKGROUND_SYNC_BYTES = 16_777_216
/** Maximum time that a record waits for an fsync, under every flush policy. */
const SYNC_AT_LEAST_MS = 60_000

/** Copying this many bytes to the journal costs about as much as waiting for one more fsync. */
const BYTES_PER_FSYNC = 32_768
/** A device completes this many concurrent fsyncs in about the time of one. */
const CONCURRENT_FSYNCS = 6
/** Beyond this size, writing the bytes twice costs more than any fsync saves. */
const ENTRY_BYTES_MAX = 262_144

/** Receives the result of `PartitionLog.startSync`, never before that call has returned. */
export interface SyncListener {
  onSynced(): void
  onSyncFailed(error: unknown): void
}

/** The unsynced bytes of the active segment, on their way through the journal. */
class Entry implements PendingEntry {
  segment!: Segment
  from = 0
  to = 0
  onCommitted: (isDurable: boolean) => void = () => {}
  readonly #recent: RecentBatches

  constructor(recent: RecentBatches) {
    this.#recent = recent
  }

  get baseOffset(): number {
    return this.segment.baseOffset
  }

  copyTo(target: Buffer, at: number): void {
    const { segment, from } = this
    const length = this.to - from
    const count = this.#recent.hasBytesFrom(from)
      ? this.#recent.copyBytes(target, at, length, from)
      : segment.file.use().read(target, at, length, from)
    if (count < length)
      throw new StorageError('EIO', segment.file.path, { text: 'read the end of' })
  }
}

export class Syncer implements Flushable {
  readonly #state: LogState
  readonly #work: LogWork
  readonly #journaled: JournaledLog
  readonly #entry: Entry
  /** The offset that the entry in flight makes durable, and the time at which it was added. */
  #entryOffset = 0
  #entryMs = 0
  /** Waits for the entry that `startSync` has added, which holds the sync lock. */
  #listener: SyncListener | undefined = undefined
  #unsyncedSinceMs = -1
  #hasSynced = false

  constructor(state: LogState, work: LogWork, journaled: JournaledLog, recent: RecentBatches) {
    this.#entry = new Entry(recent)
    this.#journaled = journaled
    this.#state = state
    this.#work = work
  }

  /** Called after a write. Returns true if enough data is unsynced to start an fsync now. */
  noteWritten(): boolean {
    const { active, config, deps, offsets } = this.#state
    if (offsets.synced === offsets.accepted) return false
    if (this.#unsyncedSinceMs < 0) {
      this.#unsyncedSinceMs = deps.clock.monotonicMs()
      this.schedule()
    }
    const isLong = active.acceptedBytes - active.syncedBytes >= BACKGROUND_SYNC_BYTES
    return isLong || offsets.accepted - offsets.synced >= config.flushMessages
  }

  /**
   * Adds the log to the flush schedule if it has unsynced records. Also called on config changes.
   */
  schedule(): void {
    if (this.#unsyncedSinceMs < 0 || this.#state.config.flush === 'group') return
    this.#state.shared.flushes?.add(this, this.#unsyncedSinceMs + this.#limitMs)
  }

  get #limitMs(): number {
    const { flush, flushMs } = this.#state.config
    return flush === 'interval' ? Math.min(flushMs, SYNC_AT_LEAST_MS) : SYNC_AT_LEAST_MS
  }

  /** Whether an fsync is overdue. Used for logs that are not in a flush schedule. */
  isDue(): boolean {
    if (this.#unsyncedSinceMs < 0) return false
    return this.#state.deps.clock.monotonicMs() - this.#unsyncedSinceMs >= this.#limitMs
  }

  /** See `PartitionLog.sync`. */
  sync(): Promise<void> {
    return new Promise((onSynced, onSyncFailed) => this.startSync({ onSynced, onSyncFailed }))
  }

  /** See `PartitionLog.startSync`. */
  startSync(listener: SyncListener): void {
    const isFree = this.#work.isUsable && !this.#work.syncLock.isBusy
    if (!isFree || !this.#syncByJournal()) {
      this.#syncFully(listener)
      return
    }
    assert(this.#listener === undefined, 'one journal entry is in flight at a time')
    this.#work.syncLock.acquire()
    this.#listener = listener
  }

  readonly #onCommitted = (isDurable: boolean): void => {
    const listener = this.#listener
    assert(listener !== undefined, 'a journal entry is in flight')
    this.#listener = undefined
    if (isDurable) this.#onJournaled()
    this.#work.syncLock.release()
    if (isDurable) listener.onSynced()
    else this.#syncFully(listener)
  }

  #syncFully(listener: SyncListener): void {
    this.#state.retries
      .run(() => this.trySync())
      .then(
        () => listener.onSynced(),
        (error: unknown) => listener.onSyncFailed(error),
      )
  }

  /** Rejects during a shortage instead of waiting for its end. */
  async trySync(): Promise<void> {
    if (this.#work.failure !== undefined) throw this.#work.failure
    await this.#work.syncLock.run(async () => {
      if (this.#work.isClosed) return
      if (this.#work.failure !== undefined) throw this.#work.failure
      try {
        await this.#syncCounted()
      } catch (error) {
        this.#work.survives(error)
        throw error
      }
    })
  }

  /**
   * Fsyncs the segments that rely on the journal. The caller holds the sync lock. For a failed log
   * this throws, so that its entries stay in the journal until the next startup.
   */
  async syncJournaled(): Promise<void> {
    const segments = this.#state.segmentsFrom().filter(({ isJournaled }) => isJournaled)
    if (segments.length === 0) return
    if (this.#work.failure !== undefined) throw this.#work.failure
    try {
      await allOf(segments.map(syncFile))
    } catch (error) {
      this.#work.survives(error)
      throw error
    } finally {
      if (this.#work.isClosed) this.#state.release()
    }
  }

  /**
   * Fsyncs the journaled segments and releases the log from the journal. This must precede any
   * change to written bytes, because a replay of the journal would undo that change.
   */
  async leaveJournal(): Promise<void> {
    await this.#state.finishReplay()
    await this.syncJournaled()
    await this.#state.deps.journal?.release(this.#journaled.name)
  }

  async #syncCounted(): Promise<void> {
    const { shared } = this.#state
    const isFirst = !this.#hasSynced
    this.#hasSynced = true
    shared.syncingLogs++
    try {
      await (isFirst ? shared.firstSyncs.run(() => this.#sync()) : this.#sync())
    } finally {
      shared.syncingLogs--
    }
  }

  async #sync(): Promise<void> {
    const state = this.#state
    const { clock } = state.deps
    const target = state.offsets.accepted
    const { tombstones } = state
    if (target === state.offsets.synced && state.names.areDurable && tombstones.isSaved) {
      this.#unsyncedSinceMs = -1 // A truncation may have removed the unsynced records.
      return
    }
    const startedMs = clock.monotonicMs()
    const work: Promise<void>[] = []
    try {
      for (let segment: Segment | undefined = state.active; segment; segment = segment.previous) {
        if (segment.acceptedBytes > segment.syncedBytes) {
          work.push(this.#makeDurable(segment))
          const areGapsUnsaved = segment.hasGaps && segment.indexes.gapsRecord !== 'durable'
          if (areGapsUnsaved) work.push(makeGapsDurable(state, segment))
        } else if (segment.state !== 'active' && segment.isJournaled) work.push(syncFile(segment))
        else if (segment.nextOffset <= state.offsets.synced) break
      }
      // Mutation test: skip-directory-fsync
      if (!state.names.areDurable) work.push(state.names.settle())
      if (!tombstones.isSaved) work.push(tombstones.save())
      // Mutation test: ack-unsaved-epochs
      if (state.epochs.isSaveDue) work.push(state.saveEpochs())
      await Promise.all(work)
    } catch (error) {
      await allOf(work) // Throws the most serious of the errors.
      throw error
    }
    this.#onSynced(target, startedMs)
  }

  #onSynced(target: number, startedMs: number): void {
    const state = this.#state
    const { clock, probe } = state.deps
    state.offsets.advanceSynced(target)
    this.#unsyncedSinceMs = target === state.offsets.accepted ? -1 : startedMs
    this.schedule()
    probe.syncSeconds.observe((clock.monotonicMs() - startedMs) / 1000)
  }

  /**
   * A shortcut for the common case of `sync`, in which one journal entry is all that is needed. It
   * runs for every small append on every replica, so it allocates nothing. Returns false otherwise.
   */
  #syncByJournal(): boolean {
    if (!this.#isOnlyActiveUnsynced) return false
    const { active, deps, offsets } = this.#state
    this.#entryOffset = offsets.accepted
    this.#entryMs = deps.clock.monotonicMs()
    try {
      return this.#journal(active, this.#onCommitted)
    } catch (error) {
      if (!(error instanceof StorageError)) throw error
      return false
    }
  }

  #onJournaled(): void {
    const { segment, to } = this.#entry
    segment.isJournaled = true
    segment.syncedBytes = Math.max(segment.syncedBytes, to)
    this.#onSynced(this.#entryOffset, this.#entryMs)
  }

  /** Offers the segment's unsynced bytes to the journal. Throws StorageError. */
  #journal(segment: Segment, onCommitted: (isDurable: boolean) => void): boolean {
    const { config, deps } = this.#state
    const { syncedBytes, acceptedBytes, state } = segment
    if (deps.journal === undefined || config.flush !== 'group' || state !== 'active') return false
    if (!this.#isJournalCheaper(acceptedBytes - syncedBytes)) return false
    const entry = this.#entry
    entry.segment = segment
    entry.from = syncedBytes
    entry.to = acceptedBytes
    entry.onCommitted = onCommitted
    return deps.journal.append(this.#journaled, entry)
  }

  /**
   * Chooses between the journal and an fsync of the segment by the work of all logs. The more logs
   * are waiting, the longer another fsync takes, and the more bytes are worth writing twice.
   */
  #isJournalCheaper(bytes: number): boolean {
    const { shared, deps } = this.#state
    const queued = shared.syncingLogs + (deps.journal?.waitingLogs ?? 0) - CONCURRENT_FSYNCS
    return bytes <= Math.min(BYTES_PER_FSYNC * Math.max(1, queued), ENTRY_BYTES_MAX)
  }

  get #isOnlyActiveUnsynced(): boolean {
    const { active, names, tombstones, epochs, offsets } = this.#state
    if (!names.areDurable || !tombstones.isSaved || epochs.isSaveDue) return false
    if (active.acceptedBytes <= active.syncedBytes) return false
    if (active.hasGaps && active.indexes.gapsRecord !== 'durable') return false
    if (active.previous === undefined) return true
    const { isJournaled, nextOffset, syncedBytes, acceptedBytes } = active.previous
    return !isJournaled && acceptedBytes <= syncedBytes && nextOffset <= offsets.synced
  }

  /** Makes a segment's written bytes durable, through the journal if it takes them. */
  async #makeDurable(segment: Segment): Promise<void> {
    const { acceptedBytes } = segment
    const commit = new Promise<boolean>((resolve) => {
      if (!this.#journal(segment, resolve)) resolve(false)
    })
    if (await commit) segment.isJournaled = true
    else await syncFile(segment)
    segment.syncedBytes = Math.max(segment.syncedBytes, acceptedBytes)
  }
}

async function syncFile(segment: Segment): Promise<void> {
  const bytes = segment.acceptedBytes
  const file = segment.file.pin()
  try {
    // Mutation test: ignore-fsync-error
    await file.sync()
  } finally {
    segment.file.unpin()
  }
  segment.checkFile()
  segment.isJournaled = false
  if (bytes === segment.acceptedBytes) segment.file.isDirty = false
}
