import assert from 'node:assert/strict'
import { once } from 'node:events'
import { Readable } from 'node:stream'
import { setImmediate } from 'node:timers/promises'
import { ReadGate } from './read-gate.ts'

describe('base/real/read-gate', () => {
  it('lets every stream finish, a few chunks per turn, although some are destroyed', async () => {
    const gate = new ReadGate()
    const streams = Array.from({ length: 9 }, () => Readable.from(Array(50).fill('chunk')))
    const closed = Promise.all(streams.map((stream) => once(stream, 'close')))
    let chunks = 0
    for (const [index, stream] of streams.entries()) {
      stream.on('data', () => {
        gate.onChunk(stream)
        if (index % 3 === 0) stream.destroy()
        else chunks++
      })
    }
    let isDone = false
    void closed.then(() => {
      isDone = true
    })
    while (!isDone) {
      const before = chunks
      await setImmediate()
      assert.ok(chunks - before <= 2 * streams.length, `${chunks - before} chunks in one turn`)
    }
    assert.equal(chunks, 6 * 50)
  })
})
