/**
 * The HTTP server of a node. It listens on the node's addresses, decides whether a request may be
 * served where and how it arrived, and passes it to the router.
 *
 * Metrics and probes are served under any Host, because scrapers and load balancers send names that
 * the node cannot know. To prevent DNS rebinding, the Host of any other request must be an IP
 * address, localhost or a configured name.
 */
import type { IncomingMessage, Server, ServerResponse } from 'node:http'
import { type AddressInfo, isIP } from 'node:net'
import {
  type Address,
  hostPort,
  isLoopback,
  listenError,
  TakenPortError,
} from '../../base/address.ts'
import { UserError } from '../../base/errors.ts'
import type { Logger } from '../../base/logger.ts'
import type { TlsListeners } from '../../base/real/tls.ts'
import { Connections, createBoundedServer, REQUEST_TIMEOUT_MS } from './connections.ts'
import { acceptTls } from './dual-protocol.ts'
import { HttpError } from './errors.ts'
import type { Scope } from './exposure.ts'
import { tooMany } from './fair-shares.ts'
import { addressOf, forwardedFor, isEncrypted, pathOf } from './requests.ts'
import { type Api, Router } from './router.ts'

/** What a server serves: the HTTP API, or the schema registry. */
export interface Site {
  /** Returns the scope of a path that monitoring addresses serve too. */
  scopeOf(path: string): Scope | undefined
  /** Never rejects. */
  serve(request: IncomingMessage, response: ServerResponse, claim: () => () => void): Promise<void>
  reject(response: ServerResponse, error: HttpError, headers?: Record<string, string>): void
  close(): void
}

export interface ListenOptions {
  /** The setting that the address comes from, for error messages. */
  readonly setting: string
  /** Returns what is served on a connection that arrived at this local IP address. */
  scopeAt(localIp: string): Scope
}

const MAIN_ADDRESS: ListenOptions = { setting: 'http.address', scopeAt: () => 'all' }
/** A rejection that a setting can resolve is logged for this many different subjects. */
const LOGGED_REJECTIONS_MAX = 100
const HOST_LENGTH_MAX = 260
const PATH_LENGTH_MAX = 2048

const UNKNOWN_HOST = 'unknown Host header: use an IP address, localhost or a name in http.hosts'
const MONITORING_ONLY =
  'this address serves only /metrics, /metrics/*, /livez and /readyz; the console and the ' +
  "API are served at the node's http.address"
const METRICS_PROTECTED =
  'metrics need a login, so other machines can read them only under TLS; set ssl.keystore.location'

export class HttpServer {
  readonly #logger: Logger
  readonly #router: Router
  readonly #site: Site
  readonly #hosts: ReadonlySet<string> | undefined
  readonly #requestTimeoutMs: number
  /** One server for each address, so that the addresses do not share a connection limit. */
  readonly #servers = new Map<Server, Connections>()
  readonly #loggedRejections = new Set<string>()
  #tls: TlsListeners | undefined
  #isProxied = false
  #port = 0

  /** `hosts` are the allowed Host names, in addition to localhost and IP addresses. */
  constructor(
    logger: Logger,
    hosts: readonly string[] | 'any',
    requestTimeoutMs = REQUEST_TIMEOUT_MS,
    site?: Site,
  ) {
    this.#logger = logger
    this.#router = new Router(logger)
    this.#site = site ?? this.#router
    this.#hosts =
      hosts === 'any'
        ? undefined
        : new Set(['localhost', ...hosts.map((host) => host.toLowerCase())])
    this.#requestTimeoutMs = requestTimeoutMs
  }

  /** The port of the first address. */
  get port(): number {
    return this.#port
  }

  /** Until this is called, only the probes and the files of the console are served. */
  attach(api: Api): void {
    this.#router.attach(api)
  }

