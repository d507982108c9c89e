/** Tests handlers: their validation, their broker calls and their responses in old versions. */
import assert from 'node:assert/strict'
import {
  COORDINATOR_LOAD_IN_PROGRESS,
  errorName,
  NOT_LEADER_OR_FOLLOWER,
} from '../../base/wire/errors.ts'
import { ZERO_UUID } from '../../base/wire/schema.ts'
import { listOffsets } from './02-list-offsets.ts'
import { apiVersions } from './18-api-versions.ts'
import { deleteTopics } from './20-delete-topics.ts'
import { initProducerId } from './22-init-producer-id.ts'
import { offsetForLeaderEpoch } from './23-offset-for-leader-epoch.ts'
import { writeTxnMarkers } from './27-write-txn-markers.ts'
import { describeConfigs } from './32-describe-configs.ts'
import { describeCluster } from './60-describe-cluster.ts'
import { describeProducers } from './61-describe-producers.ts'
import { listConfigResources } from './74-list-config-resources.ts'
import { ask, CLUSTER, fakeBroker, fakeData, fakePartition } from './testing/fake-broker.ts'
import { FakeController } from './testing/fake-controller.ts'

const ID = 'BHJLm_MOSfSN-ix-hyUAjw'

describe('ApiVersions', () => {
  const supported = [
    { name: 'group.version', minVersion: 0, maxVersion: 1 },
    { name: 'metadata.version', minVersion: 7, maxVersion: 30 },
  ]
  const features = () => ({ supported, finalized: [], finalizedEpoch: 24 })
  const broker = fakeBroker({ cluster: { features, clusterId: 'ours', nodeId: 1 } })
  const software = { clientSoftwareName: 'capture', clientSoftwareVersion: '1.0' }

  it('hides the features whose minimum is 0 before version 4, as Kafka does', async () => {
    const shownIn = async (version: number) =>
      (await ask(apiVersions, version, broker, software)).supportedFeatures
    assert.deepEqual([await shownIn(3), await shownIn(4)], [supported.slice(1), supported])
  })

  it('tells a client that it has reached another node or cluster (KIP-1242)', async () => {
    const errorFor = async (clusterId: string | null, nodeId: number) =>
      errorName((await ask(apiVersions, 5, broker, { ...software, clusterId, nodeId })).errorCode)
    assert.deepEqual([await errorFor('ours', 1), await errorFor(null, -1)], ['NONE', 'NONE'])
    assert.equal(await errorFor('ours', 2), 'REBOOTSTRAP_REQUIRED')
    assert.equal(await errorFor('other', 1), 'REBOOTSTRAP_REQUIRED')
    assert.equal(await errorFor('ours', -1), 'INVALID_REQUEST')
    assert.equal(await errorFor(null, 1), 'INVALID_REQUEST')
  })

  it('rejects invalid client software names (KIP-511)', async () => {
    for (const name of ['-', '', 'a b', '.x']) {
      const request = { ...software, clientSoftwareName: name }
      const answer = await ask(apiVersions, 3, broker, request)
      assert.equal(answer.errorCode, 42)
      assert.deepEqual(answer.apiKeys, [])
    }
  })
})

describe('ListOffsets', () => {
  const found = { error: 0, offset: 7, timestampMs: 100, leaderEpoch: 3 }
  const hosted = [
    fakePartition({
      checkReader: (epoch) => (epoch > 5 ? 75 : 0),
      listOffset: async (timestampMs) => ({ ...found, timestampMs }),
    }),
  ]
  const broker = fakeBroker({ data: fakeData([{ name: 't', id: ID, count: 2, hosted }]) })
  const asked = (partitionIndex: number, timestamp: number, currentLeaderEpoch = -1) => ({
    partitionIndex,
    timestamp,
    currentLeaderEpoch,
  })
  const request = (...partitions: ReturnType<typeof asked>[]) => ({
    replicaId: -1,
    isolationLevel: 0,
    topics: [{ name: 't', partitions }],
  })

  it('returns a result or an error for each partition', async () => {
    const answer = await ask(
      listOffsets,
      11,
      broker,
      request(asked(0, -1), asked(1, -1), asked(2, 5)),
    )
    assert.deepEqual(
      answer.topics[0]!.partitions.map(({ errorCode, offset }) => [errorCode, offset]),
      [
        [0, 7],
        [6, -1],
        [3, -1],
      ],
    )
    assert.equal(answer.topics[0]!.partitions[0]!.leaderEpoch, 3)
    const fenced = await ask(listOffsets, 4, broker, request(asked(0, -1, 6)))
    assert.equal(fenced.topics[0]!.partitions[0]!.errorCode, 75)
  })

  it('checks special timestamps by version, and rejects duplicate partitions', async () => {
    const errorOf = async (version: number, timestamp: number) => {
      const answer = await ask(listOffsets, version, broker, request(asked(0, timestamp)))
      return answer.topics[0]!.partitions[0]!.errorCode
    }
    assert.deepEqual([await errorOf(1, -1), await errorOf(1, -2), await errorOf(6, -3)], [0, 0, 35])
    assert.deepEqual([await errorOf(7, -3), await errorOf(7, -4), await errorOf(8, -4)], [0, 35, 0])
    assert.deepEqual(
      [await errorOf(9, -5), await errorOf(10, -6), await errorOf(11, -7)],
      [0, 35, 35],
    )
    const twice = await ask(listOffsets, 7, broker, request(asked(0, -1), asked(0, -2)))
    assert.deepEqual(
      twice.topics[0]!.partitions.map(({ errorCode }) => errorCode),
      [42],
    )
  })
})

