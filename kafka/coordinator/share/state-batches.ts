/**
 * The durable state of a share-partition (KIP-932): a start offset, and batches that describe
 * offset ranges above it. An offset that no batch covers has never been delivered.
 *
 * Invariant: merging never moves an offset backwards in its life cycle. A write that is repeated or
 * arrives late is therefore harmless.
 */
import { countWhile } from '../../../base/sorted.ts'
import { array, type Infer, int8, int16, int64, string, struct } from '../../../base/wire/schema.ts'

/** Kafka's codes for the state of a record. ACQUIRED is never stored. */
export const AVAILABLE = 0
export const ACQUIRED = 1
export const ACKNOWLEDGED = 2
/** The record has failed for good, and its dead-letter record is being written (KIP-1191). */
export const ARCHIVING = 3
export const ARCHIVED = 4
/** Our own state for a record that waits for a turn of its key. It is never stored. */
export const WITHHELD = 5

/** How the last delivery of a record ended. */
export const NO_CAUSE = 0
export const RELEASED = 1
/** The lock expired or the connection broke, so the record may have crashed its consumer. */
export const ABANDONED = 2
export const REJECTED = 3
/** The consumer gave the record back, and that delivery does not count. */
export const POSTPONED = 4

/** Our tags are far above Kafka's, so that its future fields do not collide with them. */
const stateBatch = struct({
  firstOffset: int64(),
  lastOffset: int64(),
  deliveryState: int8(),
  deliveryCount: int16(),
  /** The wall-clock time before which an available record is not delivered. */
  dueMs: int64({ tag: 100, default: 0 }),
  cause: int8({ tag: 101, default: NO_CAUSE }),
  /** The member that has acquired an available record, and keeps it under the next leader. */
  holder: string({ tag: 102, default: '' }),
})

export const stateBatches = array(stateBatch)

export type StateBatch = Readonly<Infer<typeof stateBatch>>

export function isFinished(deliveryState: number): boolean {
  return deliveryState === ACKNOWLEDGED || deliveryState === ARCHIVED
}

export const isUnfinished = (batch: StateBatch): boolean => !isFinished(batch.deliveryState)

export function sizeOf(range: Pick<StateBatch, 'firstOffset' | 'lastOffset'>): number {
  return range.lastOffset - range.firstOffset + 1
}

/** Returns the number of finished records, which do not count as lag (KIP-1226). */
export function finishedCount(batches: readonly StateBatch[]): number {
  return batches.reduce((sum, one) => sum + (isFinished(one.deliveryState) ? sizeOf(one) : 0), 0)
}

/** Returns true if the batches are sorted and do not overlap. */
export function areOrdered(
  batches: readonly Pick<StateBatch, 'firstOffset' | 'lastOffset'>[],
): boolean {
  let previous = -1
  for (const { firstOffset, lastOffset } of batches) {
    if (firstOffset <= previous || lastOffset < firstOffset) return false
    previous = lastOffset
  }
  return true
}

/** Returns the index of the first batch that ends at or after `offset`. */
export function indexOfOffset(batches: readonly StateBatch[], offset: number): number {
  return countWhile(batches.length, (at) => batches[at]!.lastOffset < offset)
}

/**
 * Merges an ordered list into `stored`, and drops the offsets below `startOffset`. Only the batches
 * next to the written ones are examined, because retries can make `stored` very long. A state with
 * key positions keeps no finished batches.
 */
export function mergeInto(
  stored: StateBatch[],
  written: readonly StateBatch[],
  startOffset: number,
  keepsFinished = true,
): void {
  stored.splice(0, indexOfOffset(stored, startOffset))
  if (stored.length > 0 && stored[0]!.firstOffset < startOffset) {
    stored[0] = { ...stored[0]!, firstOffset: startOffset }
  }
  for (const batch of written) {
    const from = indexOfOffset(stored, batch.firstOffset - 1)
    let to = from
    while (to < stored.length && stored[to]!.firstOffset <= batch.lastOffset + 1) to++
    const isAlone = from === to && batch.firstOffset >= startOffset
    const merged = isAlone ? [batch] : mergeBatches(stored.slice(from, to), [batch], startOffset)
    stored.splice(from, to - from, ...(keepsFinished ? merged : merged.filter(isUnfinished)))
  }
}

function mergeBatches(
  stored: readonly StateBatch[],
  written: readonly StateBatch[],
  startOffset: number,
): StateBatch[] {
  const merged: StateBatch[] = []
  let offset = startOffset
  for (let i = 0, j = 0; ;) {
    while (i < stored.length && stored[i]!.lastOffset < offset) i++
    while (j < written.length && written[j]!.lastOffset < offset) j++
    const candidates = [stored[i], written[j]].filter((one) => one !== undefined)
    if (candidates.length === 0) return merged
    offset = Math.max(offset, Math.min(...candidates.map((one) => one.firstOffset)))
    let winner: StateBatch | undefined
    let lastOffset = Number.POSITIVE_INFINITY
    for (const one of candidates) {
      const covers = one.firstOffset <= offset
      lastOffset = Math.min(lastOffset, covers ? one.lastOffset : one.firstOffset - 1)
      if (covers && (winner === undefined || progressOf(one) >= progressOf(winner))) winner = one
    }
    push(merged, { ...winner!, firstOffset: offset, lastOffset })
    offset = lastOffset + 1
  }
}

/** Drops the offsets from `endOffset` on. */
export function truncateBatches(batches: readonly StateBatch[], endOffset: number): StateBatch[] {
  return batches
    .filter(({ firstOffset }) => firstOffset < endOffset)
    .map((one) => ({ ...one, lastOffset: Math.min(one.lastOffset, endOffset - 1) }))
}

export const DELIVERY_COUNT_MAX = 0x7fff

function progressOf({ deliveryState, deliveryCount }: StateBatch): number {
  if (deliveryState === AVAILABLE) return deliveryCount
  return DELIVERY_COUNT_MAX + (isFinished(deliveryState) ? 2 : 1)
}

/** Returns true if two adjacent ranges can be described by one batch. */
export function areAlike(one: StateBatch, other: StateBatch): boolean {
  // Nothing depends on how a record finished. Ignoring that keeps the state proportional to the
  // number of unfinished records.
  if (isFinished(one.deliveryState)) return isFinished(other.deliveryState)
  return (
    one.deliveryState === other.deliveryState &&
    one.deliveryCount === other.deliveryCount &&
    one.dueMs === other.dueMs &&
    one.cause === other.cause &&
    one.holder === other.holder
  )
}

function push(batches: StateBatch[], batch: StateBatch): void {
  const last = batches.at(-1)
  if (last?.lastOffset === batch.firstOffset - 1 && areAlike(last, batch)) {
    batches[batches.length - 1] = { ...last, lastOffset: batch.lastOffset }
  } else batches.push(batch)
}
