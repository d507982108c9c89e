/** Creates, describes, grows and deletes topics. All functions throw KafkaError or ClientError. */

import { UserError } from '../../../base/errors.ts'
import { commandOf } from '../../../base/shell-command.ts'
import {
  INVALID_PARTITIONS,
  LEADER_NOT_AVAILABLE,
  REQUEST_TIMED_OUT,
  TOPIC_ALREADY_EXISTS,
  TOPIC_AUTHORIZATION_FAILED,
  UNKNOWN_TOPIC_ID,
  UNKNOWN_TOPIC_OR_PARTITION,
} from '../../../base/wire/errors.ts'
import { metadata } from '../../../base/wire/messages/03-metadata.ts'
import { createTopics as createTopicsApi } from '../../../base/wire/messages/19-create-topics.ts'
import { deleteTopics } from '../../../base/wire/messages/20-delete-topics.ts'
import { deleteRecords } from '../../../base/wire/messages/21-delete-records.ts'
import { createPartitions } from '../../../base/wire/messages/37-create-partitions.ts'
import { ZERO_UUID } from '../../../base/wire/schema.ts'
import { check, hasCode } from '../errors.ts'
import { PARTITIONER_NAMES } from '../partitioner.ts'
import { readConfigs } from './configs.ts'
import { keyPlacementOf } from './key-placement.ts'
import { lookUpRanges } from './offset-lookup.ts'
import { type AdminRequests, ask, askOnce, found, ifMissing, succeeded } from './requests.ts'
import { checkNoAppIsPinned, conflict, unlessDenied } from './stream-apps.ts'
import type { Configs, TopicDescription } from './types.ts'

export interface NewTopic {
  readonly name: string
  /** Both counts default to the broker's settings. */
  readonly partitions?: number | undefined
  readonly replicationFactor?: number | undefined
  readonly configs?: Configs | undefined
}

export interface CreationOptions {
  readonly ifNotExists?: boolean | undefined
  readonly validateOnly?: boolean | undefined
}

/** A creation or deletion that the controller has confirmed. A missing ID is the zero UUID. */
export interface TopicChange {
  readonly name: string
  /** The ID that one broker had for the name before the change. */
  readonly oldId: string
  readonly newId: string
}

const BROKER_DEFAULT = -1
/** The first version of DeleteTopics that identifies topics by either name or ID. */
const TOPICS_SINCE = 6
/** A broker that does not respond must not delay a change for long. */
const DROPPED_TIMEOUT_MS = 2000

/**
 * Creates topics, and waits until it is safe to write to them: they have leaders, no reachable
 * broker has a deleted topic under their names, and this client knows their current IDs. Returns
 * the results of `createTopic` for the topics that this call has created.
 */
export async function createTopics(
  requests: AdminRequests,
  topics: readonly NewTopic[],
  { ifNotExists = false, validateOnly = false }: CreationOptions = {},
) {
  // A lagging broker may still have a deleted topic under a name that is skipped below.
  if (ifNotExists) await untilDropped(requests, topics.map(foreignChange))
  const created = []
  const changes: TopicChange[] = []
  for (const topic of topics) {
    // A service that may use its topics, but not create any, can still start.
    if (ifNotExists && (await topicExists(requests, topic.name))) {
      // A broker that was paused during the wait accepts writes with the ID of a deleted topic.
      await requests.retried(() => requests.leaders(topic.name))
      continue
    }
    try {
      created.push(await createTopic(requests, topic, validateOnly))
    } catch (error) {
      if (!ifNotExists || !hasCode(error, [TOPIC_ALREADY_EXISTS])) throw error
      changes.push(foreignChange(topic))
    }
  }
  if (validateOnly) return created
  changes.push(...created)
  await untilDropped(requests, changes)
  for (const { name } of changes) await untilLed(requests, name)
  return created
}

/** Stands for whatever another client has done to the topic, on which the brokers must agree. */
function foreignChange({ name }: NewTopic): TopicChange {
  return { name, oldId: ZERO_UUID, newId: ZERO_UUID }
}

/**
 * The request of `createTopics`, without its waits. Returns the topic's counts and settings, which
 * are -1 and empty without DescribeConfigs, and the fields of a TopicChange.
 */
