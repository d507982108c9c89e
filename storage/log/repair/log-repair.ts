/**
 * One attempt to repair all corrupt segments of a log from its other replicas, while the log
 * continues to serve reads and appends (docs/internals/decisions/0017).
 */

import { parentOf } from '../../../base/directories.ts'
import { isShortage } from '../../../base/errors.ts'
import type { CleanableSegments } from '../compaction/cleaner.ts'
import { Lock } from '../concurrency.ts'
import { LAST_RUN, PARTITION_METADATA, renderTopicId } from '../files/checkpoints.ts'
import { placeholder } from '../recovery/missing-segments.ts'
import { discardSalvage, readSalvage } from '../recovery/salvage.ts'
import type { CorruptRange, SalvagedPiece, Verification } from '../segment/corrupt-ranges.ts'
import type { Segment } from '../segment/segment.ts'
import type { LogState } from '../state/log-state.ts'
import { replayTransactions } from '../state/rebuild-producers.ts'
import { markStale, saveStaleFiles } from '../state/segment-files.ts'
import { examine, isPossibleGap } from '../state/verification.ts'
import type { Housekeeping } from '../write/housekeeping.ts'
import type { LogWork } from '../write/log-work.ts'
import type { LogWriter } from '../write/log-writer.ts'
import { discard, Replacement } from '../write/replacement.ts'
import { trustedEnd } from '../write/truncation.ts'
import { type Donor, Donors } from './donors.ts'
import { applicableSkips, restoreEpochs } from './hidden-epochs.ts'
import { needsScrub, type ScrubPace, scrubSegments } from './scrubber.ts'
import { HoleTooWide, RewriteAbandoned, SegmentRewrite } from './segment-rewrite.ts'

export interface RepairOptions {
  readonly donors: readonly Donor[]
  /** Ranges that may be dropped if no donor has them, as requested with `skip-corrupt`. */
  readonly skippable: readonly CorruptRange[]
  /** Allows the repair to create the log's directory again if it was removed. */
  readonly topicId?: string
}

export interface RepairResult {
  /** Segments that were replaced, including those that still have a hole. */
  replacedSegments: number
  /** The first hole for which a donor may have records that cannot be combined with this log. */
  incompatibleFrom: number | undefined
}

export class LogRepair {
  readonly #state: LogState
  readonly #work: LogWork
  readonly #writer: LogWriter
  readonly #upkeep: Housekeeping
  readonly #segments: CleanableSegments
  #attempts: Lock | undefined

  constructor(
    state: LogState,
    writer: LogWriter,
    upkeep: Housekeeping,
    segments: CleanableSegments,
  ) {
    this.#state = state
    this.#writer = writer
    this.#work = writer.work
    this.#upkeep = upkeep
    this.#segments = segments
  }

  /** Runs the attempt. Ranges that are not repaired stay listed. Rejects with StorageError. */
  run(options: RepairOptions): Promise<RepairResult> {
    this.#attempts ??= new Lock()
    return this.#attempts.run(() => this.#run(options))
  }

  /** Whether an attempt may have anything to do. */
  get isNeeded(): boolean {
    return this.#state.integrity.needsRepair || this.isStale
  }

  /** Whether the producer state or the transaction indexes may not match the records. */
  get isStale(): boolean {
    return this.#state.staleOffsets.length > 0
  }

  /** Whether closing the log and opening it again would correct stale state. */
  get needsReopen(): boolean {
    return this.#state.derivableFrom !== undefined
  }

  /** Writes what a full disk may have left only in memory. Rejects with StorageError. */
  async prepareReopen(): Promise<void> {
    await saveStaleFiles(this.#state)
    this.#writer.storeDeferred()
  }

  /** Whether a replica has records that only an open descriptor or the page cache still holds. */
  hasUnsoundFiles(): boolean {
    const { integrity, shared } = this.#state
    if (shared.checkpoints === undefined || this.#work.isClosed || this.#work.failure) return false
    this.#upkeep.checkFiles()
    return (
      integrity.needsRepair && integrity.damagedSegments.some((one) => integrity.isUnsound(one))
    )
  }

  /** Writes those records to new files, before the log closes. Rejects with StorageError. */
  async saveUnsoundFiles(): Promise<void> {
    this.#writer.write()
    await this.run({ donors: [], skippable: [] }).catch((error: unknown) => {
      // On a full disk, the log must still close.
      if (!isShortage(error)) throw error
    })
  }

  async #run(options: RepairOptions): Promise<RepairResult> {
    const state = this.#state
    const result: RepairResult = { replacedSegments: 0, incompatibleFrom: undefined }
    if (options.topicId !== undefined) await this.#restoreDirectory(options.topicId)
    // Verify all segments first. Other replicas cannot repair their logs from this one until it
    // knows its own corrupt ranges.
    for (const segment of state.integrity.damagedSegments) await this.#verified(segment)
    await restoreEpochs(state, options.donors, options.skippable)
    const skippable = applicableSkips(state, options.skippable)
    for (const segment of state.integrity.damagedSegments) {
      const verification = await this.#sealed(segment)
      if (verification === undefined || segment.verification === undefined) continue
      const donors = new Donors(state, options.donors)
      try {
        if (await this.#dropDeletedFront(segment, donors)) continue
        const deps = { state, segment, verification, donors, skippable }
        const rewrite = new SegmentRewrite(deps)
        if (await this.#replace(segment, rewrite, donors)) {
          result.replacedSegments++
          if (rewrite.unavailable.length === 0) continue
        }
      } catch (error) {
        if (!(error instanceof RewriteAbandoned)) throw error
        if (error instanceof HoleTooWide) this.#split(segment, error.offset, donors)
      }
      if (donors.isIncompatible) result.incompatibleFrom ??= verification.holes[0]?.fromOffset
    }
    return result
  }

  /**
   * Replaces the last entry of the leader epoch cache with `epoch`. The batch at `offset` then no
   * longer matches the cache, and is repaired like any other corrupt batch. Rejects with
   * StorageError.
   */
  async correctLastEpoch(offset: number, epoch: number): Promise<void> {
    const state = this.#state
    await this.#work.changeEnd(async () => () => {
      state.epochs.truncateFromEnd(offset)
      state.epochs.assign(epoch, offset)
      return state.retries.run(() => state.saveEpochs())
    })
    const segment = state.segmentAt(offset)
    state.deps.probe.corruptSegments++
    state.integrity.suspect(segment)
    await examine(state, segment)
  }

