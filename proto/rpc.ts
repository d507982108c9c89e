/**
 * Implements `Rpc` on grpc-js, with the methods of the .proto files. Messages are passed through as
 * bytes, because callers encode them. Methods that carry records use plain sockets on the same port
 * where they can (bulk-sockets.ts).
 *
 * A server that loses its client sees the code 'cancelled', whatever the cause.
 */

import type { Http2Server } from 'node:http2'
import * as grpc from '@grpc/grpc-js'
import { type Address, hostPort } from '../base/address.ts'
import { assert } from '../base/assert.ts'
import { asBuffer } from '../base/bytes.ts'
import type { Clock, Timer } from '../base/clock.ts'
import { type Logger, SILENT } from '../base/logger.ts'
import { localSockets, type Sockets } from '../base/real/sockets.ts'
import { RepeatedLine } from '../base/repeated-line.ts'
import {
  denialOf,
  type LinkCause,
  type Rpc,
  RpcError,
  type RpcIdentity,
  type RpcPeer,
  type RpcServer,
  type RpcService,
  type RpcStream,
  type RpcStreamHandler,
} from '../base/rpc.ts'
import {
  RPC_REQUEST_BYTES_MAX,
  RPC_RESPONSE_BYTES_MAX,
  RPC_WINDOW_BYTES,
} from '../base/size-limits.ts'
import { KEEP_ALIVE_MS } from '../base/timings.ts'
import {
  type AuthenticationDeps,
  authenticator,
  CAUSE_TRAILER,
  trailersOf,
} from './authentication.ts'
import { BulkClient, BulkServer, PREFACE_START } from './bulk-sockets.ts'
import { identityIn, type NodeCertificates, rejectionReason } from './certificates.ts'
import { GrpcStream } from './grpc-stream.ts'
import { LinkCertificates, type TlsVersions } from './link-certificates.ts'
import {
  ClusterListener,
  type ClusterListenerDeps,
  CONNECTION_LIMITS,
  type ConnectionLimits,
} from './listener.ts'
import { grpcPath, METHODS, type RpcMethod } from './methods.ts'
import { orPlain, TLS_HANDSHAKE } from './mixed-links.ts'
import { channelTo, UNRESOLVED } from './name-resolver.ts'
import { PingTimeout } from './ping-timeout.ts'
import { ChannelSockets } from './sockets.ts'

/** Only clients detect failures. A server just frees the connections of clients that are gone. */
const SERVER_KEEP_ALIVE_MS = 3000
const RECONNECT_AFTER_MS = 100
const RECONNECT_AFTER_MS_MAX = 1000
const STREAMS_PER_CONNECTION_MAX = 4096
/** The grace period for open streams when a server shuts down. */
const SHUTDOWN_MS = 500

const passThrough = (message: Buffer) => message
const OPAQUE = {
  requestSerialize: passThrough,
  requestDeserialize: passThrough,
  responseSerialize: passThrough,
  responseDeserialize: passThrough,
}
const STATUS_OF_CODE: Readonly<Record<RpcError['code'], grpc.status>> = {
  refused: grpc.status.UNAVAILABLE,
  unavailable: grpc.status.UNAVAILABLE,
  timeout: grpc.status.DEADLINE_EXCEEDED,
  'too-large': grpc.status.RESOURCE_EXHAUSTED,
  denied: grpc.status.PERMISSION_DENIED,
  unsupported: grpc.status.UNIMPLEMENTED,
  cancelled: grpc.status.CANCELLED,
}

// Failures are returned as errors, so grpc-js does not need to print them too.
grpc.setLogVerbosity(grpc.logVerbosity.NONE)

type AuthContext = ReturnType<grpc.ClientUnaryCall['getAuthContext']>

