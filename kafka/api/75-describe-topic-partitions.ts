/** The handler and required ACLs of DescribeTopicPartitions. */
import {
  INVALID_REQUEST,
  INVALID_TOPIC_EXCEPTION,
  NONE,
  TOPIC_AUTHORIZATION_FAILED,
  UNKNOWN_TOPIC_OR_PARTITION,
} from '../../base/wire/errors.ts'
import {
  type DescribeTopicPartitionsRequest,
  type DescribeTopicPartitionsResponse,
  describeTopicPartitions as schema,
} from '../../base/wire/messages/75-describe-topic-partitions.ts'
import { ZERO_UUID } from '../../base/wire/schema.ts'
import { isInternalTopic, topicNameFault } from '../../base/wire/topic-names.ts'
import type { PartitionDescription, TopicDescription } from '../control.ts'
import { NOT_REQUESTED, operationsOn } from './authorized-operations.ts'
import { defineApi, type HandlerContext } from './define.ts'
import { type Liveness, livenessOf, reportedLeader, reportedOfflineReplicas } from './leaders.ts'

/** Kafka's max.request.partition.size.limit. */
const PARTITIONS_MAX = 2000

export const describeTopicPartitions = defineApi(schema, {
  requiredAcls: { within: [{ to: 'describe', on: 'topic' }] },
  handle(context, request) {
    const { cursor } = request
    const names = namesFrom(context, request)
    if (names === undefined) {
      const topics = request.topics.map(({ name }) => refused(name, INVALID_REQUEST))
      return { topics }
    }
    const liveness = livenessOf(context.broker.cluster, context.listener)
    const topics: TopicResult[] = []
    let left = Math.min(Math.max(request.responsePartitionLimit, 1), PARTITIONS_MAX)
    for (const name of names) {
      if (left === 0) return { topics, nextCursor: { topicName: name, partitionIndex: 0 } }
      if (!context.permissions.check('describe', 'topic', name)) {
        topics.push(refused(name, TOPIC_AUTHORIZATION_FAILED))
        continue
      }
      const operations = operationsOn(context.permissions, 'topic', name)
      const topic = context.broker.topics.describe(name)
      if (topic === undefined) {
        // A topic deleted since the listing began is omitted, unless the request named it.
        if (request.topics.length > 0) topics.push(refused(name, missingError(name), operations))
        continue
      }
      const from = cursor?.topicName === name ? cursor.partitionIndex : 0
      const partitions = topic.partitions.slice(from, from + left)
      topics.push(described(topic, partitions, liveness, operations))
      left -= partitions.length
      const next = from + partitions.length
      if (next < topic.partitions.length) {
        return { topics, nextCursor: { topicName: name, partitionIndex: next } }
      }
    }
    return { topics }
  },
})

type TopicResult = DescribeTopicPartitionsResponse['topics'][number]

/**
 * Returns the sorted topic names from the cursor on, or undefined if the cursor is invalid. When
 * listing all topics, unauthorized ones are left out first, so that the next cursor cannot leak
 * one.
 */
function namesFrom(
  context: HandlerContext,
  { topics, cursor }: DescribeTopicPartitionsRequest,
): readonly string[] | undefined {
  const { permissions, broker } = context
  const names =
    topics.length === 0
      ? broker.topics.names().filter((name) => permissions.allows('describe', 'topic', name))
      : topics.map(({ name }) => name)
  if (cursor === null) return sorted(names)
  const isNamed = topics.length === 0 || names.includes(cursor.topicName)
  if (!isNamed || cursor.partitionIndex < 0) return undefined
  return sorted(names.filter((name) => name >= cursor.topicName))
}

function sorted(names: readonly string[]): string[] {
  return [...new Set(names)].sort()
}

function missingError(name: string): number {
  return topicNameFault(name) === undefined ? UNKNOWN_TOPIC_OR_PARTITION : INVALID_TOPIC_EXCEPTION
}

/** As in Kafka, authorized operations are returned for unknown topics, but not for a bad cursor. */
function refused(name: string, errorCode: number, operations = NOT_REQUESTED): TopicResult {
  return {
    errorCode,
    name,
    topicId: ZERO_UUID,
    isInternal: isInternalTopic(name),
    partitions: [],
    topicAuthorizedOperations: operations,
  }
}

function described(
  topic: TopicDescription,
  partitions: readonly PartitionDescription[],
  liveness: Liveness,
  operations: number,
): TopicResult {
  return {
    errorCode: NONE,
    name: topic.name,
    topicId: topic.id,
    isInternal: topic.isInternal,
    partitions: partitions.map((partition) => ({
      ...reportedLeader(partition, liveness),
      partitionIndex: partition.index,
      leaderEpoch: partition.leaderEpoch,
      replicaNodes: partition.replicas,
      isrNodes: partition.isr,
      eligibleLeaderReplicas: partition.eligibleLeaderReplicas,
      lastKnownElr: partition.lastKnownEligibleLeaderReplicas,
      offlineReplicas: reportedOfflineReplicas(partition, liveness),
    })),
    topicAuthorizedOperations: operations,
  }
}
