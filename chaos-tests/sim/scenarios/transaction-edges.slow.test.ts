/**
 * Tests transactions in a simulated cluster, one request at a time: leadership that moves away and
 * back, requests that arrive late, and feature levels. The requests are those of a producer that
 * keeps its epoch between transactions, as librdkafka does.
 */
import assert from 'node:assert/strict'
import type { ApiSchema } from '../../../base/wire/api-schema.ts'
import { encodeBatch } from '../../../base/wire/batch/records.ts'
import {
  INVALID_TXN_STATE,
  NONE,
  NOT_COORDINATOR,
  NOT_LEADER_OR_FOLLOWER,
  OPERATION_NOT_ATTEMPTED,
  TOPIC_AUTHORIZATION_FAILED,
} from '../../../base/wire/errors.ts'
import { produce } from '../../../base/wire/messages/00-produce.ts'
import { findCoordinator } from '../../../base/wire/messages/10-find-coordinator.ts'
import { deleteRecords } from '../../../base/wire/messages/21-delete-records.ts'
import { initProducerId } from '../../../base/wire/messages/22-init-producer-id.ts'
import { addPartitionsToTxn } from '../../../base/wire/messages/24-add-partitions-to-txn.ts'
import { addOffsetsToTxn } from '../../../base/wire/messages/25-add-offsets-to-txn.ts'
import { endTxn } from '../../../base/wire/messages/26-end-txn.ts'
import { txnOffsetCommit } from '../../../base/wire/messages/28-txn-offset-commit.ts'
import { incrementalAlterConfigs } from '../../../base/wire/messages/44-incremental-alter-configs.ts'
import { SAFE_DOWNGRADE, updateFeatures } from '../../../base/wire/messages/57-update-features.ts'
import type { Struct, Written } from '../../../base/wire/schema.ts'
import type { BrokerConnection } from '../../../libraries/client/connection.ts'
import { TRANSACTION_KEY } from '../../../libraries/client/coordinator.ts'
import { TransactionalProducer } from '../../../libraries/client/transactional-producer.ts'
import { Operated } from './operated-cluster.ts'

const STATE_TOPIC = '__transaction_state'
const OFFSETS_TOPIC = '__consumer_offsets'
const TIMEOUT_MS = 5000
const BROKER_RESOURCE = 4
const SETTINGS = {
  'transaction.state.log.num.partitions': '1',
  'offsets.topic.num.partitions': '1',
  'producer.id.expiration.check.interval.ms': '200',
}

function play(name: string, scenario: (all: Operated) => Promise<void>): Promise<void> {
  return Operated.play(name, scenario, { nodes: 3, settingsOf: () => SETTINGS })
}

/**
 * Makes the node the topic's leader. Then waits so that, for an internal topic, the coordinator has
 * time to load its state, for which the lease of the removed leader may have to expire.
 */
async function lead(all: Operated, topic: string, nodeId: number): Promise<void> {
  await all.moved(topic, [nodeId])
  await all.cluster.sim.runFor(1600)
}

/** A producer whose methods each send one request on a connection and return the error code. */
class RawProducer {
  readonly #all: Operated
  #identity = { transactionalId: 't', producerId: -1, producerEpoch: -1 }

  constructor(all: Operated) {
    this.#all = all
  }

  /**
   * Creates a producer, after placing the topic `orders`, the group coordinator and the transaction
   * coordinator on node 1.
   */
  static async start(all: Operated): Promise<[RawProducer, BrokerConnection]> {
    await all.make('orders', [1])
    await all.commit('group', 'orders', 0)
    await all.withClient((client) => {
      return new TransactionalProducer(client, { transactionalId: 'other' }).open()
    })
    for (const topic of [STATE_TOPIC, OFFSETS_TOPIC]) await lead(all, topic, 1)
    const producer = new RawProducer(all)
    const connection = await producer.connect(1)
    assert.equal(await producer.init(connection), NONE)
    return [producer, connection]
  }

  async connect(nodeId: number): Promise<BrokerConnection> {
    const client = this.#all.connect()
    await this.#all.ask(client.metadata([]))
    return this.#all.ask(client.node(nodeId, 'raw'))
  }

