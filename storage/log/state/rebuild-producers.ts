/** Derives producer state from the records. A replay across a hole marks the log as stale. */
import { assert } from '../../../base/assert.ts'
import { allOf } from '../concurrency.ts'
import { Producers, replayBatch } from '../producers/producer-state.ts'
import type { AbortedEntry } from '../producers/transaction-index.ts'
import type { CorruptRange } from '../segment/corrupt-ranges.ts'
import { scanIntact, type VisitBatch } from '../segment/scan.ts'
import type { Segment } from '../segment/segment.ts'
import type { LogState } from './log-state.ts'
import {
  loadSnapshot,
  markStale,
  snapshotOf,
  snapshotOffsets,
  snapshotPath,
  syncFile,
} from './segment-files.ts'

const FIRST_BATCH = { outcome: 'batch', position: 0 } as const

/** Visits the intact batches from `position` on. Returns false if some below `upTo` are lost. */
async function scanForReplay(
  segment: Segment,
  { position, upTo }: { readonly position: number; readonly upTo: number },
  visit: VisitBatch,
): Promise<boolean> {
  let endOffset = segment.baseOffset
  const badBytes = await scanIntact(segment, position, (buffer, at, end, from, base, last) => {
    endOffset = last + 1
    return visit(buffer, at, end, from, base, last)
  })
  if (badBytes > 0) return false
  if (endOffset >= Math.min(upTo, segment.nextOffset) || segment.state === 'gone') return true
  segment.load()
  return segment.hasGaps
}

/** Computes the producer state at `offset` from the newest usable snapshot and later records. */
export async function producersAt(
  state: LogState,
  offset: number,
  producers = new Producers(),
  snapshots?: readonly number[],
): Promise<Producers> {
  snapshots ??= await snapshotOffsets(state)
  let from = state.first.baseOffset
  for (const snapshot of snapshots.toReversed()) {
    if (snapshot > offset || snapshot < from) continue
    if (!(await loadSnapshot(state, snapshot, producers))) continue
    // Skip a snapshot with an open transaction if compaction may have removed the marker that ends
    // it. The transaction would otherwise stay open forever.
    if (snapshot < state.tombstones.from && producers.firstOpenOffset !== undefined) {
      producers.clear()
      continue
    }
    from = snapshot
    break
  }
  for (const segment of state.segmentsFrom(from)) {
    if (segment.baseOffset >= offset || from >= offset) break
    const { outcome, position } = from > segment.baseOffset ? segment.find(from) : FIRST_BATCH
    const range = { position: outcome === 'batch' ? position : segment.acceptedBytes, upTo: offset }
    const seenMs = segment.modifiedMs()
    const isWhole = await scanForReplay(segment, range, (buffer, at, end, _from, base, last) => {
      if (base >= from && base < offset) replayBatch(producers, buffer, at, end, base, seenMs)
      return last + 1 >= offset
    })
    if (outcome === 'damaged' || !isWhole) {
      await markStale(state, segment.baseOffset)
      // This starts a repair, which reopens the log even if the segment is being deleted.
      if (!state.integrity.damagedSegments.includes(segment)) state.integrity.suspect(segment)
    }
    await state.inSlices(producers.expire(state.shared.producersExpiredToMs()))
  }
  const isBeforeLog = state.first.baseOffset > offset
  assert(from <= offset || isBeforeLog, 'the snapshot is not newer than the requested offset')
  return producers
}

interface Replayed {
  /** The state at the end of the segment. */
  readonly producers: Producers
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
    const entry = replayBatch(producers, buffer, at, end, baseOffset, seenMs)
    if (entry !== undefined) aborted.push(entry)
  })
  passHoles(Number.MAX_SAFE_INTEGER)
  return { producers, aborted, undecided, isWhole }
}

/**
 * Rebuilds the producer state after a failed write or a truncation. Readers keep seeing the old
 * state until the new one is complete; a partial one would expose open transactions.
 */
export async function rebuildProducers(state: LogState): Promise<void> {
  const rebuilt = await producersAt(state, state.offsets.accepted)
  state.producers.replaceWith(rebuilt, state.first.baseOffset, state.offsets.accepted)
}

/**
 * Ensures that a durable producer snapshot exists at each of `bases`. Called before segments are
 * deleted, with every offset at which the log could start if a crash interrupts the deletion.
 */
export async function ensureSnapshots(state: LogState, bases: readonly number[]): Promise<void> {
  const ensure = async (offset: number) => {
    const isValid = await loadSnapshot(state, offset, new Producers())
    if (isValid) await syncFile(state, snapshotPath(state, offset))
    else await makeSnapshot(state, offset)
  }
  await allOf(bases.map((offset) => state.shared.upkeepSyncs.run(() => ensure(offset))))
  await state.names.sync()
}

/** Writes a durable snapshot of the producer state at `offset`. */
export async function makeSnapshot(state: LogState, offset: number): Promise<void> {
  const producers = await producersAt(state, offset)
  await state.deps.disk.replaceFile(snapshotPath(state, offset), await snapshotOf(state, producers))
}
