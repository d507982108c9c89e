import assert from 'node:assert/strict'
import { SimLogger } from '../../base/sim/logger.ts'
import {
  KAFKA_STORAGE_ERROR,
  NOT_ENOUGH_REPLICAS,
  NOT_LEADER_OR_FOLLOWER,
  OFFSET_OUT_OF_RANGE,
  REQUEST_TIMED_OUT,
} from '../../base/wire/errors.ts'
import { LEADER_EPOCHS } from '../../storage/log/files/checkpoints.ts'
import { DIRECTORY, pathOf, TINY } from '../../storage/log/write/testing/log-fixture.ts'
import { TOPIC_ID } from '../testing/cluster.ts'
import { send } from '../testing/records.ts'
import { EPOCH, logOf, makeHole, ReplicaFixture } from '../testing/replica-fixture.ts'
import { logIsrShrinks } from './isr.ts'

const proposed = ({ proposals }: ReplicaFixture): number[][] =>
  proposals.map(({ change }) => change.isr.map(({ nodeId }) => nodeId))
const watch = ({ partition, deps }: ReplicaFixture): boolean =>
  partition.watch(deps.clock.monotonicMs())

describe('replication/leader: the ISR', () => {
  it('admits a follower once it has reached the start of the epoch and the watermark', async () => {
    // Records before the start of the epoch may be committed, although this leader cannot tell yet.
    for (const highWatermark of [0, 2, 3]) {
      const fixture = await ReplicaFixture.leading('a1 b1', { isr: [0, 1] })
      for (const value of 'cd') send(fixture.partition, [value])
      fixture.subscribe(1, highWatermark)
      await fixture.run()
      const follower = fixture.subscribe(2, 4, { position: 0 })
      for (let position = 0; position <= 4; position++) {
        follower.write((writer) => writer.position(1, position, 0))
        assert.deepEqual(
          proposed(fixture),
          position >= Math.max(2, highWatermark) ? [[0, 1, 2]] : [],
        )
      }
    }
  })

  it('delays the watermark briefly for a follower that keeps up and may join', async () => {
    for (const state of ['keeps up', 'unproven', 'demoted', 'gone', 'stalled']) {
      const deps = { isDemoted: (id: number) => id === 2 && state === 'demoted' }
      const fixture = await ReplicaFixture.leading('a1', { isr: [0, 1] }, deps)
      const near = fixture.subscribe(1, 1)
      const append = async () => {
        send(fixture.partition, ['x'])
        await fixture.run()
        near.write((writer) => writer.position(1, fixture.partition.logEndOffset, 0))
        await fixture.run()
      }
      await append()
      const far = fixture.subscribe(2, 1)
      await append()
      if (state !== 'unproven') far.write((writer) => writer.position(1, 2, 0))
      await append()
      if (state === 'gone') far.handler.onClose(undefined)
      if (state === 'stalled') await fixture.run(1000)
      watch(fixture)
      await fixture.run()
      assert.equal(fixture.partition.highWatermark, state === 'keeps up' ? 3 : 4, state)
    }
  })

  it('admits no follower that is gone, fenced, demoted or has deleted records', async () => {
    for (const obstacle of ['none', 'gone', 'fenced', 'demoted', 'deleted']) {
      const fixture = await ReplicaFixture.leading(
        'a1 b1',
        { isr: [0] },
        { isEligible: () => false },
      )
      const follower = fixture.subscribe(1, 2)
      if (obstacle === 'gone') follower.handler.onClose(undefined)
      if (obstacle === 'deleted') fixture.partition.deletions.deleteBefore(1)
      fixture.deps.isEligible = () => obstacle !== 'fenced'
      fixture.deps.isDemoted = () => obstacle === 'demoted'
      watch(fixture)
      assert.deepEqual(proposed(fixture), obstacle === 'none' ? [[0, 1]] : [], obstacle)
    }
  })

  it('lets a follower drop records only after the controller has removed it', async () => {
    const fixture = await ReplicaFixture.leading('a1')
    const follower = fixture.subscribe(1, 1)
    follower.write((writer) => {
      writer.leave(2, TOPIC_ID, 0, EPOCH - 1)
      writer.leave(3, TOPIC_ID, 0, EPOCH)
    })
    await fixture.run()
    assert.deepEqual(
      [follower.take('onEnded'), proposed(fixture)],
      [[[2, NOT_LEADER_OR_FOLLOWER, 0, 0]], [[0, 2]]],
    )
    fixture.proposals[0]!.respond({ error: 0, leaderEpoch: EPOCH, partitionEpoch: 2, isr: [0, 2] })
    await fixture.run()
    assert.deepEqual(follower.take('onEnded'), [[3, 0, 0, 0]])
  })

  it('asks for periodic checks once, and only while a follower is behind', async () => {
    let requests = 0
    const fixture = await ReplicaFixture.leading('a1', {}, { onWatch: () => requests++ })
    fixture.lead()
    for (const nodeId of [1, 2]) fixture.subscribe(nodeId, 1)
    assert.equal(watch(fixture), false)
    fixture.lead()
    assert.equal(requests, 1)
    send(fixture.partition, ['b'])
    await fixture.run()
    assert.equal(requests, 2)
    const { leader } = fixture.partition
    fixture.lead({ leaderId: 1, leaderEpoch: EPOCH + 1 })
    assert.deepEqual([leader!.watch(1e9), proposed(fixture)], [false, []])
  })

  it('sends a consumer only to a connected in-sync follower that has its offset', async () => {
    const fixture = await ReplicaFixture.leading(
      'a1 b1 c1',
      { isr: [0, 1] },
      { rackOf: (id) => `r${id}` },
    )
    const { reads } = fixture.partition
    const follower = fixture.subscribe(1, 2, { logStartOffset: 1 })
    fixture.subscribe(2, 2)
    assert.deepEqual(
      [0, 1, 2, 3].map((offset) => reads.preferredReplica('r1', offset)),
      [-1, 1, 1, -1],
    )
    assert.equal(reads.preferredReplica('r2', 1), -1)
    follower.handler.onClose(undefined)
    assert.equal(reads.preferredReplica('r1', 1), -1)
    fixture.lead({ leaderId: 1, leaderEpoch: EPOCH + 1 })
    assert.equal(reads.preferredReplica('r1', 1), -1)
  })

  it('repeats its log start offset to a follower that needs it to join', async () => {
    const fixture = await ReplicaFixture.leading('a1', { isr: [0, 1] }, { highWatermark: 1 })
    fixture.partition.deletions.deleteBefore(1)
    const followers = [1, 2].map((nodeId) => fixture.subscribe(nodeId, 1))
    await fixture.run()
    watch(fixture)
    await fixture.run()
    assert.deepEqual(
      followers.map((follower) => follower.take('onData').length),
      [1, 2],
    )
  })

  it('admits a demoted follower that acks=all needs, and backs off between attempts', async () => {
    const fixture = await ReplicaFixture.leading(
      '',
      { isr: [0] },
      { minInsyncReplicas: 2, isDemoted: () => true },
    )
    fixture.subscribe(1, 0)
    fixture.proposals[0]!.respond({
      error: REQUEST_TIMED_OUT,
      leaderEpoch: -1,
      partitionEpoch: -1,
      isr: [],
    })
    for (const count of [1, 2]) {
      await fixture.run(150)
      watch(fixture)
      assert.equal(fixture.proposals.length, count)
    }
  })

  it('keeps a follower that is always one batch behind, or briefly disconnected', async () => {
    const fixture = await ReplicaFixture.leading('a1', {}, { lagMaxMs: () => 250 })
    const followers = [1, 2].map((nodeId) => fixture.subscribe(nodeId, 0))
    for (let position = 1; position < 6; position++) {
      send(fixture.partition, ['b'])
      await fixture.run(100)
      watch(fixture)
      for (const follower of followers) follower.write((writer) => writer.position(1, position, 0))
    }
    followers[0]!.handler.onClose(undefined)
    watch(fixture)
    assert.deepEqual(proposed(fixture), [])
  })

  it('logs only the changes that removed a follower', () => {
    const logger = new SimLogger()
    const state = {
      topicId: TOPIC_ID,
      index: 0,
      leaderEpoch: 0,
      partitionEpoch: 0,
      isr: [],
      error: 0,
    }
    for (const leaving of [[], [2]]) logIsrShrinks(logger, [{ ...state, leaving }], [state])
    assert.deepEqual(
      logger.lines.map(({ fields }) => fields['followers']),
      [[2]],
    )
  })
})

