import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { SILENT } from '../base/logger.ts'
import { realClock } from '../base/real/clock.ts'
import { PrometheusMetrics } from '../base/real/exposition.ts'
import { realWorld } from '../base/real/world.ts'
import { finish } from '../base/slices.ts'
import { parseExposition } from '../base/testing/exposition.ts'
import { ALLOW_ALL } from '../kafka/client-permissions.ts'
import { nodeSettings } from '../kafka/config/testing/node-settings.ts'
import { CoordinatorProbe } from '../kafka/coordinator/probe.ts'
import { ShareProbe } from '../kafka/coordinator/share/leader/probe.ts'
import { TablesProbe } from '../kafka/coordinator/snapshots/table-store.ts'
import { TransactionProbe } from '../kafka/coordinator/transaction/options.ts'
import { EMPTY_IMAGE, type PartitionImage } from '../kafka/metadata/image/image.ts'
import { ServerProbe } from '../kafka/server/probe.ts'
import { Cluster } from '../libraries/client/cluster.ts'
import { GroupMember } from '../libraries/client/group-member.ts'
import { Producer } from '../libraries/client/producer.ts'
import { Symptoms } from '../node/health/findings/finding.ts'
import { GroupCensus } from '../node/health/samples/group-census.ts'
import { countPartitions } from '../node/health/samples/metadata.ts'
import { FAMILIES, registerFamilies } from '../node/metrics/all.ts'
import { KAFKA_FAMILIES } from '../node/metrics/kafka.ts'
import { ReplicaTotals } from '../node/metrics/replica-totals.ts'
import { type Family, Source } from '../node/metrics/source.ts'
import { Node } from '../node/node.ts'
import { RpcProbe } from '../node/peers/rpc-probe.ts'
import { GrpcRpc } from '../proto/rpc.ts'
import { RaftProbe } from '../raft/probe.ts'
import { ReplicationProbe } from '../replication/probe.ts'
import { LogProbe } from '../storage/log/probe.ts'
import { readinessOf } from './readiness.ts'
import { scrapeHandlers } from './scrapes.ts'

/** A metric other than a counter must end in a base unit or in the name of what it counts. */
const UNITS = new RegExp(
  [
    '_(seconds|bytes|records|entries|info|ratio|offset|watermark|epoch|term|id|index|size|',
    'active|state|lag)$',
  ].join(''),
)
const COUNTED = new RegExp(
  [
    '^odradek_mirror_stalled_partitions$|',
    '^odradek_(health_(findings|warnings)|raft_voters|controller_(nodes|topics|partitions|',
    'offline_partitions)|connections|client_software_connections|requests_in_flight|replicas|',
    'replicas_in_doubt|schema_registry_(subjects|versions|schemas)|',
    'replicas_without_room|logs_moved_away|leaders|groups|group_members|transactions|',
    'share_sessions|transaction_stalled_markers|producer_states|log_(segments|failed|open_files)|',
    'compaction_uncleanable_logs|disk_readonly|partition_(leader|replicas)|',
    'unreported_groups|findings|node_demoted|link_down|partitions_[a-z_]+)$',
  ].join(''),
)

const world = realWorld({
  logger: SILENT,
  rpc: new GrpcRpc({ clock: realClock }),
})

