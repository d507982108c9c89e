/** The handler and required ACLs of Metadata. */
import {
  errorName,
  INVALID_REQUEST,
  INVALID_TOPIC_EXCEPTION,
  LEADER_NOT_AVAILABLE,
  LISTENER_NOT_FOUND,
  NONE,
  NOT_ENOUGH_REPLICAS,
  REPLICA_NOT_AVAILABLE,
  THROTTLING_QUOTA_EXCEEDED,
  TOPIC_ALREADY_EXISTS,
  TOPIC_AUTHORIZATION_FAILED,
  UNKNOWN_TOPIC_ID,
  UNKNOWN_TOPIC_OR_PARTITION,
} from '../../base/wire/errors.ts'
import {
  type MetadataRequest,
  type MetadataResponse,
  metadata as schema,
} from '../../base/wire/messages/03-metadata.ts'
import { ZERO_UUID } from '../../base/wire/schema.ts'
import { isInternalTopic, topicNameFault } from '../../base/wire/topic-names.ts'
import type { PartitionDescription, TopicDescription } from '../control.ts'
import { mayTakeEffect } from '../gate.ts'
import { Unavailable } from '../unavailable.ts'
import { clusterOperations, NOT_REQUESTED, operationsOn } from './authorized-operations.ts'
import { defineApi, type HandlerContext } from './define.ts'
import {
  type Liveness,
  livenessOf,
  noteIfOutdated,
  reportedController,
  reportedLeader,
  reportedOfflineReplicas,
} from './leaders.ts'

export const metadata = defineApi(schema, {
  requiredAcls: {
    within: [
      { to: 'describe', on: 'topic' },
      { to: 'create', on: 'cluster' },
      { to: 'create', on: 'topic' },
      { to: 'describe', on: 'cluster' },
    ],
  },
  async handle(context, request) {
    const { topics: asked } = request
    // After a response without brokers, librdkafka does not ask again until its requests time out.
    await context.broker.cluster.waitForLiveBroker(context.listener)
    // Creation takes time, so read brokers and leaders afterwards, from one consistent state.
    const created = await createMissing(context, request)
    noteIfOutdated(context, true)
    const liveness = livenessOf(context.broker.cluster, context.listener)
    const topics = topicResults(context, request, created, liveness)
    const hasNoAnswer = asked?.some((topic) => isRefused(context, topic))
    return {
      brokers: context.broker.cluster
        .brokers(context.listener)
        .filter(({ isFenced }) => !isFenced)
        .map(({ nodeId, host, port, rack }) => ({ nodeId, host, port, rack })),
      clusterId: context.broker.cluster.clusterId,
      controllerId: reportedController(context.broker.cluster, liveness),
      topics,
      clusterAuthorizedOperations: clusterOperations(
        context.permissions,
        request.includeClusterAuthorizedOperations,
      ),
      errorCode: hasNoAnswer === true ? INVALID_REQUEST : NONE,
    }
  },
})

type RequestedTopic = NonNullable<MetadataRequest['topics']>[number]
type TopicResult = MetadataResponse['topics'][number]
type PartitionResult = TopicResult['partitions'][number]

function topicResults(
  context: HandlerContext,
  request: MetadataRequest,
  created: ReadonlyMap<string, number>,
  liveness: Liveness,
): TopicResult[] {
  const { topics: asked } = request
  const { permissions } = context
  const port = context.broker.topics
  // v0 has no null: an empty list means all topics.
  if (asked === null || (context.apiVersion === 0 && asked.length === 0)) {
    return port.names().flatMap((name) => {
      const topic = permissions.allows('describe', 'topic', name) ? port.describe(name) : undefined
      return topic === undefined ? [] : [described(context, request, topic, liveness)]
    })
  }
  const byKey = new Map(asked.map((topic) => [keyOf(topic), topic]))
  return [...byKey.values()].map((topic) => {
    const found =
      topic.topicId === ZERO_UUID
        ? port.describe(topic.name ?? '')
        : port.describeById(topic.topicId)
    if (isRefused(context, topic)) return refused(context, request, topic, INVALID_REQUEST)
    const name = topic.topicId === ZERO_UUID ? topic.name : found?.name
    // Do not reveal whether the topic exists.
    if (typeof name === 'string' && !permissions.check('describe', 'topic', name)) {
      return refused(context, request, topic, TOPIC_AUTHORIZATION_FAILED)
    }
    if (found !== undefined) return described(context, request, found, liveness)
    if (topic.name === null || topic.topicId !== ZERO_UUID) {
      return refused(context, request, { ...topic, name: null }, UNKNOWN_TOPIC_ID)
    }
    return refused(context, request, topic, created.get(topic.name) ?? missingError(topic.name))
  })
}

/** Identifies the topic that an entry selects. An ID takes precedence over a name. */
const keyOf = ({ name, topicId }: RequestedTopic): string =>
  topicId === ZERO_UUID && name !== null ? `name ${name}` : `id ${topicId}`

/** Before v12, topics can be requested only by name. */
function isRefused(context: HandlerContext, { name, topicId }: RequestedTopic): boolean {
  return context.apiVersion < 12 && (name === null || topicId !== ZERO_UUID)
}

function missingError(name: string): number {
  return topicNameFault(name) === undefined ? UNKNOWN_TOPIC_OR_PARTITION : INVALID_TOPIC_EXCEPTION
}

