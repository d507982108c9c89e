import assert from 'node:assert/strict'
import { Writer } from './writer.ts'

describe('base/wire/writer', () => {
  it('keeps a tagged field when the buffer grows while its size is inserted', () => {
    for (const size of [1, 2, 3, 4, 127, 128]) {
      const written = (capacityBytes: number) => {
        const writer = new Writer(capacityBytes)
        writer.int32(7)
        for (let at = 0; at < size; at++) writer.int8(((capacityBytes + at) % 100) + 1)
        const field = Buffer.from(writer.buffer.subarray(4, writer.position))
        writer.sizeBefore(4)
        assert.deepEqual(writer.finish().subarray(-size), field, `${size} in ${capacityBytes}`)
      }
      for (let capacityBytes = 1; capacityBytes < size + 12; capacityBytes++) written(capacityBytes)
    }
  })
})