/** Creates a node with the given number of partitions, each with distinct values. */
function nodeWith(partitionCount: number, level = 'auto'): Node {
  const partitions = Array.from({ length: partitionCount }, (_, i) => partition(i))
  const rows = partitions.map(({ index }) => image(index))
  const draft = EMPTY_IMAGE.topics.draft()
  draft.set('orders', { name: 'orders', id: 'AAAAAAAAAAAAAAAAAAAAAA', partitions: rows })
  const topics = draft.finish()
  const brokers = new Map([1, 2, 3].map((id) => [id, { id, isFenced: false, endpoints: [] }]))
  return {
    settings: nodeSettings({ 'log.dirs': '/data', 'metrics.partition.level': level }),
    identity: { clusterId: 'c' },
    state: 'running',
    health: {
      report: () => new Symptoms().report(1, 0),
      warnings: () => [],
      spaces: new Map(),
      tier: {},
      failedLinks: () => [{ from: 1, to: 2, cause: 'timeout' }],
      demotions: () => new Map([[2, { cause: 'disk' }]]),
    },
    partitions: {
      image: { ...EMPTY_IMAGE, topics, partitionCount, brokers },
      all: () => partitions,
      find: (_topic: string, index: number) => partitions[index],
      reassignedLogCount: 0,
      moves: { remainingBytes: 2, results: { failed: 1 } },
    },
    server: { probe: new ServerProbe(), admission: { waitingCount: 0 } },
    groups: {
      probe: new CoordinatorProbe(),
      lateRequests: { rejected: 0 },
      groupSnapshot: () => undefined,
      share: { positions: async () => [] },
    },
    coordinators: {
      shares: {
        queues: { all: () => [] },
        fetches: { sessionCount: 0, partitions: { probe: new ShareProbe(), all: () => [] } },
      },
    },
    mirror: { copies: [] },
    backups: {},
    schemas: { probe: { responses: [] } },
    census: new GroupCensus({
      clock: realClock,
      groups: { stats: () => [] },
      image: () => EMPTY_IMAGE,
    }),
    lags: { measure: () => Promise.resolve([]) },
    transactions: {
      transactions: new TransactionProbe(),
      markers: { stalled: 0, failed: 0 },
      lateRequests: { rejected: 0 },
      counts: () => new Map([['Ongoing', 0]]),
      unfinished: () => [],
    },
    clientState: {
      idleProducers: { forgottenCount: 0 },
      usage: () => ({ bytesByKind: { groups: 1 }, limitBytes: 2 }),
    },
    tables: { probe: new TablesProbe() },
    store: { probe: new LogProbe(), failedLogs: () => [], doubtsOf: () => [] },
    quorum: {
      leaderId: 1,
      role: 'leader',
      leaderEpoch: 3,
      highWatermark: 8,
      nextOffset: 8,
      voters: [1, 2, 3].map((nodeId) => ({ nodeId, logEndOffset: 9 - nodeId })),
    },
    replicationProbe: new ReplicationProbe(),
    raftProbe: new RaftProbe(),
    member: { mesh: { peers: { probe: new RpcProbe() }, time: { aheadMs: 1500 } } },
    elections: { preferred: 1, failover: 2, reassign: 0, unclean: 0 },
    throttledSeconds: { produce: 1.5 },
    telemetryPushes: { failed: 3 },
  } as unknown as Node
}

function partition(index: number) {
  return {
    topic: 'orders',
    index,
    isLeader: index % 4 !== 3,
    state: index % 4 === 3 ? 'following' : 'leading',
    leaderEpoch: 5,
    isr: [1, 2, 3],
    minIsr: 2,
    traffic: {
      recordsIn: 1_000_000 + index,
      controlRecordsIn: 0,
      bytesIn: 100_000_000 + index,
      recordsOut: 2_000_000 + index,
      bytesOut: 200_000_000 + index,
      batchesIn: [1, 0, 0, 2, 0],
      rejections: new Map([[10, 2]]),
    },
    earliestOffset: 0,
    logEndOffset: 1_000_000,
    highWatermark: 999_999,
    lastStableOffset: 999_999,
    writes: { waiting: 0 },
    leader:
      index % 4 === 3
        ? undefined
        : {
            remotes: [
              { nodeId: 2, position: 999_990, isAtEnd: true, caughtUpMs: 0 },
              { nodeId: 3, position: -1, isAtEnd: false, caughtUpMs: 0 },
            ],
          },
    log: {
      directory: `/data/orders-${index}`,
      producers: { size: 1 },
      integrity: { doubts: [] },
      sizeBytes: () => 1000,
      segmentCount: () => 1,
    },
  }
}

const image = (index: number): PartitionImage => ({
  index,
  replicas: [1, 2, 3],
  isr: [1, 2, 3],
  removingReplicas: [],
  addingReplicas: [],
  leader: index % 4 !== 3 ? 1 : 2,
  leaderRecoveryState: 0,
  leaderEpoch: 5,
  partitionEpoch: 5,
  directories: [],
  eligibleLeaderReplicas: [],
  lastKnownElr: [],
})

