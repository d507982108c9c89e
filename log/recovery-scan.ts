/**
 * Crash recovery: the data after the recovery point is read, checked and indexed again, and the log
 * is truncated at the first torn write. Any other bad data is corruption, which is kept and
 * reported for repair.
 */
import { assert } from '../base/assert.ts'
import type { Disk } from '../base/disk.ts'
import { forgetFailedSync, hasFailedSync, writeAgain } from './failed-sync.ts'
import { leaderEpochAt, maxTimestampAt } from './format.ts'
import type { LogOptions, LogState } from './log-state.ts'
import { replayBatch } from './producers.ts'
import { producersAt } from './rebuild.ts'
import type { Listing } from './recovery.ts'
import { placeholder } from './repair/missing-segments.ts'
import { isTornWrite } from './repair/torn-write.ts'
import { resync } from './resync.ts'
import { type ScanEnd, scanSegment, type VisitBatch } from './scan.ts'
import type { Segment } from './segment.ts'
import {
  isFull,
  loadSnapshot,
  makeFile,
  makeGapsDurable,
  removeIfThere,
  removeIndexes,
  removeSegment,
  saveLater,
  sayFull,
  snapshotPath,
  writeSnapshot,
} from './segment-files.ts'
import { forgetIndexes, forgetSaved, loadSaved, mayHaveGaps } from './segment-indexes.ts'
import { noteCut } from './truncated-end.ts'

interface TailStart {
  readonly segmentIndex: number
  readonly position: number
  readonly offset: number
  /** Below it, what was saved beside the records says all of them: aborted transactions too. */
  readonly savedOffset: number
}

export async function recoverTail(
  state: LogState,
  options: LogOptions,
  listing: Listing,
): Promise<void> {
  const recoveryPoint = Math.max(0, options.recoveryPoint)
  const isKnown = options.recoveryPoint >= 0
  state.segments.at(-1)!.nextOffset = Number.MAX_SAFE_INTEGER
  const start = await findStart(state, recoveryPoint)
  for (const segment of state.segments.slice(start.segmentIndex + 1)) {
    forgetIndexes(segment)
    forgetSaved(segment)
    listing.summed.delete(segment.baseOffset)
    segment.aborted = []
    segment.hasGaps = mayHaveGaps(segment, state.parts.disk)
  }
  if (options.isContinuous === true) for (const segment of state.segments) segment.hasGaps = false
  const replayFrom = await restoreProducers(state, start, listing.snapshots)
  // Below the recovery point the file has all, also of what compaction emptied or damage took.
  if (isKnown) state.epochs.truncateFromEnd(recoveryPoint)
  const { savedOffset } = start
  const tail = new Tail(state, { recoveryPoint, isKnown, replayFrom, savedOffset })
  const end = await tail.scan(start)
  // The epochs of lost records are needed to recognize another replica's copy of them.
  state.epochs.truncateFromEnd(Math.max(end, recoveryPoint))
  state.active.nextOffset = end
  state.logEndOffset = end
  if (end < recoveryPoint) goOnBehind(state, recoveryPoint, end)
  for (const offset of listing.snapshots) {
    if (offset > state.logEndOffset) await removeIfThere(state, snapshotPath(state, offset))
  }
  const mustWriteAgain = options.hasFailedSync === true || hasFailedSync(state)
  if (mustWriteAgain) writeAgain(state, start.segmentIndex, start.position)
  await syncAll(state, start.segmentIndex)
  if (mustWriteAgain) await forgetFailedSync(state)
  state.syncedOffset = state.logEndOffset
}

