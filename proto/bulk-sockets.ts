/**
 * Opens and accepts the sockets for `socket-streams.ts`. They share the port and the certificates
 * of gRPC. A client starts with a preface in plaintext, whose first byte tells the server that the
 * connection is not for gRPC, and whose last byte says whether TLS follows.
 *
 * A peer that accepts the connection but not the preface is reached over gRPC instead. That covers
 * HTTP/2 proxies, and TLS settings that differ.
 */
import { connect, type Socket } from 'node:net'
import * as tls from 'node:tls'
import { type Address, hostPort } from '../base/address.ts'
import type { Clock } from '../base/clock.ts'
import { realNames } from '../base/real/names.ts'
import {
  RpcError,
  type RpcIdentity,
  type RpcService,
  type RpcStream,
  type RpcStreamHandler,
} from '../base/rpc.ts'
import { RPC_RESPONSE_BYTES_MAX } from '../base/size-limits.ts'
import type { AuthenticationDeps } from './authentication.ts'
import { identityIn, type NodeCertificates, rejectionReason } from './certificates.ts'
import type { LinkCertificates } from './link-certificates.ts'
import { SocketConnection } from './socket-streams.ts'

const PLAIN_PREFACE = 'ODRADEK/1 P'
const TLS_PREFACE = 'ODRADEK/1 T'
const REJECTED_MESSAGE_BYTES_MAX = 16_384
export const PREFACE_START = PLAIN_PREFACE.charCodeAt(0)

export interface BulkClientDeps {
  readonly clock: Clock
  readonly address: Address
  readonly certificates: LinkCertificates | undefined
}

export class BulkClient {
  /** The peer does not take these sockets. */
  isRejected = false
  readonly #deps: BulkClientDeps
  #connection: SocketConnection | undefined = undefined

  constructor(deps: BulkClientDeps) {
    this.#deps = deps
  }

  stream(method: string, handler: RpcStreamHandler): RpcStream {
    this.#connection ??= this.#connect()
    return this.#connection.open(method, handler)
  }

  #connect(): SocketConnection {
    const { clock, address, certificates } = this.#deps
    let hasConnected = false
    const connection = new SocketConnection({
      clock,
      remote: hostPort(address),
      messageBytesMax: RPC_RESPONSE_BYTES_MAX,
      onClosed: (wasReady) => {
        this.#connection = undefined
        this.isRejected = hasConnected && !wasReady
        socket.destroy()
      },
    })
    const { host, port } = address
    const lookup = realNames.forPeerSocket
    const target = { host, port, lookup, autoSelectFamily: true, noDelay: true }
    const socket = connect(target, () => {
      hasConnected = true
      if (certificates === undefined) {
        socket.write(PLAIN_PREFACE)
        connection.attach(socket)
      } else {
        socket.write(TLS_PREFACE, () => {
          if (socket.destroyed) return
          const secured = secure(socket, certificates, connection)
          connection.watch(secured)
          connection.attach(secured)
        })
      }
    })
    connection.watch(socket)
    return connection
  }

  close(): void {
    this.#connection?.close(new RpcError('cancelled', hostPort(this.#deps.address)))
  }
}

/** Authenticates the server by the node identity in its certificate, not by its host name. */
function secure(
  socket: Socket,
  certificates: LinkCertificates,
  connection: SocketConnection,
): tls.TLSSocket {
  return tls.connect({
    socket,
    secureContext: certificates.clientContext(),
    rejectUnauthorized: true,
    checkServerIdentity(_host, certificate) {
      connection.identity = identityIn(certificate.subjectaltname)
      const reason = rejectionReason(certificates.current.identity, connection.identity)
      return reason === undefined ? undefined : new Error(reason)
    },
  })
}

export interface BulkServerDeps extends Omit<AuthenticationDeps, 'own'> {
  readonly clock: Clock
  readonly certificates: LinkCertificates | undefined
  readonly messageBytesMax: number
  readonly service: Pick<RpcService, 'onStream'>
}

/** A peer whose TLS handshake fails tries gRPC next, which reports the reason. */
export class BulkServer {
  readonly #deps: BulkServerDeps
  readonly #connections = new Set<SocketConnection>()
  #tls: { readonly certificates: NodeCertificates; readonly server: tls.Server } | undefined

  constructor(deps: BulkServerDeps) {
    this.#deps = deps
  }

  /** Takes a connection that starts with `PREFACE_START`. */
  accept(socket: Socket): void {
    const preface: Buffer | null = socket.read(PLAIN_PREFACE.length)
    if (preface === null) {
      socket.once('readable', () => this.accept(socket))
      return
    }
    const { certificates, allowsPlaintext } = this.#deps
    const text = preface.toString('latin1')
    socket.setNoDelay(true)
    if (text === TLS_PREFACE && certificates !== undefined) {
      this.#tlsServer(certificates).emit('connection', socket)
    } else if (text === PLAIN_PREFACE && (certificates === undefined || allowsPlaintext)) {
      this.#serve(socket, undefined)
    } else socket.destroy()
  }

  #tlsServer(certificates: LinkCertificates): tls.Server {
    if (this.#tls?.certificates === certificates.current) return this.#tls.server
    const options = { ...certificates.context(), requestCert: true, rejectUnauthorized: true }
    const server = tls.createServer(options, (socket) => {
      const { subjectaltname, subject } = socket.getPeerCertificate()
      const identity = identityIn(subjectaltname)
      const reason = rejectionReason(certificates.current.identity, identity)
      if (reason === undefined) this.#serve(socket, identity)
      else this.#reject(socket, String(subject?.CN ?? ''), reason)
    })
    this.#tls = { certificates: certificates.current, server }
    return server
  }

  #serve(socket: Socket, identity: RpcIdentity | undefined): void {
    const { service, messageBytesMax, onAccepted } = this.#deps
    const onStream: RpcService['onStream'] = (method, stream) => {
      const handler = service.onStream(method, stream)
      onAccepted(socket)
      return handler
    }
    this.#open(socket, { service: { onStream }, messageBytesMax }).identity = identity
  }

  /** Denies each stream. The connection stays pending, so the listener limits and closes it. */
  #reject(socket: Socket, subject: string, reason: string): void {
    const onStream = (method: string): never => {
      this.#deps.onRejected({ address: socket.remoteAddress ?? '', subject, method, reason })
      throw new RpcError('denied', reason)
    }
    this.#open(socket, { service: { onStream }, messageBytesMax: REJECTED_MESSAGE_BYTES_MAX })
  }

  #open(
    socket: Socket,
    { service, messageBytesMax }: Pick<BulkServerDeps, 'service' | 'messageBytesMax'>,
  ): SocketConnection {
    const { clock } = this.#deps
    const remote = hostPort({ host: socket.remoteAddress ?? '', port: socket.remotePort ?? 0 })
    const onClosed = () => void this.#connections.delete(connection)
    const connection = new SocketConnection({ clock, remote, messageBytesMax, service, onClosed })
    this.#connections.add(connection)
    connection.watch(socket)
    connection.attach(socket)
    return connection
  }

  close(error: RpcError): void {
    for (const connection of [...this.#connections]) connection.close(error)
  }
}
