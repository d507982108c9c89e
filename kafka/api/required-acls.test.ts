/**
 * Checks the ACLs that each API requires against Kafka's documentation, and that an unauthorized
 * request changes and reveals nothing.
 */
import assert from 'node:assert/strict'
import { CLUSTER_AUTHORIZATION_FAILED } from '../../base/wire/errors.ts'
import { ZERO_UUID } from '../../base/wire/schema.ts'
import { ALLOW_ALL, type ClientPermissions, DENY_ALL } from '../client-permissions.ts'
import type { TopicDescription } from '../control.ts'
import { changeIn, outcomeOf, pass } from '../gate.ts'
import { metadata } from './03-metadata.ts'
import { offsetFetch } from './09-offset-fetch.ts'
import { findCoordinator } from './10-find-coordinator.ts'
import { describeGroups } from './15-describe-groups.ts'
import { listGroups } from './16-list-groups.ts'
import { createTopics } from './19-create-topics.ts'
import { deleteTopics } from './20-delete-topics.ts'
import { initProducerId } from './22-init-producer-id.ts'
import { addPartitionsToTxn } from './24-add-partitions-to-txn.ts'
import { alterConfigs } from './33-alter-configs.ts'
import { incrementalAlterConfigs } from './44-incremental-alter-configs.ts'
import { alterUserScramCredentials } from './51-alter-user-scram-credentials.ts'
import { describeCluster } from './60-describe-cluster.ts'
import { describeTransactions } from './65-describe-transactions.ts'
import { listTransactions } from './66-list-transactions.ts'
import { describeTopicPartitions } from './75-describe-topic-partitions.ts'
import type { Api } from './define.ts'
import { definitions, internalApis } from './definitions.ts'
import type { Need } from './required-acls.ts'
import { FakeAuthorizer } from './testing/fake-authorizer.ts'
import { ask, CLUSTER, fakeBroker, fakeData, fakeTopics, partition } from './testing/fake-broker.ts'
import { FakeController } from './testing/fake-controller.ts'
import { errorCodesOf, requestsOf } from './testing/golden-requests.ts'

/**
 * The table "Operations and Resources on Protocols" from Kafka's documentation, corrected to match
 * its broker: Produce no longer requires IdempotentWrite, and DescribeTransactions omits
 * unauthorized topics.
 */
