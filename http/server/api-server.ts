/**
 * Serves the routes of `api/routes.ts`. A request is matched, checked for its origin,
 * authenticated and validated, in that order, before its handler runs.
 */

import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Clock, Timer } from '../../base/clock.ts'
import { stackOf } from '../../base/errors.ts'
import type { Logger } from '../../base/logger.ts'
import type { Subject } from '../../security/authorizer.ts'
import type { Identity } from '../access-control.ts'
import type { Change } from '../api/common.ts'
import { API_PREFIX, ROUTES, type RouteName } from '../api/routes.ts'
import type { UserCluster } from '../cluster/user-cluster.ts'
import { HttpError, httpErrorOf } from './errors.ts'
import { type Gatekeeper, loginRequired, type SessionResult } from './gatekeeper.ts'
import type { ApiContext, Handlers } from './handlers.ts'
import { openApiDocument } from './openapi.ts'
import { callerOf, type Match, requestOf, routesAt } from './requests.ts'
import { EVENT_STREAM_HEADERS, eventText, StreamedResponse, sendJson } from './responses.ts'

const OPENAPI_PATH = `${API_PREFIX}openapi.json`
const OWN_PATHS = new RegExp(`^${API_PREFIX}(cluster/|dev/|(session|openapi\\.json)($|\\?))`)
/** Keeps proxies from closing an event stream that has nothing to report. */
const HEARTBEAT_MS = 10_000
/** Half of the server's connections, so that open tabs cannot lock out probes and scrapes. */
const STREAMS_MAX = 128
/** Limit on the total size of JSON responses that clients have not read yet. */
const UNSENT_BYTES_MAX = 64 * 1024 * 1024

export const isApiPath = (url: string): boolean => OWN_PATHS.test(url)

export interface ApiServerDeps {
  readonly clock: Clock
  readonly logger: Logger
  readonly gatekeeper: Gatekeeper
  readonly handlers: Handlers
  clusterFor(user: Subject): UserCluster
  /** Releases whatever the handlers hold. */
  close(): void
}

/** A request that has passed all checks. */
interface Call {
  readonly match: Match
  readonly identity: Identity
  readonly response: ServerResponse
  readonly controller: AbortController
  run(send?: unknown): Promise<unknown>
}

type AnyHandler = (request: object, context: ApiContext, send: unknown) => unknown

export class ApiServer {
  readonly #deps: ApiServerDeps
  #streamCount = 0
  #unsentBytes = 0

  constructor(deps: ApiServerDeps) {
    this.#deps = deps
  }

  close(): void {
    this.#deps.close()
  }

