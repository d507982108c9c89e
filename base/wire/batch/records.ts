/**
 * Encodes and decodes record batches as objects, for tools, tests, coordinators and clients. The
 * produce and fetch paths do not use it.
 *
 * Invariant: a decoder allocates in proportion to its input, or up to its limit when it
 * decompresses. It never allocates according to a declared count or length.
 */
import { assert } from '../../assert.ts'
import { varintBytes, writeVarint } from '../../bytes.ts'
import { crc32c } from '../../crc32c.ts'
import { CorruptionError } from '../../errors.ts'
import type { Utf8Buffer } from '../../utf8.ts'
import {
  ATTRIBUTES_AT,
  attributesAt,
  BASE_OFFSET_AT,
  BASE_SEQUENCE_AT,
  BASE_TIMESTAMP_AT,
  BATCH_LENGTH_AT,
  baseOffsetAt,
  baseSequenceAt,
  baseTimestampAt,
  batchSizeAt,
  CODEC_MASK,
  CONTROL_BIT,
  crcAt,
  isControlAt,
  isLogAppendTimeAt,
  isTransactionalAt,
  LAST_OFFSET_DELTA_AT,
  LEADER_EPOCH_AT,
  LOG_APPEND_TIME_BIT,
  LOG_OVERHEAD_BYTES,
  lastOffsetAt,
  leaderEpochAt,
  MAGIC,
  MAGIC_AT,
  MAX_TIMESTAMP_AT,
  magicAt,
  maxTimestampAt,
  NO_PRODUCER_EPOCH,
  NO_PRODUCER_ID,
  NO_SEQUENCE,
  NO_TIMESTAMP,
  PRODUCER_EPOCH_AT,
  PRODUCER_ID_AT,
  producerEpochAt,
  producerIdAt,
  RECORD_COUNT_AT,
  RECORDS_AT,
  recordCountAt,
  sealBatch,
  TRANSACTIONAL_BIT,
  writeInt16,
  writeInt32,
  writeInt64,
} from './batch-layout.ts'
import { CODECS, type Codec, compress, DecompressionError, decompress } from './compression.ts'
import type { NewValue } from './new-value.ts'
import { RecordCursor } from './record-cursor.ts'

/** The default limit on the decompressed size of one batch's records. */
export const DECODED_BYTES_MAX = 256 * 1024 * 1024

export interface RecordHeader {
  readonly key: string
  readonly value: Buffer | null
}

const NO_HEADERS: readonly RecordHeader[] = []
/** Above this length, a native copy is faster than a loop. */
const COPIED_BY_HAND_MAX = 24

export interface LogRecord {
  readonly offset: number
  readonly timestampMs: number
  /** Key, value and header values share memory with the source, or with its decompressed form. */
  readonly key: Buffer | null
  readonly value: Buffer | null
  readonly headers: readonly RecordHeader[]
}

export interface NewRecord<Value extends NewValue = Uint8Array> {
  readonly timestampMs: number
  readonly key: Uint8Array | null
  readonly value: Value | null
  readonly headers?:
    | readonly { readonly key: string; readonly value: Uint8Array | null }[]
    | undefined
}

/** A missing key is null, and a missing timestamp is that of the options. */
type PartialRecord = Omit<NewRecord<NewValue>, 'key' | 'timestampMs'> & {
  readonly key?: Uint8Array | null
  readonly timestampMs?: number | undefined
}

export interface BatchOptions {
  readonly timestampMs?: number
  readonly baseOffset?: number
  readonly leaderEpoch?: number
  readonly compression?: Codec
  readonly producerId?: number
  readonly producerEpoch?: number
  readonly baseSequence?: number
  readonly isTransactional?: boolean
  readonly isControl?: boolean
  /** Marks the batch as LogAppendTime with this timestamp. The records keep their own deltas. */
  readonly logAppendTimeMs?: number
}

/** A decoded batch header. */
export interface BatchHeader {
  readonly baseOffset: number
  readonly lastOffset: number
  readonly sizeBytes: number
  readonly leaderEpoch: number
  readonly crc: number
  readonly compression: Codec
  readonly timestampType: 'CreateTime' | 'LogAppendTime'
  readonly isTransactional: boolean
  readonly isControl: boolean
  readonly baseTimestampMs: number
  readonly maxTimestampMs: number
  readonly producerId: number
  readonly producerEpoch: number
  readonly baseSequence: number
  readonly recordCount: number
}

