/**
 * Crash recovery: the data after the recovery point is read, checked and indexed again, and the log
 * is truncated at the first torn write. Any other bad data is corruption, which is kept and
 * reported for repair.
 */

import { assert } from '../../../base/assert.ts'
import { leaderEpochAt, maxTimestampAt } from '../../../base/wire/batch/batch-layout.ts'
import { Producers, replayBatch } from '../producers/producer-state.ts'
import { resync } from '../segment/resync.ts'
import { type ScanEnd, scanSegment, type VisitBatch } from '../segment/scan.ts'
import type { Segment } from '../segment/segment.ts'
import type { Sums } from '../segment/segment-indexes.ts'
import { ignoreStorageError } from '../shortage.ts'
import { hasFailedSync, removeFailedSyncMarker, rewriteFrom } from '../state/failed-sync.ts'
import type { LogOptions, LogState } from '../state/log-state.ts'
import { producersAt } from '../state/rebuild-producers.ts'
import {
  isFull,
  loadSnapshot,
  makeFile,
  makeGapsDurable,
  markStale,
  markTruncation,
  removeIfThere,
  removeSegment,
  saveActiveIndexes,
  saveSealedOrLater,
  sayFull,
  snapshotOf,
  snapshotPath,
  trimIndexes,
  writeSnapshot,
} from '../state/segment-files.ts'
import { placeholder } from './missing-segments.ts'
import { partOf, saveSalvage } from './salvage.ts'
import { isDurableGap, isTornWrite, isUnflaggedGap } from './torn-write.ts'

interface TailStart {
  readonly segment: Segment
  readonly position: number
  readonly offset: number
  /** The saved indexes, including the aborted transaction index, are complete below this offset. */
  readonly savedOffset: number
}

/** Returns the log end offset, once all records below it are durable. */
export async function recoverTail(
  state: LogState,
  options: LogOptions,
  listing: Listing,
): Promise<number> {
  const recoveryPoint = state.offsets.savedRecoveryPoint
  const isKnown = options.recoveryPoint !== undefined
  state.active.nextOffset = Number.MAX_SAFE_INTEGER
  const start = await findStart(state, recoveryPoint)
  for (let { next } = start.segment; next !== undefined; next = next.next) {
    resetIndexes(next)
    listing.summed.delete(next.baseOffset)
  }
  // Mutation test: metadata-gap-is-compaction
  if (options.isContinuous === true) for (const one of state.segmentsFrom()) one.hasGaps = false
  const replayFrom = await restoreProducers(state, start, listing.snapshots)
  // Keep the saved epochs below the recovery point: they also cover compacted and lost records.
  // Mutation test: corruption-erases-epochs
  if (isKnown) state.epochs.truncateFromEnd(recoveryPoint)
  const { savedOffset } = start
  const tornFrom = isKnown ? recoveryPoint : (options.durableOffset ?? Number.POSITIVE_INFINITY)
  const tail = new Tail(state, { recoveryPoint, isKnown, tornFrom, replayFrom, savedOffset })
  const end = await tail.scan(start)
  // The epochs of lost records are needed to recognize another replica's copy of them.
  state.epochs.truncateFromEnd(Math.max(end, recoveryPoint))
  state.active.nextOffset = end
  // Mutation test: reuse-offsets
  const endOffset = Math.max(end, recoveryPoint)
  if (end < recoveryPoint) {
    await state.finishReplay()
    continueAtRecoveryPoint(state, recoveryPoint, end)
  }
  for (const segment of state.segmentsFrom(replayFrom)) {
    if (state.integrity.isSuspect(segment)) await markStale(state, segment.baseOffset)
  }
  for (const offset of listing.snapshots) {
    // The next checkpoint would fsync a torn snapshot, whereas it rebuilds a missing one.
    const isTorn = async () =>
      offset >= recoveryPoint && !(await loadSnapshot(state, offset, new Producers()))
    if (offset > endOffset || (isKnown && (await isTorn())))
      await removeIfThere(state, snapshotPath(state, offset))
  }
  const mustRewrite = options.hasFailedSync === true || hasFailedSync(state)
  if (mustRewrite) await rewriteFrom(state, start.segment, start.position)
  await syncAll(state, start.segment)
  if (mustRewrite) await removeFailedSyncMarker(state)
  saveActiveIndexes(state)
  return endOffset
}

/** Finds the last position at or below the recovery point from which the indexes can be resumed. */
async function findStart(state: LogState, recoveryPoint: number): Promise<TailStart> {
  const next = state.segmentAt(recoveryPoint)
  if (next.baseOffset === recoveryPoint && next.previous && (await isComplete(next.previous))) {
    next.previous.indexes.isDurable = false // It may have been closed after the checkpoint.
    return fromStartOf(next)
  }
  // A segment that ends at the recovery point is scanned too if its indexes are incomplete.
  const segment = state.segmentAt(recoveryPoint - 1)
  const sums = await loadSaved(segment)
  const savedOffset = Math.min(recoveryPoint, sums?.nextOffset ?? 0)
  const start = sums && continueIndex(segment, savedOffset)
  return start === undefined ? fromStartOf(segment) : { segment, ...start, savedOffset }
}

