/** A cluster recovers from a lack of disk space or file descriptors without a restart. */
import assert from 'node:assert/strict'
import { encodeBatch } from '../../../base/wire/batch/records.ts'
import { NONE } from '../../../base/wire/errors.ts'
import { createTopics } from '../../../base/wire/messages/19-create-topics.ts'
import { deleteTopics } from '../../../base/wire/messages/20-delete-topics.ts'
import { encodeMarker } from '../../../storage/log/producers/transaction-index.ts'
import { AppendOutcome } from '../../../storage/log/write/append-outcome.ts'
import type { SimNode } from '../runner/cluster.ts'
import { BusyCluster, TOPIC } from './busy-cluster.ts'

const SHORTAGES: Record<string, (node: SimNode) => void> = {
  'disk space': ({ host: { disk } }) => {
    disk.quotaBytes = disk.usedBytes()
    disk.fault = (operation) => (operation === 'makeDirectory' ? 'ENOSPC' : undefined)
  },
  'file descriptors': ({ host: { disk } }) => {
    disk.fault = (operation) =>
      /^(open|list|syncDirectory)$/.test(operation) ? 'EMFILE' : undefined
  },
}

async function createTopic(day: BusyCluster, name: string): Promise<void> {
  const topic = { name, numPartitions: 1, replicationFactor: 3, assignments: [], configs: [] }
  const request = { topics: [topic], timeoutMs: 3000, validateOnly: false }
  const response = await day.ask(day.client.request(undefined, createTopics, request))
  assert.equal(response.topics[0]!.errorCode, NONE)
}

const replicaOf = (node: SimNode, topic = TOPIC) => node.running?.partitions.find(topic, 0)

describe('chaos-tests/sim: shortages', () => {
  for (const [resource, runOut] of Object.entries(SHORTAGES)) {
    it(`recovers when all nodes run out of ${resource} while a topic is created`, async () => {
      await BusyCluster.play(resource, async (day) => {
        const { nodes, crashes } = day.cluster
        await day.runFor(2000)
        for (const node of nodes) runOut(node)
        await createTopic(day, 'late')
        await day.runFor(10_000)
        await day.says(nodes[0]!.id, new RegExp(`${resource}.*replica\\.creation_delayed`))
        for (const node of nodes) day.cluster.restoreDisk(node)
        await day.until('the new topic is in sync', () => {
          return nodes.every((node) => replicaOf(node, 'late')?.isr.length === 3)
        })
        assert.deepEqual(crashes, [])
      })
    })
  }

  it('starts on full disks, where deleting a topic frees space', async () => {
    await BusyCluster.play('full start', async (day) => {
      const { nodes, crashes } = day.cluster
      await createTopic(day, 'large')
      await day.runFor(2000)
      const leader = nodes.map((node) => replicaOf(node, 'large')!).find((one) => one.isLeader)!
      const batch = encodeBatch([{ timestampMs: 1, key: null, value: Buffer.alloc(700_000) }])
      leader.writes.appendAsCoordinator(batch, new AppendOutcome())
      await day.runFor(500)
      for (const { host } of nodes) host.disk.quotaBytes = host.disk.usedBytes()
      await day.runFor(3000)
      for (let start = 0; start < 2; start++) {
        for (const node of nodes) day.restart(node.id)
        await day.until('all serve', () => nodes.every(({ running }) => running !== undefined))
        for (const { running } of nodes) assert.equal(running!.store.lastEnd, 'crashed')
      }
      const topics = [{ topicId: leader.topicId }]
      const request = { topics, timeoutMs: 3000 }
      await day.ask(day.client.request(undefined, deleteTopics, request))
      await day.until('all replicas are in sync', () => day.partition().isr.length === 3)
      await day.expectProgress()
      assert.deepEqual(crashes, [])
      for (const node of nodes) day.cluster.restoreDisk(node)
    })
  })

  it('starts although there is no space for the recovery point checkpoint', async () => {
    await BusyCluster.play('no checkpoint', async (day) => {
      const node = day.cluster.nodes[2]!
      const { disk } = node.host
      const path = '/data/recovery-point-offset-checkpoint'
      disk.fault = (operation, file) =>
        operation === 'write' && file.startsWith(path) ? 'ENOSPC' : undefined
      disk.replace(path, undefined)
      day.restart(node.id)
      await day.until('the node serves', () => node.running !== undefined)
      assert.deepEqual(day.cluster.crashes, [])
      disk.fault = () => undefined
      await day.until('the checkpoint is written', () => disk.exists(path))
    })
  })

  it('waits for space if the recovery of the metadata log needs some', async () => {
    await BusyCluster.play('metadata recovery', async (day) => {
      const node = day.cluster.nodes[2]!
      const { disk } = node.host
      // After a failed fsync the log is rewritten, which needs space on copy-on-write file systems.
      disk.open('/data/__cluster_metadata-0/sync-failed', 'write').close()
      disk.fault = (operation, file) =>
        operation === 'write' && /__cluster_metadata-0.*\.log$/.test(file) ? 'ENOSPC' : undefined
      day.restart(node.id)
      await day.runFor(2000)
      disk.fault = () => undefined
      await day.until('the node serves', () => node.running !== undefined)
      assert.deepEqual(day.cluster.crashes, [])
    })
  })

  it('keeps no memory for replicated transactions on any replica', async () => {
    await BusyCluster.play('ended transactions', async (day) => {
      await createTopic(day, 'tx')
      await day.runFor(500)
      const replicas = day.cluster.nodes.map((node) => replicaOf(node, 'tx')!)
      const leader = replicas.find((one) => one.isLeader)!
      const producer = { producerId: 7, producerEpoch: 0 }
      const record = { timestampMs: 1, key: null, value: Buffer.from('v') }
      const marker = { ...producer, coordinatorEpoch: 0, timestampMs: 1, isAbort: false }
      const data = encodeBatch([record], { ...producer, baseSequence: 0, isTransactional: true })
      leader.writes.appendAsCoordinator(data, new AppendOutcome())
      leader.writes.appendAsCoordinator(encodeMarker(marker), new AppendOutcome())
      await day.until('it is replicated', () => replicas.every((one) => one.highWatermark === 2))
      // A replica that still held the transaction would report its first offset, 0.
      for (const { log } of replicas) assert.equal(log.lastStableOffset(1), 1)
    })
  })
})