const KAFKA: Readonly<Record<string, string>> = {
  Produce: 'write topic, write transactionalId',
  Fetch: 'read topic',
  ListOffsets: 'describe topic',
  Metadata: 'create cluster, create topic, describe cluster, describe topic',
  OffsetCommit: 'read group, read topic',
  OffsetFetch: 'describe group, describe topic',
  FindCoordinator: 'describe group, describe transactionalId',
  JoinGroup: 'read group',
  Heartbeat: 'read group',
  LeaveGroup: 'read group',
  SyncGroup: 'read group',
  DescribeGroups: 'describe group',
  ListGroups: 'describe cluster, describe group',
  SaslHandshake: 'anybody',
  ApiVersions: 'anybody',
  CreateTopics: 'create cluster, create topic, describeConfigs topic',
  DeleteTopics: 'delete cluster, delete topic, describe topic',
  DeleteRecords: 'delete topic',
  InitProducerId: 'idempotentWrite cluster, write topic, write transactionalId',
  OffsetForLeaderEpoch: 'clusterAction cluster, describe topic',
  AddPartitionsToTxn: 'clusterAction cluster, write topic, write transactionalId',
  AddOffsetsToTxn: 'read group, write transactionalId',
  EndTxn: 'write transactionalId',
  WriteTxnMarkers: 'alter cluster, clusterAction cluster',
  TxnOffsetCommit: 'read group, read topic, write transactionalId',
  DescribeAcls: 'describe cluster',
  ConsumerGroupDescribe: 'describe group, describe topic',
  ConsumerGroupHeartbeat: 'describe topic, read group',
  CreateAcls: 'alter cluster',
  DeleteAcls: 'alter cluster',
  // Read and Write are Odradek's addition, for the settings that define a topic's meaning.
  DescribeConfigs:
    'describeConfigs cluster, describeConfigs group, describeConfigs topic, ' +
    'read topic, write topic',
  AlterConfigs: 'alterConfigs cluster, alterConfigs group, alterConfigs topic',
  DescribeLogDirs: 'describe cluster',
  SaslAuthenticate: 'anybody',
  CreatePartitions: 'alter topic',
  CreateDelegationToken: 'createTokens user',
  // The token itself lists who is allowed.
  RenewDelegationToken: '',
  ExpireDelegationToken: '',
  DescribeDelegationToken: 'describe delegationToken, describeTokens user',
  DeleteGroups: 'delete group',
  ElectLeaders: 'alter cluster',
  IncrementalAlterConfigs: 'alterConfigs cluster, alterConfigs group, alterConfigs topic',
  AlterPartitionReassignments: 'alter cluster',
  AlterReplicaLogDirs: 'alter cluster',
  GetTelemetrySubscriptions: '',
  PushTelemetry: '',
  ListPartitionReassignments: 'describe cluster',
  OffsetDelete: 'delete group, read topic',
  DescribeClientQuotas: 'describeConfigs cluster',
  AlterClientQuotas: 'alterConfigs cluster',
  DescribeUserScramCredentials: 'describe cluster',
  AlterUserScramCredentials: 'alter cluster',
  DescribeQuorum: 'describe cluster',
  UpdateFeatures: 'alter cluster',
  DescribeCluster: 'describe cluster',
  DescribeProducers: 'read topic',
  UnregisterBroker: 'alter cluster',
  DescribeTransactions: 'describe topic, describe transactionalId',
  ListTransactions: 'describe transactionalId',
  ListConfigResources: 'describeConfigs cluster',
  DescribeTopicPartitions: 'describe topic',
  AddRaftVoter: 'alter cluster',
  RemoveRaftVoter: 'alter cluster',
  ShareGroupHeartbeat: 'describe topic, read group',
  ShareGroupDescribe: 'describe group, describe topic',
  ShareFetch: 'read group, read topic',
  ShareAcknowledge: 'read group, read topic',
  DescribeShareGroupOffsets: 'describe group, describe topic',
  AlterShareGroupOffsets: 'read group, read topic',
  DeleteShareGroupOffsets: 'delete group, read topic',
}

/** Kafka's golden requests contain resource types and names that do not exist. */
const MEANT: Readonly<Record<string, object>> = {
  resources: [2, 4, 32].map((resourceType) => ({
    resourceType,
    resourceName: 'one',
    configurationKeys: null,
    configs: [],
  })),
  topics: [{ name: 'one', partitionIndexes: [0] }],
}

function allRequestsOf(api: Api, version: number): unknown[] {
  const requests = requestsOf(api, version)
  if (api.name === 'AlterShareGroupOffsets') {
    const partitions = [{ partitionIndex: 0, startOffset: 0 }]
    return [...requests, { groupId: 'one', topics: [{ topicName: 'one', partitions }] }]
  }
  const list = api.name.endsWith('Configs') ? 'resources' : 'topics'
  if (list === 'topics' && api.name !== 'DescribeProducers') return requests
  return [...requests, { ...(requests[0] as object), [list]: MEANT[list] }]
}

interface Taken {
  readonly need: Need<never>
  readonly isPart: boolean
}

function takenBy({ requiredAcls }: Api): Taken[] {
  if (typeof requiredAcls === 'string') return []
  return [
    ...(requiredAcls.whole ?? []).map((need) => ({ need, isPart: false })),
    ...(requiredAcls.parts ?? []).flatMap(({ needs }) =>
      needs.map((need) => ({ need, isPart: true })),
    ),
  ]
}

function namesOf(api: Api): string {
  const { requiredAcls } = api
  if (typeof requiredAcls === 'string') return requiredAcls
  const needs = [
    ...takenBy(api).flatMap(({ need }) => [need, ...(need.or ?? [])]),
    ...(requiredAcls.within ?? []),
  ]
  return [...new Set(needs.map(({ to, on }) => `${to} ${on}`))].sort().join(', ')
}

