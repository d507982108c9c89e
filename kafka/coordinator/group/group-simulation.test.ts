import assert from 'node:assert/strict'
import { seeds } from '../../../base/testing/test-run.ts'
import { GroupSimulation } from './testing/group-simulation.ts'

const SEEDS = seeds(40, 1)
const STEPS = 60

describe('a group under random failures', () => {
  it(`keeps its invariants and becomes stable again, for ${SEEDS.length} seeds`, async () => {
    let commits = 0
    let restarts = 0
    let generations = 0
    for (const seed of SEEDS) {
      const simulation = new GroupSimulation(seed)
      try {
        await simulation.run(STEPS)
      } catch (error) {
        throw new Error(`seed ${seed}: ${error instanceof Error ? error.stack : error}`, {
          cause: error,
        })
      }
      commits += simulation.checker.commits
      restarts += simulation.restarts
      generations += simulation.checker.generations
    }
    // Check that the runs exercised enough commits, restarts and rebalances.
    assert.ok(commits > 20 * SEEDS.length, `${commits} commits`)
    assert.ok(restarts > SEEDS.length, `${restarts} restarts`)
    assert.ok(generations > 5 * SEEDS.length, `${generations} generations`)
  })

  it('is reproducible from its seed', async () => {
    const hashes = await Promise.all(
      [7, 7].map(async (seed) => {
        const simulation = new GroupSimulation(seed)
        await simulation.run(20)
        return simulation.world.scheduler.traceHash()
      }),
    )
    assert.equal(hashes[0], hashes[1])
  })
})
