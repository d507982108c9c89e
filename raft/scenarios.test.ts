/** Tests of interactions between features that are also tested separately. */
import assert from 'node:assert/strict'
import { SimRandom } from '../base/sim/random.ts'
import { seeds } from '../base/testing/test-run.ts'
import { RaftCore } from './core.ts'
import type { Message } from './messages.ts'
import { DEFAULT_TIMING } from './options.ts'
import { directoryOf, Group, memberOf } from './testing/group.ts'
import { MemoryStorage, TEXT_CODEC } from './testing/memory-storage.ts'

const transfer = (group: Group, id: number, to: number) =>
  group.act(id, ({ core }) => core.transfer(to))
const change = (group: Group, id: number, ...voters: number[]) =>
  group.act(id, ({ core }) => core.changeVoters(voters.map(memberOf)))
const read = (group: Group, id: number, context: number) =>
  group.act(id, ({ core }) => core.readIndex(context))
const votersOf = (group: Group, id: number): number[] =>
  group.get(id).core.state.log.membership.voters.map(({ nodeId }) => nodeId)

function led(...learners: number[]): Group {
  const group = new Group({ voters: [1, 2, 3], learners })
  group.elect(1)
  group.propose(1, 'a')
  group.elapse(700)
  return group
}

describe('raft: slow fsyncs during an election', () => {
  /** Advances the clock while each member takes the given time to save a vote. */
  function elapseSaving(group: Group, durationMs: number, saveMs: (id: number) => number): void {
    const dueMs = new Map<number, number>()
    for (const member of group.members.values()) member.hold()
    for (let ms = 0; ms < durationMs; ms += 20) {
      group.elapse(20)
      for (const { id, heldVote } of group.members.values()) {
        if (heldVote !== undefined && !dueMs.has(id)) dueMs.set(id, ms + saveMs(id))
        if (ms < (dueMs.get(id) ?? 0)) continue
        dueMs.delete(id)
        group.act(id, (member) => member.store())
      }
    }
  }

  it('two survivors of three elect a leader however long they take to save a vote', () => {
    const delays = [0, 300, 800, 1400, 5000]
    for (const saveMs of delays.flatMap((one) => delays.map((other) => [one, other]))) {
      for (const start of ['silence', 'proof of death', 'split vote']) {
        const group = led()
        group.stop(1)
        for (const id of [2, 3]) {
          if (start === 'proof of death') group.act(id, ({ core }) => core.peerIsDead(1))
          if (start === 'split vote') group.campaign(id)
        }
        elapseSaving(group, 3000 + 4 * Math.max(...saveMs), (id) => saveMs[id - 2]!)
        assert.ok(group.leaderOrNone()?.core.leader?.isEstablished, `${start}, ${saveMs} ms`)
      }
    }
  })

  it('four survivors of five elect a leader, whichever two of them save votes slowly', () => {
    for (const saveMs of [400, 800, 1400, 3000]) {
      for (const slowBits of [0b0011, 0b0101, 0b0110, 0b1001, 0b1010, 0b1100]) {
        const group = new Group({ voters: [1, 2, 3, 4, 5] })
        group.elect(1)
        group.stop(1)
        elapseSaving(group, 3000 + 10 * saveMs, (id) => ((slowBits >> (id - 2)) & 1) * saveMs)
        assert.ok(group.leaderOrNone()?.core.leader?.isEstablished, `${slowBits}, ${saveMs} ms`)
      }
    }
  })

  it('a late vote does not count once the candidate has entered another term', () => {
    const group = new Group({ voters: [1, 2, 3] })
    group.campaign(1)
    const [late] = group.responsesTo(group.network[0]!)
    group.drop()
    group.elect(2)
    group.step(late!)
    assert.equal(group.get(1).core.role, 'follower')
  })

  it('a candidate does not lead if its own vote becomes durable after it has lost', () => {
    const group = new Group({ voters: [1, 2, 3] })
    group.get(1).hold()
    group.elapse(1100)
    assert.equal(group.get(1).core.role, 'candidate')
    group.elect(3)
    assert.equal(group.get(1).core.state.leaderId, 3)
    const { term } = group.leader().core.state
    group.get(1).isHeld = false
    group.act(1, (member) => member.store())
    group.elapse(500)
    assert.equal(group.get(1).core.role, 'follower')
    assert.equal(group.leader().core.state.term, term)
  })

  it('a leader commits entries that its followers have before its own fsync', () => {
    const group = led()
    group.get(1).hold()
    group.propose(1, 'b')
    group.deliver()
    for (const id of [2, 3]) assert.deepEqual(group.get(id).applied, ['a', 'b'])
    assert.deepEqual(group.get(1).applied, ['a', 'b'])
    assert.ok(group.get(1).core.state.log.durableEnd < group.get(1).core.state.log.commit)
  })

  it('a leader that loses unsynced committed entries gets them from the next leader', () => {
    const group = led()
    group.get(1).hold()
    group.propose(1, 'b')
    group.deliver()
    group.restart(1)
    group.elapse(4000)
    assert.notEqual(group.leader().id, 1)
    assert.deepEqual(group.get(1).applied, ['a', 'b'])
  })
})

