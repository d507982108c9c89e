import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { retainedBytes } from '../../../base/testing/retained-bytes.ts'
import { STATES, type Transaction } from './records.ts'
import { isIdle, NO_PARTITIONS, TransactionTable } from './transaction-table.ts'

const COMMITTED: Transaction = {
  state: 'CompleteCommit',
  producerId: 5_000_000,
  previousProducerId: -1,
  nextProducerId: -1,
  epoch: 1,
  lastEpoch: 0,
  isForcedAbort: false,
  timeoutMs: 900_000,
  updatedMs: 1.8e12,
  startedMs: 1.8e12,
  version: 2,
  partitions: NO_PARTITIONS,
}

describe('the table of transactional IDs', () => {
  it('equals a plain map', async () => {
    const int64 = fc.maxSafeInteger()
    const epoch = fc.integer({ min: -1, max: 32_767 })
    const fields = fc.record({
      state: fc.constantFrom(...STATES),
      producerId: int64,
      previousProducerId: int64,
      nextProducerId: int64,
      epoch,
      lastEpoch: fc.option(epoch, { nil: undefined }),
      isForcedAbort: fc.boolean(),
      updatedMs: int64,
      startedMs: int64,
    })
    const step = fc.tuple(fc.constantFrom('a', 'b', 'c'), fc.option(fields))
    const property = fc.property(fc.array(step), (steps) => {
      const table = new TransactionTable()
      const model = new Map<string, Transaction>()
      for (const [id, some] of steps) {
        table.set(id, some && { ...COMMITTED, ...some })
        if (some === null) model.delete(id)
        else model.set(id, { ...COMMITTED, ...some })
      }
      assert.deepEqual(new Map(table.entries()), model)
      assert.deepEqual(
        table.unfinished,
        new Map([...model].filter(([, one]) => !isIdle(one.state))),
      )
      for (const [state, count] of table.counts) {
        assert.equal(count, [...model.values()].filter((one) => one.state === state).length)
      }
      for (const id of model.keys()) table.set(id, null)
      assert.equal(table.sizeBytes, 0)
    })
    await fc.assert(property)
  })

  it('estimates the memory of idle IDs', async () => {
    const table = new TransactionTable()
    const bytes = await retainedBytes(() => {
      for (let i = 0; i < 50_000; i++)
        table.set(Buffer.from(String(i).padStart(36, 't')).toString(), COMMITTED)
    })
    assert.ok(
      Math.abs(bytes / table.sizeBytes - 1) < 0.25,
      `${bytes} bytes, not ${table.sizeBytes}`,
    )
  })
})