export async function createTopic(requests: AdminRequests, topic: NewTopic, validateOnly = false) {
  const asked = onWire(topic)
  const { name, numPartitions: partitions, replicationFactor, configs } = asked
  const body = { topics: [asked], timeoutMs: requests.timeoutMs, validateOnly }
  const before = await topicBefore(requests, name)
  const existed = (before?.partitions.length ?? 0) > 0
  const change = { name, oldId: before?.topicId ?? ZERO_UUID }
  return askOnce(
    requests,
    { to: 'controller', api: createTopicsApi, body },
    (response) => {
      const created = succeeded(response.topics[0], `topic ${name}`)
      const { numPartitions, replicationFactor, configs } = created
      const shape = { partitions: numPartitions, replicationFactor }
      return { ...change, ...shape, newId: created.topicId, configs: configs ?? [] }
    },
    async (rejection) => {
      if (validateOnly || existed || rejection.code !== TOPIC_ALREADY_EXISTS) throw rejection
      await untilLed(requests, name)
      const { id, partitions: found } = await describeTopic(requests, name)
      const shape = { partitions: found.length, replicationFactor: found[0]!.replicas.length }
      const settings = configs.length > 0 ? await readConfigs(requests, { topic: name }) : undefined
      const isAsRequested =
        [BROKER_DEFAULT, shape.partitions].includes(partitions) &&
        [BROKER_DEFAULT, shape.replicationFactor].includes(replicationFactor) &&
        configs.every((one) => settings?.get(one.name)?.value === one.value)
      if (!isAsRequested) throw rejection
      return { ...change, ...shape, newId: id, configs: [] }
    },
  )
}

function onWire({ name, partitions, replicationFactor = BROKER_DEFAULT, configs = {} }: NewTopic) {
  return {
    name,
    numPartitions: partitions ?? BROKER_DEFAULT,
    replicationFactor,
    assignments: [],
    configs: Object.entries(configs).map(([key, value]) => ({ name: key, value: String(value) })),
  }
}

/** Creates topics in one request, and skips those that exist. It does not wait for leaders. */
export function createManyTopics(
  requests: AdminRequests,
  topics: readonly NewTopic[],
  validateOnly: boolean,
): Promise<void> {
  const body = { topics: topics.map(onWire), timeoutMs: requests.timeoutMs, validateOnly }
  const request = { to: 'controller', api: createTopicsApi, body, isChange: true } as const
  return ask(requests, request, (response) => {
    for (const { name, errorCode, errorMessage } of response.topics) {
      if (errorCode !== TOPIC_ALREADY_EXISTS) check(errorCode, `topic ${name}: ${errorMessage}`)
    }
  })
}

/** Raises a partition's log start offset. */
export function deleteBefore(
  requests: AdminRequests,
  name: string,
  partitionIndex: number,
  offset: number,
): Promise<void> {
  const topics = [{ name, partitions: [{ partitionIndex, offset }] }]
  const body = { topics, timeoutMs: requests.timeoutMs }
  return requests.retried(async () => {
    const nodeId = (await requests.leaders(name))[partitionIndex] ?? -1
    if (nodeId < 0) check(LEADER_NOT_AVAILABLE, `topic ${name}`)
    const response = await requests.send({ to: { nodeId }, api: deleteRecords, body })
    succeeded(response.topics[0]?.partitions[0], `partition ${name}:${partitionIndex}`)
  })
}

/** A retry names the topic by its ID, because another topic may have taken the name by then. */
export async function deleteTopic(requests: AdminRequests, name: string): Promise<TopicChange> {
  const { timeoutMs } = requests
  const topicId = (await topicBefore(requests, name))?.topicId ?? ZERO_UUID
  let attempts = 0
  const body = (version: number) => {
    if (version < TOPICS_SINCE) return { topicNames: [name], timeoutMs }
    const isById = ++attempts > 1 && topicId !== ZERO_UUID
    return { topics: [isById ? { name: null, topicId } : { name, topicId: ZERO_UUID }], timeoutMs }
  }
  await askOnce(
    requests,
    { to: 'controller', api: deleteTopics, body },
    ({ responses: [one] }) => {
      if (one?.errorCode !== UNKNOWN_TOPIC_ID) found(one, name)
    },
    ifMissing(UNKNOWN_TOPIC_OR_PARTITION),
  )
  return { name, oldId: topicId, newId: ZERO_UUID }
}

