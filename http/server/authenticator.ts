/** Checks the passwords and tokens of HTTP requests, which are the same as for Kafka clients. */

import { type Clock, delay } from '../../base/clock.ts'
import type { Logger } from '../../base/logger.ts'
import { ANONYMOUS, RESERVED_NAME } from '../../base/security/acls.ts'
import { PasswordChecks, PlainExchange } from '../../base/security/plain.ts'
import { TokenRejected, type TokenVerifier } from '../../base/security/tokens.ts'
import type { UsersPort } from '../../kafka/control.ts'
import { HttpError } from './errors.ts'
import { Lanes } from './fair-shares.ts'
import { type Attempt, LoginLimits } from './login-limits.ts'

export interface AuthenticatorDeps {
  readonly clock: Clock
  readonly logger: Logger
  readonly users: UsersPort
  readonly tokens: Pick<TokenVerifier, 'verify'> | undefined
  /** Delay before responding to a failed authentication. */
  readonly failedLoginDelayMs: number
  randomBytes(count: number): Buffer
}

export type Credentials =
  { readonly user: string; readonly password: string } | { readonly token: string }

/** Where credentials come from. */
export interface Origin {
  readonly remote: string
  /** The client's address according to a proxy. It is not verified, and grants nothing. */
  readonly forwardedFor?: string | undefined
  readonly device?: string | undefined
  /** Whether the client has disconnected, so that its password need not be checked. */
  isGone?(): boolean
}

/** An authenticated user. */
export interface Identity {
  readonly principal: string
  /** False once the token has expired, or the password has been changed or deleted. */
  isCurrent(): boolean
}

interface Failure {
  readonly reason: string
  readonly isRetriable?: boolean
}

const USER_LENGTH_MAX = 256
/** How many attempts of a client that keeps failing may wait for their turn. */
const WAITING_MAX = 32
/** The pause after each wrong password of a known client that has no allowance left. */
export const PACE_MS = 1000

export class Authenticator {
  readonly #deps: AuthenticatorDeps
  readonly #checks = new PasswordChecks()
  readonly #limits: LoginLimits
  readonly #clients = new Lanes(1)
  readonly #remotes = new Lanes(1)

  constructor(deps: AuthenticatorDeps) {
    this.#deps = deps
    this.#limits = new LoginLimits(deps.clock)
  }

  get acceptsTokens(): boolean {
    return this.#deps.tokens !== undefined
  }

  /** Throws HttpError. Undefined stands for an Authorization header that cannot be parsed. */
  async logIn(credentials: Credentials | undefined, origin: Origin): Promise<Identity> {
    const { remote, forwardedFor = '', device } = origin
    const user = credentials !== undefined && 'user' in credentials ? credentials.user : ''
    const address = `${remote} ${forwardedFor}`
    const attempt = { user: user.slice(0, USER_LENGTH_MAX), address, device }
    const checked = await (credentials !== undefined && 'user' in credentials
      ? this.#tryPassword(credentials, attempt, origin)
      : this.#checkToken(credentials?.token).then((result) => {
          // A token cannot be guessed, so a valid one is accepted whatever others have sent.
          if (!('principal' in result)) this.#expectAllowance(attempt)
          return this.#count(result, attempt)
        }))
    const isReserved = 'principal' in checked && checked.principal === ANONYMOUS
    const found: Identity | Failure = isReserved ? { reason: RESERVED_NAME } : checked
    if ('principal' in found) return found
    this.#deps.logger.warn('HTTP authentication failed', {
      event: 'http.authentication_failed',
      audit: 'login',
      ...(user !== '' && { user: attempt.user }),
      remote,
      ...(forwardedFor !== '' && { forwardedFor }),
      reason: found.reason,
      isLimited: this.#limits.waitMs(attempt) > 0,
    })
    if (found.isRetriable === true) {
      const message = 'The credentials cannot be checked now; try again'
      throw new HttpError(503, 'LOGIN_UNAVAILABLE', message)
    }
    await delay(this.#deps.clock, this.#deps.failedLoginDelayMs)
    const message = 'The user name, password or token is wrong'
    throw new HttpError(401, 'SASL_AUTHENTICATION_FAILED', message)
  }

  /**
   * Each client has one attempt in progress at a time. The new clients behind one address take
   * turns, so neither a flood nor forged addresses can fill the queue of password checks.
   */
  async #tryPassword(
    { user, password }: { readonly user: string; readonly password: string },
    attempt: Attempt,
    { remote, isGone }: Origin,
  ): Promise<Identity | Failure> {
    const limits = this.#limits
    const isKnown = limits.isKnown(attempt)
    const lane = isKnown ? limits.keyOf(attempt) : attempt.address
    const isCrowded = this.#clients.waiting(lane) >= WAITING_MAX
    // A script has no cookie to tell it from a guesser behind the same proxy. Their attempts are
    // therefore slowed down instead of rejected, which still bounds the rate of guesses.
    const isPaced = isKnown && attempt.device === undefined
    if (!isPaced || isCrowded) this.#expectAllowance(attempt)
    if (!isKnown && isCrowded && limits.isSpraying(attempt)) throw tooManyFailures(1)
    const check = async () => {
      if (isGone?.()) throw new HttpError(408, 'REQUEST_TIMED_OUT', 'The client has disconnected')
      if (!isPaced) this.#expectAllowance(attempt)
      const waitMs = limits.waitMs(attempt)
      const result = this.#count(await this.#checkPassword(user, password), attempt)
      if (waitMs === 0 || 'principal' in result) return result
      await delay(this.#deps.clock, PACE_MS)
      throw tooManyFailures(Math.ceil(waitMs / 1000))
    }
    return this.#clients.run(lane, isKnown ? check : () => this.#remotes.run(remote, check))
  }

  #expectAllowance(attempt: Attempt): void {
    const retryAfterSeconds = Math.ceil(this.#limits.waitMs(attempt) / 1000)
    if (retryAfterSeconds === 0) return
    throw tooManyFailures(retryAfterSeconds)
  }

  #count(result: Identity | Failure, attempt: Attempt): Identity | Failure {
    if ('principal' in result) this.#limits.succeeded(attempt)
    else if (result.isRetriable !== true) this.#limits.failed(attempt)
    return result
  }

  async #checkToken(token: string | undefined): Promise<Identity | Failure> {
    const { tokens, clock } = this.#deps
    if (token === undefined) return { reason: 'unsupported scheme in the Authorization header' }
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
    return { principal: `User:${step.user}`, isCurrent: () => step.isRevoked?.() !== true }
  }
}

function tooManyFailures(retryAfterSeconds: number): HttpError {
  const message = `Too many failed logins; try again in ${retryAfterSeconds} s`
  return new HttpError(429, 'TOO_MANY_FAILED_LOGINS', message, { retryAfterSeconds })
}

/** Parses an Authorization header. */
export function credentialsIn(authorization: string): Credentials | undefined {
  const [, scheme = '', given = ''] = /^(\w+) +(\S+)$/.exec(authorization) ?? []
  if (scheme.toLowerCase() === 'bearer') return { token: given }
  if (scheme.toLowerCase() !== 'basic') return undefined
  const text = Buffer.from(given, 'base64').toString('utf8')
  const colon = text.indexOf(':')
  return { user: text.slice(0, Math.max(0, colon)), password: text.slice(colon + 1) }
}