function pageOf(node: Node, families: readonly Family[]): PrometheusMetrics {
  const counts = finish(countPartitions(node.partitions.image, node.settings))
  Object.assign(node.health, { counts })
  const metrics = new PrometheusMetrics(realClock, { hasProcess: false })
  const source = new Source(node, world)
  source.replicas = finish(ReplicaTotals.of(node))
  registerFamilies(metrics, families, source)
  return metrics
}

async function scrape(metrics: PrometheusMetrics) {
  return parseExposition(Buffer.concat(await metrics.render('prometheus')).toString())
}

describe('node/metrics/all', () => {
  it('has unique names, each with help text, a type and a unit', () => {
    const names = FAMILIES.map(({ name }) => name)
    assert.equal(new Set(names).size, names.length)
    for (const { name, type, help } of FAMILIES) {
      assert.match(name, /^odradek_[a-z0-9_]+$/)
      assert.match(help, /^[A-Z0-9].*\.$/s, name)
      const isCounter = name.endsWith('_total')
      assert.equal(type === 'counter', isCounter, name)
      if (type === 'histogram') assert.match(name, /_(seconds|bytes)$/)
      else if (!isCounter) assert.ok(UNITS.test(name) || COUNTED.test(name), `${name}: no unit`)
    }
    const kafka = KAFKA_FAMILIES.map(({ name }) => name)
    assert.equal(new Set(kafka).size, kafka.length)
    for (const name of kafka) assert.match(name, /^kafka_[a-z0-9_]+$/)
  })

  it('exports series per partition, per topic or not at all', async () => {
    const count = async (node: Node, name: string) =>
      (await scrape(pageOf(node, FAMILIES))).get(name)?.samples.length ?? 0
    const partitions = 'odradek_partition_records_in_total'
    const topics = 'odradek_topic_records_in_total'
    assert.equal(await count(nodeWith(2000), partitions), 1500)
    assert.equal(await count(nodeWith(2001), partitions), 0)
    assert.equal(await count(nodeWith(2001), topics), 1)
    assert.equal(await count(nodeWith(2004, 'partition'), partitions), 1503)
    assert.equal(await count(nodeWith(4, 'topic'), partitions), 0)
    assert.equal(await count(nodeWith(4, 'topic'), topics), 1)
    assert.equal(await count(nodeWith(4, 'none'), topics), 0)
    assert.equal(await count(nodeWith(4, 'none'), 'odradek_partitions_under_min_isr'), 1)
  })

  it('counts traffic only on leaders, with equal sums for topics and partitions', async () => {
    const families = await scrape(pageOf(nodeWith(8), FAMILIES))
    const sum = (name: string) =>
      families.get(name)!.samples.reduce((total, { value }) => total + value, 0)
    assert.equal(sum('odradek_partition_records_in_total'), 6_000_018)
    assert.equal(sum('odradek_topic_records_in_total'), 6_000_018)
    assert.equal(sum('odradek_topic_batches_in_total'), 18)
    assert.equal(sum('odradek_topic_rejected_records_total'), 12)
    assert.equal(sum('odradek_leaders'), 6)
    assert.equal(sum('odradek_replicas'), 8)
    assert.equal(sum('odradek_replica_lag_records'), 60)
    assert.equal(sum('odradek_raft_peer_lag_entries'), 3)
    const lags = families.get('odradek_replica_lag_seconds')!.samples
    assert.equal(lags.find(({ labels }) => labels === '{follower="2"}')!.value, 0)
    assert.ok(lags.find(({ labels }) => labels === '{follower="3"}')!.value > 0)
  })

  it('exports RPC and quorum metrics', async () => {
    const node = nodeWith(1)
    const { probe } = node.member.mesh.peers
    probe.finished('cluster/forward', 2, 0.003)
    probe.failed('cluster/forward', 2, 'timeout')
    probe.failed('raft/exchange', 3, 'unavailable')
    probe.failed('raft/exchange', 3, 'unavailable')
    node.raftProbe.endings.preVoteDenied = 4
    node.raftProbe.snapshotSizeBytes = 4096
    const page = Buffer.concat(await pageOf(node, FAMILIES).render('prometheus')).toString()
    for (const line of [
      'odradek_rpc_client_seconds_count{method="cluster/forward",peer="2"} 1',
      'odradek_rpc_errors_total{method="raft/exchange",peer="3",code="unavailable"} 2',
      'odradek_raft_elections_total{result="prevote_denied"} 4',
      'odradek_raft_snapshots_total{direction="taken"} 0',
      'odradek_raft_snapshot_size_bytes 4096',
      'odradek_raft_fsync_seconds_count 0',
      'odradek_throttled_seconds_total{quota="produce"} 1.5',
      'odradek_telemetry_pushes_total{result="failed"} 3',
      'odradek_log_dir_moves_remaining_bytes 2',
      'odradek_log_dir_moves_total{result="failed"} 1',
    ]) {
      assert.ok(page.includes(`\n${line}\n`), line)
    }
  })

  it('renders a valid exposition for a real node', async () => {
    const directory = mkdtempSync(join(tmpdir(), 'odradek-metrics-'))
    const onFatal = (error: unknown) => {
      throw error
    }
    const node = await Node.start(world, nodeSettings({ 'log.dirs': directory }), onFatal)
    const metrics = new PrometheusMetrics(realClock, { hasProcess: true })
    let leave = () => Promise.resolve()
    try {
      const scrapes = scrapeHandlers(node, world, metrics)
      const scraper = { principal: '', permissions: ALLOW_ALL }
      leave = await use(node)
      const page = async (kind: 'metrics' | 'kafkaMetrics') =>
        parseExposition(Buffer.concat((await scrapes[kind]({}, scraper)).pieces).toString())
      const families = await page('metrics')
      const value = (name: string, labels: string) =>
        families.get(name)?.samples.find((one) => one.labels === labels)?.value
      assert.equal(value('odradek_topic_records_in_total', '{topic="t"}'), 3)
      assert.equal(value('odradek_group_lag_records', '{group="g",topic="t",partition="0"}'), 2)
      assert.equal(value('odradek_group_members', '{group="g"}'), 1)
      // With one replica and min.insync.replicas=2, writes are accepted, so this must not alert.
      assert.equal(value('odradek_partitions_under_min_isr', ''), 0)
      assert.ok(value('odradek_disk_free_bytes', `{dir="${directory}"}`) !== 0)
      assert.equal(readinessOf(node).isReady, true)
      assert.equal(node.quorum.leaderId, 1)
      const kafka = await page('kafkaMetrics')
      const lag = kafka.get('kafka_consumergroup_lag_sum')!.samples
      assert.deepEqual(lag, [
        { name: 'kafka_consumergroup_lag_sum', labels: '{consumergroup="g",topic="t"}', value: 2 },
      ])
      for (const sampler of [node.health, new Source(node, world)]) {
        const [first, second] = [sampler.refresh(), sampler.refresh()]
        assert.equal(second, first, 'simultaneous requests share their walks')
        await first
        const later = sampler.refresh()
        assert.notEqual(later, first)
        await later
      }
    } finally {
      metrics.close()
      await leave()
      await node.stop()
      rmSync(directory, { recursive: true, force: true })
    }
  })
})

/** Produces three records and commits one for a group. Returns a cleanup function. */
async function use(node: Node): Promise<() => Promise<void>> {
  const cluster = new Cluster(world, {
    bootstrap: [`127.0.0.1:${node.endpoints[0]!.port}`],
    clientId: 'test',
    timeoutMs: 5000,
  })
  const values = ['a', 'b', 'c'].map((value) => ({ value: Buffer.from(value), partition: 0 }))
  await new Producer(cluster).send('t', values)
  const member = new GroupMember(cluster, { group: 'g', topics: ['t'] })
  await member.join()
  await member.commit([{ topic: 't', partition: 0, offset: 1 }])
  return async () => {
    await member.close()
    await cluster.close()
  }
}
