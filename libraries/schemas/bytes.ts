/** The primitives that the binary encodings of Avro and Protobuf share. */
import { integerOf, numberOf } from './json-text.ts'
import { mismatch, type Style } from './schema.ts'
import { Typed } from './typed.ts'

const VARINT_BYTES_MAX = 10
/** A varint of this many bytes has 49 bits, which a double holds exactly. */
const SMALL_VARINT_BYTES = 7
const SMALL_MAX = 2 ** 49
const FLOAT_DIGITS_MAX = 9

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
  for (let digits = 1; digits <= FLOAT_DIGITS_MAX; digits++) {
    const rounded = Number(value.toPrecision(digits))
    if (Math.fround(rounded) === value) return rounded
  }
  return value
}

// The functions that expect a kind of value throw InvalidValueError.

export function expectInteger(value: unknown, bits: 32 | 64, isSigned = true): number | bigint {
  const integer = integerOf(value)
  const limit = 2 ** (isSigned ? bits - 1 : bits)
  if (integer !== undefined && integer >= (isSigned ? -limit : 0) && integer < limit) return integer
  throw mismatch(`${isSigned ? 'an' : 'an unsigned'} integer of ${bits} bits`, value)
}

/** A number becomes the nearest value of the type. */
export function expectFloat(value: unknown, type: 'float' | 'double', style: Style): number {
  const isWord = style === 'json' && ['NaN', 'Infinity', '-Infinity'].includes(value as string)
  const number = isWord ? Number(value) : numberOf(value)
  if (number === undefined) throw mismatch('a number', value)
  if (isWord || (typeof value === 'number' && !Number.isFinite(value))) return number
  if (Number.isFinite(type === 'float' ? Math.fround(number) : number)) return number
  throw mismatch(`within the range of a ${type}`, value)
}

/** Returns the size of a string in UTF-8. */
export function expectText(value: unknown): number {
  if (typeof value !== 'string') throw mismatch('a string', value)
  return Buffer.byteLength(value)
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

/** A bounds-checked cursor. */
export class ByteReader {
  /** Setting an earlier offset reads the same bytes again. */
  offset = 0
  readonly #bytes: Buffer

  constructor(bytes: Buffer) {
    this.#bytes = bytes
  }

  get leftBytes(): number {
    return this.#bytes.length - this.offset
  }

  take(count: number): Buffer {
    return this.#bytes.subarray(this.#skip(count), this.offset)
  }

  text(count: number): string {
    return this.#bytes.toString('utf8', this.#skip(count), this.offset)
  }

  byte(): number {
    return this.#bytes[this.#skip(1)]!
  }

  float(): number {
    return shortestFloat(this.#bytes.readFloatLE(this.#skip(4)))
  }

  double(): number {
    return this.#bytes.readDoubleLE(this.#skip(8))
  }

  /** Returns a bigint only if the varint is long. */
  varint(): number | bigint {
    let small = 0
    for (let index = 0, factor = 1; index < SMALL_VARINT_BYTES; index++, factor *= 0x80) {
      const byte = this.byte()
      small += (byte & 0x7f) * factor
      if (byte < 0x80) return small
    }
    let value = BigInt(small)
    for (let index = SMALL_VARINT_BYTES; index < VARINT_BYTES_MAX; index++) {
      const byte = this.byte()
      value |= BigInt(byte & 0x7f) << BigInt(7 * index)
      if (byte < 0x80) return BigInt.asUintN(64, value)
    }
    throw new Error('a varint is too long')
  }

  zigzag(): number | bigint {
    const value = this.varint()
    if (typeof value === 'bigint') return narrowed((value >> 1n) ^ -(value & 1n))
    return value % 2 === 0 ? value / 2 : -(value + 1) / 2
  }

  #skip(count: number): number {
    if (!(count >= 0 && count <= this.leftBytes)) throw new Error('the data ends too early')
    this.offset += count
    return this.offset - count
  }
}

export class ByteWriter {
  /** Setting a smaller length discards what was written after it. */
  length = 0
  #bytes = Buffer.allocUnsafe(256)

  byte(value: number): void {
    const at = this.#reserve(1)
    this.#bytes[at] = value
  }

  raw(bytes: Uint8Array): void {
    const at = this.#reserve(bytes.length)
    this.#bytes.set(bytes, at)
  }

  /** `sizeBytes` is the length of the text in UTF-8. */
  text(text: string, sizeBytes: number): void {
    const at = this.#reserve(sizeBytes)
    this.#bytes.write(text, at)
  }

  float(value: number): void {
    const at = this.#reserve(4)
    this.#bytes.writeFloatLE(value, at)
  }

  double(value: number): void {
    const at = this.#reserve(8)
    this.#bytes.writeDoubleLE(value, at)
  }

  /** Writes the low bytes of an integer in little-endian order. */
  fixed(value: number | bigint, sizeBytes: 4 | 8): void {
    const at = this.#reserve(8)
    this.#bytes.writeBigUInt64LE(BigInt.asUintN(64, BigInt(value)), at)
    this.length = at + sizeBytes
  }

  /** A negative value is written in two's complement. */
  varint(value: number | bigint): void {
    if (typeof value === 'number' && value >= 0) {
      let rest = value
      for (; rest >= 0x80; rest = Math.floor(rest / 0x80)) this.byte((rest % 0x80) | 0x80)
      this.byte(rest)
    } else {
      let rest = BigInt.asUintN(64, BigInt(value))
      for (; rest >= 0x80n; rest >>= 7n) this.byte(Number(rest & 0x7fn) | 0x80)
      this.byte(Number(rest))
    }
  }

  zigzag(value: number | bigint): void {
    if (typeof value === 'number' && Math.abs(value) < SMALL_MAX) {
      this.varint(value < 0 ? -2 * value - 1 : 2 * value)
    } else this.varint((BigInt(value) << 1n) ^ (BigInt(value) >> 63n))
  }

  finish(): Buffer {
    return this.#bytes.subarray(0, this.length)
  }

  #reserve(count: number): number {
    const at = this.length
    this.length += count
    if (this.length > this.#bytes.length) {
      const larger = Buffer.allocUnsafe(2 * this.length)
      this.#bytes.copy(larger, 0, 0, at)
      this.#bytes = larger
    }
    return at
  }
}
