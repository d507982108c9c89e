import assert from 'node:assert/strict'
import { seeds } from '../base/testing/test-run.ts'
import { Group } from './testing/group.ts'

function led(options: { learners?: number[]; timing?: Record<string, number | boolean> } = {}) {
  const group = new Group({ voters: [1, 2, 3], ...options })
  group.elect(1)
  group.propose(1, 'a')
  group.elapse(700)
  return group
}

const transfer = (group: Group, id: number, to: number) =>
  group.act(id, ({ core }) => core.transfer(to))

describe('raft/leader: leadership transfer', () => {
  it('transfers immediately to a member that has caught up', () => {
    const group = led()
    const { nowMs } = group
    assert.equal(transfer(group, 1, 2), undefined)
    group.deliver()
    assert.equal(group.leader().id, 2)
    assert.equal(group.nowMs, nowMs)
  })

  it('waits for a lagging target to catch up', () => {
    const group = led()
    group.cut(1, 3)
    group.propose(1, 'b')
    group.deliver()
    transfer(group, 1, 3)
    group.deliver()
    assert.equal(group.leader().id, 1)
    group.heal()
    group.elapse(600)
    assert.equal(group.leader().id, 3)
    assert.deepEqual(group.get(3).applied, ['a', 'b'])
  })

  it('picks the most up-to-date voter', () => {
    const group = led()
    group.cut(1, 2)
    group.propose(1, 'b')
    group.deliver()
    assert.equal(transfer(group, 1, -1), undefined)
    group.deliver()
    assert.equal(group.leader().id, 3)
  })

  it('rejects proposals during a transfer, and accepts them after it fails', () => {
    const group = led()
    group.stop(2)
    transfer(group, 1, 2)
    assert.equal(group.propose(1, 'b'), 'transfer')
    group.elapse(1300)
    assert.equal(group.leader().id, 1)
    assert.equal(group.propose(1, 'c'), undefined)
    group.deliver()
    assert.deepEqual(group.get(3).applied, ['a', 'c'])
  })

  for (const [name, to, fault] of [
    ['a learner', 4, /not a voter/],
    ['itself', 1, /not a voter/],
    ['nobody', 9, /not a voter/],
  ] as const) {
    it(`not to ${name}`, () => {
      const group = led({ learners: [4] })
      assert.match(transfer(group, 1, to)!, fault)
      assert.equal(group.propose(1, 'b'), undefined)
    })
  }

  it('is rejected on a follower', () => {
    assert.match(transfer(led(), 2, 3)!, /not the leader/)
  })

  it('is rejected on a sole voter', () => {
    const group = new Group({ voters: [1] })
    group.elapse(0)
    assert.match(transfer(group, 1, -1)!, /no other voter/)
  })

  it('a second transfer replaces the first', () => {
    const group = led()
    group.stop(2)
    transfer(group, 1, 2)
    transfer(group, 1, 3)
    group.deliver()
    assert.equal(group.leader().id, 3)
  })

  it('a learner ignores a request to take over leadership', () => {
    const group = led({ learners: [4] })
    const { term } = group.get(4).core.state
    const body = { from: 1, directoryId: 'dir-1', to: 4, term } as const
    group.act(4, ({ core }) => core.step({ ...body, type: 'timeout-now' }))
    assert.equal(group.get(4).core.role, 'follower')
  })
})

