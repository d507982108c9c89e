import assert from 'node:assert/strict'
import { StorageError } from '../../../base/errors.ts'
import { electLeaders } from '../../api/43-elect-leaders.ts'
import { unregisterBroker } from '../../api/64-unregister-broker.ts'
import { NotLeaderError } from '../quorum/quorum.ts'
import { ControllerFixture } from '../testing/controller-fixture.ts'
import { idOf } from '../testing/records.ts'

const leadership = (fixture: ControllerFixture, name: string, index = 0) => {
  const { leader, leaderEpoch, isr } = fixture.partition(name, index)
  return { leader, leaderEpoch, isr: [...isr].sort() }
}

describe('kafka/metadata/brokers/broker-sessions', () => {
  it('gives a cluster its id and features with the first leader', async () => {
    const { image } = await ControllerFixture.start()
    assert.equal(image.clusterId, 'the-cluster')
    assert.equal(image.features.get('metadata.version'), 30)
    assert.equal(image.features.get('eligible.leader.replicas.version'), 1)
  })

  it('registers a broker as fenced, once per incarnation, with its offset as epoch', async () => {
    const fixture = await ControllerFixture.start({ brokers: 1 })
    const before = fixture.quorum.nextOffset
    assert.equal(await fixture.register(2), 0)
    const broker = fixture.image.brokers.get(2)!
    assert.deepEqual([broker.epoch, broker.isFenced], [before, true])
    assert.equal(await fixture.register(2, { incarnationId: broker.incarnationId }), 0)
    assert.equal(fixture.broker(2).epoch, broker.epoch)
    assert.equal(fixture.quorum.nextOffset, before + 1)
  })

  it('unfences a broker when it has applied its own registration, not before', async () => {
    const fixture = await ControllerFixture.start({ brokers: 1 })
    await fixture.register(2)
    const { epoch } = fixture.broker(2)
    const early = await fixture.beat(2, { currentMetadataOffset: epoch - 1 })
    assert.deepEqual([early.isCaughtUp, early.isFenced], [false, true])
    const waiting = await fixture.beat(2, { wantFence: true })
    assert.deepEqual([waiting.isCaughtUp, waiting.isFenced], [true, true])
    const late = await fixture.beat(2)
    assert.deepEqual([late.isCaughtUp, late.isFenced], [true, false])
    const stale = await fixture.beat(2, { brokerEpoch: epoch - 1 })
    assert.equal(stale.errorCode, 77)
  })

  it('rejects a broker of another cluster, or one with the ID of a live broker', async () => {
    const fixture = await ControllerFixture.start({ brokers: 2 })
    assert.equal(await fixture.register(3, { clusterId: 'another' }), 104)
    assert.equal(await fixture.register(3, { directoryIds: [idOf(101)] }), 119)
    assert.equal(await fixture.register(3, { directoryIds: [] }), 119)
    // A second process with the same broker ID but different directories.
    const twin = { incarnationId: idOf(5), directoryIds: [idOf(55)] }
    assert.equal(await fixture.register(2, twin), 101)
    fixture.silence(2)
    await fixture.scheduler.runFor(1500)
    assert.equal(await fixture.register(2, twin), 0)
  })

  it('recognizes a restart, even within the session timeout', async () => {
    const fixture = await ControllerFixture.start({ brokers: 3 })
    await fixture.create('a', [2, 1, 3])
    await fixture.join(2)
    assert.deepEqual(leadership(fixture, 'a'), { leader: 1, leaderEpoch: 1, isr: [1, 3] })
  })

  it('fences a broker that is silent for 1.2 seconds and moves its leadership', async () => {
    const fixture = await ControllerFixture.start({ brokers: 3 })
    await fixture.create('a', [2, 3, 1], [1, 2, 3])
    await fixture.create('sole', [2])
    fixture.silence(2)
    await fixture.scheduler.runFor(950)
    assert.equal(fixture.image.brokers.get(2)!.isFenced, false)
    await fixture.scheduler.runFor(400)
    assert.equal(fixture.image.brokers.get(2)!.isFenced, true)
    assert.deepEqual(leadership(fixture, 'a', 0), { leader: 3, leaderEpoch: 1, isr: [1, 3] })
    assert.deepEqual(leadership(fixture, 'a', 1), { leader: 1, leaderEpoch: 0, isr: [1, 3] })
    // The partition has no other replica, so broker 2 stays its leader while it is fenced.
    assert.deepEqual(leadership(fixture, 'sole'), { leader: 2, leaderEpoch: 0, isr: [2] })
  })

  it('ignores heartbeats from a stalled event loop', async () => {
    const fixture = await ControllerFixture.start({ brokers: 2 })
    fixture.silence(2)
    const broker = fixture.broker(2)
    for (let beat = 0; beat < 10; beat++) {
      broker.progress--
      await fixture.beat(2)
      await fixture.scheduler.runFor(150)
    }
    assert.equal(fixture.image.brokers.get(2)!.isFenced, true)
  })

  it('fences an exited process immediately, but not its next registration', async () => {
    const fixture = await ControllerFixture.start({ brokers: 3 })
    await fixture.create('a', [2, 3, 1])
    const atMs = fixture.scheduler.nowMs
    await fixture.kill(2)
    assert.ok(fixture.scheduler.nowMs - atMs < 100)
    assert.deepEqual(leadership(fixture, 'a'), { leader: 3, leaderEpoch: 1, isr: [1, 3] })
    await fixture.join(2)
    assert.equal(fixture.image.brokers.get(2)!.isFenced, false)
    assert.equal((await fixture.alterIsr('a', [1, 2, 3])).errorCode, 0)
  })

  it('gives every live broker a full session after a controller failover', async () => {
    const fixture = await ControllerFixture.start({ brokers: 3 })
    await fixture.create('a', [2, 3, 1], [3, 2, 1])
    fixture.quorum.resign()
    await assert.rejects(fixture.beat(2), NotLeaderError)
    fixture.silence(2)
    fixture.silence(3)
    fixture.controller.nodeIsDead(3)
    await fixture.scheduler.runFor(5000)
    fixture.quorum.lead()
    await fixture.scheduler.runFor(200)
    assert.equal(fixture.image.brokers.get(3)!.isFenced, true, 'it was known to be dead')
    assert.equal(fixture.image.brokers.get(2)!.isFenced, false)
    await fixture.scheduler.runFor(1400)
    assert.equal(fixture.image.brokers.get(2)!.isFenced, true)
  })

  it('fences brokers that failed together, even if it learns of some first', async () => {
    const fixture = await ControllerFixture.start({ brokers: 4 })
    await fixture.create('a', [2, 3, 4])
    fixture.quorum.resign()
    for (const id of [2, 3, 4]) fixture.silence(id)
    fixture.quorum.lead()
    await fixture.settle()
    // Brokers 3 and 4 are known to have restarted. The state of broker 2 is unknown.
    for (const id of [3, 4]) fixture.controller.nodeIsDead(id)
    await fixture.scheduler.runFor(1400)
    assert.equal(fixture.partition('a').isr.length, 0)
    assert.deepEqual([...fixture.partition('a').eligibleLeaderReplicas].sort(), [2, 3, 4])
  })

  it('fences brokers that died together, even if one exit is detected first', async () => {
    const fixture = await ControllerFixture.start({ brokers: 3 })
    await fixture.create('a', [2, 3])
    for (const id of [2, 3]) {
      fixture.silence(id)
      fixture.cutOff.add(id)
    }
    await fixture.kill(2)
    await fixture.kill(3)
    assert.deepEqual([...fixture.partition('a').eligibleLeaderReplicas].sort(), [2, 3])
  })

  it('fences brokers that became silent together in one batch', async () => {
    const fixture = await ControllerFixture.start({ brokers: 3 })
    await fixture.create('a', [2, 3])
    fixture.silence(2)
    await fixture.scheduler.runFor(400)
    fixture.silence(3)
    await fixture.scheduler.runFor(1500)
    assert.deepEqual([...fixture.partition('a').eligibleLeaderReplicas].sort(), [2, 3])
  })

  it('does not treat a broker as the last complete one if its peer restarts first', async () => {
    const fixture = await ControllerFixture.start({ brokers: 3 })
    await fixture.create('a', [2, 3])
    for (const id of [2, 3]) {
      fixture.silence(id)
      fixture.cutOff.add(id)
    }
    await fixture.kill(2)
    await fixture.join(2)
    await fixture.scheduler.runFor(1500)
    assert.deepEqual(fixture.partition('a').isr, [2])
  })

  it('elects a broker that sends heartbeats although it cannot be called', async () => {
    const fixture = await ControllerFixture.start({ brokers: 3 })
    await fixture.create('a', [2, 3])
    fixture.cutOff.add(3)
    await fixture.kill(2)
    await fixture.scheduler.runFor(300)
    assert.deepEqual(leadership(fixture, 'a'), { leader: 3, leaderEpoch: 1, isr: [3] })
  })

  it('finishes the repairs that the previous controller started', async () => {
    const fixture = await ControllerFixture.start({ brokers: 3 })
    await fixture.create('a', [2, 3, 1])
    const { epoch } = fixture.image.brokers.get(2)!
    fixture.silence(2)
    // The broker is fenced, but the controller fails before writing the partition change.
    await fixture.complete(fixture.quorum.propose([{ type: 'FenceBrokerRecord', id: 2, epoch }]))
    fixture.quorum.resign()
    fixture.quorum.lead()
    await fixture.settle()
    assert.deepEqual(leadership(fixture, 'a'), { leader: 3, leaderEpoch: 1, isr: [1, 3] })
  })

  it('retries a change that the disk rejected', async () => {
    const fixture = new ControllerFixture({ seed: 3 })
    let refusals = 2
    fixture.quorum.onPropose = () => {
      if (refusals-- > 0) throw new StorageError('ENOSPC', '/data', 'write')
    }
    fixture.controller.start()
    fixture.quorum.lead()
    await fixture.scheduler.runFor(500)
    assert.equal(fixture.image.clusterId, 'the-cluster')
    for (const id of [1, 2, 3]) await fixture.join(id)
    await fixture.create('a', [2, 3, 1])
    refusals = 3
    await fixture.kill(2)
    await fixture.scheduler.runFor(500)
    assert.deepEqual(leadership(fixture, 'a'), { leader: 3, leaderEpoch: 1, isr: [1, 3] })
  })

  it('moves leadership away from a broker before it may shut down', async () => {
    const fixture = await ControllerFixture.start({ brokers: 3 })
    await fixture.create('a', [2, 3, 1], [1, 2, 3])
    fixture.broker(2).wantsShutdown = true
    const result = await fixture.beat(2)
    assert.equal(result.shouldShutDown, false, 'the others have to know first')
    await fixture.scheduler.runUntil(() => fixture.partition('a').leader !== 2, 20)
    assert.deepEqual(leadership(fixture, 'a', 0), { leader: 3, leaderEpoch: 1, isr: [1, 3] })
    assert.deepEqual(leadership(fixture, 'a', 1), { leader: 1, leaderEpoch: 0, isr: [1, 3] })
    assert.equal(fixture.image.brokers.get(2)!.isFenced, false, 'clients still reach it')
    assert.equal((await fixture.alterIsr('a', [1, 2, 3])).errorCode, 107)
    await fixture.scheduler.runUntil(() => fixture.broker(2).mayShutDown, 1000)
    assert.equal(fixture.image.brokers.get(2)!.isFenced, true)
    await fixture.join(2)
    assert.equal(fixture.image.brokers.get(2)!.isInControlledShutdown, false)
  })

  it('delays a shutdown until the broker has applied the loss of its leadership', async () => {
    const fixture = await ControllerFixture.start({ brokers: 3 })
    await fixture.create('a', [2, 3])
    fixture.silence(2)
    const { offset } = fixture.image
    const leave = (currentMetadataOffset: number) =>
      fixture.beat(2, { wantShutDown: true, currentMetadataOffset })
    await leave(offset)
    await fixture.settle()
    assert.equal(leadership(fixture, 'a').leader, 3)
    for (let turn = 0; turn < 10; turn++) {
      await fixture.scheduler.runFor(100)
      const result = await leave(offset)
      assert.equal(result.shouldShutDown, false, 'its image still says that it leads')
      assert.equal(result.isFenced, false, 'or its successor would not wait for its lease')
    }
    const result = await leave(fixture.image.offset)
    assert.deepEqual([result.shouldShutDown, result.isFenced], [true, true])
  })

  it('does not hand partitions to a broker that has just died', async () => {
    const fixture = await ControllerFixture.start({ brokers: 3 })
    await fixture.createWith('a', { 'min.insync.replicas': '1' }, [3, 2])
    fixture.silence(2)
    fixture.controller.nodeIsDead(2)
    await fixture.beat(3, { wantShutDown: true })
    await fixture.settle()
    assert.deepEqual(leadership(fixture, 'a'), { leader: 3, leaderEpoch: 0, isr: [3] })
  })

  it('delays a controlled shutdown until another replica can lead', async () => {
    const fixture = await ControllerFixture.start({ brokers: 2 })
    await fixture.create('a', [2, 1])
    assert.equal((await fixture.alterIsr('a', [2])).errorCode, 0)
    fixture.broker(2).wantsShutdown = true
    await fixture.beat(2)
    await fixture.scheduler.runFor(2000)
    assert.equal(fixture.broker(2).mayShutDown, false)
    assert.equal(leadership(fixture, 'a').leader, 2)
    // The follower has caught up, and becomes leader with the ISR change.
    assert.equal((await fixture.alterIsr('a', [1, 2])).errorCode, 108)
    assert.deepEqual(leadership(fixture, 'a'), { leader: 1, leaderEpoch: 1, isr: [1] })
    await fixture.scheduler.runUntil(() => fixture.broker(2).mayShutDown, 1000)
  })

  it('keeps a stopping broker in an ISR that would be too small without it', async () => {
    const flags = { 'min.insync.replicas': '2' }
    const fixture = await ControllerFixture.start({ brokers: 3, flags })
    await fixture.create('a', [1, 2, 3])
    await fixture.kill(3)
    await fixture.join(3)
    assert.deepEqual(leadership(fixture, 'a').isr, [1, 2])
    fixture.broker(2).wantsShutdown = true
    await fixture.beat(2)
    await fixture.scheduler.runFor(1000)
    assert.deepEqual(leadership(fixture, 'a').isr, [1, 2])
    assert.equal(fixture.broker(2).mayShutDown, false, 'broker 3 may be in sync soon')
    assert.equal((await fixture.alterIsr('a', [1, 2, 3])).errorCode, 0)
    assert.deepEqual(leadership(fixture, 'a').isr, [1, 3])
    await fixture.scheduler.runUntil(() => fixture.broker(2).mayShutDown, 1000)
    // No other replica can join the ISR, so there is nothing to wait for.
    fixture.broker(1).wantsShutdown = true
    await fixture.beat(1)
    await fixture.scheduler.runUntil(() => fixture.broker(1).mayShutDown, 1000)
  })

  it('lets the last broker shut down without writing a record', async () => {
    const fixture = await ControllerFixture.start({ brokers: 1 })
    await fixture.create('a', [1])
    const { offset } = fixture.image
    const result = await fixture.beat(1, { wantShutDown: true })
    assert.equal(result.shouldShutDown, true)
    assert.equal(fixture.image.offset, offset)
  })

  it('writes no partition changes when the only broker restarts', async () => {
    const fixture = await ControllerFixture.start({ brokers: 1 })
    await fixture.create('a', ...Array.from({ length: 50 }, () => [1]))
    const { offset } = fixture.image
    await fixture.join(1)
    assert.equal(fixture.image.offset, offset + 2, 'a registration and the end of its fence')
    assert.deepEqual(leadership(fixture, 'a', 7), { leader: 1, leaderEpoch: 0, isr: [1] })
  })

  it('gives a new epoch where a restart may have lost what consumers saw', async () => {
    const fixture = await ControllerFixture.start({ brokers: 1 })
    await fixture.createWith('a', { flush: 'none' }, [1])
    await fixture.join(1)
    assert.equal(leadership(fixture, 'a').leader, 1)
    assert.ok(leadership(fixture, 'a').leaderEpoch > 0)
  })

  it('waits for the directory of the only complete replica, or for a forced election', async () => {
    const fixture = await ControllerFixture.start({ brokers: 2 })
    await fixture.create('a', [2])
    await fixture.create('b', [1, 2])
    await fixture.kill(2)
    await fixture.join(2, { directoryIds: [idOf(222)] })
    const brief = () => {
      const { leader, isr, eligibleLeaderReplicas, directories } = fixture.partition('a')
      return [leader, isr, eligibleLeaderReplicas, directories]
    }
    assert.deepEqual(brief(), [-1, [], [2], [idOf(102)]])
    assert.deepEqual(leadership(fixture, 'b').isr, [1])
    await fixture.join(2, { directoryIds: [idOf(102), idOf(222)] })
    assert.deepEqual(brief(), [2, [2], [], [idOf(102)]])
    await fixture.join(2, { directoryIds: [idOf(222)] })
    assert.deepEqual(brief(), [-1, [], [2], [idOf(102)]])
    const elected = await fixture.complete(
      fixture.controller.ask(electLeaders, {
        electionType: 1,
        topicPartitions: [{ topic: 'a', partitions: [0] }],
        timeoutMs: 1000,
      }),
    )
    assert.equal(elected.replicaElectionResults[0]!.partitionResult[0]!.errorCode, 0)
    assert.equal(fixture.partition('a').leaderRecoveryState, 1)
    assert.deepEqual(brief(), [2, [2], [], [idOf(222)]])
  })

  it('treats all replicas as complete after a full outage, in any restart order', async () => {
    const fixture = await ControllerFixture.start({ brokers: 4 })
    await fixture.create('a', [2, 3, 4])
    for (const id of [2, 3, 4]) fixture.silence(id)
    fixture.quorum.resign()
    fixture.quorum.lead()
    assert.equal(await fixture.register(2), 0)
    const { isr, eligibleLeaderReplicas } = fixture.partition('a')
    assert.deepEqual([isr, [...eligibleLeaderReplicas].sort()], [[], [2, 3, 4]])
    await fixture.unfence(2)
    assert.equal(leadership(fixture, 'a').leader, 2)
  })

  it('unregisters a broker', async () => {
    const fixture = await ControllerFixture.start({ brokers: 3 })
    await fixture.create('a', [3, 1, 2])
    await fixture.kill(3)
    const remove = () => fixture.complete(fixture.controller.ask(unregisterBroker, { brokerId: 3 }))
    assert.equal((await remove()).errorCode, 0)
    assert.equal(fixture.image.brokers.has(3), false)
    assert.deepEqual(await remove(), {
      errorCode: 102,
      errorMessage: 'Broker ID 3 is not currently registered',
    })
  })

  it('fences, elects and registers thousands of partitions in batches', async () => {
    const fixture = await ControllerFixture.start({ brokers: 3 })
    const assignments = Array.from({ length: 9_000 }, (_, at) => (at % 2 ? [2, 1] : [2, 3]))
    await fixture.create('a', ...assignments)
    await fixture.kill(2)
    await fixture.scheduler.runFor(200)
    for (const { leader, isr } of fixture.image.topics.get('a')!.partitions) {
      assert.ok(leader === 1 || leader === 3)
      assert.deepEqual(isr, [leader])
    }
    for (const batch of fixture.quorum.batches.slice(-3)) assert.ok(batch.length <= 9_001)
    await fixture.join(2)
    assert.equal(fixture.image.brokers.get(2)!.isFenced, false)
  })
})
