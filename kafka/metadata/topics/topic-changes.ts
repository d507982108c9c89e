/**
 * Pure functions that turn CreateTopics, DeleteTopics and CreatePartitions requests into records
 * and responses.
 */

import { assert } from '../../../base/assert.ts'
import type { Random } from '../../../base/random.ts'
import {
  INVALID_PARTITIONS,
  INVALID_REPLICA_ASSIGNMENT,
  INVALID_REQUEST,
  POLICY_VIOLATION,
  TOPIC_DELETION_DISABLED,
  UNKNOWN_TOPIC_ID,
  UNKNOWN_TOPIC_OR_PARTITION,
} from '../../../base/wire/errors.ts'
import type {
  CreateTopicsRequest,
  CreateTopicsResponse,
} from '../../../base/wire/messages/19-create-topics.ts'
import type {
  DeleteTopicsRequest,
  DeleteTopicsResponse,
} from '../../../base/wire/messages/20-delete-topics.ts'
import type {
  CreatePartitionsRequest,
  CreatePartitionsResponse,
} from '../../../base/wire/messages/37-create-partitions.ts'
import { ZERO_UUID } from '../../../base/wire/schema.ts'
import { isInternalTopic, SCHEMA_REGISTRY_TOPIC } from '../../../base/wire/topic-names.ts'
import type { Refused } from '../../config/alter.ts'
import type { DescribedSetting } from '../../config/describe.ts'
import type { Decision, View } from '../controller/decision.ts'
import type { AdmitPartitions } from '../controller/metadata-admission.ts'
import { UNLIMITED } from '../controller/mutation-quotas.ts'
import { newUuid } from '../identity/meta-properties.ts'
import { REGISTRY_FEATURE, rangeOf } from '../image/features.ts'
import {
  type MetadataImage,
  normalizeTopicName,
  type TopicImage,
  topicById,
} from '../image/image.ts'
import { awaitsPromotion, deletionRecords } from '../image/mirror.ts'
import { orderingGroupOf } from '../image/queues.ts'
import type { MetadataRecord } from '../image/records.ts'
import { wantedReplicas } from '../partitions/partition-change.ts'
import { lazyLayout } from '../placement/cluster-layout.ts'
import { LowerCaseNames } from './topic-names.ts'
import {
  checkAssignments,
  PARTITIONS_PER_REQUEST_MAX,
  type PlanContext,
  partitionRecords,
  placeOn,
  planTopic,
} from './topic-plan.ts'

/** Elements that occur more than once. */
export function repeated<T>(values: Iterable<T>): Set<T> {
  const seen = new Set<T>()
  const duplicates = new Set<T>()
  for (const value of values) (seen.has(value) ? duplicates : seen).add(value)
  return duplicates
}

const DUPLICATE_NAME: Refused = {
  error: INVALID_REQUEST,
  message: 'Duplicate topic name.',
}

/**
 * The target size of a batch, kept small because each node applies a batch in one event loop
 * iteration. A topic is never split over batches.
 */
const PARTITIONS_PER_BATCH = 250
/** Applying a topic and its settings costs about as much as this many partitions. */
const TOPIC_WEIGHT = 5

/**
 * Splits a request into smaller ones that are decided in turn. Keeps it whole if its topics affect
 * each other: a name is repeated, or the per-request partition limit is exceeded.
 */
export function portionsOf(request: CreateTopicsRequest): readonly CreateTopicsRequest[] {
  const topics = [...request.topics]
  const sizeOf = ({ assignments, numPartitions }: (typeof topics)[number]) => {
    return Math.max(assignments.length, numPartitions, 1)
  }
  const total = topics.reduce((sum, topic) => sum + sizeOf(topic), 0)
  if (total > PARTITIONS_PER_REQUEST_MAX || request.validateOnly) return [request]
  if (repeated(topics.map(({ name }) => name)).size > 0) return [request]
  return portioned(topics, sizeOf).map((portion) => ({ ...request, topics: portion }))
}