  /**
   * Serves HTTPS. The same port still accepts plaintext for health checks and from the local
   * machine, so that probes and shutdown hooks need no certificate. Call it before `listen`.
   * A proxy may use plaintext too, except on a monitoring address, which scrapers reach directly.
   */
  useTls(tls: TlsListeners, isProxied = false): void {
    this.#tls = tls
    this.#isProxied = isProxied
  }

  listen(host: string, port: number, options = MAIN_ADDRESS): Promise<void> {
    const server = createBoundedServer(this.#requestTimeoutMs)
    const connections = new Connections()
    if (this.#tls !== undefined) acceptTls(server, this.#tls)
    server.on('connection', (socket) => connections.add(socket))
    server.on('request', (request: IncomingMessage, response: ServerResponse) => {
      const { socket } = request
      const localIp = (socket.localAddress ?? '').replace(/^::ffff:/, '')
      const rejection = connections.begin(socket, response, forwardedFor(request))
        ? this.#rejection(request, options.scopeAt(localIp))
        : tooMany('This connection has too many pipelined requests')
      if (rejection !== undefined) this.#site.reject(response, rejection, { connection: 'close' })
      else void this.#site.serve(request, response, () => connections.claim(socket))
    })
    return new Promise((resolve, reject) => {
      // The handler stays, because a failed accept (EMFILE) is also reported as an error.
      server.on('error', (error: NodeJS.ErrnoException) => {
        reject(explain(error, options.setting, { host, port }))
      })
      server.listen({ port, ...(host !== '' && { host }) }, () => {
        this.#port ||= (server.address() as AddressInfo).port
        this.#servers.set(server, connections)
        resolve()
      })
    })
  }

  async close(): Promise<void> {
    const closed = [...this.#servers.keys()].map((one) => new Promise((done) => one.close(done)))
    for (const connections of this.#servers.values()) connections.closeAll()
    this.#site.close()
    await Promise.all(closed)
  }

  #rejection(request: IncomingMessage, scope: Scope): HttpError | undefined {
    const path = pathOf(request)
    if (path.length > PATH_LENGTH_MAX) {
      return new HttpError(414, 'INVALID_REQUEST', 'The path is too long')
    }
    const needed = this.#site.scopeOf(path)
    if (needed === 'probes') return undefined
    if (needed === 'metrics') {
      if (scope === 'probes') return this.#reject(request, 403, 'metrics', METRICS_PROTECTED)
    } else if (scope !== 'all') {
      return new HttpError(403, 'NOT_SERVED_HERE', MONITORING_ONLY)
    } else if (!this.#isKnownHost(request.headers.host)) {
      return this.#reject(request, 421, request.headers.host ?? '', UNKNOWN_HOST)
    }
    if (this.#isProxied && scope === 'all') return undefined
    const isPlaintext = this.#tls !== undefined && !isEncrypted(request)
    if (!isPlaintext || isLoopback(request.socket.remoteAddress)) return undefined
    return this.#reject(request, 403, 'plaintext', 'this port requires TLS: use https://')
  }

  /** Logs the first rejection for each subject, because scrapers and proxies hide the response. */
  #reject(request: IncomingMessage, status: number, subject: string, reason: string): HttpError {
    const key = `${status} ${subject.slice(0, HOST_LENGTH_MAX)}`
    if (this.#loggedRejections.size < LOGGED_REJECTIONS_MAX && !this.#loggedRejections.has(key)) {
      this.#loggedRejections.add(key)
      this.#logger.warn('HTTP request rejected', {
        event: 'http.request_rejected',
        status,
        host: request.headers.host?.slice(0, HOST_LENGTH_MAX) ?? '',
        remote: addressOf(request),
        reason,
      })
    }
    return new HttpError(status, 'NOT_SERVED_HERE', reason)
  }

  #isKnownHost(header: string | undefined): boolean {
    if (this.#hosts === undefined) return true
    if (header === undefined) return false
    const name = header.replace(/:\d+$/, '').toLowerCase()
    return this.#hosts.has(name) || isIP(name.replace(/^\[|\]$/g, '')) !== 0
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
