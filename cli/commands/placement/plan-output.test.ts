import assert from 'node:assert/strict'
import { silenceOutput } from '../../testing/silence.ts'
import { printPlan } from './plan-output.ts'

describe('cli/commands/placement/plan-output', () => {
  const printed = silenceOutput()

  it('does not call a withdrawn move or a removed replica a change of leader', () => {
    const moves = [
      { from: [1, 2], earlierTo: [1, 2], to: [3, 4] },
      { from: [1, 2], earlierTo: [1, 3], to: [1, 2] },
      { from: [1, 2], earlierTo: [1, 2], to: [1] },
    ].map((move, partition) => ({ topic: 'orders', partition, sizeBytes: 1, ...move }))
    const plan = { isSupported: true, obstacle: '', moves, nodes: [], omittedCount: 0, stuck: [] }
    printPlan(plan, 1000, 'json')
    const status = printed().split('\n').at(-2)!
    assert.deepEqual(status.match(/\d+ (moves|replicas)/g), ['3 moves', '2 replicas', '2 moves'])
    assert.doesNotMatch(status, /leader/)
  })
})
