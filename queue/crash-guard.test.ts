import assert from 'node:assert/strict'
import { CrashGuard } from './crash-guard.ts'

describe('queue/crash-guard', () => {
  let nowMs = 0
  const clock = { monotonicMs: () => nowMs }

  it('lets a new worker fetch single jobs until an ordinary one arrives', () => {
    const guard = new CrashGuard(clock, 5)
    assert.equal(guard.limit, 1)
    assert.equal(guard.onDelivery(5), true)
    assert.equal(guard.limit, 0)
    guard.onSuspectSettled()
    nowMs += 10_000
    assert.equal(guard.limit, 1)
    assert.equal(guard.onDelivery(3), false)
    assert.equal(guard.limit, Number.POSITIVE_INFINITY)
  })

  it('holds back a second suspect until the first is settled or has run for a while', () => {
    const guard = new CrashGuard(clock, 5)
    guard.onDelivery(4)
    assert.deepEqual([guard.waitMs(4), guard.waitMs(1)], [2000, 0])
    nowMs += 2000
    assert.equal(guard.waitMs(4), 0)
    guard.onDelivery(4)
    guard.onSuspectSettled()
    guard.onSuspectSettled()
    assert.equal(guard.waitMs(5), 0)
  })

  it('has no suspects after a handler error', () => {
    const guard = new CrashGuard(clock, 5)
    guard.onHandlerError()
    assert.equal(guard.onDelivery(5), false)
  })
})
