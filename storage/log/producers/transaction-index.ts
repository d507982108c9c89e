/**
 * Encodes and decodes commit and abort markers, and a segment's aborted transaction index (Kafka's
 * `.txnindex`), which has 34-byte entries in marker order.
 */
import { assert } from '../../../base/assert.ts'
import {
  baseTimestampAt,
  CONTROL_ABORT,
  CONTROL_COMMIT,
  producerEpochAt,
  producerIdAt,
  RECORDS_AT,
  readInt16,
  readInt32,
  readInt64,
  writeInt16,
  writeInt32,
  writeInt64,
} from '../../../base/wire/batch/batch-layout.ts'
import { RecordCursor } from '../../../base/wire/batch/record-cursor.ts'
import { encodeBatch } from '../../../base/wire/batch/records.ts'

export const ABORTED_ENTRY_BYTES = 34
const VERSION = 0

export interface AbortedEntry {
  readonly producerId: number
  readonly firstOffset: number
  /** Offset of the abort marker. */
  readonly lastOffset: number
  /** The last stable offset when the marker was written. */
  readonly lastStableOffset: number
}

export function writeAborted(bytes: Buffer, at: number, entry: AbortedEntry): void {
  assert(entry.firstOffset <= entry.lastOffset, 'a transaction starts before it ends')
  writeInt16(bytes, at, VERSION)
  writeInt64(bytes, at + 2, entry.producerId)
  writeInt64(bytes, at + 10, entry.firstOffset)
  writeInt64(bytes, at + 18, entry.lastOffset)
  writeInt64(bytes, at + 26, entry.lastStableOffset)
}

export function readAborted(bytes: Buffer, at: number): AbortedEntry {
  return {
    producerId: readInt64(bytes, at + 2),
    firstOffset: readInt64(bytes, at + 10),
    lastOffset: abortMarkerOffsetAt(bytes, at),
    lastStableOffset: readInt64(bytes, at + 26),
  }
}

export function abortMarkerOffsetAt(bytes: Buffer, at: number): number {
  return readInt64(bytes, at + 18)
}

export interface Marker {
  readonly producerId: number
  readonly producerEpoch: number
  readonly coordinatorEpoch: number
  readonly timestampMs: number
  readonly isAbort: boolean
}

const CONTROL_VERSION = 0

/** Encodes a control batch that contains one marker, in Kafka's format. */
export function encodeMarker(marker: Marker): Buffer {
  const { producerId, producerEpoch, coordinatorEpoch, timestampMs, isAbort } = marker
  const key = Buffer.allocUnsafe(4)
  writeInt16(key, 0, CONTROL_VERSION)
  writeInt16(key, 2, isAbort ? CONTROL_ABORT : CONTROL_COMMIT)
  const value = Buffer.allocUnsafe(6)
  writeInt16(value, 0, CONTROL_VERSION)
  writeInt32(value, 2, coordinatorEpoch)
  return encodeBatch([{ timestampMs, key, value }], {
    producerId,
    producerEpoch,
    isTransactional: true,
    isControl: true,
  })
}

/** Reads the marker in source[start, end). Returns undefined for other kinds of control batch. */
export function readMarker(source: Buffer, start: number, end: number): Marker | undefined {
  const producerId = producerIdAt(source, start)
  if (producerId < 0) return undefined
  const cursor = new RecordCursor()
  cursor.reset(source, start + RECORDS_AT, end)
  if (!cursor.next() || cursor.keyLength < 4) return undefined
  const type = readInt16(source, cursor.keyStart + 2)
  if (type !== CONTROL_ABORT && type !== CONTROL_COMMIT) return undefined
  if (cursor.valueLength < 6) return undefined
  return {
    producerId,
    producerEpoch: producerEpochAt(source, start),
    coordinatorEpoch: readInt32(source, cursor.valueStart + 2),
    timestampMs: baseTimestampAt(source, start) + cursor.timestampDelta,
    isAbort: type === CONTROL_ABORT,
  }
}
