/**
 * The write path of one log. Batches are validated and assigned offsets. Small batches are then
 * collected ("gathered") in memory, and written or deferred once per event loop turn (see
 * `RecentBatches`). Large batches are written immediately.
 *
 * Invariants: a leader assigns offsets without gaps. The remains of a failed write are removed from
 * memory immediately, and from the file before the next append. `source` is never retained.
 */

import { assert } from '../../../base/assert.ts'
import { CorruptionError, StorageError } from '../../../base/errors.ts'
import { finish } from '../../../base/slices.ts'
import {
  BASE_OFFSET_AT,
  baseOffsetAt,
  batchSizeAt,
  isCrcValid,
  LEADER_EPOCH_AT,
  lastOffsetDeltaAt,
  leaderEpochAt,
  MAGIC,
  MAGIC_AT,
  maxTimestampAt,
  producerIdAt,
  RECORDS_AT,
  writeInt32,
  writeInt64,
} from '../../../base/wire/batch/batch-layout.ts'
import { type AppendRules, checkBatch } from '../../../base/wire/batch/batch-validation.ts'
import { placeholderBatch } from '../../../base/wire/batch/empty-batch.ts'
import { NONE } from '../../../base/wire/errors.ts'
import type { LogConfig } from '../config.ts'
import { WRITE_BYTES_MAX } from '../files/shared-resources.ts'
import { encodeSnapshot } from '../producers/producer-snapshot.ts'
import { replayBatch } from '../producers/producer-state.ts'
import { type Marker, readMarker } from '../producers/transaction-index.ts'
import { rollAfterMs } from '../retention.ts'
import { OFFSET_INDEX } from '../segment/offset-index.ts'
import { RELATIVE_OFFSET_MAX } from '../segment/segment.ts'
import { TIME_INDEX } from '../segment/time-index.ts'
import { type AppendMark, timeIn } from '../state/append-times.ts'
import { type EpochStart, startsOf } from '../state/leader-epochs.ts'
import type { LogState } from '../state/log-state.ts'
import { rebuildProducers } from '../state/rebuild-producers.ts'
import { isFull, makeFile, writeSnapshot } from '../state/segment-files.ts'
import type { AppendContext, AppendOutcome } from './append-outcome.ts'
import type { RecentBatches } from './recent-batches.ts'

/** From this size on, a write of its own costs less than the copies that would save it. */
const DIRECT_BYTES = 32_768

/** The kernel may write back and evict the pages of a log that has been idle for this long. */
const IDLE_MS = 1000
/** A snapshot of more producers would block the event loop for too long. */
const ROLL_PRODUCERS_MAX = 5000
/**
 * A roll creates several files, and only a full segment pays for them with its size. Any other
 * segment must span this much time for each segment that the log has beyond the free ones.
 */
const ROLL_SPAN_MS = 10
const FREE_ROLLS = 1000
const LAST_BYTE = Buffer.alloc(1)

/** The CRC does not cover a batch's offset. A gap of this size takes 65,536 segments to bridge. */
const GAP_MAX = 2 ** 47

/** What the leader has told a follower, because the batches do not show it. */
export interface LeaderHistory {
  /** The leader's `Producers.liveFrom`. */
  readonly liveFrom: number
  /** The leader's epochs for the offsets that the follower has yet to fetch. */
  readonly epochStarts: readonly EpochStart[]
  /** When the records were first appended. Those past the last mark are being appended now. */
  readonly appendTimes: readonly AppendMark[]
}

export const NO_HISTORY: LeaderHistory = { liveFrom: 0, epochStarts: [], appendTimes: [] }

/** Each append sets the two mutable fields. */
type Rules = AppendRules & { isClient: boolean; allowsZstd: boolean }

/** The logs of a topic share their configuration, and therefore their rules. */
const sharedRules = new WeakMap<LogConfig, Rules>()

function rulesOf(config: LogConfig): Rules {
  const rules = sharedRules.get(config) ?? {
    recordFilter: config.recordFilter,
    maxMessageBytes: config.maxMessageBytes,
    timestampType: config.timestampType,
    timestampBeforeMaxMs: config.timestampBeforeMaxMs,
    timestampAfterMaxMs: config.timestampAfterMaxMs,
    requiresKey: config.isCompacted,
    compressionType: config.compressionType,
    allowsZstd: true,
    isClient: true,
  }
  sharedRules.set(config, rules)
  return rules
}

