/** Rebuilds the state that was derived across a hole (stale-markers.ts), once the hole is gone. */

import { Producers } from '../producers/producer-state.ts'
import type { AbortedEntry } from '../producers/transaction-index.ts'
import type { Segment } from '../segment/segment.ts'
import { INDEX_SUFFIXES } from '../segment/segment-indexes.ts'
import type { LogState } from './log-state.ts'
import { producersAt } from './rebuild-producers.ts'
import {
  removeIfThere,
  snapshotOf,
  snapshotOffsets,
  snapshotPath,
  syncFile,
  trimIndexes,
} from './segment-files.ts'
import { markStale, unmarkStale } from './stale-markers.ts'
import { replayTransactions } from './transaction-state.ts'
import { examine } from './verification.ts'

/** Whether the hole behind some stale state is gone, so that the state can be rebuilt. */
export function canRederive(state: LogState): boolean {
  return state.staleOffsets.some((offset) => intactStart(state, offset) !== undefined)
}

/** The segment from which the state is rebuilt for a marker, unless it is still damaged. */
function intactStart(state: LogState, offset: number): Segment | undefined {
  const segment = state.segmentAt(Math.max(offset, state.offsets.start))
  return state.integrity.damagedSegments.includes(segment) ? undefined : segment
}

/**
 * Rebuilds the producer snapshots, transaction indexes and in-memory producer state wherever they
 * are stale. The log must not accept appends meanwhile. Rejects with StorageError.
 */
export async function rederive(state: LogState): Promise<void> {
  for (const offset of state.staleOffsets) {
    const first = intactStart(state, offset)
    if (first === undefined || !state.staleOffsets.includes(offset)) continue
    await state.finishReplay()
    if (offset < state.offsets.start) await forgetBefore(state, first)
    const damaged = await rederiveFrom(state, first)
    if (damaged !== undefined) await markStale(state, damaged.baseOffset)
    const endOffset = damaged?.baseOffset ?? Number.POSITIVE_INFINITY
    await unmarkStale(state, Math.min(offset, first.baseOffset), endOffset)
    // Other transactions may now be known to be open at its holes.
    if (damaged !== undefined) await examine(state, damaged)
  }
}

/** Deleted records cannot be repaired, so the state starts empty, as that of a new replica does. */
async function forgetBefore(state: LogState, first: Segment): Promise<void> {
  const { start, savedStart } = state.offsets
  // A crash must not bring back records whose transactions are forgotten.
  if (start > savedStart) await state.shared.checkpoints?.saveStart(state.directory, start)
  const nothing = await snapshotOf(state, new Producers())
  await state.deps.disk.replaceFile(snapshotPath(state, first.baseOffset), nothing)
}

/** Stops at the next damaged segment, if there is one, and returns it. */
async function rederiveFrom(state: LogState, first: Segment): Promise<Segment | undefined> {
  const { disk } = state.deps
  const producers = await producersAt(state, first.baseOffset)
  const snapshots = await snapshotOffsets(state)
  for (const segment of state.segmentsFrom(first.baseOffset)) {
    if (state.integrity.damagedSegments.includes(segment)) return segment
    const { aborted, isWhole } = await replayTransactions(state, segment, [], producers)
    if (!isWhole) {
      state.integrity.suspect(segment)
      return segment
    }
    await state.inSlices(producers.expire(state.shared.producersExpiredToMs()))
    await replaceAborted(state, segment, aborted)
    for (const offset of snapshots) {
      const isInside = offset > segment.baseOffset && offset < segment.nextOffset
      if (isInside) await removeIfThere(state, snapshotPath(state, offset))
    }
    await disk.replaceFile(
      snapshotPath(state, segment.nextOffset),
      await snapshotOf(state, producers),
    )
  }
  state.snapshots.onSaved(state.offsets.end, state.active.isEmpty ? 'kept' : 'repair')
  await state.names.sync()
  producers.forgetDecided(state.offsets.end)
  state.producers.clear()
  state.producers.replaceWith(producers, state.first.baseOffset, state.offsets.end)
  return undefined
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
