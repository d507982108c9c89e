/**
 * Builds small batches from the records of a large one. Without them, a consumer that takes a few
 * records at a time would receive and decode the whole batch for each request. An excerpt keeps the
 * header of its batch, as a compacted batch does, and is not compressed.
 */
import { CorruptionError } from '../../../../base/errors.ts'
import { countWhile } from '../../../../base/sorted.ts'
import {
  ATTRIBUTES_AT,
  attributesAt,
  BATCH_LENGTH_AT,
  baseOffsetAt,
  CODEC_MASK,
  LOG_OVERHEAD_BYTES,
  RECORD_COUNT_AT,
  RECORDS_AT,
  recordCountAt,
  sealBatch,
  writeInt16,
  writeInt32,
} from '../../../../base/wire/batch/batch-layout.ts'
import { RecordCursor } from '../../../../base/wire/batch/record-cursor.ts'
import { recordBytes, verifyBatch } from '../../../../base/wire/batch/records.ts'
import { sizeOf } from '../state-batches.ts'
import type { OffsetRange } from './delivery.ts'

/** A smaller batch costs less to send whole. */
const BATCH_BYTES_MIN = 8 * 1024
/** An excerpt is built for at most this fraction of a batch's offsets. */
const FRACTION_MAX = 0.25
/** Limits the decompressed bytes that a share-partition keeps, and that one request produces. */
export const DECOMPRESSED_BYTES_MAX = 8 * 1024 * 1024

interface RecordIndex {
  readonly records: Buffer
  /** The offset delta of each record. Undefined if they count from 0, as before compaction. */
  readonly deltas: Int32Array | undefined
  /** The position of each record in `records`, followed by the end of the last one. */
  readonly starts: Int32Array
}

export class BatchExcerpts {
  /** The memory of the index and its decompressed records, or the limit if it is unavailable. */
  decodedBytes = 0
  readonly #batch: Buffer
  /** Null if the batch is corrupt or too large to decompress. */
  #index: RecordIndex | null | undefined

  constructor(batch: Buffer) {
    this.#batch = batch
  }

  #buildIndex(): void {
    const index = indexOf(this.#batch)
    const isCompressed = (attributesAt(this.#batch, 0) & CODEC_MASK) !== 0
    this.#index = index
    this.decodedBytes = DECOMPRESSED_BYTES_MAX
    if (index === null) return
    this.decodedBytes = 2 * index.starts.byteLength + (isCompressed ? index.records.length : 0)
  }

  /** Returns a batch with at least the records in the ordered `ranges`. It may be the original. */
  of(ranges: readonly OffsetRange[]): Buffer {
    const batch = this.#batch
    if (batch.length < BATCH_BYTES_MIN) return batch
    const wanted = ranges.reduce((sum, range) => sum + sizeOf(range), 0)
    if (wanted > FRACTION_MAX * recordCountAt(batch, 0)) return batch
    return this.#build(ranges, batch.length) ?? batch
  }

  /** Returns about `bytesMax` of the records from `offset` on, if that is more than one record. */
  from(offset: number, bytesMax: number): { bytes: Buffer; lastOffset: number } | undefined {
    if (this.#index === undefined) this.#buildIndex()
    if (!this.#index) return undefined
    const { starts, deltas } = this.#index
    const baseOffset = baseOffsetAt(this.#batch, 0)
    const from = countBelow(this.#index, offset - baseOffset)
    const to = countWhile(starts.length, (at) => starts[at]! - starts[from]! <= bytesMax) - 1
    if (to - from < 2) return undefined
    const lastOffset = baseOffset + (deltas?.[to - 1] ?? to - 1)
    const bytes = this.#build([{ firstOffset: offset, lastOffset }], Number.POSITIVE_INFINITY)!
    return { bytes, lastOffset }
  }

  /** Returns undefined unless the excerpt can be built, and is smaller than `belowBytes`. */
  #build(ranges: readonly OffsetRange[], belowBytes: number): Buffer | undefined {
    const batch = this.#batch
    if (this.#index === undefined) this.#buildIndex()
    const index = this.#index
    if (!index) return undefined
    const { records, starts } = index
    const baseOffset = baseOffsetAt(batch, 0)
    const bounds: number[] = []
    let count = 0
    let sizeBytes = RECORDS_AT
    for (const { firstOffset, lastOffset } of ranges) {
      const from = countBelow(index, firstOffset - baseOffset)
      const to = countBelow(index, lastOffset + 1 - baseOffset)
      bounds.push(starts[from]!, starts[to]!)
      count += to - from
      sizeBytes += starts[to]! - starts[from]!
    }
    if (sizeBytes >= belowBytes) return undefined
    const excerpt = Buffer.allocUnsafe(sizeBytes)
    let end = batch.copy(excerpt, 0, 0, RECORDS_AT)
    for (let at = 0; at < bounds.length; at += 2) {
      end += records.copy(excerpt, end, bounds[at], bounds[at + 1])
    }
    writeInt32(excerpt, BATCH_LENGTH_AT, excerpt.length - LOG_OVERHEAD_BYTES)
    writeInt16(excerpt, ATTRIBUTES_AT, attributesAt(batch, 0) & ~CODEC_MASK)
    writeInt32(excerpt, RECORD_COUNT_AT, count)
    sealBatch(excerpt, 0, excerpt.length)
    return excerpt
  }
}

function countBelow({ deltas, starts }: RecordIndex, delta: number): number {
  if (deltas === undefined) return Math.max(0, Math.min(delta, starts.length - 1))
  return countWhile(deltas.length, (at) => deltas[at]! < delta)
}

function indexOf(batch: Buffer): RecordIndex | null {
  let records: Buffer
  try {
    // An excerpt has a new checksum, which must not hide corruption from the consumer.
    verifyBatch(batch, 0, batch.length)
    records = recordBytes(batch, 0, DECOMPRESSED_BYTES_MAX)
  } catch (error) {
    if (!(error instanceof CorruptionError)) throw error
    return null
  }
  const count = recordCountAt(batch, 0)
  if (count > records.length) return null
  const deltas = new Int32Array(count)
  const starts = new Int32Array(count + 1)
  const cursor = new RecordCursor()
  cursor.reset(records, 0, records.length)
  for (let i = 0; i < count; i++) {
    if (!cursor.next()) return null
    deltas[i] = cursor.offsetDelta
    starts[i + 1] = cursor.end
  }
  return { records, deltas: deltas.every((delta, at) => delta === at) ? undefined : deltas, starts }
}
