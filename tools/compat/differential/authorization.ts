/**
 * Compares the responses to a client that has only some permissions. Both servers start without
 * ACLs, so everything is allowed. Each topic, group and transactional ID then gets its own ACLs,
 * and finally the cluster resource is restricted.
 */

import { OPERATIONS, PATTERNS, PERMISSIONS, RESOURCES } from '../../../base/security/acls.ts'
import type { ApiSchema } from '../../../base/wire/api-schema.ts'
import { encodeBatch } from '../../../base/wire/batch/records.ts'
import { produce } from '../../../base/wire/messages/00-produce.ts'
import { fetch } from '../../../base/wire/messages/01-fetch.ts'
import { listOffsets } from '../../../base/wire/messages/02-list-offsets.ts'
import { metadata } from '../../../base/wire/messages/03-metadata.ts'
import { offsetCommit } from '../../../base/wire/messages/08-offset-commit.ts'
import { offsetFetch } from '../../../base/wire/messages/09-offset-fetch.ts'
import { findCoordinator } from '../../../base/wire/messages/10-find-coordinator.ts'
import { joinGroup } from '../../../base/wire/messages/11-join-group.ts'
import { heartbeat } from '../../../base/wire/messages/12-heartbeat.ts'
import { leaveGroup } from '../../../base/wire/messages/13-leave-group.ts'
import { syncGroup } from '../../../base/wire/messages/14-sync-group.ts'
import { describeGroups } from '../../../base/wire/messages/15-describe-groups.ts'
import { listGroups } from '../../../base/wire/messages/16-list-groups.ts'
import { createTopics } from '../../../base/wire/messages/19-create-topics.ts'
import { deleteTopics } from '../../../base/wire/messages/20-delete-topics.ts'
import { deleteRecords } from '../../../base/wire/messages/21-delete-records.ts'
import { initProducerId } from '../../../base/wire/messages/22-init-producer-id.ts'
import { offsetForLeaderEpoch } from '../../../base/wire/messages/23-offset-for-leader-epoch.ts'
import { addPartitionsToTxn } from '../../../base/wire/messages/24-add-partitions-to-txn.ts'
import { addOffsetsToTxn } from '../../../base/wire/messages/25-add-offsets-to-txn.ts'
import { endTxn } from '../../../base/wire/messages/26-end-txn.ts'
import { txnOffsetCommit } from '../../../base/wire/messages/28-txn-offset-commit.ts'
import { describeAcls } from '../../../base/wire/messages/29-describe-acls.ts'
import { createAcls } from '../../../base/wire/messages/30-create-acls.ts'
import { deleteAcls } from '../../../base/wire/messages/31-delete-acls.ts'
import { describeConfigs } from '../../../base/wire/messages/32-describe-configs.ts'
import { alterConfigs } from '../../../base/wire/messages/33-alter-configs.ts'
import { describeLogDirs } from '../../../base/wire/messages/35-describe-log-dirs.ts'
import { createPartitions } from '../../../base/wire/messages/37-create-partitions.ts'
import { deleteGroups } from '../../../base/wire/messages/42-delete-groups.ts'
import { electLeaders } from '../../../base/wire/messages/43-elect-leaders.ts'
import { incrementalAlterConfigs } from '../../../base/wire/messages/44-incremental-alter-configs.ts'
import { alterPartitionReassignments } from '../../../base/wire/messages/45-alter-partition-reassignments.ts'
import { listPartitionReassignments } from '../../../base/wire/messages/46-list-partition-reassignments.ts'
import { offsetDelete } from '../../../base/wire/messages/47-offset-delete.ts'
import { describeQuorum } from '../../../base/wire/messages/55-describe-quorum.ts'
import { updateFeatures } from '../../../base/wire/messages/57-update-features.ts'
import { describeCluster } from '../../../base/wire/messages/60-describe-cluster.ts'
import { describeProducers } from '../../../base/wire/messages/61-describe-producers.ts'
import { unregisterBroker } from '../../../base/wire/messages/64-unregister-broker.ts'
import { describeTransactions } from '../../../base/wire/messages/65-describe-transactions.ts'
import { listTransactions } from '../../../base/wire/messages/66-list-transactions.ts'
import { listConfigResources } from '../../../base/wire/messages/74-list-config-resources.ts'
import { describeTopicPartitions } from '../../../base/wire/messages/75-describe-topic-partitions.ts'
import { addRaftVoter } from '../../../base/wire/messages/80-add-raft-voter.ts'
import { removeRaftVoter } from '../../../base/wire/messages/81-remove-raft-voter.ts'
import { type Struct, type Written, ZERO_UUID } from '../../../base/wire/schema.ts'
import { TRANSACTION_KEY } from '../../../libraries/client/coordinator.ts'
import { type Side, versionsOf } from './side.ts'
import { NO_SUCH_ID } from './topics.ts'

