import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { SimClock } from '../../base/sim/clock.ts'
import { Scheduler } from '../../base/sim/scheduler.ts'
import { finish } from '../../base/slices.ts'
import type { Partition } from '../../replication/partition.ts'
import { Producers } from '../../storage/log/producers/producer-state.ts'
import { IdleProducers, keptCount } from './idle-producers.ts'

const IDLE_MS = 16_000

/** Producer N was last active N ms after producer 0, whose transaction is open. */
function setUp(...counts: number[]) {
  const scheduler = new Scheduler()
  const clock = new SimClock(scheduler)
  const partitions = counts.map((count, index) => {
    const producers = new Producers()
    for (let id = 0; id < count; id++) {
      const batch = { producerId: id, producerEpoch: 0, baseSequence: 0, lastOffsetDelta: 0 }
      const seenMs = clock.nowMs() - count + id
      producers.replay({ ...batch, maxTimestampMs: 0, isTransactional: id === 0 }, id, id, seenMs)
    }
    const expireProducers = async (toMs: number) => finish(producers.expire(toMs))
    const log = { producers, logEndOffset: count, upkeep: { expireProducers } }
    const lease = { isLongExpired: false }
    return {
      topic: `t${index}`,
      log,
      highWatermark: count,
      leaderId: 1,
      isr: [1, 2],
      minIsr: 2,
      lease,
    }
  })
  const all = partitions as unknown as Partition[]
  const sizeBytes = () => partitions.reduce((sum, { log }) => sum + log.producers.sizeBytes, 0)
  const idle = new IdleProducers(
    { clock },
    { all: () => all[Symbol.iterator]() as Generator<Partition> },
  )
  return {
    idle,
    partitions,
    sizes: () => partitions.map(({ log }) => log.producers.size),
    sizeBytes,
    async runFor(durationMs: number, maxBytes: number) {
      for (let ms = 0; ms < durationMs; ms += 1000) {
        await scheduler.runFor(1000)
        const crowded = all.filter(({ log }) => log.producers.size > idle.fewCount)
        await idle.sample(crowded, sizeBytes(), maxBytes, IDLE_MS)
      }
    },
  }
}

describe('idle producers', () => {
  it('are kept while they fit', async () => {
    const { idle, runFor, sizes, sizeBytes } = setUp(3000)
    await runFor(3 * IDLE_MS, sizeBytes())
    assert.deepEqual([sizes(), idle.isForgetting], [[3000], false])
  })

  it('are packed before any is forgotten', async () => {
    const { partitions, runFor, sizes, sizeBytes } = setUp(500)
    for (let id = 1; id < 500; id++) {
      const batch = { producerId: id, producerEpoch: 0, baseSequence: 1, lastOffsetDelta: 0 }
      const { producers } = partitions[0]!.log
      producers.replay({ ...batch, maxTimestampMs: 0, isTransactional: false }, 500, 500, 0)
    }
    const maxBytes = sizeBytes() / 3
    await runFor(3 * IDLE_MS, maxBytes)
    assert.ok(sizeBytes() < maxBytes)
    assert.deepEqual(sizes(), [500])
  })

  it('are forgotten oldest first, in the largest partitions, as far as needed', async () => {
    const { idle, partitions, runFor, sizes, sizeBytes } = setUp(30_000, 20_000, 3000)
    const maxBytes = sizeBytes() / 2
    await runFor(IDLE_MS + 3000, maxBytes)
    assert.ok(sizeBytes() <= maxBytes && sizeBytes() > 0.8 * maxBytes)
    const [first, second, fleet] = sizes()
    assert.ok(first! < 12_000 && second! < 12_000 && fleet === 3000, `${sizes()}`)
    const { producers } = partitions[0]!.log
    assert.deepEqual(
      [0, 1, 29_999].map((id) => producers.has(id)),
      [true, false, true],
    )
    assert.deepEqual([idle.forgottenCount, idle.isForgetting], [50_000 - first! - second!, true])
    await runFor(IDLE_MS + 1000, maxBytes)
    assert.equal(idle.isForgetting, false)
  })

  it('are kept in a small partition even if the large one cannot give way', async () => {
    const { partitions, runFor, sizes, sizeBytes } = setUp(30_000, 3000)
    partitions[0]!.isr = [1]
    await runFor(3 * IDLE_MS, sizeBytes() / 2)
    assert.deepEqual(sizes(), [30_000, 3000])
  })

  it('are kept in a small topic, even if the large one has fewer in each partition', async () => {
    const { partitions, runFor, sizes, sizeBytes } = setUp(3000, ...Array(50).fill(1000))
    for (const partition of partitions.slice(1)) partition.topic = 'careless'
    await runFor(2 * IDLE_MS, sizeBytes() / 2)
    const [fleet, ...careless] = sizes()
    assert.ok(fleet === 3000 && careless.every((size) => size < 500), `${sizes()}`)
  })

  it('are kept if they are few', async () => {
    const { runFor, sizes } = setUp(100)
    await runFor(3 * IDLE_MS, 1)
    assert.deepEqual(sizes(), [100])
  })

  for (const [outage, change] of Object.entries({
    'has too few in-sync replicas': { isr: [1] },
    'has no leader': { leaderId: -1 },
    'does not commit its records': { highWatermark: 0 },
    'is cut off from the controller': { lease: { isLongExpired: true } },
  })) {
    it(`are not idle while their partition ${outage}`, async () => {
      const { partitions, runFor, sizes } = setUp(3000)
      const healthy = { ...partitions[0] }
      for (let round = 0; round < 2; round++) {
        Object.assign(partitions[0]!, change)
        await runFor(3 * IDLE_MS, 1)
        Object.assign(partitions[0]!, healthy)
        await runFor(IDLE_MS / 2 - 1000, 1)
      }
      assert.deepEqual(sizes(), [3000])
      await runFor(4000, 1)
      assert.ok(sizes()[0]! <= 100)
    })
  }

  it('give up exactly the excess', async () => {
    const counts = fc.array(fc.nat(10_000), { minLength: 1 })
    const property = fc.property(counts, fc.nat(100), (all, percent) => {
      const excess = (all.reduce((sum, one) => sum + one) * percent) / 100
      const kept = keptCount(all, excess)
      const givenUp = all.reduce((sum, one) => sum + Math.max(0, one - kept), 0)
      assert.ok(Math.abs(givenUp - excess) < 0.001)
    })
    await fc.assert(property)
  })
})
