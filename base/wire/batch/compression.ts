/**
 * The five compression codecs. This is the only module that uses snappy and lz4-napi.
 *
 * Invariant: no call returns more than its limit, and memory use stays within a small multiple of
 * the limit and the input, whatever sizes the input declares. All calls are synchronous.
 */
import * as zlib from 'node:zlib'
import { assert } from '../../assert.ts'
import { asBuffer } from '../../bytes.ts'
import { ownRequire } from '../../real/modules.ts'
import { DecompressionError, tooLarge } from './decompression-error.ts'
import { decodeLz4, encodeLz4, fullLz4BlockBytes, isPlainLz4 } from './lz4-frame.ts'
import * as portable from './portable-blocks.ts'
import { decodeZstdFrames, withoutChecksum, zstdFrames } from './zstd.ts'

export { DecompressionError, type DecompressionFault } from './decompression-error.ts'

export type Codec = 'none' | 'gzip' | 'snappy' | 'lz4' | 'zstd'

/** Indexed by the codec ID in a batch's attributes. */
export const CODECS: readonly Codec[] = ['none', 'gzip', 'snappy', 'lz4', 'zstd']

interface Snappy {
  compressSync(input: Uint8Array, options: { copyOutputData: boolean }): Buffer
  uncompressSync(input: Uint8Array, options: { copyOutputData: boolean }): Buffer
}

interface Lz4 {
  compressSync(input: Uint8Array): Buffer
  uncompressSync?(input: Uint8Array): Buffer
}

// The native codecs are loaded on first use, which saves memory and startup time.
let snappyModule: Snappy | undefined
let lz4Module: Lz4 | undefined
let lz4Input = Buffer.alloc(0)

/** Returns undefined in an application's bundle, or on a platform without a prebuilt module. */
function load<T>(name: string): T | undefined {
  try {
    return ownRequire()(name)
  } catch {
    return undefined
  }
}

function snappy(): Snappy {
  snappyModule ??= load<Snappy>('snappy') ?? {
    compressSync: (input) => portable.compressSnappy(asBuffer(input)),
    uncompressSync: (input) => portable.uncompressSnappy(asBuffer(input)),
  }
  return snappyModule
}

function lz4(): Lz4 {
  lz4Module ??= load<Lz4>('lz4-napi') ?? {
    compressSync: (input) => portable.compressLz4(asBuffer(input)),
  }
  return lz4Module
}

function decodeLz4Natively(block: Buffer, sizeBytesMax: number): Buffer | undefined {
  // The codec takes the size of its output buffer from the first four bytes.
  const sizeBytes = 4 + block.length
  if (lz4Input.length < sizeBytes) lz4Input = Buffer.allocUnsafeSlow(2 * sizeBytes)
  const input = lz4Input.subarray(0, sizeBytes)
  input.writeUInt32LE(sizeBytesMax)
  input.set(block, 4)
  try {
    return lz4().uncompressSync?.(input)
  } catch {
    return undefined
  }
}

export function compress(codec: Codec, bytes: Uint8Array): Buffer {
  switch (codec) {
    case 'none':
      return asBuffer(bytes)
    case 'gzip':
      return encodeGzip(bytes)
    case 'snappy':
      return encodeXerial(bytes)
    case 'lz4':
      // The codec puts the uncompressed size in four bytes before each block.
      return encodeLz4(asBuffer(bytes), (block) => lz4().compressSync(block).subarray(4))
    case 'zstd':
      return zlib.zstdCompressSync(bytes)
  }
}

/**
 * Decompresses stored `bytes`, and throws only DecompressionError. The result may share memory with
 * `bytes` if the codec is 'none'.
 */
export function decompress(codec: Codec, bytes: Uint8Array, limitBytes: number): Buffer {
  assert(limitBytes >= 0 && limitBytes < 2 ** 32, 'the limit fits in a buffer')
  switch (codec) {
    case 'none':
      if (bytes.length > limitBytes) throw tooLarge(codec, limitBytes)
      return asBuffer(bytes)
    case 'gzip':
      return decodeGzip(asBuffer(bytes), limitBytes)
    case 'snappy':
      return decodeSnappy(asBuffer(bytes), limitBytes)
    case 'lz4':
      return Buffer.from(decodeLz4(asBuffer(bytes), limitBytes, decodeLz4Natively))
    case 'zstd':
      return decodeStoredZstd(bytes, limitBytes)
  }
}