/** The last place at or below the recovery point from which the indexes can be continued. */
async function findStart(state: LogState, recoveryPoint: number): Promise<TailStart> {
  const { disk } = state.parts
  const next = state.segments.findIndex(({ baseOffset }) => baseOffset === recoveryPoint)
  const before = state.segments[next - 1]
  if (before !== undefined && isComplete(before, disk)) {
    before.areIndexesDurable = false // it may have been closed after the checkpoint
    startAnew(state.segments[next]!, disk)
    return { segmentIndex: next, position: 0, offset: recoveryPoint, savedOffset: recoveryPoint }
  }
  // The one that ends at the recovery point too, for the same reason.
  const segmentIndex = state.segmentIndexOf(Math.max(0, recoveryPoint - 1))
  const segment = state.segments[segmentIndex]!
  const sums = loadSaved(segment, disk)
  if (sums !== undefined && segment.aborted !== undefined) {
    const savedOffset = Math.min(recoveryPoint, sums.nextOffset)
    const start = continueIndex(segment, savedOffset)
    if (start !== undefined) {
      forgetSaved(segment)
      segment.needsRebuild = false
      return { segmentIndex, ...start, savedOffset }
    }
  }
  startAnew(segment, disk)
  const { baseOffset } = segment
  return { segmentIndex, position: 0, offset: baseOffset, savedOffset: baseOffset }
}

/**
 * Returns the offset at which the producers are: at the start, or at a snapshot a little behind it.
 * An older one would cost a look at all records since.
 */
async function restoreProducers(
  state: LogState,
  start: TailStart,
  snapshots: readonly number[],
): Promise<number> {
  const near = snapshots.filter((offset) => offset > start.offset && offset <= start.savedOffset)
  for (const offset of near.toReversed()) if (loadSnapshot(state, offset)) return offset
  await producersAt(state, start.offset, state.producers, snapshots)
  return start.offset
}

/** All that stands beside the records of a closed segment is right. */
function isComplete(segment: Segment, disk: Disk): boolean {
  const sums = loadSaved(segment, disk)
  const isRight =
    sums !== undefined &&
    sums.logBytes === segment.writtenBytes &&
    sums.nextOffset === segment.nextOffset &&
    segment.aborted !== undefined
  segment.unloadIndexes()
  return isRight
}

function startAnew(segment: Segment, disk: Disk): void {
  forgetIndexes(segment)
  forgetSaved(segment)
  segment.aborted = []
  segment.hasGaps = mayHaveGaps(segment, disk)
  segment.needsRebuild = false
}

/** Goes back to the last index entry below `limit`, whose batch is then read again. */
function continueIndex(
  segment: Segment,
  limit: number,
): { position: number; offset: number } | undefined {
  const index = segment.index!
  const entry = index.floor(limit - 1 - segment.baseOffset)
  if (entry < 0) return undefined
  const position = index.positionAt(entry)
  const relativeOffset = index.offsetAt(entry)
  const batch = segment.batchAt(position)
  if (batch === undefined || batch.lastOffset !== segment.baseOffset + relativeOffset) {
    return undefined
  }
  const time = segment.timeIndex!
  index.truncate(entry)
  time.truncateAbove(relativeOffset)
  const isTimed = time.count > 0
  segment.maxTimestampMs = isTimed ? time.timestampAt(time.count - 1) : -1
  segment.maxTimestampOffset = isTimed ? segment.baseOffset + time.offsetAt(time.count - 1) : -1
  segment.bytesSinceIndexEntry = Number.MAX_SAFE_INTEGER // the entry comes back with its batch
  segment.aborted = segment.aborted!.filter(({ lastOffset }) => lastOffset < limit)
  return { position, offset: batch.baseOffset }
}

interface TailOptions {
  readonly recoveryPoint: number
  readonly isKnown: boolean
  /** What lies before it is known of producers. */
  readonly replayFrom: number
  /** What lies before it is known of aborted transactions. */
  readonly savedOffset: number
}

class Tail {
  readonly #state: LogState
  readonly #recoveryPoint: number
  readonly #isKnown: boolean
  readonly #replayFrom: number
  readonly #savedOffset: number
  #segment: Segment
  /** Behind the last good batch: a later one shows a gap. */
  #expected = 0

