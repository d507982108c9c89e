/**
 * The HTTP server on each node. It serves health checks, metrics and the node's own state, and
 * passes the routes of the cluster-wide API to `server/api-server.ts`.
 *
 * Metrics and probes are served under any Host, because scrapers and load balancers send names that
 * the node cannot know. To prevent DNS rebinding, the Host of any other request must be an IP
 * address, localhost or a configured name. Clients that are slow, send unexpected data or do not
 * read their responses use bounded resources and are disconnected.
 */
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import { type AddressInfo, isIP, type Socket } from 'node:net'
import { type Address, hostPort, listenError, TakenPortError } from '../base/address.ts'
import { UserError } from '../base/errors.ts'
import type { Logger } from '../base/logger.ts'
import { CONTENT_TYPES, type Exposition } from '../base/real/exposition.ts'
import type { TlsListeners } from '../base/real/tls.ts'
import { CLUSTER_NAME, type Operation, type Resource } from '../security/acls.ts'
import {
  type HttpCaller,
  type HttpDenial,
  type HttpPermissions,
  UNRESTRICTED,
} from './access-control.ts'
import { consoleAsset } from './console-assets.ts'
import type { DrainToken } from './drain-token.ts'
import { type ApiServer, isApiPath } from './server/api-server.ts'
import { acceptTls } from './server/dual-protocol.ts'
import { isLoopback, type Scope } from './server/exposure.ts'
import { limitIdleTime } from './server/idle-timeout.ts'
import { callerOf, isEncrypted, isProxied } from './server/requests.ts'

export interface Readiness {
  readonly isReady: boolean
  readonly state: string
  readonly reasons: readonly string[]
}

/**
 * The data behind the endpoints. Everything except `drain` is read-only. A method that takes
 * permissions omits the topics and groups that the caller may not describe.
 */
export interface AdminSource {
  /** Whether reading requires authentication. Health checks are always public. */
  readonly requiresLogin: boolean
  authenticate(caller: HttpCaller): Promise<HttpPermissions | HttpDenial>
  readiness(): Readiness
  metrics(exposition: Exposition, permissions: HttpPermissions): Promise<readonly Buffer[]>
  kafkaMetrics(exposition: Exposition, permissions: HttpPermissions): Promise<readonly Buffer[]>
  /** The health findings of this node. */
  findings(): unknown
  cluster(): unknown
  quorum(): unknown
  topics(permissions: HttpPermissions): unknown
  topic(name: string): unknown | undefined
  groups(permissions: HttpPermissions): unknown
  /** May return a promise, because the lag comes from the partition leaders. */
  group(name: string, permissions: HttpPermissions): unknown | undefined
  /** The throughput of the whole cluster. */
  throughput(permissions: HttpPermissions): Promise<unknown>
  config(): unknown
  /** Moves all leadership to other nodes. */
  drain(timeoutMs: number): Promise<DrainResult>
  readonly api?: Pick<ApiServer, 'serve' | 'close'>
}

export interface ListenOptions {
  /** The setting that the address comes from, for error messages. */
  readonly setting: string
  /** Returns what is served on a connection that arrived at this local IP address. */
  scopeAt(localIp: string): Scope
}

const MAIN_ADDRESS: ListenOptions = { setting: 'http.address', scopeAt: () => 'all' }
const PROBE_PATHS = ['/livez', '/readyz']
const METRICS_PATHS = ['/metrics', '/metrics/kafka']
/** A rejection that a setting can resolve is logged for this many different subjects. */
const LOGGED_REJECTIONS_MAX = 100
const HOST_LENGTH_MAX = 260
const PATH_LENGTH_MAX = 2048
export interface DrainResult {
  readonly isDrained: boolean
  /** Whether another live node could take over. */
  readonly hasSuccessor?: boolean
  /** The number of partitions that have no other in-sync replica. */
  readonly strandedPartitions?: number
}

