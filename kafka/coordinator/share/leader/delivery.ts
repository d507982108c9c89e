/** What one ShareFetch request may still acquire, and what it has acquired from one partition. */
import type { LogRecord } from '../../../../base/wire/batch/records.ts'

export interface OffsetRange {
  readonly firstOffset: number
  readonly lastOffset: number
}

/** The offset and the key ID of each record of a batch. */
export interface BatchKeys {
  readonly offsets: ArrayLike<number>
  readonly ids: ArrayLike<number>
}

/** A record batch of the log, or a range of offsets that has no batch. */
export interface LogBatch extends OffsetRange {
  /** Undefined for a gap, a transaction marker, or aborted records that must not be delivered. */
  readonly bytes: Buffer | undefined
  readonly maxTimestampMs: number
  /** True if compaction has removed some of the batch's records. */
  readonly hasHoles: boolean
  /** Decodes the records. Returns undefined if they are malformed. */
  records(): readonly LogRecord[] | undefined
  /** Each offset of a malformed batch counts as a record without a key. */
  keys(): BatchKeys
  /** Returns a batch that has at least the records in `ranges`, and is no larger than `bytes`. */
  excerpt?(ranges: readonly OffsetRange[]): Buffer
}

/** The readable part of a partition's log. */
export interface BatchSource {
  readonly startOffset: number
  /** True if a batch that exists could not be returned yet. */
  readonly isPending: boolean
  /** Returns the batch that covers `offset`, or undefined if it cannot be read at present. */
  batchAt(offset: number): LogBatch | undefined
  /** Asks for another acquisition, because this one stopped to let other events be handled. */
  defer(): void
}

/** The limits of one request, which all of its partitions use up together. */
export interface FetchBudget {
  readonly memberId: string
  /** If false, the last batch is acquired whole even if it exceeds `records` (KIP-1206). */
  readonly isStrict: boolean
  /** Whether the member's locks outlast its connection and the leader. */
  readonly keepsLocks: boolean
  records: number
  bytes: number
  /** True until the first record is acquired. That record's batch may exceed `bytes`. */
  isUnused: boolean
  /** Whether the member holds a record for which `SharePartition.holdsSuspect` is true. */
  holdsSuspect(): boolean
}

export interface Acquired {
  readonly firstOffset: number
  lastOffset: number
  readonly deliveryCount: number
  /** Whether the previous holder disappeared. Only a member that keeps its locks is told. */
  readonly wasAbandoned: boolean
}

export class Delivery {
  readonly acquired: Acquired[] = []
  count = 0
  /** True if a deliverable record was left for lack of permits. */
  isLimited = false
  readonly #budget: FetchBudget
  readonly #parts: { batch: LogBatch; readonly ranges: OffsetRange[] }[] = []
  #batches: Buffer[] | undefined

  constructor(budget: FetchBudget) {
    this.#budget = budget
  }

  /** The batches to send. Must not be read before the last call of `add`. */
  get batches(): readonly Buffer[] {
    this.#batches ??= this.#parts.map(
      ({ batch, ranges }) => batch.excerpt?.(ranges) ?? batch.bytes!,
    )
    return this.#batches
  }

  fits({ firstOffset, bytes }: LogBatch): boolean {
    const isIncluded = firstOffset === this.#parts.at(-1)?.batch.firstOffset
    return isIncluded || this.#budget.isUnused || bytes!.length <= this.#budget.bytes
  }

  /** Must be called in offset order. */
  add(batch: LogBatch, acquired: Acquired): void {
    const { firstOffset, lastOffset, deliveryCount, wasAbandoned } = acquired
    if (batch.firstOffset !== this.#parts.at(-1)?.batch.firstOffset) {
      this.#parts.push({ batch, ranges: [] })
      this.#budget.bytes -= batch.bytes!.length
    }
    const part = this.#parts.at(-1)!
    // The whole batch may have been read again after the end of a narrowed one (chunk-cache.ts).
    this.#budget.bytes -= batch.bytes!.length - part.batch.bytes!.length
    part.batch = batch
    part.ranges.push({ firstOffset, lastOffset })
    this.#budget.records -= lastOffset - firstOffset + 1
    this.count += lastOffset - firstOffset + 1
    this.#budget.isUnused = false
    const last = this.acquired.at(-1)
    const isAlike = last?.deliveryCount === deliveryCount && last.wasAbandoned === wasAbandoned
    if (isAlike && last.lastOffset === firstOffset - 1) last.lastOffset = lastOffset
    else this.acquired.push(acquired)
  }
}
