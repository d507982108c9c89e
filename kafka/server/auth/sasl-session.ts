/**
 * The SASL state shared by a listener, and the session of an authenticated connection. A session
 * can expire, and is renewed by re-authenticating on the same connection (KIP-368).
 */

import { type Clock, delay } from '../../../base/clock.ts'
import type { Logger } from '../../../base/logger.ts'
import type { Random } from '../../../base/random.ts'
import {
  type Exchange,
  isMechanism,
  type Mechanism,
  type ScramMechanism,
  type Step,
} from '../../../base/security/mechanisms.ts'
import { type PasswordChecks, PlainExchange } from '../../../base/security/plain.ts'
import {
  credentialOf,
  ITERATIONS_MIN,
  SALT_BYTES,
  saltPassword,
  type TokenCredential,
} from '../../../base/security/scram.ts'
import { ScramExchange } from '../../../base/security/scram-exchange.ts'
import { StaticPlainExchange } from '../../../base/security/static-plain.ts'
import { TokenExchange } from '../../../base/security/token-exchange.ts'
import type { TokenVerifier } from '../../../base/security/tokens.ts'
import {
  ILLEGAL_SASL_STATE,
  NONE,
  SASL_AUTHENTICATION_FAILED,
  UNSUPPORTED_SASL_MECHANISM,
} from '../../../base/wire/errors.ts'
import type { Reauthentication, ReauthenticationResult } from '../../api/reauthentication.ts'
import type { UsersPort } from '../../control.ts'
import { API_VERSIONS } from '../ticket.ts'

export interface SaslListenerDeps {
  readonly clock: Clock
  readonly logger: Logger
  readonly random: Random
  readonly users: UsersPort
  readonly checks: PasswordChecks
  readonly mechanisms: readonly Mechanism[]
  /** Undefined if OAUTHBEARER is not enabled. */
  readonly tokens: TokenVerifier | undefined
  /** `connections.max.reauth.ms`. With 0, a session lasts as long as its credential. */
  readonly sessionMsMax: number
  /** Overrides `sessionMsMax` by mechanism. */
  readonly sessionMsMaxOf?: ReadonlyMap<Mechanism, number> | undefined
  /** The passwords by user name for PLAIN. If set, they replace `users` for that mechanism. */
  readonly plainUsers?: ReadonlyMap<string, string> | undefined
  readonly failedLoginDelayMs: number
}

export type Authenticated = Extract<Step, { kind: 'done' }>

const SASL_HANDSHAKE = 17
const SASL_AUTHENTICATE = 36
/** About 100 years. Java clients convert the lifetime to nanoseconds in a 64-bit integer. */
const LIFETIME_MS_MAX = 3e12
const REFUSED = 'invalid credentials'

/** The credentials of a client could not be checked. Its connection is closed, so it retries. */
export class AuthenticationUnavailable extends Error {
  override readonly name = 'AuthenticationUnavailable'
}

export function logUnavailable(logger: Logger, remote: string, reason: string): void {
  logger.warn('Could not check the credentials of a client; closing its connection', {
    event: 'sasl.authentication_unavailable',
    remote,
    reason,
  })
}

export class SaslListener {
  readonly deps: SaslListenerDeps

  constructor(deps: SaslListenerDeps) {
    this.deps = deps
  }

  exchangeOf(mechanism: Mechanism): Exchange {
    const { users, random, checks, tokens, logger } = this.deps
    const { secret } = users
    const randomBytes = (count: number) => random.bytes(count)
    if (mechanism === 'OAUTHBEARER') return new TokenExchange(tokens ?? NO_TOKENS)
    if (mechanism === 'PLAIN') {
      const { plainUsers } = this.deps
      if (plainUsers !== undefined) return new StaticPlainExchange(plainUsers)
      const find: UsersPort['credential'] = (kept, user) => users.credential(kept, user)
      return new PlainExchange({ checks, find, secret, randomBytes, logger })
    }
    const find = (user: string) => users.credential(mechanism, user)
    const findToken = (id: string) => this.#tokenCredential(mechanism, id)
    const shapes = users.saltShapes?.(mechanism)
    return new ScramExchange({ mechanism, find, findToken, secret, shapes, randomBytes })
  }

  /** Derives a SCRAM credential for a delegation token, whose password is its HMAC. */
  async #tokenCredential(
    mechanism: ScramMechanism,
    id: string,
  ): Promise<TokenCredential | undefined> {
    const { users, clock, random } = this.deps
    const token = users.token(id, clock.nowMs())
    if (token === undefined) return undefined
    const salted = { salt: random.bytes(SALT_BYTES), iterations: ITERATIONS_MIN }
    const key = await saltPassword(mechanism, token.hmac.toString('base64'), salted)
    const isRevoked = () => users.token(id, clock.nowMs()) === undefined
    return { ...token, isRevoked, credential: credentialOf(mechanism, key, salted) }
  }

  /** Returns the reason why the credentials could not be checked, if the client should retry. */
  retriableReason(mechanism: Mechanism, step: Step): string | undefined {
    if (step.kind !== 'refused') return undefined
    if (step.isRetriable === true) return step.reason
    const isStatic = mechanism === 'PLAIN' && this.deps.plainUsers !== undefined
    if (mechanism === 'OAUTHBEARER' || isStatic || !this.deps.users.lacksKey) return undefined
    return 'secrets.key.file on this node lacks the key that encrypts the credentials'
  }

  /** Returns the session lifetime from now, or 0 if it does not expire. */
  lifetimeMs({ endsAtMs }: Authenticated, mechanism: Mechanism): number {
    const { clock, sessionMsMaxOf } = this.deps
    const sessionMsMax = sessionMsMaxOf?.get(mechanism) ?? this.deps.sessionMsMax
    const mostMs = sessionMsMax > 0 ? sessionMsMax : Number.POSITIVE_INFINITY
    const leftMs = endsAtMs === undefined ? mostMs : Math.max(1, endsAtMs - clock.nowMs())
    const lifetimeMs = Math.min(mostMs, leftMs)
    return Number.isFinite(lifetimeMs) ? Math.ceil(Math.min(lifetimeMs, LIFETIME_MS_MAX)) : 0
  }
}