export const DRAIN_PATH = '/api/v1/drain'
export const DRAIN_HEADER = 'x-odradek-drain'
export const DRAIN_TOKEN_HEADER = 'x-odradek-drain-token'
export const DRAIN_MAX_MS = 600_000
const HEADER_BYTES_MAX = 8192
/** Time limit for receiving a request. The headers must arrive within half of it. */
const REQUEST_TIMEOUT_MS = 10_000
/** How many times per request timeout the connections are checked. */
const CHECKS = 10
/** The idle timeout (no bytes in either direction), as a multiple of the request timeout. */
const IDLE_TIMEOUT_FACTOR = 1.5
const KEEP_ALIVE_MS = 5_000
const CONNECTIONS_MAX = 256
const REQUESTS_PER_CONNECTION_MAX = 1_000
/** Limit on the total size of responses that clients have not read yet. */
const UNSENT_BYTES_MAX = 64 * 1024 * 1024

interface HttpResponse {
  readonly status: number
  readonly type: string
  readonly pieces: readonly Buffer[]
  readonly headers?: Readonly<Record<string, string>>
}

const json = (status: number, value: unknown): HttpResponse => ({
  status,
  type: 'application/json; charset=utf-8',
  pieces: [Buffer.from(`${JSON.stringify(value, null, 2)}\n`)],
})

const errorResponse = (
  status: number,
  message: string,
  headers: Record<string, string> = {},
): HttpResponse => ({
  ...json(status, { error: message }),
  headers,
})

const DENIED: Readonly<Record<HttpDenial, HttpResponse>> = {
  unknown: errorResponse(
    401,
    'authentication required: send the password of a SASL user, or a token',
    {
      'www-authenticate': 'Basic realm="odradek", charset="UTF-8"',
    },
  ),
  unavailable: errorResponse(503, 'the credentials cannot be checked now; try again later'),
  'cross-site': errorResponse(403, 'cross-site requests are not allowed'),
}

/** Returns the response for a caller who lacks the permission, or undefined if it has it. */
function forbidden(
  permissions: HttpPermissions,
  operation: Operation,
  resource: Resource,
  name = CLUSTER_NAME,
): HttpResponse | undefined {
  if (permissions.authorize(operation, resource, name)) return undefined
  const target = resource === 'cluster' ? 'the cluster' : `${resource} ${name}`
  return errorResponse(
    403,
    `access denied: this user needs the ${operation} permission on ${target}`,
  )
}

const UNKNOWN_HOST = 'unknown Host header: use an IP address, localhost or a name in http.hosts'
const MONITORING_ONLY =
  'this address serves only /metrics, /metrics/kafka, /livez and /readyz; the console and the ' +
  "API are served at the node's http.address"
const METRICS_PROTECTED =
  'this node is secured, so other machines can read its metrics only with http.login=true and ' +
  'http.tls=node, or with http.insecure=true on a trusted network'

const pathOf = (request: IncomingMessage): string => (request.url ?? '/').split('?', 1)[0]!

const STARTING: Readiness = { isReady: false, state: 'starting', reasons: ['starting'] }

export class AdminServer {
  readonly #logger: Logger
  readonly #hosts: ReadonlySet<string>
  readonly #requestTimeoutMs: number
  /** One server for each address, so that the addresses do not share a connection limit. */
  readonly #servers: Server[] = []
  /** Each function closes the connections of one server that are still in their TLS handshake. */
  readonly #closeHandshakes: (() => void)[] = []
  readonly #loggedRejections = new Set<string>()
  #tls: TlsListeners | undefined
  #source: AdminSource | undefined
  #drainToken: DrainToken | undefined
  #port = 0
  #unsentBytes = 0

  /** `hosts` are the allowed Host names, in addition to localhost and IP addresses. */
  constructor(logger: Logger, hosts: readonly string[], requestTimeoutMs = REQUEST_TIMEOUT_MS) {
    this.#logger = logger
    this.#hosts = new Set(['localhost', ...hosts.map((host) => host.toLowerCase())])
    this.#requestTimeoutMs = requestTimeoutMs
  }

  /** The port of the first address. */
  get port(): number {
    return this.#port
  }

  /**
   * Attaches the node. Until then, only the health checks are available. A secured node passes a
   * `drainToken`, and a drain then requires that token or a user's credentials.
   */
  show(source: AdminSource, drainToken?: DrainToken): void {
    this.#drainToken = drainToken
    this.#source = source
  }

  /**
   * Serves HTTPS. The same port still accepts plaintext for health checks and from the local
   * machine, so that probes and shutdown hooks need no certificate. Call it before `listen`.
   */
  useTls(tls: TlsListeners): void {
    this.#tls = tls
  }

