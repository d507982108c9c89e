/**
 * Writes the replacement of a corrupt segment: intact batches come from the old file, and holes
 * from other replicas. The old file is not touched. It is swapped out as in compaction, after the
 * replacement is complete and durable.
 */

import {
  baseOffsetAt,
  batchSizeAt,
  isTransactionalAt,
  lastOffsetAt,
} from '../../../base/wire/batch/batch-layout.ts'
import {
  type CorruptRange,
  isCovered,
  type Stretch,
  type Verification,
} from '../segment/corrupt-ranges.ts'
import { scanSegment } from '../segment/scan.ts'
import { RELATIVE_OFFSET_MAX, type Segment } from '../segment/segment.ts'
import type { LogState } from '../state/log-state.ts'
import { replayTransactions } from '../state/rebuild-producers.ts'
import { isPossibleGap } from '../state/verification.ts'
import type { Replacement } from '../write/replacement.ts'
import { MISPLACED_BYTES } from '../write/truncation.ts'
import { type Donors, intactBatches, type Miss } from './donors.ts'
import { lostMarkers } from './lost-markers.ts'
import { placeholderAt, placeholders } from './placeholders.ts'
import type { Donation } from './range-messages.ts'

/** Positions in the offset index have 31 bits. */
const SEGMENT_BYTES_MAX = 2 ** 31 - 2 ** 27
/** Bytes between fsyncs, so that producers' fsyncs do not wait behind a whole segment. */
const SYNC_BYTES = 4 * 1024 * 1024
const WRITE_BYTES = 262_144
/**
 * Invalid bytes that are written in place of lost records, so that a verification still detects the
 * hole.
 */
const FILLER = Buffer.alloc(64)

/** The segment, or the log around it, changed during the rewrite. */
export class RewriteAbandoned extends Error {
  override readonly name = 'RewriteAbandoned'
}

/** A hole spans several lost segments, and the batch at `offset` does not fit the first's index. */
export class HoleTooWide extends RewriteAbandoned {
  readonly offset: number

  constructor(offset: number) {
    super()
    this.offset = offset
  }
}

export interface RewriteDeps {
  readonly state: LogState
  readonly segment: Segment
  readonly verification: Verification
  readonly donors: Donors
  /** Ranges that may be dropped if no donor has them, as requested with `skip-corrupt`. */
  readonly skippable: readonly CorruptRange[]
}

export class SegmentRewrite {
  /** Ranges that remain holes in the replacement. */
  readonly unavailable: CorruptRange[] = []
  /** Ranges that were dropped on the operator's request. */
  readonly skipped: CorruptRange[] = []
  /** The replacement lacks records below the log start offset. */
  dropsDeleted = false
  /** The replacement has transactional batches from a donor. */
  copiesTransactions = false
  readonly #deps: RewriteDeps
  readonly #cuts: number
  #target!: Replacement
  /** The next offset that the replacement needs. */
  #offset: number
  /** The offset after the last batch written. */
  #endOffset: number
  #syncedBytes = 0

  constructor(deps: RewriteDeps) {
    this.#deps = deps
    this.#cuts = deps.state.rewrites.cuts
    this.#offset = this.#endOffset = deps.segment.baseOffset
  }

