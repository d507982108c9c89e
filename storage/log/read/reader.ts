/**
 * The read path of one log, which serves consumers and followers by offset.
 *
 * Invariant: a batch is served only after its CRC, its offsets and its leader epoch (which the CRC
 * does not cover) have been validated in the same bytes that are sent.
 */

import { assert } from '../../../base/assert.ts'
import { CorruptionError, isShortage, StorageError } from '../../../base/errors.ts'
import { areCrcsValid } from '../../../base/wire/batch/batch-crcs.ts'
import {
  BASE_OFFSET_AT,
  BATCH_LENGTH_AT,
  baseOffsetAt,
  batchSizeAt,
  isCrcValid,
  LAST_OFFSET_DELTA_AT,
  LEADER_EPOCH_AT,
  LOG_OVERHEAD_BYTES,
  lastOffsetDeltaAt,
  leaderEpochAt,
  MAGIC,
  MAGIC_AT,
  RECORDS_AT,
} from '../../../base/wire/batch/batch-layout.ts'
import {
  CORRUPT_MESSAGE,
  KAFKA_STORAGE_ERROR,
  NONE,
  OFFSET_OUT_OF_RANGE,
} from '../../../base/wire/errors.ts'
import type { AbortedEntry } from '../producers/transaction-index.ts'
import { Found, RELATIVE_OFFSET_MAX, Segment } from '../segment/segment.ts'
import { ignoreStorageError } from '../shortage.ts'
import type { LogState } from '../state/log-state.ts'
import { CachedRanges } from './cached-ranges.ts'

/** From this size, streaming one segment per fetch is faster than buffering several. */
const SMALL_SEGMENT_BYTES = 131_072

export class ReadPlan {
  /**
   * NONE, OFFSET_OUT_OF_RANGE, CORRUPT_MESSAGE if the offset is in a corrupt range, or
   * KAFKA_STORAGE_ERROR if the file cannot be read.
   */
  error = 0
  segment: unknown = undefined
  /** The segment's truncation count at the time of the lookup. */
  cuts = 0
  position = 0
  firstBatchBytes = 0
  /** Estimated bytes below the limit. At least 1 if there is something to read. */
  availableBytes = 0
  /** Some of those bytes are in later segments. */
  spansSegments = false
  /** The data is probably not in the page cache and should be read with `copyAsync`. */
  isCold = false
  /** The bytes at the start of cold data that are known to be in the page cache. */
  cachedBytes = 0
  /** Set only by the log's owner, if it has the data in memory and no file read is needed. */
  isInTail = false
  /** Set only by the log's owner, if the data is in the object store. */
  isInTier = false
  /** The data is being loaded from the object store. Locate it again once this has resolved. */
  loading: Promise<void> | undefined = undefined
  /** Set by the caller, to make `copyAsync` verify what the device holds. */
  isFromDevice = false
  /** Set by the caller, to read below the log start offset as far as the segments reach. */
  includesDeleted = false
  /** After a copy: the offset after the last batch copied. */
  nextOffset = -1

  /** Makes this a plan that reads nothing from `fromOffset`. */
  reset(fromOffset: number): void {
    this.error = NONE
    this.segment = undefined
    this.position = 0
    this.firstBatchBytes = 0
    this.availableBytes = 0
    this.spansSegments = false
    this.isCold = false
    this.cachedBytes = 0
    this.isInTail = false
    this.isInTier = false
    this.loading = undefined
    this.nextOffset = fromOffset
  }

  /** Declares that at most this much will be read, which may not need the thread pool. */
  limitTo(sizeBytes: number): void {
    if (sizeBytes <= this.cachedBytes) this.isCold = false
  }
}

/** Does the work of `areCrcsValid` on another thread. */
export type VerifyCrcs = (bytes: Buffer) => Promise<boolean>

const HINTS = 8
const LOGGED_MAX = 100
/** A read this far behind the log end is likely to miss the page cache. */
const COLD_BYTES = 67_108_864
/** The same for old records, because thousands of logs share the page cache. */
const COLD_OLD_BYTES = 262_144
/** Reads that keep failing for this long make a leader give way, whatever the error. */
const FAILING_MS = 3000
/** Keeps a leader that no replica can relieve from asking for that all the time. */
const FAILING_AGAIN_MS = 20_000

