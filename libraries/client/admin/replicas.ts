/** Describes how partitions and the metadata log are replicated, and moves replicas and leaders. */

import { ELECTION_NOT_NEEDED, errorName, NONE } from '../../../base/wire/errors.ts'
import {
  electLeaders,
  PREFERRED_ELECTION,
  UNCLEAN_ELECTION,
} from '../../../base/wire/messages/43-elect-leaders.ts'
import { alterPartitionReassignments } from '../../../base/wire/messages/45-alter-partition-reassignments.ts'
import { listPartitionReassignments } from '../../../base/wire/messages/46-list-partition-reassignments.ts'
import { describeQuorum } from '../../../base/wire/messages/55-describe-quorum.ts'
import { isUnderReplicated } from '../../../base/wire/replication-factor.ts'
import { ClientError, KafkaError } from '../errors.ts'
import { byTopic } from '../group/offsets.ts'
import { type AdminRequests, ask, succeeded, type Target } from './requests.ts'
import { readMetadata } from './topics.ts'
import type { Election, PartitionHealth, TopicPartition } from './types.ts'

const METADATA_TOPIC = '__cluster_metadata'
/** A controller that does not respond must not delay a health check. */
const REASSIGNMENTS_TIMEOUT_MS = 2000

/** Describes the metadata quorum, as seen by its leader. It makes one attempt. */
export async function quorumState(requests: AdminRequests, to: Target = 'controller') {
  const body = { topics: [{ topicName: METADATA_TOPIC, partitions: [{ partitionIndex: 0 }] }] }
  const response = succeeded(await requests.send({ to, api: describeQuorum, body }), 'the quorum')
  return { ...succeeded(response.topics[0]?.partitions[0], METADATA_TOPIC), nodes: response.nodes }
}

/** Returns the reassignments in progress. It makes one attempt. */
export async function reassignments(requests: AdminRequests, timeoutMs = requests.timeoutMs) {
  const body = { timeoutMs, topics: null }
  const request = { to: 'controller', api: listPartitionReassignments, body, timeoutMs } as const
  const { topics } = succeeded(await requests.send(request), 'reassignments')
  return topics.flatMap(({ name: topic, partitions }) =>
    partitions.map((one) => ({
      topic,
      partition: one.partitionIndex,
      replicas: [...one.replicas],
      adding: [...one.addingReplicas],
      removing: [...one.removingReplicas],
    })),
  )
}

/** Starts a reassignment, or cancels one if `replicas` is null. It makes one attempt. */
export async function reassignPartition(
  requests: AdminRequests,
  { topic, partition }: TopicPartition,
  replicas: readonly number[] | null,
): Promise<void> {
  const topics = [{ name: topic, partitions: [{ partitionIndex: partition, replicas }] }]
  const body = { timeoutMs: requests.timeoutMs, topics }
  const api = alterPartitionReassignments
  const response = await requests.send({ to: 'controller', api, body, isChange: true })
  succeeded(succeeded(response, topic).responses[0]?.partitions[0], `${topic}:${partition}`)
}

/** Null selects every partition that needs an election. */
export function runElections(
  requests: AdminRequests,
  partitions: readonly TopicPartition[] | null,
  isUnclean: boolean,
): Promise<Election[]> {
  const body = {
    electionType: isUnclean ? UNCLEAN_ELECTION : PREFERRED_ELECTION,
    topicPartitions:
      partitions &&
      [...byTopic(partitions)].map(([topic, some]) => ({
        topic,
        partitions: some.map(({ partition }) => partition),
      })),
    timeoutMs: requests.timeoutMs,
  }
  return ask(requests, { to: 'controller', api: electLeaders, body, isChange: true }, (response) =>
    succeeded(response, 'elections').replicaElectionResults.flatMap(({ topic, partitionResult }) =>
      partitionResult.map(({ partitionId: partition, errorCode, errorMessage }): Election => {
        if (errorCode === NONE) return { topic, partition, outcome: 'elected', error: null }
        if (errorCode === ELECTION_NOT_NEEDED) {
          return { topic, partition, outcome: 'not-needed', error: null }
        }
        return { topic, partition, outcome: 'failed', error: errorMessage ?? errorName(errorCode) }
      }),
    ),
  )
}

/** If reassignments cannot be listed, the replicas that they are adding count as missing. */
export async function partitionHealth(requests: AdminRequests): Promise<PartitionHealth> {
  const read = async () => {
    const { topics } = await requests.retried(() => readMetadata(requests, null))
    return topics.flatMap(({ name, partitions }) =>
      partitions.map(({ partitionIndex, leaderId, replicaNodes: replicas, isrNodes: isr }) => {
        const place = { topic: name!, partition: partitionIndex }
        return { place, key: `${name}/${partitionIndex}`, leaderId, replicas, isr }
      }),
    )
  }
  const partitions = await read()
  const adding = new Map<string, readonly number[]>()
  const isShort = (one: (typeof partitions)[number]) =>
    isUnderReplicated({ ...one, addingReplicas: adding.get(one.key) ?? [] })
  let short = partitions.filter(isShort)
  if (short.length > 0) {
    const timeoutMs = Math.min(requests.timeoutMs, REASSIGNMENTS_TIMEOUT_MS)
    const moves = await reassignments(requests, timeoutMs).catch((error) => {
      return error instanceof KafkaError || error instanceof ClientError
        ? []
        : Promise.reject(error)
    })
    for (const move of moves) adding.set(`${move.topic}/${move.partition}`, move.adding)
    // A move can end before it is listed, so a partition must lack replicas afterwards too.
    const before = new Set(short.filter(isShort).map(({ key }) => key))
    short = (await read()).filter((one) => before.has(one.key) && isShort(one))
  }
  return {
    total: partitions.length,
    offline: partitions.filter(({ leaderId }) => leaderId < 0).map(({ place }) => place),
    underReplicated: short.map(({ place }) => place),
  }
}
