/**
 * The LZ4 frame format.
 *
 * Invariant: the output of a block is within the frame's block size and the caller's limit.
 * Block and content checksums are skipped, because the record batch has its own CRC. The header
 * checksum is verified, because other readers require it.
 */
import { DecompressionError, tooLarge } from './decompression-error.ts'
import { CORRUPT, decodeLz4Block, NO_SPACE, SLACK_BYTES } from './lz4-block.ts'

const MAGIC = 0x184d2204
const BLOCK_BYTES = 64 * 1024
const WINDOW_BYTES = 64 * 1024
const STORED_BIT = 0x80000000
const EXPANSION_MAX = 255
/** A block that is this much smaller than the frame allows is not worth a buffer of that size. */
const NATIVE_RATIO_MAX = 8
/** A buffer up to this size is kept for the next call. */
const KEPT_BYTES = 12 * 1024 * 1024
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

/** Returns undefined if it cannot decode the block, in which case `decodeLz4Block` decides. */
type NativeDecoder = (block: Buffer, sizeBytesMax: number) => Buffer | undefined

const corrupt = (what: string) => new DecompressionError('corrupt', `lz4: ${what}`)

let kept: Buffer = Buffer.alloc(0)

export function encodeLz4(bytes: Buffer, encodeBlock: (block: Buffer) => Buffer): Buffer {
  const parts: Uint8Array[] = [HEADER]
  for (let at = 0; at < bytes.length; at += BLOCK_BYTES) {
    const block = bytes.subarray(at, at + BLOCK_BYTES)
    const encoded = encodeBlock(block)
    const isStored = encoded.length >= block.length
    const size = Buffer.allocUnsafe(4)
    size.writeUInt32LE(isStored ? block.length + STORED_BIT : encoded.length)
    parts.push(size, isStored ? block : encoded)
  }
  parts.push(END_MARK)
  return Buffer.concat(parts)
}

/** Decodes all frames. The result is valid only until the next call. Throws DecompressionError. */
export function decodeLz4(bytes: Buffer, limitBytes: number, native: NativeDecoder): Buffer {
  return new Decoder(bytes, limitBytes, native).run()
}

/**
 * Whether `bytes` is a single frame of independent blocks, the only form that Java clients read.
 * The result is meaningless if `bytes` is not valid LZ4.
 */
export function isPlainLz4(bytes: Buffer): boolean {
  if (bytes.length < 7 || ((bytes[4] ?? 0) & 0x20) === 0) return false
  return scanFrame(bytes).end === bytes.length
}

/** Returns the capacity of all blocks of a frame but the last. Throws DecompressionError. */
export function fullLz4BlockBytes(bytes: Buffer): number {
  return Math.min(scanFrame(bytes).fullBytes, bytes.length * EXPANSION_MAX)
}

/** `end` is -1 if the first frame has no end mark. */
function scanFrame(bytes: Buffer): { end: number; fullBytes: number } {
  const frame = readFrame(bytes, 0)
  let fullBytes = -frame.blockBytesMax
  for (let at = frame.blocksAt; at + 4 <= bytes.length; fullBytes += frame.blockBytesMax) {
    const word = bytes.readUInt32LE(at)
    at += 4
    if (word === 0) return { end: at + (frame.hasContentChecksum ? 4 : 0), fullBytes }
    at += (word % STORED_BIT) + (frame.hasBlockChecksum ? 4 : 0)
  }
  return { end: -1, fullBytes }
}

class Decoder {
  readonly #bytes: Buffer
  readonly #limit: number
  readonly #native: NativeDecoder
  #output = kept
  #total = 0
  #at = 0

  constructor(bytes: Buffer, limitBytes: number, native: NativeDecoder) {
    this.#bytes = bytes
    this.#limit = limitBytes
    this.#native = native
  }

  run(): Buffer {
    while (this.#at < this.#bytes.length) this.#frame()
    return this.#output.subarray(0, this.#total)
  }

  #frame(): void {
    const frame = readFrame(this.#bytes, this.#at)
    const start = this.#total
    if (start + (frame.declaredBytes ?? 0) > this.#limit) throw tooLarge('lz4', this.#limit)
    this.#at = frame.blocksAt
    while (this.#block(frame, start));
    if (frame.hasContentChecksum) this.#at += 4
    if (this.#at > this.#bytes.length) throw corrupt('truncated frame')
    if (frame.declaredBytes !== undefined && frame.declaredBytes !== this.#total - start) {
      throw corrupt('content size does not match the frame header')
    }
  }

  /** Reads the next block. Returns false at the frame's end mark. */
  #block(frame: Frame, frameStart: number): boolean {
    if (this.#at + 4 > this.#bytes.length) throw corrupt('truncated frame')
    const word = this.#bytes.readUInt32LE(this.#at)
    this.#at += 4
    if (word === 0) return false
    const size = word % STORED_BIT
    const end = this.#at + size
    if (size > frame.blockBytesMax || end > this.#bytes.length) throw corrupt('truncated block')
    const block = this.#bytes.subarray(this.#at, end)
    const plain = word >= STORED_BIT ? block : this.#decodeNatively(block, frame)
    if (plain !== undefined) this.#store(plain)
    else this.#decode(block, frame, frame.isIndependent ? 0 : this.#total - frameStart)
    this.#at = end + (frame.hasBlockChecksum ? 4 : 0)
    return true
  }

  #decodeNatively(block: Buffer, { isIndependent, blockBytesMax }: Frame): Buffer | undefined {
    const isLikelyFull = block.length * NATIVE_RATIO_MAX >= blockBytesMax
    return isIndependent && isLikelyFull ? this.#native(block, blockBytesMax) : undefined
  }

  #store(block: Buffer): void {
    if (this.#total + block.length > this.#limit) throw tooLarge('lz4', this.#limit)
    this.#reserve(block.length)
    this.#total += block.copy(this.#output, this.#total)
  }

  #decode(block: Buffer, { blockBytesMax }: Frame, historyBytes: number): void {
    const leftBytes = this.#limit - this.#total
    const bytesMax = Math.min(blockBytesMax, leftBytes, block.length * EXPANSION_MAX)
    this.#reserve(bytesMax + block.length + 2 * SLACK_BYTES)
    const start = Math.min(historyBytes, WINDOW_BYTES)
    const space = this.#output.subarray(this.#total - start)
    const end = decodeLz4Block(block, space, start, start + bytesMax)
    if (end === NO_SPACE && leftBytes < blockBytesMax) throw tooLarge('lz4', this.#limit)
    if (end === NO_SPACE || end === CORRUPT) throw corrupt('invalid block')
    this.#total += end - start
  }

  #reserve(sizeBytes: number): void {
    if (this.#total + sizeBytes <= this.#output.length) return
    const grown = Buffer.allocUnsafeSlow(Math.min(2 * this.#total, this.#limit) + 2 * sizeBytes)
    this.#output.copy(grown, 0, 0, this.#total)
    this.#output = grown
    if (grown.length <= KEPT_BYTES) kept = grown
  }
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
