/** Authorization, auditing and the cost of large requests, on a whole node. */
import assert from 'node:assert/strict'
import { realClock } from '../../base/real/clock.ts'
import { realNetwork } from '../../base/real/network.ts'
import { OPERATIONS, PATTERNS, PERMISSIONS, RESOURCES } from '../../base/security/acls.ts'
import { shortOrLong } from '../../base/testing/test-run.ts'
import { workOf } from '../../base/testing/work.ts'
import {
  GROUP_AUTHORIZATION_FAILED,
  INVALID_REQUEST,
  LEADER_NOT_AVAILABLE,
  NONE,
  TOPIC_AUTHORIZATION_FAILED,
  UNKNOWN_TOPIC_OR_PARTITION,
} from '../../base/wire/errors.ts'
import {
  type Field,
  isPresent,
  type Struct,
  type Written,
  ZERO_UUID,
} from '../../base/wire/schema.ts'
import { listOffsets } from '../../kafka/api/02-list-offsets.ts'
import { metadata } from '../../kafka/api/03-metadata.ts'
import { findCoordinator } from '../../kafka/api/10-find-coordinator.ts'
import { createTopics } from '../../kafka/api/19-create-topics.ts'
import { deleteTopics } from '../../kafka/api/20-delete-topics.ts'
import { createAcls } from '../../kafka/api/30-create-acls.ts'
import { describeConfigs } from '../../kafka/api/32-describe-configs.ts'
import { deleteGroups } from '../../kafka/api/42-delete-groups.ts'
import { incrementalAlterConfigs } from '../../kafka/api/44-incremental-alter-configs.ts'
import { alterClientQuotas } from '../../kafka/api/49-alter-client-quotas.ts'
import { alterUserScramCredentials } from '../../kafka/api/51-alter-user-scram-credentials.ts'
import { describeTransactions } from '../../kafka/api/65-describe-transactions.ts'
import { listTransactions } from '../../kafka/api/66-list-transactions.ts'
import type { Api } from '../../kafka/api/define.ts'
import { registry } from '../../kafka/api/registry.ts'
import { ask, fakeBroker } from '../../kafka/api/testing/fake-broker.ts'
import { AUTHORIZER } from '../../kafka/config/security.ts'
import { RESOURCE } from '../../kafka/metadata/image/image.ts'
import { BrokerConnection } from '../../libraries/client/connection.ts'
import { ClientError } from '../../libraries/client/errors.ts'
import { startCluster, type TestCluster } from '../../testing/cluster.ts'

const times = <T>(count: number, make: (index: number) => T): T[] =>
  Array.from({ length: count }, (_, index) => make(index))

let servers: TestCluster
let client: BrokerConnection

/** Starts a node on which the client may do everything that is not denied. */
async function start(): Promise<void> {
  const settings = {
    'authorizer.class.name': AUTHORIZER,
    'allow.everyone.if.no.acl.found': true,
    listeners: 'PLAINTEXT://:9092,CONTROLLER://127.0.0.1:9093',
    'controller.quorum.voters': '1@127.0.0.1:9093',
    'auto.create.topics.enable': true,
    'offsets.topic.num.partitions': 1,
    'transaction.state.log.num.partitions': 1,
  }
  servers = await startCluster({ nodes: 1, settings })
  client = await connect()
}

function connect(): Promise<BrokerConnection> {
  const port = Number(servers.bootstrap.split(':')[1])
  const options = { host: '127.0.0.1', port, clientId: 'test', timeoutMs: 10_000 }
  return BrokerConnection.connect({ network: realNetwork, clock: realClock }, options)
}

const send = <Q extends Struct, S extends Struct>(api: Api<Q, S>, request: Written<Q>) =>
  client.request(api, request, 10_000)

async function stop(): Promise<void> {
  await client.close()
  await servers.stop()
}

function create(names: readonly string[], numPartitions = 1) {
  const topics = names.map((name) => ({
    name,
    numPartitions,
    replicationFactor: 1,
    assignments: [],
    configs: [],
  }))
  return send(createTopics, { topics, timeoutMs: 5000, validateOnly: false })
}

async function addAcl(prefix: string, operation: number, permissionType: number): Promise<void> {
  const pattern = {
    resourceType: RESOURCES.topic,
    resourceName: prefix,
    resourcePatternType: PATTERNS.prefixed,
  }
  const creations = [{ ...pattern, principal: 'User:*', host: '*', operation, permissionType }]
  assert.equal((await send(createAcls, { creations })).results[0]!.errorCode, NONE)
}