  constructor(state: LogState, options: TailOptions) {
    this.#state = state
    this.#recoveryPoint = options.recoveryPoint
    this.#isKnown = options.isKnown
    this.#replayFrom = options.replayFrom
    this.#savedOffset = options.savedOffset
    this.#segment = state.active
  }

  /** Returns the offset at which the log ends. */
  async scan(start: TailStart): Promise<number> {
    const { segments } = this.#state
    let { position, offset } = start
    let epoch = -1
    for (let i = start.segmentIndex; i < segments.length; i++) {
      const end = await this.#scanOne(i, position, offset, epoch)
      if (end === undefined) return this.#state.active.nextOffset
      const next = segments[i + 1]
      epoch = end.epoch
      offset = end.offset
      position = 0
      if (next === undefined) return offset
      if (offset === next.baseOffset) {
        // The one that the roll wrote may not have lasted.
        await saveSnapshot(this.#state, offset)
        continue
      }
      if (offset >= this.#recoveryPoint && this.#isKnown) {
        await this.#cut(i, end.position, offset)
        return offset
      }
      if (!this.#segment.hasGaps && offset < next.baseOffset) {
        this.#damaged(offset, next.baseOffset)
      }
      offset = Math.max(offset, next.baseOffset)
    }
    return offset
  }

  /** Undefined when the log was cut in this segment. */
  async #scanOne(
    i: number,
    position: number,
    offset: number,
    epoch: number,
  ): Promise<ScanEnd | undefined> {
    const segment = this.#state.segments[i]!
    this.#segment = segment
    this.#expected = offset
    const isLast = i === this.#state.segments.length - 1
    let from = { position, offset, epoch, allowsGaps: segment.hasGaps }
    for (;;) {
      const end = await scanSegment(segment, from, this.#visit)
      this.#state.parts.probe.recoveredBytes += end.position - from.position
      if (!end.isDamaged) return end
      const isTorn = this.#isTorn(segment, end, isLast)
      const next = isTorn ? undefined : this.#resync(segment, end)
      if (next === undefined && (isTorn || (isLast && !this.#isKnown))) {
        await this.#cut(i, end.position, end.offset)
        return undefined
      }
      if (next === undefined) {
        const endOffset = isLast ? this.#recoveryPoint : segment.nextOffset
        this.#damaged(end.offset, Math.max(endOffset, end.offset))
        return { ...end, offset: Math.max(endOffset, end.offset) }
      }
      this.#damaged(end.offset, next.baseOffset)
      this.#expected = next.baseOffset
      from = { ...from, position: next.position, offset: next.baseOffset, epoch: end.epoch }
    }
  }

  #isTorn(segment: Segment, end: ScanEnd, isLast: boolean): boolean {
    if (!this.#isKnown || end.offset < this.#recoveryPoint) return false
    // A log without checkpoints is no replica, so nothing could repair a hole in it.
    return this.#state.shared.checkpoints === undefined || isTornWrite(segment, end, isLast)
  }

  #resync(segment: Segment, end: ScanEnd) {
    return resync(segment, segment.file.use(), end.position + 1, end.offset)
  }

  readonly #visit: VisitBatch = (buffer, at, end, position, baseOffset, lastOffset) => {
    const { epochs, producers, config, parts } = this.#state
    const segment = this.#segment
    const { nextOffset } = segment
    const maxTimestampMs = maxTimestampAt(buffer, at)
    segment.note(position, end - at, lastOffset, maxTimestampMs, config.indexIntervalBytes)
    segment.nextOffset = nextOffset
    if (baseOffset > this.#expected) segment.hasGaps = true
    this.#expected = lastOffset + 1
    epochs.assign(leaderEpochAt(buffer, at), baseOffset)
    if (baseOffset < this.#replayFrom) return
    const aborted = replayBatch(producers, buffer, at, end, baseOffset, parts.clock.nowMs())
    if (aborted !== undefined && baseOffset >= this.#savedOffset) segment.aborted!.push(aborted)
  }

  /** No offset is missing where whole batches of another log lie over some of this one. */
  #damaged(fromOffset: number, toOffset: number): void {
    assert(fromOffset <= toOffset, 'damage ends behind its beginning')
    if (!this.#segment.isMissing) this.#state.parts.probe.corruptSegments++
    this.#segment.mayLackAborts ||= toOffset > this.#savedOffset
    this.#state.corruption.suspect(this.#segment)
  }

  /**
   * Ends the log in segment `i` at `position`; later segments go first, so that a crash repeats
   * this.
   */
  async #cut(i: number, position: number, offset: number): Promise<void> {
    const state = this.#state
    const { probe, logger } = state.parts
    const segment = state.segments[i]!
    const lostBytes = segment.writtenBytes - position
    await noteCut(state, state.cutBytes + lostBytes)
    for (const later of state.segments.splice(i + 1).reverse()) await removeSegment(state, later)
    await state.syncNames()
    const file = segment.file.pin()
    try {
      await file.truncate(position)
      await file.sync()
    } finally {
      segment.file.unpin()
    }
    segment.writtenBytes = segment.sizeBytes = segment.syncedBytes = position
    segment.isSealed = segment.isMissing = false
    segment.nextOffset = offset
    probe.truncatedTails++
    probe.truncatedTailBytes += lostBytes
    state.cutBytes += lostBytes
    const message = 'The end of a log was cut at an unfinished write.'
    logger.info(message, { ...state.fields(), offset, lostBytes })
  }
}

/** Saves later starts from reading more than they need: on a full disk the log does without. */
async function saveSnapshot(state: LogState, offset: number): Promise<void> {
  try {
    writeSnapshot(state, offset)
  } catch (error) {
    if (!isFull(error)) throw error
    sayFull(state, error)
    await removeIfThere(state, snapshotPath(state, offset))
  }
}

/** Records below the recovery point are missing at the end: their offsets are not given again. */
function goOnBehind(state: LogState, recoveryPoint: number, end: number): void {
  const { parts } = state
  const old = state.active
  assert(old.baseOffset < recoveryPoint, 'the log ends in its last segment')
  // In a segment with gaps, missing offsets at the end would pass for the work of compaction.
  const isSeparate = old.hasGaps && end > old.baseOffset
  old.nextOffset = isSeparate ? end : recoveryPoint
  if (!isSeparate) {
    old.hasGaps = false
    parts.probe.corruptSegments++
    state.corruption.suspect(old)
  }
  if (old.isEmpty && !parts.disk.exists(old.file.path)) makeFile(state, old)
  const fresh = state.newSegment(recoveryPoint)
  fresh.startEmpty(parts.clock.nowMs())
  makeFile(state, fresh)
  saveLater(state, old, () => old.saveSealed())
  old.isSealed = true
  if (isSeparate) state.segments.push(placeholder(state, end, recoveryPoint))
  state.segments.push(fresh)
  state.logEndOffset = recoveryPoint
}

/**
 * What the process before this one did may be news to the device: bytes, the end of a file, names
 * that were made and names that were taken away.
 */
async function syncAll(state: LogState, first: number): Promise<void> {
  for (const segment of state.segments.slice(first)) {
    if (segment.isMissing) continue
    // They may be shorter now than their files: written again as a whole.
    await removeIndexes(state, segment)
    if (segment.isSealed) {
      segment.noteTimeAtClose()
      saveLater(state, segment, () => segment.saveIndexes())
    }
    if (!state.parts.disk.exists(segment.file.path)) continue
    if (segment.hasGaps) await makeGapsDurable(state, segment)
    const file = segment.file.pin()
    try {
      await file.sync()
    } finally {
      segment.file.unpin()
    }
    segment.syncedBytes = segment.writtenBytes
  }
  await state.syncNames()
}
