/**
 * Detects deleted segment files when a log is opened. The `.sums` file of a closed segment records
 * the offset at which the segment ends, and compaction preserves that offset. A segment that ends
 * before the next one begins therefore proves a loss, even in a compacted log.
 */

import type { Slices } from '../../../base/slices.ts'
import type { Segment } from '../segment/segment.ts'
import type { LogState } from '../state/log-state.ts'

/**
 * Loads the `.sums` file of each closed segment. Inserts a placeholder for each lost range, and
 * reports files that have become shorter.
 */
export async function findMissingSegments(state: LogState, slices: Slices): Promise<void> {
  for (const segment of state.segmentsFrom()) {
    if (slices.isOver()) await slices.rest()
    // After the recovery point, a power loss explains missing data.
    if (segment.state !== 'sealed' || segment.nextOffset > state.offsets.savedRecoveryPoint)
      continue
    const sums = segment.indexes.storedSums()
    if (sums === undefined) {
      if (state.mayHaveGaps) state.integrity.suspect(segment)
      continue
    }
    const { nextOffset } = segment
    if (sums.logBytes > segment.acceptedBytes) state.integrity.suspect(segment)
    const isComplete = sums.logBytes === segment.acceptedBytes
    if (isComplete) segment.indexes.load(sums)
    segment.indexes.shrink()
    if (!isComplete || sums.nextOffset <= segment.baseOffset) continue
    // Mutation test: missing-segment-is-gap
    if (sums.nextOffset >= nextOffset) continue
    segment.nextOffset = sums.nextOffset
    state.replaceSegments([segment], segment, placeholder(state, sums.nextOffset, nextOffset))
  }
}

/** A closed segment without a file, which stands for lost offsets until they are repaired. */
export function placeholder(state: LogState, fromOffset: number, toOffset: number): Segment {
  const segment = state.emptySegment(fromOffset)
  segment.nextOffset = toOffset
  segment.become('missing')
  segment.indexes.isDurable = true
  state.deps.probe.corruptSegments++
  state.integrity.suspect(segment)
  return segment
}
