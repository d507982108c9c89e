/** Triggers each finding with real clients on four simulated nodes, next to a harmless twin. */

import assert from 'node:assert/strict'
import { PrometheusMetrics } from '../../base/real/exposition.ts'
import { OPERATIONS, PATTERNS, PERMISSIONS, RESOURCES } from '../../base/security/acls.ts'
import { SimWorld } from '../../base/sim/world.ts'
import { encodeBatch } from '../../base/wire/batch/records.ts'
import { partitionOf } from '../../base/wire/coordinator-partition.ts'
import { metadata } from '../../base/wire/messages/03-metadata.ts'
import { deleteRecords } from '../../base/wire/messages/21-delete-records.ts'
import { createTopics } from '../../kafka/api/19-create-topics.ts'
import { createAcls } from '../../kafka/api/30-create-acls.ts'
import { incrementalAlterConfigs } from '../../kafka/api/44-incremental-alter-configs.ts'
import { ALLOW_ALL, ANONYMOUS } from '../../kafka/client-permissions.ts'
import { simNodeSettings } from '../../kafka/config/testing/node-settings.ts'
import { alterConfigs } from '../../libraries/client/admin/configs.ts'
import { remoteRequests } from '../../libraries/client/admin/requests.ts'
import { createTopic } from '../../libraries/client/admin/setup.ts'
import { Cluster } from '../../libraries/client/cluster.ts'
import { CoordinatorLink } from '../../libraries/client/coordinator.ts'
import { Fetcher } from '../../libraries/client/fetcher.ts'
import { commitOnce } from '../../libraries/client/group/offsets.ts'
import { GroupMember } from '../../libraries/client/group-member.ts'
import { Producer } from '../../libraries/client/producer.ts'
import { ShareConsumer } from '../../libraries/client/share/consumer.ts'
import { TransactionalProducer } from '../../libraries/client/transactional-producer.ts'
import { Node } from '../../node/node.ts'
import { AppendOutcome } from '../../storage/log/write/append-outcome.ts'
import { Findings, LagTrend, Timeline } from '../api/diagnosis.ts'
import type { RequestOf } from '../api/routes.ts'
import type { Schema } from '../api/schema.ts'
import { GROUP_SUMMARIES, WAITING_GROUPS } from '../cluster/group-queries.ts'
import { listGroups } from '../cluster/groups.ts'
import { COORDINATED_TRANSACTIONS, OPEN_RANGES } from '../cluster/transactions.ts'
import { serveQueries, UserCluster } from '../cluster/user-cluster.ts'
import type { RecordReader } from '../records/record-reader.ts'
import { scrapeHandlers } from '../scrapes.ts'
import { violation } from '../server/validation.ts'
import { contextOf } from '../testing/api-context.ts'
import { type Diagnosis, startDiagnosis } from './handlers.ts'

const IDS = [1, 2, 3, 4]
const SETTINGS = {
  'controller.quorum.voters': IDS.map((id) => `${id}@node-${id}:9093`).join(','),
  'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'super.users': ANONYMOUS,
  'offsets.topic.num.partitions': '4',
  'transaction.state.log.num.partitions': '2',
}

const records = (count: number, partition = 0, sizeBytes = 1) =>
  Array.from({ length: count }, () => ({ value: Buffer.alloc(sizeBytes), partition }))

let world: SimWorld
let client: Cluster
const nodes = new Map<number, { node: Node; diagnosis: Diagnosis }>()
const run = <T>(work: T | Promise<T>) => world.complete(Promise.resolve(work), 120_000)

async function boot(id: number): Promise<void> {
  const own = world.host(`node-${id}`).boot()
  const node = await Node.start(own, simNodeSettings({ id }, SETTINGS), (error) => {
    throw error
  })
  serveQueries(node, [OPEN_RANGES, COORDINATED_TRANSACTIONS, WAITING_GROUPS, GROUP_SUMMARIES])
  // Records are decoded in a real process, so they are hidden from these requests.
  nodes.set(id, { node, diagnosis: startDiagnosis(node, own, {} as RecordReader) })
}

