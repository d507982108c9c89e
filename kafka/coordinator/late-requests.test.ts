import assert from 'node:assert/strict'
import { SimClock } from '../../base/sim/clock.ts'
import { Scheduler } from '../../base/sim/scheduler.ts'
import { LateRequestGuard } from './late-requests.ts'

/** Creates a guard whose node is the active coordinator of partition 0. */
function setUp(producersMax?: number) {
  const scheduler = new Scheduler()
  const clock = new SimClock(scheduler)
  const guard = new LateRequestGuard(clock, producersMax)
  const closed: number[] = []
  const progress = new Map<string, string>()
  const connect = (connectionId: number, firstUsedMs = clock.monotonicMs()) => ({
    connectionId,
    connection: {
      openedMs: clock.monotonicMs(),
      firstUsedMs,
      isOpen: true,
      closeAfterLateRequest: () => void closed.push(connectionId),
    },
  })
  const activate = (epoch: number) => {
    guard.onLeadership(0, epoch)
    guard.onActivated(0, (producer) => progress.get(producer))
  }
  const lead = async (epoch: number) => {
    activate(epoch)
    await scheduler.runFor(1)
  }
  const resign = async () => {
    guard.onDeactivated(0)
    guard.onResignation(0)
    await scheduler.runFor(1)
  }
  activate(0)
  return { guard, connect, closed, progress, lead, resign }
}

describe('the guard against late requests', () => {
  it('closes only the connections of producers that made progress elsewhere', async () => {
    const { guard, connect, closed, progress, lead, resign } = setUp()
    const [silent, busy, idle] = [connect(0), connect(1), connect(2)]
    assert.equal(guard.rejects(0, 'busy', busy), false)
    assert.equal(guard.rejects(0, 'idle', idle), false)
    progress.set('busy', 'a').set('idle', 'a')
    await resign()
    progress.set('busy', 'b').set('unseen', 'a')
    await lead(2)
    assert.deepEqual(closed, [1])
    assert.equal(guard.rejects(0, 'idle', idle), false)
    assert.equal(guard.rejects(0, 'unseen', silent), true)
    assert.equal(guard.rejects(0, 'new', silent), false)
    await resign()
    await lead(4)
    assert.equal(guard.rejects(0, 'busy', busy), true, 'also after a move without progress')
    assert.equal(guard.rejects(0, 'busy', connect(3)), false)
  })

  it('accepts a connection that was opened and used while another node coordinated', async () => {
    const { guard, connect, progress, lead, resign } = setUp()
    await resign()
    const [unused, used] = [connect(1, Number.POSITIVE_INFINITY), connect(2)]
    progress.set('p', 'a')
    await lead(2)
    assert.equal(guard.rejects(0, 'p', unused), true)
    assert.equal(guard.rejects(0, 'p', used), false)
    await resign()
    await lead(4)
    assert.equal(guard.rejects(0, 'p', used), false)
  })

  it('does not count a new leader epoch on the same node as a move', async () => {
    const { guard, connect, progress, lead, resign } = setUp()
    const old = connect(1)
    progress.set('p', 'a')
    await resign()
    await lead(1)
    assert.equal(guard.rejects(0, 'p', old), false)
  })

  it('still rejects the older connection of an evicted producer', () => {
    const { guard, connect } = setUp(1)
    assert.equal(guard.rejects(0, 'p', connect(2)), false)
    assert.equal(guard.rejects(0, 'q', connect(3)), false)
    assert.equal(guard.rejects(0, 'p', connect(1)), true)
    assert.equal(guard.rejects(0, 'p', connect(2)), false)
  })

  it('keeps an idle producer that is connected, while short-lived ones come and go', () => {
    const { guard, connect } = setUp(10)
    const idle = connect(1)
    assert.equal(guard.rejects(0, 'idle', idle), false)
    for (let id = 2; id < 100; id++) {
      const origin = connect(id)
      assert.equal(guard.rejects(0, `${id}`, origin), false)
      origin.connection.isOpen = false
    }
    assert.equal(guard.rejects(0, 'idle', idle), false)
  })
})
