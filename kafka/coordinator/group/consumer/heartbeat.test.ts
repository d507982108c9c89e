import assert from 'node:assert/strict'
import { patternOf } from '../../../../base/pattern.ts'
import { SimLogger, type SimLogLine } from '../../../../base/sim/logger.ts'
import { SimRandom } from '../../../../base/sim/random.ts'
import { seeds } from '../../../../base/testing/test-run.ts'
import { recordCountAt } from '../../../../base/wire/batch/batch-layout.ts'
import * as errors from '../../../../base/wire/errors.ts'
import { consumerGroupHeartbeat } from '../../../api/68-consumer-group-heartbeat.ts'
import { consumerGroupDescribe } from '../../../api/69-consumer-group-describe.ts'
import { DENY_ALL } from '../../../client-permissions.ts'
import { PATTERN_COST_MAX, patternCost } from '../../pattern-cost.ts'
import { type ConsumerGroupOptions, DEFAULT_GROUP_OPTIONS } from '../options.ts'
import { type Beat, ConsumerWorld } from '../testing/consumer-world.ts'
import { context } from '../testing/group-world.ts'

const orders = (...indexes: number[]) => indexes.map((index) => `orders/${index}`)
const ALL = orders(0, 1, 2, 3, 4, 5)
const LOW = orders(0, 1, 2)
const HIGH = orders(3, 4, 5)

async function world(consumer: Partial<ConsumerGroupOptions> = {}): Promise<ConsumerWorld> {
  const w = new ConsumerWorld({ consumer: { ...DEFAULT_GROUP_OPTIONS.consumer, ...consumer } })
  await w.lead()
  return w
}

/** Member a is at epoch 2 and has been told to revoke HIGH, for which b waits at epoch 3. */
async function revoking(): Promise<ConsumerWorld> {
  const w = await world()
  assert.deepEqual((await w.beat('a', 0)).assigned, ALL)
  assert.deepEqual((await w.beat('b', 0)).assigned, [])
  assert.deepEqual((await w.beat('a', 2)).assigned, LOW)
  return w
}