/** The routes of one node, as one user. Responses are checked against their schemas. */
function api(id: number, principal = ANONYMOUS) {
  const { node, diagnosis } = nodes.get(id)!
  const deps = { node, clock: world.host(`node-${id}`).world.clock, throttles: new Map() }
  const cluster = new UserCluster(deps, { principal, host: '127.0.0.1' })
  const context = contextOf(cluster, false)
  const checked = async <T>(schema: Schema<T>, work: T | Promise<T>) => {
    const response: T = JSON.parse(JSON.stringify(await run(work)))
    assert.equal(violation(schema.json, response, 'response'), undefined)
    return response
  }
  const { findings, monitoredFindings, lagTrend, timeline } = diagnosis.handlers
  return {
    // Several tests create topics with one replica, so that they can take a partition offline.
    findings: async () =>
      (await checked(Findings, findings({}, context))).findings.filter(
        ({ kind }) => kind !== 'too-few-replicas',
      ),
    groups: (request: RequestOf<'groups'>) => run(listGroups(request, context)),
    monitored: () => checked(Findings, monitoredFindings({}, context)),
    trend: (group: string) => checked(LagTrend, lagTrend({ group }, context)),
    timeline: (request: RequestOf<'timeline'>) => checked(Timeline, timeline(request, context)),
  }
}

const found = async (id = 1, principal = ANONYMOUS) =>
  (await api(id, principal).findings()).map(({ kind, resource, subject }) =>
    [kind, resource, subject.group ?? []].flat().join(' '),
  )

const declareWait = (group: string, waitMs: number | null) =>
  run(alterConfigs(remoteRequests(client), { group }, { 'lag.max.wait.ms': waitMs }))

/** A stuck group is stale too. */
const causes = async (id?: number, principal?: string) =>
  (await found(id, principal)).filter((one) => !one.startsWith('consumer-stale'))

/** Commits without joining, as Flink does. `offsets` are by partition. */
function commitAs(name: string, topic: string, ...offsets: number[]) {
  const committer = {
    groupId: name,
    memberId: '',
    generationIdOrMemberEpoch: -1,
    groupInstanceId: null,
  }
  const commits = offsets.map((offset, partition) => ({ topic, partition, offset }))
  return run(commitOnce(new CoordinatorLink(client, name), committer, commits, 5000))
}

async function join(group: string, topic: string, offset?: number): Promise<GroupMember> {
  const member = new GroupMember(client, { group, topics: [topic] })
  await run(member.join())
  if (offset !== undefined) await run(member.commit([{ topic, partition: 0, offset }]))
  return member
}

async function allowAnn(resource: 'topic' | 'group', resourceName: string): Promise<void> {
  const acl = {
    resourceType: RESOURCES[resource],
    resourceName,
    resourcePatternType: PATTERNS.literal,
    principal: 'User:ann',
    host: '*',
    operation: OPERATIONS.describe,
    permissionType: PERMISSIONS.allow,
  }
  await run(client.request(undefined, createAcls, { creations: [acl] }))
  await world.runFor(500)
}

/** Creates a topic with one replica per partition, which keeps large records cheap to simulate. */
async function createOn(name: string, leaders: number[], retentionBytes: number): Promise<void> {
  const assignments = leaders.map((id, partitionIndex) => ({ partitionIndex, brokerIds: [id] }))
  const configs = [
    { name: 'retention.bytes', value: String(retentionBytes) },
    { name: 'segment.bytes', value: '1048576' },
  ]
  const topics = [{ name, numPartitions: -1, replicationFactor: -1, assignments, configs }]
  await run(
    client.request(undefined, createTopics, { topics, timeoutMs: 5000, validateOnly: false }),
  )
}

async function startCluster(): Promise<void> {
  world = new SimWorld(11)
  await run(Promise.all(IDS.map(boot)))
  const bootstrap = IDS.map((id) => `node-${id}:9092`)
  const options = { bootstrap, clientId: 'shop', timeoutMs: 60_000 }
  client = new Cluster(world.host('outside').world, options)
  await run(createTopic(client, 'orders', 1, {}))
}