/**
 * Like `decompress`, but for input that has yet to be accepted. Every Node version reaches the same
 * verdict. The result is valid only until the next decompression.
 */
export function decompressNew(codec: Codec, bytes: Uint8Array, limitBytes: number): Buffer {
  if (codec === 'lz4') return decodeLz4(asBuffer(bytes), limitBytes, decodeLz4Natively)
  if (codec !== 'zstd') return decompress(codec, bytes, limitBytes)
  return decodeZstdFrames(zstdFrames(bytes, limitBytes), limitBytes)
}

/**
 * Estimates the decompressed size from the framing alone. Returns 0 for invalid input, and for
 * snappy, which cannot expand much more than ordinary records do.
 */
export function estimateExpanded(codec: Codec, bytes: Buffer): number {
  try {
    if (codec === 'gzip') return declaredGzipBytes(bytes)
    if (codec === 'lz4') return fullLz4BlockBytes(bytes)
    if (codec !== 'zstd') return 0
    return zstdFrames(bytes, Infinity).reduce((sum, frame) => sum + frame.estimatedBytes, 0)
  } catch (error) {
    if (!(error instanceof DecompressionError)) throw error
    return 0
  }
}

/**
 * Returns false for a stream that Java clients cannot read: LZ4 with linked blocks or several
 * frames. Call it only for input that `decompress` has accepted.
 */
export function isReadableByAll(codec: Codec, bytes: Uint8Array): boolean {
  return codec !== 'lz4' || isPlainLz4(asBuffer(bytes))
}

// gzip

const GZIP_BYTES_MIN = 18
const CHUNK_BYTES_MIN = 1024
const CHUNK_BYTES_MAX = 8 * 1024 * 1024
/** Deflate expands by at most 1,032 times, so a larger declared size is invalid. */
const GZIP_EXPANSION_MAX = 1032

/** An input shorter than this fits entirely into the reduced window of `SHORT_GZIP`. */
const GZIP_SHORT_BYTES = 4000
/** Smaller tables for short inputs. Allocating zlib's default 256 KB would dominate the cost. */
const SHORT_GZIP: zlib.ZlibOptions = { memLevel: 6, windowBits: 13, chunkSize: 5 * 1024 }

function encodeGzip(bytes: Uint8Array): Buffer {
  return zlib.gzipSync(bytes, bytes.length <= GZIP_SHORT_BYTES ? SHORT_GZIP : {})
}

/** The last four bytes hold the uncompressed size of the last gzip member. */
function declaredGzipBytes(bytes: Buffer): number {
  if (bytes.length < GZIP_BYTES_MIN)
    throw new DecompressionError('corrupt', 'gzip: truncated input')
  return Math.min(bytes.readUInt32LE(bytes.length - 4), bytes.length * GZIP_EXPANSION_MAX)
}

function decodeGzip(bytes: Buffer, limitBytes: number): Buffer {
  // As zlib's chunk size, the declared size saves a copy, or wastes one chunk if it is wrong.
  const hint = Math.min(declaredGzipBytes(bytes), limitBytes)
  const chunkSize = Math.max(CHUNK_BYTES_MIN, Math.min(hint + 1, CHUNK_BYTES_MAX))
  const maxOutputLength = Math.max(1, limitBytes) // zlib rejects 0
  let output: Buffer
  try {
    output = zlib.gunzipSync(bytes, { chunkSize, maxOutputLength })
  } catch (cause) {
    throw zlibError('gzip', limitBytes, cause)
  }
  if (output.length > limitBytes) throw tooLarge('gzip', limitBytes)
  return output
}

function zlibError(codec: Codec, limitBytes: number, cause: unknown): DecompressionError {
  const code = (cause as NodeJS.ErrnoException).code
  if (code === 'ERR_BUFFER_TOO_LARGE') return tooLarge(codec, limitBytes)
  return new DecompressionError('corrupt', `${codec}: ${code ?? 'corrupt data'}`, { cause })
}

// snappy: both raw blocks and the xerial framing that Java clients write can be read. Output always
// uses the xerial framing, because every client reads it.

