/** A quick smoke test. `.ci/long simulation` and `npm run chaos` run many more seeds. */
import assert from 'node:assert/strict'
import { seeds, variants } from '../../base/testing/test-run.ts'
import { describeFailure, describePlan, planOfSeed } from './runner/run-seed.ts'
import { runPlan } from './runner/sim-run.ts'

const SHORT = { safetyMs: 4000, livenessMs: 1000 }

describe('chaos-tests/sim: seeds', () => {
  const cases = variants([
    [11, 1],
    [18, 3],
    [23, 3],
  ]).flatMap(([first, nodes]) => seeds(1, first).map((seed) => ({ seed, nodes })))
  for (const { seed, nodes } of cases) {
    const plan = planOfSeed(seed, { ...SHORT, nodes })
    it(`violates no guarantee: seed ${seed}, ${describePlan(plan)}`, async () => {
      assert.equal(describeFailure(await runPlan(plan)), undefined)
    })
  }
})
