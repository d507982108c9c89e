/**
 * Reads primitive values from a range of a buffer. For any input it either returns a value or
 * throws `WireError`. Every length and count is checked against the remaining bytes, and every
 * allocation is charged to a heap budget derived from the frame size.
 */
import { isUtf8 } from 'node:buffer'
import { ZERO_UUID } from './schema.ts'

/** Thrown for malformed input, and for an attempt to encode a value that the schema forbids. */
export class WireError extends Error {
  override readonly name = 'WireError'
}

/**
 * Thrown when eager decoding exceeds the heap budget. A symbol avoids the cost of a stack trace.
 */
export const OVER_BUDGET = Symbol('over budget')

/** The heap budget of a message is its size times this factor, plus HEAP_FIXED_BYTES. */
export const HEAP_FACTOR = 1.5
export const HEAP_FIXED_BYTES = 16 * 1024
/** Limit on the elements of all arrays in one message. Kafka 4.4 applies it to each array. */
export const ELEMENTS_MAX = 1_000_000
/**
 * The lower limit for client requests. A handler spends up to 5 us per element, and a node that
 * stalls for a second is considered dead.
 */
export const REQUEST_ELEMENTS_MAX = 100_000
/** Limit on unknown tags in one tagged section. */
export const UNKNOWN_TAGS_MAX = 64

export const EMPTY_BYTES = Buffer.alloc(0)
export const EMPTY_ARRAY: readonly never[] = Object.freeze([])

/**
 * An effectively unlimited budget. It is a small integer because V8 would box a fraction or
 * Infinity on the heap.
 */
export const NO_BUDGET = 0x7fff_ffff
const STRING_OVERHEAD_BYTES = 24
const VIEW_BYTES = 112
const UUID_BYTES = 40
const HIGH_SAFE = 2 ** 21

export class Reader {
  buffer: Buffer
  position: number
  end: number
  /** Heap bytes that may still be allocated. */
  budget = 0
  /** If true, arrays are decoded element by element on access (lazy-array.ts). */
  isLazy = false
  /** The number of array elements that the rest of the message may declare. */
  elements = ELEMENTS_MAX
  #elementsMax = ELEMENTS_MAX
  /** The size of the longest string that was read or skipped. */
  longestTextBytes = 0

  constructor(buffer: Buffer, position: number, end: number) {
    this.buffer = buffer
    this.position = position
    this.end = end
  }

  /** Restarts at `position` in lazy mode. */
  goLazy(position: number): void {
    this.position = position
    this.isLazy = true
    this.budget = NO_BUDGET
    this.elements = this.#elementsMax
  }

  /** Sets the limit on the total number of array elements. Call it before reading a message. */
  allowElements(count: number): void {
    this.#elementsMax = count
    this.elements = count
  }

  /** Lifts the memory limits, for a client that reads responses from its brokers. */
  trust(): void {
    this.budget = NO_BUDGET
    this.elements = NO_BUDGET
  }

  charge(heapBytes: number): void {
    this.budget -= heapBytes
    if (this.budget < 0) throw OVER_BUDGET
  }

  /** Advances by `count` bytes and returns their start position. */
  take(count: number): number {
    const start = this.position
    if (count > this.end - start) throw tooShort(count, this.end - start)
    this.position = start + count
    return start
  }

  bool(): boolean {
    return this.buffer[this.take(1)] !== 0
  }

  int8(): number {
    return (this.buffer[this.take(1)]! << 24) >> 24
  }

  int16(): number {
    const at = this.take(2)
    return ((this.buffer[at]! << 24) >> 16) | this.buffer[at + 1]!
  }

  uint16(): number {
    const at = this.take(2)
    return (this.buffer[at]! << 8) | this.buffer[at + 1]!
  }

  int32(): number {
    const at = this.take(4)
    const { buffer } = this
    return (buffer[at]! << 24) | (buffer[at + 1]! << 16) | (buffer[at + 2]! << 8) | buffer[at + 3]!
  }

  int64(): number {
    const high = this.int32()
    const low = this.int32() >>> 0
    if (high >= HIGH_SAFE || high < -HIGH_SAFE || (high === -HIGH_SAFE && low === 0)) {
      throw new WireError('int64 beyond 2^53')
    }
    // Skip the multiplication if possible, because it allocates until V8 optimizes this method.
    return high === 0 ? low : high * 0x1_0000_0000 + low
  }

  int64Saturated(): number {
    const high = this.int32()
    const low = this.int32() >>> 0
    if (high >= HIGH_SAFE) return Number.MAX_SAFE_INTEGER
    if (high < -HIGH_SAFE || (high === -HIGH_SAFE && low === 0)) return Number.MIN_SAFE_INTEGER
    // Skip the multiplication if possible, because it allocates until V8 optimizes this method.
    return high === 0 ? low : high * 0x1_0000_0000 + low
  }

  int64Lossless(): bigint {
    return this.buffer.readBigInt64BE(this.take(8))
  }

  float64(): number {
    return this.buffer.readDoubleBE(this.take(8))
  }

  uuid(): string {
    const at = this.take(16)
    const { buffer } = this
    let i = at
    while (i < at + 16 && buffer[i] === 0) i++
    if (i === at + 16) return ZERO_UUID
    this.charge(UUID_BYTES)
    return buffer.toString('base64url', at, at + 16)
  }

