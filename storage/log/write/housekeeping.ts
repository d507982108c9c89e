/**
 * Background maintenance of one log: retention, time-based rolls, and saving indexes and snapshots.
 *
 * Invariants: files change only under the log's lock, and never the bytes that an fsync may be
 * covering. A segment is deleted only if crash recovery does not need it: the next segment's file
 * and producer snapshot are durable, and the recovery point is past it. A pass ends early if a
 * truncation or close is waiting for the lock.
 */

import { assert } from '../../../base/assert.ts'
import { isShortage } from '../../../base/errors.ts'
import { allOf } from '../concurrency.ts'
import { type DeletionReason, isFuture, type RetentionHold, rollAfterMs } from '../retention.ts'
import type { Segment } from '../segment/segment.ts'
import { INDEX_SUFFIXES } from '../segment/segment-indexes.ts'
import { ignoreStorageError } from '../shortage.ts'
import type { LogState } from '../state/log-state.ts'
import { rebuildSegment } from '../state/rebuild-indexes.ts'
import { ensureSnapshots, makeSnapshot } from '../state/rebuild-producers.ts'
import {
  isFull,
  removeIfThere,
  snapshotOf,
  snapshotOffsets,
  snapshotPath,
  syncFile,
  writeSnapshot,
} from '../state/segment-files.ts'
import type { DelayedRemovals } from './delayed-removals.ts'
import type { LogWork } from './log-work.ts'
import type { LogWriter } from './log-writer.ts'
import { markSegmentDeleted } from './replacement.ts'
import type { RetentionPolicy } from './retention-policy.ts'

/** Segments that are fsynced together, between checks for operations waiting for the lock. */
const GROUP_SEGMENTS = 16
/** Records count as recent for between one and two of these periods. */
const PERIOD_MS = 300_000
/** Once per period, this share of the usual bytes is enough for a snapshot. */
const PERIODIC_SHARE = 1 / 16

export class Housekeeping {
  /** This process wrote the records from this offset on within the last few minutes. */
  recentOffset: number
  readonly #state: LogState
  readonly #writer: LogWriter
  readonly #work: LogWork
  readonly #retention: RetentionPolicy
  readonly #removals: DelayedRemovals
  #bytesAtSnapshot = 0
  /** The monotonic time and the log end offset at which the current period began. */
  #periodMs: number
  #periodOffset: number
  #isNewPeriod = false
  /** True during the final save at close, which completes even if an operation is waiting. */
  #isLast = false

  constructor(
    state: LogState,
    writer: LogWriter,
    policy: RetentionPolicy,
    removals: DelayedRemovals,
  ) {
    this.#state = state
    this.#writer = writer
    this.#work = writer.work
    this.#retention = policy
    this.#removals = removals
    this.#periodMs = state.deps.clock.monotonicMs()
    this.#periodOffset = this.recentOffset = state.offsets.end
  }

  /** The offset to checkpoint: below it, the indexes and other auxiliary files are durable too. */
  get recoveryPoint(): number {
    const { epochs, first, offsets } = this.#state
    const point = Math.min(offsets.synced, epochs.unsavedFrom ?? offsets.synced)
    let segment = first
    while (segment.next !== undefined && segment.indexes.isDurable) segment = segment.next
    return segment.next === undefined ? point : Math.min(point, segment.baseOffset)
  }

  /** Whether the log's directory and its topic ID would survive a power loss. */
  get isDirectoryDurable(): boolean {
    return !this.#state.names.isDirectoryNew
  }

  /** Whether the leader epoch cache has changes for the next checkpoint to write. */
  get hasUnsavedEpochs(): boolean {
    return this.#state.epochs.unsavedFrom !== undefined
  }