interface Hint {
  offset: number
  segment: Segment
  position: number
}

/** The part of `Housekeeping` that a reader uses. It does not exist yet during recovery. */
interface Upkeep {
  readonly recentOffset: number
  rebuildSoon(segment: Segment): void
}

/** The result of the last lookup. Lookups are synchronous, so all logs reuse this object. */
const found = new Found()

export class LogReader {
  readonly #upkeep: Upkeep | undefined
  readonly #state: LogState
  /** Positions where recent reads ended, and the next ones probably start. Allocated lazily. */
  #hints: (Hint | undefined)[] | undefined = undefined
  #nextHint = 0
  #prefetchedOffset = -1
  #cached: CachedRanges | undefined = undefined
  /** Corrupt positions that have already been logged. Allocated lazily. */
  #logged: Set<string> | undefined = undefined
  /** The segment whose last read failed, and the monotonic time at which to report that. */
  #failing: { segment: Segment; atMs: number; dueMs: number } | undefined = undefined

  constructor(state: LogState, upkeep?: Upkeep) {
    this.#upkeep = upkeep
    this.#state = state
  }

  /** The segments have the records from this offset on, although clients may have deleted some. */
  get firstStoredOffset(): number {
    return Math.min(this.#state.first.baseOffset, this.#state.offsets.start)
  }

  /** All segments before this offset are closed. */
  get activeBaseOffset(): number {
    return this.#state.active.baseOffset
  }

  /**
   * The segment files in offset order, each with the size of its completely written batches. A file
   * that replaces another under the same name has a different `identity`.
   */
  segmentFiles(): { name: string; sizeBytes: number; identity: object }[] {
    return this.#state.segmentsFrom().map((segment) => ({
      name: segment.file.path.slice(this.#state.directory.length + 1),
      sizeBytes: segment.storedBytes,
      identity: segment,
    }))
  }

  /**
   * Finds the batch that contains `fromOffset`, or the next one. Sets `plan.error` to
   * OFFSET_OUT_OF_RANGE outside [logStartOffset, logEndOffset], CORRUPT_MESSAGE in a corrupt range,
   * and KAFKA_STORAGE_ERROR if the file cannot be read.
   */
  locate(fromOffset: number, upTo: number, plan: ReadPlan): void {
    const state = this.#state
    assert(state.active.state !== 'gone', 'the log is open')
    plan.reset(fromOffset)
    const startOffset = plan.includesDeleted ? this.firstStoredOffset : state.offsets.start
    if (fromOffset < startOffset || fromOffset > state.offsets.end) {
      plan.error = OFFSET_OUT_OF_RANGE
      return
    }
    const limit = Math.min(upTo, state.offsets.accepted)
    if (fromOffset >= limit) return
    const intactLimit = Math.min(limit, state.integrity.readLimit(fromOffset))
    try {
      if (fromOffset < intactLimit) this.#find(fromOffset, intactLimit, plan)
      if (intactLimit < limit && plan.segment === undefined) plan.error = CORRUPT_MESSAGE
    } catch (error) {
      if (!(error instanceof StorageError)) throw error
      this.#onFailure(state.segmentAt(fromOffset), error)
      plan.error = KAFKA_STORAGE_ERROR
    }
  }

  /**
   * If `locate(offset)` may have to wait for the disk, performs its reads on the thread pool and
   * returns a promise, which never rejects. Otherwise returns undefined. With `withAborts`, it also
   * reads the transaction index.
   */
  prefetch(offset: number, withAborts = false): Promise<void> | undefined {
    const state = this.#state
    if (offset < state.offsets.start || offset >= state.offsets.accepted) return undefined
    if (offset === this.#prefetchedOffset) return undefined
    const segment = state.segmentAt(offset)
    if (segment.isEmpty || this.#hintFor(offset)?.segment === segment) return undefined
    if (!this.isColdAt(segment, offset)) return undefined
    return state.shared.coldLookups.run(async () => {
      // The lookup reports any error.
      await segment.prefetch(offset).catch(ignoreStorageError)
      if (withAborts) await segment.indexes.aborted.prefetchAll().catch(ignoreStorageError)
      this.#prefetchedOffset = offset
    })
  }

  /** Whether a lookup of `offset` in this segment may have to wait for the disk. */
  isColdAt(segment: Segment, offset: number): boolean {
    const { baseOffset, nextOffset, sizeBytes } = segment
    const position = (sizeBytes * (offset - baseOffset)) / (nextOffset - baseOffset)
    return this.#isCold(segment, position, offset) || this.#state.deps.maybe('log.cold')
  }

  /**
   * Base offset of the batch that contains the log start offset, which DeleteRecords (KIP-107) can
   * move into the middle of a batch. Returns the log start offset if no batch can be read there.
   */
  firstBatchOffset(): number {
    const { offsets } = this.#state
    const plan = new ReadPlan()
    this.locate(offsets.start, offsets.end, plan)
    if (plan.segment === undefined) return offsets.start
    return Math.min(found.baseOffset, offsets.start)
  }

  /**
   * Returns the aborted transactions that overlap [fromOffset, toOffset). Throws CorruptionError if
   * they are not known, and starts to rebuild a corrupt index so that the reader can retry soon.
   */
  abortedRanges(fromOffset: number, toOffset: number, countMax: number): AbortedEntry[] {
    const { integrity, directory } = this.#state
    if (integrity.hasUndecided(fromOffset, toOffset)) {
      throw new CorruptionError(directory, 'a transaction marker may be in a corrupt range')
    }
    if (this.#state.derivableFrom !== undefined) {
      throw new CorruptionError(
        directory,
        'the transaction indexes are stale until the log reopens',
      )
    }
    const ranges: AbortedEntry[] = []
    let segment: Segment | undefined = this.#state.segmentAt(fromOffset)
    try {
      for (; segment !== undefined; segment = this.#state.nextWithAborts(segment)) {
        segment.load()
        const { aborted } = segment.indexes
        for (let i = aborted.firstFrom(fromOffset); i < aborted.count; i++) {
          const entry = aborted.at(i)
          if (entry.firstOffset < toOffset) ranges.push(entry)
          if (entry.lastStableOffset >= toOffset || ranges.length >= countMax) return ranges
        }
      }
    } catch (error) {
      if (!(error instanceof CorruptionError)) throw error
      this.#upkeep?.rebuildSoon(segment!)
      throw error
    }
    return ranges
  }

  #find(fromOffset: number, limit: number, plan: ReadPlan): void {
    const { deps } = this.#state
    let segment = this.#state.segmentAt(fromOffset)
    if (deps.maybe('log.hints')) this.forgetHints()
    const hint = this.#hintFor(fromOffset)
    // Check the hint's segment: if a segment ends in garbage bytes, a hint can point there although
    // the next batch is in the following segment.
    if (hint !== undefined && hint.segment === segment) {
      segment.load()
      this.#state.shared.window.reset(segment.file, RECORDS_AT)
      segment.walk(hint.position, fromOffset, fromOffset, found)
    } else {
      segment.find(fromOffset, found)
    }
    // Compaction may have removed the rest of the segment.
    while (found.outcome === 'beyond' && segment.next !== undefined) {
      const { hasGaps, nextOffset, acceptedBytes } = segment
      if (nextOffset >= limit && hasGaps) return
      if (!hasGaps && nextOffset > fromOffset) {
        plan.error = CORRUPT_MESSAGE
        this.#reportCorruption(
          plan,
          segment,
          acceptedBytes,
          'the segment ends before its last offset',
        )
        return
      }
      segment = segment.next
      segment.find(fromOffset, found)
    }
    if (found.outcome === 'damaged') {
      plan.error = CORRUPT_MESSAGE
      this.#reportCorruption(plan, segment, found.position, 'no valid batch header was found')
      return
    }
    if (found.outcome === 'beyond' || found.baseOffset >= limit) return
    plan.segment = segment
    plan.cuts = segment.cuts
    plan.position = found.position
    plan.firstBatchBytes = found.sizeBytes
    plan.nextOffset = Math.max(fromOffset, found.baseOffset)
    plan.availableBytes = Math.max(1, this.#estimate(segment, found.position, fromOffset, limit))
    plan.spansSegments = segment.nextOffset < limit
    plan.isCold = this.#isCold(segment, found.position, fromOffset) || deps.maybe('log.cold')
    if (plan.isCold && this.#cached !== undefined)
      plan.cachedBytes = this.#cached.bytesAt(segment, found.position, deps.clock.monotonicMs())
  }

  /** Returns a valid hint for `offset`, discarding stale ones along the way. */
  #hintFor(offset: number): Hint | undefined {
    const hints = this.#hints
    if (hints === undefined) return undefined
    for (let i = 0; i < HINTS; i++) {
      const hint = hints[i]
      if (hint === undefined || hint.offset !== offset) continue
      if (hint.segment.state !== 'gone' && hint.position < hint.segment.acceptedBytes) return hint
      hints[i] = undefined
    }
    return undefined
  }

  #remember(offset: number, segment: Segment, position: number): void {
    this.#hints ??= new Array<Hint | undefined>(HINTS).fill(undefined)
    const hints = this.#hints
    for (let i = 0; i < HINTS; i++) if (hints[i]?.offset === offset) return
    const at = this.#nextHint
    this.#nextHint = (at + 1) % HINTS
    const hint = hints[at]
    if (hint === undefined) {
      hints[at] = { offset, segment, position }
      return
    }
    hint.offset = offset
    hint.segment = segment
    hint.position = position
  }

  forgetHints(): void {
    this.#hints = undefined
    this.#cached = undefined
  }

  /** Counts the bytes up to `limit`, interpolating if the limit falls inside a segment. */
  #estimate(segment: Segment, position: number, fromOffset: number, limit: number): number {
    const last = this.#state.segmentAt(limit - 1)
    const start = last === segment ? fromOffset : last.baseOffset
    const end = Math.min(last.nextOffset, this.#state.offsets.accepted)
    const before = Math.max(0, last.logPosition - segment.logPosition - position)
    const bytes = last.acceptedBytes - (last === segment ? position : 0)
    return before + (limit < end ? Math.floor((bytes * (limit - start)) / (end - start)) : bytes)
  }

  /** Whether the records at `offset`, which is at `position` in the segment, may not be cached. */
  #isCold(segment: Segment, position: number, offset: number): boolean {
    const { active, shared } = this.#state
    const recentOffset = this.#upkeep?.recentOffset ?? 0
    const behind = active.logPosition + active.acceptedBytes - segment.logPosition - position
    return behind > (offset < recentOffset ? COLD_OLD_BYTES : COLD_BYTES) / shared.sizeDivisor
  }

  /**
   * Copies whole, validated batches below `upTo` into target[at, at + limitBytes), advances the
   * plan and returns the byte count. The first batch fits only if `limitBytes` is at least
   * `plan.firstBatchBytes`. The copy stops before a corrupt batch, or throws CorruptionError if
   * that is the first batch. Also throws StorageError.
   */
  copy(plan: ReadPlan, upTo: number, target: Buffer, at: number, limitBytes: number): number {
    try {
      return this.#copy(plan, upTo, target, at, limitBytes)
    } catch (error) {
      this.#onFailure(this.#segmentOf(plan), error)
      throw error
    }
  }

  #onFailure(segment: Segment | undefined, error: unknown): void {
    if (segment === undefined || !(error instanceof StorageError)) return
    const { integrity, deps } = this.#state
    if (!isShortage(error)) integrity.suspect(segment)
    const nowMs = deps.clock.monotonicMs()
    const last = this.#failing
    const continues = last !== undefined && nowMs - last.atMs < FAILING_AGAIN_MS
    const dueMs = continues ? last.dueMs : nowMs + FAILING_MS
    const nextMs = nowMs < dueMs ? dueMs : nowMs + FAILING_AGAIN_MS
    this.#failing = { segment, atMs: nowMs, dueMs: nextMs }
    if (nowMs >= dueMs) integrity.report({ kind: 'read-failed', error })
  }

  #onSuccess(segment: Segment): void {
    const failed = this.#failing?.segment
    if (failed === undefined || (failed !== segment && failed.state !== 'gone')) return
    this.#failing = undefined
    this.#state.integrity.settle('read-failed')
  }

  #copy(plan: ReadPlan, upTo: number, target: Buffer, at: number, limitBytes: number): number {
    assert(at + limitBytes <= target.length, 'the range is within the target')
    const isFew = this.#state.deps.maybe('log.read')
    const mostBytes = isFew ? Math.min(limitBytes, plan.firstBatchBytes) : limitBytes
    let copied = 0
    for (;;) {
      const segment = this.#segmentOf(plan)
      const wanted = wantedBytes(segment, plan, mostBytes - copied)
      if (segment === undefined || wanted < RECORDS_AT) return copied
      const length = segment.file.read(target, at + copied, wanted, plan.position)
      if (length < wanted && copied === 0) this.#onShortFile(segment, plan)
      const taken = this.#take(segment, plan, upTo, target, at + copied, length, copied === 0)
      copied += taken
      if (taken === 0 || !this.#moveOn(segment, plan, upTo)) return copied
    }
  }

  /**
   * Uses only the index to find how many of the located bytes, up to `limitBytes`, form whole
   * batches. A result below 1 means that the index cannot tell.
   */
  wholeBytes(plan: ReadPlan, upTo: number, limitBytes: number): number {
    const segment = this.#segmentOf(plan)
    if (segment === undefined) return 0
    // A read that cannot be sized in advance continues in the next segments.
    if (segment.sizeBytes < Math.min(limitBytes, SMALL_SEGMENT_BYTES) && segment.nextOffset < upTo)
      return 0
    try {
      const limit = Math.min(upTo, this.#state.integrity.readLimit(plan.nextOffset))
      return segment.boundaryBefore(plan.position + limitBytes, limit) - plan.position
    } catch (error) {
      if (!(error instanceof StorageError)) throw error
      return 0 // The read that follows will report the error.
    }
  }

  /** Like `copy`, but reads on the thread pool. With `verify`, the CRCs are checked elsewhere. */
  async copyAsync(
    plan: ReadPlan,
    upTo: number,
    target: Buffer,
    at: number,
    limitBytes: number,
    verify?: VerifyCrcs,
  ): Promise<number> {
    assert(at + limitBytes <= target.length, 'the range is within the target')
    const { nextOffset } = plan
    const { compactions } = this.#state.rewrites
    const visited: [Segment, number][] = []
    for (let copied = 0; ;) {
      const segment = this.#segmentOf(plan)
      const wanted = wantedBytes(segment, plan, limitBytes - copied)
      if (segment === undefined || wanted < RECORDS_AT) return copied
      visited.push([segment, segment.cuts])
      const start = at + copied
      let length: number
      const ahead = copied === 0 ? this.#readAhead(segment, plan, limitBytes) : undefined
      if (ahead !== undefined) await ahead
      try {
        length = await (plan.isFromDevice
          ? segment.readFromDevice(target.subarray(start, start + wanted), plan.position)
          : segment.readAsync(target, start, wanted, plan.position))
      } catch (error) {
        this.#onFailure(this.#segmentOf(plan), error)
        throw error
      }
      const isVerified =
        verify !== undefined && (await verify(target.subarray(start, start + length)))
      // The caller looks up aborted transactions next, and those leave the log with their segment.
      if (visited.some(([one, cuts]) => one.state === 'gone' || one.cuts !== cuts)) {
        plan.segment = undefined
        plan.nextOffset = nextOffset
        return 0
      }
      if (length < wanted && copied === 0) this.#onShortFile(segment, plan)
      const taken = this.#take(segment, plan, upTo, target, start, length, copied === 0, isVerified)
      copied += taken
      if (!this.#moveOn(segment, plan, upTo) || plan.isFromDevice) return copied
      // A follower must learn of removed tombstones before it gets the compacted records.
      if (this.#state.rewrites.compactions !== compactions) return copied
    }
  }

  #readAhead(segment: Segment, plan: ReadPlan, limitBytes: number): Promise<void> | undefined {
    if (plan.isFromDevice) return undefined
    this.#cached ??= new CachedRanges()
    const nowMs = this.#state.deps.clock.monotonicMs()
    return this.#cached.extend(segment, plan.position, limitBytes, nowMs)
  }

  /** Reports a file that was truncated or removed externally, unless the log is being truncated. */
  #onShortFile(segment: Segment, plan: ReadPlan): void {
    if (
      plan.nextOffset >= this.#state.offsets.accepted ||
      segment.nextOffset > this.#state.offsets.end
    )
      return
    const fault = 'the file is shorter than what was written to it'
    this.#reportCorruption(plan, segment, plan.position, fault)
    throw new CorruptionError(segment.file.path, fault)
  }

  /** Undefined if there is nothing to read, or the segment has since been removed or truncated. */
  #segmentOf(plan: ReadPlan): Segment | undefined {
    const { segment } = plan
    if (segment === undefined) return undefined
    assert(segment instanceof Segment, 'the plan was filled in by locate')
    return segment.state === 'gone' || segment.cuts !== plan.cuts ? undefined : segment
  }

  /** Advances the plan to the next segment if it has reached the end of a closed one. */
  #moveOn(segment: Segment, plan: ReadPlan, upTo: number): boolean {
    if (plan.position < segment.acceptedBytes) return false
    const { next } = segment
    if (next === undefined || plan.nextOffset >= upTo) return false
    // The next `locate` reports the records that are missing here.
    if (!segment.hasGaps && plan.nextOffset < segment.nextOffset) return false
    next.load() // Validation needs the segment's gaps flag and offset index.
    plan.segment = next
    plan.cuts = next.cuts
    plan.position = 0
    return true
  }

  /** Validates the bytes that were read and returns the size of the valid batches below `upTo`. */
  #take(
    segment: Segment,
    plan: ReadPlan,
    upTo: number,
    target: Buffer,
    start: number,
    length: number,
    isFirst: boolean,
    areCrcsVerified = false,
  ): number {
    const { integrity, epochs, offsets } = this.#state
    const intactLimit = integrity.readLimit(plan.nextOffset)
    const limit = Math.min(upTo, offsets.accepted, intactLimit)
    let at = start
    let position = plan.position
    let expected = plan.nextOffset
    if (isFirst && expected >= intactLimit) {
      throw new CorruptionError(segment.file.path, `offset ${expected} is in a corrupt range`)
    }
    // Batches are checked one by one only to locate a CRC error.
    // Mutation test: serve-corrupt-batch
    const hasCrcError = !areCrcsVerified && !areCrcsValid(target, start, start + length)
    while (at + RECORDS_AT <= start + length && expected < intactLimit) {
      const size = batchSizeAt(target, at)
      const isWhole = size >= RECORDS_AT && at + size <= start + length
      // If the batch fits in the segment, the read merely ended inside it. Any other incomplete
      // batch has a corrupt length.
      if (!isWhole && size >= RECORDS_AT && position + size <= segment.acceptedBytes) break
      let fault: string | undefined
      if (!isWhole) fault = 'a batch has an invalid length'
      else if (!segment.isPlausible(target, at, position)) fault = 'a batch header is invalid'
      else if (hasCrcError && !isCrcValid(target, at, size)) fault = 'a batch fails its CRC'
      else fault = this.#misplaced(segment, target, at, position, expected, at === start && isFirst)
      if (fault !== undefined) {
        this.#reportCorruption(plan, segment, position, fault)
        if (at === start && isFirst) throw new CorruptionError(segment.file.path, fault)
        break
      }
      const lastOffset = baseOffsetAt(target, at) + lastOffsetDeltaAt(target, at)
      if (lastOffset >= limit) break
      // A run saves most of the checks above, which cost more than a small batch's bytes do.
      const epochEnd = epochs.nextStart(baseOffsetAt(target, at))
      const segmentEnd = Math.min(segment.nextOffset, segment.baseOffset + RELATIVE_OFFSET_MAX)
      const endOffset = hasCrcError || segment.hasGaps ? 0 : Math.min(limit, epochEnd, segmentEnd)
      const run = runFrom(target, at, start + length, endOffset)
      expected = run.nextOffset
      at += run.sizeBytes
      position += run.sizeBytes
    }
    if (at === start) return 0
    plan.position = position
    plan.nextOffset = expected
    this.#onSuccess(segment)
    this.#remember(expected, segment, position)
    return at - start
  }

  /** Reports corruption. Each position is logged only once, because readers will retry. */
  #reportCorruption(plan: ReadPlan, segment: Segment, position: number, fault: string): void {
    const { probe, logger } = this.#state.deps
    probe.corruptReads++
    this.#state.integrity.suspect(segment, plan.isFromDevice)
    const place = `${segment.baseOffset}/${position}`
    this.#logged ??= new Set()
    if (this.#logged.has(place) || this.#logged.size === LOGGED_MAX) return
    this.#logged.add(place)
    const { baseOffset } = segment
    const fields = { ...this.#state.fields(), baseOffset, position, fault }
    logger.error('A read found a corrupt batch', { event: 'log.corrupt_read', ...fields })
  }

  /** Describes what is wrong with the offsets or the epoch of a batch, or returns undefined. */
  #misplaced(
    segment: Segment,
    source: Buffer,
    at: number,
    position: number,
    expected: number,
    isFirst: boolean,
  ): string | undefined {
    const baseOffset = baseOffsetAt(source, at)
    const lastOffset = baseOffset + lastOffsetDeltaAt(source, at)
    // Three cases are not out of order: a read that starts in the middle of its first batch, a gap
    // left by compaction, and a segment's first batch when offsets before the segment are missing.
    const follows = position === 0 ? segment.baseOffset : expected
    const isNext = segment.hasGaps ? baseOffset >= expected : baseOffset === follows
    const isInOrder = lastOffset >= expected && (isNext || (isFirst && baseOffset <= expected))
    if (!isInOrder) return 'a batch is out of order'
    if (segment.contradictsIndex(position, lastOffset))
      return 'the offset of a batch does not match the index'
    const isExpected = this.#state.epochs.allows(leaderEpochAt(source, at), baseOffset)
    return isExpected ? undefined : 'a batch has an unexpected leader epoch'
  }
}

