/**
 * Regression tests: runs each stored plan. `mutate.ts` checks that each fails with the
 * deliberate bug that it names.
 */
import assert from 'node:assert/strict'
import { describeFailure, describePlan } from './runner/run-seed.ts'
import { runPlan } from './runner/sim-run.ts'
import { storedPlans } from './stored-plans.ts'

const PLAN_LIMIT_MS = 600_000

describe('chaos-tests/sim/regressions', function () {
  this.timeout(PLAN_LIMIT_MS)
  for (const [name, plan] of storedPlans()) {
    it(`${name}: seed ${plan.seed} [${describePlan(plan)}]`, async () => {
      assert.equal(describeFailure(await runPlan(plan)), undefined)
    })
  }
})
