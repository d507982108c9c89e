import assert from 'node:assert/strict'
import type { Message, VoteMessage } from './messages.ts'
import { directoryOf, Group } from './testing/group.ts'

/** Returns a request for member 3's vote in the next term, from a candidate with the same log. */
function requestOf(group: Group, from: number): VoteMessage {
  const { term, log } = group.get(3).core.state
  const { lastTerm, endOffset } = log
  const earlier = group.history.find((one): one is VoteMessage => one.type === 'vote')!
  const sender = { from, directoryId: directoryOf(from), term: term + 1, lastTerm, endOffset }
  return { ...earlier, ...sender, to: 3, voterDirectoryId: '' }
}

const refusalsOf = (messages: readonly Message[]): string[] =>
  messages.flatMap((one) => (one.type === 'vote-response' ? [one.refusal] : []))

describe('raft/voting', () => {
  let group: Group

  beforeEach(() => {
    group = new Group({ voters: [1, 2, 3] })
    group.elect(1)
  })

  it('votes again after the loss of its log once the new log lists it', () => {
    group.wipe(3, true)
    group.start(3)
    const ask = () => refusalsOf(group.responsesTo({ ...requestOf(group, 2), isPreVote: true }))
    assert.deepEqual(ask(), ['mute'])
    group.elapse(3000)
    assert.deepEqual(ask(), [''])
  })

  it("votes once per term, even if a second candidate has a copy of the first one's disk", () => {
    const request = requestOf(group, 2)
    const responses = [2, 1].flatMap((from) => group.responsesTo({ ...request, from }))
    assert.deepEqual(refusalsOf(responses), ['', 'stranger'])
  })

  it('defers one request each of at most eight candidates until the leader proves dead', () => {
    const claim = { isPreVote: true, isTransfer: false, deadLeaderId: 1 }
    for (const from of [4, 4, 5, 6, 7, 8, 9, 10, 11, 12]) {
      assert.deepEqual(group.responsesTo({ ...requestOf(group, from), ...claim }), [])
    }
    group.act(3, ({ core }) => core.peerIsDead(1))
    assert.deepEqual(
      group.network.map(({ to }) => to),
      [4, 5, 6, 7, 8, 9, 10, 11],
    )
  })
})