  #send<Q extends Struct, S extends Struct>(
    on: BrokerConnection,
    api: ApiSchema<Q, S>,
    version: number,
    body: Written<Q>,
  ) {
    return this.#all.ask(on.request(api, body, TIMEOUT_MS, version))
  }

  async find(on: BrokerConnection): Promise<number> {
    const body = { key: 't', keyType: TRANSACTION_KEY }
    return (await this.#send(on, findCoordinator, 2, body)).errorCode
  }

  async init(on: BrokerConnection): Promise<number> {
    const body = { transactionalId: 't', transactionTimeoutMs: 600_000 }
    const { errorCode, producerId, producerEpoch } = await this.#send(on, initProducerId, 4, body)
    if (errorCode === NONE) this.#identity = { transactionalId: 't', producerId, producerEpoch }
    return errorCode
  }

  async add(on: BrokerConnection): Promise<number> {
    return (await this.addTopics(on, ['orders']))[0]!
  }

  async addTopics(on: BrokerConnection, names: readonly string[]): Promise<number[]> {
    const response = await this.#send(on, addPartitionsToTxn, 3, {
      v3AndBelowTransactionalId: 't',
      v3AndBelowProducerId: this.#identity.producerId,
      v3AndBelowProducerEpoch: this.#identity.producerEpoch,
      v3AndBelowTopics: names.map((name) => ({ name, partitions: [0] })),
    })
    return response.resultsByTopicV3AndBelow.map(
      (topic) => topic.resultsByPartition[0]!.partitionErrorCode,
    )
  }

  async addAsBroker(on: BrokerConnection, name: string): Promise<number> {
    const topics = [{ name, partitions: [0] }]
    const transactions = [{ ...this.#identity, verifyOnly: false, topics }]
    const { resultsByTransaction } = await this.#send(on, addPartitionsToTxn, 5, { transactions })
    return resultsByTransaction[0]!.topicResults[0]!.resultsByPartition[0]!.partitionErrorCode
  }

  async addOffsets(on: BrokerConnection): Promise<number> {
    const body = { ...this.#identity, groupId: 'group' }
    return (await this.#send(on, addOffsetsToTxn, 3, body)).errorCode
  }

  async commitOffset(on: BrokerConnection, committedOffset: number): Promise<number> {
    const partitions = [{ partitionIndex: 0, committedOffset, committedMetadata: '' }]
    const topics = [{ name: 'orders', partitions }]
    const body = { ...this.#identity, groupId: 'group', memberId: '', topics }
    return (await this.#send(on, txnOffsetCommit, 3, body)).topics[0]!.partitions[0]!.errorCode
  }

  async produce(on: BrokerConnection, baseSequence: number): Promise<number> {
    const record = { timestampMs: 0, key: null, value: Buffer.from(`${baseSequence}`) }
    const records = encodeBatch([record], {
      ...this.#identity,
      baseSequence,
      isTransactional: true,
    })
    const topicData = [{ name: 'orders', partitionData: [{ index: 0, records }] }]
    const body = { transactionalId: 't', acks: -1, timeoutMs: TIMEOUT_MS, topicData }
    return (await this.#send(on, produce, 9, body)).responses[0]!.partitionResponses[0]!.errorCode
  }

  async commit(on: BrokerConnection): Promise<number> {
    const { errorCode } = await this.#send(on, endTxn, 3, { ...this.#identity, committed: true })
    await this.#all.cluster.sim.runFor(200)
    return errorCode
  }
}

describe('chaos-tests/sim: edge cases of transactions', () => {
  it('a node that leads again accepts a producer that it rejected as a follower', () =>
    play('rejected earlier', async (all) => {
      const [producer, first] = await RawProducer.start(all)
      await lead(all, 'orders', 2)
      await all.moved('orders', [2, 1])
      assert.equal(await producer.add(first), NONE)
      assert.equal(await producer.produce(first, 0), NOT_LEADER_OR_FOLLOWER)
      assert.equal(await producer.produce(await producer.connect(2), 0), NONE)
      assert.equal(await producer.commit(first), NONE)
      await lead(all, 'orders', 1)
      assert.equal(await producer.add(first), NONE)
      assert.equal(await producer.produce(first, 1), NONE)
    }))

  it('a late duplicate of a batch does not block the next transaction', () =>
    play('late duplicate', async (all) => {
      const [producer, first] = await RawProducer.start(all)
      assert.equal(await producer.add(first), NONE)
      assert.equal(await producer.produce(first, 0), NONE)
      assert.equal(await producer.commit(first), NONE)
      assert.equal(await producer.produce(first, 0), INVALID_TXN_STATE)
      assert.equal(await producer.add(first), NONE)
      assert.equal(await producer.produce(first, 1), NONE)
    }))

  it('internal topics cannot be added to a transaction', () =>
    play('internal topics', async (all) => {
      const [producer, first] = await RawProducer.start(all)
      for (const topic of [STATE_TOPIC, OFFSETS_TOPIC]) {
        const errors = await producer.addTopics(first, ['orders', topic])
        assert.deepEqual(errors, [OPERATION_NOT_ATTEMPTED, TOPIC_AUTHORIZATION_FAILED])
      }
      assert.equal(await producer.addAsBroker(first, STATE_TOPIC), TOPIC_AUTHORIZATION_FAILED)
      assert.equal(await producer.commit(first), INVALID_TXN_STATE, 'nothing was added')
      assert.equal(await producer.addAsBroker(first, OFFSETS_TOPIC), NONE)
    }))

  it('late requests are rejected after the coordinator has moved away and back', () =>
    play('away and back', async (all) => {
      const [producer, first] = await RawProducer.start(all)
      const late = []
      for (const request of ['commit', 'add', 'addOffsets', 'init'] as const) {
        late.push({ request, connection: await producer.connect(1) })
      }
      assert.equal(await producer.add(first), NONE)
      await lead(all, STATE_TOPIC, 2)
      const second = await producer.connect(2)
      assert.equal(await producer.commit(second), NONE)
      assert.equal(await producer.add(second), NONE)
      await lead(all, STATE_TOPIC, 1)
      assert.equal(first.isOpen, false, 'closed in advance, so that its client sees no error')
      for (const { request, connection } of late) {
        assert.equal(await producer[request](connection), NOT_COORDINATOR, request)
        await all.until('the connection is closed', () => !connection.isOpen)
      }
      const third = await producer.connect(1)
      assert.equal(await producer.produce(third, 0), NONE, 'the transaction is still open')
      assert.equal(await producer.commit(third), NONE)
    }))

  it('a producer that made no progress elsewhere keeps its connection, as kafkajs needs', () =>
    play('no progress', async (all) => {
      const [producer, first] = await RawProducer.start(all)
      const awayAndBack = async () => {
        for (const topic of [STATE_TOPIC, OFFSETS_TOPIC]) {
          for (const nodeId of [2, 1]) await lead(all, topic, nodeId)
        }
      }
      assert.equal(await producer.addOffsets(first), NONE)
      assert.equal(await producer.commitOffset(first, 10), NONE)
      await awayAndBack()
      assert.equal(await producer.commitOffset(first, 20), NONE)
      assert.equal(await producer.commit(first), NONE)
      await awayAndBack()
      assert.equal(await producer.addOffsets(first), NONE)
      assert.equal(await producer.commitOffset(first, 30), NONE)
    }))

  it('a connection that is already in use works when the coordinators move to its node', () =>
    play('one move', async (all) => {
      const [producer, first] = await RawProducer.start(all)
      for (const topic of [STATE_TOPIC, OFFSETS_TOPIC]) {
        for (const nodeId of [2, 1]) await lead(all, topic, nodeId)
      }
      const second = await producer.connect(2)
      assert.equal(await producer.find(second), NONE)
      assert.equal(await producer.addOffsets(first), NONE)
      assert.equal(await producer.commitOffset(first, 10), NONE)
      for (const topic of [STATE_TOPIC, OFFSETS_TOPIC]) await lead(all, topic, 2)
      assert.equal(await producer.commitOffset(second, 20), NONE)
      assert.equal(await producer.commit(second), NONE)
    }))

  it('a late TxnOffsetCommit is not applied after its transaction has committed elsewhere', () =>
    play('late offsets, committed', async (all) => {
      const [producer, first] = await RawProducer.start(all)
      const abandoned = await producer.connect(1)
      await lead(all, OFFSETS_TOPIC, 2)
      assert.equal(await producer.addOffsets(first), NONE)
      assert.equal(await producer.commitOffset(await producer.connect(2), 20), NONE)
      assert.equal(await producer.commit(first), NONE)
      assert.equal(await producer.addOffsets(first), NONE)
      await lead(all, OFFSETS_TOPIC, 1)
      assert.equal(await producer.commitOffset(abandoned, 10), NOT_COORDINATOR)
    }))

  for (const hasMoved of [false, true]) {
    it(`a late TxnOffsetCommit does not rewind a group (coordinator moved: ${hasMoved})`, () =>
      play('late offsets', async (all) => {
        const [producer, first] = await RawProducer.start(all)
        const abandoned = await producer.connect(1)
        if (hasMoved) await lead(all, OFFSETS_TOPIC, 2)
        const second = await producer.connect(hasMoved ? 2 : 1)
        assert.equal(await producer.addOffsets(first), NONE)
        assert.equal(await producer.commitOffset(second, 10), NONE)
        assert.equal(await producer.commit(first), NONE)
        assert.equal(await producer.addOffsets(first), NONE)
        assert.equal(await producer.commitOffset(second, 20), NONE)
        if (hasMoved) await lead(all, OFFSETS_TOPIC, 1)
        assert.equal(await producer.commitOffset(abandoned, 10), NOT_COORDINATOR)
        assert.equal(await producer.commit(first), NONE)
        assert.equal(await all.committed('group'), 20)
      }))
  }

  for (const writesAgain of [true, false]) {
    it(`a new producer does not commit a hanging transaction (writes: ${writesAgain})`, () =>
      play('hanging', async (all) => {
        const [producer, first] = await RawProducer.start(all)
        const { coordinators, partitions } = all.node(1).running!
        // Bypass verification, so that the partitions accept a transaction unknown to the
        // coordinator.
        const calls = coordinators.transactionCalls
        const { admit } = calls
        calls.admit = async () => NONE
        assert.equal(await producer.produce(first, 0), NONE)
        assert.equal(await producer.commitOffset(first, 77), NONE)
        calls.admit = admit
        assert.equal(await producer.init(first), NONE)
        assert.equal(await producer.add(first), NONE)
        assert.equal(await producer.addOffsets(first), NONE)
        if (writesAgain) {
          assert.equal(await producer.produce(first, 0), NONE)
          assert.equal(await producer.commitOffset(first, 5), NONE)
        }
        assert.equal(await producer.commit(first), NONE)
        const orders = partitions.find('orders', 0)!
        assert.equal(orders.lastStableOffset, writesAgain ? 4 : 2)
        const aborted = orders.reads.abortedTransactions(0, orders.logEndOffset)
        assert.deepEqual(
          aborted.map(({ firstOffset }) => firstOffset),
          [0],
        )
        assert.equal(await all.committed('group'), writesAgain ? 5 : 0)
      }))
  }

  it('transactions start at transaction.version 0, as in Kafka', () =>
    play('feature level', async (all) => {
      const featureUpdates = [
        { feature: 'transaction.version', maxVersionLevel: 0, upgradeType: SAFE_DOWNGRADE },
      ]
      const body = { timeoutMs: TIMEOUT_MS, featureUpdates, validateOnly: false }
      const response = await all.withClient((one) => one.request(undefined, updateFeatures, body))
      assert.equal(response.errorCode, NONE)
      assert.equal(all.image!.topics.has(STATE_TOPIC), false)
      const [producer, first] = await RawProducer.start(all)
      assert.equal(await producer.add(first), NONE)
    }))

  it('producer IDs expire on time when the expiration is lowered at runtime', () =>
    play('expiration', async (all) => {
      await all.make('orders', [1])
      await all.write('orders', 1)
      const replicas = [...all.node(1).running!.partitions.all()]
      const { producers } = replicas.find(({ topic }) => topic === 'orders')!.log
      await all.cluster.sim.runFor(2000)
      assert.equal(producers.size, 1)
      const configs = [{ name: 'producer.id.expiration.ms', configOperation: 0, value: '4000' }]
      const resources = [{ resourceType: BROKER_RESOURCE, resourceName: '', configs }]
      await all.withClient((client) => {
        return client.request(undefined, incrementalAlterConfigs, {
          resources,
          validateOnly: false,
        })
      })
      await all.cluster.sim.runFor(1000)
      assert.equal(producers.size, 1)
      await all.cluster.sim.runFor(1500)
      assert.equal(producers.size, 0)
    }))

  it('DeleteRecords with a timeout of 0 succeeds without followers, also on a slow disk', () =>
    play('delete records', async (all) => {
      await all.make('orders', [1])
      await all.write('orders', 3)
      all.node(1).host.disk.latencyUs = () => 40_000
      for (let offset = 1; offset <= 3; offset++) {
        const topics = [{ name: 'orders', partitions: [{ partitionIndex: 0, offset }] }]
        const response = await all.withClient(async (client) => {
          await client.metadata([])
          return client.request(1, deleteRecords, { topics, timeoutMs: 0 })
        })
        const { errorCode, lowWatermark } = response.topics[0]!.partitions[0]!
        assert.deepEqual([errorCode, lowWatermark], [NONE, offset])
      }
    }))
})