describe('ConsumerGroupHeartbeat', () => {
  it('reassigns a partition only after its owner has acknowledged the revocation', async () => {
    const w = await revoking()
    assert.equal((await w.ack('a', 2, ALL)).memberEpoch, 2)
    const waiting = await w.beat('b', 3)
    assert.deepEqual([waiting.assigned, waiting.heartbeatIntervalMs], [undefined, 100])
    assert.equal((await w.describeConsumers()).groupState, 'Reconciling')
    assert.equal((await w.ack('a', 2, LOW)).memberEpoch, 3)
    assert.deepEqual((await w.beat('b', 3)).assigned, HIGH)
    assert.equal((await w.describeConsumers()).groupState, 'Stable')
    assert.equal((await w.beat('b', 3)).heartbeatIntervalMs, 5000)
  })

  it('describes a partition as owned until its revocation is acknowledged', async () => {
    const w = await revoking()
    const owned = async () => {
      const { members } = await w.describeConsumers()
      return members.map(({ assignment }) => w.places(assignment.topicPartitions))
    }
    assert.deepEqual(await owned(), [ALL, []])
    const [shown] = w.coordinator.groupSnapshot('group')!.members
    assert.deepEqual(shown!.assignment, [{ topic: 'orders', partitions: [0, 1, 2, 3, 4, 5] }])
    await w.ack('a', 2, LOW)
    assert.deepEqual(await owned(), [LOW, []])
  })

  it('removes a member that does not revoke in time, or whose session times out', async () => {
    const w = await revoking()
    await w.scheduler.runFor(31_000)
    assert.equal((await w.beat('a', 2)).errorCode, errors.UNKNOWN_MEMBER_ID)
    assert.deepEqual((await w.beat('b', 3)).assigned, ALL)
    w.logs[0]!.appendErrorCode = errors.NOT_ENOUGH_REPLICAS
    await w.scheduler.runFor(46_000)
    w.logs[0]!.appendErrorCode = 0
    await w.scheduler.runFor(1100)
    const { state, rebalances } = w.coordinator.groupSnapshot('group')!
    assert.equal(state, 'Empty')
    assert.deepEqual(
      rebalances.map(({ reason, memberId }) => `${memberId} ${reason}`),
      ['a member-joined', 'b member-joined', 'a rebalance-expired', 'b member-expired'],
    )
    assert.ok(rebalances[1]!.durationMs! > 30_000)
  })

  it('accepts the previous epoch after a lost response, and fences the others', async () => {
    const w = await revoking()
    await w.ack('a', 2, LOW)
    const repeated = await w.ack('a', 2, LOW)
    assert.deepEqual([repeated.memberEpoch, repeated.assigned], [3, LOW])
    for (const [epoch, owned] of [
      [2, ALL],
      [1, LOW],
      [4, LOW],
    ] as const) {
      assert.equal((await w.ack('a', epoch, owned)).errorCode, errors.FENCED_MEMBER_EPOCH)
    }
    // KAFKA-19233: the fenced member joins again with epoch 0.
    const rejoined = await w.beat('a', 0)
    assert.deepEqual([rejoined.memberEpoch, rejoined.assigned], [3, LOW])
  })

  it('repeats an assignment until it is acknowledged, also after a failover', async () => {
    const w = await revoking()
    await w.ack('a', 2, LOW)
    await w.beat('b', 3) // This response is lost, and the client repeats its request unchanged.
    assert.deepEqual((await w.beat('b', 3)).assigned, HIGH)
    await w.lead()
    assert.deepEqual((await w.beat('b', 3)).assigned, HIGH)
    assert.deepEqual((await w.ack('b', 3, [])).assigned, HIGH)
    assert.equal((await w.ack('b', 3, HIGH)).assigned, undefined)
    assert.equal((await w.beat('b', 3)).assigned, undefined)
  })

  it('does not reveal an unreplicated assignment to a retry', async () => {
    const w = await world()
    w.logs[0]!.hold()
    const responses = Promise.all([w.send('a', 0), w.send('a', 0)])
    await w.scheduler.runFor(100)
    await w.lead()
    for (const { errorCode } of await responses) assert.equal(errorCode, errors.NOT_COORDINATOR)
  })

  it('revokes a topic that a revoking member unsubscribes from (KAFKA-19431)', async () => {
    const w = await revoking()
    w.cluster.settings.set('consumer.assignment.interval.ms', '10000')
    const unsubscribed = await w.beat('a', 2, { subscribedTopicNames: [] })
    assert.deepEqual([unsubscribed.memberEpoch, unsubscribed.assigned], [2, []])
    await w.ack('a', 2, [])
    assert.deepEqual((await w.beat('b', 3)).assigned, HIGH)
    await w.scheduler.runFor(10_000)
    assert.deepEqual((await w.beat('b', 3)).assigned, ALL)
  })

  it('lets the assignment epoch catch up when the last member leaves (KAFKA-20442)', async () => {
    const w = await world()
    w.cluster.settings.set('consumer.assignment.interval.ms', '10000')
    await w.beat('a', 0)
    await w.beat('a', -1)
    const { groupState, groupEpoch, assignmentEpoch } = await w.describeConsumers()
    assert.deepEqual([groupState, groupEpoch, assignmentEpoch], ['Empty', 3, 3])
    assert.deepEqual((await w.beat('b', 0)).assigned, ALL)
  })

  it('follows topics that are created, grown and deleted, also during a failover', async () => {
    const w = await world()
    await w.beat('a', 0, { subscribedTopicNames: ['later'] })
    w.addTopic('later', 1)
    assert.deepEqual((await w.beat('a', 2)).assigned, ['later/0'])
    w.coordinator.onResignation(0)
    w.resize('later', 2)
    await w.lead()
    assert.deepEqual((await w.beat('a', 3)).assigned, ['later/0', 'later/1'])
    w.resize('later', 0)
    assert.deepEqual((await w.beat('a', 4)).assigned, [])
  })

  it('loads the same state from any compacted log (KAFKA-19862)', async () => {
    for (const seed of seeds(20)) {
      const w = await revoking()
      await w.ack('a', 2, LOW)
      await w.beat('b', 3)
      await w.beat('b', -1)
      await w.beat('a', 3)
      await w.complete(w.commit(7, { memberId: 'a', generationIdOrMemberEpoch: 4 }))
      const before = await w.describeConsumers()
      await w.leadCompacted(new SimRandom(`${seed}`))
      assert.deepEqual(await w.describeConsumers(), before)
      assert.equal([...w.coordinator.stats()].length, 1)
      assert.deepEqual(await w.offsets(), { 'orders/0': 7 })
    }
  })

  it('keeps the partitions of a static member for its replacement', async () => {
    const w = await world()
    const instance = { instanceId: 'i' }
    await w.beat('a', 0, instance)
    assert.equal((await w.beat('b', 0, instance)).errorCode, errors.UNRELEASED_INSTANCE_ID)
    assert.equal((await w.beat('a', -2, instance)).memberEpoch, -2)
    const replacement = await w.beat('b', 0, instance)
    assert.deepEqual([replacement.memberEpoch, replacement.assigned], [2, ALL])
    assert.equal((await w.beat('a', 2, instance)).errorCode, errors.FENCED_INSTANCE_ID)
    await w.beat('b', -2, instance)
    await w.scheduler.runFor(46_000)
    assert.equal((await w.describeConsumers()).groupState, 'Empty')
  })

  it('rejects bad input', async () => {
    const w = await world({ sizeMax: 1 })
    const cases: [number, string, number, Beat?][] = [
      [errors.GROUP_ID_NOT_FOUND, 'a', 5],
      [errors.INVALID_REQUEST, '', 0],
      [errors.INVALID_REQUEST, 'a', -2],
      [errors.INVALID_REQUEST, 'a', -3],
      [errors.INVALID_REQUEST, 'a', 0, { groupId: '' }],
      [errors.INVALID_REQUEST, 'a', 0, { groupId: 'é'.repeat(20_000) }],
      [errors.INVALID_REQUEST, 'a', 0, { rebalanceTimeoutMs: -5 }],
      [errors.INVALID_REQUEST, 'a', 0, { topicPartitions: null }],
      [errors.INVALID_REQUEST, 'a', 0, { subscribedTopicNames: null }],
      [errors.UNSUPPORTED_ASSIGNOR, 'a', 0, { serverAssignor: 'sticky' }],
      [errors.INVALID_REGULAR_EXPRESSION, 'a', 0, { subscribedTopicRegex: '(.?){1000}' }],
      [errors.NONE, '', 0, { apiVersion: 0 }],
      [errors.UNKNOWN_MEMBER_ID, 'b', 2],
      [errors.GROUP_MAX_SIZE_REACHED, 'b', 0],
    ]
    for (const [code, ...request] of cases) {
      assert.equal((await w.beat(...request)).errorCode, code, JSON.stringify(request).slice(0, 80))
    }
  })

  it('spreads out the expiry of many members, and then of their groups', async () => {
    const w = new ConsumerWorld({ offsetsRetentionCheckMs: 60_000 })
    await w.lead()
    const joins = Array.from({ length: 300 }, (_, i) => w.send('a', 0, { groupId: `${i}` }))
    await w.complete(Promise.all(joins))
    const { batches } = w.partitions[0]!
    const joined = batches.length
    // Each reading of the clock stands for a little work.
    const monotonicMs = w.clock.monotonicMs.bind(w.clock)
    w.clock.monotonicMs = () => {
      w.clock.busyMs += 0.02
      return monotonicMs()
    }
    await w.scheduler.runFor(61_000)
    assert.deepEqual([...w.coordinator.stats()], [])
    for (const batch of batches.slice(joined)) assert.ok(recordCountAt(batch, 0) < 700)
  })

  it('hides topics that the client may not describe (KAFKA-18813)', async () => {
    const w = await revoking()
    const permissions = { ...DENY_ALL, allows: (_: string, on: string) => on === 'group' }
    const asking = { ...context(1), permissions, broker: { groups: w.coordinator } } as never
    const request = { groupIds: ['group'], includeAuthorizedOperations: false }
    const { groups } = await consumerGroupDescribe.handle!(asking, request)
    assert.deepEqual(
      [groups[0]!.errorCode, groups[0]!.members],
      [errors.TOPIC_AUTHORIZATION_FAILED, []],
    )
    const join = { subscribedTopicNames: ['orders'] } as never
    const { errorCode } = await consumerGroupHeartbeat.handle!(asking, join)
    assert.equal(errorCode, errors.TOPIC_AUTHORIZATION_FAILED)
  })

  it('writes nothing until group.version is finalized', async () => {
    const w = await world()
    w.cluster.features.set('group.version', 0)
    assert.equal((await w.beat('a', 0)).errorCode, errors.UNSUPPORTED_VERSION)
    assert.equal(w.partitions[0]!.endOffset, 0)
  })
})