const ME = 'User:ANONYMOUS'
const LONG_AGO_MS = 1_700_000_000_000
const LIMIT = { timeoutMs: 10_000 }

/** The operations that the client is allowed, by the suffix of the resource name. */
const GRANTS = {
  all: ['all'],
  read: ['read'],
  write: ['write'],
  create: ['create'],
  delete: ['delete'],
  alter: ['alter'],
  describe: ['describe'],
  configs: ['describeConfigs'],
  settings: ['alterConfigs'],
  none: [],
} as const satisfies Record<string, readonly (keyof typeof OPERATIONS)[]>
const ENDS = Object.keys(GRANTS) as (keyof typeof GRANTS)[]

type Creation = Written<typeof createAcls.request>['creations'][number]
const acl = (given: Partial<Creation>): Creation => ({
  resourceType: RESOURCES.topic,
  resourceName: '*',
  resourcePatternType: PATTERNS.literal,
  principal: 'User:somebody',
  host: '*',
  operation: OPERATIONS.read,
  permissionType: PERMISSIONS.allow,
  ...given,
})

/** Topics named `there-*` exist, and topics named `gone-*` do not. */
const TOPICS = ENDS.flatMap((end) => [`there-${end}`, `gone-${end}`])

async function prepare(side: Side): Promise<void> {
  await side.makeTopics(ENDS.map((end) => ({ name: `there-${end}` })))
  for (const keyType of [0, TRANSACTION_KEY]) {
    const isFound = async () => {
      const response = await side.probe(findCoordinator, { coordinatorKeys: ['any'], keyType })
      return response.coordinators[0]?.errorCode === 0
    }
    await side.until(isFound, 'a coordinator')
  }
  for (const end of ENDS) {
    const partition = { partitionIndex: 0, committedOffset: 0, committedMetadata: '' }
    const topics = ENDS.map((one) => ({
      topicId: side.topicId(`there-${one}`),
      partitions: [partition],
    }))
    const isCommitted = async () => {
      const response = await side.probe(offsetCommit, {
        groupId: `there-${end}`,
        memberId: '',
        topics,
      })
      return response.topics[0]?.partitions[0]?.errorCode === 0
    }
    await side.until(isCommitted, `offsets of there-${end}`)
  }
  for (const end of ['write', 'describe', 'none']) {
    const ask = { transactionalId: `there-${end}`, transactionTimeoutMs: 60_000 }
    const isMade = async () => (await side.probe(initProducerId, ask)).errorCode === 0
    await side.until(isMade, `a producer of there-${end}`)
  }
  const kinds = [RESOURCES.topic, RESOURCES.group, RESOURCES.transactionalId]
  const creations = kinds.flatMap((resourceType) => [
    acl({ resourceType }),
    ...ENDS.flatMap((end) =>
      GRANTS[end].flatMap((operation) =>
        ['there', 'gone'].map((begin) =>
          acl({
            resourceType,
            resourceName: `${begin}-${end}`,
            principal: ME,
            operation: OPERATIONS[operation],
          }),
        ),
      ),
    ),
  ])
  await side.probe(createAcls, { creations })
  const isClosed = async () => {
    const response = await side.probe(metadata, { topics: [{ name: 'there-none' }] })
    return response.topics[0]?.errorCode !== 0
  }
  await side.until(isClosed, 'the ACLs')
}

/** Sends the same request at every version. */
async function each<Q extends Struct, S extends Struct>(
  side: Side,
  label: string,
  api: ApiSchema<Q, S>,
  body: (version: number) => Written<Q> | undefined,
): Promise<void> {
  for (const at of versionsOf(api)) {
    const asked = body(at[1])
    if (asked !== undefined) await side.ask(label, at, asked)
  }
}

