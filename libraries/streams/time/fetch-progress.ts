/**
 * Tracks which records exist in a partition, as far as its fetches have shown.
 *
 * Invariant: a high watermark is remembered only while it is past `endOffset`.
 */
import { assert } from '../../../base/assert.ts'
import type { WallMs } from './stamp.ts'

export const NEVER: WallMs = Number.NEGATIVE_INFINITY

export class FetchProgress {
  /** The partition's end offset as of the last fetch, or undefined before the first. */
  endOffset: number | undefined
  /** When the last successful fetch was sent. */
  fetchedMs = NEVER
  /** When the last fetch that reached the partition's end was sent. */
  atEndMs = NEVER
  /**
   * The records that were written before this time precede `endOffset`. It is earlier than
   * `fetchedMs` while a transaction is open.
   */
  stableMs = NEVER
  /** The records before this offset were known to exist at this time. A backlog shares one time. */
  known: { readonly toOffset: number; readonly atMs: WallMs } = { toOffset: -1, atMs: 0 }
  /** A high watermark that `endOffset` has yet to reach, and when it was fetched. */
  #unstable: { readonly offset: number; readonly atMs: WallMs } | undefined

  /** Whether the partition had no record at or after an offset at the last fetch. */
  isAtEnd(offset: number): boolean {
    return this.endOffset !== undefined && offset >= this.endOffset
  }

  onFetched(offset: number, endOffset: number, highWatermark: number, sentMs: WallMs): void {
    if (this.#unstable !== undefined && endOffset >= this.#unstable.offset) {
      this.stableMs = this.#unstable.atMs
      this.#unstable = undefined
    }
    if (highWatermark > endOffset) this.#unstable ??= { offset: highWatermark, atMs: sentMs }
    else {
      this.stableMs = sentMs
      this.#unstable = undefined
    }
    assert((this.#unstable?.offset ?? Infinity) > endOffset, 'unstable records are past the end')
    this.endOffset = endOffset
    this.fetchedMs = sentMs
    if (offset >= endOffset) this.atEndMs = sentMs
  }

  /** Notes that all the records which have been fetched or reported by now exist. */
  know(readTo: number, nowMs: WallMs): void {
    this.known = { toOffset: Math.max(readTo, this.endOffset ?? 0), atMs: nowMs }
  }

  /** Forgets which records exist, because the partition was truncated. */
  rewind(): void {
    this.known = { toOffset: -1, atMs: 0 }
  }
}
