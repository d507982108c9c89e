/**
 * One partition's records on disk: the calls that replicas, handlers and maintenance make. What
 * waits for the disk is in `log-work.ts`.
 *
 * Invariants: offsets below `syncedOffset` survive a power loss; what is served passed its checks
 * in the very bytes that leave.
 */
import { assert } from '../base/assert.ts'
import { isShortage, StorageError } from '../base/errors.ts'
import { KAFKA_STORAGE_ERROR } from '../wire/errors.ts'
import { storageErrorCode } from './appender.ts'
import type { AsideCopy } from './aside.ts'
import type {
  AbortedRange,
  CleanableLog,
  CleanableSegment,
  CleanedSegment,
  LastOfProducer,
} from './cleaner.ts'
import type { LogConfig } from './config.ts'
import type { EpochEnd } from './epochs.ts'
import {
  type AbortedTransaction,
  type ActiveProducer,
  abortedRangesOf,
  activeProducersOf,
  lastOfProducersOf,
  recoveryPointOf,
} from './inspection.ts'
import type { DamagedRange, LogOptions, LogState, NewLogOptions } from './log-state.ts'
import { LogWork } from './log-work.ts'
import { type AppendContext, type AppendOutcome, refuse } from './outcome.ts'
import { LogReader, type ReadPlan } from './reader.ts'
import { newState, openState } from './recovery.ts'
import { LogRepair, type RepairOptions, type RepairResult } from './repair/log-repair.ts'
import { discard, Replacement } from './replacement.ts'
import { type ScrubPace, scrubSegments } from './scrubber.ts'
import type { ShortageRetries } from './shortage.ts'
import { type FoundOffset, searchMaxTimestamp, searchTime } from './time-search.ts'
import { removeNote } from './truncated-end.ts'
import {
  prepareFullTruncation,
  prepareTruncation,
  type Truncation,
  trustedEnd,
} from './truncation.ts'

export type { AsideCopy } from './aside.ts'
export { DEFAULT_LOG_CONFIG, type LogConfig } from './config.ts'
export type { EpochEnd } from './epochs.ts'
export type { AbortedTransaction, ActiveProducer } from './inspection.ts'
export type { DamagedRange, LogOptions, LogParts } from './log-state.ts'
export { type AppendContext, AppendOutcome } from './outcome.ts'
export { ReadPlan } from './reader.ts'
export type { FoundOffset } from './time-search.ts'

export class PartitionLog implements CleanableLog {
  readonly #state: LogState
  readonly #reader: LogReader
  readonly #work: LogWork

  private constructor(state: LogState) {
    this.#state = state
    this.#reader = new LogReader(state)
    this.#work = new LogWork(state, this)
  }

  /**
   * Opens the log in its directory, which is made when missing. After an unclean stop what lies
   * behind the recovery point is checked, and cut at the first unfinished batch.
   */
  static async open(options: LogOptions): Promise<PartitionLog> {
    return new PartitionLog(await openState(options))
  }

  /** A log without records in a directory that was made just now. Costs no look at the disk. */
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

  /** Next offset to be given; may be ahead of the page cache. */
  get logEndOffset(): number {
    return this.#state.logEndOffset
  }

  /** Everything below is in the page cache. */
  get writtenOffset(): number {
    return this.#state.writtenOffset
  }

  /** Everything below survives a power loss. */
  get syncedOffset(): number {
    return this.#state.syncedOffset
  }

  /** Written to the newest segment, and not durable. */
  get unsyncedBytes(): number {
    const { active } = this.#state
    return active.writtenBytes - active.syncedBytes
  }

  /** A power loss does not take the log itself, nor the id of its topic. */
  get isLasting(): boolean {
    return this.#state.makeDurable === undefined
  }

