import assert from 'node:assert/strict'
import type { Benchmark, BenchmarkContext } from './benchmark.ts'
import { repeat } from './repeat.ts'

const CONTEXTS = ['odradek', 'kafka'].map(
  (peer) => ({ target: { options: { peer } } }) as BenchmarkContext,
)

/** Repeats a benchmark three times. The result of a run is its number, starting at 0. */
async function repeated(failingStep?: string) {
  const steps: string[] = []
  const benchmark: Benchmark = {
    name: 'fake',
    prepare: async ({ target }) => {
      const step = async (name: string) => {
        steps.push(`${name} ${target.options.peer}`)
        if (steps.at(-1) === failingStep) throw new Error(failingStep)
      }
      await step('prepare')
      let run = 0
      return {
        measure: () => step('run').then(() => ({ run: run++ })),
        close: () => step('close'),
      }
    },
  }
  return { steps, results: await repeat(benchmark, CONTEXTS, 3, () => {}) }
}

describe('tools/bench/harness/repeat', () => {
  it('measures neither system before both are prepared', async () => {
    const { steps } = await repeated()
    const names = ['prepare', 'run', 'run', 'run', 'run', 'close']
    assert.deepEqual(
      steps,
      names.flatMap((name) => [`${name} odradek`, `${name} kafka`]),
    )
  })

  it('discards the run that follows the wait for the other system', async () => {
    for (const { figures } of (await repeated()).results) {
      assert.deepEqual(figures, { run: { median: 2, min: 1, max: 3 } })
    }
  })

  it('fails a short run that has a result without a value', async () => {
    const benchmark = { name: 'fake', run: async () => ({ 'p99 ms': Number.NaN }) }
    const [result] = await repeat(benchmark, [{ ...CONTEXTS[0]!, isShort: true }], 1, () => {})
    assert.match(result!.error!, /p99 ms/)
  })

  it('measures and closes one system when any step of the other fails', async () => {
    for (const name of ['prepare', 'run', 'close']) {
      const { steps, results } = await repeated(`${name} odradek`)
      assert.deepEqual(
        results.map(({ error }) => error),
        [`Error: ${name} odradek`, undefined],
      )
      assert.equal(steps.includes('close odradek'), name !== 'prepare')
      assert.equal(steps.at(-1), 'close kafka')
    }
  })
})
