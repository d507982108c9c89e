import { seeds, shortOrLong } from '../../../base/testing/test-run.ts'
import { simulateWeeks } from './simulation.ts'

describe('chaos-tests/sim: weeks with default settings', () => {
  for (const seed of seeds(shortOrLong(1, 5))) {
    it(`keeps every record with seed ${seed}`, () => simulateWeeks(seed, 24))
  }
})
