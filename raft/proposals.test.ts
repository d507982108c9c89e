import assert from 'node:assert/strict'
import { Proposals } from './proposals.ts'

describe('raft/proposals', () => {
  it('does not confirm a proposal when an entry of a later term takes its offset', async () => {
    const proposals = new Proposals()
    const proposal = proposals.add(5, 1, 0)
    proposals.applied(5, 3, () => {})
    proposals.failBefore(3, 'the leader changed')
    await assert.rejects(proposal, /the leader changed/)
  })
})
