/**
 * Puts a cluster into generated states, and checks that the metrics, `odradek cluster health` and
 * the console agree with each other and with the Metadata responses that a client receives.
 */

import assert from 'node:assert/strict'
import { PrometheusMetrics } from '../../../base/real/exposition.ts'
import { SimRandom } from '../../../base/sim/random.ts'
import { parseExposition } from '../../../base/testing/exposition.ts'
import { seeds, shortOrLong } from '../../../base/testing/test-run.ts'
import { restartsOf } from '../../../cli/client/restart-checks.ts'
import { healthOf, summaryOf } from '../../../cli/commands/cluster/cluster.ts'
import type { Findings } from '../../../http/api/diagnosis.ts'
import { UserCluster } from '../../../http/cluster/user-cluster.ts'
import { startDiagnosis } from '../../../http/health/handlers.ts'
import type { RecordReader } from '../../../http/records/record-reader.ts'
import { scrapeHandlers } from '../../../http/scrapes.ts'
import { contextOf } from '../../../http/testing/api-context.ts'
import { ALLOW_ALL, ANONYMOUS } from '../../../kafka/client-permissions.ts'
import { alterConfigs, readTopicSetting } from '../../../libraries/client/admin/configs.ts'
import { remoteRequests } from '../../../libraries/client/admin/requests.ts'
import { KAFKA_FAMILIES } from '../../../node/metrics/kafka.ts'
import { Operated } from './operated-cluster.ts'

/** Long enough for a group to become stale, and for the findings of a failover to clear. */
const SETTLE_MS = 90_000
const NEARLY_FULL = { sizeBytes: 100_000_000_000, freeBytes: 1_000_000_000 }
const SETTINGS = { 'offsets.topic.num.partitions': '3' }
/** Metadata responses say nothing about offsets, groups, disks or the quorum. */
const NOT_IN_METADATA = /_offset$|consumergroup|_raft_|log_size|offlinereplicacount/

interface Series {
  readonly name: string
  readonly labels: Readonly<Record<string, string>>
  readonly value: number
}

/** Starts what the HTTP API adds to a node. */
function serve(all: Operated, id: number) {
  const { running, host } = all.node(id)
  const [node, { clock }] = [running!, host.world]
  const { handlers } = startDiagnosis(node, host.world, {} as RecordReader)
  const scrapes = scrapeHandlers(
    node,
    host.world,
    new PrometheusMetrics(clock, { hasProcess: false }),
  )
  const user = { principal: ANONYMOUS, host: '127.0.0.1' }
  const context = contextOf(new UserCluster({ node, clock, throttles: new Map() }, user), false)
  return {
    id,
    findings: (filter = {}) => all.ask(Promise.resolve(handlers.findings(filter, context))),
    async scrape(route: keyof typeof scrapes): Promise<Series[]> {
      const { pieces } = await all.ask(scrapes[route]({}, { ...user, permissions: ALLOW_ALL }))
      const families = parseExposition(Buffer.concat(pieces).toString())
      return [...families.values()].flatMap(({ samples }) =>
        samples.map(({ name, labels, value }) => {
          const pairs = [...labels.matchAll(/(\w+)="([^"]*)"/g)].map((match) => match.slice(1))
          return { name, labels: Object.fromEntries(pairs), value }
        }),
      )
    },
  }
}

type Served = ReturnType<typeof serve>

const lineOf = (name: string, value: number | boolean, ...labels: unknown[]) =>
  `${name} ${labels.join()} = ${Number(value)}`

