import assert from 'node:assert/strict'
import { SimRandom } from '../../../base/sim/random.ts'
import { SEED, seeds } from '../../../base/testing/test-run.ts'
import { encodeBatch } from '../../../base/wire/batch/records.ts'
import { INVALID_RECORD_STATE, REQUEST_TIMED_OUT } from '../../../base/wire/errors.ts'
import { visitAcquired } from './acquired.ts'
import { batchesOf, PartitionLocks } from './locks.ts'

const leaseAt = (sinceMs: number) => ({ sinceMs, durationMs: 3000 })

const grantOf = (deliveryCount: number) => ({ deliveryCount, isKept: false, wasAbandoned: false })

describe('libraries/client/share', () => {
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

  it('disowns exactly the offsets that it does not hold, after any failure', () => {
    const offsets = Array.from({ length: 30 }, (_, offset) => offset)
    for (const seed of seeds(200)) {
      const random = new SimRandom(seed)
      locks = new PartitionLocks(() => {})
      locks.onFetch()
      const grant = { ...grantOf(1), isKept: true }
      const failing = locks.acquire(100, grant, leaseAt(0))
      if (seed % 3 === 0) locks.interrupt()
      else if (seed % 3 === 1) locks.check(3000)
      else {
        void failing.acknowledge('accept')
        locks.settle(locks.take(true), REQUEST_TIMED_OUT, leaseAt(0))
      }
      const known = offsets.filter(() => random.below(2) === 0)
      for (const offset of known) {
        const kind = random.below(3)
        if (kind === 0) locks.addGap(offset, offset)
        else if (kind === 1) locks.acquire(offset, grant, leaseAt(3000))
        else void locks.acquire(offset, grant, leaseAt(3000)).acknowledge('accept')
      }
      const batches = batchesOf(locks.take(true))
      assert.ok(batches.every((one, at) => one.firstOffset > (batches[at - 1]?.lastOffset ?? -1)))
      const isKept = (at: number) =>
        !batches.some((one) => one.isDisowned && one.firstOffset <= at && at <= one.lastOffset)
      assert.deepEqual(offsets.filter(isKept), known, `seed ${seed}`)
      assert.deepEqual([isKept(100), locks.take(true)], [!failing.isLost, []])
      assert.equal(locks.disownments, 1)
    }
  })

  it('doubts a lock after a pause of the process, unless it was extended meanwhile', () => {
    for (const [isThrottled, extendedMs, expected] of [
      [false, 0, 1],
      [false, 8000, 0],
      [true, 0, 0],
    ] as const) {
      let doubts = 0
      const lock = locks.acquire(0, grantOf(1), leaseAt(0))
      lock.onDoubt = () => doubts++
      locks.check(10_000, 9800, { isThrottled, extendedMs })
      assert.deepEqual([doubts, lock.isLost], [expected, false])
    }
  })

  it('doubts a lock before it expires, wherever the checks fall', () => {
    const random = new SimRandom(SEED)
    for (let round = 0; round < 200; round++) {
      const durationMs = random.pick([1000, 2000, random.between(1000, 60_000)])
      const lock = locks.acquire(0, grantOf(1), { sinceMs: 0, durationMs })
      let nowMs = random.below(100)
      let doubtedMs = Number.NaN
      lock.onDoubt = () => {
        doubtedMs = nowMs
      }
      for (; !lock.isLost; nowMs += 100) locks.check(nowMs)
      const isInTime = doubtedMs < durationMs && doubtedMs >= 0.85 * durationMs
      assert.ok(isInTime, `doubted after ${doubtedMs} of ${durationMs} ms`)
      assert.ok(lock.untilMs <= doubtedMs, 'no job starts once its lock is in doubt')
    }
  })

  it('disowns nothing on a broker that does not keep locks', () => {
    locks.onFetch()
    locks.interrupt()
    assert.deepEqual([locks.isEmpty, locks.take(false)], [true, []])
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
