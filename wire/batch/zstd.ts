/**
 * Zstandard (RFC 8878) for Node versions that lack it: a complete decoder, and an encoder that
 * stores data uncompressed. The file starts with the entropy decoders of section 4 (FSE tables,
 * Huffman tables and the backward bit stream), followed by frames and blocks.
 *
 * Invariant: time and memory are bounded by the input size and the limit, whatever the input
 * declares. Each sequence is checked against the 128 KB block size before any byte is copied,
 * because ten malicious bytes can request billions of copies. Incomplete tables are rejected, so
 * every reachable state or index has an entry.
 */
import { DecompressionError } from './decompression-error.ts'
import { xxHash64Low } from './xxhash64.ts'

const HUFFMAN_BITS_MAX = 11
const WEIGHT_LOG_MAX = 6
const SYMBOL_MAX = 255

export interface FseTable {
  /** The table has 2^log states. */
  readonly log: number
  readonly symbols: Uint8Array
  readonly bits: Uint8Array
  readonly next: Uint16Array
}

export interface HuffmanTable {
  /** Length of the longest code; the table has 2^log entries. */
  readonly log: number
  readonly symbols: Uint8Array
  readonly bits: Uint8Array
  /** The position after the table description. */
  readonly endsAt: number
}

const corrupt = (what: string) => new DecompressionError('corrupt', `zstd: ${what}`)
const highestBit = (value: number) => 31 - Math.clz32(value)

/**
 * Builds an FSE table. `counts` is indexed by symbol, with -1 for a probability of "less than 1".
 * Their absolute values add up to 2^log.
 */
function fseTable(counts: readonly number[], log: number): FseTable {
  const size = 1 << log
  const symbols = new Uint8Array(size)
  const bits = new Uint8Array(size)
  const next = new Uint16Array(size)
  const seen = new Uint16Array(counts.length)
  let high = size
  for (let symbol = 0; symbol < counts.length; symbol++) {
    if (counts[symbol] !== -1) {
      seen[symbol] = counts[symbol]!
      continue
    }
    symbols[--high] = symbol
    seen[symbol] = 1
  }
  const step = (size >> 1) + (size >> 3) + 3
  let at = 0
  for (let symbol = 0; symbol < counts.length; symbol++) {
    for (let i = 0; i < counts[symbol]!; i++) {
      symbols[at] = symbol
      do at = (at + step) & (size - 1)
      while (at >= high)
    }
  }
  for (let state = 0; state < size; state++) {
    const count = seen[symbols[state]!]!++
    const places = log - highestBit(count)
    bits[state] = places
    next[state] = (count << places) - size
  }
  return { log, symbols, bits, next }
}

/** Builds a table with a single symbol, which takes no bits to decode (RLE mode). */
function singleSymbolTable(symbol: number): FseTable {
  const symbols = new Uint8Array([symbol])
  return { log: 0, symbols, bits: new Uint8Array(1), next: new Uint16Array(1) }
}

/** Reads an FSE table description from source[at, end), which must be followed by padding. */
function readFseTable(
  source: Uint8Array,
  start: number,
  end: number,
  symbolMax: number,
  logMax: number,
): { table: FseTable; at: number } {
  const log = (source[start]! & 15) + 5
  if (start >= end || log > logMax) throw corrupt('a table is too large')
  const endBit = (end - start) * 8
  let bit = 4
  const peek = (count: number) => {
    const at = start + (bit >> 3)
    const word = source[at]! | (source[at + 1]! << 8) | (source[at + 2]! << 16)
    return (word >> (bit & 7)) & ((1 << count) - 1)
  }
  const counts: number[] = []
  let left = 1 << log
  while (left > 0) {
    if (bit >= endBit || counts.length > symbolMax) throw corrupt('invalid table')
    const places = highestBit(left + 1) + 1
    const low = (1 << (places - 1)) - 1
    const short = (1 << places) - 2 - left // the number of values that take one bit less
    let value = peek(places)
    if ((value & low) < short) {
      value &= low
      bit += places - 1
    } else {
      if (value > low) value -= short
      bit += places
    }
    counts.push(value - 1)
    left -= Math.abs(value - 1)
    if (value !== 1) continue
    for (let zeros = 3; zeros === 3; ) {
      if (bit >= endBit || counts.length > symbolMax) throw corrupt('invalid table')
      zeros = peek(2)
      bit += 2
      for (let i = 0; i < zeros; i++) counts.push(0)
    }
  }
  if (left < 0 || bit > endBit || counts.length > symbolMax + 1) throw corrupt('invalid table')
  return { table: fseTable(counts, log), at: start + ((bit + 7) >> 3) }
}

