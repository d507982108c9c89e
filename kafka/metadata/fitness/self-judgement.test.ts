import assert from 'node:assert/strict'
import { CUT_OFF_AFTER_MS, HANG_MS } from '../../../base/timings.ts'
import { failuresOf, observationsOf, type Scene } from '../testing/observations.ts'
import { isStale, judgeContact, type PeerContact } from './self-judgement.ts'

/** Node 0 judges itself, and node 1 was the controller. */
function contact(others: PeerContact[], silentMs = CUT_OFF_AFTER_MS) {
  const all = ['connected' as const, ...others]
  const voters = all.map((_, nodeId) => ({ nodeId }))
  return judgeContact(silentMs, { leaderId: 1, voters }, (id) => all[id]!)
}

const stale = (scene: Scene, leaseExpiredMs: number, diskWaitMs = 0) =>
  isStale(2, observationsOf(scene).image, { leaseExpiredMs, diskWaitMs })

describe('kafka/metadata/fitness/self-judgement', () => {
  it('keeps its clients during an election, and under a slow controller', () => {
    assert.equal(contact(['unreachable', 'unreachable'], CUT_OFF_AFTER_MS - 1), 'current')
    assert.equal(contact(['connected', 'unreachable']), 'current')
  })

  it('is cut off only if a failed link may hide a majority', () => {
    assert.equal(contact(['unreachable', 'exited']), 'cut-off')
    assert.equal(contact(['connecting', 'exited']), 'no-quorum')
    assert.equal(contact(['unreachable', 'exited', 'exited']), 'no-quorum')
  })

  it('is stale once its lease is long expired, unless it is still needed', () => {
    assert.deepEqual([stale({}, HANG_MS), stale({}, HANG_MS + 1)], [false, true])
    const isrs = [[2], [1], [2, 1]]
    assert.deepEqual(
      isrs.map((isr) => stale({ isr }, 2 * HANG_MS)),
      [false, true, true],
    )
    const failure = failuresOf('1>2')[0]!
    const demotion = { cause: 'link', failure, brokerEpoch: 1, probationMs: 1 } as const
    assert.equal(stale({ demoted: { 2: demotion } }, 2 * HANG_MS), false)
  })

  it('is stale as soon as its lease expires on a hung disk, even as the only replica', () => {
    assert.equal(stale({ isr: [2] }, 0, HANG_MS), false)
    assert.equal(stale({ isr: [2] }, 1, HANG_MS), true)
  })
})