describe('raft: elections', () => {
  it('candidates need both majorities during joint consensus', () => {
    const group = led(4, 5)
    change(group, 1, 1, 4, 5)
    for (const message of group.network.splice(0)) group.step(message)
    group.drop()
    // Every member has the joint configuration, so the new voters alone cannot elect a leader.
    for (const id of [1, 2, 3]) group.stop(id)
    group.elapse(5000)
    assert.equal(group.leaderOrNone(), undefined)
    group.start(2)
    group.elapse(4000)
    assert.equal(group.leaderOrNone(), undefined, 'one of three of the old list')
    group.start(3)
    group.elapse(6000)
    assert.ok(group.leader())
  })

  it('a learner with a higher term causes only one election', () => {
    const group = led(4)
    group.stop(4)
    group.start(4).storage.vote = { term: 9, voted: undefined }
    group.restart(4)
    const terms = new Set<number>()
    for (let i = 0; i < 100; i++) {
      group.elapse(100)
      const leader = group.leaderOrNone()
      if (leader !== undefined) terms.add(leader.core.state.term)
    }
    terms.delete(1)
    assert.deepEqual([...terms], [10])
    group.propose(group.leader().id, 'b')
    group.elapse(1000)
    assert.deepEqual(group.get(4).applied, ['a', 'b'])
  })

  it('election timeouts are spread between the minimum and the maximum', () => {
    const { electionTimeoutMinMs: min, electionTimeoutMaxMs: max } = DEFAULT_TIMING
    const tenths = new Set<number>()
    const voters = [1, 2, 3].map(memberOf)
    for (const seed of seeds(200)) {
      const core = new RaftCore(
        {
          member: memberOf(2),
          voters,
          mustBeListed: false,
          hadRecords: false,
          random: new SimRandom(seed),
          codec: TEXT_CODEC,
          storage: new MemoryStorage(),
          timing: DEFAULT_TIMING,
        },
        0,
      )
      const { nodeId: from, directoryId } = memberOf(1)
      const head = { from, directoryId, to: 2, term: 1 }
      core.step({ ...head, type: 'heartbeat', commit: 0, round: 1 })
      const waitMs = core.deadlineMs
      assert.ok(waitMs >= min && waitMs <= max, `${waitMs} ms`)
      tenths.add(Math.floor((10 * (waitMs - min)) / (max - min + 1)))
    }
    assert.equal(tenths.size, 10)
  })

  it('grants a repeated vote request from the same candidate', () => {
    const group = new Group({ voters: [1, 2, 3] })
    const ask = (from: number): Message => ({
      type: 'vote',
      from,
      directoryId: directoryOf(from),
      to: 1,
      term: 3,
      isPreVote: false,
      endOffset: 0,
      lastTerm: 0,
      isTransfer: false,
      deadLeaderId: -1,
      voterDirectoryId: '',
    })
    for (const from of [2, 2, 3, 2]) group.act(1, ({ core }) => core.step(ask(from)))
    const responses = group.network.filter((one) => one.type === 'vote-response')
    const granted = responses.map((one) => one.type === 'vote-response' && one.isGranted)
    assert.deepEqual(granted, [true, true, false, true])
  })
})

