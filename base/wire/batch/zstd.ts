/**
 * Zstandard frames (RFC 8878): the checks of their structure, around libzstd's decoder. See
 * docs/internals/decisions/0024-zstd-decoder.md.
 */
import { tooLarge } from './decompression-error.ts'
import { corrupt, runLibzstd } from './libzstd.ts'

const FRAME_MAGIC = 0xfd2fb528
const SKIPPABLE_MAGIC = 0x184d2a50
const DESCRIPTOR_AT = 4
const CHECKSUM_FLAG = 4
const CHECKSUM_BYTES = 4
const BLOCK_BYTES_MAX = 128 * 1024
/** The default window limit of libzstd: 2^27 bytes. */
const WINDOW_BYTES_MAX = 2 ** 27

const RLE = 1
const COMPRESSED = 2

export interface ZstdFrame {
  readonly bytes: Uint8Array
  readonly declaredBytes: number | undefined
  /** The declared size, or else the capacity of all blocks but the last. */
  readonly estimatedBytes: number
  readonly hasChecksum: boolean
  /** The frame has a compressed block without content, which only streaming decoders accept. */
  readonly hasEmptyBlock: boolean
}

/** Splits the input, and leaves out skippable frames. Throws DecompressionError. */
export function zstdFrames(source: Uint8Array, limitBytes: number): ZstdFrame[] {
  const frames: ZstdFrame[] = []
  let declaredBytes = 0
  let at = 0
  do {
    const magic = readLittle(source, at, 4)
    if ((magic & 0xfffffff0) >>> 0 === SKIPPABLE_MAGIC) at += 8 + readLittle(source, at + 4, 4)
    else if (magic !== FRAME_MAGIC) throw corrupt('invalid magic number')
    else {
      const frame = readFrame(source, at)
      frames.push(frame)
      declaredBytes += frame.declaredBytes ?? 0
      at += frame.bytes.length
    }
  } while (at < source.length)
  if (at > source.length) throw corrupt('truncated frame')
  if (declaredBytes > limitBytes) throw tooLarge('zstd', limitBytes)
  return frames
}

/**
 * Decodes frames that both the streaming and the one-shot decoder of libzstd accept, because
 * clients use either. The result is valid only until the next call. Throws DecompressionError.
 */
export function decodeZstdFrames(frames: readonly ZstdFrame[], limitBytes: number): Buffer {
  if (frames.length === 1) return decodeFrame(frames[0]!, limitBytes)
  const outputs: Buffer[] = []
  let leftBytes = limitBytes
  for (const frame of frames) {
    const output = decodeFrame(frame, leftBytes)
    if (output.length > 0) outputs.push(Buffer.from(output))
    leftBytes -= output.length
  }
  return Buffer.concat(outputs)
}

function decodeFrame(frame: ZstdFrame, limitBytes: number): Buffer {
  const { bytes, declaredBytes } = frame
  if (frame.hasEmptyBlock) throw corrupt('a compressed block is empty')
  // Given a whole frame at once, libzstd would switch to its one-shot decoder, which checks less.
  const output = runLibzstd([bytes.subarray(0, 1), bytes.subarray(1)], limitBytes)
  if (declaredBytes !== undefined && declaredBytes !== output.length) {
    throw corrupt('content size does not match the frame header')
  }
  return output
}

export function withoutChecksum(frame: ZstdFrame): ZstdFrame {
  if (!frame.hasChecksum) return frame
  const bytes = Buffer.from(frame.bytes.subarray(0, -CHECKSUM_BYTES))
  bytes[DESCRIPTOR_AT]! &= ~CHECKSUM_FLAG
  return { ...frame, bytes, hasChecksum: false }
}

function readFrame(source: Uint8Array, start: number): ZstdFrame {
  const header = readFrameHeader(source, start + DESCRIPTOR_AT, source.length)
  const { declaredBytes, hasChecksum } = header
  let hasEmptyBlock = false
  for (let at = header.blocksAt, count = 0; at + 3 <= source.length; count++) {
    const block = readLittle(source, at, 3)
    const kind = (block >> 1) & 3
    hasEmptyBlock ||= kind === COMPRESSED && block >> 3 === 0
    at += 3 + (kind === RLE ? 1 : block >> 3)
    if ((block & 1) === 0) continue
    const end = at + (hasChecksum ? CHECKSUM_BYTES : 0)
    if (end > source.length) break
    const bytes = source.subarray(start, end)
    const estimatedBytes = declaredBytes ?? count * BLOCK_BYTES_MAX
    return { bytes, declaredBytes, estimatedBytes, hasChecksum, hasEmptyBlock }
  }
  throw corrupt('truncated frame')
}

interface FrameHeader {
  readonly declaredBytes: number | undefined
  readonly hasChecksum: boolean
  readonly blocksAt: number
}

/** Reads an unsigned little-endian integer of up to 8 bytes. Large values are rounded. */
function readLittle(source: Uint8Array, at: number, bytes: number): number {
  let value = 0
  for (let i = bytes - 1; i >= 0; i--) value = value * 256 + (source[at + i] ?? 0)
  return value
}

/** Reads a frame header. `at` is the position after the magic number. */
function readFrameHeader(source: Uint8Array, at: number, end: number): FrameHeader {
  const descriptor = readLittle(source, at, 1)
  if ((descriptor & 8) !== 0) throw corrupt('a reserved bit is set')
  const isSingleSegment = (descriptor & 0x20) !== 0
  const dictionaryAt = at + (isSingleSegment ? 1 : 2)
  const dictionaryBytes = [0, 1, 2, 4][descriptor & 3]!
  if (readLittle(source, dictionaryAt, dictionaryBytes) !== 0)
    throw corrupt('dictionaries are not supported')
  const sizeFlag = descriptor >> 6
  const sizeAt = dictionaryAt + dictionaryBytes
  const sizeBytes = sizeFlag === 0 ? (isSingleSegment ? 1 : 0) : 1 << sizeFlag
  const size = readLittle(source, sizeAt, sizeBytes) + (sizeFlag === 1 ? 256 : 0)
  const blocksAt = sizeAt + sizeBytes
  if (blocksAt > end) throw corrupt('truncated header')
  const windowByte = source[at + 1]!
  const base = 2 ** (10 + (windowByte >> 3))
  const windowBytes = isSingleSegment ? size : base + (base / 8) * (windowByte & 7)
  if (windowBytes > WINDOW_BYTES_MAX) throw corrupt('the window is too large')
  const declaredBytes = sizeBytes > 0 ? size : undefined
  return { declaredBytes, hasChecksum: (descriptor & CHECKSUM_FLAG) !== 0, blocksAt }
}
