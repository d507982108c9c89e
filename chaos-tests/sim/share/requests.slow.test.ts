/** Share groups on a simulated node, with valid and invalid requests. */
import assert from 'node:assert/strict'
import * as errors from '../../../base/wire/errors.ts'
import { deleteTopics } from '../../../base/wire/messages/20-delete-topics.ts'
import { createAcls } from '../../../base/wire/messages/30-create-acls.ts'
import { createPartitions } from '../../../base/wire/messages/37-create-partitions.ts'
import { deleteGroups } from '../../../base/wire/messages/42-delete-groups.ts'
import { alterClientQuotas } from '../../../base/wire/messages/49-alter-client-quotas.ts'
import { alterShareGroupOffsets } from '../../../base/wire/messages/91-alter-share-group-offsets.ts'
import { TransactionalProducer } from '../../../libraries/client/transactional-producer.ts'
import { Operated } from '../scenarios/operated-cluster.ts'
import { ACCEPT, type Ack, configure, GROUP, Member, positionsOf, REJECT, RENEW } from './member.ts'

const SETTINGS = {
  'offsets.topic.num.partitions': '1',
  'share.coordinator.state.topic.num.partitions': '1',
  'share.coordinator.state.topic.prune.interval.ms': '2000',
  'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'allow.everyone.if.no.acl.found': 'true',
}
const WAIT = { timeoutMs: 10_000 }

const ack = (offset: number, type = ACCEPT) => ({ partition: 0, offset, type })
const memberOf = (all: Operated, id: string) =>
  new Member(all.connect(), id, all.image!.topics.get('jobs')!.id)
const offsetsOf = async (all: Operated, member: Member) =>
  (await all.ask(member.fetch(1))).records.map(({ offset }) => offset)

/** Runs a scenario in which `member` holds the three records of the topic `jobs`. */
function scenario(name: string, play: (all: Operated, member: Member) => Promise<void>): void {
  const prepare = async (all: Operated) => {
    await all.make('jobs', [1])
    await configure(all, { 'share.auto.offset.reset': 'earliest' })
    await all.write('jobs', 3)
    const member = memberOf(all, 'a')
    await all.ask(member.join('jobs'))
    assert.deepEqual(await offsetsOf(all, member), [0, 1, 2])
    await play(all, member)
  }
  const options = { nodes: 1, voterIds: [1], settingsOf: () => SETTINGS }
  it(name, () => Operated.play(name, prepare, options))
}

