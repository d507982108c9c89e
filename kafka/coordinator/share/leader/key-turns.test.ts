import assert from 'node:assert/strict'
import { FENCED_STATE_EPOCH } from '../../../../base/wire/errors.ts'
import { RESET, WRITE } from '../operations.ts'
import { KEYS_MAX } from './keyed-backlog.ts'
import { budgetOfMib, ORDERED, Queue, range } from './testing/queue-fixture.ts'

const KEYED = { isKeyed: true }
const takeOne = (queue: Queue) => queue.take('a', 1, true)

describe('coordinator/share/key-turns', () => {
  it('gives the next slot to a new key, behind any backlog', () => {
    const queue = new Queue('s'.repeat(100_000), 1000, KEYED)
    assert.deepEqual(queue.take('a', 3), [0, 1, 2])
    queue.keys.push('a', 'a', 'b')
    queue.scan()
    const turns = range(1, 6).flatMap(() => takeOne(queue))
    assert.deepEqual(turns, [100_000, 3, 100_002, 100_001, 4, 5])
  })

  it('keeps the order of the log in a plain share group', () => {
    const queue = new Queue('sssa', 1)
    assert.deepEqual(queue.take('a', 2), [0, 1])
    queue.store()
    assert.deepEqual(queue.stored.keyStates, [])
  })

  it('stores one position for a key, however its records lie between finished ones', () => {
    const queue = new Queue('sa'.repeat(60_000), 1000, { isKeyed: true, keyConcurrency: 500 })
    let held = 0
    for (let taken = queue.take(); taken.length > 0; taken = queue.take()) {
      const others = taken.filter((offset) => offset % 2 === 1)
      held += taken.length - others.length
      queue.ack('accept', others)
    }
    const { batches, keyStates, startOffset, finishedCount } = queue.stored
    assert.deepEqual([held, batches.length, keyStates[0]!.keys.length], [500, 500, 1])
    assert.deepEqual([startOffset, finishedCount], [0, 60_000])
  })

  it('serves other keys after a failover before it has read the backlog again', () => {
    const queue = new Queue(`${'s'.repeat(50_000)}a`, 100, ORDERED)
    assert.deepEqual(queue.take('slow', 1, true), [0])
    assert.deepEqual(queue.drain(), [50_000])
    queue.failOver()
    queue.keys.push('s', 'a')
    queue.reads = 3
    queue.partition.scanKeys(queue)
    queue.reads = 2
    const budget = { isStrict: true, records: 9, bytes: 9, isUnused: true, keepsLocks: false }
    const { acquired } = queue.partition.acquire(queue, {
      ...budget,
      memberId: 'a',
      holdsSuspect: () => false,
    })
    assert.deepEqual(
      acquired.map((one) => one.firstOffset),
      [0, 50_002],
    )
  })

  it('reads no finished records after a failover once it has found the waiting ones', () => {
    const queue = new Queue(`ss${'-'.repeat(5000)}`, 10, ORDERED)
    assert.deepEqual(queue.take('slow', 1, true), [0])
    for (let taken = queue.take(); taken.length > 0; taken = queue.take())
      queue.ack('accept', taken)
    queue.failOver()
    queue.reads = 1000
    queue.scan()
    assert.ok(queue.reads > 990, `${1000 - queue.reads} batches were read`)
    assert.deepEqual(queue.drain(), [0, 1])
  })

  it("serves a key's backlog after a failover without reading from the old jobs of another", () => {
    const queue = new Queue(`ss${'-'.repeat(5000)}sbbb`, 10, ORDERED)
    assert.deepEqual(queue.take('slow', 1, true), [0])
    for (let taken = queue.take(); taken.length > 0; taken = queue.take()) {
      const others = taken.filter((offset) => queue.keys[offset] !== 'b')
      queue.ack('accept', others)
    }
    queue.ack('accept', [5003])
    queue.failOver()
    const taken = range(1, 3).flatMap(() => {
      queue.reads = 10
      queue.partition.scanKeys(queue)
      queue.reads = 3
      return queue.take()
    })
    assert.deepEqual(taken, [0, 5004])
  })

  it('leaves room for other keys when the records of one keep failing', () => {
    const queue = new Queue('s'.repeat(70_000), 1000, { ...KEYED, retryBackoffMs: 1000 })
    let failed = 0
    for (let taken = queue.take(); taken.length > 0; taken = queue.take()) {
      queue.partition.acknowledge('a', [
        { firstOffset: taken[0]!, lastOffset: taken.at(-1)!, type: 'release' },
      ])
      failed += taken.length
    }
    assert.deepEqual([failed, queue.partition.isWaitingFull], [50_000, true])
    queue.pass(1000)
    assert.deepEqual(takeOne(queue), [0])
    queue.keys.push('a')
    assert.deepEqual(takeOne(queue), [70_000])
  })

  it('serves a healthy key after failing keys have filled the room for retries', () => {
    const queue = new Queue('', 1000, { ...KEYED, retryBackoffMs: 1000 })
    for (const [at, count] of [50_000, 8400, 1400, 240, 40, 8, 2, 2].entries()) {
      for (let i = 0; i < count; i++) queue.keys.push(`down ${at}`)
      for (let taken = queue.take(); taken.length > 0; taken = queue.take()) {
        queue.partition.acknowledge('a', [
          { firstOffset: taken[0]!, lastOffset: taken.at(-1)!, type: 'release' },
        ])
      }
    }
    for (const failsOver of [false, true]) {
      if (failsOver) queue.failOver()
      const { length } = queue.keys
      queue.keys.push(...'aaa')
      assert.deepEqual(queue.drain(), range(length, length + 2))
    }
  })

  it('delivers in the order of the log beyond its limit on keys', () => {
    const queue = new Queue(range(1, KEYS_MAX + 10).map(String), 1000, KEYED)
    queue.scan()
    assert.deepEqual(
      [queue.partition.inFlight.endOffset, queue.partition.isWaitingFull],
      [KEYS_MAX, true],
    )
    assert.deepEqual(queue.drain(), range(0, KEYS_MAX + 9))
    assert.equal(queue.partition.isWaitingFull, false)
  })

  it('keeps the rate limits of more keys than can take turns, without an idle slot', () => {
    const keys = range(1, 70_000).map(String)
    const queue = new Queue(keys, 1000, { ...KEYED, keyRateLimit: 1, keyRateIntervalMs: 1000 })
    assert.equal(queue.drain().length, keys.length)
    queue.failOver()
    queue.keys.push('1', '30000', '70000', 'new')
    assert.deepEqual(queue.drain(), [70_003])
    queue.pass(1020)
    assert.deepEqual(queue.drain(), range(70_000, 70_002))
  })

  it("keeps a key's rate limit when the offsets are reset", () => {
    const queue = new Queue('aaab', 1, { ...KEYED, keyRateLimit: 1, keyRateIntervalMs: 1000 })
    assert.deepEqual(queue.drain(), [0, 3])
    queue.perform(RESET, { startOffset: 0 })
    queue.load()
    assert.deepEqual(queue.drain(), [])
    queue.pass(1020)
    assert.deepEqual(queue.drain(), [0, 3])
  })

  it('does not stall after a failover on permits for keys that were far from their turn', () => {
    const keys = range(1, KEYS_MAX + 10).map(String)
    const queue = new Queue(keys, 1000, { ...KEYED, keyRateLimit: 1, keyRateIntervalMs: 1e6 })
    queue.scan()
    const started: number[] = []
    for (let round = 0; round < 10; round++) {
      const taken = queue.take('a', 300, true)
      started.push(...taken)
      queue.ack('accept', taken)
      queue.store()
    }
    assert.deepEqual(started, range(0, started.length - 1))
    queue.failOver()
    const delayed = keys.length - started.length - queue.drain().length
    assert.ok(started.length > 0 && delayed <= 2000, `${delayed} keys are delayed`)
  })

  it('stalls visibly at its limit on past starts, until they leave a shortened interval', () => {
    const keys = range(1, 200).map(String)
    const queue = new Queue(keys, 10, { ...KEYED, keyRateLimit: 1, keyRateIntervalMs: 1e6 })
    queue.limit({ keys: 10, starts: 100 })
    const { length } = queue.drain()
    assert.deepEqual([length > 100 && length < 130, queue.partition.isStalled], [true, true])
    queue.configure({ keyRateIntervalMs: 1000 })
    assert.deepEqual(queue.drain(), [])
    queue.failOver()
    queue.pass(1020)
    assert.deepEqual([queue.drain(), queue.partition.isStalled], [range(length, 199), false])
  })

  it('divides the keys that a node can hold among its share-partitions', () => {
    const keys = range(1, KEYS_MAX).map(String)
    const queues = range(1, 8).map(() => new Queue(keys, 1000, KEYED))
    for (const queue of queues) {
      queue.scanBudget = queues[0]!.scanBudget
      queue.load()
      queue.scan()
    }
    const scanned = queues.map(({ partition }) => partition.inFlight.endOffset)
    assert.deepEqual(scanned, [50_000, 31_733, 15_866, 9520, 6346, 4533, 3400, 2644])
  })

  for (const [kind, keyCount, settings] of [
    ['a key each', 3000, KEYED],
    ['few keys', 3, KEYED],
    ['no turns', 3, {}],
  ] as const) {
    it(`keeps failing records with ${kind} within the memory of the node`, () => {
      const budget = budgetOfMib(4)
      const open = (count: number) => {
        const keys = range(1, count).map((at) => `${at % keyCount}`)
        const queue = new Queue(keys, 100, { ...settings, retryBackoffMs: 1e6 })
        queue.scanBudget = budget
        queue.load()
        return queue
      }
      const queues = range(1, 6).map(() => open(3000))
      for (const queue of [...queues, ...queues]) {
        for (let taken = queue.take('a', 50); taken.length > 0; taken = queue.take('a', 50)) {
          for (const offset of taken) {
            queue.timeMs++
            const release = { firstOffset: offset, lastOffset: offset, type: 'release' } as const
            queue.partition.acknowledge('a', [release])
          }
        }
        assert.ok(queue.partition.isWaitingFull)
        queue.failOver()
        queue.scan()
      }
      const ranges = queues.reduce((sum, one) => sum + one.partition.inFlight.ranges.length, 0)
      assert.ok(ranges < 3200 && budget.sizeBytes > 200 * ranges, `${ranges} records are open`)
      assert.equal(open(3).take().length, 3)
    })
  }

  it('runs all stored records after a failover to a node that cannot hold their keys', () => {
    const queue = new Queue(range(1, 500).map(String), 1000, { ...ORDERED, retryBackoffMs: 10 })
    queue.ack('release', queue.take())
    queue.limit({ keys: 20 })
    queue.pass(10)
    assert.deepEqual([queue.drain(20), queue.partition.isWaitingFull], [range(0, 19), true])
    assert.deepEqual(queue.drain(), range(20, 499))
  })

  it('ignores a repeated write, and rejects one that arrives after its successor', () => {
    const queue = new Queue('ab', 1, KEYED)
    queue.take()
    const first = queue.partition.takeChanges()
    queue.store(first)
    queue.store(first)
    queue.ack('accept', [1])
    assert.equal(queue.perform(WRITE, first).errorCode, FENCED_STATE_EPOCH)
    queue.load()
    assert.deepEqual(queue.take(), [0])
  })

  it('delivers the new records at the offsets that an unclean election has truncated', () => {
    const queue = new Queue('saaaaas', 1, ORDERED)
    assert.deepEqual(queue.take('slow', 1, true), [0])
    assert.deepEqual(queue.drain(4), [1, 2, 3, 4])
    queue.keys.length = 2
    queue.load()
    queue.keys.push(...'aab')
    assert.deepEqual(queue.take(), [0, 2, 4])
    queue.failOver()
    assert.deepEqual(queue.drain().sort(), [0, 2, 3, 4])
  })

  it('reports waiting records that were deleted while it had no leader', () => {
    const queue = new Queue('ssssassss', 1, ORDERED)
    assert.deepEqual(queue.take('slow', 1, true), [0])
    assert.deepEqual(queue.drain(), [4])
    queue.failOver()
    queue.startOffset = 7
    assert.deepEqual(queue.drain(), [7, 8])
    assert.equal(queue.probe.deleted, 6)
  })

  it('delays the first delivery', () => {
    const queue = new Queue('aab', 1, { ...KEYED, deliveryDelayMs: 500 })
    assert.deepEqual(queue.take(), [])
    queue.failOver()
    assert.deepEqual(queue.take(), [])
    queue.pass(500)
    assert.deepEqual(queue.take(), [0, 1, 2])
  })
})
