/**
 * Partition reassignment (KIP-455). New replicas are added first, and the old ones are removed once
 * all target replicas are in sync; partition-change.ts does that in the same record as the ISR
 * change. A cancellation is a reassignment back to the original replicas, under the same rule.
 */

import {
  INVALID_REPLICA_ASSIGNMENT,
  INVALID_REPLICATION_FACTOR,
  INVALID_REQUEST,
  NO_REASSIGNMENT_IN_PROGRESS,
  NONE,
  UNKNOWN_TOPIC_OR_PARTITION,
} from '../../../base/wire/errors.ts'
import type {
  AlterPartitionReassignmentsRequest,
  AlterPartitionReassignmentsResponse,
} from '../../../base/wire/messages/45-alter-partition-reassignments.ts'
import type {
  ListPartitionReassignmentsRequest,
  ListPartitionReassignmentsResponse,
} from '../../../base/wire/messages/46-list-partition-reassignments.ts'
import type { Refused } from '../../config/alter.ts'
import type { Decision, View } from '../controller/decision.ts'
import { isActive, type MetadataImage, type PartitionImage } from '../image/image.ts'
import type { MetadataRecord } from '../image/records.ts'
import { PARTITIONS_PER_REQUEST_MAX } from '../topics/topic-plan.ts'
import { ClusterRules } from './cluster-rules.ts'
import {
  awaitedReplicas,
  changePartition,
  type PartitionRules,
  type PartitionTarget,
  settledReplicas,
  wantedReplicas,
} from './partition-change.ts'

export function decideReassignments(
  view: View,
  request: AlterPartitionReassignmentsRequest,
): Decision<AlterPartitionReassignmentsResponse> {
  const { image } = view
  const rules = new ClusterRules(image, view.settings)
  const records: MetadataRecord[] = []
  const handled = new Set<string>()
  const responses = [...request.topics].map(({ name, partitions }) => ({
    name,
    partitions: [...partitions].map(({ partitionIndex, replicas }) => {
      const key = `${name}/${partitionIndex}`
      const rejection = handled.has(key)
        ? {
            error: INVALID_REQUEST,
            message: `Partition ${name}-${partitionIndex} appears more than once in the request.`,
          }
        : reassign(
            {
              image,
              rules,
              name,
              partitionIndex,
              replicas: replicas === null ? null : [...replicas],
              mayResize: request.allowReplicationFactorChange,
            },
            records,
          )
      handled.add(key)
      return {
        partitionIndex,
        errorCode: rejection?.error ?? NONE,
        errorMessage: rejection?.message ?? null,
      }
    }),
  }))
  return {
    records,
    result: {
      allowReplicationFactorChange: request.allowReplicationFactorChange,
      errorCode: NONE,
      errorMessage: null,
      responses,
    },
  }
}

interface Requested {
  readonly image: MetadataImage
  readonly rules: ClusterRules
  readonly name: string
  readonly partitionIndex: number
  readonly replicas: readonly number[] | null
  readonly mayResize: boolean
}

function reassign(requested: Requested, records: MetadataRecord[]): Refused | undefined {
  const { image, rules, name, partitionIndex, replicas, mayResize } = requested
  const topic = image.topics.get(name)
  const before = topic?.partitions[partitionIndex]
  if (topic === undefined || before === undefined) {
    const message =
      topic === undefined
        ? `Unable to find a topic named ${name}.`
        : `Unable to find partition ${name}:${partitionIndex}.`
    return { error: UNKNOWN_TOPIC_OR_PARTITION, message }
  }
  if (records.length >= PARTITIONS_PER_REQUEST_MAX) {
    return {
      error: INVALID_REQUEST,
      message: `Cannot reassign more than ${PARTITIONS_PER_REQUEST_MAX} partitions in one request.`,
    }
  }
  const ofTopic = rules.of(name)
  const target =
    replicas === null
      ? cancellation(before, ofTopic)
      : (validateAssignment(replicas, before, image, mayResize) ?? { wanted: replicas })
  if ('error' in target) return target
  const record = changePartition(topic.id, before, target, ofTopic)
  if (record !== undefined) records.push(record)
  return undefined
}