  listen(host: string, port: number, options = MAIN_ADDRESS): Promise<void> {
    const server = createBoundedServer(this.#requestTimeoutMs)
    server.on('request', (request, response) => {
      const localIp = (request.socket.localAddress ?? '').replace(/^::ffff:/, '')
      void this.#serve(request, response, options.scopeAt(localIp))
    })
    if (this.#tls !== undefined) this.#closeHandshakes.push(acceptTls(server, this.#tls))
    return new Promise((resolve, reject) => {
      server.once('error', (error: NodeJS.ErrnoException) => {
        reject(explain(error, options.setting, { host, port }))
      })
      server.listen({ port, ...(host !== '' && { host }) }, () => {
        this.#port ||= (server.address() as AddressInfo).port
        this.#servers.push(server)
        resolve()
      })
    })
  }

  async close(): Promise<void> {
    const closed = this.#servers.map((server) => new Promise((resolve) => server.close(resolve)))
    for (const server of this.#servers) server.closeAllConnections()
    for (const close of this.#closeHandshakes) close()
    this.#source?.api?.close()
    await Promise.all(closed)
  }

  async #serve(request: IncomingMessage, response: ServerResponse, scope: Scope): Promise<void> {
    let result = this.#rejection(request, scope)
    const api = this.#source?.api
    if (result === undefined && api !== undefined && isApiPath(request.url ?? '/')) {
      return api.serve(request, response)
    }
    try {
      result ??= await this.#route(request)
    } catch (error) {
      this.#logger.error('HTTP request failed', {
        event: 'http.request_failed',
        path: request.url,
        error: String(error),
      })
      result = errorResponse(500, 'internal error; see the log of this node for details')
    }
    request.resume()
    this.#send(response, result, request.method === 'HEAD')
  }

  #send(response: ServerResponse, result: HttpResponse, isHead: boolean): void {
    const sizeBytes = result.pieces.reduce((sum, piece) => sum + piece.length, 0)
    const isWritten = !isHead
    if (isWritten) this.#unsentBytes += sizeBytes
    response.once('close', () => {
      if (isWritten) this.#unsentBytes -= sizeBytes
    })
    response.writeHead(result.status, {
      'content-type': result.type,
      'content-length': sizeBytes,
      'cache-control': 'no-store',
      'x-content-type-options': 'nosniff',
      'content-security-policy': "default-src 'none'; frame-ancestors 'none'",
      ...result.headers,
    })
    if (isWritten) for (const piece of result.pieces) response.write(piece)
    response.end()
  }