const NO_TOKENS: Pick<TokenVerifier, 'verify'> = {
  verify: () => Promise.reject(new Error('OAUTHBEARER is not enabled')),
}

/** The SASL session of an authenticated connection. */
export class SaslSession implements Reauthentication {
  readonly user: string
  readonly isByToken: boolean
  readonly #mechanism: Mechanism
  readonly #logins: SaslListener
  /** The lifetime last sent to the client, or 0 if the session does not expire. */
  lifetimeMs = 0
  /** Expiry time on the monotonic clock. */
  #endsAtMs = Number.POSITIVE_INFINITY
  #exchange: Exchange | undefined
  /** Returns true once the credential of the last authentication has been deleted or replaced. */
  isRevoked: Authenticated['isRevoked']

  constructor(logins: SaslListener, mechanism: Mechanism, login: Authenticated) {
    this.#logins = logins
    this.#mechanism = mechanism
    this.user = login.user
    this.isByToken = login.isByToken === true
    this.#last(login)
  }

  /** After the session expires, only requests for re-authentication are allowed. */
  allows(apiKey: number, nowMs: number): boolean {
    if (nowMs < this.#endsAtMs) return true
    return apiKey === SASL_HANDSHAKE || apiKey === SASL_AUTHENTICATE || apiKey === API_VERSIONS
  }

  begin(name: string): { errorCode: number; mechanisms: readonly Mechanism[] } {
    const { mechanisms } = this.#logins.deps
    this.#exchange = undefined
    if (!isMechanism(name) || !mechanisms.includes(name)) {
      return { errorCode: UNSUPPORTED_SASL_MECHANISM, mechanisms }
    }
    // As in Kafka, re-authentication must use the original mechanism.
    if (name !== this.#mechanism) return { errorCode: ILLEGAL_SASL_STATE, mechanisms }
    this.#exchange = this.#logins.exchangeOf(name)
    return { errorCode: NONE, mechanisms }
  }

  async step(message: Buffer): Promise<ReauthenticationResult> {
    const exchange = this.#exchange
    if (exchange === undefined) {
      const errorMessage = 'SaslAuthenticate request received after successful authentication.'
      return { ...FAILED, errorCode: ILLEGAL_SASL_STATE, errorMessage }
    }
    const step = await exchange.step(message)
    if (step.kind === 'next') return { ...GOOD, authBytes: step.answer }
    this.#exchange = undefined
    if (step.kind === 'done' && isSame(step, this)) {
      return { ...GOOD, authBytes: step.answer, sessionLifetimeMs: this.#last(step) }
    }
    const retriable = this.#logins.retriableReason(this.#mechanism, step)
    if (retriable !== undefined) {
      this.#endsAtMs = Number.NEGATIVE_INFINITY
      throw new AuthenticationUnavailable(retriable)
    }
    const reason =
      step.kind === 'done' ? 'the principal changed during re-authentication' : step.reason
    return this.#reject(reason)
  }

  /** Fails a re-authentication, which also ends the current session. */
  async #reject(reason: string): Promise<ReauthenticationResult> {
    const { clock, logger, failedLoginDelayMs } = this.#logins.deps
    this.#endsAtMs = Number.NEGATIVE_INFINITY
    const { user } = this
    logger.warn('SASL re-authentication failed', {
      event: 'sasl.reauthentication_failed',
      audit: 'login',
      user,
      reason,
    })
    await delay(clock, failedLoginDelayMs)
    return {
      ...FAILED,
      errorMessage: `Re-authentication failed: ${REFUSED} with SASL mechanism ${this.#mechanism}`,
    }
  }

  #last(login: Authenticated): number {
    const lifetimeMs = this.#logins.lifetimeMs(login, this.#mechanism)
    this.lifetimeMs = lifetimeMs
    this.isRevoked = login.isRevoked
    const nowMs = this.#logins.deps.clock.monotonicMs()
    this.#endsAtMs = lifetimeMs === 0 ? Number.POSITIVE_INFINITY : nowMs + lifetimeMs
    return lifetimeMs
  }
}

/**
 * Returns true if a re-authentication has the same user and the same kind of credential. The kind
 * matters because a delegation token has fewer permissions than its owner.
 */
const isSame = (login: Authenticated, { user, isByToken }: SaslSession) =>
  login.user === user && (login.isByToken === true) === isByToken

const GOOD = { errorCode: NONE, errorMessage: null, sessionLifetimeMs: 0 } as const
const FAILED = {
  errorCode: SASL_AUTHENTICATION_FAILED,
  errorMessage: null,
  authBytes: Buffer.alloc(0),
  sessionLifetimeMs: 0,
} as const