/** Reads the description of a Huffman table in source[at, end). */
function readHuffmanTable(source: Uint8Array, at: number, end: number): HuffmanTable {
  if (at >= end) throw corrupt('truncated Huffman table')
  const header = source[at]!
  const weights: number[] = []
  let endsAt: number
  if (header >= 128) {
    const count = header - 127
    endsAt = at + 1 + ((count + 1) >> 1)
    if (endsAt > end) throw corrupt('truncated Huffman table')
    for (let i = 0; i < count; i++) {
      const pair = source[at + 1 + (i >> 1)]!
      weights.push(i % 2 === 0 ? pair >> 4 : pair & 15)
    }
  } else {
    endsAt = at + 1 + header
    if (endsAt > end) throw corrupt('truncated Huffman table')
    const coded = readFseTable(source, at + 1, endsAt, SYMBOL_MAX, WEIGHT_LOG_MAX)
    new ReverseBits().decodeWeights(source, coded.at, endsAt, coded.table, weights)
  }
  return huffmanTable(weights, endsAt)
}

function huffmanTable(weights: number[], endsAt: number): HuffmanTable {
  let sum = 0
  for (const weight of weights) {
    if (weight > HUFFMAN_BITS_MAX) throw corrupt('a Huffman weight is too large')
    if (weight > 0) sum += 1 << (weight - 1)
  }
  if (sum === 0) throw corrupt('Huffman table has no symbols')
  const log = highestBit(sum) + 1
  const rest = (1 << log) - sum
  if (log > HUFFMAN_BITS_MAX || (rest & (rest - 1)) !== 0) throw corrupt('invalid Huffman weights')
  // The last weight is implicit: it completes the sum to a power of two.
  weights.push(highestBit(rest) + 1)
  if (weights.length > SYMBOL_MAX + 1) throw corrupt('too many Huffman symbols')
  const symbols = new Uint8Array(1 << log)
  const bits = new Uint8Array(1 << log)
  let at = 0
  for (let weight = 1; weight <= log; weight++) {
    for (let symbol = 0; symbol < weights.length; symbol++) {
      if (weights[symbol] !== weight) continue
      const next = at + (1 << (weight - 1))
      symbols.fill(symbol, at, next)
      bits.fill(log + 1 - weight, at, next)
      at = next
    }
  }
  return { log, symbols, bits, endsAt }
}

/** A bit stream that is read backwards, starting below the highest set bit of its last byte. */
class ReverseBits {
  /** The number of unread bits. Negative after reading past the start, which returns zeros. */
  left = 0
  #source = new Uint8Array(0)
  #start = 0

  /**
   * Starts reading source[start, end), which must be followed by at least four bytes of padding.
   */
  open(source: Uint8Array, start: number, end: number): void {
    if (start >= end || source[end - 1] === 0) throw corrupt('bit stream has no start marker')
    this.#source = source as Uint8Array<ArrayBuffer>
    this.#start = start
    this.left = (end - start - 1) * 8 + highestBit(source[end - 1]!)
  }

  /** Reads up to 31 bits. */
  read(count: number): number {
    if (count > 16) return this.read(count - 16) * 65536 + this.read(16)
    this.left -= count
    return this.#peek(this.left, count)
  }