  /** Never rejects. */
  async serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const controller = new AbortController()
    response.once('close', () => controller.abort())
    try {
      await this.#dispatch(request, response, controller)
    } catch (thrown) {
      const { signal } = controller
      const error = this.#explain(signal.aborted ? signal.reason : thrown, request)
      if (error === undefined || response.destroyed) return
      // An interrupted download must not look complete.
      if (response.headersSent && response.getHeader('content-disposition')) response.destroy()
      else if (response.headersSent) response.end(eventText('failure', error.body))
      else {
        response.removeHeader('content-disposition')
        sendJson(response, error.status, error.body, {
          // A Basic challenge would make browsers show their own login dialog.
          ...(error.status === 401 && { 'www-authenticate': 'Bearer realm="odradek"' }),
          ...(!request.complete && { connection: 'close' }),
        })
      }
    }
  }

  /** Returns undefined if the client has disconnected. */
  #explain(error: unknown, request: IncomingMessage): HttpError | undefined {
    const known = httpErrorOf(error)
    if (known !== undefined) return known
    if (error instanceof Error && error.name === 'AbortError') return undefined
    this.#deps.logger.error('HTTP request failed', {
      event: 'http.request_failed',
      // The query is left out, because a filter may quote the contents of records.
      path: pathOf(request),
      error: stackOf(error),
    })
    const message = 'Internal error; see the log of this node for details'
    return new HttpError(500, 'UNKNOWN_SERVER_ERROR', message)
  }

  async #dispatch(
    request: IncomingMessage,
    response: ServerResponse,
    controller: AbortController,
  ): Promise<void> {
    const { gatekeeper, handlers, clusterFor } = this.#deps
    if (this.#unsentBytes > UNSENT_BYTES_MAX) {
      throw new HttpError(503, 'TOO_MANY_REQUESTS', 'Too many responses are waiting to be read')
    }
    if (pathOf(request) === OPENAPI_PATH && request.method === 'GET') {
      const names = (Object.keys(ROUTES) as RouteName[]).filter((name) => this.#serves(name))
      return this.#send(response, openApiDocument(names))
    }
    const match = matchOf(request, response)
    const { name, route } = match
    gatekeeper.checkOrigin(request, route)
    if (route.needs?.includes('public')) {
      const { session, setCookie } = await this.#serveSession(request, match)
      if (setCookie !== undefined) response.setHeader('set-cookie', setCookie)
      return this.#send(response, session)
    }
    const identity = await gatekeeper.admit(request, route)
    const handler = handlers[name] as AnyHandler | undefined
    if (handler === undefined) throw noSuchRoute()
    const fields = await requestOf(request, match)
    const user = { principal: identity.principal, host: callerOf(request).address }
    const showsRecords = gatekeeper.showsRecords(request)
    const context = { cluster: clusterFor(user), signal: controller.signal, showsRecords }
    const run = async (send?: unknown) => handler(fields, context, send)
    if (route.response === undefined) {
      return this.#stream({ match, identity, response, controller, run })
    }
    const result = await run()
    if (route.method !== 'GET') this.#audit(user, name, result as Change)
    this.#send(response, result)
  }

  #serves(name: RouteName): boolean {
    return name in this.#deps.handlers || ROUTES[name].path === ROUTES.session.path
  }

  async #serveSession(request: IncomingMessage, match: Match): Promise<SessionResult> {
    const { gatekeeper } = this.#deps
    const fields = await requestOf(request, match)
    if (match.name === 'login') return gatekeeper.logIn(request, fields)
    return match.name === 'logout' ? gatekeeper.logOut(request) : gatekeeper.session(request)
  }

  #send(response: ServerResponse, value: unknown): void {
    if (response.destroyed) return
    const sizeBytes = sendJson(response, 200, value)
    this.#unsentBytes += sizeBytes
    response.once('close', () => {
      this.#unsentBytes -= sizeBytes
    })
  }

  #audit({ principal, host }: Subject, route: RouteName, { isApplied, summary }: Change): void {
    if (!isApplied) return
    this.#deps.logger.info('Change made over HTTP', {
      event: 'http.change_applied',
      audit: 'change',
      principal,
      host,
      route,
      summary: summary.slice(0, 500),
    })
  }

  /** Runs a handler that sends events or a download. The login is checked before every write. */
  async #stream({ match, identity, response, controller, run }: Call): Promise<void> {
    if (this.#streamCount >= STREAMS_MAX) {
      throw new HttpError(429, 'TOO_MANY_REQUESTS', `This node has ${STREAMS_MAX} open streams`)
    }
    const { download } = match.route
    const stream = new StreamedResponse(
      response,
      download === undefined ? EVENT_STREAM_HEADERS : { 'content-type': download },
    )
    const write = async (text: string) => {
      if (!identity.isCurrent()) controller.abort(loginRequired())
      controller.signal.throwIfAborted()
      await stream.write(text)
    }
    const send = (event: string, data: unknown) => write(eventText(event, data))
    let heartbeat: Timer | undefined
    const scheduleHeartbeat = () => {
      heartbeat = this.#deps.clock.after(HEARTBEAT_MS, () => {
        scheduleHeartbeat()
        // A failure has aborted the signal, so the handler reports it.
        if (!response.writableNeedDrain) send('heartbeat', {}).catch(() => {})
      })
    }
    if (download === undefined) scheduleHeartbeat()
    else {
      const name = (match.fields['topic'] ?? 'records').replace(/[^\w.-]/g, '_')
      response.setHeader('content-disposition', `attachment; filename="${name}.jsonl"`)
    }
    this.#streamCount++
    try {
      await run(download === undefined ? send : write)
      stream.end()
    } finally {
      this.#streamCount--
      heartbeat?.cancel()
    }
  }
}

const pathOf = ({ url = '' }: IncomingMessage): string => url.split('?', 1)[0]!

const noSuchRoute = () =>
  new HttpError(404, 'NOT_FOUND', `No such route; ${OPENAPI_PATH} lists all routes`)

function matchOf(request: IncomingMessage, response: ServerResponse): Match {
  const matches = routesAt(pathOf(request))
  const match = matches.find(({ route }) => route.method === request.method)
  if (match !== undefined) return match
  if (matches.length === 0) throw noSuchRoute()
  const allowed = matches.map(({ route }) => route.method).join(', ')
  response.setHeader('allow', allowed)
  throw new HttpError(405, 'METHOD_NOT_ALLOWED', `This path accepts only ${allowed}`)
}
