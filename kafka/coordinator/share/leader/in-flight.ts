/**
 * The unfinished records of a share-partition that are in flight, as a list of offset ranges whose
 * records are in the same state.
 *
 * Invariant: the ranges are ordered, and end below `endOffset`. Any other offset below that is
 * finished, or waits for the first turn of its key (keyed-backlog.ts).
 */
import { assert } from '../../../../base/assert.ts'
import {
  ACQUIRED,
  ARCHIVING,
  AVAILABLE,
  areAlike,
  indexOfOffset,
  isFinished,
  NO_CAUSE,
  type StateBatch,
  sizeOf,
  WITHHELD,
} from '../state-batches.ts'

export interface Range {
  firstOffset: number
  lastOffset: number
  deliveryState: number
  deliveryCount: number
  dueMs: number
  cause: number
  /** The member that holds the lock, and its monotonic expiry time. Set only while acquired. */
  holder: string
  lockedUntilMs: number
  /** True if the range has changes that `takeChanges` has not returned yet. */
  isDirty: boolean
  /** False only if no stored batch covers any of its offsets. */
  isStored: boolean
}

export interface InFlightOwner {
  /** Returns a lower bound of the unfinished offsets that are not in flight, or Infinity. */
  firstWaiting(): number
  onFinished(firstOffset: number, lastOffset: number): void
}

export class InFlight {
  #endOffset: number
  readonly #ranges: Range[] = []
  /** The ranges that have finished since the last call of `takeChanges`. */
  #finished: Range[] = []
  /** The number of records in each unfinished state. */
  readonly #counts = [0, 0, 0, 0, 0, 0]
  #retrying = 0
  #storesAll = false
  readonly #owner: InFlightOwner

