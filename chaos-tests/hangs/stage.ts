/** The clients and checks that the suites of hanging services share. */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import { inTime } from '../../base/clock.ts'
import { realClock } from '../../base/real/clock.ts'
import { realNetwork } from '../../base/real/network.ts'
import { NONE } from '../../base/wire/errors.ts'
import { incrementalAlterConfigs } from '../../base/wire/messages/44-incremental-alter-configs.ts'
import { getTelemetrySubscriptions } from '../../base/wire/messages/71-get-telemetry-subscriptions.ts'
import { pushTelemetry } from '../../base/wire/messages/72-push-telemetry.ts'
import { ZERO_UUID } from '../../base/wire/schema.ts'
import { TOKEN_AUDIENCE, type TokenLogin } from '../../http/testing/token-login.ts'
import { connect, string, topic } from '../../libraries/client/client.ts'
import { BrokerConnection } from '../../libraries/client/connection.ts'
import type { Ports, ServerProcess } from '../../tools/rig/processes.ts'

export const QUIET = { handleSignals: false, log() {} }
/** Less than the 10 s after which a node gives up a request to the store or to the collector. */
const LIMIT_MS = 9000
const CLIENT_METRICS = 16
let topicCount = 0

export const promptly = <T>(what: string, work: Promise<T>, limitMs = LIMIT_MS): Promise<T> =>
  inTime(realClock, limitMs, work, () => new Error(`${what} took more than ${limitMs} ms`))

/** Checks that a new client can create a topic, write and read, and that monitoring responds. */
export async function expectService(node: ServerProcess): Promise<void> {
  const client = await promptly('Connecting', connect({ brokers: node.bootstrap, ...QUIET }))
  const probe = topic(`probe-${topicCount++}`, { value: string })
  const records = [0, 1, 2].map((partition) => ({ partition, value: 'probe' }))
  const read = async () => {
    let count = 0
    for await (const _ of client.read(probe, { until: 'latest' })) count++
    return count
  }
  try {
    await promptly('Creating a topic', client.admin.createTopics([probe], { partitions: 3 }))
    await promptly('Writing', client.send(probe, records))
    assert.equal(await promptly('Reading', read()), records.length)
  } finally {
    await client.close()
  }
  // A node without a login ignores the credentials.
  const headers = { authorization: `Basic ${btoa('metrics:secret')}` }
  for (const path of ['/readyz', '/metrics']) {
    const response = await promptly(
      path,
      fetch(`http://127.0.0.1:${node.ports.http}${path}`, { headers }),
    )
    assert.equal(response.status, 200, await response.text())
  }
}

export async function expectRestart(node: ServerProcess): Promise<void> {
  await promptly('Stopping', node.stop())
  await promptly('Starting', node.start())
  await expectService(node)
}

export async function httpServer(listener: RequestListener) {
  const server = createServer(listener).listen(0, '127.0.0.1')
  await once(server, 'listening')
  return {
    port: (server.address() as AddressInfo).port,
    [Symbol.dispose]: () => server.close().closeAllConnections(),
  }
}

export function connectionTo({ ports }: ServerProcess): Promise<BrokerConnection> {
  const options = { host: '127.0.0.1', port: ports.kafka, clientId: 'hangs', timeoutMs: LIMIT_MS }
  return BrokerConnection.connect({ clock: realClock, network: realNetwork }, options)
}

/** Sets one setting of several resources in one request. */
export async function configure(
  connection: BrokerConnection,
  resourceType: number,
  names: readonly string[],
  setting: { readonly name: string; readonly value: string },
): Promise<void> {
  const configs = [{ ...setting, configOperation: 0 }]
  const resources = names.map((resourceName) => ({ resourceType, resourceName, configs }))
  const request = { resources, validateOnly: false }
  const { responses } = await connection.request(incrementalAlterConfigs, request, LIMIT_MS)
  for (const { errorCode, errorMessage } of responses) {
    assert.equal(errorCode, NONE, String(errorMessage))
  }
}

/** Encodes a Protobuf field of 16 KiB to 2 MiB, whose length takes three bytes. */
function field(number: number, content: Buffer): Buffer {
  const { length } = content
  const header = [number * 8 + 2, length | 0x80, (length >> 7) | 0x80, length >> 14]
  return Buffer.concat([Buffer.from(header), content])
}

/** Pushes 500 kB of metrics for each of `count` new clients. */
export async function pushMetrics(node: ServerProcess, count: number): Promise<void> {
  const metrics = field(1, field(2, field(2, field(1, Buffer.alloc(500_000, 'm')))))
  for (let at = 0; at < count; at++) {
    const connection = await connectionTo(node)
    try {
      if (at === 0)
        await configure(connection, CLIENT_METRICS, ['all'], { name: 'metrics', value: '*' })
      const asked = { clientInstanceId: ZERO_UUID }
      const ids = await connection.request(getTelemetrySubscriptions, asked, LIMIT_MS)
      const push = { ...ids, terminating: false, compressionType: 0, metrics }
      assert.equal((await connection.request(pushTelemetry, push, LIMIT_MS)).errorCode, NONE)
    } finally {
      connection.close()
    }
  }
}

/** Returns the settings for a further listener, which accepts OAuth tokens. */
export function withTokenListener(ports: Ports, port: number): Record<string, string> {
  const ofClients = `PLAINTEXT://127.0.0.1:${ports.kafka},SASL_PLAINTEXT://127.0.0.1:${port}`
  return {
    listeners: `${ofClients},CONTROLLER://127.0.0.1:${ports.controller}`,
    'advertised.listeners': ofClients,
    'listener.security.protocol.map':
      'PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT',
    'sasl.enabled.mechanisms': 'OAUTHBEARER',
    'super.users': 'User:alice;User:ANONYMOUS',
    'sasl.first.users': 'SCRAM-SHA-512=[name=metrics,password=secret,scrape=true]',
  }
}

export async function authenticate(login: TokenLogin, port: number): Promise<void> {
  const sasl = { mechanism: 'OAUTHBEARER', token: login.token(TOKEN_AUDIENCE) } as const
  await using client = await connect({ brokers: `127.0.0.1:${port}`, sasl, ...QUIET })
  await client.admin.listTopics()
}