/** Like `portionsOf`. Keeps the request whole if a topic appears twice, by name or by ID. */
export function deletionPortionsOf(
  image: MetadataImage,
  request: DeleteTopicsRequest,
): readonly DeleteTopicsRequest[] {
  const topics = [...request.topics]
  const nameOf = ({ name, topicId }: (typeof topics)[number]) => {
    return name ?? topicById(image, topicId)?.name ?? `/${topicId}`
  }
  if (repeated(topics.map(nameOf)).size > 0) return [request]
  const portions = portioned(
    topics,
    (topic) => image.topics.get(nameOf(topic))?.partitions.length ?? 0,
  )
  return portions.map((portion) => ({ ...request, topics: portion }))
}

/** Splits topics into one or more groups. `sizeOf` returns a topic's partition count. */
function portioned<T>(topics: readonly T[], sizeOf: (topic: T) => number): T[][] {
  const portions: T[][] = [[]]
  let capacity = PARTITIONS_PER_BATCH
  for (const topic of topics) {
    const weight = Math.max(sizeOf(topic), TOPIC_WEIGHT)
    if (weight > capacity && portions.at(-1)!.length > 0) {
      portions.push([])
      capacity = PARTITIONS_PER_BATCH
    }
    capacity -= weight
    portions.at(-1)!.push(topic)
  }
  return portions
}

export function decideCreateTopics(
  { image, settings, voterIds }: View,
  random: Random,
  request: CreateTopicsRequest,
  ignoresCase = false,
  mutations = UNLIMITED,
  admit?: AdmitPartitions,
): Decision<CreateTopicsResponse> {
  const requested = [...request.topics]
  const duplicates = repeated(requested.map(({ name }) => name))
  const handled = new Set<string>()
  const planned = new Map<string, string>()
  const lowerCase = ignoresCase ? new LowerCaseNames(image.topics.keys()) : undefined
  const described = new Map<string, readonly DescribedSetting[]>()
  const layout = lazyLayout(image, settings)
  const context = { image, settings, voterIds, random, layout, planned, lowerCase, described }
  const records: MetadataRecord[] = []
  const topics: CreateTopicsResponse['topics'][number][] = []
  let partitionsLeft = PARTITIONS_PER_REQUEST_MAX
  for (const topic of requested) {
    const { name } = topic
    if (handled.has(name)) continue
    handled.add(name)
    const plan = duplicates.has(name)
      ? DUPLICATE_NAME
      : planTopic(topic, { ...context, partitionsLeft })
    const rejection =
      'error' in plan
        ? plan
        : (mutations.change(plan.assignments.length) ??
          admit?.(plan.assignments, request.validateOnly))
    if (rejection !== undefined) {
      topics.push(notCreated(name, rejection))
      continue
    }
    assert(!('error' in plan), 'an accepted topic must have a plan')
    partitionsLeft -= plan.assignments.length
    planned.set(normalizeTopicName(name), name)
    lowerCase?.add(name)
    const topicId = newUuid(random)
    records.push({ type: 'TopicRecord', name, topicId })
    for (const record of plan.configs) records.push(record)
    for (const record of partitionRecords(topicId, 0, plan.assignments, context))
      records.push(record)
    topics.push({
      name,
      topicId: request.validateOnly ? ZERO_UUID : topicId,
      errorCode: 0,
      errorMessage: null,
      numPartitions: plan.assignments.length,
      replicationFactor: plan.assignments[0]!.length,
      configs: plan.described,
    })
  }
  return { records: request.validateOnly ? [] : records, result: { topics } }
}

function notCreated(name: string, rejection: Refused) {
  return {
    name,
    topicId: ZERO_UUID,
    errorCode: rejection.error,
    errorMessage: rejection.message,
    configs: [],
  }
}

const UNKNOWN_NAME: Refused = {
  error: UNKNOWN_TOPIC_OR_PARTITION,
  message: 'This server does not host this topic-partition.',
}
const UNKNOWN_ID: Refused = {
  error: UNKNOWN_TOPIC_ID,
  message: 'This server does not host this topic ID.',
}

