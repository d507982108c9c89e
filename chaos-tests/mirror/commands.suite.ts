/** Longer generated moves than those of commands.test.ts. MIRROR_SEEDS sets their number. */
import { playMove } from './move-model.ts'

describe('chaos-tests/mirror: generated moves of two teams', function () {
  this.timeout(300_000)
  for (let seed = 1; seed <= Number(process.env['MIRROR_SEEDS'] ?? 20); seed++) {
    it(`agree with the model (seed ${seed})`, () => playMove(seed, seed % 4 === 0 ? 3 : 1, 16))
  }
})
