import assert from 'node:assert/strict'
import { assertCovered, seeds } from '../../../../base/testing/test-run.ts'
import { ConsumerSimulation } from '../testing/consumer-simulation.ts'

const SEEDS = seeds(20, 1)
const STEPS = 40

describe('a consumer group under random failures', () => {
  it('never has two owners of a partition, and becomes stable', async () => {
    let checks = 0
    let conversions = 0
    for (const seed of SEEDS) {
      const simulation = new ConsumerSimulation(seed)
      await simulation.run(STEPS).catch((error: Error) => {
        throw new Error(`seed ${seed}: ${error.stack}`, { cause: error })
      })
      checks += simulation.checks
      conversions += simulation.conversions
    }
    assert.ok(checks > 20 * SEEDS.length, `${checks} checks`)
    assertCovered(conversions > SEEDS.length / 2, `${conversions} conversions`)
  })
})
