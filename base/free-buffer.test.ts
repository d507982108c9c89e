import assert from 'node:assert/strict'
import { freeBuffer } from './free-buffer.ts'

describe('base/free-buffer', () => {
  it('empties a buffer that owns its memory', () => {
    const bytes = Buffer.allocUnsafeSlow(100_000)
    freeBuffer(bytes)
    assert.equal(bytes.length, 0)
  })

  it('leaves memory alone that other buffers share', () => {
    const whole = Buffer.alloc(100_000, 1)
    const pooled = Buffer.from('abc')
    freeBuffer(whole.subarray(1))
    freeBuffer(pooled)
    assert.equal(whole.at(-1), 1)
    assert.equal(pooled.toString(), 'abc')
  })
})
