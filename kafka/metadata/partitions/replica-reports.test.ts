import assert from 'node:assert/strict'
import { UNCLEAN_ELECTION } from '../../../base/wire/messages/43-elect-leaders.ts'
import { ZERO_UUID } from '../../../base/wire/schema.ts'
import { electLeaders } from '../../api/43-elect-leaders.ts'
import { ControllerFixture } from '../testing/controller-fixture.ts'
import { idOf } from '../testing/records.ts'
import { LOST_DIRECTORY } from './cluster-rules.ts'
import type { EpochEndQuery } from './recovered-partitions.ts'
import { type ReplicaState, reportReplicas } from './replica-apis.ts'

const TWO = { 'min.insync.replicas': '2' }
/** Broker 1's directory IDs. It starts with only the first. */
const FIRST = idOf(101)
const SECOND = idOf(201)

const say = async (
  fixture: ControllerFixture,
  brokerId: number,
  state: ReplicaState,
  directoryId = '',
  partitionIndexes = [0],
) => {
  const { errorCode } = await fixture.complete(
    fixture.controller.ask(reportReplicas, {
      brokerId,
      brokerEpoch: fixture.broker(brokerId).epoch,
      groups: [
        { topicId: fixture.image.topics.get('a')!.id, partitionIndexes, state, directoryId },
      ],
    }),
  )
  return errorCode
}

const brief = (fixture: ControllerFixture, index = 0) => {
  const { leader, isr, eligibleLeaderReplicas: elr } = fixture.partition('a', index)
  return `leader ${leader} isr ${isr} elr ${elr}`
}

const order = (fixture: ControllerFixture) =>
  fixture.complete(
    fixture.controller.ask(electLeaders, {
      electionType: UNCLEAN_ELECTION,
      topicPartitions: [{ topic: 'a', partitions: [0] }],
      timeoutMs: 1000,
    }),
  )

/** Creates three replicas and kills all their nodes. */
async function afterPowerLoss(): Promise<ControllerFixture> {
  const fixture = await ControllerFixture.start({ brokers: 4, flags: TWO })
  await fixture.create('a', [1, 2, 3])
  for (const id of [3, 2, 1]) await fixture.kill(id)
  return fixture
}