export function decideDeleteTopics(
  { image, settings }: View,
  request: DeleteTopicsRequest,
  mutations = UNLIMITED,
): Decision<DeleteTopicsResponse> {
  const requested = [...request.topics]
  const isEnabled = settings.boolean('delete.topic.enable')
  const names = repeated(requested.flatMap(({ name }) => (name === null ? [] : [name])))
  const named = new Set(requested.map(({ name }) => name))
  const ids = repeated(requested.flatMap(({ name, topicId }) => (name === null ? [topicId] : [])))
  const byId = new Set(requested.flatMap(({ name, topicId }) => (name === null ? [topicId] : [])))
  const records: MetadataRecord[] = []
  // Respond once per topic, however often the request lists it.
  const isNamedToo = (name: string | null, id: string) =>
    name === null && named.has(topicById(image, id)?.name ?? '')
  const wanted = new Map(
    requested
      .filter(({ name, topicId }) => !isNamedToo(name, topicId))
      .map((topic) => [`${topic.name ?? '/'}${topic.topicId}`, topic]),
  )
  const responses = [...wanted.values()].map(({ name, topicId }) => {
    const found = isEnabled
      ? topicToDelete(image, name, topicId, { names, ids, byId })
      : {
          error: TOPIC_DELETION_DISABLED,
          message: 'Topic deletion is disabled (delete.topic.enable=false).',
        }
    if ('error' in found) {
      const { error: errorCode, message: errorMessage, id = topicId } = found
      return { name, topicId: id, errorCode, errorMessage }
    }
    const serving = found.name === SCHEMA_REGISTRY_TOPIC ? registryNodes(image) : []
    if (serving.length > 0) {
      const errorMessage =
        `Topic ${found.name} cannot be deleted while any node has schema.registry.address (now ` +
        `${serving.join(', ')}), because the registry would then give the IDs in existing ` +
        'records to other schemas.'
      return { name, topicId, errorCode: TOPIC_DELETION_DISABLED, errorMessage }
    }
    const rejection = mutations.change(found.partitions.length)
    if (rejection !== undefined) {
      const { error: errorCode, message: errorMessage } = rejection
      return { name, topicId, errorCode, errorMessage }
    }
    records.push({ type: 'RemoveTopicRecord', topicId: found.id }, ...deletionRecords(image, found))
    return { name: found.name, topicId: found.id, errorCode: 0, errorMessage: null }
  })
  return { records, result: { responses } }
}

/** Includes the nodes that are down, since they may return with the same settings. */
const registryNodes = ({ brokers }: MetadataImage): string[] =>
  [...brokers.values()]
    .filter((broker) => rangeOf(broker, REGISTRY_FEATURE.name)[1] > 0)
    .map(({ id }) => `node ${id}`)

function topicToDelete(
  image: MetadataImage,
  name: string | null,
  topicId: string,
  { names, ids, byId }: Record<'names' | 'ids' | 'byId', ReadonlySet<string>>,
): TopicImage | (Refused & { readonly id?: string }) {
  const rejected = (message: string) => ({ error: INVALID_REQUEST, message })
  if (name !== null && topicId !== ZERO_UUID) {
    return rejected('You may not specify both topic name and topic id.')
  }
  if (name !== null) {
    if (names.has(name)) return DUPLICATE_NAME
    const topic = image.topics.get(name)
    if (topic !== undefined && byId.has(topic.id)) {
      return {
        ...rejected('The provided topic name maps to an ID that was already supplied.'),
        id: topic.id,
      }
    }
    return topic ?? UNKNOWN_NAME
  }
  if (topicId === ZERO_UUID) return rejected('Neither topic name nor id were specified.')
  if (ids.has(topicId)) return rejected('Duplicate topic id.')
  return topicById(image, topicId) ?? UNKNOWN_ID
}

/**
 * The error for internal topics. A group's coordinator partition depends on the partition count, so
 * after adding partitions most groups would no longer find their state.
 */
const NEVER_GROWS: Refused = {
  error: INVALID_PARTITIONS,
  message:
    'Cannot add partitions to an internal topic, because its coordinator would no longer ' +
    'find the state that is stored in it.',
}

type Growth = CreatePartitionsRequest['topics'][number]

