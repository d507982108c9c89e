/** Runs applications that authenticate with a client certificate or with OAUTHBEARER. */
import assert from 'node:assert/strict'
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createSecureContext } from 'node:tls'
import { pathToFileURL } from 'node:url'
import { realClock } from '../../base/real/clock.ts'
import { realWorld } from '../../base/real/world.ts'
import { makeAuthority, makeCertificate } from '../../base/security/certificate-maker.ts'
import { TestIssuer } from '../../base/security/testing/token-issuer.ts'
import { SimLogger } from '../../base/sim/logger.ts'
import { until } from '../../base/testing/until.ts'
import { metadata } from '../../base/wire/messages/03-metadata.ts'
import { transportsOf } from '../../cli/server/transports.ts'
import { loadSettings } from '../../kafka/config/load.ts'
import { connect, type TlsOptions } from '../../libraries/client/client.ts'
import { accessOf, clusterOf } from '../../libraries/client/options/access.ts'
import { Producer } from '../../libraries/client/producer.ts'
import { isTransient } from '../../libraries/client/retry.ts'
import { app, type StartOptions, string, topic } from '../../libraries/streams/app.ts'
import { Node } from '../../node/node.ts'
import { temporaryDirectory } from '../../tools/rig/processes.ts'

const HOST = '127.0.0.1'

let serial = 0
function common(name: string) {
  return { name, nowMs: realClock.nowMs(), days: 90, serial: Buffer.of(++serial) }
}

function issue(name: string, issuer: { name: string; key: string }) {
  const names = { hosts: [], addresses: [Buffer.of(127, 0, 0, 1)], uris: [] }
  const { certificate: cert, key } = makeCertificate({ ...common(name), names }, issuer)
  return { cert, key }
}

const counterOf = (name: string) =>
  app(name, (t) => ({
    counts: t.stream(topic(name, { key: string, value: string })).count('counts'),
  }))

