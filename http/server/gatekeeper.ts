/**
 * Decides who sent a request and which features it may use. It also serves the session routes.
 * The ACLs of topics and groups are checked later, by the nodes that hold the data.
 */

import type { IncomingMessage } from 'node:http'
import { isLoopback } from '../../base/address.ts'
import type { Subject } from '../../base/security/authorizer.ts'
import type { World } from '../../base/world.ts'
import { ANONYMOUS, type ClientPermissions } from '../../kafka/client-permissions.ts'
import { nodeSecurity } from '../../kafka/config/node-security.ts'
import type { Settings } from '../../kafka/config/settings.ts'
import { VERSION } from '../../node/version.ts'
import { CLUSTER_HEADER, REQUEST_HEADER } from '../api/common.ts'
import { DRAIN_HEADER, DRAIN_MAX_MS, DRAIN_TOKEN_HEADER } from '../api/node.ts'
import type { RequestOf, Route } from '../api/routes.ts'
import type { Capability, Session } from '../api/session.ts'
import {
  type Authenticator,
  type Credentials,
  credentialsIn,
  type Identity,
  type Origin,
} from './authenticator.ts'
import type { DrainToken } from './drain-token.ts'
import { expectPermission, HttpError, invalidRequest } from './errors.ts'
import {
  type Arrival,
  capabilityOf,
  disabled,
  ENABLED,
  hostNames,
  isUnderTls,
  protectsDrain,
} from './exposure.ts'
import { addressOf, forwardedFor, isEncrypted, proxySign, urlIn } from './requests.ts'
import { Sessions } from './sessions.ts'

export interface GatekeeperDeps {
  readonly world: Pick<World, 'clock' | 'random' | 'logger'>
  readonly settings: Settings
  readonly clusterId: string
  /** Whether this node can inject faults. */
  readonly hasFaults: boolean
  readonly drainToken?: DrainToken | undefined
  authenticator(): Authenticator
  permissionsOf(user: Subject): ClientPermissions
  /** False for a super user, and if there is no authorizer. */
  isRestricted(principal: string): boolean
  /** Calls `endSessionsOf` on every node, and returns those that did not respond. */
  endSessionsEverywhere(user: Subject): Promise<number[]>
}

/** The sender of a request that may proceed. */
export interface Caller extends Pick<Identity, 'isCurrent'> {
  readonly user: Subject
  /** The permissions for local routes. */
  readonly permissions: ClientPermissions
  /** The name under which the caller's use of shared resources is counted. */
  readonly account: string
  readonly showsRecords: boolean
}

export interface SessionResult {
  readonly session: Session
  readonly cookies?: readonly string[]
}

const NOBODY: Identity = { principal: ANONYMOUS, isCurrent: () => true }
const DRAIN_TOKEN_HOLDER: Identity = { principal: 'DrainToken', isCurrent: () => true }
const FAULTS_DENIED = disabled('Injecting faults requires the Alter permission on the cluster.')
const NO_LOGIN = disabled('There is no login, because no client listener authenticates.')
const DEVICE_ID_BYTES = 18
const DEVICE_LIFETIME_SECONDS = 90 * 86_400

export const loginRequired = (): HttpError =>
  new HttpError(401, 'LOGIN_REQUIRED', 'Log in, or send a password or token in `Authorization`')

const crossSite = (message: string) => new HttpError(403, 'CROSS_SITE_REQUEST', message)

/** Rejects a request that a web page made a browser send. */
export function expectNoBrowser({ headers }: IncomingMessage): void {
  const site = headers['sec-fetch-site'] ?? 'none'
  if (headers.origin === undefined && site === 'none') return
  throw crossSite('The schema registry does not accept requests from web pages')
}

export class Gatekeeper {
  readonly #deps: GatekeeperDeps
  readonly #sessions: Sessions
  readonly #requiresLogin: boolean
  /** Browsers share cookies between the ports of a host, so each node has its own name. */
  readonly #cookieName: string

