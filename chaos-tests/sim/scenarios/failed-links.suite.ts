/**
 * Tests the rules for links that fail between running nodes. link-graphs.suite.ts tries all graphs.
 */
import assert from 'node:assert/strict'
import { variants } from '../../../base/testing/test-run.ts'
import { NEWCOMER_MS } from '../../../base/timings.ts'
import { encodeBatch } from '../../../base/wire/batch/records.ts'
import {
  NONE,
  NOT_CONTROLLER,
  NOT_COORDINATOR,
  NOT_LEADER_OR_FOLLOWER,
} from '../../../base/wire/errors.ts'
import { produce } from '../../../base/wire/messages/00-produce.ts'
import { fetch } from '../../../base/wire/messages/01-fetch.ts'
import { metadata } from '../../../base/wire/messages/03-metadata.ts'
import { offsetCommit } from '../../../base/wire/messages/08-offset-commit.ts'
import { findCoordinator } from '../../../base/wire/messages/10-find-coordinator.ts'
import { heartbeat } from '../../../base/wire/messages/12-heartbeat.ts'
import { createTopics } from '../../../base/wire/messages/19-create-topics.ts'
import { healthOf } from '../../../cli/commands/cluster/cluster.ts'
import { demotedNodes } from '../../../kafka/metadata/image/demoted-nodes.ts'
import { REGISTRY_TOPIC } from '../../../kafka/registry/records.ts'
import { tryPlanning } from '../../../libraries/client/admin/rebalance.ts'
import { remoteRequests } from '../../../libraries/client/admin/requests.ts'
import type { Cluster } from '../../../libraries/client/cluster.ts'
import { GROUP_KEY, TRANSACTION_KEY } from '../../../libraries/client/coordinator.ts'
import { block as blockAll, type Direction, directionsOf } from '../faults/link-graphs.ts'
import { slowDown } from '../faults/slowness.ts'
import { registryClient } from '../registry/simulation.ts'
import { SimQueue } from '../share/sim-queue.ts'
import { isRestored } from './every-client.ts'
import { Operated } from './operated-cluster.ts'

const IDS = [1, 2, 3]
const SETTINGS = {
  'leader.imbalance.check.interval.seconds': '1',
  'offsets.topic.num.partitions': '3',
  'share.coordinator.state.topic.num.partitions': '1',
}

const demoted = (all: Operated) => [...demotedNodes(all.image!).keys()]
const leaderEpochs = (all: Operated) => IDS.map((id) => all.partition(`led-${id}`)!.leaderEpoch)

function block(all: Operated, text: string, rule: Parameters<typeof blockAll>[2] = 'drop') {
  const blocked = text.split(' ').map((one): Direction => [Number(one[0]), Number(one[2])])
  return blockAll(all.cluster, blocked, rule)
}

async function expectWrites(all: Operated): Promise<void> {
  const beganMs = all.cluster.nowMs
  for (const id of IDS) await all.write(`led-${id}`, 1)
  assert.ok(all.cluster.nowMs - beganMs < 500, 'writes are quick')
}

/** Sends one record, in a transaction or else with acks=1, and returns the error code. */
async function produceAt(
  all: Operated,
  client: Cluster,
  nodeId: number,
  name: string,
  transactionalId: string | null = null,
) {
  const isTransactional = transactionalId !== null
  const producer = isTransactional
    ? { producerId: 1, producerEpoch: 0, baseSequence: 0, isTransactional }
    : {}
  const records = encodeBatch([{ timestampMs: 0, key: null, value: Buffer.from('x') }], producer)
  const topicData = [
    { name, topicId: all.image!.topics.get(name)!.id, partitionData: [{ index: 0, records }] },
  ]
  const body = { transactionalId, acks: isTransactional ? -1 : 1, timeoutMs: 3000, topicData }
  const { responses } = await all.ask(client.request(nodeId, produce, body))
  return responses[0]!.partitionResponses[0]!.errorCode
}

/** Node 1 is the controller, and each node leads a topic. */
function scenario(name: string, play: (all: Operated) => Promise<void>, minInSync = 2): void {
  const run = async (all: Operated) => {
    if (all.cluster.controller()?.id === 1) await all.giveControl(2)
    await all.giveControl(1)
    for (const id of IDS)
      await all.make(`led-${id}`, [id, ...IDS.filter((one) => one !== id)], minInSync)
    await play(all)
  }
  it(name, () => Operated.play(name, run, { nodes: 3, settingsOf: () => SETTINGS }))
}

