/**
 * Producer state and transaction indexes are derived from the records. If they were derived while
 * a segment had a hole, they have to be derived again once the hole is filled.
 */

import { producerIdAt } from '../../../base/wire/batch/batch-layout.ts'
import { Producers, replayBatch } from '../producers/producer-state.ts'
import type { AbortedEntry } from '../producers/transaction-index.ts'
import type { CorruptRange } from '../segment/corrupt-ranges.ts'
import type { Segment } from '../segment/segment.ts'
import type { LogState } from './log-state.ts'
import { producersAt, scanForReplay } from './rebuild-producers.ts'
import { loadSnapshot } from './segment-files.ts'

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