describe('OffsetForLeaderEpoch', () => {
  it('returns the end offset from the partition', async () => {
    const hosted = [
      fakePartition({
        checkReader: () => 0,
        isSureOfEnd: true,
        endOffsetForEpoch: (epoch) => ({ epoch, endOffset: 10 * epoch }),
      }),
    ]
    const broker = fakeBroker({ data: fakeData([{ name: 't', id: ID, count: 1, hosted }]) })
    const partitions = [
      { partition: 0, currentLeaderEpoch: -1, leaderEpoch: 4 },
      { partition: 9, currentLeaderEpoch: -1, leaderEpoch: 4 },
    ]
    const answer = await ask(offsetForLeaderEpoch, 4, broker, {
      topics: [{ topic: 't', partitions }],
    })
    assert.deepEqual(answer.topics[0]!.partitions, [
      { errorCode: 0, partition: 0, leaderEpoch: 4, endOffset: 40 },
      { errorCode: 3, partition: 9, leaderEpoch: -1, endOffset: -1 },
    ])
  })

  it('returns no offset if another replica may have become the leader', async () => {
    const hosted = [fakePartition({ checkReader: () => 0, isSureOfEnd: false })]
    const broker = fakeBroker({ data: fakeData([{ name: 't', id: ID, count: 1, hosted }]) })
    const partitions = [{ partition: 0, currentLeaderEpoch: -1, leaderEpoch: 4 }]
    const answer = await ask(offsetForLeaderEpoch, 4, broker, {
      topics: [{ topic: 't', partitions }],
    })
    assert.equal(answer.topics[0]!.partitions[0]!.errorCode, 6)
  })
})

