/**
 * Detects deleted segment files when a log is opened. The `.sums` file of a closed segment records
 * the offset at which the segment ends, and compaction preserves that offset. A segment that ends
 * before the next one begins therefore proves a loss, even in a compacted log.
 */

import type { Segment } from '../segment/segment.ts'
import { storedSums } from '../segment/segment-indexes.ts'
import type { LogOptions, LogState } from '../state/log-state.ts'

/** Inserts a placeholder for each lost range, and reports files that have become shorter. */
export function findMissingSegments(state: LogState, options: LogOptions): void {
  const segments: Segment[] = []
  const first = state.segments[0]!
  const { logStartOffset, recoveryPoint } = options
  // Check that the first records were really lost, because retention on a full disk may delete
  // segments without saving the new log start offset.
  const hadFront = state.isFrontLost && state.epochs.at(logStartOffset) >= 0
  if (hadFront && first.baseOffset > logStartOffset && first.baseOffset <= recoveryPoint) {
    segments.push(placeholder(state, logStartOffset, first.baseOffset))
    state.logStartOffset = logStartOffset
    state.isFrontLost = false
  }
  for (const segment of state.segments) {
    segments.push(segment)
    // After the recovery point, a power loss explains missing data.
    if (!segment.isSealed || segment.nextOffset > recoveryPoint) continue
    const sums = storedSums(segment, state.deps.disk)
    if (sums === undefined) {
      if (state.mayHaveGaps) state.corruption.suspect(segment)
      continue
    }
    const { nextOffset } = segment
    if (sums.logBytes > segment.writtenBytes) state.corruption.suspect(segment)
    const isComplete = sums.logBytes === segment.writtenBytes
    if (!isComplete || sums.nextOffset <= segment.baseOffset) continue
    // Mutation test: missing-segment-is-gap
    if (sums.nextOffset >= nextOffset) continue
    segment.nextOffset = sums.nextOffset
    segments.push(placeholder(state, sums.nextOffset, nextOffset))
  }
  state.segments = segments
}

/** A closed segment without a file, which stands for lost offsets until they are repaired. */
export function placeholder(state: LogState, fromOffset: number, toOffset: number): Segment {
  const segment = state.newSegment(fromOffset)
  segment.startEmpty(state.deps.clock.nowMs())
  segment.nextOffset = toOffset
  segment.isSealed = true
  segment.isMissing = true
  segment.areIndexesDurable = true
  state.deps.probe.corruptSegments++
  state.corruption.suspect(segment)
  return segment
}
