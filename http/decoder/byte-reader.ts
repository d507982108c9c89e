/** A bounds-checked cursor for the binary encodings of Avro and Protobuf. */

const VARINT_BYTES_MAX = 10
const FLOAT_DIGITS_MAX = 9

/** An integer that a double can hold exactly becomes a number. */
export const narrowed = (value: bigint): number | bigint =>
  Number.isSafeInteger(Number(value)) ? Number(value) : value

/** JSON has no NaN or infinity, so these become text. */
export const finite = (value: number): number | string =>
  Number.isFinite(value) ? value : String(value)

/** Returns the shortest decimal that is this 32-bit float: 0.1 rather than 0.10000000149011612. */
export function shortestFloat(value: number): number {
  for (let digits = 1; digits <= FLOAT_DIGITS_MAX; digits++) {
    const rounded = Number(value.toPrecision(digits))
    if (Math.fround(rounded) === value) return rounded
  }
  return value
}

export class ByteReader {
  readonly #bytes: Buffer
  #at = 0

  constructor(bytes: Buffer) {
    this.#bytes = bytes
  }

  get leftBytes(): number {
    return this.#bytes.length - this.#at
  }

  take(count: number): Buffer {
    if (!(count >= 0 && count <= this.leftBytes)) throw new Error('the data ends too early')
    this.#at += count
    return this.#bytes.subarray(this.#at - count, this.#at)
  }

  varint(): bigint {
    let value = 0n
    for (let index = 0; index < VARINT_BYTES_MAX; index++) {
      const byte = this.#bytes[this.#at++]
      if (byte === undefined) throw new Error('the data ends too early')
      value |= BigInt(byte & 0x7f) << BigInt(7 * index)
      if (byte < 0x80) return BigInt.asUintN(64, value)
    }
    throw new Error('a varint is too long')
  }

  zigzag(): bigint {
    const value = this.varint()
    return (value >> 1n) ^ -(value & 1n)
  }
}