describe('chaos-tests/streams: client certificates and OAUTHBEARER', () => {
  const authority = { name: 'ours', ...makeAuthority(common('ours')) }
  const ca = authority.certificate
  const provider = new TestIssuer()
  const tokenFor = (aud: string) => provider.token({ iss: 'issuer', aud }, realClock.nowMs())
  let directory: string
  let node: Node
  let mutualTls: string
  let oauth: string

  function write(name: string, text: string): string {
    writeFileSync(join(directory, name), text)
    return join(directory, name)
  }

  before(async () => {
    directory = temporaryDirectory('authentication')
    const keys = write('keys.json', provider.keySet)
    const { cert, key } = issue('node', authority)
    const flags = {
      'node.id': '1',
      'log.dirs': join(directory, 'data'),
      listeners: `SSL://${HOST}:0,SASL_SSL://${HOST}:0,CONTROLLER://${HOST}:0`,
      'listener.security.protocol.map': 'SSL:SSL,SASL_SSL:SASL_SSL,CONTROLLER:PLAINTEXT',
      'ssl.keystore.location': write('node.pem', key + cert),
      'ssl.truststore.location': write('ca.pem', ca),
      'listener.name.ssl.ssl.client.auth': 'required',
      'sasl.enabled.mechanisms': 'OAUTHBEARER',
      'sasl.oauthbearer.expected.issuer': 'issuer',
      'sasl.oauthbearer.expected.audience': 'kafka',
      'sasl.oauthbearer.jwks.endpoint.url': pathToFileURL(keys).href,
      'super.users': 'User:alice;User:CN=alice,O=Odradek',
      'connections.max.reauth.ms': '3000',
      'offsets.topic.num.partitions': '1',
      'transaction.state.log.num.partitions': '1',
    }
    const settings = loadSettings({ flags, profile: 'test' })
    const logger = new SimLogger()
    const { rpc, network } = transportsOf(settings, logger)
    const world = realWorld({ logger, rpc, network: network! })
    node = await Node.start(world, settings, (error) => assert.ifError(error))
    const [first, second] = node.endpoints
    mutualTls = `${HOST}:${first!.port}`
    oauth = `${HOST}:${second!.port}`
  })

  after(async () => {
    await node.stop()
    rmSync(directory, { recursive: true, force: true })
  })

  async function countsRecords(name: string, options: StartOptions): Promise<void> {
    const cluster = clusterOf(accessOf('test', options))
    const click = { key: Buffer.from('ann'), value: Buffer.from('/home') }
    await new Producer(cluster).send(name, [click, click]).finally(() => cluster.close())
    const state = join(directory, 'state')
    await using running = await counterOf(name).start({ ...options, state, log: () => {} })
    for await (const { value } of running.stores.counts.watch()) if (value === 2) break
    assert.equal(await running.stores.counts.get('ann'), 2)
  }

  const refuses = (options: StartOptions, message: RegExp) =>
    assert.rejects(counterOf('refused').start(options), { name: 'UserError', message })

  it('processes records with a client certificate', async () => {
    await countsRecords('tls', { brokers: mutualTls, tls: { ca, ...issue('alice', authority) } })
  })

  it("takes Node's TLS options, also for a certificate that names another host", async () => {
    const tls = { ca: [ca], ...issue('alice', authority), servername: 'other.example' }
    const reach = async (more: TlsOptions) => {
      const options = { brokers: mutualTls, tls: { ...tls, ...more } }
      await (await connect({ ...options, connectTimeout: '5s', log() {} })).close()
    }
    await assert.rejects(reach({}), { code: 'tls', message: /servername/ })
    await assert.rejects(reach({ checkServerIdentity: () => new Error('no') }), { code: 'tls' })
    await assert.rejects(reach({ ciphers: 'none' }), { code: 'invalid' })
    await reach({ rejectUnauthorized: false, minVersion: 'TLSv1.3' })
    const { cert, key } = tls
    await reach({ servername: '', ca: new TextEncoder().encode(ca), key: [{ pem: key }] })
    await reach({ servername: '', secureContext: createSecureContext({ ca, cert, key }) })
    const checkServerIdentity = () => undefined
    await countsRecords('named', { brokers: mutualTls, tls: { ...tls, checkServerIdentity } })
  })

  it('processes records with a token from a file', async () => {
    const tokenFile = write('token', tokenFor('kafka'))
    const login = { mechanism: 'OAUTHBEARER', tokenFile } as const
    await countsRecords('oauth', { brokers: oauth, tls: { ca }, sasl: login })
  })

  it('processes records with a token function and SASL extensions', async () => {
    const extensions = { logicalCluster: 'one' }
    const sasl = {
      mechanism: 'OAUTHBEARER',
      token: async () => tokenFor('kafka'),
      extensions,
    } as const
    await countsRecords('function', { brokers: oauth, tls: { ca }, sasl })
  })

  it('treats a rejected re-authentication as temporary', async () => {
    let sessions = 0
    const token = () =>
      provider.token(
        { iss: 'issuer', aud: 'kafka', sub: `session-${sessions++}` },
        realClock.nowMs(),
      )
    const cluster = clusterOf(
      accessOf('test', { brokers: oauth, tls: { ca }, sasl: { mechanism: 'OAUTHBEARER', token } }),
    )
    try {
      const connection = await cluster.any()
      await until('the broker rejects the new principal', () => !connection.isOpen)
      await assert.rejects(connection.request(metadata, { topics: [] }, 1000), isTransient)
      assert.equal((await cluster.metadata([])).brokers.length, 1)
    } finally {
      await cluster.close()
    }
  })

  it('reports a missing or untrusted certificate', async () => {
    const stranger = issue('alice', { name: 'other', ...makeAuthority(common('other')) })
    await refuses({ brokers: mutualTls, tls: { ca } }, /client certificate/)
    await refuses({ brokers: mutualTls, tls: { ca, ...stranger } }, /client certificate/)
  })

  it('reports a token for another audience', async () => {
    const login = { mechanism: 'OAUTHBEARER', token: tokenFor('shop') } as const
    await refuses({ brokers: oauth, tls: { ca }, sasl: login }, /token/)
  })
})