const XERIAL_MAGIC = Buffer.from([0x82, 0x53, 0x4e, 0x41, 0x50, 0x50, 0x59, 0x00])
const XERIAL_HEADER_BYTES = 16
const XERIAL_BLOCK_BYTES = 32 * 1024
/**
 * Snappy expands three bytes to at most 64, so a block that declares a larger ratio is rejected
 * before any allocation.
 */
const SNAPPY_EXPANSION_MAX = 22
/** Copying the output is faster than allocating and freeing native memory for each call. */
const COPY_OUT = { copyOutputData: true }

function encodeXerial(bytes: Uint8Array): Buffer {
  const header = Buffer.alloc(XERIAL_HEADER_BYTES)
  XERIAL_MAGIC.copy(header)
  header.writeInt32BE(1, 8) // version
  header.writeInt32BE(1, 12) // minimum compatible version
  const parts: Uint8Array[] = [header]
  for (let at = 0; at < bytes.length; at += XERIAL_BLOCK_BYTES) {
    const block = snappy().compressSync(bytes.subarray(at, at + XERIAL_BLOCK_BYTES), COPY_OUT)
    const size = Buffer.allocUnsafe(4)
    size.writeInt32BE(block.length)
    parts.push(size, block)
  }
  return Buffer.concat(parts)
}

function decodeSnappy(bytes: Buffer, limitBytes: number): Buffer {
  const isFramed = isXerialHeader(bytes, 0)
  if (!isFramed) {
    snappySize(bytes, limitBytes)
    return uncompressSnappy(bytes)
  }
  const blocks: Buffer[] = []
  let total = 0
  let at = XERIAL_HEADER_BYTES
  while (at < bytes.length) {
    if (isXerialHeader(bytes, at)) {
      // Streams may be concatenated.
      at += XERIAL_HEADER_BYTES
      continue
    }
    const size = at + 4 <= bytes.length ? bytes.readInt32BE(at) : -1
    at += 4
    if (size <= 0 || at + size > bytes.length) {
      throw new DecompressionError('corrupt', 'snappy: truncated block')
    }
    const block = bytes.subarray(at, at + size)
    total += snappySize(block, limitBytes - total)
    blocks.push(block)
    at += size
  }
  if (blocks.length === 1) return uncompressSnappy(blocks[0]!)
  // The declared sizes were checked against the limit before any block is decompressed.
  return Buffer.concat(blocks.map(uncompressSnappy), total)
}

function isXerialHeader(bytes: Buffer, at: number): boolean {
  if (at + XERIAL_HEADER_BYTES > bytes.length || bytes[at] !== XERIAL_MAGIC[0]) return false
  return bytes.compare(XERIAL_MAGIC, 0, XERIAL_MAGIC.length, at, at + XERIAL_MAGIC.length) === 0
}

/** Returns a raw block's declared size. Throws if it is impossible or above the limit. */
function snappySize(block: Buffer, limitBytes: number): number {
  let size = 0
  for (let i = 0; i < 5 && i < block.length; i++) {
    size += (block[i]! & 0x7f) * 2 ** (7 * i)
    if (block[i]! >= 0x80) continue
    if (size > block.length * SNAPPY_EXPANSION_MAX) break
    if (size > limitBytes) throw tooLarge('snappy', limitBytes)
    return size
  }
  throw new DecompressionError('corrupt', 'snappy: invalid declared size')
}

function uncompressSnappy(block: Buffer): Buffer {
  try {
    return snappy().uncompressSync(block, COPY_OUT)
  } catch (cause) {
    throw new DecompressionError('corrupt', 'snappy: corrupt data', { cause })
  }
}

// zstd

/**
 * Logs may hold frames that are no longer accepted: those with a wrong content checksum, and the
 * malformed ones that Node's own decoder overlooks. The batch's CRC makes the checksum redundant.
 */
function decodeStoredZstd(bytes: Uint8Array, limitBytes: number): Buffer {
  const frames = zstdFrames(bytes, limitBytes)
  try {
    return Buffer.from(decodeZstdFrames(frames.map(withoutChecksum), limitBytes))
  } catch (error) {
    const isCorrupt = error instanceof DecompressionError && error.fault === 'corrupt'
    if (!isCorrupt || limitBytes === 0) throw error
    try {
      return zlib.zstdDecompressSync(bytes, { maxOutputLength: limitBytes })
    } catch {
      throw error
    }
  }
}
