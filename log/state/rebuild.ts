/**
 * Rebuilds indexes, producer state and leader epochs from the records, skipping corrupt batches.
 */
import { assert } from '../../base/assert.ts'
import { leaderEpochAt, maxTimestampAt } from '../../wire/batch/batch-layout.ts'
import { allOf } from '../concurrency.ts'
import { encodeSnapshot } from '../producers/producer-snapshot.ts'
import { Producers, replayBatch } from '../producers/producer-state.ts'
import type { AbortedEntry } from '../producers/transaction-index.ts'
import { scanIntact } from '../segment/scan.ts'
import { Found, type Segment } from '../segment/segment.ts'
import type { LogState } from './log-state.ts'
import {
  loadSnapshot,
  removeIndexes,
  snapshotOffsets,
  snapshotPath,
  syncFile,
} from './segment-files.ts'
import { markTruncation } from './truncated-end.ts'

/**
 * Rebuilds the leader epochs after their checkpoint was lost. The epochs of corrupt records cannot
 * be recovered, and if this replica led without them, its followers would truncate those records.
 * Any corrupt bytes are therefore reported like a truncation, so that the controller prefers
 * another leader.
 */
export async function rebuildEpochs(state: LogState): Promise<void> {
  const { deps, epochs } = state
  deps.probe.rebuiltCheckpoints++
  deps.logger.warn('Rebuilding the leader epoch cache from the records', {
    event: 'log.epochs_rebuilt',
    ...state.fields(),
  })
  epochs.clear()
  let corruptBytes = 0
  // The CRC does not cover a batch's epoch, so trust it only if the next batch's is not lower.
  let last = { epoch: -1, baseOffset: -1 }
  for (const segment of state.segmentsFrom(state.logStartOffset)) {
    corruptBytes += await scanIntact(segment, 0, (buffer, at, _end, _position, baseOffset) => {
      const epoch = leaderEpochAt(buffer, at)
      if (epoch < epochs.latest) return
      epochs.assign(Math.min(last.epoch, epoch), last.baseOffset)
      last = { epoch, baseOffset }
    })
  }
  epochs.assign(last.epoch, last.baseOffset)
  epochs.truncateFromStart(state.logStartOffset)
  if (corruptBytes === 0) return
  await markTruncation(state, state.cutBytes + corruptBytes)
  state.cutBytes += corruptBytes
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
  const verification = await state.corruption.verify(segment)
  if (verification === undefined) return
  if (verification.holes.length > 0) {
    segment.indexes.needsRebuild = false
    return
  }
  deps.probe.rebuiltIndexes++
  deps.logger.warn('Rebuilding the indexes of a segment from its records', {
    event: 'log.indexes_rebuilt',
    ...state.fields(),
    baseOffset: segment.baseOffset,
  })
  const producers = await producersAt(state, segment.baseOffset)
  const { nextOffset } = segment
  await removeIndexes(state, segment)
  segment.indexes.clear()
  segment.hasGaps = false
  const aborted: AbortedEntry[] = []
  let expected = segment.baseOffset
  await scanIntact(segment, 0, (buffer, at, end, position, base, last) => {
    const interval = state.config.indexIntervalBytes
    segment.indexes.note(position, end - at, last, maxTimestampAt(buffer, at), interval)
    if (base > expected) segment.hasGaps = true
    expected = last + 1
    const entry = replayBatch(producers, buffer, at, end, base, deps.clock.nowMs())
    if (entry !== undefined) aborted.push(entry)
  })
  if (expected < nextOffset) segment.hasGaps = true
  segment.indexes.aborted = aborted
  segment.indexes.mayLackAborts = false
  segment.indexes.needsRebuild = true
  segment.saveSealed()
  segment.indexes.needsRebuild = false
}

/** Computes the producer state at `offset` from the newest usable snapshot and later records. */
export async function producersAt(
  state: LogState,
  offset: number,
  producers = new Producers(),
  snapshots: readonly number[] = snapshotOffsets(state),
): Promise<Producers> {
  const nowMs = state.deps.clock.nowMs()
  let from = state.first.baseOffset
  for (const snapshot of snapshots.toReversed()) {
    if (snapshot > offset || snapshot < from) continue
    if (!loadSnapshot(state, snapshot, producers)) continue
    // Skip a snapshot with an open transaction if compaction may have removed the marker that ends
    // it. The transaction would otherwise stay open forever.
    if (snapshot < state.tombstones.from && producers.firstOpenOffset !== undefined) {
      producers.clear()
      continue
    }
    from = snapshot
    break
  }
  const found = new Found()
  for (const segment of state.segmentsFrom(from)) {
    if (segment.baseOffset >= offset || from >= offset) break
    let position = 0
    if (from > segment.baseOffset) {
      segment.find(from, found)
      if (found.outcome !== 'batch') continue
      position = found.position
    }
    await scanIntact(segment, position, (buffer, at, end, _position, base) => {
      if (base >= from && base < offset) replayBatch(producers, buffer, at, end, base, nowMs)
    })
  }
  const isBeforeLog = state.first.baseOffset > offset
  assert(from <= offset || isBeforeLog, 'the snapshot is not newer than the requested offset')
  return producers
}

/**
 * Rebuilds the producer state after a failed write or a truncation. Readers keep seeing the old
 * state until the new one is complete; a partial one would expose open transactions.
 */
export async function rebuildProducers(state: LogState): Promise<void> {
  const rebuilt = await producersAt(state, state.writtenOffset)
  state.producers.replaceWith(rebuilt, state.first.baseOffset, state.writtenOffset)
}

/**
 * Ensures that a durable producer snapshot exists at each of `bases`. Called before segments are
 * deleted, with every offset at which the log could start if a crash interrupts the deletion.
 */
export async function ensureSnapshots(state: LogState, bases: readonly number[]): Promise<void> {
  const ensure = async (offset: number) => {
    const isValid = loadSnapshot(state, offset, new Producers())
    if (isValid) await syncFile(state, snapshotPath(state, offset))
    else await makeSnapshot(state, offset)
  }
  await allOf(bases.map((offset) => state.shared.upkeepSyncs.run(() => ensure(offset))))
  await state.syncNames()
}

/** Writes a durable snapshot of the producer state at `offset`. */
export async function makeSnapshot(state: LogState, offset: number): Promise<void> {
  const producers = await producersAt(state, offset)
  await state.deps.disk.replaceFile(snapshotPath(state, offset), encodeSnapshot(producers))
}
