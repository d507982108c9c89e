/**
 * Sends every version of every API to a node that has something to report. A handler that sets a
 * field which the version lacks fails to encode its response, and the connection is closed.
 */
import assert from 'node:assert/strict'
import { realClock } from '../../base/real/clock.ts'
import { realNetwork } from '../../base/real/network.ts'
import { realRandom } from '../../base/real/random.ts'
import { OPERATIONS, PATTERNS, PERMISSIONS, RESOURCES } from '../../base/security/acls.ts'
import { encodeBatch } from '../../base/wire/batch/records.ts'
import { errorName, NONE } from '../../base/wire/errors.ts'
import { type Field, isPresent, ZERO_UUID } from '../../base/wire/schema.ts'
import { loginApis } from '../../kafka/api/login-apis.ts'
import { registry } from '../../kafka/api/registry.ts'
import { AUTHORIZER } from '../../kafka/config/security.ts'
import { BrokerConnection } from '../../libraries/client/connection.ts'
import { startCluster, type TestCluster } from '../../testing/cluster.ts'

/** Request or response fields by name, at any depth. */
type Values = Readonly<Record<string, unknown>>

/** The SASL APIs change the state of the connection, and have their own tests. */
const APIS = [...registry, ...loginApis].filter(({ name }) => !name.startsWith('Sasl'))

const TOPIC = 'orders'
const COMMON: Values = {
  name: TOPIC,
  topic: TOPIC,
  topicNames: TOPIC,
  resourceName: TOPIC,
  resourceNameFilter: TOPIC,
  resourceType: RESOURCES.topic,
  resourceTypeFilter: RESOURCES.topic,
  resourcePatternType: PATTERNS.literal,
  patternTypeFilter: PATTERNS.literal,
  operation: OPERATIONS.all,
  permissionType: PERMISSIONS.allow,
  principal: 'User:alice',
  principalType: 'User',
  principalName: 'admin',
  host: '*',
  entityType: 'user',
  entityName: 'alice',
  acks: -1,
  replicaId: -1,
  timestamp: -1,
  timeoutMs: 5000,
  sessionTimeoutMs: 60_000,
  rebalanceTimeoutMs: 60_000,
  transactionTimeoutMs: 60_000,
  partitionMaxBytes: 1000,
  protocolType: 'test',
  numPartitions: 1,
  replicationFactor: 1,
  configs: [],
  cursor: null,
  highWatermark: -1,
}

/** Builds a request from `values`. Other lists get one element, and other fields a default. */
function build(field: Field, version: number, values: Values, name = ''): unknown {
  const given = values[name]
  if (Array.isArray(given) || given === null) return given
  if (field.element !== undefined) return [build(field.element, version, values, name)]
  if (field.fields !== undefined) {
    const fields = Object.entries(field.fields).filter(([, one]) => isPresent(one, version))
    return Object.fromEntries(fields.map(([key, one]) => [key, build(one, version, values, key)]))
  }
  if (given !== undefined) return given
  if (field.kind === 'bool') return name.startsWith('include')
  if (field.options.default !== undefined) return field.options.default
  if (field.options.nullable === true) return null
  if (field.kind === 'string') return ''
  if (field.kind === 'uuid') return ZERO_UUID
  return field.kind === 'bytes' ? Buffer.from('data') : 0
}

/** Returns the values of all fields of a response that have this name. */
function all(response: unknown, name: string): unknown[] {
  if (typeof response !== 'object' || response === null || Buffer.isBuffer(response)) return []
  if (Symbol.iterator in response) {
    return [...(response as Iterable<unknown>)].flatMap((element) => all(element, name))
  }
  return Object.entries(response).flatMap(([key, one]) => (key === name ? [one] : all(one, name)))
}

const errorsOf = (response: unknown) =>
  [...all(response, 'errorCode'), ...all(response, 'partitionErrorCode')]
    .filter((code) => code !== NONE)
    .map((code) => errorName(code as number))