function stopCluster(): void {
  const events = IDS.flatMap((id) => world.host(`node-${id}`).logLines)
  assert.doesNotMatch(JSON.stringify(events), /diagnosis\.sample_failed/)
  for (const name of ['outside', ...IDS.map((id) => `node-${id}`)]) world.host(name).kill()
}

describe('http/health/findings: consumers', function () {
  this.timeout(600_000)
  beforeEach(startCluster)
  afterEach(stopCluster)

  it('reports a stuck consumer, but not a slow, idle or stopped one', async () => {
    const producer = new Producer(client)
    await run(producer.send('orders', records(10)))
    await run(createTopic(client, 'idle', 1, {}))
    const aborter = new TransactionalProducer(client, { transactionalId: 'aborter' })
    await run(aborter.open())
    aborter.begin()
    await run(aborter.send('idle', records(3)))
    await run(aborter.abort())
    for (const group of ['stuck', 'idle']) await declareWait(group, 120_000)
    const stuck = await join('stuck', 'orders', 4)
    const slow = await join('slow', 'orders', 0)
    await join('idle', 'idle', 0)
    const idle = new Fetcher(client, { startAt: 'earliest', isolation: 'committed' })
    await run(idle.assign([{ topic: 'idle', partition: 0 }]))
    await run((await join('stopped', 'orders', 1)).close())
    for (let offset = 1; offset <= 14; offset++) {
      if (offset === 9) assert.deepEqual(await found(), [])
      await run(producer.send('orders', records(10)))
      await run(slow.commit([{ topic: 'orders', partition: 0, offset }]))
      await run(idle.poll())
      await world.runFor(10_000)
    }
    for (const id of IDS) assert.deepEqual(await causes(id), ['stuck-consumer orders-0 stuck'])
    const [finding] = await api(2).findings()
    assert.equal(finding!.subject.offset, '4')
    assert.ok(finding!.details.some(({ value }) => value === stuck.identity.memberId))
    const verdicts = {
      stuck: 'stuck',
      slow: 'falling-behind',
      idle: 'caught-up',
      stopped: 'stopped',
    }
    for (const [group, verdict] of Object.entries(verdicts)) {
      assert.equal((await api(4).trend(group)).verdict, verdict)
    }

    await allowAnn('group', 'stuck')
    assert.deepEqual(await found(3, 'User:ann'), [])
    assert.deepEqual((await api(3, 'User:ann').trend('stuck')).samples, [])
    await assert.rejects(api(3, 'User:ann').trend('slow'), { code: 'GROUP_AUTHORIZATION_FAILED' })
    const { events } = await api(3, 'User:ann').timeline({ limit: 1000 })
    assert.doesNotMatch(JSON.stringify(events), /orders|slow|idle|User:/)
    assert.ok(events.some(({ subject }) => subject.group === 'stuck'))
    await allowAnn('topic', 'orders')
    assert.deepEqual(await causes(3, 'User:ann'), ['stuck-consumer orders-0 stuck'])

    await run(stuck.commit([{ topic: 'orders', partition: 0, offset: 150 }]))
    await world.runFor(70_000)
    assert.deepEqual(await found(), [])
    const history = await api(1).timeline({ categories: ['finding'] })
    assert.deepEqual(
      history.events.map(({ event }) => event),
      ['finding.cleared', 'finding.cleared', 'finding.raised', 'finding.raised'],
    )
  })

  it('judges by the wait, whatever the members, the timestamps and the order', async () => {
    const producer = new Producer(client)
    await run(createTopic(client, 'wide', 6, {}))
    for (let at = 0; at < 6; at++) await run(producer.send('wide', records(10, at)))
    const serial = await join('serial', 'wide')
    await declareWait('nightly', 86_400_000)
    await declareWait('ignored', -1)
    for (const group of ['nightly', 'ignored', 'dead']) await commitAs(group, 'orders', 0)
    const old = await join('old-timestamps', 'orders', 0)
    const timestampMs = client.clock.nowMs() - 86_400_000
    const reported = new Set<string>()
    for (let step = 0; step <= 60; step++) {
      await run(producer.send('orders', [{ value: Buffer.alloc(1), timestampMs }]))
      await run(old.commit([{ topic: 'orders', partition: 0, offset: step }]))
      if (step % 30 === 0) await commitAs('checkpoints', 'orders', step)
      await commitAs('too-slow', 'orders', Math.floor(step / 5))
      const offsetIn = (partition: number) => Math.max(0, Math.min(10, step - 10 * partition))
      await run(
        serial.commit(
          [0, 1, 2, 3, 4, 5].map((partition) => ({
            topic: 'wide',
            partition,
            offset: offsetIn(partition),
          })),
        ),
      )
      await world.runFor(10_000)
      for (const { kind, subject, conditions = [] } of await api(1).findings()) {
        if (subject.group) reported.add([kind, subject.group, ...conditions].join(' '))
      }
    }
    assert.deepEqual([...reported], ['consumer-stale dead stopped', 'consumer-stale too-slow'])
  })

  it('exports every one of 520 stale groups, and pages through them', async () => {
    await run(new Producer(client).send('orders', records(1)))
    await run((await join('first', 'orders')).close())
    const names = Array.from({ length: 4000 }, (_, at) => `g${at}`)
      .filter((name) => partitionOf(name, 4) === 0)
      .slice(0, 520)
      .sort()
    for (const name of names) await commitAs(name, 'orders', 0)
    await world.runFor(380_000)
    const [id, { node }] = [...nodes].find(([, one]) => one.node.groups.phase(0) === 'active')!
    const own = world.host(`node-${id}`).world
    const { metrics } = scrapeHandlers(
      node,
      own,
      new PrometheusMetrics(own.clock, { hasProcess: false }),
    )
    const { pieces } = await run(metrics({}, { principal: ANONYMOUS, permissions: ALLOW_ALL }))
    assert.equal(
      Buffer.concat(pieces)
        .toString()
        .match(/kind="consumer-stale"/g)?.length,
      520,
    )
    for (const sort of ['group', 'state', 'lag'] as const) {
      const { items, total } = await api(1).groups({ sort, search: 'g', skip: 30, limit: 5 })
      assert.deepEqual([items.map(({ group }) => group), total], [names.slice(30, 35), 520])
    }
  })

  it('shows the backlog of a queue, whose long job is not a stuck consumer', async () => {
    let held = 0
    await run(
      new ShareConsumer(client, {
        group: 'workers',
        topic: 'orders',
        random: world.random,
        capacity: () => Math.max(0, 1 - held),
        onDeliveries(deliveries) {
          held += deliveries.length
        },
        onRetry() {},
        onFailure: (error) => assert.ifError(error),
      }).start(),
    )
    const producer = new Producer(client)
    for (let round = 0; round < 15; round++) {
      await world.runFor(10_000)
      await run(producer.send('orders', records(1)))
    }
    await world.runFor(10_000)
    const { verdict, samples } = await api(1).trend('workers')
    assert.deepEqual([verdict, samples.at(-1)!.lag, held], ['falling-behind', '15', 1])
    assert.deepEqual(await found(), [])
  })

  it('reports a consumer that never commits, unless no record arrived for it', async () => {
    const producer = new Producer(client)
    await run(createTopic(client, 'old', 1, {}))
    for (const topic of ['orders', 'old']) await run(producer.send(topic, records(10)))
    for (const group of ['stuck', 'late', 'console-consumer-81', 'from-latest'])
      await declareWait(group, 120_000)
    const stuck = await join('stuck', 'orders')
    const late = await join('late', 'orders')
    await join('console-consumer-81', 'orders')
    await join('from-latest', 'old')
    await world.runFor(20_000)
    await run(producer.send('orders', records(3)))
    const aborter = new TransactionalProducer(client, { transactionalId: 'aborter' })
    await run(aborter.open())
    aborter.begin()
    await run(aborter.send('old', records(3)))
    await run(aborter.abort())
    await world.runFor(100_000)
    assert.deepEqual(await found(), [])
    await run(late.commit([{ topic: 'orders', partition: 0, offset: 13 }]))
    await world.runFor(40_000)
    for (const id of IDS) assert.deepEqual(await found(id), ['stuck-consumer orders-0 stuck'])
    assert.match((await api(2).findings())[0]!.evidence, /no committed offset.* 3 records/)
    await run(stuck.commit([{ topic: 'orders', partition: 0, offset: 13 }]))
    await world.runFor(80_000)
    assert.deepEqual(await found(), [])
  })

  it('reports a queue that finishes no job, but not a slow, stopped or held one', async () => {
    /** Starts a worker that never finishes the jobs that `hangs` selects. */
    const work = async (group: string, topic: string, hangs: (offset: number) => boolean) => {
      let held = 0
      const worker = new ShareConsumer(client, {
        group,
        topic,
        random: world.random,
        capacity: () => (group === 'hung' && held > 0 ? 0 : 10),
        onRetry() {},
        onDeliveries(deliveries) {
          held += deliveries.length
          for (const { lock } of deliveries)
            if (!hangs(lock.offset)) void lock.acknowledge('accept')
        },
        onFailure: (error) => assert.ifError(error),
      })
      await run(worker.start())
      return worker
    }
    await run(createTopic(client, 'reports', 1, {}))
    await work('hung', 'orders', () => true)
    await work('one-slow', 'orders', (offset) => offset === 0)
    await work('all-long', 'orders', () => true)
    await work('one-long', 'reports', () => true)
    for (const [group, settings] of Object.entries({
      paused: { 'share.paused': 'true' },
      delayed: { 'share.delivery.delay.ms': '600000' },
      limited: { 'share.rate.limit.records': '1', 'share.rate.limit.interval.ms': '600000' },
    })) {
      await work(group, 'orders', () => false)
      await world.runFor(5000)
      const configs = Object.entries(settings).map(([name, value]) => ({
        name,
        value,
        configOperation: 0,
      }))
      const resources = [{ resourceType: 32, resourceName: group, configs }]
      await run(
        client.request(undefined, incrementalAlterConfigs, { resources, validateOnly: false }),
      )
    }
    const stopped = await work('stopped', 'orders', () => true)
    await world.runFor(10_000)
    await run(stopped.close())
    const producer = new Producer(client)
    await run(producer.send('reports', records(1)))
    for (let round = 0; round < 15; round++) {
      if (round === 9) assert.deepEqual(await found(), [])
      await run(producer.send('orders', records(2)))
      await world.runFor(30_000)
    }
    assert.deepEqual((await found(2)).sort(), [
      'consumer-stale orders hung',
      'consumer-stale orders stopped',
      'stuck-consumer orders hung',
    ])
    assert.equal((await api(3).trend('hung')).verdict, 'stuck')
  })

  it('reports a consumer that leaves and rejoins each time that it fails', async () => {
    await run(new Producer(client).send('orders', records(10)))
    await declareWait('restarting', 120_000)
    for (let round = 0; round < 6; round++) {
      const member = await join('restarting', 'orders', 4)
      await world.runFor(12_000)
      await run(member.close())
      await world.runFor(12_000)
    }
    assert.deepEqual(await causes(), ['stuck-consumer orders-0 restarting'])
  })

  it('reports deleted unread records, also if the members read another topic', async () => {
    await run(createTopic(client, 'reports', 1, {}))
    for (const group of ['stopped', 'moved']) await run((await join(group, 'orders', 0)).close())
    await join('moved', 'reports')
    await run(new Producer(client).send('orders', records(5)))
    const topics = [{ name: 'orders', partitions: [{ partitionIndex: 0, offset: 5 }] }]
    const { leaderId } = await run(client.leader('orders', 0))
    await run(client.request(leaderId, deleteRecords, { topics, timeoutMs: 5000 }))
    await world.runFor(20_000)
    assert.deepEqual((await found()).sort(), [
      'unread-records-deleted orders moved',
      'unread-records-deleted orders stopped',
    ])
  })

  it('reports the discarded and the deleted jobs of a queue', async () => {
    const worker = new ShareConsumer(client, {
      group: 'workers',
      topic: 'orders',
      random: world.random,
      capacity: () => 2,
      onRetry() {},
      onDeliveries(deliveries) {
        for (const { lock } of deliveries) void lock.acknowledge('reject')
      },
      onFailure: (error) => assert.ifError(error),
    })
    await run(worker.start())
    await world.runFor(10_000)
    await run(new Producer(client).send('orders', records(2)))
    await world.runFor(20_000)
    assert.deepEqual(await found(), ['jobs-failing orders workers'])
    await run(worker.close())
    await run(new Producer(client).send('orders', records(5)))
    const topics = [{ name: 'orders', partitions: [{ partitionIndex: 0, offset: 7 }] }]
    const { leaderId } = await run(client.leader('orders', 0))
    await run(client.request(leaderId, deleteRecords, { topics, timeoutMs: 5000 }))
    await world.runFor(20_000)
    assert.equal((await found())[0], 'unread-records-deleted orders workers')
    assert.deepEqual(await found(1, 'User:ann'), [])
  })

  it('reports members that keep expiring, but not a rolling deployment', async () => {
    for (let round = 0; round < 5; round++) {
      assert.deepEqual(await found(), [])
      const host = world.host(`crashing-${round}`)
      const options = { group: 'crashing', topics: ['orders'], sessionTimeoutMs: 6000 }
      await run(new GroupMember(new Cluster(host.world, client.options), options).join())
      host.kill()
      await run((await join('deployed', 'orders')).close())
      await world.runFor(20_000)
    }
    assert.deepEqual(await found(4), ['rebalance-storm crashing crashing'])
    const { events } = await api(2).timeline({ group: 'crashing', categories: ['rebalance'] })
    assert.equal(events.filter(({ severity }) => severity === 'warning').length, 5)
  })
})

