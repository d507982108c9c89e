import assert from 'node:assert/strict'
import { crc32c, crc32cPortable } from './crc32c.ts'
import { Folder } from './crc32c-fold.ts'
import { SimRandom } from './sim/random.ts'
import { SEED } from './testing/test-run.ts'

describe('base/crc32c', () => {
  it('gives the published check values', () => {
    assert.equal(crc32c(Buffer.from('123456789')), 0xe3069283)
    assert.equal(crc32c(Buffer.alloc(0)), 0)
    // RFC 3720, appendix B.4
    assert.equal(crc32c(Buffer.alloc(32)), 0x8a9136aa)
    assert.equal(crc32c(Buffer.alloc(32, 0xff)), 0x62a8ab43)
    assert.equal(crc32c(Buffer.from(Array.from({ length: 32 }, (_, i) => i))), 0x46dd794e)
  })

  it('gives the same result in every implementation, for every range', () => {
    const random = new SimRandom(SEED)
    const bytes = random.bytes(5000)
    for (let run = 0; run < 500; run++) {
      const start = random.below(bytes.length)
      const end = start + random.below(Math.min(run, bytes.length - start) + 1)
      const expected = bitwise(bytes.subarray(start, end))
      const { length } = bytes
      assert.equal(crc32c(bytes, start, end), expected, `[${start}, ${end})`)
      assert.equal(crc32cPortable(bytes, start, end, 0), expected, `[${start}, ${end})`)
      const whole = crc32c(bytes)
      assert.equal(crc32c(bytes, start, length, crc32c(bytes, 0, start)), whole)
      assert.equal(crc32cPortable(bytes, start, length, crc32c(bytes, 0, start)), whole)
    }
  })

  it('gives the same result for folded inputs, around step and piece boundaries', () => {
    const random = new SimRandom(SEED)
    const bytes = random.bytes(300_000).subarray(3)
    const folder = new Folder()
    const around = (length: number) => Array.from({ length: 130 }, (_, i) => length - 1 + i)
    const lengths = [3409, 9999, 65_536, 65_536 + 3344, 2 * 65_536 + 3344].flatMap(around)
    for (let run = 0; run < 100; run++) lengths.push(3408 + random.below(280_000))
    for (const length of lengths) {
      const start = random.below(bytes.length - length)
      const end = start + length
      const previous = random.bytes(4).readUInt32BE()
      const expected = crc32cPortable(bytes, start, end, previous)
      const rest = folder.fold(bytes, start, end, previous)
      assert.ok(rest.length < 3408)
      assert.equal(crc32cPortable(rest, 0, rest.length, 0xffffffff), expected, `${length} bytes`)
      assert.equal(crc32c(bytes, start, end, previous), expected, `${length} bytes`)
    }
    assert.equal(crc32c(bytes), bitwise(bytes))
  })
})

/** A bit-by-bit reference implementation. */
function bitwise(bytes: Uint8Array): number {
  let crc = 0xffffffff
  for (const byte of bytes) {
    crc ^= byte
    for (let bit = 0; bit < 8; bit++) crc = (crc & 1) === 1 ? (crc >>> 1) ^ 0x82f63b78 : crc >>> 1
  }
  return ~crc >>> 0
}
