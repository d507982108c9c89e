/** Starts a node from a properties file, and connects to its TLS listeners over real sockets. */

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import net from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import tls from 'node:tls'
import { realClock } from '../../base/real/clock.ts'
import { RealNetwork } from '../../base/real/network.ts'
import { realWorld } from '../../base/real/world.ts'
import { makeAuthority, makeCertificate } from '../../base/security/certificate-maker.ts'
import { SimLogger } from '../../base/sim/logger.ts'
import { describeSockets } from '../../base/testing/network-threads.ts'
import { skipWithout } from '../../base/testing/skip-without.ts'
import { until } from '../../base/testing/until.ts'
import { SASL_AUTHENTICATION_FAILED } from '../../base/wire/errors.ts'
import { saslHandshake } from '../../base/wire/messages/17-sasl-handshake.ts'
import { saslAuthenticate } from '../../base/wire/messages/36-sasl-authenticate.ts'
import { loadSettings } from '../../kafka/config/load.ts'
import type { Settings } from '../../kafka/config/settings.ts'
import { frame } from '../../kafka/server/testing/fixture.ts'
import { Node } from '../../node/node.ts'
import { accessOf } from '../client/client-properties.ts'
import { type Transports, transportsOf } from './transports.ts'

const CLUSTER_ID = 'Zm9vYmFyYmF6cXV4cXV1eA'
const HOST = '127.0.0.1'

type Issuer = { readonly name: string; readonly key: string; readonly certificate: string }

let serial = 0
const common = (name: string) => ({
  name,
  nowMs: realClock.nowMs(),
  days: 90,
  serial: Buffer.of(++serial),
})
const authorityOf = (name: string, parent?: Issuer): Issuer => ({
  name,
  ...makeAuthority(common(name), parent),
})
function issue(issuer: Issuer, uris: readonly string[] = []) {
  const names = { hosts: [], addresses: [Buffer.of(127, 0, 0, 1)], uris }
  const { certificate: cert, key } = makeCertificate({ ...common('test'), names }, issuer)
  return { cert, key }
}

/** Formats PEM as Kafka's documentation shows it in a properties file. */
const inline = (pem: string) => pem.trim().replaceAll('\n', ' \\\n  ')