/** Requests that depend on topic, group and transactional ID permissions. */
async function ofResources(side: Side): Promise<void> {
  const named = TOPICS.map((name) => ({ name }))
  const ids = ENDS.map((end) => side.topicId(`there-${end}`))
  // Before v4, Metadata auto-creates every missing topic.
  const kept = named.filter(({ name }) => !/^gone-(all|read|write|delete|alter|desc)/.test(name))
  await each(side, 'topics', metadata, (version) => ({
    topics: version < 4 ? kept : named,
    ...(version >= 4 && { allowAutoTopicCreation: false }),
    ...(version >= 8 && { includeTopicAuthorizedOperations: true }),
  }))
  await each(side, 'all topics', metadata, (version) => ({ topics: version === 0 ? [] : null }))
  await each(side, 'topics by id', metadata, (version) =>
    version < 12 ? undefined : { topics: ids.map((topicId) => ({ name: null, topicId })) },
  )
  await each(side, 'topics', describeTopicPartitions, () => ({ topics: named }))
  await each(side, 'all topics', describeTopicPartitions, () => ({ topics: [] }))
  const partition = { partitionIndex: 0 }
  await each(side, 'topics', listOffsets, () => ({
    replicaId: -1,
    topics: named.map(({ name }) => ({ name, partitions: [{ ...partition, timestamp: -1 }] })),
  }))
  await each(side, 'topics', offsetForLeaderEpoch, () => ({
    topics: TOPICS.map((topic) => ({ topic, partitions: [{ partition: 0, leaderEpoch: 0 }] })),
  }))
  const records = encodeBatch([{ timestampMs: LONG_AGO_MS, key: null, value: Buffer.from('v') }])
  const byId = [...ids, NO_SUCH_ID].map((topicId) => ({ topicId }))
  await each(side, 'topics', produce, (version) => ({
    acks: -1,
    ...LIMIT,
    topicData: (version >= 13 ? byId : named).map((topic) => ({
      ...topic,
      partitionData: [{ index: 0, records }],
    })),
  }))
  await each(side, 'topics', fetch, (version) => ({
    ...(version < 15 && { replicaId: -1 }),
    maxWaitMs: 0,
    minBytes: 0,
    maxBytes: 1000,
    isolationLevel: 0,
    topics: (version >= 13 ? byId : TOPICS.map((topic) => ({ topic }))).map((topic) => ({
      ...topic,
      partitions: [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 1 }],
    })),
  }))
}

/** Administrative requests for topics and configs. */
async function ofAdministration(side: Side): Promise<void> {
  const named = TOPICS.map((name) => ({ name }))
  await each(side, 'topics', describeProducers, () => ({
    topics: named.map(({ name }) => ({ name, partitionIndexes: [0] })),
  }))
  await each(side, 'topics', deleteRecords, () => ({
    ...LIMIT,
    topics: named.map(({ name }) => ({ name, partitions: [{ partitionIndex: 0, offset: 0 }] })),
  }))
  await each(side, 'topics', createPartitions, () => ({
    ...LIMIT,
    topics: named.map(({ name }) => ({ name, count: 2, assignments: null })),
    validateOnly: true,
  }))
  const resources = [
    ...TOPICS.map((resourceName) => ({ resourceType: 2, resourceName })),
    ...TOPICS.map((resourceName) => ({ resourceType: 32, resourceName })),
  ]
  await each(side, 'resources', describeConfigs, () => ({
    resources: resources.map((one) => ({ ...one, configurationKeys: ['segment.bytes'] })),
    includeSynonyms: false,
  }))
  await each(side, 'resources', alterConfigs, () => ({
    resources: resources.slice(0, TOPICS.length).map((one) => ({ ...one, configs: [] })),
    validateOnly: true,
  }))
  await each(side, 'resources', incrementalAlterConfigs, () => ({
    resources: resources.slice(0, TOPICS.length).map((one) => ({ ...one, configs: [] })),
    validateOnly: true,
  }))
}

