import assert from 'node:assert/strict'
import type { Entry } from '../checkers/history.ts'
import { faultAt, sendAt } from '../checkers/testing/entries.ts'
import { checkedFaultCount, stalls } from './progress.ts'

const stalled = (...history: Entry[]) =>
  stalls([...history, faultAt('load ends', 40_000)], (name) => name !== 'pause-all').map(
    ({ message }) => /cluster|t-\d/.exec(message)![0],
  )

describe('chaos-tests/cluster/progress', () => {
  it('fails a cluster that only waits for a tolerable fault to end', () => {
    assert.deepEqual(stalled(faultAt('cut', 0, 5000), sendAt(1, 9), sendAt(10, 5050)), ['cluster'])
    assert.deepEqual(stalled(faultAt('pause', 0, 5000), sendAt(10, 1500)), [])
  })

  it('fails one partition that stalls at the start or the end, while another works', () => {
    const other = Array.from({ length: 40 }, (_, at) =>
      sendAt(at * 1000, at * 1000 + 5, { partition: 1 }),
    )
    const history = [faultAt('cut', 0, 40_000), ...other]
    assert.deepEqual(stalled(...history, sendAt(0, 30_000)), ['t-0'])
    assert.deepEqual(stalled(...history, sendAt(0, 5), sendAt(6, undefined)), ['t-0'])
  })

  it('fails a partition that waits for its silent leader to return', () => {
    const sends = [sendAt(10, 5050), sendAt(10, 2000, { partition: 1 })]
    assert.deepEqual(stalled(faultAt('pause', 0, 5000), ...sends), ['t-0'])
    assert.deepEqual(stalled(faultAt('bandwidth', 0, 5000), ...sends), [])
  })

  it('counts a fault as checked only if a stall throughout it would fail', () => {
    for (const name of ['pause', 'pause-all']) {
      for (const forMs of [1000, 4500, 4501, 9000]) {
        const history = [faultAt(name, 0, forMs), sendAt(0, forMs)]
        const count = checkedFaultCount(history, (one) => one !== 'pause-all')
        assert.equal(count, Math.min(1, stalled(...history).length), `${name} for ${forMs} ms`)
      }
    }
  })

  it('allows for a slow start before the first fault', () => {
    assert.deepEqual(stalled(sendAt(0, 20_000), faultAt('kill', 21_000, 1000)), [])
  })

  it('excuses an outage only for as long as it lasts', () => {
    assert.deepEqual(stalled(faultAt('pause-all', 0, 20_000), sendAt(0, 22_000)), [])
    assert.deepEqual(stalled(faultAt('pause-all', 0, 20_000), sendAt(0, 32_000)), ['t-0'])
  })
})
