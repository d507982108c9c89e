import assert from 'node:assert/strict'
import { SimRandom } from '../../sim/random.ts'
import { SEED } from '../../testing/test-run.ts'
import { areCrcsValid } from './batch-crcs.ts'
import { CRC_AT } from './batch-layout.ts'
import { encodeBatch } from './records.ts'

function batchesOf(sizes: number[]) {
  return sizes.map((size, i) => {
    return encodeBatch([{ timestampMs: i, key: null, value: Buffer.alloc(size, i) }])
  })
}

describe('base/wire/batch/batch-crcs', () => {
  it('accepts intact batches of any size and number, and leaves them unchanged', () => {
    const random = new SimRandom(SEED)
    for (const count of [0, 1, 2, 40, 1024, 1025, 2500]) {
      const sizes = Array.from({ length: count }, () => random.below(count < 50 ? 30_000 : 99))
      const bytes = Buffer.concat([Buffer.from('abc'), ...batchesOf(sizes)])
      const before = Buffer.from(bytes)
      assert.equal(areCrcsValid(bytes, 3, bytes.length), true)
      assert.equal(areCrcsValid(bytes, 3, bytes.length - 1), true, 'the last batch is incomplete')
      assert.ok(bytes.equals(before))
    }
  })

  it('detects every flipped bit that a CRC covers, in every batch', () => {
    const batches = batchesOf([5, 0, 30, 9])
    const bytes = Buffer.concat(batches)
    let start = 0
    for (const { length } of batches) {
      for (let bit = (start + CRC_AT) * 8; bit < (start + length) * 8; bit++) {
        const flipped = Buffer.from(bytes)
        flipped[bit >> 3]! ^= 1 << (bit & 7)
        const before = Buffer.from(flipped)
        assert.equal(areCrcsValid(flipped, 0, flipped.length), false, `bit ${bit}`)
        assert.ok(flipped.equals(before))
      }
      start += length
    }
  })

  it('detects the same error in several batches, and an error in a later pass', () => {
    const batches = batchesOf(Array(2500).fill(50))
    for (const corrupt of [[0, 1], [3, 700], [1023], [1024], [2499], [...batches.keys()]]) {
      const bytes = Buffer.concat(batches)
      for (const index of corrupt) bytes[index * batches[0]!.length + 80]! ^= 4
      assert.equal(areCrcsValid(bytes, 0, bytes.length), false)
    }
  })
})
