import assert from 'node:assert/strict'
import { CorruptionError, StorageError } from '../base/errors.ts'
import { directoryOf, Group, type GroupOptions, memberOf } from './testing/group.ts'

/** Returns a group of three voters whose leader is member 1. */
function ledGroup(options: Partial<GroupOptions> = {}): Group {
  const group = new Group({ voters: [1, 2, 3], ...options })
  group.elect(1)
  group.elapse(600)
  return group
}

function change(group: Group, ids: number[]): string | undefined {
  return group.act(1, ({ core }) => core.changeVoters(ids.map(memberOf)))
}

describe('raft/leader', () => {
  it('resends entries as soon as it learns that their recipient has exited', () => {
    const group = ledGroup()
    group.propose(1, 'a')
    group.drop()
    group.act(1, ({ core }) => core.peerIsDead(2))
    group.deliver()
    assert.deepEqual(group.get(2).applied, ['a'])
  })

  it('does not count a notice of the commit position against the window', () => {
    const group = ledGroup({ timing: { windowMessages: 1 } })
    group.propose(1, 'a')
    while (group.get(2).applied.length === 0) group.step(group.network.shift()!)
    group.drop()
    group.propose(1, 'b')
    group.deliver()
    assert.deepEqual(group.get(2).applied, ['a', 'b'])
  })

  it('transfers leadership to a voter even if a learner has more entries', () => {
    const group = ledGroup({ learners: [4] })
    group.propose(1, 'a')
    group.drop(({ to }) => to !== 4)
    group.deliver()
    assert.equal(
      group.act(1, ({ core }) => core.transfer(-1)),
      undefined,
    )
    group.elapse(600)
    assert.equal(group.leader().id, 2)
  })

  it('does not transfer leadership to a voter that has never responded', () => {
    const group = new Group({ voters: [1, 2, 3], isBootstrap: true })
    group.campaign(1)
    while (group.leaderOrNone() === undefined) group.step(group.network.shift()!)
    assert.notEqual(
      group.act(1, ({ core }) => core.transfer(-1)),
      undefined,
    )
  })

  it('keeps a voter that is down when it adds another one', () => {
    const group = ledGroup({ learners: [4] })
    group.stop(3)
    group.elapse(1500)
    assert.equal(change(group, [1, 2, 3, 4]), undefined)
  })

  it('does not promote a learner before their logs are known to match', () => {
    const group = new Group({ voters: [1, 2, 3], learners: [4] })
    group.cutOneWay(1, 4)
    group.elect(1)
    group.elapse(600)
    assert.notEqual(change(group, [1, 2, 3, 4]), undefined)
  })

  it('does not count a voter with a new directory for commits, reads or CheckQuorum', () => {
    const group = ledGroup({ timing: { promotionLagMax: -1 } })
    const leader = group.get(1)
    group.stop(2)
    group.wipe(3)
    group.start(3)
    group.propose(1, 'a')
    group.act(1, ({ core }) => core.readIndex(1))
    group.elapse(1300)
    assert.equal(group.get(3).core.state.log.endOffset, leader.core.state.log.endOffset)
    assert.deepEqual([leader.applied, leader.reads], [[], [{ context: 1, offset: -1 }]])
    assert.equal(leader.core.role, 'follower')
  })

  it('sends a snapshot instead of corrupt entries, but does not hide other read errors', () => {
    for (const error of [
      new CorruptionError('log', 'CRC'),
      new StorageError('EIO', 'log', 'read'),
    ]) {
      const group = ledGroup({ timing: { cacheBytes: 0 } })
      group.isolate(3)
      group.propose(1, 'a')
      group.deliver()
      group.heal()
      const { core, storage } = group.get(1)
      const { read } = storage
      storage.read = () => {
        throw error
      }
      core.peerIsDead(3)
      if (error instanceof StorageError) {
        assert.throws(() => core.ready(), error)
        continue
      }
      assert.deepEqual(core.ready().messages, [])
      storage.read = read
      group.act(1, (member) => member.snapshot())
      group.elapse(600)
      assert.deepEqual(group.get(3).applied, ['snapshot 2'])
    }
  })

  it('waits for a snapshot that reaches the start of its log', () => {
    const group = ledGroup()
    const { storage } = group.get(1)
    group.isolate(3)
    const [older, newer] = ['a', 'b'].map((text) => {
      group.propose(1, text)
      group.elapse(200)
      group.act(1, (member) => member.snapshot())
      return storage.snapshot
    })
    group.heal()
    for (const snapshot of [undefined, older, newer]) {
      storage.snapshot = snapshot
      group.elapse(400)
      assert.equal(
        group.history.some(({ type }) => type === 'snapshot'),
        snapshot === newer,
      )
    }
  })

  it('is not elected with an empty log by members that once had records', () => {
    const group = new Group({ voters: [1, 2, 3], hadRecords: true })
    group.elapse(3000)
    assert.equal(group.leaderOrNone(), undefined)
    new Group({ voters: [1, 2, 3], hadRecords: true, logs: { 1: [1] } }).elect(1)
  })

  it('is not elected with its own vote in place of that of its former directory', () => {
    const group = ledGroup()
    group.stop(2)
    group.wipe(3)
    const { core } = group.start(3)
    group.elapse(600)
    assert.ok(core.state.log.membership.voters.some((one) => one.directoryId === directoryOf(3, 1)))
    group.campaign(3)
    group.deliver()
    assert.equal(core.role, 'candidate')
  })

  it('is not elected by a voter that has lost its log', () => {
    const group = ledGroup()
    group.stop(1)
    group.wipe(3)
    group.start(3)
    group.campaign(2)
    group.deliver()
    assert.equal(group.leaderOrNone(), undefined)
  })

  it('may have the node ID 0', () => {
    assert.ok(new Group({ voters: [0, 1] }).elect(0).core.leader?.isEstablished)
  })

  it('gets no acknowledgement from a follower that knows it to be dead', () => {
    const group = ledGroup()
    group.get(2).hold()
    group.propose(1, 'a')
    group.deliver()
    group.act(2, (member) => {
      member.core.peerIsDead(1)
      member.store()
    })
    assert.deepEqual(group.network, [])
  })

  it('keeps sending to a voter that is silent for longer than a learner may be', () => {
    const group = ledGroup({ timing: { learnerTimeoutMs: 200 } })
    group.isolate(3)
    group.propose(1, 'a')
    group.elapse(600)
    group.heal()
    group.elapse(300)
    assert.deepEqual(group.get(3).applied, ['a'])
  })

  it('promotes no learner that is silent or has another directory', () => {
    const group = ledGroup({ learners: [4] })
    const voters = [...[1, 2, 3].map(memberOf), { nodeId: 4, directoryId: 'other' }]
    assert.notEqual(
      group.act(1, ({ core }) => core.changeVoters(voters)),
      undefined,
    )
    group.stop(4)
    group.elapse(1100)
    assert.notEqual(change(group, [1, 2, 3, 4]), undefined)
  })

  it('rejects a change of voters until both entries of the previous one are committed', () => {
    const group = ledGroup()
    const { log } = group.get(1).core.state
    change(group, [1, 2])
    while (log.commit < log.endOffset) {
      assert.notEqual(change(group, [1]), undefined)
      group.step(group.network.shift()!)
    }
  })

  it('limits the proposals that are still uncommitted after a commit', () => {
    const group = ledGroup({ timing: { uncommittedMax: 2 } })
    for (const text of 'ab') group.propose(1, text)
    while (group.get(1).applied.length === 0) group.step(group.network.shift()!)
    assert.deepEqual([group.propose(1, 'c'), group.propose(1, 'd')], [undefined, 'too-many'])
  })

  it('sends a snapshot to a follower that diverges exactly at the start of its log', () => {
    const group = new Group({ voters: [1, 2, 3], logs: { 1: [1, 3], 2: [1, 3], 3: [1, 2, 2, 2] } })
    group.isolate(3)
    group.elect(1)
    group.act(1, (member) => member.snapshot(1))
    group.heal()
    group.elapse(600)
    assert.deepEqual(group.get(3).applied, ['snapshot 3'])
  })
})
