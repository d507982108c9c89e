import assert from 'node:assert/strict'
import { KEEP_ALIVE_MS, QUEUED_PING_MS } from '../base/timings.ts'
import { PingTimeout } from './ping-timeout.ts'

function prepare() {
  let nowMs = 0
  const timers: (() => void)[] = []
  const after = (_ms: number, run: () => void) => {
    timers.push(run)
    return { cancel() {} }
  }
  const timeout = new PingTimeout({ monotonicMs: () => nowMs, after }, [])
  const pingAfter = (elapsedMs: number) => {
    nowMs += elapsedMs
    timers.pop()?.()
    return Number(timeout)
  }
  return { timeout, pingAfter }
}

describe('proto/ping-timeout', () => {
  it('grows after a large message, and only for a limited time', () => {
    const { timeout, pingAfter } = prepare()
    for (let i = 0; i < 1000; i++) timeout.serialize(Buffer.alloc(1000))
    assert.equal(pingAfter(0), KEEP_ALIVE_MS)
    timeout.serialize(Buffer.alloc(4_000_000))
    assert.equal(pingAfter(0), KEEP_ALIVE_MS + QUEUED_PING_MS)
    assert.equal(pingAfter(QUEUED_PING_MS), KEEP_ALIVE_MS)
  })

  it('grows while the event loop keeps stalling, but not after one pause', () => {
    const { pingAfter } = prepare()
    assert.deepEqual([0, 9000, 70, 220, 9000].map(pingAfter), [400, 400, 400, 1200, 2000])
    assert.equal(Array(10).fill(20).map(pingAfter).at(-1), 400)
  })
})
