/**
 * Producer state and transaction indexes are derived from the records. If they were derived while
 * a segment had a hole, they have to be derived again once the hole is filled.
 */

import { producerIdAt } from '../../../base/wire/batch/batch-layout.ts'
import { Producers, replayBatch } from '../producers/producer-state.ts'
import type { AbortedEntry } from '../producers/transaction-index.ts'
import type { CorruptRange } from '../segment/corrupt-ranges.ts'
import type { Segment } from '../segment/segment.ts'
import { INDEX_SUFFIXES } from '../segment/segment-indexes.ts'
import type { LogState } from './log-state.ts'
import { producersAt, scanForReplay } from './rebuild-producers.ts'
import {
  loadSnapshot,
  removeIfThere,
  snapshotOf,
  snapshotOffsets,
  snapshotPath,
  syncFile,
  trimIndexes,
} from './segment-files.ts'
import { markStale, unmarkStale } from './stale-markers.ts'

export interface Replayed {
  /** The state at the end of the segment. */
  readonly producers: Producers
  /** The producers that have a batch in the segment. */
  readonly producerIds: ReadonlySet<number>
  readonly aborted: AbortedEntry[]
  /**
   * For each hole that starts while a transaction is open: the offsets from the start of the oldest
   * open transaction to the hole.
   */
  readonly undecided: CorruptRange[]
  readonly isWhole: boolean
}

/** Replays the intact batches of a segment. Rejects with StorageError. */
export async function replayTransactions(
  state: LogState,
  segment: Segment,
  holes: readonly CorruptRange[],
  before?: Producers,
): Promise<Replayed> {
  const producers = before ?? (await producersAt(state, segment.baseOffset))
  const seenMs = segment.modifiedMs()
  const producerIds = new Set<number>()
  const aborted: AbortedEntry[] = []
  const undecided: CorruptRange[] = []
  let passed = 0
  const passHoles = (offset: number) => {
    for (; passed < holes.length && holes[passed]!.toOffset <= offset; passed++) {
      const fromOffset = producers.firstOpenOffset
      const toOffset = holes[passed]!.fromOffset
      if (fromOffset !== undefined) undecided.push({ fromOffset, toOffset })
    }
  }
  const range = { position: 0, upTo: state.offsets.accepted }
  const isWhole = await scanForReplay(segment, range, (buffer, at, end, _from, baseOffset) => {
    passHoles(baseOffset)
    const producerId = producerIdAt(buffer, at)
    if (producerId >= 0) producerIds.add(producerId)
    const entry = replayBatch(producers, buffer, at, end, baseOffset, seenMs)
    if (entry !== undefined) aborted.push(entry)
  })
  passHoles(Number.MAX_SAFE_INTEGER)
  return { producers, producerIds, aborted, undecided, isWhole }
}

/** Adds the entries of `known` whose markers are in one of the ranges, and so were not replayed. */
export function withLostMarkers(
  replayed: readonly AbortedEntry[],
  known: readonly AbortedEntry[],
  ranges: readonly CorruptRange[],
): AbortedEntry[] {
  // Prefer the existing index entry, which has the transaction's true first offset.
  const byMarker = new Map(known.map((entry) => [entry.lastOffset, entry]))
  const lost = known.filter(({ lastOffset }) => {
    return ranges.some(({ fromOffset, toOffset }) => {
      return fromOffset <= lastOffset && lastOffset < toOffset
    })
  })
  const found = replayed.map((entry) => byMarker.get(entry.lastOffset) ?? entry)
  return [...found, ...lost].sort((a, b) => a.lastOffset - b.lastOffset)
}

/**
 * Whether the producer state and transaction indexes after a repaired segment may be wrong even if
 * no marker says so, as after a release that wrote none.
 */
export async function isLaterStateStale(
  state: LogState,
  segment: Segment,
  replayed: Replayed,
): Promise<boolean> {
  if (replayed.producerIds.size === 0) return false
  // A compacted log is always rebuilt. The donor's copy may contain aborted records that local
  // compaction has already removed, along with their transaction index entries.
  if (state.mayHaveGaps) return true
  const stored = new Producers()
  if (!(await loadSnapshot(state, segment.nextOffset, stored))) return true
  return [...replayed.producerIds].some((id) => {
    const [actual, expected] = [stored.get(id), replayed.producers.get(id)]
    return (
      actual?.epoch !== expected?.epoch ||
      actual?.transactionStart !== expected?.transactionStart ||
      actual?.lastSequence !== expected?.lastSequence
    )
  })
}

/** Whether a marker remains at `offset` although its segment is no longer damaged. */
export function canRederive(state: LogState, offset: number): boolean {
  const segment = state.segmentAt(offset)
  const isBeforeStart = segment !== state.active && segment.nextOffset <= state.offsets.start
  const isDeleted = offset < segment.baseOffset || isBeforeStart
  const isDamaged = state.integrity.damagedSegments.includes(segment)
  return state.staleOffsets.includes(offset) && !isDeleted && !isDamaged
}

/**
 * Rebuilds the producer snapshots, transaction indexes and in-memory producer state wherever they
 * are stale. The log must not accept appends meanwhile. Rejects with StorageError.
 */
export async function rederive(state: LogState): Promise<void> {
  for (const offset of state.staleOffsets) {
    if (!canRederive(state, offset)) continue
    await state.finishReplay()
    const first = state.segmentAt(offset)
    const endOffset = (await rederiveFrom(state, first))?.baseOffset
    if (endOffset !== undefined) await markStale(state, endOffset)
    await unmarkStale(state, first.baseOffset, endOffset ?? Number.POSITIVE_INFINITY)
  }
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