describe('chaos-tests/sim/scenarios/failed-links', () => {
  for (const [blocked, rule, cause] of variants([
    ['2>3', 'drop', /time out/],
    ['1>2', 'tcp reset', /are refused/],
    ['3>1 3>2', 'host unreachable', /no route/],
  ])) {
    scenario(`names the link and its cause on an idle cluster: ${rule} ${blocked}`, async (all) => {
      block(all, blocked, rule)
      await all.runFor(4000)
      const { findings } = await all.withClient(healthOf)
      assert.deepEqual(
        findings.map(({ kind, resource }) => `${kind} ${resource}`),
        blocked.split(' ').map((one) => `link-down node-${one.replace('>', '-to-')}`),
      )
      for (const { evidence } of findings) assert.match(evidence, cause)
    })
  }

  for (const blocked of variants(['2>3 3>2', '1>3', '3>1', '1>3 2>3', '1>3 3>1'])) {
    scenario(`serves single replicas and the registry on every node: ${blocked}`, async (all) => {
      const client = all.connect()
      const register = (id: number) => {
        const registry = registryClient(all, id, (delayMs) => client.pause(delayMs))
        return all.ask(registry.register(`s${all.cluster.nowMs}`, { schema: '"int"' }))
      }
      for (const id of IDS) await all.make(`only-${id}`, [id])
      await register(1)
      await all.moved(REGISTRY_TOPIC.name, IDS)
      await all.until('node 1 leads the registry', () => isRestored(all))
      // The controller would rather demote a node that has only just registered.
      await all.runFor(NEWCOMER_MS)
      block(all, blocked, 'port unreachable')
      await all.runFor(5000)
      assert.deepEqual(demoted(all), [3])
      for (const id of IDS) {
        assert.deepEqual(await all.write(`only-${id}`, 1), await all.read(`only-${id}`))
        await register(id)
      }
    })
  }

  for (const rule of variants(['tcp reset', 'drop'])) {
    scenario(
      `does not shrink the ISRs to a controller that no node can call: ${rule}`,
      async (all) => {
        block(all, '2>1', rule)
        await all.runFor(300)
        block(all, '3>1', rule)
        await all.runFor(6000)
        assert.equal(all.lines(1).filter((line) => /broker_disconnected/.test(line)).length, 1)
        assert.notEqual(all.cluster.controller()?.id, 1)
        for (const id of IDS) assert.deepEqual(all.partition(`led-${id}`)!.isr.toSorted(), [2, 3])
      },
      1,
    )
  }

  scenario(
    'does not take a refusal for a death while a third node hears the process',
    async (all) => {
      block(all, '1>3 3>1', 'tcp reset')
      await all.runFor(800)
      assert.equal(all.image!.brokers.get(3)!.isFenced, false, 'it still holds its lease')
      all.kill(3)
      await all.until('it is fenced', () => all.image!.brokers.get(3)!.isFenced, 100)
    },
  )

  for (const [blocked, downMs, upMs] of variants([
    ['1>3 3>1', 3000, 3000],
    ['3>1', 2000, 1000],
    ['2>3', 3000, 15_000],
    ['2>3 3>2', 1600, 1000],
  ])) {
    scenario(`keeps its leaders while ${blocked} flaps, down for ${downMs} ms`, async (all) => {
      const flap = async (count: number) => {
        for (let i = 0; i < count; i++) {
          const repair = block(all, blocked)
          await all.runFor(downMs)
          repair()
          await all.runFor(upMs)
        }
      }
      const epochs = () => [...leaderEpochs(all), all.image!.epoch]
      await flap(6)
      const before = epochs()
      await flap(9)
      assert.deepEqual([epochs(), demoted(all)], [before, [3]])
      await all.until('leadership has returned', () => isRestored(all), 25_000)
    })
  }

  scenario(
    'reinstates a node on probation when the link between the other two fails',
    async (all) => {
      const repair = block(all, '2>3')
      await all.until('node 3 is demoted', () => demoted(all).includes(3))
      repair()
      block(all, '1>2 2>1')
      await all.runFor(6000)
      assert.deepEqual(demoted(all), [2])
      await expectWrites(all)
    },
  )

  scenario('does not advise removing a node on probation, and rebalances after it', async (all) => {
    const repair = block(all, '2>3')
    await all.until('one end is demoted', () => demoted(all).length > 0)
    repair()
    const goal = {
      goal: 'rebalance',
      leavingNodes: [],
      joiningNodes: [],
      replicationFactor: 0,
    } as const
    const plan = () => all.withClient((one) => tryPlanning(remoteRequests(one), goal))
    const { obstacle } = await plan()
    assert.match(obstacle, /node \d is demoted because one of its links has failed.* \d+ s/)
    assert.doesNotMatch(obstacle, /remove/)
    await all.until('it is trusted', () => demoted(all).length === 0, 30_000)
    assert.equal((await plan()).obstacle, '')
  })

  scenario('uses a slow node when the link between the other two fails', async (all) => {
    await all.runFor(2000)
    slowDown(all.cluster, all.node(3), 'slow link')
    await all.until('node 3 is demoted', () => demoted(all).includes(3))
    block(all, '1>2')
    await all.runFor(6000)
    assert.deepEqual(demoted(all), [2])
    await all.write('led-2', 1)
  })

  it('keeps the demoted replica in the ISR that can reach the leader', () =>
    Operated.play('two demoted', async (all) => {
      if (all.cluster.controller()?.id !== 2) await all.giveControl(2)
      const orders = variants([
        [3, 4, 5],
        [4, 5, 3],
        [5, 4, 3],
      ])
      for (const order of orders) await all.make(order.join(''), order, 2)
      block(all, '1>3 3>1 4>5 5>4')
      await all.runFor(6000)
      assert.deepEqual(demoted(all).sort(), [3, 5])
      for (const order of orders)
        assert.deepEqual(all.partition(order.join(''))!.isr.toSorted(), [3, 4])
    }))

  scenario('admits a restarted node soon after its address begins to work', async (all) => {
    const repair = block(all, '1>3 2>3', 'drop new')
    all.restart(3)
    await all.runFor(5000)
    assert.deepEqual(demoted(all), [3])
    await expectWrites(all)
    repair()
    await all.until('it is in sync', () => isRestored(all), 5000)
  })

  scenario('demotes no node for having been paused, isolated or restarted', async (all) => {
    for (const id of variants([3, 2, 1])) {
      const { host } = all.node(id)
      host.freeze()
      await all.runFor(2000)
      host.thaw()
      await all.runFor(1000)
      const around = IDS.flatMap((other) => (other === id ? [] : `${id}>${other} ${other}>${id}`))
      const repair = block(all, around.join(' '))
      await all.runFor(3000)
      repair()
      await all.runFor(3000)
      all.restart(id)
      await all.runFor(2000)
    }
    assert.deepEqual(
      IDS.flatMap((id) => all.lines(id)).filter((line) => /broker_disconnected/.test(line)),
      [],
    )
  })

  scenario('hands leadership to the node that has the acks=1 records', async (all) => {
    await all.make('fast', [3, 2, 1], 2)
    await all.write('fast', 1)
    const client = all.connect()
    await all.ask(client.metadata([]))
    block(all, '2>3 3>2')
    let acknowledged = 0
    for (; (await produceAt(all, client, 3, 'fast')) === NONE; acknowledged++) await all.runFor(100)
    await all.runFor(3000)
    assert.ok(acknowledged > 10 && (await all.read('fast')).length > acknowledged)
  })

  for (const blocked of variants(['2>3 3>2', '1>3 2>3 3>1 3>2'])) {
    scenario(
      `redirects the transactions and groups of a former leader: ${blocked}`,
      async (all) => {
        const client = all.connect()
        const find = async (key: string, keyType: number) => {
          const request = { keyType, coordinatorKeys: [key] }
          return (await all.ask(client.request(3, findCoordinator, request))).coordinators[0]!
            .nodeId
        }
        const keyAt = async (nodeId: number, keyType: number) => {
          for (let i = 0; ; i++) if ((await find(`k${i}`, keyType)) === nodeId) return `k${i}`
        }
        await all.ask(client.metadata([]))
        const [groupId, transactionalId] = [
          await keyAt(3, GROUP_KEY),
          await keyAt(2, TRANSACTION_KEY),
        ]
        await all.runFor(500)
        block(all, blocked)
        await all.runFor(5000)
        // After any other error, the Java client and librdkafka retry on the same node.
        const beat = await all.ask(
          client.request(3, heartbeat, { groupId, generationId: 1, memberId: 'm' }),
        )
        assert.deepEqual(
          [
            await produceAt(all, client, 3, 'led-3', transactionalId),
            beat.errorCode,
            await find(groupId, GROUP_KEY).then(
              (id) => [-1, 3].includes(id),
              () => false,
            ),
          ],
          [NOT_LEADER_OR_FOLLOWER, NOT_COORDINATOR, false],
        )
      },
    )
  }

  scenario(
    'acknowledges a waiting write although a share group asked about the hold',
    async (all) => {
      const queue = await SimQueue.open(all)
      await all.moved(queue.name, [3, 2, 1])
      await all.until('node 3 leads the queue', () => isRestored(all))
      for (let i = 0; i < 4; i++) await queue.work({ group: `g${i}` }, () => {})
      block(all, '3>2 1>3')
      await all.until('the leader has changed', () => all.partition(queue.name)!.leader !== 3)
      const beganMs = all.cluster.nowMs
      await all.write(queue.name, 1)
      assert.ok(all.cluster.nowMs - beganMs < 2000)
    },
  )

  it('sends the clients of two nodes that are cut off together to the others', () => {
    const ids = [1, 2, 3, 4, 5]
    const play = async (all: Operated) => {
      await all.make('t', ids, 2)
      const client = all.connect()
      await all.ask(client.metadata([]))
      const across = directionsOf(ids).filter(([from, to]) => from < 3 !== to < 3)
      blockAll(all.cluster, across, 'drop')
      await all.runFor(5000)
      assert.equal(await produceAt(all, client, 1, 't', 'id'), NOT_LEADER_OR_FOLLOWER)
      const connection = await all.ask(client.node(1))
      const named: number[] = []
      for (; connection.isOpen && named.length < 5; await all.runFor(600)) {
        named.push((await all.ask(connection.request(metadata, { topics: [] }, 1000))).controllerId)
      }
      assert.ok(named.length === 3 && named.every((id) => id > 2), `${named}`)
    }
    return Operated.play('two cut off', play, { voterIds: ids })
  })

  for (const blocked of variants(['1>2 1>3 3>1 2>3', '1>2 1>3 3>1 3>2'])) {
    scenario(`takes no node for dead that has one connection left: ${blocked}`, async (all) => {
      block(all, blocked, 'tcp reset')
      await all.runFor(800)
      assert.equal(all.image!.brokers.get(3)!.isFenced, false)
    })
  }

  scenario('ends the lease of a node before the others take it for dead', async (all) => {
    block(all, '1>3 2>3 3>1 3>2', 'tcp reset')
    await all.until('it is fenced', () => all.image!.brokers.get(3)!.isFenced, 300)
    assert.equal(all.node(3).running!.partitions.find('led-3', 0)!.lease.isHeld, false)
  })

  for (const [rule, pauseMs] of variants([
    ['tcp reset', 0],
    ['drop', 5000],
  ] as const)) {
    scenario(`names both links of an isolated node: ${rule}, ${pauseMs} ms apart`, async (all) => {
      block(all, '2>3 3>2', rule)
      await all.runFor(pauseMs)
      block(all, '1>3 3>1', rule)
      await all.runFor(20_000)
      const { findings } = await all.withClient(healthOf)
      const links = findings.filter(({ kind }) => kind !== 'metadata-log-stalled')
      const own = links.filter(({ node }) => node === 3).map(({ resource }) => resource)
      assert.deepEqual(own.sort(), ['node-3-to-1', 'node-3-to-2'])
      for (const { evidence } of links) assert.match(evidence, /cannot connect/)
    })
  }

  scenario('gives the consumers of an isolated node no reason to stay', async (all) => {
    const client = all.connect()
    await all.ask(client.metadata([]))
    const lookup = { keyType: GROUP_KEY, coordinatorKeys: ['g'] }
    const { nodeId } = (await all.ask(client.request(1, findCoordinator, lookup))).coordinators[0]!
    await all.runFor(500)
    const around = directionsOf(IDS).filter((ends) => ends.includes(nodeId))
    blockAll(all.cluster, around, 'drop')
    const name = `led-${nodeId}`
    const topic = { name, topic: name, topicId: all.image!.topics.get(name)!.id }
    const offset = { partitionIndex: 0, committedOffset: 0, committedMetadata: '' }
    const commit = { groupId: 'g', memberId: '', topics: [{ ...topic, partitions: [offset] }] }
    const { topics } = await all.ask(client.request(nodeId, offsetCommit, commit))
    const partitions = [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 1000 }]
    const request = {
      maxWaitMs: 0,
      minBytes: 1,
      isolationLevel: 0,
      forgottenTopicsData: [],
      topics: [{ ...topic, partitions }],
    }
    const { responses } = await all.ask(client.request(nodeId, fetch, request))
    const { errorCode, currentLeader } = responses[0]!.partitions[0]!
    // KafkaJS rejoins only after this error, and librdkafka follows a hint without asking again.
    assert.deepEqual(
      [topics[0]!.partitions[0]!.errorCode, errorCode, currentLeader.leaderId],
      [NOT_COORDINATOR, NOT_LEADER_OR_FOLLOWER, -1],
    )
  })

  scenario('sends the clients of an isolated node to the others', async (all) => {
    const client = all.connect()
    await all.ask(client.metadata([]))
    const connection = await all.ask(client.node(1))
    block(all, '1>2 1>3 2>1 3>1')
    await all.runFor(2500)
    const topic = {
      name: 't',
      numPartitions: 1,
      replicationFactor: 1,
      assignments: [],
      configs: [],
    }
    const request = { topics: [topic], timeoutMs: 30_000, validateOnly: false }
    const { topics } = await all.ask(connection.request(createTopics, request, 5000))
    assert.equal(topics[0]!.errorCode, NOT_CONTROLLER)
    await all.until('the connection is closed', () => !connection.isOpen, 100)
    assert.notEqual((await all.ask(client.any())).address, connection.address)
  })
})