  /** For the checkpoint: below it, what stands beside the records is durable too. */
  get recoveryPoint(): number {
    return recoveryPointOf(this.#state)
  }

  /** The end is being cut or repaired: its checkpoints must not be raised. */
  get isEndChanging(): boolean {
    return this.#work.isEndChanging
  }

  /** The checkpoint with this recovery point is durable. */
  recoveryPointSaved(offset: number): void {
    assert(offset <= this.#state.syncedOffset, 'a recovery point is durable')
    this.#state.savedRecoveryPoint = offset
  }

  /** No start after a crash finds records before it; `logStartOffset` may be ahead of it. */
  get savedLogStart(): number {
    return this.#state.savedLogStart
  }

  /** The checkpoint with this start is durable. */
  logStartSaved(offset: number): void {
    const state = this.#state
    state.savedLogStart = Math.max(state.savedLogStart, Math.min(offset, state.logStartOffset))
  }

  /**
   * Makes `logStartOffset` durable, unless the end of the log is being changed. Rejects with
   * StorageError.
   */
  async saveLogStart(): Promise<void> {
    const { shared, directory, logStartOffset, savedLogStart } = this.#state
    if (logStartOffset <= savedLogStart || this.isEndChanging || this.isClosed) return
    try {
      const isSaved = (await shared.checkpoints?.saveStart(directory, logStartOffset)) ?? true
      if (isSaved && !this.isEndChanging) this.logStartSaved(logStartOffset)
    } catch (error) {
      // Segments before the start may go soon: that makes room.
      if (isShortage(error)) this.#state.parts.probe.fullDiskRefusals++
      throw error
    }
  }

  /** As `Tombstones`. */
  get tombstonesFrom(): number {
    return this.#state.tombstones.from
  }

  /** The log is empty, and will be filled from one that has this `tombstonesFrom`. */
  adoptTombstonesFrom(offset: number): void {
    assert(this.logStartOffset === this.logEndOffset, 'nothing is here that could be outdated')
    this.#state.tombstones.adopt(offset)
  }

  /** First offset of the oldest open transaction. */
  get firstUnstableOffset(): number | undefined {
    return this.#state.producers.firstOpenOffset
  }

  /**
   * End of what read_committed may see: below the watermark, and below each transaction that is
   * open or whose marker is not below the watermark.
   */
  lastStableOffset(highWatermark: number): number {
    const { producers, logStartOffset } = this.#state
    const undecided = producers.firstUndecidedOffset(highWatermark)
    if (undecided === undefined) return highWatermark
    // DeleteRecords may have taken the first records of an open transaction.
    return Math.min(Math.max(undecided, logStartOffset), highWatermark)
  }

  /** Frees the memory of the transactions that ended below the high watermark. */
  forgetDecidedTransactions(highWatermark: number): void {
    this.#state.producers.forgetDecided(highWatermark)
  }

  get latestEpoch(): number {
    return this.#state.epochs.latest
  }

  /** The next checkpoint writes them. */
  get hasUnsavedEpochs(): boolean {
    return this.#state.epochs.unsavedFrom !== undefined
  }

  /** A write or sync failed for good. */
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

  /** The offset ranges that are known to be corrupt or missing. They are not served. */
  get damage(): readonly DamagedRange[] {
    return this.#state.corruption.ranges
  }

  /** A segment is corrupt, or is suspected to be and has not been verified yet. */
  get needsRepair(): boolean {
    return this.#state.corruption.suspects.length > 0
  }

  /** Sets the function that is called when a reader of any kind finds corruption. */
  onCorruption(listener: (() => void) | undefined): void {
    this.#state.corruption.onSuspect = listener
  }

  /** One attempt to repair the log from other replicas. Rejects with StorageError. */
  repair(options: RepairOptions): Promise<RepairResult> {
    return new LogRepair(this.#state, this.#work).run(options)
  }

  /** The log is or was compacted. */
  get mayHaveGaps(): boolean {
    return this.#state.mayHaveGaps
  }

  /**
   * Bytes that this start cut off the end as an unfinished write, or one before it that was not
   * reported. Damage in the last records, above the recovery point, looks the same. Or damaged
   * bytes, without which the epochs of the log are not known.
   */
  get cutBytes(): number {
    return this.#state.cutBytes
  }

  /** Its first records are gone, and were not deleted: a follower fetches them from its leader. */
  get isFrontLost(): boolean {
    return this.#state.isFrontLost
  }

  /** The first segment is gone, and its range is a hole that awaits repair. */
  get isFirstSegmentMissing(): boolean {
    return this.#state.segments[0]!.isMissing
  }

  /** What is there is all that there is. */
  acceptStart(): void {
    this.#state.isFrontLost = false
  }

  /** All has been done that `cutBytes` asks for. */
  async forgetCut(): Promise<void> {
    this.#state.cutBytes = 0
    await removeNote(this.#state)
  }

  /**
   * Leader append of the one batch in source[start, end): checked, deduplicated, given offsets and
   * the epoch. Nothing of `source` is kept; large batches may get their header fields in place.
   * Never throws for bad input; the outcome has Kafka's error code.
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
      refuse(outcome, KAFKA_STORAGE_ERROR, this.#state.logStartOffset)
      return
    }
    const endOffset = this.#state.logEndOffset
    try {
      appender.append(source, start, end, context, outcome)
    } catch (error) {
      refuse(outcome, storageErrorCode(error), this.#state.logStartOffset)
      if (this.#state.logEndOffset < endOffset) this.#work.onAppendError(error)
      this.#work.onWriteError(error)
    }
  }

  /**
   * Follower append of whole batches with offsets and epochs, the first at or behind the end of the
   * log. Throws CorruptionError for bytes that can't follow, StorageError.
   */
  appendAsFollower(source: Buffer, start: number, end: number): void {
    const appender = this.#work.writable()
    if (appender === undefined) {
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

  /** Gathered bytes to the page cache, in one write. Throws StorageError: they are then gone. */
  write(): void {
    this.#work.write()
  }

  /**
   * Makes durable what is written; resolves with the offset below which all is. Rejects with
   * StorageError: the log is then out of service, since a failed fsync is never tried again. A
   * shortage of disk space or file descriptors only delays it.
   */
  async sync(): Promise<number> {
    await this.#work.sync()
    return this.#state.syncedOffset
  }

  /**
   * Where to read from: the batch that holds `fromOffset`, or the next one. plan.error 1 outside
   * of [logStartOffset, logEndOffset], 2 in damaged bytes, 56 when the file can't be read.
   */
  locate(fromOffset: number, upTo: number, plan: ReadPlan): void {
    assert(!this.isClosed, 'a closed log is not read')
    this.#reader.locate(fromOffset, upTo, plan)
  }

  /**
   * Where the batch begins that holds `logStartOffset`: at it, or before it after DeleteRecords.
   */
  firstBatchOffset(): number {
    assert(!this.isClosed, 'a closed log is not read')
    return this.#reader.firstBatchOffset()
  }

  /**
   * Whole batches below `upTo` into target[at, at + limitBytes), checked; returns their bytes and
   * moves the plan on. To have the first batch whatever its size, give at least
   * `plan.firstBatchBytes`. A damaged batch ends the copy before it; when it is the first, throws
   * CorruptionError. Throws StorageError.
   */
  copy(plan: ReadPlan, upTo: number, target: Buffer, at: number, limitBytes: number): number {
    assert(at + limitBytes <= target.length, 'the target has the room')
    if (this.isClosed) return 0
    return this.#reader.copy(plan, upTo, target, at, limitBytes)
  }

  /**
   * At most `limitBytes` of what `locate` has found, to the end of a batch, as the index says: no
   * record is read. Less than 1: not known.
   */
  wholeBytes(plan: ReadPlan, upTo: number, limitBytes: number): number {
    return this.isClosed ? 0 : this.#reader.wholeBytes(plan, upTo, limitBytes)
  }

  /** The same through the thread pool, from one segment. */
  copyAsync(
    plan: ReadPlan,
    upTo: number,
    target: Buffer,
    at: number,
    limitBytes: number,
  ): Promise<number> {
    assert(at + limitBytes <= target.length, 'the target has the room')
    if (this.isClosed) return Promise.resolve(0)
    return this.#reader.copyAsync(plan, upTo, target, at, limitBytes)
  }

  /** The first record below `upTo` that is not older. */
  offsetForTimestamp(timestampMs: number, upTo: number): Promise<FoundOffset | undefined> {
    return searchTime(this.#state, timestampMs, upTo)
  }

  /** The first of the youngest records below `upTo`. */
  maxTimestamp(upTo: number): Promise<FoundOffset | undefined> {
    return searchMaxTimestamp(this.#state, upTo)
  }

  /** KIP-101, KIP-279: end offset of the largest epoch at or below; -1, -1 when not known. */
  endOffsetForEpoch(requestedEpoch: number): EpochEnd {
    return this.#state.epochs.endOf(requestedEpoch, this.#state.logEndOffset)
  }

  /** -1 when not known. */
  epochForOffset(offset: number): number {
    return this.#state.epochs.at(offset)
  }

  /** For a fetch of [fromOffset, toOffset) with read_committed. Throws CorruptionError. */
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
    const { producers, parts } = this.#state
    parts.probe.expiredProducers += producers.expire(nowMs, expirationMs)
  }

  activeProducers(): ActiveProducer[] {
    return activeProducersOf(this.#state)
  }

  /**
   * DeleteRecords: earlier records are out of the log now, their segments go with `maintain`. That
   * a crash does not bring them back takes `saveLogStart`.
   */
  advanceLogStart(offset: number): void {
    const state = this.#state
    assert(offset <= state.logEndOffset, 'the start stays within the log')
    if (offset <= state.logStartOffset) return
    state.logStartOffset = offset
    state.epochs.truncateFromStart(offset)
  }

  /**
   * What to keep of a log that is damaged at `offset`, or was cut there, when another has its
   * records: batches right before it may not be its own, though they are whole. Throws
   * StorageError.
   */
  trustedEnd(offset: number): number {
    assert(offset >= this.logStartOffset && offset <= this.logEndOffset, 'an offset of the log')
    return trustedEnd(this.#state, offset)
  }

  /**
   * Drops the batch that holds `offset` and all behind it: the log ends behind the batch before it,
   * perhaps below a gap. Appends are refused meanwhile. An epoch of which there is no record goes
   * in any case: a leader may not know it.
   */
  async truncateTo(offset: number): Promise<void> {
    const { logStartOffset, logEndOffset, epochs } = this.#state
    assert(offset >= logStartOffset, 'a log is not cut before its start')
    if (offset >= logEndOffset) {
      epochs.truncateFromEnd(logEndOffset)
      return
    }
    await this.#changeEnd(() => prepareTruncation(this.#state, offset))
  }

  /**
   * Before a cut: copies the batch that holds `offset`, and all behind it, into a folder beside the
   * log. Undefined when the log closes or `goesOn` returns false. Rejects with StorageError, ENOSPC
   * without having begun; the log goes on. Retention and compaction wait meanwhile.
   */
  copyAside(offset: number, goesOn: () => boolean): Promise<AsideCopy | undefined> {
    assert(offset >= this.logStartOffset && offset < this.logEndOffset, 'there is something')
    return this.#work.copyAside(offset, goesOn)
  }

  /** Empties the log; it goes on at `offset`. */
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
   * Retention, roll by time, indexes to make again. Rejects with StorageError;
   * when that is no passing matter, the log is then out of service.
   */
  async maintain(nowMs: number, highWatermark: number): Promise<void> {
    if (this.isClosed || this.isFailed) return
    this.noteHighWatermark(highWatermark)
    await this.#work.maintain(nowMs)
  }

  /** What retention and compaction may touch ends there. */
  noteHighWatermark(highWatermark: number): void {
    this.#work.highWatermark = Math.min(highWatermark, this.#state.writtenOffset)
  }

  sizeBytes(): number {
    return this.#state.sizeBytes()
  }

  segmentCount(): number {
    return this.#state.segments.length
  }

  updateConfig(config: LogConfig): void {
    this.#state.config = config
    this.#work.updateConfig()
  }

  /** Saves what stands beside the records: `recoveryPoint` moves on. Throws StorageError. */
  checkpoint(): Promise<void> {
    return this.#work.checkpoint()
  }

  /** Writes, syncs, saves all that a quick start needs. Rejects with StorageError. */
  close(): Promise<void> {
    return this.#work.close()
  }

  /** Lets go of files and timers at once, saves nothing: the directory goes, or the log failed. */
  abandon(): void {
    this.#work.abandon()
  }

  /** Resolves when no operation on its files is under way; after `abandon` none will be. */
  settled(): Promise<void> {
    return this.#work.settled()
  }

  /** Offsets at which damage begins in closed segments. Rejects with StorageError. */
  scrub(pace: ScrubPace): AsyncGenerator<number> {
    return scrubSegments(this.#state, pace)
  }

  /** Rises before compaction changes what a reader finds; of this process. */
  get compactions(): number {
    return this.#state.compactions
  }

  get cuts(): number {
    return this.#state.cuts
  }

  // What compaction sees.

  cleanableLimit(): number {
    const { active, savedRecoveryPoint } = this.#state
    const stable = this.lastStableOffset(this.#work.highWatermark)
    // Compaction would make a hole look like a gap, so it waits for the repair.
    if (this.needsRepair) return this.logStartOffset
    // What a start would scan must be without gaps.
    return Math.min(stable, active.baseOffset, savedRecoveryPoint)
  }

  closedSegments(): readonly CleanableSegment[] {
    if (this.isClosed) return []
    const closed = this.#state.segments.slice(0, -1)
    for (const segment of closed) segment.knowTimestamps()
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

  /** Throws StorageError: also when the log has gone. */
  startCleaned(baseOffset: number): CleanedSegment {
    if (this.isClosed) throw new StorageError('ENOENT', this.directory, 'compact')
    return new Replacement(this.#state, baseOffset)
  }

  reportCorrupt(segment: CleanableSegment): void {
    const found = this.#state.segments.find((one) => one === segment)
    if (found !== undefined) this.#state.corruption.suspect(found)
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