  /** Reads the marker byte that precedes a nullable struct. */
  isNullStruct(): boolean {
    return this.int8() < 0
  }

  isNullTaggedStruct(): boolean {
    return this.uvarint() === 0
  }

  /** Reads an unsigned varint of at most 32 bits. */
  uvarint(): number {
    const { buffer } = this
    let byte = buffer[this.take(1)]!
    if (byte < 0x80) return byte
    let value = byte & 0x7f
    for (let shift = 7; shift < 28; shift += 7) {
      byte = buffer[this.take(1)]!
      value |= (byte & 0x7f) << shift
      if (byte < 0x80) return value
    }
    byte = buffer[this.take(1)]!
    if (byte > 0x0f) throw new WireError('varint exceeds 32 bits')
    return value + byte * 2 ** 28
  }

  /** The next three methods read a length, or -1 for null. A compact length is stored plus one. */
  stringLength(): number {
    return this.int16()
  }
  bytesLength(): number {
    return this.int32()
  }
  compactLength(): number {
    return this.uvarint() - 1
  }

  /** Checks a declared count against the bytes that remain. */
  count(declared: number, elementBytesMin: number): number {
    if (declared < 0) throw new WireError('null in a non-nullable field')
    if (declared * elementBytesMin > this.end - this.position) {
      throw new WireError(`count ${declared} exceeds the ${this.end - this.position} bytes left`)
    }
    this.elements -= declared
    if (this.elements < 0) throw new WireError(`more than ${this.#elementsMax} array elements`)
    return declared
  }

  /** Like `count`, for an array with its own limit. */
  countApart(declared: number, elementBytesMin: number, lengthMax: number): void {
    if (declared > lengthMax) throw new WireError(`more than ${lengthMax} array elements`)
    const { elements } = this
    this.elements = lengthMax
    this.count(declared, elementBytesMin)
    this.elements = elements
  }

  text(length: number): string {
    if (length === 0) return ''
    const start = this.checkedText(length)
    this.charge(STRING_OVERHEAD_BYTES + length)
    const { buffer } = this
    const end = start + length
    for (let i = start; i < end; i++) {
      if (buffer[i]! >= 0x80) {
        this.charge(length)
        return buffer.toString('utf8', start, end)
      }
    }
    return buffer.toString('latin1', start, end)
  }

  skipText(length: number): void {
    if (length !== 0) this.checkedText(length)
  }

  /** Returns true if a length denotes null (-1). Throws for any other negative length. */
  nullableLength(length: number): boolean {
    if (length < -1) throw new WireError(`invalid length ${length}`)
    return length === -1
  }

  nullableText(length: number): string | null {
    return this.nullableLength(length) ? null : this.text(length)
  }

  skipNullableText(length: number): void {
    if (!this.nullableLength(length)) this.skipText(length)
  }

  view(length: number): Buffer {
    if (length === 0) return EMPTY_BYTES
    const start = this.checkedBytes(length)
    this.charge(VIEW_BYTES)
    return this.buffer.subarray(start, start + length)
  }

  nullableView(length: number): Buffer | null {
    return this.nullableLength(length) ? null : this.view(length)
  }

  skipNullableBytes(length: number): void {
    if (!this.nullableLength(length)) this.take(length)
  }

  checkedBytes(length: number): number {
    if (length < 0) throw new WireError('null in a non-nullable field')
    return this.take(length)
  }

  checkedText(length: number): number {
    const start = this.checkedBytes(length)
    if (length > this.longestTextBytes) this.longestTextBytes = length
    const { buffer } = this
    for (let i = start; i < this.position; i++) {
      if (buffer[i]! >= 0x80) {
        if (!isUtf8(buffer.subarray(i, this.position))) throw new WireError('string is not UTF-8')
        break
      }
    }
    return start
  }

  /** Reads the next tag. Tags must be in ascending order (KIP-482). */
  tag(previous: number): number {
    const tag = this.uvarint()
    if (tag <= previous) throw new WireError(`tag ${tag} is out of order after tag ${previous}`)
    return tag
  }

  /** Reads the size of the current tagged field and returns its end position. */
  tagEnd(): number {
    const size = this.uvarint()
    if (size > this.end - this.position) throw tooShort(size, this.end - this.position)
    return this.position + size
  }

  endTag(end: number): void {
    if (this.position !== end) throw new WireError('tagged field does not match its declared size')
  }

  skipTag(unknownBefore: number, end: number): number {
    if (unknownBefore >= UNKNOWN_TAGS_MAX) {
      throw new WireError(`more than ${UNKNOWN_TAGS_MAX} unknown tags`)
    }
    this.position = end
    return unknownBefore + 1
  }

  /** Skips a tagged section for which the schema defines no tags. */
  skipTags(): void {
    const declared = this.uvarint()
    let previous = -1
    for (let i = 0; i < declared; i++) {
      previous = this.tag(previous)
      this.skipTag(i, this.tagEnd())
    }
  }
}

function tooShort(wanted: number, left: number): WireError {
  return new WireError(`message is truncated: needed ${wanted} bytes, but ${left} are left`)
}
