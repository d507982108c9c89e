/** Careless applications fill a tiny memory budget, and everything else must continue. */

import assert from 'node:assert/strict'
import { SimRandom } from '../../../base/sim/random.ts'
import { finish } from '../../../base/slices.ts'
import { SEED, seeds, shortOrLong } from '../../../base/testing/test-run.ts'
import { encodeBatch } from '../../../base/wire/batch/records.ts'
import {
  GROUP_MAX_SIZE_REACHED,
  MEMBER_ID_REQUIRED,
  NONE,
  POLICY_VIOLATION,
} from '../../../base/wire/errors.ts'
import { produce } from '../../../base/wire/messages/00-produce.ts'
import { joinGroup } from '../../../base/wire/messages/11-join-group.ts'
import { createTopics } from '../../../base/wire/messages/19-create-topics.ts'
import { deleteTopics } from '../../../base/wire/messages/20-delete-topics.ts'
import { incrementalAlterConfigs } from '../../../base/wire/messages/44-incremental-alter-configs.ts'
import { ZERO_UUID } from '../../../base/wire/schema.ts'
import { RESOURCE } from '../../../kafka/metadata/image/image.ts'
import type { Cluster } from '../../../libraries/client/cluster.ts'
import { CoordinatorLink } from '../../../libraries/client/coordinator.ts'
import { Producer } from '../../../libraries/client/producer.ts'
import { TransactionalProducer } from '../../../libraries/client/transactional-producer.ts'
import { clientStateNearLimit } from '../../../node/health/rules/client-state.ts'
import { Churn, type ChurnKind } from '../../../tools/rig/churn.ts'
import { Operated } from './operated-cluster.ts'

const LIMIT_BYTES = 1_000_000
const RETRY_MS = 8000

function play(
  scenario: (all: Operated) => Promise<void>,
  nodes = 3,
  limitOf = (_id: number) => LIMIT_BYTES,
) {
  const settingsOf = (id: number) => ({
    'client.state.max.bytes': `${limitOf(id)}`,
    'producer.id.expiration.min.ms': `${RETRY_MS}`,
    'offsets.topic.num.partitions': '6',
    'transaction.state.log.num.partitions': '3',
  })
  return Operated.play(`budget ${SEED}`, scenario, { nodes, settingsOf, isEven: true })
}

const stateOf = (all: Operated, id: number) => all.node(id).running!.clientState

/** Creates state until a request is rejected. Long names fill the budget with few requests. */
async function fill(all: Operated, client: Cluster, kind: ChurnKind, error: string): Promise<void> {
  const churn = new Churn(client, { partitions: 3, replicas: 3 })
  await all.ask(churn.prepare())
  for (let i = 0; (churn.counts.errors[error] ?? 0) < 20; i++) {
    assert.ok(i < 2000, JSON.stringify(churn.counts))
    const running = churn.run(kind, `${i}-`.padEnd(kind === 'topics' ? 0 : 4000, 'x'))
    await (i === 0 ? all.ask(running) : all.runFor(100))
  }
  await all.runFor(2500)
}

async function setBudget(all: Operated, client: Cluster, bytes: number): Promise<void> {
  const configs = [{ name: 'client.state.max.bytes', value: `${bytes}`, configOperation: 0 }]
  const resources = [{ resourceType: RESOURCE.broker, resourceName: '', configs }]
  const body = { resources, validateOnly: false }
  await all.ask(client.request(undefined, incrementalAlterConfigs, body))
}

/** Writes one batch to `orders`, and retries without a time limit, as franz-go does. */
async function sendUntilAcknowledged(
  client: Cluster,
  producerId: number,
  value: string,
): Promise<void> {
  const header = { producerId, producerEpoch: 0, baseSequence: 0 }
  const records = encodeBatch([{ timestampMs: 0, key: null, value: Buffer.from(value) }], header)
  const topicData = [{ name: 'orders', partitionData: [{ index: 0, records }] }]
  const attempt = async () => {
    const connection = await client.node((await client.refresh('orders')).partitions[0]!.leaderId)
    const body = { acks: -1, timeoutMs: 2000, topicData }
    const { responses } = await connection.request(produce, body, 5000, 9)
    return responses[0]!.partitionResponses[0]!.errorCode
  }
  while ((await attempt().catch(() => undefined)) !== NONE) await client.pause(3000)
}

