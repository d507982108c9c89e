import assert from 'node:assert/strict'
import { descriptorBudget } from './descriptor-budget.ts'

describe('node/descriptor-budget', () => {
  it('keeps half of a small limit from clients, and a fixed share of a large one', () => {
    assert.deepEqual(descriptorBudget(1024), { logFiles: 256, clientConnections: 512 })
    assert.deepEqual(descriptorBudget(100_000), { logFiles: 2000, clientConnections: 93_904 })
    assert.equal(descriptorBudget(undefined).clientConnections, Number.POSITIVE_INFINITY)
  })
})