  /** Applies the rules that hold for every path. */
  #rejection(request: IncomingMessage, scope: Scope): HttpResponse | undefined {
    const path = pathOf(request)
    if (PROBE_PATHS.includes(path)) return undefined
    if (METRICS_PATHS.includes(path)) {
      if (scope === 'probes') return this.#reject(request, 403, 'metrics', METRICS_PROTECTED)
    } else if (scope !== 'all') {
      return errorResponse(403, MONITORING_ONLY, { connection: 'close' })
    } else if (!this.#isKnownHost(request.headers.host)) {
      return this.#reject(request, 421, request.headers.host ?? '', UNKNOWN_HOST)
    }
    const isPlaintext = this.#tls !== undefined && !isEncrypted(request)
    if (!isPlaintext || isLoopback(request.socket.remoteAddress)) return undefined
    return this.#reject(request, 403, 'plaintext', 'this port requires TLS: use https://')
  }

  /** Logs the first rejection for each subject, because scrapers and proxies hide the response. */
  #reject(request: IncomingMessage, status: number, subject: string, reason: string): HttpResponse {
    const key = `${status} ${subject.slice(0, HOST_LENGTH_MAX)}`
    if (this.#loggedRejections.size < LOGGED_REJECTIONS_MAX && !this.#loggedRejections.has(key)) {
      this.#loggedRejections.add(key)
      this.#logger.warn('HTTP request rejected', {
        event: 'http.request_rejected',
        status,
        host: request.headers.host?.slice(0, HOST_LENGTH_MAX) ?? '',
        remote: callerOf(request).address,
        reason,
      })
    }
    return errorResponse(status, reason, { connection: 'close' })
  }

  #route(request: IncomingMessage): HttpResponse | Promise<HttpResponse> {
    const url = request.url ?? '/'
    if (url.length > PATH_LENGTH_MAX) return errorResponse(414, 'the path is too long')
    if (request.method === 'POST' && url === DRAIN_PATH) return this.#drain(request)
    if (this.#source === undefined && isApiPath(url)) {
      return errorResponse(503, 'the node is starting', { connection: 'close' })
    }
    const path = pathOf(request)
    // HAProxy probes with OPTIONS by default.
    const isProbe = request.method === 'OPTIONS' && PROBE_PATHS.includes(path)
    if (request.method !== 'GET' && request.method !== 'HEAD' && !isProbe) {
      const message = `method ${request.method} is not allowed: this endpoint is read-only`
      return errorResponse(405, message, { allow: 'GET, HEAD', connection: 'close' })
    }
    const { 'content-length': length, 'transfer-encoding': encoding } = request.headers
    if ((length !== undefined && length !== '0') || encoding !== undefined) {
      return errorResponse(413, 'this endpoint does not accept a request body', {
        connection: 'close',
      })
    }
    if (this.#unsentBytes > UNSENT_BYTES_MAX) {
      return errorResponse(503, 'too many responses are waiting to be read; try again later')
    }
    return (
      this.#health(path) ??
      consoleAsset(path, request.headers) ??
      this.#authorizedEndpoint(path, request)
    )
  }

  /**
   * Draining accepts only loopback connections, and requires a
   * header that a cross-site page cannot make a browser send.
   */
  async #drain(request: IncomingMessage): Promise<HttpResponse> {
    const limit = Number(request.headers[DRAIN_HEADER])
    if (!isLoopback(request.socket.remoteAddress) || !(limit > 0 && limit <= DRAIN_MAX_MS)) {
      const message =
        `a drain request must come from localhost and have the header ${DRAIN_HEADER}: ` +
        'TIMEOUT_MS'
      return errorResponse(403, message, { connection: 'close' })
    }
    if (this.#source === undefined) return errorResponse(503, 'the node is starting')
    const caller = await this.#drainCaller(request, this.#source)
    if (typeof caller !== 'string') return caller
    this.#logger.info('Drain requested over HTTP', {
      event: 'http.drain_requested',
      audit: 'change',
      request: 'Drain',
      principal: caller,
      host: callerOf(request).address,
    })
    const result = await this.#source.drain(limit)
    return json(result.isDrained ? 200 : 504, result)
  }

  /** Returns the principal of a caller who may drain the node, or else the error response. */
  async #drainCaller(
    request: IncomingMessage,
    source: AdminSource,
  ): Promise<string | HttpResponse> {
    const token = this.#drainToken
    if (token === undefined && !source.requiresLogin) {
      if (!isProxied(request)) return UNRESTRICTED.principal
      return errorResponse(403, 'an unauthenticated drain request must not come through a proxy')
    }
    if (token?.matches(String(request.headers[DRAIN_TOKEN_HEADER]))) return 'DrainToken'
    const permissions = await source.authenticate(callerOf(request))
    if (permissions === 'cross-site' || permissions === 'unavailable') return DENIED[permissions]
    if (permissions === 'unknown') {
      const error = "authentication required: send the node's drain token or a user's credentials"
      return { ...DENIED.unknown, ...json(401, { error, tokenFile: token?.file }) }
    }
    return forbidden(permissions, 'alter', 'cluster') ?? permissions.principal
  }

  #health(path: string): HttpResponse | undefined {
    if (path === '/livez') return json(200, { status: 'live' })
    if (path !== '/readyz') return undefined
    const readiness = this.#source?.readiness() ?? STARTING
    return json(readiness.isReady ? 200 : 503, readiness)
  }

  async #authorizedEndpoint(path: string, request: IncomingMessage): Promise<HttpResponse> {
    const source = this.#source
    if (source === undefined) return errorResponse(503, 'the node is starting')
    const permissions = source.requiresLogin
      ? await source.authenticate(callerOf(request))
      : UNRESTRICTED
    if (typeof permissions === 'string') return DENIED[permissions]
    return (
      forbidden(permissions, 'describe', 'cluster') ??
      endpoint(source, path, request.headers.accept ?? '', permissions)
    )
  }

  #isKnownHost(header: string | undefined): boolean {
    if (header === undefined) return false
    const name = header.replace(/:\d+$/, '').toLowerCase()
    return this.#hosts.has(name) || isIP(name.replace(/^\[|\]$/g, '')) !== 0
  }
}