describe('chaos-tests/sim: share groups', () => {
  scenario("returns Kafka's errors for bad epochs and acknowledgements", async (all, member) => {
    const beat = async (fields: object) => (await all.ask(member.heartbeat(fields))).errorCode
    assert.equal(await beat({ memberEpoch: 99 }), errors.FENCED_MEMBER_EPOCH)
    assert.equal(await beat({ memberEpoch: 1, memberId: 'x' }), errors.UNKNOWN_MEMBER_ID)
    assert.equal(await beat({ memberEpoch: 0 }), errors.INVALID_REQUEST)
    const other = memberOf(all, 'b')
    assert.equal(await all.ask(other.acknowledge(1, [ack(0)], 1)), errors.SHARE_SESSION_NOT_FOUND)
    assert.deepEqual(await offsetsOf(all, other), [])
    assert.equal(await all.ask(other.acknowledge(1, [ack(0)])), errors.INVALID_RECORD_STATE)
    for (const [acks, epoch, expected] of [
      [[ack(0)], 0, errors.INVALID_SHARE_SESSION_EPOCH],
      [[ack(0)], 7, errors.INVALID_SHARE_SESSION_EPOCH],
      [[ack(1), ack(1)], undefined, errors.INVALID_REQUEST],
      [[ack(1, 9)], undefined, errors.INVALID_REQUEST],
      [[ack(1), ack(3)], undefined, errors.INVALID_RECORD_STATE],
      [[ack(0, RENEW), ack(1)], undefined, errors.NONE],
      [[ack(1)], undefined, errors.INVALID_RECORD_STATE],
    ] as const) {
      assert.equal(await all.ask(member.acknowledge(1, acks, epoch)), expected)
    }
    assert.deepEqual(await positionsOf(all), [{ startOffset: 0, lag: 2 }])
    await all.ask(member.client.close())
    assert.deepEqual(await offsetsOf(all, other), [0, 2])
  })

  scenario(
    'delivers no record of an open or aborted transaction by default',
    async (all, member) => {
      const producer = new TransactionalProducer(all.connect(), { transactionalId: 'tx' })
      await all.ask(producer.open())
      const delivered = []
      for (const end of ['abort', 'commit'] as const) {
        producer.begin()
        await all.ask(producer.send('jobs', [{ value: Buffer.from(end) }]))
        delivered.push(await offsetsOf(all, member))
        await all.ask(producer[end]())
        await all.cluster.sim.runFor(1000)
        delivered.push(await offsetsOf(all, member))
      }
      // Offset 3 is aborted, and offset 4 is its marker.
      assert.deepEqual(delivered, [[], [], [], [5]])
    },
  )

  scenario('rejects a late request from before a member reconnected', async (all, member) => {
    const reconnected = memberOf(all, member.memberId)
    await all.ask(reconnected.fetch(1, [], { keepsLocks: true }))
    const late = member.acknowledge(1, [ack(0, REJECT)])
    assert.equal(await all.ask(late), errors.INVALID_SHARE_SESSION_EPOCH)
    assert.equal(await all.ask(reconnected.acknowledge(1, [ack(0)])), errors.NONE)
  })

  scenario('decides an acknowledgement that makes a new leader load the state', async (all) => {
    all.kill(1)
    await all.start(1)
    const member = memberOf(all, 'a')
    await all.ask(member.fetch(1, [], { keepsLocks: true, maxRecords: 0 }))
    await all.cluster.sim.runFor(5000)
    // The leader unloads a partition that is unused, so asking for a retry would never end.
    assert.notEqual(
      await all.ask(member.acknowledge(1, [ack(0)])),
      errors.COORDINATOR_LOAD_IN_PROGRESS,
    )
  })

  scenario('acquires no records with MaxBytes 0, and a batch with 1', async (all, member) => {
    await all.write('jobs', 1)
    const count = async (maxBytes: number) =>
      (await all.ask(member.fetch(1, [], { maxBytes }))).records.length
    assert.deepEqual([await count(0), await count(1)], [0, 1])
  })

  scenario('rejects a late accept of a record that has been finished', async (all, member) => {
    await all.cluster.sim.runFor(31_000)
    const other = memberOf(all, 'b')
    assert.deepEqual(await offsetsOf(all, other), [0, 1, 2])
    assert.equal(await all.ask(member.acknowledge(1, [ack(0)])), errors.INVALID_RECORD_STATE)
    assert.equal(await all.ask(other.acknowledge(1, [ack(0)])), errors.NONE)
    assert.equal(await all.ask(other.acknowledge(1, [ack(1, REJECT)])), errors.NONE)
    assert.deepEqual(await positionsOf(all), [{ startOffset: 2, lag: 1 }])
    const late = (one: Ack) => all.ask(member.acknowledge(1, [one]))
    assert.deepEqual(
      [await late(ack(0)), await late(ack(1)), await late(ack(1, REJECT))],
      [errors.INVALID_RECORD_STATE, errors.INVALID_RECORD_STATE, errors.NONE],
    )
  })

  scenario('keeps its progress through pruning and a restart', async (all, member) => {
    await all.ask(member.acknowledge(1, [ack(1)]))
    const log = () => all.node(1).running!.partitions.find('__share_group_state', 0)!
    await all.until('the state topic is pruned', () => log().logStartOffset > 0)
    all.kill(1)
    await all.start(1)
    assert.deepEqual(await offsetsOf(all, memberOf(all, 'b')), [0, 2])
  })

  scenario('holds a dead letter until its topic exists and opts in', async (all, member) => {
    const copy = { 'errors.deadletterqueue.copy.record.enable': 'true' }
    await assert.rejects(configure(all, { 'errors.deadletterqueue.topic.name': '__orders' }))
    await configure(all, { 'errors.deadletterqueue.topic.name': 'dlq.jobs', ...copy })
    await all.ask(member.acknowledge(1, [ack(0, REJECT), ack(1), ack(2)], -1))
    await all.make('dlq.jobs', [1])
    await all.cluster.sim.runFor(6000)
    assert.deepEqual(await positionsOf(all), [{ startOffset: 0, lag: 1 }])
    await configure(all, { 'errors.deadletterqueue.group.enable': 'true' }, 'dlq.jobs')
    await all.cluster.sim.runFor(6000)
    assert.deepEqual(await all.read('dlq.jobs'), ['v1'])
    assert.deepEqual(await positionsOf(all), [{ startOffset: 3, lag: 0 }])
  })

  scenario('resets and deletes an empty group despite an open session', async (all, member) => {
    await all.ask(member.acknowledge(1, [ack(0), ack(1), ack(2)]))
    const topics = [{ topicName: 'jobs', partitions: [{ partitionIndex: 0, startOffset: 1 }] }]
    const reset = () =>
      all.withCoordinator(GROUP, (link) =>
        link.ask(alterShareGroupOffsets, () => ({ groupId: GROUP, topics }), WAIT),
      )
    assert.equal((await reset()).errorCode, errors.NON_EMPTY_GROUP)
    await all.cluster.sim.runFor(46_000)
    assert.equal((await reset()).errorCode, errors.NONE)
    assert.deepEqual(await offsetsOf(all, memberOf(all, 'b')), [1, 2])
    await all.withCoordinator(GROUP, (link) =>
      link.ask(deleteGroups, () => ({ groupsNames: [GROUP] }), WAIT),
    )
    assert.deepEqual(await positionsOf(all), [])
    const next = memberOf(all, 'c')
    await all.ask(next.join('jobs'))
    assert.deepEqual(await offsetsOf(all, next), [0, 1, 2])
  })

  scenario('starts new partitions at 0, and forgets a deleted topic', async (all, member) => {
    const grown = { topics: [{ name: 'jobs', count: 2, assignments: null }], validateOnly: false }
    await all.withClient((one) => one.request(undefined, createPartitions, { ...grown, ...WAIT }))
    assert.deepEqual((await positionsOf(all))[1], { startOffset: 0, lag: 0 })
    await all.ask(member.join('jobs'))
    await all.cluster.sim.runFor(100)
    assert.deepEqual((await positionsOf(all))[1], { startOffset: 0, lag: 0 })
    const topics = [{ name: null, topicId: all.image!.topics.get('jobs')!.id }]
    await all.withClient((one) => one.request(undefined, deleteTopics, { topics, ...WAIT }))
    assert.equal(await all.ask(member.acknowledge(1, [ack(0)])), errors.UNKNOWN_TOPIC_ID)
    assert.deepEqual(await positionsOf(all), [])
  })

  scenario('starts a topic at 0 only if it is created after the subscription', async (all) => {
    await configure(all, { 'share.auto.offset.reset': 'latest' })
    await all.make('older', [1])
    await all.write('older', 2)
    const waiting = memberOf(all, 'b')
    await all.ask(waiting.heartbeat({ memberEpoch: 0, subscribedTopicNames: ['newer'] }))
    await all.make('newer', [1])
    await all.write('newer', 2)
    const delivered = []
    for (const topic of ['older', 'newer']) {
      const member = new Member(all.connect(), topic, all.image!.topics.get(topic)!.id)
      await all.ask(member.join(topic))
      delivered.push(await offsetsOf(all, member))
    }
    assert.deepEqual(delivered, [[], [0, 1]])
  })

  scenario('applies quotas and ACLs to a session that is already open', async (all, member) => {
    const ops = [{ key: 'consumer_byte_rate', value: 1, remove: false }]
    const entries = [{ entity: [{ entityType: 'client-id', entityName: null }], ops }]
    await all.withClient((one) =>
      one.request(undefined, alterClientQuotas, { entries, validateOnly: false }),
    )
    await all.write('jobs', 1)
    assert.ok((await all.ask(member.fetch(1))).throttleTimeMs > 0)
    await all.cluster.sim.runFor(100_000)
    const acl = { resourceType: 2, resourceName: 'jobs', resourcePatternType: 3, host: '*' }
    const creations = [{ ...acl, principal: 'User:other', operation: 3, permissionType: 3 }]
    await all.withClient((one) => one.request(undefined, createAcls, { creations }))
    const { partitions, records } = await all.ask(member.fetch(1, [], { topics: [] }))
    assert.deepEqual([partitions[0]!.errorCode, records], [errors.TOPIC_AUTHORIZATION_FAILED, []])
  })
})
