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
import type { AppendTimes } from './state/append-times.ts'
import { type EpochEnd, type EpochStart, startsOf } from './state/leader-epochs.ts'
import type { LogOffsets } from './state/log-offsets.ts'
import type { LogOptions, LogState, NewLogOptions } from './state/log-state.ts'
import type { Tombstones } from './state/tombstones.ts'
import { type AppendContext, type AppendOutcome, rejectAppend } from './write/append-outcome.ts'
import { NO_HISTORY } from './write/appender.ts'
import { DelayedRemovals } from './write/delayed-removals.ts'
import { Housekeeping } from './write/housekeeping.ts'
import type { LogWork } from './write/log-work.ts'
import { LogWriter } from './write/log-writer.ts'
import type { RecentReader } from './write/recent-batches.ts'
import { RetentionPolicy } from './write/retention-policy.ts'
import { segmentReplacer } from './write/segment-replacer.ts'
import type { SyncListener } from './write/syncer.ts'
import { prepareFullTruncation, prepareTruncation, type Truncation } from './write/truncation.ts'

export { DEFAULT_LOG_CONFIG, type LogConfig } from './config.ts'
export type { ActiveProducer } from './producers/producer-state.ts'
export { ReadPlan } from './read/reader.ts'
export type { FoundOffset } from './read/time-search.ts'
export type { CorruptRange } from './segment/corrupt-ranges.ts'
export type { AppendMark } from './state/append-times.ts'
export type { EpochEnd, EpochStart } from './state/leader-epochs.ts'
export type { LogDeps, LogOptions } from './state/log-state.ts'
export { type AppendContext, AppendOutcome } from './write/append-outcome.ts'
export type { LeaderHistory } from './write/appender.ts'
export type { QuarantineCopy } from './write/quarantine.ts'
export type { BackupPin } from './write/retention-policy.ts'
export type { SyncListener } from './write/syncer.ts'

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
    | 'knowsSequence'
    | 'findDuplicate'
    | 'describe'
    | 'describeOpen'
    | 'copy'
    | 'pack'
    | 'sizeBytes'
    | 'idleSinceMs'
    | 'firstOpenOffset'
    | 'forgetDecided'
    | 'liveFrom'
  >
  readonly tombstones: Pick<Tombstones, 'from' | 'adopt'>
  readonly appendTimes: Readonly<
    Pick<AppendTimes, 'endOffset' | 'between' | 'latest' | 'sample' | 'requireSave'>
  >
  readonly integrity: Integrity
  readonly retention: RetentionPolicy
  readonly upkeep: Housekeeping
  readonly work: Pick<LogWork, 'failure' | 'shortage' | 'settled' | 'copyToQuarantine'>
  readonly writer: Pick<LogWriter, 'watch' | 'storeDeferred'>
  readonly offsets: Pick<LogOffsets, 'recoveryPointSaved' | 'logStartSaved'>
  readonly retries: LogState['retries']
  readonly recent: RecentReader
  readonly #state: LogState
  readonly #reader: LogReader
  readonly #writer: LogWriter
  readonly #work: LogWork
  readonly #removals: DelayedRemovals

  private constructor(state: LogState) {
    this.#state = state
    this.topic = state.topic
    this.partition = state.partition
    this.directory = state.directory
    this.producers = state.producers
    this.tombstones = state.tombstones
    this.appendTimes = state.appendTimes
    this.integrity = state.integrity
    this.offsets = state.offsets
    this.retries = state.retries
    this.writer = this.#writer = new LogWriter(state)
    this.work = this.#work = this.#writer.work
    this.recent = this.#writer.recent
    this.retention = new RetentionPolicy(state)
    this.#removals = new DelayedRemovals(state)
    this.upkeep = new Housekeeping(state, this.#writer, this.retention, this.#removals)
    this.reader = this.#reader = new LogReader(state, this.upkeep)
  }

  get repair(): LogRepair {
    const state = this.#state
    const segments = segmentReplacer('repair', state, this.#writer, this.retention, this.#removals)
    return new LogRepair(state, this.#writer, this.upkeep, segments)
  }

  get compaction(): CleanableSegments {
    return segmentReplacer('compaction', this.#state, this.#writer, this.retention, this.#removals)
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
    return this.#state.offsets.start
  }

  /** The next offset to assign. It may be ahead of `acceptedOffset`. */
  get logEndOffset(): number {
    return this.#state.offsets.end
  }

  /** All records below this offset can be read. See `write`. */
  get acceptedOffset(): number {
    return this.#state.offsets.accepted
  }

  /** All records below this offset have been fsynced and survive a power loss. */
  get syncedOffset(): number {
    return this.#state.offsets.synced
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
    return this.#state.offsets.savedStart
  }

  lastStableOffset(highWatermark: number): number {
    return this.#state.lastStableOffset(highWatermark)
  }

  /** See `LogReader.abortedRanges`. */
  abortedRanges(fromOffset: number, toOffset: number, countMax = Infinity): AbortedEntry[] {
    return this.#reader.abortedRanges(fromOffset, toOffset, countMax)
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
    this.#state.acceptGaps()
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
    const appender = this.#writer.writable()
    if (appender === undefined) {
      rejectAppend(outcome, KAFKA_STORAGE_ERROR, this.#state.offsets.start)
      return
    }
    const endOffset = this.#state.offsets.end
    try {
      appender.append(source, start, end, context, outcome)
    } catch (error) {
      if (!(error instanceof StorageError)) throw error
      rejectAppend(outcome, KAFKA_STORAGE_ERROR, this.#state.offsets.start)
      if (this.#state.offsets.end < endOffset) this.#writer.onAppendError(error)
      this.#writer.onWriteError(error)
    }
  }

  /**
   * Appends whole fetched batches, which must start at or after the log end offset. Throws
   * CorruptionError if they are invalid or cannot follow the log, and StorageError if I/O fails.
   */
  appendAsFollower(source: Buffer, start: number, end: number, history = NO_HISTORY): void {
    const appender = this.#writer.writable()
    if (appender === undefined) {
      if (this.isEndChanging && !this.isFailed) {
        const reason = 'the log is being truncated or repaired'
        throw new StorageError('UNKNOWN', this.directory, { text: 'append to' }, { reason })
      }
      const code = this.isFailed ? 'UNKNOWN' : (this.#work.shortage?.code ?? 'UNKNOWN')
      throw new StorageError(
        code,
        this.directory,
        { text: 'append to' },
        { cause: this.#work.failure },
      )
    }
    try {
      appender.appendAsFollower(source, start, end, history)
    } catch (error) {
      if (error instanceof StorageError) this.#writer.onWriteError(error)
      throw error
    }
  }

  /**
   * Advances `acceptedOffset` past the gathered batches, or removes them from the log and throws
   * StorageError. Without `mayDefer`, all records are then in the page cache, and survive a killed
   * process. With it, they may stay in memory, and are safe only below `syncedOffset`.
   */
  write(mayDefer = false): void {
    this.#writer.write(mayDefer)
  }

  /**
   * Fsyncs the written records and resolves with `syncedOffset`. A StorageError takes the log
   * offline, because a failed fsync is never retried. A shortage of disk space or file descriptors
   * only delays the sync.
   */
  async sync(): Promise<number> {
    await this.#writer.syncer.sync()
    return this.#state.offsets.synced
  }

  /** Like `sync`, but usually allocates no promise. */
  startSync(listener: SyncListener): void {
    this.#writer.syncer.startSync(listener)
  }

  /** Finds the first record below `upTo` whose timestamp is at least `timestampMs`. */
  offsetForTimestamp(timestampMs: number, upTo: number): Promise<FoundOffset | undefined> {
    return this.#state.shared.searches.run(() =>
      searchTime({ state: this.#state, reader: this.reader }, timestampMs, upTo),
    )
  }

  /** Finds the first record with the largest timestamp below `upTo`. */
  maxTimestamp(upTo: number): Promise<FoundOffset | undefined> {
    return this.#state.shared.searches.run(() =>
      searchMaxTimestamp({ state: this.#state, reader: this.reader }, upTo),
    )
  }

  /**
   * End offset of the largest leader epoch at or below the requested one (KIP-101, KIP-279). Both
   * fields are -1 if it is unknown.
   */
  endOffsetForEpoch(requestedEpoch: number): EpochEnd {
    return this.#state.epochs.endOf(requestedEpoch, this.#state.offsets.end)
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
    return this.#state.epochs.mayHide(epoch, endOffset, this.#state.offsets.end)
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
    assert(offset <= state.offsets.end, 'the log start offset is at most the log end offset')
    state.advanceStart(offset)
  }

  /**
   * Removes the batch that contains `offset` and all later ones. The log then ends after the
   * previous batch, possibly below an offset gap. Appends are rejected meanwhile. Trailing epochs
   * without records are always removed, because the leader may not know them.
   */
  async truncateTo(offset: number): Promise<void> {
    const { epochs, offsets } = this.#state
    assert(offset >= offsets.start, 'a log is not truncated below its start offset')
    if (offset >= offsets.end) {
      epochs.truncateFromEnd(offsets.end)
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
    this.#writer.updateConfig()
  }

  /** Writes, fsyncs and saves everything needed for a fast restart. Rejects with StorageError. */
  async close(): Promise<void> {
    try {
      if (this.repair.hasUnsoundFiles()) await this.repair.saveUnsoundFiles()
    } finally {
      await this.#close()
    }
  }

  async #close(): Promise<void> {
    const [work, writer] = [this.#work, this.#writer]
    if (work.isClosed) return
    work.become('closing')
    try {
      if (!this.isFailed && !this.#state.isUntouched) {
        while (work.isEndChanging) await work.lock.settled()
        if (this.isFailed) throw work.failure
        writer.writeLast()
        await writer.syncer.trySync()
        await work.exclusively(async () => {
          await this.#state.finishReplay()
          if (writer.appender.needsRepair) await writer.appender.repair()
          await writer.syncer.syncJournaled()
          await this.upkeep.saveAll()
        })
      }
    } finally {
      await work.settled()
      this.#release()
      await this.#removals.removeNow()
    }
    if (this.isFailed) throw work.failure
  }

  #release(): void {
    this.#work.become('closed')
    this.#writer.onClosed()
    this.#removals.stop()
    this.#state.release()
  }

  /** Releases files and timers immediately without saving. Used for deleted and failed logs. */
  abandon(): void {
    if (this.isClosed) return
    this.#release()
    // An operation in flight may reopen a file, so release the files again afterwards.
    void this.#work.settled().then(() => this.#state.release())
  }

  /** An in-memory counter that is incremented before compaction changes what readers see. */
  get compactions(): number {
    return this.#state.rewrites.compactions
  }

  get cuts(): number {
    return this.#state.rewrites.cuts
  }
}
