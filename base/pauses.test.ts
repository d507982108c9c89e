import assert from 'node:assert/strict'
import { Pauses } from './pauses.ts'
import { SimWorld } from './sim/world.ts'

describe('pauses', () => {
  it('ends the pending sleeps early, but not later ones', async () => {
    const sim = new SimWorld(1)
    const { clock } = sim.host('a').world
    const pauses = new Pauses()
    const ended: number[] = []
    const sleep = (delayMs: number) =>
      void pauses.sleep(clock, delayMs).then(() => ended.push(delayMs))
    for (const delayMs of [10, 2000, 1000]) sleep(delayMs)
    await sim.runFor(100)
    assert.deepEqual(ended, [10])

    pauses.wakeAll()
    assert.equal(clock.pendingTimers, 0)
    sleep(500)
    await sim.runFor(100)
    assert.deepEqual(ended, [10, 2000, 1000])
    await sim.runFor(500)
    assert.deepEqual(ended, [10, 2000, 1000, 500])
  })
})