describe('raft: leadership transfer with concurrent events', () => {
  it('to a member that needs a snapshot first', () => {
    const group = led()
    group.isolate(3)
    for (const text of ['b', 'c', 'd']) group.propose(1, text)
    group.elapse(500)
    group.act(1, (member) => member.snapshot())
    group.heal()
    assert.equal(transfer(group, 1, 3), undefined)
    group.elapse(900)
    assert.equal(group.leader().id, 3)
    assert.match(group.get(3).applied.at(-1)!, /^snapshot/)
  })

  it('no change of voters begins meanwhile, and one in progress is finished by the next', () => {
    const group = led(4)
    group.stop(2)
    transfer(group, 1, 2)
    assert.match(change(group, 1, 1, 3)!, /transferring leadership/)
    group.elapse(1300)
    group.start(2)
    group.elapse(1000)
    const { id } = group.leader()
    assert.equal(change(group, id, 1, 2, 3, 4), undefined)
    transfer(group, id, id === 3 ? 2 : 3)
    group.elapse(3000)
    assert.notEqual(group.leader().id, id)
    assert.deepEqual(votersOf(group, group.leader().id), [1, 2, 3, 4])
    assert.equal(group.leader().core.state.log.membership.outgoing.length, 0)
  })

  it('ends with the term: a leader that is elected again takes proposals', () => {
    const group = led()
    group.cut(1, 3)
    group.propose(1, 'b')
    group.deliver()
    transfer(group, 1, 3)
    group.elect(2)
    group.heal()
    group.elapse(500)
    group.elect(1)
    assert.equal(group.propose(1, 'c'), undefined)
    group.elapse(500)
    assert.deepEqual(group.get(1).applied, ['a', 'b', 'c'])
  })

  it('transfers leadership and transfers it back', () => {
    const group = led()
    for (const [from, to] of [
      [1, 2],
      [2, 1],
      [1, 3],
    ] as const) {
      transfer(group, from, to)
      group.elapse(500)
      assert.equal(group.leader().id, to)
    }
    assert.equal(group.leader().core.state.term, 4)
  })

  it('a late timeout-now to the follower of another leader is harmless', () => {
    const group = led()
    const late: Message = {
      type: 'timeout-now',
      from: 1,
      directoryId: directoryOf(1),
      to: 2,
      term: 1,
    }
    group.elect(3)
    const { term } = group.leader().core.state
    for (let i = 0; i < 3; i++) group.step(late)
    group.elapse(500)
    assert.equal(group.leader().id, 3)
    assert.equal(group.leader().core.state.term, term)
  })
})

