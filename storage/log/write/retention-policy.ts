/**
 * Decides which records of a log may be deleted or compacted. A record outlives the topic's limits
 * if it is not committed, if crash recovery or a backup needs it, if the tier lacks it, if the log
 * is being restored, or if a job queue has a retention hold on it.
 */
import type { CleanableSegment } from '../compaction/cleaner.ts'
import {
  type DeletionReason,
  expiredSegments,
  isFuture,
  type RetentionHold,
  releasedCount,
} from '../retention.ts'
import type { Segment } from '../segment/segment.ts'
import { NO_APPEND_TIME } from '../state/append-times.ts'
import type { LogState } from '../state/log-state.ts'

/** Keeps the segments from `offset` on for a backup, which raises the offset as it proceeds. */
export interface BackupPin {
  offset: number
  release(): void
}

/** The limits of a tiered topic's local log, or those of the whole partition. */
type Scope = 'local' | 'total'

/** Records that are merged expire together, which may delay them by this share of the retention. */
const MERGED_SHARE = 0.01

export class RetentionPolicy {
  /** A restore or a mirror's copy suspends all retention and compaction. */
  isSuspended = false
  readonly #state: LogState
  #highWatermark = 0
  #pins: Set<BackupPin> | undefined = undefined
  #tieredOffset: (() => number) | undefined = undefined

  constructor(state: LogState) {
    this.#state = state
  }

  get highWatermark(): number {
    return this.#highWatermark
  }

  noteHighWatermark(highWatermark: number): void {
    this.#highWatermark = Math.min(highWatermark, this.#state.offsets.accepted)
  }

  /** `tieredOffset` returns the offset below which the tier has the log's records. */
  followTier(tieredOffset: () => number): void {
    this.#tieredOffset = tieredOffset
  }

