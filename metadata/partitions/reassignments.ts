/**
 * Partition reassignment (KIP-455). New replicas are added first, and the old ones are removed once
 * all target replicas are in sync; partition-change.ts does that in the same record as the ISR
 * change. A cancellation is a reassignment back to the original replicas, under the same rule.
 */
import type {
  AlterPartitionReassignmentsRequest,
  AlterPartitionReassignmentsResponse,
} from '../../kafka/api/45-alter-partition-reassignments.ts'
import type {
  ListPartitionReassignmentsRequest,
  ListPartitionReassignmentsResponse,
} from '../../kafka/api/46-list-partition-reassignments.ts'
import {
  INVALID_REPLICA_ASSIGNMENT,
  INVALID_REPLICATION_FACTOR,
  INVALID_REQUEST,
  NO_REASSIGNMENT_IN_PROGRESS,
  NONE,
  UNKNOWN_TOPIC_OR_PARTITION,
} from '../../wire/errors.ts'
import type { Decision, View } from '../controller/decision.ts'
import { isActive, type MetadataImage, type PartitionImage } from '../image/image.ts'
import type { MetadataRecord } from '../image/records.ts'
import { PARTITIONS_PER_REQUEST_MAX, type Refusal } from '../topics/topic-plan.ts'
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
  const answered = new Set<string>()
  const responses = [...request.topics].map(({ name, partitions }) => ({
    name,
    partitions: [...partitions].map(({ partitionIndex, replicas }) => {
      const key = `${name}/${partitionIndex}`
      const refusal = answered.has(key)
        ? { error: INVALID_REQUEST, message: 'The partition occurs twice in the request.' }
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
      answered.add(key)
      return {
        partitionIndex,
        errorCode: refusal?.error ?? NONE,
        errorMessage: refusal?.message ?? null,
      }
    }),
  }))
  return {
    records,
    answer: {
      allowReplicationFactorChange: request.allowReplicationFactorChange,
      errorCode: NONE,
      errorMessage: null,
      responses,
    },
  }
}

interface Asked {
  readonly image: MetadataImage
  readonly rules: ClusterRules
  readonly name: string
  readonly partitionIndex: number
  readonly replicas: readonly number[] | null
  readonly mayResize: boolean
}

function reassign(asked: Asked, records: MetadataRecord[]): Refusal | undefined {
  const { image, rules, name, partitionIndex, replicas, mayResize } = asked
  const topic = image.topics.get(name)
  const before = topic?.partitions[partitionIndex]
  if (topic === undefined || before === undefined) {
    const message =
      topic === undefined
        ? `There is no topic ${name}.`
        : `There is no partition ${name}-${partitionIndex}.`
    return { error: UNKNOWN_TOPIC_OR_PARTITION, message }
  }
  if (records.length >= PARTITIONS_PER_REQUEST_MAX) {
    return { error: INVALID_REQUEST, message: 'Too many partitions for one request.' }
  }
  const ofTopic = rules.of(name)
  const target =
    replicas === null
      ? cancelled(before, ofTopic)
      : (faultOf(replicas, before, image, mayResize) ?? { wanted: replicas })
  if ('error' in target) return target
  const record = changePartition(topic.id, before, target, ofTopic)
  if (record !== undefined) records.push(record)
  return undefined
}

function cancelled(before: PartitionImage, rules: PartitionRules): PartitionTarget | Refusal {
  const { addingReplicas, removingReplicas, isr, eligibleLeaderReplicas } = before
  if (addingReplicas.length === 0 && removingReplicas.length === 0) {
    return {
      error: NO_REASSIGNMENT_IN_PROGRESS,
      message: 'The partition is not being moved.',
    }
  }
  const wanted = settledReplicas(before)
  const hasAll = wanted.some((id) => isr.includes(id) || eligibleLeaderReplicas.includes(id))
  // Mutation test: cancel-without-complete
  if (!hasAll && !rules.isUncleanAllowed) {
    const message =
      'Unable to revert the partition assignment: it would require an unclean leader election, ' +
      'since none of the replicas before it has all records. ' +
      `A move to ${wanted.join(',')} copies them first.`
    return { error: INVALID_REPLICA_ASSIGNMENT, message }
  }
  return { wanted, isCancel: true }
}

function faultOf(
  wanted: readonly number[],
  before: PartitionImage,
  image: MetadataImage,
  mayResize: boolean,
): Refusal | undefined {
  const refused = (message: string) => ({ error: INVALID_REPLICA_ASSIGNMENT, message })
  if (wanted.length === 0) {
    return refused('A partition needs at least one replica.')
  }
  const seen = new Set<number>()
  for (const id of [...wanted].sort((one, other) => one - other)) {
    if (id < 0) {
      return refused(`The manual partition assignment includes an invalid broker ID ${id}.`)
    }
    if (seen.has(id)) {
      return refused(`Broker ${id} is named twice: it holds one replica.`)
    }
    seen.add(id)
    if (!image.brokers.has(id)) {
      return refused(`There is no broker ${id}.`)
    }
  }
  const size = wantedReplicas(before).length
  if (!mayResize && wanted.length !== size) {
    const message = `The partition has ${size} replicas, and would have ${wanted.length}`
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

/** Returns the brokers left holding a partition whose reassignment would complete immediately. */
export function remainingNodes(
  image: MetadataImage,
  request: AlterPartitionReassignmentsRequest,
): number[] {
  const nodes = new Set<number>()
  for (const { name, partitions } of request.topics) {
    for (const { partitionIndex, replicas } of partitions) {
      const partition = image.topics.get(name)?.partitions[partitionIndex]
      if (partition === undefined) continue
      const wanted = replicas ?? settledReplicas(partition)
      const isFewer = wanted.length < partition.replicas.length
      if (!isFewer || !wanted.every((id) => partition.isr.includes(id))) continue
      for (const id of wanted) nodes.add(id)
    }
  }
  return [...nodes]
}
