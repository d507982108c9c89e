/**
 * Background maintenance of one log: retention, time-based rolls, saving indexes and snapshots, and
 * delayed file deletion.
 *
 * Invariants: everything here runs under the log's lock and touches no bytes that an fsync may be
 * covering. A segment is deleted only if crash recovery does not need it: the next segment's file
 * and producer snapshot are durable, and the recovery point is past it. A pass ends early if a
 * truncation or close is waiting for the lock.
 */

import { assert } from '../../../base/assert.ts'
import type { Timer } from '../../../base/clock.ts'
import { StorageError } from '../../../base/errors.ts'
import { allOf } from '../concurrency.ts'
import { encodeSnapshot } from '../producers/producer-snapshot.ts'
import {
  type DeletionReason,
  expiredSegments,
  type RetentionHold,
  releasedCount,
  rollAfterMs,
} from '../retention.ts'
import type { Segment } from '../segment/segment.ts'
import { INDEX_SUFFIXES } from '../segment/segment-indexes.ts'
import { ignoreStorageError } from '../shortage.ts'
import type { LogState } from '../state/log-state.ts'
import { rebuildSegment } from '../state/rebuild-indexes.ts'
import { ensureSnapshots, makeSnapshot } from '../state/rebuild-producers.ts'
import {
  isFull,
  removeIfThere,
  saveEpochs,
  snapshotOffsets,
  snapshotPath,
  syncFile,
  writeSnapshot,
} from '../state/segment-files.ts'
import type { Appender } from './appender.ts'
import { markSegmentDeleted } from './replacement.ts'

/** Segments that are fsynced together, between checks for operations waiting for the lock. */
const GROUP_SEGMENTS = 16
/** How long a deletion is postponed if compaction is swapping segments. */
const SWAP_RETRY_MS = 100
/** Records count as recent for between one and two of these periods. */
const PERIOD_MS = 300_000
/** Once per period, this share of the usual bytes is enough for a snapshot. */
const PERIODIC_SHARE = 1 / 16
/** After this many producers have expired, a snapshot keeps a restart from restoring them. */
const EXPIRATIONS_MAX = 100

export class Housekeeping {
  readonly #state: LogState
  readonly #appender: () => Appender
  readonly #isAwaited: () => boolean
  #bytesAtSnapshot = 0
  /** The monotonic time and the log end offset at which the current period began. */
  #periodMs: number
  #periodOffset: number
  #isNewPeriod = false
  #isStopped = false
  /** True during the final save at close, which completes even if an operation is waiting. */
  #isLast = false
  /** Timers for delayed deletions, keyed by path. Allocated lazily. */
  #removals: Map<string, Timer> | undefined = undefined

  /** `isAwaited` returns true if an operation is waiting and the current pass should end early. */
  constructor(state: LogState, appender: () => Appender, isAwaited: () => boolean) {
    this.#state = state
    this.#periodMs = state.deps.clock.monotonicMs()
    this.#periodOffset = state.logEndOffset
    this.#appender = appender
    this.#isAwaited = isAwaited
  }

