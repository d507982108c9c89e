/**
 * Reads every partition and every group's committed offsets at the end of a run, and records them
 * for the checkers.
 */
import type { Cluster } from '../../../libraries/client/cluster.ts'
import { fetchCommitted, lookUpCoordinator } from '../../../libraries/client/coordinator.ts'
import { Fetcher } from '../../../libraries/client/fetcher.ts'
import { FINAL_SESSION } from '../../checkers/log-index.ts'
import { isCompacted, type Topic } from '../runner/topics.ts'
import type { ClientContext } from '../workloads/client-context.ts'
import { readTable } from '../workloads/compacted-topics.ts'
import { decodePayload } from '../workloads/payload.ts'

const TIMEOUT_MS = 3000
const PAUSE_MS = 200
/** Number of random timestamp lookups in each partition. */
const SEARCHES = 4
/** ListOffsets: the record with the highest timestamp (KIP-734). */
const NEWEST = -3

/** Retries until everything has been read. The caller must apply a timeout. */
export async function readEverything(
  context: ClientContext,
  topics: readonly Topic[],
  groups: readonly string[],
): Promise<void> {
  const cluster = context.connect(TIMEOUT_MS)
  for (const topic of topics) {
    const { name, partitions } = topic
    for (let partition = 0; partition < partitions; partition++) {
      await persist(context, () => {
        if (isCompacted(topic)) return readLastTable(context, cluster, topic, partition)
        return readPartition(context, cluster, name, partition)
      })
    }
  }
  for (const group of groups) await persist(context, () => readCommitted(context, cluster, group))
  await cluster.close()
}

async function persist(context: ClientContext, attempt: () => Promise<void>): Promise<void> {
  for (;;) {
    try {
      return await attempt()
    } catch (error) {
      if (error instanceof TypeError) throw error // a bug in the simulation
      context.recorder.unread(context.name, error)
      await context.pause(PAUSE_MS)
    }
  }
}

function readLastTable(
  context: ClientContext,
  cluster: Cluster,
  { name: topic, configs }: Topic,
  partition: number,
): Promise<void> {
  const consumer = new Fetcher(cluster, { startAt: 'earliest', maxWaitMs: 100 })
  const deletionMs = Number(configs['delete.retention.ms'])
  return readTable(context, consumer, { topic, partition, deletionMs, isCalm: true })
}

async function readPartition(
  context: ClientContext,
  cluster: Cluster,
  topic: string,
  partition: number,
): Promise<void> {
  const { recorder } = context
  const startMs = recorder.nowMs
  const consumer = new Fetcher(cluster, { startAt: 'earliest', maxWaitMs: 100 })
  const fromOffset = await consumer.offset(topic, partition, 'earliest')
  const toOffset = await consumer.offset(topic, partition, 'latest')
  await consumer.assign([{ topic, partition, offset: fromOffset }])
  const records: [number, string][] = []
  const times: Dated[] = []
  while (consumer.positions()[0]!.offset < toOffset) {
    for (const { offset, timestampMs, value } of await consumer.poll()) {
      records.push([offset, decodePayload(value)])
      times.push({ offset, timestampMs })
    }
  }
  await searchTimes(context, consumer, { topic, partition, times })
  recorder.add({
    op: 'poll',
    client: context.name,
    session: FINAL_SESSION,
    topic,
    partition,
    fromOffset,
    toOffset: consumer.positions()[0]!.offset,
    records,
    startMs,
    endMs: recorder.nowMs,
  })
}

interface Dated {
  readonly offset: number
  readonly timestampMs: number
}

/** Looks up some timestamps with ListOffsets. `times` lists every record of the partition. */
async function searchTimes(
  { random, recorder, name: client }: ClientContext,
  consumer: Fetcher,
  { topic, partition, times }: { topic: string; partition: number; times: readonly Dated[] },
): Promise<void> {
  if (times.length === 0) return
  const newestMs = times.reduce((max, { timestampMs }) => Math.max(max, timestampMs), 0)
  const drawn = Array.from({ length: SEARCHES }, () => {
    return random.pick(times).timestampMs + random.between(-1, 1)
  })
  for (const timestampMs of [...drawn, newestMs + 1, NEWEST]) {
    const sinceMs = timestampMs === NEWEST ? newestMs : timestampMs
    const startMs = recorder.nowMs
    const offset = await consumer.offset(topic, partition, timestampMs)
    // A send that timed out may have been written since the partition was read.
    if (offset > times.at(-1)!.offset) continue
    const expected = times.find((one) => one.timestampMs >= sinceMs)?.offset ?? -1
    const found = { topic, partition, timestampMs, offset, expected }
    recorder.add({ op: 'search', client, ...found, startMs, endMs: recorder.nowMs })
  }
}

/** Fetches a group's committed offsets from its coordinator and records them. */
export async function readCommitted(
  context: ClientContext,
  cluster: Cluster,
  group: string,
): Promise<void> {
  const { recorder, name: client } = context
  const startMs = recorder.nowMs
  const { errorCode, nodeId } = await lookUpCoordinator(cluster, group)
  if (errorCode !== 0) throw new Error(`FindCoordinator for ${group} returned error ${errorCode}`)
  await cluster.metadata([])
  const connection = await cluster.node(nodeId)
  const found = await fetchCommitted(connection, group, null, {
    requireStable: false,
    timeoutMs: TIMEOUT_MS,
  })
  const offsets = found.flatMap(({ name: topic, partitions }) => {
    return partitions.map(({ partitionIndex, committedOffset, errorCode: error }) => {
      if (error !== 0) throw new Error(`OffsetFetch for topic ${topic} returned error ${error}`)
      return { topic, partition: partitionIndex, offset: committedOffset }
    })
  })
  recorder.add({ op: 'committed', client, group, offsets, startMs, endMs: recorder.nowMs })
}
