/**
 * The ordinary operations on an aged cluster, in an order in which each leaves what the next needs.
 * Each checks its own result. The suite asserts the counted work, and the benchmark reports times.
 */
import assert from 'node:assert/strict'
import { renameSync } from 'node:fs'
import { until } from '../../../base/testing/until.ts'
import { baseOffsetAt, batchSizeAt } from '../../../base/wire/batch/batch-layout.ts'
import { fetch as fetchApi } from '../../../base/wire/messages/01-fetch.ts'
import { listOffsets } from '../../../base/wire/messages/02-list-offsets.ts'
import { electLeaders } from '../../../base/wire/messages/43-elect-leaders.ts'
import { alterPartitionReassignments } from '../../../base/wire/messages/45-alter-partition-reassignments.ts'
import { alterConfigs } from '../../../libraries/client/admin/configs.ts'
import { remoteRequests } from '../../../libraries/client/admin/requests.ts'
import { deleteTopic } from '../../../libraries/client/admin/topics.ts'
import { runCommand } from '../../../tools/rig/command.ts'
import { metric } from '../../../tools/rig/nodes.ts'
import { type ServerProcess, sleep } from '../../../tools/rig/processes.ts'
import { type AgedCluster, HOLDERS, LIMIT_MS, type TopicName } from './generator.ts'
import { timestampAt } from './history.ts'
import { usageOf } from './usage.ts'

export type Figures = Record<string, number>

export interface Operation {
  readonly name: string
  run(cluster: AgedCluster): Promise<Figures | undefined> | Promise<void>
}

const MIB = 2 ** 20
/** An operation that moves all the data is measured for this long, twice. */
const RATE_MS = 6000
const EARLIEST = -2
const MAX_TIMESTAMP = -3
const TOPICS: readonly TopicName[] = ['wide', 'six', 'long', 'aborted']
const PAGES = [
  'overview',
  'nodes',
  'topics',
  'topics/wide',
  'topics/long',
  'topics/long/records',
  'groups',
  'transactions',
  'findings',
]

export const OPERATIONS: readonly Operation[] = [
  { name: 'lookup by time', run: lookUpTimes },
  { name: 'read wide', run: (cluster) => read(cluster, 'wide') },
  { name: 'read long', run: (cluster) => read(cluster, 'long') },
  { name: 'read aborted', run: (cluster) => read(cluster, 'aborted') },
  { name: 'scrape, health and console', run: observe },
  { name: 'clean restart', run: (cluster) => restart(cluster, 1, 'stop') },
  { name: 'unclean restart', run: (cluster) => restart(cluster, 1, 'kill') },
  { name: 'reassign six', run: (cluster) => catchUp(cluster, 'six') },
  { name: 'reassign wide', run: (cluster) => catchUp(cluster, 'wide') },
  { name: 'reassign aborted', run: copyAborted },
  { name: 'retention', run: expire },
  { name: 'compaction', run: compact },
  { name: 'replaced disk', run: replaceDisk },
  { name: 'backup', run: backUp },
  { name: 'topic deletion', run: remove },
]

const nodeOf = ({ group }: AgedCluster, id: number): ServerProcess => group.nodes[id - 1]!
const metricOf = (cluster: AgedCluster, id: number, name: string, labels = ''): Promise<number> =>
  metric(nodeOf(cluster, id).ports.http, name, labels)
const indexesOf = ({ topics }: AgedCluster, name: TopicName): number[] => [
  ...Array(topics[name].partitions).keys(),
]
const eventually = (what: string, isTrue: () => Promise<boolean>): Promise<unknown> =>
  until(what, isTrue, { timeoutMs: LIMIT_MS, intervalMs: 1000 })
const configure = ({ client }: AgedCluster, topic: TopicName, changes: Record<string, string>) =>
  alterConfigs(remoteRequests(client), { topic }, changes)

/** Waits until all running replicas are in sync, and makes node 1 lead all aged partitions. */
export async function settle({ client, group }: AgedCluster): Promise<void> {
  const isRunning = (id: number): boolean => group.nodes[id - 1]!.isRunning
  const isSettled = async (): Promise<boolean> => {
    const partitions = (await client.metadata(TOPICS)).topics.flatMap((topic) => topic.partitions)
    if (partitions.some((one) => one.isrNodes.length < one.replicaNodes.filter(isRunning).length))
      return false
    if (partitions.every(({ leaderId }) => leaderId === 1)) return true
    await client.request(undefined, electLeaders, {
      electionType: 0,
      topicPartitions: null,
      timeoutMs: LIMIT_MS,
    })
    return false
  }
  // A request may go to a node that is restarting.
  await eventually('node 1 leads', () => isSettled().catch(() => false))
}

