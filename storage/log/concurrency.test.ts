import assert from 'node:assert/strict'
import { Lock, SharedWork } from './concurrency.ts'

describe('storage/log/concurrency: SharedWork', () => {
  it('shares one further run among the calls that arrive during a run', async () => {
    const ends: (() => void)[] = []
    let runs = 0
    const work = new SharedWork(() => {
      runs++
      return new Promise((resolve) => ends.push(resolve))
    })
    const first = work.request()
    const second = work.request()
    assert.equal(work.request(), second)
    assert.equal(runs, 1)
    ends[0]!()
    await first
    await new Promise((resolve) => setImmediate(resolve))
    assert.equal(runs, 2, 'what was asked meanwhile is not served by a run that began before')
    ends[1]!()
    await second
    assert.equal(work.current, undefined)
  })

  it('reports a failure only to the callers of that run', async () => {
    let runs = 0
    const work = new SharedWork(async () => {
      if (++runs === 1) throw new Error('the first')
    })
    const first = work.request()
    const second = work.request()
    await assert.rejects(first, /the first/)
    await second
  })
})

describe('storage/log/concurrency: Lock', () => {
  it('runs one operation at a time, even with many waiters', async () => {
    const lock = new Lock()
    let running = 0
    const order: number[] = []
    const operation = (i: number) => async () => {
      assert.equal(++running, 1)
      for (let turn = 0; turn < i; turn++) await Promise.resolve()
      order.push(i)
      running--
      if (i === 3) throw new Error('three')
      return i
    }
    const all = [5, 1, 3, 0, 4].map((i) => lock.run(operation(i)))
    const results = await Promise.allSettled(all)
    assert.deepEqual(
      results.map((result) => (result.status === 'fulfilled' ? result.value : 'failed')),
      [5, 1, 'failed', 0, 4],
    )
    assert.deepEqual(order.toSorted(), [0, 1, 3, 4, 5])
    await lock.settled()
    assert.ok(!lock.isBusy)
  })
})