const ERRORS = { topic: 29, group: 30, cluster: 31, transactionalId: 53 } as const

describe('required ACLs of each API', () => {
  it("are those of Kafka's documentation", () => {
    const clients = definitions.filter((api) => !internalApis.includes(api))
    assert.deepEqual(Object.fromEntries(clients.map((api) => [api.name, namesOf(api)])), KAFKA)
    assert.ok(internalApis.every(({ requiredAcls }) => requiredAcls === 'nodes'))
  })

  it("reveal only a topic's meaning to its readers and writers", () => {
    const api = definitions.find(({ name }) => name === 'DescribeConfigs')!
    const meaning = ['cleanup.policy', 'retention.ms']
    for (const granted of ['read', 'write', 'describe', 'delete']) {
      for (const resourceType of [2, 4, 32]) {
        for (const configurationKeys of [meaning, [...meaning, 'min.insync.replicas'], [], null]) {
          const permissions = new FakeAuthorizer((to) => to === granted)
          const request = { resources: [{ resourceType, resourceName: '1', configurationKeys }] }
          const isShown = pass(api, { apiVersion: 4, permissions }, request, () => true) === true
          const isUser = resourceType === 2 && (granted === 'read' || granted === 'write')
          assert.equal(isShown, isUser && configurationKeys === meaning)
        }
      }
    }
  })

  for (const api of definitions) {
    const taken = takenBy(api)
    if (taken.length === 0) continue
    it(`${api.name} does nothing for a client without permissions`, () => {
      let refused = 0
      for (let version = api.versions[0]; version <= api.versions[1]; version++) {
        for (const request of allRequestsOf(api, version)) {
          const permissions = new FakeAuthorizer(() => false)
          let isHandled = false
          const answer = pass(api, { apiVersion: version, permissions }, request, () => {
            isHandled = true
            return {}
          })
          if (isHandled) {
            // The request names no resource that requires a permission.
            assert.deepEqual(permissions.refused, [], `v${version}`)
            continue
          }
          refused++
          assert.ok(permissions.refused.length > 0)
          const codec = api.responseCodec(version)
          const told = errorCodesOf(codec.decode(codec.encode(answer as never)))
          const known = [0, 55, ...Object.values(ERRORS)]
          assert.ok(
            told.every((code) => known.includes(code)),
            `v${version} ${told}`,
          )
        }
      }
      assert.ok(refused > 0)
    })

    for (const { need } of taken) {
      it(`${api.name} requires ${need.to} on ${need.on}`, () => {
        const ways = [need, ...(need.or ?? [])]
        const isMeant = ({ to, on }: Pick<Need<never>, 'to' | 'on'>) =>
          ways.some((way) => way.to === to && way.on === on)
        const told = new Set<number>()
        for (let version = api.versions[0]; version <= api.versions[1]; version++) {
          for (const request of allRequestsOf(api, version)) {
            const permissions = new FakeAuthorizer((to, on) => !isMeant({ to, on }))
            const answer = pass(api, { apiVersion: version, permissions }, request, () => ({}))
            for (const code of errorCodesOf(answer)) told.add(code)
          }
        }
        assert.ok(told.has(ERRORS[need.on as keyof typeof ERRORS]), `${[...told]}`)
      })
    }
  }
})

const [OPEN_ID, HIDDEN_ID] = ['BHJLm_MOSfSN-ix-hyUAjw', 'CHJLm_MOSfSN-ix-hyUAjw']
const topic = (name: string, id: string): TopicDescription => ({
  name,
  id,
  isInternal: false,
  partitions: [partition(0), partition(1)],
})
/** Permissions for resources whose names start with `open`, and none on the cluster. */
const seesOpen = () =>
  new FakeAuthorizer((_to, _on, name) => name.startsWith('open'), {
    [OPEN_ID]: 'open',
    [HIDDEN_ID]: 'hidden',
  })

