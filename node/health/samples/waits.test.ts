import assert from 'node:assert/strict'
import { SimRandom } from '../../../base/sim/random.ts'
import { SEED } from '../../../base/testing/test-run.ts'
import { HOUR_MS, SAMPLE_MS } from './series.ts'
import { LogEndHistory, Wait } from './waits.ts'

describe('node/health/samples/waits', () => {
  it('never overstates a wait, and understates it by at most a twentieth', () => {
    for (let run = 0; run < 40; run++) {
      const random = new SimRandom(`${SEED}-${run}`)
      const [history, wait] = [new LogEndHistory(), new Wait()]
      const arrivals: number[] = []
      let offset = 0
      for (let atMs = 0; atMs < 2 * HOUR_MS; atMs += SAMPLE_MS) {
        arrivals.push(...Array<number>(random.pick([0, 1, 5])).fill(atMs))
        offset = Math.min(arrivals.length, offset + random.pick([0, 0, 0, run % 10]))
        history.add(atMs, arrivals.length)
        const [hasWork, arrivalMs] = [offset < arrivals.length, history.arrivalMs(offset)]
        wait.update({ offset, hasWork, arrivalMs, isAssigned: true, storedAgeMs: 0 }, atMs)
        const trueMs = atMs - (arrivals[offset] ?? atMs)
        assert.ok(wait.waitedMs <= trueMs && wait.waitedMs >= 0.95 * trueMs, `seed ${SEED}-${run}`)
      }
    }
  })

  it('continues a wait under a new coordinator, but not after a rewind', () => {
    const wait = new Wait()
    const stopped = { hasWork: true, arrivalMs: 0, isAssigned: false, storedAgeMs: HOUR_MS }
    const waits = [5, 5, 5, 2, 2, 2].map((offset, at) => {
      wait.update({ ...stopped, offset }, at * 30_000)
      return wait.waitedMs
    })
    assert.deepEqual(waits, [0, 30_000, HOUR_MS, 0, 30_000, 60_000])
  })
})
