/**
 * Runs the client and stream applications on an Apache Kafka with non-default settings: SASL with
 * short sessions, ACLs, IPv6, LogAppendTime and no automatic topic creation.
 */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { rmSync } from 'node:fs'
import { freePorts } from '../../base/testing/free-ports.ts'
import { PROGRAM } from '../../base/testing/program.ts'
import { skip } from '../../base/testing/skip.ts'
import { until } from '../../base/testing/until.ts'
import { produce } from '../../base/wire/messages/00-produce.ts'
import { metadata } from '../../base/wire/messages/03-metadata.ts'
import { addPartitionsToTxn } from '../../base/wire/messages/24-add-partitions-to-txn.ts'
import { createTopic, readConfigs } from '../../libraries/client/admin/setup.ts'
import { connect } from '../../libraries/client/client.ts'
import { Fetcher } from '../../libraries/client/fetcher.ts'
import { accessOf, clusterOf } from '../../libraries/client/options/access.ts'
import { Producer } from '../../libraries/client/producer.ts'
import { TransactionalProducer } from '../../libraries/client/transactional-producer.ts'
import { queue } from '../../libraries/queue/queue.ts'
import {
  app,
  json,
  type StartOptions,
  string,
  topic,
  tumbling,
} from '../../libraries/streams/app.ts'
import {
  prepareServer,
  type ServerProcess,
  sleep,
  temporaryDirectory,
} from '../../tools/rig/processes.ts'
import { prepareKafkaLibs, run, Unavailable } from '../../tools/rig/toolchains.ts'
import { Client } from './client.ts'
import { KafkaProxy } from './kafka-proxy.ts'

const SESSION_MS = 2000
const WAIT = { timeoutMs: 60_000 }
const SMALL_JVM = ['-Xms128m', '-Xmx256m', '-XX:TieredStopAtLevel=1']

type Ports = Record<'plain' | 'controller' | 'sasl' | 'ipv6' | 'proxied' | 'proxy', number>

function propertiesOf({ plain, controller, sasl, ipv6, proxied, proxy }: Ports) {
  const shared = `PLAINTEXT://127.0.0.1:${plain},SASL://127.0.0.1:${sasl},V6://[::1]:${ipv6}`
  return {
    listeners: `${shared},PROXIED://127.0.0.1:${proxied},CONTROLLER://127.0.0.1:${controller}`,
    'advertised.listeners': `${shared},PROXIED://127.0.0.1:${proxy}`,
    'listener.security.protocol.map':
      'CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,V6:PLAINTEXT,PROXIED:PLAINTEXT,SASL:SASL_PLAINTEXT',
    'listener.name.sasl.sasl.enabled.mechanisms': 'SCRAM-SHA-512',
    'listener.name.sasl.scram-sha-512.sasl.jaas.config':
      'org.apache.kafka.common.security.scram.ScramLoginModule required;',
    'connections.max.reauth.ms': `${SESSION_MS}`,
    'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'super.users': 'User:ANONYMOUS',
    'auto.create.topics.enable': 'false',
    'log.message.timestamp.type': 'LogAppendTime',
    'log.message.timestamp.before.max.ms': '60000',
    'log.retention.bytes': '100000000',
    'group.initial.rebalance.delay.ms': '0',
    'share.coordinator.state.topic.num.partitions': '1',
    'offsets.topic.num.partitions': '1',
    'transaction.state.log.num.partitions': '1',
  }
}

const numbers = (name: string) => topic(name, { key: string, value: json<number>() })

/** Writes the running sum of each key in NAME-in to NAME-out. */
const summer = (name: string) =>
  app(name, (t) => {
    t.each('sums', numbers(`${name}-in`), { state: json<number>() }, (n, { key, state, send }) => {
      state.set((state.get() ?? 0) + n)
      send(numbers(`${name}-out`), key, state.get()!)
    })
  })

let server: ServerProcess
let ports: Ports
let client: Client
let proxy: KafkaProxy
let state: string

async function odradek(command: string): Promise<string> {
  const args = [PROGRAM, ...command.split(' '), '-b', server.bootstrap]
  const { code, stdout, stderr } = await run(process.execPath, args)
  assert.equal(code, 0, stderr)
  return stdout
}

const optionsFor = (port: number): StartOptions => {
  return { brokers: `127.0.0.1:${port}`, state, log: () => {} }
}

/** Creates the input and output topics of `summer`. */
async function makeTopics(name: string): Promise<void> {
  await Promise.all([client.make(`${name}-in`), client.make(`${name}-out`)])
}

