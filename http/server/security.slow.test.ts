import assert from 'node:assert/strict'
import { text } from 'node:stream/consumers'
import { ANY, OPERATIONS, PATTERNS, PERMISSIONS, RESOURCES } from '../../base/security/acls.ts'
import { until } from '../../base/testing/until.ts'
import { createAcls } from '../../kafka/api/30-create-acls.ts'
import { deleteAcls } from '../../kafka/api/31-delete-acls.ts'
import { alterUserScramCredentials } from '../../kafka/api/51-alter-user-scram-credentials.ts'
import { nodeSettings } from '../../kafka/config/testing/node-settings.ts'
import type { Cluster } from '../../libraries/client/cluster.ts'
import { GroupMember } from '../../libraries/client/group-member.ts'
import { TransactionalProducer } from '../../libraries/client/transactional-producer.ts'
import type { ApiClient } from '../testing/api-client.ts'
import { type ApiCluster, startApiCluster } from '../testing/api-cluster.ts'
import { capabilityOf } from './exposure.ts'

const AUTHORIZER = 'org.apache.kafka.metadata.authorizer.StandardAuthorizer'
const RECORD = { value: { encoding: 'text', data: 'v' } } as const

describe('http/server: a cluster with users and ACLs', () => {
  let cluster: ApiCluster
  let anonymous: ApiClient
  let admin: ApiClient
  let alice: ApiClient
  let client: Cluster

  before(async () => {
    const users = ['admin', 'alice'].map(
      (one) => `SCRAM-SHA-512=[name=${one},password=${one}-secret]`,
    )
    cluster = await startApiCluster(2, {
      'listener.security.protocol.map': 'PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT',
      'sasl.enabled.mechanisms': 'SCRAM-SHA-512',
      'sasl.first.users': users.join(),
      'authorizer.class.name': AUTHORIZER,
      'super.users': 'User:admin',
      'connection.failed.authentication.delay.ms': '0',
      'group.initial.rebalance.delay.ms': '0',
      'offsets.topic.num.partitions': '2',
      'transaction.state.log.num.partitions': '2',
    })
    anonymous = cluster.nodes[0]!.api
    admin = anonymous.as('admin', 'admin-secret')
    alice = anonymous.as('alice', 'alice-secret')
    client = cluster.client({ user: 'admin', password: 'admin-secret' })
    // Each node leads one partition, so half of the requests are relayed.
    for (const topic of ['mine', 'secret']) {
      await admin.call('createTopic', { topic, partitionCount: 2, replicationFactor: 1 })
      for (const partition of [0, 1])
        await admin.call('produce', { topic, record: { ...RECORD, partition } })
    }
    await client.metadata([])
    await allowReading()
  })
  after(() => cluster.stop())

  const createAcl = (resourceType: number, operation: number, permissionType: number) =>
    client.request(undefined, createAcls, {
      creations: [
        {
          resourceType,
          resourceName: 'mine',
          resourcePatternType: PATTERNS.literal,
          principal: 'User:alice',
          host: '127.0.0.1',
          operation,
          permissionType,
        },
      ],
    })
  const allowReading = (resourceType: number = RESOURCES.topic) =>
    createAcl(resourceType, OPERATIONS.read, PERMISSIONS.allow)

  async function logIn(username: string): Promise<ApiClient> {
    const response = await anonymous.open('login', { username, password: `${username}-secret` })
    const [cookie = ''] = response.resume().headers['set-cookie'] ?? []
    assert.match(cookie, /; HttpOnly; SameSite=Strict$/)
    return anonymous.with({ cookie: cookie.split(';')[0] })
  }

  it('needs a login, which lasts until the logout', async () => {
    assert.equal((await anonymous.call('session', {})).principal, null)
    await assert.rejects(anonymous.call('topics', {}), { status: 401 })
    const wrong = { username: 'alice', password: 'wrong' }
    await assert.rejects(anonymous.call('login', wrong), { status: 401 })
    const browser = await logIn('alice')
    assert.equal((await browser.call('session', {})).principal, 'User:alice')
    await browser.call('logout', {})
    await assert.rejects(browser.call('topics', {}), { status: 401 })
  })

  it('shows and allows only what the ACLs of the user do', async () => {
    assert.deepEqual(
      (await alice.call('topics', {})).items.map(({ name }) => name),
      ['mine'],
    )
    assert.doesNotMatch(JSON.stringify(await alice.call('overview', {})), /secret/)
    assert.equal((await alice.call('topic', { topic: 'mine' })).settings, null)
    assert.equal((await alice.call('records', { topic: 'mine' })).records.length, 2)
    const denied = [
      () => alice.call('records', { topic: 'secret' }),
      () => alice.call('topic', { topic: 'missing' }),
      () => alice.call('produce', { topic: 'mine', record: RECORD }),
      () => alice.call('createTopic', { topic: 'new' }),
      () => alice.call('deleteTopic', { topic: 'mine', dryRun: true }),
      () => alice.call('group', { group: 'g' }),
      ...(['nodes', 'users', 'acls', 'quotas'] as const).map((name) => () => alice.call(name, {})),
    ]
    for (const call of denied)
      await assert.rejects(call, { status: 403, code: /AUTHORIZATION_FAILED/ })
    const audited = cluster.log.filter(({ event }) => event === 'audit.access_denied')
    assert.ok(audited.some((line) => line['principal'] === 'User:alice' && line['name'] === 'new'))
  })

  it("marks the user's group as blocked by a transaction that they may not see", async () => {
    await allowReading(RESOURCES.group)
    for (const group of ['mine', 'secret']) {
      const member = new GroupMember(client, { group, topics: ['mine'] })
      await member.join()
      await member.commit([{ topic: 'mine', partition: 0, offset: 1 }])
      await member.close()
    }
    const producer = new TransactionalProducer(client, { transactionalId: 'secret' })
    await producer.open()
    producer.begin()
    await producer.send('mine', [{ value: Buffer.from('v'), partition: 0 }])
    const list = () => alice.call('transactions', {})
    await until('a group is blocked', async () => (await list()).blockedGroups.length > 0)
    const { items, blockedGroups } = await list()
    assert.deepEqual([items, blockedGroups], [[], ['mine']])
    await producer.abort()
  })

  it('finds the prefix, wildcard and role ACLs that apply to a name', async () => {
    const { topic, user } = RESOURCES
    const creations = (
      [
        ['User:bob', topic, 'ord', PATTERNS.prefixed],
        ['User:bob', topic, 'other', PATTERNS.prefixed],
        ['Role:audit', topic, '*', PATTERNS.literal],
        ['User:carol', user, 'Role:audit', PATTERNS.literal],
        ['User:*', topic, 'news', PATTERNS.literal],
      ] as const
    ).map(([principal, resourceType, resourceName, resourcePatternType]) => ({
      principal,
      resourceType,
      resourceName,
      resourcePatternType,
      host: '*',
      operation: OPERATIONS.all,
      permissionType: PERMISSIONS.allow,
    }))
    await client.request(1, createAcls, { creations })
    const namesFor = async (search: string) =>
      (await admin.call('acls', { search })).items.map(({ name }) => name).sort()
    assert.deepEqual(await namesFor('orders'), ['*', 'ord'])
    assert.deepEqual(await namesFor('User:carol'), ['*', 'Role:audit', 'news'])
  })

  it('serves the state of the node with its schemas and the ACLs of the user', async () => {
    for (const name of ['localHealth', 'localCluster', 'localQuorum', 'localConfig'] as const) {
      await admin.call(name, {})
      await assert.rejects(alice.call(name, {}), { status: 403 })
    }
    for (const name of ['localTopics', 'throughput', 'openApi'] as const) await admin.call(name, {})
    await admin.call('localTopic', { topic: 'mine' })
    for (const { api } of cluster.nodes) {
      const root = api.as('admin', 'admin-secret')
      for (const { groupId } of await root.call('localGroups', {})) {
        await root.call('localGroup', { group: groupId })
      }
    }
  })

  it('names the ACL that decides a request', async () => {
    const request = { principal: 'User:alice', operation: 'describe', resource: 'topic' } as const
    const allowed = await admin.call('explainAccess', { ...request, name: 'mine' })
    assert.deepEqual([allowed.basis, allowed.acl?.operation], ['allow-acl', 'read'])
    const elsewhere = await admin.call('explainAccess', {
      ...request,
      name: 'mine',
      host: '192.0.2.1',
    })
    assert.deepEqual([elsewhere.isAllowed, elsewhere.basis], [false, 'no-match'])
    const aboutAdmin = { ...request, principal: 'User:admin', name: 'mine' }
    await assert.rejects(alice.call('explainAccess', aboutAdmin), { status: 403 })
  })

  it('rejects a change that another site could have caused, or that misplaces dryRun', async () => {
    for (const [headers, status] of [
      [{ 'x-odradek-request': undefined }, 403],
      [{ origin: 'http://localhost:1' }, 403],
      [{ origin: 'null' }, 403],
      [{ 'sec-fetch-site': 'same-site' }, 403],
      [{ 'content-type': 'text/plain' }, 415],
    ] as const) {
      await assert.rejects(admin.with(headers).call('deleteTopic', { topic: 'mine' }), { status })
    }
    for (const [query, body] of [
      ['?dryRun=true', '{}'],
      ['', '{"dryrun":true}'],
    ]) {
      const response = await admin.send('DELETE', `cluster/topics/mine${query}`, body)
      assert.equal(JSON.parse(await text(response)).code, 'INVALID_REQUEST')
    }
    await admin.with({ origin: admin.origin }).call('deleteTopic', { topic: 'mine', dryRun: true })
    assert.equal((await admin.call('topics', {})).total, 2)
  })

  it('ends a stream when its permission or its user is removed', async () => {
    const endOf = async (user: ApiClient, revoke: () => Promise<unknown>) => {
      for await (const { event, data } of user.events('tail', { topic: 'mine' })) {
        if (event === 'failure') return data.code
        if (event === 'position') continue
        assert.equal(event, 'ready')
        await revoke()
        await admin.call('produce', { topic: 'mine', record: RECORD })
      }
      return undefined
    }
    const names = { resourceNameFilter: null, principalFilter: null, hostFilter: null }
    const codes = {
      resourceTypeFilter: ANY,
      patternTypeFilter: ANY,
      operation: ANY,
      permissionType: ANY,
    }
    const removeAcls = () => client.request(1, deleteAcls, { filters: [{ ...names, ...codes }] })
    assert.equal(await endOf(alice, removeAcls), 'TOPIC_AUTHORIZATION_FAILED')
    await allowReading()
    // As when a leader learns of a removal first, only the lookup of offsets is rejected.
    const denyLookups = () => createAcl(RESOURCES.topic, OPERATIONS.describe, PERMISSIONS.deny)
    assert.equal(await endOf(alice, denyLookups), 'TOPIC_AUTHORIZATION_FAILED')
    await removeAcls()
    await allowReading()
    const deletions = [{ name: 'alice', mechanism: 2 }]
    const removeUser = () =>
      client.request(1, alterUserScramCredentials, { deletions, upsertions: [] })
    assert.equal(await endOf(await logIn('alice'), removeUser), 'LOGIN_REQUIRED')
  })
})

