/**
 * The layout of a v2 record batch, with accessors that read and write one field in place. None of
 * them allocates.
 *
 * Invariant: an int64 is read exactly if it is a safe integer. Otherwise it is rounded to an unsafe
 * number with the same sign. Comparisons with a limit are therefore correct for every input, but a
 * caller that stores the value must check it with `Number.isSafeInteger`.
 *
 * Field positions are relative to the first byte of the batch, and numbers are big-endian. The
 * CRC-32C covers the bytes from the attributes to the end of the batch, so the base offset and
 * leader epoch can be assigned without recomputing it.
 */
import { crc32c } from '../../crc32c.ts'

export const BASE_OFFSET_AT = 0
export const BATCH_LENGTH_AT = 8
export const LEADER_EPOCH_AT = 12
export const MAGIC_AT = 16
export const CRC_AT = 17
export const ATTRIBUTES_AT = 21
export const LAST_OFFSET_DELTA_AT = 23
export const BASE_TIMESTAMP_AT = 27
export const MAX_TIMESTAMP_AT = 35
export const PRODUCER_ID_AT = 43
export const PRODUCER_EPOCH_AT = 51
export const BASE_SEQUENCE_AT = 53
export const RECORD_COUNT_AT = 57
export const RECORDS_AT = 61

/** Size of the base offset and batch length fields, which the batch length excludes. */
export const LOG_OVERHEAD_BYTES = 12
/** All format versions have the same layout up to the magic byte. */
export const HEADER_TO_MAGIC_BYTES = 17
export const MAGIC = 2

export const CODEC_MASK = 0x07
export const LOG_APPEND_TIME_BIT = 0x08
export const TRANSACTIONAL_BIT = 0x10
export const CONTROL_BIT = 0x20
/** KIP-534: the base timestamp field holds the time after which tombstones may be removed. */
export const DELETE_HORIZON_BIT = 0x40
/** The defined attribute bits. Kafka clears the others whenever it rewrites the attributes. */
export const KNOWN_ATTRIBUTES = 0x7f

export const NO_PRODUCER_ID = -1
export const NO_PRODUCER_EPOCH = -1
export const NO_SEQUENCE = -1
export const NO_TIMESTAMP = -1

/** Control record types. The key of a control record is an int16 version and an int16 type. */
export const CONTROL_ABORT = 0
export const CONTROL_COMMIT = 1
export const CONTROL_LEADER_CHANGE = 2
export const CONTROL_SNAPSHOT_HEADER = 3
export const CONTROL_SNAPSHOT_FOOTER = 4
export const CONTROL_KRAFT_VERSION = 5
export const CONTROL_KRAFT_VOTERS = 6

const TWO_32 = 4294967296

export function readInt32(source: Uint8Array, position: number): number {
  return (
    (source[position]! << 24) |
    (source[position + 1]! << 16) |
    (source[position + 2]! << 8) |
    source[position + 3]!
  )
}

export function readUint32(source: Uint8Array, position: number): number {
  return readInt32(source, position) >>> 0
}

export function readInt16(source: Uint8Array, position: number): number {
  return ((source[position]! << 24) >> 16) | source[position + 1]!
}

/** A value that is not a safe integer is rounded, and the result fails `Number.isSafeInteger`. */
export function readInt64(source: Uint8Array, position: number): number {
  return readInt32(source, position) * TWO_32 + readUint32(source, position + 4)
}

export function writeInt16(target: Uint8Array, position: number, value: number): void {
  target[position] = value >> 8
  target[position + 1] = value
}

/** Writes the low 32 bits of `value`, so it also works for a uint32. */
export function writeInt32(target: Uint8Array, position: number, value: number): void {
  target[position] = value >>> 24
  target[position + 1] = value >>> 16
  target[position + 2] = value >>> 8
  target[position + 3] = value
}

/** `value` must be a safe integer. */
export function writeInt64(target: Uint8Array, position: number, value: number): void {
  const high = Math.floor(value / TWO_32)
  writeInt32(target, position, high)
  writeInt32(target, position + 4, value - high * TWO_32)
}

