import assert from 'node:assert/strict'
import { OPERATIONS, PATTERNS, PERMISSIONS, RESOURCES } from '../../base/security/acls.ts'
import { until } from '../../base/testing/until.ts'
import { NONE, TOPIC_AUTHORIZATION_FAILED } from '../../base/wire/errors.ts'
import { findCoordinator } from '../../kafka/api/10-find-coordinator.ts'
import { deleteRecords } from '../../kafka/api/21-delete-records.ts'
import { createAcls } from '../../kafka/api/30-create-acls.ts'
import { incrementalAlterConfigs } from '../../kafka/api/44-incremental-alter-configs.ts'
import { shareGroupHeartbeat } from '../../kafka/api/76-share-group-heartbeat.ts'
import { shareFetch } from '../../kafka/api/78-share-fetch.ts'
import { alterConfigs } from '../../libraries/client/admin/configs.ts'
import { DeadLetters } from '../../libraries/client/admin/dead-letters.ts'
import { deleteGroup } from '../../libraries/client/admin/groups.ts'
import { applyWholeReset } from '../../libraries/client/admin/offsets.ts'
import { remoteRequests } from '../../libraries/client/admin/requests.ts'
import type { Cluster } from '../../libraries/client/cluster.ts'
import { deadLettersOf } from '../../libraries/client/dead-letters.ts'
import { Producer } from '../../libraries/client/producer.ts'
import type { ApiClient } from '../testing/api-client.ts'
import { type ApiCluster, startApiCluster } from '../testing/api-cluster.ts'

const DEAD = 'errors.deadletterqueue.'
const REJECT = 3

