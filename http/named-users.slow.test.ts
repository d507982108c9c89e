/** What users with few ACLs see of records and queues, and whom the timeline names. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { pathToFileURL } from 'node:url'
import { realRandom } from '../base/real/random.ts'
import {
  OPERATIONS,
  type Operation,
  PATTERNS,
  PERMISSIONS,
  RESOURCES,
} from '../base/security/acls.ts'
import { until } from '../base/testing/until.ts'
import { createAcls } from '../kafka/api/30-create-acls.ts'
import { adminOf } from '../libraries/client/admin/admin.ts'
import { Producer } from '../libraries/client/producer.ts'
import type { ApiClient } from './testing/api-client.ts'
import { type ApiCluster, startSecuredCluster } from './testing/api-cluster.ts'
import { startQueues } from './testing/failed-queues.ts'
import { TOKEN_AUDIENCE, TokenLogin } from './testing/token-login.ts'

const DENIED = { status: 403 }

describe('http: named users', () => {
  const tokens = new TokenLogin()
  const group = 'workers'
  let folder: string
  let cluster: ApiCluster
  let admin: ApiClient
  let queues: Awaited<ReturnType<typeof startQueues>>
  let topic: string

  const apiOf = (user: string) => cluster.nodes[0]!.api.as(user, 'secret')
  const clientOf = (user: string) => cluster.client({ user, password: 'secret' })
  const allow = async (
    user: string,
    operation: Operation,
    resource: 'topic' | 'group',
    name: string,
  ) => {
    const creation = {
      resourceType: RESOURCES[resource],
      resourceName: name,
      resourcePatternType: PATTERNS.literal,
      principal: `User:${user}`,
      host: '*',
      operation: OPERATIONS[operation],
      permissionType: PERMISSIONS.allow,
    }
    await clientOf('admin').request(undefined, createAcls, { creations: [creation] })
  }
  const logIn = async (credentials: object) => {
    const { api } = cluster.nodes[0]!
    const response = await api.open('login', credentials)
    await text(response)
    return api.with({ cookie: response.headers['set-cookie']![0]!.split(';')[0] })
  }

  before(async () => {
    folder = mkdtempSync(join(tmpdir(), 'odradek-keys-'))
    cluster = await startSecuredCluster(['admin', 'ann', 'bob', 'eve'], {
      'sasl.enabled.mechanisms': 'SCRAM-SHA-512,OAUTHBEARER',
      'connection.failed.authentication.delay.ms': '0',
      ...tokens.settings((keySet) => {
        writeFileSync(join(folder, 'keys.json'), keySet)
        return pathToFileURL(join(folder, 'keys.json')).href
      }),
    })
    admin = apiOf('admin')
    for (const name of ['orders', 'salaries']) {
      await admin.call('createTopic', { topic: name, partitionCount: 1 })
      const records = ['one', 'two'].map((value) => ({ value: Buffer.from(value) }))
      await new Producer(clientOf('admin')).send(name, records)
    }
    const nodes = [{ ...cluster.nodes[0]!, api: admin }]
    queues = await startQueues({ ...cluster, nodes, client: () => clientOf('admin') }, group, [
      'mails',
    ])
    await queues.fail('mails', [group, group], 'tenant')
    topic = (await admin.call('group', { group })).deadLetterTopics![0]!
  })
  after(async () => {
    await cluster.stop()
    rmSync(folder, { recursive: true, force: true })
  })

  it('need Read for every route that shows records, and Write to produce', async () => {
    const ann = apiOf('ann')
    const readsOf = (topic: string) => [
      () => ann.open('records', { topic }),
      () => ann.open('search', { topic, text: 'one' }),
      () => ann.open('exportRecords', { topic }),
      () => ann.open('record', { topic, partition: 0, offset: '0' }),
      () => ann.open('recordStory', { topic, partition: 0, offset: '0' }),
    ]
    await allow('ann', 'read', 'topic', 'orders')
    await allow('ann', 'describe', 'topic', 'salaries')
    for (const read of readsOf('orders')) assert.match(await text(await read()), /one/)
    for (const read of readsOf('salaries')) await assert.rejects(read, DENIED)
    await assert.rejects(ann.open('tail', { topic: 'salaries' }), DENIED)
    const record = { key: null, value: { encoding: 'text', data: 'three' } } as const
    await assert.rejects(ann.call('produce', { topic: 'orders', record }), DENIED)
  })

  it('see and change a queue only as far as their ACLs reach', async () => {
    const eve = apiOf('eve')
    assert.deepEqual((await eve.call('queues', {})).items, [])
    await assert.rejects(eve.call('queueJobs', { group }), DENIED)
    await allow('eve', 'describe', 'group', group)
    await allow('eve', 'describe', 'topic', 'mails')
    const shown = [
      await eve.call('queues', {}),
      await eve.call('group', { group }),
      await eve.call('queueJobs', { group }),
      await eve.call('queueKeys', { group }),
    ]
    assert.match(JSON.stringify(shown), /mails/)
    for (const hidden of [topic, 'tenant']) assert.ok(!JSON.stringify(shown).includes(hidden))
    await assert.rejects(eve.call('failedJobs', { topic, group }), DENIED)
    await assert.rejects(eve.call('pauseQueue', { group, isPaused: true }), DENIED)
    await assert.rejects(eve.call('cancelJobs', { topic: 'mails', key: 'a' }), DENIED)
    await assert.rejects(eve.call('deleteQueue', { group }), DENIED)
    await allow('eve', 'read', 'topic', topic)
    await allow('eve', 'describe', 'group', `${group}.replay.mails`)
    assert.equal((await eve.call('failedJobs', { topic, group })).jobs.length, 2)
    await assert.rejects(eve.call('discardJobs', { group }), DENIED)
    const [denied] = (
      await eve.call('replayJobs', { topic, jobs: [{ partition: 0, offset: '0' }] })
    ).jobs
    assert.match(denied!.error!, /Write permission on topic mails/)
    assert.deepEqual(await queues.valuesFrom('mails', 2), [])
    assert.equal((await admin.call('queueJobs', { group })).failed, 2)
  })

  it('are named in the timeline for a forward reset, a pause and a replay', async () => {
    await allow('bob', 'all', 'group', '*')
    await allow('bob', 'all', 'topic', '*')
    const bob = apiOf('bob')
    const library = adminOf(clientOf('bob'), realRandom)
    await library.resetOffsets('billing', { topic: 'orders', to: 'latest' })
    await bob.call('pauseQueue', { group, isPaused: true })
    await bob.call('pauseQueue', { group, isPaused: false })
    for (const _ of [1, 2]) {
      const { plan } = await admin.call('replayQueue', { group, limit: 1, dryRun: true })
      await admin.call('replayQueue', { group, plan })
    }
    const linesFor = async (api: ApiClient) =>
      (await api.call('timeline', { categories: ['admin'] })).events
        .filter(({ event }) => /^queue\.|offsets_reset/.test(event))
        .map(({ event, details }) => {
          const author = details.find(({ label }) => label === 'Requested by')?.value
          return [event, /User:bob/.exec(author ?? '')?.[0] ?? author?.split(' ')[0]]
            .join(' ')
            .trim()
        })
        .sort()
    await until('all events are known', async () => (await linesFor(admin)).length >= 4)
    assert.deepEqual(await linesFor(admin), [
      'group.offsets_reset User:bob',
      'queue.failed_jobs_handled User:admin',
      'queue.paused User:bob',
      'queue.resumed User:bob',
    ])
    // Only a user who may describe the cluster learns who the others are.
    const events = [
      'group.offsets_reset',
      'queue.failed_jobs_handled',
      'queue.paused',
      'queue.resumed',
    ]
    assert.deepEqual(await linesFor(bob), events)
    assert.deepEqual(await linesFor(apiOf('ann')), [])
  })

  it('delete no queue that a hidden group reads, and learn that hidden jobs stay', async () => {
    const nodes = [{ ...cluster.nodes[0]!, api: admin }]
    const own = { ...cluster, nodes, client: () => clientOf('admin') }
    const texts = await startQueues(own, 'texters', ['texts'])
    await texts.fail('texts', ['texters'])
    await texts.leave()
    await admin.call('configureTopic', {
      topic: 'texts',
      settings: [{ name: 'queue.enable', value: 'true' }],
    })
    await allow('ann', 'all', 'topic', 'texts')
    await allow('ann', 'all', 'group', 'texters')
    const library = adminOf(clientOf('admin'), realRandom)
    await library.resetOffsets('audit', { topic: 'texts', to: 'earliest' })
    const preview = (api: ApiClient) => api.call('deleteQueue', { group: 'texters', dryRun: true })
    await assert.rejects(preview(admin), /Group audit also reads topic texts/)
    await assert.rejects(preview(apiOf('ann')), /Another group also reads topic texts/)
    await admin.call('deleteGroup', { group: 'audit' })
    assert.match((await preview(admin)).summary, /discard 1 failed job, .*settings\.$/)
    const { summary } = await preview(apiOf('ann'))
    assert.doesNotMatch(summary, /0 failed jobs/)
    assert.match(summary, /Failed jobs that you may not see are not discarded/)
  })

  it('log in with a token, and then have the ACLs of its subject', async () => {
    await assert.rejects(logIn({ token: tokens.token('other') }), { status: 401 })
    await allow('alice', 'read', 'topic', 'orders')
    const alice = await logIn({ token: tokens.token(TOKEN_AUDIENCE) })
    assert.equal((await alice.call('session', {})).principal, 'User:alice')
    assert.equal((await alice.call('records', { topic: 'orders' })).records.length, 2)
    await assert.rejects(alice.call('records', { topic: 'salaries' }), DENIED)
  })

  it("end their other sessions only on request, and never another user's", async () => {
    const session = (username: string) => logIn({ username, password: 'secret' })
    const all = [
      await session('ann'),
      await session('ann'),
      await session('ann'),
      await session('bob'),
    ]
    const principals = () =>
      Promise.all(all.map(async (one) => (await one.call('session', {})).principal))
    await all[0]!.call('logout', {})
    assert.deepEqual(await principals(), [null, 'User:ann', 'User:ann', 'User:bob'])
    assert.deepEqual((await all[1]!.call('logout', { everywhere: true })).remainingNodes, [])
    assert.deepEqual(await principals(), [null, null, null, 'User:bob'])
  })
})
