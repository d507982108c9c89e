import assert from 'node:assert/strict'
import { INVALID_REPLICATION_FACTOR, NOT_ENOUGH_REPLICAS } from '../../../base/wire/errors.ts'
import type { CreateTopicsRequest } from '../../../base/wire/messages/19-create-topics.ts'
import { ZERO_UUID } from '../../../base/wire/schema.ts'
import { createTopics } from '../../api/19-create-topics.ts'
import { deleteTopics } from '../../api/20-delete-topics.ts'
import { alterConfigs } from '../../api/33-alter-configs.ts'
import { createPartitions } from '../../api/37-create-partitions.ts'
import { incrementalAlterConfigs } from '../../api/44-incremental-alter-configs.ts'
import { allocateProducerIds } from '../../api/67-allocate-producer-ids.ts'
import { overridesOf, RESOURCE } from '../image/image.ts'
import { ControllerFixture } from '../testing/controller-fixture.ts'
import type { MemoryQuorum } from '../testing/memory-quorum.ts'
import { idOf } from '../testing/records.ts'
import type { Controller } from './controller.ts'
import { PRODUCER_ID_BLOCK } from './producer-id-blocks.ts'

const ZERO = 'AAAAAAAAAAAAAAAAAAAAAA'

type NewTopic = CreateTopicsRequest['topics'][number]

const asked = (name: string, more: Partial<NewTopic> = {}): NewTopic => ({
  name,
  numPartitions: 1,
  replicationFactor: 1,
  assignments: [],
  configs: [],
  ...more,
})

const manual = (...replicas: number[][]): Partial<NewTopic> => ({
  numPartitions: -1,
  replicationFactor: -1,
  assignments: replicas.map((brokerIds, partitionIndex) => ({ partitionIndex, brokerIds })),
})

interface Cluster {
  readonly fixture: ControllerFixture
  readonly voter: MemoryQuorum
  readonly controller: Controller
}

async function start(brokers = 1, flags: Record<string, string> = {}): Promise<Cluster> {
  const fixture = await ControllerFixture.start({ brokers, flags })
  return { fixture, voter: fixture.quorum, controller: fixture.controller }
}

const create = async (cluster: Cluster, topics: NewTopic[], validateOnly = false) => {
  const request = { topics, timeoutMs: 1000, validateOnly }
  const result = cluster.controller.ask(createTopics, request)
  return (await cluster.fixture.complete(result)).topics
}

const outcome = async (cluster: Cluster, topic: NewTopic) => {
  const [result] = await create(cluster, [topic])
  return [result!.errorCode, result!.errorMessage]
}

