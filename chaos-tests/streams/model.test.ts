/** A few random programs, compared with the reference interpreter. `model.suite.ts` runs more. */

import { seeds, shortOrLong } from '../../base/testing/test-run.ts'
import { playModel } from './model/play.ts'

/** The first five are needed to catch the deliberate bugs. */
const SEEDS = [
  47, 94, 720553, 777, 999, 136, 195, 243, 420, 555, 666, 888, 1132, 1382, 1538, 1977031524,
  1935452213, 1935453194,
]

describe('a random stream program', () => {
  for (const seed of [...seeds(1, 3), ...shortOrLong(SEEDS.slice(0, 5), SEEDS)]) {
    it(`equals the reference interpreter with seed ${seed}`, async () => {
      await playModel(seed)
    })
  }
})