describe('http/records/queues: dead letters under ACLs', () => {
  let cluster: ApiCluster
  let api: ApiClient
  let admin: Cluster
  let eve: Cluster

  before(async () => {
    const users = ['admin', 'eve'].map((one) => `SCRAM-SHA-512=[name=${one},password=secret]`)
    cluster = await startApiCluster(1, {
      'listener.security.protocol.map': 'PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT',
      'sasl.enabled.mechanisms': 'SCRAM-SHA-512',
      'sasl.first.users': users.join(),
      'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
      'super.users': 'User:admin',
      'offsets.topic.num.partitions': '1',
      'share.coordinator.state.topic.num.partitions': '1',
    })
    api = cluster.nodes[0]!.api.as('admin', 'secret')
    admin = cluster.client({ user: 'admin', password: 'secret' })
    eve = cluster.client({ user: 'eve', password: 'secret' })
    const settings = [{ name: `${DEAD}group.enable`, value: 'true' }]
    for (const topic of ['jobs', 'payments', 'dlq.jobs', 'dlq.eve']) {
      await api.call('createTopic', { topic, partitionCount: 1, settings })
    }
    await alterConfigs(remoteRequests(admin), { topic: 'jobs' }, { 'queue.enable': 'true' })
    const values = ['a', 'b', 'c', 'd'].map((one) => ({ value: Buffer.from(one) }))
    await new Producer(admin).send('jobs', values)
    await allowEve('group', 'workers')
    await allowEve('topic', 'dlq.eve')
    await eve.metadata([])
  })
  after(() => cluster.stop())

  const allowEve = (resource: 'topic' | 'group', resourceName: string) =>
    admin.request(undefined, createAcls, {
      creations: [
        {
          resourceType: RESOURCES[resource],
          resourceName,
          principal: 'User:eve',
          host: '*',
          resourcePatternType: PATTERNS.literal,
          operation: OPERATIONS.all,
          permissionType: PERMISSIONS.allow,
        },
      ],
    })

  async function configure(client: Cluster, topic: string): Promise<number> {
    const configs = Object.entries({
      [`${DEAD}topic.name`]: topic,
      [`${DEAD}copy.record.enable`]: 'true',
      'share.auto.offset.reset': 'earliest',
    }).map(([name, value]) => ({ name, value, configOperation: 0 }))
    const resources = [{ resourceType: 32, resourceName: 'workers', configs }]
    const request = { resources, validateOnly: false }
    return (await client.request(1, incrementalAlterConfigs, request)).responses[0]!.errorCode
  }

  const valuesOf = async (topic: string) =>
    (await api.call('records', { topic, from: 'oldest' })).records.map(({ value }) => value?.text)

  async function rejectAllJobs(): Promise<void> {
    const member = { groupId: 'workers', memberId: 'AAAAAAAAAAAAAAAAAAAAAQ' }
    const topicId = cluster.nodes[0]!.node.quorum.image.topics.get('jobs')!.id
    const fetch = (shareSessionEpoch: number, lastOffset?: number) => {
      const batches =
        lastOffset === undefined ? [] : [{ firstOffset: 0, lastOffset, acknowledgeTypes: [REJECT] }]
      return admin.request(1, shareFetch, {
        ...member,
        shareSessionEpoch,
        maxWaitMs: 50,
        minBytes: 1,
        maxBytes: 1e6,
        maxRecords: 10,
        batchSize: 10,
        forgottenTopicsData: [],
        topics: [{ topicId, partitions: [{ partitionIndex: 0, acknowledgementBatches: batches }] }],
      })
    }
    await until('the jobs are delivered', async () => {
      await admin.request(1, findCoordinator, { keyType: 0, coordinatorKeys: ['workers'] })
      const join = { ...member, memberEpoch: 0, rackId: null, subscribedTopicNames: ['jobs'] }
      await admin.request(1, shareGroupHeartbeat, join)
      return ((await fetch(0)).responses[0]?.partitions[0]?.acquiredRecords.length ?? 0) > 0
    })
    await fetch(1, 3)
  }

  it('copies no record for a user who configures the group but may not read it', async () => {
    assert.equal(await configure(eve, 'dlq.jobs'), TOPIC_AUTHORIZATION_FAILED)
    assert.equal(await configure(eve, 'dlq.eve'), NONE)
    await rejectAllJobs()
    const failure = () => cluster.log.find(({ event }) => event === 'share.dead_letter_failed')
    await until('the write is denied', () => failure() !== undefined)
    assert.match(JSON.stringify(failure()), /User:eve.*read topic jobs/)
    assert.deepEqual(await valuesOf('dlq.eve'), [])
    assert.equal(await configure(admin, 'dlq.jobs'), NONE)
    await until('the letters are written', async () => (await valuesOf('dlq.jobs')).length === 4)
  })

  const replay = (offsets: number[], allowUnverified = false) =>
    api.call('replayJobs', {
      topic: 'dlq.jobs',
      allowUnverified,
      jobs: offsets.map((offset) => ({ partition: 0, offset: String(offset) })),
    })

  it('replays each job once and in log order, also if its original is deleted', async () => {
    const topics = [{ name: 'jobs', partitions: [{ partitionIndex: 0, offset: 2 }] }]
    await admin.request(1, deleteRecords, { topics, timeoutMs: 5000 })
    assert.equal((await replay([0, 1])).isApplied, false)
    const { jobs } = await replay([2, 0, 1], true)
    assert.deepEqual(
      jobs.map(({ target, error }) => error ?? target?.offset),
      ['6', '4', '5'],
    )
    const again = await replay([0, 1])
    assert.deepEqual([again.isApplied, again.jobs.every((one) => one.isSkipped)], [false, true])
    assert.deepEqual(await valuesOf('jobs'), ['c', 'd', 'a', 'b', 'c'])
    const listed = await api.call('failedJobs', { topic: 'dlq.jobs', group: 'workers' })
    assert.deepEqual(
      listed.jobs.map(({ isReplayed }) => isReplayed),
      [false, true, true, true],
    )
  })

  it('replays no forged letter, and an unverified one only on request', async () => {
    const letter = (topic: string, offset: number, group: string, value: string | null) => ({
      value: value === null ? null : Buffer.from(value),
      headers: Object.entries({ topic, partition: 0, offset, group }).map(([name, one]) => {
        return { key: `__dlq.errors.${name}`, value: Buffer.from(String(one)) }
      }),
    })
    const account = { key: 'account', value: Buffer.from('eve') }
    await new Producer(admin).send('dlq.jobs', [
      letter('jobs', 3, 'workers', null),
      letter('payments', 0, 'workers', 'forged'),
      letter('payments', 0, 'missing', 'forged'),
      letter('jobs', 3, 'workers', 'forged'),
      letter('jobs', 99, 'workers', 'forged'),
      { value: Buffer.from('d'), headers: [account, ...letter('jobs', 3, 'workers', 'd').headers] },
    ])
    assert.equal((await replay([4, 5, 6, 7, 8, 9])).isApplied, false)
    const { jobs } = await replay([4, 5, 6, 7, 9], true)
    assert.deepEqual(
      jobs.map(({ error }) => error && /claims to come from|differs/.test(error)),
      [null, true, true, true, true],
    )
    assert.deepEqual([await valuesOf('payments'), (await valuesOf('jobs')).slice(5)], [[], ['d']])
  })

  it('does not list the group that records replays', async () => {
    const { items } = await api.call('groups', {})
    assert.deepEqual(
      items.map(({ group }) => group),
      ['workers'],
    )
  })

  it('counts and pauses the jobs of a group', async () => {
    const group = 'workers'
    await api.call('pauseQueue', { group, isPaused: true })
    const { isPaused, failed, delayed } = await api.call('queueJobs', { group })
    assert.deepEqual({ isPaused, failed, delayed }, { isPaused: true, failed: 4, delayed: 0 })
  })

  it('applies the same rules for a client, and keeps the letters that it skips', async () => {
    const letters = new DeadLetters(admin, 'dlq.jobs', { queue: 'jobs', group: 'workers' })
    for (const expected of [1, 0]) {
      const kinds: string[] = []
      const count = await letters.replay({
        allowsUnverified: false,
        onDoubt: ({ kind }) => kinds.push(kind),
      })
      assert.deepEqual([count, kinds], [expected, ['rejected', 'held', 'rejected']])
    }
  })

  it('replays nothing while the queue has another share group', async () => {
    const requests = remoteRequests(admin)
    const step = { topic: 'jobs', partition: 0, current: null, next: 2, start: 2, end: 2 }
    await alterConfigs(requests, { group: 'ledger' }, { 'share.topics': 'jobs' })
    await applyWholeReset(requests, { name: 'ledger', isShare: true }, [step])
    const before = await valuesOf('jobs')
    const jobs = [{ partition: 0, offset: '8' }]
    const request = { topic: 'dlq.jobs', jobs, allowUnverified: true }
    const message = /groups other than workers.*queue\.replay\(.*handler/
    for (const dryRun of [true, false]) {
      assert.match((await api.call('replayJobs', { ...request, dryRun })).jobs[0]!.error!, message)
      await assert.rejects(api.call('replayQueue', { group: 'workers', dryRun }), message)
    }
    assert.deepEqual(await valuesOf('jobs'), before)
    // The deleted group keeps its settings.
    await deleteGroup(requests, 'ledger')
    const [allowed] = (await api.call('replayJobs', { ...request, dryRun: true })).jobs
    assert.equal(allowed!.error, null)
  })

  it('replays nothing into a compacted topic', async () => {
    const settings = [{ name: 'cleanup.policy', value: 'compact' }]
    await api.call('createTopic', { topic: 'rows', partitionCount: 1, settings })
    const record = { key: Buffer.from('ann'), value: Buffer.from('free'), headers: [] }
    await new Producer(admin).send('rows', [record])
    const step = { topic: 'rows', partition: 0, current: null, next: 1, start: 0, end: 1 }
    const group = { name: 'readers', isShare: true }
    await alterConfigs(
      remoteRequests(admin),
      { group: 'readers' },
      { [`${DEAD}topic.name`]: 'dlq.eve' },
    )
    await applyWholeReset(remoteRequests(admin), group, [step])
    const position = { topic: 'rows', partition: 0, offset: 0 }
    const failure = { position, group: 'readers', deliveryCount: 1, thrown: 'failed' }
    const [letter] = deadLettersOf({ ...failure, record: { ...record, timestampMs: 0 } })
    await new Producer(admin).send('dlq.eve', [letter!])
    const request = { topic: 'dlq.eve', jobs: [{ partition: 0, offset: '0' }] }
    const { isApplied, jobs } = await api.call('replayJobs', request)
    assert.match(jobs[0]!.error!, /rows is not a job queue/)
    assert.deepEqual([isApplied, await valuesOf('rows')], [false, ['free']])
  })

  it('discards the failed jobs', async () => {
    await api.call('discardJobs', { group: 'workers' })
    assert.equal((await api.call('queueJobs', { group: 'workers' })).failed, 0)
  })
})
