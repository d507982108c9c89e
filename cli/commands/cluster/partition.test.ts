import assert from 'node:assert/strict'
import { until } from '../../../base/testing/until.ts'
import { createTopics } from '../../../base/wire/messages/19-create-topics.ts'
import { alterPartitionReassignments } from '../../../base/wire/messages/45-alter-partition-reassignments.ts'
import { unregisterBroker } from '../../../base/wire/messages/64-unregister-broker.ts'
import type { Cluster } from '../../../libraries/client/cluster.ts'
import { Producer } from '../../../libraries/client/producer.ts'
import { startCluster } from '../../../testing/cluster.ts'
import { brokersOf } from '../../client/brokers.ts'
import { withCluster } from '../../client/session.ts'
import { movesOf, progressOf } from '../placement/reassignments.ts'
import { emptyNodes } from '../placement/resize.ts'
import { elect } from './partition.ts'

async function partitionOf(cluster: Cluster) {
  const { topics } = await cluster.metadata(['a'])
  return topics[0]!.partitions[0]
}

const create = (cluster: Cluster, brokerIds: number[]) =>
  cluster.request(undefined, createTopics, {
    topics: [
      {
        name: 'a',
        numPartitions: -1,
        replicationFactor: -1,
        assignments: [{ partitionIndex: 0, brokerIds }],
        configs: [],
      },
    ],
    timeoutMs: 10_000,
    validateOnly: false,
  })

const move = (cluster: Cluster, replicas: number[]) =>
  cluster.request(undefined, alterPartitionReassignments, {
    timeoutMs: 10_000,
    topics: [{ name: 'a', partitions: [{ partitionIndex: 0, replicas }] }],
  })

describe('cli/commands/cluster/partition', () => {
  it('runs unclean elections for a lost node, but not while another node is down', async () => {
    await using nodes = await startCluster({ nodes: 5, settings: { 'min.insync.replicas': 1 } })
    const [first, , third] = nodes.nodes
    const options = { bootstrap: nodes.bootstrap, output: 'text', timeout: '20000' }
    const lost = { unclean: true, yes: true, lost: '3' }
    await withCluster(options, async (cluster) => {
      await create(cluster, [3, 1])
      const untilPartition = (isSo: (one: Awaited<ReturnType<typeof partitionOf>>) => boolean) =>
        until('the partition changes', async () => isSo(await partitionOf(cluster)))
      await untilPartition((one) => one?.leaderId === 3)
      await first!.kill()
      await untilPartition((one) => one?.isrNodes.length === 1)
      await new Producer(cluster).send('a', [{ value: Buffer.from('x'), partition: 0 }])
      await third!.kill()
      await untilPartition((one) => one?.leaderId === -1)
      await assert.rejects(elect(cluster, [], lost), /also down.*: 1\. .* --lost 3,1$/)
      await first!.start()
      await until('node 1 is unfenced', async () => {
        const { brokers } = await brokersOf(cluster)
        return brokers.some((one) => one.brokerId === 1 && !one.isFenced)
      })
      assert.equal((await partitionOf(cluster))?.leaderId, -1)
      await elect(cluster, [], lost)
      await untilPartition((one) => one?.leaderId === 1)
      await elect(cluster, [], lost)
      await assert.rejects(elect(cluster, [], { ...lost, lost: '9' }), /node 9 does not exist/)
      await assert.rejects(elect(cluster, [], { lost: '3' }), /--lost requires --unclean/)
    })
  })

  it('brings back a partition whose only replica is lost, without its records', async () => {
    await using nodes = await startCluster({ nodes: 4 })
    const options = { bootstrap: nodes.bootstrap, output: 'text', timeout: '20000' }
    const lost = { unclean: true, yes: true, lost: '4' }
    await withCluster(options, async (cluster) => {
      await create(cluster, [4])
      await until('node 4 leads', async () => (await partitionOf(cluster))?.leaderId === 4)
      await nodes.nodes[3]!.kill()
      await until('no node leads', async () => (await partitionOf(cluster))?.leaderId === -1)
      await assert.rejects(elect(cluster, [], lost), /odradek node empty NODE/)
      await assert.rejects(
        emptyNodes(cluster, 'text', [4], { yes: true, wait: true }),
        /elect --unclean --lost 4/,
      )
      await elect(cluster, [], lost)
      await until('a node leads', async () => (await partitionOf(cluster))!.leaderId > 0)
      await emptyNodes(cluster, 'text', [4], { yes: true, wait: true })
    })
  })

  it('accepts a lost node that has replicas but is no longer registered', async () => {
    await using nodes = await startCluster({ nodes: 4 })
    const options = { bootstrap: nodes.bootstrap, output: 'text', timeout: '20000' }
    await withCluster(options, async (cluster) => {
      await create(cluster, [4])
      await until('node 4 leads', async () => (await partitionOf(cluster))?.leaderId === 4)
      await nodes.nodes[3]!.kill()
      await until('no node leads', async () => (await partitionOf(cluster))?.leaderId === -1)
      await cluster.request(undefined, unregisterBroker, { brokerId: 4 })
      await until(
        'node 4 is unregistered',
        async () => (await brokersOf(cluster)).brokers.length === 3,
      )
      const lost = { unclean: true, yes: true, lost: '4' }
      await assert.rejects(elect(cluster, [], lost), /odradek node empty NODE/)
    })
  })

  it('shows the replicas that a reassignment waits for, and removes none before', async () => {
    await using nodes = await startCluster({ nodes: 3 })
    const options = { bootstrap: nodes.bootstrap, output: 'text', timeout: '20000' }
    await withCluster(options, async (cluster) => {
      await create(cluster, [1, 2, 3])
      await until('node 1 leads', async () => (await partitionOf(cluster))?.leaderId === 1)
      await nodes.nodes[1]!.kill()
      await until(
        'the ISR shrinks',
        async () => (await partitionOf(cluster))?.isrNodes.length === 2,
      )
      await move(cluster, [1, 2])
      await until('the reassignment begins', async () => (await movesOf(cluster, 'a')).length > 0)
      const waiting = (await movesOf(cluster, 'a'))[0]!
      assert.deepEqual([waiting.waitsFor, waiting.away, waiting.removing], [[2], [2], [3]])
      assert.equal(
        progressOf(waiting),
        'is waiting for 2 (offline) to catch up; 3 will then be removed',
      )
      assert.deepEqual([...(await partitionOf(cluster))!.replicaNodes], [1, 2, 3])
      await nodes.nodes[1]!.start()
      await until('the reassignment ends', async () => (await movesOf(cluster)).length === 0)
      assert.deepEqual([...(await partitionOf(cluster))!.replicaNodes], [1, 2])
    })
  })
})
