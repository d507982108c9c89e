/** Requests every route as a user who may describe only the cluster, on a faulty node. */
import assert from 'node:assert/strict'
import { mkdirSync, writeFileSync } from 'node:fs'
import { OPERATIONS, PATTERNS, PERMISSIONS, RESOURCES } from '../base/security/acls.ts'
import { until } from '../base/testing/until.ts'
import { createAcls } from '../kafka/api/30-create-acls.ts'
import { GroupMember } from '../libraries/client/group-member.ts'
import { TransactionalProducer } from '../libraries/client/transactional-producer.ts'
import { FINDING_KINDS, Symptoms } from '../node/health/findings/finding.ts'
import { API_PREFIX, ROUTES, type Route } from './api/routes.ts'
import { type ApiCluster, startApiCluster } from './testing/api-cluster.ts'

const topic = 'hr.layoffs'

describe('http: names that ACLs hide', () => {
  let cluster: ApiCluster
  before(async () => {
    cluster = await startApiCluster(1, {
      'listener.security.protocol.map': 'PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT',
      'sasl.enabled.mechanisms': 'SCRAM-SHA-512',
      'sasl.first.users': ['admin', 'ann']
        .map((one) => `SCRAM-SHA-512=[name=${one},password=secret]`)
        .join(),
      'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
      'super.users': 'User:admin',
      'group.initial.rebalance.delay.ms': '0',
      'offsets.topic.num.partitions': '1',
      'transaction.state.log.num.partitions': '1',
    })
    const { api, node } = cluster.nodes[0]!
    await api.as('admin', 'secret').call('createTopic', { topic, partitionCount: 2 })
    const client = cluster.client({ user: 'admin', password: 'secret' })
    const acl = {
      resourceType: RESOURCES.cluster,
      resourceName: 'kafka-cluster',
      resourcePatternType: PATTERNS.literal,
      principal: 'User:ann',
      host: '*',
      operation: OPERATIONS.describe,
      permissionType: PERMISSIONS.allow,
    }
    await client.request(undefined, createAcls, { creations: [acl] })
    const member = new GroupMember(client, { group: 'layoffs; echo second', topics: [topic] })
    await member.join()
    await member.commit([{ topic, partition: 0, offset: 0 }])
    await member.close()
    const producer = new TransactionalProducer(client, { transactionalId: 'layoffs-writer' })
    await producer.open()
    producer.begin()
    await producer.send(topic, [{ value: Buffer.alloc(1) }])
    const folder = `${node.settings.logDirectories[0]}/${topic}-7.0a-stray`
    mkdirSync(folder)
    writeFileSync(`${folder}/0.log`, '')
    await until('the folder is reported', async () => {
      await node.health.refresh()
      return node.health.warnings().length > 0
    })
    // No real fault causes every kind of finding.
    const symptoms = new Symptoms()
    const explain = () => ({ evidence: topic, action: topic })
    const all = FINDING_KINDS.flatMap((kind) =>
      [0, 1].map((index) => ({ kind, resource: { topic, index }, graceMs: 0, explain })),
    )
    symptoms.update(all, 0)
    node.health.report = () => symptoms.report(1, 0)
  })
  after(() => cluster.stop())

  async function get(user: string, path: string): Promise<string> {
    const headers = { authorization: `Basic ${btoa(`${user}:secret`)}`, connection: 'close' }
    const url = cluster.nodes[0]!.url + (path.startsWith('/') ? '' : API_PREFIX) + path
    return (await fetch(url, { headers })).text()
  }

  it('appear in no response', async () => {
    const naming = { admin: [] as string[], ann: [] as string[] }
    for (const { method, path, events } of Object.values<Route>(ROUTES)) {
      if (method !== 'GET' || events !== undefined || path.includes('{')) continue
      for (const [user, paths] of Object.entries(naming)) {
        if ((await get(user, path)).includes('layoffs')) paths.push(path)
      }
    }
    assert.deepEqual(naming.ann, [])
    assert.ok(naming.admin.length >= 10, naming.admin.join())
  })

  it('do not silence the alerts on health findings', async () => {
    const series = (await get('ann', '/metrics')).match(/^odradek_health_finding_seconds\{/gm)
    assert.equal(series?.length, FINDING_KINDS.length)
    assert.equal(JSON.parse(await get('ann', 'health')).isHealthy, false)
  })

  it('are quoted in the preview of a pause', async () => {
    const request = { group: 'layoffs; echo second', isPaused: true, dryRun: true }
    const { command } = await cluster.nodes[0]!.api.as('admin', 'secret').call(
      'pauseQueue',
      request,
    )
    assert.match(
      command,
      /^odradek queue pause hr.layoffs ['"]--group=layoffs; echo second['"] -b /,
    )
  })
})
