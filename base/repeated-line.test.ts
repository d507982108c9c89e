import assert from 'node:assert/strict'
import { RepeatedLine } from './repeated-line.ts'
import { SimClock } from './sim/clock.ts'
import { Scheduler } from './sim/scheduler.ts'

describe('base/repeated-line', () => {
  it('logs once in ten seconds, with the number of suppressed lines', async () => {
    const scheduler = new Scheduler()
    const clock = new SimClock(scheduler)
    const line = new RepeatedLine()
    const written: number[] = []
    for (let i = 0; i < 5; i++) line.write(clock, (leftOut) => written.push(leftOut))
    assert.deepEqual(written, [0])
    await scheduler.runFor(10_000)
    for (let i = 0; i < 2; i++) line.write(clock, (leftOut) => written.push(leftOut))
    assert.deepEqual(written, [0, 4])
    await scheduler.runFor(10_000)
    line.write(clock, (leftOut) => written.push(leftOut))
    assert.deepEqual(written, [0, 4, 1])
  })
})
