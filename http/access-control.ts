/**
 * Authentication and authorization for the HTTP endpoints. They accept the same users as Kafka
 * clients, with a password or a token. If ACLs are enabled, each endpoint needs the same
 * permissions as the Kafka request that returns the same data.
 *
 * Browsers send saved passwords automatically, so cross-site requests are rejected.
 */
import { type Clock, delay } from '../base/clock.ts'
import type { Logger } from '../base/logger.ts'
import { Audit } from '../kafka/audit.ts'
import type { AuthorizerPort, UsersPort } from '../kafka/control.ts'
import { OPERATIONS, type Operation, RESOURCES, type Resource } from '../security/acls.ts'
import { PasswordChecks, PlainExchange } from '../security/plain.ts'
import { TokenRejected, type TokenVerifier } from '../security/tokens.ts'

export interface HttpAccessControlDeps {
  readonly clock: Clock
  readonly logger: Logger
  readonly users: UsersPort
  /** Undefined if authorization is disabled, so that every authenticated user has access. */
  readonly authorizer: AuthorizerPort | undefined
  readonly tokens: Pick<TokenVerifier, 'verify'> | undefined
  /** Delay before responding to a failed authentication. */
  readonly failedLoginDelayMs: number
  randomBytes(count: number): Buffer
}

export interface HttpCaller {
  /** The Authorization and Sec-Fetch-Site headers. */
  readonly authorization: string | undefined
  readonly fetchSite: string | undefined
  readonly address: string
}

/** The reason why a caller is not authenticated. */
export type HttpDenial = 'unknown' | 'cross-site' | 'unavailable'

/** The permissions of an authenticated caller. */
export interface HttpPermissions {
  readonly principal: string
  /** For filtering a list. A denial is not logged. */
  allows(operation: Operation, resource: Resource, name: string): boolean
  /** For a resource that the caller asked for. A denial goes to the audit log. */
  authorize(operation: Operation, resource: Resource, name: string): boolean
}

/** The permissions of every caller if HTTP authentication is disabled. */
export const UNRESTRICTED: HttpPermissions = {
  principal: 'User:ANONYMOUS',
  allows: () => true,
  authorize: () => true,
}

export type Credentials =
  | { readonly user: string; readonly password: string }
  | { readonly token: string }

/** An authenticated user. */
export interface Identity {
  readonly principal: string
  /** False once the token has expired, or the password has been changed or deleted. */
  isCurrent(): boolean
}

const SCRAM_MECHANISMS = ['SCRAM-SHA-256', 'SCRAM-SHA-512'] as const

interface Failure {
  readonly reason: string
  readonly isRetriable?: boolean
}

export const isCrossSite = ({ fetchSite }: HttpCaller): boolean =>
  fetchSite === 'cross-site' || fetchSite === 'same-site'

export class HttpAccessControl {
  readonly #deps: HttpAccessControlDeps
  readonly #audit: Audit
  readonly #checks = new PasswordChecks()

  constructor(deps: HttpAccessControlDeps) {
    this.#deps = deps
    this.#audit = new Audit(deps.clock, deps.logger)
  }

  get acceptsTokens(): boolean {
    return this.#deps.tokens !== undefined
  }

  async authenticate(caller: HttpCaller): Promise<HttpPermissions | HttpDenial> {
    const identity = await this.identify(caller)
    if (typeof identity === 'string') return identity
    const subject = { principal: identity.principal, host: caller.address }
    const { authorizer } = this.#deps
    const allows: HttpPermissions['allows'] = (operation, resource, name) =>
      authorizer?.allows(subject, OPERATIONS[operation], RESOURCES[resource], name) ?? true
    return {
      principal: subject.principal,
      allows,
      authorize: (operation, resource, name) => {
        if (allows(operation, resource, name)) return true
        this.#audit.refused(subject, { to: operation, on: resource, name })
        return false
      },
    }
  }

  /** Checks the Authorization header. */
  async identify(caller: HttpCaller): Promise<Identity | HttpDenial> {
    if (isCrossSite(caller)) return 'cross-site'
    if (caller.authorization === undefined) return 'unknown'
    const credentials = credentialsIn(caller.authorization)
    if (credentials !== undefined) return this.logIn(credentials, caller.address)
    return this.#deny({ reason: 'unsupported scheme in the Authorization header' }, caller.address)
  }

  async logIn(credentials: Credentials, remote: string): Promise<Identity | HttpDenial> {
    const found = await ('token' in credentials
      ? this.#checkToken(credentials.token)
      : this.#checkPassword(credentials.user, credentials.password))
    return 'principal' in found ? found : this.#deny(found, remote)
  }

  async #deny({ reason, isRetriable }: Failure, remote: string): Promise<HttpDenial> {
    this.#deps.logger.warn('HTTP authentication failed', {
      event: 'http.authentication_failed',
      audit: 'login',
      remote,
      reason,
    })
    if (isRetriable === true) return 'unavailable'
    await delay(this.#deps.clock, this.#deps.failedLoginDelayMs)
    return 'unknown'
  }

  async #checkToken(token: string): Promise<Identity | Failure> {
    const { tokens, clock } = this.#deps
    if (tokens === undefined) return { reason: 'OAUTHBEARER is not enabled on this node' }
    try {
      const { user, endsAtMs } = await tokens.verify(token)
      return { principal: `User:${user}`, isCurrent: () => clock.nowMs() < endsAtMs }
    } catch (error) {
      if (!(error instanceof TokenRejected)) throw error
      return { reason: error.message, isRetriable: error.isRetriable }
    }
  }

  async #checkPassword(user: string, password: string): Promise<Identity | Failure> {
    const { users, randomBytes, logger } = this.#deps
    const { secret } = users
    const find: UsersPort['credential'] = (mechanism, name) => users.credential(mechanism, name)
    const login = new PlainExchange({ checks: this.#checks, find, secret, randomBytes, logger })
    const step = await login.step(Buffer.from(`\0${user}\0${password}`))
    if (step.kind !== 'done') return step.kind === 'refused' ? step : { reason: 'malformed' }
    const storedKeys = () =>
      SCRAM_MECHANISMS.map((mechanism) => find(mechanism, user)?.storedKey.toString('hex')).join()
    const keysAtLogin = storedKeys()
    return { principal: `User:${step.user}`, isCurrent: () => storedKeys() === keysAtLogin }
  }
}

function credentialsIn(authorization: string): Credentials | undefined {
  const [, scheme = '', given = ''] = /^(\w+) +(\S+)$/.exec(authorization) ?? []
  if (scheme.toLowerCase() === 'bearer') return { token: given }
  if (scheme.toLowerCase() !== 'basic') return undefined
  const text = Buffer.from(given, 'base64').toString('utf8')
  const colon = text.indexOf(':')
  return { user: text.slice(0, Math.max(0, colon)), password: text.slice(colon + 1) }
}
