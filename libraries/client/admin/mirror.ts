/** The requests for a mirror, and those with which it reads and writes the other cluster. */
import {
  LEADER_NOT_AVAILABLE,
  REQUEST_TIMED_OUT,
  UNKNOWN_TOPIC_OR_PARTITION,
} from '../../../base/wire/errors.ts'
import { listOffsets } from '../../../base/wire/messages/02-list-offsets.ts'
import { offsetFetch } from '../../../base/wire/messages/09-offset-fetch.ts'
import { writeTxnMarkers } from '../../../base/wire/messages/27-write-txn-markers.ts'
import { queueJobs } from '../../../base/wire/messages/1000-queue-jobs.ts'
import {
  type AlterMirrorRequest,
  alterMirror,
  describeMirror,
  type MirrorAction,
  type MirrorStatus,
} from '../../../base/wire/messages/mirror.ts'
import type { BrokerConnection } from '../connection.ts'
import { committedRequest, committedTopicsOf } from '../coordinator.ts'
import { check, KafkaError } from '../errors.ts'
import { resultOf } from './backups.ts'
import { listOffsetsBody, type OffsetLookup } from './offset-lookup.ts'
import { type AdminRequests, ask, once, succeeded, type Target } from './requests.ts'
import { readMetadata } from './topics.ts'
import type { TopicPartition } from './types.ts'

/** No cluster hands out IDs this high, and a later mirror can still shift them. */
const LAST_PRODUCER_ID = 2 ** 52 - 1

export interface TopicOffsets {
  readonly id: string
  /** Indexed by partition. */
  readonly offsets: number[]
}

/** Returns null if the cluster has no mirror. */
export function mirrorStatus(requests: AdminRequests, checksSource = false) {
  const request = { to: 'controller', api: describeMirror, body: { checksSource } } as const
  return ask(requests, request, (response) => resultOf<MirrorStatus | null>(response, 'mirror'))
}

/** Returns the mirror's ID. */
export function changeMirror(
  requests: AdminRequests,
  action: MirrorAction,
  fields: Partial<AlterMirrorRequest>,
): Promise<string> {
  const empty = { mirrorId: '', sources: [], security: Buffer.alloc(0), topics: [], groups: [] }
  const body = { ...empty, anchors: [], ...fields, action }
  const request = { to: 'controller', api: alterMirror, body, isChange: true } as const
  return ask(requests, request, (response) => resultOf<string>(response, 'mirror'))
}

/** Asks each leader once for all its partitions. Topics that do not exist are left out. */
export function lookUpTopics(
  requests: AdminRequests,
  names: readonly string[],
  lookup: Pick<OffsetLookup, 'at' | 'isReadCommitted' | 'isLogEnd'>,
): Promise<Map<string, TopicOffsets>> {
  return requests.retried(async () => {
    const found = new Map<string, TopicOffsets>()
    if (names.length === 0) return found
    const places = (await readMetadata(requests, names)).topics.flatMap((one) => {
      if (one.errorCode === UNKNOWN_TOPIC_OR_PARTITION) return []
      const topic = one.name!
      succeeded(one, `topic ${topic}`)
      found.set(topic, { id: one.topicId, offsets: one.partitions.map(() => -1) })
      return one.partitions.map(({ partitionIndex, leaderId }) => {
        if (leaderId < 0) check(LEADER_NOT_AVAILABLE, `partition ${topic}-${partitionIndex}`)
        return { topic, partitionIndex, leaderId }
      })
    })
    const askLeader = async ([nodeId, led]: [number, typeof places]) => {
      const bodies = [...Map.groupBy(led, ({ topic }) => topic)].map(([topic, row]) =>
        listOffsetsBody({ ...lookup, topic, partitions: row.map((one) => one.partitionIndex) }),
      )
      const body = { ...bodies[0]!, topics: bodies.flatMap(({ topics }) => topics) }
      const { topics } = await requests.send({ to: { nodeId }, api: listOffsets, body })
      for (const { name, partitions } of topics) {
        for (const { partitionIndex, errorCode, offset } of partitions) {
          check(errorCode, `failed to look up the offsets of ${name}-${partitionIndex}`)
          const offsets = found.get(name)?.offsets ?? []
          if (partitionIndex < offsets.length) offsets[partitionIndex] = offset
        }
      }
    }
    await Promise.all([...Map.groupBy(places, ({ leaderId }) => leaderId)].map(askLeader))
    return found
  })
}

