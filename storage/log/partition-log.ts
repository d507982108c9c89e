/**
 * The on-disk log of one partition, as used by replicas, request handlers and maintenance tasks.
 * Appends and offsets are here. Each other job has its own part, such as `reader` or `integrity`.
 *
 * Invariants: offsets below `syncedOffset` survive a power loss. Reads validate the same bytes that
 * are then sent.
 */

import { assert } from '../../base/assert.ts'
import { StorageError } from '../../base/errors.ts'
import { KAFKA_STORAGE_ERROR } from '../../base/wire/errors.ts'
import type { CleanableLog, CleanableSegments } from './compaction/cleaner.ts'
import type { LogConfig } from './config.ts'
import type { Integrity } from './integrity/integrity.ts'
import type { Producers } from './producers/producer-state.ts'
import type { AbortedEntry } from './producers/transaction-index.ts'
import { LogReader } from './read/reader.ts'
import { type FoundOffset, searchMaxTimestamp, searchTime } from './read/time-search.ts'
import { adoptEpoch } from './recovery/gap-epochs.ts'
import { newState, openState } from './recovery/recovery.ts'
import { LogRepair } from './repair/log-repair.ts'
import { type EpochEnd, type EpochStart, startsOf } from './state/leader-epochs.ts'
import type { LogOptions, LogState, NewLogOptions } from './state/log-state.ts'
import type { Tombstones } from './state/tombstones.ts'
import { type AppendContext, type AppendOutcome, rejectAppend } from './write/append-outcome.ts'
import { NO_HISTORY, storageErrorCode } from './write/appender.ts'
import { cleanableSegments } from './write/cleanable-segments.ts'
import { LogWork, type SyncListener } from './write/log-work.ts'
import type { RecentReader } from './write/recent-batches.ts'
import { prepareFullTruncation, prepareTruncation, type Truncation } from './write/truncation.ts'

export { DEFAULT_LOG_CONFIG, type LogConfig } from './config.ts'
export type { ActiveProducer } from './producers/producer-state.ts'
export { ReadPlan } from './read/reader.ts'
export type { FoundOffset } from './read/time-search.ts'
export type { CorruptRange } from './segment/corrupt-ranges.ts'
export type { EpochEnd, EpochStart } from './state/leader-epochs.ts'
export type { BackupPin, LogDeps, LogOptions } from './state/log-state.ts'
export { type AppendContext, AppendOutcome } from './write/append-outcome.ts'
export type { LeaderHistory } from './write/appender.ts'
export type { SyncListener } from './write/log-work.ts'
export type { QuarantineCopy } from './write/quarantine.ts'

/** What the store and the replica use to maintain a log. */
export type LogUpkeep = Pick<
  LogWork,
  | 'maintain'
  | 'noteHighWatermark'
  | 'expireProducers'
  | 'checkpoint'
  | 'recoveryPoint'
  | 'recoveryPointSaved'
  | 'saveLogStart'
  | 'logStartSaved'
  | 'isDirectoryDurable'
  | 'hasUnsavedEpochs'
  | 'copyToQuarantine'
  | 'failure'
  | 'shortage'
  | 'settled'
  | 'checkFiles'
  | 'roll'
  | 'followTier'
  | 'watch'
  | 'storeDeferred'
  | 'expiredOffset'
  | 'pinForBackup'
  | 'retainedSinceMs'
>

export class PartitionLog implements CleanableLog {
  readonly topic: string
  readonly partition: number
  readonly directory: string
  readonly reader: Omit<LogReader, 'forgetHints'>
  readonly producers: Pick<
    Producers,
    | 'size'
    | 'has'
    | 'get'
    | 'inTransaction'
    | 'describe'
    | 'firstOpenOffset'
    | 'forgetDecided'
    | 'liveFrom'
  >
  readonly tombstones: Pick<Tombstones, 'from' | 'adopt'>
  readonly integrity: Integrity
  readonly upkeep: LogUpkeep
  readonly work: Pick<LogWork, 'failure' | 'shortage' | 'settled' | 'copyToQuarantine'>
  readonly writer: Pick<LogWork, 'watch' | 'storeDeferred'>
  readonly offsets: Pick<LogWork, 'recoveryPointSaved' | 'logStartSaved'>
  readonly retention: LogUpkeep
  readonly retries: LogState['retries']
  readonly recent: RecentReader
  readonly #state: LogState
  readonly #reader: LogReader
  readonly #work: LogWork

  private constructor(state: LogState) {
    this.#state = state
    this.topic = state.topic
    this.partition = state.partition
    this.directory = state.directory
    this.reader = this.#reader = new LogReader(state)
    this.producers = state.producers
    this.tombstones = state.tombstones
    this.integrity = state.integrity
    this.upkeep = this.#work = new LogWork(state, this)
    this.work = this.writer = this.offsets = this.retention = this.#work
    this.retries = state.retries
    this.recent = this.#work.recent
  }