export function baseOffsetAt(source: Uint8Array, batch: number): number {
  return readInt64(source, batch + BASE_OFFSET_AT)
}

/** Size of the whole batch. In a corrupt batch it may be below RECORDS_AT, or negative. */
export function batchSizeAt(source: Uint8Array, batch: number): number {
  return readInt32(source, batch + BATCH_LENGTH_AT) + LOG_OVERHEAD_BYTES
}

export function leaderEpochAt(source: Uint8Array, batch: number): number {
  return readInt32(source, batch + LEADER_EPOCH_AT)
}

/** Reads the magic byte as a signed number, as Kafka does. */
export function magicAt(source: Uint8Array, batch: number): number {
  return (source[batch + MAGIC_AT]! << 24) >> 24
}

export function crcAt(source: Uint8Array, batch: number): number {
  return readUint32(source, batch + CRC_AT)
}

export function attributesAt(source: Uint8Array, batch: number): number {
  return readInt16(source, batch + ATTRIBUTES_AT)
}

export function lastOffsetDeltaAt(source: Uint8Array, batch: number): number {
  return readInt32(source, batch + LAST_OFFSET_DELTA_AT)
}

export function lastOffsetAt(source: Uint8Array, batch: number): number {
  return baseOffsetAt(source, batch) + lastOffsetDeltaAt(source, batch)
}

export function baseTimestampAt(source: Uint8Array, batch: number): number {
  return readInt64(source, batch + BASE_TIMESTAMP_AT)
}

/**
 * Limits a timestamp to the safe integers, so that it can be indexed and sent. Only a batch that
 * was copied from Kafka can exceed them, for example with a timestamp in nanoseconds.
 */
export function safeTimestamp(timestampMs: number): number {
  return Math.max(Number.MIN_SAFE_INTEGER, Math.min(timestampMs, Number.MAX_SAFE_INTEGER))
}

export function maxTimestampAt(source: Uint8Array, batch: number): number {
  return safeTimestamp(readInt64(source, batch + MAX_TIMESTAMP_AT))
}

export function producerIdAt(source: Uint8Array, batch: number): number {
  return readInt64(source, batch + PRODUCER_ID_AT)
}

export function producerEpochAt(source: Uint8Array, batch: number): number {
  return readInt16(source, batch + PRODUCER_EPOCH_AT)
}

export function baseSequenceAt(source: Uint8Array, batch: number): number {
  return readInt32(source, batch + BASE_SEQUENCE_AT)
}

export function recordCountAt(source: Uint8Array, batch: number): number {
  return readInt32(source, batch + RECORD_COUNT_AT)
}

export function isTransactionalAt(source: Uint8Array, batch: number): boolean {
  return (source[batch + ATTRIBUTES_AT + 1]! & TRANSACTIONAL_BIT) !== 0
}

export function isControlAt(source: Uint8Array, batch: number): boolean {
  return (source[batch + ATTRIBUTES_AT + 1]! & CONTROL_BIT) !== 0
}

export function isLogAppendTimeAt(source: Uint8Array, batch: number): boolean {
  return (source[batch + ATTRIBUTES_AT + 1]! & LOG_APPEND_TIME_BIT) !== 0
}

/** The delete horizon (KIP-534) in epoch milliseconds, or undefined if compaction set none. */
export function deleteHorizonAt(source: Uint8Array, batch: number): number | undefined {
  const isSet = (source[batch + ATTRIBUTES_AT + 1]! & DELETE_HORIZON_BIT) !== 0
  return isSet ? baseTimestampAt(source, batch) : undefined
}

/**
 * Computes and stores the CRC of the batch in target[batch, end). Call it after all other writes.
 */
export function sealBatch(target: Uint8Array, batch: number, end: number): void {
  writeInt32(target, batch + CRC_AT, crc32c(target, batch + ATTRIBUTES_AT, end))
}

/** Whether the batch of `size` bytes at `at` matches its CRC. */
export function isCrcValid(source: Buffer, at: number, size: number): boolean {
  return crc32c(source, at + ATTRIBUTES_AT, at + size) === crcAt(source, at)
}
