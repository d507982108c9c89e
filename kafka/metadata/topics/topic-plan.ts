/** Validates and plans a new topic: its name, partition count, replica placement and settings. */

import type { Random } from '../../../base/random.ts'
import {
  INVALID_PARTITIONS,
  INVALID_REPLICA_ASSIGNMENT,
  INVALID_REPLICATION_FACTOR,
  INVALID_REQUEST,
  NOT_ENOUGH_REPLICAS,
  POLICY_VIOLATION,
  TOPIC_ALREADY_EXISTS,
} from '../../../base/wire/errors.ts'
import type { CreateTopicsRequest } from '../../../base/wire/messages/19-create-topics.ts'
import { isInternalTopic } from '../../../base/wire/topic-names.ts'
import { checkInternalTopic, checkNewTopicConfigs, type Refused } from '../../config/alter.ts'
import { type DescribedSetting, describeTopic } from '../../config/describe.ts'
import type { View } from '../controller/decision.ts'
import { isActive, type MetadataImage, RESOURCE } from '../image/image.ts'
import { type MetadataRecord, NO_LEADER } from '../image/records.ts'
import { directoryOn } from '../partitions/cluster-rules.ts'
import { dedicatedNodes } from '../placement/cluster-layout.ts'
import type { Layout } from '../placement/layout.ts'
import { type PlacementRequest, placePartitions } from '../placement/planner.ts'
import { DEFAULT_REPLICAS, defaultReplicas } from './default-replicas.ts'
import { checkCollision, checkTopicName, type LowerCaseNames } from './topic-names.ts'

export type NewTopic = CreateTopicsRequest['topics'][number]

/** Replicas by partition, the preferred leader first. */
export type Assignments = readonly (readonly number[])[]

export interface TopicPlan {
  readonly assignments: Assignments
  readonly configs: readonly MetadataRecord[]
  readonly described: readonly DescribedSetting[]
}

/** The inputs for planning the topics of one request. */
export interface PlanContext extends Pick<View, 'image' | 'settings' | 'voterIds'> {
  readonly random: Random
  /** The load of the nodes, including the topics created earlier in the same decision. */
  layout(): Layout
  /** Topics created earlier in the same decision, keyed by normalized name. */
  readonly planned: ReadonlyMap<string, string>
  /** Undefined if the file system is case-sensitive. */
  readonly lowerCase: LowerCaseNames | undefined
  /** Number of partitions that this request may still create. */
  readonly partitionsLeft: number
  /** Caches config descriptions by overrides, since many topics in a request use the same ones. */
  readonly described: Map<string, readonly DescribedSetting[]>
}

/** Limited as in Kafka, because a request must fit in one metadata batch. */
export const PARTITIONS_PER_REQUEST_MAX = 10_000

const TOO_MANY: Refused = {
  error: POLICY_VIOLATION,
  message:
    'Excessively large number of partitions per request; the ' +
    `limit is ${PARTITIONS_PER_REQUEST_MAX}.`,
}

export function planTopic(topic: NewTopic, context: PlanContext): TopicPlan | Refused {
  const { image, planned, settings, lowerCase } = context
  const rejected =
    checkTopicName(topic.name) ??
    checkIsNew(topic.name, image) ??
    checkCollision(
      topic.name,
      (normalized) => planned.get(normalized) ?? image.normalizedNames.get(normalized),
    ) ??
    lowerCase?.check(topic.name)
  if (rejected !== undefined) return rejected
  const overrides = checkNewTopicConfigs([...topic.configs], settings)
  if ('error' in overrides) return overrides
  const misplaced = isInternalTopic(topic.name) ? checkInternalTopic(overrides) : undefined
  if (misplaced !== undefined) return misplaced
  const assignments =
    topic.assignments.length > 0 ? manualAssignments(topic, image) : placed(topic, context)
  if ('error' in assignments) return assignments
  if (assignments.length > context.partitionsLeft) return TOO_MANY
  return {
    assignments,
    configs: [...overrides].map(([name, value]) => ({
      type: 'ConfigRecord' as const,
      resourceType: RESOURCE.topic,
      resourceName: topic.name,
      name,
      value,
    })),
    described: describedOnce(overrides, context),
  }
}

function describedOnce(
  overrides: ReadonlyMap<string, string>,
  { described, settings }: PlanContext,
): readonly DescribedSetting[] {
  const key = JSON.stringify([...overrides])
  const rows = described.getOrInsertComputed(key, () => describeTopic(overrides, settings, null))
  return rows
}

function checkIsNew(name: string, image: MetadataImage): Refused | undefined {
  if (!image.topics.has(name)) return undefined
  return { error: TOPIC_ALREADY_EXISTS, message: `Topic '${name}' already exists.` }
}

