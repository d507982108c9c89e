import assert from 'node:assert/strict'
import { createRequire } from 'node:module'
import fc from 'fast-check'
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

describe('base/wire/batch/portable-blocks', () => {
  for (const [name, compress, uncompress, sizeBytes] of [
    ['snappy', portable.compressSnappy, portable.uncompressSnappy, 3],
    ['lz4-napi', portable.compressLz4, portable.uncompressLz4, 4],
  ] as const) {
    it(`reads and writes the blocks of ${name}`, () => {
      const { compressSync, uncompressSync } = native(name)
      const agrees = fc.property(inputs, (input) => {
        assert.ok(uncompress(compressSync(input)).equals(input))
        assert.ok(uncompressSync(compress(input)).equals(input))
      })
      fc.assert(agrees)
      assert.ok(compress(Buffer.from('record '.repeat(1000))).length < 400)
    })

    it(`returns a result or throws RangeError for a corrupt block of ${name}`, () => {
      const survives = fc.property(inputs, fc.nat(), fc.nat(255), (input, at, byte) => {
        const block = compress(input)
        block[sizeBytes + (at % block.length)] = byte
        try {
          assert.ok(uncompress(block).length <= input.length)
        } catch (error) {
          assert.ok(error instanceof RangeError)
        }
      })
      fc.assert(survives)
    })
  }
})