/** Returns the names in the audit log's entries for successful requests of an API. */
function audited(request: string): string[] {
  return servers.nodes[0]!.log()
    .map((line) => JSON.parse(line.slice(line.indexOf('{'))))
    .filter((entry) => entry.audit === 'change' && entry.request === request && !entry.errors)
    .flatMap(({ names }) => names)
}

describe('a node with authorization', () => {
  before(async () => {
    await start()
    // Without any ACL on the cluster, everyone would have Create and Delete on it.
    const cluster = {
      resourceType: RESOURCES.cluster,
      resourceName: 'kafka-cluster',
      resourcePatternType: PATTERNS.literal,
    }
    const creations = [OPERATIONS.alter, OPERATIONS.alterConfigs].map((operation) => {
      return {
        ...cluster,
        principal: 'User:*',
        host: '*',
        operation,
        permissionType: PERMISSIONS.allow,
      }
    })
    await send(createAcls, { creations })
  })
  after(stop)

  it('audits a change after a flood of denied requests, and among denied parts', async () => {
    await addAcl('denied', OPERATIONS.all, PERMISSIONS.deny)
    const denied = times(1100, (index) => `denied-${index}`)
    await Promise.all(denied.map((name) => create([name])))
    await create([...denied, 'allowed'])
    assert.deepEqual(audited('CreateTopics'), ['allowed'])
  })

  it('does not delete a topic by name if Describe is denied', async () => {
    await create(['hidden'])
    await addAcl('hidden', OPERATIONS.delete, PERMISSIONS.allow)
    await addAcl('hidden', OPERATIONS.describe, PERMISSIONS.deny)
    for (const name of ['hidden', 'hidden-and-missing']) {
      for (const [version, topics] of [
        [5, { topicNames: [name] }],
        [6, { topics: [{ name, topicId: ZERO_UUID }] }],
      ] as const) {
        const { responses } = await client.request(
          deleteTopics,
          { ...topics, timeoutMs: 5000 },
          5000,
          version,
        )
        assert.equal(responses[0]!.errorCode, TOPIC_AUTHORIZATION_FAILED, `${name} v${version}`)
      }
    }
  })

  it('rejects a request that lists a resource too often', async () => {
    const resource = { resourceType: 2, resourceName: 'nothing', configurationKeys: null }
    const isRejected = async (count: number) => {
      const request = { resources: times(count, () => resource), includeSynonyms: false }
      return (await send(describeConfigs, request)).results[0]!.errorCode === INVALID_REQUEST
    }
    assert.deepEqual([await isRejected(101), await isRejected(102)], [false, true])
  })

  it('responds to ListTransactions with every producer ID of a long Flink job', async () => {
    const request = { stateFilters: [], producerIdFilters: times(103_680, (index) => index) }
    assert.equal((await send(listTransactions, request)).errorCode, NONE)
  })

  it('counts duplicates across the portions of a long list', async () => {
    const lastError = async (repeats: number) => {
      const transactionalIds = times(2000 + repeats, (index) => `id-${index % 2000}`)
      const { transactionStates } = await send(describeTransactions, { transactionalIds })
      assert.deepEqual(
        transactionStates.map((one) => one.transactionalId),
        transactionalIds,
      )
      return transactionStates.at(-1)!.errorCode
    }
    assert.notEqual(await lastError(100), INVALID_REQUEST)
    assert.equal(await lastError(101), INVALID_REQUEST)
    const groupsNames = times(2000, (index) => `group-${index % 700}`)
    assert.equal((await send(deleteGroups, { groupsNames })).results.length, 700)
  })

  it('authorizes each portion of a long list', async () => {
    const resource = {
      resourceType: RESOURCES.group,
      resourceName: 'secret',
      resourcePatternType: PATTERNS.prefixed,
    }
    const rule = {
      principal: 'User:*',
      host: '*',
      operation: OPERATIONS.all,
      permissionType: PERMISSIONS.deny,
    }
    await send(createAcls, { creations: [{ ...resource, ...rule }] })
    const groupsNames = times(1200, (index) => `${index % 500 === 7 ? 'secret' : 'open'}-${index}`)
    const { results } = await send(deleteGroups, { groupsNames })
    const denied = results.filter(({ errorCode }) => errorCode === GROUP_AUTHORIZATION_FAILED)
    assert.deepEqual(
      denied.map(({ groupId }) => groupId),
      ['secret-7', 'secret-507', 'secret-1007'],
    )
  })

  it('rejects a request for the settings of too many resources that need not exist', async () => {
    const firstError = async (resourceType: number, count: number) => {
      const resources = times(count, (index) => ({
        resourceType,
        resourceName: `name-${index}`,
        configurationKeys: ['none'],
      }))
      const { results } = await send(describeConfigs, { resources, includeSynonyms: false })
      return results[0]!.errorCode
    }
    for (const type of [RESOURCE.group, RESOURCE.clientMetrics]) {
      assert.equal(await firstError(type, 1000), NONE)
      assert.equal(await firstError(type, 1001), INVALID_REQUEST)
    }
    assert.equal(await firstError(RESOURCE.topic, 1001), UNKNOWN_TOPIC_OR_PARTITION)
  })

  it('rejects a connection limit that can never apply', async () => {
    for (const resourceName of ['', '1']) {
      for (const [name, value, expected] of [
        ['max.connections.per.ip.overrides', '10.0.0.1:5, [::1]:7', NONE],
        ['max.connections.per.ip.overrides', '10.0.0.1:5,10.0.0.0/8:0', INVALID_REQUEST],
        ['listener.name.plaintext.max.connections.per.ip.overrides', 'host:0', INVALID_REQUEST],
        ['listener.name.plaintext.max.connections', '100', NONE],
        ['listener.name.missing.max.connections', '100', INVALID_REQUEST],
        ['listener.name.missing.max.connections', null, NONE],
      ] as const) {
        const configs = [{ name, value, configOperation: value === null ? 1 : 0 }]
        const resources = [{ resourceType: RESOURCE.broker, resourceName, configs }]
        const { responses } = await send(incrementalAlterConfigs, { resources, validateOnly: true })
        assert.equal(responses[0]!.errorCode, expected, `${name}=${value}`)
      }
    }
  })

  it('rejects a request with too many users', async () => {
    const deletions = times(10_001, (index) => ({ name: `user-${index}`, mechanism: 1 }))
    const { results } = await ask(alterUserScramCredentials, 0, fakeBroker({}), {
      deletions,
      upsertions: [],
    })
    assert.equal(results[0]!.errorCode, INVALID_REQUEST)
  })

  it('closes a connection that puts many elements below a very long name', async () => {
    const partitions = times(5000, (partitionIndex) => ({ partitionIndex, timestamp: -1 }))
    const request = (length: number) => ({
      replicaId: -1,
      topics: [{ name: 'x'.repeat(length), partitions }],
    })
    assert.equal((await send(listOffsets, request(249))).topics.length, 1)
    const other = await connect()
    try {
      await assert.rejects(other.request(listOffsets, request(15_000), 5000), ClientError)
    } finally {
      await other.close()
    }
  })

  it('applies the mutation quota to auto-created topics, and audits them', async () => {
    const entity = [{ entityType: 'client-id', entityName: 'test' }]
    const ops = [{ key: 'controller_mutation_rate', value: 0.2, remove: false }]
    await send(alterClientQuotas, { entries: [{ entity, ops }], validateOnly: false })
    const topics = times(5, (index) => ({ name: `auto-${index}` }))
    const response = await send(metadata, { topics, allowAutoTopicCreation: true })
    assert.deepEqual(
      response.topics.map(({ errorCode }) => errorCode),
      [NONE, NONE, NONE, LEADER_NOT_AVAILABLE, LEADER_NOT_AVAILABLE],
    )
    assert.deepEqual(audited('Metadata'), ['auto-0', 'auto-1', 'auto-2'])
  })
})

