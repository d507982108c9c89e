import assert from 'node:assert/strict'
import net from 'node:net'
import tls from 'node:tls'
import type { ListenOptions, Network } from '../network.ts'
import { realClock } from '../real/clock.ts'
import { RealNetwork } from '../real/network.ts'
import { localSockets, type Sockets } from '../real/sockets.ts'
import { TlsListeners } from '../real/tls.ts'
import { realDriver } from '../testing/driver.ts'
import { networkSuite } from '../testing/network-suite.ts'
import { describeSockets } from '../testing/network-threads.ts'
import { skip } from '../testing/skip.ts'
import { until } from '../testing/until.ts'
import { makeAuthority, makeCertificate } from './certificate-maker.ts'
import { subjectOf } from './subject.ts'

const LOCAL = { hosts: ['localhost'], addresses: [Buffer.of(127, 0, 0, 1)], uris: [] }

function authorityOf(name: string) {
  let serial = 0
  const common = () => ({ nowMs: realClock.nowMs(), days: 2, serial: Buffer.of(++serial) })
  const { certificate, key } = makeAuthority({ ...common(), name })
  const sign = (names = LOCAL, days = 2) => {
    const made = makeCertificate({ ...common(), days, name: 'test', names }, { name, key })
    return { chain: made.certificate, key: made.key }
  }
  return { certificate, sign }
}

const authority = authorityOf('ours')

/** A network that uses TLS for both listeners and outgoing connections. */
class TlsNetwork implements Network {
  readonly refused: string[] = []
  readonly tls = new TlsListeners({
    certificate: authority.sign(),
    oldest: 'TLSv1.2',
    newest: 'TLSv1.3',
    onRefused: (_remote, reason) => this.refused.push(reason),
  })
  readonly network: RealNetwork

  constructor(sockets: Sockets) {
    const trust = { authorities: authority.certificate, checksHost: true }
    this.network = new RealNetwork({ tls: this.tls, trust, sockets })
  }

  listen(options: ListenOptions, accept: Parameters<Network['listen']>[1]) {
    return this.network.listen({ ...options, isEncrypted: true }, accept)
  }

  connect(...args: Parameters<Network['connect']>) {
    return this.network.connect(...args)
  }
}

networkSuite('real, by TLS', () => ({
  network: new TlsNetwork(localSockets),
  host: '127.0.0.1',
  reusesMemory: true,
  ...realDriver,
}))

