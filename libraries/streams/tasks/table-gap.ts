/**
 * Notices that compaction has removed records of a table before they were read. Such a record
 * leaves neither its key nor its time. It was written after the record before the gap in the
 * offsets, and was replaced by one that the topic had when the gap was found, so any lookup between
 * these two times may need it. The second time is later at each start, so consent names the time
 * before which the removed records were written.
 */
import type { UserError } from '../../../base/errors.ts'
import {
  baseOffsetAt,
  batchSizeAt,
  isControlAt,
  lastOffsetAt,
  maxTimestampAt,
  recordCountAt,
} from '../../../base/wire/batch/batch-layout.ts'
import { conflict } from '../../client/admin/stream-apps.ts'
import { BatchReader, type FetchedBatches } from '../../client/fetched-batches.ts'
import { acceptOption } from '../doubts.ts'
import type { GapNote, Position } from '../partition.ts'
import type { ProgressMs } from '../time/stamp.ts'
import type { InputPlan } from './plan.ts'

/** Stands for an end offset that the next fetch will report. */
const UNKNOWN = Number.MAX_SAFE_INTEGER

export class TableGap {
  readonly #plan: InputPlan
  readonly #accepted: readonly string[]
  /** The beginning of the entries of `accept` that concern this table. A time follows it. */
  readonly #prefix: string
  readonly #acceptedMs: ProgressMs
  /** The end offset at the first start. The option `backdate` covers the rows before it. */
  #firstEnd: number
  /** The period in which rows may be missing. It grows until `#toOffset` has been fetched. */
  #fromMs: ProgressMs
  #toMs: ProgressMs
  #toOffset: number
  /** The removed rows were written before this time. */
  #writtenMs: ProgressMs
  #lastMs: ProgressMs

  constructor(plan: InputPlan, position: Position, accepted: readonly string[]) {
    const { timeMs = -1, reachedMs = -1, isFirstBacklog, processed } = position
    const isFirst = timeMs === -1 || isFirstBacklog
    const [firstEnd, ...gap] = position.gap ?? [isFirst ? UNKNOWN : 0, -1, -1, 0]
    ;[this.#fromMs, this.#toMs, this.#toOffset, this.#writtenMs = -1] = gap
    this.#firstEnd = Math.max(firstEnd, processed?.toOffset ?? 0)
    this.#lastMs = reachedMs
    this.#plan = plan
    this.#prefix = `${plan.nodes[0]!.name}: before `
    const own = accepted.filter((one) => one.startsWith(this.#prefix))
    this.#accepted = accepted.filter((one) => !own.includes(one))
    this.#acceptedMs = Math.max(...own.map((one) => Date.parse(one.slice(this.#prefix.length))))
  }

  get note(): GapNote {
    return [this.#firstEnd, this.#fromMs, this.#toMs, this.#toOffset, this.#writtenMs]
  }

  /** Throws UserError for a gap if the lookups are in other tasks, which cannot learn of it. */
  add(batches: FetchedBatches, nowMs: number): void {
    const { source } = batches
    let offset = Math.max(batches.fromOffset, this.#firstEnd)
    for (let start = batches.start; start < batches.end; start += batchSizeAt(source, start)) {
      const toOffset = lastOffsetAt(source, start) + 1
      const isMarker = isControlAt(source, start)
      const timeMs = Math.min(nowMs, maxTimestampAt(source, start))
      let count = isMarker ? 1 : recordCountAt(source, start)
      if (baseOffsetAt(source, start) < offset && offset < toOffset) {
        const end = start + batchSizeAt(source, start)
        const reader = new BatchReader({ ...batches, start, end, fromOffset: offset })
        for (count = 0; reader.next();) count++
      }
      if (count < toOffset - offset) {
        if (this.#plan.hasRemoteLookup && !(timeMs < this.#acceptedMs)) throw this.error(nowMs)
        // The time in a removed value can be any earlier one.
        this.open(this.#plan.isUnordered ? 0 : this.#lastMs)
        this.#writtenMs = Math.max(this.#writtenMs, timeMs)
      }
      if (offset < this.#toOffset) this.#toMs = Math.max(this.#toMs, timeMs)
      if (!isMarker) this.#lastMs = timeMs
      offset = Math.max(offset, toOffset)
    }
  }

  open(fromMs: ProgressMs, toMs = -1): void {
    if (this.#firstEnd === UNKNOWN) return
    this.#fromMs = this.#toMs === -1 ? fromMs : Math.min(fromMs, this.#fromMs)
    this.#toMs = Math.max(this.#toMs, toMs)
    this.#toOffset = UNKNOWN
    this.#writtenMs = Math.max(this.#writtenMs, this.#lastMs)
  }

  onFetched(endOffset: number): void {
    if (this.#firstEnd === UNKNOWN) this.#firstEnd = endOffset
    if (this.#toOffset === UNKNOWN) this.#toOffset = endOffset
  }

  /** Whether a lookup at a time may need a removed row, and the program has not accepted that. */
  affects(timeMs: ProgressMs): boolean {
    return timeMs < this.#toMs && this.#fromMs <= timeMs && !(this.#writtenMs < this.#acceptedMs)
  }

  error(nowMs: number): UserError {
    const { name, store } = this.#plan.nodes[0]!
    const until = Temporal.Instant.fromEpochMilliseconds(1000 * Math.floor(nowMs / 1000 + 1))
    const text =
      `compaction has removed rows of ${store!.changelog} before table ${name} read them, and ` +
      'records that are waiting may need them. To prevent that, set min.compaction.lag.ms of the ' +
      'topic above the longest pause. To let those records look up the rows that remain, which ' +
      `can be outdated or missing, ${acceptOption([...this.#accepted, `${this.#prefix}${until}`])}`
    return conflict(text)
  }
}