export class Appender {
  readonly #state: LogState
  readonly #recent: RecentBatches
  #gathered = 0
  /** See `AppendContext.isAwaited`. */
  #isAwaited = false
  #appendedMs = Number.NEGATIVE_INFINITY
  /** A failed write may have left bytes past the end of the active segment. */
  #isTorn = false
  /** The producer state includes batches that a failed write removed from the log. */
  #areProducersWrong = false
  /** The active segment's state before the gathered batches. A failed write rolls back to it. */
  readonly #mark = { maxTimestampMs: -1, maxTimestampOffset: -1, bytesSinceEntry: 0 }
  /** A gathered batch may have changed the producer state. */
  #hasGatheredProducers = false
  #rules!: Rules

  constructor(state: LogState, recent: RecentBatches) {
    this.#state = state
    this.#recent = recent
    this.updateRules()
  }

  updateRules(): void {
    this.#rules = rulesOf(this.#state.config)
  }

  /** Appends one batch as the leader. If this throws StorageError, the batch is not in the log. */
  append(
    source: Buffer,
    start: number,
    end: number,
    context: AppendContext,
    outcome: AppendOutcome,
  ): void {
    const state = this.#state
    const { verdict } = state.shared
    if (context.leaderEpoch < state.epochs.latest) {
      // The CRC does not cover a batch's epoch, so the log's latest epoch may be a corrupt value.
      throw new StorageError('UNKNOWN', state.directory, {
        text: 'append with a stale leader epoch to',
      })
    }
    const isClient = context.origin === 'client'
    this.#rules.isClient = isClient
    this.#rules.allowsZstd = context.allowsZstd
    checkBatch(source, start, end, this.#rules, context.nowMs, verdict, context.summary)
    if (verdict.inflatedBytes > 0) state.deps.trackAllocation?.(verdict.inflatedBytes)
    outcome.error = verdict.error
    outcome.message = verdict.message
    outcome.recordErrors = verdict.recordErrors
    outcome.recordCount = verdict.recordCount
    outcome.sizeBytes = verdict.sizeBytes
    outcome.workBytes = verdict.workBytes
    outcome.logStartOffset = state.offsets.start
    outcome.isDuplicate = false
    outcome.firstOffset = -1
    outcome.lastOffset = -1
    outcome.logAppendTimeMs = -1
    if (verdict.error !== NONE) return
    const bytes = verdict.rewritten ?? source
    const at = verdict.rewritten === undefined ? start : 0
    let marker: Marker | undefined
    if (verdict.producerId >= 0 && context.origin !== 'raft') {
      if (verdict.isControl) {
        marker = readMarker(bytes, at, at + verdict.sizeBytes)
        if (marker !== undefined && !this.#isMarkerAllowed(marker, outcome)) return
      } else if (!this.#isProducerAllowed(isClient, outcome)) return
    }
    const size = verdict.sizeBytes
    const lastOffsetDelta = verdict.lastOffsetDelta
    if (this.#mustRoll(size, lastOffsetDelta, verdict.maxTimestampMs, context.nowMs)) {
      this.#withFreedSpace(() => this.roll())
    }
    const firstOffset = state.offsets.end
    const lastOffset = firstOffset + lastOffsetDelta
    this.#isAwaited = context.isAwaited === true
    this.#put(bytes, at, size, firstOffset, lastOffset, verdict.maxTimestampMs, context.leaderEpoch)
    if (verdict.producerId >= 0 && context.origin !== 'raft') {
      this.#replay(marker, firstOffset, lastOffset, context.nowMs)
    }
    outcome.firstOffset = firstOffset
    outcome.lastOffset = lastOffset
    if (state.config.timestampType === 'LogAppendTime') outcome.logAppendTimeMs = context.nowMs
    state.deps.probe.appendedBytes += size
  }

  #isProducerAllowed(isClient: boolean, outcome: AppendOutcome): boolean {
    const { shared, producers, config } = this.#state
    const batch = shared.verdict
    // Mutation test: no-deduplication
    const duplicate = isClient ? producers.findDuplicate(batch) : undefined
    if (duplicate !== undefined) {
      outcome.isDuplicate = true
      outcome.firstOffset = duplicate.lastOffset - duplicate.offsetDelta
      outcome.lastOffset = duplicate.lastOffset
      if (config.timestampType === 'LogAppendTime') outcome.logAppendTimeMs = duplicate.timestampMs
      return false
    }
    outcome.error = producers.check(batch, isClient)
    return outcome.error === NONE
  }

  #isMarkerAllowed(marker: Marker, outcome: AppendOutcome): boolean {
    const { producers } = this.#state
    const { producerId, producerEpoch, coordinatorEpoch } = marker
    outcome.error = producers.checkMarker(producerId, producerEpoch, coordinatorEpoch)
    return outcome.error === NONE
  }

  #replay(
    marker: Marker | undefined,
    firstOffset: number,
    lastOffset: number,
    nowMs: number,
  ): void {
    const { producers, active, shared } = this.#state
    const { verdict } = shared
    if (this.#gathered > 0) this.#hasGatheredProducers = true
    if (marker !== undefined) {
      const aborted = producers.replayMarker(marker, firstOffset, nowMs)
      if (aborted !== undefined) active.indexes.aborted.push(aborted)
    } else if (!verdict.isControl) producers.replay(verdict, firstOffset, lastOffset, nowMs)
  }

  /**
   * Appends fetched batches, keeping their offsets and epochs. Throws CorruptionError or
   * StorageError.
   */
  appendAsFollower(source: Buffer, start: number, end: number, history: LeaderHistory): void {
    const { liveFrom } = history
    const state = this.#state
    const nowMs = state.deps.clock.nowMs()
    const expiredToMs = state.offsets.end < liveFrom ? state.shared.producersExpiredToMs() : 0
    this.#isAwaited = false
    for (let at = start; at < end;) {
      const size = end - at < RECORDS_AT ? 0 : batchSizeAt(source, at)
      const fault = faultOf(source, at, end, size, state.offsets.end, state.epochs.latest)
      if (fault !== undefined) throw new CorruptionError(state.directory, fault)
      this.#bridgeGap(source, at, nowMs, history)
      this.#putFetched(source, at, size, nowMs, history)
      const baseOffset = baseOffsetAt(source, at)
      const seenMs = baseOffset < liveFrom ? 0 : nowMs
      const aborted = replayBatch(state.producers, source, at, at + size, baseOffset, seenMs)
      if (aborted !== undefined) state.active.indexes.aborted.push(aborted)
      if (baseOffset < liveFrom) state.producers.expireOne(producerIdAt(source, at), expiredToMs)
      at += size
      state.deps.probe.appendedBytes += size
    }
  }

  #putFetched(
    source: Buffer,
    at: number,
    size: number,
    nowMs: number,
    { epochStarts, appendTimes }: LeaderHistory,
  ): void {
    const state = this.#state
    const gapOffset = state.offsets.end
    const firstOffset = baseOffsetAt(source, at)
    const lastOffset = firstOffset + lastOffsetDeltaAt(source, at)
    const maxTimestampMs = maxTimestampAt(source, at)
    const reach = lastOffset - state.offsets.end
    const appendedMs = timeIn(appendTimes, lastOffset)
    const wasOld = appendedMs !== undefined && this.#wasOldAt(appendedMs, nowMs)
    // The earlier batches have a sparse index, which cannot verify them in a segment with gaps.
    const isFirstGap = firstOffset > gapOffset && !state.active.hasGaps && !state.active.isEmpty
    if (this.#mustRoll(size, reach, maxTimestampMs, nowMs) || wasOld || isFirstGap) {
      this.#withFreedSpace(() => this.roll())
    }
    if (firstOffset > gapOffset) this.#noteGap()
    const epoch = leaderEpochAt(source, at)
    this.#put(source, at, size, firstOffset, lastOffset, maxTimestampMs, epoch)
    if (appendedMs !== undefined) state.appendTimes.adopt(lastOffset + 1, appendedMs)
    if (this.#gathered > 0) this.#hasGatheredProducers = true
    if (firstOffset === gapOffset) return
    for (const one of startsOf(epochStarts, gapOffset, firstOffset)) {
      // Mutation test: epochs-from-batches
      if (one.epoch <= epoch) state.epochs.insert(one.epoch, Math.max(one.startOffset, gapOffset))
    }
  }

  /**
   * Whether maintenance would have rolled the active segment before an append at `appendedMs`. A
   * copy must roll there too, or its older records would be kept for as long as the newer ones.
   */
  #wasOldAt(appendedMs: number, nowMs: number): boolean {
    const state = this.#state
    const { active, appendTimes, config } = state
    const beforeMs = active.isEmpty ? undefined : appendTimes.at(state.offsets.end - 1)
    if (beforeMs === undefined || appendedMs <= beforeMs || state.postponesRoll(nowMs)) return false
    const { firstTimestampMs, baseOffset } = active
    const firstMs = firstTimestampMs >= 0 ? firstTimestampMs : appendTimes.at(baseOffset)!
    return appendedMs - firstMs > rollAfterMs(config, state.topic, baseOffset)
  }