describe('unauthorized topics', () => {
  const topics = fakeTopics([topic('open', OPEN_ID), topic('hidden', HIDDEN_ID)])
  const broker = fakeBroker({ cluster: CLUSTER, topics })
  const codesOf = (answer: { topics: readonly { errorCode: number; name: string | null }[] }) =>
    answer.topics.map(({ errorCode, name }) => [name, errorCode])

  it('do not reveal in Metadata whether they exist, and are omitted from listings', async () => {
    const names = ['open', 'hidden', 'nothing', 'open-nothing']
    for (const version of [1, 4, 8, 12]) {
      const asked = {
        topics: names.map((name) => ({ name })),
        ...(version >= 4 && { allowAutoTopicCreation: false }),
        ...(version >= 8 && { includeTopicAuthorizedOperations: true }),
      }
      if (version < 4) asked.topics.pop()
      const answer = await ask(metadata, version, broker, asked, { permissions: seesOpen() })
      assert.deepEqual(codesOf(answer).slice(0, 3), [
        ['open', 0],
        ['hidden', 29],
        ['nothing', 29],
      ])
      const [, hidden, nothing] = answer.topics
      assert.deepEqual({ ...hidden, name: '' }, { ...nothing, name: '' })
      const all = await ask(
        metadata,
        version,
        broker,
        { topics: null },
        { permissions: seesOpen() },
      )
      assert.deepEqual(codesOf(all), [['open', 0]])
    }
    const old = await ask(metadata, 0, broker, { topics: [] }, { permissions: seesOpen() })
    assert.deepEqual(codesOf(old), [['open', 0]])
  })

  it('have no name in Metadata by id', async () => {
    const ids = [OPEN_ID, HIDDEN_ID].map((topicId) => ({ name: null, topicId }))
    const answer = await ask(metadata, 12, broker, { topics: ids }, { permissions: seesOpen() })
    assert.deepEqual(codesOf(answer), [
      ['open', 0],
      [null, 29],
    ])
  })

  it('are created only for a client with the Create permission', async () => {
    const made: string[] = []
    const making = fakeBroker({
      cluster: CLUSTER,
      topics: {
        ...topics,
        async autoCreate(_context, names) {
          made.push(...names)
          return new Map(names.map((name) => [name, 0]))
        },
      },
    })
    const asked = { topics: ['open-new', 'new'].map((name) => ({ name })) }
    const named = async (permissions: FakeAuthorizer) =>
      codesOf(await ask(metadata, 4, making, asked, { permissions }))
    const onlySees = new FakeAuthorizer(
      (to, _on, name) => to === 'describe' && name.startsWith('open'),
    )
    assert.deepEqual(await named(onlySees), [
      ['open-new', 29],
      ['new', 29],
    ])
    assert.deepEqual(made, [])
    const byCluster = new FakeAuthorizer((to, on) => on === 'cluster' || to === 'describe')
    assert.deepEqual(await named(byCluster), [
      ['open-new', 5],
      ['new', 5],
    ])
    assert.deepEqual(await named(seesOpen()), [
      ['open-new', 5],
      ['new', 29],
    ])
    assert.deepEqual(made, ['open-new', 'new', 'open-new'])
    const creates = new FakeAuthorizer((to) => to === 'create')
    assert.deepEqual(await named(creates), [
      ['open-new', 29],
      ['new', 29],
    ])
    assert.equal(made.length, 3)
  })

  it('appear in no DescribeTopicPartitions page or cursor', async () => {
    const permissions = seesOpen()
    const all = await ask(describeTopicPartitions, 0, broker, { topics: [] }, { permissions })
    assert.deepEqual(codesOf(all), [['open', 0]])
    const one = { topics: [], responsePartitionLimit: 2 }
    const page = await ask(describeTopicPartitions, 0, broker, one, { permissions })
    assert.equal(page.nextCursor, null)
    const named = { topics: [{ name: 'hidden' }, { name: 'nothing' }, { name: 'open' }] }
    const answer = await ask(describeTopicPartitions, 0, broker, named, { permissions })
    assert.deepEqual(codesOf(answer), [
      ['hidden', 29],
      ['nothing', 29],
      ['open', 0],
    ])
  })

  it('are omitted from described transactions', async () => {
    const state = {
      errorCode: 0,
      transactionalId: 'open',
      transactionState: 'Ongoing',
      transactionTimeoutMs: 1,
      transactionStartTimeMs: 1,
      producerId: 1,
      producerEpoch: 1,
      topics: ['open', 'hidden'].map((one) => ({ topic: one, partitions: [0] })),
    }
    const transactions = {
      describe: async () => ({ transactionStates: [state] }),
      list: async (_context: unknown, _request: unknown, mayDescribe: (id: string) => boolean) => ({
        errorCode: 0,
        unknownStateFilters: [],
        transactionStates: ['open', 'hidden'].filter(mayDescribe).map((transactionalId) => ({
          transactionalId,
          producerId: 1,
          transactionState: 'Ongoing',
        })),
      }),
    }
    const port = fakeBroker({ transactions })
    const permissions = seesOpen()
    const ids = { transactionalIds: ['open', 'hidden'] }
    const described = await ask(describeTransactions, 0, port, ids, { permissions })
    assert.deepEqual(
      described.transactionStates.map((one) => [one.errorCode, one.topics.length]),
      [
        [0, 1],
        [53, 0],
      ],
    )
    const all = { stateFilters: [], producerIdFilters: [] }
    const listed = await ask(listTransactions, 2, port, all, { permissions })
    assert.deepEqual(
      listed.transactionStates.map((one) => one.transactionalId),
      ['open'],
    )
  })
})

