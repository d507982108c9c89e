/**
 * Consumer lag in records. The difference between two offsets overstates it, because transaction
 * markers, aborted records and compaction gaps occupy offsets but are never delivered. A consumer
 * that commits the offset after its last record stays in front of the marker forever.
 *
 * The batches after the committed offset are therefore scanned, up to the first deliverable record
 * and a little further. Offsets past the scan count as one record each. The result is zero exactly
 * when nothing is left to read, exact for a small lag, and an upper bound for a large one.
 */
import {
  baseOffsetAt,
  baseTimestampAt,
  batchSizeAt,
  deleteHorizonAt,
  isControlAt,
  isLogAppendTimeAt,
  lastOffsetAt,
  maxTimestampAt,
  RECORDS_AT,
  recordCountAt,
} from '../../base/wire/batch/batch-layout.ts'
import { AbortedBatches, type AbortedTransaction } from './aborted-batches.ts'

/** The scan ends this many bytes after the start of the first deliverable batch. */
const COUNTED_BYTES = 32 * 1024
/** A read of this size usually completes a scan. */
export const SCAN_READ_BYTES = 2 * COUNTED_BYTES

export class UnreadRecords {
  #position: number
  #records = 0
  #countedBytes = 0
  #oldestTimestampMs = -1

  constructor(fromOffset: number) {
    this.#position = fromOffset
  }

  /** The next offset to scan. */
  get position(): number {
    return this.#position
  }

  /** Timestamp of the first deliverable record, or -1 if none has been found. */
  get oldestTimestampMs(): number {
    return this.#oldestTimestampMs
  }

  needsMore(lastStableOffset: number): boolean {
    return this.#position < lastStableOffset && this.#countedBytes < COUNTED_BYTES
  }

  lag(endOffset: number): number {
    return this.#records + Math.max(0, endOffset - this.#position)
  }

  /** Scans the result of a read_committed read that began at or before `position`. */
  scan(bytes: Buffer, abortedTransactions: readonly AbortedTransaction[]): void {
    const aborted = new AbortedBatches(abortedTransactions)
    let at = 0
    while (at + RECORDS_AT <= bytes.length && this.#countedBytes < COUNTED_BYTES) {
      const sizeBytes = batchSizeAt(bytes, at)
      if (sizeBytes < RECORDS_AT || at + sizeBytes > bytes.length) return
      const isDelivered = !aborted.has(bytes, at) && !isControlAt(bytes, at)
      const nextOffset = lastOffsetAt(bytes, at) + 1
      if (nextOffset > this.#position) {
        if (isDelivered) this.#count(bytes, at, nextOffset)
        if (this.#records > 0) this.#countedBytes += sizeBytes
        this.#position = nextOffset
      }
      at += sizeBytes
    }
  }

  /** Skips a gap: the log has no batch between `position` and `offset`. */
  skipTo(offset: number): void {
    this.#position = Math.max(this.#position, offset)
  }

  #count(bytes: Buffer, at: number, nextOffset: number): void {
    const count = Math.min(recordCountAt(bytes, at), nextOffset - this.#position)
    if (count > 0 && this.#records === 0) {
      const isBaseOfFirstUnread =
        baseOffsetAt(bytes, at) >= this.#position &&
        !isLogAppendTimeAt(bytes, at) &&
        deleteHorizonAt(bytes, at) === undefined
      this.#oldestTimestampMs = (isBaseOfFirstUnread ? baseTimestampAt : maxTimestampAt)(bytes, at)
    }
    this.#records += count
  }
}
