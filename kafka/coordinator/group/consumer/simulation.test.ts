import assert from 'node:assert/strict'
import { ConsumerSimulation } from '../testing/consumer-simulation.ts'

const SEEDS = Number(process.env['CONSUMER_SEEDS'] ?? 20)
const STEPS = 40

describe('a consumer group under random failures', () => {
  it(`never has two owners of a partition, and becomes stable, for ${SEEDS} seeds`, async () => {
    let checks = 0
    let conversions = 0
    for (let seed = 1; seed <= SEEDS; seed++) {
      const simulation = new ConsumerSimulation(seed)
      await simulation.run(STEPS).catch((error: Error) => {
        throw new Error(`seed ${seed}: ${error.stack}`, { cause: error })
      })
      checks += simulation.checks
      conversions += simulation.conversions
    }
    assert.ok(checks > 20 * SEEDS, `${checks} checks`)
    assert.ok(conversions > SEEDS / 2, `${conversions} conversions`)
  })
})
