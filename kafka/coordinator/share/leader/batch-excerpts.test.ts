import assert from 'node:assert/strict'
import { decodeBatch, encodeBatch } from '../../../../base/wire/batch/records.ts'
import { BatchExcerpts } from './batch-excerpts.ts'

const RECORDS = Array.from({ length: 5000 }, (_, i) => ({
  timestampMs: 1000 + i,
  key: Buffer.from(`key-${i}`),
  value: Buffer.from(`value-${i}`),
  headers: [{ key: 'index', value: Buffer.from(`${i}`) }],
}))
const range = (firstOffset: number, lastOffset = firstOffset) => ({ firstOffset, lastOffset })

describe('coordinator/share/batch-excerpts', () => {
  for (const compression of ['none', 'gzip'] as const) {
    it(`keeps only the requested records, unchanged (${compression})`, () => {
      const batch = encodeBatch(RECORDS, { baseOffset: 100, compression })
      const all = decodeBatch(batch)
      const excerpt = new BatchExcerpts(batch).of([range(100), range(107, 108), range(5099)])
      assert.deepEqual(decodeBatch(excerpt), [all[0], all[7], all[8], all[4999]])
      assert.deepEqual(decodeBatch(batch), all)
    })
  }

  it('has the requested records of a batch with holes', () => {
    const holed = new BatchExcerpts(encodeBatch(RECORDS)).of([range(5, 600), range(700, 1200)])
    const excerpt = new BatchExcerpts(holed).of([range(600), range(699, 701)])
    const offsets = decodeBatch(excerpt).map(({ offset }) => offset)
    assert.deepEqual(offsets, [600, 700, 701])
  })

  it('returns the batch itself if most of it is requested, or if it is corrupt', () => {
    const batch = encodeBatch(RECORDS)
    assert.equal(new BatchExcerpts(batch).of([range(0, 3000)]), batch)
    batch[batch.length - 1]! ^= 1
    assert.equal(new BatchExcerpts(batch).of([range(4999)]), batch)
  })
})