describe('admin', () => {
  it('deletes topics by name before v6, and does not return error 73 before v3', async () => {
    const broker = fakeBroker({
      controller: new FakeController().on(deleteTopics, async ({ topics }) => {
        return { responses: topics.map(({ name }) => ({ name: name!, errorCode: 73 })) }
      }),
    })
    const request = { topicNames: ['a'], timeoutMs: 1 }
    assert.equal((await ask(deleteTopics, 2, broker, request)).responses[0]!.errorCode, 42)
    assert.equal((await ask(deleteTopics, 3, broker, request)).responses[0]!.errorCode, 73)
    const byId = { topics: [{ name: 'b', topicId: ZERO_UUID }], timeoutMs: 1 }
    assert.equal((await ask(deleteTopics, 6, broker, byId)).responses[0]!.name, 'b')
  })

  it('allocates producer IDs, using the coordinator for transactional producers', async () => {
    const broker = fakeBroker({
      producers: {
        initProducerId: async () => ({ errorCode: 0, producerId: 4000, producerEpoch: 0 }),
      },
      transactions: {
        initProducerId: async () => ({ errorCode: 0, producerId: 5000, producerEpoch: 3 }),
      },
    })
    const request = { transactionalId: null, transactionTimeoutMs: 1 }
    assert.equal((await ask(initProducerId, 5, broker, request)).producerId, 4000)
    const transactional = { ...request, transactionalId: 'tx' }
    assert.equal((await ask(initProducerId, 0, broker, transactional)).producerId, 5000)
    assert.equal(
      (await ask(initProducerId, 3, broker, { ...request, producerId: 3 })).errorCode,
      42,
    )
    assert.equal(
      (await ask(initProducerId, 3, broker, { ...request, transactionalId: '' })).errorCode,
      42,
    )
  })

  it('lets administrators abort a transaction that hangs, and commit none', async () => {
    const broker = fakeBroker({
      transactions: {
        writeMarkers: async ({ markers }) => ({
          markers: markers.map(({ producerId, topics }) => ({
            producerId,
            topics: topics.map(({ name, partitionIndexes }) => ({
              name,
              partitions: partitionIndexes.map((partitionIndex) => ({
                partitionIndex,
                errorCode: 0,
              })),
            })),
          })),
        }),
      },
    })
    const topics = [{ name: 't', partitionIndexes: [3] }]
    const marker = { producerEpoch: 0, coordinatorEpoch: 0, topics }
    const { markers } = await ask(writeTxnMarkers, 1, broker, {
      markers: [
        { ...marker, producerId: 1, transactionResult: true },
        { ...marker, producerId: 2, transactionResult: false },
      ],
    })
    assert.deepEqual(
      markers.map((one) => [one.producerId, one.topics[0]!.partitions[0]!.errorCode]),
      [
        [1, 31],
        [2, 0],
      ],
    )
  })

  it('reports a loading group coordinator to an aborting admin as a retriable error', async () => {
    const name = '__consumer_offsets'
    const partitions = [{ partitionIndex: 0, errorCode: COORDINATOR_LOAD_IN_PROGRESS }]
    const written = { markers: [{ producerId: 1, topics: [{ name, partitions }] }] }
    const broker = fakeBroker({ transactions: { writeMarkers: async () => written } })
    const marker = { producerId: 1, producerEpoch: 0, coordinatorEpoch: 0 }
    const { markers } = await ask(writeTxnMarkers, 1, broker, {
      markers: [{ ...marker, transactionResult: false, topics: [{ name, partitionIndexes: [0] }] }],
    })
    assert.equal(markers[0]!.topics[0]!.partitions[0]!.errorCode, NOT_LEADER_OR_FOLLOWER)
  })

  it('returns a retriable error while no producer ID is available', async () => {
    const broker = fakeBroker({
      producers: {
        initProducerId: async () => ({ errorCode: 15, producerId: -1, producerEpoch: -1 }),
      },
    })
    const request = { transactionalId: null, transactionTimeoutMs: 1 }
    assert.equal((await ask(initProducerId, 5, broker, request)).errorCode, 14)
  })

  it('omits config details that were not requested', async () => {
    const config = {
      name: 'n',
      value: 'v',
      readOnly: false,
      configSource: 5,
      isSensitive: false,
      synonyms: [{ name: 'n', value: 'v', source: 5 }],
      configType: 2,
      documentation: 'text',
    }
    const broker = fakeBroker({
      configs: {
        describeConfigs: async () => ({
          results: [
            {
              errorCode: 0,
              errorMessage: null,
              resourceType: 2,
              resourceName: 't',
              configs: [config],
            },
          ],
        }),
      },
    })
    const resources = [{ resourceType: 2, resourceName: 't', configurationKeys: null }]
    const bare = await ask(describeConfigs, 4, broker, { resources, includeSynonyms: false })
    assert.deepEqual(bare.results[0]!.configs[0]!.synonyms, [])
    assert.equal(bare.results[0]!.configs[0]!.documentation, null)
    const full = await ask(describeConfigs, 4, broker, {
      resources,
      includeSynonyms: true,
      includeDocumentation: true,
    })
    assert.equal(full.results[0]!.configs[0]!.synonyms.length, 1)
    assert.equal(full.results[0]!.configs[0]!.documentation, 'text')
    assert.equal(
      (await ask(describeConfigs, 1, broker, { resources, includeSynonyms: false })).results.length,
      1,
    )
  })

  it('describes the cluster', async () => {
    const fenced = { nodeId: 2, host: 'h', port: 1, rack: 'r', isFenced: true }
    const broker = fakeBroker({
      cluster: { ...CLUSTER, brokers: (name) => [...CLUSTER.brokers!(name), fenced] },
    })
    const request = { includeClusterAuthorizedOperations: true }
    const answer = await ask(describeCluster, 0, broker, request)
    assert.deepEqual([answer.brokers.length, answer.clusterAuthorizedOperations], [1, 8096])
    const all = { ...request, includeFencedBrokers: true }
    assert.equal((await ask(describeCluster, 2, broker, all)).brokers[1]!.isFenced, true)
    assert.equal(
      (await ask(describeCluster, 1, broker, { ...request, endpointType: 2 })).errorCode,
      114,
    )
    assert.equal(
      (await ask(describeCluster, 1, broker, { ...request, endpointType: 9 })).errorCode,
      115,
    )
  })

  it('describes producers, and reports invalid topic names', async () => {
    const broker = fakeBroker({
      producers: {
        async describeProducers(_context, { topics }) {
          return {
            topics: topics.map(({ name, partitionIndexes }) => ({
              name,
              partitions: partitionIndexes.map((partitionIndex) => ({
                partitionIndex,
                errorCode: 3,
                activeProducers: [],
              })),
            })),
          }
        },
      },
    })
    const topics = ['t', 'a/b'].map((name) => ({ name, partitionIndexes: [0] }))
    const answer = await ask(describeProducers, 0, broker, { topics })
    assert.deepEqual(
      answer.topics.map(({ partitions }) => partitions[0]!.errorCode),
      [3, 17],
    )
  })

  it('lists client metrics resources in v0, and rejects unknown resource types', async () => {
    let asked: readonly number[] = []
    const broker = fakeBroker({
      configs: {
        async listConfigResources(_context, { resourceTypes }) {
          asked = resourceTypes
          return { errorCode: 0, configResources: [] }
        },
      },
    })
    await ask(listConfigResources, 0, broker, {})
    assert.deepEqual(asked, [16])
    assert.equal((await ask(listConfigResources, 1, broker, { resourceTypes: [] })).errorCode, 0)
    assert.deepEqual(asked, [])
    assert.equal((await ask(listConfigResources, 1, broker, { resourceTypes: [3] })).errorCode, 35)
  })
})