function fromStartOf(segment: Segment): TailStart {
  resetIndexes(segment)
  return { segment, position: 0, offset: segment.baseOffset, savedOffset: segment.baseOffset }
}

/** Loads the saved parts of all three indexes. Returns undefined if any is invalid. */
async function loadSaved({ indexes }: Segment): Promise<Sums | undefined> {
  const sums = indexes.usableSums()
  if (sums === undefined) return undefined
  indexes.load(sums)
  for (const index of indexes.files) if (!(await index.verifyAsync())) return undefined
  return indexes.aborted.isLost ? undefined : sums
}

/**
 * Restores the producer state and returns the offset at which it is valid: either the start of the
 * scan, or a snapshot shortly after it. The later snapshot is preferred, because starting from an
 * older one would mean replaying all records since then.
 */
async function restoreProducers(
  state: LogState,
  start: TailStart,
  snapshots: readonly number[],
): Promise<number> {
  const near = snapshots.filter((offset) => offset > start.offset && offset <= start.savedOffset)
  for (const offset of near.toReversed()) if (await loadSnapshot(state, offset)) return offset
  await producersAt(state, start.offset, state.producers, snapshots)
  return start.offset
}

/** Whether the saved indexes and checksums of a closed segment are complete and valid. */
async function isComplete(segment: Segment): Promise<boolean> {
  const sums = await loadSaved(segment)
  return sums?.logBytes === segment.acceptedBytes && sums.nextOffset === segment.nextOffset
}

function resetIndexes(segment: Segment): void {
  const { indexes } = segment
  indexes.clear()
  indexes.forgetSums()
  indexes.aborted.reset()
  indexes.needsRebuild = false
  segment.hasGaps = indexes.allowsGaps()
}

/** Rewinds the indexes to the last entry below `limit`, whose batch is then scanned again. */
function continueIndex(
  segment: Segment,
  limit: number,
): { position: number; offset: number } | undefined {
  const index = segment.indexes.offsets
  const entry = index.floor(limit - 1 - segment.baseOffset)
  if (entry < 0) return undefined
  const position = index.positionAt(entry)
  const relativeOffset = index.offsetAt(entry)
  const batch = segment.batchAt(position)
  if (batch === undefined || batch.lastOffset !== segment.baseOffset + relativeOffset) {
    return undefined
  }
  const { indexes } = segment
  indexes.rewind(position, batch.lastOffset, limit)
  indexes.bytesSinceEntry = Number.MAX_SAFE_INTEGER // The scan adds the entry again.
  indexes.needsRebuild = false
  return { position, offset: batch.baseOffset }
}

interface TailOptions {
  readonly recoveryPoint: number
  readonly isKnown: boolean
  /** A power loss can have torn only the batches from this offset on. */
  readonly tornFrom: number
  /** The producer state already includes the batches below this offset. */
  readonly replayFrom: number
  /** The aborted transaction index already includes the markers below this offset. */
  readonly savedOffset: number
}

class Tail {
  readonly #state: LogState
  readonly #options: TailOptions
  #segment: Segment
  /** The offset after the last valid batch. A higher base offset indicates a gap. */
  #expected = 0
  /** No batch of the segment was written after this time. */
  #modifiedMs = 0

  constructor(state: LogState, options: TailOptions) {
    this.#state = state
    this.#options = options
    this.#segment = state.active
  }