/** The settings that a topic is about to get. A null value resets its setting. */
type PlannedConfigs = Readonly<Record<string, string | null>>

const COPY_FLAGS = ['--from-beginning', '--exit', '-o', 'json']

/** Throws UserError if the rows of a topic or the state of a stream application pin its keys. */
async function checkCanGrow(
  requests: AdminRequests,
  topic: string,
  count: number,
  planned: PlannedConfigs,
): Promise<void> {
  await checkNoAppIsPinned(requests, topic)
  const configs = await readConfigs(requests, { topic }).catch(unlessDenied)
  const policy = planned['cleanup.policy'] ?? configs?.get('cleanup.policy')?.value
  if (!policy?.includes('compact')) return
  if ((await lookUpRanges(requests, topic)).every(({ earliest, latest }) => earliest === latest))
    return
  const own = [...(configs ?? [])].flatMap(([name, { value, isOverride }]) =>
    isOverride ? [[name, value] as const] : [],
  )
  const settings = Object.entries({
    ...Object.fromEntries(own),
    ...planned,
    'cleanup.policy': policy,
  }).flatMap(([name, value]) => (value === null ? [] : `${name}=${value}`))
  const { length } = (await describeTopic(requests, topic)).partitions[0]!.replicas
  const shape = ['--partitions', count, '--replicas', length, '--config', ...settings]
  const copy = `${topic}-v2`
  // The producers will follow the copy, so a guess would leave their rows in two partitions.
  const placing = await keyPlacementOf(requests, topic, { advice: '' }).then(
    ({ partitioner, isProven }) => (isProven ? ['--partitioner', partitioner] : []),
    (error: unknown) => (error instanceof UserError ? [] : Promise.reject(error)),
  )
  const unknown =
    '. Its keys do not show how they are placed, so first add the --partitioner of its ' +
    `producers to the last command: ${PARTITIONER_NAMES.join(', ')}`
  throw conflict(
    `In the compacted topic ${topic}, a key that moves to another partition would keep its old ` +
      'row, even after a tombstone. Stop its producers, and copy the rows to a new topic with ' +
      `\`${commandOf('npx odradek topic create', [copy], shape)} && ` +
      `${commandOf('npx odradek consume', [topic], COPY_FLAGS)} | ` +
      `${commandOf('npx odradek produce', [copy], ['--repartition', ...placing])}\`` +
      (placing.length === 0 ? unknown : ''),
  )
}

/** Raises the number of partitions to `count`, if `checkCanGrow` allows it. */
export async function growTopic(
  requests: AdminRequests,
  name: string,
  count: number,
  validateOnly = false,
  planned: PlannedConfigs = {},
): Promise<void> {
  await addPartitions(requests, name, count, validateOnly, () =>
    checkCanGrow(requests, name, count, planned),
  )
}

/** Works like `growTopic`, for a copy that takes over the partitions of its original. */
export function growCopy(requests: AdminRequests, name: string, count: number): Promise<void> {
  return addPartitions(requests, name, count, false, () => checkNoAppIsPinned(requests, name))
}

async function addPartitions(
  requests: AdminRequests,
  name: string,
  count: number,
  validateOnly: boolean,
  checkFirst: () => Promise<void>,
): Promise<void> {
  const topics = [{ name, count, assignments: null }]
  const body = { topics, timeoutMs: requests.timeoutMs, validateOnly }
  const wasGrown = ((await topicBefore(requests, name))?.partitions.length ?? 0) >= count
  if (!wasGrown) await checkFirst()
  return askOnce(
    requests,
    { to: 'controller', api: createPartitions, body },
    ({ results }) => void found(results[0], name),
    async (rejection) => {
      if (validateOnly || wasGrown || rejection.code !== INVALID_PARTITIONS) throw rejection
      await untilLed(requests, name, count)
      if ((await describeTopic(requests, name)).partitions.length !== count) throw rejection
    },
  )
}

/** Looks at a topic before a change, so that a retry can tell its own effect from an older one. */
function topicBefore(requests: AdminRequests, name: string) {
  return readMetadata(requests, [name]).then(
    ({ topics }) => topics[0],
    () => undefined,
  )
}