const fieldsOf = (field: Field, version: number) =>
  Object.entries(field.fields ?? {}).filter(([, one]) => isPresent(one, version))

/** Returns the path of every list in a schema, such as `.topics.partitions`. */
function listsOf(field: Field, version: number, path = ''): string[] {
  if (field.element !== undefined) return [path, ...listsOf(field.element, version, path)]
  return fieldsOf(field, version).flatMap(([name, one]) => listsOf(one, version, `${path}.${name}`))
}

/** Field values with which a request passes validation, by field name. */
const FIXED: Readonly<Record<string, unknown>> = {
  acks: 1,
  replicaId: -1,
  resourceType: RESOURCES.topic,
  resourceTypeFilter: RESOURCES.topic,
  resourcePatternType: PATTERNS.literal,
  patternTypeFilter: PATTERNS.literal,
  operation: OPERATIONS.all,
  permissionType: PERMISSIONS.allow,
  principal: 'User:*',
  host: '*',
  entityType: 'user',
  numPartitions: 1,
  replicationFactor: 1,
  validateOnly: true,
  allowAutoTopicCreation: false,
  sessionTimeoutMs: 10_000,
  generationIdOrMemberEpoch: -1,
  keyType: 0,
  timestamp: -1,
}
const EXISTING = 'orders'

