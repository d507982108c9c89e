import assert from 'node:assert/strict'
import { encodeBatch } from '../../../../base/wire/batch/records.ts'
import { NONE } from '../../../../base/wire/errors.ts'
import type { ReadPlan } from '../../../../storage/log/partition-log.ts'
import { LogReader, type ShareReplica } from './log-reader.ts'

const BATCHES = 6
const RECORDS = 300
/** The batches fit in one read, and each decompresses to 6 MB. */
const LOG = Buffer.concat(
  Array.from({ length: BATCHES }, (_, i) => {
    const records = Array.from({ length: RECORDS }, (_, j) => {
      return { timestampMs: 0, key: null, value: Buffer.alloc(20_000, j) }
    })
    return encodeBatch(records, { baseOffset: i * RECORDS, compression: 'gzip' })
  }),
)

function open(onReadable = () => {}): LogReader {
  const reads = {
    readLimit: () => BATCHES * RECORDS,
    checkReader: () => NONE,
    locate(_offset: number, _upTo: number, plan: ReadPlan) {
      Object.assign(plan, { isInTail: true, firstBatchBytes: LOG.length })
    },
    copy: (_plan: ReadPlan, _upTo: number, target: Buffer) => LOG.copy(target),
  }
  const replica = { log: { compactions: 0 }, reads }
  const reader = new LogReader(replica as unknown as ShareReplica, onReadable)
  reader.begin('uncommitted')
  return reader
}

describe('coordinator/share/log-reader', () => {
  it('defers an acquisition that has decompressed too much', () => {
    let wakes = 0
    const reader = open(() => wakes++)
    let decoded = 0
    while (reader.batchAt(decoded * RECORDS)?.records() !== undefined) decoded++
    assert.deepEqual([decoded, wakes, reader.isPending], [2, 1, true])
    reader.begin('uncommitted')
    assert.equal(reader.batchAt(2 * RECORDS)?.records()?.length, RECORDS)
  })

  it('keeps only the batches that it decompressed last', () => {
    const reader = open()
    const first = reader.batchAt(0)!
    const records = first.records()
    assert.ok(first.records() === records)
    reader.batchAt(RECORDS)!.records()
    assert.ok(first.records() !== records)
  })

  it('sends whole batches once the excerpts of a response have cost too much', () => {
    const reader = open()
    const batches = Array.from({ length: BATCHES }, (_, i) => reader.batchAt(i * RECORDS)!)
    const areWhole = batches.map((batch) => batch.excerpt!([]) === batch.bytes)
    assert.deepEqual(areWhole, [false, false, true, true, true, true])
  })
})
