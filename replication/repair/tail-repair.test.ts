import assert from 'node:assert/strict'
import { LEADER_EPOCH_AT } from '../../base/wire/batch/batch-layout.ts'
import { type LogFixture, pathOf, TINY } from '../../storage/log/write/testing/log-fixture.ts'
import { batchAt, EPOCH, logOf, ReplicaFixture, tornLogOf } from '../testing/replica-fixture.ts'
import { copyRange, noCopy } from './range-copy.ts'

/** Returns a replica without a role. Nodes 1 and 2 have the given logs, or are down. */
async function withDonors(words: string, ...others: string[]) {
  const storage = await tornLogOf(words)
  const donors: LogFixture[] = []
  for (const other of others) donors.push(await tornLogOf(other, { beside: storage.world }))
  const requests: string[] = []
  const fixture = new ReplicaFixture(storage, {
    async readRange(nodeId, { fromOffset, toOffset }) {
      requests.push(`${nodeId}: ${fromOffset}-${toOffset}`)
      const donor = donors[nodeId - 1]
      return donor === undefined
        ? noCopy('UNAVAILABLE')
        : copyRange(donor.log, fromOffset, toOffset)
    },
  })
  return { fixture, donors, requests }
}

describe('replication/repair/tail-repair', () => {
  const cases: [name: string, own: string, first: string, second: string, result: string][] = [
    ['the same log', 'a1 (b1) c1', 'a1 b1 c1', 'a1 b1 c1', 'abc'],
    ['the same log, for several gaps', 'a1 (b1) c1 (d1) e2 f3', 'a1 b1 c1 d1 e2 f3', '', 'abcdef'],
    ['a part of the gap each', 'a1 (b1) (c1) d1', 'a1 b1', 'a1 (b1) c1 d1', 'abcd'],
    ['an earlier epoch in the gap, and the batch after it', 'a1 (b2) c3', 'a1 b2 c3', '', 'abc'],
    ['an earlier epoch in the gap, and nothing after it', 'a1 (b2) c3', 'a1 x1', '', 'a'],
    ['the epoch of the batch after the gap', 'a1 (b2) c2', 'a1 b2', '', 'abc'],
    ['that epoch, but not the batch before the gap', 'a0 b0 (c2) d2', 'a0 (b0) c2', '', 'ab'],
    ['another history', 'a1 (b1) c1', 'a1 x1 y2', '', 'a'],
    ['other batch boundaries', 'a1 (b1) cd1', 'a1 x2 y2 z2', '', 'a'],
    [
      'a batch that conflicts with the one after the gap',
      'a1 (b1) c1',
      'a1 b1 c1',
      'a1 b1 x1',
      'a',
    ],
    ['nothing for the gap', 'a1 (b1) c1', 'a1', 'a1 (b1) c1', 'a'],
  ]
  for (const [name, own, first, second, result] of cases) {
    it(`restores '${result}' of '${own}' if the others have ${name}`, async () => {
      const { fixture, requests } = await withDonors(own, first, second)
      await fixture.lead({ leaderId: 1 }).run(200)
      assert.deepEqual([fixture.storage.read(), fixture.partition.state], [result, 'following'])
      assert.deepEqual(
        requests.filter((one) => /(\d)-\1/.test(one)),
        [],
      )
    })
  }

  it('does not restore from a replica that may have removed tombstones', async () => {
    const { fixture, donors } = await withDonors('a1 (b1) c1', 'a1 b1 c1', '')
    donors[0]!.log.tombstones.adopt(2)
    await fixture.lead({ leaderId: 1 }).run(200)
    assert.equal(fixture.storage.read(), 'a')
  })

  it('resumes a restore into a new epoch only if another replica has it', async () => {
    for (const [other, result] of [
      ['a1 b1 c2', 'abc'],
      ['a1 b1', 'ab'],
    ] as const) {
      const { fixture, donors } = await withDonors('a1 (b1) c2', other, '')
      const batch = donors[0]!.disk.peek(pathOf(1))
      fixture.log.appendAsFollower(batch, 0, batch.length)
      fixture.log.write()
      await fixture.lead({ leaderId: 1 }).run(200)
      assert.equal(fixture.storage.read(), result)
    }
  })

  it('waits for a replica that is down, and serves its own batches meanwhile', async () => {
    const { fixture, donors, requests } = await withDonors('a1 (b1) c1')
    await fixture.lead().run(40)
    assert.deepEqual(
      [requests.length, fixture.partition.isLeader, fixture.partition.isLogReadable],
      [2, false, true],
    )
    donors.push(await logOf('a1 b1', {}, { beside: fixture.storage.world }))
    await fixture.run(500)
    assert.equal(fixture.partition.leader?.startOffset, 3)
  })

  it('keeps the salvaged batches while it cannot read them', async () => {
    const { fixture } = await withDonors('a1 (b1) c1', 'a1 b1 c1', '')
    fixture.storage.fail('open', 'EMFILE', 'salvage')
    await fixture.lead().run(100)
    fixture.storage.heal()
    await fixture.run(500)
    assert.equal(fixture.storage.read(), 'abc')
  })

  it('goes offline if the restored records cannot be written', async () => {
    const { fixture } = await withDonors('a1 (b1) c1', 'a1 b1 c1', '')
    fixture.storage.fail('write', 'EIO', '.log')
    await fixture.lead().run(100)
    assert.equal(fixture.partition.state, 'failed')
  })

  it('leaves the log and its salvage alone once the replica is closed', async () => {
    const { fixture } = await withDonors('a1 (b1) c1', 'a1 b1 c1', '')
    fixture.lead().partition.close()
    await fixture.run(20)
    assert.deepEqual(
      [fixture.storage.read(), fixture.log.repair.salvage.length, fixture.partition.end.isChanging],
      ['a', 1, false],
    )
  })

  it('reports no failure of a replica that was closed during its last fsync', async () => {
    const { fixture } = await withDonors('a1 (b1) c1', 'a1 b1 c1', '')
    fixture.lead().storage.fail('sync', 'EIO')
    await fixture.storage.world.runUntil(() => fixture.log.logEndOffset === 3, 100)
    fixture.partition.close()
    await fixture.run()
    assert.deepEqual(fixture.reports, [])
  })

  const epochs: [own: string, other: string, epoch: number][] = [
    ['a9', 'a3', 3],
    ['a1 b9', 'a1 b3', 3],
    ['a1 b9', 'a1 b5', 5],
    ['a1 b9', 'a1 x3', 1],
    ['a1 b9', 'a1 b8', 1],
    ['a2 b9', 'a1 b1', 2],
    ['a1 b9 c9', 'a1 b3 c3', 9],
    ['a5 b9', 'a5', 5],
    ['a8 b9', 'a8 b9', 9],
    ['a1 b2 (c2) d2', 'a1', 2],
  ]
  for (const [own, other, epoch] of epochs) {
    it(`ends '${own}' in epoch ${epoch} if another replica has '${other}'`, async () => {
      const { fixture } = await withDonors(own, other, '')
      await fixture.lead({ leaderId: 1 }).run()
      assert.equal(fixture.log.latestEpoch, epoch)
    })
  }

  it('guesses the last epoch only after it has waited for the other replicas', async () => {
    const fixture = await new ReplicaFixture(await logOf('a1 b9', TINY))
      .lead({ leaderId: 1 })
      .run(1000)
    assert.deepEqual([fixture.log.latestEpoch, fixture.partition.state], [9, 'truncating'])
    await fixture.run(2000)
    assert.deepEqual([fixture.log.latestEpoch, fixture.partition.state], [1, 'following'])
  })

  it('does not restore a range from which compaction has removed a record', async () => {
    const { fixture, donors } = await withDonors('a1 (b1) (c1) d1', 'a1', '')
    const batches = Buffer.concat([batchAt(2, 'c1'), batchAt(3, 'd1')])
    donors[0]!.log.appendAsFollower(batches, 0, batches.length)
    await donors[0]!.commit()
    await fixture.lead({ leaderId: 1 }).run(200)
    assert.equal(fixture.storage.read(), 'a')
  })

  it('gives up on replicas that are down, but only once there is a leader', async () => {
    const { fixture } = await withDonors('a1 (b1) c1')
    await fixture.lead({ leaderId: -1 }).run(3000)
    assert.equal(fixture.partition.state, 'truncating')
    await fixture.lead({ leaderEpoch: EPOCH + 1 }).run(6000)
    assert.equal(fixture.partition.leader?.startOffset, 1)
  })

  it('restores in leader epoch 0, from a replica whose tombstones start at the gap', async () => {
    const { fixture, donors } = await withDonors('a0 (b0) c0', 'a0 b0', '')
    donors[0]!.log.tombstones.adopt(1)
    donors[0]!.log.advanceLogStart(1)
    await fixture.lead({ leaderEpoch: 0 }).run(200)
    assert.equal(fixture.storage.read(), 'abc')
  })

  it('does not wait for others if a salvaged batch has an impossibly low epoch', async () => {
    for (const epoch of [0, 2]) {
      const storage = await logOf([...'abcd'].map((value) => value + epoch).join(' '), TINY)
      const batch = batchAt(3, 'd0')
      batch.writeInt32BE(epoch - 1, LEADER_EPOCH_AT)
      storage.disk.replace(pathOf(2), undefined)
      await storage.done(storage.disk.replaceFile(pathOf(3), batch))
      await storage.restart()
      assert.equal(storage.log.repair.salvage.length, 1)
      const { partition } = await new ReplicaFixture(storage).lead().run()
      assert.deepEqual([storage.read(), partition.state], ['ab', 'leading'])
    }
  })

  it('passes over a replica whose copy has an impossibly low epoch', async () => {
    for (const own of ['a2 (b3) c3', 'a2 b9']) {
      const { fixture } = await withDonors(own, 'a1 b1 c3', 'a2 b3 c3')
      const { log, partition } = await fixture.lead({ leaderId: 1 }).run(200)
      assert.deepEqual([log.epochForOffset(1), partition.state], [3, 'following'])
    }
  })

  it('restores the first batch of a log from a replica that has no other', async () => {
    const storage = await logOf('a1 b1', TINY)
    storage.disk.shorten(pathOf(0), 0)
    await storage.restart()
    assert.equal(storage.log.logEndOffset, 0)
    const { log } = await logOf('a1', {}, { beside: storage.world })
    const fixture = new ReplicaFixture(storage, {
      readRange: (_, { fromOffset, toOffset }) => copyRange(log, fromOffset, toOffset),
    })
    await fixture.lead().run(200)
    assert.equal(storage.read(), 'ab')
  })
})