/** Returns the brokers and these topics, or all topics for null. It makes one attempt. */
export function readMetadata(requests: AdminRequests, names: readonly string[] | null) {
  const body = { topics: names?.map((name) => ({ name })) ?? null, allowAutoTopicCreation: false }
  return requests.send({ to: 'any', api: metadata, body })
}

/** Returns the names of the topics that are not internal, sorted. */
export async function listTopics(requests: AdminRequests): Promise<string[]> {
  const { topics } = await requests.retried(() => readMetadata(requests, null))
  return topics
    .flatMap(({ name, isInternal }) => (name === null || isInternal ? [] : [name]))
    .sort()
}

export async function describeTopic(
  requests: AdminRequests,
  name: string,
): Promise<TopicDescription> {
  const topic = await requests.retried(async () => {
    return found((await readMetadata(requests, [name])).topics[0], name)
  })
  const partitions = topic.partitions.map((one) => ({
    partition: one.partitionIndex,
    leader: one.leaderId < 0 ? null : one.leaderId,
    replicas: [...one.replicaNodes],
    isr: [...one.isrNodes],
  }))
  return {
    name,
    id: topic.topicId,
    partitions: partitions.sort((a, b) => a.partition - b.partition),
  }
}

/** Returns false if one node does not know the topic, which may have been created a moment ago. */
export function topicExists(requests: AdminRequests, name: string): Promise<boolean> {
  return describeTopic(requests, name).then(
    () => true,
    (error) => (hasCode(error, [UNKNOWN_TOPIC_OR_PARTITION]) ? false : Promise.reject(error)),
  )
}

/**
 * Waits until no reachable broker has a deleted topic under these names. The controller confirms a
 * deletion first, and until a broker has applied it, it acknowledges writes to the old log.
 */
export async function untilDropped(requests: AdminRequests, changes: readonly TopicChange[]) {
  if (changes.length === 0) return
  const body = { topics: changes.map(({ name }) => ({ name })), allowAutoTopicCreation: false }
  const readIds = ({ nodeId }: { readonly nodeId: number }) =>
    requests.send({ to: { nodeId }, api: metadata, body, timeoutMs: DROPPED_TIMEOUT_MS }).then(
      ({ topics }) => [{ nodeId, ids: new Map(topics.map((one) => [one.name, one.topicId])) }],
      (error) => (requests.isTemporary(error) ? [] : Promise.reject(error)),
    )
  await requests.retried(async () => {
    const { brokers } = await readMetadata(requests, [])
    const views = (await Promise.all(brokers.map(readIds))).flat()
    for (const { name, oldId, newId } of changes) {
      for (const { nodeId, ids } of views) {
        const id = ids.get(name) ?? ZERO_UUID
        if (id === ZERO_UUID || id === newId) continue
        // An unknown ID that all brokers have is that of a topic which has been created since.
        if (id !== oldId && views.every((view) => view.ids.get(name) === id)) continue
        const problem =
          oldId === ZERO_UUID && newId === ZERO_UUID
            ? `broker ${nodeId} and another broker disagree about topic ${name}; one is lagging`
            : `broker ${nodeId} still has a deleted topic named ${name}`
        check(REQUEST_TIMED_OUT, problem)
      }
    }
  })
}

/** Waits until a new or grown topic has `count` partitions, all with leaders. */
export function untilLed(requests: AdminRequests, name: string, count = 1): Promise<void> {
  return requests.retried(async () => {
    const code = (await readMetadata(requests, [name])).topics[0]?.errorCode
    // A principal that may create a topic is not always allowed to describe it.
    if (code === TOPIC_AUTHORIZATION_FAILED) return
    if (code === UNKNOWN_TOPIC_OR_PARTITION) check(LEADER_NOT_AVAILABLE, `topic ${name}`)
    const leaders = await requests.leaders(name).catch((error) => {
      return hasCode(error, [UNKNOWN_TOPIC_OR_PARTITION]) ? [] : Promise.reject(error)
    })
    if (leaders.length < count || leaders.some((leader) => leader < 0))
      check(LEADER_NOT_AVAILABLE, `topic ${name}`)
  })
}
