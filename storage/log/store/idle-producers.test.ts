import assert from 'node:assert/strict'
import { SimClock } from '../../../base/sim/clock.ts'
import { Scheduler } from '../../../base/sim/scheduler.ts'
import { finish } from '../../../base/slices.ts'
import { Producers } from '../producers/producer-state.ts'
import { IdleProducers } from './idle-producers.ts'

/** Producer N of each log was last active at second N. Producer 0 has an open transaction. */
function setUp(...counts: number[]) {
  const logs = counts.map((count) => {
    const producers = new Producers()
    for (let id = 0; id < count; id++) {
      const batch = { producerId: id, producerEpoch: 0, baseSequence: 0, lastOffsetDelta: 0 }
      producers.replay(
        { ...batch, maxTimestampMs: 0, isTransactional: id === 0 },
        id,
        id,
        id * 1000,
      )
    }
    const expireProducers = async (toMs = 0) => void finish(producers.expire(toMs))
    return { producers, upkeep: { expireProducers } }
  })
  const subject = new IdleProducers({
    clock: new SimClock(new Scheduler()),
    async maintain(visit) {
      for (const log of logs) await visit(log)
    },
    nowMs: () => 3_000_000,
    sizeDivisor: 1,
  })
  const idle = {
    forget: (excessBytes: number, retryMs: number) => subject.forget(logs, excessBytes, retryMs),
    get sizeBytes() {
      return logs.reduce((sum, { producers }) => sum + producers.sizeBytes, 0)
    },
  }
  return { idle, logs, oldest: () => logs.map(({ producers }) => producers.idleSinceMs / 1000) }
}

describe('idle producers', () => {
  it('are kept while there is enough memory', async () => {
    const { idle, oldest } = setUp(3000)
    await idle.forget(0, 600_000)
    assert.deepEqual(oldest(), [1])
  })

  it('are packed before any is forgotten, even if they are few and may retry', async () => {
    const { idle, logs } = setUp(50)
    const { producers } = logs[0]!
    for (let id = 1; id < 50; id++) {
      const batch = { producerId: id, producerEpoch: 0, baseSequence: 1, lastOffsetDelta: 0 }
      producers.replay({ ...batch, maxTimestampMs: 0, isTransactional: false }, 50, 50, 3_000_000)
    }
    const { sizeBytes } = idle
    await idle.forget(1, 600_000)
    assert.ok(idle.sizeBytes < sizeBytes / 3)
    assert.equal(producers.size, 50)
  })

  it('are forgotten oldest first, and only as far as needed', async () => {
    const { idle, oldest } = setUp(3000, 2000)
    const { sizeBytes } = idle
    await idle.forget(sizeBytes / 4, 600_000)
    assert.ok(idle.sizeBytes <= 0.75 * sizeBytes && idle.sizeBytes > 0.6 * sizeBytes)
    assert.equal(oldest()[0], oldest()[1])
  })

  it('are kept if they may retry, have an open transaction, or are few', async () => {
    const { idle, logs, oldest } = setUp(3000, 50)
    await idle.forget(Number.POSITIVE_INFINITY, 600_000)
    assert.deepEqual(oldest(), [2401, 1])
    assert.ok(logs[0]!.producers.has(0))
  })
})
