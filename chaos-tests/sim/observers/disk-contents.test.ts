import assert from 'node:assert/strict'
import { encodeBatch } from '../../../base/wire/batch/records.ts'
import { batchesOf } from './disk-contents.ts'

const LENGTH_AT = 8

describe('chaos-tests/sim/observers/disk-contents', () => {
  it('finds the batches after one whose length field is corrupt', () => {
    const batches = [1, 2, 3].map((size) => {
      return encodeBatch([{ timestampMs: 0, key: null, value: Buffer.alloc(size * 10, 2) }])
    })
    const content = Buffer.concat(batches)
    const [first, , third] = batchesOf(content)
    for (const length of [-7, 0, 1_000_000]) {
      content.writeInt32BE(length, batches[0]!.length + LENGTH_AT)
      assert.deepEqual(batchesOf(content), [first, third])
    }
  })
})
