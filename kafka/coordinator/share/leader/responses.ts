/** Assembles the per-partition results of ShareFetch and ShareAcknowledge into a response. */

import { NONE, NOT_LEADER_OR_FOLLOWER } from '../../../../base/wire/errors.ts'
import type { ShareFetchResponse } from '../../../../base/wire/messages/78-share-fetch.ts'
import type { ShareAcknowledgeResponse } from '../../../../base/wire/messages/79-share-acknowledge.ts'
import { EMPTY_BYTES } from '../../../../base/wire/reader.ts'
import type { Failure } from '../../../api/spec.ts'
import type { DataPort, NodeEndpoint } from '../../../broker.ts'
import type { ShareKey } from '../records.ts'
import type { Delivery } from './delivery.ts'

export interface PartitionResult {
  fetchError: number
  acknowledgeFailure: Failure | undefined
  delivery: Delivery | undefined
}

const NO_LEADER = { leaderId: -1, leaderEpoch: -1 }

export class PartitionResults {
  readonly #data: DataPort
  readonly #listener: string
  readonly #topics = new Map<string, Map<number, PartitionResult>>()
  readonly #endpoints = new Map<number, NodeEndpoint>()

  constructor(data: DataPort, listener: string) {
    this.#data = data
    this.#listener = listener
  }

  /** Adds the partition to the response, if it is not there yet. */
  of({ topicId, partition }: Omit<ShareKey, 'groupId'>): PartitionResult {
    const partitions = this.#topics.get(topicId) ?? new Map<number, PartitionResult>()
    this.#topics.set(topicId, partitions)
    let result = partitions.get(partition)
    if (result === undefined) {
      result = { fetchError: NONE, acknowledgeFailure: undefined, delivery: undefined }
      partitions.set(partition, result)
    }
    return result
  }

  toFetchResponse(acquisitionLockTimeoutMs: number): ShareFetchResponse {
    const responses = [...this.#topics].map(([topicId, partitions]) => ({
      topicId,
      partitions: [...partitions].map(([partitionIndex, result]) => {
        const { fetchError, acknowledgeFailure, delivery } = result
        const { batches = [EMPTY_BYTES], acquired = [] } = delivery ?? {}
        return {
          partitionIndex,
          errorCode: fetchError,
          acknowledgeErrorCode: acknowledgeFailure?.errorCode ?? NONE,
          acknowledgeErrorMessage: acknowledgeFailure?.message ?? null,
          currentLeader: this.#hint(topicId, partitionIndex, result),
          records: batches.length === 1 ? batches[0]! : Buffer.concat(batches),
          acquiredRecords: acquired,
        }
      }),
    }))
    const nodeEndpoints = [...this.#endpoints.values()]
    return { errorCode: NONE, acquisitionLockTimeoutMs, responses, nodeEndpoints }
  }

  toAcknowledgeResponse(acquisitionLockTimeoutMs: number): ShareAcknowledgeResponse {
    const responses = [...this.#topics].map(([topicId, partitions]) => ({
      topicId,
      partitions: [...partitions].map(([partitionIndex, result]) => ({
        partitionIndex,
        errorCode: result.acknowledgeFailure?.errorCode ?? NONE,
        errorMessage: result.acknowledgeFailure?.message ?? null,
        currentLeader: this.#hint(topicId, partitionIndex, result),
      })),
    }))
    const nodeEndpoints = [...this.#endpoints.values()]
    return { errorCode: NONE, acquisitionLockTimeoutMs, responses, nodeEndpoints }
  }

  /** Names the current leader to a client that has asked the wrong node (KIP-951). */
  #hint(topicId: string, index: number, { fetchError, acknowledgeFailure }: PartitionResult) {
    const isMisdirected =
      fetchError === NOT_LEADER_OR_FOLLOWER ||
      acknowledgeFailure?.errorCode === NOT_LEADER_OR_FOLLOWER
    const topic = isMisdirected ? this.#data.topicById(topicId) : undefined
    if (topic === undefined) return NO_LEADER
    const { leaderId, leaderEpoch } = this.#data.leader(topic, index)
    const endpoint = this.#data.endpoint(leaderId, this.#listener)
    if (endpoint === undefined) return NO_LEADER
    this.#endpoints.set(leaderId, endpoint)
    return { leaderId, leaderEpoch }
  }
}