  /** Returns up to 16 bits, starting at bit `from`. Bits below position 0 read as zero. */
  #peek(from: number, count: number): number {
    if (from < 0) {
      const present = count + from
      return present > 0 ? this.#peek(0, present) << -from : 0
    }
    const source = this.#source
    const at = this.#start + (from >> 3)
    const word = source[at]! | (source[at + 1]! << 8) | (source[at + 2]! << 16)
    return (word >> (from & 7)) & ((1 << count) - 1)
  }

  decodeHuffman(
    source: Uint8Array,
    start: number,
    end: number,
    table: HuffmanTable,
    target: Uint8Array,
    from: number,
    to: number,
  ): void {
    this.open(source, start, end)
    const { log, symbols, bits } = table
    const mask = (1 << log) - 1
    let left = this.left
    let at = from
    for (; at < to && left >= log; at++) {
      const bit = left - log
      const byte = start + (bit >> 3)
      const word = source[byte]! | (source[byte + 1]! << 8) | (source[byte + 2]! << 16)
      const index = (word >> (bit & 7)) & mask
      target[at] = symbols[index]!
      left -= bits[index]!
    }
    for (; at < to && left > 0; at++) {
      const index = this.#peek(left - log, log)
      target[at] = symbols[index]!
      left -= bits[index]!
    }
    if (at !== to || left !== 0) throw corrupt('literal stream has the wrong length')
  }

  /**
   * Decodes FSE-compressed Huffman weights, alternating between two states until the bits run out.
   */
  decodeWeights(
    source: Uint8Array,
    start: number,
    end: number,
    table: FseTable,
    weights: number[],
  ): void {
    this.open(source, start, end)
    let state = this.read(table.log)
    let other = this.read(table.log)
    if (this.left < 0) throw corrupt('truncated Huffman weights')
    while (weights.length < SYMBOL_MAX - 1) {
      weights.push(table.symbols[state]!)
      const next = table.next[state]! + this.read(table.bits[state]!)
      if (this.left < 0) {
        weights.push(table.symbols[other]!)
        return
      }
      state = other
      other = next
    }
    throw corrupt('too many Huffman weights')
  }
}

const FRAME_MAGIC = 0xfd2fb528
const SKIPPABLE_MAGIC = 0x184d2a50
const BLOCK_BYTES_MAX = 128 * 1024
/** The default window limit of the reference decoder: 2^27 bytes. */
const WINDOW_BYTES_MAX = 2 ** 27
/** Padding that keeps a four-byte read at the last input byte within the buffer. */
const PADDING_BYTES = 8

const RAW = 0
const RLE = 1
const COMPRESSED = 2

// biome-ignore format: as the RFC lists them
const LITERAL_LENGTH_BASE = new Int32Array([
  0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 18, 20, 22, 24, 28, 32, 40, 48, 64,
  128, 256, 512, 1024, 2048, 4096, 8192, 16384, 32768, 65536,
])
// biome-ignore format: as the RFC lists them
const LITERAL_LENGTH_BITS = new Uint8Array([
  0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 1, 1, 1, 2, 2, 3, 3, 4, 6, 7, 8, 9, 10, 11,
  12, 13, 14, 15, 16,
])
// biome-ignore format: as the RFC lists them
const MATCH_LENGTH_BASE = new Int32Array([
  3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22, 23, 24, 25, 26, 27, 28,
  29, 30, 31, 32, 33, 34, 35, 37, 39, 41, 43, 47, 51, 59, 67, 83, 99, 131, 259, 515, 1027, 2051,
  4099, 8195, 16387, 32771, 65539,
])
// biome-ignore format: as the RFC lists them
const MATCH_LENGTH_BITS = new Uint8Array([
  0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0,
  1, 1, 1, 1, 2, 2, 3, 3, 4, 4, 5, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16,
])
// biome-ignore format: as the RFC lists them
const LITERAL_LENGTH_DEFAULT = fseTable([
  4, 3, 2, 2, 2, 2, 2, 2, 2, 2, 2, 2, 2, 1, 1, 1, 2, 2, 2, 2, 2, 2, 2, 2, 2, 3, 2, 1, 1, 1, 1, 1,
  -1, -1, -1, -1,
], 6)
// biome-ignore format: as the RFC lists them
const MATCH_LENGTH_DEFAULT = fseTable([
  1, 4, 3, 2, 2, 2, 2, 2, 2, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1,
  1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, -1, -1, -1, -1, -1, -1, -1,
], 6)
// biome-ignore format: as the RFC lists them
const OFFSET_DEFAULT = fseTable([
  1, 1, 1, 1, 1, 1, 2, 2, 2, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, -1, -1, -1, -1, -1,
], 5)

interface SymbolKind {
  readonly fallback: FseTable
  readonly symbolMax: number
  readonly logMax: number
}

