/** Input for run.test.ts. Two of these tests fail on purpose. */
import assert from 'node:assert/strict'
import { skip } from '../../../base/testing/skip.ts'

describe('outcomes', () => {
  it('passes', () => {})
  it('is skipped', function () {
    skip(this, 'it needs a tape drive')
  })
  it('fails with a cause', () => {
    try {
      assert.equal(1n, 2n)
    } catch (cause) {
      throw new Error('outer', { cause })
    }
  })
  it('leaves a rejection unhandled', () => {
    void Promise.reject(new Error('nobody waits'))
    return new Promise(() => {})
  })
})
