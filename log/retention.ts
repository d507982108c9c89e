/** Pure functions that decide when segments are deleted by retention and when they roll. */
import { assert } from '../base/assert.ts'
import type { LogConfig } from './config.ts'

export interface SegmentFacts {
  readonly baseOffset: number
  /** First offset after the segment. */
  readonly nextOffset: number
  readonly sizeBytes: number
  /** Largest record timestamp, or the file's modification time if there is none. */
  readonly largestTimestampMs: number
}

/** `compaction` means that several segments were merged into one. */
export type DeletionReason = 'time' | 'size' | 'start_offset' | 'compaction'

/**
 * Returns a deletion reason for each of the oldest segments, up to the first one that is retained.
 * Nothing above the high watermark is deleted. The active segment expires if all its records are
 * too old or `retentionBytes` is 0; the log then rolls before deleting it.
 */
export function expiredSegments(
  segments: readonly SegmentFacts[],
  config: LogConfig,
  limits: { nowMs: number; highWatermark: number; logStartOffset: number },
): DeletionReason[] {
  assert(segments.length > 0, 'a log has a segment')
  const reasons: DeletionReason[] = []
  let excessBytes = -config.retentionBytes
  for (const segment of segments) excessBytes += segment.sizeBytes
  for (const segment of segments) {
    const isActive = reasons.length === segments.length - 1
    if (segment.nextOffset > limits.highWatermark) break
    // A closed segment can be empty after compaction, and is deleted.
    if (isActive && segment.sizeBytes === 0) break
    const isBelowStart = !isActive && segment.nextOffset <= limits.logStartOffset
    const isOld =
      config.isDeleted &&
      config.retentionMs >= 0 &&
      limits.nowMs - segment.largestTimestampMs > config.retentionMs
    const isExcess =
      config.isDeleted && config.retentionBytes >= 0 && excessBytes - segment.sizeBytes >= 0
    if (!isBelowStart && !isOld && !isExcess) break
    excessBytes -= segment.sizeBytes
    reasons.push(isBelowStart ? 'start_offset' : isOld ? 'time' : 'size')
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
