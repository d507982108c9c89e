/** Describes topics to clients, creates missing ones automatically, and serves DeleteRecords. */

import {
  INVALID_TOPIC_EXCEPTION,
  KAFKA_STORAGE_ERROR,
  NOT_LEADER_OR_FOLLOWER,
  OFFSET_OUT_OF_RANGE,
  POLICY_VIOLATION,
  UNKNOWN_TOPIC_OR_PARTITION,
} from '../../base/wire/errors.ts'
import type {
  DeleteRecordsRequest,
  DeleteRecordsResponse,
} from '../../base/wire/messages/21-delete-records.ts'
import { isInternalTopic } from '../../base/wire/topic-names.ts'
import { createTopics } from '../../kafka/api/19-create-topics.ts'
import type { RequestContext } from '../../kafka/api/define.ts'
import type {
  Caller,
  ControllerPort,
  PartitionDescription,
  TopicDescription,
  TopicsPort,
} from '../../kafka/control.ts'
import {
  type MetadataImage,
  type PartitionImage,
  type TopicImage,
  topicById,
} from '../../kafka/metadata/image/image.ts'
import type { Partition } from '../../replication/partition.ts'
import { Superseded } from '../../storage/tier/upload.ts'
import type { Partitions } from '../replicas/partitions.ts'
import type { LeaderTerm } from '../tier/terms.ts'

export interface AutoCreation {
  readonly isEnabled: boolean
  /** Internal topics have their own partition count and replication factor. */
  sizeOf(topic: string): { partitions: number; replicas: number }
  configsOf(topic: string): readonly { name: string; value: string }[]
}

const HIGH_WATERMARK = -1
const LOCAL_DELETION_TIMEOUT_MS = 5000
const CREATION_TIMEOUT_MS = 30_000

export class NodeTopics implements TopicsPort {
  readonly #partitions: Partitions
  readonly #controller: ControllerPort
  readonly #autoCreation: AutoCreation
  readonly #termOf: (partition: Partition) => LeaderTerm

  constructor(
    partitions: Partitions,
    controller: ControllerPort,
    autoCreation: AutoCreation,
    termOf: (partition: Partition) => LeaderTerm,
  ) {
    this.#termOf = termOf
    this.#partitions = partitions
    this.#controller = controller
    this.#autoCreation = autoCreation
  }

