import assert from 'node:assert/strict'
import { seeds } from '../../../base/testing/test-run.ts'
import { ControllerModel } from '../testing/controller-model.ts'

/** Seeds that have found bugs. */
const KEPT: readonly (readonly [seed: number, steps: number])[] = [
  [1063, 126],
  [1428, 400],
  [1472, 324],
  [728_369, 200],
]

describe('metadata/controller/controller-model', () => {
  it('keeps acknowledged records and its own rules through random histories', () => {
    const fresh = seeds(30, 1).map((seed) => [seed, 200] as const)
    for (const [seed, steps] of [...KEPT, ...fresh]) {
      const model = new ControllerModel(seed)
      try {
        model.run(steps)
      } catch (error) {
        const { message } = error as Error
        assert.fail(`seed ${seed}, step ${model.trace.length} (${model.trace.at(-1)}): ${message}`)
      }
    }
  })
})
