import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { Allowance } from './allowance.ts'

describe('base/security/allowance', () => {
  it('allows a burst of ten seconds of quota, then throttles each use', () => {
    const allowance = new Allowance(1000, 10_000)
    assert.equal(allowance.burst, 10_000)
    assert.equal(allowance.use(10_000, 5), 0)
    assert.equal(allowance.use(500, 5), 500)
    assert.equal(allowance.use(100, 505), 100)
    assert.equal(allowance.waitMs(605), 0)
  })

  it('holds a well-behaved client to the average rate for any request pattern', async () => {
    const uses = fc.array(fc.tuple(fc.integer({ min: 1, max: 5000 }), fc.nat(300)))
    await fc.assert(
      fc.property(uses, fc.boolean(), (asked, tries) => {
        const allowance = new Allowance(1000, 2000)
        let nowMs = 0
        let used = 0
        for (const [amount, pauseMs] of asked) {
          nowMs += pauseMs
          if (tries) {
            const waitMs = allowance.tryToUse(amount, nowMs)
            nowMs += waitMs
            if (waitMs > 0) assert.equal(allowance.tryToUse(amount, nowMs), 0)
            used += amount
            // An amount larger than the burst leaves a debt once it is admitted.
            nowMs += allowance.waitMs(nowMs)
          } else {
            used += amount
            nowMs += allowance.use(amount, nowMs)
          }
          assert.ok(used <= 2000 + nowMs + 0.01, `${used} in ${nowMs} ms`)
        }
      }),
    )
  })

  it('eventually admits an amount larger than the burst', () => {
    const allowance = new Allowance(10, 1000)
    assert.equal(allowance.tryToUse(100, 0), 0)
    assert.equal(allowance.tryToUse(100, 0), 10_000)
    assert.equal(allowance.tryToUse(100, 9999), 1)
    assert.equal(allowance.tryToUse(100, 10_000), 0)
  })

  it('applies a new rate while the client is throttled', () => {
    const allowance = new Allowance(1000, 1000)
    assert.equal(allowance.use(3000, 0), 2000)
    allowance.perSecond = 500
    assert.equal(allowance.waitMs(1000), 1000)
    assert.equal(allowance.use(500, 1000), 2000)
    assert.equal(allowance.isWhole(3999), false)
    assert.equal(allowance.isWhole(4000), true)
  })
})