describe('DeleteTopics by id', () => {
  it('returns the topic name only to a client with Describe', async () => {
    const permissions = new FakeAuthorizer(
      (to, _on, name) => to === 'describe' && name === 'open',
      {
        [OPEN_ID]: 'open',
        [HIDDEN_ID]: 'hidden',
      },
    )
    const topics = [OPEN_ID, HIDDEN_ID].map((topicId) => ({ name: null, topicId }))
    const asked = { topics, timeoutMs: 1 }
    const { responses } = await ask(deleteTopics, 6, fakeBroker({}), asked, { permissions })
    assert.deepEqual(
      responses.map(({ name, topicId, errorCode }) => [name, topicId, errorCode]),
      [
        ['open', OPEN_ID, 29],
        [null, HIDDEN_ID, 29],
      ],
    )
  })
})

describe('group permissions', () => {
  const asked = new Set<string | undefined>()
  const offsets = fakeBroker({
    data: fakeData([
      { name: 'open', id: OPEN_ID, count: 1 },
      { name: 'hidden', id: HIDDEN_ID, count: 1 },
    ]),
    groups: {
      async offsetFetch(_context, { groups }) {
        for (const { topics } of groups) for (const { name } of topics ?? []) asked.add(name)
        const known = ['open', 'hidden'].map((name) => ({ name, partitionIndexes: [0] }))
        return {
          groups: groups.map(({ groupId, topics }) => ({
            groupId,
            errorCode: 0,
            topics: (topics ?? known).map(({ name, partitionIndexes }) => ({
              name,
              partitions: partitionIndexes.map((partitionIndex) => {
                return { partitionIndex, committedOffset: 7, metadata: '', errorCode: 0 }
              }),
            })),
          })),
        }
      },
    },
  })

  it('return offsets only for authorized topics', async () => {
    const topics = ['open', 'hidden'].map((name) => ({ name, partitionIndexes: [0] }))
    const permissions = seesOpen()
    const old = await ask(offsetFetch, 7, offsets, { groupId: 'open', topics }, { permissions })
    const codes = (from: readonly { partitions: readonly { errorCode: number }[] }[]) =>
      from.map(({ partitions }) => partitions[0]!.errorCode)
    assert.deepEqual(codes(old.topics), [0, 29])
    const all = await ask(
      offsetFetch,
      7,
      offsets,
      { groupId: 'open', topics: null },
      { permissions },
    )
    assert.deepEqual(codes(all.topics), [0])
    const groups = ['open', 'hidden'].map((groupId) => ({ groupId, topics }))
    const many = await ask(offsetFetch, 9, offsets, { groups }, { permissions })
    assert.deepEqual(
      many.groups.map((group) => [group.groupId, group.errorCode, codes(group.topics)]),
      [
        ['open', 0, [0, 29]],
        ['hidden', 30, []],
      ],
    )
    const ids = [OPEN_ID, HIDDEN_ID].map((topicId) => ({ topicId, partitionIndexes: [0] }))
    const byId = { groups: [{ groupId: 'open', topics: ids }] }
    const answer = await ask(offsetFetch, 10, offsets, byId, { permissions })
    assert.deepEqual(codes(answer.groups[0]!.topics), [0, 29])
    assert.deepEqual([...asked], ['open'])
  })

  it('are checked for each key in FindCoordinator', async () => {
    const asked: string[] = []
    const find = async (_context: unknown, request: { coordinatorKeys: readonly string[] }) => {
      asked.push(...request.coordinatorKeys)
      const found = { nodeId: 1, host: 'h', port: 1, errorCode: 0, errorMessage: null }
      return { coordinators: request.coordinatorKeys.map((key) => ({ key, ...found })) }
    }
    const port = fakeBroker({
      groups: { findCoordinator: find },
      transactions: { findCoordinator: find },
    })
    for (const [keyType, code] of [
      [0, 30],
      [1, 53],
    ] as const) {
      const keys = { coordinatorKeys: ['hidden', 'open'], keyType }
      const answer = await ask(findCoordinator, 4, port, keys, { permissions: seesOpen() })
      assert.deepEqual(
        Object.fromEntries(answer.coordinators.map((one) => [one.key, one.errorCode])),
        { hidden: code, open: 0 },
      )
      const one = { key: 'hidden', keyType }
      const old = await ask(findCoordinator, 3, port, one, { permissions: seesOpen() })
      assert.equal(old.errorCode, code)
    }
    assert.deepEqual(asked, ['open', 'open'])
  })

  it('limit ListGroups, unless the client has Describe on the cluster', async () => {
    const group = { protocolType: 'consumer', groupState: 'Empty', groupType: 'classic' }
    const port = fakeBroker({
      groups: {
        async listGroups(_context, _request, mayDescribe) {
          const ids = ['open', 'x'].filter(mayDescribe)
          return { errorCode: 0, groups: ids.map((groupId) => ({ groupId, ...group })) }
        },
      },
    })
    const listed = async (permissions: FakeAuthorizer) =>
      (await ask(listGroups, 5, port, {}, { permissions })).groups.map(({ groupId }) => groupId)
    assert.deepEqual(await listed(seesOpen()), ['open'])
    assert.deepEqual(await listed(new FakeAuthorizer((_to, on) => on === 'cluster')), ['open', 'x'])
  })
})

