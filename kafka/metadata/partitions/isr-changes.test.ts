import assert from 'node:assert/strict'
import { alterPartition } from '../../api/56-alter-partition.ts'
import { ControllerFixture } from '../testing/controller-fixture.ts'
import { idOf } from '../testing/records.ts'
import { reportFailedReplica } from './replica-apis.ts'

describe('kafka/metadata/partitions/isr-changes', () => {
  it('accepts an ISR from the leader with the current epochs', async () => {
    const fixture = await ControllerFixture.start({ brokers: 3 })
    await fixture.create('a', [1, 2, 3])
    const result = await fixture.alterIsr('a', [1, 2])
    assert.deepEqual(result, {
      partitionIndex: 0,
      errorCode: 0,
      leaderId: 1,
      leaderEpoch: 0,
      isr: [1, 2],
      leaderRecoveryState: 0,
      partitionEpoch: 1,
    })
    assert.deepEqual(fixture.partition('a').isr, [1, 2])
    const same = await fixture.alterIsr('a', [1, 2])
    assert.deepEqual([same.errorCode, same.partitionEpoch], [0, 1], 'nothing is written')
  })

  it('rejects a proposal from another broker or with other epochs', async () => {
    const fixture = await ControllerFixture.start({ brokers: 4 })
    await fixture.create('a', [1, 2, 3])
    await fixture.alterIsr('a', [1, 2])
    const error = async (...args: Parameters<typeof fixture.alterIsr>) =>
      (await fixture.alterIsr(...args)).errorCode
    assert.equal(await error('a', [1, 2, 3], { from: 2 }), 42)
    assert.equal(await error('a', [1, 2, 3], { leaderEpoch: 1 }), 41, 'newer than ours')
    assert.equal(await error('a', [1, 2, 3], { leaderEpoch: -1 }), 74)
    assert.equal(await error('a', [1, 2, 3], { partitionEpoch: 0 }), 95)
    assert.equal(await error('a', [1, 2, 3], { partitionEpoch: 2 }), 41)
    assert.equal(await error('a', [2, 3]), 42, 'without the leader')
    assert.equal(await error('a', [1, 4]), 42, 'no replica')
    assert.equal(await error('a', [1, 2, 2]), 42)
    assert.deepEqual(fixture.partition('a').isr, [1, 2])
    const stale = await fixture.complete(
      fixture.controller.ask(alterPartition, { brokerId: 1, brokerEpoch: 1, topics: [] }),
    )
    assert.equal(stale.errorCode, 77)
  })

  it('rejects a new member that is fenced, shutting down or of an old broker epoch', async () => {
    const fixture = await ControllerFixture.start({ brokers: 3 })
    await fixture.create('a', [1, 2, 3])
    await fixture.kill(3)
    assert.equal((await fixture.alterIsr('a', [1, 2, 3])).errorCode, 107)
    await fixture.join(3)
    const { id } = fixture.image.topics.get('a')!
    const { leaderEpoch, partitionEpoch } = fixture.partition('a')
    const propose = (brokerEpoch: number) =>
      fixture.complete(
        fixture.controller.ask(alterPartition, {
          brokerId: 1,
          brokerEpoch: fixture.broker(1).epoch,
          topics: [
            {
              topicId: id,
              partitions: [
                {
                  partitionIndex: 0,
                  leaderEpoch,
                  partitionEpoch,
                  newIsr: [],
                  newIsrWithEpochs: [
                    { brokerId: 1, brokerEpoch: -1 },
                    { brokerId: 2, brokerEpoch: -1 },
                    { brokerId: 3, brokerEpoch },
                  ],
                  leaderRecoveryState: 0,
                },
                { ...NOTHING, partitionIndex: 7 },
              ],
            },
            { topicId: 'AAAAAAAAAAAAAAAAAAAAAB', partitions: [NOTHING] },
          ],
        }),
      )
    const early = await propose(fixture.broker(3).epoch - 1)
    assert.deepEqual(
      early.topics.map(({ partitions }) => partitions.map(({ errorCode }) => errorCode)),
      [[107, 3], [100]],
    )
    const now = await propose(fixture.broker(3).epoch)
    assert.equal(now.topics[0]!.partitions[0]!.errorCode, 0)
    assert.deepEqual(fixture.partition('a').isr, [1, 2, 3])
  })

  it('ends the recovery after an unclean election when the leader says so', async () => {
    const fixture = await ControllerFixture.start({ brokers: 2 })
    await fixture.createWith('a', { 'unclean.leader.election.enable': 'true' }, [1, 2])
    await fixture.alterIsr('a', [1])
    await fixture.kill(1)
    const { leader, isr, leaderRecoveryState } = fixture.partition('a')
    assert.deepEqual([leader, isr, leaderRecoveryState], [2, [2], 1])
    assert.equal((await fixture.alterIsr('a', [2])).leaderRecoveryState, 0)
  })
})