/** Encodes a batch of at least one record, with consecutive offsets from `baseOffset`. */
export function encodeBatch(records: readonly PartialRecord[], options: BatchOptions = {}): Buffer {
  assert(records.length > 0, 'a batch has records')
  const defaultMs = options.timestampMs ?? NO_TIMESTAMP
  const baseTimestamp = records[0]!.timestampMs ?? defaultMs
  assert(Number.isSafeInteger(baseTimestamp), 'a timestamp is a safe integer')
  const compression = options.compression ?? 'none'
  let batch = encodeRecords(records, baseTimestamp, defaultMs)
  if (compression !== 'none') {
    const stored = compress(compression, batch.subarray(RECORDS_AT))
    batch = Buffer.allocUnsafe(RECORDS_AT + stored.length)
    stored.copy(batch, RECORDS_AT)
  }
  const appendTime = options.logAppendTimeMs
  let maxTimestamp = NO_TIMESTAMP
  for (const { timestampMs = defaultMs } of records)
    maxTimestamp = Math.max(maxTimestamp, timestampMs)
  writeInt64(batch, BASE_OFFSET_AT, options.baseOffset ?? 0)
  writeInt32(batch, BATCH_LENGTH_AT, batch.length - LOG_OVERHEAD_BYTES)
  writeInt32(batch, LEADER_EPOCH_AT, options.leaderEpoch ?? -1)
  batch[MAGIC_AT] = MAGIC
  writeInt16(
    batch,
    ATTRIBUTES_AT,
    CODECS.indexOf(compression) |
      (appendTime === undefined ? 0 : LOG_APPEND_TIME_BIT) |
      (options.isTransactional ? TRANSACTIONAL_BIT : 0) |
      (options.isControl ? CONTROL_BIT : 0),
  )
  writeInt32(batch, LAST_OFFSET_DELTA_AT, records.length - 1)
  writeInt64(batch, BASE_TIMESTAMP_AT, baseTimestamp)
  writeInt64(batch, MAX_TIMESTAMP_AT, appendTime ?? maxTimestamp)
  writeInt64(batch, PRODUCER_ID_AT, options.producerId ?? NO_PRODUCER_ID)
  writeInt16(batch, PRODUCER_EPOCH_AT, options.producerEpoch ?? NO_PRODUCER_EPOCH)
  writeInt32(batch, BASE_SEQUENCE_AT, options.baseSequence ?? NO_SEQUENCE)
  writeInt32(batch, RECORD_COUNT_AT, records.length)
  sealBatch(batch, 0, batch.length)
  return batch
}

/** Leaves space for the batch header in front, so that uncompressed records are copied once. */
function encodeRecords(records: readonly PartialRecord[], baseMs: number, defaultMs: number) {
  const bodyBytes: number[] = []
  let total = RECORDS_AT
  for (const record of records) {
    const { timestampMs = defaultMs } = record
    const bytes = recordBodyBytes(record, bodyBytes.length, timestampMs - baseMs)
    bodyBytes.push(bytes)
    total += varintBytes(bytes) + bytes
  }
  const target = Buffer.allocUnsafe(total)
  let at = RECORDS_AT
  for (let index = 0; index < bodyBytes.length; index++) {
    const { timestampMs = defaultMs, key = null, value, headers = NO_HEADERS } = records[index]!
    at = writeVarint(target, at, bodyBytes[index]!)
    target[at++] = 0 // attributes: none are defined
    at = writeVarint(target, at, timestampMs - baseMs)
    at = writeVarint(target, at, index)
    at = writeBytes(target, at, key)
    at = writeValue(target, at, value)
    at = writeVarint(target, at, headers.length)
    for (const header of headers) {
      at = writeText(target, at, header.key)
      at = writeBytes(target, at, header.value)
    }
  }
  assert(at === total, 'the encoded size matches the computed size')
  return target
}

function recordBodyBytes(record: PartialRecord, index: number, deltaMs: number): number {
  assert(Number.isSafeInteger(deltaMs), 'the timestamp delta is a safe integer')
  const headers = record.headers ?? NO_HEADERS
  let bytes = 1 + varintBytes(deltaMs) + varintBytes(index)
  bytes += sizedBytes(record.key ?? null) + sizedBytes(record.value) + varintBytes(headers.length)
  for (const { key, value } of headers) {
    const keyBytes = isShortAscii(key) ? key.length : Buffer.byteLength(key)
    bytes += varintBytes(keyBytes) + keyBytes + sizedBytes(value)
  }
  return bytes
}

/** Such a text is encoded faster by hand than by a native call. */
function isShortAscii(text: string): boolean {
  if (text.length > COPIED_BY_HAND_MAX) return false
  for (let i = 0; i < text.length; i++) if (text.charCodeAt(i) > 0x7f) return false
  return true
}