describe('kafka/metadata/controller/controller', () => {
  it('registers a broker under the offset of its record, with the first features', async () => {
    const { voter } = await start()
    const broker = voter.image.brokers.get(1)!
    assert.ok(broker.epoch > 0 && broker.epoch <= voter.image.offset)
    assert.equal(broker.isFenced, false)
    assert.equal(voter.image.features.get('metadata.version'), 30)
  })

  it('creates thousands of partitions in several batches', async () => {
    const cluster = await start(3)
    const { batches } = cluster.voter
    const before = batches.length
    const names = Array.from({ length: 20 }, (_, at) => `t${at}`)
    const topics = names.map((name) => asked(name, { numPartitions: 100, replicationFactor: 3 }))
    const answered = await create(cluster, [...topics, asked('t0/'), asked('last')])
    assert.deepEqual(
      answered.map(({ name }) => name),
      [...names, 't0/', 'last'],
    )
    const refused = answered.filter(({ errorCode }) => errorCode !== 0)
    assert.deepEqual(
      refused.map(({ name }) => name),
      ['t0/'],
    )
    assert.equal(cluster.voter.image.topics.size, 21)
    const sizes = batches.slice(before).map(({ length }) => length)
    assert.ok(Math.max(...sizes) < 300, `batches of ${sizes}`)
  })

  it('deletes them in batches too, unless a topic is listed twice', async () => {
    const cluster = await start(3)
    const names = Array.from({ length: 10 }, (_, at) => `t${at}`)
    await create(
      cluster,
      names.map((name) => asked(name, { numPartitions: 100 })),
    )
    const remove = async (wanted: readonly string[]) => {
      const topics = wanted.map((name) => ({ name, topicId: ZERO_UUID }))
      const request = {
        topics,
        topicNames: [],
        timeoutMs: 0,
      }
      const { responses } = await cluster.fixture.complete(
        cluster.controller.ask(deleteTopics, request),
      )
      return responses.map(({ name, errorCode }) => `${name} ${errorCode}`)
    }
    assert.deepEqual(await remove(['t0', 't1', 't2', 't0']), ['t0 42', 't1 0', 't2 0'])
    const { batches } = cluster.voter
    const before = batches.length
    assert.deepEqual(
      await remove(names),
      names.map((name, at) => `${name} ${at === 1 || at === 2 ? 3 : 0}`),
    )
    assert.deepEqual(
      batches.slice(before).map(({ length }) => length),
      [2, 2, 2, 2],
    )
  })

  describe('without default.replication.factor', () => {
    const plain = (name: string): NewTopic => asked(name, { replicationFactor: -1 })
    const replicasOf = async (cluster: Cluster, name: string): Promise<number | undefined> =>
      (await create(cluster, [plain(name)]))[0]!.replicationFactor

    it('gives a topic three replicas, or one on each node of a smaller cluster', async () => {
      const counts = []
      for (const nodes of [1, 2, 3, 5]) counts.push(await replicasOf(await start(nodes), 't'))
      assert.deepEqual(counts, [1, 2, 3, 3])
    })

    it('gives it three replicas while a node of three is down', async () => {
      const cluster = await start(3)
      await cluster.fixture.kill(3)
      assert.equal(await replicasOf(cluster, 't'), 3)
    })

    it('does not create it with fewer replicas before a voter has registered', async () => {
      const cluster = await start(2)
      cluster.voter.otherVoterIds = [2, 3]
      const [code, message] = await outcome(cluster, plain('t'))
      assert.equal(code, NOT_ENOUGH_REPLICAS)
      assert.match(String(message), /node 3/)
      await cluster.fixture.join(3)
      assert.equal(await replicasOf(cluster, 't'), 3)
    })

    it('does not count the voters in the settings that have been removed since', async () => {
      const cluster = await start(1, {
        listeners: 'PLAINTEXT://a:9092,CONTROLLER://a:9093',
        'controller.quorum.voters': '1@a:9093,2@b:9093,3@c:9093',
      })
      assert.equal(await replicasOf(cluster, 't'), 1)
    })
  })

  it('does not cap a default.replication.factor that is set', async () => {
    const cluster = await start(1, { 'default.replication.factor': '3' })
    const [code] = await outcome(cluster, asked('t', { replicationFactor: -1 }))
    assert.equal(code, INVALID_REPLICATION_FACTOR)
  })

  it('creates topics with the sizes that were asked for, or the defaults', async () => {
    const cluster = await start(3, { 'num.partitions': '4', 'default.replication.factor': '2' })
    const topics = await create(cluster, [
      asked('a', { numPartitions: 2, configs: [{ name: 'retention.ms', value: '5' }] }),
      asked('b', { numPartitions: -1, replicationFactor: -1 }),
      asked('c', manual([3, 1], [1, 2])),
    ])
    assert.deepEqual(
      topics.map(({ errorCode, numPartitions, replicationFactor }) => [
        errorCode,
        numPartitions,
        replicationFactor,
      ]),
      [
        [0, 2, 1],
        [0, 4, 2],
        [0, 2, 2],
      ],
    )
    const { image } = cluster.voter
    assert.equal(image.topics.get('a')!.id, topics[0]!.topicId)
    const [first] = image.topics.get('c')!.partitions
    assert.deepEqual([first!.replicas, first!.isr, first!.leader], [[3, 1], [3, 1], 3])
    assert.deepEqual(first!.directories, [idOf(103), idOf(101)])
    assert.equal(overridesOf(image, RESOURCE.topic, 'a').get('retention.ms'), '5')
    const row = topics[0]!.configs!.find(({ name }) => name === 'retention.ms')!
    assert.deepEqual([row.value, row.configSource], ['5', 1])
  })

  it('rejects names that are invalid, taken or colliding', async () => {
    const cluster = await start()
    await create(cluster, [asked('a.b')])
    assert.deepEqual(await outcome(cluster, asked('a.b')), [36, "Topic 'a.b' already exists."])
    assert.deepEqual(await outcome(cluster, asked('a_b')), [
      17,
      "Topic 'a_b' collides with existing topic: a.b ('.' and '_' are the same in metric names)",
    ])
    for (const name of ['', '.', '..', 'a b', 'é', 'x'.repeat(250), 'a/b']) {
      const [code, message] = await outcome(cluster, asked(name))
      assert.equal(code, 17, name)
      assert.match(String(message), /^Topic name is invalid/)
    }
    assert.deepEqual(await outcome(cluster, asked('x'.repeat(249))), [0, null])
    assert.equal((await outcome(cluster, asked('__cluster_metadata')))[0], 42)
    const both = await create(cluster, [asked('c.d'), asked('c_d')])
    assert.deepEqual(
      both.map(({ errorCode }) => errorCode),
      [0, 17],
    )
    const twice = await create(cluster, [asked('t'), asked('u'), asked('t')])
    assert.deepEqual(
      twice.map(({ name, errorCode }) => [name, errorCode]),
      [
        ['t', 42],
        ['u', 0],
      ],
    )
  })

  it('rejects sizes and assignments as Kafka does', async () => {
    const cluster = await start(2)
    const cases: [NewTopic, number, RegExp][] = [
      [asked('x', { numPartitions: 0 }), 37, /Number of partitions/],
      [asked('x', { numPartitions: -2 }), 37, /Number of partitions/],
      [asked('x', { replicationFactor: 0 }), 38, /Replication factor/],
      [asked('x', { replicationFactor: 3 }), 38, /2 broker/],
      [asked('x', { numPartitions: 10_001 }), 44, /10000/],
      [asked('x', { ...manual([1]), numPartitions: 1 }), 42, /numPartitions/],
      [asked('x', { ...manual([1]), replicationFactor: 1 }), 42, /replication factor/],
      [asked('x', manual([1, 1])), 39, /broker 1 /],
      [asked('x', manual([9])), 39, /broker 9,/],
      [asked('x', manual([])), 39, /empty replica list/],
      [asked('x', manual([1], [1, 2])), 39, /2 replica.* 1 replica/],
      [
        asked('x', {
          ...manual([1]),
          assignments: [{ partitionIndex: 1, brokerIds: [1] }],
        }),
        39,
        /0-based/,
      ],
      [
        asked('x', {
          ...manual([1]),
          assignments: [0, 0].map((partitionIndex) => ({ partitionIndex, brokerIds: [1] })),
        }),
        39,
        /partition 0/,
      ],
      [asked('x', { configs: [{ name: 'nope', value: '1' }] }), 40, /nope/],
      [asked('x', { configs: [{ name: 'retention.ms', value: 'x' }] }), 40, /type LONG/],
      [asked('x', { configs: [{ name: 'retention.ms', value: null }] }), 40, /: retention.ms/],
    ]
    for (const [topic, code, message] of cases) {
      const [errorCode, errorMessage] = await outcome(cluster, topic)
      assert.equal(errorCode, code, String(errorMessage))
      assert.match(String(errorMessage), message)
    }
    assert.equal(cluster.voter.image.topics.size, 0)
  })

  it('elects only unfenced brokers for a new partition', async () => {
    const cluster = await start(3)
    const { fixture, voter } = cluster
    await fixture.kill(3)
    await create(cluster, [asked('a', manual([3, 1]))])
    const [partition] = voter.image.topics.get('a')!.partitions
    assert.deepEqual([partition!.replicas, partition!.isr, partition!.leader], [[3, 1], [1], 1])
    assert.equal((await outcome(cluster, asked('b', manual([3]))))[0], 39)
  })

  it('changes nothing when it only validates', async () => {
    const cluster = await start()
    const offset = cluster.voter.image.offset
    const [good] = await create(cluster, [asked('a', { numPartitions: 3 })], true)
    assert.deepEqual([good!.errorCode, good!.topicId, good!.numPartitions], [0, ZERO, 3])
    const [bad] = await create(cluster, [asked('')], true)
    assert.equal(bad!.errorCode, 17)
    assert.equal(cluster.voter.image.offset, offset)
  })

  it('bases concurrent requests on the decisions before them', async () => {
    const cluster = await start()
    const names = ['a', 'a', 'b.c', 'b_c']
    const answers = await cluster.fixture.complete(
      Promise.all(
        names.map((name) =>
          cluster.controller.ask(createTopics, {
            topics: [asked(name)],
            timeoutMs: 1000,
            validateOnly: false,
          }),
        ),
      ),
    )
    assert.deepEqual(
      answers.map(({ topics }) => topics[0]!.errorCode),
      [0, 36, 0, 17],
    )
  })

  it('deletes topics by name and by id', async () => {
    const cluster = await start()
    const { fixture, controller, voter } = cluster
    const made = await create(cluster, [asked('a'), asked('b'), asked('c')])
    const remove = async (topics: { name: string | null; topicId: string }[]) => {
      const request = { topics, topicNames: [], timeoutMs: 1000 }
      const result = await fixture.complete(controller.ask(deleteTopics, request))
      return result.responses.map(({ name, errorCode }) => [name, errorCode])
    }
    const byId = made[1]!.topicId!
    assert.deepEqual(
      await remove([
        { name: 'a', topicId: ZERO },
        { name: null, topicId: byId },
        { name: 'x', topicId: ZERO },
        { name: null, topicId: idOf(77) },
        { name: 'c', topicId: byId },
        { name: null, topicId: ZERO },
      ]),
      [
        ['a', 0],
        ['b', 0],
        ['x', 3],
        [null, 100],
        ['c', 42],
        [null, 42],
      ],
    )
    assert.deepEqual([...voter.image.topics.keys()], ['c'])
    assert.deepEqual(
      await remove([
        { name: 'c', topicId: ZERO },
        { name: 'c', topicId: ZERO },
      ]),
      [['c', 42]],
    )
    const idOfC = made[2]!.topicId!
    const both = [
      { name: null, topicId: idOfC },
      { name: 'c', topicId: ZERO },
    ]
    assert.deepEqual(await remove(both), [['c', 42]])
    const twice = [
      { name: null, topicId: idOfC },
      { name: null, topicId: idOfC },
    ]
    assert.deepEqual(await remove(twice), [[null, 42]])
    assert.deepEqual([...voter.image.topics.keys()], ['c'])
    const [again] = await create(cluster, [asked('a')])
    assert.notEqual(again!.topicId, made[0]!.topicId)
    const closed = await start(1, { 'delete.topic.enable': 'false' })
    const request = { topics: [{ name: 'a', topicId: ZERO }], topicNames: [], timeoutMs: 1 }
    const refused = closed.controller.ask(deleteTopics, request)
    assert.equal((await closed.fixture.complete(refused)).responses[0]!.errorCode, 73)
  })

  it('deletes the topic of the schema registry only if no node serves it', async () => {
    const name = '__schema_registry'
    for (const expected of [73, 0]) {
      const cluster = await start(1)
      assert.equal(await cluster.fixture.register(2, { servesRegistry: expected !== 0 }), 0)
      assert.equal((await create(cluster, [asked(name)]))[0]!.errorCode, 0)
      const request = { topics: [{ name, topicId: ZERO }], topicNames: [], timeoutMs: 1 }
      const asking = cluster.controller.ask(deleteTopics, request)
      assert.equal((await cluster.fixture.complete(asking)).responses[0]!.errorCode, expected)
    }
  })

  it('adds partitions', async () => {
    const cluster = await start(2)
    const { fixture, controller, voter } = cluster
    await create(cluster, [asked('a', { replicationFactor: 2 })])
    const grow = async (count: number, assignments: number[][] | null, name = 'a') => {
      const topics = [
        { name, count, assignments: assignments?.map((brokerIds) => ({ brokerIds })) ?? null },
      ]
      const request = { topics, timeoutMs: 1000, validateOnly: false }
      const result = await fixture.complete(controller.ask(createPartitions, request))
      return result.results[0]!.errorCode
    }
    assert.equal(await grow(3, null), 0)
    assert.equal(await grow(4, [[2, 1]]), 0)
    const { partitions } = voter.image.topics.get('a')!
    assert.deepEqual(
      partitions.map(({ index, replicas }) => [index, replicas.length]),
      [0, 1, 2, 3].map((index) => [index, 2]),
    )
    assert.deepEqual(partitions[3]!.replicas, [2, 1])
    assert.equal(await grow(4, null), 37)
    assert.equal(await grow(2, null), 37)
    assert.equal(await grow(6, [[1, 2]]), 39)
    assert.equal(await grow(5, [[1]]), 39)
    assert.equal(await grow(5, [[1, 9]]), 39)
    assert.equal(await grow(20_000, null), 44)
    assert.equal(await grow(5, null, 'nothing'), 3)
    const twice = { name: 'a', count: 9, assignments: null }
    const request = { topics: [twice, twice], timeoutMs: 1, validateOnly: false }
    const result = await fixture.complete(controller.ask(createPartitions, request))
    assert.deepEqual(
      result.results.map(({ errorCode }) => errorCode),
      [42],
    )
  })

  it('adds no partitions to an internal topic', async () => {
    const cluster = await start()
    const name = '__consumer_offsets'
    await create(cluster, [asked(name, { numPartitions: 5 })])
    const topics = [{ name, count: 6, assignments: null }]
    const request = { topics, timeoutMs: 1000, validateOnly: false }
    const growth = cluster.controller.ask(createPartitions, request)
    const [result] = (await cluster.fixture.complete(growth)).results
    assert.equal(result!.errorCode, 37)
    assert.match(result!.errorMessage!, /internal topic/)
    assert.equal(cluster.voter.image.topics.get(name)!.partitions.length, 5)
  })

  it('rejects a name that collides on a case-insensitive file system', async () => {
    const fixture = await ControllerFixture.start({ ignoresCase: true })
    const cluster = { fixture, voter: fixture.quorum, controller: fixture.controller }
    const names = ['Orders', 'orders', '__CLUSTER_metadata', 'x']
    const codes = async () => {
      const answers = await create(
        cluster,
        names.map((name) => asked(name)),
      )
      return answers.map(({ errorCode }) => errorCode)
    }
    assert.deepEqual(await codes(), [0, 17, 17, 0])
    assert.deepEqual(await codes(), [36, 17, 17, 36])
    assert.deepEqual(await outcome(cluster, asked('ORDERS')), [
      17,
      "Topic 'ORDERS' collides with existing topic: Orders (the file system is case-insensitive)",
    ])
  })

  it('changes settings of topics, brokers and groups', async () => {
    const cluster = await start()
    const { fixture, controller, voter } = cluster
    await create(cluster, [asked('a')])
    const alter = async (
      resourceType: number,
      resourceName: string,
      ...configs: [name: string, operation: number, value: string | null][]
    ) => {
      const resource = {
        resourceType,
        resourceName,
        configs: configs.map(([name, configOperation, value]) => ({
          name,
          configOperation,
          value,
        })),
      }
      const request = { resources: [resource], validateOnly: false }
      const result = await fixture.complete(controller.ask(incrementalAlterConfigs, request))
      return result.responses[0]!.errorCode
    }
    assert.equal(await alter(RESOURCE.topic, 'a', ['cleanup.policy', 2, 'compact']), 0)
    assert.equal(await alter(RESOURCE.topic, 'a', ['retention.ms', 0, '5']), 0)
    const policy = () => overridesOf(voter.image, RESOURCE.topic, 'a').get('cleanup.policy')
    assert.equal(policy(), 'delete,compact')
    assert.equal(await alter(RESOURCE.topic, 'a', ['cleanup.policy', 3, 'delete']), 0)
    assert.equal(policy(), 'compact')
    assert.equal(await alter(RESOURCE.topic, 'nothing', ['retention.ms', 0, '5']), 3)
    assert.equal(await alter(RESOURCE.topic, '', ['retention.ms', 0, '5']), 42)
    assert.equal(await alter(RESOURCE.broker, '', ['log.retention.ms', 0, '5']), 0)
    assert.equal(await alter(RESOURCE.broker, '1', ['log.retention.ms', 0, '6']), 0)
    assert.equal(await alter(RESOURCE.broker, '2', ['log.retention.ms', 0, '6']), 102)
    assert.equal(await alter(RESOURCE.broker, 'x', ['log.retention.ms', 0, '6']), 42)
    assert.equal(await alter(RESOURCE.group, 'g', ['share.isolation.level', 0, 'x']), 40)
    assert.equal(
      await alter(RESOURCE.group, 'g', ['share.renew.acknowledge.enable', 0, 'false']),
      0,
    )
    assert.equal(await alter(99, 'g'), 42)
    assert.equal(overridesOf(voter.image, RESOURCE.broker, '1').get('log.retention.ms'), '6')
    const whole = {
      resources: [
        {
          resourceType: RESOURCE.topic,
          resourceName: 'a',
          configs: [{ name: 'segment.ms', value: '7' }],
        },
      ],
      validateOnly: false,
    }
    const result = await fixture.complete(controller.ask(alterConfigs, whole))
    assert.deepEqual(result.responses[0], {
      errorCode: 0,
      errorMessage: null,
      resourceType: RESOURCE.topic,
      resourceName: 'a',
    })
    assert.deepEqual([...overridesOf(voter.image, RESOURCE.topic, 'a')], [['segment.ms', '7']])
    const double = { ...whole, resources: [whole.resources[0]!, whole.resources[0]!] }
    const refused = await fixture.complete(controller.ask(alterConfigs, double))
    assert.deepEqual(
      refused.responses.map(({ errorCode }) => errorCode),
      [42, 42],
    )
  })

  it('keeps one min.insync.replicas for the whole cluster', async () => {
    const { fixture, controller, voter } = await start(2)
    const alter = async (resourceName: string, configOperation: number, value: string | null) => {
      const configs = [{ name: 'min.insync.replicas', configOperation, value }]
      const resource = { resourceType: RESOURCE.broker, resourceName, configs }
      const request = { resources: [resource], validateOnly: false }
      const result = await fixture.complete(controller.ask(incrementalAlterConfigs, request))
      return result.responses[0]!.errorCode
    }
    const least = () => overridesOf(voter.image, RESOURCE.broker, '').get('min.insync.replicas')
    assert.equal(least(), '1', 'as the first controller has it')
    assert.equal(await alter('1', 0, '2'), 40)
    assert.equal(await alter('', 1, null), 40)
    assert.equal(await alter('', 0, '2'), 0)
    assert.equal(least(), '2')
    const whole = { resourceType: RESOURCE.broker, resourceName: '', configs: [] }
    const request = { resources: [whole], validateOnly: false }
    const result = await fixture.complete(controller.ask(alterConfigs, request))
    assert.equal(result.responses[0]!.errorCode, 40)
  })

  it('gives out each producer id once', async () => {
    const { fixture, controller, voter } = await start()
    const request = { brokerId: 1, brokerEpoch: voter.image.brokers.get(1)!.epoch }
    const blocks = await fixture.complete(
      Promise.all([1, 2, 3].map(() => controller.ask(allocateProducerIds, request))),
    )
    assert.deepEqual(
      blocks.map(({ producerIdStart, producerIdLen }) => [producerIdStart, producerIdLen]),
      [0, 1, 2].map((block) => [block * PRODUCER_ID_BLOCK, PRODUCER_ID_BLOCK]),
    )
    assert.equal(voter.image.nextProducerId, 3 * PRODUCER_ID_BLOCK)
    const stale = { ...request, brokerEpoch: request.brokerEpoch - 1 }
    assert.equal((await fixture.complete(controller.ask(allocateProducerIds, stale))).errorCode, 77)
  })
})
