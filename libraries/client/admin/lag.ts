/** Measures the lag of a consumer group through the Kafka protocol. */

import { fetch } from '../../../base/wire/messages/01-fetch.ts'
import type { Cluster } from '../cluster.ts'
import { ClientError, check, KafkaError } from '../errors.ts'
import { byTopic } from '../group/offsets.ts'
import { SCAN_READ_BYTES, UnreadRecords } from '../unread-records.ts'
import { lookUpRanges } from './offset-lookup.ts'
import { groupOffsets, inPartitionOrder } from './offsets.ts'
import { remoteRequests } from './requests.ts'
import type { PartitionLag, PartitionOffsets } from './types.ts'

/** The last version of Fetch that identifies topics by name. */
const FETCH_VERSION = 12
const READ_COMMITTED = 1
/** Fetch size while crossing a long run of aborted records. */
const LATER_READ_BYTES = 1024 * 1024
const FETCHES_MAX = 256
/** Number of partitions whose lag is measured at the same time. */
const CONCURRENT_PARTITIONS = 16

interface OffsetRange {
  readonly topic: string
  readonly partition: number
  readonly fromOffset: number
  readonly endOffset: number
}

/** `read` names further partitions as `TOPIC:PARTITION`. Their offset is -1 without a commit. */
export async function groupLag(
  cluster: Cluster,
  name: string,
  read: Iterable<string>,
): Promise<PartitionLag[]> {
  const found = await groupOffsets(remoteRequests(cluster), { name, isShare: false })
  const places = found.map(({ topic, partition, offset }) => ({
    topic,
    partition,
    committed: offset,
  }))
  const known = new Set(places.map(({ topic, partition }) => `${topic}:${partition}`))
  for (const text of new Set(read)) {
    if (known.has(text)) continue
    const at = text.lastIndexOf(':')
    places.push({ topic: text.slice(0, at), partition: Number(text.slice(at + 1)), committed: -1 })
  }
  const ranges = new Map<string, PartitionOffsets>()
  for (const [topic, row] of byTopic(places)) {
    const partitions = row.map(({ partition }) => partition)
    for (const range of await lookUpRanges(remoteRequests(cluster), topic, partitions)) {
      ranges.set(`${topic}:${range.partition}`, range)
    }
  }
  const withLag = async ({ topic, partition, committed }: (typeof places)[number]) => {
    const { earliest: start, latest: end } = ranges.get(`${topic}:${partition}`)!
    const range = { topic, partition, fromOffset: Math.max(committed, start), endOffset: end }
    return { topic, partition, committed, end, lag: await countUnread(cluster, range) }
  }
  const rows = []
  for (let at = 0; at < places.length; at += CONCURRENT_PARTITIONS) {
    rows.push(...(await Promise.all(places.slice(at, at + CONCURRENT_PARTITIONS).map(withLag))))
  }
  return rows.sort(inPartitionOrder)
}

/**
 * Counts the records in the range, without transaction markers and aborted records. Offsets that
 * cannot be fetched count as records: a user may have Describe on the topic but not Read.
 */
async function countUnread(cluster: Cluster, range: OffsetRange): Promise<number> {
  const unread = new UnreadRecords(range.fromOffset)
  try {
    for (let fetches = 0; fetches < FETCHES_MAX && unread.needsMore(range.endOffset); fetches++) {
      const { position } = unread
      const maxBytes = fetches === 0 ? SCAN_READ_BYTES : LATER_READ_BYTES
      const { records, abortedTransactions } = await fetchAt(cluster, range, position, maxBytes)
      if (records !== null) unread.scan(records, abortedTransactions ?? [])
      if (unread.position === position) break
    }
  } catch (error) {
    if (!(error instanceof KafkaError || error instanceof ClientError)) throw error
  }
  // The scan may have seen records that were appended after the end offset was read.
  return Math.min(unread.lag(range.endOffset), Math.max(0, range.endOffset - range.fromOffset))
}

async function fetchAt(
  cluster: Cluster,
  { topic, partition }: OffsetRange,
  fetchOffset: number,
  maxBytes: number,
) {
  const { leaderId } = await cluster.leader(topic, partition)
  const connection = await cluster.node(leaderId)
  const response = await connection.request(
    fetch,
    {
      replicaId: -1,
      maxWaitMs: 0,
      minBytes: 0,
      maxBytes,
      isolationLevel: READ_COMMITTED,
      sessionId: 0,
      sessionEpoch: -1,
      topics: [{ topic, partitions: [{ partition, fetchOffset, partitionMaxBytes: maxBytes }] }],
      forgottenTopicsData: [],
      rackId: '',
    },
    cluster.options.timeoutMs,
    Math.min(connection.version(fetch as never), FETCH_VERSION),
  )
  const result = response.responses[0]?.partitions[0]
  check(result?.errorCode ?? -1, `${topic}-${partition}`)
  return result!
}