async function ofGroups(side: Side): Promise<void> {
  const offset = { partitionIndex: 0, committedOffset: 1, committedMetadata: '' }
  const ids = ENDS.map((end) => ({ topicId: side.topicId(`there-${end}`) }))
  const named = (version: number, since: number) =>
    version >= since ? ids : TOPICS.map((name) => ({ name }))
  await each(side, 'groups', describeGroups, (version) => ({
    groups: TOPICS,
    ...(version >= 3 && { includeAuthorizedOperations: true }),
  }))
  await each(side, 'groups', listGroups, () => ({}))
  for (const groupId of ['there-read', 'there-describe', 'there-none', 'gone-none']) {
    await each(side, groupId, offsetCommit, (version) => ({
      groupId,
      memberId: '',
      topics: named(version, 10).map((topic) => ({ ...topic, partitions: [offset] })),
    }))
    const partitionIndexes = [0]
    const topicsOf = (version: number) =>
      named(version, 10).map((topic) => ({ ...topic, partitionIndexes }))
    await each(side, groupId, offsetFetch, (version) =>
      version < 8
        ? { groupId, topics: TOPICS.map((name) => ({ name, partitionIndexes })) }
        : { groups: [{ groupId, topics: topicsOf(version) }] },
    )
    await each(side, `${groupId}, all`, offsetFetch, (version) => {
      if (version < 2) return undefined
      return version < 8 ? { groupId, topics: null } : { groups: [{ groupId, topics: null }] }
    })
    await each(side, groupId, offsetDelete, () => ({
      groupId,
      topics: TOPICS.map((name) => ({ name, partitions: [{ partitionIndex: 7 }] })),
    }))
    const member = { groupId, memberId: 'nobody' }
    await each(side, groupId, heartbeat, () => ({ ...member, generationId: 1 }))
    await each(side, groupId, syncGroup, (version) => ({
      ...member,
      generationId: 1,
      ...(version >= 5 && { protocolType: 'consumer', protocolName: 'range' }),
      assignments: [],
    }))
    await each(side, groupId, leaveGroup, (version) =>
      version < 3 ? member : { groupId, members: [{ memberId: 'nobody', groupInstanceId: null }] },
    )
    if (groupId === 'there-read') continue
    await each(side, groupId, joinGroup, () => ({
      ...member,
      sessionTimeoutMs: 30_000,
      protocolType: 'consumer',
      protocols: [{ name: 'range', metadata: Buffer.alloc(0) }],
    }))
  }
  for (const keyType of [0, TRANSACTION_KEY]) {
    await each(side, `keys of type ${keyType}`, findCoordinator, (version) => {
      if (version >= 4) return { coordinatorKeys: TOPICS, keyType }
      return version === 0 && keyType > 0 ? undefined : { key: 'there-none', keyType }
    })
  }
  await each(side, 'groups', deleteGroups, (version) =>
    version < 2 ? undefined : { groupsNames: TOPICS.filter((name) => !name.endsWith('-all')) },
  )
}

async function ofTransactions(side: Side): Promise<void> {
  await each(side, 'ids', describeTransactions, () => ({ transactionalIds: TOPICS }))
  await each(side, 'ids', listTransactions, () => ({ stateFilters: [], producerIdFilters: [] }))
  for (const transactionalId of ['there-write', 'there-describe', 'there-none', 'gone-none']) {
    const producer = { transactionalId, producerId: 99_999, producerEpoch: 0 }
    await each(side, transactionalId, initProducerId, (version) => ({
      transactionalId,
      transactionTimeoutMs: 60_000,
      ...(version >= 3 && { producerId: 99_999, producerEpoch: 0 }),
    }))
    await each(side, transactionalId, addPartitionsToTxn, (version) =>
      version >= 4
        ? undefined
        : {
            v3AndBelowTransactionalId: transactionalId,
            v3AndBelowProducerId: 99_999,
            v3AndBelowProducerEpoch: 0,
            v3AndBelowTopics: TOPICS.map((name) => ({ name, partitions: [0] })),
          },
    )
    await each(side, transactionalId, endTxn, () => ({ ...producer, committed: true }))
    for (const groupId of ['there-read', 'there-none']) {
      const label = `${transactionalId} for ${groupId}`
      await each(side, label, addOffsetsToTxn, () => ({ ...producer, groupId }))
      const ids = [...ENDS.map((end) => side.topicId(`there-${end}`)), NO_SUCH_ID]
      const partitions = [{ partitionIndex: 0, committedOffset: 1, committedMetadata: '' }]
      await each(side, label, txnOffsetCommit, (version) => ({
        ...producer,
        groupId,
        topics:
          version >= 6
            ? ids.map((topicId) => ({ topicId, partitions }))
            : TOPICS.map((name) => ({ name, partitions })),
      }))
    }
  }
}

