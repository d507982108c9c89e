import assert from 'node:assert/strict'
import { NEWCOMER_MS, REPORT_AGE_MS, SILENCE_MS } from '../../../base/timings.ts'
import { delaysOf, observationsOf } from '../testing/observations.ts'
import { brokerRecord, imageOf } from '../testing/records.ts'
import { Observer } from './observer.ts'

function start(nodeId = 1) {
  const { image, settings } = observationsOf({})
  const clock = { nowMs: 0, monotonicMs: () => clock.nowMs }
  const quorum = { image, voters: [] }
  const ownDelays = () => delaysOf(1, 500)
  const observer = new Observer({ nodeId, clock, quorum, settings: () => settings, ownDelays })
  observer.begin()
  const at = (nowMs: number) => {
    clock.nowMs = nowMs
    const seen = observer.observe()
    return { ...seen, reporting: [...seen.reports.keys()].sort() }
  }
  return { observer, quorum, at }
}

describe('kafka/metadata/fitness/observer', () => {
  it('keeps the recent reports of registered processes that are running', () => {
    const { observer, at } = start()
    for (const id of [2, 3]) observer.onReport(id, 1, delaysOf(1))
    observer.onReport(2, 0, delaysOf(1))
    observer.liveness.died({ id: 3, epoch: 1 }, 0)
    assert.deepEqual([at(0).reporting, at(0).gone], [[1, 2], [3]])
    assert.deepEqual(at(REPORT_AGE_MS).reporting, [1])
    assert.ok(at(SILENCE_MS + 1).gone.includes(2))
    assert.deepEqual(start(4).at(0).reporting, [])
  })

  it('takes only a broker that has just registered for a newcomer', () => {
    const { quorum, at } = start()
    quorum.image = imageOf([brokerRecord(2, 9)], quorum.image)
    assert.deepEqual([at(0).newcomers, at(NEWCOMER_MS).newcomers], [[2], []])
  })

  it('stretches the sessions only while most nodes stall', () => {
    for (const loopMs of [0, 500]) {
      const { observer, at } = start()
      observer.onReport(2, 1, delaysOf(1, loopMs))
      assert.equal(at(0).liveness.isAlive({ id: 3, epoch: 1 }, 2000), loopMs > 0)
    }
  })
})