describe('authorized operations', () => {
  const may = (...operations: string[]) => new FakeAuthorizer((to) => operations.includes(to))

  it('are those that the client has', async () => {
    const group = {
      errorCode: 0,
      groupState: 'Empty',
      protocolType: '',
      protocolData: '',
      members: [],
    }
    const port = fakeBroker({
      cluster: CLUSTER,
      topics: fakeTopics([topic('t', OPEN_ID)]),
      groups: { describeGroups: async () => ({ groups: [{ ...group, groupId: 'g' }] }) },
    })
    const permissions = may('describe', 'read')
    const bits = (1 << 3) | (1 << 8)
    const groups = { groups: ['g'], includeAuthorizedOperations: true }
    const described = await ask(describeGroups, 5, port, groups, { permissions })
    assert.equal(described.groups[0]!.authorizedOperations, bits)
    const topics = { topics: [{ name: 't' }], includeTopicAuthorizedOperations: true }
    const told = await ask(metadata, 8, port, topics, { permissions })
    assert.equal(told.topics[0]!.topicAuthorizedOperations, bits)
    const whole = { includeClusterAuthorizedOperations: true }
    const cluster = await ask(describeCluster, 0, port, whole, { permissions })
    assert.equal(cluster.clusterAuthorizedOperations, 1 << 8)
    const blind = await ask(describeCluster, 0, port, whole, { permissions: may('create') })
    assert.equal(blind.clusterAuthorizedOperations, 0)
  })

  it('health findings need Describe on the cluster, and are sent only on request', async () => {
    const health = async () => ({ findingCount: 1, findings: [] })
    const port = fakeBroker({ cluster: { ...CLUSTER, nodeId: 1, health } })
    const healthOf = async (permissions: ClientPermissions, includeHealth: boolean) => {
      const request = { includeClusterAuthorizedOperations: false, includeHealth }
      const response = await ask(describeCluster, 2, port, request, { permissions })
      const { nodeId, errorCode, findingCount } = response.health
      return [nodeId, errorCode, findingCount]
    }
    assert.deepEqual(await healthOf(ALLOW_ALL, true), [1, 0, 1])
    assert.deepEqual(await healthOf(DENY_ALL, true), [1, CLUSTER_AUTHORIZATION_FAILED, 0])
    assert.deepEqual(await healthOf(ALLOW_ALL, false), [-1, 0, 0])
  })
})

