/**
 * TLS for client connections. All listeners share one certificate, and a renewed certificate
 * applies to new connections.
 */
import { constants } from 'node:crypto'
import net from 'node:net'
import tls from 'node:tls'
import { hostPort } from '../address.ts'
import type { CertificateDemand } from '../network.ts'
import type { OnBytes } from './receive.ts'

export interface TlsCertificate {
  /** The certificate followed by any intermediate CA certificates, in PEM format. */
  readonly chain: string
  /** The unencrypted private key, in PEM format. */
  readonly key: string
  /** The CAs that are trusted for client certificates, in PEM format. */
  readonly authorities?: string | undefined
}

/** How a client verifies servers. */
export interface TlsTrust {
  /** The trusted CAs in PEM format, or undefined for Node's default CAs. */
  readonly authorities: string | undefined
  /** Enables hostname verification. */
  readonly checksHost: boolean
}

export interface TlsOptions {
  readonly certificate: TlsCertificate
  readonly oldest: 'TLSv1.2' | 'TLSv1.3'
  readonly newest: 'TLSv1.2' | 'TLSv1.3'
  /** Called when a handshake fails or a client is rejected. */
  onRefused(remote: string, reason: string): void
}

/** The first OpenSSL version with hybrid post-quantum key exchange. */
const HYBRID_SINCE = 3.5
const isHybrid = Number.parseFloat(process.versions.openssl) >= HYBRID_SINCE
/**
 * The key exchange groups, cheapest first. Node's default depends on the system's OpenSSL
 * configuration, and a P-384 handshake costs the server three times as much.
 */
const CURVES = `${isHybrid ? 'X25519MLKEM768:' : ''}X25519:P-256:P-384:P-521`
/** The handshake timeout, which limits how long a silent client can hold a socket. */
const HANDSHAKE_MS = 30_000
/** The limit on concurrent handshakes. Further connections are rejected. */
const HANDSHAKES_MAX = 1000

export class TlsListeners {
  readonly #options: TlsOptions
  readonly #servers = new Set<tls.Server>()
  #certificate: TlsCertificate
  /** The remote addresses of the handshakes in progress. */
  readonly #beginning = new Set<string>()

  constructor(options: TlsOptions) {
    this.#options = options
    this.#certificate = options.certificate
  }

  /** Replaces the certificate. Throws, and keeps the old one, if the new one is unusable. */
  renew(certificate: TlsCertificate): void {
    tls.createSecureContext(this.#contextOf(certificate))
    this.#certificate = certificate
    for (const server of this.#servers) server.setSecureContext(this.#contextOf(certificate))
  }

  /** Creates a server that calls `accept` after the handshake and any client authentication. */
  server(accept: (socket: net.Socket) => void, asks: CertificateDemand = 'none'): net.Server {
    const server = tls.createServer({
      ...this.#contextOf(this.#certificate),
      handshakeTimeout: HANDSHAKE_MS,
      // Untrusted clients are rejected below, where the reason can be reported.
      ...(asks !== 'none' && { requestCert: true, rejectUnauthorized: false }),
    })
    this.#servers.add(server)
    server.on('close', () => this.#servers.delete(server))
    server.on('connection', (socket: net.Socket) => this.#count(socket))
    server.on('secureConnection', (socket) => {
      this.#beginning.delete(remoteOf(socket))
      const reason = asks === 'none' ? undefined : rejectionReason(socket, asks)
      if (reason === undefined) return accept(socket)
      this.#options.onRefused(remoteOf(socket), reason)
      socket.on('error', () => {})
      socket.destroy()
    })
    server.on('tlsClientError', (error, socket) => {
      socket.on('error', () => {})
      socket.destroy()
      // Do not report port probes, which disconnect without sending anything.
      if ('code' in error && error.code === 'ECONNRESET') return
      this.#options.onRefused(remoteOf(socket), reasonOf(error))
    })
    return server
  }

  #count(socket: net.Socket): void {
    const remote = remoteOf(socket)
    socket.on('error', () => {})
    if (this.#beginning.size >= HANDSHAKES_MAX) {
      socket.destroy()
      this.#options.onRefused(remote, 'too many TLS handshakes are in progress')
      return
    }
    this.#beginning.add(remote)
    socket.once('close', () => this.#beginning.delete(remote))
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
      ...(ca !== undefined && { ca, secureOptions: constants.SSL_OP_NO_TICKET }),
    }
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
  connect(target: net.TcpNetConnectOpts, onBytes: OnBytes): tls.TLSSocket {
    const { authorities, checksHost } = this.#trust
    const { host = '' } = target
    this.#context ??= tls.createSecureContext({
      ...(authorities !== undefined && { ca: authorities }),
      ecdhCurve: CURVES,
      minVersion: 'TLSv1.2',
    })
    const socket = tls.connect({
      ...target,
      secureContext: this.#context,
      // SNI does not allow IP addresses.
      ...(net.isIP(host) === 0 && { servername: host }),
      ...(!checksHost && { checkServerIdentity: () => undefined }),
    })
    socket.on('data', (chunk: Buffer) => onBytes(chunk, 0, chunk.length))
    return socket
  }
}

/** Returns the peer's certificate in DER format, or undefined if it presented no trusted one. */
export function certificateOf(socket: net.Socket): Buffer | undefined {
  if (!(socket instanceof tls.TLSSocket) || !socket.authorized) return undefined
  return socket.getPeerX509Certificate()?.raw
}

/** Returns the reason to reject a client, if any. With 'requested', a certificate is optional. */
function rejectionReason(socket: tls.TLSSocket, asks: CertificateDemand): string | undefined {
  if (socket.getPeerX509Certificate() === undefined) {
    if (asks === 'requested') return undefined
    return 'the client presented no certificate, but ssl.client.auth is required'
  }
  if (socket.authorized) return undefined
  const code = String(socket.authorizationError)
  return `the client certificate is not trusted (${code}): check ssl.truststore`
}

function remoteOf({ remoteAddress: host, remotePort: port }: net.Socket): string {
  return host === undefined || port === undefined ? 'unknown' : hostPort({ host, port })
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
