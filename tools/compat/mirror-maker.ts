/**
 * Runs MirrorMaker 2 from Apache Kafka to the cluster under test and back out, with
 * `exactly.once.source.support`, and kills it while it copies. Records must arrive once and in
 * order, and topic configs and group offsets must be mirrored.
 *
 *   node tools/compat/mirror-maker.ts KAFKA_LIBS
 */
import kafkajs, { type Admin } from 'kafkajs'
import { freePorts } from '../../base/testing/free-ports.ts'
import { until } from '../../base/testing/until.ts'
import { Producer } from '../../libraries/client/producer.ts'
import {
  clientOf,
  JavaProgram,
  propertiesFile,
  readCommitted,
  textOf,
} from '../rig/java-program.ts'
import { startServer } from '../rig/processes.ts'
import { check, driverSettings, REPLICAS } from './driver.ts'

/** One Kafka cluster is both the source and the final target, under two aliases. */
const TOPIC = 'orders'
const HERE = `old.${TOPIC}`
const BACK = `here.${HERE}`
const GROUP = 'shipping'
const CONFIGS = { 'max.message.bytes': '7654321', 'retention.ms': '7200000' }
const PARTITIONS = 2
const RECORDS = 2000
const LIMIT_MS = 120_000

const settings = driverSettings()
const [kafkaLibs = '', connectLibs = ''] = process.argv.slice(2)

async function mirrorMaker(kafka: string): Promise<JavaProgram> {
  const [port] = await freePorts(1)
  const names = ['old', 'here', 'new']
  const ofEach = names.map((name) => {
    const replicas = name === 'here' ? REPLICAS : 1
    return {
      [`${name}.bootstrap.servers`]: name === 'here' ? settings.bootstrap : kafka,
      [`${name}.exactly.once.source.support`]: 'enabled',
      [`${name}.consumer.isolation.level`]: 'read_committed',
      [`${name}.config.storage.replication.factor`]: replicas,
      [`${name}.offset.storage.replication.factor`]: replicas,
      [`${name}.status.storage.replication.factor`]: replicas,
      [`${name}.plugin.discovery`]: 'service_load',
      [`${name}.session.timeout.ms`]: 6000,
      [`${name}.heartbeat.interval.ms`]: 1000,
      [`${name}.scheduled.rebalance.max.delay.ms`]: 0,
    }
  })
  const file = await propertiesFile('mirror-maker', {
    clusters: names.join(','),
    ...Object.assign({}, ...ofEach),
    'plugin.discovery': 'service_load',
    'dedicated.mode.enable.internal.rest': 'true',
    listeners: `http://127.0.0.1:${port}`,
    'old->here.enabled': 'true',
    'old->here.topics': TOPIC,
    'here->new.enabled': 'true',
    'here->new.topics': HERE.replace('.', '\\\\.'),
    groups: GROUP,
    'replication.factor': 1,
    'offset-syncs.topic.replication.factor': 1,
    'checkpoints.topic.replication.factor': 1,
    'heartbeats.topic.replication.factor': 1,
    'emit.heartbeats.enabled': 'false',
    'sync.group.offsets.enabled': 'true',
    'sync.group.offsets.interval.seconds': 1,
    'emit.checkpoints.interval.seconds': 1,
    'refresh.topics.interval.seconds': 2,
    'refresh.groups.interval.seconds': 2,
    'sync.topic.configs.interval.seconds': 2,
    'offset.lag.max': 0,
  })
  const className = 'org.apache.kafka.connect.mirror.MirrorMaker'
  return new JavaProgram('mirror-maker', connectLibs, className, [file])
}

const adminOf = (bootstrap: string): Admin =>
  new kafkajs.Kafka({ brokers: bootstrap.split(','), logLevel: 0 }).admin()

/** A client for one of the clusters. */
class Side {
  readonly admin: Admin
  readonly #client
  readonly #producer: Producer

  constructor(bootstrap: string) {
    this.admin = adminOf(bootstrap)
    this.#client = clientOf(bootstrap)
    this.#producer = new Producer(this.#client)
  }

  async write(from: number, to: number): Promise<void> {
    const numbers = Array.from({ length: to - from }, (_, i) => from + i)
    for (let partition = 0; partition < PARTITIONS; partition++) {
      const mine = numbers.filter((number) => number % PARTITIONS === partition)
      const records = mine.map((n) => ({ key: null, value: Buffer.from(`${n}`), partition }))
      await this.#producer.send(TOPIC, records)
    }
  }

