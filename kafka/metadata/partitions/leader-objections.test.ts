import assert from 'node:assert/strict'
import { unregisterBroker } from '../../api/64-unregister-broker.ts'
import { ControllerFixture } from '../testing/controller-fixture.ts'
import { objectToLeader, reportFailedReplica, yieldLeadership } from './replica-apis.ts'

const HEARD = 0
const AWAITED = 83
const REFUSED = 84
const FENCED_EPOCH = 74

const TWO = { 'min.insync.replicas': '2' }

async function start(flags: Record<string, string> = TWO): Promise<ControllerFixture> {
  const fixture = await ControllerFixture.start({ brokers: 4, flags })
  await fixture.create('a', [2, 3, 4])
  return fixture
}

/** Sends a follower's objection, by default in the current leader epoch. */
async function object(
  fixture: ControllerFixture,
  brokerId: number,
  leaderEpoch = fixture.partition('a').leaderEpoch,
): Promise<number> {
  const { errorCode } = await fixture.complete(
    fixture.controller.ask(objectToLeader, {
      brokerId,
      brokerEpoch: fixture.broker(brokerId).epoch,
      topicId: fixture.image.topics.get('a')!.id,
      partitionIndex: 0,
      leaderEpoch,
    }),
  )
  return errorCode
}

/** Returns the leader, the ISR and the ELR. */
function state(fixture: ControllerFixture): [number, number[], number[]] {
  const { leader, isr, eligibleLeaderReplicas } = fixture.partition('a')
  return [leader, [...isr].sort(), [...eligibleLeaderReplicas].sort()]
}

describe('kafka/metadata/partitions/leader-objections', () => {
  it('replaces a leader when an in-sync follower objects, once per epoch', async () => {
    const fixture = await start()
    const { leaderEpoch } = fixture.partition('a')
    assert.equal(await object(fixture, 4), HEARD)
    assert.deepEqual(state(fixture), [3, [3, 4], []])
    assert.equal(await object(fixture, 3, leaderEpoch), FENCED_EPOCH)
    assert.equal(await object(fixture, 3), FENCED_EPOCH, 'the leader itself')
  })

  it('does not let leadership oscillate', async () => {
    const fixture = await start()
    await fixture.alterIsr('a', [2, 3])
    assert.equal(await object(fixture, 3), HEARD)
    assert.deepEqual(state(fixture), [3, [3], []])
    assert.equal(await object(fixture, 2), REFUSED)
    assert.deepEqual(state(fixture), [3, [3], []])
    await fixture.alterIsr('a', [3, 2])
    assert.equal(await object(fixture, 2), HEARD, 'it has caught up since')
  })

  it('elects the replica that left the ISR last, and makes earlier ones wait', async () => {
    const fixture = await start()
    for (const id of [4, 3, 2]) await fixture.kill(id)
    assert.deepEqual(state(fixture), [-1, [], [2, 3]])
    for (const id of [2, 4]) await fixture.join(id)
    assert.deepEqual(state(fixture), [2, [2], [3]])
    assert.equal(await object(fixture, 4), AWAITED, 'node 3 may be back soon')
    assert.deepEqual(state(fixture), [2, [2], [3]])
    await fixture.register(3)
    assert.equal(await object(fixture, 3), HEARD)
    assert.deepEqual(state(fixture), [-1, [], [3]], 'nobody leads until it serves')
    await fixture.unfence(3)
    assert.deepEqual(state(fixture), [3, [3], []])
  })

  it('waits no more for a node that was unregistered', async () => {
    const fixture = await start()
    for (const id of [4, 3, 2]) await fixture.kill(id)
    for (const id of [2, 4]) await fixture.join(id)
    assert.equal(await object(fixture, 4), AWAITED)
    await fixture.complete(fixture.controller.ask(unregisterBroker, { brokerId: 3 }))
    assert.equal(await object(fixture, 4), REFUSED)
  })

  it('rejects an objection from outside a sufficient ISR', async () => {
    const fixture = await start()
    await fixture.alterIsr('a', [2, 3])
    assert.equal(await object(fixture, 4), REFUSED)
    assert.deepEqual(state(fixture), [2, [2, 3], []])
  })

  it('keeps the leader of an unclean election that a topic allows', async () => {
    const fixture = await start({ ...TWO, 'unclean.leader.election.enable': 'true' })
    for (const id of [4, 3, 2]) await fixture.kill(id)
    await fixture.join(4)
    assert.equal(fixture.partition('a').leader, 4)
    for (const id of [2, 3]) {
      await fixture.join(id)
      assert.equal(await object(fixture, id), REFUSED)
    }
    assert.equal(fixture.partition('a').leader, 4)
  })

  it('never elects an unknown replica, even if the topic allows unclean elections', async () => {
    const fixture = await start({ ...TWO, 'unclean.leader.election.enable': 'true' })
    for (const id of [4, 3]) await fixture.kill(id)
    await fixture.join(4)
    assert.deepEqual(state(fixture), [2, [2], [3]])
    await fixture.register(3)
    assert.equal(await object(fixture, 3), AWAITED)
    assert.equal(fixture.partition('a').leader, 2, 'it serves until the other one can')
    await fixture.unfence(3)
    assert.equal(await object(fixture, 3), HEARD)
    assert.equal(fixture.partition('a').leader, 3)
  })

  it('accepts an objection from a formerly in-sync replica that is only suspect', async () => {
    const fixture = await start()
    for (const id of [4, 3, 2]) await fixture.kill(id)
    await fixture.register(3)
    const report = {
      brokerId: 3,
      brokerEpoch: fixture.broker(3).epoch,
      topicId: fixture.image.topics.get('a')!.id,
      partitionIndex: 0,
      leaderEpoch: -1,
      isCorrupt: true,
      isDropping: false,
      isFull: false,
    }
    const heard = await fixture.complete(fixture.controller.ask(reportFailedReplica, report))
    assert.equal(heard.errorCode, 0)
    await fixture.unfence(3)
    await fixture.join(2)
    assert.deepEqual(state(fixture), [2, [2], []])
    assert.equal(await object(fixture, 3), HEARD)
    assert.equal(fixture.partition('a').leader, 3)
  })
})

describe('metadata: a leader that gives way', () => {
  const giveWay = async (
    fixture: ControllerFixture,
    brokerId: number,
    successorId: number,
    isLacking = false,
  ) => {
    const { errorCode } = await fixture.complete(
      fixture.controller.ask(yieldLeadership, {
        brokerId,
        brokerEpoch: fixture.broker(brokerId).epoch,
        topicId: fixture.image.topics.get('a')!.id,
        partitionIndex: 0,
        leaderEpoch: fixture.partition('a').leaderEpoch,
        successorId,
        isLacking,
      }),
    )
    return errorCode
  }

  it('is succeeded by the replica that it names, in sync or not, and stays eligible', async () => {
    const fixture = await start()
    for (const id of [4, 3, 2]) await fixture.kill(id)
    await fixture.join(2)
    assert.deepEqual(state(fixture), [2, [2], [3]])
    await fixture.register(4)
    assert.equal(await giveWay(fixture, 2, 4), 107, 'it can not lead yet')
    await fixture.unfence(4)
    assert.equal(await giveWay(fixture, 2, 1), 107, 'no replica')
    assert.equal(await giveWay(fixture, 2, 4, true), AWAITED, 'node 3 has everything')
    assert.equal(await giveWay(fixture, 2, 4), 0)
    assert.deepEqual(state(fixture), [4, [4], [2, 3]])
    assert.equal(await giveWay(fixture, 2, 4), FENCED_EPOCH)
  })
})
