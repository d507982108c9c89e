/** The collector, the identity provider and the object store accept requests and never respond. */
import assert from 'node:assert/strict'
import { freePorts } from '../../base/testing/free-ports.ts'
import { skip } from '../../base/testing/skip.ts'
import { until } from '../../base/testing/until.ts'
import { TokenLogin } from '../../http/testing/token-login.ts'
import { connect, string, topic } from '../../libraries/client/client.ts'
import { metric, page } from '../../tools/rig/nodes.ts'
import { sleep } from '../../tools/rig/processes.ts'
import {
  CREDENTIAL_VARIABLES,
  findWeed,
  NO_WEED,
  S3Proxy,
  S3Server,
  storeSettings,
} from '../../tools/rig/s3-server.ts'
import { type GroupOptions, ServerGroup } from '../../tools/rig/server-group.ts'
import {
  authenticate,
  expectRestart,
  expectService,
  httpServer,
  promptly,
  pushMetrics,
  QUIET,
  withTokenListener,
} from './stage.ts'

describe('chaos-tests/hangs: services', function () {
  this.timeout('5m')
  const cleanUps: (() => Promise<void>)[] = []
  afterEach(async () => {
    for (const cleanUp of cleanUps.splice(0).reverse()) await cleanUp()
  })

  async function start(options: Partial<GroupOptions>) {
    const group = await ServerGroup.start({ peer: 'odradek', count: 1, ...options })
    cleanUps.push(() => group.remove())
    return group.nodes[0]!
  }

  it('drops only client metrics while the collector hangs', async () => {
    using collector = await httpServer(() => {})
    const endpoint = `http://127.0.0.1:${collector.port}`
    const node = await start({ properties: { 'telemetry.otlp.endpoint': endpoint } })
    await pushMetrics(node, 80)
    assert.match(await page(node.ports.http, '/metrics'), /"overflowed"\} [1-9]/)
    await expectService(node)
    await expectRestart(node)
  })

  it('delays only tokens without a cached key while the identity provider hangs', async () => {
    const login = new TokenLogin()
    let [keySet, isHung] = ['', false]
    using provider = await httpServer((_, response) => isHung || response.end(keySet))
    const settings = login.settings((keys) => {
      keySet = keys
      return `http://127.0.0.1:${provider.port}`
    })
    const port = (await freePorts(1))[0]!
    const node = await start({
      properties: { ...settings, 'sasl.oauthbearer.jwks.endpoint.refresh.ms': '1000' },
      propertiesOf: (_, ports) => withTokenListener(ports, port),
    })
    await authenticate(login, port)
    isHung = true
    // The first refresh is awaited, because a key may have been withdrawn. It fails after 5 s.
    for (const limitMs of [9000, 4000, 4000, 4000, 4000, 4000]) {
      await sleep(1500) // The next refresh becomes due.
      await promptly('Authenticating', authenticate(login, port), limitMs)
    }
    await expectRestart(node)
    const waiting = Promise.allSettled(Array.from({ length: 100 }, () => authenticate(login, port)))
    await sleep(1000) // The logins wait for the hung provider.
    await expectService(node)
    await expectRestart(node)
    isHung = false
    await waiting
    await authenticate(login, port)
  })

  it('delays only tiered reads and backups while the object store hangs', async function () {
    if (findWeed() === undefined) skip(this, NO_WEED)
    const s3 = await S3Server.start()
    const proxy = await S3Proxy.start(s3)
    cleanUps.push(() => proxy.close().then(() => s3.remove()))
    const properties = storeSettings(proxy.endpoint)
    const node = await start({ properties, environment: CREDENTIAL_VARIABLES })
    await using client = await connect({ brokers: node.bootstrap, ...QUIET })
    const [history, doomed] = [topic('history', { value: string }), 'doomed']
    const configs = { 'remote.storage.enable': 'true', 'local.retention.ms': '500' }
    await client.admin.createTopics([history, doomed], { partitions: 2, configs })
    await client.send(history, { partition: 0, value: 'old'.repeat(100_000) })
    const tieredBytes = () => metric(node.ports.http, 'odradek_tier_size_bytes')
    await until('the record is uploaded', async () => (await tieredBytes()) > 0)
    const localBytes = () => metric(node.ports.http, 'odradek_log_size_bytes')
    await until('the record is only in the tier', async () => (await localBytes()) < 100_000)

    proxy.isHung = true
    const counts = [0, 0]
    // One Fetch request names both partitions, of which only the first needs the store.
    await client.consume(history, { group: 'reader' }, ({ partition }) => counts[partition]!++)
    const backup = client.admin.createBackup().catch(() => {})
    for (let round = 1; round <= 8; round++) {
      await promptly('Writing', client.send(history, { partition: 1, value: 'new' }))
      await until('the local record is read', () => counts[1]! >= round, { timeoutMs: 9000 })
      await promptly('Health', page(node.ports.http, '/api/v1/health'))
      if (round === 2) await promptly('Deleting', client.admin.deleteTopics([doomed]))
      await (round === 5 ? expectRestart(node) : expectService(node))
      await sleep(3000) // The store stays hung for longer than its timeouts.
    }
    assert.equal(counts[0], 0)
    proxy.isHung = false
    await until('the tiered record is read', () => counts[0] === 1)
    await backup
  })
})
