import assert from 'node:assert/strict'
import { SimRandom } from '../../../../base/sim/random.ts'
import { seeds } from '../../../../base/testing/test-run.ts'
import { assignedTopics, encodeAssignedTopics } from '../../../../base/wire/consumer-protocol.ts'
import * as errors from '../../../../base/wire/errors.ts'
import { type ConsumerGroupOptions, DEFAULT_GROUP_OPTIONS } from '../options.ts'
import { ConsumerWorld } from '../testing/consumer-world.ts'
import { context, type JoinOptions, subscription } from '../testing/group-world.ts'

const EVERYTHING = [{ topic: 'orders', partitions: [0, 1, 2, 3, 4, 5] }]
const STATIC = { groupInstanceId: 'i' }

/** Creates a stable classic group whose only member is static and owns all partitions. */
async function classic(
  consumer: Partial<ConsumerGroupOptions> = {},
  assignment = encodeAssignedTopics(EVERYTHING),
) {
  const w = new ConsumerWorld({ consumer: { ...DEFAULT_GROUP_OPTIONS.consumer, ...consumer } })
  await w.lead()
  const { memberId } = await w.complete(w.join({ ...STATIC, reason: 'first start' }))
  const claim = { groupId: 'group', generationId: 1, memberId, ...STATIC }
  const request = { ...claim, protocolType: null, protocolName: null }
  await w.complete(
    w.coordinator.syncGroup(context(5), { ...request, assignments: [{ memberId, assignment }] }),
  )
  return { w, member: claim }
}

async function rejoin(w: ConsumerWorld, options: JoinOptions) {
  const joined = await w.complete(w.join({ ...STATIC, ...options }))
  const { assignment } = await w.complete(w.sync(joined))
  return { ...joined, assigned: assignedTopics(assignment) }
}

const kindOf = (w: ConsumerWorld) => w.coordinator.groupSnapshot('group')!.kind

describe('conversion between classic and consumer groups', () => {
  it('keeps the members and their commits valid in both directions', async () => {
    const { w, member } = await classic()
    const { memberId } = member
    const commit = (generationIdOrMemberEpoch: number) =>
      w.complete(w.commit(3, { memberId, generationIdOrMemberEpoch, apiVersion: 7 }))
    const { memberEpoch, assigned } = await w.beat('new', 0)
    assert.deepEqual([kindOf(w), assigned, await commit(1)], ['consumer', [], errors.NONE])
    assert.equal(await w.heartbeat(member), errors.REBALANCE_IN_PROGRESS)
    const joined = await rejoin(w, { memberId })
    assert.deepEqual(joined.assigned, [{ topic: 'orders', partitions: [0, 1, 2] }])
    assert.equal(await commit(1), errors.ILLEGAL_GENERATION)
    assert.equal((await w.beat('new', memberEpoch)).assigned!.length, 3)
    await w.beat('new', -1)
    assert.deepEqual([kindOf(w), await commit(memberEpoch)], ['classic', errors.NONE])
    assert.equal(await w.heartbeat(joined), errors.REBALANCE_IN_PROGRESS)
    const history = w.coordinator.groupSnapshot('group')!.rebalances
    assert.deepEqual(
      history.map(({ reason, clientReason }) => [reason, clientReason]),
      [
        ['member-joined', 'first start'],
        ['member-joined', null],
        ['member-left', null],
        ['group-converted', null],
      ],
    )
  })

  it('survives compaction during a load, and still rebalances (KAFKA-21117)', async () => {
    for (const seed of seeds(20)) {
      const { w, member } = await classic()
      const random = new SimRandom(`${seed}`)
      await w.complete(w.commit(3, { memberId: member.memberId, generationIdOrMemberEpoch: 1 }))
      await w.beat('new', 0)
      await w.leadCompacted(random)
      assert.equal((await w.describeConsumers()).members.length, 2)
      await w.beat('new', -1)
      await w.leadCompacted(random)
      assert.deepEqual(
        [...w.coordinator.stats()].map(({ state }) => state),
        ['PreparingRebalance'],
      )
      assert.deepEqual(await w.offsets(), { 'orders/0': 3 })
    }
  })

  it('replaces a static member by one of the other protocol (KAFKA-17228, 17317)', async () => {
    const { w, member } = await classic()
    assert.equal((await w.beat('new', 0, { instanceId: 'i' })).assigned!.length, 6)
    assert.equal(await w.heartbeat(member, 'i'), errors.FENCED_INSTANCE_ID)
    await w.beat('new', -2, { instanceId: 'i' })
    const joined = await rejoin(w, {})
    assert.deepEqual(joined.assigned, EVERYTHING)
    await w.heartbeat(joined)
    assert.equal(kindOf(w), 'classic')
  })

  it('reassigns a static replacement that has other topics (KAFKA-19546, 20273)', async () => {
    const { w } = await classic()
    const { assigned } = await w.beat('new', 0, {
      instanceId: 'i',
      subscribedTopicNames: ['clicks'],
    })
    assert.deepEqual(new Set(assigned!.map((place) => place.split('/')[0])), new Set(['clicks']))
    await w.beat('new', -2, { instanceId: 'i' })
    assert.deepEqual((await rejoin(w, {})).assigned, EVERYTHING)
  })

  it('is rejected for custom assignors, and as the migration policy says', async () => {
    const userData = Buffer.from('0000000107', 'hex')
    const custom = Buffer.concat([encodeAssignedTopics(EVERYTHING).subarray(0, -4), userData])
    for (const { w } of [await classic({}, custom), await classic({ canUpgrade: false })]) {
      assert.equal((await w.beat('new', 0)).errorCode, errors.GROUP_ID_NOT_FOUND)
      assert.equal(await w.state(), 'Stable')
    }
    const { w } = await classic({ canDowngrade: false })
    await w.beat('new', 0)
    await w.beat('new', -1)
    assert.equal(kindOf(w), 'consumer')
    const protocols = ['stream', 'range'].map((name) => ({
      name,
      metadata: subscription('orders'),
    }))
    assert.equal((await w.join({ protocols })).errorCode, errors.INCONSISTENT_GROUP_PROTOCOL)
    assert.equal((await w.join({ memberId: 'm'.repeat(40_000) })).errorCode, errors.INVALID_REQUEST)
  })

  it('lets either protocol take over an empty group and its offsets', async () => {
    const w = new ConsumerWorld()
    await w.lead()
    await w.complete(w.commit(3))
    await w.beat('new', 0)
    await w.beat('new', -1)
    await w.stable(1)
    await w.lead()
    assert.deepEqual([kindOf(w), await w.offsets()], ['classic', { 'orders/0': 3 }])
  })
})
