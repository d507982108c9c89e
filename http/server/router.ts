/**
 * Serves the routes of `api/routes.ts`. A request is matched, checked for its origin,
 * authenticated, counted against its user's limits and validated, in that order, before its handler
 * runs.
 */
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Clock, Timer } from '../../base/clock.ts'
import type { Logger } from '../../base/logger.ts'
import type { Subject } from '../../base/security/authorizer.ts'
import type { Change } from '../api/common.ts'
import type { Readiness } from '../api/node.ts'
import { ROUTES, type Route, type RouteName, urlPathOf } from '../api/routes.ts'
import type { UserCluster } from '../cluster/user-cluster.ts'
import { consoleAsset, RUNBOOKS_PATH } from './console-assets.ts'
import { HttpError } from './errors.ts'
import { type Caller, type Gatekeeper, loginRequired } from './gatekeeper.ts'
import {
  type ApiContext,
  type Document,
  type Download,
  type Handlers,
  StreamedJson,
} from './handlers.ts'
import { openApiDocument } from './openapi.ts'
import { expectNoBody, type Match, pathOf, requestOf, routesAt } from './requests.ts'
import {
  EVENT_STREAM_HEADERS,
  eventText,
  JSON_TYPE,
  jsonDocument,
  StreamedResponse,
  sendDocument,
  sendError,
} from './responses.ts'
import { abortExchange, type Exchange, Limits, serveExchange } from './serving.ts'

/** Keeps proxies from closing an event stream that has nothing to report. */
const HEARTBEAT_MS = 10_000
const MIB = 1024 * 1024

const STARTING: Readiness = {
  isReady: false,
  state: 'starting',
  status: 'starting',
  reasons: ['starting'],
}
/** The routes that the router serves itself. */
const OWN_ROUTES = ['liveness', 'readiness', 'openApi', 'session', 'login', 'logout']

/** Everything that needs a running node. */
export interface Api {
  readonly clock: Clock
  readonly gatekeeper: Gatekeeper
  readonly handlers: Handlers
  readiness(): Readiness
  clusterFor(user: Subject): UserCluster
  /** Releases whatever the handlers hold. */
  close(): void
}

/** A request whose caller has been admitted. */
interface Call extends Exchange {
  readonly api: Api
  readonly match: Match
  readonly caller: Caller
  run(output?: unknown): Promise<unknown>
}

type AnyHandler = (request: object, context: ApiContext, output: unknown) => unknown

export class Router {
  readonly #logger: Logger
  readonly #limits = new Limits()
  #api: Api | undefined
  #openApi: Document | undefined

  constructor(logger: Logger) {
    this.#logger = logger
  }

  attach(api: Api): void {
    this.#api = api
  }

  close(): void {
    this.#api?.close()
  }

  scopeOf(path: string): Route['scope'] {
    return path === RUNBOOKS_PATH ? 'probes' : routesAt(path)[0]?.route.scope
  }

  reject(response: ServerResponse, error: HttpError, headers = {}): void {
    sendError(response, error, headers)
  }

  serve(request: IncomingMessage, response: ServerResponse, claim: Exchange['claim']) {
    const dispatch = (exchange: Exchange) => this.#dispatch(exchange)
    return serveExchange({ request, response, claim }, this.#logger, this, dispatch)
  }

  async #dispatch(exchange: Exchange): Promise<void> {
    const { request, response } = exchange
    const isRead = request.method === 'GET' || request.method === 'HEAD'
    if (isRead) expectNoBody(request)
    const asset = isRead ? await consoleAsset(pathOf(request), request.headers) : undefined
    if (asset !== undefined) return sendDocument(response, asset.status, asset, asset.headers)
    const match = matchOf(request, response)
    const { name, route } = match
    const api = this.#api
    if (name === 'liveness') return sendResult(response, route, { status: 'live' })
    if (name === 'readiness') return sendResult(response, route, api?.readiness() ?? STARTING)
    if (api === undefined) throw new HttpError(503, 'BROKER_NOT_AVAILABLE', 'The node is starting')
    api.gatekeeper.checkOrigin(request, route)
    if (route.needs?.includes('public')) return this.#servePublic(exchange, api, match)
    const call = this.#callOf(exchange, api, match, await api.gatekeeper.admit(request, route))
    if (route.events !== undefined) return this.#serveEvents(call)
    if (route.download !== undefined) return this.#serveDownload(call, route.download)
    return this.#serveResult(call)
  }

  async #servePublic({ request, response }: Exchange, api: Api, match: Match): Promise<void> {
    const { gatekeeper, handlers } = api
    const fields = await requestOf(request, match)
    if (match.name === 'openApi') {
      const isServed = (name: string) => name in handlers || OWN_ROUTES.includes(name)
      const names = Object.keys(ROUTES).filter(isServed) as RouteName[]
      this.#openApi ??= jsonDocument(openApiDocument(names))
      return sendDocument(response, 200, this.#openApi)
    }
    const { session, cookies } = await (match.name === 'login'
      ? gatekeeper.logIn(request, fields)
      : gatekeeper[match.name === 'logout' ? 'logOut' : 'session'](request, fields))
    if (cookies !== undefined) response.setHeader('set-cookie', cookies)
    sendResult(response, match.route, session)
  }