export interface GrpcRpcOptions {
  readonly clock: Clock
  /** The size limit for messages from a client. */
  readonly messageBytesMax?: number
  /** Defaults to the methods of the .proto files. */
  readonly methods?: readonly RpcMethod[]
  /** Enables mutual TLS. Without certificates, connections are plaintext and unauthenticated. */
  readonly certificates?: NodeCertificates
  /** The TLS versions for both directions. Defaults to TLS 1.2 and 1.3. */
  readonly versions?: TlsVersions
  /** Also allows plaintext connections to and from nodes that have no certificates. */
  readonly takesPlain?: boolean
  /** Receives the reports of rejected peers, and of links that fall back to gRPC. */
  readonly logger?: Logger
  readonly limits?: ConnectionLimits
  /** Where the sockets that carry records live. gRPC stays on this thread. */
  readonly sockets?: Sockets | undefined
}

export class GrpcRpc implements Rpc {
  readonly #clock: Clock
  readonly #options: grpc.ChannelOptions
  readonly #messageBytesMax: number
  readonly #methods: readonly RpcMethod[]
  readonly #certificates: LinkCertificates | undefined
  readonly #isMixed: boolean
  readonly #logger: Logger
  readonly #limits: ConnectionLimits
  readonly #sockets: Sockets
  readonly #stallsMs: number[] = []
  /** Rejected peers retry quickly. */
  readonly #rejectedLine = new RepeatedLine()
  readonly #limitLine = new RepeatedLine()

