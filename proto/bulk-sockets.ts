/**
 * Opens and accepts the sockets for `socket-streams.ts`. They share the port and the certificates
 * of gRPC. A client starts with a preface in plaintext, whose first byte tells the server that the
 * connection is not for gRPC, and whose last byte says whether TLS follows.
 *
 * A peer that accepts the connection but not the preface is reached over gRPC instead. That covers
 * HTTP/2 proxies, and TLS settings that differ. A peer that is only slow looks the same, so the
 * client keeps trying with a connection that no stream depends on.
 */
import { X509Certificate } from 'node:crypto'
import { connect, type Socket } from 'node:net'
import { type Address, hostPort } from '../base/address.ts'
import type { Clock, Timer } from '../base/clock.ts'
import type { Logger } from '../base/logger.ts'
import { connectionOf } from '../base/real/connection.ts'
import { realNames } from '../base/real/names.ts'
import type { OpenSocket, SocketHandle, Sockets } from '../base/real/sockets.ts'
import { RpcError, type RpcService, type RpcStream, type RpcStreamHandler } from '../base/rpc.ts'
import { RPC_RESPONSE_BYTES_MAX } from '../base/size-limits.ts'
import type { AuthenticationDeps } from './authentication.ts'
import { identityIn, rejectionReason } from './certificates.ts'
import type { LinkCertificates } from './link-certificates.ts'
import type { Endpoints } from './listener.ts'
import { SocketConnection } from './socket-streams.ts'

const PLAIN_PREFACE = 'ODRADEK/1 P'
const TLS_PREFACE = 'ODRADEK/1 T'
const REJECTED_MESSAGE_BYTES_MAX = 16_384
export const PREFACE_START = PLAIN_PREFACE.charCodeAt(0)
export const RETRY_AFTER_MS = 60_000

export interface BulkClientDeps {
  readonly clock: Clock
  readonly sockets: Sockets
  readonly logger: Logger
  readonly address: Address
  readonly certificates: LinkCertificates | undefined
}

export class BulkClient {
  /** The peer does not take these sockets. */
  isRejected = false
  /** Called when the peer takes them again. */
  onRestored = (): void => {}
  readonly #deps: BulkClientDeps
  #connection: SocketConnection | undefined = undefined
  #retry: Timer | undefined = undefined

  constructor(deps: BulkClientDeps) {
    this.#deps = deps
  }

  stream(method: string, handler: RpcStreamHandler): RpcStream {
    this.#connection ??= this.#connect()
    return this.#connection.open(method, handler)
  }

  #connect(): SocketConnection {
    const { clock, sockets, logger, address, certificates } = this.#deps
    const remote = hostPort(address)
    let hasConnected = false
    const connection = new SocketConnection({
      clock,
      remote,
      messageBytesMax: RPC_RESPONSE_BYTES_MAX,
      onReady: () => {
        if (!this.isRejected) return
        this.isRejected = false
        logger.info('Replication from a node uses a socket again, instead of gRPC', {
          event: 'peer.socket_restored',
          address: remote,
        })
        this.onRestored()
      },
      onClosed: (wasReady, error) => {
        this.#connection = undefined
        handle.destroy()
        if (error.code === 'cancelled') return
        if (hasConnected && !wasReady && !this.isRejected) {
          this.isRejected = true
          logger.info('Replication from a node falls back to gRPC, which takes more CPU time', {
            event: 'peer.socket_failed',
            address: remote,
            error: error.message,
          })
        }
        if (!this.isRejected) return
        this.#retry = clock.after(RETRY_AFTER_MS, () => {
          this.#connection = this.#connect()
        })
      },
    })
    const { host, port } = address
    const lookup = realNames.forPeerSocket
    const target = { host, port, lookup, autoSelectFamily: true, noDelay: true }
    let failure: Error | undefined
    const onError = (error: Error): void => {
      failure = error
    }
    const onClose = (): void => connection.onClose(failure)
    const onOpen = (open: OpenSocket): void => {
      // The server is authenticated by the node identity in its certificate, not by its host name.
      connection.identity = identityIn(certificateOf(open)?.subjectAltName)
      const reason =
        certificates && rejectionReason(certificates.current.identity, connection.identity)
      if (reason !== undefined) connection.onClose(new Error(reason))
      else connectionOf(open, { address: host, port }, (one) => connection.attach(one))
    }
    const socket = connect(target, () => {
      hasConnected = true
      socket.off('close', onClose)
      const preface = certificates === undefined ? PLAIN_PREFACE : TLS_PREFACE
      handle = sockets.open(socket, { preface, tls: certificates?.side('client') }, onOpen)
      handle.on('error', onError)
      handle.on('close', onClose)
    })
    let handle: SocketHandle = socket.on('error', onError).on('close', onClose)
    return connection
  }

  close(): void {
    this.#retry?.cancel()
    this.#connection?.close(new RpcError('cancelled', hostPort(this.#deps.address)))
  }
}

