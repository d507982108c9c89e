/**
 * Iterates over the decompressed records of one batch without allocating. The current record's
 * fields are plain numbers on the cursor, which is reused for the next batch.
 *
 * Invariants: no byte outside [start, end) is trusted. Each step consumes at least one byte, so
 * iterating over n bytes takes at most n steps, whatever they contain.
 */
import { assert } from '../../assert.ts'

const VARINT_BYTES_MAX = 5
const VARLONG_BYTES_MAX = 10
/** At least one byte each for attributes, timestamp, offset, key, value and header count. */
const RECORD_BODY_BYTES_MIN = 6
const TWO_27 = 2 ** 27
const TWO_55 = 2 ** 55

export class RecordCursor {
  #source: Uint8Array = new Uint8Array(0)
  #at = 0
  #end = 0

  /** Start of the current record, including its length prefix. `end` is the position after it. */
  start = 0
  end = 0
  attributes = 0
  timestampDelta = 0
  offsetDelta = 0
  /** The position after the offset delta. The rest of a record is independent of its batch. */
  restStart = 0
  keyStart = 0
  /** -1 for a null key. */
  keyLength = -1
  valueStart = 0
  /** -1 for a null value. */
  valueLength = -1
  /** Start of the headers, after their count. */
  headersStart = 0
  headerCount = 0

  /** The fields of the current header, set by `nextHeader`. */
  headerKeyStart = 0
  headerKeyLength = 0
  headerValueStart = 0
  /** -1 for a null header value. */
  headerValueLength = -1

  /** Describes the problem if `next` returned false before the last record. */
  fault: string | undefined = undefined
  /** The record length is an unterminated varint, for which Kafka returns a different error. */
  isLengthUnending = false

  reset(source: Uint8Array, start: number, end: number): void {
    assert(start >= 0 && start <= end && end <= source.length, 'the range is within the source')
    this.#source = source
    this.#at = start
    this.#end = end
    this.fault = undefined
    this.isLengthUnending = false
  }

  /** Drops the reference to the source, so that an idle cursor does not keep its buffer alive. */
  release(): void {
    this.#source = new Uint8Array(0)
    this.#at = 0
    this.#end = 0
  }

  /** True when no byte is left. */
  isAtEnd(): boolean {
    return this.#at === this.#end
  }

  /** Advances to the next record and validates its lengths. False if it is corrupt or missing. */
  next(): boolean {
    // Most varints are a single byte, so that case is decoded inline.
    const source = this.#source
    let at = this.#at
    this.start = at
    const length = this.#varint(at, this.#end)
    if (Number.isNaN(length)) return this.#noLength()
    at = this.#at
    const end = at + length
    if (length < RECORD_BODY_BYTES_MIN) return this.#broken('the record length is too small')
    if (end > this.#end) return this.#broken('a record extends past the end of its batch')
    this.end = end
    this.attributes = source[at]!
    let byte = source[at + 1]!
    if (byte < 0x80) {
      this.timestampDelta = (byte >>> 1) ^ -(byte & 1)
      at += 2
    } else {
      this.timestampDelta = this.#varlong(at + 1, end)
      at = this.#at
    }
    this.offsetDelta = this.#varint(at, end)
    at = this.#at
    this.restStart = at
    if (at >= end) return this.#broken('a record is truncated')
    byte = source[at]!
    let size: number
    if (byte < 0x80) {
      size = (byte >>> 1) ^ -(byte & 1)
      at++
    } else {
      size = this.#varint(at, end)
      at = this.#at
    }
    this.keyStart = at
    this.keyLength = size
    if (!(size >= -1)) return this.#broken('invalid key length')
    if (size > 0) at += size
    if (at >= end) return this.#broken('the key extends past the end of its record')
    size = this.#varint(at, end)
    at = this.#at
    this.valueStart = at
    this.valueLength = size
    if (!(size >= -1)) return this.#broken('invalid value length')
    if (size > 0) at += size
    if (at >= end) return this.#broken('the value extends past the end of its record')
    if (source[at] !== 0) return this.#nextHeaders(at, end)
    this.headerCount = 0
    this.headersStart = at + 1
    this.#at = at + 1
    return at + 1 === end || this.#broken('the record length does not match its content')
  }

  #nextHeaders(at: number, end: number): boolean {
    const count = this.#varint(at, end)
    this.headerCount = count
    this.headersStart = this.#at
    if (!(count >= 0)) return this.#broken('invalid header count')
    for (let i = 0; i < count; i++) {
      if (!this.nextHeader()) return this.#broken('a header extends past the end of its record')
    }
    return this.#at === end || this.#broken('the record length does not match its content')
  }