/** Stops a node in the given way, and starts it again. */
export async function restart(
  cluster: AgedCluster,
  id: number,
  how: 'stop' | 'kill',
): Promise<Figures> {
  await nodeOf(cluster, id)[how]()
  const startedMs = performance.now()
  await nodeOf(cluster, id).start()
  const seconds = (performance.now() - startedMs) / 1000
  await settle(cluster)
  return { 'start s': seconds }
}

async function offsetsAt(
  cluster: AgedCluster,
  name: TopicName,
  timestamp: number,
): Promise<number[]> {
  const partitions = indexesOf(cluster, name).map((partitionIndex) => ({
    partitionIndex,
    timestamp,
  }))
  const request = { replicaId: -1, isolationLevel: 0, topics: [{ name, partitions }], timeoutMs: 0 }
  let offsets: number[] = []
  await eventually(`the offsets of ${name} are available`, async () => {
    const results = (await cluster.client.request(1, listOffsets, request)).topics[0]!.partitions
    offsets = results.map(({ offset }) => offset)
    return results.every(({ errorCode }) => errorCode === 0)
  })
  return [...new Set(offsets)]
}

export async function lookUpTimes(cluster: AgedCluster): Promise<Figures> {
  let lookups = 0
  for (const name of TOPICS) {
    const { history, partitions } = cluster.topics[name]
    const offset = Math.floor(history.batches * 0.9)
    const timestampMs = timestampAt(history, offset, cluster.nowMs)
    assert.deepEqual(await offsetsAt(cluster, name, timestampMs), [offset])
    assert.deepEqual(await offsetsAt(cluster, name, MAX_TIMESTAMP), [history.batches - 1])
    lookups += 2 * partitions
  }
  return { lookups }
}

/** Reads all partitions from the start with `read_committed`, in the sizes of the Java consumer. */
async function read(cluster: AgedCluster, topic: TopicName): Promise<Figures> {
  const { topicId } = (await cluster.client.metadata([topic])).topics[0]!
  const { batches, producers } = cluster.topics[topic].history
  const positions = new Map(indexesOf(cluster, topic).map((index) => [index, 0]))
  const startedMs = performance.now()
  let bytes = 0
  while (positions.size > 0 && performance.now() - startedMs < RATE_MS) {
    const partitions = [...positions].map(([partition, fetchOffset]) => ({
      partition,
      fetchOffset,
      partitionMaxBytes: MIB,
    }))
    const { responses } = await cluster.client.request(1, fetchApi, {
      maxWaitMs: 0,
      minBytes: 1,
      maxBytes: 50 * MIB,
      isolationLevel: 1,
      topics: [{ topic, topicId, partitions }],
    })
    for (const { partitionIndex, errorCode, records, abortedTransactions } of responses[0]!
      .partitions) {
      assert.equal(errorCode, 0)
      if (!records?.length) continue
      const from = positions.get(partitionIndex)!
      let to = from
      for (let at = 0; at < records.length; at += batchSizeAt(records, at)) {
        assert.equal(baseOffsetAt(records, at), to++)
      }
      assert.equal(
        abortedTransactions!.length,
        producers ? Math.ceil(to / 2) - Math.floor(from / 2) : 0,
      )
      bytes += records.length
      positions.delete(partitionIndex)
      if (to < batches) positions.set(partitionIndex, to)
    }
    assert.ok(bytes > 0, 'a fetch that does not wait still gets the stored records')
  }
  return { 'MB/s': bytes / 1000 / (performance.now() - startedMs), 'sent MB': bytes / 1e6 }
}

async function observe(cluster: AgedCluster): Promise<void> {
  const { ports, bootstrap } = nodeOf(cluster, 1)
  const { wide, long } = cluster.topics
  const segments = wide.partitions + (long.partitions * long.history.batches) / 2
  assert.ok((await metricOf(cluster, 1, 'odradek_log_segments')) >= segments)
  for (const page of PAGES) {
    const response = await fetch(`http://127.0.0.1:${ports.http}/api/v1/cluster/${page}`)
    assert.equal(response.status, 200, `${page}: ${await response.text()}`)
  }
  const { output } = await runCommand(['cluster', 'health', '--bootstrap-server', bootstrap])
  assert.match(output, /healthy/i)
}

async function reassign(cluster: AgedCluster, name: TopicName, replicas: number[]): Promise<void> {
  const partitions = indexesOf(cluster, name).map((partitionIndex) => ({
    partitionIndex,
    replicas,
  }))
  const request = { timeoutMs: LIMIT_MS, topics: [{ name, partitions }] }
  const response = await cluster.client.request(undefined, alterPartitionReassignments, request)
  assert.ok(response.responses[0]!.partitions.every(({ errorCode }) => errorCode === 0))
}

