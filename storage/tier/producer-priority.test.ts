import assert from 'node:assert/strict'
import { delay } from '../../base/clock.ts'
import { SILENT } from '../../base/logger.ts'
import { SimClock } from '../../base/sim/clock.ts'
import { SimBucket } from '../../base/sim/object-store.ts'
import { SimRandom } from '../../base/sim/random.ts'
import { Scheduler } from '../../base/sim/scheduler.ts'
import { SEED } from '../../base/testing/test-run.ts'
import { Bucket } from './bucket.ts'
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

/**
 * Uploads a backlog in objects of 16 MB beside readers of 1 MB blocks, while every timer is late.
 * Rates are in MB/s.
 */
async function onBusyNode(appendRate: number, uploaders: number, readers: number) {
  const seconds = 20
  const scheduler = new Scheduler()
  const clock = new SimClock(scheduler)
  const after = clock.after.bind(clock)
  clock.after = (delayMs, act) => after(delayMs + 3, act)
  const random = new SimRandom(SEED)
  const bucket = new Bucket({
    store: new SimBucket('b', clock, random).connect(clock),
    prefix: '',
    clock,
    random,
    logger: SILENT,
    rateOf: () => Number.MAX_SAFE_INTEGER,
    appendedBytes: () => (scheduler.nowMs * appendRate * MEGABYTE) / 1000,
  })
  const moved = { copy: 0, fetch: 0 }
  const waitMsMax = { copy: 0, fetch: 0 }
  const transfer = async (direction: 'copy' | 'fetch', megabytes: number) => {
    while (scheduler.nowMs < seconds * 1000) {
      await delay(clock, 1)
      const askedMs = scheduler.nowMs
      await bucket.pace(direction, megabytes * MEGABYTE)
      waitMsMax[direction] = Math.max(waitMsMax[direction], scheduler.nowMs - askedMs)
      moved[direction] += megabytes
    }
  }
  const uploads = Array.from({ length: uploaders }, () => transfer('copy', 16))
  const reads = Array.from({ length: readers }, () => transfer('fetch', 1))
  await scheduler.complete(Promise.all([...uploads, ...reads]))
  return { uploadRate: moved.copy / seconds, readWaitMs: waitMsMax.fetch }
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

  for (const appendRate of [1, 15, 50, 200]) {
    it(`shrinks a backlog and serves reads beside producers of ${appendRate} MB/s`, async () => {
      for (const uploaders of [1, 4]) {
        for (const readers of [0, 1, 8]) {
          const { uploadRate, readWaitMs } = await onBusyNode(appendRate, uploaders, readers)
          const load = `${uploaders} uploaders, ${readers} readers`
          assert.ok(uploadRate > appendRate + 5, `${load}: ${uploadRate} MB/s`)
          assert.ok(readWaitMs < 500, `${load}: a read waited ${readWaitMs} ms`)
        }
      }
    })
  }
})
