/**
 * Derives the producer snapshots, transaction indexes and producer state again, where an `N.stale`
 * file says that they were derived across a hole. This happens only while a log is being opened.
 */

import { Producers } from '../producers/producer-state.ts'
import type { AbortedEntry } from '../producers/transaction-index.ts'
import type { Segment } from '../segment/segment.ts'
import { INDEX_SUFFIXES } from '../segment/segment-indexes.ts'
import type { LogState } from '../state/log-state.ts'
import { producersAt, replayTransactions } from '../state/rebuild-producers.ts'
import {
  markStale,
  removeIfThere,
  snapshotOf,
  snapshotOffsets,
  snapshotPath,
  syncFile,
  trimIndexes,
  unmarkStale,
} from '../state/segment-files.ts'
import { examine } from '../state/verification.ts'

/** Leaves the state stale from the next hole on. Rejects with StorageError. */
export async function deriveStaleState(state: LogState): Promise<void> {
  for (let offset = state.derivableFrom; offset !== undefined; offset = state.derivableFrom) {
    await state.finishReplay()
    const first = state.segmentAt(Math.max(offset, state.offsets.start))
    if (offset < state.offsets.start) await forgetBefore(state, first)
    const damaged = await replayFrom(state, first)
    if (damaged !== undefined) await markStale(state, damaged.baseOffset)
    await unmarkStale(state, Math.min(offset, first.baseOffset), damaged?.baseOffset)
    if (damaged === undefined) return
    // Other transactions may now be known to be open at its holes.
    await examine(state, damaged)
    if (!state.integrity.damagedSegments.includes(damaged)) return
  }
}

/**
 * Deleted records cannot be repaired, so the state starts empty, as that of a new replica does. The
 * earlier snapshots are emptied too, because a replay may fall back to them.
 */
async function forgetBefore(state: LogState, { baseOffset }: Segment): Promise<void> {
  const earlier = (await snapshotOffsets(state)).filter((offset) => offset < baseOffset)
  for (const offset of [...earlier, baseOffset]) await saveSnapshot(state, offset, new Producers())
}

/** Stops at the next damaged segment, if there is one, and returns it. */
async function replayFrom(state: LogState, first: Segment): Promise<Segment | undefined> {
  const producers = await producersAt(state, first.baseOffset)
  const snapshots = await snapshotOffsets(state)
  for (const segment of state.segmentsFrom(first.baseOffset)) {
    if (state.integrity.damagedSegments.includes(segment)) return segment
    const { aborted, isWhole } = await replayTransactions(state, segment, [], producers)
    if (!isWhole) return segment
    await state.inSlices(producers.expire(state.shared.producersExpiredToMs()))
    await replaceAborted(state, segment, aborted)
    for (const offset of snapshots) {
      const isInside = offset > segment.baseOffset && offset < segment.nextOffset
      if (isInside) await removeIfThere(state, snapshotPath(state, offset))
    }
    await saveSnapshot(state, segment.nextOffset, producers)
  }
  state.snapshots.onSaved(state.offsets.end, state.active.isEmpty ? 'kept' : 'checkpoint')
  await state.names.sync()
  state.producers.clear()
  state.producers.replaceWith(producers, state.first.baseOffset, state.offsets.end)
  return undefined
}

async function saveSnapshot(state: LogState, offset: number, producers: Producers): Promise<void> {
  await state.deps.disk.replaceFile(snapshotPath(state, offset), await snapshotOf(state, producers))
}

async function replaceAborted(
  state: LogState,
  segment: Segment,
  aborted: AbortedEntry[],
): Promise<void> {
  segment.load()
  if (JSON.stringify(segment.indexes.aborted.all()) === JSON.stringify(aborted)) return
  segment.indexes.aborted.replace(aborted)
  state.onAbortsChanged()
  // If the save fails, maintenance repeats it.
  segment.indexes.needsRebuild = true
  await trimIndexes(state, segment)
  segment.indexes.save()
  for (const suffix of INDEX_SUFFIXES) await syncFile(state, segment.stem + suffix)
  await state.names.sync()
  segment.indexes.isDurable = segment.state !== 'active'
  if (segment.hasGaps) segment.indexes.gapsRecord = 'durable'
  segment.indexes.needsRebuild = false
}
