/** Runs many seeds of the share group simulation. `SHARE_SEEDS` sets their number. */
import assert from 'node:assert/strict'
import { simulateShareGroup } from './simulation.ts'

describe('chaos-tests/sim: share groups under faults', () => {
  for (let seed = 1; seed <= Number(process.env['SHARE_SEEDS'] ?? 40); seed++) {
    it(`keeps its invariants with seed ${seed}`, async () => {
      const { violations, deliveries } = await simulateShareGroup(seed)
      assert.deepEqual(violations.slice(0, 5), [])
      assert.ok(deliveries > 50, `only ${deliveries} deliveries`)
    }).timeout(120_000)
  }
})