  /**
   * Compaction can leave a gap that is wider than the offsets that a segment's index can hold. This
   * ends each segment in such a gap with an empty batch, so that the next one starts further on.
   * Without that batch, recovery would take the gap at the segment's end for a torn write.
   */
  #bridgeGap(source: Buffer, at: number, nowMs: number, history: LeaderHistory): void {
    const state = this.#state
    const firstOffset = baseOffsetAt(source, at)
    const lastOffset = firstOffset + lastOffsetDeltaAt(source, at)
    while (lastOffset - state.offsets.end > RELATIVE_OFFSET_MAX) {
      const baseOffset = Math.min(state.offsets.end + RELATIVE_OFFSET_MAX, firstOffset - 1)
      const [told] = startsOf(history.epochStarts, baseOffset, baseOffset + 1)
      const known = Math.max(state.epochs.latest, told?.epoch ?? -1)
      const next = leaderEpochAt(source, at)
      const leaderEpoch = known < 0 ? next : Math.min(known, next)
      // This timestamp keeps the segment from outliving the records after it.
      const batch = placeholderBatch(maxTimestampAt(source, at), { baseOffset, leaderEpoch })
      this.#putFetched(batch, 0, batch.length, nowMs, history)
    }
  }

  /**
   * Flags the active segment as having offset gaps, before the batch after a gap is written. See
   * `makeGapsDurable`.
   */
  #noteGap(): void {
    const { active } = this.#state
    active.hasGaps = true
    if (active.indexes.gapsRecord !== 'absent') return
    active.indexes.saveGaps()
    this.#state.names.markDirty()
  }

  /** Adds the batch to the end of the log. If this throws, the batch was not added. */
  #put(
    source: Buffer,
    at: number,
    size: number,
    firstOffset: number,
    lastOffset: number,
    maxTimestampMs: number,
    leaderEpoch: number,
  ): void {
    const state = this.#state
    const { active } = state
    assert(firstOffset >= state.offsets.end, 'no batch is written below the log end offset')
    assert(leaderEpoch >= state.epochs.latest, 'leader epochs never decrease')
    const recent = this.#recent
    const fits = size <= state.shared.recent.largestBytes
    const isDirect = size >= DIRECT_BYTES || !fits
    const isKept = fits && (!isDirect || this.#isAwaited)
    if (isDirect || this.#gathered + size > WRITE_BYTES_MAX) this.write()
    else if (recent.unwrittenBytes + size > WRITE_BYTES_MAX) this.#storeDeferred()
    if (isKept) this.#makeRoom(size)
    const position = active.sizeBytes
    if (isDirect) {
      writeInt64(source, at + BASE_OFFSET_AT, firstOffset)
      writeInt32(source, at + LEADER_EPOCH_AT, leaderEpoch)
      this.#writeFile(() => active.file.use().write(source, at, at + size, position))
      active.file.isDirty = true
      active.acceptedBytes += size
    } else {
      if (this.#gathered === 0) this.#setMark()
      this.#gathered += size
    }
    if (isKept) recent.add(source, at, size, firstOffset, lastOffset, leaderEpoch, isDirect)
    else recent.clear()
    active.sizeBytes = position + size
    active.indexes.note(position, size, lastOffset, maxTimestampMs, state.config.indexIntervalBytes)
    state.epochs.assign(leaderEpoch, firstOffset)
    state.offsets.append(firstOffset, lastOffset)
    active.nextOffset = state.offsets.end
    if (isDirect) state.offsets.accept()
  }

  /** Writes the logs whose batches are in the way of `size` more bytes. Throws StorageError. */
  #makeRoom(size: number): void {
    const memory = this.#state.shared.recent
    for (let log = memory.blockerOf(size); log !== undefined; log = memory.blockerOf(size)) {
      if (log === this.#recent) this.write()
      else log.evict()
    }
  }

  #setMark(): void {
    const { active } = this.#state
    const mark = this.#mark
    mark.maxTimestampMs = active.indexes.maxTimestampMs
    mark.maxTimestampOffset = active.indexes.maxTimestampOffset
    mark.bytesSinceEntry = active.indexes.bytesSinceEntry
    this.#hasGatheredProducers = false
  }

  /** The size of the batches that were appended since the last `write` or `defer`. */
  get gatheredBytes(): number {
    return this.#gathered
  }

  /**
   * Writes the deferred and the gathered batches to the page cache. On StorageError the gathered
   * ones are removed from the log.
   */
  write(): void {
    this.#storeDeferred()
    if (this.#gathered === 0) return
    try {
      this.#writeFile(this.#storeGathered)
    } catch (error) {
      this.#dropGathered()
      throw error
    }
    this.#acceptGathered()
  }

  readonly #storeGathered = (): void => this.#recent.storeGathered(this.#state.active.file)

  #storeDeferred(): void {
    try {
      this.#recent.store()
    } catch (error) {
      this.abandon()
      throw error
    }
  }

  /** Whether `defer` may be called. An open file cannot run out of descriptors later. */
  get canDefer(): boolean {
    const isOpen = this.#state.active.file.open !== undefined
    return isOpen && this.#gathered < DIRECT_BYTES && !this.#recent.isStranded
  }

  /** Makes the gathered batches a part of the log for good, but defers their write. */
  defer(): void {
    const { file } = this.#state.active
    this.#recent.defer(file)
    file.isDirty = true
    this.#acceptGathered()
  }

  #acceptGathered(): void {
    const state = this.#state
    const { active } = state
    active.acceptedBytes += this.#gathered
    this.#gathered = 0
    state.offsets.accept()
    assert(active.acceptedBytes === active.sizeBytes, 'all gathered batches are accepted')
  }

  #writeFile(write: () => void): void {
    const { active } = this.#state
    if (active.acceptedBytes === 0 && active.file.open === undefined) {
      this.#withFreedSpace(() => makeFile(this.#state, active))
    }
    try {
      // A retry writes the whole range again, overwriting the previous attempt.
      this.#withFreedSpace(write)
    } catch (error) {
      this.#isTorn = true
      throw error
    }
  }

  /** Retries `run` on a full disk for as long as the log's owner can free space. */
  #withFreedSpace(run: () => void): void {
    for (;;) {
      try {
        run()
        return
      } catch (error) {
        if (!isFull(error) || this.#state.deps.freeSpace?.() !== true) throw error
      }
    }
  }

  #dropGathered(): void {
    const state = this.#state
    const { active } = state
    this.#gathered = 0
    this.#recent.dropGathered(active.acceptedBytes)
    active.sizeBytes = active.acceptedBytes
    active.nextOffset = state.offsets.accepted
    active.indexes.dropUnwritten(state.offsets.accepted)
    Object.assign(active.indexes, this.#mark)
    state.epochs.truncateFromEnd(state.offsets.accepted)
    state.appendTimes.dropFrom(state.offsets.accepted)
    state.offsets.rollBack()
    if (this.#hasGatheredProducers) this.#areProducersWrong = true
  }

  /** Discards the gathered batches without writing them. */
  abandon(): void {
    if (this.#gathered > 0) this.#dropGathered()
  }

  get needsRepair(): boolean {
    const isIncomplete = this.#recent.isStranded || this.#state.hasUnreplayedTail
    return this.#isTorn || this.#areProducersWrong || isIncomplete
  }

  /** Cleans up after failed writes. The caller holds the log's lock. Throws StorageError. */
  async repair(): Promise<void> {
    const state = this.#state
    const { active } = state
    assert(this.#gathered === 0, 'nothing is gathered while a log is repaired')
    await state.finishReplay()
    this.#recent.store()
    if (this.#isTorn) {
      await active.file.sync(active.acceptedBytes)
      active.syncedBytes = active.acceptedBytes
      this.#isTorn = false
    }
    if (this.#areProducersWrong) {
      await rebuildProducers(state)
      this.#areProducersWrong = false
    }
  }

  #mustRoll(size: number, reach: number, maxTimestampMs: number, nowMs: number): boolean {
    const { active, config, topic, offsets } = this.#state
    if (this.#isEndUnreadable(nowMs)) return true
    if (active.isEmpty) return false
    if (this.#state.deps.maybe('log.roll')) return true
    if (offsets.end + reach - active.baseOffset > RELATIVE_OFFSET_MAX) return true
    if (this.#state.postponesRoll(nowMs)) return false
    if (active.sizeBytes + size > config.segmentBytes) return true
    const firstMs = active.firstTimestampMs
    const isTimed = firstMs >= 0 && maxTimestampMs >= 0
    const ageMs = isTimed ? maxTimestampMs - firstMs : nowMs - active.createdMs
    const spanMs = Math.max(ageMs, Math.abs(nowMs - active.createdMs))
    if (spanMs < (this.#state.segmentCount - FREE_ROLLS) * ROLL_SPAN_MS) return false
    const indexRoom = Math.floor(config.segmentIndexBytes / OFFSET_INDEX.entryBytes)
    const timeRoom = Math.floor(config.segmentIndexBytes / TIME_INDEX.entryBytes) - 1
    if (active.indexes.offsets.count >= indexRoom || active.indexes.times.count >= timeRoom)
      return true
    return ageMs > rollAfterMs(config, topic, active.baseOffset)
  }

  /**
   * An append fails if the file system cannot read the last block. That block can leave the page
   * cache only while the log is idle, so it is read before the first append after a pause.
   */
  #isEndUnreadable(nowMs: number): boolean {
    const { active } = this.#state
    const wasIdle = Math.abs(nowMs - this.#appendedMs) >= IDLE_MS
    this.#appendedMs = nowMs
    if (active.acceptedBytes === 0) return false
    if (wasIdle) active.file.read(LAST_BYTE, 0, 1, active.acceptedBytes - 1)
    return active.unreadableTo >= active.acceptedBytes
  }

  /** Closes the active segment and starts a new one at the log end offset. Throws StorageError. */
  roll(): void {
    const state = this.#state
    this.write()
    // Do not roll before a failed write has been cleaned up: its bytes would remain in the closed
    // segment, and the producer snapshot would include its batches.
    if (this.needsRepair) throw new StorageError('ENOSPC', state.directory, { text: 'roll' })
    const old = state.active
    assert(!old.isEmpty, 'an empty segment does not roll')
    assert(state.offsets.accepted === state.offsets.end, 'a snapshot covers only written records')
    // The snapshot is optional: without it, recovery replays more of the log. The next checkpoint
    // builds a missing one in the background.
    if (!state.deps.maybe('log.snapshot') && state.producers.size <= ROLL_PRODUCERS_MAX) {
      writeSnapshot(state, state.offsets.end, finish(encodeSnapshot(state.producers)))
    }
    // A failure before the new file exists leaves the old segment active and no stray file.
    old.saveSealed()
    const fresh = state.emptySegment(state.offsets.end)
    makeFile(state, fresh)
    this.#recent.clear()
    old.become('sealed')
    state.replaceSegments([], fresh)
    state.snapshots.onSaved(state.offsets.end, 'kept')
    state.deps.probe.rolledSegments++
  }
}

function faultOf(
  source: Buffer,
  at: number,
  end: number,
  size: number,
  least: number,
  epoch: number,
): string | undefined {
  if (size < RECORDS_AT || at + size > end) return 'a fetched batch has an invalid length'
  if (source[at + MAGIC_AT] !== MAGIC) return 'a fetched batch has an unsupported magic byte'
  const baseOffset = baseOffsetAt(source, at)
  if (!Number.isSafeInteger(baseOffset) || baseOffset < least) {
    return 'a fetched batch has an invalid base offset for this log'
  }
  if (baseOffset - least > GAP_MAX) return 'a fetched batch starts implausibly far after the log'
  if (lastOffsetDeltaAt(source, at) < 0) return 'a fetched batch has a negative last offset delta'
  if (leaderEpochAt(source, at) < epoch)
    return 'a fetched batch has an older leader epoch than the log'
  return isCrcValid(source, at, size) ? undefined : 'a fetched batch fails its CRC'
}