describe('offsets of a consumer group', () => {
  it('are fenced by the epoch in which each partition was assigned (KIP-1251)', async () => {
    const w = await revoking()
    await w.ack('a', 2, LOW)
    const commit = (memberId: string, epoch: number, partition: number, apiVersion = 9) =>
      w.complete(w.commit(1, { memberId, generationIdOrMemberEpoch: epoch, partition, apiVersion }))
    assert.equal(await commit('a', 2, 0), errors.NONE)
    assert.equal(await commit('a', 2, 5), errors.STALE_MEMBER_EPOCH)
    assert.equal(await commit('a', 1, 0), errors.STALE_MEMBER_EPOCH)
    assert.equal(await commit('a', 4, 0), errors.STALE_MEMBER_EPOCH)
    assert.equal(await commit('a', 3, 0, 8), errors.UNSUPPORTED_VERSION)
    assert.equal(await commit('', -1, 0), errors.UNKNOWN_MEMBER_ID)
    const inTransaction = async (partitionIndex: number, version = 5, groupId = 'group') => {
      const offset = { committedOffset: 2, committedLeaderEpoch: -1, committedMetadata: '' }
      const partitions = [{ partitionIndex, ...offset }]
      const pending = w.coordinator.txnOffsetCommit(context(version), {
        transactionalId: 't',
        groupId,
        producerId: 1,
        producerEpoch: 0,
        generationIdOrMemberEpoch: 2,
        memberId: 'a',
        groupInstanceId: null,
        topics: [{ name: 'orders', topicId: w.topics.get('orders')!.id, partitions }],
      })
      return (await w.complete(pending)).topics[0]!.partitions[0]!.errorCode
    }
    assert.deepEqual(
      [await inTransaction(0), await inTransaction(5)],
      [0, errors.ILLEGAL_GENERATION],
    )
    assert.equal(await inTransaction(5, 6), errors.STALE_MEMBER_EPOCH)
    assert.equal(await inTransaction(0, 5, 'gone'), errors.ILLEGAL_GENERATION)
    assert.equal(await inTransaction(0, 6, 'gone'), errors.GROUP_ID_NOT_FOUND)
  })

  it('expire together with the group once it is empty', async () => {
    const w = new ConsumerWorld({ offsetsRetentionMs: 10_000, offsetsRetentionCheckMs: 5000 })
    await w.lead()
    await w.beat('a', 0)
    await w.complete(w.commit(1, { memberId: 'a', generationIdOrMemberEpoch: 2 }))
    await w.scheduler.runFor(30_000)
    await w.beat('a', -1)
    // Retention starts again when the group becomes empty, however old the last commit is.
    await w.scheduler.runFor(6000)
    assert.deepEqual(await w.offsets(), { 'orders/0': 1 })
    await w.scheduler.runFor(10_000)
    await w.lead()
    assert.deepEqual([...w.coordinator.stats()], [])
  })
})