/** Builds a request in which `list` has `count` elements, and every other list has one. */
function requestOf(api: Api, version: number, list: string, count: number, isRepeated: boolean) {
  const build = (field: Field, path: string, index: number): unknown => {
    const name = path.slice(path.lastIndexOf('.') + 1)
    if (field.element !== undefined) {
      if (name === 'assignments' && api.key === createTopics.key && !list.startsWith(path))
        return []
      if (path !== list) return [build(field.element, path, index)]
      return times(count, (at) => build(field.element!, path, isRepeated ? 0 : at))
    }
    if (field.fields !== undefined) {
      const fields = fieldsOf(field, version)
      return Object.fromEntries(
        fields.map(([key, one]) => [key, build(one, `${path}.${key}`, index)]),
      )
    }
    if (name in FIXED) return FIXED[name]
    if (field.kind === 'string') return index === 0 ? EXISTING : `name-${index}`
    if (field.kind === 'uuid') return ZERO_UUID
    if (field.kind === 'bytes' || field.kind === 'records') return Buffer.alloc(0)
    if (field.kind === 'bool') return false
    return field.kind === 'int8' ? 0 : index
  }
  return build(api.request, '', 0)
}

describe('the work for a request is proportional to its lists', () => {
  const COUNT = 600
  /** The limit per list element. Quadratic work would cost at least COUNT per element. */
  const WORK_PER_ELEMENT_MAX = 250
  /**
   * The limit on the response per list element. CreateTopics is exempt: it returns the settings of
   * each new topic, and is limited by the number of partitions that one request may create.
   */
  const BYTES_PER_ELEMENT_MAX = 300
  /** The last versions that name topics, which lets the requests refer to an existing one. */
  const VERSIONS: Readonly<Record<string, number>> = {
    Produce: 12,
    Fetch: 12,
    OffsetCommit: 9,
    OffsetFetch: 9,
    TxnOffsetCommit: 5,
  }

  before(async () => {
    await start()
    await create([EXISTING], 2)
    for (const keyType of [0, 1]) {
      await send(findCoordinator, { keyType, coordinatorKeys: [EXISTING] })
    }
  })
  after(stop)

  // These lists name what ListGroups and ListTransactions return.
  for (const api of registry) {
    const version = VERSIONS[api.name] ?? api.versions[1]
    const list = listsOf(api.request, version).find((path) =>
      /^\.(group|transactionalIds|coordinatorKeys)/.test(path),
    )
    if (list === undefined) continue
    it(`${api.name} has a result for each entry of a long list`, async () => {
      const count = shortOrLong(1100, 100_001)
      const request = requestOf(api, version, list, count, false) as never
      const response = (await client.request(api, request, 60_000, version)) as Record<
        string,
        unknown[]
      >
      assert.equal(response[api.portions!.results]!.length, count)
      assert.ok(api.request.fields[list.slice(1)]!.options.lengthMax! >= 1_000_000)
    })
  }

  // DeleteTopics comes last, because it deletes the topic.
  for (const api of [
    ...registry.filter(({ key }) => key !== deleteTopics.key),
    deleteTopics as Api,
  ]) {
    const version = VERSIONS[api.name] ?? api.versions[1]
    for (const list of listsOf(api.request, version)) {
      it(`${api.name}${list}`, async () => {
        for (const isRepeated of [true, false]) {
          const request = requestOf(api, version, list, COUNT, isRepeated) as never
          let response: unknown
          const work = await workOf(async () => {
            response = await client.request(api, request, 10_000, version)
          })
          const perElement = Math.round(work / COUNT)
          assert.ok(perElement < WORK_PER_ELEMENT_MAX, `${perElement}, repeated: ${isRepeated}`)
          if (`${api.name}${list}` === 'CreateTopics.topics') continue
          const bytes = api.responseCodec(version).encode(response as never).length / COUNT
          assert.ok(bytes < BYTES_PER_ELEMENT_MAX, `${bytes} bytes, repeated: ${isRepeated}`)
        }
      })
    }
  }
})
