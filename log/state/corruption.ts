/**
 * Tracks the corruption in one log. Every reader (fetches, replication, coordinators, compaction,
 * recovery and the scrubber) reports a bad segment with `suspect`. A verification then finds the
 * exact offset ranges that are corrupt or missing, which are called holes. The segment stays listed
 * until it is repaired or removed.
 */

import type { CorruptRange, Verification } from '../segment/corrupt-ranges.ts'
import type { Segment } from '../segment/segment.ts'
import type { LogState } from './log-state.ts'
import { replayTransactions } from './transaction-state.ts'
import { verifySegment } from './verification.ts'

const NO_RANGES: readonly CorruptRange[] = []

export class Corruption {
  /** Called when a segment becomes suspect. The owner of the log starts the repair. */
  onSuspect: (() => void) | undefined = undefined
  readonly #state: LogState
  /** Undefined while the log is intact, which keeps the check on the read path cheap. */
  #suspects: Set<Segment> | undefined = undefined

  constructor(state: LogState) {
    this.#state = state
  }

  /** Reports a fault outside the known holes, so the segment has to be verified again. */
  suspect(segment: Segment): void {
    if (segment.state === 'gone') return
    const isNew = this.#suspects?.has(segment) !== true || !segment.needsVerification
    this.#suspects ??= new Set()
    this.#suspects.add(segment)
    segment.needsVerification = true
    if (isNew) this.onSuspect?.()
  }

  /** Has the segments that overlap the range verified, without any sign of a fault. */
  suspectRange({ fromOffset, toOffset }: CorruptRange): void {
    for (const segment of this.#state.segmentsFrom()) {
      if (segment.baseOffset < toOffset && this.#endOf(segment) > fromOffset) this.suspect(segment)
    }
  }

  /** The offsets of the segments that await verification, in order. */
  get unverifiedRanges(): CorruptRange[] {
    return this.suspects
      .filter(({ needsVerification }) => needsVerification)
      .map((segment) => ({ fromOffset: segment.baseOffset, toOffset: this.#endOf(segment) }))
  }

  #endOf(segment: Segment): number {
    return segment.next?.baseOffset ?? this.#state.writtenOffset
  }

  /** The segments that are corrupt or await verification, in offset order. */
  get suspects(): Segment[] {
    if (this.#suspects === undefined) return []
    for (const segment of this.#suspects) {
      const isDeleted =
        segment.state !== 'active' && segment.nextOffset <= this.#state.logStartOffset
      if (segment.state === 'gone' || isDeleted) this.#suspects.delete(segment)
    }
    const suspects = [...this.#suspects].sort((a, b) => a.baseOffset - b.baseOffset)
    if (suspects.length === 0) this.#suspects = undefined
    return suspects
  }

  /** The known holes at or after the log start offset, in order. */
  get ranges(): readonly CorruptRange[] {
    if (this.#suspects === undefined) return NO_RANGES
    const { logStartOffset } = this.#state
    return this.suspects
      .flatMap((segment) => segment.holes)
      .filter(({ toOffset }) => toOffset > logStartOffset)
      .map(({ fromOffset, toOffset }) => {
        return { fromOffset: Math.max(fromOffset, logStartOffset), toOffset }
      })
  }

  /**
   * Returns the offset at which a read from `offset` has to stop, which is the start of the next
   * hole. If `offset` is inside a hole, the result is at most `offset`.
   */
  readLimit(offset: number): number {
    if (this.#suspects === undefined) return Number.MAX_SAFE_INTEGER
    const next = this.ranges.find(({ toOffset }) => toOffset > offset)
    return next?.fromOffset ?? Number.MAX_SAFE_INTEGER
  }

  /** True if the range has records of a transaction whose marker may be in a hole. */
  hasUndecided(fromOffset: number, toOffset: number): boolean {
    if (this.#suspects === undefined) return false
    return this.suspects.some(({ holes, undecided }) => {
      const overlaps = (one: CorruptRange) => one.fromOffset < toOffset && one.toOffset > fromOffset
      return holes.length > 0 && undecided.some(overlaps)
    })
  }

  /**
   * Verifies the segment and records its holes. Returns undefined if the segment changed
   * meanwhile. Rejects with StorageError.
   */
  async verify(segment: Segment): Promise<Verification | undefined> {
    const state = this.#state
    const verification = await verifySegment(state, segment)
    if (verification === undefined) return undefined
    if (verification.holes.length === 0) {
      segment.verification = undefined
      segment.needsVerification = false
      this.#suspects?.delete(segment)
      return verification
    }
    const { aborted, undecided } = await replayTransactions(state, segment, verification.holes)
    if (segment.state === 'gone' || segment.cuts !== verification.cuts) return undefined
    const known = segment.holes
    segment.verification = verification
    segment.needsVerification = false
    segment.undecided = undecided
    segment.indexes.mayLackAborts ||=
      segment.state === 'missing' || segment.indexes.aborted === undefined
    segment.indexes.aborted ??= aborted
    const isNew = this.#suspects?.has(segment) !== true
    this.#suspects ??= new Set()
    this.#suspects.add(segment)
    for (const { fromOffset, toOffset } of verification.holes) {
      if (known.some((one) => one.fromOffset === fromOffset && one.toOffset === toOffset)) continue
      state.deps.logger.error('Records are corrupt or missing, and are not served', {
        event: 'log.corrupt_range',
        ...state.fields(),
        fromOffset,
        toOffset,
      })
    }
    if (isNew) this.onSuspect?.()
    return verification
  }
}
