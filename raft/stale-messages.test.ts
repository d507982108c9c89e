/** The network may deliver any message again at any later time. */
import assert from 'node:assert/strict'
import type { Message, MessageType } from './messages.ts'
import { isSameSnapshot } from './sender.ts'
import { Group } from './testing/group.ts'

function sent<T extends MessageType>(group: Group, type: T): Extract<Message, { type: T }>[] {
  return group.history.filter((one): one is Extract<Message, { type: T }> => one.type === type)
}

/** Commits entries that member 3 misses, and replaces them with a snapshot on leader 1. */
function leaveBehind(group: Group): void {
  group.isolate(3)
  for (const text of ['one', 'two', 'three']) group.propose(1, text)
  group.elapse(400)
  group.act(1, (member) => member.snapshot())
  group.heal()
}

describe('raft: stale messages', () => {
  it('a vote from an earlier term does not elect a leader', () => {
    const group = new Group({ voters: [1, 2, 3] })
    group.campaign(1)
    for (let term = 2; term <= 4; term++) {
      for (const request of group.network.splice(0)) group.step(request)
      group.drop()
      group.campaign(1)
      for (const vote of sent(group, 'vote-response')) group.step(vote)
      assert.deepEqual([group.get(1).core.role, group.get(1).core.state.term], ['candidate', term])
    }
    group.deliver()
    assert.equal(group.get(1).core.role, 'leader')
  })

  it('a pre-vote for an earlier term does not start an election', () => {
    const group = new Group({ voters: [1, 2, 3] })
    group.elapse(2000)
    const { core, id } = group.leader()
    const { term } = core.state
    group.isolate(id)
    group.elapse(3000)
    group.heal()
    const votes = sent(group, 'vote-response').filter(({ to }) => to === id)
    assert.ok(votes.some(({ isPreVote, isGranted }) => isPreVote && isGranted))
    for (const vote of votes) group.step(vote)
    assert.deepEqual([core.isPreCandidate, core.state.term], [true, term])
  })

  it('a delayed rejection does not revoke a vote', () => {
    const group = new Group({ voters: [1, 2, 3, 4, 5] })
    group.campaign(1)
    for (const request of group.network.splice(0)) group.step(request)
    const [first, second] = sent(group, 'vote-response')
    group.step(first!)
    group.step({ ...first!, isGranted: false, refusal: 'mute' })
    group.step(second!)
    assert.equal(group.get(1).core.role, 'leader')
  })

  it('a member ignores its own messages', () => {
    const group = new Group({ voters: [1, 2, 3] })
    group.elect(1)
    for (const message of [...group.history]) {
      assert.deepEqual(group.responsesTo({ ...message, to: message.from }), [])
    }
  })

  it('a response from an earlier term gets no response', () => {
    const group = new Group({ voters: [1, 2, 3] })
    group.elect(1)
    const responses = group.history.filter(({ type }) => type.endsWith('-response'))
    group.elect(2)
    for (const response of responses) assert.deepEqual(group.responsesTo(response), [])
  })

  it('a repeated response causes no retransmission at any step of catching up', () => {
    const logs = { 1: [1, 3, 3, 5, 5], 2: [1, 3], 3: [1, 2, 2, 4, 4, 4] }
    const group = new Group({ voters: [1, 2, 3], logs, timing: { snapshotPartBytes: 8 } })
    const seen: Message[] = []
    const deliverAndRepeat = (): void => {
      const before = group.history.length
      while (group.network.length > 0) {
        const message = group.network.shift()!
        group.step(message)
        if (message.type === 'append-response' && message.isRejected) seen.push(message)
        for (const old of seen) {
          // While entries are pipelined, an old rejection looks like the sign of a lost one.
          const isPipelining = group.get(1).core.leader!.sender.get(old.from)!.sentMessages > 0
          if (!isPipelining) assert.deepEqual(group.responsesTo(old), [])
        }
      }
      assert.equal(group.get(3).core.state.log.commit, group.get(1).core.state.log.commit)
      seen.push(...group.history.slice(before).filter(({ type }) => type === 'snapshot-response'))
    }
    group.campaign(1)
    deliverAndRepeat()
    for (let round = 0; round < 2; round++) {
      leaveBehind(group)
      group.elapse(150, false)
      deliverAndRepeat()
    }
    assert.equal(new Set(seen.map(({ type }) => type)).size, 2)
  })

  it('a follower acknowledges an append that its snapshot already covers', () => {
    const group = new Group({ voters: [1, 2, 3] })
    group.elect(1)
    leaveBehind(group)
    group.elapse(300)
    const { commit } = group.get(3).core.state.log
    for (const append of sent(group, 'append').filter(({ to }) => to === 3)) {
      const [response] = group.responsesTo(append)
      assert.ok(response?.type === 'append-response')
      assert.deepEqual([response.isRejected, response.match], [false, commit])
    }
  })

  it('only a heartbeat that was sent after a read confirms that read', () => {
    const group = new Group({ voters: [1, 2, 3] })
    const { reads } = group.elect(1)
    const rounds = [1, 2, 3].map((context) => {
      group.act(1, ({ core }) => core.readIndex(context))
      return group.network.splice(0)
    })
    group.act(1, ({ core }) => core.readIndex(4, true))
    for (const [at, heartbeats] of rounds.entries()) {
      for (const old of sent(group, 'heartbeat-response')) group.step(old)
      assert.equal(reads.length, at)
      group.network = heartbeats
      group.deliver()
      assert.equal(reads.length, at + 1)
    }
  })

  it('a restarted member does not vote again in the term of its last entry', () => {
    const group = new Group({ voters: [1, 2, 3] })
    group.elect(1)
    group.restart(3)
    const request = {
      ...sent(group, 'vote')[1]!,
      from: 2,
      directoryId: 'dir-2',
      lastTerm: 1,
      endOffset: 1,
    }
    group.step(request)
    assert.equal(sent(group, 'vote-response').at(-1)?.refusal, 'voted')
  })

  it('a report that the leader is dead does not apply to its next term', () => {
    const group = new Group({ voters: [1, 2, 3] })
    group.elect(1)
    group.act(2, ({ core }) => core.peerIsDead(1))
    group.restart(1)
    group.elect(1)
    assert.equal(group.get(2).core.state.leaderId, 1)
  })

  it('a snapshot is not installed if a delayed append has just committed the same entries', () => {
    for (const isChunkStored of [false, true]) {
      const group = new Group({ voters: [1, 2, 3] })
      group.elect(1)
      const { entries } = group.get(2).storage
      leaveBehind(group)
      group.elapse(150, false)
      while (group.network[0]!.type !== 'snapshot') group.step(group.network.shift()!)
      const chunk = sent(group, 'snapshot').at(-1)!
      const append = {
        ...sent(group, 'append').find(({ to }) => to === 3)!,
        prevEnd: 1,
        prevTerm: 1,
        entries: entries.slice(1),
      }
      group.step(append)
      group.act(3, ({ core }) => {
        core.step(chunk)
        if (isChunkStored) core.received(chunk, chunk.snapshot.sizeBytes)
        core.step({ ...append, commit: chunk.snapshot.endOffset })
      })
      assert.deepEqual(group.get(3).applied, ['one', 'two', 'three'])
    }
  })

  it('a snapshot differs from an earlier one if any field does', () => {
    const id = { endOffset: 1, term: 1, sizeBytes: 1, checksum: 1 }
    for (const key of Object.keys(id)) assert.equal(isSameSnapshot({ ...id, [key]: 2 }, id), false)
  })

  it('a follower keeps the entries after a snapshot whose last entry it already has', () => {
    for (const isChunkFirst of [false, true]) {
      const group = new Group({ voters: [1, 2, 3] })
      group.elect(1)
      leaveBehind(group)
      group.elapse(150, false)
      while (group.network[0]!.type !== 'snapshot') group.step(group.network.shift()!)
      const chunk = sent(group, 'snapshot').at(-1)!
      group.isolate(3)
      group.propose(1, 'four')
      group.deliver()
      const entries = group.get(2).allEntries().slice(1)
      const first = sent(group, 'append').find(({ to }) => to === 3)!
      group.act(3, ({ core, storage }) => {
        if (isChunkFirst) {
          storage.receive(chunk.snapshot, 0, chunk.data)
          core.received(chunk, chunk.snapshot.sizeBytes)
        }
        core.step({ ...first, prevEnd: 1, prevTerm: 1, entries })
      })
      group.heal()
      const [response] = group.responsesTo(chunk)
      assert.deepEqual(group.get(3).applied, ['one', 'two', 'three'])
      assert.deepEqual(group.get(3).allEntries().slice(1), entries)
      assert.equal(response?.type, 'append-response')
    }
  })

  it("a delayed pre-vote rejection does not end a leader's lease", () => {
    for (const to of [1, 2]) {
      const group = new Group({ voters: [1, 2, 3] })
      group.elect(1)
      const vote = sent(group, 'vote-response').find(({ from }) => from === 3)!
      group.step({ ...vote, to, term: 5, isPreVote: true, isGranted: false, refusal: 'term' })
      assert.equal(group.get(to).core.state.leaderId, 1)
    }
  })

  it("a new leader knows whether its predecessor's lease may still be running", () => {
    const cases: Record<string, (group: Group) => unknown> = {
      'late timeout-now': () => {},
      'restarted voter': (group) => group.restart(2),
      'vote of the predecessor': () => {},
      'restarted candidate': (group) => {
        group.elapse(1000)
        group.restart(3)
      },
      expired: (group) => group.elapse(1000),
    }
    for (const [name, prepare] of Object.entries(cases)) {
      const group = new Group({ voters: [1, 2, 3] })
      group.elect(1)
      group.isolate(3)
      group.elapse(3000)
      group.isolate(1)
      prepare(group)
      group.drop()
      group.heal()
      group.isolate(name === 'vote of the predecessor' ? 2 : 1)
      assert.equal(group.elect(3).core.leader!.overlapsLease, name !== 'expired', name)
    }
  })
})
