/** Longer generated moves than those of commands.slow.test.ts. */

import { seeds } from '../../base/testing/test-run.ts'
import { playMove } from './move-model.ts'

describe('chaos-tests/mirror: generated moves of two teams', function () {
  this.timeout(300_000)
  for (const seed of seeds(20, 1)) {
    it(`agree with the model (seed ${seed})`, () => playMove(seed, seed % 4 === 0 ? 3 : 1, 16))
  }
})
