import assert from 'node:assert/strict'
import { gzipSync } from 'node:zlib'
import { patternOf } from '../../base/pattern.ts'
import { SimWorld } from '../../base/sim/world.ts'
import * as errors from '../../base/wire/errors.ts'
import { ZERO_UUID } from '../../base/wire/schema.ts'
import type { World } from '../../base/world.ts'
import { apiVersions } from '../../kafka/api/18-api-versions.ts'
import { incrementalAlterConfigs } from '../../kafka/api/44-incremental-alter-configs.ts'
import { getTelemetrySubscriptions } from '../../kafka/api/71-get-telemetry-subscriptions.ts'
import { pushTelemetry } from '../../kafka/api/72-push-telemetry.ts'
import { simNodeSettings } from '../../kafka/config/testing/node-settings.ts'
import { BrokerConnection } from '../../libraries/client/connection.ts'
import { Node } from '../node.ts'

const TIMEOUT_MS = 10_000
const GZIP = 1

/** Encodes a Protobuf field of fewer than 128 bytes. */
function field(number: number, ...parts: (Buffer | string)[]): Buffer {
  const content = Buffer.concat(parts.map((part) => Buffer.from(part)))
  return Buffer.concat([Buffer.from([number * 8 + 2, content.length]), content])
}
const attribute = (key: string, text: string) => field(1, field(1, key), field(2, field(1, text)))
const SCOPE = field(2, field(2, field(1, 'org.apache.kafka.test')))
const METRICS = field(1, field(1, attribute('principal', 'forged'), attribute('rack', 'r')), SCOPE)

type Client = Pick<BrokerConnection, 'request' | 'close'> & { readonly node: Node }

/** The HTTP requests that the nodes have sent. */
const exported: Request[] = []
const fetch: NonNullable<World['fetch']> = async (url, options) => {
  exported.push(new Request(url, options))
  return new Response()
}

/** Starts a simulated node. Closing the client stops the node. */
async function start(settings: Record<string, string>): Promise<Client> {
  const world = new SimWorld(1)
  const own = simNodeSettings(
    { id: 1, host: 'n1' },
    { 'controller.quorum.voters': '1@n1:9093', ...settings },
  )
  const booted = { ...world.host('n1').boot(), fetch }
  const node = await world.complete(Node.start(booted, own, assert.ifError), TIMEOUT_MS)
  const options = { host: 'n1', port: 9092, clientId: 'billing-1', timeoutMs: TIMEOUT_MS }
  const connecting = BrokerConnection.connect(world.host('client').boot(), options)
  const connection = await world.complete(connecting, TIMEOUT_MS)
  return {
    node,
    request: (...request) => world.complete(connection.request(...request), TIMEOUT_MS),
    async close() {
      connection.close()
      await world.complete(node.stop(), 60_000)
    },
  }
}

async function isAdvertised(client: Client): Promise<boolean> {
  const software = { clientSoftwareName: 'test', clientSoftwareVersion: '1' }
  const { apiKeys } = await client.request(apiVersions, software, TIMEOUT_MS)
  return [...apiKeys].some(({ apiKey }) => apiKey === pushTelemetry.key)
}

