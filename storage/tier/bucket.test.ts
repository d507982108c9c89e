import assert from 'node:assert/strict'
import { SILENT } from '../../base/logger.ts'
import { SimClock } from '../../base/sim/clock.ts'
import { SimBucket } from '../../base/sim/object-store.ts'
import { SimRandom } from '../../base/sim/random.ts'
import { Scheduler } from '../../base/sim/scheduler.ts'
import { seeds } from '../../base/testing/test-run.ts'
import { Bucket } from './bucket.ts'

const KEY = 'cluster/topic/object'
const HOUR_MS = 3_600_000

function stage(seed: number) {
  const [scheduler, random] = [new Scheduler(), new SimRandom(seed)]
  const clock = new SimClock(scheduler)
  const store = new SimBucket('b', clock, random)
  store.objects.set(KEY, Buffer.from('intact'))
  const bucket = new Bucket({
    store: store.connect(clock),
    prefix: '',
    clock,
    random,
    logger: SILENT,
    rateOf: () => Number.MAX_SAFE_INTEGER,
    appendedBytes: () => 0,
  })
  const run = <T>(operation: Promise<T>) => scheduler.complete(operation, HOUR_MS)
  return { scheduler, random, store, bucket, run, read: () => run(bucket.get(KEY, String)) }
}

describe('storage/tier/bucket', () => {
  it('outlasts the throttling of one prefix', async () => {
    for (const seed of seeds(50, 1)) {
      const { scheduler, random, store, bucket, read } = stage(seed)
      const untilMs = random.below(55_000)
      store.throttles = (key) => key.startsWith('cluster/topic/') && scheduler.nowMs < untilMs
      assert.equal(await read(), 'intact')
      assert.equal(bucket.failure, undefined)
    }
  })

  it('completes every operation while 40% of the requests are throttled', async () => {
    const { random, store, bucket, run, read } = stage(seeds(1, 1)[0]!)
    store.throttles = () => random.chance(0.4)
    for (let count = 0; count < 100; count++) await run(bucket.test('cluster/tests/'))
    store.forbidden.add(KEY)
    for (let count = 0; count < 20; count++) await assert.rejects(read(), { code: 'unreadable' })
  })

  it('blames lasting throttling on the store, and never on the object', async () => {
    const { store, bucket, run, read } = stage(1)
    store.throttles = (key) => key === KEY
    await assert.rejects(run(bucket.delete(KEY)), { code: 'throttled' })
    await assert.rejects(read(), { code: 'throttled' })
    assert.notEqual(bucket.failure, undefined)
    store.throttles = undefined
    assert.equal(await read(), 'intact')
    await run(bucket.delete(KEY))
    assert.equal(bucket.failure, undefined)
  })

  it('stops waiting for a throttled request when it is closed', async () => {
    const { scheduler, store, bucket } = stage(1)
    store.throttles = () => true
    const rejected = assert.rejects(bucket.get(KEY, String))
    await scheduler.runFor(20_000)
    bucket.close()
    await scheduler.complete(rejected, 1)
  })
})
