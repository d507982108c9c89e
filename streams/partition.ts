/** Partitions, positions in them and output records, and the conversion of bytes to text. */
import type { ProducerRecord } from '../client/producer.ts'
import type { Processed } from './flow/order/order-time.ts'

export interface Place {
  readonly topic: string
  readonly partition: number
}

export interface Position extends Place {
  readonly offset: number
  /** The event time that the partition has reached at the offset, if the task tracks it. */
  readonly timeMs?: number
  /** The highest order time that was processed, if the task writes to a sorted topic. */
  readonly reachedMs?: number
  /** Set if a sort buffer has delivered records after the offset. */
  readonly processed?: Processed
  /**
   * For a table that takes its time from values, how long after its event time the last row was
   * written. A tombstone has no value, so it is assumed to have the same delay.
   */
  readonly delayMs?: number
}

/** Whether two positions of a partition have the same records behind them. */
export function isSamePosition(a: Position, b: Position): boolean {
  if (a.offset !== b.offset || a.processed?.toOffset !== b.processed?.toOffset) return false
  return a.processed?.last.offset === b.processed?.last.offset
}

export interface Output {
  readonly topic: string
  readonly record: ProducerRecord
  readonly isWatermark?: true
  /** For a record of a sorted topic, its earliest order time. */
  readonly orderMs?: number
}

/** Returns the total length of a record's key, value and headers. */
export function recordBytesOf({ key, value, headers }: ProducerRecord): number {
  let sizeBytes = (key?.length ?? 0) + (value?.length ?? 0)
  if (headers === undefined) return sizeBytes
  for (const header of headers) sizeBytes += header.key.length + (header.value?.length ?? 0)
  return sizeBytes
}

/**
 * Converts bytes to a string with one character per byte. Long-lived data is held as strings,
 * because a small Buffer is a slice of a larger allocation and would keep all of it alive.
 */
export function textOf(bytes: Uint8Array): string {
  if (Buffer.isBuffer(bytes)) return bytes.toString('latin1')
  const { buffer, byteOffset, length } = bytes
  return Buffer.from(buffer, byteOffset, length).toString('latin1')
}

/** Up to this length, a loop is cheaper than a call into Node's native code. */
const SHORT_TEXT = 32

export function bytesOf(text: string): Buffer {
  if (text.length > SHORT_TEXT) return Buffer.from(text, 'latin1')
  const bytes = Buffer.allocUnsafe(text.length)
  for (let at = 0; at < text.length; at++) bytes[at] = text.charCodeAt(at)
  return bytes
}