/** Derives the gauges that each running node must report, as a Kafka client could. */
async function expectedGauges(all: Operated, ids: readonly number[]): Promise<string[]> {
  const { brokers, topics } = await all.withClient((client) => client.metadata(null))
  const names = topics.map(({ name }) => name!)
  const minIsrs = await all.withClient((client) =>
    readTopicSetting(remoteRequests(client), names, 'min.insync.replicas'),
  )
  const partitions = topics.flatMap(({ name, partitions }) =>
    partitions.map(({ partitionIndex, leaderId, replicaNodes, isrNodes }) => ({
      labels: [name, partitionIndex],
      leader: leaderId,
      replicas: [...replicaNodes],
      isr: isrNodes.length,
      margin: isrNodes.length - Math.min(Number(minIsrs.get(name!)), replicaNodes.length),
    })),
  )
  const count = (matches: (one: (typeof partitions)[number]) => boolean) =>
    partitions.filter(matches).length
  const lines = (prefix: string, values: object, ...labels: unknown[]) =>
    Object.entries(values).map(([name, value]) => lineOf(prefix + name, value, ...labels))
  const controller = all.cluster.controller()!.id
  return ids.flatMap((id) => {
    const led = partitions.filter(({ leader }) => leader === id)
    const ofCluster = [
      lineOf('kafka_brokers', brokers.length),
      ...brokers.map((one) =>
        lineOf('kafka_broker_info', 1, one.nodeId, `${one.host}:${one.port}`),
      ),
      ...topics.map((one) => lineOf('kafka_topic_partitions', one.partitions.length, one.name)),
      ...lines('kafka_controller_kafkacontroller_', {
        offlinepartitionscount: count(({ leader }) => leader < 0),
        preferredreplicaimbalancecount: count(({ leader, replicas }) => leader !== replicas[0]),
        globaltopiccount: topics.length,
        globalpartitioncount: partitions.length,
        activebrokercount: brokers.length,
        fencedbrokercount: all.cluster.nodes.length - brokers.length,
      }),
    ]
    return [
      ...(id === controller ? ofCluster : []),
      lineOf('kafka_controller_kafkacontroller_activecontrollercount', id === controller),
      ...lines('kafka_server_replicamanager_', {
        partitioncount: count(({ replicas }) => replicas.includes(id)),
        leadercount: led.length,
        underreplicatedpartitions: led.filter((one) => one.isr < one.replicas.length).length,
        underminisrpartitioncount: led.filter(({ margin }) => margin < 0).length,
        atminisrpartitioncount: led.filter(({ margin }) => margin === 0).length,
      }),
      ...led.flatMap(({ labels, leader, replicas, isr, margin }) => {
        const values = {
          topic_partition_leader: leader,
          topic_partition_leader_is_preferred: leader === replicas[0],
          topic_partition_replicas: replicas.length,
          topic_partition_in_sync_replica: isr,
          topic_partition_under_replicated_partition: isr < replicas.length,
          cluster_partition_underminisr: margin < 0,
          cluster_partition_atminisr: margin === 0,
        }
        return lines('kafka_', values, ...labels)
      }),
    ].map((line) => `node ${id}: ${line}`)
  })
}

async function checkGauges(all: Operated, nodes: readonly Served[]): Promise<void> {
  const gauges = KAFKA_FAMILIES.filter(
    ({ name, type }) => type === 'gauge' && !NOT_IN_METADATA.test(name),
  )
  const found: string[] = []
  for (const { id, scrape } of nodes) {
    const kafka = await scrape('kafkaMetrics')
    for (const { name, labels, value } of kafka) {
      if (!gauges.some((gauge) => gauge.name === name)) continue
      found.push(`node ${id}: ${lineOf(name, value, ...Object.values(labels))}`)
    }
    const own = await scrape('metrics')
    assert.equal(
      own.find(({ name }) => name === 'odradek_controller_offline_partitions')?.value,
      kafka.find(({ name }) => name.endsWith('offlinepartitionscount'))?.value,
    )
  }
  assert.deepEqual(
    found.sort(),
    (
      await expectedGauges(
        all,
        nodes.map(({ id }) => id),
      )
    ).sort(),
  )
}

/** The alerts select these series, and name their labels. */
async function checkFindings(nodes: readonly Served[], console: Served): Promise<void> {
  const { findings } = await console.findings()
  for (const { scrape } of nodes) {
    for (const { name, labels } of await scrape('metrics')) {
      if (!/^odradek_(health_)?finding_seconds$/.test(name)) continue
      const { kind, resource, group, topic } = labels
      const matches = (one: Findings['findings'][number]) =>
        one.kind === kind &&
        one.resource === resource &&
        one.subject.group === group &&
        (topic === undefined || (one.topics ?? [one.subject.topic]).includes(topic))
      assert.ok(findings.some(matches), `the overview lacks ${JSON.stringify(labels)}`)
      if (topic === undefined) continue
      const page = await console.findings(group === undefined ? { topic } : { group })
      assert.ok(page.findings.some(matches), `its own page lacks ${JSON.stringify(labels)}`)
    }
  }
}

async function checkVerdicts(all: Operated, nodes: readonly Served[]): Promise<void> {
  const health = await all.withClient(healthOf)
  assert.equal(health.isHealthy, health.problems.length === 0)
  for (const node of nodes) {
    const { verdict, findings } = await node.findings()
    assert.deepEqual(verdict, { ...health.verdict, isComplete: true })
    const { warnings } = health
    for (const { kind } of warnings)
      assert.ok(
        findings.some((one) => one.kind === kind),
        kind,
      )
    for (const { kind, title, subject } of findings) {
      if (kind !== 'node-down') continue
      assert.match(title, nodes.some(({ id }) => id === subject.node) ? /fenced/ : /down/)
    }
  }
  const { checks } = await all.withClient(restartsOf)
  const isSafe = checks.values().every(({ verdict }) => verdict === 'safe')
  assert.ok(isSafe || summaryOf(health) !== 'healthy', 'healthy, but not safe to restart')
}

async function check(all: Operated, served: readonly Served[]): Promise<void> {
  await all.runFor(SETTLE_MS)
  const nodes = served.filter(({ id }) => all.node(id).host.isRunning)
  await checkGauges(all, nodes)
  await checkFindings(nodes, nodes.at(-1)!)
  await checkVerdicts(all, nodes)
  const { topics } = await all.withClient((client) => client.metadata(null))
  for (const { name, partitions } of topics) {
    const { findings } = await nodes[0]!.findings({ topic: name })
    const isReported = findings.some(({ kind }) => kind === 'offline-partitions')
    assert.equal(
      isReported,
      [...partitions].some(({ leaderId }) => leaderId < 0),
      name!,
    )
  }
}

