/**
 * The LZ4 frame format. The blocks in a frame are compressed and decompressed by a native codec.
 *
 * Invariant: the output buffer of a block is within the frame's block size and the caller's limit.
 * Block and content checksums are skipped, because the record batch has its own CRC. The header
 * checksum is verified, because other readers require it.
 */
import { DecompressionError } from './decompression-error.ts'

/** The native codec for a single block. */
export interface Lz4Blocks {
  encode(bytes: Uint8Array): Uint8Array
  /**
   * Returns at most `capacityBytes`, or throws. `history` is the earlier output for linked blocks.
   */
  decode(block: Uint8Array, capacityBytes: number, history: Uint8Array | undefined): Uint8Array
}

const MAGIC = 0x184d2204
const BLOCK_BYTES = 64 * 1024
const WINDOW_BYTES = 64 * 1024
const STORED_BIT = 0x80000000
/** A length nibble of this value is continued in the following bytes. */
const LONG_LENGTH = 15
const MATCH_BYTES_MIN = 4
/** A block that is this much smaller than the frame allows is measured before it is decoded. */
const LIKELY_RATIO_MAX = 8
/** Version 1, independent blocks of up to 64 KB, no checksums. Every Kafka client reads this. */
const HEADER = Buffer.from([0x04, 0x22, 0x4d, 0x18, 0x60, 0x40, 0x82])
const END_MARK = Buffer.alloc(4)

interface Frame {
  readonly isIndependent: boolean
  readonly hasBlockChecksum: boolean
  readonly hasContentChecksum: boolean
  readonly blockBytesMax: number
  readonly declaredBytes: number | undefined
  readonly blocksAt: number
}

const corrupt = (what: string, options?: { cause?: unknown }) =>
  new DecompressionError('corrupt', `lz4: ${what}`, options)

export function encodeLz4(bytes: Uint8Array, blocks: Lz4Blocks): Buffer {
  const parts: Uint8Array[] = [HEADER]
  for (let at = 0; at < bytes.length; at += BLOCK_BYTES) {
    const block = bytes.subarray(at, at + BLOCK_BYTES)
    const encoded = blocks.encode(block)
    const isStored = encoded.length >= block.length
    const size = Buffer.allocUnsafe(4)
    size.writeUInt32LE(isStored ? block.length + STORED_BIT : encoded.length)
    parts.push(size, isStored ? block : encoded)
  }
  parts.push(END_MARK)
  return Buffer.concat(parts)
}

/** Decompresses all frames in `bytes`. Throws DecompressionError. */
export function decodeLz4(bytes: Buffer, limitBytes: number, blocks: Lz4Blocks): Buffer {
  return new Decoder(bytes, limitBytes, blocks).run()
}

/**
 * Whether `bytes` is a single frame of independent blocks, the only form that Java clients read.
 * The result is meaningless if `bytes` is not valid LZ4.
 */
export function isPlainLz4(bytes: Buffer): boolean {
  if (bytes.length < 7 || ((bytes[4] ?? 0) & 0x20) === 0) return false
  const frame = readFrame(bytes, 0)
  let at = frame.blocksAt
  while (at + 4 <= bytes.length) {
    const word = bytes.readUInt32LE(at)
    at += 4
    if (word === 0) return at + (frame.hasContentChecksum ? 4 : 0) === bytes.length
    at += (word % STORED_BIT) + (frame.hasBlockChecksum ? 4 : 0)
  }
  return false
}

class Decoder {
  readonly #bytes: Buffer
  readonly #limit: number
  readonly #blocks: Lz4Blocks
  readonly #parts: Uint8Array[] = []
  #total = 0
  #at = 0
  /** The most recent output of the frame, which linked blocks may refer to. */
  #history: Uint8Array | undefined

  constructor(bytes: Buffer, limitBytes: number, blocks: Lz4Blocks) {
    this.#bytes = bytes
    this.#limit = limitBytes
    this.#blocks = blocks
  }

