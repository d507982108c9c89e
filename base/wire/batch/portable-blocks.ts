/**
 * The block formats of Snappy and LZ4 in JavaScript, for where the native codecs cannot be loaded,
 * as in an application's bundle. Both formats alternate literals with copies of earlier output.
 * Snappy's decoder throws RangeError for corrupt input. LZ4's is in lz4-block.ts.
 */

const MATCH_BYTES_MIN = 4
const DISTANCE_MAX = 0xffff
const HASH_BITS = 13
/** LZ4 requires that no match starts in the last 12 bytes of a block, or covers its last 5. */
const LAST_MATCH_BYTES = 12
const LAST_LITERAL_BYTES = 5
const LZ4_LONG = 15
const SNAPPY_COPY_BYTES_MAX = 64
/** Snappy has the length of a literal in its tag if it is at most this, and otherwise after it. */
const SNAPPY_SHORT = 60

/** Literals from `start` to `end`, and then a copy, which has no length at the end of a block. */
type Emit = (start: number, end: number, distance: number, length: number) => void

function findMatches(input: Buffer, emit: Emit): void {
  const seen = new Int32Array(1 << HASH_BITS).fill(-DISTANCE_MAX - 1)
  let start = 0
  for (let at = 0; at < input.length - LAST_MATCH_BYTES;) {
    const word = input.readInt32LE(at)
    const slot = Math.imul(word, 0x9e3779b1) >>> (32 - HASH_BITS)
    const from = seen[slot]!
    seen[slot] = at
    if (at - from > DISTANCE_MAX || input.readInt32LE(from) !== word) {
      at++
      continue
    }
    const lengthMax = input.length - LAST_LITERAL_BYTES - at
    let length = MATCH_BYTES_MIN
    while (length < lengthMax && input[from + length] === input[at + length]) length++
    emit(start, at, at - from, length)
    at += length
    start = at
  }
  emit(start, input.length, 0, 0)
}

class Output {
  readonly bytes: Buffer
  length = 0

  constructor(capacityBytes: number) {
    this.bytes = Buffer.allocUnsafe(capacityBytes)
  }

  number(value: number, sizeBytes = 1): void {
    this.length = this.bytes.writeUIntLE(value, this.length, sizeBytes)
  }

  literals(input: Uint8Array, start: number, end: number): void {
    if (end > input.length) throw new RangeError('literals exceed the input')
    this.bytes.set(input.subarray(start, end), this.length)
    this.length += end - start
  }

  /** The source may overlap the copy, which repeats it. */
  copy(distance: number, length: number): void {
    const { bytes } = this
    const end = this.length + length
    if (distance === 0 || distance > this.length || end > bytes.length)
      throw new RangeError('a copy exceeds the output')
    for (let at = this.length; at < end; at++) bytes[at] = bytes[at - distance]!
    this.length = end
  }
}

export function compressSnappy(input: Buffer): Buffer {
  const output = new Output(32 + 2 * input.length)
  let rest = input.length
  for (; rest > 0x7f; rest >>>= 7) output.number((rest & 0x7f) | 0x80)
  output.number(rest)
  findMatches(input, (start, end, distance, length) => {
    const count = end - start
    if (count > SNAPPY_SHORT) {
      output.number((SNAPPY_SHORT + 3) << 2)
      output.number(count - 1, 4)
    } else if (count > 0) output.number((count - 1) << 2)
    output.literals(input, start, end)
    for (let left = length; left > 0; left -= SNAPPY_COPY_BYTES_MAX) {
      output.number(((Math.min(left, SNAPPY_COPY_BYTES_MAX) - 1) << 2) | 2)
      output.number(distance, 2)
    }
  })
  return output.bytes.subarray(0, output.length)
}

/** The caller must have checked the size that the block declares. */
export function uncompressSnappy(input: Buffer): Buffer {
  let [at, sizeBytes] = [0, 0]
  do sizeBytes += (input.readUInt8(at) & 0x7f) * 128 ** at
  while (input[at++]! > 0x7f)
  const read = (count: number) => {
    at += count
    return input.readUIntLE(at - count, count)
  }
  const output = new Output(sizeBytes)
  while (at < input.length) {
    const tag = input[at++]!
    const [kind, short] = [tag & 3, tag >> 2]
    if (kind === 0) {
      const count = 1 + (short < SNAPPY_SHORT ? short : read(short - SNAPPY_SHORT + 1))
      output.literals(input, at, at + count)
      at += count
    } else if (kind === 1) output.copy(((tag >> 5) << 8) | read(1), (short & 7) + 4)
    else output.copy(read(kind === 2 ? 2 : 4), short + 1)
  }
  if (output.length < sizeBytes) throw new RangeError('the block is shorter than it declares')
  return output.bytes
}

/** Like the native codec, this puts the uncompressed size in four bytes before the block. */
export function compressLz4(input: Buffer): Buffer {
  const output = new Output(32 + 2 * input.length)
  const extend = (count: number) => {
    for (let left = count - LZ4_LONG; left >= 0; left -= 0xff) output.number(Math.min(left, 0xff))
  }
  output.number(input.length, 4)
  findMatches(input, (start, end, distance, length) => {
    const extra = Math.max(0, length - MATCH_BYTES_MIN)
    output.number((Math.min(end - start, LZ4_LONG) << 4) | Math.min(extra, LZ4_LONG))
    extend(end - start)
    output.literals(input, start, end)
    if (length === 0) return
    output.number(distance, 2)
    extend(extra)
  })
  return output.bytes.subarray(0, output.length)
}
