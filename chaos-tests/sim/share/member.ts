/** A share group member that sends the requests it is told to, including invalid ones. */

import { incrementalAlterConfigs } from '../../../base/wire/messages/44-incremental-alter-configs.ts'
import {
  type ShareGroupHeartbeatRequest,
  shareGroupHeartbeat,
} from '../../../base/wire/messages/76-share-group-heartbeat.ts'
import { type ShareFetchRequest, shareFetch } from '../../../base/wire/messages/78-share-fetch.ts'
import { shareAcknowledge } from '../../../base/wire/messages/79-share-acknowledge.ts'
import { describeShareGroupOffsets } from '../../../base/wire/messages/90-describe-share-group-offsets.ts'
import { RESOURCE } from '../../../kafka/metadata/image/image.ts'
import type { Cluster } from '../../../libraries/client/cluster.ts'
import { CoordinatorLink } from '../../../libraries/client/coordinator.ts'
import { check } from '../../../libraries/client/errors.ts'
import type { Operated } from '../scenarios/operated-cluster.ts'

export const GROUP = 'workers'
export const [ACCEPT, RELEASE, REJECT, RENEW] = [1, 2, 3, 4]
const TIMEOUT_MS = 8000

export interface Ack {
  readonly partition: number
  readonly offset: number
  readonly type: number
}

export class Member {
  readonly client: Cluster
  readonly memberId: string
  /** The next share session epoch on each node. */
  readonly epochs = new Map<number, number>()
  readonly #topicId: string
  readonly #partitions: readonly number[]

  constructor(client: Cluster, memberId: string, topicId: string, partitionCount = 1) {
    this.client = client
    this.memberId = memberId
    this.#topicId = topicId
    this.#partitions = Array.from({ length: partitionCount }, (_, index) => index)
  }

  heartbeat(fields: Partial<ShareGroupHeartbeatRequest>) {
    const body = { groupId: GROUP, memberId: this.memberId, memberEpoch: 0, ...fields }
    const link = new CoordinatorLink(this.client, GROUP)
    return link.ask(shareGroupHeartbeat, () => body, { timeoutMs: TIMEOUT_MS })
  }

  /** Joins, and resolves with the member epoch once the topic is assigned. */
  async join(topic: string): Promise<number> {
    for (;;) {
      const response = await this.heartbeat({ subscribedTopicNames: [topic] }).catch(() => {})
      if (response?.assignment?.topicPartitions.length) return response.memberEpoch
      await this.client.pause(100)
    }
  }

  async fetch(nodeId: number, acks: readonly Ack[] = [], fields: Partial<ShareFetchRequest> = {}) {
    const limits = { maxWaitMs: 300, minBytes: 1, maxRecords: 100, batchSize: 100 }
    const connection = await this.#connect(nodeId)
    const body = { ...this.#body(nodeId, acks), ...limits, forgottenTopicsData: [], ...fields }
    const response = await connection.request(shareFetch, body, TIMEOUT_MS)
    const partitions = response.responses.flatMap((topic) => [...topic.partitions])
    const records = partitions.flatMap(({ partitionIndex: partition, acquiredRecords }) =>
      acquiredRecords.flatMap(({ firstOffset, lastOffset, deliveryCount }) =>
        Array.from({ length: lastOffset - firstOffset + 1 }, (_, i) => {
          return { partition, offset: firstOffset + i, deliveryCount }
        }),
      ),
    )
    return { ...response, partitions, records }
  }

  /** Resolves with the error code of the request, or else of its first partition. */
  async acknowledge(nodeId: number, acks: readonly Ack[], epoch?: number): Promise<number> {
    const connection = await this.#connect(nodeId)
    const isRenewAck = acks.some(({ type }) => type === RENEW)
    const body = { ...this.#body(nodeId, acks, epoch), isRenewAck }
    const { errorCode, responses } = await connection.request(shareAcknowledge, body, TIMEOUT_MS)
    return errorCode || responses[0]!.partitions[0]!.errorCode
  }

  /** A new session starts with fresh metadata, which omits the nodes that are down. */
  async #connect(nodeId: number) {
    if (!this.epochs.has(nodeId)) await this.client.metadata([])
    return this.client.node(nodeId, this.memberId)
  }

  #body(nodeId: number, acks: readonly Ack[], epoch?: number) {
    const shareSessionEpoch = epoch ?? this.epochs.get(nodeId) ?? 0
    if (epoch === undefined) this.epochs.set(nodeId, shareSessionEpoch + 1)
    const partitions = this.#partitions.map((partitionIndex) => ({
      partitionIndex,
      acknowledgementBatches: acks
        .filter(({ partition }) => partition === partitionIndex)
        .map(({ offset, type }) => ({
          firstOffset: offset,
          lastOffset: offset,
          acknowledgeTypes: [type],
        })),
    }))
    const topics = [{ topicId: this.#topicId, partitions }]
    return { groupId: GROUP, memberId: this.memberId, shareSessionEpoch, topics }
  }
}

/** Sets configs of the group, or of a topic if one is given. */
export async function configure(
  all: Operated,
  values: Record<string, string | null>,
  topic?: string,
) {
  const configs = Object.entries(values).map(([name, value]) => ({
    name,
    value,
    configOperation: value === null ? 1 : 0,
  }))
  const resourceType = topic === undefined ? RESOURCE.group : RESOURCE.topic
  const resources = [{ resourceType, resourceName: topic ?? GROUP, configs }]
  const { responses } = await all.withClient((client) => {
    return client.request(undefined, incrementalAlterConfigs, { resources, validateOnly: false })
  })
  check(responses[0]!.errorCode, responses[0]!.errorMessage ?? '')
}

/** Returns the group's start offset and lag in each partition. */
export function positionsOf(all: Operated) {
  return all.withCoordinator(GROUP, async (link) => {
    const body = { groups: [{ groupId: GROUP, topics: null }] }
    const { groups } = await link.ask(describeShareGroupOffsets, () => body, { timeoutMs: 20_000 })
    check(groups[0]!.errorCode, GROUP)
    return groups[0]!.topics.flatMap(({ partitions }) => {
      return partitions.map(({ startOffset, lag }) => ({ startOffset, lag }))
    })
  })
}
