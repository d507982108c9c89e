/** The options with which a test cluster stands in for a Kafka container. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { Kafka, type KafkaConfig, logLevel, Partitioners } from 'kafkajs'
import { built } from '../base/testing/build.ts'
import { freePort } from '../base/testing/free-ports.ts'
import { AUTHORIZER } from '../kafka/config/security.ts'
import { startCluster, type TestCluster, type TestClusterOptions } from './cluster.ts'
import { nodeSettings } from './node-settings.ts'

/** Sends one record. There is no second attempt, so the cluster must be ready for it. */
async function send({ brokers }: TestCluster, access: Partial<KafkaConfig>, partition = 0) {
  const retry = { retries: 0 }
  const timeouts = { connectionTimeout: 60_000, authenticationTimeout: 60_000 }
  const kafka = new Kafka({ brokers, retry, logLevel: logLevel.NOTHING, ...timeouts, ...access })
  const createPartitioner = Partitioners.DefaultPartitioner
  const producer = kafka.producer({ createPartitioner, retry, allowAutoTopicCreation: false })
  try {
    await producer.connect()
    const sent = await producer.send({ topic: 't', messages: [{ value: 'v', partition }] })
    assert.equal(sent[0]?.partition, partition)
  } finally {
    await producer.disconnect()
  }
}

function warningsOf(options: TestClusterOptions): string {
  const warnings: string[] = []
  nodeSettings(options, { id: 1, port: options.port ?? 40_000 }, (one) => warnings.push(one))
  return warnings.join('\n')
}

describe('testing/options', () => {
  it('has its topics, users and TLS when it resolves', async () => {
    const alice = { username: 'alice', password: 'a,b]="c' }
    await using cluster = await startCluster({
      topics: [{ name: 't', partitions: 3 }],
      users: { alice: alice.password },
      tls: true,
      settings: { 'authorizer.class.name': AUTHORIZER, 'super.users': 'User:alice' },
    })
    const ssl = { ca: cluster.ca }
    const sasl = { mechanism: 'plain', ...alice } as const
    // KafkaJS caches the password in the object that it is given.
    await send(cluster, { ssl, sasl: { ...sasl } }, 2)
    await send(cluster, { ssl, sasl: { mechanism: 'scram-sha-256', ...alice } }, 1)
    await assert.rejects(send(cluster, { ssl, sasl: { ...sasl, password: 'wrong' } }), /SASL/)
    await assert.rejects(send(cluster, { ssl: true, sasl }), /certificate/)
    await assert.rejects(send(cluster, { ssl }))
  })

  it('waits for sasl.first.users, and serves a named listener on its port', async () => {
    const port = await freePort()
    const settings = {
      listeners: `CLIENTS://localhost:${port},CONTROLLER://kafka:29093`,
      'controller.quorum.voters': '1@kafka:29093',
      'listener.security.protocol.map': 'CLIENTS:SASL_PLAINTEXT',
      'sasl.enabled.mechanisms': 'PLAIN',
      'sasl.first.users': 'SCRAM-SHA-512=[name=bob,password=secret,iterations=16384]',
    }
    await using cluster = await startCluster({ nodes: 1, port, settings, topics: ['t'] })
    assert.equal(cluster.bootstrap, `127.0.0.1:${port}`)
    await send(cluster, { sasl: { mechanism: 'plain', username: 'bob', password: 'secret' } })
    await assert.rejects(startCluster({ nodes: 1, port }), /port is in use/)
  })

  it('warns about each setting that it cannot apply', () => {
    for (const [name, value] of Object.entries({
      listeners: 'PLAINTEXT://:29092',
      'advertised.listeners': 'PLAINTEXT://kafka:9092',
      'http.address': '127.0.0.1:9644',
      'schema.registry.address': '127.0.0.1:8081',
      'listener.name.ssl.ssl.client.auth': 'required',
      'node.id': '1',
    })) {
      assert.ok(warningsOf({ settings: { [name]: value } }).includes(name), name)
    }
    const address = 'PLAINTEXT://localhost:9092'
    const settings = { listeners: address, 'advertised.listeners': address, 'http.address': '' }
    assert.equal(warningsOf({ nodes: 1, port: 9092, settings }), '')
  })

  it('rejects invalid options', async () => {
    for (const [options, message] of [
      [{ port: '9092' }, /port of startCluster/],
      [{ topics: [{ name: 't', numPartitions: 2 }] }, /did you mean partitions/],
      [{ topics: ['a b'] }, /cannot create topic 'a b'/],
      [{ users: [{ name: 'alice' }] }, /users of startCluster/],
      [{ settings: { listeners: 'SSL://:0' } }, /tls: true/],
    ] as const) {
      await assert.rejects(startCluster({ nodes: 1, ...(options as object) }), message)
    }
  })

  it("starts at the test's date, and does not use its timers", () => {
    const script = `
      const { startCluster } = require('./testing.cjs')
      const { timers } = require('node:test').mock
      const now = Date.now() + 86_400_000
      timers.enable({ now })
      startCluster({ nodes: 1, topics: ['t'], tls: true }).then(async (cluster) => {
        await cluster.nodes[0].kill()
        await cluster.nodes[0].start()
        timers.reset()
        const { Kafka } = require('kafkajs')
        const access = { brokers: cluster.brokers, ssl: { ca: cluster.ca } }
        const producer = new Kafka({ ...access, logLevel: 0, connectionTimeout: 60_000 }).producer()
        await producer.connect()
        await producer.send({ topic: 't', messages: [{ value: 'v', timestamp: now }] })
        await producer.disconnect()
        await cluster.stop()
        console.log('stopped')
      })`
    const cwd = built('node')
    const { stdout, stderr } = spawnSync(process.execPath, ['-e', script], { cwd, timeout: 60_000 })
    assert.equal(String(stdout), 'stopped\n', String(stderr))
  })
})