describe('every version of every API', () => {
  let servers: TestCluster
  let client: BrokerConnection
  let topicId: unknown
  let count = 0
  const newName = () => `name-${count++}`

  async function connect(): Promise<void> {
    const port = Number(servers.bootstrap.split(':')[1])
    const login = {
      mechanism: 'PLAIN',
      user: 'admin',
      password: 'secret',
      random: realRandom,
    } as const
    const options = { host: '127.0.0.1', port, clientId: 'test', timeoutMs: 10_000, login }
    client = await BrokerConnection.connect({ network: realNetwork, clock: realClock }, options)
  }

  function send(name: string, values: Values, version?: number): Promise<Values> {
    const api = APIS.find((one) => one.name === name)!
    const chosen = version ?? api.versions[1]
    const request = build(api.request, chosen, { ...COMMON, topicId, ...values })
    return client.request(api, request as never, 10_000, chosen) as Promise<Values>
  }

  /** Retries until the request succeeds, since coordinators and leaders need time to load. */
  async function prepare(name: string, values: Values, version?: number): Promise<Values> {
    for (let attempt = 0; ; attempt++) {
      const response = await send(name, values, version)
      if (errorsOf(response).length === 0) return response
      assert.ok(attempt < 50, `${name}: ${errorsOf(response)}`)
      await new Promise<void>((resolve) => realClock.after(20, resolve))
    }
  }

  async function newTopic(): Promise<Values> {
    const name = newName()
    const response = await prepare('CreateTopics', { name, assignments: [] })
    return { name, topicNames: name, topicId: all(response, 'topicId')[0] }
  }

  async function joined(): Promise<Values> {
    const group = { groupId: newName(), groupInstanceId: 'instance' }
    const { memberId, generationId } = await prepare('JoinGroup', group)
    return { ...group, memberId, generationId, protocolName: TOPIC }
  }

  async function stable(): Promise<Values> {
    const member = await joined()
    await prepare('SyncGroup', member)
    return { ...member, groups: member['groupId'] }
  }

  async function committed(): Promise<Values> {
    const groupId = newName()
    await prepare('OffsetCommit', { groupId, committedLeaderEpoch: 0, committedMetadata: 'note' })
    return { groupId, groupsNames: groupId }
  }

  async function producer(): Promise<Values> {
    const transactionalId = newName()
    const { producerId, producerEpoch } = await prepare('InitProducerId', { transactionalId })
    return {
      transactionalId,
      producerId,
      producerEpoch,
      groupId: 'group',
      transactionalIds: transactionalId,
      v3AndBelowTransactionalId: transactionalId,
      v3AndBelowProducerId: producerId,
      v3AndBelowProducerEpoch: producerEpoch,
    }
  }

  const inTransaction = (api: string) => async () => {
    const values = await producer()
    await prepare(api, values, 3)
    return values
  }

  const token = async () => ({
    hmac: (await prepare('CreateDelegationToken', {}))['hmac'],
    renewPeriodMs: -1,
  })

  const records = encodeBatch([{ key: null, value: Buffer.from('value'), timestampMs: 1 }])
  const quota = { key: 'producer_byte_rate', value: 1000 }
  const user = { deletions: [], mechanism: 1, iterations: 4096, saltedPassword: Buffer.alloc(32) }
  const acl = () => prepare('CreateAcls', {}).then(() => ({}))

  /** Prepares the node for a request that succeeds, and returns the fields of that request. */
  const consumerJoin = (): Values => ({
    groupId: newName(),
    memberId: 'member',
    memberEpoch: 0,
    rebalanceTimeoutMs: 10_000,
    subscribedTopicNames: [COMMON['name']],
    topicPartitions: [],
  })

  const shareJoin = (): Values => ({
    groupId: newName(),
    memberId: 'member',
    subscribedTopicNames: [TOPIC],
  })
  const shareMember = async (): Promise<Values> => {
    const member = shareJoin()
    await prepare('ShareGroupHeartbeat', member)
    return { ...member, groupIds: member['groupId'] }
  }
  const shareFetch = { maxRecords: 1, acknowledgementBatches: [], forgottenTopicsData: [] }
  const shareOffsets = async (): Promise<Values> => {
    const group = { groupId: newName(), topicName: TOPIC }
    await prepare('AlterShareGroupOffsets', group)
    return group
  }

  const CASES: Readonly<Record<string, (version: number) => Values | Promise<Values>>> = {
    ConsumerGroupHeartbeat: async () => consumerJoin(),
    ConsumerGroupDescribe: async () => {
      const join = consumerJoin()
      await prepare('ConsumerGroupHeartbeat', join)
      return { groupIds: join['groupId'] }
    },
    ShareGroupHeartbeat: shareJoin,
    ShareGroupDescribe: shareMember,
    ShareFetch: async () => ({ ...(await shareMember()), ...shareFetch }),
    ShareAcknowledge: async () => {
      const session = { ...(await shareMember()), ...shareFetch }
      await prepare('ShareFetch', session)
      return { ...session, shareSessionEpoch: 1 }
    },
    DescribeShareGroupOffsets: shareOffsets,
    AlterShareGroupOffsets: shareOffsets,
    DeleteShareGroupOffsets: shareOffsets,
    Produce: () => ({ records }),
    Fetch: () => ({ forgottenTopicsData: [] }),
    Metadata: () => ({ topicId: ZERO_UUID }),
    OffsetCommit: () => ({ groupId: newName() }),
    OffsetFetch: committed,
    FindCoordinator: () => ({ key: 'group', coordinatorKeys: 'group' }),
    JoinGroup: async (version) => {
      const groupId = newName()
      if (version < 4) return { groupId }
      return { groupId, memberId: (await send('JoinGroup', { groupId }))['memberId'] }
    },
    Heartbeat: stable,
    LeaveGroup: stable,
    SyncGroup: joined,
    DescribeGroups: stable,
    ListGroups: () => ({ statesFilter: [], typesFilter: [] }),
    ApiVersions: () => ({ clientSoftwareName: 'test', clientSoftwareVersion: '1' }),
    CreateTopics: () => ({ name: newName(), assignments: [] }),
    DeleteTopics: async (version) => ({
      ...(await newTopic()),
      ...(version > 5 && { name: null }),
    }),
    InitProducerId: () => ({ transactionalId: newName() }),
    AddPartitionsToTxn: producer,
    AddOffsetsToTxn: producer,
    EndTxn: inTransaction('AddPartitionsToTxn'),
    TxnOffsetCommit: inTransaction('AddOffsetsToTxn'),
    DescribeAcls: acl,
    DeleteAcls: acl,
    DescribeConfigs: () => ({ configurationKeys: null }),
    CreatePartitions: async () => ({ ...(await newTopic()), count: 2, assignments: null }),
    CreateDelegationToken: () => ({}),
    RenewDelegationToken: token,
    ExpireDelegationToken: token,
    DescribeDelegationToken: token,
    DeleteGroups: committed,
    AlterPartitionReassignments: () => ({ replicas: [1] }),
    OffsetDelete: committed,
    DescribeClientQuotas: () =>
      prepare('AlterClientQuotas', quota).then(() => ({ match: 'alice' })),
    AlterClientQuotas: () => quota,
    DescribeUserScramCredentials: () => prepare('AlterUserScramCredentials', user).then(() => ({})),
    AlterUserScramCredentials: () => user,
    DescribeQuorum: () => ({ topicName: '__cluster_metadata' }),
    DescribeTransactions: inTransaction('AddPartitionsToTxn'),
    ListTransactions: () => ({ stateFilters: [], producerIdFilters: [] }),
    AlterReplicaLogDirs: async () => ({
      path: all(await send('DescribeLogDirs', {}), 'logDir')[0],
    }),
    ListConfigResources: () => ({ resourceTypes: [] }),
    UpdateFeatures: () => ({ featureUpdates: [] }),
  }

  /** These cannot succeed on a healthy single node, so only their error responses are covered. */
  const FAILING = ['ElectLeaders', 'UnregisterBroker', 'AddRaftVoter', 'RemoveRaftVoter']

  before(async () => {
    const settings = {
      listeners: 'PLAINTEXT://:9092,CONTROLLER://127.0.0.1:9093',
      'listener.security.protocol.map': 'PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT',
      'controller.quorum.voters': '1@127.0.0.1:9093',
      'sasl.enabled.mechanisms': 'PLAIN,SCRAM-SHA-256',
      'listener.name.plaintext.plain.sasl.jaas.config':
        'org.apache.kafka.common.security.plain.PlainLoginModule required user_admin="secret";',
      'delegation.token.secret.key': 'a secret for tokens',
      'authorizer.class.name': AUTHORIZER,
      'super.users': 'User:admin',
      'group.initial.rebalance.delay.ms': 0,
      'offsets.topic.num.partitions': 1,
      'transaction.state.log.num.partitions': 1,
    }
    servers = await startCluster({ nodes: 1, settings })
    await connect()
    topicId = all(await prepare('CreateTopics', { assignments: [] }), 'topicId')[0]
    await prepare('Produce', { records })
    for (const keyType of [0, 1])
      await prepare('FindCoordinator', { keyType, coordinatorKeys: 'a' })
  })
  beforeEach(() => (client.isOpen ? undefined : connect()))
  after(async () => {
    await client.close()
    await servers.stop()
  })

  for (const { name, versions } of APIS) {
    it(`${name} encodes a successful and a failed response`, async () => {
      for (let version = versions[0]; version <= versions[1]; version++) {
        const response = await send(name, (await CASES[name]?.(version)) ?? {}, version)
        if (!FAILING.includes(name)) assert.deepEqual(errorsOf(response), [], `v${version}`)
        // Most APIs reject this request, because its names are invalid and its IDs unknown.
        const invalid = { name: '?', topic: '?', topicNames: '?', resourceName: '?', records }
        await send(name, { ...invalid, topicId: `${'B'.repeat(21)}A` }, version)
      }
    })
  }
})
