/**
 * Undecoded batches from a Fetch response. High-volume consumers read the records one at a time,
 * because decoded objects take several times the memory and survive minor garbage collections.
 */
import { CorruptionError } from '../../base/errors.ts'
import {
  ATTRIBUTES_AT,
  attributesAt,
  BATCH_LENGTH_AT,
  baseOffsetAt,
  baseTimestampAt,
  batchSizeAt,
  CODEC_MASK,
  isControlAt,
  isLogAppendTimeAt,
  LOG_OVERHEAD_BYTES,
  lastOffsetAt,
  leaderEpochAt,
  maxTimestampAt,
  RECORD_COUNT_AT,
  RECORDS_AT,
  recordCountAt,
  writeInt16,
  writeInt32,
} from '../../base/wire/batch/batch-layout.ts'
import { RecordCursor } from '../../base/wire/batch/record-cursor.ts'
import {
  decodeBatches,
  headersOf,
  type LogRecord,
  recordBytes,
  sliceOf,
  verifyBatch,
} from '../../base/wire/batch/records.ts'
import { AbortedBatches, type AbortedTransaction } from './aborted-batches.ts'
import { sizeOf } from './producer-record.ts'

export interface ConsumedRecord extends LogRecord {
  readonly topic: string
  readonly partition: number
}

/** Whole batches of one partition, in source[start, end). */
export interface FetchedBatches {
  readonly topic: string
  readonly partition: number
  readonly source: Buffer
  readonly start: number
  readonly end: number
  /** Records below this offset have already been consumed. */
  readonly fromOffset: number
}

/** The memory that decoded records may still take. */
export interface Budget {
  leftBytes: number
}

export const RECORDS_BYTES_MAX = 256 * 1024 * 1024
/** Roughly what a decoded record occupies on the heap, apart from its contents. */
const RECORD_OBJECT_BYTES = 200

/** Throws CorruptionError. */
export function recordsOf(batches: FetchedBatches): ConsumedRecord[] {
  const { topic, partition, source, start, end, fromOffset } = batches
  const records: ConsumedRecord[] = []
  for (const record of decodeBatches(source, start, end, RECORDS_BYTES_MAX)) {
    if (record.offset < fromOffset) continue
    // Keep the spread last. The reverse order is twenty times slower in V8, also for later reads.
    records.push({ topic, partition, ...record })
  }
  return records
}

/**
 * Decodes batches while the budget lasts, and deducts their size in memory from it. `end` is the
 * position of the first batch that was left out, if any. Throws CorruptionError.
 */
export function recordsWithin(
  batches: FetchedBatches,
  budget: Budget,
): { results: ConsumedRecord[]; end?: number } {
  const results: ConsumedRecord[] = []
  const { source } = batches
  for (let start = batches.start; start + RECORDS_AT <= batches.end;) {
    if (budget.leftBytes <= 0) return { results, end: start }
    // An invalid size is passed on, so that the decoder reports it.
    const end = Math.min(batches.end, start + Math.max(RECORDS_AT, batchSizeAt(source, start)))
    for (const record of recordsOf({ ...batches, start, end })) {
      results.push(record)
      budget.leftBytes -= RECORD_OBJECT_BYTES + sizeOf(record)
    }
    start = end
  }
  return { results }
}

/**
 * Returns the contiguous ranges of batches that are not part of an aborted transaction. The
 * `fromOffset` of a range skips only aborted batches, so it still shows the gaps of compaction.
 */
export function committedBatches(
  batches: FetchedBatches,
  aborted: readonly AbortedTransaction[],
): FetchedBatches[] {
  if (aborted.length === 0) return [batches]
  const { source } = batches
  const known = new AbortedBatches(aborted)
  const parts: (FetchedBatches & { end: number })[] = []
  for (let { start, fromOffset } = batches; start + RECORDS_AT <= batches.end;) {
    const end = start + batchSizeAt(source, start)
    if (end > batches.end) break
    const [isAborted, last] = [known.has(source, start), parts.at(-1)]
    if (!isAborted && last?.end === start) last.end = end
    else if (!isAborted) parts.push({ ...batches, start, end, fromOffset })
    if (!isAborted || baseOffsetAt(source, start) <= fromOffset)
      fromOffset = Math.max(fromOffset, lastOffsetAt(source, start) + 1)
    start = end
  }
  return parts
}

/** Verifies the batches and drops a truncated last one. Throws CorruptionError. */
export function verified(batches: FetchedBatches): FetchedBatches {
  let end = batches.start
  while (end < batches.end) {
    const sizeBytes = verifyBatch(batches.source, end, batches.end)
    if (sizeBytes === 0) break
    end += sizeBytes
  }
  return { ...batches, end }
}

/** Consecutive records of one batch, in bytes[start, end), and the header of that batch. */
export interface RecordRange {
  readonly header: Buffer
  readonly bytes: Buffer
  readonly start: number
  end: number
  count: number
}

