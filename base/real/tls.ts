/** TLS for client connections. A renewed certificate applies to new connections. */

import { constants, randomBytes, X509Certificate } from 'node:crypto'
import net from 'node:net'
import type * as tls from 'node:tls'
import { hostPort } from '../address.ts'
import { messageOf, ServerIdentityError } from '../errors.ts'
import type { CertificateDemand, ListenOptions } from '../network.ts'
import { asTrustAnchors } from '../pem.ts'
import { CertifiedClients } from './certified-clients.ts'
import type { Remote } from './connection.ts'
import {
  nodeTls,
  type OpenSocket,
  type SocketHandle,
  type Sockets,
  type StreamSocket,
  type TlsPeer,
  type TlsSide,
  tlsSide,
} from './sockets.ts'
import type { TlsTrust } from './tls-trust.ts'

export interface TlsCertificate {
  /** The certificate followed by any intermediate CA certificates, in PEM format. */
  readonly chain: string
  /** The unencrypted private key, in PEM format. */
  readonly key: string
  /** The CAs that are trusted for client certificates, in PEM format. */
  readonly authorities?: string | undefined
}

export interface TlsOptions {
  readonly certificate: TlsCertificate
  readonly oldest: 'TLSv1.2' | 'TLSv1.3'
  readonly newest: 'TLSv1.2' | 'TLSv1.3'
  /** The limit on concurrent handshakes. Defaults to `HANDSHAKES_MAX`. */
  readonly handshakesMax?: number
  /** Called when a handshake fails or a client is rejected, with its chain if that has expired. */
  onRefused(remote: string, reason: string, expired?: readonly X509Certificate[]): void
}

/** The first OpenSSL version with hybrid post-quantum key exchange. */
const HYBRID_SINCE = 3.5
const isHybrid = Number.parseFloat(process.versions.openssl) >= HYBRID_SINCE
/**
 * The key exchange groups, cheapest first. Node's default depends on the system's OpenSSL
 * configuration, and a P-384 handshake costs the server three times as much.
 */
const CURVES = `${isHybrid ? 'X25519MLKEM768:' : ''}X25519:P-256:P-384:P-521`
/** The time allowed for a whole handshake, which limits how long a client can hold a socket. */
const HANDSHAKE_MS = 30_000
/** The limit on concurrent handshakes. */
const HANDSHAKES_MAX = 1000
const TICKET_KEYS_BYTES = 48
const TOO_MANY = 'too many TLS handshakes are in progress'
/** The prefix with which a dual-stack socket reports an IPv4 address. */
const IPV4_IN_IPV6 = /^::ffff:(?=\d+\.)/

/** Returns a socket's remote address in the form that limits and ACLs use. */
export const peerAddress = (reported: string): string => reported.replace(IPV4_IN_IPV6, '')

/** A TCP connection that has not completed its handshake. */
interface Pending {
  socket: SocketHandle
  readonly address: string
  readonly remote: string
  deadline?: NodeJS.Timeout
  onSettled?: () => void
}

