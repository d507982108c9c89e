import assert from 'node:assert/strict'
import { delay } from '../../base/clock.ts'
import { SimClock } from '../../base/sim/clock.ts'
import { Scheduler } from '../../base/sim/scheduler.ts'
import { ProducerPriority } from './producer-priority.ts'

const MEGABYTE = 1_000_000

/** Returns how long 100 transfers of 1 MB wait, if each follows an append and timers are late. */
async function waitedMs(appendBytes: number, lateMs: number): Promise<number> {
  const scheduler = new Scheduler()
  const clock = new SimClock(scheduler, { run: (act) => act() })
  let appendedBytes = 0
  const priority = new ProducerPriority({
    clock,
    appendedBytes: () => appendedBytes,
    sleep: (delayMs) => delay(clock, delayMs + lateMs),
  })
  const transfer = async () => {
    for (let count = 0; count < 100; count++) {
      appendedBytes += appendBytes
      await priority.admit(MEGABYTE)
    }
  }
  await scheduler.complete(transfer())
  return scheduler.nowMs
}

describe('storage/tier/producer-priority', () => {
  it('delays no transfer on a node without producers', async () => {
    assert.equal(await waitedMs(0, 10), 0)
  })

  it('lets transfers keep up with the producers on a busy node', async () => {
    assert.equal(await waitedMs(MEGABYTE, 10), 0)
  })

  it('moves a backlog at about 100 MB/s while the event loop has time to spare', async () => {
    const tookMs = await waitedMs(100, 0)
    assert.ok(tookMs > 900 && tookMs < 1200, `${tookMs} ms`)
  })

  it('slows a backlog down to about 20 MB/s while the event loop is late', async () => {
    const tookMs = await waitedMs(100, 3)
    assert.ok(tookMs > 4500 && tookMs < 5500, `${tookMs} ms`)
  })
})
