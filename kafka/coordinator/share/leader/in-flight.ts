/**
 * The records of a share-partition between its start offset and the highest offset examined so far,
 * as a list of offset ranges whose records are in the same state.
 *
 * Invariants: the ranges cover [startOffset, endOffset) without gaps, and the first one is
 * unfinished. Adjacent finished ranges are merged, so there are at most two ranges for each
 * unfinished record, however far apart those records are.
 */
import { assert } from '../../../../base/assert.ts'
import {
  ACQUIRED,
  ARCHIVED,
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
}

export class InFlight {
  #startOffset: number
  #endOffset: number
  readonly #ranges: Range[] = []
  /** The number of records in each unfinished state. */
  readonly #counts = [0, 0, 0, 0, 0, 0]
  #retrying = 0
  readonly #onFinished: (firstOffset: number, lastOffset: number) => void

  constructor(
    startOffset: number,
    batches: readonly StateBatch[],
    onFinished: (firstOffset: number, lastOffset: number) => void,
  ) {
    assert(startOffset >= 0, 'the start offset must be known')
    this.#startOffset = startOffset
    this.#endOffset = startOffset
    this.#onFinished = onFinished
    for (const batch of batches) {
      // Most acquisitions are not stored, so a gap holds records whose first delivery never ended.
      this.extend(batch.firstOffset - 1, AVAILABLE)
      const { firstOffset, lastOffset, deliveryState, deliveryCount, dueMs, cause } = batch
      const holder = deliveryState === AVAILABLE ? batch.holder : ''
      // A spread would be several times slower, and there may be very many batches.
      this.#push({
        firstOffset,
        lastOffset,
        deliveryState: holder === '' ? deliveryState : ACQUIRED,
        deliveryCount: holder === '' ? deliveryCount : deliveryCount + 1,
        dueMs,
        cause,
        holder,
        lockedUntilMs: 0,
        isDirty: false,
      })
    }
  }

  get startOffset(): number {
    return this.#startOffset
  }

  get endOffset(): number {
    return this.#endOffset
  }

  get ranges(): readonly Readonly<Range>[] {
    return this.#ranges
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

  /** `offset` must be below `endOffset`. */
  stateAt(offset: number): number {
    return offset < this.#startOffset ? ARCHIVED : this.#ranges[this.indexOf(offset)]!.deliveryState
  }

  isFinished(offset: number): boolean {
    return isFinished(this.stateAt(offset))
  }

  /** Adds the offsets from `endOffset` to `lastOffset`, if there are any. */
  extend(lastOffset: number, deliveryState: number): void {
    if (lastOffset < this.#endOffset) return
    this.#push({
      firstOffset: this.#endOffset,
      lastOffset,
      deliveryState,
      deliveryCount: 0,
      dueMs: 0,
      cause: NO_CAUSE,
      holder: '',
      lockedUntilMs: 0,
      isDirty: isFinished(deliveryState),
    })
  }

  #push(range: Range): void {
    assert(range.firstOffset === this.#endOffset, 'the ranges must be contiguous')
    this.#ranges.push(range)
    this.#endOffset = range.lastOffset + 1
    this.#tally(range, 1)
    this.#merge(this.#ranges.length - 2, this.#ranges.length - 1)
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
    const finished: number[] = []
    for (let i = from; i < to; i++) {
      const range = this.#ranges[i]!
      if (range.deliveryState !== deliveryState) continue
      this.#tally(range, -1)
      change(range)
      this.#tally(range, 1)
      if (isFinished(range.deliveryState)) finished.push(range.firstOffset, range.lastOffset)
    }
    this.#merge(from - 1, to)
    // The callback may update other ranges, so it runs last.
    for (let i = 0; i < finished.length; i += 2) this.#onFinished(finished[i]!, finished[i + 1]!)
  }

  /** Returns the changed ranges in their stored form, with the locks of `keepers`. */
  takeChanges(keepers: ReadonlySet<string>): StateBatch[] {
    const batches: StateBatch[] = []
    for (const range of this.#ranges) {
      if (!range.isDirty) continue
      range.isDirty = false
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

  /** Merges alike neighbours between two indexes, and advances the start offset. */
  #merge(from: number, to: number): void {
    const ranges = this.#ranges
    const end = Math.min(to + 1, ranges.length)
    let kept = Math.max(from, 0)
    for (let i = kept + 1; i < end; i++) {
      const left = ranges[kept]!
      const right = ranges[i]!
      if (left.lockedUntilMs === right.lockedUntilMs && areAlike(left, right)) {
        left.lastOffset = right.lastOffset
        left.isDirty ||= right.isDirty
      } else ranges[++kept] = right
    }
    if (kept + 1 < end) ranges.splice(kept + 1, end - kept - 1)
    while (ranges.length > 0 && isFinished(ranges[0]!.deliveryState)) {
      this.#startOffset = ranges.shift()!.lastOffset + 1
    }
  }
}
