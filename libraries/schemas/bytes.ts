/** The primitives that the binary encodings of Avro and Protobuf share. */
import { type Utf8Buffer, utf8At } from '../../base/utf8.ts'
import { integerOf, numberOf } from './json-text.ts'
import { mismatch, type Style } from './schema.ts'
import { Typed } from './typed.ts'

export const VARINT_BYTES_MAX = 10
const WORD = 2 ** 32
/** Up to this length of text, a loop is faster than a call into Node.js. */
const LOOP_WRITE_MAX = 14
/** Longer text is measured first, instead of reserving three bytes for each code unit. */
const UNMEASURED_MAX = 16 * 1024
const FLOAT_DIGITS_MAX = 9
/** A double holds the product of a float and any of these exactly, so rounding needs no text. */
const POWERS_OF_TEN = Array.from({ length: 13 }, (_, exponent) => Number(`1e${exponent}`))

/** An integer that a double can hold exactly becomes a number. */
export const narrowed = (value: bigint): number | bigint =>
  Number.isSafeInteger(Number(value)) ? Number(value) : value

/** JSON has no NaN or infinity, so these become text. */
export function floatIn(style: Style, value: number): unknown {
  if (style === 'native' || Number.isFinite(value)) return value
  return new Typed(String(value), String(value), { kind: 'number', value })
}

export const bytesIn = (style: Style, bytes: Buffer): Buffer | string =>
  style === 'native' ? Buffer.from(bytes) : bytes.toString('base64')

/**
 * Returns the shortest decimal that is this 32-bit float: 0.1 rather than 0.10000000149011612. An
 * integer keeps its exact value.
 */
export function shortestFloat(value: number): number {
  if (Number.isSafeInteger(value)) return value
  const size = Math.abs(value)
  const wholeDigits = Math.floor(Math.log10(size)) + 1
  // Fewer digits give an integer, and the value is not one.
  for (
    let digits = wholeDigits > 0 && wholeDigits < FLOAT_DIGITS_MAX ? wholeDigits : 1;
    digits <= FLOAT_DIGITS_MAX;
    digits++
  ) {
    const scale = digits >= wholeDigits ? POWERS_OF_TEN[digits - wholeDigits] : undefined
    const rounded =
      scale === undefined
        ? Number(value.toPrecision(digits))
        : (Math.sign(value) * Math.round(size * scale)) / scale
    if (Math.fround(rounded) === value) return rounded
  }
  return value
}

// The functions that expect a kind of value throw InvalidValueError.

export function expectInteger(value: unknown, bits: 32 | 64, isSigned = true): number | bigint {
  const integer = Number.isSafeInteger(value) ? (value as number) : integerOf(value)
  const count = bits === 32 ? WORD : WORD * WORD
  const min = isSigned ? -count / 2 : 0
  if (integer !== undefined && integer >= min && integer < min + count) return integer
  throw mismatch(`${isSigned ? 'an' : 'an unsigned'} integer of ${bits} bits`, value)
}

/** A number becomes the nearest value of the type. */
export function expectFloat(value: unknown, type: 'float' | 'double', style: Style): number {
  if (typeof value === 'number' && type === 'double') return value
  const isWord = style === 'json' && ['NaN', 'Infinity', '-Infinity'].includes(value as string)
  const number = isWord ? Number(value) : numberOf(value)
  if (number === undefined) throw mismatch('a number', value)
  if (isWord || (typeof value === 'number' && !Number.isFinite(value))) return number
  if (Number.isFinite(type === 'float' ? Math.fround(number) : number)) return number
  throw mismatch(`within the range of a ${type}`, value)
}

export function expectText(value: unknown): string {
  if (typeof value !== 'string') throw mismatch('a string', value)
  return value
}

export function expectBytes(value: unknown, style: Style): Uint8Array {
  if (ArrayBuffer.isView(value))
    return Buffer.from(value.buffer, value.byteOffset, value.byteLength)
  if (style === 'native') throw mismatch('a Buffer', value)
  const bytes = Buffer.from(typeof value === 'string' ? value : '', 'base64')
  // Buffer.from skips whatever it cannot convert.
  const isExact = bytes.toString('base64url') === String(value).replace(/[+/=]/g, urlSafe)
  if (typeof value !== 'string' || !isExact) throw mismatch('bytes in base64', value)
  return bytes
}

