import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { FairShares } from './fair-shares.ts'

describe('http/server/fair-shares', () => {
  it('stays within its limits, and always serves an account that holds nothing', async () => {
    const step = fc.tuple(fc.nat(5), fc.integer({ min: 1, max: 4 }), fc.boolean())
    await fc.assert(
      fc.property(fc.array(step, { size: 'large' }), (steps) => {
        const shares = new FairShares({ unit: 'units', total: 12, perAccount: 6 })
        const held = new Set<{ account: number; amount: number; release(): void }>()
        const heldBy = (account?: number) =>
          [...held].reduce(
            (sum, one) => sum + (one.account === (account ?? one.account) ? one.amount : 0),
            0,
          )
        for (const [account, amount, releases] of steps) {
          const own = [...held].find((one) => one.account === account)
          if (releases && own !== undefined && held.delete(own)) own.release()
          const lease = { account, amount, release() {} }
          try {
            lease.release = shares.take(`${account}`, () => held.delete(lease), amount)
            held.add(lease)
          } catch (error) {
            assert.ok(heldBy(account) > 0, String(error))
          }
          assert.ok(heldBy() <= 12 && heldBy(account) <= 6)
        }
      }),
    )
  })
})
