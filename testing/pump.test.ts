import assert from 'node:assert/strict'
import { delay } from '../base/clock.ts'
import { realClock } from '../base/real/clock.ts'
import { Scheduler } from '../base/sim/scheduler.ts'
import { Pump } from './pump.ts'

describe('testing/pump', () => {
  it('runs ahead of real time, but not of real work', async () => {
    const pump = new Pump(new Scheduler(), realClock)
    assert.equal(await pump.runAhead(new Promise(() => {}), 3_600_000), false)
    assert.equal(await pump.runAhead(pump.waitFor(delay(realClock, 30)), 3_600_000), true)
  })

  it('wakes for an event that real work schedules', async () => {
    const scheduler = new Scheduler()
    const pump = new Pump(scheduler, realClock)
    pump.start()
    await delay(realClock, 20) // The pump goes idle.
    await new Promise<void>((resolve) => scheduler.after(0, 'result', resolve))
    await pump.close()
  })
})
