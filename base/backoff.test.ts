import assert from 'node:assert/strict'
import { Backoff } from './backoff.ts'

describe('base/backoff', () => {
  it('doubles up to its limit, and resets after a success', () => {
    const backoff = new Backoff(20, 100)
    assert.deepEqual(
      [1, 2, 3, 4, 5].map(() => backoff.next()),
      [20, 40, 80, 100, 100],
    )
    backoff.reset()
    assert.equal(backoff.next(), 20)
  })
})
