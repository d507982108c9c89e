/**
 * Authentication and authorization for the HTTP endpoints. They accept the same users as Kafka
 * clients, with a password or a token. If ACLs are enabled, each endpoint needs the same
 * permissions as the Kafka request that returns the same data.
 *
 * Browsers send saved passwords automatically, so cross-site requests are rejected. No cookies are
 * used.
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

/** The credentials could not be checked, so the caller should retry. */
const UNAVAILABLE = Symbol('unavailable')

interface Failure {
  readonly reason: string
  readonly isRetriable?: boolean
}

const FOREIGN: readonly (string | undefined)[] = ['cross-site', 'same-site']

export class HttpAccessControl {
  readonly #deps: HttpAccessControlDeps
  readonly #audit: Audit
  readonly #checks = new PasswordChecks()

  constructor(deps: HttpAccessControlDeps) {
    this.#deps = deps
    this.#audit = new Audit(deps.clock, deps.logger)
  }

  async authenticate(caller: HttpCaller): Promise<HttpPermissions | HttpDenial> {
    const { authorization, address: host } = caller
    if (FOREIGN.includes(caller.fetchSite)) return 'cross-site'
    if (authorization === undefined) return 'unknown'
    const user = await this.#userOf(authorization, host)
    if (user === UNAVAILABLE) return 'unavailable'
    if (user === undefined) {
      await delay(this.#deps.clock, this.#deps.failedLoginDelayMs)
      return 'unknown'
    }
    const subject = { principal: `User:${user}`, host }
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

  async #userOf(
    authorization: string,
    remote: string,
  ): Promise<string | typeof UNAVAILABLE | undefined> {
    const [, scheme = '', given = ''] = /^(\w+) +(\S+)$/.exec(authorization) ?? []
    const found = await this.#identify(scheme.toLowerCase(), given)
    if (typeof found === 'string') return found
    const { reason } = found
    this.#deps.logger.warn('HTTP authentication failed', {
      event: 'http.authentication_failed',
      audit: 'login',
      remote,
      reason,
    })
    return found.isRetriable === true ? UNAVAILABLE : undefined
  }

  async #identify(scheme: string, given: string): Promise<string | Failure> {
    const { users, tokens, randomBytes, logger } = this.#deps
    if (scheme === 'bearer') {
      if (tokens === undefined) return { reason: 'OAUTHBEARER is not enabled on this node' }
      try {
        return (await tokens.verify(given)).user
      } catch (error) {
        if (error instanceof TokenRejected)
          return { reason: error.message, isRetriable: error.isRetriable }
        throw error
      }
    }
    if (scheme !== 'basic') return { reason: 'unsupported scheme in the Authorization header' }
    const text = Buffer.from(given, 'base64').toString('utf8')
    const colon = text.indexOf(':')
    const { secret } = users
    const find: UsersPort['credential'] = (mechanism, user) => users.credential(mechanism, user)
    const login = new PlainExchange({ checks: this.#checks, find, secret, randomBytes, logger })
    const message = `\0${text.slice(0, Math.max(0, colon))}\0${text.slice(colon + 1)}`
    const step = await login.step(Buffer.from(message))
    if (step.kind === 'done') return step.user
    return step.kind === 'refused' ? step : { reason: 'malformed' }
  }
}