const urlSafe = (character: string) => ({ '+': '-', '/': '_' })[character] ?? ''

/** Returns the integer with these two words, as a bigint only if a double would round it. */
function joined(high: number, low: number): number | bigint {
  const value = high * WORD + (low >>> 0)
  return Number.isSafeInteger(value) ? value : (BigInt(high) << 32n) + BigInt(low >>> 0)
}

const signed = (high: number, low: number) => (high === low >> 31 ? low : joined(high, low))

const lowWordOf = (value: number | bigint): number =>
  typeof value === 'number' ? value | 0 : Number(BigInt.asIntN(32, value))

const highWordOf = (value: number | bigint): number =>
  typeof value === 'number' ? Math.floor(value / WORD) | 0 : Number(BigInt.asIntN(32, value >> 32n))

const endsEarly = () => new Error('the data ends too early')

/** A bounds-checked cursor. */
export class ByteReader {
  readonly bytes: Buffer
  /** Setting an earlier offset reads the same bytes again. */
  offset = 0
  /** Setting this limits the reader to a part of the bytes. */
  end = 0
  /** The high word of the last varint. */
  #high = 0

  constructor(bytes: Buffer, start = 0) {
    this.bytes = bytes
    this.offset = start
    this.end = bytes.length
  }

  get leftBytes(): number {
    return this.end - this.offset
  }

  /** Returns the offset of the bytes that it has skipped. */
  skip(count: number): number {
    const start = this.offset
    if (!(count >= 0 && count <= this.end - start)) throw endsEarly()
    this.offset = start + count
    return start
  }

  take(count: number): Buffer {
    return this.bytes.subarray(this.skip(count), this.offset)
  }

  text(count: number): string {
    return utf8At(this.bytes, this.skip(count), this.offset)
  }

  byte(): number {
    return this.bytes[this.skip(1)]!
  }

  float(): number {
    return shortestFloat(this.bytes.readFloatLE(this.skip(4)))
  }

  double(): number {
    return this.bytes.readDoubleLE(this.skip(8))
  }

  fixed32(): number {
    return this.bytes.readInt32LE(this.skip(4))
  }

  fixed64(isSigned: boolean): number | bigint {
    const low = this.fixed32()
    const high = this.fixed32()
    return joined(isSigned ? high : high >>> 0, low)
  }

  /** Reads a varint, and returns its low 32 bits with a sign. */
  int32(): number {
    const at = this.offset
    if (at >= this.end || this.bytes[at]! >= 0x80) return this.#longVarint()
    this.offset = at + 1
    this.#high = 0
    return this.bytes[at]!
  }

  int64(): number | bigint {
    const low = this.int32()
    return signed(this.#high, low)
  }

  /** Reads an unsigned varint. */
  varint(): number | bigint {
    const low = this.int32()
    return this.#high === 0 && low >= 0 ? low : joined(this.#high >>> 0, low)
  }

  zigzag(): number | bigint {
    const low = this.int32()
    const high = this.#high
    const sign = 0 - (low & 1)
    if (high === 0) return (low >>> 1) ^ sign
    return joined((high >>> 1) ^ sign, ((low >>> 1) | (high << 31)) ^ sign)
  }

  #longVarint(): number {
    const { bytes, end } = this
    let low = 0
    let high = 0
    for (let at = this.offset, shift = 0; shift < 7 * VARINT_BYTES_MAX; shift += 7) {
      if (at >= end) throw endsEarly()
      const byte = bytes[at++]!
      const bits = byte & 0x7f
      if (shift < 32) low |= bits << shift
      if (shift >= 28) high |= shift === 28 ? bits >> 4 : bits << (shift - 32)
      if (byte >= 0x80) continue
      this.offset = at
      this.#high = high
      return low
    }
    throw new Error('a varint is too long')
  }
}

export class ByteWriter {
  /** Setting a smaller length discards what was written after it. */
  length = 0
  #capacity = 256
  #bytes = Buffer.allocUnsafe(this.#capacity)

  byte(value: number): void {
    const at = this.#reserve(1)
    this.#bytes[at] = value
  }

