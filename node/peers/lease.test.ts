import assert from 'node:assert/strict'
import { SimClock } from '../../base/sim/clock.ts'
import { Scheduler } from '../../base/sim/scheduler.ts'
import { Lease } from './lease.ts'

describe('node/peers/lease', () => {
  let scheduler: Scheduler
  let clock: SimClock
  beforeEach(() => {
    scheduler = new Scheduler()
    clock = new SimClock(scheduler)
  })

  it('expires during a suspend that also stops the monotonic clock', async () => {
    const lease = new Lease(clock, 1000, () => 0)
    lease.sent(1, 0)
    lease.acknowledged(1, { metadataOffset: 0 })
    await scheduler.runFor(100)
    assert.equal(lease.untilMs, 950)
    clock.offsetMs += 60_000
    assert.equal(lease.untilMs, 100)
    await scheduler.runFor(100)
    assert.equal(lease.untilMs, 100)
    lease.sent(2, 200)
    lease.acknowledged(2, { metadataOffset: 0 })
    assert.equal(lease.untilMs, 1150)
    clock.offsetMs -= 60_000
    assert.equal(lease.untilMs, 1150)
  })

  it('lasts one session timeout from when the acknowledged heartbeat was sent', () => {
    const lease = new Lease(clock, 1000, () => 0)
    assert.equal(lease.untilMs, Number.NEGATIVE_INFINITY)
    lease.sent(1, 100)
    lease.sent(2, 300)
    lease.acknowledged(1, { metadataOffset: 0 })
    assert.equal(lease.untilMs, 1050)
    lease.acknowledged(2, { metadataOffset: 0 })
    assert.equal(lease.untilMs, 1250)
  })

  it('is not affected by reordered or duplicate responses', () => {
    const lease = new Lease(clock, 1000, () => 0)
    lease.sent(1, 100)
    lease.sent(2, 300)
    lease.acknowledged(2, { metadataOffset: 0 })
    lease.acknowledged(1, { metadataOffset: 0 })
    lease.acknowledged(2, { metadataOffset: 0 })
    assert.equal(lease.untilMs, 1250)
  })

  it('is shorter if the responding controller may be replaced sooner', () => {
    const lease = new Lease(clock, 1000, () => 0)
    lease.sent(1, 100)
    lease.sent(2, 200)
    lease.acknowledged(1, { metadataOffset: 0, atMostMs: 800 })
    assert.equal(lease.untilMs, 860)
    lease.acknowledged(2, { metadataOffset: 0, atMostMs: 2000 })
    assert.equal(lease.untilMs, 1150)
  })

  it('ignores responses to heartbeats sent before it ended', () => {
    const lease = new Lease(clock, 1000, () => 0)
    lease.sent(1, 100)
    lease.acknowledged(1, { metadataOffset: 0 })
    lease.sent(2, 300)
    lease.end()
    lease.acknowledged(2, { metadataOffset: 0 })
    assert.equal(lease.untilMs, Number.NEGATIVE_INFINITY)
  })

  it('drops heartbeats that are too old to extend it', () => {
    const lease = new Lease(clock, 1000, () => 0)
    lease.sent(1, 100)
    lease.sent(2, 2000)
    lease.acknowledged(1, { metadataOffset: 0 })
    assert.equal(lease.untilMs, Number.NEGATIVE_INFINITY)
  })

  it('is extended only once the image has reached the offset in the response', () => {
    let appliedOffset = 4
    const lease = new Lease(clock, 1000, () => appliedOffset)
    lease.sent(1, 100)
    lease.sent(2, 300)
    lease.acknowledged(1, { metadataOffset: 4 })
    lease.acknowledged(2, { metadataOffset: 5 })
    assert.equal(lease.untilMs, 1050)
    appliedOffset = 5
    assert.equal(lease.untilMs, 1250)
  })
})