function play(seed: string, count: number, run: (all: Operated, nodes: Served[]) => Promise<void>) {
  const begin = (all: Operated) =>
    run(
      all,
      all.cluster.nodes.map(({ id }) => serve(all, id)),
    )
  return Operated.play(seed, begin, { nodes: count, settingsOf: () => SETTINGS })
}

const declare = (all: Operated, group: string, waitMs: number) =>
  all.withClient((client) =>
    alterConfigs(remoteRequests(client), { group }, { 'lag.max.wait.ms': waitMs }),
  )

const drain = (all: Operated, id: number) => all.ask(all.node(id).running!.drain(5000))

describe('chaos-tests/sim: one answer to whether the cluster is healthy', function () {
  this.timeout(shortOrLong(120_000, 600_000))

  for (const seed of seeds(shortOrLong(4, 60))) {
    it(`agrees in generated states, with seed ${seed}`, () => {
      const random = new SimRandom(String(seed))
      const ids = random.pick([
        [1, 2, 3],
        [1, 2, 3, 4],
      ])
      return play(String(seed), ids.length, async (all, nodes) => {
        for (const name of ['a', 'b', 'c'].slice(random.pick([0, 1, 2]))) {
          const first = random.pick(ids)
          const replicas = [...ids, ...ids].slice(first, first + random.pick([1, 2, 3, 3]))
          await all.make(name, replicas, random.pick([1, 2, 2, 3]))
        }
        await all.write('c', 2)
        await declare(all, 'pod-*', 20_000)
        for (let at = random.pick([0, 1, 25]); at > 0; at--) await all.commit(`pod-${at}`, 'c', 0)
        const { disk } = all.node(random.pick(ids)).host
        if (random.pick([true, false, false])) disk.space = () => Promise.resolve(NEARLY_FULL)
        await check(all, nodes)
        const victim = random.pick([all.cluster.controller()!.id, random.pick(ids)])
        for (let at = random.pick([0, 1, 1, 12]); at > 0; at--)
          await all.make(`solo-${at}`, [victim])
        if (random.pick([true, false])) all.kill(victim)
        else await drain(all, victim)
        await check(all, nodes)
      })
    })
  }

  it('counts a single replica as offline once its node is fenced', () =>
    play('single', 3, async (all, nodes) => {
      await all.make('single', [3])
      all.kill(3)
      await check(all, nodes)
      const { findings } = await nodes[0]!.findings({ topic: 'single' })
      assert.deepEqual(
        findings.map(({ kind }) => kind),
        ['offline-partitions'],
      )
    }))

  it('keeps the findings of a drained controller', () =>
    play('drained', 3, async (all, nodes) => {
      const { id } = all.cluster.controller()!
      await all.make('single', [id])
      await drain(all, id)
      await check(all, nodes)
      assert.equal(all.cluster.controller()!.id, id)
    }))

  for (const replicas of [
    [1, 2, 3],
    [1, 2],
  ]) {
    it(`warns of min.insync.replicas=3 with ${replicas.length} replicas on three nodes`, () =>
      play('strict', 3, async (all, nodes) => {
        await all.make('strict', replicas, 3)
        await check(all, nodes)
        const { warnings } = await all.withClient(healthOf)
        assert.match(warnings[0]!.action, /Lower min.insync.replicas/)
      }))
  }

  it('finds a dead service among abandoned groups, and honours declarations by prefix', () =>
    play('groups', 3, async (all, nodes) => {
      await all.make('orders', [1, 2, 3])
      await all.write('orders', 2)
      const pods = Array.from({ length: 25 }, (_, at) => `anonymous.${at}`)
      for (const group of [...pods, 'anonymous.vip.1', 'zebra'])
        await all.commit(group, 'orders', 0)
      await declare(all, '*', 20_000)
      await check(all, nodes)
      const stale = async () =>
        (await nodes[0]!.findings()).findings.map(({ subject }) => subject.group)
      assert.equal((await stale()).length, 27)
      await declare(all, 'anonymous.*', -1)
      await declare(all, 'anonymous.vip.*', 20_000)
      await declare(all, 'anonymous.7', 20_000)
      await all.runFor(SETTLE_MS)
      assert.deepEqual(await stale(), ['anonymous.7', 'anonymous.vip.1', 'zebra'])
    }))

  it('warns everywhere of a finding that only the samples show', () =>
    play('filling', 3, async (all, nodes) => {
      all.node(2).host.disk.space = () => Promise.resolve(NEARLY_FULL)
      await check(all, nodes)
      assert.equal(summaryOf(await all.withClient(healthOf)), 'working, but a disk is filling up')
    }))
})