export class TlsListeners {
  readonly #options: TlsOptions
  /** The contexts of the present certificate, by whether they ask for that of the client. */
  readonly #sides = new Map<boolean, TlsSide>()
  #certificate: TlsCertificate
  /** The handshakes in progress by remote address, oldest first. */
  readonly #handshakes = new Map<string, Set<Pending>>()
  #handshakeCount = 0
  readonly #clients = new CertifiedClients((remote, reason) =>
    this.#options.onRefused(remote, reason),
  )

  constructor(options: TlsOptions) {
    this.#options = options
    this.#certificate = options.certificate
  }

  /** Replaces the certificate. Throws, and keeps the old one, if the new one is unusable. */
  renew(certificate: TlsCertificate): void {
    nodeTls().createSecureContext(this.#contextOf(certificate))
    const { authorities = '' } = certificate
    if (authorities !== this.#certificate.authorities) this.#clients.trustOnly(authorities)
    this.#certificate = certificate
    this.#sides.clear()
  }

  /** Creates a server that calls `accept` after the handshake and any client authentication. */
  server<S extends StreamSocket>(
    sockets: Sockets<S>,
    accept: (open: OpenSocket<S>, remote: Remote) => void,
    options: Pick<ListenOptions, 'asksCertificate' | 'beforeHandshake'> = {},
  ): net.Server {
    const { asksCertificate: asks = 'none', beforeHandshake } = options
    return net.createServer({ pauseOnConnect: true }, (socket) => {
      socket.on('error', () => {})
      const { remoteAddress: host, remotePort: port } = socket
      // The peer has already disconnected.
      if (host === undefined || port === undefined) return void socket.destroy()
      const address = peerAddress(host)
      const pending: Pending = { socket, address, remote: hostPort({ host, port }) }
      const settle = (): void => this.#settle(pending)
      socket.on('close', settle)
      const startHandshake = (): void => {
        if (socket.destroyed || !this.#beginHandshake(pending)) return
        const side = this.#sideOf(asks !== 'none')
        const { authorities } = this.#certificate
        socket.off('close', settle)
        pending.socket = sockets.open(socket, { tls: side }, (open) => {
          settle()
          if (this.#admits(open, pending.remote, asks, authorities)) accept(open, { address, port })
          else open.socket.destroy()
        })
        pending.socket.on('close', settle)
        pending.socket.on('error', (error) => this.#onFailed(pending, error))
      }
      if (beforeHandshake === undefined) return startHandshake()
      pending.onSettled = beforeHandshake({
        remote: pending.remote,
        remoteAddress: address,
        startHandshake,
        destroy: () => pending.socket.destroy(),
      })
    })
  }

  #sideOf(requestCert: boolean): TlsSide {
    return this.#sides.getOrInsertComputed(requestCert, () =>
      tlsSide('server', {
        ...this.#contextOf(this.#certificate),
        // A client may resume its session on another thread.
        ticketKeys: randomBytes(TICKET_KEYS_BYTES),
        requestCert,
        // `#admits` rejects untrusted clients, and can report the reason.
        rejectUnauthorized: false,
      }),
    )
  }

  /** `authorities` are the CAs that were trusted when the handshake began. */
  #admits(
    { socket, peer }: OpenSocket,
    remote: string,
    asks: CertificateDemand,
    authorities: string | undefined,
  ): boolean {
    const chain = (): X509Certificate[] => peer!.chain.map((one) => new X509Certificate(one))
    const reason = asks === 'none' ? undefined : rejectionReason(peer, asks)
    if (reason === undefined) {
      if (peer === undefined) return true
      this.#clients.add(socket, remote, chain())
      const { authorities: present = '' } = this.#certificate
      if (present !== authorities) this.#clients.trustOnly(present, [socket])
      return !socket.destroyed
    }
    this.#options.onRefused(
      remote,
      reason,
      peer?.distrust === 'CERT_HAS_EXPIRED' ? chain() : undefined,
    )
    return false
  }

  #onFailed(pending: Pending, error: Error): void {
    if (!this.#endHandshake(pending)) return
    // Do not report port probes, which disconnect without sending anything.
    if ('code' in error && error.code === 'ECONNRESET') return
    this.#options.onRefused(pending.remote, reasonOf(error))
  }

  #settle(pending: Pending): void {
    this.#endHandshake(pending)
    const { onSettled } = pending
    delete pending.onSettled
    onSettled?.()
  }

  /** Returns false, and closes the connection, if there is no slot for its handshake. */
  #beginHandshake(pending: Pending): boolean {
    const { address } = pending
    if (this.#handshakeCount >= (this.#options.handshakesMax ?? HANDSHAKES_MAX)) {
      const evicted = this.#toEvictFor(address)
      this.#abort(evicted ?? pending, TOO_MANY)
      if (evicted === undefined) return false
    }
    this.#handshakes.set(address, (this.#handshakes.get(address) ?? new Set()).add(pending))
    this.#handshakeCount++
    const onTimeout = () => this.#abort(pending, 'the TLS handshake timed out')
    pending.deadline = setTimeout(onTimeout, HANDSHAKE_MS)
    return true
  }

  /**
   * Returns the oldest handshake of the address that has the most, unless `address` has as many.
   * One address therefore cannot keep the others out, even without `max.connections.per.ip`.
   */
  #toEvictFor(address: string): Pending | undefined {
    const own = this.#handshakes.get(address)
    let most = own
    for (const others of this.#handshakes.values()) {
      if (others.size > (most?.size ?? 0)) most = others
    }
    return most === own ? undefined : most?.values().next().value
  }

  #abort(pending: Pending, reason: string): void {
    this.#endHandshake(pending)
    pending.socket.destroy()
    this.#options.onRefused(pending.remote, reason)
  }

  /** Returns false if no handshake was in progress. */
  #endHandshake(pending: Pending): boolean {
    const ofAddress = this.#handshakes.get(pending.address)
    if (ofAddress?.delete(pending) !== true) return false
    clearTimeout(pending.deadline)
    this.#handshakeCount--
    if (ofAddress.size === 0) this.#handshakes.delete(pending.address)
    return true
  }

  #contextOf({ chain, key, authorities: ca }: TlsCertificate): tls.SecureContextOptions {
    const { oldest: minVersion, newest: maxVersion } = this.#options
    return {
      cert: chain,
      key,
      minVersion,
      maxVersion,
      ecdhCurve: CURVES,
      // Disable session tickets, because resumption skips verifying a client that may no longer be
      // trusted.
      ...(ca !== undefined && {
        ca: asTrustAnchors(ca),
        secureOptions: constants.SSL_OP_NO_TICKET,
      }),
    }
  }
}

