/**
 * Reads and writes integers, varints and UUIDs at a position in a buffer.
 *
 * Invariant: a 64-bit integer is converted to a number only if it is a safe integer. Reading two
 * 32-bit halves is three times faster than reading a bigint.
 */

const TWO_32 = 2 ** 32
const UUID_BYTES = 16
const UUID_TEXT_LENGTH = 22
const VARINT_BYTES_MAX = 10
const HIGH_SAFE = 0x1fffff

/** The all-zero UUID. */
export const ZERO_UUID = 'AAAAAAAAAAAAAAAAAAAAAA'

/** A read position that the caller owns and that each read advances. */
export class Cursor {
  at = 0
}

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

/**
 * Reads an unsigned LEB128 varint from source[cursor.at, end). Throws `RangeError` if it is
 * truncated, too long or not a safe integer.
 */
export function readUnsignedVarint(source: Uint8Array, cursor: Cursor, end: number): number {
  const first = nextByte(source, cursor, end)
  if (first < 0x80) return first
  return readTail(source, cursor, end, first & 0x7f, 0x80)
}

/** Reads a zigzag varint (0, -1, 1, -2, ...). Throws like `readUnsignedVarint`. */
export function readVarint(source: Uint8Array, cursor: Cursor, end: number): number {
  const first = nextByte(source, cursor, end)
  const low = (first & 0x7f) >>> 1
  const magnitude = first < 0x80 ? low : readTail(source, cursor, end, low, 0x40)
  return (first & 1) === 1 ? -magnitude - 1 : magnitude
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

/** True when a[aStart, aStart + length) and b[bStart, ...) hold the same bytes. */
export function equalBytes(
  a: Uint8Array,
  aStart: number,
  b: Uint8Array,
  bStart: number,
  length: number,
): boolean {
  for (let i = 0; i < length; i++) if (a[aStart + i] !== b[bStart + i]) return false
  return true
}

/** Compares lexicographically, and returns a negative number, 0 or a positive number. */
export function compareBytes(a: Uint8Array, b: Uint8Array): number {
  return Buffer.compare(a, b)
}

function nextByte(source: Uint8Array, cursor: Cursor, end: number): number {
  if (cursor.at >= end) throw new RangeError('truncated varint')
  return source[cursor.at++]!
}

function readTail(
  source: Uint8Array,
  cursor: Cursor,
  end: number,
  start: number,
  firstScale: number,
): number {
  let value = start
  let scale = firstScale
  for (let count = 1; count < VARINT_BYTES_MAX; count++) {
    const byte = nextByte(source, cursor, end)
    value += (byte & 0x7f) * scale
    if (value > Number.MAX_SAFE_INTEGER) throw new RangeError('varint exceeds 2^53')
    if (byte < 0x80) return value
    scale *= 0x80
  }
  throw new RangeError('varint is longer than 10 bytes')
}
