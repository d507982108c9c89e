/**
 * Secures a running plaintext cluster one node at a time, following docs/operate/security.md.
 * Clients keep producing: no send may fail, and every record must appear exactly once.
 */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect } from 'node:net'
import { connect as connectByTls } from 'node:tls'
import type { Network } from '../../base/network.ts'
import { realClock } from '../../base/real/clock.ts'
import { RealNetwork, realNetwork } from '../../base/real/network.ts'
import { realRandom } from '../../base/real/random.ts'
import { freePorts } from '../../base/testing/free-ports.ts'
import { until } from '../../base/testing/until.ts'
import { createTopics } from '../../base/wire/messages/19-create-topics.ts'
import { Cluster } from '../../libraries/client/cluster.ts'
import type { PasswordLogin } from '../../libraries/client/connection.ts'
import { Fetcher } from '../../libraries/client/fetcher.ts'
import { splitAddress } from '../../libraries/client/nodes.ts'
import { Producer } from '../../libraries/client/producer.ts'
import { TestAuthority } from '../../proto/testing/certificates.ts'
import { acceptsPlainPeer } from '../../tools/rig/nodes.ts'
import { NumberedWriter } from '../../tools/rig/numbered-writer.ts'
import { sleep } from '../../tools/rig/processes.ts'
import { ServerGroup } from '../../tools/rig/server-group.ts'

const NODES = 3
const TOPIC = 'going-on'
const PARTITIONS = 3
const PAUSE_MS = 20
const LIMIT_MS = 120_000
const LOGIN: PasswordLogin = {
  mechanism: 'SCRAM-SHA-512',
  user: 'alice',
  password: 'of-alice',
  random: realRandom,
}

/** Each send results in the value that it wrote. */
function startWriter(name: string, cluster: Cluster): NumberedWriter<string> {
  const producer = new Producer(cluster, { deliveryTimeoutMs: LIMIT_MS })
  const send = async (number: number) => {
    const value = `${name} ${number}`
    await producer.send(TOPIC, [{ value: Buffer.from(value) }])
    return value
  }
  return new NumberedWriter(send, () => sleep(PAUSE_MS))
}

/** Applies the steps of docs/operate/security.md to the nodes. */
class Operator {
  readonly authority = new TestAuthority()
  readonly group: ServerGroup
  readonly secured: readonly string[]
  readonly #clusterId: string

  constructor(group: ServerGroup, deps: { ports: readonly number[]; clusterId: string }) {
    this.group = group
    this.secured = deps.ports.map((port) => `127.0.0.1:${port}`)
    this.#clusterId = deps.clusterId
  }

  /** Adds a SASL_SSL listener next to the plaintext one. */
  async secure(k: number): Promise<void> {
    const { own, authority: trusted } = this.authority.make(this.#clusterId, k + 1)
    const plain = `PLAINTEXT://127.0.0.1:${this.group.nodes[k]!.ports.kafka},`
    await this.#restart(k, {
      ...this.#listenersOf(k, plain),
      'cluster.id': this.#clusterId,
      'listener.security.protocol.map': 'PLAINTEXT:PLAINTEXT,SASL_SSL:SASL_SSL,CONTROLLER:SSL',
      'ssl.links.optional': 'true',
      'super.users': `User:${LOGIN.user}`,
      'ssl.keystore.location': own,
      'ssl.truststore.location': trusted,
      'sasl.enabled.mechanisms': LOGIN.mechanism,
      'sasl.first.users': `${LOGIN.mechanism}=[name=${LOGIN.user},password=${LOGIN.password}]`,
    })
  }

  /** Removes the plaintext listener and requires TLS between nodes. */
  async finish(k: number): Promise<void> {
    const gone = { 'ssl.links.optional': undefined, 'sasl.first.users': undefined }
    await this.#restart(k, { ...this.#listenersOf(k, ''), ...gone })
  }

  /** Replaces the node's certificate and waits until it is served to clients. */
  async renew(k: number): Promise<void> {
    const before = await serialAt(this.secured[k]!)
    this.authority.make(this.#clusterId, k + 1)
    await until(
      'the new certificate is served',
      async () => (await serialAt(this.secured[k]!)) !== before,
    )
  }

  network(): RealNetwork {
    const { authorities } = this.authority.certificates(this.#clusterId, 1)
    return new RealNetwork({ trust: { authorities, checksHost: false } })
  }

  async end(): Promise<void> {
    await this.group.remove()
    this.authority.remove()
  }

  #listenersOf(k: number, plain: string): Record<string, string> {
    const clients = `${plain}SASL_SSL://${this.secured[k]}`
    const controller = `CONTROLLER://127.0.0.1:${this.group.nodes[k]!.ports.controller}`
    return { listeners: `${clients},${controller}`, 'advertised.listeners': clients }
  }

  async #restart(k: number, change: Record<string, string | undefined>): Promise<void> {
    const node = this.group.nodes[k]!
    const properties = { ...node.options.properties, ...change }
    const given = Object.entries(properties).filter(([, value]) => value !== undefined)
    node.options.properties = Object.fromEntries(given) as Record<string, string>
    await node.stop()
    await node.start()
  }
}