/** Returns the change that reverts a partition's reassignment, or the reason why there is none. */
export function cancellation(
  before: PartitionImage,
  rules: PartitionRules,
): PartitionTarget | Refused {
  const { addingReplicas, removingReplicas, isr, eligibleLeaderReplicas } = before
  if (addingReplicas.length === 0 && removingReplicas.length === 0) {
    return {
      error: NO_REASSIGNMENT_IN_PROGRESS,
      message: 'No partition reassignment is in progress.',
    }
  }
  const wanted = settledReplicas(before)
  const hasAll = wanted.some((id) => isr.includes(id) || eligibleLeaderReplicas.includes(id))
  // Mutation test: cancel-without-complete
  if (!hasAll && !rules.isUncleanAllowed) {
    const message =
      'Unable to revert the partition assignment: it would require an unclean leader election, ' +
      'because none of the original replicas has all records. Reassign the partition to ' +
      `${wanted.join(',')} instead, which copies the records first.`
    return { error: INVALID_REPLICA_ASSIGNMENT, message }
  }
  return { wanted, isCancel: true }
}

export function validateAssignment(
  wanted: readonly number[],
  before: PartitionImage,
  image: MetadataImage,
  mayResize: boolean,
): Refused | undefined {
  const rejected = (message: string) => ({ error: INVALID_REPLICA_ASSIGNMENT, message })
  if (wanted.length === 0) {
    return rejected('The manual partition assignment includes an empty replica list.')
  }
  const seen = new Set<number>()
  for (const id of [...wanted].sort((one, other) => one - other)) {
    if (id < 0) {
      return rejected(`The manual partition assignment includes an invalid broker ID ${id}.`)
    }
    if (seen.has(id)) {
      return rejected(`The manual partition assignment includes the broker ${id} more than once.`)
    }
    seen.add(id)
    if (!image.brokers.has(id)) {
      return rejected(
        `The manual partition assignment includes broker ${id}, but no such broker is registered.`,
      )
    }
  }
  const size = wantedReplicas(before).length
  if (!mayResize && wanted.length !== size) {
    const message =
      `The replication factor is changed from ${size} to ${wanted.length}, which the request ` +
      'does not allow.'
    return { error: INVALID_REPLICATION_FACTOR, message }
  }
  return undefined
}

/** Returns the inactive brokers that this request's reassignments are waiting for. */
export function absentNodes(
  image: MetadataImage,
  { topics }: AlterPartitionReassignmentsRequest,
): number[] {
  const absent = new Set<number>()
  for (const { name, partitions } of topics) {
    for (const { partitionIndex } of partitions) {
      const partition = image.topics.get(name)?.partitions[partitionIndex]
      if (partition === undefined) continue
      for (const id of awaitedReplicas(partition)) if (!isActive(image, id)) absent.add(id)
    }
  }
  return [...absent].sort((one, other) => one - other)
}

/** Lists the reassignments in progress. */
export function listReassignments(
  image: MetadataImage,
  request: ListPartitionReassignmentsRequest,
): ListPartitionReassignmentsResponse {
  const topics: ListPartitionReassignmentsResponse['topics'][number][] = []
  const wanted =
    request.topics === null
      ? [...image.topics.values()].map(({ name }) => ({ name, indexes: undefined }))
      : [...request.topics].map(({ name, partitionIndexes }) => ({
          name,
          indexes: new Set(partitionIndexes),
        }))
  for (const { name, indexes } of wanted) {
    const partitions = (image.topics.get(name)?.partitions ?? []).filter(
      ({ index, addingReplicas, removingReplicas }) =>
        addingReplicas.length + removingReplicas.length > 0 && indexes?.has(index) !== false,
    )
    if (partitions.length === 0) continue
    topics.push({
      name,
      partitions: partitions.map((partition) => ({
        partitionIndex: partition.index,
        replicas: partition.replicas,
        addingReplicas: partition.addingReplicas.filter(
          (id) => !partition.removingReplicas.includes(id),
        ),
        removingReplicas: partition.removingReplicas,
      })),
    })
  }
  return { errorCode: NONE, errorMessage: null, topics }
}

/**
 * Returns the target brokers of the reassignments that would complete immediately because they only
 * remove replicas and all remaining ones are in sync.
 */
export function remainingNodes(
  image: MetadataImage,
  request: AlterPartitionReassignmentsRequest,
): number[] {
  const nodes = new Set<number>()
  for (const { name, partitions } of request.topics) {
    for (const { partitionIndex, replicas } of partitions) {
      const partition = image.topics.get(name)?.partitions[partitionIndex]
      if (partition === undefined) continue
      for (const id of remainingAfter(partition, replicas ?? settledReplicas(partition)))
        nodes.add(id)
    }
  }
  return [...nodes]
}

/** Like `remainingNodes`, for one partition. */
export function remainingAfter(
  { replicas, isr }: PartitionImage,
  wanted: readonly number[],
): readonly number[] {
  return wanted.length < replicas.length && wanted.every((id) => isr.includes(id)) ? wanted : []
}
