import assert from 'node:assert/strict'
import { encodeBatch, type NewRecord } from '../../base/wire/batch/records.ts'
import { BatchReader, committedBatches, recordsOf } from './fetched-batches.ts'

const record = (value: string): NewRecord => ({
  timestampMs: 7,
  key: Buffer.from('k'),
  value: Buffer.from(value),
})
/** An abort marker. */
const ABORT = { timestampMs: 7, key: Buffer.of(0, 0, 0, 0), value: Buffer.alloc(6) }

describe('libraries/client/fetched-batches', () => {
  const source = Buffer.concat([
    encodeBatch([record('a'), record('b')], { baseOffset: 0 }),
    encodeBatch([record('undone')], { baseOffset: 2, isTransactional: true, producerId: 5 }),
    encodeBatch([ABORT], { baseOffset: 3, isTransactional: true, isControl: true, producerId: 5 }),
    encodeBatch([record('c')], { baseOffset: 4 }),
  ])
  const fetched = { topic: 't', partition: 0, source, start: 0, end: source.length }

  it('omits aborted records, and marks where the unread records of each part start', () => {
    const aborted = [{ producerId: 5, firstOffset: 2 }]
    const parts = committedBatches({ ...fetched, fromOffset: 1 }, aborted)
    assert.deepEqual(
      parts.map(({ fromOffset }) => fromOffset),
      [1, 4],
    )
    assert.deepEqual(
      parts.flatMap(recordsOf).map(({ offset, value }) => `${offset} ${value}`),
      ['1 b', '4 c'],
    )
  })

  it('does not hide the offsets that compaction has removed around an aborted transaction', () => {
    const ofProducer = { isTransactional: true, producerId: 5 }
    const compacted = Buffer.concat([
      encodeBatch([record('a')], { baseOffset: 1 }),
      encodeBatch([ABORT], { ...ofProducer, baseOffset: 4, isControl: true }),
      encodeBatch([record('b')], { baseOffset: 5 }),
      encodeBatch([record('undone')], { ...ofProducer, baseOffset: 6 }),
      encodeBatch([record('c')], { baseOffset: 8 }),
    ])
    const parts = committedBatches(
      { ...fetched, source: compacted, end: compacted.length, fromOffset: 0 },
      [3, 6].map((firstOffset) => ({ producerId: 5, firstOffset })),
    )
    assert.deepEqual(
      parts.map(({ fromOffset }) => fromOffset),
      [0, 2, 7],
    )
  })

  it('returns the same records individually and in bulk', () => {
    for (const fromOffset of [0, 1, 2, 4, 5]) {
      const batches = { ...fetched, fromOffset }
      const reader = new BatchReader(batches)
      const found: unknown[] = []
      while (reader.next()) found.push(reader.record())
      assert.deepEqual(found, recordsOf(batches))
      assert.deepEqual([reader.left, reader.toOffset], [0, 5])
    }
  })
})
