/** Tests cluster-wide metrics on four simulated nodes, where no node hosts every partition. */

import assert from 'node:assert/strict'
import { PrometheusMetrics } from '../base/real/exposition.ts'
import { SimWorld } from '../base/sim/world.ts'
import { parseExposition } from '../base/testing/exposition.ts'
import { VERIFY_PREFIX } from '../base/wire/topic-names.ts'
import { createTopics } from '../kafka/api/19-create-topics.ts'
import { ALLOW_ALL } from '../kafka/client-permissions.ts'
import { simNodeSettings } from '../kafka/config/testing/node-settings.ts'
import { Cluster } from '../libraries/client/cluster.ts'
import { GroupMember } from '../libraries/client/group-member.ts'
import { Producer } from '../libraries/client/producer.ts'
import { TransactionalProducer } from '../libraries/client/transactional-producer.ts'
import { Node } from '../node/node.ts'
import { nodeStateHandlers } from './node-state.ts'
import { scrapeHandlers } from './scrapes.ts'

const ROOT = { principal: 'User:root', permissions: ALLOW_ALL }

const IDS = [1, 2, 3, 4]
const PARTITIONS = [0, 1, 2, 3]
const VOTERS = IDS.map((id) => `${id}@node-${id}:9093`).join(',')

const records = (count: number, partition: number, sizeBytes = 1) =>
  Array.from({ length: count }, () => ({ value: Buffer.alloc(sizeBytes), partition }))