describe('operations/securing', function () {
  this.timeout(10 * LIMIT_MS)

  it('enables TLS and SASL and renews certificates without a failed request', async () => {
    const group = await ServerGroup.start({ peer: 'odradek', count: NODES })
    const clusterId = await clusterIdOf(group.nodes[0]!.ports.http)
    const operator = new Operator(group, { ports: await freePorts(NODES), clusterId })
    const { secured } = operator
    try {
      const plainly = clusterAt(group.bootstrap.split(','), realNetwork)
      await makeTopic(plainly)
      const plain = startWriter('plain', plainly)
      for (let k = 0; k < NODES; k++) await operator.secure(k)
      const tls = operator.network()
      const securely = clusterAt(secured, tls, LOGIN)
      const login = startWriter('login', securely)
      await login.untilMore(11)
      await plain.stop().finally(() => plainly.close())
      for (let k = 0; k < NODES; k++) await operator.finish(k)
      await Promise.all(secured.map((_, k) => operator.renew(k)))
      await login.untilMore(11)
      await login.stop().finally(() => securely.close())

      const reader = clusterAt(secured, tls, LOGIN)
      const written = [...plain.acknowledged, ...login.acknowledged]
      assert.deepEqual((await read(reader, written.length)).sort(), written.sort())
      await reader.close()
      for (const { ports } of group.nodes) {
        assert.equal(await isOpen(ports.kafka), false, 'the plaintext listener is still open')
        assert.equal(
          await acceptsPlainPeer('127.0.0.1', ports.controller),
          false,
          'the controller accepts plaintext',
        )
      }
    } finally {
      await operator.end()
    }
  })
})

async function makeTopic(cluster: Cluster): Promise<void> {
  const topic = { name: TOPIC, numPartitions: PARTITIONS, replicationFactor: NODES }
  const request = { timeoutMs: LIMIT_MS, validateOnly: false }
  const topics = [{ ...topic, assignments: [], configs: [] }]
  await cluster.request(undefined, createTopics, { topics, ...request })
}

const clusterAt = (bootstrap: readonly string[], network: Network, login?: PasswordLogin) =>
  new Cluster(
    { network, clock: realClock },
    { bootstrap, clientId: 'securing', timeoutMs: 20_000, login },
  )

async function clusterIdOf(http: number): Promise<string> {
  const response = await fetch(`http://127.0.0.1:${http}/api/v1/cluster`)
  return ((await response.json()) as { clusterId: string }).clusterId
}

async function read(cluster: Cluster, count: number): Promise<string[]> {
  const consumer = new Fetcher(cluster, { startAt: 'earliest' })
  const partitions = Array.from({ length: PARTITIONS }, (_, partition) => partition)
  await consumer.assign(partitions.map((partition) => ({ topic: TOPIC, partition })))
  const values: string[] = []
  const untilMs = performance.now() + LIMIT_MS
  while (values.length < count && performance.now() < untilMs) {
    for (const { value } of await consumer.poll()) values.push(Buffer.from(value!).toString())
  }
  return values
}

async function serialAt(address: string): Promise<string> {
  const socket = connectByTls({ ...splitAddress(address), rejectUnauthorized: false })
  await once(socket, 'secureConnect')
  const { serialNumber } = socket.getPeerCertificate()
  socket.destroy()
  return serialNumber
}

function isOpen(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(port, '127.0.0.1', () => resolve(true))
    socket.on('error', () => resolve(false))
    socket.on('connect', () => socket.destroy())
  })
}
