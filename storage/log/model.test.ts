import { seeds, shortOrLong } from '../../base/testing/test-run.ts'
import { ModelDriver } from './testing/model-driver.ts'

const STEPS = 80
const SEEDS = seeds(shortOrLong(15, 100))
/** Each of these seeds once found a bug in the log or in the model. */
const ONCE_FAILED = [
  559, 580, 616, 1155, 1234, 1486, 1573, 1701, 1730, 2243, 2274, 2386, 2560, 2732, 4277, 9288,
  10732, 11478, 13527, 13584, 14065, 15746, 16289, 16569, 17561, 17640, 19434, 2405, 7882, 14138,
  18929, 22585, 25313, 25510, 29143, 30289, 37257, 72253, 138236, 414174, 501389, 2698, 3784, 4158,
  4937, 5669, 5691, 6680, 174, 339,
]

async function run(chosen: readonly number[], snapshotBytes?: number): Promise<void> {
  for (const seed of chosen) {
    const driver = new ModelDriver(seed, snapshotBytes)
    try {
      await driver.run(STEPS)
    } catch (error) {
      const history = driver.trace.slice(-40).join('\n')
      const message = error instanceof Error ? error.message : String(error)
      throw new Error(`seed ${seed}: ${message}\n${history}`, { cause: error })
    }
  }
}

describe('log/model', () => {
  it(`matches the model in ${SEEDS.length} histories with crashes at any operation`, async () => {
    await run(SEEDS)
  })

  it('matches the model when each checkpoint saves the active indexes', async () => {
    await run(seeds(shortOrLong(7, 50)), 1)
  })

  it('matches the model for the seeds that once found a bug', async () => {
    await run(ONCE_FAILED)
  })
})
