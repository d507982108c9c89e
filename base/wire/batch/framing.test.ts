/** Whether a stream is valid must not depend on the Node release, which has its own decoders. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import * as zlib from 'node:zlib'
import { SimRandom } from '../../sim/random.ts'
import { seeds } from '../../testing/test-run.ts'
import { compress, DecompressionError, decompress, decompressNew } from './compression.ts'
import { decodeLz4 } from './lz4-frame.ts'

/** A frame without a checksum, whose literals are in four Huffman streams. */
const SMALL_FRAME = 'base/wire/testdata/compressed/small.zst'
const SKIPPABLE = Buffer.from('502a4d1802000000aaaa', 'hex')
/** The checksums that libzstd writes for `sample(length)`. */
const CHECKSUMS = [
  [0, 1373170073],
  [3, 2492097911],
  [31, 173055049],
  [32, 714086082],
  [45, 1864238096],
  [100, 1016828816],
  [1000, 284549150],
] as const

const sample = (length: number) => Buffer.from(Array.from({ length }, (_, i) => i * i * 31 + 7))

function decoded(codec: Parameters<typeof compress>[0], ...parts: Buffer[]): string | undefined {
  try {
    return decompressNew(codec, Buffer.concat(parts), 1000).toString()
  } catch (error) {
    assert.ok(error instanceof DecompressionError)
    return undefined
  }
}

function outputOf(run: () => Buffer): string | undefined {
  try {
    return run().toString('latin1')
  } catch {
    return undefined
  }
}

describe('base/wire/batch: framing of compressed streams', () => {
  it('lz4: reaches the same verdict on full blocks without the native codec', () => {
    for (const seed of seeds(20)) {
      const random = new SimRandom(seed)
      const words = Array.from({ length: 500 }, () => random.bytes(8))
      const plain = Buffer.concat(Array.from({ length: 20_000 }, () => random.pick(words)))
      const frame = compress('lz4', plain)
      assert.ok(decompressNew('lz4', frame, plain.length).equals(plain))
      if (random.chance(0.7)) frame[random.below(frame.length)] = random.pick([0, 255])
      const limit = plain.length + random.pick([-1, 0, 1_000_000])
      const portable = outputOf(() => decodeLz4(frame, limit, () => undefined))
      assert.ok(outputOf(() => decompressNew('lz4', frame, limit)) === portable, `seed ${seed}`)
    }
  })

  for (const codec of ['gzip', 'snappy', 'lz4', 'zstd'] as const) {
    const one = compress(codec, Buffer.from('one'))
    const two = compress(codec, Buffer.from('two'))

    it(`${codec}: reads concatenated streams, and rejects any incomplete one`, () => {
      assert.equal(decoded(codec, one, two), 'onetwo')
      assert.equal(decoded(codec, one, Buffer.from('junk')), undefined)
      for (let length = 1; length < two.length; length++) {
        // The header of a snappy stream is a valid empty stream.
        const expected = codec === 'snappy' && length === 16 ? 'one' : undefined
        assert.equal(decoded(codec, one, two.subarray(0, length)), expected, `${length} bytes`)
      }
      assert.equal(decoded(codec, one, Buffer.alloc(8)), codec === 'gzip' ? 'one' : undefined)
    })
  }

  it('zstd: passes over skippable frames, and rejects empty input', () => {
    const frame = compress('zstd', Buffer.from('one'))
    assert.equal(decoded('zstd', SKIPPABLE, frame, SKIPPABLE, frame, SKIPPABLE), 'oneone')
    assert.equal(decoded('zstd'), undefined)
  })

  it('zstd: verifies the content checksum', () => {
    for (const [length, expected] of CHECKSUMS) {
      const frame = compress('zstd', sample(length))
      frame[4]! |= 4
      const checksum = Buffer.alloc(4)
      checksum.writeUInt32LE(expected)
      assert.notEqual(decoded('zstd', frame, checksum), undefined)
      checksum[0]! ^= 1
      assert.equal(decoded('zstd', frame, checksum), undefined)
      const stored = decompress('zstd', Buffer.concat([frame, checksum]), 1000)
      assert.deepEqual(stored, sample(length), 'a stored batch stays readable')
    }
  })

  it('zstd: rejects what only one of the two decoders of libzstd accepts', () => {
    const frame = (hex: string) => Buffer.from(`28b52ffd${hex}`, 'hex')
    assert.equal(decoded('zstd', frame('000009000061')), 'a')
    assert.equal(decoded('zstd', frame('000008000061050000')), undefined, 'an empty block')
    assert.equal(decoded('zstd', frame('200208000061010000')), undefined, 'a wrong content size')
    // A run of 2,000 bytes, in a frame whose window limits blocks to 1,024.
    assert.throws(() => decompressNew('zstd', frame('4000d006833e0061'), 2000), DecompressionError)
  })

  it('zstd: reaches the same verdict for flipped bits on every Node version', () => {
    const packed = readFileSync(new URL(`../../../${SMALL_FRAME}`, import.meta.url))
    const verdicts = createHash('sha256')
    for (let bit = 0; bit < packed.length * 8; bit += 3) {
      const bytes = Buffer.from(packed)
      bytes[bit >> 3]! ^= 1 << (bit & 7)
      const output = outputOf(() => decompressNew('zstd', bytes, 100_000))
      verdicts.update(`${output}\n`)
      const stored = outputOf(() => decompress('zstd', bytes, 100_000))
      if (output !== undefined) assert.equal(stored, output)
      const nativeOutput = outputOf(() => zlib.zstdDecompressSync(bytes))
      if (output !== undefined) assert.equal(nativeOutput, output, `clients read bit ${bit} alike`)
      // Releases that validated with Node's decoder may have stored any such block.
      if (bit >= 80) assert.equal(stored ?? '', nativeOutput ?? '', `bit ${bit} stays readable`)
    }
    assert.equal(verdicts.digest('hex').slice(0, 16), '9ffd2591fb6d774e')
  })
})
