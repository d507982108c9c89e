/**
 * Blocks every subset of the six directions between three nodes with every kind of firewall rule,
 * and a sample of the directions between five nodes. Node 1 begins as the controller.
 */
import assert from 'node:assert/strict'
import type { FirewallRule } from '../../../base/sim/machine.ts'
import { SimRandom } from '../../../base/sim/random.ts'
import { SEED } from '../../../base/testing/test-run.ts'
import {
  block,
  type Direction,
  directionsOf,
  hasConnectedMajority,
  nameOf,
  RULES,
  someAround,
  subsetsOf,
} from '../faults/link-graphs.ts'
import { EveryClient } from './every-client.ts'

const PAUSE_MS_MAX = 10_000
const FAULT_MS = 11_000
const SAMPLES = 30

function scenario(ids: readonly number[], blocked: readonly Direction[], rule: FirewallRule): void {
  const isTolerated = hasConnectedMajority(ids, blocked)
  const verb = isTolerated ? 'serve during' : 'recover from'
  const name = `${ids.length} nodes ${verb} ${rule}: ${nameOf(blocked)}`
  it(name, () =>
    EveryClient.play(`${SEED} ${name}`, ids, async (all, clients) => {
      const beganMs = all.cluster.nowMs
      const repair = block(all.cluster, blocked, rule)
      await all.runFor(FAULT_MS)
      if (isTolerated) {
        const late = clients.pausesMs(beganMs).filter(([, pauseMs]) => pauseMs > PAUSE_MS_MAX)
        assert.deepEqual(late, [], `these clients paused for too long: ${late.join(' ')}`)
        await clients.expectProgress(3000)
      }
      repair()
      await clients.expectProgress(PAUSE_MS_MAX)
    }),
  )
}

describe('chaos-tests/sim/scenarios/link-graphs', function () {
  this.timeout(300_000)
  const three = [1, 2, 3]
  // This rule leaves open links alone, and equals `drop` for a link that has closed.
  const rules = RULES.filter((rule) => rule !== 'drop new')
  for (const rule of rules) {
    for (const blocked of subsetsOf(directionsOf(three))) scenario(three, blocked, rule)
  }
  const five = [1, 2, 3, 4, 5]
  const random = new SimRandom(`link graphs ${SEED}`)
  for (let i = 0; i < SAMPLES; i++) {
    const faulty = [random.pick(five), random.pick(five)]
    scenario(five, someAround(random, five, faulty), random.pick(rules))
  }
})