describe('replication/leader: admission', () => {
  function errorOf(fixture: ReplicaFixture, offset: number, lastEpoch: number): number | string {
    const admission = fixture.partition.admit(1, fixture.subscription(offset, { lastEpoch }))
    return admission.kind === 'refused' ? admission.error : admission.kind
  }

  it('rejects a follower on a replica that does not lead, or before the log start', async () => {
    const fixture = await ReplicaFixture.following('a1 b1')
    assert.equal(errorOf(fixture, 0, -1), NOT_LEADER_OR_FOLLOWER)
    fixture.lead({ leaderEpoch: EPOCH + 1 }).log.advanceLogStart(1)
    assert.deepEqual(
      [errorOf(fixture, 0, -1), errorOf(fixture, 1, 1)],
      [OFFSET_OUT_OF_RANGE, 'admitted'],
    )
  })

  it('serves neither followers nor producers from a log with future epochs', async () => {
    const fixture = await ReplicaFixture.leading('a1 b9 c9')
    assert.equal(errorOf(fixture, 2, 1), KAFKA_STORAGE_ERROR)
    assert.equal(fixture.partition.writes.appendError(1), KAFKA_STORAGE_ERROR)
  })

  it('lets no follower truncate an epoch that a hole may hide', async () => {
    const storage = await logOf('a1 b2 c3 d3', TINY)
    await storage.checkpoint()
    for (const path of [pathOf(1), `${DIRECTORY}/${LEADER_EPOCHS}`])
      storage.disk.replace(path, undefined)
    await storage.restart()
    const fixture = new ReplicaFixture(storage).lead()
    assert.equal(errorOf(fixture, 2, 2), KAFKA_STORAGE_ERROR)
    const range = { topicId: TOPIC_ID, partition: 0, fromOffset: 2, toOffset: 3 }
    for (const isVerifyOnly of [true, false]) {
      const { state } = await fixture.done(fixture.partition.copyRange({ ...range, isVerifyOnly }))
      assert.equal(state, isVerifyOnly ? 'CORRUPT' : 'INTACT')
    }
  })

  it('accepts no write and no diverged follower from an offer of leadership on', async () => {
    const offers: number[] = []
    const fixture = await ReplicaFixture.leading(
      'a1',
      {},
      { onYield: async (_, id) => offers.push(id) > 0 },
    )
    const followers = [1, 2].map((nodeId) => fixture.subscribe(nodeId, 2, { lastEpoch: 1 }))
    await fixture.run()
    assert.deepEqual([offers, followers.flatMap(({ sizes }) => sizes)], [[1], []])
    assert.equal(fixture.partition.writes.appendError(1), NOT_ENOUGH_REPLICAS)
  })

  it('offers to give up the records after a hole only if none can be committed', async () => {
    for (const [words, highWatermark, expected] of [
      ['a1 b1 c1', 1, [1]],
      ['a1 b1 c1', 2, []],
      [`a1 b1 c${EPOCH}`, 1, []],
    ] as const) {
      const storage = await logOf(words, TINY)
      await makeHole(storage, 1)
      const ends: unknown[] = []
      const fixture = new ReplicaFixture(storage, {
        highWatermark,
        onYield: async (_, __, end) => ends.push(end) > 0,
      }).lead()
      for (const offset of [3, 1, 1]) fixture.subscribe(1, offset)
      assert.deepEqual(ends, expected)
    }
  })

  it('keeps replicating to a follower whose replaced subscription fails late', async () => {
    const fixture = await ReplicaFixture.leading('a1', { isr: [0, 1] })
    const leader = fixture.partition.leader!
    fixture.subscribe(1, 1)
    const remote = leader.remote(1)!
    const replaced = remote.feed!
    fixture.subscribe(1, 1)
    leader.detach(remote, replaced, true)
    assert.deepEqual([leader.isFollowed, remote.isFailed], [true, false])
  })
})