const LITERAL_LENGTHS: SymbolKind = { fallback: LITERAL_LENGTH_DEFAULT, symbolMax: 35, logMax: 9 }
const OFFSETS: SymbolKind = { fallback: OFFSET_DEFAULT, symbolMax: 31, logMax: 8 }
const MATCH_LENGTHS: SymbolKind = { fallback: MATCH_LENGTH_DEFAULT, symbolMax: 52, logMax: 9 }

/** Decompresses all frames, allocating at most twice `limitBytes`. Throws DecompressionError. */
export function decompressZstd(bytes: Uint8Array, limitBytes: number): Buffer {
  return new Decoder(bytes, limitBytes).run()
}

interface FrameHeader {
  readonly windowBytes: number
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
  return { windowBytes, declaredBytes, hasChecksum: (descriptor & 4) !== 0, blocksAt }
}

/**
 * Returns the frame's header if `bytes` is exactly one frame, the only input that all Node releases
 * decode alike. Checks the header but no block content. Throws DecompressionError.
 */
export function onlyZstdFrame(bytes: Uint8Array, limitBytes: number): FrameHeader | undefined {
  if (bytes.length < 5 || readLittle(bytes, 0, 4) !== FRAME_MAGIC) return undefined
  const frame = readFrameHeader(bytes, 4, bytes.length)
  if ((frame.declaredBytes ?? 0) > limitBytes) {
    throw new DecompressionError('too-large', `zstd: decompressed size exceeds ${limitBytes} bytes`)
  }
  const end = endOfBlocks(bytes, frame.blocksAt) + (frame.hasChecksum ? 4 : 0)
  return end === bytes.length ? frame : undefined
}

function endOfBlocks(bytes: Uint8Array, start: number): number {
  for (let at = start; at + 3 <= bytes.length; ) {
    const header = readLittle(bytes, at, 3)
    at += 3 + (((header >> 1) & 3) === RLE ? 1 : header >> 3)
    if ((header & 1) !== 0) return at
  }
  throw corrupt('truncated frame')
}

class Decoder {
  readonly #source: Uint8Array
  readonly #end: number
  readonly #limit: number
  #at = 0
  #output: Buffer
  #written = 0

  // The state of one frame.
  #frameStart = 0
  #blockBytesMax = 0
  #huffman: HuffmanTable | undefined
  #literalLengths: FseTable | undefined
  #offsets: FseTable | undefined
  #matchLengths: FseTable | undefined
  readonly #recent = new Int32Array(3)
  readonly #bits = new ReverseBits()

  // The literals of the current block, as a range of the source or of the scratch buffer.
  #scratch = new Uint8Array(0)
  #literals: Uint8Array = this.#scratch
  #literalsAt = 0
  #literalsEnd = 0

  constructor(bytes: Uint8Array, limitBytes: number) {
    this.#source = new Uint8Array(bytes.length + PADDING_BYTES)
    this.#source.set(bytes)
    this.#end = bytes.length
    this.#limit = limitBytes
    this.#output = Buffer.allocUnsafe(Math.min(limitBytes, bytes.length * 4))
  }