/** Waits until a byte counter moves, and measures its rate in two consecutive periods. */
async function rateOf(count: () => Promise<number>, firstBytes = 10 * MIB): Promise<Figures> {
  const before = await count()
  await eventually('the transfer has begun', async () => (await count()) > before + firstBytes)
  const figures: Figures = {}
  for (const name of ['first MB/s', 'MB/s']) {
    const [bytes, startedMs] = [await count(), performance.now()]
    await sleep(RATE_MS)
    figures[name] = ((await count()) - bytes) / 1000 / (performance.now() - startedMs)
  }
  return { ...figures, 'sent MB': ((await count()) - before) / 1e6 }
}

const receivedBy = (cluster: AgedCluster, id: number) => () =>
  metricOf(cluster, id, 'odradek_replication_bytes_total', 'direction="received"')

async function catchUp(cluster: AgedCluster, name: TopicName): Promise<Figures> {
  const [figures] = await Promise.all([
    rateOf(receivedBy(cluster, 3)),
    reassign(cluster, name, [...HOLDERS, 3]),
  ])
  await reassign(cluster, name, HOLDERS)
  return figures
}

async function copyAborted(cluster: AgedCluster): Promise<Figures> {
  await reassign(cluster, 'aborted', [...HOLDERS, 3])
  await sleep(1000)
  await settle(cluster)
  return { 'producer states': await metricOf(cluster, 3, 'odradek_producer_states') }
}

/** Expires a twentieth of the long partitions. */
async function expire(cluster: AgedCluster): Promise<void> {
  const { history, partitions } = cluster.topics.long
  const offset = history.batches / 20
  const ageMs = Date.now() - timestampAt(history, offset, cluster.nowMs)
  await configure(cluster, 'long', { 'retention.ms': `${ageMs}` })
  await eventually('the segments are deleted', async () => {
    const count = await metricOf(cluster, 1, 'odradek_log_segments_deleted_total')
    return count >= (partitions * offset) / 2
  })
  assert.deepEqual(await offsetsAt(cluster, 'long', EARLIEST), [offset])
}

async function compact(cluster: AgedCluster): Promise<void> {
  await configure(cluster, 'aborted', { 'cleanup.policy': 'compact' })
  await eventually('the aborted records are removed', async () => {
    const count = await metricOf(cluster, 1, 'odradek_compaction_removed_records_total')
    return count >= cluster.topics.aborted.history.batches / 2
  })
  await configure(cluster, 'long', { 'cleanup.policy': 'compact' })
  await eventually('the segments of one partition are merged', async () => {
    const count = await metricOf(cluster, 1, 'odradek_log_segments_deleted_total', 'compaction')
    return count >= cluster.topics.long.history.batches * 0.4
  })
  await configure(cluster, 'long', { 'cleanup.policy': 'delete' })
}

/** Leaves node 2 stopped, because it would fill the disk. */
async function replaceDisk(cluster: AgedCluster): Promise<Figures> {
  const node = nodeOf(cluster, 2)
  await node.kill()
  renameSync(node.dataDirectory, `${node.dataDirectory}-replaced`)
  await node.launch()
  const figures = await rateOf(() => receivedBy(cluster, 2)().catch(() => 0))
  const { blockMs } = await usageOf(node)
  await node.kill()
  return { ...figures, 'new node block ms': blockMs }
}

async function backUp(cluster: AgedCluster): Promise<Figures> {
  const url = `http://127.0.0.1:${nodeOf(cluster, 1).ports.http}/api/v1/cluster/backups`
  const headers = { 'content-type': 'application/json', 'x-odradek-request': '1' }
  const writtenBytes = async (): Promise<number> => {
    // A backup ends if the controller changes, and only two voters are left.
    const { isRunning } = (await (await fetch(url)).json()) as { isRunning?: boolean }
    if (isRunning === false) {
      const response = await fetch(url, { method: 'POST', headers, body: '{}' })
      assert.ok(response.ok, await response.text())
    }
    return metricOf(cluster, 1, 'odradek_store_written_bytes_total')
  }
  // The counter moves once per object, and an object of the topic `long` spans thousands of
  // segments. Those objects can occupy all uploads during the first two rounds of 256 MiB.
  return rateOf(writtenBytes, 800 * MIB)
}

async function remove(cluster: AgedCluster): Promise<void> {
  for (const name of TOPICS) await deleteTopic(remoteRequests(cluster.client), name)
  await eventually(
    'the logs are closed',
    async () => (await metricOf(cluster, 1, 'odradek_log_segments')) < 1000,
  )
  await sleep(RATE_MS)
}
