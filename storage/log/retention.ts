/** Pure functions that decide when segments are deleted by retention and when they roll. */
import { assert } from '../../base/assert.ts'
import type { LogConfig } from './config.ts'

export interface SegmentFacts {
  readonly baseOffset: number
  /** First offset after the segment. */
  readonly nextOffset: number
  readonly sizeBytes: number
}

/** `compaction` means that several segments were merged into one. */
export type DeletionReason = 'time' | 'size' | 'start_offset' | 'compaction'

/** Clocks that are right differ by far less. */
const SKEW_MAX_MS = 3_600_000

/**
 * Whether a time can only have come from a wrong clock. That may also be the present one, so such a
 * time is never overwritten (decision 59).
 */
export const isFuture = (timeMs: number, nowMs: number): boolean => timeMs - nowMs > SKEW_MAX_MS

/** Whether the oldest records have expired, if `remainingBytes` would be left without them. */
export function isExpired(
  { isDeleted, retentionMs, retentionBytes }: LogConfig,
  ageMs: number,
  remainingBytes: number,
): 'time' | 'size' | undefined {
  if (isDeleted && retentionMs >= 0 && ageMs > retentionMs) return 'time'
  return isDeleted && retentionBytes >= 0 && remainingBytes >= retentionBytes ? 'size' : undefined
}

/** Keeps segments that retention would delete, because their records are still needed. */
export interface RetentionHold {
  /** The records from this offset on are kept. */
  readonly offset: number
  /** Set if the held records will be appended again, for which they need a new segment. */
  readonly isMovable?: true
  /** Set while the held segments have many records that are no longer needed. */
  readonly thinning?: Thinning | undefined
  /** Receives the expired segments that are kept. */
  onHeld(segments: readonly HeldSegment[]): void
}

/** Asks the cleaner to remove the records below `endOffset` that a hold does not need. */
export interface Thinning {
  readonly endOffset: number
  /** Returns the offsets that stay. Control records other than transaction markers never do. */
  neededIn(batch: Buffer): Promise<ReadonlySet<number>>
  onDone(): void
}

export type HeldSegment = Pick<SegmentFacts, 'nextOffset' | 'sizeBytes'>

/** Returns how many of the `expired` oldest segments may be deleted despite a hold. */
export function releasedCount(
  expired: readonly HeldSegment[],
  hold: RetentionHold,
  logStartOffset: number,
): number {
  const keptOffset = Math.max(hold.offset, logStartOffset)
  const held = expired.filter(({ nextOffset }) => nextOffset > keptOffset)
  hold.onHeld(held.map(({ nextOffset, sizeBytes }) => ({ nextOffset, sizeBytes })))
  return expired.length - held.length
}

/**
 * Returns a deletion reason for each of the oldest segments, up to the first one that is retained.
 * Nothing above the high watermark is deleted. The active segment expires if all its records are
 * too old or `retentionBytes` is 0; the log then rolls before deleting it. Records from
 * `keptOffset` on do not expire.
 */
export function expiredSegments<T extends SegmentFacts>(
  segments: readonly T[],
  config: LogConfig,
  limits: {
    nowMs: number
    highWatermark: number
    logStartOffset: number
    timeOf(segment: T): number
  },
  keptOffset = Number.POSITIVE_INFINITY,
): DeletionReason[] {
  assert(segments.length > 0, 'a log has a segment')
  const reasons: DeletionReason[] = []
  let remainingBytes = 0
  for (const segment of segments) remainingBytes += segment.sizeBytes
  for (const segment of segments) {
    const isActive = reasons.length === segments.length - 1
    if (segment.nextOffset > limits.highWatermark) break
    // A closed segment can be empty after compaction, and is deleted.
    if (isActive && segment.sizeBytes === 0) break
    const isBelowStart = !isActive && segment.nextOffset <= limits.logStartOffset
    remainingBytes -= segment.sizeBytes
    const ageMs = limits.nowMs - limits.timeOf(segment)
    const isKept = segment.nextOffset > keptOffset
    const expiry = isKept ? undefined : isExpired(config, ageMs, remainingBytes)
    const reason = isBelowStart ? 'start_offset' : expiry
    if (reason === undefined) break
    reasons.push(reason)
  }
  return reasons
}

/**
 * The age at which a segment rolls: `segmentMs` minus a jitter that is fixed per segment.
 * `maxCompactionLagMs` also limits it, because only closed segments can be compacted.
 */
export function rollAfterMs(config: LogConfig, topic: string, baseOffset: number): number {
  const { segmentMs, segmentJitterMs, isCompacted, maxCompactionLagMs } = config
  const mayReach = isCompacted && maxCompactionLagMs > 0
  const limitMs = mayReach ? Math.min(segmentMs, maxCompactionLagMs) : segmentMs
  if (segmentJitterMs <= 0 || limitMs < 1) return limitMs
  let hash = 2_166_136_261
  for (const char of `${topic}/${baseOffset}`) {
    hash = Math.imul(hash ^ char.charCodeAt(0), 16_777_619)
  }
  const jitterMs = (hash >>> 0) % Math.min(segmentJitterMs, limitMs, 4_294_967_295)
  return Math.max(1, limitMs - jitterMs)
}
