import assert from 'node:assert/strict'
import { logOf } from '../testing/replica-fixture.ts'
import { MessageBuffers, RecentReads } from './message-buffers.ts'

const KB = 1024

describe('replication/stream/message-buffers', () => {
  it('reuses a buffer only after the follower has processed its message', () => {
    const buffers = new MessageBuffers()
    const first = buffers.take(66 * KB)
    buffers.sent(first, 1000)
    assert.notEqual(buffers.take(66 * KB), first)
    buffers.onProcessed(999)
    assert.notEqual(buffers.take(66 * KB), first)
    buffers.onProcessed(1000)
    assert.equal(buffers.take(66 * KB), first)
  })

  it('prefers a larger free buffer to a new one', () => {
    const buffers = new MessageBuffers()
    const large = buffers.take(200 * KB)
    buffers.sent(large, 1)
    buffers.onProcessed(1)
    assert.equal(buffers.take(66 * KB), large)
  })

  it('pools no more than can be in flight', () => {
    const buffers = new MessageBuffers()
    const taken = Array.from({ length: 20 }, () => buffers.take(500 * KB))
    for (const [at, buffer] of taken.entries()) buffers.sent(buffer, at + 1)
    buffers.onProcessed(taken.length)
    const again = Array.from({ length: 20 }, () => buffers.take(500 * KB))
    const kept = again.filter((buffer) => taken.includes(buffer)).length
    assert.equal(kept, Math.floor((6 * 1024) / 544))
  })

  it('does not pool small or huge buffers', () => {
    const buffers = new MessageBuffers()
    for (const sizeBytes of [100, 5_000_000]) {
      const buffer = buffers.take(sizeBytes)
      assert.equal(buffer.length, sizeBytes)
      buffers.sent(buffer, 1)
      buffers.onProcessed(1)
      assert.notEqual(buffers.take(sizeBytes), buffer)
    }
  })

  it("offers one follower's read to another only if it fits in the message", async () => {
    const { log } = await logOf('')
    const reads = new RecentReads()
    const buffer = Buffer.alloc(100_000)
    const records = { offset: 0, nextOffset: 1, buffer, start: 0, end: buffer.length }
    reads.note(log, records)
    assert.equal(reads.find(log, 0, buffer.length - 1), undefined)
    assert.equal(reads.find(log, 0, buffer.length), records)
  })
})
