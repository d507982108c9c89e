import assert from 'node:assert/strict'
import { decodeText, encodeText, json } from './codec.ts'

describe('streams/codec', () => {
  it('stores the same JSON bytes on the fast path and on the Buffer path', () => {
    const codec = json<unknown>()
    const values = [-0, 1e21, 0.1, Number.NaN, '7', 'é', '😀', '\ud800', { a: 'ü'.repeat(40) }]
    for (const value of values) {
      const text = encodeText(codec, value)
      assert.equal(text, Buffer.from(JSON.stringify(value)).toString('latin1'))
      assert.deepEqual(decodeText(codec, text), JSON.parse(JSON.stringify(value)))
    }
  })
})