  constructor(deps: GatekeeperDeps) {
    const { world, settings } = deps
    this.#deps = deps
    this.#requiresLogin = nodeSecurity(settings).requiresLogin
    this.#sessions = new Sessions({ ...world, idleMs: settings.number('http.session.idle.ms') })
    this.#cookieName = `odradek_${settings.nodeId}_${settings.httpAddress?.port ?? 0}`
  }

  /**
   * Rejects a request that another site could have made a browser send (CSRF). Such a site cannot
   * add a header or a JSON content type without a CORS preflight, which this server never grants.
   */
  checkOrigin(request: IncomingMessage, route: Route): void {
    const { headers } = request
    // Prometheus links to its targets. A page cannot read what a link leads to.
    const isLink = route.scope === 'metrics' && headers['sec-fetch-mode'] === 'navigate'
    if (['cross-site', 'same-site'].includes(String(headers['sec-fetch-site'])) && !isLink) {
      throw crossSite('Cross-site requests are not allowed')
    }
    // Browsers send an Origin with every change and every cross-origin read. Scripts send none.
    if (headers.origin !== undefined && !this.#isOwnOrigin(request)) {
      throw crossSite(
        'The Origin does not match the Host; behind a proxy, add its name to http.hosts',
      )
    }
    if (route.method === 'GET') return
    const [required = REQUEST_HEADER] = Object.values(route.headers ?? {})
    if (headers[required] === undefined) {
      throw crossSite(`This ${route.method} request needs the header \`${required}\``)
    }
    const isJson = /^application\/json\s*(;|$)/i.test(headers['content-type'] ?? '')
    if (route.headers === undefined && !isJson) {
      throw new HttpError(415, 'INVALID_REQUEST', 'The Content-Type must be application/json')
    }
  }

  #isOwnOrigin({ headers }: IncomingMessage): boolean {
    const origin = urlIn(headers.origin)
    if (origin === undefined) return false
    const isListed = hostNames(this.#deps.settings).includes(origin.hostname)
    return isListed || origin.host === headers.host?.toLowerCase()
  }

  /** Returns the caller of a route that is not public. Throws HttpError. */
  async admit(request: IncomingMessage, route: Route): Promise<Caller> {
    const isDrain = route.needs?.includes('drain')
    const identity = await (isDrain ? this.#identifyDrainer(request) : this.#identify(request))
    if (identity === undefined) throw this.#challenge()
    const capabilities = this.#capabilities(request)
    for (const need of route.needs ?? []) {
      if (need !== 'public' && need !== 'drain') expectEnabled(capabilities[need])
    }
    const { principal, isCurrent } = identity
    const user = { principal, host: addressOf(request) }
    const permissions = this.#deps.permissionsOf(user)
    if (route.isLocal && !isDrain) expectPermission(permissions, 'describe', 'cluster')
    const name = identity === NOBODY ? `${user.host} ${forwardedFor(request) ?? ''}` : principal
    // Scrapes and drains never wait for the other requests of their user.
    const account = `${isDrain ? 'drain' : (route.scope ?? 'api')} ${name}`
    return { user, isCurrent, permissions, account, showsRecords: capabilities.records.isEnabled }
  }

  /** Returns a client of the schema registry, which has no sessions. Throws HttpError. */
  async admitClient(request: IncomingMessage): Promise<Pick<Caller, 'user' | 'account'>> {
    expectNoBrowser(request)
    const requiresLogin = this.#requiresLogin
    const identity = requiresLogin ? await this.#checkHeader(request) : NOBODY
    if (identity === undefined) throw this.#challenge()
    const user = { principal: identity.principal, host: addressOf(request) }
    return { user, account: `registry ${requiresLogin ? user.principal : user.host}` }
  }

  #challenge(): HttpError {
    const error = loginRequired()
    error.headers[CLUSTER_HEADER] = this.#deps.clusterId
    return error
  }