/** Assigns replicas automatically. A count of -1 selects the broker's default. */
function placed(topic: NewTopic, context: PlanContext): Assignments | Refused {
  const { image, settings, voterIds, random } = context
  if (topic.replicationFactor === 0 || topic.replicationFactor < -1) {
    const message = 'Replication factor must be larger than 0, or -1 to use the default value.'
    return { error: INVALID_REPLICATION_FACTOR, message }
  }
  if (topic.numPartitions === 0 || topic.numPartitions < -1) {
    const message = 'Number of partitions must be larger than 0, or -1 to use the default value.'
    return { error: INVALID_PARTITIONS, message }
  }
  const count = topic.numPartitions === -1 ? settings.number('num.partitions') : topic.numPartitions
  if (count > context.partitionsLeft) return TOO_MANY
  const isDefault = topic.replicationFactor === -1
  const replicationFactor = isDefault ? defaultReplicas(context) : topic.replicationFactor
  if (isDefault && !settings.isSet(DEFAULT_REPLICAS) && image.brokers.size < replicationFactor) {
    const missing = voterIds.filter((id) => !image.brokers.has(id)).map((id) => `node ${id}`)
    const message =
      `Topic '${topic.name}' needs ${replicationFactor} replica(s), but not all voters have ` +
      `registered yet. Start ${missing.join(' and ')}, or give the topic a replication factor.`
    return { error: NOT_ENOUGH_REPLICAS, message }
  }
  return placeOn(context.layout(), { count, replicationFactor, existing: [], random })
}

/** Chooses the replicas of new partitions. */
export function placeOn(layout: Layout, request: PlacementRequest): Assignments | Refused {
  const assignments = placePartitions(layout, request)
  if (typeof assignments !== 'string') return assignments
  return { error: INVALID_REPLICATION_FACTOR, message: assignments }
}

function manualAssignments(topic: NewTopic, image: MetadataImage): Assignments | Refused {
  const specified = 'A manual partition assignment was specified, but '
  if (topic.replicationFactor !== -1) {
    const message = `${specified}replication factor was not set to -1.`
    return { error: INVALID_REQUEST, message }
  }
  if (topic.numPartitions !== -1) {
    return { error: INVALID_REQUEST, message: `${specified}numPartitions was not set to -1.` }
  }
  const assignments = new Map<number, readonly number[]>()
  for (const { partitionIndex, brokerIds } of topic.assignments) {
    if (assignments.has(partitionIndex)) {
      const message = `Found multiple manual partition assignments for partition ${partitionIndex}`
      return { error: INVALID_REPLICA_ASSIGNMENT, message }
    }
    assignments.set(partitionIndex, [...brokerIds])
  }
  const inOrder: (readonly number[])[] = []
  for (let index = 0; index < assignments.size; index++) {
    const replicas = assignments.get(index)
    if (replicas === undefined) {
      const message = 'partitions should be a consecutive 0-based integer sequence'
      return { error: INVALID_REPLICA_ASSIGNMENT, message }
    }
    inOrder.push(replicas)
  }
  return checkAssignments(inOrder, inOrder[0]!.length, 0, image) ?? inOrder
}

/** Validates a manual assignment for the partitions starting at index `first`. */
export function checkAssignments(
  assignments: Assignments,
  replicationFactor: number,
  first: number,
  image: MetadataImage,
): Refused | undefined {
  const rejected = (message: string) => ({ error: INVALID_REPLICA_ASSIGNMENT, message })
  const includes = 'The manual partition assignment includes'
  for (const [at, replicas] of assignments.entries()) {
    if (replicas.length === 0) return rejected(`${includes} an empty replica list.`)
    const seen = new Set<number>()
    for (const id of [...replicas].sort((one, other) => one - other)) {
      if (!image.brokers.has(id)) {
        return rejected(`${includes} broker ${id}, but no such broker is registered.`)
      }
      if (seen.has(id)) return rejected(`${includes} the broker ${id} more than once.`)
      seen.add(id)
    }
    if (replicas.length !== replicationFactor) {
      return rejected(
        `${includes} a partition with ${replicas.length} replica(s), but this is not ` +
          `consistent with previous partitions, which have ${replicationFactor} replica(s).`,
      )
    }
    if (!replicas.some((id) => isActive(image, id))) {
      return rejected(
        'All brokers specified in the manual partition assignment for partition ' +
          `${first + at} are fenced or in controlled shutdown.`,
      )
    }
  }
  return undefined
}

/** Returns the records for new partitions starting at index `first`. */
export function partitionRecords(
  topicId: string,
  first: number,
  assignments: Assignments,
  { image, settings }: Pick<View, 'image' | 'settings'>,
): MetadataRecord[] {
  const dedicated = dedicatedNodes(image, settings)
  return assignments.map((replicas, at) => {
    const isr = replicas.filter((id) => isActive(image, id))
    return {
      type: 'PartitionRecord' as const,
      partitionId: first + at,
      topicId,
      replicas: [...replicas],
      isr,
      removingReplicas: [],
      addingReplicas: [],
      leader: isr.find((id) => !dedicated.has(id)) ?? isr[0] ?? NO_LEADER,
      leaderRecoveryState: 0,
      leaderEpoch: 0,
      partitionEpoch: 0,
      directories: replicas.map((id) => directoryOn(image.brokers.get(id))),
      eligibleLeaderReplicas: null,
      lastKnownElr: null,
    }
  })
}