describeSockets('cli/server/transports', (place) => {
  const root = authorityOf('root')
  const clientCa = authorityOf('clients', root)
  const publicCa = authorityOf('public')
  const nodeCa = authorityOf('nodes', root)
  const sockets: net.Socket[] = []
  let folder: string
  let transports: Transports
  let node: Node | undefined

  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), 'odradek-transports-'))
    mkdirSync(join(folder, 'certificates'))
    const { cert, key } = issue(nodeCa, [`odradek://${CLUSTER_ID}/nodes/1`])
    write('certificates/node-1.pem', key + cert)
    write('certificates/ca.pem', nodeCa.certificate)
  })

  afterEach(async () => {
    for (const socket of sockets.splice(0)) socket.destroy()
    await node?.stop()
    node = undefined
    rmSync(folder, { recursive: true })
  })

  function write(name: string, text: string): string {
    writeFileSync(join(folder, name), text)
    return join(folder, name).replaceAll('\\', '/')
  }

  function settingsOf(text: string, flags: Record<string, string> = {}): Settings {
    const absolute = text.replaceAll(
      '=certificates/',
      `=${folder.replaceAll('\\', '/')}/certificates/`,
    )
    const file = { path: 'server.properties', text: absolute }
    return loadSettings({ file, flags: { ...flags, 'log.dirs': join(folder, 'data') } })
  }

  /** Returns the port of each client listener. */
  async function start(settings: Settings): Promise<number[]> {
    const logger = new SimLogger()
    transports = transportsOf(settings, logger, place())
    const { rpc, network } = transports
    const world = realWorld({ logger, rpc, network })
    node = await Node.start(world, settings, (error) => assert.ifError(error))
    return node.endpoints.map(({ port }) => port)
  }

  /** Starts a node whose one client listener has a certificate of its own. */
  function startWith(protocol: string, more: string): Promise<number[]> {
    const { cert, key } = issue(publicCa)
    return start(
      settingsOf(`node.id=1
cluster.id=${CLUSTER_ID}
listeners=CLIENTS://${HOST}:0,CONTROLLER://${HOST}:0
listener.security.protocol.map=CLIENTS:${protocol},CONTROLLER:SSL
ssl.keystore.location=certificates/node-1.pem
ssl.truststore.location=certificates/ca.pem
listener.name.clients.ssl.keystore.location=${write('tls.crt', cert)}
listener.name.clients.ssl.keystore.key.location=${write('tls.key', key)}
${more}`),
    )
  }

  function track<T extends net.Socket>(socket: T): T {
    sockets.push(socket)
    return socket.on('error', () => {})
  }

  /** Resolves with whether the handshake completes. */
  function shakesHands(port: number, ca = publicCa.certificate): Promise<boolean> {
    return new Promise((resolve) => {
      const socket = track(tls.connect({ host: HOST, port, ca }, () => resolve(true)))
      socket.on('close', () => resolve(false))
    })
  }

  /** Resolves with the error code of a PLAIN authentication, or 'closed'. */
  async function authenticate(port: number, credentials: string, own?: tls.ConnectionOptions) {
    const socket = track(tls.connect({ host: HOST, port, ca: publicCa.certificate, ...own }))
    const ask = (request: Buffer) =>
      new Promise<number | 'closed'>((resolve) => {
        if (socket.destroyed) resolve('closed')
        socket.once('data', (response: Buffer) => resolve(response.readInt16BE(8)))
        socket.once('close', () => resolve('closed'))
        socket.write(request)
      })
    await ask(frame(saslHandshake, 1, 1, { mechanism: 'PLAIN' }))
    return ask(frame(saslAuthenticate, 1, 2, { authBytes: Buffer.from(credentials) }))
  }

  it('names a keystore that is signed with SHA-1, unless Node can present it', function () {
    skipWithout(this, 'openssl')
    const { key } = issue(nodeCa)
    write('weak.key', key)
    write('signer.pem', nodeCa.key + nodeCa.certificate)
    write('names', `subjectAltName=URI:odradek://${CLUSTER_ID}/nodes/1`)
    const openssl = (line: string) =>
      execFileSync('openssl', line.split(' '), { cwd: folder, stdio: 'pipe' })
    openssl('req -new -key weak.key -subj /CN=weak -out request')
    const signed = openssl(
      'x509 -req -in request -sha1 -CA signer.pem -set_serial 1 -extfile names',
    )
    const keystore = `ssl.keystore.location=${write('weak.pem', key + signed)}`
    // Some builds of OpenSSL reject the certificate, and others leave the decision to the peer.
    const check = (open: () => unknown, message: RegExp) => {
      try {
        tls.createSecureContext({ key, cert: signed })
      } catch {
        return assert.throws(open, { name: 'UserError', message })
      }
      assert.doesNotThrow(open)
    }
    const identity = ['node.id=1', `cluster.id=${CLUSTER_ID}`]
    for (const use of [
      'listeners=SSL://:0',
      'http.tls=node',
      'listeners=A://:0,CONTROLLER://:0\nlistener.security.protocol.map=A:PLAINTEXT,CONTROLLER:SSL',
    ]) {
      const lines = [...identity, 'ssl.truststore.location=certificates/ca.pem', keystore, use]
      const open = () => transportsOf(settingsOf(lines.join('\n')), new SimLogger())
      check(open, /weak\.pem.*SHA-1/)
    }
    const client = write('client.properties', `security.protocol=SSL\n${keystore}`)
    check(() => accessOf(client), /SHA-1/)
  })

  it('starts from the sample file in the manual', async () => {
    const page = readFileSync(new URL('../../docs/operate/security.md', import.meta.url), 'utf8')
    const sample = page.split('```').find((block) => block.includes('listeners=SASL_SSL://:9092'))!
    const printed = settingsOf(sample)
    assert.equal(printed.voters.length, 3)
    assert.notEqual(printed.advertisedListeners[0]!.host, '')
    const alone = {
      listeners: `SASL_SSL://${HOST}:0,CONTROLLER://${HOST}:0`,
      'controller.quorum.voters': '',
    }
    const [port] = await start(settingsOf(sample, alone))
    const trust = { authorities: nodeCa.certificate, checksHost: true }
    const ignore = () => ({ onBytes() {}, onDrain() {}, onClose() {} })
    const target = { host: HOST, port: port!, timeoutMs: 10_000 }
    const connection = await new RealNetwork({ trust }).connect(target, ignore)
    connection.destroy()
  })

  it('gives a listener its own stores, client authentication and users', async () => {
    const [port] = await startWith(
      'SASL_SSL',
      `listener.name.clients.ssl.client.auth=required
listener.name.clients.ssl.truststore.certificates=${inline(clientCa.certificate)}
listener.name.clients.sasl.enabled.mechanisms=PLAIN
connection.failed.authentication.delay.ms=0
sasl.first.users=SCRAM-SHA-512=[name=stored,password=secret]
listener.name.clients.plain.sasl.jaas.config=\
org.apache.kafka.common.security.plain.PlainLoginModule required user_app='secret';`,
    )
    const own = issue(clientCa)
    assert.equal(await authenticate(port!, '\0app\0secret', own), 0)
    for (const wrong of ['\0app\0other', '\0stored\0secret', '\0nobody\0', 'admin\0app\0secret']) {
      assert.equal(await authenticate(port!, wrong, own), SASL_AUTHENTICATION_FAILED, wrong)
    }
    // Trusting an intermediate CA does not extend to its parent or its siblings.
    const sibling = issue(nodeCa)
    const withChain = { ...sibling, cert: sibling.cert + nodeCa.certificate + root.certificate }
    for (const other of [undefined, issue(root), withChain]) {
      assert.equal(await authenticate(port!, '\0app\0secret', other), 'closed')
    }
  })

  for (const depth of [0, 1]) {
    it(`reports an expired CA only once a client depends on it, ${depth} CAs below`, async () => {
      const expiredOf = (name: string): Issuer => {
        const nowMs = realClock.nowMs() - 100 * 86_400_000
        return { name, ...makeAuthority({ ...common(name), nowMs }) }
      }
      const [used, unused] = [expiredOf('used'), expiredOf('unused')]
      const trusted = write('trusted.pem', used.certificate + unused.certificate + root.certificate)
      const [port] = await startWith(
        'SSL',
        `ssl.client.auth=required\nlistener.name.clients.ssl.truststore.location=${trusted}`,
      )
      const isExpiredAfter = async (own: tls.ConnectionOptions) => {
        const socket = track(
          tls.connect({ host: HOST, port: port!, ca: publicCa.certificate, ...own }),
        )
        await new Promise((resolve) => socket.resume().on('close', resolve))
        return transports.certificateEndsMs()! < realClock.nowMs()
      }
      const names = { hosts: [], addresses: [], uris: [] }
      const old = makeCertificate({ ...common('old'), nowMs: 1_600_000_000_000, names }, root)
      assert.equal(await isExpiredAfter({ cert: old.certificate, key: old.key }), false)
      const issuer = depth === 0 ? used : authorityOf('team', used)
      const { cert, key } = issue(issuer)
      assert.equal(
        await isExpiredAfter({ cert: cert + issuer.certificate.repeat(depth), key }),
        true,
      )
    })
  }

  it('reads a key and a certificate that are continued over several lines', async () => {
    const { cert, key } = issue(publicCa)
    const [port] = await start(
      settingsOf(`node.id=1
listeners=SSL://${HOST}:0
ssl.keystore.key=${inline(key)}
ssl.keystore.certificate.chain=${inline(cert)}`),
    )
    assert.ok(await shakesHands(port!))
  })

  for (const limit of ['max.connections.per.ip', 'listener.name.clients.max.connections']) {
    it(`applies ${limit} before the TLS handshake`, async () => {
      const [port] = await startWith('SSL', `${limit}=3`)
      assert.ok(await shakesHands(port!))
      const silent = Array.from({ length: 6 }, () => track(net.connect(port!, HOST)).resume())
      const open = () => silent.filter(({ destroyed }) => !destroyed)
      await until('four are closed', () => open().length <= 2, { timeoutMs: 10_000 })
      assert.equal(await shakesHands(port!), false)
      assert.equal(open().length, 2)
      open()[0]!.destroy()
      await until('the slot is free', () => shakesHands(port!), { timeoutMs: 10_000 })
      await node!.stop()
      await until('stopping closes the rest', () => open().length === 0, { timeoutMs: 10_000 })
    })
  }
})
