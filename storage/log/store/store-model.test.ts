import { seeds, shortOrLong } from '../../../base/testing/test-run.ts'
import { StoreModel } from '../testing/store-model.ts'

const SEEDS = seeds(shortOrLong(2, 10))
const LIVES = 12
/** Each of these seeds once found a bug in the store or in the model. */
const ONCE_FAILED = [5154, 13, 112, 117, 204, 720_519]

describe('log/store/store-model', () => {
  it(`keeps what is durable through ${SEEDS.length} histories of a whole store`, async () => {
    for (const seed of [...ONCE_FAILED, ...SEEDS]) {
      const model = new StoreModel(seed)
      try {
        await model.run(LIVES)
      } catch (error) {
        const history = model.trace.slice(-40).join('\n')
        const message = error instanceof Error ? error.message : String(error)
        throw new Error(`seed ${seed}: ${message}\n${history}`, { cause: error })
      }
    }
  })
})