  /** Makes the log start offset durable, unless the end is changing. Rejects with StorageError. */
  async saveLogStart(): Promise<void> {
    const { shared, directory, offsets, deps } = this.#state
    const { start } = offsets
    if (start <= offsets.savedStart || this.#work.isEndChanging || this.#work.isClosed) return
    try {
      const isSaved = (await shared.checkpoints?.saveStart(directory, start)) ?? true
      if (isSaved && !this.#work.isEndChanging) offsets.logStartSaved(start)
    } catch (error) {
      // Count this as a full-disk rejection, so that retention runs early. Deleting the segments
      // below the log start offset frees space.
      if (isShortage(error)) deps.probe.fullDiskRejections++
      throw error
    }
  }

  /** Removes the state of expired producers, or of those that have been idle since `toMs`. */
  async expireProducers(toMs?: number): Promise<number> {
    return this.#work.isUsable ? this.#state.expireProducers(toMs) : 0
  }

  /**
   * Applies retention, rolls the active segment by age and rebuilds indexes. Rejects with
   * StorageError, which takes the log offline unless the error is transient.
   */
  async maintain(nowMs: number, highWatermark: number, hold?: RetentionHold): Promise<void> {
    if (!this.#work.isUsable) return
    this.#retention.noteHighWatermark(highWatermark)
    if (this.#work.isEndChanging) return
    this.#state.appendTimes.sample()
    this.#writer.startRepair()
    // Retention must run even if there is no space to sync or roll, because it frees the space.
    const tolerate = (error: unknown) => {
      if (!this.#work.survives(error)) throw error
    }
    if (this.#writer.syncer.isDue()) await this.#writer.syncer.trySync().catch(tolerate)
    await this.#run(async () => {
      try {
        this.#rollIfOld(nowMs)
      } catch (error) {
        tolerate(error)
      }
      await this.#retain(nowMs, hold)
    })
    if (this.#isRebuildDue()) await this.#syncAndRebuild()
  }

  /** Closes the segment if it is still the active one. Rejects with StorageError. */
  roll(segment: Segment): Promise<void> {
    return this.#run(async () => {
      const appender = this.#writer.appender
      // Do not roll while batches are buffered. A roll would write them, and the log's owner would
      // not learn of a failed write.
      const isQuiet = !appender.needsRepair && segment.sizeBytes === segment.acceptedBytes
      if (segment !== this.#state.active || segment.isEmpty || !isQuiet) return
      appender.roll()
    })
  }

  /** Starts to rebuild a segment's corrupt indexes. Only a closed segment is rebuilt. */
  rebuildSoon(segment: Segment): void {
    segment.indexes.needsRebuild = true
    this.roll(segment)
      .then(() => this.#syncAndRebuild())
      .catch(ignoreStorageError)
  }

  /** Closes a segment with gaps, and replaces its sparse index. Rejects with StorageError. */
  async completeIndex(segment: Segment): Promise<void> {
    const { indexes } = segment
    indexes.isSparse ||= !indexes.needsRebuild
    indexes.needsRebuild = true
    await this.roll(segment)
    await this.#syncAndRebuild()
  }

  async #syncAndRebuild(): Promise<void> {
    await this.#run(async () => {
      await this.#writer.syncer.trySync()
      await this.#rebuildIndexes()
    })
  }

  /** Saves the indexes and snapshots to advance `recoveryPoint`. Throws StorageError. */
  async checkpoint(): Promise<void> {
    this.checkFiles()
    if (this.#state.hasUnreplayedTail) this.#writer.startRepair()
    this.#age()
    if (!this.#work.isEndChanging) this.#state.appendTimes.sample()
    for (let one = this.#state.first; one.next !== undefined; one = one.next) one.indexes.shrink()
    if (!this.#isCheckpointDue() || this.#state.deps.maybe('log.checkpoint')) return
    await this.#run(async () => {
      await this.#save()
      if (this.#state.appendTimes.isSaveDue && !this.#mustEnd()) await this.#saveAppendTimes()
    })
  }

  /** Without the file, records are only kept longer, so a shortage must not fail the caller. */
  async #saveAppendTimes(): Promise<void> {
    try {
      await this.#state.appendTimes.save()
    } catch (error) {
      if (!isShortage(error)) throw error
    }
  }

  /** See `Segment.checkFile`. */
  checkFiles(): void {
    if (this.#work.isEndChanging) return
    for (let one: Segment | undefined = this.#state.first; one; one = one.next) one.checkFile()
  }

  #run(run: () => Promise<void>): Promise<void> {
    return this.#work.lock.run(async () => {
      if (this.#work.status !== 'open' || this.#work.isCopying) return
      try {
        await run()
      } catch (error) {
        this.#writer.onWriteError(error)
        throw error
      }
    })
  }

  #mustEnd(): boolean {
    return this.#work.isClosed || (!this.#isLast && this.#work.isAwaited)
  }

  /**
   * Rolls the active segment if its first record is too old. A segment with gaps rolls too, because
   * recovery cannot verify the offsets that its saved index lacks. Throws StorageError.
   */
  #rollIfOld(nowMs: number): void {
    const { active, config, topic } = this.#state
    if (active.isEmpty || this.#state.postponesRoll(nowMs)) return
    const isAhead = config.tier !== undefined && active.firstTimestampMs > nowMs
    const hasTime = active.firstTimestampMs >= 0 && !isAhead
    const firstMs = hasTime ? active.firstTimestampMs : active.createdMs
    const isOld = nowMs - firstMs > rollAfterMs(config, topic, active.baseOffset)
    if (isOld || active.hasGaps || this.#isMisdated()) this.#writer.appender.roll()
  }

  /** Whether a clock that was ahead has dated the active segment, which would then never be old. */
  #isMisdated(): boolean {
    const { active, appendTimes, config, offsets, shared, deps } = this.#state
    const nowMs = (shared.appendClock ?? deps.clock).nowMs()
    const firstMs = active.firstTimestampMs - config.timestampAfterMaxMs
    return isFuture(firstMs, nowMs) || isFuture(appendTimes.at(offsets.end - 1) ?? 0, nowMs)
  }

  /** Deletes the segments that retention has expired. Rejects with StorageError. */
  async #retain(nowMs: number, hold?: RetentionHold): Promise<void> {
    const state = this.#state
    const { highWatermark } = this.#retention
    const deletable = (by?: RetentionHold) => this.#retention.deletable(nowMs, highWatermark, by)
    const reasons = deletable(hold)
    const count = reasons.length
    if (count < state.segmentCount && hold?.isMovable && !state.active.isEmpty) {
      if (deletable().length === state.segmentCount) this.#writer.appender.roll()
    }
    if (count === 0) return
    if (count < state.segmentCount) return this.#drop(reasons)
    // Delete the closed segments first, which frees space for the roll on a full disk.
    if (count > 1) {
      await this.#drop(reasons.slice(0, -1))
      // Check again, because records may have been appended to the active segment meanwhile.
      const isStill = deletable(hold).length === state.segmentCount
      if (this.#mustEnd() || !isStill) return
    }
    this.#writer.appender.roll()
    // The new segment's name holds the log end offset, so it must be durable before the deletion.
    await state.names.sync()
    await this.#drop(reasons.slice(-1))
  }

  async #drop(reasons: readonly DeletionReason[]): Promise<void> {
    const state = this.#state
    const starts = state
      .segmentsFrom()
      .map(({ baseOffset }) => baseOffset)
      .slice(1, reasons.length + 1)
    await this.#begin(starts.at(-1)!)
    for (let at = 0; at < reasons.length && !this.#mustEnd(); at += GROUP_SEGMENTS) {
      const bases = starts.slice(at, at + GROUP_SEGMENTS)
      await ensureSnapshots(state, bases)
      for (let i = 0; i < bases.length && !this.#mustEnd(); i++) {
        await this.#dropOldest(reasons[at + i]!)
      }
    }
    const least = state.first.baseOffset
    for (const offset of await snapshotOffsets(state)) {
      if (offset < least) await removeIfThere(state, snapshotPath(state, offset))
    }
  }

  /**
   * Durably advances the log start offset before segments are deleted, so that recovery can tell a
   * lost segment from a deleted one. A full disk does not prevent the deletion.
   */
  async #begin(offset: number): Promise<void> {
    const state = this.#state
    if (offset <= state.offsets.savedStart) return
    // DeleteRecords may already have advanced it further, though not durably.
    state.advanceStart(offset)
    try {
      await state.shared.checkpoints?.saveStart(state.directory, offset)
    } catch (error) {
      if (!isFull(error)) throw error
    }
  }

  /** Deletes the oldest segment durably before the next one, so that a crash leaves no hole. */
  async #dropOldest(reason: DeletionReason): Promise<void> {
    const state = this.#state
    const segment = state.first
    state.replaceSegments([segment])
    const { baseOffset } = state.first
    state.advanceStart(baseOffset)
    if (baseOffset > state.offsets.synced) state.offsets.advanceSynced(baseOffset)
    await markSegmentDeleted(state, segment, (path) => this.#removals.add(path))
    state.deps.probe.deletedSegments[reason]++
  }

  /** Rebuilds the indexes that readers found to be invalid. */
  async #rebuildIndexes(): Promise<void> {
    for (const segment of this.#state.segmentsFrom()) {
      if (this.#mustEnd()) return
      if (!isRebuildable(segment)) continue
      await rebuildSegment(this.#state, segment)
    }
  }

  #isRebuildDue(): boolean {
    return this.#state
      .segmentsFrom()
      .some((one) => one.indexes.needsRebuild && one.state !== 'active')
  }

  /** Starts a new period if one is due. Called before each checkpoint. */
  #age(): void {
    const state = this.#state
    const nowMs = state.deps.clock.monotonicMs()
    this.#isNewPeriod = nowMs - this.#periodMs >= PERIOD_MS / state.shared.sizeDivisor
    if (!this.#isNewPeriod) return
    this.recentOffset = this.#periodOffset
    this.#periodMs = nowMs
    this.#periodOffset = state.offsets.end
  }

  /** Whether `checkpoint` may have something to save. Most logs have nothing. */
  #isCheckpointDue(): boolean {
    const { epochs, segmentCount, active, appendTimes } = this.#state
    if (epochs.unsavedFrom !== undefined || appendTimes.isSaveDue) return true
    return segmentCount > 1 || active.sizeBytes >= this.#snapshotBytes()
  }

