import { seeds, shortOrLong } from '../base/testing/test-run.ts'
import { ReplicationModel } from './testing/model.ts'

/** Each of these seeds once found a case that the model had not allowed for. */
const ONCE_FAILED = [710_254, 720_364, 721_105, 853_109_848]
const SEEDS = [...shortOrLong([], ONCE_FAILED), ...seeds(shortOrLong(5, 30), 1)]

describe('replication, at random', () => {
  for (const flush of ['group'] as const) {
    for (const seed of SEEDS) {
      it(`keeps its invariants, flush ${flush}, seed ${seed}`, async () => {
        await new ReplicationModel({ seed, flush }).run()
      })
    }
  }
})