  /**
   * Returns true if a rewrite would repair or skip anything. This only queries the donors, so that
   * a retry that cannot succeed does not rewrite the segment.
   */
  async isUseful(): Promise<boolean> {
    const { state, segment, verification, donors } = this.#deps
    // Unreadable blocks may become readable again, so they are dropped only if nothing is lost.
    const needsAll = segment.unreadableTo > 0
    for (const hole of verification.holes) {
      let offset = Math.max(hole.fromOffset, state.offsets.start)
      if (offset >= hole.toOffset) {
        // No record is missing, but the batches next to the invalid bytes may be misdirected
        // writes, so a donor is needed to replace them.
        const isObsolete = hole.toOffset <= state.offsets.start || donors.replicaCount === 0
        if (isObsolete || (await this.#hasDonorFor(hole))) return true
      }
      while (offset < hole.toOffset) {
        const result = await this.#fetch(offset, hole.toOffset, 0, hole)
        const isServed = result.records !== undefined || this.#maySkip(offset, result, hole)
        if (isServed !== needsAll) return isServed
        offset = result.records === undefined ? result.retryOffset : result.nextOffset
      }
    }
    return needsAll || verification.holes.length === 0
  }

  async #hasDonorFor(hole: Stretch): Promise<boolean> {
    const { state, segment } = this.#deps
    const fromOffset = Math.max(segment.baseOffset, state.offsets.start)
    const toOffset = Math.max(hole.toOffset, segment.nextOffset)
    return (await this.#fetch(fromOffset, toOffset, 0, undefined)).records !== undefined
  }

  /** Writes the new segment to `target`. Rejects with StorageError or RewriteAbandoned. */
  async writeTo(target: Replacement): Promise<void> {
    this.#target = target
    // A hole below the log start offset is not filled. The records before it go too, because their
    // transactions could end in it.
    const all = this.#deps.verification.stretches
    const { start } = this.#deps.state.offsets
    const lastDeleted = all.findLastIndex(({ isHole, fromOffset }) => isHole && fromOffset < start)
    const stretches = all.slice(Math.max(0, lastDeleted))
    this.dropsDeleted = lastDeleted >= 0
    if (lastDeleted > 0) this.#offset = stretches[0]!.fromOffset
    const isDoubtful = stretches.map((stretch) => this.#isDoubtful(stretch))
    for (let first = 0, end = 0; first < stretches.length; first = end) {
      while (end < stretches.length && isDoubtful[end] === isDoubtful[first]) end++
      const run = stretches.slice(first, end)
      if (isDoubtful[first]) await this.#replace(run)
      else for (const stretch of run) await this.#keep(stretch)
    }
    // The donors that responded to `isUseful` may have failed since.
    const { holes } = this.#deps.verification
    const { state, segment } = this.#deps
    const isUnchanged = holes.length > 0 && holes.every((hole) => this.#isUnchanged(hole))
    const dropsUnreadable = this.unavailable.length > 0 && segment.unreadableTo > 0
    if (isUnchanged || dropsUnreadable) throw new RewriteAbandoned()
    if (this.#endOffset >= segment.nextOffset) return
    target.segment.hasGaps = true
    // Readers could not reach the end of a log that ends in a gap.
    const isLast = segment.nextOffset === state.offsets.end
    if (isLast) await this.#write(placeholderAt(state, segment.nextOffset - 1))
  }

  #isUnchanged({ fromOffset, toOffset }: Stretch): boolean {
    let left = 0
    for (const range of this.unavailable) {
      const isInside = range.fromOffset >= fromOffset && range.toOffset <= toOffset
      if (isInside) left += range.toOffset - range.fromOffset
    }
    return left > 0 && left === toOffset - fromOffset
  }

  /**
   * Whether the stretch is a hole or is close to one. A misdirected write can leave valid batches
   * of another log next to the bytes that it corrupted.
   */
  #isDoubtful(stretch: Stretch): boolean {
    if (stretch.isHole) return true
    return this.#deps.verification.holes.some(({ fromPosition, toPosition }) => {
      return (
        toPosition > fromPosition &&
        stretch.toPosition > fromPosition - MISPLACED_BYTES &&
        stretch.fromPosition < toPosition + MISPLACED_BYTES
      )
    })
  }

  /** Writes the stretches from a donor's copy, or else from the local one where it is intact. */
  async #replace(run: readonly Stretch[]): Promise<void> {
    const { state } = this.#deps
    const endOffset = run.at(-1)!.toOffset
    for (const stretch of run) {
      const hole = stretch.isHole ? stretch : undefined
      let hasMarked = false
      while (this.#offset < stretch.toOffset) {
        if (this.#offset < state.offsets.start) {
          if (stretch.isHole) this.#offset = Math.min(state.offsets.start, stretch.toOffset)
          else await this.#keep(stretch, 1)
          continue
        }
        const result = await this.#fetch(this.#offset, endOffset, this.#endOffset, hole)
        if (result.records !== undefined) {
          this.copiesTransactions ||= intactBatches(result.records).some((batch) =>
            isTransactionalAt(batch, 0),
          )
          await this.#write(result.records)
          this.#offset = result.nextOffset
        } else if (!stretch.isHole) await this.#keep(stretch, 1)
        else if (!(await this.#skip(result, stretch))) {
          await this.#leaveHole(stretch, result, hasMarked)
          hasMarked = true
        }
      }
    }
  }

  async #fetch(
    fromOffset: number,
    toOffset: number,
    leastOffset: number,
    hole: Stretch | undefined,
  ) {
    const { state, segment, donors, skippable } = this.#deps
    // Only the log start offset can lie inside a batch.
    const least = fromOffset === state.offsets.start ? leastOffset : fromOffset
    const range = { fromOffset, toOffset, leastOffset: Math.max(least, segment.baseOffset) }
    const isLossAccepted = isCovered({ fromOffset, toOffset: fromOffset + 1 }, skippable)
    const result: Donation | Miss = await donors.fetch(
      range,
      hole && { segment, hole, isLossAccepted },
    )
    this.#checkCurrent()
    return result
  }

  /**
   * Whether the missing offset can be treated as a compaction gap. That requires that it may be one
   * locally, and that no donor knows of lost records there.
   */
  #isGap(offset: number, { isKnownLoss }: Miss): boolean {
    return !isKnownLoss && isPossibleGap(this.#deps.state, this.#deps.segment, offset)
  }