  /** Scans the segments and returns the log end offset. */
  async scan(start: TailStart): Promise<number> {
    let { position, offset } = start
    let epoch = -1
    for (const segment of this.#state.segmentsFrom(start.segment.baseOffset)) {
      const end = await this.#scanOne(segment, position, offset, epoch)
      if (end === undefined) return this.#state.active.nextOffset
      const { next } = segment
      epoch = end.epoch
      offset = end.offset
      position = 0
      if (next === undefined) return offset
      releaseEntries(segment)
      await this.#state.expireProducers()
      if (offset === next.baseOffset) {
        // The snapshot written when the segment rolled may not have survived the crash.
        await saveSnapshot(this.#state, offset)
        continue
      }
      const mayBeTorn = offset >= this.#options.tornFrom
      const isGap = endsInGap(this.#state, segment, mayBeTorn)
      if (mayBeTorn && !isGap) {
        await this.#truncate(segment, end.position, offset)
        return offset
      }
      if (offset < next.baseOffset && !isGap && !separateLostEnd(this.#state, segment, offset)) {
        this.#reportCorrupt(offset, next.baseOffset)
      }
      offset = Math.max(offset, next.baseOffset)
    }
    return offset
  }

  /** Scans one segment. Returns undefined if the log was truncated in it. */
  async #scanOne(
    segment: Segment,
    position: number,
    offset: number,
    epoch: number,
  ): Promise<ScanEnd | undefined> {
    this.#segment = segment
    this.#expected = offset
    this.#modifiedMs = segment.modifiedMs()
    const isLast = segment.next === undefined
    // A durable closed segment had a `.sums` file, which may have allowed gaps.
    const isDurable = !isLast && segment.nextOffset <= this.#options.tornFrom
    segment.hasGaps ||= isDurable && this.#state.mayHaveGaps && !segment.indexes.storedSums()
    let from = { position, offset, epoch, allowsGaps: segment.hasGaps }
    for (;;) {
      const end = await scanSegment(segment, from, this.#visit)
      this.#state.deps.probe.recoveredBytes += end.position - from.position
      if (!end.isCorrupt) return end
      // The checks for a lost flag read the rest of the segment, so they are not repeated.
      const mayLackFlag = from.position === position && this.#state.mayHaveGaps && !segment.hasGaps
      if (mayLackFlag && (await isDurableGap(segment, end, this.#options.recoveryPoint))) {
        segment.hasGaps = true
        from = { ...end, allowsGaps: true }
        continue
      }
      const isTorn = await this.#isTorn(segment, end, mayLackFlag)
      const next = isTorn ? undefined : resync(segment, end.position + 1, end.offset)
      if (next === undefined && (isTorn || (isLast && !this.#options.isKnown))) {
        await this.#truncate(segment, end.position, end.offset)
        return undefined
      }
      if (next === undefined) {
        // Nothing shows where the log ends, so it must not continue at an offset it may have used.
        const part = partOf(this.#state, [{ segment, position: end.position }], end.offset)
        if (isLast) segment.checkReadable(end.position, part)
        const endOffset = isLast ? this.#options.recoveryPoint : segment.nextOffset
        this.#reportCorrupt(end.offset, Math.max(endOffset, end.offset))
        return { ...end, offset: Math.max(endOffset, end.offset) }
      }
      this.#reportCorrupt(end.offset, next.baseOffset)
      this.#expected = next.baseOffset
      from = { ...from, position: next.position, offset: next.baseOffset, epoch: end.epoch }
    }
  }

  async #isTorn(segment: Segment, end: ScanEnd, mayLackFlag: boolean): Promise<boolean> {
    if (end.offset < this.#options.tornFrom) return false
    if (mayLackFlag && (await isUnflaggedGap(segment, end))) return true
    // A log without checkpoints is not a replica and cannot be repaired, so always truncate it.
    return this.#state.shared.checkpoints === undefined || isTornWrite(segment, end)
  }

  readonly #visit: VisitBatch = (buffer, at, end, position, baseOffset, lastOffset) => {
    const { epochs, producers, config } = this.#state
    const segment = this.#segment
    const maxTimestampMs = maxTimestampAt(buffer, at)
    segment.indexes.note(position, end - at, lastOffset, maxTimestampMs, config.indexIntervalBytes)
    if (baseOffset > this.#expected) segment.hasGaps = true
    this.#expected = lastOffset + 1
    // No epoch precedes 0, so it also applies to any earlier batches that are corrupt.
    if (leaderEpochAt(buffer, at) === 0) epochs.assign(0, this.#state.first.baseOffset)
    // Mutation test: forget-epochs
    epochs.assign(leaderEpochAt(buffer, at), baseOffset)
    if (baseOffset < this.#options.replayFrom) return
    // Mutation test: forget-sequences
    const aborted = replayBatch(producers, buffer, at, end, baseOffset, this.#modifiedMs)
    if (aborted !== undefined && baseOffset >= this.#options.savedOffset)
      segment.indexes.aborted.push(aborted)
  }

  /**
   * Reports corruption. The range can be empty if misdirected batches overwrote part of the log.
   */
  #reportCorrupt(fromOffset: number, toOffset: number): void {
    assert(fromOffset <= toOffset, 'a corrupt range does not end before it starts')
    if (this.#segment.state !== 'missing') this.#state.deps.probe.corruptSegments++
    this.#segment.indexes.mayLackAborts ||= toOffset > this.#options.savedOffset
    this.#state.integrity.suspect(this.#segment)
  }

  /**
   * Truncates the segment at `position`. Later segments are deleted first, so that recovery repeats
   * the truncation after another crash.
   */
  async #truncate(segment: Segment, position: number, offset: number): Promise<void> {
    const state = this.#state
    const { probe, logger } = state.deps
    await state.finishReplay()
    const later = state.segmentsFrom(segment.baseOffset).slice(1)
    const sources = [{ segment, position }, ...later.map((one) => ({ segment: one, position: 0 }))]
    const part = partOf(state, sources, offset)
    const lostBytes = part.bytes
    // The error may be temporary, and must not leave the mark of a truncation that never happened.
    segment.checkReadable(position, part)
    // Even an empty later segment proves that there were more records.
    await markTruncation(state, Math.max(1, lostBytes))
    await saveSalvage(state, sources, offset)
    state.replaceSegments(later)
    for (const one of later.toReversed()) await removeSegment(state, one)
    await state.names.sync()
    await segment.file.sync(position)
    segment.setDurableSize(position)
    segment.nextOffset = offset
    segment.become('active')
    probe.truncatedTails++
    logger.info('Truncated the log at a torn write', {
      event: 'log.torn_write',
      ...state.fields(),
      offset,
      lostBytes,
    })
  }
}

/** Whether compaction explains the offsets that are missing at the end of a closed segment. */
function endsInGap(state: LogState, segment: Segment, mayBeTorn: boolean): boolean {
  const sums = segment.indexes.storedSums()
  if (!segment.hasGaps || sums === undefined) return false
  if (mayBeTorn)
    return sums.nextOffset === segment.nextOffset && sums.logBytes === segment.acceptedBytes
  // While the indexes are rewritten, the `.sums` file records only that there are gaps.
  if (sums.nextOffset <= segment.baseOffset) return state.mayHaveGaps
  return sums.nextOffset >= segment.nextOffset && sums.logBytes <= segment.acceptedBytes
}

/**
 * In a segment with gaps, the lost offsets from `end` on would be mistaken for another gap, so a
 * placeholder takes them over. Returns false if they remain a hole in the segment.
 */
function separateLostEnd(state: LogState, segment: Segment, end: number): boolean {
  segment.hasGaps &&= end > segment.baseOffset
  if (!segment.hasGaps) return false
  state.replaceSegments([segment], segment, placeholder(state, end, segment.nextOffset))
  segment.nextOffset = end
  return true
}

/** A scan without a recovery point covers the whole log, whose indexes may not fit in memory. */
function releaseEntries({ indexes }: Segment): void {
  try {
    if (indexes.offsets.unsavedCount > 0) indexes.saveEntries()
  } catch (error) {
    ignoreStorageError(error) // The entries stay in memory, and are saved after the scan.
  }
}

/** Writes a producer snapshot to speed up later recoveries. It is skipped if the disk is full. */
async function saveSnapshot(state: LogState, offset: number): Promise<void> {
  try {
    writeSnapshot(state, offset, await snapshotOf(state))
  } catch (error) {
    if (!isFull(error)) throw error
    sayFull(state, error)
    await removeIfThere(state, snapshotPath(state, offset))
  }
}

/** Continues the log at the recovery point, so that the offsets of lost records are not reused. */
function continueAtRecoveryPoint(state: LogState, recoveryPoint: number, end: number): void {
  const { deps } = state
  const old = state.active
  assert(old.baseOffset < recoveryPoint, 'the last segment starts below the recovery point')
  old.nextOffset = recoveryPoint
  if (!separateLostEnd(state, old, end)) {
    deps.probe.corruptSegments++
    state.integrity.suspect(old)
  }
  if (old.isEmpty && !deps.disk.exists(old.file.path)) makeFile(state, old)
  const fresh = state.emptySegment(recoveryPoint)
  makeFile(state, fresh)
  saveSealedOrLater(state, old)
  old.become('sealed')
  state.replaceSegments([], fresh)
}

/**
 * Fsyncs the recovered segments and the directory. The previous process's writes, truncations and
 * file creations and removals may exist only in the page cache.
 */
async function syncAll(state: LogState, first: Segment): Promise<void> {
  for (const segment of state.segmentsFrom(first.baseOffset)) {
    if (segment.state === 'missing') continue
    // The indexes may now be shorter than their files.
    await trimIndexes(state, segment)
    if (segment.state !== 'active') saveSealedOrLater(state, segment)
    if (!state.deps.disk.exists(segment.file.path)) continue
    if (segment.hasGaps) await makeGapsDurable(state, segment)
    // The replay has fsynced the part of a segment that precedes its unreplayed tail.
    if (segment.file.deferred === undefined) await segment.file.sync()
    segment.syncedBytes = segment.acceptedBytes
  }
  await state.names.sync()
}

export interface Listing {
  readonly segmentBases: number[]
  readonly snapshots: number[]
  /** Base offsets of the segments that have a `.sums` file. */
  readonly summed: Set<number>
  readonly staleOffsets: number[]
  readonly orphans: string[]
}
