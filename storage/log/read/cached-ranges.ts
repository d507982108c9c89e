/**
 * Read-ahead into the page cache, for consumers that fetch old records in small pieces. A trip to
 * the thread pool costs more than such a piece, so one trip also reads the next ones, which can
 * then be read on the event loop.
 */
import type { Segment } from '../segment/segment.ts'
import { ignoreStorageError } from '../shortage.ts'

/** Larger reads pay for their own trip. */
const SMALL_BYTES = 128 * 1024
const AHEAD_TIMES = 32
const AHEAD_BYTES_MAX = 1024 * 1024
/** The page cache is trusted to keep a range for this long. */
const KEPT_MS = 5000
/** The number of consumers of one log that are followed. */
const RANGES_MAX = 8

/** All logs read into this buffer, whose content is never used. */
let discarded: Buffer | undefined

interface Range {
  readonly segment: Segment
  readonly from: number
  to: number
  readonly atMs: number
}

export class CachedRanges {
  #ranges: Range[] = []

  /** Returns how many bytes from `position` have just been read. */
  bytesAt(segment: Segment, position: number, nowMs: number): number {
    const range = this.#find(segment, position)
    return range !== undefined && nowMs - range.atMs < KEPT_MS ? range.to - position : 0
  }

  /**
   * Called before a read on the thread pool. Returns the read-ahead, if there is one: only a
   * consumer that has reached the end of its range in time gets it.
   */
  extend(
    segment: Segment,
    from: number,
    sizeBytes: number,
    nowMs: number,
  ): Promise<void> | undefined {
    const last = this.#find(segment, from)
    if (sizeBytes > SMALL_BYTES || (last !== undefined && from + sizeBytes <= last.to))
      return undefined
    const range = { segment, from, to: from, atMs: nowMs }
    this.#ranges = [range, ...this.#ranges.filter((one) => one !== last)].slice(0, RANGES_MAX)
    if (last === undefined || nowMs - last.atMs >= KEPT_MS) {
      range.to += sizeBytes
      return undefined
    }
    discarded ??= Buffer.allocUnsafeSlow(AHEAD_BYTES_MAX)
    const aheadBytes = Math.min(AHEAD_TIMES * sizeBytes, AHEAD_BYTES_MAX)
    return segment.readAsync(discarded, 0, aheadBytes, from).then((count) => {
      range.to += count
    }, ignoreStorageError)
  }

  #find(segment: Segment, position: number): Range | undefined {
    return this.#ranges.find(
      ({ segment: own, from, to }) => own === segment && from < position && position <= to,
    )
  }
}
