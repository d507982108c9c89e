/** Runs many seeds of the share group simulation. */
import assert from 'node:assert/strict'
import { seeds } from '../../../base/testing/test-run.ts'
import { simulateShareGroup } from './simulation.ts'

describe('chaos-tests/sim: share groups under faults', () => {
  for (const seed of seeds(40, 1)) {
    it(`keeps its invariants with seed ${seed}`, async () => {
      const { violations, deliveries } = await simulateShareGroup(seed)
      assert.deepEqual(violations.slice(0, 5), [])
      assert.ok(deliveries > 50, `only ${deliveries} deliveries`)
    }).timeout(120_000)
  }
})
