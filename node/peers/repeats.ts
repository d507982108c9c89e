/**
 * Corrects the response to a retried request. If the first attempt succeeded but its response was
 * lost, the retry fails with an error such as TOPIC_ALREADY_EXISTS. The image from before the first
 * attempt reveals this: for example, if a topic did not exist then and now matches the request, the
 * client is told that it was created.
 */

import {
  BROKER_ID_NOT_REGISTERED,
  INVALID_PARTITIONS,
  TOPIC_ALREADY_EXISTS,
  UNKNOWN_TOPIC_ID,
  UNKNOWN_TOPIC_OR_PARTITION,
} from '../../base/wire/errors.ts'
import type {
  CreateTopicsRequest,
  CreateTopicsResponse,
} from '../../base/wire/messages/19-create-topics.ts'
import type {
  DeleteTopicsRequest,
  DeleteTopicsResponse,
} from '../../base/wire/messages/20-delete-topics.ts'
import type {
  CreatePartitionsRequest,
  CreatePartitionsResponse,
} from '../../base/wire/messages/37-create-partitions.ts'
import type {
  UnregisterBrokerRequest,
  UnregisterBrokerResponse,
} from '../../base/wire/messages/64-unregister-broker.ts'
import type { Infer, Struct, Written } from '../../base/wire/schema.ts'
import { createTopics } from '../../kafka/api/19-create-topics.ts'
import { deleteTopics } from '../../kafka/api/20-delete-topics.ts'
import { createPartitions } from '../../kafka/api/37-create-partitions.ts'
import { unregisterBroker } from '../../kafka/api/64-unregister-broker.ts'
import type { Api } from '../../kafka/api/define.ts'
import { type MetadataImage, topicById } from '../../kafka/metadata/image/image.ts'

export interface Images {
  readonly before: MetadataImage
  readonly after: MetadataImage
}

type Amend = (images: Images, request: unknown, response: unknown) => unknown

/** Keyed by API key. All other requests return the same response when retried. */
const AMENDS: ReadonlyMap<number, Amend> = new Map([
  [createTopics.key, amendCreateTopics as Amend],
  [deleteTopics.key, amendDeleteTopics as Amend],
  [createPartitions.key, amendCreatePartitions as Amend],
  [unregisterBroker.key, amendUnregisterBroker as Amend],
])

/** Returns the corrected response to a retried request. */
export function amended<Q extends Struct, S extends Struct>(
  { key }: Api<Q, S>,
  images: Images,
  request: Infer<Q>,
  response: Written<S>,
): Written<S> {
  const amend = AMENDS.get(key)
  return amend === undefined ? response : (amend(images, request, response) as Written<S>)
}

/**
 * Indexes a request's topics, of which there may be thousands. Duplicate names do not matter,
 * because their error is never corrected.
 */
function byName<T extends { readonly name: string }>(topics: readonly T[]): Map<string, T> {
  return new Map(topics.map((topic) => [topic.name, topic]))
}

function amendCreateTopics(
  { before, after }: Images,
  request: CreateTopicsRequest,
  response: CreateTopicsResponse,
): CreateTopicsResponse {
  if (request.validateOnly) return response
  const requested = byName(request.topics)
  const topics = response.topics.map((result) => {
    const topic = after.topics.get(result.name)
    const wanted = requested.get(result.name)
    if (result.errorCode !== TOPIC_ALREADY_EXISTS || topic === undefined) return result
    if (wanted === undefined || before.topics.get(result.name) !== undefined) return result
    const { length } = topic.partitions
    const wantedCount = wanted.assignments.length > 0 ? wanted.assignments.length : -1
    const isAsWanted = [-1, length].includes(Math.max(wanted.numPartitions, wantedCount))
    if (!isAsWanted) return result
    return {
      ...result,
      topicId: topic.id,
      errorCode: 0,
      errorMessage: null,
      numPartitions: length,
      replicationFactor: topic.partitions[0]?.replicas.length ?? -1,
    }
  })
  return { ...response, topics }
}

function amendDeleteTopics(
  { before, after }: Images,
  request: DeleteTopicsRequest,
  response: DeleteTopicsResponse,
): DeleteTopicsResponse {
  const responses = response.responses.map((result, index) => {
    const isUnknown = [UNKNOWN_TOPIC_OR_PARTITION, UNKNOWN_TOPIC_ID].includes(result.errorCode)
    const wanted = request.topics[index]
    if (!isUnknown || wanted === undefined) return result
    const topic =
      wanted.name === null ? topicById(before, wanted.topicId) : before.topics.get(wanted.name)
    if (topic === undefined || topicById(after, topic.id) !== undefined) return result
    return { name: topic.name, topicId: topic.id, errorCode: 0, errorMessage: null }
  })
  return { ...response, responses }
}

function amendCreatePartitions(
  { before, after }: Images,
  request: CreatePartitionsRequest,
  response: CreatePartitionsResponse,
): CreatePartitionsResponse {
  if (request.validateOnly) return response
  const requested = byName(request.topics)
  const results = response.results.map((result) => {
    if (result.errorCode !== INVALID_PARTITIONS) return result
    const wanted = requested.get(result.name)
    const countBefore = before.topics.get(result.name)?.partitions.length ?? 0
    const countAfter = after.topics.get(result.name)?.partitions.length ?? 0
    if (wanted?.count !== countAfter || countBefore >= countAfter) return result
    return { name: result.name, errorCode: 0, errorMessage: null }
  })
  return { ...response, results }
}

function amendUnregisterBroker(
  { before, after }: Images,
  { brokerId }: UnregisterBrokerRequest,
  response: UnregisterBrokerResponse,
): UnregisterBrokerResponse {
  if (response.errorCode !== BROKER_ID_NOT_REGISTERED) return response
  const isDone = before.brokers.has(brokerId) && !after.brokers.has(brokerId)
  return isDone ? { ...response, errorCode: 0, errorMessage: null } : response
}