describe('http/health/findings: partitions', function () {
  this.timeout(600_000)
  beforeEach(startCluster)
  afterEach(stopCluster)

  it('reports a hot partition, but not a busy topic with even load', async () => {
    await createOn('skewed', [1, 2, 3], 2_000_000)
    await createOn('even', [3, 4], 2_000_000)
    const producer = new Producer(client)
    for (let round = 0; round < 32; round++) {
      if (round === 25) assert.deepEqual(await found(), [])
      await run(
        producer.send('skewed', [...records(2, 1, 600_000), ...records(1, 2), ...records(1)]),
      )
      await run(producer.send('even', [...records(2, 0, 600_000), ...records(2, 1, 600_000)]))
      await world.runFor(10_000)
    }
    assert.deepEqual(await found(4), ['hot-partition skewed-1'])
    assert.deepEqual(await found(4, 'User:ann'), [])
    await world.runFor(120_000)
    assert.deepEqual(await found(), [])
  })

  it('reports a leader that clients stop using, but not one of an unused topic', async () => {
    await createOn('used', [1, 2], -1)
    await createOn('unused', [3], -1)
    const producer = new Producer(client)
    // Continuous verification neither hides the finding nor causes it.
    await createOn('odradek-verify-watch', IDS, -1)
    const verify = new Producer(
      new Cluster(client.deps, { ...client.options, clientId: 'odradek-verify-cli' }),
    )
    const write = async (...partitions: number[]) => {
      for (let round = 0; round < 9; round++) {
        for (const id of IDS) await run(verify.send('odradek-verify-watch', records(1, id - 1)))
        for (const partition of partitions) await run(producer.send('used', records(1, partition)))
        await world.runFor(10_000)
      }
      return found()
    }
    assert.deepEqual(await write(0, 1), [])
    assert.deepEqual(await write(), [])
    // One record says nothing about the nodes that did not receive it.
    await run(producer.send('used', records(1, 0)))
    for (let sample = 0; sample < 4; sample++) {
      await world.runFor(10_000)
      assert.deepEqual(await found(), [])
    }
    assert.deepEqual(await write(0), ['leader-without-clients node-2'])
    // One of these groups has node 2 as its coordinator.
    for (const group of 'abcd') await join(group, 'unused', 0)
    assert.deepEqual(await write(0), [])
  })

  it('reports a replica that keeps leaving its ISR, but not many that leave once', async () => {
    await run(createTopic(client, 'wide', 12, {}))
    const victim = IDS.find((id) => id !== nodes.get(1)!.node.quorum.leaderId)!
    for (let round = 0; round < 4; round++) {
      assert.deepEqual(await found(), [])
      world.host(`node-${victim}`).freeze()
      await world.runFor(10_000)
      world.host(`node-${victim}`).thaw()
      await world.runFor(60_000)
    }
    assert.deepEqual(await found(), [`isr-flapping node-${victim}`])
  })

  it('reports a node that keeps crashing, until it stops cleanly', async () => {
    for (const expected of [false, false, true]) {
      world.host('node-2').kill()
      await run(boot(2))
      await world.runFor(1000)
      assert.equal((await found()).includes('node-crashing node-2'), expected)
    }
    await run(nodes.get(2)!.node.stop())
    world.host('node-2').kill()
    await run(boot(2))
    await world.runFor(20_000)
    assert.deepEqual(await found(), [])
  })

  it('reports requests that keep failing, inside any response', async () => {
    await run(createTopic(client, 'small', 1, { 'max.message.bytes': '100' }))
    for (let minute = 0; minute < 4; minute++) {
      assert.deepEqual(await found(), [])
      await assert.rejects(run(new Producer(client).send('small', records(1, 0, 200))))
      await run(
        client.request(1, metadata, { topics: [{ name: 'typo' }], allowAutoTopicCreation: false }),
      )
      await run((await join('restarted', 'orders', 0)).close())
      await world.runFor(50_000)
    }
    const causes = (await api(1).findings()).map(
      ({ resource, conditions, subject }) => `${resource} ${conditions} ${subject.topic}`,
    )
    assert.deepEqual(causes.sort(), ['shop MESSAGE_TOO_LARGE small', 'shop MISSING_TOPIC typo'])
    assert.deepEqual(await found(1, 'User:ann'), [])
  })

  it('forecasts a full disk, but not where retention will stop the growth', async () => {
    await createOn('endless', [1], -1)
    await createOn('capped', [2], 3_000_000)
    for (const id of [1, 2]) {
      const { disk } = world.host(`node-${id}`)
      disk.quotaBytes = disk.usedBytes() + 40_000_000
    }
    const producer = new Producer(client)
    for (let round = 0; round < 72; round++) {
      if (round === 50) assert.deepEqual(await found(), [])
      for (const name of ['endless', 'capped'])
        await run(producer.send(name, records(1, 0, 40_000)))
      await world.runFor(10_000)
    }
    const findings = await api(3).findings()
    assert.deepEqual(
      findings.map(({ kind, subject }) => [kind, subject]),
      [['disk-filling', { node: 1 }]],
    )
    assert.ok(findings[0]!.details.some(({ label }) => label.includes('endless')))
    assert.deepEqual(await found(3, 'User:ann'), [])
  })

  it('reports a hanging transaction and whom it blocks, but not a long one', async () => {
    await run(createTopic(client, 'long', 1, {}))
    const options = { transactionalId: 'batch', transactionTimeoutMs: 600_000 }
    const patient = new TransactionalProducer(client, options)
    await run(patient.open())
    patient.begin()
    await run(patient.send('long', records(1)))
    await join('waiting', 'long', 0)
    await join('blocked', 'orders', 0)
    // No client can cause this: the batch belongs to a transaction that no coordinator knows.
    const producer = { producerId: 999, producerEpoch: 0, baseSequence: 0, isTransactional: true }
    const batch = encodeBatch([{ timestampMs: 0, key: null, value: Buffer.alloc(1) }], producer)
    const replicas = [...nodes.values()].map(({ node }) => node.partitions.find('orders', 0))
    replicas.find((one) => one?.isLeader)!.writes.appendAsCoordinator(batch, new AppendOutcome())
    await world.runFor(140_000)
    assert.deepEqual(await found(), ['hanging-transaction orders-0'])
    const values = async (user?: string) =>
      (await api(2, user).findings()).flatMap(({ details }) => details.map(({ value }) => value))
    assert.deepEqual(await values(), ['999', '0', 'blocked'])
    const monitored = JSON.stringify((await api(2).monitored()).findings)
    assert.match(monitored, /hanging-transaction/)
    assert.doesNotMatch(monitored, /\b999\b|blocked/)
    assert.deepEqual(await values('User:ann'), [])
    await allowAnn('topic', 'orders')
    assert.deepEqual(await values('User:ann'), ['999', '0'])
    await declareWait('waiting', 120_000)
    await world.runFor(20_000)
    assert.equal((await found())[1], 'transaction-open-for-long long')
  })

  it('puts a failed node before its consequences, and leaves other findings alone', async () => {
    const controller = nodes.get(1)!.node.quorum.leaderId
    const [victim, ...others] = IDS.filter((id) => id !== controller) as [number, ...number[]]
    const create = (name: string, count: number, brokerIds: number[]) => {
      const assignments = Array.from({ length: count }, (_, at) => ({
        partitionIndex: at,
        brokerIds,
      }))
      const configs = [{ name: 'min.insync.replicas', value: '2' }]
      const topics = [{ name, numPartitions: -1, replicationFactor: -1, assignments, configs }]
      const body = { topics, timeoutMs: 5000, validateOnly: false }
      return run(client.request(undefined, createTopics, body))
    }
    await create('pairs', 6, [controller, victim])
    await create('spared', 1, others)
    await createOn('lonely', [victim], -1)
    await run(new Producer(client).send('spared', records(1)))
    // A group's history would start again if its coordinator failed.
    for (const group of 'abcd') {
      await declareWait(group, 120_000)
      await join(group, 'spared', 0)
    }
    await world.runFor(140_000)
    world.host(`node-${victim}`).kill()
    await world.runFor(30_000)
    const [cause, ...rest] = await api(controller).findings()
    assert.deepEqual([cause!.kind, cause!.subject], ['node-down', { node: victim }])
    const summaries = cause!.consequences!.map(({ summary }) => summary).join('; ')
    assert.match(summaries, /offline in topic lonely; 6 partitions are not writable; .*under-repl/)
    const labels = rest.map(({ kind, causeNode }) => causeNode ?? kind)
    assert.match(
      labels.join(),
      new RegExp(`^(${victim},){8}stuck-consumer(,stuck-consumer|,consumer-stale)*$`),
    )
  })

  it('tells the story of a failover once, also on the node that was down', async () => {
    const controller = nodes.get(1)!.node.quorum.leaderId
    const other = IDS.find((id) => id !== controller)!
    await run(createTopic(client, 'wide', 4, {}))
    const fromMs = world.host(`node-${other}`).world.clock.nowMs() + 1000
    await world.runFor(2000)
    world.host(`node-${controller}`).kill()
    await world.runFor(20_000)
    const down = [`node-down node-${controller}`, 'under-replicated-partitions cluster']
    assert.deepEqual(await found(other), down)
    await run(boot(controller))
    await world.runFor(10_000)
    assert.deepEqual(await found(controller), [])
    const { events } = await api(controller).timeline({ fromMs })
    assert.deepEqual((await api(other).timeline({ fromMs })).events, events)
    const names = events.map(({ event }) => event).reverse()
    const once = ['controller.elected', 'node.fenced', 'node.restarted', 'node.unfenced']
    assert.deepEqual(
      names.filter((name) => once.includes(name)),
      once,
    )
    const failover = events.filter(
      ({ atMs }) => atMs === events[names.length - 1 - names.indexOf('node.fenced')]!.atMs,
    )
    assert.equal(failover[0]!.event, 'node.fenced')
    const effects = failover.filter(({ event }) => event.startsWith('partition.'))
    assert.ok(effects.length > 0)
    for (const { summary } of effects) assert.match(summary, RegExp(`because node ${controller} `))
    for (const name of ['leader_changed', 'isr_shrank', 'isr_expanded']) {
      assert.ok(names.includes(`partition.${name}`), name)
    }
    const page = await api(controller).timeline({ toMs: fromMs, categories: ['admin'], limit: 1 })
    assert.deepEqual([page.events[0]!.subject, page.hasMore], [{ topic: 'wide' }, true])
  })
})