const NOTHING = {
  partitionIndex: 0,
  leaderEpoch: 0,
  partitionEpoch: 0,
  newIsr: [],
  newIsrWithEpochs: [],
  leaderRecoveryState: 0,
}

describe('metadata/failed-replicas', () => {
  const report = async (
    fixture: ControllerFixture,
    brokerId: number,
    reason: 'storage' | 'full' | 'damaged' | 'dropping',
    leaderEpoch = fixture.partition('a').leaderEpoch,
  ) => {
    const { errorCode } = await fixture.complete(
      fixture.controller.ask(reportFailedReplica, {
        brokerId,
        brokerEpoch: fixture.broker(brokerId).epoch,
        topicId: fixture.image.topics.get('a')!.id,
        partitionIndex: 0,
        leaderEpoch,
        isCorrupt: reason === 'damaged' || reason === 'dropping',
        isFull: reason === 'full',
        isDropping: reason === 'dropping',
      }),
    )
    return errorCode
  }

  it('replaces a leader whose disk failed, until it registers or catches up', async () => {
    const fixture = await ControllerFixture.start({ brokers: 3 })
    await fixture.create('a', [1, 2, 3])
    assert.equal(await report(fixture, 1, 'storage'), 0)
    assert.deepEqual([fixture.partition('a').leader, fixture.partition('a').isr], [2, [2, 3]])
    await fixture.alterIsr('a', [2])
    await fixture.kill(2)
    await fixture.kill(3)
    assert.equal(fixture.partition('a').leader, -1, 'its broker lives, its replica does not')
    await fixture.join(3)
    assert.equal(fixture.partition('a').leader, -1)
    await fixture.join(2)
    assert.equal(fixture.partition('a').leader, 2)
    assert.equal((await fixture.alterIsr('a', [2, 1])).errorCode, 0)
    await fixture.kill(2)
    assert.equal(fixture.partition('a').leader, 1, 'it had caught up')
  })

  it('moves a leader whose disk is full only while another replica can lead', async () => {
    const fixture = await ControllerFixture.start({ brokers: 2 })
    await fixture.create('a', [1, 2])
    assert.equal(await report(fixture, 1, 'full'), 0)
    assert.deepEqual([fixture.partition('a').leader, fixture.partition('a').isr], [2, [2]])
    assert.equal(await report(fixture, 2, 'full'), 0)
    assert.equal(fixture.partition('a').leader, 2, 'it goes on when there is room again')
  })

  for (const [flush, leader] of [
    ['group', 1],
    ['none', -1],
  ] as const) {
    it(`two disks fail, one after the other, with flush=${flush}: ${leader} leads`, async () => {
      const fixture = await ControllerFixture.start({
        brokers: 3,
        flags: { 'min.insync.replicas': '2', 'flush.policy': flush },
      })
      await fixture.create('a', [1, 2, 3])
      await fixture.alterIsr('a', [1, 2])
      assert.equal(await report(fixture, 1, 'storage'), 0)
      assert.deepEqual([fixture.partition('a').leader, fixture.partition('a').isr], [2, [2]])
      await fixture.kill(1)
      await fixture.join(1)
      assert.equal(fixture.partition('a').leader, 2)
      assert.equal(await report(fixture, 2, 'storage'), 0)
      assert.equal(fixture.partition('a').leader, leader, 'it had all that was acknowledged')
      assert.ok(!fixture.partition('a').eligibleLeaderReplicas.includes(3))
    })
  }

  it('elects a replica truncated at startup only once the others are lost', async () => {
    const flags = { 'min.insync.replicas': '2' }
    const fixture = await ControllerFixture.start({ brokers: 4, flags })
    await fixture.create('a', [2, 3, 4])
    for (const id of [2, 3, 4]) await fixture.kill(id)
    assert.equal(await fixture.register(3), 0)
    assert.equal(await report(fixture, 3, 'damaged', -1), 0)
    await fixture.unfence(3)
    assert.equal(fixture.partition('a').leader, -1, 'the others have everything')
    await fixture.join(2, { directoryIds: [idOf(902)] })
    assert.equal(fixture.partition('a').leader, -1, 'one of them is left')
    await fixture.join(4, { directoryIds: [idOf(904)] })
    const { leader, isr, leaderRecoveryState } = fixture.partition('a')
    assert.deepEqual(
      { leader, isr, leaderRecoveryState },
      { leader: 3, isr: [3], leaderRecoveryState: 1 },
    )
    assert.equal(fixture.controller.elections.counts.unclean, 1, 'it is told')
  })

  for (const reason of ['damaged', 'dropping'] as const) {
    const leader = reason === 'damaged' ? 3 : -1
    it(`a suspect follower, ${reason}, with the others lost: ${leader} leads`, async () => {
      const flags = { 'min.insync.replicas': '2' }
      const fixture = await ControllerFixture.start({ brokers: 4, flags })
      await fixture.create('a', [2, 3, 4])
      for (const id of [4, 3, 2]) await fixture.kill(id)
      await fixture.register(3)
      assert.equal(await report(fixture, 3, 'damaged', -1), 0)
      await fixture.unfence(3)
      await fixture.join(2)
      assert.equal(fixture.partition('a').leader, 2)
      assert.equal(await report(fixture, 3, reason), 0)
      await fixture.kill(2)
      for (const id of [2, 4]) await fixture.join(id, { directoryIds: [idOf(900 + id)] })
      assert.equal(fixture.partition('a').leader, leader)
    })
  }

  it('keeps the last complete replica eligible when its disk fails', async () => {
    const fixture = await ControllerFixture.start({ brokers: 2 })
    await fixture.create('a', [1, 2])
    await fixture.alterIsr('a', [1])
    assert.equal(await report(fixture, 1, 'storage'), 0)
    assert.equal(fixture.partition('a').leader, -1)
    await fixture.join(1)
    assert.equal(fixture.partition('a').leader, 1)
  })

  it('replaces a corrupt leader only with an in-sync replica', async () => {
    const fixture = await ControllerFixture.start({ brokers: 2 })
    await fixture.create('a', [1, 2])
    assert.equal(await report(fixture, 1, 'damaged'), 0)
    assert.deepEqual([fixture.partition('a').leader, fixture.partition('a').isr], [2, [2]])
    assert.equal(await report(fixture, 2, 'damaged'), 0)
    assert.deepEqual([fixture.partition('a').leader, fixture.partition('a').isr], [2, [2]])
    assert.equal(await report(fixture, 1, 'damaged', 0), 74)
    assert.equal(await report(fixture, 1, 'damaged', 9), 41)
    assert.equal(await report(fixture, 1, 'damaged', -1), 0, 'in whatever epoch')
    assert.equal((await fixture.alterIsr('a', [1, 2])).errorCode, 0, 'repaired')
  })

  it('waits for a complete replica instead of electing a corrupt one', async () => {
    const fixture = await ControllerFixture.start({
      brokers: 3,
      flags: { 'min.insync.replicas': '2' },
    })
    await fixture.create('a', [1, 2, 3])
    for (const id of [3, 1, 2]) await fixture.kill(id)
    const { leader, eligibleLeaderReplicas } = fixture.partition('a')
    assert.deepEqual([leader, [...eligibleLeaderReplicas].sort()], [-1, [1, 2]])
    await fixture.register(1)
    assert.equal(await report(fixture, 1, 'damaged'), 0)
    await fixture.unfence(1)
    assert.equal(fixture.partition('a').leader, -1)
    await fixture.register(2)
    assert.equal(await report(fixture, 2, 'damaged'), 0, 'heard, and still the best there is')
    await fixture.unfence(2)
    assert.equal(fixture.partition('a').leader, 2)
  })
})