  /**
   * Advances to the next header of the current record. Call `firstHeader` first. `next` has
   * validated the headers, so this returns false only when none is left.
   */
  nextHeader(): boolean {
    const end = this.end
    const keyLength = this.#varint(this.#at, end)
    if (!(keyLength >= 0)) return false
    this.headerKeyStart = this.#at
    this.headerKeyLength = keyLength
    this.#at += keyLength
    const valueLength = this.#varint(this.#at, end)
    if (!(valueLength >= -1)) return false
    this.headerValueStart = this.#at
    this.headerValueLength = valueLength
    if (valueLength > 0) this.#at += valueLength
    return this.#at <= end
  }

  /** Rewinds to the current record's headers. Read all of them before calling `next`. */
  firstHeader(): void {
    this.#at = this.headersStart
  }

  #broken(fault: string): false {
    this.fault = fault
    return false
  }

  #noLength(): false {
    // The length varint is truncated, or is longer than five bytes.
    this.isLengthUnending = this.#at < this.#end
    return this.#broken(
      this.isLengthUnending
        ? 'the record length is an invalid varint'
        : 'there are fewer records than declared',
    )
  }

  /**
   * Reads a 32-bit zigzag varint at `at` and advances past it. Returns NaN if it does not terminate
   * before `end` or within five bytes.
   */
  #varint(at: number, end: number): number {
    if (at + 1 < end) {
      const first = this.#source[at]!
      if (first < 0x80) {
        this.#at = at + 1
        return (first >>> 1) ^ -(first & 1)
      }
      const second = this.#source[at + 1]!
      if (second < 0x80) {
        this.#at = at + 2
        return (((first & 0x7f) >>> 1) | (second << 6)) ^ -(first & 1)
      }
    }
    return this.#longVarint(at, end)
  }

  #longVarint(start: number, end: number): number {
    let value = 0
    let at = start
    for (let shift = 0; shift < 7 * VARINT_BYTES_MAX; shift += 7) {
      if (at >= end) {
        this.#at = end
        return Number.NaN
      }
      const byte = this.#source[at++]!
      value |= (byte & 0x7f) << shift
      if (byte < 0x80) {
        this.#at = at
        return (value >>> 1) ^ -(value & 1)
      }
    }
    this.#at = start
    return Number.NaN
  }

  /**
   * Reads a 64-bit zigzag varint. Values that are not safe integers are rounded as in
   * batch-layout.ts.
   */
  #varlong(start: number, end: number): number {
    // Accumulate 28 bits per variable, so that no shift exceeds 32 bits. The last two bytes hold
    // the remaining 8 bits.
    let low = 0
    let middle = 0
    let high = 0
    let at = start
    for (let i = 0; i < VARLONG_BYTES_MAX; i++) {
      if (at >= end) break
      const byte = this.#source[at++]!
      if (i < 4) low |= (byte & 0x7f) << (7 * i)
      else if (i < 8) middle |= (byte & 0x7f) << (7 * (i - 4))
      else high |= (byte & (i === 8 ? 0x7f : 1)) << (7 * (i - 8))
      if (byte < 0x80) {
        this.#at = at
        const half = (low >>> 1) + middle * TWO_27 + high * TWO_55
        return low & 1 ? -half - 1 : half
      }
    }
    this.#at = end
    return Number.NaN
  }
}
