/**
 * Pure functions that turn CreateTopics, DeleteTopics and CreatePartitions requests into records
 * and responses.
 */
import { assert } from '../../base/assert.ts'
import type { Random } from '../../base/random.ts'
import type { DescribedSetting } from '../../config/describe.ts'
import type { CreateTopicsRequest, CreateTopicsResponse } from '../../kafka/api/19-create-topics.ts'
import type { DeleteTopicsRequest, DeleteTopicsResponse } from '../../kafka/api/20-delete-topics.ts'
import type {
  CreatePartitionsRequest,
  CreatePartitionsResponse,
} from '../../kafka/api/37-create-partitions.ts'
import {
  INVALID_PARTITIONS,
  INVALID_REPLICA_ASSIGNMENT,
  INVALID_REQUEST,
  POLICY_VIOLATION,
  TOPIC_DELETION_DISABLED,
  UNKNOWN_TOPIC_ID,
  UNKNOWN_TOPIC_OR_PARTITION,
} from '../../wire/errors.ts'
import { ZERO_UUID } from '../../wire/schema.ts'
import type { Decision, View } from '../controller/decision.ts'
import { UNLIMITED } from '../controller/mutation-quotas.ts'
import { newUuid } from '../identity/meta-properties.ts'
import {
  type MetadataImage,
  normalizeTopicName,
  type TopicImage,
  topicById,
} from '../image/image.ts'
import type { MetadataRecord } from '../image/records.ts'
import { INTERNAL_TOPICS, LowerCaseNames } from './topic-names.ts'
import {
  checkAssignments,
  PARTITIONS_PER_REQUEST_MAX,
  partitionRecords,
  placeOn,
  planTopic,
  type Refusal,
} from './topic-plan.ts'

/** Elements that occur more than once. */
export function repeated<T>(values: Iterable<T>): Set<T> {
  const seen = new Set<T>()
  const twice = new Set<T>()
  for (const value of values) (seen.has(value) ? twice : seen).add(value)
  return twice
}

const DUPLICATE_NAME: Refusal = {
  error: INVALID_REQUEST,
  message: 'The topic is named more than once.',
}

/** Each node applies a batch in one event loop iteration. A topic is never split over batches. */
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
  let room = PARTITIONS_PER_BATCH
  for (const topic of topics) {
    const weight = Math.max(sizeOf(topic), TOPIC_WEIGHT)
    if (weight > room && portions.at(-1)!.length > 0) {
      portions.push([])
      room = PARTITIONS_PER_BATCH
    }
    room -= weight
    portions.at(-1)!.push(topic)
  }
  return portions
}