  /**
   * Only all of a miss is skipped. A gap next to a remaining hole would become part of that hole
   * again, and the segment would be rewritten forever.
   */
  #maySkip(fromOffset: number, miss: Miss, hole: Stretch): boolean {
    if (!miss.isCertain) return false
    if (this.#isGap(fromOffset, miss)) return true
    const toOffset = Math.min(miss.retryOffset, hole.toOffset)
    return isCovered({ fromOffset, toOffset }, this.#deps.skippable)
  }

  async #skip(miss: Miss, hole: Stretch): Promise<boolean> {
    const { state, segment } = this.#deps
    const fromOffset = this.#offset
    if (!this.#maySkip(fromOffset, miss, hole)) return false
    const toOffset = Math.min(miss.retryOffset, hole.toOffset)
    this.#offset = toOffset
    const range = { fromOffset, toOffset }
    if (this.#isGap(fromOffset, miss)) {
      const message = 'No replica has records in an unverifiable range; treating it as compacted'
      state.deps.logger.warn(message, { event: 'log.gap_accepted', ...state.fields(), ...range })
      return true
    }
    const { producers } = await replayTransactions(state, this.#target.segment, [])
    this.#checkCurrent()
    const markers = await lostMarkers(state, segment, range, producers)
    this.#checkCurrent()
    await this.#write(markers)
    const batches = await placeholders(state, segment, range, Math.max(fromOffset, this.#endOffset))
    this.#checkCurrent()
    await this.#write(batches)
    this.skipped.push(range)
    return true
  }

  /**
   * Keeps a range that cannot be repaired as a hole. Its corrupt bytes are copied too, in case
   * someone wants to recover records from them.
   */
  async #leaveHole(hole: Stretch, miss: Miss, hasMarked: boolean): Promise<void> {
    const fromOffset = this.#offset
    const toOffset = Math.min(miss.retryOffset, hole.toOffset)
    this.unavailable.push({ fromOffset, toOffset })
    this.#offset = this.#endOffset = toOffset
    this.#target.appendInvalid(FILLER)
    if (hasMarked) return
    const buffer = Buffer.allocUnsafe(WRITE_BYTES)
    for (let position = hole.fromPosition; position < hole.toPosition; position += WRITE_BYTES) {
      const wanted = Math.min(WRITE_BYTES, hole.toPosition - position)
      const length = await this.#deps.segment.readAsync(buffer, 0, wanted, position)
      this.#checkCurrent()
      this.#target.appendInvalid(buffer.subarray(0, length))
    }
  }

  /** Copies the stretch's batches from `#offset` on, checking them again. */
  async #keep(stretch: Stretch, countMax = Number.POSITIVE_INFINITY): Promise<void> {
    const { state, segment } = this.#deps
    const batches: Buffer[] = []
    let from = { position: stretch.fromPosition, offset: stretch.fromOffset }
    let nextOffset = stretch.toOffset
    while (from.position < stretch.toPosition && batches.length < countMax) {
      const pieceBytes = stretch.toPosition - from.position
      const end = await scanSegment(
        segment,
        { ...from, epoch: -1, allowsGaps: segment.hasGaps, pieceBytes },
        (buffer, at, next, position, baseOffset, lastOffset) => {
          if (baseOffset >= this.#offset) batches.push(Buffer.from(buffer.subarray(at, next)))
          if (batches.length === countMax) nextOffset = lastOffset + 1
          return batches.length === countMax || position + next - at >= stretch.toPosition
        },
      )
      this.#checkCurrent()
      if (end.isCorrupt) {
        state.integrity.suspect(segment)
        throw new RewriteAbandoned()
      }
      from = end
    }
    // The donor's batches ended inside a local one, so the two logs do not match here.
    const isMisaligned =
      !segment.hasGaps && (batches.length === 0 || baseOffsetAt(batches[0]!, 0) > this.#offset)
    if (isMisaligned) {
      this.#deps.donors.isIncompatible = true
      throw new RewriteAbandoned()
    }
    await this.#write(Buffer.concat(batches))
    this.#offset = Math.max(this.#offset, nextOffset)
  }

  async #write(batches: Buffer): Promise<void> {
    if (batches.length === 0) return
    const target = this.#target
    if (target.sizeBytes + batches.length > SEGMENT_BYTES_MAX) {
      this.#deps.donors.isIncompatible = true
      throw new RewriteAbandoned()
    }
    for (let at = 0; at < batches.length; at += batchSizeAt(batches, at)) {
      const fits = lastOffsetAt(batches, at) - target.baseOffset <= RELATIVE_OFFSET_MAX
      // The first part must fit the index too, or skipping it would split it again and again.
      const limit = target.baseOffset + RELATIVE_OFFSET_MAX + 1
      if (!fits) throw new HoleTooWide(Math.min(baseOffsetAt(batches, at), limit))
    }
    if (baseOffsetAt(batches, 0) > this.#endOffset) target.segment.hasGaps = true
    target.append(batches, 0, batches.length)
    this.#endOffset = target.segment.nextOffset
    if (target.sizeBytes - this.#syncedBytes < SYNC_BYTES) return
    this.#syncedBytes = target.sizeBytes
    await target.sync()
    this.#checkCurrent()
  }

  #checkCurrent(): void {
    const { state, segment } = this.#deps
    if (segment.state === 'gone' || state.rewrites.cuts !== this.#cuts) throw new RewriteAbandoned()
  }
}