describe('permissions for parts of a request', () => {
  it('let the authorized parts proceed', async () => {
    const made: string[] = []
    const controller = new FakeController()
      .on(createTopics, async ({ topics }) => {
        made.push(...topics.map(({ name }) => name))
        const done = { errorCode: 0, errorMessage: null, configs: [{ name: 'c', value: 'v' }] }
        return {
          topics: topics.map(({ name }) => ({
            name,
            ...done,
            numPartitions: 3,
            configs: [{ name: 'c', value: 'v', readOnly: false, isSensitive: false }],
          })),
        }
      })
      .on(deleteTopics, async ({ topics }) => ({
        responses: topics.map(({ name, topicId }) => {
          return { name, topicId, errorCode: 0, errorMessage: null }
        }),
      }))
    const port = fakeBroker({ controller })
    const topics = ['open', 'hidden'].map((name) => {
      return { name, numPartitions: 1, replicationFactor: 1, assignments: [], configs: [] }
    })
    const asked = { topics, timeoutMs: 1, validateOnly: false }
    const permissions = seesOpen()
    const answer = await ask(createTopics, 7, port, asked, { permissions })
    assert.deepEqual(
      answer.topics.map(({ name, errorCode, numPartitions }) => [name, errorCode, numPartitions]),
      [
        ['open', 0, 3],
        ['hidden', 29, -1],
      ],
    )
    assert.deepEqual(made, ['open'])
    const blind = new FakeAuthorizer((to) => to !== 'describeConfigs')
    const withoutSettings = await ask(createTopics, 7, port, asked, { permissions: blind })
    const [first] = withoutSettings.topics
    assert.deepEqual([first!.topicConfigErrorCode, first!.numPartitions], [29, -1])
    assert.deepEqual(first!.configs, [])
    for (const version of [5, 6]) {
      const names = ['open', 'hidden']
      const named =
        version < 6
          ? { topicNames: names }
          : { topics: names.map((name) => ({ name, topicId: ZERO_UUID })) }
      const gone = await ask(
        deleteTopics,
        version,
        port,
        { ...named, timeoutMs: 1 },
        { permissions },
      )
      assert.deepEqual(
        gone.responses.map(({ name, errorCode }) => [name, errorCode]),
        [
          ['open', 0],
          ['hidden', 29],
        ],
      )
    }
  })

  it('keep a transaction from adding only some of its partitions', async () => {
    const port = fakeBroker({ data: fakeData([]) })
    const answer = await ask(
      addPartitionsToTxn,
      3,
      port,
      {
        v3AndBelowTransactionalId: 'open',
        v3AndBelowProducerId: 1,
        v3AndBelowProducerEpoch: 1,
        v3AndBelowTopics: ['open', 'hidden', 'open-nothing'].map((name) => ({
          name,
          partitions: [0],
        })),
      },
      { permissions: seesOpen() },
    )
    const codes = answer.resultsByTopicV3AndBelow.map((one) => [
      one.name,
      one.resultsByPartition[0]!.partitionErrorCode,
    ])
    assert.deepEqual(Object.fromEntries(codes), { open: 55, hidden: 29, 'open-nothing': 3 })
  })

  it('give an idempotent producer its id if it may write to any topic', async () => {
    const given = { errorCode: 0, producerId: 5, producerEpoch: 0 }
    const port = fakeBroker({ producers: { initProducerId: async () => given } })
    const asked = { transactionalId: null, transactionTimeoutMs: 1 }
    const idWith = async (permissions: FakeAuthorizer) =>
      (await ask(initProducerId, 4, port, asked, { permissions })).errorCode
    assert.equal(await idWith(new FakeAuthorizer((to, on) => to === 'write' && on === 'topic')), 0)
    assert.equal(await idWith(new FakeAuthorizer((to) => to === 'idempotentWrite')), 0)
    assert.equal(await idWith(new FakeAuthorizer((to) => to === 'read')), 31)
  })
})