describe('kafka/metadata/partitions/replica-reports', () => {
  for (const state of ['short', 'missing'] as const) {
    it(`does not prefer a replica that is ${state} to a complete one`, async () => {
      const fixture = await afterPowerLoss()
      assert.equal(brief(fixture), 'leader -1 isr  elr 2,1')
      await fixture.register(1)
      assert.equal(await say(fixture, 1, state), 0)
      await fixture.unfence(1)
      assert.equal(brief(fixture), 'leader -1 isr  elr 2')
      await fixture.join(2)
      assert.equal(brief(fixture), 'leader 2 isr 2 elr ')
    })
  }

  it('keeps the only replica as the leader although it is short', async () => {
    const fixture = await ControllerFixture.start({ brokers: 3 })
    await fixture.create('a', [1])
    await fixture.kill(1)
    await fixture.register(1)
    await say(fixture, 1, 'short')
    await fixture.unfence(1)
    assert.equal(brief(fixture), 'leader 1 isr 1 elr ')
  })

  it('elects the longest log when all supposedly complete replicas are short', async () => {
    const ends = new Map([
      [1, 10],
      [2, 30],
      [3, 20],
    ])
    const askLogEnds = async (nodeId: number, places: readonly EpochEndQuery[]) =>
      places.map(() => ({ state: 'STORED' as const, epoch: 0, endOffset: ends.get(nodeId) ?? 0 }))
    const fixture = await ControllerFixture.start({ brokers: 4, flags: TWO, askLogEnds })
    await fixture.create('a', [1, 2, 3])
    for (const id of [3, 2, 1]) await fixture.kill(id)
    for (const id of [1, 2]) {
      await fixture.register(id)
      await say(fixture, id, 'short')
      await fixture.unfence(id)
    }
    await fixture.scheduler.runFor(2000)
    assert.equal(brief(fixture), 'leader -1 isr  elr ', 'the third may have more')
    await fixture.join(3)
    await fixture.scheduler.runUntil(() => fixture.partition('a').leader !== -1, 2000)
    assert.equal(brief(fixture), 'leader 2 isr 2 elr ')
    assert.equal(fixture.partition('a').leaderRecoveryState, 0)
  })

  for (const replicas of [[1], [1, 2]]) {
    it(`keeps the last of ${replicas.length} replicas offline if its log is missing`, async () => {
      const fixture = await ControllerFixture.start({ brokers: 3 })
      await fixture.create('a', replicas)
      await fixture.alterIsr('a', [1])
      for (let start = 0; start < 2; start++) {
        await fixture.kill(1)
        await fixture.register(1)
        await say(fixture, 1, 'missing')
        await fixture.unfence(1)
        assert.equal(brief(fixture), 'leader -1 isr  elr 1')
      }
      // The replica's directory returns, so it leads again.
      await fixture.kill(1)
      await fixture.join(1)
      assert.equal(brief(fixture), 'leader 1 isr 1 elr ')
    })
  }

  it('restarts a replica empty only in a forced election', async () => {
    const fixture = await ControllerFixture.start({ brokers: 1 })
    await fixture.create('a', [1])
    await fixture.kill(1)
    await fixture.register(1)
    await say(fixture, 1, 'missing')
    await fixture.unfence(1)
    assert.equal(fixture.partition('a').directories[0], LOST_DIRECTORY)
    const result = await order(fixture)
    assert.equal(result.replicaElectionResults[0]!.partitionResult[0]!.errorCode, 0)
    assert.equal(brief(fixture), 'leader 1 isr 1 elr ')
    assert.equal(fixture.partition('a').directories[0], FIRST)
  })

  it('restarts it empty if the topic allows unclean elections', async () => {
    const fixture = await ControllerFixture.start({ brokers: 1 })
    await fixture.createWith('a', { 'unclean.leader.election.enable': 'true' }, [1])
    await fixture.kill(1)
    await fixture.register(1)
    await say(fixture, 1, 'missing')
    await fixture.unfence(1)
    assert.equal(brief(fixture), 'leader 1 isr 1 elr ')
  })

  it('tracks the directory of each replica on a broker with several', async () => {
    const fixture = await ControllerFixture.start({ brokers: 3 })
    const both = { directoryIds: [FIRST, SECOND] }
    await fixture.join(1, both)
    await fixture.create('a', [1, 2], [1, 2], [1, 2])
    await fixture.alterIsr('a', [1], { index: 2 })
    const directories = () => [0, 1, 2].map((index) => fixture.partition('a', index).directories[0])
    assert.deepEqual(directories(), [ZERO_UUID, ZERO_UUID, ZERO_UUID])
    const { leaderEpoch } = fixture.partition('a')
    await say(fixture, 1, 'whole', FIRST, [0])
    await say(fixture, 1, 'whole', SECOND, [1, 2])
    assert.deepEqual(directories(), [FIRST, SECOND, SECOND])
    assert.equal(fixture.partition('a').leaderEpoch, leaderEpoch)
    const { offset } = fixture.image
    await say(fixture, 1, 'whole', SECOND, [1, 2, 7])
    assert.equal(fixture.image.offset, offset, 'said once is enough')
    // The second disk is not mounted. Only the replicas on that disk are lost or go offline.
    await fixture.kill(1)
    await fixture.register(1, { directoryIds: [FIRST] })
    assert.equal(fixture.partition('a', 0).directories[0], FIRST)
    assert.deepEqual(fixture.partition('a', 1).isr, [2])
    await fixture.unfence(1)
    assert.equal(brief(fixture, 2), 'leader -1 isr  elr 1')
    assert.equal(fixture.partition('a', 2).directories[0], SECOND)
    await fixture.kill(1)
    await fixture.join(1, both)
    assert.equal(brief(fixture, 2), 'leader 1 isr 1 elr ')
  })

  it('keeps unplaced replicas on the remaining disk', async () => {
    const fixture = await ControllerFixture.start({ brokers: 2 })
    await fixture.join(1, { directoryIds: [FIRST, SECOND] })
    await fixture.create('a', [1], [1])
    await fixture.kill(1)
    await fixture.register(1, { directoryIds: [FIRST] })
    await say(fixture, 1, 'whole', FIRST, [0])
    await say(fixture, 1, 'missing', SECOND, [1])
    await fixture.unfence(1)
    assert.equal(brief(fixture, 0), 'leader 1 isr 1 elr ')
    assert.equal(brief(fixture, 1), 'leader -1 isr  elr 1')
    await fixture.kill(1)
    await fixture.register(1, { directoryIds: [FIRST] })
    await fixture.unfence(1)
    assert.equal(brief(fixture, 1), 'leader -1 isr  elr 1', 'the metadata know where it lies')
  })

  it('ignores a report from an earlier process', async () => {
    const fixture = await ControllerFixture.start({ brokers: 2 })
    await fixture.create('a', [1, 2])
    const { epoch } = fixture.broker(1)
    await fixture.join(1)
    const report = { brokerId: 1, brokerEpoch: epoch, groups: [] }
    const asked = fixture.controller.ask(reportReplicas, report)
    assert.equal((await fixture.complete(asked)).errorCode, 77)
  })
})