  /** Returns undefined if login is required and the request has no credentials or session. */
  async #identify(request: IncomingMessage): Promise<Identity | undefined> {
    if (!this.#requiresLogin) return NOBODY
    // The session comes first, because a proxy may forward an Authorization header of its own.
    const id = cookieOf(request, this.#cookieName) ?? ''
    const identity = this.#sessions.use(id)
    if (identity === undefined) {
      return this.#checkHeader(request).catch((error: unknown) => {
        // A browser whose session has ended must be told to log in, even if that header fails.
        if (id !== '' && error instanceof HttpError) return undefined
        throw error
      })
    }
    return { ...identity, isCurrent: () => this.#sessions.use(id) !== undefined }
  }

  async #checkHeader(request: IncomingMessage): Promise<Identity | undefined> {
    const { authorization } = request.headers
    if (authorization === undefined) return undefined
    // The device is left out, so that a proxy's header cannot use up the browser's attempts.
    return this.#deps.authenticator().logIn(credentialsIn(authorization), originOf(request))
  }

  async #identifyDrainer(request: IncomingMessage): Promise<Identity> {
    const { settings, drainToken, permissionsOf } = this.#deps
    const timeoutMs = Number(request.headers[DRAIN_HEADER])
    const host = addressOf(request)
    if (!isLoopback(host) || !(timeoutMs > 0 && timeoutMs <= DRAIN_MAX_MS)) {
      const header = `${DRAIN_HEADER}: TIMEOUT_MS`
      expectEnabled(disabled(`A drain must come from localhost and have the header ${header}.`))
    }
    if (drainToken?.matches(String(request.headers[DRAIN_TOKEN_HEADER]))) return DRAIN_TOKEN_HOLDER
    if (!protectsDrain(settings)) {
      const sign = proxySign(request)
      if (sign === undefined) return NOBODY
      expectEnabled(disabled(`An anonymous drain must not come through a proxy (${sign}).`))
    }
    const identity = await this.#checkHeader(request)
    if (identity === undefined) {
      const message = "Send the node's drain token or a user's credentials"
      throw new HttpError(401, 'LOGIN_REQUIRED', message, { tokenFile: drainToken?.file })
    }
    if (proxySign(request) !== undefined) expectEnabled(this.#capabilities(request).changes)
    expectPermission(permissionsOf({ principal: identity.principal, host }), 'alter', 'cluster')
    return identity
  }

  async session(request: IncomingMessage): Promise<SessionResult> {
    const identity = await this.#identify(request).catch((error: unknown) => {
      // The console must get as far as its login form, whatever header a proxy forwards.
      if (error instanceof HttpError && REQUEST_HEADER in request.headers) return undefined
      throw error
    })
    return { session: this.#describe(request, identity) }
  }

  async logIn(request: IncomingMessage, fields: RequestOf<'login'>): Promise<SessionResult> {
    const { world, authenticator } = this.#deps
    expectEnabled(this.#capabilities(request).login)
    const deviceName = `${this.#cookieName}_device`
    const device =
      /^[\w-]{24}$/.exec(cookieOf(request, deviceName) ?? '')?.[0] ??
      world.random.bytes(DEVICE_ID_BYTES).toString('base64url')
    const origin = originOf(request)
    const identity = await authenticator().logIn(credentialsOf(fields), { ...origin, device })
    this.#sessions.close(cookieOf(request, this.#cookieName) ?? '')
    world.logger.info('User logged in over HTTP', {
      event: 'http.logged_in',
      audit: 'login',
      principal: identity.principal,
      remote: origin.remote,
      forwardedFor: origin.forwardedFor,
    })
    const cookies = [
      this.#cookie(request, this.#cookieName, this.#sessions.open(identity)),
      `${this.#cookie(request, deviceName, device)}; Max-Age=${DEVICE_LIFETIME_SECONDS}`,
    ]
    return { session: this.#describe(request, identity), cookies }
  }

  async logOut(request: IncomingMessage, fields: RequestOf<'logout'>): Promise<SessionResult> {
    const id = cookieOf(request, this.#cookieName) ?? ''
    const principal = fields.everywhere ? this.#sessions.use(id)?.principal : undefined
    this.#sessions.close(id)
    const remainingNodes =
      principal === undefined
        ? undefined
        : await this.#deps.endSessionsEverywhere({ principal, host: addressOf(request) })
    const identity = this.#requiresLogin ? undefined : NOBODY
    const cookies = [`${this.#cookie(request, this.#cookieName, '')}; Max-Age=0`]
    return { session: { ...this.#describe(request, identity), remainingNodes }, cookies }
  }

  endSessionsOf(principal: string): void {
    this.#sessions.closeAllOf(principal)
  }

  /** Without a Path, a browser scopes the cookie to the API, even under a proxy's sub-path. */
  #cookie(request: IncomingMessage, name: string, value: string): string {
    const secure = isUnderTls(this.#deps.settings, arrivalOf(request)) ? '; Secure' : ''
    return `${name}=${value}; HttpOnly; SameSite=Strict${secure}`
  }

  #describe(request: IncomingMessage, identity: Identity | undefined): Session {
    const { settings, clusterId, authenticator, permissionsOf } = this.#deps
    const capabilities = this.#capabilities(request)
    const user = identity && { principal: identity.principal, host: addressOf(request) }
    const isDenied =
      capabilities.faults.isEnabled &&
      user !== undefined &&
      !permissionsOf(user).allows('alter', 'cluster')
    const requiresLogin = this.#requiresLogin
    const loginMethods: Session['loginMethods'][number][] = requiresLogin ? ['password'] : []
    if (requiresLogin && authenticator().acceptsTokens) loginMethods.push('token')
    return {
      requiresLogin,
      principal: identity?.principal ?? null,
      isRestricted: user !== undefined && this.#deps.isRestricted(user.principal),
      loginMethods,
      nodeId: settings.nodeId,
      clusterId: identity === undefined ? null : clusterId,
      version: identity === undefined ? null : VERSION,
      capabilities: isDenied ? { ...capabilities, faults: FAULTS_DENIED } : capabilities,
    }
  }

  #capabilities(request: IncomingMessage): Session['capabilities'] {
    const { settings, hasFaults } = this.#deps
    return {
      login: this.#requiresLogin ? ENABLED : NO_LOGIN,
      records: capabilityOf('records', settings, arrivalOf(request)),
      changes: capabilityOf('changes', settings, arrivalOf(request)),
      faults: hasFaults ? ENABLED : disabled('Faults can be injected only under `odradek dev`.'),
    }
  }
}

const arrivalOf = (request: IncomingMessage): Arrival => ({
  isEncrypted: isEncrypted(request),
  proxySign: proxySign(request),
})

const originOf = (request: IncomingMessage): Origin => ({
  remote: addressOf(request),
  forwardedFor: forwardedFor(request),
  isGone: () => request.socket.destroyed,
})

function cookieOf({ headers }: IncomingMessage, name: string): string | undefined {
  const cookies = (headers.cookie ?? '').split(';').map((cookie) => cookie.trim())
  return cookies.find((cookie) => cookie.startsWith(`${name}=`))?.slice(name.length + 1)
}

function expectEnabled({ isEnabled, reason }: Capability): void {
  if (!isEnabled) throw new HttpError(403, 'FEATURE_DISABLED', reason ?? '')
}

function credentialsOf({ username, password, token }: RequestOf<'login'>): Credentials {
  if (token !== undefined && username === undefined && password === undefined) return { token }
  if (token === undefined && username !== undefined && password !== undefined) {
    return { user: username, password }
  }
  throw invalidRequest('Send either `username` and `password`, or `token`')
}