describe('a consumer group whose records exceed max.message.bytes', () => {
  it('logs the limit once, and recovers when it is raised', async () => {
    const lines: SimLogLine[] = []
    const w = new ConsumerWorld({ logger: new SimLogger(() => 0, {}, lines) })
    await w.lead()
    w.logs[0]!.maxBatchBytes = 500
    const join = () => w.beat('a', 0, { rackId: 'r'.repeat(600) })
    assert.equal((await join()).errorCode, errors.UNKNOWN_SERVER_ERROR)
    await join()
    const warnings = lines.filter(({ level }) => level === 'warn')
    assert.deepEqual(
      warnings.map(({ fields: { event, group, limitBytes } }) => [event, group, limitBytes]),
      [['group.metadata_too_large', 'group', 500]],
    )
    w.logs[0]!.maxBatchBytes = 5000
    assert.deepEqual((await join()).assigned, ALL)
  })
})

describe('regular expressions of a consumer group', () => {
  before(() => patternOf(''))

  /** Compiles the pattern first, because that does not run on the simulated clock. */
  async function subscribed(regex: string) {
    const w = await world()
    const beat = { subscribedTopicNames: null, subscribedTopicRegex: regex }
    await w.send('nobody', 1, beat)
    return { w, beat }
  }

  it('match new topics, and are removed by an empty expression', async () => {
    const { w, beat } = await subscribed('ord.*')
    assert.deepEqual((await w.beat('a', 0, beat)).assigned, ALL)
    w.addTopic('ordinals', 1)
    w.addTopic('records', 1)
    assert.deepEqual((await w.beat('a', 2)).assigned, [...ALL, 'ordinals/0'])
    await w.lead()
    const reloaded = await w.beat('a', 3)
    assert.deepEqual([reloaded.memberEpoch, reloaded.assigned], [3, [...ALL, 'ordinals/0']])
    assert.deepEqual((await w.beat('a', 3, { subscribedTopicRegex: '' })).assigned, [])
  })

  it('do not stall the event loop when many groups resolve slow ones together', async () => {
    const { w, beat } = await subscribed('.*')
    for (let i = 0; i < 18; i++) w.addTopic(`topic-${i}`, 1)
    // Each topic takes 1 ms, so each group needs 20 ms.
    w.hidden.has = () => ++w.clock.busyMs < 0
    const groupIds = Array.from({ length: 30 }, (_, i) => `group-${i}`)
    const joins = groupIds.map((groupId) => w.send('a', 0, { ...beat, groupId }))
    assert.equal(w.clock.busyMs, 5)
    const responses = await w.complete(Promise.all(joins))
    await w.scheduler.runFor(100)
    for (const [i, groupId] of groupIds.entries()) {
      const { assigned } = await w.beat('a', responses[i]!.memberEpoch, { groupId })
      assert.equal(assigned?.length, 30)
    }
  })

  it('match only topics that every member may describe, also after ACLs change', async () => {
    const { w, beat } = await subscribed('.*')
    const guest = { principal: 'User:guest' }
    w.hidden.add('User:guest clicks')
    const targets = async () => {
      const { members } = await w.describeConsumers()
      return members.flatMap((one) => w.places(one.targetAssignment.topicPartitions)).length
    }
    await w.beat('a', 0, beat)
    assert.equal(await targets(), 12)
    const { memberEpoch } = await w.beat('b', 0, { ...beat, ...guest })
    assert.equal(await targets(), 6)
    await w.lead()
    await w.beat('a', 2)
    assert.equal(await targets(), 6)
    await w.beat('b', memberEpoch, guest)
    w.hidden.clear()
    w.coordinator.onClusterChanged({ topics: new Set(), areAclsChanged: true })
    await w.beat('a', 2)
    assert.equal(await targets(), 12)
  })

  it('are rejected if they are invalid or expand to a large program', async () => {
    const w = await world()
    const { errorCode } = await w.send('a', 0, { subscribedTopicRegex: '(' })
    assert.equal(errorCode, errors.INVALID_REGULAR_EXPRESSION)
    const cheap = ['orders\\..*', '[a-z(]{1,249}', '(eu|us)-\\d{4}-.+']
    const dear = ['((.?){30}){30}', '(.?[)]\\)){999}', '[B-\\x{1e942}]'.repeat(5), 'a'.repeat(9999)]
    for (const text of cheap) assert.ok(patternCost(text) <= PATTERN_COST_MAX, text)
    for (const text of dear) assert.ok(patternCost(text) > PATTERN_COST_MAX, text)
  })
})
