import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type Admin, Kafka, logLevel, Partitioners } from 'kafkajs'
import { realClock as clock } from '../base/real/clock.ts'
import { realNetwork as network } from '../base/real/network.ts'
import { until } from '../base/testing/until.ts'
import { metadata } from '../kafka/api/03-metadata.ts'
import { connect, string, topic } from '../libraries/client/client.ts'
import { BrokerConnection } from '../libraries/client/connection.ts'
import { startCluster, type TestCluster, type TestNode } from './cluster.ts'

function kafkaOf(nodes: readonly TestNode[]): Kafka {
  return new Kafka({
    brokers: nodes.map((node) => node.bootstrap),
    logLevel: logLevel.NOTHING,
    retry: { initialRetryTime: 50, retries: 20, maxRetryTime: 500 },
    // A request that timed out on a busy machine would be repeated, and its record duplicated.
    requestTimeout: 60_000,
    connectionTimeout: 60_000,
  })
}

async function makeTopic(admin: Admin): Promise<void> {
  await admin.connect()
  await admin.createTopics({ topics: [{ topic: 't', numPartitions: 1, replicationFactor: 3 }] })
}

describe('testing', () => {
  let cluster: TestCluster

  beforeEach(async () => {
    cluster = await startCluster()
  })

  afterEach(() => cluster.stop())

  it('keeps acknowledged records and stays available when nodes are killed', async () => {
    const kafka = kafkaOf(cluster.nodes)
    const admin = kafka.admin()
    await makeTopic(admin)
    const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner })
    await producer.connect()
    const send = (value: string) => producer.send({ topic: 't', messages: [{ value }] })
    await send('before')
    const { topics } = await admin.fetchTopicMetadata({ topics: ['t'] })
    const leader = cluster.nodes[topics[0]!.partitions[0]!.leader - 1]!
    await leader.kill()
    assert.equal(leader.isRunning, false)
    await send('without')
    await leader.start()
    await send('again')
    await producer.disconnect()
    await admin.disconnect()

    const consumer = kafka.consumer({ groupId: 'g', maxWaitTimeInMs: 100 })
    await consumer.connect()
    await consumer.subscribe({ topic: 't', fromBeginning: true })
    const values: string[] = []
    await new Promise<void>((resolve) => {
      void consumer.run({
        eachMessage: async ({ message }) => {
          values.push(String(message.value))
          if (values.length === 3) resolve()
        },
      })
    })
    await consumer.disconnect()
    assert.deepEqual(values, ['before', 'without', 'again'])
  })

  it('is a new cluster each time, for clients too', async () => {
    await using other = await startCluster({ nodes: 1 })
    const ids = [cluster, other].map(async ({ nodes }) => {
      const admin = kafkaOf(nodes).admin()
      await admin.connect()
      const { clusterId } = await admin.describeCluster()
      await admin.disconnect()
      return clusterId
    })
    assert.equal(new Set(await Promise.all(ids)).size, 2)
  })

  it('elects another leader when one is paused', async () => {
    const kafka = kafkaOf(cluster.nodes)
    const admin = kafka.admin()
    await makeTopic(admin)
    const { topics } = await admin.fetchTopicMetadata({ topics: ['t'] })
    const first = cluster.nodes[topics[0]!.partitions[0]!.leader - 1]!
    // Ask a running node, because kafkajs may pick the paused one and wait for it.
    const other = cluster.nodes.find((node) => node !== first)!
    const [host, port] = other.bootstrap.split(':') as [string, string]
    const options = { host, port: Number(port), clientId: 'test', timeoutMs: 30_000 }
    const connection = await BrokerConnection.connect({ clock, network }, options)
    first.pause()
    await until('another node leads', async () => {
      const response = await connection.request(metadata, { topics: [{ name: 't' }] }, 30_000)
      return ![first.id, -1].includes(response.topics[0]!.partitions[0]!.leaderId)
    })
    connection.close()
    first.resume()
    await admin.disconnect()
  })
})

describe('testing in a directory', () => {
  it('keeps its records over a kill, and over a new cluster', async () => {
    const directory = mkdtempSync(join(tmpdir(), 'odradek-data-'))
    const sendTo = async (cluster: TestCluster, value: string) => {
      const producer = kafkaOf(cluster.nodes).producer({
        createPartitioner: Partitioners.DefaultPartitioner,
      })
      await producer.connect()
      const [response] = await producer.send({ topic: 't', messages: [{ value }] })
      await producer.disconnect()
      return Number(response?.baseOffset)
    }
    try {
      {
        await using cluster = await startCluster({ directory })
        const admin = kafkaOf(cluster.nodes).admin()
        await makeTopic(admin)
        await admin.disconnect()
        assert.equal(await sendTo(cluster, 'one'), 0)
        await cluster.nodes[0]!.kill()
        assert.equal(await sendTo(cluster, 'two'), 1)
        await cluster.nodes[0]!.start()
      }
      for (const offset of [2, 3]) {
        await using cluster = await startCluster({ directory })
        assert.equal(await sendTo(cluster, 'later'), offset)
      }
    } finally {
      rmSync(directory, { recursive: true })
    }
  })
})

describe('testing with a store', () => {
  it('restores a tiered topic, and keeps its backups in the directory', async () => {
    const directory = mkdtempSync(join(tmpdir(), 'odradek-data-'))
    const history = topic('history', { value: string })
    const configs = { 'remote.storage.enable': 'true', 'local.retention.ms': '1' }
    try {
      for (const expected of [['0'], ['0', '1']]) {
        await using cluster = await startCluster({ nodes: 1, tiered: true, directory })
        await using client = await connect({ brokers: cluster.brokers })
        await client.admin.createTopics([history], { partitions: 1, configs, ifNotExists: true })
        await client.send(history, { value: expected.at(-1)! })
        await client.admin.createBackup()
        await client.admin.deleteTopics([history])
        await client.admin.restoreBackup()
        const values: (string | null)[] = []
        for await (const { value } of client.read(history, { until: 'latest' })) values.push(value)
        assert.deepEqual(values, expected)
        assert.equal((await client.admin.listBackups()).backups.length, expected.length)
      }
    } finally {
      rmSync(directory, { recursive: true })
    }
  })
})

describe('testing: time', () => {
  it('expires records by the real clock', async () => {
    const settings = { 'log.retention.check.interval.ms': 50, 'log.retention.ms': 1 }
    await using cluster = await startCluster({ nodes: 1, settings })
    await using client = await connect({ brokers: cluster.brokers })
    const events = topic('events', { value: string })
    await client.admin.createTopics([events], { partitions: 1 })
    await client.send(events, { value: 'old' })
    await until('the record has expired', async () => {
      for await (const _ of client.read(events, { until: 'latest' })) return false
      return true
    })
  })
})

describe('testing: invalid uses of startCluster', () => {
  it('takes numbers and booleans as settings', async () => {
    const settings = { 'num.partitions': 5, 'auto.create.topics.enable': false }
    await using cluster = await startCluster({ nodes: 1, settings })
    assert.equal(cluster.nodes.length, 1)
  })

  it('names an option and a setting that do not exist, and leaves nothing behind', async () => {
    const odd = { node: 3 } as object
    await assert.rejects(startCluster(odd), /no option node; did you mean nodes\?/)
    await assert.rejects(startCluster({ nodes: 0 }), /one to 9 nodes, not 0/)
    // The test harness also checks that this failed start leaves no socket or timer open.
    const settings = { 'num.partition': 5 }
    await assert.rejects(startCluster({ settings }), /did you mean num.partitions/)
  })
})