  names(): readonly string[] {
    return [...this.#image.topics.keys()].sort()
  }

  describe(name: string): TopicDescription | undefined {
    const topic = this.#image.topics.get(name)
    return topic === undefined ? undefined : describe(topic, this.#image)
  }

  describeById(id: string): TopicDescription | undefined {
    const topic = topicById(this.#image, id)
    return topic === undefined ? undefined : describe(topic, this.#image)
  }

  isAutoCreating(): boolean {
    return this.#autoCreation.isEnabled
  }

  autoCreate(
    context: RequestContext,
    names: readonly string[],
  ): Promise<ReadonlyMap<string, number>> {
    // Present the request to the controller as CreateTopics at its latest version, instead of the
    // client's Metadata request. The mutation quota rejects only API versions that support
    // THROTTLING_QUOTA_EXCEEDED.
    const { principal, clientId, clientHost } = context
    const api = { apiKey: createTopics.key, apiVersion: createTopics.versions[1] }
    return this.create({ principal, clientId, clientHost, ...api }, names)
  }

  /** Creates the missing topics, regardless of `auto.create.topics.enable`. */
  async create(
    caller: Caller | undefined,
    names: readonly string[],
  ): Promise<ReadonlyMap<string, number>> {
    const request = {
      topics: names.map((name) => {
        const { partitions, replicas } = this.#autoCreation.sizeOf(name)
        return {
          name,
          numPartitions: partitions,
          replicationFactor: replicas,
          assignments: [],
          configs: [...this.#autoCreation.configsOf(name)],
        }
      }),
      timeoutMs: CREATION_TIMEOUT_MS,
      validateOnly: false,
    }
    const result = await this.#controller.ask(createTopics, request, caller)
    return new Map(result.topics.map(({ name, errorCode }) => [name, errorCode]))
  }

  async deleteRecords(
    _context: RequestContext,
    request: DeleteRecordsRequest,
  ): Promise<DeleteRecordsResponse> {
    const topics = await Promise.all(
      request.topics.map(async ({ name, partitions }) => ({
        name,
        partitions: await Promise.all(
          partitions.map(async ({ partitionIndex, offset }) => {
            const timeoutMs = this.#deletionTimeoutMs(name, partitionIndex, request.timeoutMs)
            await this.#committed(name, partitionIndex, offset, timeoutMs)
            return this.#deleteRecords(name, partitionIndex, offset, timeoutMs)
          }),
        ),
      })),
    )
    return { topics }
  }

  /**
   * Kafka applies the timeout only to the wait for followers, so a partition without in-sync
   * followers succeeds even with a timeout of 0. Here the leader also waits for its own fsync.
   */
  #deletionTimeoutMs(name: string, index: number, requestedMs: number): number {
    const hasFollowers = (this.#partitions.find(name, index)?.isr.length ?? 0) > 1
    return hasFollowers ? requestedMs : Math.max(requestedMs, LOCAL_DELETION_TIMEOUT_MS)
  }

  /** Waits for the high watermark, which may still be below records just written with acks=1. */
  #committed(name: string, index: number, offset: number, timeoutMs: number): Promise<void> {
    const partition = this.#partitions.find(name, index)
    const isUncommitted =
      partition?.isLeader === true &&
      offset > partition.highWatermark &&
      offset <= partition.logEndOffset
    return isUncommitted ? partition.writes.committed(offset, timeoutMs) : Promise.resolve()
  }

  async #deleteRecords(name: string, partitionIndex: number, requested: number, timeoutMs: number) {
    const rejected = (errorCode: number) => ({ partitionIndex, errorCode, lowWatermark: -1 })
    if (isInternalTopic(name)) return rejected(INVALID_TOPIC_EXCEPTION)
    const topic = this.#partitions.topic(name)
    if (topic === undefined || partitionIndex < 0 || partitionIndex >= topic.partitionCount) {
      return rejected(UNKNOWN_TOPIC_OR_PARTITION)
    }
    const partition = this.#partitions.find(name, partitionIndex)
    if (partition?.isLeader !== true) return rejected(NOT_LEADER_OR_FOLLOWER)
    if (partition.tier.rejectsClients) return rejected(NOT_LEADER_OR_FOLLOWER)
    if (partition.state === 'failed') return rejected(KAFKA_STORAGE_ERROR)
    if (!partition.log.config.isDeleted) return rejected(POLICY_VIOLATION)
    const offset = requested === HIGH_WATERMARK ? partition.highWatermark : requested
    if (offset < 0 || offset > partition.highWatermark) return rejected(OFFSET_OUT_OF_RANGE)
    try {
      const errorCode = await this.#termOf(partition).deleteBefore(offset, timeoutMs)
      const lowWatermark = Math.min(partition.deletions.lowWatermark, partition.earliestOffset)
      return { partitionIndex, errorCode, lowWatermark }
    } catch (error) {
      if (!(error instanceof Superseded)) throw error
      return rejected(NOT_LEADER_OR_FOLLOWER)
    }
  }

  get #image(): MetadataImage {
    return this.#partitions.image
  }
}

function describe(topic: TopicImage, image: MetadataImage): TopicDescription {
  return {
    name: topic.name,
    id: topic.id,
    isInternal: isInternalTopic(topic.name),
    partitions: topic.partitions.map((partition) => describePartition(partition, image)),
  }
}

function describePartition(partition: PartitionImage, image: MetadataImage): PartitionDescription {
  return {
    index: partition.index,
    leaderId: partition.leader,
    leaderEpoch: partition.leaderEpoch,
    replicas: partition.replicas,
    isr: partition.isr,
    offlineReplicas: partition.replicas.filter((id) => image.brokers.get(id)?.isFenced !== false),
    eligibleLeaderReplicas: partition.eligibleLeaderReplicas,
    lastKnownEligibleLeaderReplicas: partition.lastKnownElr,
  }
}