  /**
   * Pauses compaction, and keeps the segments from `offset` on until a backup has copied them.
   * DeleteRecords still takes effect for clients. A full disk overrides the pin on the segments.
   */
  pinForBackup(offset: number): BackupPin {
    const pin: BackupPin = { offset, release: () => void this.#pins?.delete(pin) }
    this.#pins ??= new Set()
    this.#pins.add(pin)
    return pin
  }

  /** Compaction waits for repairs, because it would make lost records look like a normal gap. */
  get allowsCompaction(): boolean {
    return !this.#state.integrity.needsRepair && !this.#pins?.size
  }

  /** See `CleanableSegments.cleanableLimit`. */
  cleanableLimit(): number {
    const { active, offsets } = this.#state
    if (!this.allowsCompaction) return offsets.start
    const stable = this.#state.lastStableOffset(this.#highWatermark)
    // Stay below the recovery point, because recovery expects no gaps in the range it scans.
    return Math.min(stable, active.baseOffset, offsets.savedRecoveryPoint)
  }

  /** Returns a reason for each of the oldest segments that may be deleted. Throws StorageError. */
  deletable(nowMs: number, highWatermark: number, hold?: RetentionHold): DeletionReason[] {
    const { config, deps, offsets } = this.#state
    // Mutation test: copy-without-pin
    const pinned = deps.gate?.isFull ? [] : [...(this.#pins ?? [])].map(({ offset }) => offset)
    // Keep the segments at or above the recovery point (see `dropNeverSynced` in recovery.ts).
    const upTo = Math.min(highWatermark, offsets.savedRecoveryPoint, ...pinned)
    // The tier has what a tiered log deletes, and applies the hold itself.
    if (config.tier) return this.#expired(nowMs, 'local', upTo, this.#tieredOffset?.() ?? 0)
    const reasons = this.#expired(nowMs, 'total', upTo)
    if (hold === undefined) return reasons
    const expired = this.#state.segmentsFrom().slice(0, reasons.length)
    return reasons.slice(0, releasedCount(expired, hold, offsets.start))
  }

  /** The end of the expired segments, whether or not anything keeps them. Throws StorageError. */
  expiredOffset(nowMs: number, scope: Scope): number {
    const { offsets } = this.#state
    const { length } = this.#expired(nowMs, scope, offsets.accepted)
    return this.#state.segmentsFrom()[length - 1]?.nextOffset ?? offsets.start
  }

  /** Is equal for segments that expire at about the same time. Throws StorageError. */
  expiryStepOf(segment: CleanableSegment): number {
    const { isDeleted, retentionMs } = this.#state.config
    if (!isDeleted || retentionMs <= 0) return 0
    return Math.floor(this.#timeOf(segment, 'total') / (retentionMs * MERGED_SHARE))
  }

  /**
   * The end of the segments that may be merged with the one that has `offset`, as far as they are
   * within `bytesMax` of it. Throws StorageError.
   */
  mergeableTo(offset: number, bytesMax: number): number {
    this.#state.appendTimes.sample()
    let last = this.#state.segmentAt(offset)
    const step = this.expiryStepOf(last)
    const endPosition = last.logPosition + last.sizeBytes + bytesMax
    for (let { next } = last; next && next.logPosition < endPosition; { next } = next) {
      if (this.expiryStepOf(next) !== step) break
      last = next
    }
    return last.nextOffset
  }

  /**
   * The time from which a segment's retention counts: its last append, or its largest timestamp if
   * that is later. Throws StorageError.
   */
  #timeOf(segment: CleanableSegment, scope: Scope): number {
    const { baseOffset, nextOffset, maxTimestampMs } = segment
    const appendedMs = this.#state.appendTimes.latest(baseOffset, nextOffset)
    // A timestamp in the future must not keep records on the disk that the tier already has.
    if (appendedMs !== NO_APPEND_TIME) {
      if (scope === 'total') return Math.max(appendedMs, maxTimestampMs)
      // A mirror may date a topic's whole history by the copy, and that need not fit on the disk.
      const isHistory = this.isSuspended && maxTimestampMs >= 0
      return isHistory ? Math.min(appendedMs, maxTimestampMs) : appendedMs
    }
    const modifiedMs = () => this.#state.segmentAt(baseOffset).modifiedMs()
    if (maxTimestampMs < 0 && segment.sizeBytes > 0) return modifiedMs()
    return scope === 'local' ? Math.min(maxTimestampMs, modifiedMs()) : maxTimestampMs
  }

  /**
   * Like `#timeOf`, but a time in the future is lowered to the first later one that is not. It
   * would otherwise keep this segment and all after it.
   */
  #timeAt(segment: Segment, scope: Scope, nowMs: number): number {
    const { appendTimes, active, config } = this.#state
    const timeMs = this.#timeOf(segment, scope)
    if (!isFuture(timeMs, nowMs)) return timeMs
    const marks = appendTimes.between(segment.baseOffset, segment.nextOffset)
    const isMisdated =
      marks.some((mark) => isFuture(mark.timeMs, nowMs)) ||
      isFuture(segment.maxTimestampMs - config.timestampAfterMaxMs, nowMs)
    if (!isMisdated) return timeMs
    const laterMs = appendTimes.between(segment.nextOffset - 1).map((mark) => mark.timeMs)
    if (active.isEmpty) laterMs.push(active.modifiedMs())
    return laterMs.find((one) => one !== NO_APPEND_TIME && !isFuture(one, nowMs)) ?? timeMs
  }

  #expired(nowMs: number, scope: Scope, upTo: number, keptOffset?: number): DeletionReason[] {
    const { config, offsets } = this.#state
    const timeOf = (segment: Segment): number => this.#timeAt(segment, scope, nowMs)
    const limits = { nowMs, highWatermark: upTo, logStartOffset: offsets.start, timeOf }
    const applied = scope === 'local' ? { ...config, ...config.tier } : config
    // The tier has what the local log drops, and a restore may be waiting for the space.
    const keptFrom = this.isSuspended && scope === 'total' ? -1 : keptOffset
    return expiredSegments(this.#state.segmentsFrom(), applied, limits, keptFrom)
  }
}