  #mustEnd(): boolean {
    return this.#isStopped || (!this.#isLast && this.#isAwaited())
  }

  /** Rolls the active segment if its first record is too old. Throws StorageError. */
  rollIfOld(nowMs: number): void {
    const { active, config, topic } = this.#state
    if (active.isEmpty) return
    const isFuture = config.tier !== undefined && active.firstTimestampMs > nowMs
    const hasTime = active.firstTimestampMs >= 0 && !isFuture
    const firstMs = hasTime ? active.firstTimestampMs : active.createdMs
    if (nowMs - firstMs <= rollAfterMs(config, topic, active.baseOffset)) return
    this.#appender().roll()
  }

  /** Deletes the segments that retention has expired. Rejects with StorageError. */
  async retain(nowMs: number, highWatermark: number, hold?: RetentionHold): Promise<void> {
    const state = this.#state
    const reasons = this.#expired(nowMs, highWatermark, hold)
    const count = reasons.length
    if (count < state.segmentCount && hold?.isMovable && !state.active.isEmpty) {
      if (this.#expired(nowMs, highWatermark).length === state.segmentCount) this.#appender().roll()
    }
    if (count === 0) return
    if (count < state.segmentCount) return this.#drop(reasons)
    // Delete the closed segments first, which frees space for the roll on a full disk.
    if (count > 1) {
      await this.#drop(reasons.slice(0, -1))
      // Check again, because records may have been appended to the active segment meanwhile.
      const isStill = this.#expired(nowMs, highWatermark, hold).length === state.segmentCount
      if (this.#mustEnd() || !isStill) return
    }
    this.#appender().roll()
    // The new segment's name holds the log end offset, so it must be durable before the deletion.
    await state.syncNames()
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
    if (offset <= state.savedLogStart) return
    // DeleteRecords may already have advanced it further, though not durably.
    state.advanceStart(offset)
    try {
      await state.shared.checkpoints?.saveStart(state.directory, offset)
    } catch (error) {
      if (!(error instanceof StorageError) || !isFull(error)) throw error
    }
  }

  #expired(nowMs: number, highWatermark: number, hold?: RetentionHold): DeletionReason[] {
    const { config, logStartOffset, savedRecoveryPoint, tieredOffset } = this.#state
    // Keep the segments at or above the recovery point (see `dropNeverSynced` in recovery.ts).
    const { backupPins = [], deps } = this.#state
    // Mutation test: copy-without-pin
    const held = deps.gate?.isFull === true ? [] : [...backupPins].map(({ offset }) => offset)
    const limit = Math.min(highWatermark, savedRecoveryPoint, ...held)
    const timeOf = this.#timeOf(config.tier === undefined ? 'total' : 'local')
    const limits = { nowMs, highWatermark: limit, logStartOffset, timeOf }
    const keptOffset = config.tier === undefined ? undefined : tieredOffset()
    const segments = this.#state.segmentsFrom()
    const reasons = expiredSegments(segments, { ...config, ...config.tier }, limits, keptOffset)
    // The tier has what a tiered log deletes, and applies the hold itself.
    if (hold === undefined || config.tier !== undefined) return reasons
    return reasons.slice(0, releasedCount(segments.slice(0, reasons.length), hold, logStartOffset))
  }

  /**
   * The end of the segments that have expired, whether or not the tier has them. The limits are
   * those of a tiered topic's local log, or those of the whole partition.
   */
  expiredOffset(nowMs: number, limits: 'local' | 'total'): number {
    const { config, logStartOffset, acceptedOffset: highWatermark } = this.#state
    const segments = this.#state.segmentsFrom()
    const timeOf = this.#timeOf(limits)
    const applied = limits === 'local' ? { ...config, ...config.tier } : config
    const { length } = expiredSegments(segments, applied, {
      nowMs,
      highWatermark,
      logStartOffset,
      timeOf,
    })
    return segments[length - 1]?.nextOffset ?? logStartOffset
  }

  /** Returns the function that gives the time by which a segment expires. */
  #timeOf(limits: 'local' | 'total'): (segment: Segment) => number {
    // A timestamp in the future must not keep records on the disk that the tier already has.
    return (segment) =>
      limits === 'local'
        ? Math.min(segment.largestTimestampMs(), segment.modifiedMs())
        : Math.max(segment.largestTimestampMs(), this.#state.retainedSinceMs)
  }

  /** Deletes the oldest segment durably before the next one, so that a crash leaves no hole. */
  async #dropOldest(reason: DeletionReason): Promise<void> {
    const state = this.#state
    const segment = state.first
    state.replaceSegments([segment])
    const { baseOffset } = state.first
    state.advanceStart(baseOffset)
    state.syncedOffset = Math.max(state.syncedOffset, baseOffset)
    await markSegmentDeleted(state, segment, this.removeLater)
    state.deps.probe.deletedSegments[reason]++
  }

  /** Rebuilds the indexes that readers found to be invalid. */
  async rebuildIndexes(): Promise<void> {
    for (const segment of this.#state.segmentsFrom()) {
      if (this.#mustEnd()) return
      if (!isRebuildable(segment)) continue
      await rebuildSegment(this.#state, segment)
    }
  }

  isRebuildDue(): boolean {
    return this.#state
      .segmentsFrom()
      .some((one) => one.indexes.needsRebuild && one.state !== 'active')
  }

  /** Starts a new period if one is due. Called before each checkpoint. */
  age(): void {
    const state = this.#state
    const nowMs = state.deps.clock.monotonicMs()
    this.#isNewPeriod = nowMs - this.#periodMs >= PERIOD_MS / state.shared.sizeDivisor
    if (!this.#isNewPeriod) return
    state.recentOffset = this.#periodOffset
    this.#periodMs = nowMs
    this.#periodOffset = state.logEndOffset
  }

  /** Whether `checkpoint` may have something to save. Most logs have nothing. */
  isCheckpointDue(): boolean {
    const { epochs, segmentCount, active } = this.#state
    if (epochs.unsavedFrom !== undefined) return true
    return segmentCount > 1 || active.sizeBytes >= this.#snapshotBytes()
  }

  /**
   * Bytes written between saves of the producer snapshot and the active segment's indexes. They
   * bound the scan after a crash, and the index entries in memory.
   */
  #snapshotBytes(): number {
    const { deps, shared, unsavedExpirations } = this.#state
    if (unsavedExpirations >= EXPIRATIONS_MAX) return 0
    if (deps.maybe('log.early-snapshot')) return 1
    return shared.snapshotBytes * (this.#isNewPeriod ? PERIODIC_SHARE : 1)
  }

  /** Saves the leader epochs, indexes and producer snapshot. Rejects with StorageError. */
  async checkpoint(snapshotBytes = this.#snapshotBytes()): Promise<void> {
    const state = this.#state
    await saveEpochs(state)
    const unsaved = state.segmentsFrom().filter((segment) => {
      return (
        segment.state !== 'active' && !segment.indexes.isDurable && !segment.indexes.needsRebuild
      )
    })
    for (let at = 0; at < unsaved.length; at += GROUP_SEGMENTS) {
      if (this.#mustEnd()) return
      const group = unsaved.slice(at, at + GROUP_SEGMENTS)
      await allOf(group.map((segment) => syncIndexes(state, segment)))
      await state.syncNames()
      for (const segment of group) segment.indexes.isDurable = true
    }
    const { active } = state
    if (state.unsavedExpirations >= EXPIRATIONS_MAX) state.snapshotOffset = -1
    const isSaved = active.isEmpty || active.acceptedBytes !== active.sizeBytes
    if (isSaved || (active.indexes.coverFile && state.snapshotOffset === state.logEndOffset)) return
    // After a failed write, the producer state includes batches that are not in the log.
    if (this.#appender().needsRepair) return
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
    const offset = state.logEndOffset
    if (state.snapshotOffset === offset) return
    const bytes = encodeSnapshot(state.producers)
    assert(state.acceptedOffset === offset, 'a snapshot covers only written records')
    await state.deps.disk.replaceFile(snapshotPath(state, offset), bytes)
    state.snapshotOffset = offset
    state.unsavedExpirations = 0
    if (!state.looseSnapshots.includes(offset)) state.looseSnapshots.push(offset)
    await this.#dropSnapshots()
  }

  /** Deletes the snapshots older than the one that crash recovery would use now. */
  async #dropSnapshots(): Promise<void> {
    const state = this.#state
    const { looseSnapshots, savedRecoveryPoint } = state
    const needed = looseSnapshots.findLastIndex((offset) => offset <= savedRecoveryPoint)
    for (const offset of looseSnapshots.splice(0, Math.max(0, needed))) {
      const isOfSegment = state.segmentAt(offset).baseOffset === offset
      if (!isOfSegment) await removeIfThere(state, snapshotPath(state, offset))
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
    await this.rebuildIndexes() // Startup after a clean shutdown does not check them.
    await this.checkpoint(Number.POSITIVE_INFINITY)
    const offset = state.logEndOffset
    if (offset === 0 || state.snapshotOffset === offset) return
    // Replace an existing snapshot atomically: it may be the only record of some producers.
    // One at a segment's base offset must be durable, and no later checkpoint would fsync it.
    if (active.isEmpty || state.deps.disk.exists(snapshotPath(state, offset)))
      await this.#saveProducers()
    else writeSnapshot(state, offset)
  }

  /** Deletes a file after a delay, because readers and tools may still have it open. */
  readonly removeLater = (path: string, delayMs = this.#state.config.fileDeleteDelayMs): void => {
    if (this.#isStopped) return // The next startup removes it.
    const { deps, shared } = this.#state
    const { clock, disk } = deps
    const timer = clock.after(delayMs, () => {
      const removal = shared.delayedUnlinks.run(async () => {
        // The name may have passed to a newer file or log while this removal was queued.
        if (this.#isStopped || this.#removals?.get(path) !== timer) return
        // Replaced segments serve reads until the swap ends, and a removal would truncate them.
        if (this.#state.swappedOut.length > 0) return this.removeLater(path, SWAP_RETRY_MS)
        this.#removals.delete(path)
        await disk.remove(path, { isGradual: true })
      })
      removal.catch(ignoreStorageError) // The next startup removes it.
    })
    this.#removals ??= new Map()
    this.#removals.get(path)?.cancel() // An earlier file may have had the same name.
    this.#removals.set(path, timer)
  }

  stop(): void {
    this.#isStopped = true
    for (const timer of this.#removals?.values() ?? []) timer.cancel()
  }

  /** Performs the delayed deletions until the shutdown's deadline. Must be called after `stop`. */
  async removeNow(): Promise<void> {
    assert(this.#isStopped, 'no further deletions are scheduled')
    const paths = [...(this.#removals?.keys() ?? [])]
    this.#removals = undefined
    const { deps, shared } = this.#state
    const remove = async (path: string) => {
      if (deps.clock.monotonicMs() >= shared.removalDeadlineMs) return
      await deps.disk.remove(path, { isGradual: true }).catch(ignoreStorageError)
    }
    for (const path of paths) await shared.unlinks.run(() => remove(path))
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
