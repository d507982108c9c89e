/** Rebuilds a segment's indexes and the leader epochs from the records. */

import { assert } from '../../../base/assert.ts'
import { leaderEpochAt, maxTimestampAt } from '../../../base/wire/batch/batch-layout.ts'
import { replayBatch } from '../producers/producer-state.ts'
import { scanIntact, type VisitBatch } from '../segment/scan.ts'
import type { Segment } from '../segment/segment.ts'
import { SegmentIndexes } from '../segment/segment-indexes.ts'
import type { LogState } from './log-state.ts'
import { producersAt } from './rebuild-producers.ts'
import { markTruncation, trimIndexes } from './segment-files.ts'
import { examine } from './verification.ts'

/**
 * Rebuilds the leader epochs after their checkpoint was lost. The epochs of corrupt records cannot
 * be recovered, and if this replica led without them, its followers would truncate those records.
 * Any corrupt bytes are therefore reported like a truncation, so that the controller prefers
 * another leader.
 */
export async function rebuildEpochs(state: LogState): Promise<void> {
  const { epochs } = state
  epochs.clear()
  let corruptBytes = 0
  // The CRC does not cover a batch's epoch, so trust it only if the next batch's is not lower.
  let last = { epoch: -1, baseOffset: -1, lastOffset: -1 }
  let mayHideEpoch = false
  const segments = state.segmentsFrom(state.offsets.start)
  const visit: VisitBatch = (buffer, at, _end, _position, baseOffset, lastOffset) => {
    const epoch = leaderEpochAt(buffer, at)
    if (epoch < epochs.latest) return
    mayHideEpoch ||= last.epoch >= 0 && epoch !== last.epoch && baseOffset > last.lastOffset + 1
    epochs.assign(Math.min(last.epoch, epoch), last.baseOffset)
    last = { epoch, baseOffset, lastOffset }
  }
  let unreadableBytes = 0
  for (const segment of segments) {
    const bytes = await scanIntact(segment, 0, visit)
    if (bytes > 0) state.integrity.suspect(segment)
    if (segment.unreadableTo > 0) unreadableBytes += bytes
    else corruptBytes += bytes
  }
  // A wrong entry would make intact records look corrupt once they can be read again. Otherwise the
  // unreadable bytes are ordinary holes, which are reported too, and the log's end stays certain.
  if (mayHideEpoch || last.lastOffset + 1 < state.offsets.end) {
    for (const segment of segments) segment.checkReadable(0)
    corruptBytes += unreadableBytes
  }
  epochs.assign(last.epoch, last.baseOffset)
  epochs.truncateFromStart(state.offsets.start)
  if (corruptBytes > 0) await markTruncation(state, corruptBytes)
}

/** Rebuilds the offset, time and transaction indexes of a closed segment from its records. */
export async function rebuildSegment(state: LogState, segment: Segment): Promise<void> {
  assert(segment.state !== 'active', 'only a closed segment has its indexes rebuilt')
  // Running out of file descriptors must not interrupt the scan and leave partial indexes.
  const isPinned = !segment.isEmpty
  if (isPinned) segment.file.pin()
  try {
    await rebuildIndexes(state, segment)
  } finally {
    if (isPinned) segment.file.unpin()
  }
}

async function rebuildIndexes(state: LogState, segment: Segment): Promise<void> {
  const { deps } = state
  // Do not rebuild the indexes of a corrupt segment, because they would make the lost records look
  // like a compaction gap. The repair writes new indexes instead.
  const verification = await examine(state, segment)
  if (verification === undefined) return
  if (verification.holes.length > 0) {
    segment.indexes.needsRebuild = false
    return
  }
  const fields = { ...state.fields(), baseOffset: segment.baseOffset }
  if (segment.indexes.isSparse) {
    deps.logger.info('Indexing every batch of a compacted segment', {
      event: 'log.index_completed',
      ...fields,
    })
  } else {
    deps.probe.rebuiltIndexes++
    deps.logger.warn('Rebuilding the indexes of a segment from its records', {
      event: 'log.indexes_rebuilt',
      ...fields,
    })
  }
  const producers = await producersAt(state, segment.baseOffset)
  // Readers use the old indexes until the new ones are complete.
  const indexes = new SegmentIndexes(segment, { disk: deps.disk, shared: state.shared })
  indexes.clear()
  indexes.aborted.reset()
  let hasGaps = false
  let expected = segment.baseOffset
  await scanIntact(segment, 0, (buffer, at, end, position, base, last) => {
    const interval = state.config.indexIntervalBytes
    indexes.note(position, end - at, last, maxTimestampAt(buffer, at), interval)
    hasGaps ||= base > expected
    expected = last + 1
    const entry = replayBatch(producers, buffer, at, end, base, deps.clock.nowMs())
    if (entry !== undefined) indexes.aborted.push(entry)
  })
  indexes.needsRebuild = true
  segment.indexes = indexes
  state.onAbortsChanged()
  await trimIndexes(state, segment)
  segment.hasGaps = hasGaps || expected < segment.nextOffset
  segment.saveSealed()
  indexes.needsRebuild = false
}