  constructor(options: GrpcRpcOptions) {
    this.#messageBytesMax = options.messageBytesMax ?? RPC_REQUEST_BYTES_MAX
    this.#clock = options.clock
    this.#logger = options.logger ?? SILENT
    this.#limits = options.limits ?? CONNECTION_LIMITS
    this.#sockets = options.sockets ?? localSockets
    this.#methods = options.methods ?? METHODS
    this.#certificates =
      options.certificates && new LinkCertificates(options.certificates, options.versions)
    this.#isMixed = options.certificates !== undefined && options.takesPlain === true
    this.#options = {
      'grpc.keepalive_time_ms': KEEP_ALIVE_MS,
      'grpc.enable_channelz': 0,
    }
  }

  /**
   * Replaces the certificates for new connections in both directions. Throws if they are unusable.
   */
  renew(certificates: NodeCertificates): void {
    assert(this.#certificates !== undefined, 'TLS was enabled at startup')
    this.#certificates.renew(certificates)
  }

  async serve(options: Address, service: RpcService): Promise<RpcServer> {
    const authentication: AuthenticationDeps = {
      own: () => this.#certificates?.current.identity,
      allowsPlaintext: this.#isMixed,
      onAccepted: (endpoints) => listener.authenticated(endpoints),
      onRejected: (rejection) =>
        this.#rejectedLine.write(this.#clock, (leftOut) =>
          this.#logger.warn('Rejected a peer that is not a node of this cluster', {
            event: 'peer.authentication_failed',
            audit: 'login',
            ...rejection,
            leftOut,
          }),
        ),
    }
    const server = new grpc.Server({
      ...this.#options,
      'grpc.keepalive_time_ms': SERVER_KEEP_ALIVE_MS,
      'grpc.keepalive_timeout_ms': SERVER_KEEP_ALIVE_MS,
      interceptors: [authenticator(authentication)],
      'grpc.max_receive_message_length': this.#messageBytesMax,
      'grpc.max_send_message_length': RPC_RESPONSE_BYTES_MAX,
      'grpc.max_concurrent_streams': STREAMS_PER_CONNECTION_MAX,
    })
    const streams = new Set<GrpcStream>()
    const implementation: grpc.UntypedServiceImplementation = {}
    for (const { name, isStream } of this.#methods) {
      implementation[name] = isStream
        ? (call: grpc.ServerDuplexStream<Buffer, Buffer>) =>
            this.#accept(call, service.onStream.bind(service, name), streams)
        : answer(service, name)
    }
    server.addService(definitionOf(this.#methods), implementation)
    const bulk = new BulkServer({
      sockets: this.#sockets,
      clock: this.#clock,
      certificates: this.#certificates,
      ...authentication,
      messageBytesMax: this.#messageBytesMax,
      service: {
        onStream: (method, stream) => {
          if (bulkMethodsOf(this.#methods).has(method)) return service.onStream(method, stream)
          throw new RpcError('unsupported', `${method} is served only over gRPC`)
        },
      },
    })
    const listener: ClusterListener = new ClusterListener({
      clock: this.#clock,
      limits: this.#limits,
      serve: this.#dispatcherOf(server, bulk),
      onLimit: (address, limit) =>
        this.#limitLine.write(this.#clock, (leftOut) =>
          this.#logger.warn('Closed a connection to the cluster port because there are too many', {
            event: 'peer.connection_limit_reached',
            address,
            limit,
            leftOut,
          }),
        ),
    })
    try {
      const port = await listener.listen(options)
      return new GrpcServer(server, port, { clock: this.#clock, streams, listener, bulk })
    } catch (error) {
      server.forceShutdown()
      throw error
    }
  }

  /** Tells the protocols on the port apart by the first byte of a connection. */
  #dispatcherOf(server: grpc.Server, bulk: BulkServer): ClusterListenerDeps['serve'] {
    const own = server.createConnectionInjector(serverCredentials(this.#certificates))
    const other = this.#isMixed
      ? server.createConnectionInjector(serverCredentials(undefined))
      : own
    widenWindows(server)
    return (socket, onMoved) => {
      socket.once('readable', () => {
        const chunks: Buffer[] = []
        for (let chunk = socket.read(); chunk !== null; chunk = socket.read()) chunks.push(chunk)
        if (chunks.length === 0) return
        // On Node 26, HTTP/2 throws if another buffered chunk follows one that ends the session.
        const first = Buffer.concat(chunks)
        socket.unshift(first)
        if (first[0] === PREFACE_START) bulk.accept(socket, onMoved)
        else (first[0] === TLS_HANDSHAKE ? own : other).injectConnection(socket)
      })
    }
  }

  peer(options: Address): RpcPeer {
    const { credentials: secure, refusal } = channelCredentials(this.#certificates)
    const credentials = this.#isMixed ? orPlain(secure) : secure
    const bulk = new BulkClient({
      sockets: this.#sockets,
      clock: this.#clock,
      logger: this.#logger,
      address: options,
      certificates: this.#certificates,
    })
    const deps = { clock: this.#clock, methods: this.#methods, remote: hostPort(options), bulk }
    const channel = channelTo(options)
    const pingTimeout = new PingTimeout(this.#clock, this.#stallsMs)
    return new GrpcPeer(
      { ...deps, target: channel.target, credentials, refusal, pingTimeout },
      {
        ...this.#options,
        ...channel.options,
        'grpc.max_receive_message_length': RPC_RESPONSE_BYTES_MAX,
        'grpc.max_send_message_length': this.#messageBytesMax,
        'grpc-node.flow_control_window': RPC_WINDOW_BYTES,
        'grpc.initial_reconnect_backoff_ms': RECONNECT_AFTER_MS,
        'grpc.max_reconnect_backoff_ms': RECONNECT_AFTER_MS_MAX,
        'grpc.use_local_subchannel_pool': 1,
        'grpc.enable_retries': 0,
        'grpc.enable_http_proxy': 0,
        // TLS needs a valid server name, but `channelCredentials` does not verify it.
        ...(this.#certificates === undefined ? {} : { 'grpc.ssl_target_name_override': 'odradek' }),
      },
    )
  }

  #accept(
    call: grpc.ServerDuplexStream<Buffer, Buffer>,
    onStream: (stream: RpcStream) => RpcStreamHandler,
    owner: Set<GrpcStream>,
  ): void {
    const deps = {
      clock: this.#clock,
      owner,
      remote: call.getPeer(),
      identity: () => identityOf(call.getAuthContext()),
    }
    // A grpc-js server stream is ended with a status by emitting an error event.
    const stream = new GrpcStream({ ...deps, side: 'server' }, call, (error) => {
      call.emit('error', statusOf(error))
    })
    call.on('error', () => {})
    call.on('cancelled', () =>
      stream.close(new RpcError('cancelled', `the stream from ${stream.remote} was cancelled`)),
    )
    try {
      stream.attach(onStream(stream))
    } catch (error) {
      stream.breakOff(asRpcError(error))
      return
    }
    call.on('data', (message: Buffer) => stream.received(message))
    call.on('end', () => stream.otherEnded())
    call.on('finish', () => {
      if (stream.isEnded) stream.close(undefined)
    })
  }
}

class GrpcServer implements RpcServer {
  readonly port: number
  readonly #server: grpc.Server
  readonly #clock: Clock
  readonly #streams: Set<GrpcStream>
  readonly #listener: ClusterListener
  readonly #bulk: BulkServer
  #closing: Promise<void> | undefined

  constructor(
    server: grpc.Server,
    port: number,
    deps: {
      readonly clock: Clock
      readonly streams: Set<GrpcStream>
      readonly listener: ClusterListener
      readonly bulk: BulkServer
    },
  ) {
    this.#listener = deps.listener
    this.#bulk = deps.bulk
    this.#server = server
    this.port = port
    this.#clock = deps.clock
    this.#streams = deps.streams
  }

  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  async #close(): Promise<void> {
    this.#listener.close()
    const error = new RpcError('unavailable', 'the server is shutting down')
    for (const stream of [...this.#streams]) stream.breakOff(error)
    this.#bulk.close(error)
    await new Promise<void>((resolve) => {
      const timer = this.#clock.after(SHUTDOWN_MS, () => {
        this.#server.forceShutdown()
        resolve() // `tryShutdown` never calls back if a connection has not started HTTP/2
      })
      this.#server.tryShutdown(() => {
        timer.cancel()
        resolve()
      })
    })
  }
}

interface PeerDeps {
  readonly clock: Clock
  readonly methods: readonly RpcMethod[]
  readonly remote: string
  /** The remote address as a gRPC target. */
  readonly target: string
  readonly credentials: grpc.ChannelCredentials
  readonly bulk: BulkClient
  readonly pingTimeout: PingTimeout
  /** Returns the reason why the peer's certificate was rejected, if it was. */
  refusal(): string | undefined
}

class GrpcPeer implements RpcPeer {
  readonly #clock: Clock
  readonly #remote: string
  readonly #paths: ReadonlyMap<string, string>
  readonly #refusal: () => string | undefined
  readonly #client: grpc.Client
  readonly #pingTimeout: PingTimeout
  readonly #bulk: BulkClient
  readonly #bulkMethods: ReadonlySet<string>
  readonly #sockets = new ChannelSockets()
  readonly #streams = new Set<GrpcStream>()
  /** The streams that carry records, and have fallen back to gRPC. */
  readonly #fallbacks = new Set<GrpcStream>()
  readonly #calls = new Set<grpc.ClientUnaryCall>()

  constructor(deps: PeerDeps, options: grpc.ChannelOptions) {
    this.#clock = deps.clock
    this.#remote = deps.remote
    this.#paths = new Map(deps.methods.map(({ name }) => [name, grpcPath(name)]))
    this.#refusal = deps.refusal
    this.#bulk = deps.bulk
    // Their owners open them again, as after any lost connection.
    this.#bulk.onRestored = () => {
      for (const stream of [...this.#fallbacks]) stream.cancel()
    }
    this.#bulkMethods = bulkMethodsOf(deps.methods)
    this.#pingTimeout = deps.pingTimeout
    this.#client = new grpc.Client(deps.target, this.#sockets.watch(deps.credentials), {
      ...options,
      'grpc.keepalive_timeout_ms': this.#pingTimeout as unknown as number,
    })
  }

  get isReached(): boolean {
    return this.#sockets.size > 0
  }

  stream(method: string, handler: RpcStreamHandler): RpcStream {
    const isBulk = this.#bulkMethods.has(method)
    if (isBulk && !this.#bulk.isRejected) return this.#bulk.stream(method, handler)
    const path = this.#path(method)
    const call = this.#client.makeBidiStreamRequest(path, this.#pingTimeout.serialize, passThrough)
    const deps = {
      clock: this.#clock,
      owner: isBulk ? this.#fallbacks : this.#streams,
      remote: this.#remote,
      identity: () => identityOf(call.getAuthContext()),
    }
    const stream = new GrpcStream({ ...deps, side: 'client' }, call, () => call.cancel())
    stream.attach(handler)
    call.on('data', (message: Buffer) => stream.received(message))
    call.on('error', () => {}) // the status event reports the same error
    call.on('status', (status: grpc.StatusObject) => stream.close(this.#errorOf(status)))
    return stream
  }

  call(method: string, request: Uint8Array, timeoutMs: number): Promise<Buffer> {
    return new Promise((resolve, reject) => {
      let timer: Timer | undefined
      const call = this.#client.makeUnaryRequest(
        this.#path(method),
        this.#pingTimeout.serialize,
        passThrough,
        asBuffer(request),
        (error: grpc.ServiceError | null, response?: Buffer) => {
          timer?.cancel()
          this.#calls.delete(call)
          if (error === null && response !== undefined) resolve(response)
          else reject(error === null ? noResponse(method) : this.#errorOf(error))
        },
      )
      this.#calls.add(call)
      // Use a monotonic timer, because grpc-js deadlines use the wall clock.
      timer = this.#clock.after(timeoutMs, () => {
        reject(
          new RpcError('timeout', `${method} on ${this.#remote} timed out after ${timeoutMs} ms`),
        )
        call.cancel()
      })
    })
  }

  close(): void {
    for (const stream of [...this.#streams, ...this.#fallbacks]) stream.cancel()
    for (const call of this.#calls) call.cancel()
    this.#bulk.close()
    this.#client.close()
    this.#pingTimeout.close()
    this.#sockets.close()
  }

  #errorOf(status: Status): RpcError | undefined {
    const refusal = this.#refusal()
    if (refusal !== undefined && status.code === grpc.status.UNAVAILABLE) {
      return new RpcError('denied', `${this.#remote}: ${refusal}`, { linkCause: 'tls' })
    }
    return errorOf(status, this.#remote)
  }

  #path(method: string): string {
    const path = this.#paths.get(method)
    assert(path !== undefined, `${method} is a known RPC method`)
    return path
  }
}

/**
 * Enlarges the flow-control windows of streams and connections from HTTP/2's default of 64 KiB.
 * grpc-js has an option for this only on clients, so this uses its private list of HTTP/2 servers.
 */
function widenWindows(server: grpc.Server): void {
  const servers: ReadonlyMap<Http2Server, unknown> = server['http2Servers']
  for (const http2Server of servers.keys()) {
    http2Server.updateSettings({ initialWindowSize: RPC_WINDOW_BYTES })
    http2Server.on('session', (session) => {
      if (!session.destroyed) session.setLocalWindowSize(RPC_WINDOW_BYTES)
    })
  }
}

function bulkMethodsOf(methods: readonly RpcMethod[]): ReadonlySet<string> {
  return new Set(methods.filter(({ isBulk }) => isBulk).map(({ name }) => name))
}

function definitionOf(methods: readonly RpcMethod[]): grpc.ServiceDefinition {
  const definition: Record<string, grpc.MethodDefinition<Buffer, Buffer>> = {}
  for (const { name, isStream } of methods) {
    const kind = { requestStream: isStream, responseStream: isStream }
    definition[name] = { path: grpcPath(name), ...kind, ...OPAQUE }
  }
  return definition
}

function answer(service: RpcService, method: string) {
  return (
    call: grpc.ServerUnaryCall<Buffer, Buffer>,
    respond: grpc.sendUnaryData<Buffer>,
  ): void => {
    const identity = identityOf(call.getAuthContext())
    service.onCall(method, call.request, call.getPeer(), identity).then(
      (response) => respond(null, asBuffer(response)),
      (error: unknown) => respond(statusOf(asRpcError(error))),
    )
  }
}

function serverCredentials(certificates: LinkCertificates | undefined): grpc.ServerCredentials {
  if (certificates === undefined) return grpc.ServerCredentials.createInsecure()
  const make = grpc.experimental.createCertificateProviderServerCredentials
  return certificates.restrictServer(make(certificates, certificates, true))
}

/**
 * Authenticates a peer by the node identity in its certificate, not by its host name or address.
 */
function channelCredentials(certificates: LinkCertificates | undefined): {
  credentials: grpc.ChannelCredentials
  refusal: () => string | undefined
} {
  if (certificates === undefined) {
    return { credentials: grpc.credentials.createInsecure(), refusal: () => undefined }
  }
  let refusal: string | undefined
  const make = grpc.experimental.createCertificateProviderChannelCredentials
  const credentials = make(certificates, certificates, {
    checkServerIdentity(_host, certificate) {
      const { identity } = certificates.current
      refusal = rejectionReason(identity, identityIn(certificate.subjectaltname))
      return refusal === undefined ? undefined : new Error(refusal)
    },
  })
  return { credentials: certificates.restrictChannel(credentials), refusal: () => refusal }
}

/** Returns the peer's identity, or undefined on a plaintext connection. */
function identityOf(context: AuthContext | null): RpcIdentity | undefined {
  return identityIn(context?.sslPeerCertificate?.subjectaltname)
}

function statusOf(error: RpcError): grpc.ServerErrorResponse {
  return {
    name: error.name,
    message: error.message,
    code: STATUS_OF_CODE[error.code],
    details: error.message,
    ...(error.code === 'denied' && { metadata: trailersOf(error.linkCause) }),
  }
}

interface Status {
  readonly code: grpc.status
  readonly details: string
  readonly metadata: grpc.Metadata
}

/** Converts a gRPC status to an error, or returns undefined if the status is OK. */
function errorOf(status: Status, remote: string): RpcError | undefined {
  if (status.code === grpc.status.OK) return undefined
  const details = status.details.replace(NOISE, '').trim()
  if (status.code === grpc.status.PERMISSION_DENIED) {
    return denialOf(`${remote}: ${details}`, status.metadata.get(CAUSE_TRAILER)[0])
  }
  const [message, linkCause] = decode(details)
  return new RpcError(codeOf(status), `${remote}: ${message}`, { linkCause })
}

/** Parts of grpc-js error messages that are boilerplate or that vary between attempts. */
const NOISE =
  /No connection established\. Last error: (Error: )?|\.? ?Resolution note: | \(\d{4}-\S+Z\)/g

/** gRPC passes on the error of a connection only as text. */
function decode(details: string): [message: string, cause?: LinkCause] {
  if (details.includes('wrong version number')) {
    const advice = 'correct listener.security.protocol.map'
    return [`the peer does not use TLS, but this node does: ${advice}`, 'tls']
  }
  if (ENDED.test(details)) return ['the connection was closed', 'reset']
  if (TLS_FAILURE.test(details)) {
    const reason = details.split(':').findLast((part) => /[a-z]/.test(part) && !part.includes('/'))
    const advice = 'check the ssl settings of both nodes'
    return [`the TLS handshake failed (${reason?.trim()}): ${advice}`, 'tls']
  }
  if (details.includes(UNRESOLVED)) return [details, 'dns']
  if (/(^| )TLS\b/.test(details)) return [details, 'tls']
  if (/EHOSTUNREACH|ENETUNREACH/.test(details)) return [details, 'no-route']
  return /(^| )closed\b/.test(details) ? [details, 'reset'] : [details]
}

/** Matches a closed connection, whichever layer reported it. */
const ENDED = /RST_STREAM|ECONNRESET|Connection dropped|socket hang up/

const TLS_FAILURE = /SSL routines|certificate|SSL alert/

function codeOf(status: Status): RpcError['code'] {
  switch (status.code) {
    case grpc.status.DEADLINE_EXCEEDED:
      return 'timeout'
    case grpc.status.RESOURCE_EXHAUSTED:
      return 'too-large'
    case grpc.status.UNIMPLEMENTED:
      return 'unsupported'
    case grpc.status.CANCELLED:
      return 'cancelled'
    default:
      if (status.details.includes('ECONNREFUSED')) return 'refused'
      return TLS_FAILURE.test(status.details) ? 'denied' : 'unavailable'
  }
}

function noResponse(method: string): RpcError {
  return new RpcError('unavailable', `${method}: no response was received`)
}

function asRpcError(error: unknown): RpcError {
  if (error instanceof RpcError) return error
  return new RpcError('unavailable', String(error), { cause: error })
}
