import assert from 'node:assert/strict'
import { encodeBatch } from '../../wire/batch/records.ts'
import { INVALID_RECORD_STATE } from '../../wire/errors.ts'
import { visitAcquired } from './acquired.ts'
import { batchesOf, PartitionLocks } from './locks.ts'

const leaseAt = (sinceMs: number) => ({ sinceMs, durationMs: 3000 })

const grantOf = (deliveryCount: number) => ({ deliveryCount, isKept: false, wasAbandoned: false })

describe('client/share', () => {
  let locks: PartitionLocks
  beforeEach(() => {
    locks = new PartitionLocks(() => {})
  })

  it('sorts acknowledgements, and merges neighbours of the same type', () => {
    for (const [offset, outcome] of [
      [2, 'release'],
      [1, 'accept'],
      [0, 'accept'],
      [7, 'accept'],
    ] as const) {
      void locks.acquire(offset, grantOf(1), leaseAt(0)).acknowledge(outcome)
    }
    locks.addGap(3, 5)
    const batches = batchesOf(locks.take()).map((one) => [
      one.firstOffset,
      one.lastOffset,
      ...one.acknowledgeTypes,
    ])
    assert.deepEqual(batches, [
      [0, 1, 1],
      [2, 2, 2],
      [3, 5, 0],
      [7, 7, 1],
    ])
  })

  it('does not let one expired lock fail the acknowledgements that were sent with it', async () => {
    const confirmed = [0, 1, 2].map((offset) =>
      locks.acquire(offset, grantOf(1), leaseAt(0)).acknowledge('accept'),
    )
    while (locks.hasAcknowledgements) {
      const sent = locks.take()
      const hasExpired = sent.some(({ firstOffset }) => firstOffset === 1)
      locks.settle(sent, hasExpired ? INVALID_RECORD_STATE : 0, leaseAt(0))
    }
    assert.deepEqual(await Promise.all(confirmed), [true, false, true])
    assert.ok(locks.isEmpty)
  })

  it('does not apply the result of an old delivery to a new one', async () => {
    const confirmed = locks.acquire(0, grantOf(1), leaseAt(0)).acknowledge('reject')
    const again = locks.acquire(0, grantOf(2), leaseAt(0))
    assert.deepEqual([await confirmed, locks.take(), again.isLost], [false, [], false])
  })

  it('renews after a third of the lock duration, and loses a lock that is not renewed', () => {
    const lock = locks.acquire(0, grantOf(1), leaseAt(0))
    locks.check(999)
    assert.deepEqual(locks.take(), [])
    locks.check(1000)
    locks.settle(locks.take(), 0, leaseAt(1000))
    locks.check(3999)
    assert.ok(!lock.isLost)
    locks.check(4000)
    assert.ok(lock.isLost)
  })

  it('tells gaps in the log from records that are missing in the response', () => {
    const record = { timestampMs: 1, key: null, value: null }
    const batches = [0, 5].map((baseOffset) => {
      const batch = encodeBatch([record, record])
      batch.writeBigInt64BE(BigInt(baseOffset))
      return batch
    })
    const seen: string[] = []
    const acquired = [{ firstOffset: 1, lastOffset: 7, deliveryCount: 1, wasAbandoned: false }]
    visitAcquired(Buffer.concat(batches), acquired, {
      onRecord: ({ offset }) => seen.push(`record ${offset}`),
      onGap: (first, last) => seen.push(`gap ${first}-${last}`),
      onMissing: (offset) => seen.push(`missing ${offset}`),
    })
    assert.deepEqual(seen, ['record 1', 'gap 2-4', 'record 5', 'record 6', 'missing 7'])
  })
})
