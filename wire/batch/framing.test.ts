/**
 * Whether a stream is valid must not depend on the Node release, which supplies gzip and, from
 * 22.15, zstd. `.ci/run` also runs this file on the newest Node.
 */
import assert from 'node:assert/strict'
import { compress, DecompressionError, decompress } from './compression.ts'
import { xxHash64Low } from './xxhash64.ts'
import { storeZstd } from './zstd.ts'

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
    return decompress(codec, Buffer.concat(parts), 1000).toString()
  } catch (error) {
    assert.ok(error instanceof DecompressionError)
    return undefined
  }
}

describe('wire/batch: framing of compressed streams', () => {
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
      assert.equal(xxHash64Low(sample(length)), expected)
      const frame = storeZstd(sample(length))
      frame[4]! |= 4
      const checksum = Buffer.alloc(4)
      checksum.writeUInt32LE(expected)
      assert.notEqual(decoded('zstd', frame, checksum), undefined)
      checksum[0]! ^= 1
      assert.equal(decoded('zstd', frame, checksum), undefined)
    }
  })
})