export function decideCreatePartitions(
  view: View,
  random: Random,
  request: CreatePartitionsRequest,
  mutations = UNLIMITED,
  admit?: AdmitPartitions,
): Decision<CreatePartitionsResponse> {
  const requested = [...request.topics]
  const duplicates = repeated(requested.map(({ name }) => name))
  const handled = new Set<string>()
  const records: MetadataRecord[] = []
  const results: CreatePartitionsResponse['results'][number][] = []
  const layout = lazyLayout(view.image, view.settings)
  let partitionsLeft = PARTITIONS_PER_REQUEST_MAX
  for (const growth of requested) {
    if (handled.has(growth.name)) continue
    handled.add(growth.name)
    const grown = duplicates.has(growth.name)
      ? DUPLICATE_NAME
      : awaitsPromotion(view.image.topics.get(growth.name))
        ? FOLLOWS_SOURCE
        : grow({ ...view, random, layout, partitionsLeft }, growth)
    const rejection =
      'error' in grown
        ? grown
        : (mutations.change(grown.length) ?? admit?.(assignmentsOf(grown), request.validateOnly))
    if (rejection !== undefined) {
      const { error: errorCode, message: errorMessage } = rejection
      results.push({ name: growth.name, errorCode, errorMessage })
      continue
    }
    assert(!('error' in grown), 'an accepted topic must have new partitions')
    partitionsLeft -= grown.length
    for (const record of grown) records.push(record)
    results.push({ name: growth.name, errorCode: 0, errorMessage: null })
  }
  return { records: request.validateOnly ? [] : records, result: { results } }
}

const assignmentsOf = (records: readonly MetadataRecord[]) =>
  records.flatMap((record) => (record.type === 'PartitionRecord' ? [record.replicas] : []))

const FOLLOWS_SOURCE = {
  error: INVALID_PARTITIONS,
  message: 'The topic is being mirrored; add the partitions in the source.',
}

/** Adds partitions to one topic, also if it is being mirrored. */
export function growTopic({ image, settings }: View, random: Random, growth: Growth) {
  const layout = lazyLayout(image, settings)
  return grow(
    { image, settings, random, layout, partitionsLeft: PARTITIONS_PER_REQUEST_MAX },
    growth,
  )
}

function grow(
  context: Pick<PlanContext, 'image' | 'settings' | 'random' | 'layout' | 'partitionsLeft'>,
  growth: Growth,
): MetadataRecord[] | Refused {
  const { image, random, layout, partitionsLeft } = context
  const topic = image.topics.get(growth.name)
  if (topic === undefined) return UNKNOWN_NAME
  // Mutation test: grow-offsets-topic
  if (isInternalTopic(growth.name)) return NEVER_GROWS
  const { length } = topic.partitions
  const invalid = (message: string) => ({ error: INVALID_PARTITIONS, message })
  if (growth.count === length) return invalid(`Topic already has ${length} partition(s).`)
  if (growth.count < length) {
    return invalid(
      `The topic ${growth.name} currently has ${length} partition(s); ${growth.count} would ` +
        'not be an increase.',
    )
  }
  const ordered = orderingGroupOf(image, growth.name)
  if (ordered !== undefined) {
    const message =
      `Share group ${ordered} orders or limits the records of topic ${growth.name} by key, and ` +
      'more partitions would let new records overtake earlier ones and exceed those limits. Stop ' +
      'the producers, let the group finish, and turn off share.ordering, share.key.concurrency ' +
      'and share.key.rate.limit.records while you add partitions.'
    return { error: POLICY_VIOLATION, message }
  }
  const added = growth.count - length
  if (added > partitionsLeft) {
    const message =
      'Excessively large number of partitions per request; the limit is ' +
      `${PARTITIONS_PER_REQUEST_MAX}.`
    return { error: POLICY_VIOLATION, message }
  }
  const existing = topic.partitions.map(wantedReplicas)
  const replicationFactor = existing[0]!.length
  if (growth.assignments === null) {
    const placed = placeOn(layout(), { count: added, replicationFactor, existing, random })
    return 'error' in placed ? placed : partitionRecords(topic.id, length, placed, context)
  }
  const given = [...growth.assignments].map(({ brokerIds }) => [...brokerIds])
  if (given.length !== added) {
    const message =
      `Attempted to add ${added} additional partition(s), but ${given.length} assignment(s) ` +
      'were specified.'
    return { error: INVALID_REPLICA_ASSIGNMENT, message }
  }
  const rejected = checkAssignments(given, replicationFactor, length, image)
  return rejected ?? partitionRecords(topic.id, length, given, context)
}
