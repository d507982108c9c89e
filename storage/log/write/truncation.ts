/**
 * Log truncation, which a follower needs when its log diverges from a new leader's.
 *
 * Invariants: the recovery point is lowered durably before anything is removed, and the removal is
 * durable before the log is written again. Otherwise a crash could mix old and new records.
 */

import { assert } from '../../../base/assert.ts'
import { isShortage } from '../../../base/errors.ts'
import { LEADER_EPOCHS } from '../files/checkpoints.ts'
import type { Segment } from '../segment/segment.ts'
import type { LogState } from '../state/log-state.ts'
import { rebuildProducers } from '../state/rebuild-producers.ts'
import {
  makeFile,
  makeGapsDurable,
  removeIfThere,
  removeSegment,
  saveActiveIndexes,
  snapshotOffsets,
  snapshotPath,
  trimIndexes,
  unmarkStale,
} from '../state/segment-files.ts'

/** Assumed maximum size of a misdirected write: one block, or the few a device writes together. */
export const MISPLACED_BYTES = 64 * 1024

/**
 * Returns the offset up to which a log that is corrupt or truncated at `offset` can be trusted. The
 * batches just before it may be misdirected writes from another log, which pass every check.
 */
export function trustedEnd(state: LogState, offset: number): number {
  const { offsets } = state
  if (offset <= offsets.start) return offsets.start
  const segment = state.segmentAt(offset - 1)
  segment.verifyIndexes()
  const { position } = segment.find(offset)
  const index = segment.indexes.offsets
  const entry = position < MISPLACED_BYTES ? -1 : index.floorOfPosition(position - MISPLACED_BYTES)
  const relativeOffset = entry < 0 ? 0 : index.offsetAt(entry) + 1
  return Math.max(offsets.start, segment.baseOffset + relativeOffset)
}

/**
 * Performs a prepared truncation. It retries while disk space or file descriptors are short, so any
 * rejection is a permanent failure that leaves the log unusable.
 */
export type Truncation = () => Promise<void>

/**
 * Prepares to truncate the log. The caller holds the log's lock and has written all buffered
 * batches. A rejection leaves the records unchanged, so the caller may release the lock and try
 * again later.
 */
export async function prepareTruncation(state: LogState, offset: number): Promise<Truncation> {
  // Retention may have deleted the segment while this call waited for the lock.
  if (offset < state.first.baseOffset) return prepareFullTruncation(state, offset)
  const segment = state.segmentAt(offset)
  const found = segment.find(offset)
  // The offset may be past the segment's last batch, or inside a corrupt range.
  if (found.outcome === 'damaged' && found.endBefore < offset) segment.checkReadable(found.position)
  const endOffset = found.endBefore
  const position = endOffset === segment.baseOffset ? 0 : found.position
  assert(endOffset <= offset, 'a truncation keeps nothing past its offset')
  state.rewrites.announce('truncation')
  await lowerCheckpoints(state, endOffset)
  return () => truncateSegment(state, segment, position, endOffset)
}

async function truncateSegment(
  state: LogState,
  segment: Segment,
  position: number,
  endOffset: number,
): Promise<void> {
  const { retries, deps } = state
  await retries.run(() => {
    segment.load()
    segment.become('active')
  })
  deps.logger.debug('Truncating a log', {
    event: 'log.truncated',
    ...state.fields(),
    offset: endOffset,
  })
  state.offsets.beginTruncation(endOffset)
  const later = state.segmentsFrom(segment.baseOffset).slice(1)
  state.replaceSegments(later)
  await retries.run(async () => {
    for (const one of later.toReversed()) await removeSegment(state, one)
    await removeSnapshots(state, endOffset)
    await rewindIndexes(state, segment, position, endOffset)
    await trimIndexes(state, segment)
    if (segment.isEmpty) makeFile(state, segment)
    await state.names.sync()
    if (position < segment.acceptedBytes) await segment.file.sync(position)
  })
  segment.shorten(position, endOffset)
  await retries.run(async () => {
    segment.recountTimestamp()
    if (!segment.hasGaps || segment.isEmpty) return
    await makeGapsDurable(state, segment)
    await state.names.sync()
  })
  await settle(state, endOffset)
  saveActiveIndexes(state)
}