/** Creates a user with only the ACLs that the manual lists as required for an application. */
async function userFor(name: string): Promise<StartOptions> {
  const password = (await odradek(`user add ${name}`)).trim()
  await odradek(`acl allow read write describe-configs --user ${name} --topic ${name}- --prefix`)
  await odradek(`acl allow read --user ${name} --group ${name}`)
  await odradek(`acl allow write --user ${name} --transactional-id ${name}- --prefix`)
  return { ...optionsFor(ports.sasl), sasl: { user: name, password } }
}

const sums = async (name: string, count: number) => {
  return (await client.read(`${name}-out`, count)).map(([, sum]) => sum)
}

describe('the client and streams on Apache Kafka with non-default settings', function () {
  this.timeout('5m')

  before(async function () {
    const kafkaLibs = await prepareKafkaLibs().catch((error) => {
      if (!(error instanceof Unavailable)) throw error
      return skip(this, error.message)
    })
    const names = ['plain', 'controller', 'sasl', 'ipv6', 'proxied', 'proxy']
    ports = Object.fromEntries((await freePorts(6)).map((port, i) => [names[i], port]))
    server = await prepareServer({
      peer: 'kafka',
      kafkaLibs,
      ports: { kafka: ports.plain, controller: ports.controller, http: 0 },
      properties: propertiesOf(ports),
      runtimeArguments: SMALL_JVM,
      readyTimeoutMs: 180_000,
    })
    proxy = new KafkaProxy(ports.proxy, ports.proxied)
    state = temporaryDirectory('state')
    client = new Client([server.bootstrap])
    await server.start()
  })
  afterEach(() => {
    proxy.newestVersions.clear()
    proxy.onRequest = undefined
  })
  after(async () => {
    if (server === undefined) return
    await Promise.all([client.close(), proxy.close(), server.kill()])
    await server.remove()
    rmSync(state, { recursive: true })
  })

  describe('connections', connectionTests)
  describe('internal topics', topicTests)
  describe('local state', stateTests)
  describe('requests', requestTests)
})

function connectionTests(): void {
  it('re-authenticates under load without losing the connection', async () => {
    const cluster = clusterOf(accessOf('test', await userFor('busy')))
    try {
      const connection = await cluster.any()
      const untilMs = Date.now() + 3 * SESSION_MS
      const body = { topics: [], allowAutoTopicCreation: false }
      const load = async () => {
        while (Date.now() < untilMs) {
          await connection.request(metadata, body, 10_000)
          await sleep(2) // This sets the pace of the load.
        }
      }
      await Promise.all([load(), load(), load()])
      assert.ok(connection.isOpen)
    } finally {
      await cluster.close()
    }
  })

  it('runs through several SASL sessions, and stops when its password is revoked', async () => {
    const options = await userFor('auth')
    await odradek('acl allow create --user auth --topic auth- --prefix')
    await makeTopics('auth')
    await using running = await summer('auth').start(options)
    for (let i = 0; i < 60; i++) await client.send('auth-in', [['a', 1]]).then(() => sleep(100))
    assert.deepEqual(
      await sums('auth', 60),
      Array.from({ length: 60 }, (_, i) => i + 1),
    )
    const stopped = assert.rejects(running.finished, /authentication as auth failed/)
    await odradek('user add auth')
    const startMs = Date.now()
    await stopped
    assert.ok(Date.now() - startMs < 30_000)
    await assert.rejects(summer('auth').start(options), /authentication as auth failed/)
  })

  it('connects over IPv6, after a bootstrap address that refuses the connection', async () => {
    await makeTopics('six')
    const [closed] = await freePorts(1)
    const brokers = `127.0.0.1:${closed},[::1]:${ports.ipv6}`
    await using _ = await summer('six').start({ ...optionsFor(0), brokers })
    await client.send('six-in', [['a', 2]])
    assert.deepEqual(await sums('six', 1), [2])
  })

  it('waits for a broker that is still starting', async () => {
    await makeTopics('early')
    await server.stop()
    const options = { ...optionsFor(ports.plain), connectTimeout: '3m' } as const
    const [running] = await Promise.all([summer('early').start(options), server.start()])
    await using _ = running
    await client.send('early-in', [['a', 2]])
    assert.deepEqual(await sums('early', 1), [2])
  })
}

