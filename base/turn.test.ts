import assert from 'node:assert/strict'
import { SimClock } from './sim/clock.ts'
import { Scheduler } from './sim/scheduler.ts'
import { Turn } from './turn.ts'

describe('base/turn', () => {
  it('spreads slow flushes over turns, and sends responses in between', async () => {
    const scheduler = new Scheduler()
    const clock = new SimClock(scheduler)
    const turn = new Turn(clock)
    const order: string[] = []
    for (let i = 0; i < 1000; i++) {
      const connection = { queued: false, flush: () => void order.push(`answer ${i}`) }
      const flush = () => {
        clock.busyMs += 1
        order.push(`store ${i}`)
        turn.connections(connection)
      }
      turn.stores({ queued: false, flush })
    }
    let longestMs = 0
    let seenMs = 0
    const watch = () => {
      longestMs = Math.max(longestMs, clock.busyMs - seenMs)
      seenMs = clock.busyMs
      clock.soon(watch)
    }
    watch()
    await scheduler.runUntil(() => order.length === 2000, 1000)
    assert.ok(longestMs <= 25, `a turn took ${longestMs} ms`)
    const stores = order.filter((one) => one.startsWith('store'))
    assert.deepEqual(
      stores,
      Array.from({ length: 1000 }, (_, i) => `store ${i}`),
    )
    assert.ok(order.indexOf('answer 0') < order.indexOf('store 100'), 'no answer waits for all')
  })
})
