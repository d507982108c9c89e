import assert from 'node:assert/strict'
import { SimRandom } from '../../sim/random.ts'
import { SEED, shortOrLong } from '../../testing/test-run.ts'
import { INVALID_RECORD, MESSAGE_TOO_LARGE, NONE } from '../errors.ts'
import { RECORDS_AT, sealBatch } from './batch-layout.ts'
import { type BatchSummary, costOfBatch, SUMMARIZE } from './batch-summary.ts'
import { type AppendRules, BatchVerdict, checkBatch, taskOf } from './batch-validation.ts'
import { CODECS } from './compression.ts'
import { encodeBatch } from './records.ts'

const NOW_MS = 10_000
const REJECT_ALL = { begin() {}, check: () => ({ error: INVALID_RECORD, message: 'no' }) }

const LENIENT: AppendRules = {
  maxMessageBytes: 50_000,
  timestampType: 'CreateTime',
  timestampBeforeMaxMs: 1000,
  timestampAfterMaxMs: 1000,
  requiresKey: false,
  compressionType: 'producer',
  allowsZstd: true,
  isClient: true,
}

function rulesOf(random: SimRandom): AppendRules {
  return {
    recordFilter: random.chance(0.1) ? REJECT_ALL : undefined,
    maxMessageBytes: random.pick([150, 10_000, 10_000]),
    timestampType: random.pick(['CreateTime', 'LogAppendTime'] as const),
    timestampBeforeMaxMs: random.pick([80, 1000]),
    timestampAfterMaxMs: random.pick([80, 1000]),
    requiresKey: random.chance(0.3),
    compressionType: random.pick(['producer', 'producer', 'uncompressed', 'gzip', 'lz4'] as const),
    allowsZstd: random.chance(0.9),
    isClient: true,
  }
}

function batchOf(random: SimRandom): Buffer {
  const records = Array.from({ length: 1 + random.below(4) }, () => ({
    timestampMs: NOW_MS - 100 + random.below(200),
    key: random.chance(0.2) ? null : Buffer.from('k'),
    value: Buffer.alloc(random.below(30)),
  }))
  const batch = encodeBatch(records, { compression: random.pick(CODECS) })
  if (random.chance(0.5)) batch[random.below(batch.length)]! ^= 1 << random.below(8)
  if (random.chance(0.9)) sealBatch(batch, 0, batch.length)
  return batch
}

function resultOf(batch: Buffer, rules: AppendRules, summary?: BatchSummary) {
  const [stored, verdict] = [Buffer.from(batch), new BatchVerdict()]
  checkBatch(stored, 0, stored.length, rules, NOW_MS, verdict, summary)
  return { ...verdict, stored }
}

describe('base/wire/batch/batch-summary', () => {
  it('saves the decompression, and changes neither the verdict nor the stored bytes', () => {
    const random = new SimRandom(SEED)
    let savedCount = 0
    for (let run = 0; run < shortOrLong(2000, 100_000); run++) {
      const [batch, before] = [batchOf(random), rulesOf(random)]
      const task = taskOf(batch, 0, batch.length, before)
      const summary = task && SUMMARIZE.run(batch, [task]).get(0)
      const rules = random.chance(0.3) ? rulesOf(random) : before
      const [inline, helped] = [resultOf(batch, rules), resultOf(batch, rules, summary)]
      const { inflatedBytes, workBytes } = inline
      assert.deepEqual({ ...helped, inflatedBytes, workBytes }, inline)
      if (inline.error === NONE && helped.inflatedBytes < inline.inflatedBytes) savedCount++
    }
    assert.ok(savedCount > 100, `${savedCount}`)
  })

  it('estimates the cost of zstd frames without a declared size, as Java writes them', () => {
    const runs = (count: number) => Buffer.from(`${'02001000'.repeat(count - 1)}03001000`, 'hex')
    const costOf = (blockCount: number) => {
      const head = Buffer.concat([Buffer.alloc(RECORDS_AT, 4), Buffer.from('28b52ffd0058', 'hex')])
      const batch = Buffer.concat([head, runs(blockCount)])
      return costOfBatch(batch, 0, batch.length)
    }
    assert.deepEqual([costOf(1), costOf(241)], [71, (30 * 2 ** 20) / 8])
  })

  it('rejects a batch that expands too much, names the limit, and decompresses it once', () => {
    const rules = LENIENT
    const records = [{ timestampMs: NOW_MS, key: Buffer.of(), value: Buffer.alloc(34e6) }]
    const batch = encodeBatch(records, { compression: 'gzip' })
    const summary = SUMMARIZE.run(batch, [taskOf(batch, 0, batch.length, rules)!]).get(0)
    const [inline, helped] = [resultOf(batch, rules), resultOf(batch, rules, summary)]
    assert.deepEqual(helped, { ...inline, workBytes: 0 })
    assert.equal(inline.error, MESSAGE_TOO_LARGE)
    assert.match(inline.message!, /33654432 bytes.*max\.message\.bytes/)
    assert.equal(resultOf(batch, { ...rules, maxMessageBytes: 1e6 }, summary).error, NONE)
  })

  it('lets a batch that recompression makes too large be rejected without its bytes', () => {
    const rules = { ...LENIENT, compressionType: 'uncompressed' } as const
    const records = [{ timestampMs: NOW_MS, key: null, value: Buffer.alloc(5e6) }]
    const batch = encodeBatch(records, { compression: 'gzip' })
    const summary = SUMMARIZE.run(batch, [taskOf(batch, 0, batch.length, rules)!]).get(0)!
    assert.equal(summary.recompressed, undefined)
    const helped = resultOf(batch, rules, summary)
    assert.deepEqual(helped, { ...resultOf(batch, rules), inflatedBytes: 0, workBytes: 0 })
    assert.equal(helped.error, MESSAGE_TOO_LARGE)
    const raised = { ...rules, maxMessageBytes: 6e6 }
    assert.deepEqual(resultOf(batch, raised, summary), resultOf(batch, raised))
  })

  it('counts the work for a batch that cannot be decompressed, and so has no summary', () => {
    const rules = { ...rulesOf(new SimRandom(SEED)), maxMessageBytes: 10_000, allowsZstd: true }
    const records = [{ timestampMs: NOW_MS, key: null, value: Buffer.alloc(100) }]
    for (const compression of CODECS.filter((codec) => codec !== 'none')) {
      const batch = encodeBatch(records, { compression }).fill(0xff, RECORDS_AT)
      sealBatch(batch, 0, batch.length)
      const { error, workBytes } = resultOf(batch, rules)
      assert.notEqual(error, NONE)
      assert.ok(workBytes >= rules.maxMessageBytes, compression)
    }
  })
})
