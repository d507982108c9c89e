/**
 * The on-disk log of one partition, as used by replicas, request handlers and maintenance tasks.
 * Operations that wait for the disk are in `log-work.ts`.
 *
 * Invariants: offsets below `syncedOffset` survive a power loss. Reads validate the same bytes that
 * are then sent.
 */

import { assert } from '../base/assert.ts'
import { isShortage, StorageError } from '../base/errors.ts'
import { KAFKA_STORAGE_ERROR } from '../wire/errors.ts'
import type { AbortedRange, LastOfProducer } from './compaction/batch-cleaner.ts'
import type { CleanableLog, CleanableSegment, CleanedSegment } from './compaction/cleaner.ts'
import type { LogConfig } from './config.ts'
import type { Integrity } from './integrity/integrity.ts'
import {
  type AbortedTransaction,
  type ActiveProducer,
  abortedRangesOf,
  activeProducersOf,
  lastOfProducersOf,
  recoveryPointOf,
} from './read/inspection.ts'
import { LogReader, type ReadPlan } from './read/reader.ts'
import { type FoundOffset, searchMaxTimestamp, searchTime } from './read/time-search.ts'
import { newState, openState } from './recovery/recovery.ts'
import { discardSalvage, readSalvage } from './recovery/salvage.ts'
import { LogRepair, type RepairOptions, type RepairResult } from './repair/log-repair.ts'
import { type ScrubPace, scrubSegments } from './repair/scrubber.ts'
import type { SalvagedPiece } from './segment/corrupt-ranges.ts'
import type { ShortageRetries } from './shortage.ts'
import type { EpochEnd } from './state/leader-epochs.ts'
import type { LogOptions, LogState, NewLogOptions } from './state/log-state.ts'
import { isPossibleGap } from './state/verification.ts'
import { type AppendContext, type AppendOutcome, rejectAppend } from './write/append-outcome.ts'
import { storageErrorCode } from './write/appender.ts'
import { LogWork } from './write/log-work.ts'
import type { QuarantineCopy } from './write/quarantine.ts'
import { discard, Replacement } from './write/replacement.ts'
import {
  prepareFullTruncation,
  prepareTruncation,
  type Truncation,
  trustedEnd,
} from './write/truncation.ts'

export { DEFAULT_LOG_CONFIG, type LogConfig } from './config.ts'
export type { AbortedTransaction, ActiveProducer } from './read/inspection.ts'
export { ReadPlan } from './read/reader.ts'
export type { FoundOffset } from './read/time-search.ts'
export type { CorruptRange } from './segment/corrupt-ranges.ts'
export type { EpochEnd } from './state/leader-epochs.ts'
export type { LogDeps, LogOptions } from './state/log-state.ts'
export { type AppendContext, AppendOutcome } from './write/append-outcome.ts'
export type { QuarantineCopy } from './write/quarantine.ts'

export class PartitionLog implements CleanableLog {
  /** The doubts about the log. */
  readonly integrity: Integrity
  readonly #state: LogState
  readonly #reader: LogReader
  readonly #work: LogWork

