import assert from 'node:assert/strict'
import { until } from './until.ts'

describe('base/testing/until', () => {
  it('polls until the condition is true', async () => {
    let checks = 0
    await until('the third check', async () => ++checks === 3, { intervalMs: 1 })
    assert.equal(checks, 3)
  })

  it('builds the description when it times out', async () => {
    let state = 'initial'
    const condition = () => {
      state = 'latest'
      return false
    }
    await assert.rejects(
      until(() => state, condition, { timeoutMs: 5, intervalMs: 1 }),
      /latest/,
    )
  })
})
