import { shortOrLong } from '../base/testing/test-run.ts'
import { ReplicationModel } from './testing/model.ts'

const SEEDS = shortOrLong(5, 30)

describe('replication, at random', () => {
  for (const flush of ['group'] as const) {
    for (let seed = 1; seed <= SEEDS; seed++) {
      it(`keeps its invariants, flush ${flush}, seed ${seed}`, async () => {
        await new ReplicationModel({ seed, flush }).run()
      })
    }
  }
})