describe('a tiny budget for the state of clients', () => {
  for (const [kind, mainKind, error] of [
    ['groups', 'groups', 'OffsetCommit INVALID_COMMIT_OFFSET_SIZE'],
    ['transactional-ids', 'transactional-ids', 'InitProducerId COORDINATOR_LOAD_IN_PROGRESS'],
    ['topics', 'partitions', 'CreateTopics POLICY_VIOLATION'],
  ] as const) {
    it(`stops only the client that creates ${kind}, also after a failover`, () =>
      play(async (all) => {
        await all.make('orders', [1, 2, 3])
        await all.commit('billing', 'orders', 1)
        await fill(all, all.connect('careless-7'), kind, error)
        const [fullest] = [1, 2, 3]
          .map((id) => stateOf(all, id))
          .sort((a, b) => b.usage().usedBytes - a.usage().usedBytes)
        const usage = fullest!.usage()
        assert.ok(
          usage.usedBytes > 0.8 * LIMIT_BYTES && usage.usedBytes < LIMIT_BYTES,
          `${usage.usedBytes}`,
        )
        const [finding] = clientStateNearLimit(1, usage, fullest!.mainSource)
        assert.deepEqual([usage.mainKind, finding?.details[0]?.value], [mainKind, 'careless-*'])
        all.kill(1)
        await all.runFor(4000)
        await all.commit('billing', 'orders', 2)
        await all.commit('audit', 'orders', 2)
        assert.deepEqual(await all.write('orders', 2), await all.read('orders'))
      }))
  }

  it('rejects a new group, but admits a member of an existing one', () =>
    play(async (all) => {
      await all.make('orders', [1, 2, 3])
      await all.commit('billing', 'orders', 1)
      const client = all.connect()
      await fill(all, client, 'groups', 'OffsetCommit INVALID_COMMIT_OFFSET_SIZE')
      const protocols = [{ name: 'range', metadata: Buffer.alloc(50_000) }]
      const join = async (groupId: string) => {
        const body = {
          groupId,
          sessionTimeoutMs: 10_000,
          memberId: '',
          protocolType: 'x',
          protocols,
        }
        const link = new CoordinatorLink(client, groupId)
        return (await all.ask(link.ask(joinGroup, () => body, { timeoutMs: 5000 }))).errorCode
      }
      assert.deepEqual(
        [await join('new'), await join('billing')],
        [GROUP_MAX_SIZE_REACHED, MEMBER_ID_REQUIRED],
      )
    }))

  it('protects a small node that is not the controller, until topics are deleted', () =>
    play(
      async (all) => {
        const client = all.connect()
        await fill(all, client, 'topics', 'CreateTopics POLICY_VIOLATION')
        assert.ok(stateOf(all, 4).usage().usedBytes < LIMIT_BYTES)
        const topics = ['0-', '1-', '2-', '3-'].map((name) => ({ name, topicId: ZERO_UUID }))
        await all.ask(client.request(undefined, deleteTopics, { topics, timeoutMs: 5000 }))
        await all.runFor(2000)
        const churn = new Churn(client, { partitions: 3, replicas: 3 })
        await all.ask(churn.run('topics', 'again'))
        assert.equal(churn.counts.accepted, 1)
      },
      4,
      (id) => (id === 4 ? LIMIT_BYTES : -1),
    ))

  for (const [cause, name, value, stepMs] of [
    ['a tiny segment.ms', 'segment.ms', '1', 100],
    ['a tiny index', 'segment.index.bytes', '4', 0],
    ['timestamps of other years', 'retention.ms', '-1', 8 * 86_400_000],
  ] as const) {
    it(`stops the segments of a topic with ${cause}, but not those of another`, () =>
      play(
        async (all) => {
          const client = all.connect()
          const producer = new Producer(client, { deliveryTimeoutMs: 30_000 })
          const create = (topic: string, numPartitions: number) => {
            const shape = { numPartitions, replicationFactor: 3, assignments: [] }
            const topics = [{ name: topic, ...shape, configs: [{ name, value }] }]
            return all.ask(
              client.request(undefined, createTopics, {
                topics,
                timeoutMs: 5000,
                validateOnly: false,
              }),
            )
          }
          let timestampMs = 0
          const segmentsAfter = async (topic: string, partitions: number, batches: number) => {
            for (let i = 0; i < batches; i++) {
              timestampMs += stepMs
              const records = Array.from({ length: partitions }, (_, partition) => {
                return { key: null, value: Buffer.from('v'), partition, timestampMs }
              })
              await all.ask(producer.send(topic, records))
              await all.runFor(200)
            }
            return [1, 2, 3].map((id) => all.node(id).running!.store.get(topic, 0)!.segmentCount())
          }
          await create('careless', 8)
          await create('innocent', 1)
          await create('idle', 10)
          const counts = await segmentsAfter('careless', 8, 45)
          const { usedBytes, limitBytes } = stateOf(all, 1).usage()
          assert.ok(usedBytes > 0.7 * limitBytes && usedBytes < 0.85 * limitBytes, `${usedBytes}`)
          assert.deepEqual(await segmentsAfter('careless', 8, 15), counts)
          assert.equal((await all.read('careless')).length, 60)
          assert.deepEqual(await segmentsAfter('innocent', 1, 4), [4, 4, 4])
          assert.equal((await create('later', 1)).topics[0]!.errorCode, NONE)
          const [finding] = clientStateNearLimit(1, stateOf(all, 1).usage(), undefined)
          assert.match(finding!.action, /segment\.ms/)
        },
        3,
        () => 400_000,
      ))
  }

  it('admits new state although the stored segments exceed the budget, but warns', () =>
    play(
      async (all) => {
        await all.make('years', [1, 2, 3], 2)
        const client = all.connect()
        const producer = new Producer(client, { deliveryTimeoutMs: 30_000 })
        for (let week = 0; week < 600; week++) {
          const timestampMs = week * 8 * 86_400_000
          await all.ask(producer.send('years', [{ value: Buffer.from('v'), timestampMs }]))
        }
        await setBudget(all, client, 400_000)
        await all.runFor(3000)
        const usage = stateOf(all, 1).usage()
        assert.ok(usage.bytesByKind.segments > usage.limitBytes)
        assert.equal([...clientStateNearLimit(1, usage, undefined)].length, 1)
        const churn = new Churn(client, { partitions: 3, replicas: 3 })
        await all.ask(churn.run('topics', 'new'))
        assert.deepEqual(churn.counts.errors, {})
      },
      3,
      () => -1,
    ))

  it('visits an idle log once per sample, even if the budget is full', () =>
    play(
      async (all) => {
        await all.make('idle', [1, 2, 3], 2)
        await all.runFor(2000)
        const { store, clientState } = all.node(1).running!
        const log = store.get('idle', 0)!
        const { producers } = log
        let visits = 0
        const get = () => {
          visits++
          return producers
        }
        Object.defineProperty(log, 'producers', { get })
        finish(clientState.sample())
        const { usedBytes, limitBytes } = clientState.usage()
        await all.runFor(0)
        assert.ok(usedBytes > 0.6 * limitBytes, `${usedBytes}`)
        assert.equal(visits, 1)
      },
      3,
      () => 16_000,
    ))

  it('limits settings, but lets an operator delete them or raise the budget', () =>
    play(async (all) => {
      const client = all.connect()
      const alter = async (
        resourceType: number,
        resourceName: string,
        name: string,
        value: string | null,
      ) => {
        const configs = [{ name, value, configOperation: value === null ? 1 : 0 }]
        const body = { resources: [{ resourceType, resourceName, configs }], validateOnly: false }
        return (await all.ask(client.request(undefined, incrementalAlterConfigs, body)))
          .responses[0]!.errorCode
      }
      const set = (i: number, value: string | null = '50000') =>
        alter(RESOURCE.group, `${i}`.padEnd(20_000, 'g'), 'consumer.session.timeout.ms', value)
      for (let i = 0; i < 30; i++) await set(i)
      assert.deepEqual(
        [await set(30), await set(0, '55000'), await set(0, null)],
        [POLICY_VIOLATION, NONE, NONE],
      )
      assert.equal(await alter(RESOURCE.broker, '', 'client.state.max.bytes', '9000000'), NONE)
      await all.runFor(2000)
      assert.equal(await set(30), NONE)
    }))

  it('forgets producers without accepting a duplicate or a zombie', () =>
    play(async (all) => {
      await all.make('orders', [1, 2, 3], 2)
      const client = all.connect()
      const transact = async (producer: TransactionalProducer, value: string) => {
        producer.begin()
        await producer.send('orders', [{ value: Buffer.from(value), partition: 0 }])
        await producer.commit()
      }
      const expected = ['zombie', 'successor']
      const [zombie, successor] = expected.map(
        () => new TransactionalProducer(client, { transactionalId: 't' }),
      )
      await all.ask(zombie!.open().then(() => transact(zombie!, 'zombie')))
      await all.ask(successor!.open().then(() => transact(successor!, 'successor')))
      await setBudget(all, client, 30_000)

      const send = (i: number) => sendUntilAcknowledged(client, 1_000_000 + i, `${i}`)
      const random = new SimRandom(SEED)
      const sentMs: number[] = []
      for (let i = 0; i < 600; i++) {
        if (i % 200 === 199) {
          all.restart(all.partition('orders')!.leader)
          await all.runFor(4000)
        }
        sentMs.push(all.cluster.nowMs)
        expected.push(`${i}`)
        await all.ask(send(i))
        const oldest = sentMs.findIndex((atMs) => all.cluster.nowMs - atMs < RETRY_MS - 200)
        await all.ask(send(random.pick([oldest, random.between(oldest, i)])))
        await all.runFor(30)
      }
      const evidence = () =>
        [...clientStateNearLimit(1, stateOf(all, 1).usage(), undefined)][0]?.evidence
      await all.until('the finding reports it', () => /forget/.test(`${evidence()}`))
      await all.runFor(3 * RETRY_MS)
      for (const { running } of all.cluster.nodes) {
        const { producers } = running!.partitions.find('orders', 0)!.log
        assert.ok(
          producers.size <= 100 && producers.describe().every((one) => one.producerId > 1e6),
        )
        assert.ok(running!.clientState.idleProducers.forgottenCount > 0)
      }
      await assert.rejects(all.ask(transact(zombie!, 'fenced')), { name: 'KafkaError' })
      await all.ask(transact(successor!, 'resumed'))
      assert.deepEqual(await all.read('orders'), [...expected, 'resumed'])
    }))

  for (const filledBy of ['partitions', 'producers'] as const) {
    for (const seed of seeds(shortOrLong(2, 30))) {
      it(`stores each record once through long outages, with ${filledBy}, seed ${seed}`, () =>
        play(async (all) => {
          const random = new SimRandom(seed)
          await all.make('orders', [1, 2], 2)
          const client = all.connect()
          if (filledBy === 'producers') await setBudget(all, client, 30_000)
          else await fill(all, client, 'topics', 'CreateTopics POLICY_VIOLATION')
          const expected: string[] = []
          const send = (id: number) => sendUntilAcknowledged(client, id, `${id}`)
          for (let round = 0; round < 3; round++) {
            const ids = Array.from({ length: 120 }, (_, index) => 1000 * round + index)
            expected.push(...ids.map(String))
            const sent = Promise.all(ids.map((id) => send(id)))
            const victims = random.pick([[1], [2], [1, 2], [1, 3], [2, 3]])
            await all.runFor(random.between(0, 3))
            all.kill(...victims)
            await all.runFor(random.between(2, 5) * RETRY_MS)
            all.boot(...victims)
            await all.ask(sent)
            await all.runFor(2 * RETRY_MS)
            // The response can be lost too, and then the producer retries at any later time.
            if (filledBy === 'partitions') await all.ask(Promise.all(ids.map((id) => send(id))))
          }
          assert.deepEqual((await all.read('orders')).sort(), expected.sort())
          const counts = [1, 2].map((id) => stateOf(all, id).idleProducers.forgottenCount)
          assert.equal(Math.min(...counts) > 0, filledBy === 'producers', `${counts}`)
        }))
    }
  }
})
