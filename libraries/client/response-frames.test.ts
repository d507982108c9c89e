import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { ResponseFrames } from './response-frames.ts'

function sizeField(size: number): Buffer {
  const field = Buffer.alloc(4)
  field.writeInt32BE(size)
  return field
}

describe('libraries/client/response-frames', () => {
  it('finds the same responses wherever the reads end, and keeps no part of the slab', () => {
    const response = fc
      .uint8Array({ minLength: 4, maxLength: 600, size: 'max' })
      .map((one) => Buffer.from(one))
    const invalid = fc.constantFrom(-1, 0, 3, 2 ** 30)
    return fc.assert(
      fc.property(
        fc.array(response),
        fc.integer({ min: 1, max: 700 }),
        invalid,
        (sent, step, last) => {
          const parts = sent.flatMap((one) => [sizeField(one.length), one])
          const bytes = Buffer.concat([...parts, sizeField(last)])
          const found: Buffer[] = []
          const frames = new ResponseFrames((frame) => found.push(frame))
          for (let at = 0; at < bytes.length; at += step) {
            const end = Math.min(at + step, bytes.length)
            assert.equal(frames.read(bytes, at, end), end === bytes.length ? last : undefined)
            bytes.fill(0, at, end)
          }
          assert.deepEqual(found, sent)
        },
      ),
    )
  })
})