/**
 * Measures the valid batch at `first`, together with the whole batches up to `end` that continue
 * its offsets in the same leader epoch and stay below `endOffset`.
 */
function runFrom(source: Buffer, first: number, end: number, endOffset: number) {
  let nextOffset = baseOffsetAt(source, first) + lastOffsetDeltaAt(source, first) + 1
  let at = first + batchSizeAt(source, first)
  if (nextOffset >= endOffset || at === end) return { nextOffset, sizeBytes: at - first }
  const view = new DataView(source.buffer, source.byteOffset, end)
  const epoch = view.getInt32(first + LEADER_EPOCH_AT)
  while (at + RECORDS_AT <= end) {
    const size = view.getInt32(at + BATCH_LENGTH_AT) + LOG_OVERHEAD_BYTES
    const delta = view.getInt32(at + LAST_OFFSET_DELTA_AT)
    const baseOffset =
      view.getInt32(at + BASE_OFFSET_AT) * 2 ** 32 + view.getUint32(at + BASE_OFFSET_AT + 4)
    if (size < RECORDS_AT || at + size > end || view.getInt8(at + MAGIC_AT) !== MAGIC) break
    if (baseOffset !== nextOffset || delta < 0 || baseOffset + delta >= endOffset) break
    if (view.getInt32(at + LEADER_EPOCH_AT) !== epoch) break
    nextOffset += delta + 1
    at += size
  }
  return { nextOffset, sizeBytes: at - first }
}

function wantedBytes(segment: Segment | undefined, plan: ReadPlan, limitBytes: number): number {
  if (segment === undefined) return 0
  return Math.min(limitBytes, segment.acceptedBytes - plan.position)
}
