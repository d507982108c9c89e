/** Random programs on the records of other programs. `model.suite.ts` runs more. */
import assert from 'node:assert/strict'
import { seeds } from '../../base/testing/test-run.ts'
import { playForeign } from './model/foreign.ts'

describe('a stream program on the records of other programs', () => {
  it('matches equal keys and keeps whole rows, or warns with a remedy that works', async () => {
    const outcomes = new Set<boolean>()
    for (const seed of seeds(16)) outcomes.add(await playForeign(seed))
    assert.equal(outcomes.size, 2)
  })
})
