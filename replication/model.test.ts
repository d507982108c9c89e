import { seeds, shortOrLong } from '../base/testing/test-run.ts'
import { ReplicationModel } from './testing/model.ts'

const SEEDS = seeds(shortOrLong(5, 30), 1)

describe('replication, at random', () => {
  for (const flush of ['group'] as const) {
    for (const seed of SEEDS) {
      it(`keeps its invariants, flush ${flush}, seed ${seed}`, async () => {
        await new ReplicationModel({ seed, flush }).run()
      })
    }
  }
})
