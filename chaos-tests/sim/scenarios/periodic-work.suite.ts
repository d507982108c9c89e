/** Periodic work costs what has changed, or else runs in slices (decision 57). */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { Worker } from 'node:worker_threads'
import { shortOrLong } from '../../../base/testing/test-run.ts'
import type { Measurement } from '../observers/step-work.ts'
import type { IdleCluster } from './idle-cluster.ts'

/** Timers with a period of up to a minute fire. `idle-cluster.ts` shortens the longer ones. */
const DURATION_MS = 65_000
/** The step that happens to end a slice differs a little between runs. */
const TOLERANCE = 1.2

async function measure(topics: number, partitionsPerTopic: number, workMax: number) {
  const workerData: IdleCluster = { topics, partitionsPerTopic, durationMs: DURATION_MS, workMax }
  const worker = new Worker(new URL('./idle-cluster.ts', import.meta.url), { workerData })
  const [measurement] = await once(worker, 'message')
  await worker.terminate()
  return measurement as Measurement
}

describe('chaos-tests/sim: the longest step of an idle node', function () {
  this.timeout(900_000)
  let workMax = 0

  before(async () => {
    workMax = TOLERANCE * (await measure(10, 10, Number.POSITIVE_INFINITY)).longest
  })

  for (const [topics, partitionsPerTopic] of shortOrLong(
    [[400, 5]],
    [
      [10_000, 1],
      [10, 1000],
    ],
  )) {
    it(`does not grow with ${topics} topics of ${partitionsPerTopic} partitions`, async () => {
      const { excessive } = await measure(topics!, partitionsPerTopic!, workMax)
      const [worst] = excessive.toSorted((one, other) => other.work - one.work)
      assert.ok(worst === undefined, `${worst?.work} elements, above ${workMax}: ${worst?.stack}`)
    })
  }
})
