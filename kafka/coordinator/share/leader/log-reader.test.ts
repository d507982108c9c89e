import assert from 'node:assert/strict'
import { SimRandom } from '../../../../base/sim/random.ts'
import { SEED } from '../../../../base/testing/test-run.ts'
import { decodeBatch, encodeBatch } from '../../../../base/wire/batch/records.ts'
import { NONE } from '../../../../base/wire/errors.ts'
import type { ReadPlan } from '../../../../storage/log/partition-log.ts'
import { ChunkCache } from './chunk-cache.ts'
import { Delivery } from './delivery.ts'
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

const JOBS = 100
const CACHE_BYTES = 1024 * 1024

/** Delivers one batch of 100 KB for each tenant in turns. Returns how often the log was read. */
function readsOf(tenants: number, compression: 'none' | 'gzip'): number {
  const random = new SimRandom(`tenants ${SEED}`)
  const records = Array.from({ length: JOBS }, (_, at) => {
    return { timestampMs: 0, key: null, value: Buffer.alloc(1000, at) }
  })
  const log = Array.from({ length: tenants }, (_, at) =>
    encodeBatch(records, { baseOffset: at * JOBS, compression }),
  )
  let [located, count] = [log[0]!, 0]
  const reads = {
    readLimit: () => tenants * JOBS,
    checkReader: () => NONE,
    locate(offset: number, _upTo: number, plan: ReadPlan) {
      located = log[Math.floor(offset / JOBS)]!
      count++
      Object.assign(plan, { isInTail: true, firstBatchBytes: located.length })
    },
    copy: (_plan: ReadPlan, _upTo: number, target: Buffer) => located.copy(target),
  }
  const reader = new LogReader({ log: {}, reads } as unknown as ShareReplica, () => {})
  const cache = new ChunkCache(() => 8 * CACHE_BYTES)
  for (let from = 0, length = 0; from < JOBS; from += length) {
    length = Math.min(JOBS - from, 1 + random.below(3))
    for (let tenant = 0; tenant < tenants; tenant++) {
      reader.begin('uncommitted', 'turns', cache)
      assert.ok(cache.sizeBytes <= CACHE_BYTES)
      const delivery = new Delivery({ records: length, bytes: 1e6 } as never)
      const wanted = Array.from({ length }, (_, at) => tenant * JOBS + from + at)
      for (const offset of wanted) {
        const range = { firstOffset: offset, lastOffset: offset }
        delivery.add(reader.batchAt(offset)!, { ...range, deliveryCount: 1, wasAbandoned: false })
      }
      const sent = delivery.batches.flatMap((batch) => decodeBatch(batch))
      assert.deepEqual(
        sent.flatMap(({ offset, value }) => (wanted.includes(offset) ? value![0] : [])),
        wanted.map((offset) => offset % JOBS),
      )
    }
  }
  return count / tenants
}

describe('coordinator/share/log-reader', () => {
  for (const compression of ['none', 'gzip'] as const) {
    it(`reads gradually more as tenants outgrow the cache (compression ${compression})`, () => {
      const reads = [9, 12, 30].map((tenants) => readsOf(tenants, compression))
      assert.ok(reads[0] === 1 && reads[1]! <= 3 && reads[2]! <= 8, `${reads} reads of each batch`)
    })
  }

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