/** Requests that create or delete topics. They run last. */
async function ofLives(side: Side): Promise<void> {
  await each(side, 'topics, to validate', createTopics, () => ({
    topics: TOPICS.map((name) => ({
      name,
      numPartitions: 1,
      replicationFactor: 1,
      assignments: [],
      configs: [],
    })),
    ...LIMIT,
    validateOnly: true,
  }))
  const names = TOPICS.filter((name) => !/^there-(delete|all)$/.test(name))
  await each(side, 'topics', deleteTopics, (version) =>
    version < 6
      ? { topicNames: names, ...LIMIT }
      : { topics: names.map((name) => ({ name, topicId: ZERO_UUID })), ...LIMIT },
  )
}

/** Requests that need a permission on the cluster. */
async function ofCluster(side: Side): Promise<void> {
  const filter = { operation: 1, permissionType: 1, resourceTypeFilter: 1, patternTypeFilter: 1 }
  const any = { ...filter, resourceNameFilter: null, principalFilter: null, hostFilter: null }
  await each(side, 'cluster', metadata, (version) =>
    version < 8 || version > 10
      ? undefined
      : { topics: [], includeClusterAuthorizedOperations: true },
  )
  await each(side, 'cluster', describeCluster, () => ({ includeClusterAuthorizedOperations: true }))
  await each(side, 'cluster', describeAcls, () => any)
  await each(side, 'cluster', createAcls, () => ({ creations: [acl({ resourceName: 'new' })] }))
  await each(side, 'cluster', deleteAcls, () => ({ filters: [{ ...any, hostFilter: 'nowhere' }] }))
  await each(side, 'cluster', listPartitionReassignments, () => ({ topics: null }))
  await each(side, 'cluster', listGroups, () => ({}))
  await each(side, 'cluster', initProducerId, () => ({
    transactionalId: null,
    transactionTimeoutMs: 60_000,
  }))
}

/** Requests that are compared only when they are denied. */
async function ofClosedCluster(side: Side): Promise<void> {
  await each(side, 'closed', describeLogDirs, () => ({ topics: null }))
  await each(side, 'closed', listConfigResources, () => ({}))
  await each(side, 'closed', unregisterBroker, () => ({ brokerId: 9 }))
  await each(side, 'closed', electLeaders, () => ({
    topicPartitions: [{ topic: 'there-all', partitions: [0] }],
  }))
  await each(side, 'closed', alterPartitionReassignments, () => ({
    topics: [{ name: 'there-all', partitions: [{ partitionIndex: 0, replicas: [1] }] }],
  }))
  await each(side, 'closed', updateFeatures, () => ({
    featureUpdates: [{ feature: 'transaction.version', maxVersionLevel: 2 }],
  }))
  await each(side, 'closed', describeQuorum, () => ({
    topics: [{ topicName: '__cluster_metadata', partitions: [{ partitionIndex: 0 }] }],
  }))
  const voter = { clusterId: null, voterId: 9, voterDirectoryId: NO_SUCH_ID }
  await each(side, 'closed', addRaftVoter, () => ({ ...voter, ...LIMIT, listeners: [] }))
  await each(side, 'closed', removeRaftVoter, () => voter)
  const broker = { resourceType: 4, resourceName: '1' }
  await each(side, 'closed', describeConfigs, () => ({
    resources: [{ ...broker, configurationKeys: null }],
    includeSynonyms: false,
  }))
  await each(side, 'closed', alterConfigs, () => ({
    resources: [{ ...broker, configs: [] }],
    validateOnly: true,
  }))
}

export async function rights(side: Side): Promise<void> {
  await prepare(side)
  await ofResources(side)
  await ofAdministration(side)
  await ofGroups(side)
  await ofTransactions(side)
  await ofLives(side)
  await ofCluster(side)
  // Kafka's own nodes authenticate as the same principal as this client.
  const closing = acl({
    resourceType: RESOURCES.cluster,
    resourceName: 'kafka-cluster',
    principal: ME,
    operation: OPERATIONS.clusterAction,
  })
  await side.probe(createAcls, { creations: [closing] })
  const isClosed = async () => {
    const body = { operation: 1, permissionType: 1, resourceTypeFilter: 1, patternTypeFilter: 1 }
    const any = { ...body, resourceNameFilter: null, principalFilter: null, hostFilter: null }
    return (await side.probe(describeAcls, any)).errorCode !== 0
  }
  await side.until(isClosed, 'the ACL of the cluster')
  side.begin('rights, closed')
  await ofCluster(side)
  await ofClosedCluster(side)
  await ofLives(side)
}