  /**
   * Bytes written between saves of the producer snapshot and the active segment's indexes. They
   * bound the scan after a crash, and the index entries in memory.
   */
  #snapshotBytes(): number {
    const { deps, shared, snapshots } = this.#state
    if (snapshots.isOutdated) return 0
    if (deps.maybe('log.early-snapshot')) return 1
    return shared.snapshotBytes * (this.#isNewPeriod ? PERIODIC_SHARE : 1)
  }

  /** Saves the leader epochs, indexes and producer snapshot. Rejects with StorageError. */
  async #save(snapshotBytes = this.#snapshotBytes()): Promise<void> {
    const state = this.#state
    await state.saveEpochs()
    const unsaved = state.segmentsFrom().filter((segment) => {
      return (
        segment.state !== 'active' && !segment.indexes.isDurable && !segment.indexes.needsRebuild
      )
    })
    for (let at = 0; at < unsaved.length; at += GROUP_SEGMENTS) {
      if (this.#mustEnd()) return
      const group = unsaved.slice(at, at + GROUP_SEGMENTS)
      await allOf(group.map((segment) => syncIndexes(state, segment)))
      await state.names.sync()
      for (const segment of group) segment.indexes.isDurable = true
    }
    const { active } = state
    state.snapshots.forgetIfOutdated()
    const isSaved = active.isEmpty || active.acceptedBytes !== active.sizeBytes
    if (isSaved || (active.indexes.coverFile && state.snapshots.newestOffset === state.offsets.end))
      return
    // After a failed write, the producer state includes batches that are not in the log.
    if (this.#writer.appender.needsRepair) return
    const size = active.logPosition + active.sizeBytes
    if (Math.abs(size - this.#bytesAtSnapshot) < snapshotBytes) return
    this.#bytesAtSnapshot = size
    active.indexes.save()
    // Recovery resumes from these indexes, so fsync them. Saving the snapshot also fsyncs the
    // directory, which makes their directory entries durable.
    const { upkeepSyncs } = state.shared
    const paths = INDEX_SUFFIXES.map((suffix) => active.stem + suffix)
    await allOf([
      this.#saveProducers(),
      ...paths.map((path) => upkeepSyncs.run(() => syncFile(state, path))),
    ])
  }

  async #saveProducers(): Promise<void> {
    const state = this.#state
    const offset = state.offsets.end
    if (state.snapshots.newestOffset === offset) return
    assert(state.offsets.accepted === offset, 'a snapshot covers only written records')
    await state.deps.disk.replaceFile(snapshotPath(state, offset), await snapshotOf(state))
    state.snapshots.onSaved(offset, 'checkpoint')
    for (const old of state.snapshots.takeSuperseded(state.offsets.savedRecoveryPoint)) {
      const isOfSegment = state.segmentAt(old).baseOffset === old
      if (!isOfSegment) await removeIfThere(state, snapshotPath(state, old))
    }
  }

  /**
   * Saves everything that a synced log needs for a fast restart. The indexes and the producer
   * snapshot need no fsync, because startup verifies their checksums and falls back to older,
   * synced files if they do not match.
   */
  async saveAll(): Promise<void> {
    const state = this.#state
    this.#isLast = true
    const { active } = state
    if (!active.isEmpty) active.saveSealed()
    await this.#rebuildIndexes() // Startup after a clean shutdown does not check them.
    await this.#save(Number.POSITIVE_INFINITY)
    state.appendTimes.sample()
    if (state.appendTimes.isSaveNeeded) await this.#saveAppendTimes()
    const offset = state.offsets.end
    if (offset === 0 || state.snapshots.newestOffset === offset) return
    // Replace an existing snapshot atomically: it may be the only record of some producers.
    // One at a segment's base offset must be durable, and no later checkpoint would fsync it.
    if (active.isEmpty || state.deps.disk.exists(snapshotPath(state, offset)))
      await this.#saveProducers()
    else writeSnapshot(state, offset, await snapshotOf(state))
  }
}

/**
 * Whether the segment's indexes can be rebuilt now. A segment with unsynced bytes has to wait,
 * because a rebuild may change the `hasGaps` flag that the syncer relies on.
 */
function isRebuildable(segment: Segment): boolean {
  const { indexes, state, syncedBytes, acceptedBytes } = segment
  return (
    indexes.needsRebuild && state !== 'active' && state !== 'gone' && syncedBytes >= acceptedBytes
  )
}

/**
 * Fsyncs a closed segment's indexes and the producer snapshot at its end, so that the recovery
 * point can advance past it. The caller fsyncs the directory.
 */
async function syncIndexes(state: LogState, segment: Segment): Promise<void> {
  const { disk } = state.deps
  const { upkeepSyncs } = state.shared
  const path = snapshotPath(state, segment.nextOffset)
  const paths = INDEX_SUFFIXES.map((suffix) => segment.stem + suffix)
  if (disk.exists(path)) paths.push(path)
  const work = paths.map((one) => upkeepSyncs.run(() => syncFile(state, one)))
  if (!disk.exists(path)) work.push(upkeepSyncs.run(() => makeSnapshot(state, segment.nextOffset)))
  await allOf(work)
}
