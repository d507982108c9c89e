/** Regression tests: runs each seed in seeds.txt. Run by `.ci/run` and `npm run chaos:test`. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { paceNamed } from './runner/paces.ts'
import type { PlanOptions } from './runner/plan.ts'
import { describeFailure, describePlan, planOfSeed } from './runner/run-seed.ts'
import { runPlan } from './runner/sim-run.ts'

const ROOT = join(dirname(fileURLToPath(import.meta.url)), '../../..')
const SEED_LIMIT_MS = 600_000

interface RegressionSeed {
  readonly seed: number
  readonly options: PlanOptions
  readonly description: string
}

function kept(): RegressionSeed[] {
  const text = readFileSync(join(ROOT, 'chaos-tests/sim/seeds.txt'), 'utf8')
  return text
    .split('\n')
    .filter((line) => line !== '' && !line.startsWith('#'))
    .map((line) => {
      const [seed, nodes, pace, ...description] = line.split(' ')
      const options = {
        ...(nodes === '-' ? {} : { nodes: Number(nodes) }),
        pace: paceNamed(pace!),
      }
      return { seed: Number(seed), options, description: description.join(' ') }
    })
}

describe('chaos-tests/sim/seeds.txt', function () {
  this.timeout(SEED_LIMIT_MS)
  for (const { seed, options, description } of kept()) {
    const plan = planOfSeed(seed, options)
    it(`seed ${seed}: ${description} [${describePlan(plan)}]`, async () => {
      assert.equal(describeFailure(await runPlan(plan)), undefined)
    })
  }
})