function topicTests(): void {
  it('keeps event time through a repartition topic', async () => {
    const configs = {
      'message.timestamp.type': 'CreateTime',
      'message.timestamp.before.max.ms': '9999999',
    }
    await createTopic(client.cluster, 'time-in', 1, configs)
    const startMs = Math.floor(Date.now() / 60_000) * 60_000 - 3_600_000
    const records = [0, 1, 2].map((minute) => {
      const timestampMs = startMs + minute * 60_000
      return { key: Buffer.from('a'), value: Buffer.from('1'), timestampMs }
    })
    await new Producer(client.cluster).send('time-in', records)
    const counter = app('time', (t) => ({
      counts: t
        .stream(numbers('time-in'))
        .keyBy('by-value', String, string)
        .window(tumbling('1m', { grace: '10m' }))
        .count('counts'),
    }))
    await using running = await counter.start(optionsFor(ports.plain))
    const count = (atMs: number) => running.stores.counts.get('1', atMs)
    await until(
      'the last window has a record',
      async () => (await count(startMs + 120_000)) === 1,
      WAIT,
    )
    assert.deepEqual([await count(startMs), await count(startMs + 60_000)], [1, 1])
  })

  it('overrides what an existing topic inherits, and rejects a wrong value', async () => {
    await makeTopics('old')
    await client.make('old-sums-changelog')
    await client.cluster.leaders('old-sums-changelog')
    await (await summer('old').start(optionsFor(ports.plain))).close()
    const found = await readConfigs(client.cluster, { topic: 'old-sums-changelog' })
    const settings = ['message.timestamp.type', 'cleanup.policy', 'retention.bytes']
    assert.deepEqual(
      settings.map((name) => found.get(name)?.value),
      ['CreateTime', 'compact', '-1'],
    )
    await odradek('topic alter old-sums-changelog --config message.timestamp.type=LogAppendTime')
    await assert.rejects(summer('old').start(optionsFor(ports.plain)), /=LogAppendTime/)
  })

  it('needs no Create ACL once the commands in its errors have been run', async () => {
    const options = await userFor('least')
    await makeTopics('least')
    for (const store of ['sums', '__offsets', '__topology']) {
      const error = await summer('least')
        .start(options)
        .then(() => assert.fail('started'), String)
      assert.match(error, new RegExp(`topic create least-${store}-changelog`))
      await odradek(/npx odradek (topic create .*)$/.exec(error)![1]!)
    }
    await using _ = await summer('least').start(options)
    await client.send('least-in', [['a', 2]])
    assert.deepEqual(await sums('least', 1), [2])
  })
}

function stateTests(): void {
  it('does not trust local state after a reset when the broker has no topic IDs', async () => {
    proxy.newestVersions.set(metadata.key, 9)
    await makeTopics('reset')
    const process = async (directory: string, value: number, count: number) => {
      const options = { ...optionsFor(ports.proxy), state: `${state}/${directory}` }
      await using _ = await summer('reset').start(options)
      await client.send('reset-in', [['a', value]])
      return (await sums('reset', count)).at(-1)
    }
    assert.equal(await process('here', 1000, 1), 1000)
    await odradek('streams reset reset --yes')
    await client.remove('reset-in')
    await until('the topic is recreated', () => createTopic(client.cluster, 'reset-in', 1, {}))
    // Another machine writes a new changelog that is as long as the old one.
    assert.equal(await process('there', 1, 2), 1)
    assert.equal(await process('here', 1, 3), 2)
  })
}

