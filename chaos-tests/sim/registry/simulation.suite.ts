/** Runs many seeds of the schema registry's simulation. `REGISTRY_SEEDS` sets their number. */
import assert from 'node:assert/strict'
import { simulateRegistry } from './simulation.ts'

describe('chaos-tests/sim: the schema registry under faults', () => {
  for (let seed = 1; seed <= Number(process.env['REGISTRY_SEEDS'] ?? 20); seed++) {
    it(`keeps its invariants with seed ${seed}`, async () => {
      const { violations, ids, isCompacted } = await simulateRegistry(seed)
      assert.deepEqual(violations.slice(0, 5), [])
      assert.ok(ids > 50, `only ${ids} IDs`)
      assert.ok(isCompacted, 'no record was removed by compaction')
    }).timeout(120_000)
  }
})
