import assert from 'node:assert/strict'
import { SimClock } from '../base/sim/clock.ts'
import { Scheduler } from '../base/sim/scheduler.ts'
import { LateRequestGuard } from './late-requests.ts'

function setUp(producersMax?: number) {
  const scheduler = new Scheduler()
  const clock = new SimClock(scheduler)
  const closed: number[] = []
  const connect = (connectionId: number) => ({
    connectionId,
    connection: {
      openedMs: clock.monotonicMs(),
      closeAfterLateRequest: () => void closed.push(connectionId),
    },
  })
  return { scheduler, guard: new LateRequestGuard(clock, producersMax), connect, closed }
}

describe('the guard against late requests', () => {
  it('closes a connection only when another node may have coordinated since', async () => {
    const { scheduler, guard, connect, closed } = setUp()
    const old = connect(1)
    for (const epoch of [1, 2, 2, 3]) {
      guard.onLeadership(0, epoch)
      assert.equal(guard.rejects(0, 'p', old), false)
    }
    guard.onLeadership(0, 5)
    guard.onLeadership(0, 6)
    assert.equal(guard.rejects(1, 'q', old), false, 'another partition')
    assert.equal(guard.rejects(0, 'p', old), true)
    await scheduler.runFor(1)
    assert.equal(guard.rejects(0, 'p', connect(2)), false)
    assert.deepEqual([closed, guard.rejected], [[1], 1])
  })

  it('still rejects the older connection of an evicted producer', () => {
    const { guard, connect } = setUp(1)
    assert.equal(guard.rejects(0, 'p', connect(2)), false)
    assert.equal(guard.rejects(0, 'q', connect(3)), false)
    assert.equal(guard.rejects(0, 'p', connect(1)), true)
    assert.equal(guard.rejects(0, 'p', connect(2)), false)
  })
})
