/** Careless clients of a single node. Each call leaves one instance's state behind. */
import { randomBytes } from 'node:crypto'
import { NETWORK_EXCEPTION, NONE } from '../../base/wire/errors.ts'
import { fetch } from '../../base/wire/messages/01-fetch.ts'
import { metadata } from '../../base/wire/messages/03-metadata.ts'
import { joinGroup } from '../../base/wire/messages/11-join-group.ts'
import { syncGroup } from '../../base/wire/messages/14-sync-group.ts'
import { initProducerId } from '../../base/wire/messages/22-init-producer-id.ts'
import { addPartitionsToTxn } from '../../base/wire/messages/24-add-partitions-to-txn.ts'
import { addOffsetsToTxn } from '../../base/wire/messages/25-add-offsets-to-txn.ts'
import { txnOffsetCommit } from '../../base/wire/messages/28-txn-offset-commit.ts'
import { consumerGroupHeartbeat } from '../../base/wire/messages/68-consumer-group-heartbeat.ts'
import { shareGroupHeartbeat } from '../../base/wire/messages/76-share-group-heartbeat.ts'
import { shareFetch } from '../../base/wire/messages/78-share-fetch.ts'
import type { BrokerConnection } from '../../libraries/client/connection.ts'

/** Each has one partition. */
export const TOPICS = Array.from({ length: 500 }, (_, index) => `tenant-${index}`)
/** No session or transaction ends by itself within this time. */
export const LONG_MS = 900_000

export interface Client {
  readonly connection: BrokerConnection
  readonly topicIds: readonly string[]
  /** Opens another connection, with its own client ID. */
  connect(clientId: string): Promise<BrokerConnection>
}

export interface ChurnKind {
  /** After this many instances, the node must have rejected one or its heap must be level. */
  readonly count: number
  /** Returns an error code. */
  run(client: Client, name: string): Promise<number>
}

const newMemberId = () => randomBytes(16).toString('base64url')

async function joinConsumerGroup({ connection }: Client, request: object): Promise<number> {
  const member = { groupId: 'shared', memberId: newMemberId(), memberEpoch: 0 }
  const body = { ...member, rebalanceTimeoutMs: LONG_MS, topicPartitions: [], ...request }
  return (await connection.request(consumerGroupHeartbeat, body, LONG_MS)).errorCode
}

async function joinShareGroup({ connection }: Client, groupId: string, topics: readonly string[]) {
  const body = { groupId, memberId: newMemberId(), memberEpoch: 0, subscribedTopicNames: topics }
  return (await connection.request(shareGroupHeartbeat, body, LONG_MS)).errorCode
}

function joinClassicGroup({ connection }: Client, groupId: string, version: number) {
  const protocols = [{ name: 'range', metadata: Buffer.from(TOPICS.join()) }]
  const timeouts = { sessionTimeoutMs: LONG_MS, rebalanceTimeoutMs: LONG_MS }
  const body = { groupId, memberId: '', protocolType: 'connect', protocols, ...timeouts }
  return connection.request(joinGroup, body, LONG_MS, version)
}

function initTransactions({ connection }: Client, transactionalId: string) {
  const body = { transactionalId, transactionTimeoutMs: LONG_MS }
  return connection.request(initProducerId, body, LONG_MS, 4)
}

function fetchAll(connection: BrokerConnection, maxWaitMs: number, sessionEpoch: number) {
  const partitions = [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 1000 }]
  const topics = TOPICS.map((topic) => ({ topic, partitions }))
  const body = { maxWaitMs, minBytes: 1, isolationLevel: 0, sessionId: 0, sessionEpoch, topics }
  return connection.request(fetch, body, LONG_MS, 11)
}

