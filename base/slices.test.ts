import assert from 'node:assert/strict'
import type { Clock } from './clock.ts'
import { SimClock } from './sim/clock.ts'
import { Scheduler } from './sim/scheduler.ts'
import { inBackground, Slices } from './slices.ts'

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

describe('bursts of thousands of operations', () => {
  /** The largest amount of work done between two event loop turns. */
  async function longestTurn(begin: (clock: SimClock) => Promise<unknown>): Promise<number> {
    const scheduler = new Scheduler()
    const clock = new SimClock(scheduler)
    let longestMs = 0
    let seenMs = 0
    const look = () => {
      longestMs = Math.max(longestMs, clock.busyMs - seenMs)
      seenMs = clock.busyMs
    }
    const watch = () => {
      look()
      clock.soon(watch)
    }
    watch()
    await scheduler.complete(begin(clock))
    look()
    return longestMs
  }

  it('yields to the event loop between starts, and keeps their order', async () => {
    const order: number[] = []
    const longestMs = await longestTurn((clock) => {
      const starts = new Slices(clock)
      const run = async (i: number) => {
        await starts.admit()
        clock.busyMs += 0.5
        order.push(i)
      }
      return Promise.all(Array.from({ length: 500 }, (_, i) => run(i)))
    })
    assert.deepEqual(
      order,
      Array.from({ length: 500 }, (_, i) => i),
    )
    assert.ok(longestMs <= 5, `held for ${longestMs} ms`)
  })

  it('gives workers that share a time slice no more time than one worker', async () => {
    const longestMs = await longestTurn((clock) => {
      const slices = new Slices(clock)
      let left = 500
      const worker = async () => {
        while (left-- > 0) {
          clock.busyMs += 0.5
          if (slices.isOver()) await slices.rest()
        }
      }
      return Promise.all(Array.from({ length: 16 }, worker))
    })
    assert.ok(longestMs <= 12, `held for ${longestMs} ms`)
  })
})
