import assert from 'node:assert/strict'
import { createRequire } from 'node:module'
import * as fc from 'fast-check'
import { SimRandom } from '../../sim/random.ts'
import { seeds } from '../../testing/test-run.ts'
import { decodeLz4Block, SLACK_BYTES } from './lz4-block.ts'
import * as portable from './portable-blocks.ts'

type Convert = (input: Buffer) => Buffer
const native = (name: string): { compressSync: Convert; uncompressSync: Convert } =>
  createRequire(import.meta.url)(name)

const inputs = fc
  .array(fc.tuple(fc.uint8Array({ maxLength: 300, size: 'max' }), fc.nat(400), fc.nat(9)))
  .map((runs) =>
    Buffer.concat(
      runs.flatMap(([bytes, count, cut]) => Array(count >> cut).fill(bytes.subarray(cut * 30))),
    ),
  )

/** Like the native codec, this takes the largest size of the result from the first four bytes. */
function uncompressLz4(input: Buffer): Buffer {
  const [limit, block] = [input.readUInt32LE(0), input.subarray(4)]
  const space = Buffer.alloc(limit + block.length + 2 * SLACK_BYTES, 0xdb)
  let end = -1
  assert.doesNotThrow(() => {
    end = decodeLz4Block(block, space, 0, limit)
  })
  if (end < 0) throw new RangeError('invalid block')
  return space.subarray(0, end)
}

describe('base/wire/batch/portable-blocks', () => {
  it('keeps the bits of LZ4 data that a float would read as NaN or negative zero', () => {
    const words = '010000000000f07f fffff7fffffff7ff 0000000000000080 0100000000000000'.split(' ')
    for (const word of words) {
      const input = Buffer.from(word.repeat(8), 'hex')
      assert.deepEqual(uncompressLz4(portable.compressLz4(input)), input)
    }
  })

  it('reads exactly the LZ4 blocks that lz4-napi reads, which has validated stored ones', () => {
    const { compressSync, uncompressSync } = native('lz4-napi')
    const outcomeOf = (uncompress: Convert, block: Buffer) => {
      try {
        return uncompress(block).toString('hex')
      } catch (error) {
        if (error instanceof assert.AssertionError) throw error
        return 'invalid'
      }
    }
    for (const seed of seeds(40)) {
      const random = new SimRandom(seed)
      const words = Array.from({ length: 4 }, () =>
        random.bytes(1 + random.below(random.pick([4, 20, 300]))),
      )
      const whole = compressSync(
        Buffer.concat(Array.from({ length: 30 }, () => random.pick(words))),
      )
      for (let i = 0; i < 100; i++) {
        const block = Buffer.from(
          whole.subarray(0, random.pick([1e6, 4 + random.below(whole.length)])),
        )
        block.writeUInt32LE(whole.readUInt32LE(0) + random.pick([-1, 0, 1000]))
        block[4 + random.below(whole.length)] = random.pick([0, 1, 255, random.below(256)])
        const message = `seed ${seed}: ${block.toString('hex')}`
        assert.equal(outcomeOf(uncompressLz4, block), outcomeOf(uncompressSync, block), message)
      }
    }
  })

  for (const [name, compress, uncompress, sizeBytes] of [
    ['snappy', portable.compressSnappy, portable.uncompressSnappy, 3],
    ['lz4-napi', portable.compressLz4, uncompressLz4, 4],
  ] as const) {
    it(`reads and writes the blocks of ${name}`, async () => {
      const { compressSync, uncompressSync } = native(name)
      const agrees = fc.property(inputs, (input) => {
        assert.ok(uncompress(compressSync(input)).equals(input))
        assert.ok(uncompressSync(compress(input)).equals(input))
      })
      await fc.assert(agrees)
      assert.ok(compress(Buffer.from('record '.repeat(1000))).length < 400)
    })

    it(`returns a result or throws RangeError for a corrupt block of ${name}`, async () => {
      const survives = fc.property(inputs, fc.nat(), fc.nat(255), (input, at, byte) => {
        const block = compress(input)
        block[sizeBytes + (at % block.length)] = byte
        try {
          assert.ok(uncompress(block).length <= input.length)
        } catch (error) {
          assert.ok(error instanceof RangeError)
        }
      })
      await fc.assert(survives)
    })
  }
})
