/** Runs generated plans with all checkers, while the nodes forget every producer that they may. */
import assert from 'node:assert/strict'
import { seeds } from '../../base/testing/test-run.ts'
import { Producers } from '../../storage/log/producers/producer-state.ts'
import { FAULT_NAMES } from './runner/plan.ts'
import { describeFailure, planOfSeed } from './runner/run-seed.ts'
import { runPlan } from './runner/sim-run.ts'

const RUNS = 12
/** A jump of all clocks would end the time in which a producer may retry. */
const FAULTS = FAULT_NAMES.filter((name) => !name.startsWith('clock-'))
/** With `sizeDivisor`, producers are forgotten once they take 5 KB. */
const SETTINGS = { 'client.state.max.bytes': '1000000', 'producer.id.expiration.min.ms': '20000' }

describe('generated plans with a tiny budget', function () {
  this.timeout(600_000)
  const { expire } = Producers.prototype
  let forgotten = 0

  before(() => {
    Producers.prototype.expire = function* (toMs) {
      const count = yield* expire.call(this, toMs)
      forgotten += count
      return count
    }
  })
  after(() => {
    Producers.prototype.expire = expire
    assert.ok(forgotten > RUNS, `only ${forgotten} producers were forgotten`)
  })

  for (const seed of seeds(RUNS, 1)) {
    it(`keep all guarantees with seed ${seed}`, async () => {
      const plan = planOfSeed(seed, { pace: 'crowded', faults: FAULTS })
      const settings = { ...plan.settings, ...SETTINGS }
      assert.equal(
        describeFailure(await runPlan({ ...plan, settings, sizeDivisor: 64 })),
        undefined,
      )
    })
  }
})
