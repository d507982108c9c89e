/** Batches that occupy offsets but hold no records. */
import {
  ATTRIBUTES_AT,
  attributesAt,
  BASE_TIMESTAMP_AT,
  BATCH_LENGTH_AT,
  CODEC_MASK,
  DELETE_HORIZON_BIT,
  KNOWN_ATTRIBUTES,
  LOG_OVERHEAD_BYTES,
  NO_TIMESTAMP,
  RECORD_COUNT_AT,
  RECORDS_AT,
  sealBatch,
  writeInt16,
  writeInt32,
  writeInt64,
} from './batch-layout.ts'
import { type BatchOptions, encodeBatch } from './records.ts'

/** Copies the batch at `position` without its records, to preserve the producer's last sequence. */
export function emptyBatch(source: Buffer, position: number): Buffer {
  const batch = Buffer.from(source.subarray(position, position + RECORDS_AT))
  const attributes = attributesAt(batch, 0) & KNOWN_ATTRIBUTES
  writeInt32(batch, BATCH_LENGTH_AT, RECORDS_AT - LOG_OVERHEAD_BYTES)
  writeInt16(batch, ATTRIBUTES_AT, attributes & ~CODEC_MASK & ~DELETE_HORIZON_BIT)
  writeInt64(batch, BASE_TIMESTAMP_AT, NO_TIMESTAMP)
  writeInt32(batch, RECORD_COUNT_AT, 0)
  sealBatch(batch, 0, RECORDS_AT)
  return batch
}

/** Returns an empty batch that occupies one offset. */
export function placeholderBatch(timestampMs: number, options: BatchOptions): Buffer {
  return emptyBatch(encodeBatch([{ timestampMs, key: null, value: null }], options), 0)
}
