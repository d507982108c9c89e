/**
 * Regression tests: runs each plan in regressions/, which once exposed a bug. Run by `npm run
 * chaos:test`.
 */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Plan } from './runner/plan.ts'
import { describeFailure, describePlan } from './runner/run-seed.ts'
import { runPlan } from './runner/sim-run.ts'

const FOLDER = join(dirname(fileURLToPath(import.meta.url)), '../../../chaos-tests/sim/regressions')
const PLAN_LIMIT_MS = 600_000

describe('chaos-tests/sim/regressions', function () {
  this.timeout(PLAN_LIMIT_MS)
  for (const name of readdirSync(FOLDER)) {
    const plan = JSON.parse(readFileSync(join(FOLDER, name), 'utf8')) as Plan
    it(`${name}: seed ${plan.seed} [${describePlan(plan)}]`, async () => {
      assert.equal(describeFailure(await runPlan(plan)), undefined)
    })
  }
})