export const CHURN_KINDS: Readonly<Record<string, ChurnKind>> = {
  'consumer groups of 500 topics': {
    count: 2000,
    run: (client, groupId) => joinConsumerGroup(client, { groupId, subscribedTopicNames: TOPICS }),
  },
  'consumer groups with a pattern of their own': {
    count: 4000,
    run: (client, groupId) =>
      joinConsumerGroup(client, { groupId, subscribedTopicRegex: `tenant-.*|${groupId}` }),
  },
  'static members of one group': {
    count: 4000,
    run: (client, instanceId) =>
      joinConsumerGroup(client, { instanceId, subscribedTopicNames: TOPICS }),
  },
  'classic groups of 500 topics': {
    count: 20_000,
    async run(client, groupId) {
      const { errorCode, memberId, generationId } = await joinClassicGroup(client, groupId, 3)
      if (errorCode !== NONE) return errorCode
      const assignments = [{ memberId, assignment: Buffer.alloc(10_000) }]
      const body = { groupId, memberId, generationId, assignments }
      return (await client.connection.request(syncGroup, body, LONG_MS, 3)).errorCode
    },
  },
  'members that never use their member ID': {
    count: 200_000,
    run: async (client, groupId) => (await joinClassicGroup(client, groupId, 5)).errorCode,
  },
  'share groups of 500 topics': {
    count: 2000,
    run: (client, groupId) => joinShareGroup(client, groupId, TOPICS),
  },
  'share groups of 500 topics that do not exist': {
    count: 10_000,
    run: (client, groupId) =>
      joinShareGroup(
        client,
        groupId,
        TOPICS.map((topic) => `${topic}-${groupId}`),
      ),
  },
  'share sessions': {
    count: 4000,
    async run({ connection, topicIds }) {
      const member = { groupId: 'sessions', memberId: newMemberId(), shareSessionEpoch: 0 }
      const limits = { maxWaitMs: 0, minBytes: 1, maxRecords: 1, batchSize: 1 }
      const partitions = [{ partitionIndex: 0, acknowledgementBatches: [] }]
      const topics = topicIds.map((topicId) => ({ topicId, partitions }))
      const body = { ...member, ...limits, topics, forgottenTopicsData: [] }
      return (await connection.request(shareFetch, body, LONG_MS)).errorCode
    },
  },
  'fetch sessions': {
    count: 2400,
    run: async ({ connection }) => (await fetchAll(connection, 0, 0)).errorCode,
  },
  'fetches whose connections close': {
    count: 4000,
    async run(client, name) {
      const connection = await client.connect(name)
      const waiting = fetchAll(connection, LONG_MS, -1).catch(() => {})
      await client.connection.request(metadata, { topics: [] }, LONG_MS)
      connection.close()
      await waiting
      return NONE
    },
  },
  'connections that stay open': {
    count: 15_000,
    async run(client, name) {
      return await client.connect(name).then(
        () => NONE,
        () => NETWORK_EXCEPTION,
      )
    },
  },
  'open transactions on 500 topics': {
    count: 4000,
    async run(client, name) {
      const { errorCode, producerId, producerEpoch } = await initTransactions(client, name)
      if (errorCode !== NONE) return errorCode
      const body = {
        v3AndBelowTransactionalId: name,
        v3AndBelowProducerId: producerId,
        v3AndBelowProducerEpoch: producerEpoch,
        v3AndBelowTopics: TOPICS.map((topic) => ({ name: topic, partitions: [0] })),
      }
      const response = await client.connection.request(addPartitionsToTxn, body, LONG_MS, 3)
      return response.resultsByTopicV3AndBelow[0]!.resultsByPartition[0]!.partitionErrorCode
    },
  },
  'open transactions with 500 offsets': {
    count: 4000,
    async run(client, transactionalId) {
      const { errorCode, ...identity } = await initTransactions(client, transactionalId)
      if (errorCode !== NONE) return errorCode
      const request = { ...identity, transactionalId, groupId: 'processor' }
      await client.connection.request(addOffsetsToTxn, request, LONG_MS, 3)
      const partitions = [{ partitionIndex: 0, committedOffset: 1, committedMetadata: '' }]
      const body = {
        ...request,
        memberId: '',
        topics: TOPICS.map((name) => ({ name, partitions })),
      }
      const { topics } = await client.connection.request(txnOffsetCommit, body, LONG_MS, 3)
      return topics[0]!.partitions[0]!.errorCode
    },
  },
}