function writeText(target: Buffer, at: number, text: string): number {
  const isShort = isShortAscii(text)
  const start = writeVarint(target, at, isShort ? text.length : Buffer.byteLength(text))
  if (!isShort) return start + target.write(text, start)
  for (let i = 0; i < text.length; i++) target[start + i] = text.charCodeAt(i)
  return start + text.length
}

function sizedBytes(value: NewValue | null): number {
  return value === null ? 1 : varintBytes(value.length) + value.length
}

function writeValue(target: Buffer, at: number, value: NewValue | null): number {
  if (value === null || ArrayBuffer.isView(value)) return writeBytes(target, at, value)
  const start = writeVarint(target, at, value.length)
  if ('text' in value)
    return start + (target as Utf8Buffer).utf8Write(value.text, start, value.length)
  return start + value.bytes.copy(target, start, value.start, value.start + value.length)
}

function writeBytes(target: Buffer, at: number, value: Uint8Array | null): number {
  if (value === null) return writeVarint(target, at, -1)
  const { length } = value
  const start = writeVarint(target, at, length)
  if (length > COPIED_BY_HAND_MAX) target.set(value, start)
  else for (let i = 0; i < length; i++) target[start + i] = value[i]!
  return start + length
}

/** Decodes the batch header at `position` without validating it. 61 bytes must be available. */
export function readBatchHeader(source: Buffer, position: number): BatchHeader {
  assert(position >= 0 && position + RECORDS_AT <= source.length, 'the header is complete')
  return {
    baseOffset: baseOffsetAt(source, position),
    lastOffset: lastOffsetAt(source, position),
    sizeBytes: batchSizeAt(source, position),
    leaderEpoch: leaderEpochAt(source, position),
    crc: crcAt(source, position),
    compression: CODECS[attributesAt(source, position) & CODEC_MASK] ?? 'none',
    timestampType: isLogAppendTimeAt(source, position) ? 'LogAppendTime' : 'CreateTime',
    isTransactional: isTransactionalAt(source, position),
    isControl: isControlAt(source, position),
    baseTimestampMs: baseTimestampAt(source, position),
    maxTimestampMs: maxTimestampAt(source, position),
    producerId: producerIdAt(source, position),
    producerEpoch: producerEpochAt(source, position),
    baseSequence: baseSequenceAt(source, position),
    recordCount: recordCountAt(source, position),
  }
}

const corrupt = (position: number, what: string, options?: { cause?: unknown }) =>
  new CorruptionError(`record batch at byte ${position}`, what, options)

/**
 * Returns the size of the batch at `position`, or 0 if source[position, end) holds only part of it.
 * Throws CorruptionError if its length, CRC or header is invalid.
 */
export function verifyBatch(source: Buffer, position: number, end: number): number {
  assert(position >= 0 && position <= end && end <= source.length, 'the range is within the source')
  if (end - position < LOG_OVERHEAD_BYTES) return 0
  const size = batchSizeAt(source, position)
  if (size < RECORDS_AT) throw corrupt(position, 'the length is too small')
  if (end - position <= MAGIC_AT) return 0
  if (magicAt(source, position) !== MAGIC) throw corrupt(position, 'the magic byte is not 2')
  if (position + size > end) return 0
  if (crc32c(source, position + ATTRIBUTES_AT, position + size) !== crcAt(source, position)) {
    throw corrupt(position, 'the checksum does not match')
  }
  if (!Number.isSafeInteger(lastOffsetAt(source, position)) || baseOffsetAt(source, position) < 0) {
    throw corrupt(position, 'the offsets are out of range')
  }
  if (recordCountAt(source, position) < 0) throw corrupt(position, 'the record count is negative')
  return size
}

/**
 * Returns the decompressed record bytes of a verified batch, as a view of the source if the batch
 * is uncompressed. Throws CorruptionError, also if they exceed `limitBytes`.
 */
export function recordBytes(source: Buffer, position: number, limitBytes: number): Buffer {
  const codec = CODECS[attributesAt(source, position) & CODEC_MASK]
  if (codec === undefined) throw corrupt(position, 'unknown compression type')
  const end = position + batchSizeAt(source, position)
  const bytes = source.subarray(position + RECORDS_AT, end)
  // An empty batch, which compaction leaves behind, has nothing to decompress.
  if (bytes.length === 0 && recordCountAt(source, position) === 0) return bytes
  try {
    return decompress(codec, bytes, limitBytes)
  } catch (cause) {
    if (!(cause instanceof DecompressionError)) throw cause
    throw corrupt(position, cause.message, { cause })
  }
}