  /** Reads a topic, and returns its records by partition. */
  async read(topic: string, from: readonly number[] = []): Promise<number[][]> {
    const partitions = Array.from({ length: PARTITIONS }, async (_, partition) => {
      const records = await readCommitted(this.#client, topic, partition)
      return records
        .filter(({ offset }) => offset >= (from[partition] ?? 0))
        .map(({ value }) => Number(textOf(value)))
    })
    return Promise.all(partitions)
  }

  /** Returns the group's committed offset for each partition, or -1 if there is none. */
  async positions(topic: string): Promise<number[]> {
    const [found] = await this.admin.fetchOffsets({ groupId: GROUP, topics: [topic] })
    const positions = new Array<number>(PARTITIONS).fill(-1)
    for (const { partition, offset } of found?.partitions ?? []) {
      positions[partition] = Number(offset)
    }
    return positions
  }

  async configs(topic: string): Promise<string[]> {
    const configNames = Object.keys(CONFIGS)
    const resources = [{ type: kafkajs.ConfigResourceTypes.TOPIC, name: topic, configNames }]
    const response = await this.admin.describeConfigs({ resources, includeSynonyms: false })
    const entries = response.resources[0]?.configEntries ?? []
    return entries.map(({ configName, configValue }) => `${configName}=${configValue}`).sort()
  }

  async close(): Promise<void> {
    await this.admin.disconnect()
    await this.#client.close()
  }
}

const expected = (from: number, to: number) =>
  Array.from({ length: PARTITIONS }, (_, partition) =>
    Array.from({ length: to - from }, (_, i) => from + i).filter(
      (number) => number % PARTITIONS === partition,
    ),
  )

/** Polls until the callback returns `wanted`. Errors are retried: a topic may not exist yet. */
async function waitForEqual(what: string, poll: () => Promise<unknown>, wanted: unknown) {
  const text = JSON.stringify(wanted)
  let seen = ''
  const isEqual = async () => {
    seen = JSON.stringify(await poll().catch((error: unknown) => String(error)))
    return seen === text
  }
  await until(() => `${what}: ${seen.slice(0, 500)}`, isEqual, { timeoutMs: LIMIT_MS })
}

const kafka = await startServer({ peer: 'kafka', kafkaLibs })
const far = new Side(kafka.bootstrap)
const near = new Side(settings.bootstrap)
const program = await mirrorMaker(kafka.bootstrap)
/** The mirrored topics, in the order in which MirrorMaker creates them. */
const COPIES: readonly (readonly [side: Side, topic: string])[] = [
  [near, HERE],
  [far, BACK],
]

await check('MirrorMaker copies records once, configs and groups, in and out again', async () => {
  await far.admin.connect()
  await near.admin.connect()
  const configs = Object.entries(CONFIGS).map(([name, value]) => `${name}=${value}`)
  const configEntries = Object.entries(CONFIGS).map(([name, value]) => ({ name, value }))
  await far.admin.createTopics({
    topics: [{ topic: TOPIC, numPartitions: PARTITIONS, replicationFactor: 1, configEntries }],
  })
  program.start()
  await far.write(0, RECORDS / 2)
  await waitForEqual('half', () => near.read(HERE), expected(0, RECORDS / 2))
  await program.end('SIGKILL')
  await far.write(RECORDS / 2, RECORDS)
  const ends = Array.from({ length: PARTITIONS }, (_, partition) => {
    return { partition, offset: `${RECORDS / PARTITIONS}` }
  })
  await far.admin.setOffsets({ groupId: GROUP, topic: TOPIC, partitions: ends })
  program.start()
  for (const [side, topic] of COPIES) {
    await waitForEqual(topic, () => side.read(topic), expected(0, RECORDS))
    await waitForEqual(`configs of ${topic}`, () => side.configs(topic), configs)
  }
  // MirrorMaker drops offset syncs in a burst, so it translates an offset exactly only if that
  // record was copied on its own. The group must resume at this one, and not before or after it.
  await far.write(RECORDS, RECORDS + PARTITIONS)
  const last = expected(RECORDS, RECORDS + PARTITIONS)
  for (const [side, topic] of COPIES) {
    const unread = async () => {
      const positions = await side.positions(topic)
      return positions.includes(-1) ? positions : side.read(topic, positions)
    }
    await waitForEqual(`what the group has not read of ${topic}`, unread, last)
  }
  return `${RECORDS} records`
})

await program.end('SIGTERM')
await far.close()
await near.close()
await kafka.remove()
