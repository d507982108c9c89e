/** The story of one record: its batch, its replicas, its transaction, its readers and its end. */

import { type BatchHeader, readBatchHeader } from '../../base/wire/batch/records.ts'
import { AbortedBatches } from '../../libraries/client/aborted-batches.ts'
import type { RecordStory } from '../api/records.ts'
import { COMMITTED_OFFSETS } from '../cluster/group-queries.ts'
import { absentCoordinators } from '../cluster/groups.ts'
import { compare } from '../cluster/lists.ts'
import { topicValue } from '../cluster/placement.ts'
import { OPEN_RANGES } from '../cluster/transactions.ts'
import { nodeUnion, type UserCluster } from '../cluster/user-cluster.ts'
import { unreachable } from '../server/errors.ts'
import type { Handler } from '../server/handlers.ts'
import { fetchBatches } from './fetching.ts'
import type { RecordReader } from './record-reader.ts'
import { recordJson } from './whole-records.ts'

interface RecordAddress {
  readonly topic: string
  readonly partition: number
  readonly offset: number
}

export function storyHandler(reader: RecordReader): Handler<'recordStory'> {
  return async (request, context) => {
    const { cluster } = context
    const { match, fetched, scanning } = await reader.readOne(request, context, 'full')
    const { topic, partition } = request
    const place = { topic, partition, offset: match.offset }
    const header = readBatchHeader(fetched.bytes, 0)
    const [replicas, transaction, committed] = await Promise.all([
      replicasOf(cluster, place, header),
      transactionOf(cluster, place, header),
      cluster.askAll(COMMITTED_OFFSETS, { partitions: [{ topic, partition }] }),
    ])
    const groups = [...committed.results.values()].flat().map(({ group, offset }) => {
      return { group, committedOffset: String(offset), hasConsumed: offset > place.offset }
    })
    const isIdempotent = header.producerId >= 0
    const silent = replicas.filter(({ hasRecord }) => hasRecord === null).map(({ node }) => node)
    const story: Omit<RecordStory, 'record'> = {
      batch: {
        baseOffset: String(header.baseOffset),
        recordCount: header.recordCount,
        sizeBytes: header.sizeBytes,
        compression: header.compression,
        timestampType: header.timestampType,
        leaderEpoch: header.leaderEpoch,
        producerId: isIdempotent ? String(header.producerId) : null,
        producerEpoch: isIdempotent ? header.producerEpoch : null,
        // Sequence numbers wrap around after the largest int32.
        sequence: isIdempotent
          ? (header.baseSequence + place.offset - header.baseOffset) % 2 ** 31
          : null,
      },
      replicas,
      transaction,
      groups: groups.sort((a, b) => compare(a.group, b.group)),
      retention: retentionOf(cluster, topic, match.timestampMs),
      unreachableNodes: nodeUnion(silent, committed.unreachableNodes, absentCoordinators(cluster)),
    }
    return recordJson(scanning, match, '{"record":', `,${JSON.stringify(story).slice(1)}`)
  }
}

/** A replica has the record if the batch's leader epoch ends after the offset in its log. */
function replicasOf(
  { image, node, liveNodes }: UserCluster,
  { topic, partition, offset }: RecordAddress,
  { leaderEpoch: epoch }: BatchHeader,
): Promise<RecordStory['replicas']> {
  const { id: topicId = '', partitions = [] } = image.topics.get(topic) ?? {}
  const { replicas = [], isr = [], leader } = partitions[partition] ?? {}
  return Promise.all(
    replicas.map(async (id) => {
      const question = { topicId, partition, epoch }
      const [end] =
        (liveNodes.includes(id) && (await node.member.logEnds.ask(id, [question]))) || []
      const isKnown = end !== undefined && end.state !== 'UNREADABLE'
      const hasRecord = isKnown ? end.epoch === epoch && end.endOffset > offset : null
      return { node: id, isLeader: id === leader, isInSync: isr.includes(id), hasRecord }
    }),
  )
}

async function transactionOf(
  cluster: UserCluster,
  place: RecordAddress,
  { isTransactional, producerId }: BatchHeader,
): Promise<RecordStory['transaction']> {
  if (!isTransactional) return 'none'
  const { topic, partition, offset } = place
  const stable = await fetchBatches(cluster, { ...place, maxBytes: 1, isReadCommitted: true })
  if (stable.bytes.length > 0) {
    return new AbortedBatches(stable.aborted).has(stable.bytes, 0) ? 'aborted' : 'committed'
  }
  const leader = cluster.leader(topic, partition)
  const ranges = await cluster.ask(leader, OPEN_RANGES, {})
  if (ranges === undefined) throw unreachable(leader)
  const start =
    ranges.find(
      (one) => one.producerId === producerId && one.topic === topic && one.partition === partition,
    )?.firstOffset ?? -1
  // Otherwise it has ended, but an older open transaction keeps the leader from saying how.
  return start >= 0 && start <= offset ? 'open' : 'unknown'
}

function retentionOf(
  cluster: UserCluster,
  topic: string,
  timestampMs: number,
): RecordStory['retention'] {
  if (!cluster.permissions.allows('describeConfigs', 'topic', topic)) return null
  const value = (name: string) => topicValue(cluster, topic, name)
  const cleanupPolicy = value('cleanup.policy')
  const deletes = cleanupPolicy.includes('delete')
  const retentionMs = Number(value('retention.ms'))
  const dueMs = timestampMs + retentionMs
  const expires = deletes && retentionMs >= 0 && timestampMs >= 0 && Number.isSafeInteger(dueMs)
  const rules: [applies: boolean, sentence: string][] = [
    [expires, 'Its segment is deleted once the newest record in it is older than retention.ms.'],
    [
      deletes && Number(value('retention.bytes')) >= 0,
      `Its segment may be deleted when the partition exceeds ${value('retention.bytes')} bytes.`,
    ],
    [
      cleanupPolicy.includes('compact'),
      'Compaction removes it after a newer record has the same key, or, if it is a tombstone, ' +
        'after delete.retention.ms.',
    ],
  ]
  const sentences = rules.filter(([applies]) => applies).map(([, sentence]) => sentence)
  return {
    cleanupPolicy,
    earliestDeletionMs: expires ? dueMs : null,
    explanation: sentences.join(' ') || 'No retention limit applies, so the record is kept.',
  }
}