/**
 * Decodes the records of the batch at `position`, which may be a control batch. Throws
 * CorruptionError, also if the batch is incomplete.
 */
export function decodeBatch(
  source: Buffer,
  position = 0,
  end: number = source.length,
  limitBytes: number = DECODED_BYTES_MAX,
): LogRecord[] {
  if (verifyBatch(source, position, end) === 0) throw corrupt(position, 'the batch is truncated')
  const records: LogRecord[] = []
  appendRecords(source, position, limitBytes, records)
  return records
}

/**
 * Decodes the records of all complete batches in source[start, end), skipping control batches (use
 * `decodeBatch` for those). A partial last batch is ignored, as in a fetch response. `limitBytes`
 * applies to the total decompressed size. Throws CorruptionError.
 */
export function decodeBatches(
  source: Buffer,
  start = 0,
  end: number = source.length,
  limitBytes: number = DECODED_BYTES_MAX,
): LogRecord[] {
  const records: LogRecord[] = []
  let leftBytes = limitBytes
  let position = start
  while (position < end) {
    const size = verifyBatch(source, position, end)
    if (size === 0) break
    if (!isControlAt(source, position)) {
      leftBytes -= appendRecords(source, position, leftBytes, records)
    }
    position += size
  }
  return records
}

/** Returns the decompressed size of the records. */
function appendRecords(
  source: Buffer,
  position: number,
  limitBytes: number,
  records: LogRecord[],
): number {
  const bytes = recordBytes(source, position, limitBytes)
  const baseOffset = baseOffsetAt(source, position)
  const baseTimestamp = baseTimestampAt(source, position)
  const hasAppendTime = isLogAppendTimeAt(source, position)
  const appendTime = maxTimestampAt(source, position)
  const cursor = new RecordCursor()
  cursor.reset(bytes, 0, bytes.length)
  for (let left = recordCountAt(source, position); left > 0; left--) {
    if (!cursor.next()) throw corrupt(position, cursor.fault ?? 'a record is corrupt')
    records.push({
      offset: baseOffset + cursor.offsetDelta,
      timestampMs: hasAppendTime ? appendTime : baseTimestamp + cursor.timestampDelta,
      key: sliceOf(bytes, cursor.keyStart, cursor.keyLength),
      value: sliceOf(bytes, cursor.valueStart, cursor.valueLength),
      headers: headersOf(bytes, cursor),
    })
  }
  if (!cursor.isAtEnd()) throw corrupt(position, 'there are more records than declared')
  return bytes.length
}

/** Decodes the headers of the record at `cursor`, which iterates over `bytes`. */
export function headersOf(bytes: Buffer, cursor: RecordCursor): readonly RecordHeader[] {
  if (cursor.headerCount === 0) return NO_HEADERS
  const headers: RecordHeader[] = []
  cursor.firstHeader()
  for (let left = cursor.headerCount; left > 0; left--) {
    const isThere = cursor.nextHeader()
    assert(isThere, 'the headers were validated')
    const keyEnd = cursor.headerKeyStart + cursor.headerKeyLength
    headers.push({
      key: bytes.toString('utf8', cursor.headerKeyStart, keyEnd),
      value: sliceOf(bytes, cursor.headerValueStart, cursor.headerValueLength),
    })
  }
  return headers
}

export function sliceOf(bytes: Buffer, start: number, length: number): Buffer | null {
  return length < 0 ? null : bytes.subarray(start, start + length)
}

/** Rewrites `count` validated records so that their offset deltas are 0, 1, 2 and so on. */
export function renumberRecords(records: Buffer, count: number): Buffer {
  const cursor = new RecordCursor()
  cursor.reset(records, 0, records.length)
  // An offset delta and a record length each take at most five bytes.
  const target = Buffer.allocUnsafe(records.length + count * 10)
  let at = 0
  for (let index = 0; index < count; index++) {
    const isThere = cursor.next()
    assert(isThere, 'the records were validated')
    const keyFieldAt = cursor.restStart
    const restBytes = cursor.end - keyFieldAt
    const timestampBytes = varintBytes(cursor.timestampDelta)
    at = writeVarint(target, at, 1 + timestampBytes + varintBytes(index) + restBytes)
    target[at++] = cursor.attributes
    at = writeVarint(target, at, cursor.timestampDelta)
    at = writeVarint(target, at, index)
    at += records.copy(target, at, keyFieldAt, cursor.end)
  }
  return target.subarray(0, at)
}
