/**
 * Checks that a series of seeds exercises every fault and every listed code path without violating
 * a guarantee.
 */
import assert from 'node:assert/strict'
import { missedIn, reachedIn } from './observers/coverage-goals.ts'
import { describeFailure, planOfSeed } from './runner/run-seed.ts'
import { runPlan } from './runner/sim-run.ts'

const FIRST_SEED = 5000
const SEEDS_MAX = 100
const ROW_LIMIT_MS = 1_800_000

describe('chaos-tests/sim/sometimes', function () {
  this.timeout(ROW_LIMIT_MS)
  it(`every branch is reached within ${SEEDS_MAX} seeds`, async () => {
    const reached = new Set<string>()
    for (let i = 0; i < SEEDS_MAX && missedIn(reached).length > 0; i++) {
      const result = await runPlan(planOfSeed(FIRST_SEED + i, { pace: 'crowded' }))
      assert.equal(describeFailure(result), undefined)
      for (const name of reachedIn(result)) reached.add(name)
    }
    assert.deepEqual(missedIn(reached), [])
  })
})