/** Copies records into an uncompressed batch for `BatchReader`. Its checksum is not valid. */
export function copyAsBatch({ header, bytes, start, end, count }: RecordRange): Buffer {
  const batch = Buffer.allocUnsafeSlow(RECORDS_AT + end - start)
  header.copy(batch)
  bytes.copy(batch, RECORDS_AT, start, end)
  writeInt32(batch, BATCH_LENGTH_AT, batch.length - LOG_OVERHEAD_BYTES)
  writeInt16(batch, ATTRIBUTES_AT, attributesAt(header, 0) & ~CODEC_MASK)
  writeInt32(batch, RECORD_COUNT_AT, count)
  return batch
}

/** Iterates over the records of verified batches. */
export class BatchReader {
  readonly #batches: FetchedBatches
  readonly #cursor = new RecordCursor()
  /** Position of the current batch and of the next one. */
  #batchAt = 0
  #at: number
  #baseOffset = 0
  #baseTimestampMs = 0
  #appendTimeMs: number | undefined
  /** Records left in the current batch. */
  #leftInBatch = 0
  /** Number of remaining records, including any below `fromOffset`. */
  left = 0
  /** The offset after the last batch. */
  readonly toOffset: number
  offset = -1
  timestampMs = -1
  /** The buffer that contains the current record. */
  bytes: Buffer

  constructor(batches: FetchedBatches) {
    this.#batches = batches
    this.#at = batches.start
    this.bytes = batches.source
    const { source, start, end } = batches
    let toOffset = batches.fromOffset
    for (let at = start; at < end; at += batchSizeAt(source, at)) {
      toOffset = lastOffsetAt(source, at) + 1
      if (!isControlAt(source, at)) this.left += recordCountAt(source, at)
    }
    this.toOffset = toOffset
  }

  get partition(): number {
    return this.#batches.partition
  }

  get leaderEpoch(): number {
    return leaderEpochAt(this.#batches.source, this.#batchAt)
  }

  get keyStart(): number {
    return this.#cursor.keyStart
  }

  /** -1 for a null key. */
  get keyLength(): number {
    return this.#cursor.keyLength
  }

  get valueStart(): number {
    return this.#cursor.valueStart
  }

  /** -1 for a null value. */
  get valueLength(): number {
    return this.#cursor.valueLength
  }

  /** Advances to the next record. Returns false at the end. Throws CorruptionError. */
  next(): boolean {
    for (;;) {
      while (this.#leftInBatch === 0) if (!this.#nextBatch()) return false
      this.#leftInBatch--
      this.left--
      const cursor = this.#cursor
      if (!cursor.next()) {
        const { topic, partition } = this.#batches
        const what = cursor.fault ?? 'corrupt record'
        throw new CorruptionError(`${topic}-${partition} from offset ${this.#baseOffset}`, what)
      }
      this.offset = this.#baseOffset + cursor.offsetDelta
      this.timestampMs = this.#appendTimeMs ?? this.#baseTimestampMs + cursor.timestampDelta
      if (this.offset >= this.#batches.fromOffset) return true
    }
  }

  get sizeBytes(): number {
    return this.#cursor.end - this.#cursor.start
  }

  /** Returns a range that consists of the current record. */
  range(): RecordRange {
    const header = this.#batches.source.subarray(this.#batchAt, this.#batchAt + RECORDS_AT)
    const { start, end } = this.#cursor
    return { header, bytes: this.bytes, start, end, count: 1 }
  }

  /** Adds the current record to a range. Returns false if it does not directly follow it. */
  extend(range: RecordRange): boolean {
    if (range.bytes !== this.bytes || range.end !== this.#cursor.start) return false
    range.end = this.#cursor.end
    range.count++
    return true
  }

  /** The current record, for reading its headers in `bytes` without decoding them. */
  get cursor(): RecordCursor {
    return this.#cursor
  }

  /** Decodes the current record's headers. */
  headers(): LogRecord['headers'] {
    return headersOf(this.bytes, this.#cursor)
  }

  /** Decodes the current record in full. */
  record(): ConsumedRecord {
    const { topic, partition } = this.#batches
    const { offset, timestampMs } = this
    const key = sliceOf(this.bytes, this.keyStart, this.keyLength)
    const value = sliceOf(this.bytes, this.valueStart, this.valueLength)
    return { topic, partition, offset, timestampMs, key, value, headers: this.headers() }
  }

  #nextBatch(): boolean {
    const { source, end, fromOffset } = this.#batches
    const at = this.#at
    if (at >= end) return false
    this.#at += batchSizeAt(source, at)
    if (isControlAt(source, at)) return true
    const count = recordCountAt(source, at)
    if (lastOffsetAt(source, at) < fromOffset) {
      this.left -= count
      return true
    }
    this.bytes = recordBytes(source, at, RECORDS_BYTES_MAX)
    this.#cursor.reset(this.bytes, 0, this.bytes.length)
    this.#batchAt = at
    this.#leftInBatch = count
    this.#baseOffset = baseOffsetAt(source, at)
    this.#baseTimestampMs = baseTimestampAt(source, at)
    this.#appendTimeMs = isLogAppendTimeAt(source, at) ? maxTimestampAt(source, at) : undefined
    return true
  }
}
