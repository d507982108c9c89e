import assert from 'node:assert/strict'
import type { Clock } from './clock.ts'
import { inBackground } from './slices.ts'

const STEP_MS = 0.05
const WORK_MS = 100

/** Runs periodic work on an event loop whose other work takes `turnMs` in each turn. */
async function runBeside(turnMs: number) {
  let nowMs = 0
  let sliceStartMs = 0
  let longestSliceMs = 0
  const clock: Clock = {
    nowMs: () => assert.fail('Slices read the wall clock'),
    after: () => assert.fail('Slices set a timer'),
    monotonicMs: () => nowMs,
    soon: (run) =>
      queueMicrotask(() => {
        nowMs += turnMs
        sliceStartMs = nowMs
        run()
      }),
  }
  function* steps() {
    for (let step = 0; step < WORK_MS / STEP_MS; step++) {
      nowMs += STEP_MS
      longestSliceMs = Math.max(longestSliceMs, nowMs - sliceStartMs)
      yield
    }
  }
  await inBackground(clock, steps())
  return { tookMs: nowMs, longestSliceMs }
}

describe('periodic work', () => {
  for (const turnMs of [0, 1, 2]) {
    it(`runs in slices of half a millisecond between turns of ${turnMs} ms`, async () => {
      const { longestSliceMs } = await runBeside(turnMs)
      assert.ok(longestSliceMs < 0.6, `${longestSliceMs} ms`)
    })
  }

  for (const turnMs of [10, 50, 200]) {
    it(`gets about a fifth of an event loop whose turns take ${turnMs} ms`, async () => {
      const { tookMs } = await runBeside(turnMs)
      assert.ok(tookMs > 4 * WORK_MS && tookMs < 6 * WORK_MS, `${tookMs} ms`)
    })
  }
})
