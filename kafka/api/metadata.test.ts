/** Tests the topics, partitions and errors in Metadata and DescribeTopicPartitions. */
import assert from 'node:assert/strict'
import { ZERO_UUID } from '../../base/wire/schema.ts'
import { metadata } from './03-metadata.ts'
import { describeTopicPartitions } from './75-describe-topic-partitions.ts'
import {
  ask,
  BROKER_1,
  CLUSTER,
  type FakeDeps,
  fakeBroker,
  fakeTopics,
  partition,
} from './testing/fake-broker.ts'

const ID = 'BHJLm_MOSfSN-ix-hyUAjw'
const OTHER_ID = 'CHJLm_MOSfSN-ix-hyUAjw'
const T = { name: 't', id: ID, isInternal: false, partitions: [partition(0), partition(1)] }

const brokerOf = (parts: FakeDeps = {}) =>
  fakeBroker({ cluster: CLUSTER, topics: fakeTopics([T]), ...parts })

describe('Metadata', () => {
  it('returns all topics for null, and for an empty list in v0', async () => {
    for (let version = 0; version <= 13; version++) {
      const all = await ask(metadata, version, brokerOf(), { topics: version === 0 ? [] : null })
      assert.equal(all.topics.length, 1)
      assert.equal(all.topics[0]!.partitions.length, 2)
      assert.equal(all.topics[0]!.topicId, version < 10 ? ZERO_UUID : ID)
      assert.deepEqual(all.brokers, [{ nodeId: 1, host: '127.0.0.1', port: 39092, rack: null }])
      if (version === 0) continue
      assert.equal(all.controllerId, 1)
      assert.deepEqual((await ask(metadata, version, brokerOf(), { topics: [] })).topics, [])
    }
  })

  it('deduplicates names and IDs, and returns an error for each unknown one', async () => {
    const names = ['t', 'nope', 'a/b', 't'].map((name) => ({ name }))
    const ids = [ID, OTHER_ID].map((topicId) => ({ topicId, name: null }))
    const response = await ask(metadata, 13, brokerOf(), {
      topics: [...names, ...ids],
      allowAutoTopicCreation: false,
      includeTopicAuthorizedOperations: true,
    })
    assert.deepEqual(
      response.topics.map(({ name, topicId, errorCode }) => [name, topicId, errorCode]),
      [
        ['t', ID, 0],
        ['nope', ZERO_UUID, 3],
        ['a/b', ZERO_UUID, 17],
        ['t', ID, 0],
        [null, OTHER_ID, 100],
      ],
    )
    assert.equal(response.topics[0]!.topicAuthorizedOperations, 3576)
    assert.equal(response.topics[4]!.topicAuthorizedOperations, -2147483648)
  })

  it('rejects topic IDs before v12', async () => {
    for (const topic of [{ topicId: ID, name: 't' }, { name: null }]) {
      const response = await ask(metadata, 11, brokerOf(), { topics: [topic] })
      assert.equal(response.topics[0]!.errorCode, 42)
    }
  })

  it('creates missing topics if the client allows it', async () => {
    const created: string[][] = []
    const broker = brokerOf({
      topics: {
        ...fakeTopics([T]),
        async autoCreate(_context, names) {
          created.push([...names])
          return new Map(names.map((name, index) => [name, index === 0 ? 0 : 38]))
        },
      },
    })
    const topics = ['t', 'new', 'newer', 'a/b', 'new'].map((name) => ({ name }))
    for (const version of [1, 4, 13]) {
      const response = await ask(metadata, version, broker, { topics })
      assert.deepEqual(
        response.topics.map(({ errorCode }) => errorCode),
        [0, 5, 38, 17],
      )
    }
    await ask(metadata, 4, broker, { topics, allowAutoTopicCreation: false })
    assert.deepEqual(created, [
      ['new', 'newer'],
      ['new', 'newer'],
      ['new', 'newer'],
    ])
  })

  it('reports a leader that is missing, not on this listener, or fenced', async () => {
    const partitions = [
      partition(0, { leaderId: -1 }),
      partition(1, { leaderId: 7, replicas: [1, 7], isr: [7] }),
      partition(2, { leaderId: 2, replicas: [2], isr: [2] }),
      partition(3, { replicas: [1, 7] }),
    ]
    const fenced = { ...BROKER_1, nodeId: 2, isFenced: true }
    const broker = brokerOf({
      cluster: { ...CLUSTER, brokers: () => [BROKER_1, fenced] },
      topics: fakeTopics([{ ...T, partitions }]),
    })
    const errors = async (version: number) => {
      const response = await ask(metadata, version, broker, { topics: [{ name: 't' }] })
      return response.topics[0]!.partitions.map(({ errorCode }) => errorCode)
    }
    assert.deepEqual(await errors(13), [5, 72, 5, 0])
    assert.deepEqual(await errors(5), [5, 5, 5, 0])
    assert.deepEqual(await errors(0), [5, 5, 5, 9])
    const first = await ask(metadata, 0, broker, { topics: [{ name: 't' }] })
    assert.deepEqual(first.topics[0]!.partitions[3]!.replicaNodes, [1])
  })
})

type Cursor = { topicName: string; partitionIndex: number } | null

describe('DescribeTopicPartitions', () => {
  const topics = ['a', 'b', 'c'].map((name) => ({
    name,
    id: ID,
    isInternal: false,
    partitions: [partition(0), partition(1), partition(2)],
  }))
  const broker = fakeBroker({ cluster: CLUSTER, topics: fakeTopics(topics) })

  const piece = (responsePartitionLimit: number, cursor: Cursor) =>
    ask(describeTopicPartitions, 0, broker, { topics: [], responsePartitionLimit, cursor })
  type Piece = Awaited<ReturnType<typeof piece>>

  it('returns all partitions in pages', async () => {
    const seen: string[] = []
    let cursor: Cursor = null
    let calls = 0
    do {
      const response: Piece = await piece(2, cursor)
      for (const { name, partitions } of response.topics) {
        seen.push(...partitions.map(({ partitionIndex }) => `${name}${partitionIndex}`))
      }
      cursor = response.nextCursor
      calls++
    } while (cursor !== null && calls < 10)
    assert.deepEqual(seen, ['a0', 'a1', 'a2', 'b0', 'b1', 'b2', 'c0', 'c1', 'c2'])
    assert.equal(calls, 5)
  })

  it('ends a page between topics with a cursor at the next topic', async () => {
    const response = await piece(3, null)
    assert.deepEqual(response.nextCursor, { topicName: 'b', partitionIndex: 0 })
  })

  it('returns named topics in sorted order, and requires the cursor to be among them', async () => {
    const named = ['z', 'a', '..'].map((name) => ({ name }))
    const response = await ask(describeTopicPartitions, 0, broker, { topics: named })
    assert.deepEqual(
      response.topics.map(({ name, errorCode }) => [name, errorCode]),
      [
        ['..', 17],
        ['a', 0],
        ['z', 3],
      ],
    )
    const operations = response.topics.map(({ topicAuthorizedOperations: bits }) => bits)
    assert.deepEqual(operations, [3576, 3576, 3576])
    for (const cursor of [
      { topicName: 'b', partitionIndex: 0 },
      { topicName: 'a', partitionIndex: -1 },
    ]) {
      const refused = await ask(describeTopicPartitions, 0, broker, { topics: named, cursor })
      for (const { errorCode, topicAuthorizedOperations: bits } of refused.topics) {
        assert.deepEqual([errorCode, bits], [42, -2147483648])
      }
    }
  })
})
