import assert from 'node:assert/strict'
import { CrashGuard } from './crash-guard.ts'

describe('libraries/queue/crash-guard', () => {
  let nowMs = 0
  const clock = { monotonicMs: () => nowMs }

  const onKafka = (deliveryCount: number) => ({ deliveryCount, isKept: false, wasAbandoned: false })

  it('suspects only abandoned jobs if the broker says which they are', () => {
    const guard = new CrashGuard(clock, 5)
    assert.equal(guard.onDelivery({ deliveryCount: 4, isKept: true, wasAbandoned: false }), false)
    guard.onHandlerError()
    assert.equal(guard.onDelivery({ deliveryCount: 4, isKept: true, wasAbandoned: true }), true)
  })

  it('lets a new worker fetch single jobs until an ordinary one arrives', () => {
    const guard = new CrashGuard(clock, 5)
    assert.equal(guard.limit, 1)
    assert.equal(guard.onDelivery(onKafka(5)), true)
    assert.equal(guard.limit, 0)
    guard.onSuspectSettled()
    nowMs += 10_000
    assert.equal(guard.limit, 1)
    assert.equal(guard.onDelivery(onKafka(3)), false)
    assert.equal(guard.limit, Number.POSITIVE_INFINITY)
  })

  it('holds back a second suspect until the first is settled or has run for a while', () => {
    const guard = new CrashGuard(clock, 5)
    guard.onDelivery(onKafka(4))
    assert.deepEqual([guard.waitMs(onKafka(4)), guard.waitMs(onKafka(1))], [2000, 0])
    nowMs += 2000
    assert.equal(guard.waitMs(onKafka(4)), 0)
    guard.onDelivery(onKafka(4))
    guard.onSuspectSettled()
    guard.onSuspectSettled()
    assert.equal(guard.waitMs(onKafka(5)), 0)
  })

  it('has no suspects after a handler error', () => {
    const guard = new CrashGuard(clock, 5)
    guard.onHandlerError()
    assert.equal(guard.onDelivery(onKafka(5)), false)
  })
})