  run(): Buffer {
    while (this.#at < this.#bytes.length) this.#frame()
    const only = this.#parts[0]
    if (this.#parts.length === 1 && only !== undefined) {
      return Buffer.from(only.buffer, only.byteOffset, only.length)
    }
    return Buffer.concat(this.#parts, this.#total)
  }

  #frame(): void {
    const frame = readFrame(this.#bytes, this.#at)
    const start = this.#total
    if (start + (frame.declaredBytes ?? 0) > this.#limit) throw this.#tooLarge()
    this.#history = undefined
    this.#at = frame.blocksAt
    while (this.#block(frame));
    if (frame.hasContentChecksum) this.#at += 4
    if (this.#at > this.#bytes.length) throw corrupt('truncated frame')
    if (frame.declaredBytes !== undefined && frame.declaredBytes !== this.#total - start) {
      throw corrupt('content size does not match the frame header')
    }
  }

  /** Reads the next block. Returns false at the frame's end mark. */
  #block(frame: Frame): boolean {
    if (this.#at + 4 > this.#bytes.length) throw corrupt('truncated frame')
    const word = this.#bytes.readUInt32LE(this.#at)
    this.#at += 4
    if (word === 0) return false
    const size = word % STORED_BIT
    const end = this.#at + size
    if (size > frame.blockBytesMax || end > this.#bytes.length) throw corrupt('truncated block')
    const block = this.#bytes.subarray(this.#at, end)
    const part = word >= STORED_BIT ? block : this.#decode(block, frame)
    this.#total += part.length
    if (this.#total > this.#limit) throw this.#tooLarge()
    this.#parts.push(part)
    if (!frame.isIndependent) this.#remember(part)
    this.#at = end + (frame.hasBlockChecksum ? 4 : 0)
    return true
  }

  #decode(block: Uint8Array, frame: Frame): Uint8Array {
    const { blockBytesMax } = frame
    const isLikelyFull =
      block.length * LIKELY_RATIO_MAX >= blockBytesMax && this.#total + blockBytesMax <= this.#limit
    const sizeBytes = isLikelyFull ? blockBytesMax : decodedSize(block)
    if (sizeBytes > frame.blockBytesMax) throw corrupt('invalid block')
    if (this.#total + sizeBytes > this.#limit) throw this.#tooLarge()
    try {
      return this.#blocks.decode(block, sizeBytes, this.#history)
    } catch (cause) {
      throw corrupt('invalid block', { cause })
    }
  }

  #remember(part: Uint8Array): void {
    const before = this.#history ?? new Uint8Array(0)
    this.#history = Buffer.concat([before, part]).subarray(-WINDOW_BYTES)
  }

  #tooLarge(): DecompressionError {
    return new DecompressionError(
      'too-large',
      `lz4: decompressed size exceeds ${this.#limit} bytes`,
    )
  }
}

/**
 * Adds up the lengths in a block. The codec fills its output buffer with zeros first, which costs
 * more than this if the buffer has the frame's block size of up to 4 MB.
 */
function decodedSize(block: Uint8Array): number {
  let sizeBytes = 0
  let at = 0
  while (at < block.length) {
    const token = block[at++]!
    let literals = token >> 4
    for (let goesOn = literals === LONG_LENGTH; goesOn && at < block.length; at++) {
      literals += block[at]!
      goesOn = block[at] === 255
    }
    sizeBytes += literals
    at += literals
    if (at >= block.length) break // The last sequence has no match.
    at += 2 // the distance of the match
    sizeBytes += MATCH_BYTES_MIN + (token & LONG_LENGTH)
    for (let goesOn = (token & LONG_LENGTH) === LONG_LENGTH; goesOn && at < block.length; at++) {
      sizeBytes += block[at]!
      goesOn = block[at] === 255
    }
  }
  return sizeBytes
}

function readFrame(bytes: Buffer, at: number): Frame {
  if (at + 7 > bytes.length) throw corrupt('truncated frame')
  if (bytes.readUInt32LE(at) !== MAGIC) throw corrupt('invalid magic number')
  const flags = bytes[at + 4]!
  const sizeCode = (bytes[at + 5]! >> 4) & 7
  if (flags >> 6 !== 1 || (flags & 2) !== 0 || (bytes[at + 5]! & 0x8f) !== 0 || sizeCode < 4) {
    throw corrupt('unsupported frame version')
  }
  if ((flags & 1) !== 0) throw corrupt('dictionaries are not supported')
  const hasSize = (flags & 8) !== 0
  const checksumAt = at + (hasSize ? 14 : 6)
  if (checksumAt >= bytes.length) throw corrupt('truncated frame')
  const checksum = (xxHash32Short(bytes, at + 4, checksumAt) >>> 8) & 0xff
  if (bytes[checksumAt] !== checksum) throw corrupt('frame header checksum mismatch')
  return {
    isIndependent: (flags & 0x20) !== 0,
    hasBlockChecksum: (flags & 0x10) !== 0,
    hasContentChecksum: (flags & 4) !== 0,
    blockBytesMax: 2 ** (8 + 2 * sizeCode),
    declaredBytes: hasSize ? Number(bytes.readBigUInt64LE(at + 6)) : undefined,
    blocksAt: checksumAt + 1,
  }
}

const PRIME_1 = 0x9e3779b1
const PRIME_2 = 0x85ebca77
const PRIME_3 = 0xc2b2ae3d
const PRIME_4 = 0x27d4eb2f
const PRIME_5 = 0x165667b1

/** Computes xxHash32 with seed 0. Supports only inputs under 16 bytes, such as a frame header. */
function xxHash32Short(bytes: Buffer, start: number, end: number): number {
  const rotate = (value: number, by: number) => (value << by) | (value >>> (32 - by))
  let hash = (PRIME_5 + (end - start)) | 0
  let at = start
  for (; at + 4 <= end; at += 4) {
    hash = Math.imul(rotate(hash + Math.imul(bytes.readInt32LE(at), PRIME_3), 17), PRIME_4)
  }
  for (; at < end; at++) {
    hash = Math.imul(rotate(hash + Math.imul(bytes[at]!, PRIME_5), 11), PRIME_1)
  }
  hash = Math.imul(hash ^ (hash >>> 15), PRIME_2)
  hash = Math.imul(hash ^ (hash >>> 13), PRIME_3)
  return (hash ^ (hash >>> 16)) >>> 0
}