/** Creates a context for connections that a library opens itself. */
export const secureContextOf = (options: tls.SecureContextOptions): tls.SecureContext =>
  nodeTls().createSecureContext(options)

/** Explains why OpenSSL will not present a certificate, or returns undefined if it will. */
export function whyUnusable({ chain, key }: TlsCertificate): string | undefined {
  try {
    nodeTls().createSecureContext({ cert: chain, key })
    return undefined
  } catch (error) {
    const reason = messageOf(error)
    if (reason.includes('md too weak')) {
      return 'a certificate is signed with a weak digest, such as SHA-1; reissue it with SHA-256'
    }
    return reason.includes('key too small')
      ? 'the key of a certificate is too short; reissue it with at least 2048 bits for RSA'
      : `OpenSSL rejects the certificate (${reason})`
  }
}

/** Opens TLS connections and verifies the server's certificate. */
export class TlsClient {
  readonly #trust: TlsTrust
  /** Cached, because creating a context takes longer than connecting. */
  #context: tls.SecureContext | undefined

  constructor(trust: TlsTrust) {
    this.#trust = trust
  }

  /** Returns a socket that is usable after 'secureConnect'. It may emit an error before that. */
  connect(target: net.TcpNetConnectOpts): tls.TLSSocket {
    const { authorities, checksHost, identity, options, accepted } = this.#trust
    const { host = '' } = target
    this.#context ??= nodeTls().createSecureContext({
      ...(authorities !== undefined && { ca: asTrustAnchors(authorities) }),
      ...(identity !== undefined && { cert: identity.chain, key: identity.key }),
      ecdhCurve: CURVES,
      ...(options?.secureProtocol === undefined && { minVersion: 'TLSv1.2' }),
      ...options,
    })
    return nodeTls().connect({
      ...target,
      secureContext: this.#context,
      // SNI does not allow IP addresses.
      ...(net.isIP(host) === 0 && { servername: host }),
      ...(!checksHost && { checkServerIdentity: () => undefined }),
      ...options,
      ...(accepted && { checkServerIdentity: identityCheck(options, accepted) }),
    })
  }
}

function identityCheck(options: TlsTrust['options'], accepted: Set<string>) {
  return (host: string, certificate: tls.PeerCertificate): Error | undefined => {
    const name = `${host} ${certificate.fingerprint256}`
    if (options?.checkServerIdentity === undefined)
      return accepted.has(name)
        ? undefined
        : new ServerIdentityError(`the certificate of ${host} is unknown`)
    try {
      const error = options.checkServerIdentity(host, certificate)
      if (error) throw error
      accepted.add(name)
      return undefined
    } catch (cause) {
      return new ServerIdentityError(
        `checkServerIdentity rejected the certificate: ${messageOf(cause)}`,
      )
    }
  }
}

/** Returns the reason to reject a client, if any. With 'requested', a certificate is optional. */
function rejectionReason(peer: TlsPeer | undefined, asks: CertificateDemand): string | undefined {
  if (peer === undefined) {
    if (asks === 'requested') return undefined
    return 'the client presented no certificate, but ssl.client.auth is required'
  }
  if (peer.distrust === undefined) return undefined
  return `the client certificate is not trusted (${peer.distrust}): check ssl.truststore`
}

/** Translates OpenSSL's cryptic errors for common client misconfigurations. */
function reasonOf(error: Error): string {
  const code = 'code' in error ? String(error.code) : ''
  if (code === 'ERR_SSL_HTTP_REQUEST') return 'the client sent a plaintext HTTP request'
  if (/WRONG_VERSION_NUMBER|PACKET_LENGTH_TOO_LONG|UNEXPECTED_MESSAGE|BAD_RECORD_TYPE/.test(code)) {
    return 'the client does not use TLS: set its security.protocol to SSL or SASL_SSL'
  }
  if (/UNSUPPORTED_PROTOCOL|VERSION_TOO_LOW/.test(code))
    return 'the TLS version of the client is too old'
  if (/ALERT_(UNKNOWN_CA|BAD_CERTIFICATE|CERTIFICATE_UNKNOWN)/.test(code)) {
    return 'the client does not trust the certificate of this node: add the CA to its truststore'
  }
  return error.message
}
