import assert from 'node:assert/strict'
import type { PlacementNode, PlacementState } from './layout.ts'
import { planVoters } from './voters.ts'

/** Each word is a node's rack, with an optional digit for its host. */
function nodesOf(text: string, states: Record<number, PlacementState> = {}): PlacementNode[] {
  return text.split(' ').map(([rack, host], at) => {
    return { id: at + 1, rack: rack!, host: host ?? null, state: states[at + 1] ?? 'available' }
  })
}

describe('kafka/metadata/placement/voters', () => {
  const spread = (nodes: PlacementNode[], ...voters: number[]) =>
    planVoters(nodes, { voters, count: voters.length, mayExchange: true })

  it('fills the quorum from new racks, then from new hosts, then with preferred nodes', () => {
    const fill = (text: string) =>
      planVoters(nodesOf(text), { voters: [1, 2], count: 3, preferred })
    const preferred = [4]
    assert.deepEqual(fill('a b a a c'), [1, 2, 5])
    assert.deepEqual(fill('a1 a2 a1 a2 a3'), [1, 2, 5])
    assert.deepEqual(fill('a b c c c'), [1, 2, 4])
    assert.deepEqual(fill('a b'), [1, 2])
  })

  it('exchanges a voter only for a running node that is safer', () => {
    assert.deepEqual(spread(nodesOf('a b c c a'), 1, 2, 5), [1, 2, 3])
    assert.deepEqual(spread(nodesOf('a b c c a', { 3: 'leaving' }), 1, 2, 5), [1, 2, 4])
    assert.deepEqual(spread(nodesOf('a a a b c'), 1, 2, 3), [1, 4, 5])
    assert.deepEqual(spread(nodesOf('a1 a1 a2 a2 a3 a3'), 1, 2, 3), [1, 3, 5])
    assert.deepEqual(spread(nodesOf('a b a b'), 1, 2, 3), [1, 2, 3])
    assert.deepEqual(spread(nodesOf('a b a c', { 4: 'down' }), 1, 2, 3), [1, 2, 3])
  })

  it('keeps dedicated controllers and unregistered voters', () => {
    const states = { 1: 'dedicated', 2: 'dedicated' } as const
    assert.deepEqual(spread(nodesOf('a a b c', states), 1, 2, 9), [1, 2, 9])
  })
})
