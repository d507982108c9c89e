import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { offsetSpecOf } from './values.ts'

describe('libraries/client/options/values', () => {
  it('takes an offset in each form that a database driver returns', async () => {
    await fc.assert(
      fc.property(fc.maxSafeNat(), (offset) => {
        for (const form of [offset, BigInt(offset), `${offset}`]) {
          assert.deepEqual(offsetSpecOf('to', form), { offset })
        }
      }),
    )
  })

  it('rejects other strings, and offsets that a number would round', () => {
    for (const form of ['', ' 1', '1.5', '1e3', '0x10', '-1', -1n, 2n ** 53n, '2026-01-02', null]) {
      assert.throws(() => offsetSpecOf('to', form), { name: 'UserError' })
    }
  })
})