  /** A state with a `frontier` has a batch for each record in flight (key-positions.ts). */
  constructor(
    owner: InFlightOwner,
    startOffset: number,
    batches: readonly StateBatch[],
    frontier: number | undefined,
  ) {
    assert(startOffset >= 0, 'the start offset must be known')
    this.#endOffset = startOffset
    this.#owner = owner
    for (const batch of batches) {
      const { firstOffset, lastOffset, deliveryState, deliveryCount, dueMs, cause } = batch
      // Most acquisitions are not stored, so a gap holds records whose first delivery never ended.
      if (frontier === undefined) this.extend(firstOffset - 1, AVAILABLE)
      this.skip(lastOffset)
      if (isFinished(deliveryState)) continue
      const holder = deliveryState === AVAILABLE ? batch.holder : ''
      // A spread would be several times slower, and there may be very many batches.
      this.#insert({
        firstOffset,
        lastOffset,
        deliveryState: holder === '' ? deliveryState : ACQUIRED,
        deliveryCount: holder === '' ? deliveryCount : deliveryCount + 1,
        dueMs,
        cause,
        holder,
        lockedUntilMs: 0,
        isDirty: false,
        isStored: true,
      })
    }
    this.skip((frontier ?? 0) - 1)
    this.#storesAll = frontier !== undefined
  }

  /** All records below this offset are finished. */
  get startOffset(): number {
    return Math.min(this.#ranges[0]?.firstOffset ?? this.#endOffset, this.#owner.firstWaiting())
  }

  get endOffset(): number {
    return this.#endOffset
  }

  get ranges(): readonly Readonly<Range>[] {
    return this.#ranges
  }

  /** True if `takeChanges` has finished records to return. */
  get hasFinished(): boolean {
    return this.#finished.length > 0
  }

  /** The number of available records that were given a wait when their last delivery ended. */
  get retrying(): number {
    return this.#retrying
  }

  /** The number of unfinished records that are neither withheld nor retrying. */
  get active(): number {
    return this.count(AVAILABLE) - this.#retrying + this.count(ACQUIRED) + this.count(ARCHIVING)
  }

  get unfinished(): number {
    return this.active + this.#retrying + this.count(WITHHELD)
  }

  /** Returns the number of records in an unfinished state. */
  count(deliveryState: number): number {
    return this.#counts[deliveryState]!
  }

  /** Returns the index of the first range that ends at or after `offset`. */
  indexOf(offset: number): number {
    return indexOfOffset(this.#ranges, offset)
  }

  /** Returns undefined if the offset is not in flight. */
  at(offset: number): Readonly<Range> | undefined {
    const range = this.#ranges[this.indexOf(offset)]
    return range !== undefined && range.firstOffset <= offset ? range : undefined
  }

  /** Adds the offsets from `endOffset` to `lastOffset`, if there are any. */
  extend(lastOffset: number, deliveryState: number): void {
    if (lastOffset < this.#endOffset) return
    const range = newRange(this.#endOffset, lastOffset, deliveryState, this.#storesAll)
    this.#endOffset = lastOffset + 1
    if (isFinished(deliveryState)) this.#finished.push(range)
    else this.#insert(range)
  }

  /** Moves `endOffset` past `lastOffset`, and leaves the offsets up to there out. */
  skip(lastOffset: number): void {
    this.#endOffset = Math.max(this.#endOffset, lastOffset + 1)
  }

  /** Makes offsets available that were left out. */
  open(firstOffset: number, lastOffset: number): void {
    this.#insert(newRange(firstOffset, lastOffset, AVAILABLE, true))
  }

  /** Makes `takeChanges` return every range, so that the stored state needs no gaps from now on. */
  storeAll(): void {
    this.#storesAll = true
    for (const range of this.#ranges) range.isDirty = true
  }

  #insert(range: Range): void {
    const index = this.indexOf(range.firstOffset)
    const nextOffset = this.#ranges[index]?.firstOffset ?? this.#endOffset
    assert(range.lastOffset < nextOffset, 'the ranges must not overlap')
    if (index === this.#ranges.length) this.#ranges.push(range)
    else this.#ranges.splice(index, 0, range)
    this.#tally(range, 1)
    this.#merge(index - 1, index + 1)
  }

  /** Calls `change` for each part of [firstOffset, lastOffset] that is in `deliveryState`. */
  update(
    firstOffset: number,
    lastOffset: number,
    deliveryState: number,
    change: (range: Range) => void,
  ): void {
    if (lastOffset < firstOffset) return
    const from = this.#split(firstOffset)
    const to = this.#split(lastOffset + 1)
    const finishedBefore = this.#finished.length
    for (let i = from; i < to; i++) {
      const range = this.#ranges[i]!
      if (range.deliveryState !== deliveryState) continue
      this.#tally(range, -1)
      change(range)
      this.#tally(range, 1)
      if (isFinished(range.deliveryState)) this.#finished.push(range)
    }
    this.#merge(from - 1, to)
    for (let i = finishedBefore; i < this.#finished.length; i++) {
      this.#owner.onFinished(this.#finished[i]!.firstOffset, this.#finished[i]!.lastOffset)
    }
  }

  /** Returns the changed ranges in their stored form, with the locks of `keepers`. */
  takeChanges(keepers: ReadonlySet<string>): StateBatch[] {
    const { startOffset } = this
    // Under a frontier, a finished record has no batch, so it is written only to remove one.
    const changed = this.#finished.filter(
      ({ lastOffset, isStored }) => lastOffset >= startOffset && (isStored || !this.#storesAll),
    )
    this.#finished = []
    for (const range of this.#ranges) if (range.isDirty) changed.push(range)
    changed.sort((a, b) => a.firstOffset - b.firstOffset)
    const merged: Range[] = []
    for (const range of changed) {
      const isJoinable = merged.length > 0 && isFinished(range.deliveryState)
      if (!isJoinable || !absorb(merged.at(-1)!, range)) merged.push(range)
    }
    const batches: StateBatch[] = []
    for (const range of merged) {
      range.isDirty = false
      range.isStored = true
      const { firstOffset, lastOffset, dueMs, cause } = range
      // An acquired record is stored as it was before, which is all that Kafka's format can say.
      const isHeld = range.deliveryState === ACQUIRED
      const isAvailable = isHeld || range.deliveryState === WITHHELD
      const deliveryState = isAvailable ? AVAILABLE : range.deliveryState
      const deliveryCount = range.deliveryCount - Number(isHeld)
      const holder = keepers.has(range.holder) ? range.holder : ''
      batches.push({ firstOffset, lastOffset, deliveryState, deliveryCount, dueMs, cause, holder })
    }
    return batches
  }

  #tally(range: Range, sign: 1 | -1): void {
    const { deliveryState, cause, dueMs } = range
    if (isFinished(deliveryState)) return
    const change = sign * sizeOf(range)
    this.#counts[deliveryState]! += change
    if (deliveryState === AVAILABLE && cause !== NO_CAUSE && dueMs > 0) this.#retrying += change
  }

  /** Ensures that no range crosses `offset`, and returns the index of the first one after it. */
  #split(offset: number): number {
    const index = this.indexOf(offset)
    const range = this.#ranges[index]
    if (range === undefined || range.firstOffset >= offset) return index
    this.#ranges.splice(index + 1, 0, { ...range, firstOffset: offset })
    range.lastOffset = offset - 1
    return index + 1
  }

  /** Merges alike neighbours between two indexes, and removes the finished ranges among them. */
  #merge(from: number, to: number): void {
    const ranges = this.#ranges
    const end = Math.min(to + 1, ranges.length)
    const start = Math.max(from, 0)
    let kept = start
    for (let i = start; i < end; i++) {
      const range = ranges[i]!
      if (isFinished(range.deliveryState)) continue
      if (kept === start || !absorb(ranges[kept - 1]!, range)) ranges[kept++] = range
    }
    if (kept < end) ranges.splice(kept, end - kept)
  }
}

function newRange(first: number, last: number, deliveryState: number, isDirty: boolean): Range {
  return {
    firstOffset: first,
    lastOffset: last,
    deliveryState,
    deliveryCount: 0,
    dueMs: 0,
    cause: NO_CAUSE,
    holder: '',
    lockedUntilMs: 0,
    isDirty,
    isStored: false,
  }
}

/** Extends `left` by `right` if the two are adjacent and alike. */
function absorb(left: Range, right: Range): boolean {
  if (left.lastOffset + 1 !== right.firstOffset) return false
  if (left.lockedUntilMs !== right.lockedUntilMs || !areAlike(left, right)) return false
  left.lastOffset = right.lastOffset
  left.isDirty ||= right.isDirty
  left.isStored ||= right.isStored
  return true
}