describeSockets('security/tls', (place) => {
  const silent = { onBytes() {}, onDrain() {}, onClose() {} }
  async function listening() {
    const network = new TlsNetwork(place())
    const listener = await network.listen({ host: '127.0.0.1', port: 0 }, () => silent)
    return { network, listener, port: listener.port }
  }

  /** Returns the serial number of the certificate that a new connection receives. */
  const shown = (port: number) =>
    new Promise<string>((resolve, reject) => {
      const options = { port, host: '127.0.0.1', ca: authority.certificate }
      const socket = tls.connect(options, () => {
        resolve(socket.getPeerCertificate().serialNumber)
        socket.destroy()
      })
      socket.on('error', reject)
    })

  it('serves a reloaded certificate, and keeps the old one if the new one is invalid', async () => {
    const { network, listener, port } = await listening()
    const before = await shown(port)
    const renewed = authority.sign()
    network.tls.renew(renewed)
    const after = await shown(port)
    assert.notEqual(after, before)
    assert.throws(() => network.tls.renew({ ...renewed, chain: 'nothing' }))
    assert.throws(() => network.tls.renew({ ...renewed, key: authority.sign().key }))
    assert.equal(await shown(port), after)
    await listener.close()
  })

  it('reports a client that does not use TLS, and keeps serving', async () => {
    const { network, listener, port } = await listening()
    await new Promise<void>((resolve) => {
      const probe = net.connect(port, '127.0.0.1', () => probe.end())
      probe.on('close', () => resolve())
    })
    await shown(port)
    assert.deepEqual(network.refused, [], 'a look at the port is no attempt')
    for (const [text, reason] of [
      ['GET / HTTP/1.1\r\n\r\n', /HTTP request/],
      ['\0\0\0\x13\0\x12\0\x03\0\0\0\0\0\x04test\0\0\0', /security\.protocol/],
    ] as const) {
      const socket = net.connect(port, '127.0.0.1')
      socket.on('error', () => {})
      socket.write(text)
      await until('the connection is rejected', () => network.refused.length > 0)
      assert.match(network.refused.shift()!, reason)
      socket.destroy()
    }
    await shown(port)
    await listener.close()
  })

  it('requests client certificates and identifies their subjects', async () => {
    const theirs = authorityOf('theirs')
    for (const asks of ['requested', 'required'] as const) {
      const refused: string[] = []
      const listeners = new TlsListeners({
        certificate: { ...authority.sign(), authorities: authority.certificate },
        oldest: 'TLSv1.2',
        newest: 'TLSv1.3',
        onRefused: (_remote, reason) => refused.push(reason),
      })
      const seen: (string | undefined)[] = []
      const network = new RealNetwork({ tls: listeners, sockets: place() })
      const listener = await network.listen(
        { host: '127.0.0.1', port: 0, isEncrypted: true, asksCertificate: asks },
        ({ certificate }) => {
          seen.push(certificate && subjectOf(certificate))
          return silent
        },
      )
      const knock = async (shown?: { chain: string; key: string }) => {
        for (const maxVersion of ['TLSv1.2', 'TLSv1.3'] as const) {
          const before = seen.length + refused.length
          const socket = tls.connect({
            port: listener.port,
            host: '127.0.0.1',
            ca: authority.certificate,
            maxVersion,
            ...(shown && { cert: shown.chain, key: shown.key }),
          })
          socket.on('error', () => {})
          await until('the handshake ends', () => seen.length + refused.length > before)
          socket.destroy()
        }
      }
      await knock(authority.sign())
      assert.deepEqual(seen.splice(0), ['CN=test,O=Odradek', 'CN=test,O=Odradek'])
      await knock(theirs.sign())
      assert.match(refused.splice(0).join(), /ssl\.truststore,.*ssl\.truststore$/)
      await knock()
      if (asks === 'requested') assert.deepEqual(seen, [undefined, undefined])
      else assert.match(refused.join(), /ssl\.client\.auth.*,.*ssl\.client\.auth/)
      await listener.close()
    }
  })

  it('disconnects a client when its certificate expires or its CA is removed', async () => {
    const theirs = authorityOf('theirs')
    const refused: string[] = []
    const own = authority.sign()
    const listeners = new TlsListeners({
      certificate: { ...own, authorities: authority.certificate + theirs.certificate },
      oldest: 'TLSv1.2',
      newest: 'TLSv1.3',
      onRefused: (_remote, reason) => refused.push(reason),
    })
    let accepted = 0
    const listener = await new RealNetwork({ tls: listeners, sockets: place() }).listen(
      { host: '127.0.0.1', port: 0, isEncrypted: true, asksCertificate: 'required' },
      () => {
        accepted++
        return silent
      },
    )
    const target = { port: listener.port, host: '127.0.0.1', ca: authority.certificate }
    const sockets = [authority.sign(), theirs.sign(), authority.sign(LOCAL, 6 / 86_400)].map(
      ({ chain: cert, key }) =>
        tls
          .connect({ ...target, cert, key })
          .on('error', () => {})
          .resume(),
    )
    await until('all are connected', () => accepted === 3)
    listeners.renew({ ...own, authorities: authority.certificate })
    await until('two are closed', () => sockets[1]!.closed && sockets[2]!.closed)
    assert.match(refused.join(), /^[^,]*no longer trusted,[^,]*has expired$/)
    assert.equal(sockets[0]!.closed, false)
    sockets[0]!.destroy()
    await listener.close()
  })

  it('rejects a client whose CA is removed during its handshake', async () => {
    const theirs = authorityOf('theirs')
    const refused: string[] = []
    const own = authority.sign()
    const listeners = new TlsListeners({
      certificate: { ...own, authorities: theirs.certificate },
      oldest: 'TLSv1.2',
      newest: 'TLSv1.3',
      onRefused: (_remote, reason) => refused.push(reason),
    })
    let settled = 0
    const listener = await new RealNetwork({ tls: listeners, sockets: place() }).listen(
      {
        host: '127.0.0.1',
        port: 0,
        isEncrypted: true,
        asksCertificate: 'required',
        beforeHandshake(pending) {
          pending.startHandshake()
          listeners.renew({ ...own, authorities: authority.certificate })
          return () => void settled++
        },
      },
      () => assert.fail('the client is accepted'),
    )
    const { chain: cert, key } = theirs.sign()
    const target = { port: listener.port, host: '127.0.0.1', ca: authority.certificate }
    const socket = tls.connect({ ...target, cert, key }).on('error', () => {})
    await until('it is closed', () => socket.resume().closed)
    assert.match(refused.join(), /^[^,]*no longer trusted$/)
    assert.equal(settled, 1)
    await listener.close()
  })

  it('lets a client resume its session', async () => {
    const { listener, port } = await listening()
    const target = { port, host: '127.0.0.1', ca: authority.certificate }
    const first = tls.connect(target).resume()
    const session = await new Promise<Buffer>((resolve) => first.once('session', resolve))
    const second = tls.connect({ ...target, session })
    await new Promise((resolve) => second.once('secureConnect', resolve))
    assert.ok(second.isSessionReused())
    for (const socket of [first, second]) socket.destroy()
    await listener.close()
  })

  it('does not let one address take all handshake slots', async function () {
    if (process.platform !== 'linux') skip(this, 'only Linux has several loopback addresses')
    const refused: string[] = []
    const listeners = new TlsListeners({
      certificate: authority.sign(),
      oldest: 'TLSv1.2',
      newest: 'TLSv1.3',
      handshakesMax: 3,
      onRefused: (remote) => refused.push(remote.split(':')[0]!),
    })
    const options = { host: '127.0.0.1', port: 0, isEncrypted: true }
    const listener = await new RealNetwork({ tls: listeners, sockets: place() }).listen(
      options,
      () => silent,
    )
    const target = { host: '127.0.0.1', port: listener.port, localAddress: '127.0.0.2' }
    const held = Array.from({ length: 4 }, () => net.connect(target).on('error', () => {}))
    await until('the fourth is rejected', () => refused.length === 1)
    await shown(listener.port)
    assert.deepEqual(refused, ['127.0.0.2', '127.0.0.2'])
    for (const socket of held) socket.destroy()
    await listener.close()
  })

  it('does not connect to an untrusted server', async () => {
    const { listener, port } = await listening()
    const to = (authorities: string | undefined, host: string) => {
      const network = new RealNetwork({ trust: { authorities, checksHost: true } })
      return network.connect({ host, port, timeoutMs: 10_000 }, () => silent)
    }
    await assert.rejects(to(authorityOf('theirs').certificate, '127.0.0.1'), /cannot connect/)
    await assert.rejects(to(undefined, '127.0.0.1'), /cannot connect/)
    const connection = await to(authority.certificate, '127.0.0.1')
    connection.destroy()
    await listener.close()
  })
})