/** An Odradek node without the mirror APIs ignores `isLogEnd`, and returns its high watermark. */
export const hidesLogEnd = (node: BrokerConnection): boolean =>
  node.knows(queueJobs.key) && !node.knows(describeMirror.key)

/** Whether the broker keeps a record for `retention.ms` after its append, even if it is old. */
export const retainsFromAppend = (node: BrokerConnection): boolean =>
  node.knows(describeMirror.key) && node.version(describeMirror as never) >= 1

/** Returns the end offsets once every record is replicated, so that no leader change moves them. */
export function settledEnds(requests: AdminRequests, names: readonly string[]) {
  return requests.retried(async () => {
    const appended = await lookUpTopics(once(requests), names, { at: 'latest', isLogEnd: true })
    const committed = await lookUpTopics(once(requests), names, { at: 'latest' })
    for (const [topic, { offsets }] of committed) {
      const ends = appended.get(topic)?.offsets ?? []
      const partition = offsets.findIndex((offset, at) => offset < (ends[at] ?? 0))
      if (partition >= 0) throw unreplicated({ topic, partition })
    }
    return committed
  })
}

const unreplicated = ({ topic, partition }: TopicPartition) =>
  new KafkaError(REQUEST_TIMED_OUT, `${topic}-${partition} has records that are not replicated`)

/** Returns a group's offsets in some topics, with their metadata strings. */
export function committedPositions(
  requests: AdminRequests,
  group: string,
  topics: ReadonlySet<string>,
  requireStable: boolean,
) {
  const request = {
    to: { group },
    api: offsetFetch,
    ...committedRequest(group, null, requireStable),
  }
  return ask(requests, request, (response) =>
    committedTopicsOf(response, group)
      .filter(({ name }) => topics.has(name))
      .flatMap(({ name: topic, partitions }) =>
        partitions.map((one) => {
          const { partitionIndex: partition, committedOffset: offset, metadata } = one
          succeeded(one, `the offset of group ${group} in ${topic}-${partition}`)
          return { topic, partition, offset, metadata: metadata ?? '' }
        }),
      ),
  )
}

/** Makes one attempt to take `count` offsets with abort markers. Returns their error codes. */
export async function writeFillers(
  requests: AdminRequests,
  to: Target,
  { topic, partition }: TopicPartition,
  count: number,
): Promise<number[]> {
  const markers = Array.from({ length: count }, (_, at) => ({
    producerId: LAST_PRODUCER_ID - at,
    producerEpoch: 0,
    coordinatorEpoch: 0,
    transactionResult: false,
    topics: [{ name: topic, partitionIndexes: [partition] }],
  }))
  const request = { to, api: writeTxnMarkers, body: { markers }, newestVersion: 1, isChange: true }
  const response = await requests.send(request)
  return markers.map((_, at) => response.markers[at]?.topics[0]?.partitions[0]?.errorCode ?? -1)
}

/** Returns a leader's end offset. Throws a temporary error while any record is uncommitted. */
export async function settledEnd(
  requests: AdminRequests,
  nodeId: number,
  { topic, partition }: TopicPartition,
): Promise<number> {
  const endFor = async (isLogEnd: boolean) => {
    const body = listOffsetsBody({ topic, partitions: [partition], at: 'latest', isLogEnd })
    const { topics } = await requests.send({ to: { nodeId }, api: listOffsets, body })
    return succeeded(topics[0]?.partitions[0], `the end of ${topic}-${partition}`).offset
  }
  const [appended, committed] = [await endFor(true), await endFor(false)]
  if (committed < appended) throw unreplicated({ topic, partition })
  return committed
}
