/**
 * Reads and writes integers and UUIDs at a position in a buffer, and writes varints.
 *
 * Invariant: a 64-bit integer is converted to a number only if it is a safe integer. Reading two
 * 32-bit halves is three times faster than reading a bigint.
 */

const TWO_32 = 2 ** 32
const UUID_BYTES = 16
const UUID_TEXT_LENGTH = 22
const HIGH_SAFE = 0x1fffff

/** The all-zero UUID. */
export const ZERO_UUID = 'AAAAAAAAAAAAAAAAAAAAAA'

/** Big endian. Throws RangeError when the value is not a safe integer. */
export function readInt64(source: Buffer, at: number): number {
  const high = source.readInt32BE(at)
  const value = high * TWO_32 + source.readUInt32BE(at + 4)
  if (high > HIGH_SAFE || high < -HIGH_SAFE - 1 || !Number.isSafeInteger(value)) {
    throw new RangeError(`the int64 at position ${at} exceeds 2^53`)
  }
  return value
}

/** Big endian; `value` is a safe integer. */
export function writeInt64(target: Buffer, value: number, at: number): void {
  if (!Number.isSafeInteger(value)) throw new RangeError(`not a safe integer: ${value}`)
  target.writeInt32BE(Math.floor(value / TWO_32), at)
  target.writeUInt32BE(value >>> 0, at + 4)
}

/** Writes an unsigned varint, and returns the position after it. */
export function writeUnsignedVarint(target: Uint8Array, position: number, value: number): number {
  let rest = value
  let at = position
  while (rest >= 0x80) {
    target[at++] = (rest & 0x7f) | 0x80
    rest = Math.floor(rest / 0x80)
  }
  target[at++] = rest
  return at
}

export function unsignedVarintBytes(value: number): number {
  let count = 1
  for (let rest = value; rest >= 0x80; rest = Math.floor(rest / 0x80)) count++
  return count
}

// A zigzag varint encodes v as 2v if v >= 0, and otherwise as -2v - 1. Doubling a large safe
// integer would lose precision, so the first byte is built separately from the sign and six bits of
// the magnitude. Large values use arithmetic, because shifts work on only 32 bits.

/** Returns the size of the zigzag varint of `value`, which must be a safe integer. */
export function varintBytes(value: number): number {
  // Fast path: nearly all values are small.
  if (value >= -0x40 && value < 0x40) return 1
  if (value >= -0x2000 && value < 0x2000) return 2
  let rest = Math.floor((value >= 0 ? value : -value - 1) / 0x40)
  let bytes = 1
  while (rest > 0) {
    rest = Math.floor(rest / 0x80)
    bytes++
  }
  return bytes
}

/** Writes a safe integer as a zigzag varint or varlong, and returns the position after it. */
export function writeVarint(target: Uint8Array, position: number, value: number): number {
  if (value >= -0x2000 && value < 0x2000) {
    const zigzag = (value << 1) ^ (value >> 31)
    if (zigzag < 0x80) {
      target[position] = zigzag
      return position + 1
    }
    target[position] = (zigzag & 0x7f) | 0x80
    target[position + 1] = zigzag >> 7
    return position + 2
  }
  const half = value >= 0 ? value : -value - 1
  let rest = Math.floor(half / 0x40)
  let bits = (half - rest * 0x40) * 2 + (value >= 0 ? 0 : 1)
  let at = position
  while (rest > 0) {
    target[at++] = bits | 0x80
    const high = Math.floor(rest / 0x80)
    bits = rest - high * 0x80
    rest = high
  }
  target[at++] = bits
  return at
}

/** Reads 16 bytes as 22 characters of base64url, which is how Kafka prints UUIDs. */
export function readUuid(source: Buffer, at: number): string {
  return source.toString('base64url', at, at + UUID_BYTES)
}

/** Throws `RangeError` if `uuid` is not in the format that `readUuid` returns. */
export function writeUuid(target: Buffer, uuid: string, at: number): void {
  const bytes = Buffer.from(uuid, 'base64url')
  if (uuid.length !== UUID_TEXT_LENGTH || bytes.length !== UUID_BYTES) {
    throw new RangeError(`not a uuid: ${uuid}`)
  }
  bytes.copy(target, at)
}

/** Returns a Buffer that shares its memory with `bytes`. */
export function asBuffer(bytes: Uint8Array): Buffer {
  if (Buffer.isBuffer(bytes)) return bytes
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
}