describe('raft: membership changes with concurrent events', () => {
  it('the remaining voters commit entries that waited for a removed one', () => {
    const group = new Group({ voters: [1, 2] })
    group.elect(1)
    group.elapse(700)
    change(group, 1, 1)
    group.propose(1, 'a')
    group.elapse(700)
    group.stop(2)
    group.propose(1, 'b')
    group.elapse(100)
    assert.deepEqual(group.get(1).applied, ['a', 'b'])
    assert.deepEqual(votersOf(group, 1), [1])
  })

  it('the next leader reverts a change that was not replicated', () => {
    const group = led(4)
    group.isolate(1)
    change(group, 1, 1, 4)
    assert.equal(group.get(1).core.state.log.membership.outgoing.length, 3)
    group.elapse(3000)
    group.heal()
    group.elapse(3000)
    for (const id of [1, 2, 3]) {
      assert.deepEqual(votersOf(group, id), [1, 2, 3])
      assert.equal(group.get(id).core.state.log.membership.outgoing.length, 0)
    }
  })

  it('a snapshot taken during joint consensus carries both voter sets', () => {
    const group = led(4, 5)
    change(group, 1, 1, 4, 5)
    for (let i = 0; i < 3; i++) for (const one of group.network.splice(0)) group.step(one)
    group.elapse(1500)
    group.act(group.leader().id, (member) => member.snapshot())
    group.wipe(2, true)
    group.start(2)
    group.elapse(3000)
    assert.deepEqual(votersOf(group, group.leader().id), [1, 4, 5])
    group.propose(group.leader().id, 'b')
    group.elapse(500)
    assert.deepEqual(group.get(4).applied.at(-1), 'b')
  })
})

describe('raft: reads and limits with concurrent events', () => {
  it('a read needs only a quorum, so a response from one follower is enough', () => {
    const group = led()
    group.cut(1, 3)
    read(group, 1, 1)
    group.deliver()
    assert.deepEqual(group.get(1).reads, [{ context: 1, offset: 2 }])
  })

  it('a read with a lost request or response never returns a wrong index', () => {
    const group = led()
    read(group, 2, 1)
    group.drop()
    group.propose(1, 'b')
    group.deliver()
    read(group, 2, 2)
    group.deliver()
    assert.deepEqual(group.get(2).reads, [{ context: 2, offset: 3 }])
  })

  it('a read needs both majorities during joint consensus', () => {
    const group = led(4, 5)
    change(group, 1, 1, 4, 5)
    for (const message of group.network.splice(0)) group.step(message)
    group.drop()
    group.cut(1, 2)
    group.cut(1, 3)
    read(group, 1, 1)
    group.deliver()
    assert.deepEqual(group.get(1).reads, [], 'the old list has not answered')
  })

  it('uncommitted entries of an earlier term do not count against the proposal limit', () => {
    const group = new Group({ voters: [1, 2, 3], timing: { uncommittedMax: 4 } })
    group.elect(1)
    group.elapse(300)
    group.cut(1, 3)
    for (const text of ['a', 'b', 'c', 'd']) assert.equal(group.propose(1, text), undefined)
    assert.equal(group.propose(1, 'e'), 'too-many')
    group.get(2).hold()
    group.deliver()
    group.stop(1)
    group.get(2).isHeld = false
    group.act(2, (member) => member.store())
    group.elect(2)
    for (const text of ['f', 'g', 'h', 'i']) assert.equal(group.propose(2, text), undefined)
    group.elapse(500)
    assert.deepEqual(group.get(3).applied, ['a', 'b', 'c', 'd', 'f', 'g', 'h', 'i'])
  })

  it('applies committed entries in batches, in order and once, also after a restart', () => {
    const group = led()
    for (const text of ['b', 'c', 'd', 'e']) group.propose(1, text)
    group.elapse(500)
    const { core } = group.restart(2)
    // The follower learns the leader's commit position and applies one entry at a time.
    const append: Message = {
      type: 'heartbeat',
      from: 1,
      directoryId: directoryOf(1),
      to: 2,
      term: 1,
      commit: core.state.log.endOffset,
      round: 100,
    }
    core.tick(group.nowMs)
    core.step(append)
    core.ready()
    const given: string[] = []
    for (let entries = core.toApply(1); entries.length > 0; entries = core.toApply(1)) {
      assert.equal(entries.length, 1)
      const { baseOffset, count, kind, data } = entries[0]!
      if (kind === 'normal') given.push(data.toString())
      core.applied(baseOffset + count)
    }
    assert.deepEqual(given, ['a', 'b', 'c', 'd', 'e'])
  })
})