  get repair(): LogRepair {
    return new LogRepair(this.#state, this.#work)
  }

  get compaction(): CleanableSegments {
    return cleanableSegments(this.#state, this.#work)
  }

  /**
   * Opens the log, creating its directory if necessary. After an unclean shutdown, the records past
   * the recovery point are validated and the log is truncated at the first incomplete batch.
   */
  static async open(options: LogOptions): Promise<PartitionLog> {
    return new PartitionLog(await openState(options))
  }

  /** Creates an empty log in a newly created directory, without reading the disk. */
  static create(options: NewLogOptions): PartitionLog {
    return new PartitionLog(newState(options))
  }

  get config(): LogConfig {
    return this.#state.config
  }

  get logStartOffset(): number {
    return this.#state.logStartOffset
  }

  /** The next offset to assign. It may be ahead of `acceptedOffset`. */
  get logEndOffset(): number {
    return this.#state.logEndOffset
  }

  /** All records below this offset can be read. See `write`. */
  get acceptedOffset(): number {
    return this.#state.acceptedOffset
  }

  /** All records below this offset have been fsynced and survive a power loss. */
  get syncedOffset(): number {
    return this.#state.syncedOffset
  }

  /** Bytes written to the active segment but not fsynced yet. */
  get unsyncedBytes(): number {
    const { active } = this.#state
    return active.acceptedBytes - active.syncedBytes
  }

  /** A truncation or repair is in progress, so the log's checkpoints must not advance. */
  get isEndChanging(): boolean {
    return this.#work.isEndChanging
  }

  /** The durable log start offset, which survives a crash. `logStartOffset` may be ahead of it. */
  get savedLogStart(): number {
    // Mutation test: ack-volatile-deletion
    return this.#state.savedLogStart
  }

  lastStableOffset(highWatermark: number): number {
    return this.#state.lastStableOffset(highWatermark)
  }

  /**
   * The first `countMax` aborted transactions that overlap [fromOffset, toOffset). Throws
   * CorruptionError or StorageError.
   */
  abortedRanges(
    fromOffset: number,
    toOffset: number,
    countMax = Number.POSITIVE_INFINITY,
  ): AbortedEntry[] {
    return this.#work.abortedRanges(fromOffset, toOffset, countMax)
  }

  get latestEpoch(): number {
    return this.#state.epochs.latest
  }

  /** Whether a write or fsync has failed permanently. */
  get isFailed(): boolean {
    return this.#work.failure !== undefined
  }

  get isClosed(): boolean {
    return this.#work.isClosed
  }

  /** Whether the log is or was compacted, which makes offset gaps legitimate. */
  get mayHaveGaps(): boolean {
    return this.#state.mayHaveGaps
  }

  /** Declares that the records were compacted before they were copied into this log. */
  acceptGaps(): void {
    this.#state.wasCompacted = true
  }

  /**
   * Appends the single batch in source[start, end) as the leader: validates it, deduplicates it
   * (idempotence) and assigns its offsets and leader epoch. `source` is not retained, but a large
   * batch's header may be updated in place. Invalid input never throws; it sets `outcome.error`.
   */
  append(
    source: Buffer,
    start: number,
    end: number,
    context: AppendContext,
    outcome: AppendOutcome,
  ): void {
    const appender = this.#work.writable()
    if (appender === undefined) {
      rejectAppend(outcome, KAFKA_STORAGE_ERROR, this.#state.logStartOffset)
      return
    }
    const endOffset = this.#state.logEndOffset
    try {
      appender.append(source, start, end, context, outcome)
    } catch (error) {
      rejectAppend(outcome, storageErrorCode(error), this.#state.logStartOffset)
      if (this.#state.logEndOffset < endOffset) this.#work.onAppendError(error)
      this.#work.onWriteError(error)
    }
  }

  /**
   * Appends whole fetched batches, which must start at or after the log end offset. Throws
   * CorruptionError if they are invalid or cannot follow the log, and StorageError if I/O fails.
   */
  appendAsFollower(source: Buffer, start: number, end: number, history = NO_HISTORY): void {
    const appender = this.#work.writable()
    if (appender === undefined) {
      if (this.isEndChanging && !this.isFailed) {
        const reason = 'the log is being truncated or repaired'
        throw new StorageError('UNKNOWN', this.directory, 'append to', { reason })
      }
      const code = this.isFailed ? 'UNKNOWN' : (this.#work.shortage?.code ?? 'UNKNOWN')
      throw new StorageError(code, this.directory, 'append to', { cause: this.#work.failure })
    }
    try {
      appender.appendAsFollower(source, start, end, history)
    } catch (error) {
      if (error instanceof StorageError) this.#work.onWriteError(error)
      throw error
    }
  }

  /**
   * Advances `acceptedOffset` past the gathered batches, or removes them from the log and throws
   * StorageError. Without `mayDefer`, all records are then in the page cache, and survive a killed
   * process. With it, they may stay in memory, and are safe only below `syncedOffset`.
   */
  write(mayDefer = false): void {
    this.#work.write(mayDefer)
  }

  /**
   * Fsyncs the written records and resolves with `syncedOffset`. A StorageError takes the log
   * offline, because a failed fsync is never retried. A shortage of disk space or file descriptors
   * only delays the sync.
   */
  async sync(): Promise<number> {
    await this.#work.sync()
    return this.#state.syncedOffset
  }

  /** Like `sync`, but usually allocates no promise. */
  startSync(listener: SyncListener): void {
    this.#work.startSync(listener)
  }

  /** Finds the first record below `upTo` whose timestamp is at least `timestampMs`. */
  offsetForTimestamp(timestampMs: number, upTo: number): Promise<FoundOffset | undefined> {
    return this.#state.shared.searches.run(() => searchTime(this.#state, timestampMs, upTo))
  }

  /** Finds the first record with the largest timestamp below `upTo`. */
  maxTimestamp(upTo: number): Promise<FoundOffset | undefined> {
    return this.#state.shared.searches.run(() => searchMaxTimestamp(this.#state, upTo))
  }

  /**
   * End offset of the largest leader epoch at or below the requested one (KIP-101, KIP-279). Both
   * fields are -1 if it is unknown.
   */
  endOffsetForEpoch(requestedEpoch: number): EpochEnd {
    return this.#state.epochs.endOf(requestedEpoch, this.#state.logEndOffset)
  }

  /** The epochs of the offsets from `offset` on. */
  epochStarts(offset: number): EpochStart[] {
    return startsOf(this.#state.epochs.entries, offset)
  }

  /** Adds an epoch that begins in a stored gap. Returns false if a record contradicts it. */
  adoptEpoch(start: EpochStart): boolean {
    return adoptEpoch(this.#state, start)
  }

  /** Whether a log that ends in `epoch` at `endOffset` cannot be compared with this one yet. */
  mayHideEpoch(epoch: number, endOffset: number): boolean {
    return this.#state.epochs.mayHide(epoch, endOffset, this.#state.logEndOffset)
  }

  /** The leader epoch of the record at `offset`, or -1 if it is unknown. */
  epochForOffset(offset: number): number {
    return this.#state.epochs.at(offset)
  }

  /**
   * Advances the log start offset for DeleteRecords. `maintain` deletes the segments later. The
   * change survives a crash only after `saveLogStart`.
   */
  advanceLogStart(offset: number): void {
    const state = this.#state
    assert(offset <= state.logEndOffset, 'the log start offset is at most the log end offset')
    state.advanceStart(offset)
  }

  /**
   * Removes the batch that contains `offset` and all later ones. The log then ends after the
   * previous batch, possibly below an offset gap. Appends are rejected meanwhile. Trailing epochs
   * without records are always removed, because the leader may not know them.
   */
  async truncateTo(offset: number): Promise<void> {
    const { logStartOffset, logEndOffset, epochs } = this.#state
    assert(offset >= logStartOffset, 'a log is not truncated below its start offset')
    if (offset >= logEndOffset) {
      epochs.truncateFromEnd(logEndOffset)
      return
    }
    await this.#changeEnd(() => prepareTruncation(this.#state, offset))
  }

  /** Removes all records and restarts the log at `offset`. */
  async truncateFullyAndStartAt(offset: number): Promise<void> {
    await this.#changeEnd(() => prepareFullTruncation(this.#state, offset))
  }

  async #changeEnd(prepare: () => Promise<Truncation>): Promise<void> {
    try {
      await this.#work.changeEnd(prepare)
    } finally {
      this.#reader.forgetHints()
    }
    this.#state.checkOrder()
  }

  sizeBytes(): number {
    return this.#state.sizeBytes()
  }

  segmentCount(): number {
    return this.#state.segmentCount
  }

  updateConfig(config: LogConfig): void {
    this.#state.config = config
    this.#work.updateConfig()
  }

  /** Writes, fsyncs and saves everything needed for a fast restart. Rejects with StorageError. */
  async close(): Promise<void> {
    try {
      if (this.repair.hasUnsoundFiles()) await this.repair.saveUnsoundFiles()
    } finally {
      await this.#work.close()
    }
  }

  /** Releases files and timers immediately without saving. Used for deleted and failed logs. */
  abandon(): void {
    this.#work.abandon()
  }

  /** An in-memory counter that is incremented before compaction changes what readers see. */
  get compactions(): number {
    return this.#state.compactions
  }

  get cuts(): number {
    return this.#state.cuts
  }
}