/** Reads the indexes on the thread pool first, since many logs may be truncated together. */
function rewindIndexes(
  state: LogState,
  segment: Segment,
  position: number,
  endOffset: number,
): Promise<void> {
  return state.shared.coldLookups.run(async () => {
    await segment.checkIndexes()
    segment.indexes.rewind(position, endOffset - 1, endOffset)
  })
}

/** Like `prepareTruncation`, but empties the log, which then continues at `offset`. */
export async function prepareFullTruncation(state: LogState, offset: number): Promise<Truncation> {
  assert(Number.isSafeInteger(offset) && offset >= 0)
  state.rewrites.announce('truncation')
  await lowerCheckpoints(state, 0)
  return () => truncateFully(state, offset)
}

/** Empties the log. Readers see it as empty immediately. */
async function truncateFully(state: LogState, offset: number): Promise<void> {
  const { retries } = state
  const { logger } = state.deps
  logger.info('Truncating a log fully', { event: 'log.truncated_fully', ...state.fields(), offset })
  const old = state.segmentsFrom()
  const fresh = state.emptySegment(offset)
  state.replaceSegments(old, fresh)
  state.offsets.reset(offset, offset)
  state.epochs.clear()
  state.appendTimes.dropFrom(0)
  // Delete the oldest segment first. Recovery quarantines segments whose predecessors are missing,
  // so after a crash the log has either all its records or none. A log without checkpoints cannot
  // detect missing predecessors, so it deletes the newest first and a crash leaves a prefix.
  const order = state.shared.checkpoints === undefined ? old.toReversed() : old
  for (const [i, segment] of order.entries()) {
    await retries.run(() => removeSegment(state, segment))
    if (i === 0) await retries.run(() => state.names.sync())
  }
  await retries.run(async () => {
    await removeSnapshots(state, -1)
    await state.names.sync()
    makeFile(state, fresh)
    await state.names.sync()
  })
  await settle(state, offset)
  await retries.run(() => state.tombstones.reset())
  await retries.run(() => state.shared.checkpoints?.restart(state.directory, offset))
  state.offsets.checkpointsRestarted()
}

async function lowerCheckpoints(state: LogState, offset: number): Promise<void> {
  await state.shared.checkpoints?.lower(state.directory, offset)
  // Lower these only now, because a checkpoint in flight may have raised them in the meantime.
  state.offsets.checkpointsLowered(offset)
}

async function settle(state: LogState, endOffset: number): Promise<void> {
  state.offsets.finishTruncation()
  state.epochs.truncateFromEnd(endOffset)
  await state.retries.run(() => replaceEpochs(state))
  await state.retries.run(() => state.appendTimes.settle(true))
  await state.retries.run(() => unmarkStale(state, endOffset))
  await state.retries.run(() => rebuildProducers(state))
}

/**
 * Saves the leader epoch checkpoint without the truncated epochs. On a full disk the file is
 * removed instead, because waiting for space would also block the retention that frees it. The next
 * checkpoint writes the file again, and a startup without it reads the epochs from the records.
 */
async function replaceEpochs(state: LogState): Promise<void> {
  try {
    await state.saveEpochs()
  } catch (error) {
    if (!isShortage(error) || error.code !== 'ENOSPC') throw error
    await removeIfThere(state, `${state.directory}/${LEADER_EPOCHS}`)
    await state.names.sync()
  }
}

async function removeSnapshots(state: LogState, above: number): Promise<void> {
  for (const offset of await snapshotOffsets(state)) {
    if (offset > above) await removeIfThere(state, snapshotPath(state, offset))
  }
  state.snapshots.onTruncated(above)
}