describe('node/health/samples/group-lags', () => {
  let world: SimWorld
  let nodes: Node[]
  let admins: (ReturnType<typeof scrapeHandlers> & ReturnType<typeof nodeStateHandlers>)[]
  let client: Cluster
  let member: GroupMember
  const run = <T>(work: Promise<T>) => world.complete(work, 60_000)

  async function start(replicas: number, level = 'partition'): Promise<void> {
    world = new SimWorld(7)
    const worlds = IDS.map((id) => world.host(`node-${id}`).boot())
    const overrides = { 'controller.quorum.voters': VOTERS, 'metrics.partition.level': level }
    const starts = IDS.map((id, at) =>
      Node.start(worlds[at]!, simNodeSettings({ id }, overrides), (error) => {
        throw error
      }),
    )
    nodes = await run(Promise.all(starts))
    admins = worlds.map((own, at) => {
      const metrics = new PrometheusMetrics(own.clock, { hasProcess: false })
      return { ...scrapeHandlers(nodes[at]!, own, metrics), ...nodeStateHandlers(nodes[at]!) }
    })
    const options = { bootstrap: ['node-1:9092'], clientId: 'test', timeoutMs: 20_000 }
    client = new Cluster(world.host('outside').world, options)
    // Node N leads partition N - 1.
    const assignments = PARTITIONS.map((partitionIndex) => {
      const brokerIds = IDS.map((_, at) => IDS[(partitionIndex + at) % IDS.length]!)
      return { partitionIndex, brokerIds: brokerIds.slice(0, replicas) }
    })
    const topic = { name: 't', numPartitions: -1, replicationFactor: -1, assignments, configs: [] }
    const request = { topics: [topic], timeoutMs: 5000, validateOnly: false }
    await run(client.request(undefined, createTopics, request))
    member = new GroupMember(client, { group: 'g', topics: ['t'] })
    await run(member.join())
  }

  afterEach(async () => {
    await run(member.close())
    await run(client.close())
    for (const id of IDS) world.host(`node-${id}`).kill()
  })

  const commit = (offset: number) =>
    run(
      member.commit(PARTITIONS.map((partition) => ({ topic: 't', partition, offset, epoch: -1 }))),
    )
  const everywhere = (count: number, sizeBytes?: number) =>
    PARTITIONS.flatMap((partition) => records(count, partition, sizeBytes))
  const coordinator = () => nodes.findIndex(({ groups }) => groups.groupSnapshot('g') !== undefined)

  /** Sums a metric family over these nodes, as a Prometheus query would. */
  async function total(name: string, scraped = admins): Promise<number | undefined> {
    const values: number[] = []
    for (const admin of scraped) {
      const page = await run(
        admin[name.startsWith('kafka_') ? 'kafkaMetrics' : 'metrics']({}, ROOT),
      )
      const samples =
        parseExposition(Buffer.concat(page.pieces).toString()).get(name)?.samples ?? []
      for (const { labels, value } of samples) if (labels.includes('topic="t"')) values.push(value)
    }
    return values.length === 0 ? undefined : values.reduce((sum, value) => sum + value)
  }

  async function assertLag(expected: number): Promise<void> {
    assert.equal(await total('odradek_group_lag_records'), expected)
    assert.equal(await total('kafka_consumergroup_lag'), expected)
    assert.equal(await total('kafka_consumergroup_lag_sum'), expected)
    const group = await run(admins[coordinator()]!.localGroup({ group: 'g' }, ROOT))
    assert.deepEqual(
      group?.offsets.map(({ lag }) => lag),
      PARTITIONS.map(() => expected / PARTITIONS.length),
    )
  }

  async function transact(outcome: 'commit' | 'abort', count: number, sizeBytes?: number) {
    const producer = new TransactionalProducer(client, { transactionalId: 'writer' })
    await run(producer.open())
    producer.begin()
    for (let i = 0; i < count; i++) await run(producer.send('t', everywhere(1, sizeBytes)))
    await run(producer[outcome]())
    await world.runFor(200)
  }

  it('omits the topics and groups that the user may not describe from every endpoint', async () => {
    await start(3)
    await commit(0)
    const admin = admins[coordinator()]!
    const visible = async (hidden: string) => {
      const allows = (_operation: string, resource: string, name?: string) =>
        `${resource} ${name}` !== hidden
      const user = { principal: 'User:u', permissions: { ...ALLOW_ALL, allows } }
      const metrics = Buffer.concat([
        ...(await run(admin.metrics({}, user))).pieces,
        ...(await run(admin.kafkaMetrics({}, user))).pieces,
      ]).toString()
      assert.ok(metrics.includes('odradek_requests_total{'))
      const { partitions } = await run(admin.throughput({}, user))
      const topic = [
        metrics.includes('topic="t"'),
        admin.localTopics({}, user).some(({ name }) => name === 't'),
        partitions.some((one) => one.topic === 't'),
        (await run(admin.localGroup({ group: 'g' }, user))).offsets.length > 0,
      ]
      const groups = (await run(admin.localGroups({}, user))).map(({ offsets }) => offsets.length)
      return { topic: [...new Set(topic)], group: metrics.includes('group="g"'), groups }
    }
    await world.runFor(2000)
    assert.deepEqual(await visible(''), { topic: [true], group: true, groups: [PARTITIONS.length] })
    assert.deepEqual(await visible('topic t'), { topic: [false], group: true, groups: [0] })
    assert.deepEqual(await visible('group g'), { topic: [true], group: false, groups: [] })
  })

  it('includes partitions that the coordinator does not host', async () => {
    await start(3)
    await run(new Producer(client).send('t', everywhere(250)))
    await commit(50)
    await assertLag(800)
    await commit(250)
    await assertLag(0)
  })

  it('reports no lag for the groups of `cluster verify`', async () => {
    await start(1)
    await run(new Producer(client).send('t', everywhere(2)))
    await commit(1)
    await run(member.close())
    member = new GroupMember(client, { group: `${VERIFY_PREFIX}run-1-0`, topics: ['t'] })
    await run(member.join())
    await commit(0)
    await assertLag(PARTITIONS.length)
  })

  it('includes them in the sum per topic and in the age', async () => {
    await start(1, 'topic')
    await commit(0)
    const remote = (coordinator() + 1) % IDS.length
    await run(new Producer(client).send('t', records(7, remote)))
    await world.runFor(3000)
    assert.equal(await total('odradek_group_lag_records'), 7)
    assert.equal(Math.round((await total('odradek_group_lag_seconds'))!), 3)
  })

  it('does not count transaction markers or aborted records', async () => {
    await start(3)
    await transact('commit', 5)
    await commit(5)
    await assertLag(0)
    await transact('abort', 4, 50_000)
    await world.runFor(3000)
    await assertLag(0)
    assert.equal(await total('odradek_group_lag_seconds'), 0)
    await transact('commit', 2)
    await transact('abort', 1)
    await transact('commit', 1)
    await assertLag(12)
    // The age is that of the first committed record, not of the older marker in front of it.
    const ageSeconds = (await total('odradek_group_lag_seconds'))!
    assert.ok(ageSeconds > 0 && ageSeconds < 3, `${ageSeconds} s`)
  })

  for (const replicas of [1, 3]) {
    it(`keeps the lag when a leader stalls, with replication factor ${replicas}`, async () => {
      await start(replicas)
      await run(new Producer(client).send('t', everywhere(10)))
      await commit(4)
      await world.runFor(1000)
      const at = coordinator()
      // Without a follower to ask, only an earlier measurement can provide the value.
      if (replicas === 1) await assertLag(24)
      const stalled = world.host(`node-${IDS[(at + 1) % IDS.length]}`)
      stalled.freeze()
      assert.equal(await total('odradek_group_lag_records', [admins[at]!]), 24)
      stalled.thaw()
    })
  }

  it('counts each partition once in throughput and in the other totals', async () => {
    await start(3)
    const producer = new Producer(client)
    for (let second = 0; second < 12; second++) {
      await run(producer.send('t', everywhere(25)))
      await world.runFor(1000)
    }
    for (const admin of admins) {
      const { partitions, unheard } = await run(admin.throughput({}, ROOT))
      const rates = partitions.filter(({ topic }) => topic === 't')
      assert.deepEqual(unheard, [])
      assert.deepEqual(
        rates.map(({ leader }) => leader),
        IDS,
      )
      for (const { recordsPerSecond } of rates) assert.ok(Math.abs(recordsPerSecond - 25) < 3)
    }
    assert.equal(await total('odradek_topic_records_in_total'), 1200)
    assert.equal(await total('kafka_server_brokertopicmetrics_messagesin_total'), 1200)
    assert.equal(await total('kafka_topic_partition_current_offset'), 1200)
    assert.equal(await total('kafka_topic_partition_replicas'), 12)
    assert.equal(await total('kafka_topic_partitions'), 4)
  })
})
