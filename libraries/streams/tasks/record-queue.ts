/** The fetched batches of one input partition, read one record at a time in offset order. */
import { BatchReader, type FetchedBatches } from '../../client/fetched-batches.ts'
import type { Position, Processed } from '../partition.ts'
import { isWatermark } from '../time/reports.ts'
import { isBefore, type Moment, type WallMs } from '../time/stamp.ts'

/** Returns the stamp that the application gave a record when it wrote it, if it did. */
export type StampReader = (reader: BatchReader, arrivedMs: WallMs) => Moment | undefined

interface Fetched {
  readonly batches: FetchedBatches
  readonly reader: BatchReader
  readonly sizeBytes: number
  readonly arrivedMs: WallMs
  readonly writtenAfterMs: WallMs
}

/** The queue of a partition is not filled beyond this size, unless its record needs witnesses. */
export const QUEUED_BYTES_MAX = 4 * 1024 * 1024

export class RecordQueue {
  /** The reader of the first record, or undefined if the queue is empty. */
  reader: BatchReader | undefined
  /** All records before this offset have been fetched. */
  readTo: number
  /** The size of the batches in the queue. */
  sizeBytes = 0
  /** The time at which the first record arrived, and one before it was written. */
  arrivedMs: WallMs = -1
  writtenAfterMs: WallMs = -1
  readonly #stampOf: StampReader
  /** The records to skip, because an earlier owner processed them ahead of their offset. */
  #processed: Processed | undefined
  #waiting: Fetched[] = []
  #fetched: Fetched | undefined
  /** How far each caller of `peek` has read. */
  readonly #peeked = new Map<object, { readonly fetched: Fetched; readonly reader: BatchReader }>()

  constructor({ offset, processed }: Position, stampOf: StampReader) {
    this.#stampOf = stampOf
    this.readTo = offset
    this.#processed = processed
  }

  /** The offset of the first record, or of the next one to be fetched. */
  get offset(): number {
    return this.reader?.offset ?? this.readTo
  }

  /** Undefined once the queue has passed all the records that it has to skip. */
  get processed(): Processed | undefined {
    const processed = this.#processed
    return processed !== undefined && this.offset < processed.toOffset ? processed : undefined
  }

  /** The number of records in the queue. */
  get size(): number {
    let count = this.reader === undefined ? 0 : 1 + this.reader.left
    for (const { reader } of this.#waiting) count += reader.left
    return count
  }

  stampOf(reader: BatchReader, arrivedMs = this.arrivedMs): Moment | undefined {
    return this.#stampOf(reader, arrivedMs)
  }

  /** Queues batches and returns their number of records. Throws CorruptionError. */
  add(batches: FetchedBatches, arrivedMs: WallMs, writtenAfterMs: WallMs): number {
    const reader = new BatchReader(batches)
    const count = reader.left
    const sizeBytes = batches.end - batches.start
    this.readTo = Math.max(this.readTo, reader.toOffset)
    this.sizeBytes += sizeBytes
    this.#waiting.push({ batches, reader, sizeBytes, arrivedMs, writtenAfterMs })
    if (this.reader === undefined) this.shift()
    return count
  }

  /** Moves to the next record. Throws CorruptionError. */
  shift(): void {
    do {
      while (this.reader?.next() !== true) if (!this.#nextFetched()) return
    } while (this.#processed !== undefined && this.#isProcessed(this.reader, this.#processed))
  }

  /**
   * Returns a reader at the next record from `fromOffset` that this caller has not had yet.
   * Throws CorruptionError.
   */
  peek(caller: object, fromOffset: number): { reader: BatchReader; arrivedMs: WallMs } | undefined {
    for (;;) {
      const { fetched, reader } = this.#peeked.get(caller) ?? {}
      while (reader?.next() === true) {
        if (reader.offset >= fromOffset) return { reader, arrivedMs: fetched!.arrivedMs }
      }
      const at = fetched === this.#fetched ? -1 : this.#waiting.indexOf(fetched!)
      const next = fetched === undefined ? this.#fetched : this.#waiting[at + 1]
      if (next === undefined) return undefined
      this.#peeked.set(caller, { fetched: next, reader: new BatchReader(next.batches) })
    }
  }

  /** Yields a reader at each of the last `count` records. Throws CorruptionError. */
  *tail(count: number): Generator<{ reader: BatchReader; arrivedMs: WallMs }> {
    const all = [this.#fetched ?? [], this.#waiting].flat()
    let left = this.size
    for (const { batches, arrivedMs, reader: own } of all) {
      left -= own.left + Number(own === this.reader)
      if (left >= count) continue
      const reader = new BatchReader(batches)
      while (reader.next()) {
        if (left + reader.left < count && reader.offset >= this.offset) yield { reader, arrivedMs }
      }
    }
  }

  rewind(offset: number): void {
    this.#waiting = []
    this.#peeked.clear()
    this.#fetched = this.reader = this.#processed = undefined
    this.sizeBytes = 0
    this.readTo = offset
  }

  #nextFetched(): boolean {
    this.sizeBytes -= this.#fetched?.sizeBytes ?? 0
    for (const [caller, { fetched }] of this.#peeked)
      if (fetched === this.#fetched) this.#peeked.delete(caller)
    this.#fetched = this.#waiting.shift()
    this.reader = this.#fetched?.reader
    if (this.#fetched === undefined) return false
    this.arrivedMs = this.#fetched.arrivedMs
    this.writtenAfterMs = this.#fetched.writtenAfterMs
    return true
  }

  #isProcessed(reader: BatchReader, { toOffset, last, hasNoTie }: Processed): boolean {
    const { offset } = reader
    if (offset >= toOffset || isWatermark(reader)) return false
    const moment = this.stampOf(reader)
    if (moment === undefined) return true
    const stamp = hasNoTie ? { ms: moment.ms, tie: '' } : moment
    return isBefore(stamp, last) || (!isBefore(last, stamp) && offset <= last.offset)
  }
}
