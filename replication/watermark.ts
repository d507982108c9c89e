/**
 * A replica's high watermark, kept as two values: `shown` is the highest offset exposed to
 * consumers, and `sure` is the offset below which the records now in this log are committed. They
 * differ only after committed records were truncated, either because of an unclean leader election
 * or in order to refetch them (after corruption, or because the only in-sync replica lost epochs).
 *
 * Invariants: `sure` is never above `shown`. `shown` decreases only when this replica becomes the
 * leader, or joins the ISR, with a shorter log.
 */
import { assert } from '../base/assert.ts'

export class Watermark {
  #shown: number
  #sure: number

  constructor(offset: number) {
    assert(offset >= 0, 'the offset is not negative')
    this.#shown = offset
    this.#sure = offset
  }

  /** The high watermark that has been exposed to consumers. */
  get shown(): number {
    return this.#shown
  }

  /** The records currently in this log below this offset are committed and may be compacted. */
  get sure(): number {
    return this.#sure
  }

  /** No record that was exposed to consumers is missing or may have been replaced. */
  get isWhole(): boolean {
    return this.#sure === this.#shown
  }

  /** Marks all records below `offset` as committed. Returns true if consumers may read more. */
  raise(offset: number): boolean {
    if (offset <= this.#sure) return false
    this.#sure = offset
    if (offset < this.#shown) return false
    this.#shown = offset
    return true
  }

  /** Called on truncation: records written from `offset` on have to be committed again. */
  cut(offset: number): void {
    assert(offset >= 0, 'the offset is not negative')
    this.#sure = Math.min(this.#sure, offset)
  }

  /**
   * Called when this replica joins the ISR with a log that ends at `endOffset`. A joining replica
   * has all committed records, so any records that were exposed past `endOffset` have been lost,
   * and the high watermark is lowered.
   */
  join(endOffset: number): void {
    // Mutation test: watermark-falls-on-join
    if (endOffset >= this.#shown) return
    this.#sure = Math.min(this.#sure, endOffset)
    this.#shown = this.#sure
  }

  /** Called on becoming the leader. Any exposed records past `endOffset` are lost. */
  lead(endOffset: number): void {
    this.#shown = Math.min(this.#shown, endOffset)
    this.#sure = this.#shown
  }
}
