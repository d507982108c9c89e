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

/** Writes an unsigned varint and returns its end position. */
export function writeUnsignedVarint(target: Uint8Array, value: number, at: number): number {
  let rest = value
  let position = at
  while (rest >= 0x80) {
    target[position++] = (rest % 0x80) | 0x80
    rest = Math.floor(rest / 0x80)
  }
  target[position++] = rest
  return position
}

/** Writes a zigzag varint and returns its end position. */
export function writeVarint(target: Uint8Array, value: number, at: number): number {
  const sign = value < 0 ? 1 : 0
  const magnitude = value < 0 ? -(value + 1) : value
  const low = ((magnitude % 0x40) << 1) | sign
  if (magnitude < 0x40) {
    target[at] = low
    return at + 1
  }
  target[at] = low | 0x80
  return writeUnsignedVarint(target, Math.floor(magnitude / 0x40), at + 1)
}

export function unsignedVarintBytes(value: number): number {
  let count = 1
  for (let rest = value; rest >= 0x80; rest = Math.floor(rest / 0x80)) count++
  return count
}

export function varintBytes(value: number): number {
  const magnitude = value < 0 ? -(value + 1) : value
  return magnitude < 0x40 ? 1 : 1 + unsignedVarintBytes(Math.floor(magnitude / 0x40))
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
