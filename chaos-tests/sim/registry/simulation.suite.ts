/** Runs many seeds of the schema registry's simulation. */
import assert from 'node:assert/strict'
import { seeds } from '../../../base/testing/test-run.ts'
import { simulateRegistry } from './simulation.ts'

describe('chaos-tests/sim: the schema registry under faults', () => {
  for (const seed of seeds(20, 1)) {
    it(`keeps its invariants with seed ${seed}`, async () => {
      const { violations, ids, isCompacted } = await simulateRegistry(seed)
      assert.deepEqual(violations.slice(0, 5), [])
      assert.ok(ids > 50, `only ${ids} IDs`)
      assert.ok(isCompacted, 'no record was removed by compaction')
    }).timeout(120_000)
  }
})