describe('http/server/exposure', () => {
  const OPEN = { 'http.address': '0.0.0.0:9644' }
  const LOGIN = { listeners: 'SASL_PLAINTEXT://:0', 'sasl.enabled.mechanisms': 'PLAIN' }
  const CASES: readonly [isEnabled: boolean, flags: object, arrival?: object][] = [
    [true, {}],
    [true, LOGIN],
    [false, {}, { proxySign: 'it uses HTTP/1.0' }],
    [false, { 'http.tls': 'proxy' }],
    [true, { 'authorizer.class.name': AUTHORIZER }],
    [false, { 'http.records': 'false' }],
    [false, OPEN],
    [false, OPEN, { isEncrypted: true }],
    [false, { ...OPEN, ...LOGIN }],
    [true, { ...OPEN, ...LOGIN }, { isEncrypted: true }],
    [true, { ...OPEN, ...LOGIN, 'http.tls': 'proxy' }],
    [true, { ...OPEN, 'http.records': 'true' }],
  ]

  it('offers records only locally, or with login and TLS, unless told otherwise', () => {
    for (const [isEnabled, flags, arrival] of CASES) {
      const settings = nodeSettings({
        'log.dirs': '/d',
        'http.address': '127.0.0.1:9644',
        ...flags,
      })
      const found = capabilityOf('records', settings, {
        isEncrypted: false,
        ...arrival,
      })
      assert.equal(found.isEnabled, isEnabled, JSON.stringify([flags, arrival]))
    }
  })
})