  #callOf(exchange: Exchange, api: Api, match: Match, caller: Caller): Call {
    const { request, controller } = exchange
    const { signal } = controller
    const handler = api.handlers[match.name] as AnyHandler | undefined
    if (handler === undefined) throw noSuchRoute()
    const abort = (reason: Error) => abortExchange(exchange, reason)
    this.#limits.admit(exchange, caller.account)
    const run = async (output?: unknown) => {
      signal.throwIfAborted()
      const fields = await requestOf(request, match)
      const { user, permissions, account, showsRecords } = caller
      const cluster = api.clusterFor(user)
      const context = { principal: user.principal, permissions, account, showsRecords }
      return handler(fields, { ...context, cluster, signal, abort }, output)
    }
    return { ...exchange, api, match, caller, run }
  }

  async #serveResult(call: Call): Promise<void> {
    const { response, match, caller } = call
    const { name, route } = match
    const result = await this.#limits.run(caller.account, call.run)
    if (route.method !== 'GET') this.#audit(caller.user, name, result as Change)
    if (result instanceof StreamedJson) {
      // One slice of it is in memory at a time.
      const heldBytes = Math.min(result.sizeBytes, MIB)
      this.#limits.hold(call, caller.account, heldBytes)
      const body = outputOf(call, { 'content-type': JSON_TYPE })
      body.announce(result.sizeBytes)
      for await (const piece of result.pieces) await body.write(piece)
      return body.end()
    }
    const document = route.document === undefined ? documentOf(route, result) : (result as Document)
    const sizeBytes = document.pieces.reduce((sum, piece) => sum + piece.length, 0)
    // The outcome of a change is always reported.
    if (route.method === 'GET') this.#limits.hold(call, caller.account, sizeBytes)
    sendDocument(response, statusOf(route, result), document)
  }

  #audit({ principal, host }: Subject, route: RouteName, { isApplied, summary }: Change): void {
    if (!isApplied) return
    this.#logger.info('Change made over HTTP', {
      event: 'http.change_applied',
      audit: 'change',
      principal,
      host,
      route,
      summary: summary.slice(0, 500),
    })
  }

  async #serveEvents(call: Call): Promise<void> {
    const { response, caller, api } = call
    this.#limits.openStream(call, caller.account)
    const stream = outputOf(call, EVENT_STREAM_HEADERS)
    const send = (event: string, data: unknown) => stream.write(eventText(event, data))
    let heartbeat: Timer | undefined
    const scheduleHeartbeat = () => {
      heartbeat = api.clock.after(HEARTBEAT_MS, () => {
        scheduleHeartbeat()
        // A failure has aborted the signal, so the handler reports it.
        if (!response.writableNeedDrain) send('heartbeat', {}).catch(() => {})
      })
    }
    scheduleHeartbeat()
    try {
      await call.run(send)
      stream.end()
    } finally {
      heartbeat?.cancel()
    }
  }

  async #serveDownload(call: Call, type: string): Promise<void> {
    this.#limits.openStream(call, call.caller.account)
    const name = (call.match.fields['topic'] ?? 'records').replace(/[^\w.-]/g, '_')
    const body = outputOf(call, {
      'content-type': type,
      'content-disposition': `attachment; filename="${name}.jsonl"`,
    })
    await call.run(body satisfies Download)
    body.end()
  }
}

/** The login is checked before every write. */
function outputOf(
  { response, controller, caller }: Call,
  headers: Readonly<Record<string, string>>,
): StreamedResponse {
  return new StreamedResponse(response, headers, () => {
    if (!caller.isCurrent()) controller.abort(loginRequired())
    controller.signal.throwIfAborted()
  })
}

/** People read the state of a node with curl, so it is indented. */
const documentOf = ({ isLocal }: Route, result: unknown): Document =>
  jsonDocument(result, isLocal ? 2 : 0)

const statusOf = ({ unless }: Route, result: unknown): number =>
  unless === undefined || (result as Record<string, boolean>)[unless.field] ? 200 : unless.status

function sendResult(response: ServerResponse, route: Route, result: unknown): void {
  sendDocument(response, statusOf(route, result), documentOf(route, result))
}

const noSuchRoute = () =>
  new HttpError(404, 'NOT_FOUND', `No such route; ${urlPathOf(ROUTES.openApi)} lists all routes`)

function methodsOf({ method, events, download, scope }: Route): string[] {
  if (method !== 'GET' || events !== undefined || download !== undefined) return [method]
  // HAProxy probes with OPTIONS by default.
  return scope === 'probes' ? ['GET', 'HEAD', 'OPTIONS'] : ['GET', 'HEAD']
}

function matchOf(request: IncomingMessage, response: ServerResponse): Match {
  const matches = routesAt(pathOf(request))
  const match = matches.find(({ route }) => methodsOf(route).includes(request.method ?? ''))
  if (match !== undefined) return match
  if (matches.length === 0) throw noSuchRoute()
  const allowed = matches.flatMap(({ route }) => methodsOf(route)).join(', ')
  response.setHeader('allow', allowed)
  throw new HttpError(405, 'METHOD_NOT_ALLOWED', `This path accepts only ${allowed}`)
}
