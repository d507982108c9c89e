/** Describes which parts of a segment are intact and which are corrupt. */

/**
 * Records in [fromOffset, toOffset) that were durable but are now lost or unreadable. An empty
 * range means that there are garbage bytes between two batches.
 */
export interface CorruptRange {
  readonly fromOffset: number
  readonly toOffset: number
}

/** Joins the ranges that touch each other. They must be in order, and must not overlap. */
export function joined(ranges: readonly CorruptRange[]): CorruptRange[] {
  const result: CorruptRange[] = []
  for (const { fromOffset, toOffset } of ranges) {
    const before = result.at(-1)?.toOffset === fromOffset ? result.pop() : undefined
    result.push({ fromOffset: before?.fromOffset ?? fromOffset, toOffset })
  }
  return result
}

/** Whether every offset of `range` is in one of `ranges`, which may overlap. */
export function isCovered(range: CorruptRange, ranges: readonly CorruptRange[]): boolean {
  let offset = range.fromOffset
  for (const one of ranges.toSorted((a, b) => a.fromOffset - b.fromOffset)) {
    if (one.fromOffset <= offset) offset = Math.max(offset, one.toOffset)
  }
  return offset >= range.toOffset
}

/** The bytes [fromPosition, toPosition) of a segment, which should hold the given offsets. */
export interface Stretch extends CorruptRange {
  readonly fromPosition: number
  readonly toPosition: number
  /**
   * True if the records are corrupt or missing. The byte range or the offset range of a hole may be
   * empty.
   */
  readonly isHole: boolean
}

export interface Verification {
  /** In order, covering the segment as it was when the verification began. */
  readonly stretches: readonly Stretch[]
  readonly holes: readonly Stretch[]
  /** The number of intact batches. */
  readonly batchCount: number
  /** The segment's truncation count. The result is invalid once that count has changed. */
  readonly cuts: number
  readonly isSealed: boolean
  /** The offset ranges of transactions whose commit or abort marker may be in a hole. */
  readonly undecided: readonly CorruptRange[]
}

/** Consecutive batches of one leader epoch in the salvage file (recovery/salvage.ts). */
export interface SalvagedPiece {
  readonly position: number
  readonly fromOffset: number
  readonly epoch: number
  sizeBytes: number
  toOffset: number
}