const certificateOf = ({ peer }: OpenSocket): X509Certificate | undefined =>
  peer && new X509Certificate(peer.chain[0]!)

export interface BulkServerDeps extends Omit<AuthenticationDeps, 'own'> {
  readonly clock: Clock
  readonly sockets: Sockets
  readonly certificates: LinkCertificates | undefined
  readonly messageBytesMax: number
  readonly service: Pick<RpcService, 'onStream'>
}

/** A peer whose TLS handshake fails tries gRPC next, which reports the reason. */
export class BulkServer {
  readonly #deps: BulkServerDeps
  readonly #connections = new Set<SocketConnection>()

  constructor(deps: BulkServerDeps) {
    this.#deps = deps
  }

  /**
   * Takes a connection that starts with `PREFACE_START`. `onMoved` gets what stands for the socket
   * after the preface.
   */
  accept(socket: Socket, onMoved: (handle: SocketHandle) => void): void {
    const preface: Buffer | null = socket.read(PLAIN_PREFACE.length)
    if (preface === null) {
      socket.once('readable', () => this.accept(socket, onMoved))
      return
    }
    const { sockets, certificates, allowsPlaintext } = this.#deps
    const text = preface.toString('latin1')
    const isSecure = text === TLS_PREFACE && certificates !== undefined
    const isPlain = text === PLAIN_PREFACE && (certificates === undefined || allowsPlaintext)
    if (!isSecure && !isPlain) return void socket.destroy()
    const { localAddress, remoteAddress, remotePort } = socket
    const endpoints = { localAddress, remoteAddress, remotePort }
    const opening = { tls: isSecure ? certificates.side('server') : undefined }
    onMoved(sockets.open(socket, opening, (open) => this.#onOpen(open, endpoints, isSecure)))
  }

  #onOpen(open: OpenSocket, endpoints: Endpoints, isSecure: boolean): void {
    const { clock, certificates, onAccepted, onRejected } = this.#deps
    const { remoteAddress: address = '', remotePort: port = 0 } = endpoints
    const certificate = certificateOf(open)
    const identity = identityIn(certificate?.subjectAltName)
    const reason = isSecure ? rejectionReason(certificates!.current.identity, identity) : undefined
    const onStream: RpcService['onStream'] = (method, stream) => {
      // A rejected connection stays pending, so the listener limits and closes it.
      if (reason !== undefined) {
        const subject = String(certificate?.toLegacyObject().subject?.CN ?? '')
        onRejected({ address, subject, method, reason })
        throw new RpcError('denied', reason)
      }
      const handler = this.#deps.service.onStream(method, stream)
      onAccepted(endpoints)
      return handler
    }
    const connection: SocketConnection = new SocketConnection({
      clock,
      remote: hostPort({ host: address, port }),
      messageBytesMax:
        reason === undefined ? this.#deps.messageBytesMax : REJECTED_MESSAGE_BYTES_MAX,
      service: { onStream },
      onClosed: () => void this.#connections.delete(connection),
    })
    if (reason === undefined) connection.identity = identity
    this.#connections.add(connection)
    connectionOf(open, { address, port }, (one) => connection.attach(one))
  }

  close(error: RpcError): void {
    for (const connection of [...this.#connections]) connection.close(error)
  }
}