function createBoundedServer(requestTimeoutMs: number): Server {
  const server = createServer({
    headersTimeout: requestTimeoutMs / 2,
    requestTimeout: requestTimeoutMs,
    connectionsCheckingInterval: requestTimeoutMs / CHECKS,
    keepAliveTimeout: KEEP_ALIVE_MS,
    maxHeaderSize: HEADER_BYTES_MAX,
    requireHostHeader: false,
  })
  server.maxConnections = CONNECTIONS_MAX
  server.maxRequestsPerSocket = REQUESTS_PER_CONNECTION_MAX
  limitIdleTime(server, requestTimeoutMs * IDLE_TIMEOUT_FACTOR)
  server.on('clientError', (error: NodeJS.ErrnoException, socket) => {
    const isTooLarge = error.code === 'HPE_HEADER_OVERFLOW'
    const status = isTooLarge ? '431 Request Header Fields Too Large' : '400 Bad Request'
    // Browsers open connections in advance, and would read this as their first response.
    const isUnused = (socket as Socket).bytesRead === 0
    if (socket.writable && !isUnused) socket.end(`HTTP/1.1 ${status}\r\nConnection: close\r\n\r\n`)
    else socket.destroy()
  })
  return server
}

function endpoint(
  source: AdminSource,
  path: string,
  accept: string,
  permissions: HttpPermissions,
): HttpResponse | Promise<HttpResponse> {
  switch (path) {
    case '/metrics':
      return metrics(accept, (exposition) => source.metrics(exposition, permissions))
    case '/metrics/kafka':
      return metrics(accept, (exposition) => source.kafkaMetrics(exposition, permissions))
    case '/api/v1/health':
      return json(200, source.findings())
    case '/api/v1/cluster':
      return json(200, source.cluster())
    case '/api/v1/quorum':
      return json(200, source.quorum())
    case '/api/v1/topics':
      return json(200, source.topics(permissions))
    case '/api/v1/groups':
      return json(200, source.groups(permissions))
    case '/api/v1/throughput':
      return source.throughput(permissions).then((found) => json(200, found))
    case '/api/v1/config':
      return forbidden(permissions, 'describeConfigs', 'cluster') ?? json(200, source.config())
    default:
      return named(source, path, permissions)
  }
}

/** Serves the endpoint for a single topic or group. */
async function named(
  source: AdminSource,
  path: string,
  permissions: HttpPermissions,
): Promise<HttpResponse> {
  const match = /^\/api\/v1\/(topics|groups)\/([^/]+)$/.exec(path)
  const name = match === null ? undefined : decode(match[2]!)
  if (match === null || name === undefined) return errorResponse(404, 'no such endpoint')
  const resource = match[1] === 'topics' ? 'topic' : 'group'
  // Authorize first, so that the response does not reveal whether the resource exists.
  const denial = forbidden(permissions, 'describe', resource, name)
  if (denial !== undefined) return denial
  const found = resource === 'topic' ? source.topic(name) : await source.group(name, permissions)
  if (found !== undefined) return json(200, found)
  return errorResponse(404, `${resource} ${name} was not found on this node`)
}

async function metrics(
  accept: string,
  render: (exposition: Exposition) => Promise<readonly Buffer[]>,
): Promise<HttpResponse> {
  const isOpen = accept.includes('application/openmetrics-text')
  const exposition: Exposition = isOpen ? 'openmetrics' : 'prometheus'
  return { status: 200, type: CONTENT_TYPES[exposition], pieces: await render(exposition) }
}

function decode(text: string): string | undefined {
  try {
    return decodeURIComponent(text)
  } catch {
    return undefined
  }
}

function explain(error: NodeJS.ErrnoException, setting: string, address: Address): UserError {
  const cause = { cause: error }
  if (error.code === 'EADDRINUSE') {
    const place = `${setting} ${hostPort(address)}`
    const text = `${place} is already in use by another program; choose another port`
    return new TakenPortError(text, address.port, cause)
  }
  return new UserError(`${setting}: ${listenError(error, address).message}`, 1, cause)
}
