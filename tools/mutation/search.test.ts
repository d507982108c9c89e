import assert from 'node:assert/strict'
import { SimRandom } from '../../base/sim/random.ts'
import { SEED } from '../../base/testing/test-run.ts'
import { groupsOf, search } from './search.ts'

describe('tools/mutation/search', () => {
  it('finds exactly the mutants that fail a test on their own', async () => {
    const random = new SimRandom(SEED)
    for (let round = 0; round < 50; round++) {
      const ids = Array.from({ length: 30 }, (_, id) => id)
      const fatal = ids.filter(() => random.chance(0.2))
      const groups = groupsOf(ids.map((id) => ({ id, survivals: random.below(round + 1) })))
      const caught = await search(groups, async (active) => {
        // The test stops at its first failure. Neighbouring mutants fail it together.
        const end = ids.find(
          (id) => active.includes(id) && (fatal.includes(id) || active.includes(id - 1)),
        )
        const reached = ids.filter((id) => end === undefined || id <= end)
        return { verdict: end === undefined ? 'passed' : 'failed', reached, steps: 0 }
      })
      assert.deepEqual(new Set(caught.keys()), new Set(fatal))
    }
  })
})
