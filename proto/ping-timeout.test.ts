import assert from 'node:assert/strict'
import { KEEP_ALIVE_MS, QUEUED_PING_MS } from '../base/timings.ts'
import { PingTimeout } from './ping-timeout.ts'

describe('proto/ping-timeout', () => {
  it('grows only after a large message, and only for a limited time', () => {
    let nowMs = 0
    const timeout = new PingTimeout({ monotonicMs: () => nowMs })
    for (let i = 0; i < 1000; i++) timeout.serialize(Buffer.alloc(1000))
    assert.equal(Number(timeout), KEEP_ALIVE_MS)
    timeout.serialize(Buffer.alloc(4_000_000))
    assert.equal(Number(timeout), KEEP_ALIVE_MS + QUEUED_PING_MS)
    nowMs += QUEUED_PING_MS
    assert.equal(Number(timeout), KEEP_ALIVE_MS)
  })
})