export function decideCreateTopics(
  { image, settings }: View,
  random: Random,
  request: CreateTopicsRequest,
  ignoresCase = false,
  mutations = UNLIMITED,
): Decision<CreateTopicsResponse> {
  const asked = [...request.topics]
  const twice = repeated(asked.map(({ name }) => name))
  const answered = new Set<string>()
  const planned = new Map<string, string>()
  const lowerCase = ignoresCase ? new LowerCaseNames(image.topics.keys()) : undefined
  const described = new Map<string, readonly DescribedSetting[]>()
  const context = { image, settings, random, planned, lowerCase, described }
  const records: MetadataRecord[] = []
  const topics: CreateTopicsResponse['topics'][number][] = []
  let partitionsLeft = PARTITIONS_PER_REQUEST_MAX
  for (const topic of asked) {
    const { name } = topic
    if (answered.has(name)) continue
    answered.add(name)
    const plan = twice.has(name) ? DUPLICATE_NAME : planTopic(topic, { ...context, partitionsLeft })
    const refusal = 'error' in plan ? plan : mutations.change(plan.assignments.length)
    if (refusal !== undefined) {
      topics.push(notCreated(name, refusal))
      continue
    }
    assert(!('error' in plan), 'a topic that is not refused has a plan')
    partitionsLeft -= plan.assignments.length
    planned.set(normalizeTopicName(name), name)
    lowerCase?.add(name)
    const topicId = newUuid(random)
    records.push({ type: 'TopicRecord', name, topicId })
    for (const record of plan.configs) records.push(record)
    for (const record of partitionRecords(topicId, 0, plan.assignments, image)) records.push(record)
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
  return { records: request.validateOnly ? [] : records, answer: { topics } }
}

function notCreated(name: string, refusal: Refusal) {
  return {
    name,
    topicId: ZERO_UUID,
    errorCode: refusal.error,
    errorMessage: refusal.message,
    configs: [],
  }
}

const GONE_BY_NAME: Refusal = {
  error: UNKNOWN_TOPIC_OR_PARTITION,
  message: 'There is no topic of this name.',
}
const GONE_BY_ID: Refusal = {
  error: UNKNOWN_TOPIC_ID,
  message: 'There is no topic with this id.',
}

export function decideDeleteTopics(
  { image, settings }: View,
  request: DeleteTopicsRequest,
  mutations = UNLIMITED,
): Decision<DeleteTopicsResponse> {
  const asked = [...request.topics]
  const isEnabled = settings.boolean('delete.topic.enable')
  const names = repeated(asked.flatMap(({ name }) => (name === null ? [] : [name])))
  const named = new Set(asked.map(({ name }) => name))
  const ids = repeated(asked.flatMap(({ name, topicId }) => (name === null ? [topicId] : [])))
  const byId = new Set(asked.flatMap(({ name, topicId }) => (name === null ? [topicId] : [])))
  const records: MetadataRecord[] = []
  // Respond once per topic, however often the request lists it.
  const isNamedToo = (name: string | null, id: string) =>
    name === null && named.has(topicById(image, id)?.name ?? '')
  const wanted = new Map(
    asked
      .filter(({ name, topicId }) => !isNamedToo(name, topicId))
      .map((topic) => [`${topic.name ?? '/'}${topic.topicId}`, topic]),
  )
  const responses = [...wanted.values()].map(({ name, topicId }) => {
    const found = isEnabled
      ? topicToDelete(image, name, topicId, { names, ids, byId })
      : { error: TOPIC_DELETION_DISABLED, message: 'delete.topic.enable is false.' }
    if ('error' in found) {
      const { error: errorCode, message: errorMessage, id = topicId } = found
      return { name, topicId: id, errorCode, errorMessage }
    }
    const refusal = mutations.change(found.partitions.length)
    if (refusal !== undefined) {
      const { error: errorCode, message: errorMessage } = refusal
      return { name, topicId, errorCode, errorMessage }
    }
    records.push({ type: 'RemoveTopicRecord', topicId: found.id })
    return { name: found.name, topicId: found.id, errorCode: 0, errorMessage: null }
  })
  return { records, answer: { responses } }
}

function topicToDelete(
  image: MetadataImage,
  name: string | null,
  topicId: string,
  { names, ids, byId }: Record<'names' | 'ids' | 'byId', ReadonlySet<string>>,
): TopicImage | (Refusal & { readonly id?: string }) {
  const refused = (message: string) => ({ error: INVALID_REQUEST, message })
  if (name !== null && topicId !== ZERO_UUID) {
    return refused('Give the name of a topic or its id, not both.')
  }
  if (name !== null) {
    if (names.has(name)) return DUPLICATE_NAME
    const topic = image.topics.get(name)
    if (topic !== undefined && byId.has(topic.id)) {
      return { ...refused('The topic is named by its id too.'), id: topic.id }
    }
    return topic ?? GONE_BY_NAME
  }
  if (topicId === ZERO_UUID) return refused('Give the name of a topic, or its id.')
  if (ids.has(topicId)) return refused('The topic is named more than once.')
  return topicById(image, topicId) ?? GONE_BY_ID
}

/** A group's partition depends on the partition count, so adding any would orphan most groups. */
const NEVER_GROWS: Refusal = {
  error: INVALID_PARTITIONS,
  message:
    'This topic keeps the number of partitions that it was made with: what is stored in it for ' +
    'groups would not be found any more.',
}

type Growth = CreatePartitionsRequest['topics'][number]

export function decideCreatePartitions(
  view: View,
  random: Random,
  request: CreatePartitionsRequest,
  mutations = UNLIMITED,
): Decision<CreatePartitionsResponse> {
  const asked = [...request.topics]
  const twice = repeated(asked.map(({ name }) => name))
  const answered = new Set<string>()
  const records: MetadataRecord[] = []
  const results: CreatePartitionsResponse['results'][number][] = []
  let partitionsLeft = PARTITIONS_PER_REQUEST_MAX
  for (const growth of asked) {
    if (answered.has(growth.name)) continue
    answered.add(growth.name)
    const grown = twice.has(growth.name)
      ? DUPLICATE_NAME
      : grow(view, random, growth, partitionsLeft)
    const refusal = 'error' in grown ? grown : mutations.change(grown.length)
    if (refusal !== undefined) {
      const { error: errorCode, message: errorMessage } = refusal
      results.push({ name: growth.name, errorCode, errorMessage })
      continue
    }
    assert(!('error' in grown), 'a topic that is not refused grows')
    partitionsLeft -= grown.length
    for (const record of grown) records.push(record)
    results.push({ name: growth.name, errorCode: 0, errorMessage: null })
  }
  return { records: request.validateOnly ? [] : records, answer: { results } }
}

function grow(
  view: View,
  random: Random,
  growth: Growth,
  partitionsLeft: number,
): MetadataRecord[] | Refusal {
  const { image } = view
  const topic = image.topics.get(growth.name)
  if (topic === undefined) return GONE_BY_NAME
  // Mutation test: grow-offsets-topic
  if (INTERNAL_TOPICS.has(growth.name)) return NEVER_GROWS
  const { length } = topic.partitions
  const invalid = (message: string) => ({ error: INVALID_PARTITIONS, message })
  if (growth.count === length) return invalid(`Topic already has ${length} partition(s).`)
  if (growth.count < length) {
    return invalid(
      `${growth.name} has ${length} partitions, and ${growth.count} are no more than that.`,
    )
  }
  const added = growth.count - length
  if (added > partitionsLeft) {
    const message = `One request makes no more than ${PARTITIONS_PER_REQUEST_MAX} partitions.`
    return { error: POLICY_VIOLATION, message }
  }
  const replicationFactor = topic.partitions[0]!.replicas.length
  if (growth.assignments === null) {
    const placed = placeOn(view, added, replicationFactor, random)
    return 'error' in placed ? placed : partitionRecords(topic.id, length, placed, image)
  }
  const given = [...growth.assignments].map(({ brokerIds }) => [...brokerIds])
  if (given.length !== added) {
    const message = `${added} partitions are to be added, and the replicas of ${given.length} are given.`
    return { error: INVALID_REPLICA_ASSIGNMENT, message }
  }
  const refused = checkAssignments(given, replicationFactor, length, image)
  return refused ?? partitionRecords(topic.id, length, given, image)
}