describe('raft/leader: failover on proof that the leader is dead', () => {
  it('starts an election without waiting for the timeout', () => {
    const group = led()
    group.stop(1)
    for (const id of [2, 3]) group.act(id, ({ core }) => core.peerIsDead(1))
    group.elapse(300)
    assert.ok(group.leader().id !== 1)
  })

  it('succeeds when the second follower gets the proof slightly later', () => {
    const group = led()
    group.stop(1)
    group.act(2, ({ core }) => core.peerIsDead(1))
    group.elapse(40)
    assert.deepEqual(group.get(3).suspects, [1])
    group.act(3, ({ core }) => core.peerIsDead(1))
    group.elapse(5)
    assert.equal(group.leader().id, 2)
  })

  it('has no effect if only one follower has the proof', () => {
    const group = led()
    const { term } = group.get(1).core.state
    group.act(2, ({ core }) => core.peerIsDead(1))
    group.elapse(3000)
    assert.equal(group.leader().core.state.term, term)
    assert.equal(group.get(2).core.state.leaderId, 1, 'it comes back to it')
  })

  it('ignores delayed messages from the dead leader', () => {
    const group = led()
    group.elapse(150, false)
    group.stop(1)
    group.act(2, ({ core }) => core.peerIsDead(1))
    group.deliver()
    assert.equal(group.get(2).core.state.leaderId, -1)
    assert.equal(group.get(3).core.state.leaderId, 1)
  })

  it('has no effect if the dead member is not the leader', () => {
    const group = led()
    group.act(2, ({ core }) => core.peerIsDead(3))
    assert.equal(group.get(2).core.state.leaderId, 1)
    group.act(1, ({ core }) => core.peerIsDead(3))
    assert.equal(group.leader().id, 1)
  })

  it('accepts the restarted leader in the next term', () => {
    const group = led()
    group.stop(1)
    for (const id of [2, 3]) group.act(id, ({ core }) => core.peerIsDead(1))
    group.elapse(500)
    group.start(1)
    group.elapse(500)
    group.elect(1)
    group.propose(1, 'b')
    group.elapse(500)
    assert.deepEqual(group.get(2).applied, ['a', 'b'])
  })

  it('a split vote is repeated soon', () => {
    const group = new Group({ voters: [1, 2, 3] })
    group.elect(1)
    group.elapse(700)
    group.stop(1)
    for (const id of [2, 3]) group.act(id, ({ core }) => core.peerIsDead(1))
    // Both members campaign, and each has voted for itself.
    group.elapse(30, false)
    group.deliver()
    group.elapse(400)
    assert.ok(group.leader())
  })
})

describe('raft/reads', () => {
  const read = (group: Group, id: number, context: number) =>
    group.act(id, ({ core }) => core.readIndex(context))

  it('a sole voter responds immediately', () => {
    const group = new Group({ voters: [1] })
    group.elapse(0)
    read(group, 1, 1)
    assert.deepEqual(group.get(1).reads, [{ context: 1, offset: 1 }])
  })

  it('waits for a heartbeat round that started after the read', () => {
    const group = led()
    group.elapse(150, false)
    read(group, 1, 1)
    assert.deepEqual(group.get(1).reads, [])
    group.deliver()
    assert.deepEqual(group.get(1).reads, [{ context: 1, offset: 2 }])
  })

  it('concurrent reads share a heartbeat round', () => {
    const group = led()
    group.act(1, ({ core }) => {
      for (let context = 0; context < 50; context++) core.readIndex(context)
    })
    assert.equal(group.network.filter(({ type }) => type === 'heartbeat').length, 2)
    group.deliver()
    assert.equal(group.get(1).reads.length, 50)
  })

  it('a follower and a learner ask the leader', () => {
    const group = led({ learners: [4] })
    for (const id of [2, 4]) {
      read(group, id, 5)
      group.deliver()
      assert.deepEqual(group.get(id).reads, [{ context: 5, offset: 2 }])
    }
  })

  it('fails without a leader', () => {
    const group = new Group({ voters: [1, 2, 3] })
    read(group, 2, 5)
    assert.deepEqual(group.get(2).reads, [{ context: 5, offset: -1 }])
  })

  it('fails on a deposed leader', () => {
    const group = led()
    group.isolate(1)
    read(group, 1, 1)
    group.elapse(1200)
    assert.deepEqual(group.get(1).reads, [{ context: 1, offset: -1 }])
  })

  it('a former leader rejects a forwarded read', () => {
    const group = led()
    read(group, 2, 7)
    group.elect(3)
    group.deliver()
    assert.deepEqual(group.get(2).reads, [{ context: 7, offset: -1 }])
  })

  it('the read index of a new leader includes its first entry', () => {
    const group = led()
    group.elect(2)
    read(group, 2, 1)
    group.deliver()
    assert.deepEqual(group.get(2).reads, [{ context: 1, offset: 3 }])
  })

  it('sees all previously committed entries, in any order of delivery', () => {
    for (const seed of seeds(59, 1)) {
      const group = led()
      group.propose(1, 'b')
      group.deliver()
      read(group, 3, 9)
      let step = seed
      while (group.network.length > 0) {
        step = (step * 37 + 11) % 1009
        group.step(group.network.splice(step % group.network.length, 1)[0]!)
      }
      assert.deepEqual(group.get(3).reads, [{ context: 9, offset: 3 }])
    }
  })
})