  /** The intact batches that recovery found after a torn write, in offset order. */
  get salvage(): readonly SalvagedPiece[] {
    return this.#state.integrity.find('salvage')?.pieces ?? []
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
    return this.#state.retries.run(() => discardSalvage(this.#state))
  }

  /**
   * True if the records missing at `offset` may have been removed by compaction instead of lost.
   * The two cannot be told apart when the segment's `.sums` file is lost.
   */
  isPossibleGap(offset: number): boolean {
    const state = this.#state
    return isPossibleGap(state, state.segmentAt(offset), offset)
  }

  /** The offset to truncate to before refetching; see `trustedEnd`. Throws StorageError. */
  trustedEnd(offset: number): number {
    // Mutation test: trust-batch-before-damage
    return trustedEnd(this.#state, offset)
  }

  /**
   * Returns where the unreadable range around `offset` begins, or `offset` if it is not in one. A
   * truncation at `offset` would also remove the records from there on. Throws StorageError.
   */
  unreadableFrom(offset: number): number {
    const state = this.#state
    if (offset <= state.offsets.start || offset >= state.offsets.accepted) return offset
    const segment = state.segmentAt(offset)
    const { outcome, position, endBefore } = segment.find(offset)
    return outcome === 'damaged' && segment.unreadableTo > position ? endBefore : offset
  }

  /** Verifies the segments that are due. Rejects with StorageError. */
  scrub(pace: ScrubPace): Promise<void> {
    return scrubSegments(this.#state, this.#upkeep, pace)
  }

  needsScrub(pace: Pick<ScrubPace, 'isDue'>): boolean {
    return this.#state.segmentsFrom(this.#state.offsets.start).some((one) => needsScrub(one, pace))
  }

  /** Does nothing if the whole log directory is gone, because the node could not start from it. */
  async #restoreDirectory(topicId: string): Promise<void> {
    const { deps, directory } = this.#state
    const { disk } = deps
    const parent = parentOf(directory)
    const path = `${directory}/${PARTITION_METADATA}`
    if (this.#work.isClosed || disk.exists(path) || !disk.exists(`${parent}/${LAST_RUN}`)) return
    disk.makeDirectory(directory)
    await disk.syncDirectory(parent)
    if (!this.#work.isClosed) await disk.replaceFile(path, Buffer.from(renderTopicId(topicId)))
  }

  async #verified(segment: Segment): Promise<Verification | undefined> {
    if (await segment.hasRecovered()) this.#state.integrity.suspect(segment)
    const known = segment.verification
    const isCurrent =
      known?.cuts === segment.cuts && known.isSealed === (segment.state !== 'active')
    if (isCurrent && !this.#state.integrity.isSuspect(segment)) return known
    return this.#work.isClosed ? undefined : examine(this.#state, segment)
  }

  /** Only a closed and durable segment can be replaced, so an active one is rolled first. */
  async #sealed(segment: Segment): Promise<Verification | undefined> {
    if (segment.state === 'gone') return undefined
    if (segment.state === 'active' && segment.verification !== undefined)
      await this.#upkeep.roll(segment)
    if (segment.state === 'active' || this.#work.isClosed) return undefined
    if (segment.syncedBytes < segment.acceptedBytes) await this.#writer.syncer.sync()
    return this.#verified(segment)
  }

  /**
   * Advances the log start offset past a missing first segment if every other replica has deleted
   * those offsets too, and returns true. On a full disk, retention deletes segments without saving
   * the new log start offset, so a missing segment was not necessarily lost.
   */
  async #dropDeletedFront(segment: Segment, donors: Donors): Promise<boolean> {
    const state = this.#state
    if (segment.state !== 'missing' || segment !== state.first) return false
    const fromOffset = state.offsets.start
    const range = { fromOffset, toOffset: segment.nextOffset, leastOffset: segment.baseOffset }
    const result = await donors.fetch(range, { segment, hole: segment.holes[0]! })
    if (result.records !== undefined || !result.isDeleted || segment !== state.first) return false
    const logStartOffset = Math.max(result.retryOffset, state.offsets.start)
    state.deps.logger.error('The first records of the log are missing on every replica', {
      event: 'log.start_advanced',
      ...state.fields(),
      fromOffset,
      logStartOffset,
    })
    state.advanceStart(logStartOffset)
    return true
  }

  /** Gives the missing offsets from `offset` on a segment of their own, for the next attempt. */
  #split(segment: Segment, offset: number, donors: Donors): void {
    const state = this.#state
    const hole = segment.holes.at(-1)
    if (segment.state === 'gone' || hole === undefined) return
    if (hole.toOffset < segment.nextOffset || offset < hole.fromOffset) {
      donors.isIncompatible = true
      return
    }
    const rest = placeholder(state, offset, segment.nextOffset)
    state.replaceSegments([segment], segment, rest)
    segment.nextOffset = offset
    state.integrity.suspect(segment)
  }

  async #replace(segment: Segment, rewrite: SegmentRewrite, donors: Donors): Promise<boolean> {
    const state = this.#state
    const { cuts } = state.rewrites
    const isUseful = await rewrite.isUseful()
    // A compaction in progress owns the temporary file names.
    if (!isUseful || state.rewrites.openReplacements > 0 || this.#work.isClosed) return false
    const interval =
      segment.hasGaps || state.mayHaveGaps ? undefined : state.config.indexIntervalBytes
    const target = new Replacement(state, segment.baseOffset, interval)
    try {
      await rewrite.writeTo(target)
      // A segment that still has a hole must be below the recovery point. Otherwise recovery would
      // mistake the hole for a torn write and truncate the log there.
      const isPartial = rewrite.unavailable.length > 0
      if (isPartial && state.offsets.savedRecoveryPoint < segment.nextOffset)
        throw new RewriteAbandoned()
      await this.#indexTransactions(segment, target.segment, rewrite)
      // The new segment may lack deleted records, so a crash must not undo their deletion.
      await this.#upkeep.saveLogStart()
      // A donor's copy may hold superseded records, so the range has to be compacted again.
      await state.shared.checkpoints?.markDirty(state.directory, segment.baseOffset)
    } catch (error) {
      await discard(state, target)
      throw error
    }
    const { holes } = segment
    if (!(await this.#segments.replace([segment], target, cuts))) return false
    const repaired = state.segmentAt(segment.baseOffset)
    this.#report(holes, rewrite, donors)
    if (rewrite.unavailable.length > 0 || state.integrity.has('hidden-epochs')) {
      state.integrity.suspect(repaired)
      await examine(state, repaired)
    }
    return true
  }

  /**
   * Fills the replacement's transaction index. The snapshots and the other indexes stay valid,
   * unless the replacement has other transactions than the segment had.
   */
  async #indexTransactions(old: Segment, fresh: Segment, rewrite: SegmentRewrite): Promise<void> {
    const state = this.#state
    fresh.nextOffset = old.nextOffset
    const { aborted, producers } = await replayTransactions(state, fresh, [])
    const isPartial = rewrite.unavailable.length > 0
    // Only the old index has the transactions whose markers are still in a hole.
    const known = isPartial ? old.indexes.aborted.all() : undefined
    fresh.indexes.mayLackAborts = isPartial && (old.indexes.mayLackAborts || known === undefined)
    fresh.indexes.aborted.replace(known ?? aborted)
    // Compaction may have removed aborted batches that the donor has, and their index entries.
    const wasCompacted = state.mayHaveGaps && (old.hasGaps || old.state === 'missing')
    // Mutation test: restore-aborted-records
    const addsTransactions = wasCompacted && rewrite.copiesTransactions
    if (addsTransactions || (rewrite.dropsDeleted && producers.size > 0))
      await markStale(state, old.baseOffset)
  }

  #report(holes: readonly CorruptRange[], rewrite: SegmentRewrite, donors: Donors): void {
    const { logger } = this.#state.deps
    const fields = this.#state.fields()
    if (holes.length === 0) {
      const message = 'Replaced a damaged segment file with the records that could still be read'
      logger.warn(message, { event: 'log.segment_rewritten', ...fields })
    }
    for (const range of rewrite.skipped) {
      const message = 'Skipped corrupt records at the request of an operator'
      logger.error(message, { event: 'log.range_skipped', ...fields, ...range })
    }
    const lost = [...rewrite.unavailable, ...rewrite.skipped]
    for (const { fromOffset, toOffset } of holes) {
      if (lost.some((one) => one.fromOffset < toOffset && one.toOffset > fromOffset)) continue
      logger.warn('Repaired corrupt records from other replicas', {
        event: 'log.range_repaired',
        ...fields,
        fromOffset,
        toOffset,
        donors: [...donors.usedIds].join(','),
      })
    }
  }
}