  private constructor(state: LogState) {
    this.#state = state
    this.integrity = state.integrity
    this.#reader = new LogReader(state)
    this.#work = new LogWork(state, this)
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

  get topic(): string {
    return this.#state.topic
  }

  get partition(): number {
    return this.#state.partition
  }

  get directory(): string {
    return this.#state.directory
  }

  get config(): LogConfig {
    return this.#state.config
  }

  get logStartOffset(): number {
    return this.#state.logStartOffset
  }

  /** The next offset to assign. It may be ahead of `writtenOffset`. */
  get logEndOffset(): number {
    return this.#state.logEndOffset
  }

  /** All records below this offset have been written to the page cache. */
  get writtenOffset(): number {
    return this.#state.writtenOffset
  }

  /** All records below this offset have been fsynced and survive a power loss. */
  get syncedOffset(): number {
    return this.#state.syncedOffset
  }

  /** Bytes written to the active segment but not fsynced yet. */
  get unsyncedBytes(): number {
    const { active } = this.#state
    return active.writtenBytes - active.syncedBytes
  }

  /** Whether the log's directory and its topic ID would survive a power loss. */
  get isLasting(): boolean {
    return this.#state.makeDurable === undefined
  }

  /** The offset to checkpoint: below it, the indexes and other auxiliary files are durable too. */
  get recoveryPoint(): number {
    return recoveryPointOf(this.#state)
  }

  /** A truncation or repair is in progress, so the log's checkpoints must not advance. */
  get isEndChanging(): boolean {
    return this.#work.isEndChanging
  }

  /** Called once a checkpoint with this recovery point is durable. */
  recoveryPointSaved(offset: number): void {
    assert(offset <= this.#state.syncedOffset, 'a recovery point is durable')
    this.#state.savedRecoveryPoint = offset
  }

  /** The durable log start offset, which survives a crash. `logStartOffset` may be ahead of it. */
  get savedLogStart(): number {
    // Mutation test: ack-volatile-deletion
    return this.#state.savedLogStart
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

  /** See `Tombstones.from`. */
  get tombstonesFrom(): number {
    return this.#state.tombstones.from
  }

  /** Adopts the `tombstonesFrom` of the log from which this empty log will be replicated. */
  adoptTombstonesFrom(offset: number): void {
    assert(this.logStartOffset === this.logEndOffset, 'the log is empty')
    this.#state.tombstones.adopt(offset)
  }

  /** First offset of the oldest open transaction. */
  get firstUnstableOffset(): number | undefined {
    return this.#state.producers.firstOpenOffset
  }

  /**
   * The last stable offset (LSO), which limits read_committed consumers. It is at most the high
   * watermark, and precedes every transaction that is open or whose marker is not yet committed.
   */
  lastStableOffset(highWatermark: number): number {
    const { producers, logStartOffset } = this.#state
    const undecided = producers.firstUndecidedOffset(highWatermark)
    if (undecided === undefined) return highWatermark
    // DeleteRecords may have removed the first records of an open transaction.
    return Math.min(Math.max(undecided, logStartOffset), highWatermark)
  }

  /** Frees the memory of the transactions that ended below the high watermark. */
  forgetDecidedTransactions(highWatermark: number): void {
    this.#state.producers.forgetDecided(highWatermark)
  }

  get latestEpoch(): number {
    return this.#state.epochs.latest
  }

  /** Whether the leader epoch cache has changes for the next checkpoint to write. */
  get hasUnsavedEpochs(): boolean {
    return this.#state.epochs.unsavedFrom !== undefined
  }

  /** Whether a write or fsync has failed permanently. */
  get isFailed(): boolean {
    return this.#work.failure !== undefined
  }

  get isClosed(): boolean {
    return this.#work.isClosed
  }

  get failure(): unknown {
    return this.#work.failure
  }

  /** The most recent shortage of disk space or file descriptors that made a write fail. */
  get shortage(): StorageError | undefined {
    return this.#work.shortage
  }

  /** Repeats steps that lack disk space or file descriptors, until the log is closed. */
  get retries(): ShortageRetries {
    return this.#state.retries
  }

  /** One attempt to repair the log from other replicas. Rejects with StorageError. */
  repair(options: RepairOptions): Promise<RepairResult> {
    return new LogRepair(this.#state, this.#work).run(options)
  }

  /** The intact batches that recovery found after a torn write, in offset order. */
  get salvage(): readonly SalvagedPiece[] {
    return this.integrity.find('salvage')?.pieces ?? []
  }

  /** Reads one piece of `salvage`. Throws StorageError. */
  readSalvage(piece: SalvagedPiece): Buffer {
    return readSalvage(this.#state, piece)
  }

  /**
   * Deletes the salvage file, retrying while space or descriptors are short. Rejects with
   * StorageError.
   */
  discardSalvage(): Promise<void> {
    return this.retries.run(() => discardSalvage(this.#state))
  }

  /** Marks the last batch, at `offset`, as corrupt because it should carry `epoch`. */
  correctLastEpoch(offset: number, epoch: number): Promise<void> {
    return new LogRepair(this.#state, this.#work).correctLastEpoch(offset, epoch)
  }

  /**
   * True if the records missing at `offset` may have been removed by compaction instead of lost.
   * The two cannot be told apart when the segment's `.sums` file is lost.
   */
  isPossibleGap(offset: number): boolean {
    const state = this.#state
    return isPossibleGap(state, state.segmentAt(offset), offset)
  }

  /** Whether the log is or was compacted, which makes offset gaps legitimate. */
  get mayHaveGaps(): boolean {
    return this.#state.mayHaveGaps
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
  appendAsFollower(source: Buffer, start: number, end: number): void {
    const appender = this.#work.writable()
    if (appender === undefined) {
      if (this.isEndChanging && !this.isFailed) {
        const reason = 'the log is being truncated or repaired'
        throw new StorageError('UNKNOWN', this.directory, 'append to', { reason })
      }
      const code = this.isFailed ? 'UNKNOWN' : (this.shortage?.code ?? 'UNKNOWN')
      throw new StorageError(code, this.directory, 'append to', { cause: this.failure })
    }
    try {
      appender.appendAsFollower(source, start, end)
    } catch (error) {
      if (error instanceof StorageError) this.#work.onWriteError(error)
      throw error
    }
  }

  /**
   * Writes the gathered batches to the page cache. On StorageError they are removed from the log.
   */
  write(): void {
    this.#work.write()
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

  /**
   * Finds the batch that contains `fromOffset`, or the next one. Sets `plan.error` to
   * OFFSET_OUT_OF_RANGE outside [logStartOffset, logEndOffset], CORRUPT_MESSAGE in a corrupt range,
   * and KAFKA_STORAGE_ERROR if the file cannot be read.
   */
  locate(fromOffset: number, upTo: number, plan: ReadPlan): void {
    assert(!this.isClosed, 'the log is open')
    this.#reader.locate(fromOffset, upTo, plan)
  }

  /**
   * Base offset of the batch that contains `logStartOffset`. DeleteRecords can make them differ.
   */
  firstBatchOffset(): number {
    assert(!this.isClosed, 'the log is open')
    return this.#reader.firstBatchOffset()
  }

  /**
   * Copies whole, validated batches below `upTo` into target[at, at + limitBytes), advances the
   * plan and returns the byte count. The first batch fits only if `limitBytes` is at least
   * `plan.firstBatchBytes`. The copy stops before a corrupt batch, or throws CorruptionError if
   * that is the first batch. Also throws StorageError.
   */
  copy(plan: ReadPlan, upTo: number, target: Buffer, at: number, limitBytes: number): number {
    assert(at + limitBytes <= target.length, 'the range is within the target')
    if (this.isClosed) return 0
    return this.#reader.copy(plan, upTo, target, at, limitBytes)
  }

  /**
   * Uses only the index to find how many of the located bytes, up to `limitBytes`, form whole
   * batches. A result below 1 means that the index cannot tell.
   */
  wholeBytes(plan: ReadPlan, upTo: number, limitBytes: number): number {
    return this.isClosed ? 0 : this.#reader.wholeBytes(plan, upTo, limitBytes)
  }

  /** Like `copy`, but reads on the thread pool and from one segment only. */
  copyAsync(
    plan: ReadPlan,
    upTo: number,
    target: Buffer,
    at: number,
    limitBytes: number,
  ): Promise<number> {
    assert(at + limitBytes <= target.length, 'the range is within the target')
    if (this.isClosed) return Promise.resolve(0)
    return this.#reader.copyAsync(plan, upTo, target, at, limitBytes)
  }

  /** Finds the first record below `upTo` whose timestamp is at least `timestampMs`. */
  offsetForTimestamp(timestampMs: number, upTo: number): Promise<FoundOffset | undefined> {
    return searchTime(this.#state, timestampMs, upTo)
  }

  /** Finds the first record with the largest timestamp below `upTo`. */
  maxTimestamp(upTo: number): Promise<FoundOffset | undefined> {
    return searchMaxTimestamp(this.#state, upTo)
  }

  /**
   * End offset of the largest leader epoch at or below the requested one (KIP-101, KIP-279). Both
   * fields are -1 if it is unknown.
   */
  endOffsetForEpoch(requestedEpoch: number): EpochEnd {
    return this.#state.epochs.endOf(requestedEpoch, this.#state.logEndOffset)
  }

  /** The leader epoch of the record at `offset`, or -1 if it is unknown. */
  epochForOffset(offset: number): number {
    return this.#state.epochs.at(offset)
  }

  /** Aborted transactions for a read_committed fetch of the range. Throws CorruptionError. */
  abortedTransactions(fromOffset: number, toOffset: number): AbortedTransaction[] {
    return this.abortedRanges(fromOffset, toOffset).map(({ producerId, firstOffset }) => ({
      producerId,
      firstOffset,
    }))
  }

  get producerCount(): number {
    return this.#state.producers.size
  }

  isInTransaction(producerId: number, producerEpoch: number): boolean {
    const producer = this.#state.producers.get(producerId)
    return (
      producer !== undefined && producer.transactionStart >= 0 && producer.epoch === producerEpoch
    )
  }

  /** Returns the epochs of the producer's open transaction, or undefined if it has none. */
  openTransactionOf(producerId: number): { epoch: number; coordinatorEpoch: number } | undefined {
    const producer = this.#state.producers.get(producerId)
    return producer !== undefined && producer.transactionStart >= 0 ? producer : undefined
  }

  lastMarkerOffset(producerId: number): number {
    return this.#state.producers.get(producerId)?.lastMarkerOffset ?? -1
  }

  hasProducer(producerId: number): boolean {
    return this.#state.producers.get(producerId) !== undefined
  }

  /** Removes the state of producers that have been idle for `expirationMs`. */
  expireProducers(nowMs: number, expirationMs: number): void {
    if (this.isClosed || this.isFailed) return
    const { producers, deps } = this.#state
    deps.probe.expiredProducers += producers.expire(nowMs, expirationMs)
  }

  activeProducers(): ActiveProducer[] {
    return activeProducersOf(this.#state)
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
   * Returns the offset to truncate to before refetching from another replica, when the log is
   * corrupt at `offset` or recovery truncated it there. The result is somewhat lower than `offset`,
   * because the valid batches just before it may be misdirected writes from another log. Throws
   * StorageError.
   */
  trustedEnd(offset: number): number {
    assert(offset >= this.logStartOffset && offset <= this.logEndOffset, 'the offset is in the log')
    return trustedEnd(this.#state, offset)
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

  /**
   * Quarantines records before a truncation: copies the batch that contains `offset` and all later
   * ones to a directory next to the log. Retention and compaction wait meanwhile. Returns undefined
   * if the log closes or `goesOn` returns false. A StorageError leaves the log usable; too little
   * free space is reported as ENOSPC before the copy starts.
   */
  copyToQuarantine(offset: number, goesOn: () => boolean): Promise<QuarantineCopy | undefined> {
    assert(offset >= this.logStartOffset && offset < this.logEndOffset, 'the offset is in the log')
    return this.#work.copyToQuarantine(offset, goesOn)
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

  /**
   * Applies retention, rolls the active segment by age and rebuilds indexes. Rejects with
   * StorageError, which takes the log offline unless the error is transient.
   */
  async maintain(nowMs: number, highWatermark: number): Promise<void> {
    if (this.isClosed || this.isFailed) return
    this.noteHighWatermark(highWatermark)
    await this.#work.maintain(nowMs)
  }

  /** Records the high watermark, which is the upper limit for retention and compaction. */
  noteHighWatermark(highWatermark: number): void {
    this.#work.highWatermark = Math.min(highWatermark, this.#state.writtenOffset)
  }

  sizeBytes(): number {
    return this.#state.sizeBytes()
  }

  /**
   * The segment files in offset order, each with the size of its completely written batches. A file
   * that replaces another under the same name has a different `identity`.
   */
  segmentFiles(): { name: string; sizeBytes: number; identity: object }[] {
    return this.#state.segmentsFrom().map((segment) => ({
      name: segment.file.path.slice(this.directory.length + 1),
      sizeBytes: segment.writtenBytes,
      identity: segment,
    }))
  }

  segmentCount(): number {
    return this.#state.segmentCount
  }

  updateConfig(config: LogConfig): void {
    this.#state.config = config
    this.#work.updateConfig()
  }

  /**
   * Saves the indexes and other auxiliary files to advance `recoveryPoint`. Throws StorageError.
   */
  checkpoint(): Promise<void> {
    return this.#work.checkpoint()
  }

  /** Writes, fsyncs and saves everything needed for a fast restart. Rejects with StorageError. */
  close(): Promise<void> {
    return this.#work.close()
  }

  /** Releases files and timers immediately without saving. Used for deleted and failed logs. */
  abandon(): void {
    this.#work.abandon()
  }

  /** Resolves when no file operation is in flight. After `abandon`, no new one starts. */
  settled(): Promise<void> {
    return this.#work.settled()
  }

  /** Verifies the segments that are due. Rejects with StorageError. */
  scrub(pace: ScrubPace): Promise<void> {
    return scrubSegments(this.#state, pace)
  }

  /** An in-memory counter that is incremented before compaction changes what readers see. */
  get compactions(): number {
    return this.#state.compactions
  }

  get cuts(): number {
    return this.#state.cuts
  }

  // The methods below implement `CleanableLog`.

  cleanableLimit(): number {
    const { active, savedRecoveryPoint } = this.#state
    const stable = this.lastStableOffset(this.#work.highWatermark)
    // Wait for the repair, because compaction would make lost records look like a normal gap.
    if (this.integrity.needsRepair) return this.logStartOffset
    // Stay below the recovery point, because recovery expects no gaps in the range it scans.
    return Math.min(stable, active.baseOffset, savedRecoveryPoint)
  }

  closedSegments(): readonly CleanableSegment[] {
    if (this.isClosed) return []
    const closed = this.#state.segmentsFrom().slice(0, -1)
    for (const segment of closed) segment.largestTimestampMs()
    return closed
  }

  abortedRanges(fromOffset: number, toOffset: number): AbortedRange[] {
    try {
      return abortedRangesOf(this.#state, fromOffset, toOffset)
    } catch (error) {
      this.#work.rebuildSoon()
      throw error
    }
  }

  lastOfProducers(): ReadonlyMap<number, LastOfProducer> {
    return lastOfProducersOf(this.#state)
  }

  /** Starts a compacted replacement segment. Throws StorageError, also if the log is closed. */
  startCleaned(baseOffset: number): CleanedSegment {
    if (this.isClosed) throw new StorageError('ENOENT', this.directory, 'compact')
    return new Replacement(this.#state, baseOffset)
  }

  reportCorrupt(segment: CleanableSegment): void {
    const found = this.#state.segmentsFrom().find((one) => one === segment)
    if (found !== undefined) this.#state.integrity.suspect(found)
  }

  replace(
    replaced: readonly CleanableSegment[],
    cleaned: CleanedSegment,
    cuts: number,
  ): Promise<boolean> {
    return this.#work.replace(replaced, cleaned, cuts)
  }

  discardCleaned(cleaned: CleanedSegment): Promise<void> {
    return discard(this.#state, cleaned)
  }
}
