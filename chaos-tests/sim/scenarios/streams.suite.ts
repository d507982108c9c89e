/** Runs the randomized scenarios of streams-membership.suite.ts with more seeds. */

import { seeds } from '../../../base/testing/test-run.ts'
import { playAtRandom, playWithBadDisks } from '../workloads/streams-app.ts'

describe('chaos-tests/sim: streams at random', () => {
  for (const seed of seeds(19, 2)) {
    it(`count each record once while processes and nodes come and go, seed ${seed}`, () => {
      return playAtRandom(seed)
    })
    it(`count each record once while the disks of their state fail, seed ${seed}`, () => {
      return playWithBadDisks(seed)
    })
  }
})
