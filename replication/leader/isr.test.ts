import assert from 'node:assert/strict'
import { Isr } from './isr.ts'

describe('replication/leader/isr', () => {
  it('uses the maximal ISR while a proposal is pending (KIP-497)', () => {
    const isr = new Isr([1, 2], 5)
    isr.propose([1, 3])
    for (const nodeId of [1, 2, 3]) assert.equal(isr.counts(nodeId), true)
    assert.equal(isr.counts(4), false)
    assert.equal(isr.canPropose, false)
    assert.equal(isr.decided([1, 3], 6), true)
    assert.equal(isr.counts(2), false)
    assert.equal(isr.canPropose, true)
  })

  it('ignores a stale ISR', () => {
    const isr = new Isr([1, 2], 5)
    isr.propose([1])
    assert.equal(isr.decided([1, 2, 3], 5), false)
    assert.deepEqual(isr.proposed, [1])
    assert.deepEqual(isr.committed, [1, 2])
  })

  it('keeps a proposal that may have been applied, and drops a rejected one', () => {
    for (const [error, next, isKept] of [
      [7, 'again', true],
      [41, 'again', true],
      [95, 'image', true],
      [74, 'image', true],
      [107, 'dropped', false],
      [42, 'dropped', false],
    ] as const) {
      const isr = new Isr([1], 0)
      isr.propose([1, 2])
      assert.equal(isr.refused(error), next, `error ${error}`)
      assert.equal(isr.counts(2), isKept, `error ${error}`)
    }
  })

  it('has no proposal to drop if the image arrives before the response', () => {
    const isr = new Isr([1], 0)
    isr.propose([1, 2])
    isr.decided([1, 2], 1)
    assert.equal(isr.refused(95), 'dropped')
    assert.deepEqual(isr.committed, [1, 2])
  })
})