  raw(bytes: Uint8Array): void {
    const at = this.#reserve(bytes.length)
    this.#bytes.set(bytes, at)
  }

  /** Writes UTF-8 without its size. */
  text(text: string): void {
    const { length } = text
    const start = this.#reserve(length > UNMEASURED_MAX ? Buffer.byteLength(text) : 3 * length)
    const bytes = this.#bytes
    let at = 0
    for (; length <= LOOP_WRITE_MAX && at < length; at++) {
      const code = text.charCodeAt(at)
      if (code >= 0x80) break
      bytes[start + at] = code
    }
    this.length =
      start +
      (at === length ? length : (bytes as Utf8Buffer).utf8Write(text, start, this.length - start))
  }

  /** Leaves a byte for the size of what follows, and returns the argument for `endSized`. */
  beginSized(): number {
    return this.#reserve(1) + 1
  }

  /** Puts the size before what was written since `beginSized`. A factor of 2 gives its zigzag. */
  endSized(start: number, factor: 1 | 2 = 1): void {
    const size = factor * (this.length - start)
    if (size < 0x80) this.#bytes[start - 1] = size
    else this.#insertVarint(start, size)
  }

  float(value: number): void {
    const at = this.#reserve(4)
    this.#bytes.writeFloatLE(value, at)
  }

  double(value: number): void {
    const at = this.#reserve(8)
    this.#bytes.writeDoubleLE(value, at)
  }

  int32BigEndian(value: number): void {
    const at = this.#reserve(4)
    this.#bytes.writeInt32BE(value, at)
  }

  /** Writes the low bytes of an integer in little-endian order. */
  fixed(value: number | bigint, sizeBytes: 4 | 8): void {
    const at = this.#reserve(sizeBytes)
    this.#bytes.writeInt32LE(lowWordOf(value), at)
    if (sizeBytes === 8) this.#bytes.writeInt32LE(highWordOf(value), at + 4)
  }

  /** A negative value is written in two's complement. */
  varint(value: number | bigint): void {
    if (typeof value === 'number' && value >= 0 && value < 0x80) this.byte(value)
    else this.#words(highWordOf(value), lowWordOf(value))
  }

  zigzag(value: number | bigint): void {
    const low = lowWordOf(value)
    const high = low === value ? low >> 31 : highWordOf(value)
    const sign = high >> 31
    this.#words(((high << 1) | (low >>> 31)) ^ sign, (low << 1) ^ sign)
  }

  /** Returns a view of what was written. */
  finish(): Buffer {
    return this.#bytes.subarray(0, this.length)
  }

  /** Returns a copy of what was written, and empties the writer. */
  drain(): Buffer {
    const copy = Buffer.allocUnsafe(this.length)
    this.#bytes.copy(copy, 0, 0, this.length)
    this.length = 0
    return copy
  }

  /** Writes a varint of 64 bits. */
  #words(highWord: number, lowWord: number): void {
    let at = this.#reserve(10)
    const bytes = this.#bytes
    let low = lowWord
    for (let high = highWord; high !== 0 || low >>> 7 !== 0; high >>>= 7) {
      bytes[at++] = low | 0x80
      low = (low >>> 7) | (high << 25)
    }
    bytes[at] = low
    this.length = at + 1
  }

  /** Replaces the byte before `start` with a longer varint. */
  #insertVarint(start: number, value: number): void {
    const extraBytes = Math.floor((31 - Math.clz32(value)) / 7)
    const end = this.#reserve(extraBytes)
    const bytes = this.#bytes.copyWithin(start + extraBytes, start, end)
    for (let at = 0; at <= extraBytes; at++) {
      bytes[start - 1 + at] = (value >>> (7 * at)) | (at < extraBytes ? 0x80 : 0)
    }
  }

  #reserve(count: number): number {
    const at = this.length
    this.length = at + count
    if (this.length > this.#capacity) this.#grow(at)
    return at
  }

  #grow(usedBytes: number): void {
    const larger = Buffer.allocUnsafe(2 * this.length)
    this.#bytes.copy(larger, 0, 0, usedBytes)
    this.#bytes = larger
    this.#capacity = larger.length
  }
}