  run(): Buffer {
    if (this.#end === 0) throw corrupt('truncated frame')
    while (this.#at < this.#end) {
      if (this.#end - this.#at < 5) throw corrupt('truncated frame')
      const magic = readLittle(this.#source, this.#at, 4)
      this.#at += 4
      if (magic === FRAME_MAGIC) this.#frame()
      else if ((magic & 0xfffffff0) >>> 0 === SKIPPABLE_MAGIC) this.#skip(this.#little(4))
      else throw corrupt('invalid magic number')
    }
    return this.#output.subarray(0, this.#written)
  }

  #little(bytes: number): number {
    const value = readLittle(this.#source, this.#at, bytes)
    this.#skip(bytes)
    return value
  }

  #skip(bytes: number): void {
    if (this.#at + bytes > this.#end) throw corrupt('truncated frame')
    this.#at += bytes
  }

  #frame(): void {
    const frame = readFrameHeader(this.#source, this.#at, this.#end)
    const declared = frame.declaredBytes
    if (declared !== undefined && this.#written + declared > this.#limit) throw this.#tooLarge()
    this.#at = frame.blocksAt
    this.#frameStart = this.#written
    this.#blockBytesMax = Math.min(frame.windowBytes, BLOCK_BYTES_MAX)
    this.#huffman = undefined
    this.#literalLengths = undefined
    this.#offsets = undefined
    this.#matchLengths = undefined
    this.#recent[0] = 1
    this.#recent[1] = 4
    this.#recent[2] = 8
    while (!this.#block());
    if (declared !== undefined && this.#written - this.#frameStart !== declared) {
      throw corrupt('content size does not match the frame header')
    }
    // Consumers verify the checksum, so a batch with a wrong one would block them.
    const content = this.#output.subarray(this.#frameStart, this.#written)
    if (frame.hasChecksum && this.#little(4) !== xxHash64Low(content)) {
      throw corrupt('content checksum mismatch')
    }
  }

  /** Decodes one block, and returns true if it was the last of its frame. */
  #block(): boolean {
    const header = this.#little(3)
    const kind = (header >> 1) & 3
    const size = header >> 3
    if (kind === RAW) {
      this.#reserve(size)
      const start = this.#at
      this.#skip(size)
      this.#output.set(this.#source.subarray(start, this.#at), this.#written)
      this.#written += size
    } else if (kind === RLE) {
      this.#reserve(size)
      this.#output.fill(this.#little(1), this.#written, this.#written + size)
      this.#written += size
    } else if (kind === COMPRESSED) {
      const start = this.#at
      this.#skip(size)
      this.#compressedBlock(start, this.#at)
    } else throw corrupt('unknown block type')
    return (header & 1) !== 0
  }

  #tooLarge(): DecompressionError {
    return new DecompressionError(
      'too-large',
      `zstd: decompressed size exceeds ${this.#limit} bytes`,
    )
  }

  /** Grows the output for `size` more bytes of the current block. */
  #reserve(size: number): void {
    if (size > this.#blockBytesMax) throw corrupt('a block is too large')
    const needed = this.#written + size
    if (needed <= this.#output.length) return
    if (needed > this.#limit) throw this.#tooLarge()
    const grown = Buffer.allocUnsafe(Math.min(this.#limit, Math.max(needed, needed * 2)))
    this.#output.copy(grown, 0, 0, this.#written)
    this.#output = grown
  }

  #compressedBlock(start: number, end: number): void {
    // RFC 8878, 3.1.1.3: a compressed block has at least a literals header and a sequence count.
    if (end - start < 2) throw corrupt('truncated block')
    let at = this.#readLiterals(start, end)
    if (at >= end) throw corrupt('truncated block')
    const first = this.#source[at++]!
    let count = first
    if (first === 255) {
      count = this.#source[at]! + (this.#source[at + 1]! << 8) + 0x7f00
      at += 2
    } else if (first > 127) {
      count = ((first - 128) << 8) + this.#source[at++]!
    }
    const blockStart = this.#written
    if (count > 0) this.#sequences(count, at, end)
    else if (at !== end) throw corrupt('trailing bytes after the literals')
    const rest = this.#literalsEnd - this.#literalsAt
    this.#checkBlock(blockStart, rest)
    this.#output.set(this.#literals.subarray(this.#literalsAt, this.#literalsEnd), this.#written)
    this.#written += rest
  }

  #checkBlock(blockStart: number, more: number): void {
    if (this.#written - blockStart + more > this.#blockBytesMax)
      throw corrupt('a block is too large')
    this.#reserve(more)
  }

  /** Reads the literals section of a block, and returns the position after it. */
  #readLiterals(start: number, end: number): number {
    const source = this.#source
    const first = source[start]!
    const kind = first & 3
    const format = (first >> 2) & 3
    if (kind >= 2) return this.#huffmanLiterals(start, end)
    const headerBytes = format === 1 ? 2 : format === 3 ? 3 : 1
    const header = first | (source[start + 1]! << 8) | (source[start + 2]! << 16)
    const size =
      headerBytes === 1 ? first >> 3 : headerBytes === 2 ? (header & 0xffff) >> 4 : header >> 4
    const at = start + headerBytes
    const bytes = kind === RAW ? size : 1
    if (at + bytes > end || size > this.#blockBytesMax) throw corrupt('truncated literals')
    if (kind === RAW) {
      this.#literals = source
      this.#literalsAt = at
      this.#literalsEnd = at + size
    } else {
      this.#literals = this.#scratchOf(size).fill(source[at]!, 0, size)
      this.#literalsAt = 0
      this.#literalsEnd = size
    }
    return at + bytes
  }

  #scratchOf(size: number): Uint8Array {
    if (this.#scratch.length < size) this.#scratch = new Uint8Array(size)
    return this.#scratch
  }

  #huffmanLiterals(start: number, end: number): number {
    const source = this.#source
    const format = (source[start]! >> 2) & 3
    const fieldBits = format < 2 ? 10 : format === 2 ? 14 : 18
    const headerBytes = format < 2 ? 3 : format + 2
    let header = 0
    for (let i = headerBytes - 1; i >= 0; i--) header = header * 256 + source[start + i]!
    header = Math.floor(header / 16)
    const size = header % 2 ** fieldBits
    const compressed = Math.floor(header / 2 ** fieldBits)
    let at = start + headerBytes
    const sectionEnd = at + compressed
    if (sectionEnd > end || size > this.#blockBytesMax) throw corrupt('truncated literals')
    if ((source[start]! & 3) === 2) {
      this.#huffman = readHuffmanTable(source, at, sectionEnd)
      at = this.#huffman.endsAt
    }
    const table = this.#huffman
    if (table === undefined) throw corrupt('no Huffman table to repeat')
    const target = this.#scratchOf(size)
    if (format === 0) {
      this.#bits.decodeHuffman(source, at, sectionEnd, table, target, 0, size)
    } else {
      if (sectionEnd - at < 6) throw corrupt('truncated literals')
      const quarter = (size + 3) >> 2
      let streamAt = at + 6
      for (let i = 0; i < 4; i++) {
        const bytes = source[at + 2 * i]! | (source[at + 2 * i + 1]! << 8)
        const streamEnd = i === 3 ? sectionEnd : streamAt + bytes
        const from = i * quarter
        const to = i === 3 ? size : from + quarter
        if (streamEnd > sectionEnd || to > size || from > to) throw corrupt('truncated literals')
        this.#bits.decodeHuffman(source, streamAt, streamEnd, table, target, from, to)
        streamAt = streamEnd
      }
    }
    this.#literals = target
    this.#literalsAt = 0
    this.#literalsEnd = size
    return sectionEnd
  }

  #table(kind: SymbolKind, mode: number, at: number, end: number, last: FseTable | undefined) {
    if (mode === 0) return { table: kind.fallback, at }
    if (mode === 1) {
      const symbol = this.#source[at]!
      if (at >= end || symbol > kind.symbolMax) throw corrupt('invalid RLE symbol')
      return { table: singleSymbolTable(symbol), at: at + 1 }
    }
    if (mode === 2) return readFseTable(this.#source, at, end, kind.symbolMax, kind.logMax)
    if (last === undefined) throw corrupt('no table to repeat')
    return { table: last, at }
  }

  #sequences(count: number, start: number, end: number): void {
    const modes = this.#source[start]!
    if (start >= end || (modes & 3) !== 0) throw corrupt('invalid sequence compression modes')
    const first = this.#table(LITERAL_LENGTHS, modes >> 6, start + 1, end, this.#literalLengths)
    const second = this.#table(OFFSETS, (modes >> 4) & 3, first.at, end, this.#offsets)
    const third = this.#table(MATCH_LENGTHS, (modes >> 2) & 3, second.at, end, this.#matchLengths)
    this.#literalLengths = first.table
    this.#offsets = second.table
    this.#matchLengths = third.table
    const bits = this.#bits
    bits.open(this.#source, third.at, end)
    this.#runSequences(count, first.table, second.table, third.table)
    if (bits.left !== 0) throw corrupt('sequence bit stream has the wrong length')
  }

  #runSequences(count: number, lengths: FseTable, offsets: FseTable, matches: FseTable): void {
    const bits = this.#bits
    const blockStart = this.#written
    let lengthState = bits.read(lengths.log)
    let offsetState = bits.read(offsets.log)
    let matchState = bits.read(matches.log)
    for (let i = 0; i < count; i++) {
      const offsetCode = offsets.symbols[offsetState]!
      const matchCode = matches.symbols[matchState]!
      const lengthCode = lengths.symbols[lengthState]!
      const offsetValue = 2 ** offsetCode + bits.read(offsetCode)
      const matchBytes = MATCH_LENGTH_BASE[matchCode]! + bits.read(MATCH_LENGTH_BITS[matchCode]!)
      const literalBytes =
        LITERAL_LENGTH_BASE[lengthCode]! + bits.read(LITERAL_LENGTH_BITS[lengthCode]!)
      if (i + 1 < count) {
        lengthState = lengths.next[lengthState]! + bits.read(lengths.bits[lengthState]!)
        matchState = matches.next[matchState]! + bits.read(matches.bits[matchState]!)
        offsetState = offsets.next[offsetState]! + bits.read(offsets.bits[offsetState]!)
      }
      if (bits.left < 0) throw corrupt('truncated sequence bit stream')
      if (literalBytes > this.#literalsEnd - this.#literalsAt) throw corrupt('literals are missing')
      this.#checkBlock(blockStart, literalBytes + matchBytes)
      this.#copyLiterals(literalBytes)
      const distance = this.#distance(offsetValue, literalBytes)
      if (distance <= 0 || distance > this.#written - this.#frameStart) {
        throw corrupt('match offset is before the start of the output')
      }
      this.#copyMatch(distance, matchBytes)
    }
  }

  /** Resolves an offset value. Values up to 3 refer to recent offsets (RFC 8878, 3.1.1.5). */
  #distance(value: number, literalBytes: number): number {
    const recent = this.#recent
    if (value > 3) {
      recent[2] = recent[1]!
      recent[1] = recent[0]!
      recent[0] = Math.min(value - 3, 0x7fffffff)
      return recent[0]!
    }
    const index = literalBytes === 0 ? value : value - 1
    if (index === 0) return recent[0]!
    const distance = index === 3 ? recent[0]! - 1 : recent[index]!
    if (index > 1) recent[2] = recent[1]!
    recent[1] = recent[0]!
    recent[0] = distance
    return distance
  }

  #copyLiterals(bytes: number): void {
    const from = this.#literals
    const output = this.#output
    let at = this.#literalsAt
    let to = this.#written
    this.#literalsAt = at + bytes
    this.#written = to + bytes
    if (bytes > 32) {
      output.set(from.subarray(at, at + bytes), to)
      return
    }
    for (const end = at + bytes; at < end; ) output[to++] = from[at++]!
  }

  #copyMatch(distance: number, bytes: number): void {
    const output = this.#output
    let to = this.#written
    let from = to - distance
    this.#written = to + bytes
    if (distance >= bytes && bytes > 32) {
      output.copyWithin(to, from, from + bytes)
      return
    }
    for (const end = to + bytes; to < end; ) output[to++] = output[from++]!
  }
}

/**
 * Writes a valid but uncompressed frame of raw blocks, with RLE blocks for runs of one byte. Node
 * 20 has no zstd encoder, so this is used when a topic requires zstd and the producer sent another
 * codec.
 */
export function storeZstd(bytes: Uint8Array): Buffer {
  const blocks = Math.max(1, Math.ceil(bytes.length / BLOCK_BYTES_MAX))
  const target = Buffer.allocUnsafe(9 + blocks * 3 + bytes.length)
  target.writeUInt32LE(FRAME_MAGIC, 0)
  target[4] = 0xa0 // single segment, content size in 4 bytes
  target.writeUInt32LE(bytes.length, 5)
  let to = 9
  for (let i = 0; i < blocks; i++) {
    const block = bytes.subarray(i * BLOCK_BYTES_MAX, (i + 1) * BLOCK_BYTES_MAX)
    const isRun = block.length > 1 && block.every((byte) => byte === block[0])
    const isLast = i === blocks - 1 ? 1 : 0
    target.writeUIntLE((block.length << 3) | ((isRun ? RLE : RAW) << 1) | isLast, to, 3)
    to += 3
    const stored = isRun ? block.subarray(0, 1) : block
    target.set(stored, to)
    to += stored.length
  }
  return target.subarray(0, to)
}