describe('changes for the audit log', () => {
  const permissions = Object.assign(new FakeAuthorizer(() => true), { topicOf: () => 'named' })
  const asking = { apiVersion: 1, permissions }
  const secret = Buffer.from('a secret')

  it('name what is changed, and no value', () => {
    let administrative = 0
    for (const api of definitions) {
      const version = api.versions[1]
      const changes = allRequestsOf(api, version).flatMap((request) => {
        const meant = { ...(request as object), validateOnly: false }
        return changeIn(api, { permissions, apiVersion: version }, meant) ?? []
      })
      if (changes.length === 0) continue
      administrative++
      assert.ok(
        changes.some(({ names }) => names.length > 0),
        `${api.name} says what it is about`,
      )
    }
    assert.equal(administrative, 24)
    const settings = [{ name: 'ssl.key.password', value: 'a secret', configOperation: 0 }]
    const resources = [{ resourceType: 4, resourceName: '1', configs: settings }]
    const upsertion = { name: 'al', mechanism: 2, iterations: 1, salt: secret }
    const users = { deletions: [], upsertions: [{ ...upsertion, saltedPassword: secret }] }
    for (const [api, request, names] of [
      [incrementalAlterConfigs, { resources, validateOnly: false }, ['4 1 ssl.key.password']],
      [alterConfigs, { resources, validateOnly: false }, ['4 1 ssl.key.password']],
      [alterUserScramCredentials, users, ['al']],
    ] as unknown as [Api, object, string[]][]) {
      assert.deepEqual(changeIn(api, asking, request)?.names, names)
    }
  })

  it('include errors, and omit requests that only validate', () => {
    const api = createTopics as unknown as Api
    const answer = { topics: [{ errorCode: 36 }, { errorCode: 0 }, { errorCode: 36 }] }
    assert.deepEqual(outcomeOf(answer).errors, ['TOPIC_ALREADY_EXISTS'])
    const request = { topics: [{ name: 'a' }, { name: 'b' }], validateOnly: false }
    assert.deepEqual(changeIn(api, asking, request)?.names, ['a', 'b'])
    assert.equal(changeIn(api, asking, { ...request, validateOnly: true }), undefined)
    assert.equal(changeIn(metadata as unknown as Api, asking, { topics: [] }), undefined)
  })

  it('count as failed only if no part can have taken effect', () => {
    const each = (...codes: number[]) => codes.map((errorCode) => ({ errorCode }))
    for (const [response, hasFailed] of [
      [{ topics: each(29, 36) }, true],
      [{ topics: [] }, true],
      [{ errorCode: 0, topics: [{ partitions: each(3) }] }, true],
      [{ topics: each(29, 0) }, false],
      [{ errorCode: 0, results: [] }, false],
      [{ topics: each(7) }, false],
    ] as const) {
      assert.equal(outcomeOf(response).hasFailed, hasFailed, JSON.stringify(response))
    }
  })
})
