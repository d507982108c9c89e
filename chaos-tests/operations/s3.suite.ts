/** Tiered storage on real nodes, with a real S3 server behind TLS that fails in several ways. */
import assert from 'node:assert/strict'
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { gunzipSync } from 'node:zlib'
import { skip } from '../../base/testing/skip.ts'
import { until } from '../../base/testing/until.ts'
import { type Client, connect, string, topic } from '../../libraries/client/client.ts'
import { runCommand } from '../../tools/rig/command.ts'
import { metric, page } from '../../tools/rig/nodes.ts'
import { type ServerProcess, sleep, temporaryDirectory } from '../../tools/rig/processes.ts'
import {
  ACCESS_KEY_ID,
  findWeed,
  NO_WEED,
  S3Proxy,
  S3Server,
  SECRET_ACCESS_KEY,
  storeSettings,
} from '../../tools/rig/s3-server.ts'
import { ServerGroup } from '../../tools/rig/server-group.ts'

const history = topic('history', { value: string })
const WRONG_SECRET = 'odradek-wrong-secret'

describe('chaos-tests/operations: S3', function () {
  this.timeout(600_000)
  const written: string[] = []
  let directory: string
  let credentialsFile: string
  let s3: S3Server
  let proxy: S3Proxy
  let group: ServerGroup
  let node: ServerProcess
  let client: Client

  const setSecret = (secret: string) =>
    writeFileSync(
      credentialsFile,
      `[default]\naws_access_key_id=${ACCESS_KEY_ID}\naws_secret_access_key=${secret}\n`,
    )
  const health = () => page(node.ports.http, '/api/v1/health')
  const pending = () => metric(node.ports.http, 'odradek_tier_pending_records')
  const localBytes = () => metric(node.ports.http, 'odradek_log_size_bytes')

  async function write(): Promise<void> {
    const values = Array.from({ length: 200 }, (_, at) => `${written.length + at} `.repeat(1000))
    await client.send(
      history,
      values.map((value) => ({ value })),
    )
    written.push(...values)
  }

  async function expectTieredAndReadable(): Promise<void> {
    await until('all records are tiered', async () => (await pending()) === 0)
    await until('the local records are deleted', async () => (await localBytes()) < 100_000)
    const values: (string | null)[] = []
    for await (const { value } of client.read(history, { until: 'latest' })) values.push(value)
    assert.ok(values.length === written.length && values.every((one, at) => one === written[at]))
  }

  before(async function () {
    if (findWeed() === undefined) skip(this, NO_WEED)
    directory = temporaryDirectory('s3')
    credentialsFile = join(directory, 'credentials')
    setSecret(SECRET_ACCESS_KEY)
    s3 = await S3Server.start()
    proxy = await S3Proxy.start(s3, 'https')
    const properties = {
      ...storeSettings(proxy.endpoint),
      'rsm.config.storage.aws.credentials.file': credentialsFile,
    }
    const environment = { NODE_EXTRA_CA_CERTS: proxy.certificateFile }
    group = await ServerGroup.start({ peer: 'odradek', count: 1, properties, environment })
    node = group.nodes[0]!
    client = await connect({ brokers: group.bootstrap, log: () => {}, handleSignals: false })
    const configs = { 'remote.storage.enable': 'true', 'local.retention.ms': '500' }
    await client.admin.createTopics([history], { partitions: 1, configs })
  })

  after(async () => {
    await client?.close()
    await group?.remove()
    await proxy?.close()
    await s3?.remove()
    if (directory !== undefined) rmSync(directory, { recursive: true })
  })

  it('tiers records over HTTPS, and rejects a certificate that it does not trust', async () => {
    await write()
    await expectTieredAndReadable()
    const doctor = ['doctor', join(node.directory, 'server.properties')]
    const trusted = await runCommand(doctor, { NODE_EXTRA_CA_CERTS: proxy.certificateFile })
    assert.match(trusted.output, /accepts writes/)
    assert.match((await runCommand(doctor)).output, /self.signed certificate/)
  })

  it('loses nothing to a slow store that fails requests and drops responses', async () => {
    Object.assign(proxy, { delayMs: 200, failEvery: 3 })
    await write()
    await expectTieredAndReadable()
    await client.admin.createBackup()
    assert.equal((await client.admin.verifyBackup()).problemCount, 0)
    assert.ok((await metric(node.ports.http, 'odradek_store_errors_total')) > 0)
    Object.assign(proxy, { delayMs: 0, failEvery: 0 })
  })

  it('takes and verifies a backup while the store throttles requests', async () => {
    await write()
    let count = 0
    proxy.throttles = () => count++ % 5 < 2
    await client.admin.createBackup()
    let untilMs: number | undefined
    proxy.throttles = (path) => {
      if (!path.endsWith('.log')) return false
      untilMs ??= performance.now() + 10_000
      return performance.now() < untilMs
    }
    assert.equal((await client.admin.verifyBackup()).problemCount, 0)
    assert.notEqual(untilMs, undefined)
    assert.equal(JSON.parse(await health()).counts['tier-damaged'], 0)
    proxy.throttles = undefined
    await expectTieredAndReadable()
  })

  it('keeps accepting and holding records while the store is killed', async () => {
    // SeaweedFS acknowledges a put before its own metadata is durable.
    await sleep(3000)
    await s3.kill()
    // The forecast counts only the writes after the node has noticed the outage.
    await until('health reports the store', async () => /Nothing is being/.test(await health()))
    await write()
    await until('health has a forecast', async () => /the disks last/.test(await health()))
    assert.equal(await pending(), 200)
    assert.ok((await localBytes()) > 500_000)
    await assert.rejects(client.admin.createBackup(), /Cannot .* bucket logs/)
    await s3.launch()
    await expectTieredAndReadable()
  })

  it('picks up new credentials, and shows none in logs, health or bundles', async () => {
    setSecret(WRONG_SECRET)
    await until('health names the key', async () => /check the secret access/.test(await health()))
    const file = join(directory, 'bundle.tar.gz')
    const settings = join(directory, 'inline.properties')
    writeFileSync(
      settings,
      `rsm.config.storage.aws.access.key.id=${ACCESS_KEY_ID}\n` +
        `rsm.config.storage.aws.secret.access.key=${SECRET_ACCESS_KEY}\n`,
    )
    const sources = ['--http', `127.0.0.1:${node.ports.http}`, '--log', node.logFile]
    await runCommand(['debug', 'bundle', ...sources, '--settings', settings, '--file', file])
    const texts = [gunzipSync(readFileSync(file)), readFileSync(node.logFile), await health()]
    assert.match(String(texts[0]), /check the secret access/)
    for (const secret of [ACCESS_KEY_ID, SECRET_ACCESS_KEY, WRONG_SECRET]) {
      for (const text of texts) assert.ok(!text.includes(secret), `${secret} was shown`)
    }
    setSecret(SECRET_ACCESS_KEY)
    await write()
    await expectTieredAndReadable()
  })
})