describe('node/client-metrics', () => {
  let client: Client

  async function configure(resourceName: string, values: Record<string, string>): Promise<number> {
    const configs = Object.entries(values).map(([name, value]) => {
      return { name, value, configOperation: 0 }
    })
    const request = {
      resources: [{ resourceType: 16, resourceName, configs }],
      validateOnly: false,
    }
    const { responses } = await client.request(incrementalAlterConfigs, request, TIMEOUT_MS)
    return [...responses][0]!.errorCode
  }

  const subscribe = (clientInstanceId = ZERO_UUID) =>
    client.request(getTelemetrySubscriptions, { clientInstanceId }, TIMEOUT_MS)

  type Ids = { clientInstanceId: string; subscriptionId: number }
  async function push({ clientInstanceId, subscriptionId }: Ids, changes = {}): Promise<number> {
    const content = { terminating: false, compressionType: GZIP, metrics: gzipSync(METRICS) }
    const request = { clientInstanceId, subscriptionId, ...content, ...changes }
    return (await client.request(pushTelemetry, request, TIMEOUT_MS)).errorCode
  }

  before(async () => {
    await patternOf('') // Loading the library takes real time.
    const endpoint = 'http://a:b@collector:4318'
    const settings = { 'telemetry.otlp.endpoint': endpoint, 'telemetry.max.bytes': '1000' }
    client = await start(settings)
    await configure('one', { metrics: 'a.', 'interval.ms': '60000', match: 'client_id=billing-.*' })
    await configure('two', { metrics: 'b.' })
    await configure('other', { metrics: '*', 'interval.ms': '100', match: 'client_id=billing' })
  })
  after(async () => {
    await client.close()
  })

  it('is advertised only with an endpoint', async () => {
    assert.equal(await isAdvertised(client), true)
    const other = await start({})
    const isOffered = await isAdvertised(other)
    await other.close()
    assert.equal(isOffered, false)
  })

  it("forwards the metrics of matching subscriptions with the client's identity", async () => {
    const subscription = await subscribe()
    assert.deepEqual([...subscription.requestedMetrics], ['a.', 'b.'])
    assert.equal(subscription.pushIntervalMs, 60_000)
    assert.equal(await push(subscription), errors.NONE)
    const request = exported.at(-1)!
    assert.equal(request.url, 'http://collector:4318/v1/metrics')
    assert.equal(request.headers.get('authorization'), 'Basic YTpi')
    const body = Buffer.from(await request.arrayBuffer())
    const added = [attribute('client_id', 'billing-1'), attribute('principal', 'User:ANONYMOUS')]
    for (const part of [SCOPE, attribute('rack', 'r'), ...added]) assert.ok(body.includes(part))
    assert.ok(!body.includes('forged'))
    assert.ok(body.includes(attribute('service.name', 'billing-1')))
    assert.ok(body.includes(attribute('service.instance.id', subscription.clientInstanceId)))
  })

  it('throttles early requests, except for one terminating push', async () => {
    const ids = await subscribe()
    assert.equal(await push(ids), errors.NONE)
    assert.equal(await push(ids), errors.THROTTLING_QUOTA_EXCEEDED)
    const again = await subscribe(ids.clientInstanceId)
    assert.equal(again.errorCode, errors.THROTTLING_QUOTA_EXCEEDED)
    assert.equal(await push(ids, { terminating: true }), errors.NONE)
    assert.equal(await push(ids, { terminating: true }), errors.INVALID_REQUEST)
  })

  it('rejects invalid pushes and subscriptions', async () => {
    const cases: [object, number][] = [
      [{ clientInstanceId: ZERO_UUID }, errors.INVALID_REQUEST],
      [{ compressionType: 9 }, errors.UNSUPPORTED_COMPRESSION_TYPE],
      [{ metrics: gzipSync(Buffer.alloc(1001)) }, errors.TELEMETRY_TOO_LARGE],
      [{ metrics: METRICS }, errors.INVALID_RECORD],
      [{ metrics: gzipSync(METRICS.subarray(0, 20)) }, errors.INVALID_RECORD],
    ]
    for (const [changes, code] of cases) assert.equal(await push(await subscribe(), changes), code)
    const { too_large: tooLarge, corrupt } = client.node.telemetryPushes
    assert.deepEqual([tooLarge, corrupt], [1, 2])
    for (const values of [{ 'interval.ms': '99' }, { match: 'x=y' }, { match: 'client_id=(' }]) {
      assert.equal(await configure('bad', values as never), errors.INVALID_REQUEST)
    }
  })

  it('makes a client fetch a subscription that has changed', async () => {
    const ids = await subscribe()
    await configure('two', { metrics: '*' })
    assert.equal(await push(ids), errors.UNKNOWN_SUBSCRIPTION_ID)
    const changed = await subscribe(ids.clientInstanceId)
    assert.deepEqual([changed.errorCode, ...changed.requestedMetrics], [errors.NONE, '*'])
  })
})