/** Auto-creates the requested topics that do not exist, if allowed. Returns their error codes. */
async function createMissing(
  context: HandlerContext,
  request: MetadataRequest,
): Promise<ReadonlyMap<string, number>> {
  const { permissions, broker } = context
  const { topics } = broker
  if (!request.allowAutoTopicCreation) return new Map()
  const byName = (request.topics ?? []).flatMap(({ name, topicId }) =>
    name !== null && topicId === ZERO_UUID ? [name] : [],
  )
  const names = [...new Set(byName)].filter(
    (name) =>
      topics.describe(name) === undefined &&
      topicNameFault(name) === undefined &&
      permissions.allows('describe', 'topic', name),
  )
  if (names.length === 0 || !topics.isAutoCreating()) return new Map()
  const mayAll = permissions.allows('create', 'cluster')
  const mayCreate = (name: string) => mayAll || permissions.check('create', 'topic', name)
  const refused = new Set(names.filter((name) => !mayCreate(name)))
  const wanted = new Set(names.filter((name) => !refused.has(name)))
  const errors = new Map(wanted.size === 0 ? [] : await create(context, [...wanted]))
  for (const name of refused) errors.set(name, TOPIC_AUTHORIZATION_FAILED)
  // Kafka returns LEADER_NOT_AVAILABLE for a topic that it has just created. This node usually has
  // the topic's metadata by now and returns it, which saves the client a retry. The errors below
  // apply only to topics that are still missing from this node's metadata.
  return new Map(
    names.map((name) => {
      const error = errors.get(name) ?? UNKNOWN_TOPIC_OR_PARTITION
      return [name, RETRIED.has(error) ? LEADER_NOT_AVAILABLE : error]
    }),
  )
}

/** Results of a creation after which the client should request the topic's metadata again. */
const RETRIED: ReadonlySet<number> = new Set([
  NONE,
  NOT_ENOUGH_REPLICAS,
  TOPIC_ALREADY_EXISTS,
  THROTTLING_QUOTA_EXCEEDED,
])

/**
 * Creates topics and records them in the audit log. If topics cannot be created at the moment, the
 * client still gets those that exist.
 */
async function create(
  context: HandlerContext,
  names: readonly string[],
): Promise<ReadonlyMap<string, number>> {
  const note = (errorCode: number, names: readonly string[]) =>
    context.permissions.noteChange({
      request: 'Metadata',
      names,
      errors: errorCode === NONE ? [] : [errorName(errorCode)],
      hasFailed: !mayTakeEffect(errorCode),
    })
  try {
    const results = await context.broker.topics.autoCreate(context, names)
    for (const errorCode of new Set(results.values())) {
      note(
        errorCode,
        names.filter((name) => results.get(name) === errorCode),
      )
    }
    return results
  } catch (error) {
    if (!(error instanceof Unavailable)) throw error
    note(error.errorCode, names)
    return new Map()
  }
}

function refused(
  { permissions }: HandlerContext,
  request: MetadataRequest,
  { name, topicId }: RequestedTopic,
  errorCode: number,
): TopicResult {
  return {
    errorCode,
    // Versions without a nullable name get an empty one.
    name: name ?? (errorCode === INVALID_REQUEST ? '' : null),
    topicId,
    isInternal: name !== null && isInternalTopic(name),
    partitions: [],
    topicAuthorizedOperations:
      request.includeTopicAuthorizedOperations &&
      name !== null &&
      errorCode !== TOPIC_AUTHORIZATION_FAILED
        ? operationsOn(permissions, 'topic', name)
        : NOT_REQUESTED,
  }
}

function described(
  context: HandlerContext,
  request: MetadataRequest,
  topic: TopicDescription,
  liveness: Liveness,
): TopicResult {
  return {
    errorCode: NONE,
    name: topic.name,
    topicId: topic.id,
    isInternal: topic.isInternal,
    partitions: topic.partitions.map((partition) =>
      partitionResult(context.apiVersion, partition, liveness),
    ),
    topicAuthorizedOperations: request.includeTopicAuthorizedOperations
      ? operationsOn(context.permissions, 'topic', topic.name)
      : NOT_REQUESTED,
  }
}

function partitionResult(
  version: number,
  partition: PartitionDescription,
  liveness: Liveness,
): PartitionResult {
  const leader = reportedLeader(partition, liveness)
  const answer = {
    errorCode: leader.errorCode,
    partitionIndex: partition.index,
    leaderId: leader.leaderId,
    leaderEpoch: partition.leaderEpoch,
    replicaNodes: partition.replicas,
    isrNodes: partition.isr,
    offlineReplicas: reportedOfflineReplicas(partition, liveness),
  }
  // Clients before v6 do not know LISTENER_NOT_FOUND.
  if (version < 6 && answer.errorCode === LISTENER_NOT_FOUND) {
    answer.errorCode = LEADER_NOT_AVAILABLE
  }
  if (version > 0) return answer
  // v0 clients fail on replicas that are not in the broker list.
  const isAlive = (nodeId: number) => liveness.get(nodeId) === true
  const isWhole = [...partition.replicas, ...partition.isr].every(isAlive)
  if (answer.errorCode === NONE && !isWhole) answer.errorCode = REPLICA_NOT_AVAILABLE
  answer.replicaNodes = partition.replicas.filter(isAlive)
  answer.isrNodes = partition.isr.filter(isAlive)
  return answer
}
