/** Runs the randomized scenarios of streams-membership.suite.ts with more seeds. */
import { playAtRandom, playWithBadDisks } from '../workloads/streams-app.ts'

const SEEDS = 20

describe('chaos-tests/sim: streams at random', () => {
  for (let seed = 2; seed <= SEEDS; seed++) {
    it(`count each record once while processes and nodes come and go, seed ${seed}`, () => {
      return playAtRandom(seed)
    })
    it(`count each record once while the disks of their state fail, seed ${seed}`, () => {
      return playWithBadDisks(seed)
    })
  }
})
