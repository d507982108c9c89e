/** Allocates IDs for idempotent producers, and serves DescribeProducers (KIP-664). */

import type { Clock } from '../../base/clock.ts'
import { Slices } from '../../base/slices.ts'
import { EncodedArray } from '../../base/wire/encoded-array.ts'
import {
  COORDINATOR_NOT_AVAILABLE,
  NOT_LEADER_OR_FOLLOWER,
  UNKNOWN_TOPIC_OR_PARTITION,
} from '../../base/wire/errors.ts'
import type {
  InitProducerIdRequest,
  InitProducerIdResponse,
} from '../../base/wire/messages/22-init-producer-id.ts'
import {
  type DescribeProducersRequest,
  type DescribeProducersResponse,
  describeProducers,
} from '../../base/wire/messages/61-describe-producers.ts'
import type { ProducersPort } from '../../kafka/control.ts'
import type { AdmitState, Creator } from '../../kafka/state-budget.ts'
import type { ProducerIds } from '../coordination/producer-ids.ts'
import type { Partitions } from '../replicas/partitions.ts'

/** What a new producer is charged, before the number of its partitions is known. */
const PRODUCER_BYTES = 250

type PartitionResult = DescribeProducersResponse['topics'][number]['partitions'][number]

export class NodeProducers implements ProducersPort {
  readonly #partitions: Partitions
  readonly #ids: ProducerIds
  readonly #admitState: AdmitState
  readonly #clock: Clock

  constructor(partitions: Partitions, ids: ProducerIds, admitState: AdmitState, clock: Clock) {
    this.#partitions = partitions
    this.#ids = ids
    this.#admitState = admitState
    this.#clock = clock
  }

  async initProducerId(
    creator: Creator,
    request: InitProducerIdRequest,
  ): Promise<InitProducerIdResponse> {
    // A producer that states its ID is an existing one that recovers from an error (KIP-360).
    const isAdmitted =
      request.producerId >= 0 ||
      this.#admitState('producers', creator, PRODUCER_BYTES) === undefined
    const producerId = isAdmitted ? await this.#ids.take() : undefined
    return producerId === undefined
      ? { errorCode: COORDINATOR_NOT_AVAILABLE, producerId: -1, producerEpoch: -1 }
      : { errorCode: 0, producerId, producerEpoch: 0 }
  }

  async describeProducers(
    { apiVersion }: { readonly apiVersion: number },
    request: DescribeProducersRequest,
  ): Promise<DescribeProducersResponse> {
    const slices = new Slices(this.#clock)
    const topics: DescribeProducersResponse['topics'][number][] = []
    for (const { name, partitionIndexes } of request.topics) {
      const partitions: PartitionResult[] = []
      for (const index of partitionIndexes) {
        partitions.push(await this.#describe(name, index, apiVersion, slices))
      }
      topics.push({ name, partitions })
    }
    return { topics }
  }

  async #describe(
    name: string,
    partitionIndex: number,
    apiVersion: number,
    slices: Slices,
  ): Promise<PartitionResult> {
    const topic = this.#partitions.topic(name)
    const partition = this.#partitions.find(name, partitionIndex)
    if (topic === undefined || partitionIndex >= topic.partitionCount) {
      return errorResult(partitionIndex, UNKNOWN_TOPIC_OR_PARTITION)
    }
    // Followers respond too: `kafka-transactions describe-producers --broker-id` may ask one.
    if (partition === undefined) return errorResult(partitionIndex, NOT_LEADER_OR_FOLLOWER)
    const producers = new EncodedArray<PartitionResult['activeProducers'][number]>(
      describeProducers,
      apiVersion,
      'topics',
      'partitions',
      'activeProducers',
    )
    await slices.each(partition.log.producers.copy().values(), (producer) => {
      producers.push({
        producerId: producer.producerId,
        producerEpoch: producer.epoch,
        lastSequence: producer.lastSequence,
        lastTimestamp: producer.lastTimestampMs,
        coordinatorEpoch: producer.coordinatorEpoch,
        currentTxnStartOffset: producer.transactionStart,
      })
    })
    return { partitionIndex, errorCode: 0, activeProducers: producers.finish() }
  }
}

function errorResult(partitionIndex: number, errorCode: number) {
  const errorMessage =
    errorCode === NOT_LEADER_OR_FOLLOWER
      ? 'This broker is neither the leader nor a follower of the partition.'
      : 'This server does not host this topic-partition.'
  return { partitionIndex, errorCode, errorMessage, activeProducers: [] }
}