function requestTests(): void {
  it('writes to 100 partitions in a transaction with two requests', async () => {
    await client.make('wide', 100)
    await client.send(
      'wide',
      Array.from({ length: 2000 }, (_, i) => [`${i}`, 0]),
    )
    const cluster = clusterOf(accessOf('test', optionsFor(ports.proxy)))
    try {
      const producer = new TransactionalProducer(cluster, { transactionalId: 'wide' })
      await producer.open()
      proxy.counts.clear()
      producer.begin()
      const value = Buffer.from('1')
      await producer.send(
        'wide',
        Array.from({ length: 100 }, (_, partition) => ({ partition, value })),
      )
      await producer.commit()
    } finally {
      await cluster.close()
    }
    const counts = [addPartitionsToTxn, produce].map(({ key }) => proxy.counts.get(key))
    assert.deepEqual(counts, [1, 1])
    const written = await client.read('wide', 2100)
    assert.equal(written.length, 2100)
  })

  it('retries a transaction after TRANSACTION_ABORTABLE', async () => {
    await Promise.all([makeTopics('abort'), client.make('abort-not')])
    let isDiverted = false
    // Kafka responds with this error to records for a partition that is not in the transaction.
    proxy.onRequest = (apiKey, frame) => {
      const at = frame.indexOf('abort-out')
      if (apiKey !== addPartitionsToTxn.key || isDiverted || at === -1) return
      frame.write('abort-not', at)
      isDiverted = true
    }
    await using running = await summer('abort').start(optionsFor(ports.proxy))
    await client.send('abort-in', [
      ['a', 1],
      ['a', 1],
    ])
    assert.deepEqual(await Promise.race([sums('abort', 2), running.finished]), [1, 2])
    assert.ok(isDiverted)
  })

  it('waits without an error while a quota throttles its fetches', async () => {
    await makeTopics('quota')
    await odradek('quota set consumer_byte_rate=20000 --client-id quota')
    const producer = new Producer(client.cluster)
    const record = { key: Buffer.from('a'), value: Buffer.from('1'.padEnd(20_000)), partition: 0 }
    for (let i = 0; i < 20; i++) await producer.send('quota-in', [record])
    const cluster = clusterOf(accessOf('quota', optionsFor(ports.plain)))
    const failures: unknown[] = []
    const onFailure = (_: string, __: number, error: unknown) => failures.push(error)
    try {
      const consumer = new Fetcher(cluster, { startAt: 'earliest', onFailure })
      await consumer.assign([{ topic: 'quota-in', partition: 0 }])
      for (let count = 0; count < 20;) count += (await consumer.poll()).length
    } finally {
      await cluster.close()
    }
    assert.deepEqual(failures, [])
    await using running = await summer('quota').start(optionsFor(ports.plain))
    assert.equal((await Promise.race([sums('quota', 20), running.finished]))?.at(-1), 20)
  })

  // Kafka allows a burst of ten seconds, which these 320 kB exceed by six seconds.
  const RATES = 'producer_byte_rate=20000 consumer_byte_rate=20000'
  const ids = Array.from({ length: 20 }, (_, id) => id)
  const large = (id: number) => ({ id, text: randomBytes(12_000).toString('base64') })
  const codec = json<ReturnType<typeof large>>()

  it('writes and consumes each record once and in order under a quota', async () => {
    await client.make('paced', 1)
    await odradek(`quota set ${RATES} --client-id paced`)
    const paced = topic('paced', { key: string, value: codec })
    await using own = await connect({ brokers: server.bootstrap, clientId: 'paced', log: () => {} })
    const startMs = Date.now()
    for (const id of ids) await own.send(paced, { key: 'a', value: large(id) })
    assert.ok(Date.now() - startMs > 3000, 'the producer was throttled')
    const seen: number[] = []
    await own.consume(paced, { group: 'paced' }, ({ value }) => void seen.push(value!.id))
    await until('all records are handled', () => seen.length >= ids.length, WAIT)
    assert.deepEqual(seen, ids)
  })

  it('adds and runs each job once under a quota', async () => {
    await odradek(`quota set ${RATES} --client-id jobs`)
    await using own = await connect({ brokers: server.bootstrap, clientId: 'jobs', log: () => {} })
    await using jobs = queue('jobs', codec, own)
    const startMs = Date.now()
    for (const id of ids) await jobs.add(large(id))
    assert.ok(Date.now() - startMs > 3000, 'the producer was throttled')
    // Kafka drops the jobs of a throttled fetch, and delivers them when their locks have expired.
    const runs: number[] = []
    await jobs.work({ concurrency: 4, lockDuration: '15s' }, ({ id }) => void runs.push(id))
    await until('all jobs have run', () => runs.length >= ids.length, WAIT)
    assert.deepEqual(
      runs.sort((a, b) => a - b),
      ids,
    )
  })

  it('serves a partition while another has a backlog', async () => {
    await client.make('skewed', 2)
    const producer = new Producer(client.cluster)
    const value = Buffer.alloc(50_000)
    for (let i = 0; i < 20; i++) await producer.send('skewed', [{ partition: 0, value }])
    await producer.send('skewed', [{ partition: 1, value }])
    const consumer = new Fetcher(client.cluster, { startAt: 'earliest', pollBytes: 60_000 })
    await consumer.assign([0, 1].map((partition) => ({ topic: 'skewed', partition })))
    const polled = [...(await consumer.poll()), ...(await consumer.poll())]
    assert.deepEqual(
      polled.map(({ partition }) => partition),
      [0, 1],
    )
  })
}
