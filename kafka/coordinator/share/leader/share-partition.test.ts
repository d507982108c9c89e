import assert from 'node:assert/strict'
import { INVALID_RECORD_STATE } from '../../../../base/wire/errors.ts'
import { ORDERED, Queue, range } from './testing/queue-fixture.ts'

describe('coordinator/share/share-partition', () => {
  for (const isLoaded of [false, true]) {
    it(`shortens a running backoff with the setting${isLoaded ? ', after a failover' : ''}`, () => {
      const queue = new Queue('k', 1, { retryBackoffMs: 3_600_000 })
      queue.ack('release', queue.take())
      queue.configure({ retryBackoffMs: 1000 })
      if (isLoaded) queue.failOver()
      assert.deepEqual(queue.take(), [])
      queue.pass(1000)
      assert.deepEqual(queue.take(), [0])
    })
  }

  it('delivers all other records while one is held, with a small state', () => {
    const queue = new Queue('k'.repeat(10_000), 100)
    assert.deepEqual(queue.take('slow', 1, true), [0])
    let accepted = 0
    for (let taken = queue.take(); taken.length > 0; taken = queue.take()) {
      assert.ok(taken.length < 2000)
      assert.equal(queue.ack('accept', taken), undefined)
      accepted += taken.length
    }
    assert.equal(accepted, 9999)
    assert.equal(queue.partition.inFlight.ranges.length, 1)
  })

  it('restarts a lock on renewal, and rejects the holder once it has expired', () => {
    const queue = new Queue('kk', 2)
    queue.take()
    queue.pass(20_000)
    queue.ack('renew', [1])
    queue.pass(10_000)
    assert.deepEqual(queue.take('b'), [0])
    assert.equal(queue.ack('accept', [0, 1]), INVALID_RECORD_STATE)
    assert.equal(queue.ack('accept', [1]), undefined)
  })

  it('doubles the backoff up to its limit, also across a failover', () => {
    const queue = new Queue('k', 1, { retryBackoffMs: 1000, retryBackoffMaxMs: 3000 })
    queue.take()
    for (const waitMs of [1000, 2000, 3000, 3000]) {
      queue.ack('release', [0])
      queue.failOver()
      queue.pass(waitMs - 1)
      assert.deepEqual(queue.take(), [])
      assert.equal(queue.partition.deadlineMs, queue.timeMs + 1)
      queue.pass(1)
      assert.deepEqual(queue.take(), [0])
    }
    queue.ack('release', [0])
    assert.equal(queue.partition.inFlight.startOffset, 1)
  })

  it('delays the first delivery, also across a failover', () => {
    const queue = new Queue('kk', 1, { deliveryDelayMs: 500 })
    assert.deepEqual(queue.take(), [])
    queue.failOver()
    assert.deepEqual(queue.take(), [])
    queue.pass(500)
    assert.deepEqual(queue.take(), [0, 1])
  })

  it('withholds a record until the earlier ones with its key are finished', () => {
    const queue = new Queue('abaacb', 4, { ...ORDERED, retryBackoffMs: 100 })
    assert.deepEqual(queue.take(), [0, 1, 4])
    queue.ack('release', [0])
    queue.ack('accept', [1, 4])
    queue.failOver()
    assert.deepEqual(queue.take(), [5])
    queue.pass(100)
    for (const offset of [0, 2, 3]) {
      assert.deepEqual(queue.take(), [offset])
      queue.ack('accept', [offset])
    }
  })

  it('withholds a record until the end of the one before it is stored', () => {
    const queue = new Queue('aab', 1, ORDERED)
    assert.deepEqual(queue.take('a', 1), [0])
    queue.partition.acknowledge('a', [{ firstOffset: 0, lastOffset: 0, type: 'accept' }])
    const changes = queue.partition.takeChanges()
    assert.deepEqual(queue.take('b'), [2])
    queue.store(changes)
    assert.deepEqual(queue.take('b'), [1])
  })

  it('delivers other keys while many records wait for one, also after a failover', () => {
    const queue = new Queue('sssa'.repeat(1000), 8, ORDERED)
    assert.deepEqual(queue.take('slow', 1, true), [0])
    const offsets = range(0, 3999)
    const others = offsets.filter((offset) => offset % 4 === 3)
    assert.deepEqual(queue.drain(800), others.slice(0, 800))
    queue.failOver()
    assert.deepEqual(queue.take('slow', 2, true), [0, others[800]])
    queue.ack('accept', [others[800]!], 'slow')
    assert.deepEqual(queue.drain(), others.slice(801))
    queue.ack('accept', [0], 'slow')
    assert.deepEqual(queue.drain(), offsets.filter((offset) => offset % 4 !== 3).slice(1))
  })

  it('keeps the lock limit when ordering is turned off, and the order when it is turned on', () => {
    const queue = new Queue('k'.repeat(500), 50, { ...ORDERED, inFlightMax: 100 })
    assert.deepEqual(queue.take(), [0])
    queue.configure({ isKeyed: false, keyConcurrency: 0 })
    assert.deepEqual(queue.take(), range(1, 99))
    queue.configure(ORDERED)
    assert.deepEqual(queue.take(), [])
    queue.ack('accept', [2])
    queue.ack('release', [0, 1, ...range(3, 99)])
    assert.deepEqual(queue.drain(), [0, 1, ...range(3, 499)])
  })

  it('passes over withheld records that retention or compaction has removed', () => {
    const queue = new Queue('k'.repeat(8), 2, ORDERED)
    assert.deepEqual(queue.take(), [0])
    queue.startOffset = 3
    for (const offset of [3, 4, 5]) queue.removed.add(offset)
    assert.deepEqual(queue.take(), [])
    queue.ack('accept', [0])
    assert.deepEqual(queue.drain(), [6, 7])
    assert.equal(queue.partition.inFlight.startOffset, 8)
  })

  it('archives released records that compaction has removed (KAFKA-17351)', () => {
    const queue = new Queue('k'.repeat(6), 2)
    queue.ack('release', queue.take())
    for (const offset of [0, 1, 3]) queue.removed.add(offset)
    assert.deepEqual(queue.take(), [2, 4, 5])
    queue.ack('accept', [2, 4, 5])
    assert.equal(queue.partition.inFlight.startOffset, 6)
  })

  it('delivers the gaps of a loaded state (KAFKA-18494)', () => {
    const queue = new Queue('k'.repeat(8), 3)
    queue.take('a', 6)
    queue.ack('accept', [2, 4])
    queue.failOver()
    assert.deepEqual(queue.take(), [0, 1, 3, 5, 6, 7])
  })

  it('handles an expiry and a new log start during a write (KAFKA-18084, KAFKA-19476)', () => {
    const queue = new Queue('k'.repeat(6), 6)
    queue.take()
    queue.ack('release', [4])
    const slowWrite = queue.partition.takeChanges()
    queue.startOffset = 2
    queue.pass(30_000)
    assert.deepEqual(queue.take(), [2, 3, 4, 5])
    queue.ack('accept', [4])
    queue.store()
    queue.store(slowWrite)
    queue.failOver()
    assert.deepEqual(queue.take(), [2, 3, 5])
  })

  it('continues inside a batch at the in-flight limit (KAFKA-19808)', () => {
    const queue = new Queue('k'.repeat(250), 250, { inFlightMax: 100 })
    assert.deepEqual(queue.take(), range(0, 99))
    assert.deepEqual(queue.take('b'), [])
    queue.ack('accept', range(10, 19))
    assert.deepEqual(queue.take('b'), range(100, 109))
  })

  it('keeps retrying through an outage of any length, with a backoff, until a rejection', () => {
    const queue = new Queue('k', 1, { keepsRetrying: true })
    const waits: number[] = []
    for (let failures = 0; failures < 16; failures++) {
      let waitedMs = 0
      for (; queue.take().length === 0; waitedMs += 1000) {
        assert.ok(waitedMs < 300_000, 'the record is delivered again')
        queue.pass(1000)
      }
      waits.push(waitedMs / 1000)
      if (failures % 2 === 0) queue.ack('release', [0])
      else queue.partition.releaseAll('a', false)
      queue.store()
      if (failures % 3 === 0) queue.failOver()
    }
    assert.deepEqual(waits, [0, 0, 0, 0, 0, 1, 2, 4, 8, 16, 32, 64, 128, 256, 300, 300])
    // The stored delivery count has 16 bits.
    for (let failures = 0; failures < 33_000; failures++) {
      queue.pass(300_000)
      queue.ack('release', queue.take())
    }
    queue.store()
    queue.failOver()
    queue.pass(300_000)
    assert.deepEqual(queue.take(), [0])
    queue.ack('reject', [0])
    assert.equal(queue.partition.inFlight.startOffset, 1)
  })

  it('delivers whole batches after an outage, and isolates only what may have crashed', () => {
    const queue = new Queue('k'.repeat(100), 100, { keepsRetrying: true })
    for (let failures = 0; failures < 10; failures++) {
      assert.deepEqual(queue.take(), range(0, 99))
      queue.ack('release', range(0, 99))
      queue.store()
      if (failures % 2 === 0) queue.failOver()
      queue.pass(300_000)
    }
    assert.equal(queue.take().length, 100)
    queue.partition.releaseAll('a', false)
    queue.pass(300_000)
    assert.deepEqual(queue.take(), [0])
  })

  it('gives up on an interrupted record only if it was processed alone', () => {
    const queue = new Queue('kk', 1, { deliveryLimit: 2, spareDeliveries: 3 })
    const { inFlight } = queue.partition
    queue.ack('release', queue.take())
    assert.deepEqual([queue.take(), queue.take()], [[0], [1]])
    queue.partition.onForgotten('a')
    queue.partition.releaseAll('a', false)
    assert.deepEqual([queue.take(), queue.take(), queue.take('b')], [[0], [], [1]])
    queue.partition.onForgotten('a')
    queue.pass(30_000)
    assert.equal(inFlight.startOffset, 1)
    for (const isOrderly of [true, false]) {
      assert.deepEqual(queue.take(), [1])
      queue.partition.releaseAll('a', isOrderly)
    }
    assert.equal(inFlight.startOffset, 2, 'the spare deliveries are used up')
  })

  it('archives only the record that crashes its worker (KAFKA-17541, KAFKA-19972)', () => {
    const queue = new Queue('k'.repeat(20), 20)
    const accepted: number[] = []
    for (let round = 0; round < 100; round++) {
      const held: number[] = []
      for (let taken = queue.take(); taken.length > 0; taken = queue.take()) held.push(...taken)
      if (held.includes(7)) queue.partition.releaseAll('a', false)
      else if (queue.ack('accept', held) === undefined) accepted.push(...held)
    }
    assert.deepEqual(
      accepted,
      range(0, 19).filter((offset) => offset !== 7),
    )
    assert.equal(queue.partition.inFlight.startOffset, 20)
  })
})
